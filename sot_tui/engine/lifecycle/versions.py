"""Reports which version the work of each accepted or rejected task has now, also while no dashboard is open.

The files are read after each turn, and when a check or a dashboard's git status has found them changed.
"""

import asyncio
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.features import add_service
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.followers import FollowerTracker
from sot_tui.engine.lifecycle.store import DecisionStore
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.turns.turn_numbers import TurnCounter
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn, mark_present
from sot_tui.git import changes
from sot_tui.git.decisions import recording
from sot_tui.git.status import GitStatus
lazy from sot_tui.agents.sessions.turn_mark import TurnMark
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.git.decisions.values import DecidedWork, Decision

PAUSE_SECS = 0.1


async def read_status(core: EngineCore, folder: str) -> GitStatus:
    """Return the status of a folder. Its `work_version` is empty if git cannot tell."""
    snapshot = await core.pool.run(changes.read_git_snapshot, folder)
    return snapshot.to_git_status_summary() if snapshot.tree else GitStatus()


async def read_version(core: EngineCore, folder: str) -> str:
    return (await read_status(core, folder)).work_version


async def take_snapshot(core: EngineCore, folder: str) -> changes.GitSnapshot:
    return await core.pool.run(recording.take_snapshot, core.environ, folder)


async def describe_work(core: EngineCore, snapshot: changes.GitSnapshot, *, is_rejected: bool) -> DecidedWork:
    """Return what a landing needs to know about a decision. Raises RefusedError."""
    try:
        return await core.pool.run(partial(recording.describe_work, snapshot, is_rejected=is_rejected))
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error


class VersionTracker:
    """Keeps the version in each `Decision` current, so that a decision applies only to the files that the user saw.

    A *version* is a fingerprint of a task's files. An acceptance of another version stays on record: it keeps the
    changed work from landing, and tells the review what has changed.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._store = core.get(DecisionStore)
        self._changed = asyncio.Event()
        self._checked_commits: dict[str, str] = {}
        """The commit of each task's check when its files were last read."""
        self._git_reads: dict[str, float] = {}
        """Identifies the git status that each task had then."""

    async def keep_through_move(self, agent: AgentView, old_version: str, new_version: str) -> None:
        """If a task was accepted before it was moved onto another base, let it stay so. Its own change is the same."""
        async with self._store:
            decision = self._core.fleet.decisions.get(agent.task_id)
            if decision and decision.accepted_version == old_version:
                await self._store.save(
                    {agent.task_id: decision.replace(accepted_version=new_version, version=new_version)}
                )
        self.read_again(agent.task_id)

    def note_possible_edits(self, agent_id: str) -> None:
        """Have a task's files read again, so that it returns to review if they are not the accepted ones."""
        agent = get_roster(self._core.fleet).find(agent_id)
        if agent and agent.decision:
            self.read_again(agent.task_id)
            self._core.get(GitStatusService).request_refresh(agent.work_folder)

    async def read_now(self, folders: Collection[str]) -> None:
        """Read the files of the decided tasks in these folders. Raises RefusedError."""
        for agent in self._list_decided_agents() if folders else ():
            if agent.work_folder in folders:
                self._checked_commits.pop(agent.task_id, None)
                await self._update(agent)

    def read_again(self, task_id: str) -> None:
        self._checked_commits.pop(task_id, None)
        self._changed.set()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        async with self._store:  # before the terminals are listed, or a rejected task would look stopped
            pass
        await core.get(TurnCounter).load()
        await core.get(MessageFolderScanner).first_scan_done.wait()
        await core.get(TerminalServices).checked.wait()
        with core.listening(self._note_change):
            while True:
                self._changed.clear()
                for agent in self._list_decided_agents():
                    await self._update(agent)
                await core.get(FollowerTracker).save({})
                mark_healthy()
                await self._changed.wait()
                await asyncio.sleep(PAUSE_SECS)

    def _list_decided_agents(self) -> list[AgentView]:
        fleet = self._core.fleet
        return [agent for agent in get_roster(fleet) if agent.decision and has_local_work(agent)]

    def _note_change(self) -> None:
        if self._core.fleet.decisions:
            self._changed.set()

    async def _update(self, agent: AgentView) -> None:
        """Read a task's version if it may have changed, and save it unless the user has decided anew meanwhile."""
        core = self._core
        agent = get_roster(core.fleet).refresh(agent)
        before = agent.decision
        if before is None:
            return
        began = self._clock.now()
        turn = get_turn(agent, began)
        present = mark_present(core.fleet, agent, began)
        snapshot = await self._read_if_changed(agent, before, turn.mark)
        # A turn that has begun meanwhile may have changed the files while they were read.
        agent = get_roster(core.fleet).refresh(agent)
        now = self._clock.now()
        after: Decision | None = before
        if snapshot and get_turn(agent, now).mark.stamp == turn.mark.stamp:
            read = before.replace(read_at=max(began, present.stamp), read_turn=present)
            after = await self._apply_snapshot(read, snapshot, turn.mark)
        async with self._store:
            if after != before and core.fleet.decisions.get(agent.task_id) == before:
                await self._store.save({agent.task_id: after})

    async def _apply_snapshot(
        self, decision: Decision, snapshot: changes.GitSnapshot, turn: TurnMark
    ) -> Decision | None:
        """Return a decision with the version that was just read, or None if it has ended."""
        if not snapshot.tree:
            # Files that cannot be read are not the accepted ones, but they may well be the rejected ones.
            return decision if decision.rejected_version else decision.replace(version="")
        decision = decision.replace(version=snapshot.require_version())
        if decision.version in {decision.accepted_version, decision.rejected_version}:
            # An undo makes a new worktree.
            with suppress(RefusedError):  # the stored one stays
                decision = decision.replace(work=await self._describe_again(decision, snapshot))
            return decision
        if decision.covers(turn):  # without a turn, a landing or its undo may change the files and change them back
            return decision
        if decision.rejected_version:
            return None
        is_used_up = await self._core.pool.run(recording.is_acceptance_used_up, self._core.environ, decision, snapshot)
        return None if is_used_up else decision

    async def _describe_again(self, decision: Decision, snapshot: changes.GitSnapshot) -> DecidedWork:
        work = await describe_work(self._core, snapshot, is_rejected=bool(decision.rejected_version))
        earlier = decision.work.commits if decision.work else ()  # the reflog that named them may have expired
        return work.replace(commits=tuple(dict.fromkeys((*earlier, *work.commits))))

    async def _read_if_changed(
        self, agent: AgentView, decision: Decision, turn: TurnMark
    ) -> changes.GitSnapshot | None:
        """Return a task's files, or None if nothing suggests that they have changed."""
        if agent.status(self._clock.now()).is_mid_turn:
            return None
        commit = agent.check.commit if agent.check else ""
        git = self._core.fleet.git.get(agent.work_folder)
        has_git_changed = (
            git is not None and git.work_version != decision.version and git.at != self._git_reads.get(agent.task_id)
        )
        is_unchanged = decision.was_read_after(turn) and self._checked_commits.get(agent.task_id) == commit
        if is_unchanged and not has_git_changed:
            return None
        self._checked_commits[agent.task_id] = commit
        if git:
            self._git_reads[agent.task_id] = git.at
        return await take_snapshot(self._core, agent.work_folder)


add_service("acceptances", lambda core, healthy: core.get(VersionTracker).run(healthy))
