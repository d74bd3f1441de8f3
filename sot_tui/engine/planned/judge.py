"""Resolves and judges start conditions, for planned tasks and waiting prompts alike.

A *predecessor* is the agent or planned task that a condition waits for.
"""

import asyncio
from dataclasses import dataclass
from functools import partial

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.planned.places import Places
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check, has_local_work
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.conditions import (
    AFTER,
    AT,
    IN_TURN,
    KINDS,
    MERGED,
    NEXT_TURN,
    RESET,
    ConditionVerdict,
    StartCondition,
)
from sot_tui.fleet.planned.followers import judge_follower
from sot_tui.fleet.queries.agent_names import resolve_agent_or_task
from sot_tui.fleet.status.stopped_agents import find_usage_plan
from sot_tui.fleet.usage import UsagePlan, find_highest_usage_window_per_plan
from sot_tui.fleet.user_marks import UserPreferencesFile
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.awaited import AwaitedWork, AwaitedWorkReader

POLL_SECS = 2.0
SETTLE_SECS = 10.0
"""How long an agent may look idle or stopped between two steps, such as a delivered prompt and its turn."""
_MAX_AHEAD_SECS = 366 * 86400
_FORGET_SECS = 600.0


@dataclass
class _Predecessor:
    """What git last said about the work that a condition waits for."""

    reader: AwaitedWorkReader
    since: float
    work: AwaitedWork | None = None
    error: str = ""
    stamp: object = None
    """The agent's state and checked commit at the last read. When they change, `work` is out of date."""
    read_at: float = 0.0
    reading: asyncio.Task[None] | None = None


def _has_lost_folder(fleet: Fleet, agent: AgentView, now: float) -> bool:
    """Return whether a task's own line asks the user to bring its folder back, after which its followers go on."""
    return decide_agent_phase(fleet, agent, now).cause is Cause.NO_FOLDER


class ConditionJudge:
    """Decides whether work may start: whether its time has come, its predecessor is done, and a place is free.

    It keeps what git last said about each predecessor, and since when each condition has needed the user. Neither is
    stored.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._predecessors: dict[str, _Predecessor] = {}
        """By the predecessor's work folder."""
        self._stuck_since: dict[StartCondition, float] = {}

    def close(self) -> None:
        for predecessor in self._predecessors.values():
            if predecessor.reading:
                predecessor.reading.cancel()

    async def resolve(
        self, condition: StartCondition, waiter: str = "", plan: UsagePlan | None = None, *, preview: bool = False
    ) -> StartCondition:
        """Turn a condition as the user gave it into the one to store. Raises RefusedError.

        A reset becomes a time, and a predecessor's name becomes its work folder, which identifies it before it starts
        and after it is removed. `waiter` is the folder of the work that will wait, and `plan` is its usage plan. With
        `preview`, no check of the predecessor is requested.
        """
        core = self._core
        now = self._clock.now()
        if condition.kind not in KINDS or not 0 <= condition.at < now + _MAX_AHEAD_SECS:
            raise RefusedError("that start condition is unknown here, or more than a year away")
        if condition.kind == RESET:
            return condition.replace(at=self._find_next_reset(waiter, plan))
        if condition.kind not in {AFTER, MERGED, NEXT_TURN}:
            return condition
        marks = await core.pool.run(UserPreferencesFile(core.home, core.environ).read)
        agent = resolve_agent_or_task(core.fleet, marks, condition.name)
        name = labels.display_name(core.fleet, agent)
        task = agent.planned_task
        since = condition.at if condition.kind == NEXT_TURN else now
        condition = condition.replace(at=since, name=name, folder=task.folder if task else agent.work_folder)
        if readiness.would_wait_for_itself(core.fleet, waiter, condition.folder):
            raise RefusedError(f"waiting for {name} would make a cycle, in which nothing starts")
        if task:
            has_worktree = task.has_worktree
        else:
            has_worktree = has_local_work(agent) and await self._has_base_branch(condition, agent)
        if not has_worktree:
            raise RefusedError(f"{name} has no worktree on this machine, so there is no check or merge to wait for")
        if condition.kind == AFTER and not (task or preview):
            await core.get(CheckStore).request_checks(condition.folder)
        return condition

    def _find_next_reset(self, waiter: str, plan: UsagePlan | None) -> float:
        """Return when the usage limit of `plan`, or of the agent in `waiter`, resets. Raises RefusedError.

        The result is 0 if an agent is stopped by the limit but has not said until when.
        """
        fleet = self._core.fleet
        now = self._clock.now()
        if plan is None:
            agent = readiness.find_agent_in_folder(fleet, waiter)
            plan = find_usage_plan(agent) if agent else None
        if plan:
            reset = readiness.find_limit_reset(fleet, plan, now)
            if reset:
                return 0.0 if reset == readiness.UNKNOWN_RESET else reset
            # No agent is stopped by the limit, so the window that is closest to being used up decides.
            window = find_highest_usage_window_per_plan(fleet, now).get(plan)
            if window and window.resets:
                return window.resets
        raise RefusedError("no agent of this account has reported when its limit resets; give a time, as in: at 02:00")

    async def _has_base_branch(self, condition: StartCondition, agent: AgentView) -> bool:
        predecessor = self._follow(condition, agent)
        if predecessor.reading:
            await asyncio.shield(predecessor.reading)
        if predecessor.error:
            raise RefusedError(f"{condition.name}: {predecessor.error}")
        return bool(predecessor.work and predecessor.work.base)

    # -- judging -------------------------------------------------------------------------------------------------------

    async def judge(self, condition: StartCondition, agent: AgentView) -> ConditionVerdict:
        """Judge the condition of a prompt for `agent`, which is sent at once if it is met."""
        if condition.kind == IN_TURN:
            places = self._core.get(Places)
            is_free = places.count_free_places(without=agent.id) > 0
            if is_free:
                places.expect_turn(agent.id)
            return ConditionVerdict(is_free)
        now = self._clock.now()
        if condition.kind == RESET and readiness.find_limit_reset(self._core.fleet, find_usage_plan(agent), now):
            return ConditionVerdict()
        return self.judge_time_or_predecessor(condition)

    def keep_reporting_obstacle(self, condition: StartCondition) -> None:
        """Note that a condition needed the user before this engine started, so that it does not settle again."""
        self._stuck_since[condition] = float("-inf")

    def judge_time_or_predecessor(self, condition: StartCondition) -> ConditionVerdict:
        """Judge a condition without regard to free places and usage limits. It never waits for git, so poll it."""
        if condition.kind not in KINDS:
            return ConditionVerdict(obstacle="a newer version planned it", needs_user=True)
        if condition.kind not in {AFTER, MERGED, NEXT_TURN}:
            return ConditionVerdict(condition.kind not in {AT, RESET} or self._clock.now() >= condition.at)
        # An obstacle is reported as needing the user only once it has lasted for `SETTLE_SECS`.
        verdict = self._judge_predecessor(condition)
        mono = self._clock.monotonic()
        if not verdict.needs_user:
            self._stuck_since.pop(condition, None)
        elif mono < self._stuck_since.setdefault(condition, mono) + SETTLE_SECS:
            return ConditionVerdict()  # it may only be between two steps, so the user is not called yet
        return verdict

    def _judge_predecessor(self, condition: StartCondition) -> ConditionVerdict:
        """Judge a condition that waits for another task or agent.

        Git is consulted before the agent's state, because a merged predecessor has often lost its agent and worktree.
        """
        fleet = self._core.fleet
        now = self._clock.now()
        name = condition.name
        # The predecessor has not started yet.
        if any(task.folder == condition.folder for task in fleet.planned_tasks.values()):
            return ConditionVerdict()
        agent = readiness.find_agent_in_folder(fleet, condition.folder)
        predecessor = self._follow(condition, agent)
        work = predecessor.work
        if predecessor.error:
            return ConditionVerdict(obstacle=f"{name} cannot be read: {predecessor.error}", needs_user=True)
        is_working = agent is not None and decide_agent_phase(fleet, agent, now).phase is Phase.WORKING
        if work and work.is_merged and not is_working:
            return ConditionVerdict(is_met=True, repository=work.repository, base=work.base)
        if work and work.is_gone and not (agent and _has_lost_folder(fleet, agent, now)):
            return ConditionVerdict(obstacle=f"{name} was removed, and no merge of it was found", needs_user=True)
        if agent:
            return judge_follower(fleet, condition, agent, now)
        if condition.kind == MERGED:  # work can be merged without its agent
            return ConditionVerdict()
        return ConditionVerdict(obstacle=f"{name} has no agent", needs_user=True)

    def _follow(self, condition: StartCondition, agent: AgentView | None) -> _Predecessor:
        """Return what git last said about a predecessor, and ask again in the background when that is due."""
        core = self._core
        now = self._clock.now()
        mono = self._clock.monotonic()
        predecessor = self._predecessors.get(condition.folder)
        if predecessor is None or predecessor.since < condition.at:
            self._predecessors = {
                folder: other for folder, other in self._predecessors.items() if mono < other.read_at + _FORGET_SECS
            }
            reader = AwaitedWorkReader(core.home, core.environ, condition.folder, condition.at)
            predecessor = _Predecessor(reader, condition.at, read_at=mono)
            self._predecessors[condition.folder] = predecessor
        check = get_current_check(agent, now) if agent else None
        state = agent.status(now).reported if agent else None
        commit = check.commit if check else ""
        stamp = (state, commit)
        if stamp != predecessor.stamp:
            predecessor.work = None  # a turn may have added work that is not merged
        is_read_due = stamp != predecessor.stamp or mono >= predecessor.read_at + POLL_SECS / 2
        if is_read_due and not predecessor.reading:
            predecessor.stamp = stamp
            predecessor.reading = asyncio.create_task(self._read(predecessor, state, commit))
        return predecessor

    async def _read(self, predecessor: _Predecessor, stamp: object, commit: str) -> None:
        try:
            predecessor.work = await self._core.pool.run(partial(predecessor.reader.read, stamp, commit))
            predecessor.error = ""
        except (SotError, OSError) as error:
            predecessor.error = describe_error(error)
        finally:
            predecessor.read_at = self._clock.monotonic()
            predecessor.reading = None
