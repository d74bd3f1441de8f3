"""Records with each rejection which tasks still build on it, so that their phase can say so without running git."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.engine.lifecycle.store import DecisionStore
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.git import checkout
from sot_tui.git.checks.inputs import find_repository_without_git
from sot_tui.git.decisions.recording import identify_repository
from sot_tui.git.decisions.rejected import RejectedWorkFinder
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.git.decisions.values import DecidedWork, Decision


class FollowerTracker:
    """Keeps `Decision.followers` current. It asks git about a task only if the task or the rejections have changed."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(DecisionStore)
        self._rejections: set[DecidedWork] = set()
        self._stamps: dict[str, object] = {}
        """By agent id, what was known about its work when git was last asked."""

    def read_again(self, agent: AgentView) -> None:
        self._stamps.pop(agent.id, None)

    async def save(self, changes: Mapping[str, Decision | None]) -> None:
        """Store these decisions, if any, in one step with their effect on the followers. Raises RefusedError."""
        core = self._core
        async with self._store:
            merged = {**core.fleet.decisions, **changes}
            decisions = {task_id: decision for task_id, decision in merged.items() if decision}
            rejections = {
                decision.work for decision in decisions.values() if decision.rejected_version and decision.work
            }
            agents = list(filter(has_local_work, get_roster(core.fleet))) if rejections else []
            stamps = {agent.id: self._stamp(agent) for agent in agents}
            # A repeated rejection comes without its followers, so it counts as new.
            is_new = any(decision and decision.rejected_version for decision in changes.values())
            known = {} if is_new or not rejections <= self._rejections else self._stamps
            due = {agent.task_id: agent.work_folder for agent in agents if known.get(agent.id) != stamps[agent.id]}
            self._rejections = rejections
            self._stamps = stamps
            if due:
                predecessors = await core.pool.run(_find_predecessors, due, list(decisions.values()))
                merged |= {task_id: _with_followers(item, predecessors) for task_id, item in decisions.items()}
            try:
                await self._store.save(merged)
            except BaseException:
                self._stamps = {}
                raise

    def _stamp(self, agent: AgentView) -> object:
        git = self._core.fleet.git.get(agent.work_folder)
        return (
            agent.task_id,
            get_turn(agent, self._core.home.clock.now()).mark,
            (agent.check.commit, agent.check.base) if agent.check else None,
            (git.head, git.base) if git else None,
        )


def _find_predecessors(folders: Mapping[str, str], decisions: Collection[Decision]) -> dict[str, set[DecidedWork]]:
    """Return the rejected work below each task. A task that git cannot read is left out, and so stays as it was."""
    repositories = {decision.work.repository for decision in decisions if decision.rejected_version and decision.work}
    predecessors = {}
    for task_id, folder in folders.items():
        with suppress(SotError, OSError):
            if identify_repository(find_repository_without_git(folder)) in repositories:
                finder = RejectedWorkFinder(checkout.find_checkout(folder), decisions)
                predecessors[task_id] = set(finder.find_predecessors())
    return predecessors


def _with_followers(decision: Decision, predecessors: Mapping[str, set[DecidedWork]]) -> Decision:
    unread = (task_id for task_id in decision.followers if task_id not in predecessors)
    current = (task_id for task_id, rejected in predecessors.items() if decision.work in rejected)
    return decision.replace(followers=tuple(sorted((*unread, *current))))
