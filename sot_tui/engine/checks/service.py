"""Decides whose work is due for a check, and publishes the results as `Fleet.checks`.

Each round compares the stored records with the agents as they are now. Turn events only wake it, so a turn that ended
while no engine ran is checked too, and a check that was cut off runs again.
"""

import asyncio
import os
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.engine.checks import tries
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.checks.jobs import CheckJobs
from sot_tui.engine.checks.lapses import LapseDetector, list_readable_again
from sot_tui.engine.checks.merged_tasks import MergedTaskTracker
from sot_tui.engine.checks.shared_folders import can_begin_checks, choose_checked_agents
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.features import add_service
from sot_tui.engine.service_supervisor import SHARED_TICK_SECS, wait_for_next_poll
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.turns.turn_numbers import TurnCounter
from sot_tui.fleet.agent_keys import make_terminal_agent_id, parse_terminal_id
from sot_tui.fleet.checks.current import has_local_work, is_turn_unfinished
from sot_tui.fleet.checks.morning import add_merge_order, read_cost
from sot_tui.fleet.checks.turn_end import has_only_read_mail_since, read_turn_end
from sot_tui.fleet.lifecycle.decide import decide_phase
from sot_tui.fleet.lifecycle.facts import collect_facts, has_readable_conversation
from sot_tui.fleet.lifecycle.phases import Step
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.events import Turn
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.inputs import find_repository_without_git
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.working_copy import approval
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

GONE_SECS = 60.0
"""How long an agent outside our terminals may be missing from the list before its result is forgotten."""
REQUEST_SECS = 86400.0
"""How long a request waits for an agent in its folder."""
_LOOK_POLL_SECS = 0.05
_LOG_SECS = 5.0
"""How long a check waits for its agent's log to be read."""
_START_SECS = 600.0
"""How long a request is kept for a new agent, although an outside or ended agent in its folder has taken it."""


class _WorkFolder(Record):
    """The facts about a work folder that decide whether its agents are checked."""

    real_path: str
    repository: str
    """The shared git folder. Empty outside a repository."""
    checks_turns: bool
    """Whether the project has chosen to check every turn."""


def _read_work_folders(folders: Iterable[str]) -> dict[str, _WorkFolder]:
    by_path = {}
    for folder in folders:
        common = find_repository_without_git(folder)
        by_path[folder] = _WorkFolder(os.path.realpath(folder), common, bool(common) and approval.checks_turns(common))
    return by_path


def _as_unconfirmed(stored: WorkCheck) -> WorkCheck:
    """Return what to show of a stored check until the first round. Its result may have lapsed while no engine ran."""
    return stored.without_result(CheckState.CHECKING) if stored.is_final else stored


class CheckService:
    """Keeps a `CheckRecord` for each agent whose work is checked, and moves it from state to state.

    A record waits in `AFTER_TURN` while its agent works, goes to `CHECKING` when the turn ends, and then gets a result
    from `CheckJobs`. A new turn or a change of its files drops the result. An agent has a record if its project checks
    every turn, or if it has taken over a `CheckRequest` for its folder.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._store = core.get(CheckStore)
        self._jobs = core.get(CheckJobs)
        self._tries = tries.TrySender(core)
        self._lapses = LapseDetector()
        self._merged = core.get(MergedTaskTracker)
        self._folders: dict[str, _WorkFolder] = {}
        """A cache, by work folder. An entry is read again after each turn in that folder."""
        self._missing_since: dict[str, float] = {}
        self._taken: set[str] = set()
        """The folders whose requests were taken over in this round."""
        self._stirred_folders: set[str] = set()
        """The folders in which files may have been edited since the last round."""
        self._being_stopped: set[str] = set()
        self._round = asyncio.Lock()
        self._has_confirmed = asyncio.Event()

    async def wait_for_stored_results(self) -> None:
        """Wait until a new engine has found out which stored results still hold. Raises RefusedError."""
        await self._store.load()
        if self._store.records:
            await self._has_confirmed.wait()

    def note_possible_edits(self, folder: str) -> None:
        if self._store.records:
            self._stirred_folders.add(folder)

    def retry_unread(self, folder: str) -> None:
        """Look at a folder's result again, and check its work if that could not be read. The folder may be back."""
        store = self._store
        for record in list(store.records.values()):
            if record.folder == folder and record.check.state is CheckState.NOT_RUN and not record.details.inputs.top:
                store.records[record.agent] = record.restart(CheckState.CHECKING)
        self._stirred_folders.add(folder)
        store.changed.set()

    async def look_again(self, folders: Collection[str]) -> None:
        """Wait until the results in these folders allow for what has just happened there, such as a landing."""
        store = self._store
        checked = {record.folder for record in store.records.values() if record.folder in folders}
        if not checked:
            return
        for folder in checked:
            self.retry_unread(folder)
        is_due = True
        while is_due:
            await asyncio.sleep(_LOOK_POLL_SECS)
            is_reading = any(record.is_base_unread for record in store.records.values() if record.folder in checked)
            is_due = is_reading or store.changed.is_set() or self._round.locked()

    @contextmanager
    def stopping_agent(self, agent_id: str) -> Iterator[None]:
        """While the block runs, a command of this agent that ends counts as cut off, and not as finished."""
        self._being_stopped.add(agent_id)
        try:
            yield
        finally:
            self._being_stopped.discard(agent_id)

    def note_project_change(self) -> None:
        self._folders = {}
        self._store.changed.set()

    async def check_now(self, agent: AgentView, *, find_untested: bool = False) -> None:
        """Check an agent's work now, even if the same files have passed, and after its later turns."""
        await self._store.load()
        work_folder = (await self._core.pool.run(partial(_read_work_folders, [agent.work_folder])))[agent.work_folder]
        if not work_folder.repository:
            raise RefusedError("Its folder is not in a git repository")
        async with self._round:
            agent = get_roster(self._core.fleet).refresh(agent)
            now = self._clock.now()
            record = self._get_record(agent, work_folder).replace(is_requested=True, reruns=0)
            record = record.replace(finds_untested=record.finds_untested or find_untested)
            if record.check.will_retry:
                raise RefusedError("Another try is on its way to the agent")
            self._store.records[agent.id] = record
            if not is_turn_unfinished(agent, now):
                self._restart(agent, CheckState.CHECKING)
                self._jobs.start(agent, reuse_pass=False)
            await self._save_and_publish()
        self._store.changed.set()

    async def stop_tries(self, agent: AgentView) -> str:
        """Allow an agent no more tries. Return the id of the last try's prompt, which may still be queued."""
        async with self._round:
            record = self._store.records.get(agent.id)
            if record is None or not record.check.has_tries_left:
                raise RefusedError("It has no tries left")
            self._store.records[agent.id] = tries.end_tries(record)
            await self._save_and_publish()
        return record.prompt_id

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        store = self._store
        await store.load()
        if store.records and not core.fleet.checks:
            core.update_fleet(checks={key: _as_unconfirmed(record.check) for key, record in store.records.items()})
        await self._merged.forget_undone()
        await core.get(TurnCounter).load()
        await core.get(MessageFolderScanner).first_scan_done.wait()
        await core.get(TerminalServices).checked.wait()
        if store.records or store.requests:
            await core.get(create_session_watcher).rescan_and_wait()
            for folder in await core.pool.run(list_readable_again, list(store.records.values())):
                self.retry_unread(folder)  # as after `sotd moved`
        listener = asyncio.create_task(self._listen_to_turns())
        try:
            while True:
                store.changed.clear()
                async with self._round:
                    await self._run_round()
                mark_healthy()
                if store.records or store.requests:
                    await wait_for_next_poll(SHARED_TICK_SECS, store.changed)
                else:
                    await store.changed.wait()
        finally:
            listener.cancel()
            await core.get(BaseTrials).close()
            await self._jobs.close()

    async def _listen_to_turns(self) -> None:
        """Wake the service for each turn event of an agent that is checked, or may be."""
        with self._core.turns.listen(Turn.STIRRED, Turn.ENDED) as events:
            while True:
                event = await events.get()
                agent = event.agent
                if event.kind is Turn.ENDED:
                    self._folders.pop(agent.work_folder, None)
                work_folder = self._folders.get(agent.work_folder)
                if (
                    work_folder is None
                    or work_folder.checks_turns
                    or agent.id in self._store.records
                    or self._store.requests
                ):
                    self._store.changed.set()

    def _list_agents(self) -> list[AgentView]:
        return list(filter(has_local_work, get_roster(self._core.fleet)))

    async def _run_round(self) -> None:
        """Bring all records up to date with the agents, start the checks that are due, and send the next tries."""
        records = self._store.records
        if unknown := {agent.work_folder for agent in self._list_agents()} - self._folders.keys():
            by_path = self._folders  # it is replaced if a project changes meanwhile
            by_path.update(await self._core.pool.run(partial(_read_work_folders, unknown)))
        await self._replace_lapsed_results()
        await self._read_logs_of_ended_turns()
        agents = self._list_agents()
        self._forget_what_is_gone(agents)
        checked_agents = choose_checked_agents(agents, records, self._clock.now())
        for checked in checked_agents.values():
            self._take_over_records_of_folder(checked)
        for agent in agents:
            work_folder = self._folders.get(agent.work_folder)
            stands_for_folder = checked_agents.get(agent.work_folder, agent) is agent
            if work_folder and stands_for_folder and self._update_record(agent, work_folder):
                self._keep_check_current(agent)
        self._jobs.advance_search(agents)
        # Requests are deleted only now, so that every agent in a folder has had the chance to take one over.
        while self._taken:
            del self._store.requests[self._taken.pop()]
        await self._save_and_publish()
        self._has_confirmed.set()
        has_retried = False
        for agent in agents:
            if agent.id in records and records[agent.id].check.will_retry:
                await self._tries.advance(agent)
                has_retried = True
        if has_retried:
            await self._save_and_publish()

    async def _read_logs_of_ended_turns(self) -> None:
        """Read the logs of the agents whose checks are about to begin.

        A terminal can report the end of a short turn before the log's reader has seen that turn at all. The check would
        then be about the turn before it, and the result that a turn for mail should keep would be dropped.
        """
        read: set[str] = set()
        # Another turn may end during the scan.
        while unread := {agent.id for agent in self._list_agents() if self._has_logged_turn_to_check(agent)} - read:
            read |= unread
            with suppress(TimeoutError):
                await asyncio.wait_for(self._core.get(create_session_watcher).rescan_and_wait(), _LOG_SECS)

    def _has_logged_turn_to_check(self, agent: AgentView) -> bool:
        record = self._store.records.get(agent.id)
        if record is None or record.check.state is not CheckState.AFTER_TURN or not has_readable_conversation(agent):
            return False
        now = self._clock.now()
        return not is_turn_unfinished(agent, now) and self._decide_step(agent, now) is Step.CHECK

    def _take_over_records_of_folder(self, agent: AgentView) -> None:
        """Leave a shared folder with one record, which is this agent's. What the user asked for carries over."""
        records = self._store.records
        work_folder = self._folders.get(agent.work_folder)
        if work_folder is None:
            return
        for other in list(records.values()):
            if other.folder == agent.work_folder and other.agent != agent.id:
                self._jobs.cancel(other.agent)
                del records[other.agent]
                own = self._get_record(agent, work_folder)
                records[agent.id] = own.replace(
                    is_requested=own.is_requested or other.is_requested,
                    finds_untested=own.finds_untested or other.finds_untested,
                )

    def _add_step(self, record: CheckRecord) -> WorkCheck:
        if record.check.state is not CheckState.CHECKING:
            return record.check
        return record.check.replace(step=self._jobs.get_step(record.agent))

    async def _save_and_publish(self) -> None:
        checks = add_merge_order({key: self._add_step(record) for key, record in self._store.records.items()})
        await self._store.save()
        if checks != self._core.fleet.checks:
            self._core.update_fleet(checks=checks)
        await self._merged.update()
        await self._store.save()

    def _forget_what_is_gone(self, agents: list[AgentView]) -> None:
        """Drop the records of agents that have left, and requests that nobody has taken over.

        An agent outside our terminals keeps its record for `GONE_SECS`, in case it is listed again.
        """
        store = self._store
        now = self._clock.monotonic()
        hidden = set(map(make_terminal_agent_id, self._core.fleet.hidden_rows))
        missing = store.records.keys() - {agent.id for agent in agents} - hidden
        self._missing_since = {key: self._missing_since.get(key, now) for key in missing}
        for key, since in self._missing_since.items():
            self._jobs.cancel(key)
            if parse_terminal_id(key) or now - since > GONE_SECS:
                del store.records[key]
        for request in list(store.requests.values()):
            if self._clock.now() - request.at > REQUEST_SECS:
                del store.requests[request.folder]
        for folder in self._folders.keys() - {agent.work_folder for agent in agents}:
            del self._folders[folder]

    def _get_record(self, agent: AgentView, work_folder: _WorkFolder) -> CheckRecord:
        """Return an agent's record, or a new one. If the agent has moved to another folder, its result is dropped."""
        new = CheckRecord(agent.id, agent.work_folder, WorkCheck(repository=work_folder.repository))
        record = self._store.records.get(agent.id, new)
        if record.folder == new.folder:
            return record
        self._jobs.cancel(agent.id)
        check = record.restart(CheckState.AFTER_TURN).check.replace(repository=work_folder.repository)
        return record.replace(folder=new.folder, check=check, details=new.details)

    def _update_record(self, agent: AgentView, work_folder: _WorkFolder) -> bool:
        """Create or delete an agent's record, and let it take over a request. Return whether it has a record."""
        store = self._store
        request = store.requests.get(work_folder.real_path)
        if not (request or work_folder.checks_turns or agent.id in store.records):
            return False
        record = self._get_record(agent, work_folder)
        state = agent.status(self._clock.now()).state
        if request and state is not State.SHELL and request.is_for(agent):
            if (agent.row and not agent.end_reason) or self._clock.now() - request.at > _START_SECS:
                self._taken.add(request.folder)
            record = record.replace(is_requested=True)
            if request.tries:
                check = record.check.replace(max_tries=request.tries, attempt=1, has_tries_left=request.tries > 1)
                record = record.replace(check=check, tried=())
        is_active = agent.id in store.records or can_begin_checks(agent, self._clock.now())
        if record.is_requested or (work_folder.checks_turns and is_active):
            store.records[agent.id] = record
            return True
        self._jobs.cancel(agent.id)
        store.records.pop(agent.id, None)
        return False

    def _keep_check_current(self, agent: AgentView) -> None:
        """Drop the result of an earlier turn, and start a check when the task's phase calls for one."""
        records = self._store.records
        now = self._clock.now()
        check = records[agent.id].check
        state = agent.status(now).reported
        is_other_turn = get_turn(agent, now).mark.is_after(check.turn_mark)
        if check.state is not CheckState.AFTER_TURN and (state is State.WORKING or is_other_turn):
            # This turn is not the next try, whose prompt is still on its way. The failure must stay until then.
            if tries.is_try_undelivered(records[agent.id], agent):
                return
            self._restart(agent, CheckState.AFTER_TURN)
        elif check.is_final and self._has_hanging_command_ended(agent, check, now):
            self._restart(agent, CheckState.AFTER_TURN)  # the command may have changed files since the check
        if records[agent.id].check.state is CheckState.AFTER_TURN and not is_turn_unfinished(agent, now):
            if agent.session and agent.session.report.kind == INTERRUPTED:
                records[agent.id] = tries.end_tries(records[agent.id])  # the user has taken over
            elif self._decide_step(agent, now) is Step.CHECK:
                self._restart(agent, CheckState.CHECKING)
        record = records[agent.id]
        if record.check.state is CheckState.CHECKING:
            end = read_turn_end(agent, record.check.turn_end)
            # The agent's session can be a moment behind its hooks, so the turn's end is read again.
            if end.has_question or end.hanging_command or not record.check.turn_end.answer:
                records[agent.id] = record.replace(check=record.check.replace(turn_end=end))
            self._jobs.start(agent)
        elif record.is_base_unread:
            self._jobs.start(agent)
        record = records[agent.id]
        if record.check.is_final and (cost := read_cost(agent)):  # it outlasts the session
            records[agent.id] = record.replace(check=record.check.replace(cost=cost))

    def _has_hanging_command_ended(self, agent: AgentView, check: WorkCheck, now: float) -> bool:
        """Return whether a command that outlived its turn has come to its own end. One that was cut off has not."""
        end = check.turn_end
        if not end.hanging_command or agent.id in self._being_stopped or not agent.evidence.best_status_report.state:
            return False
        row = agent.row
        if row and (agent.is_resting or row.phase != "ready" or get_turn(agent, now).run_started_at != row.run_stamp):
            return False
        return not read_turn_end(agent, end).hanging_command

    def _decide_step(self, agent: AgentView, now: float) -> Step:
        """Return the next step of an agent's task, using this round's record, which is newer than the fleet's."""
        facts = collect_facts(self._core.fleet, agent.replace(check=self._store.records[agent.id].check), now)
        return decide_phase(facts).step

    def _restart(self, agent: AgentView, state: CheckState) -> None:
        """Cancel an agent's check, drop its result, and put its record into `state` for the latest turn.

        The dropped result is kept as `before_mail`, unless a turn since then is known not to have been started by mail.
        """
        self._jobs.cancel(agent.id)
        record = self._store.records[agent.id]
        now = self._clock.now()
        turn = get_turn(agent, now).mark
        earlier = record.check if record.check.is_final else record.before_mail
        # Only when a turn has ended is it certain that the log shows what began it.
        if earlier and state is CheckState.CHECKING:
            is_only_mail = turn.is_after(earlier.turn_mark) and has_only_read_mail_since(earlier.turn_end, agent)
            earlier = earlier if is_only_mail else None
        record = record.restart(state).replace(before_mail=earlier)
        check = record.check.replace(
            updated_at=now, turn_stamp=turn.stamp, turn_ended_at=turn.stamp or now, is_kept=False
        )
        check = check.replace(turn_number=turn.number, answer_turn_number=turn.number)
        check = check.replace(turn_end=read_turn_end(agent, check.turn_end))
        self._store.records[agent.id] = record.replace(check=check, reruns=0)

    async def _replace_lapsed_results(self) -> None:
        """Update the finished checks whose files, base or commands have changed since they ran."""
        records = self._store.records
        stirred = self._stirred_folders
        self._stirred_folders = set()
        finished = [record for record in records.values() if record.check.is_final and not record.is_base_unread]
        settled = [record for record in finished if record.details.inputs.top]
        if settled:
            current = await self._core.pool.run(
                partial(self._lapses.examine, settled, stirred, self._clock.monotonic())
            )
            records.update((record.agent, record) for record in current)


add_service("checks", lambda core, healthy: core.get(CheckService).run(healthy))
