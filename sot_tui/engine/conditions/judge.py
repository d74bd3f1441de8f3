"""Resolves and judges start conditions, for planned tasks and waiting prompts alike."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check, has_local_work
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.conditions import AFTER, AT, IN_TURN, KINDS, MERGED, NEXT_TURN, RESET, ConditionVerdict
from sot_tui.fleet.queries.agent_names import resolve_agent_or_task
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import find_usage_plan
from sot_tui.fleet.usage import find_highest_usage_window_per_plan
from sot_tui.fleet.user_marks import UserPreferencesFile

if TYPE_CHECKING:
    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.planned.conditions import StartCondition
    from sot_tui.fleet.usage import UsagePlan
    from sot_tui.work.awaited import AwaitedWork, AwaitedWorkReader

POLL_SECS = 2.0
SETTLE_SECS = 10.0
"""How long an agent may look idle or stopped between two steps, such as a delivered prompt and its turn."""
_MAX_AHEAD_SECS = 366 * 86400
_FORGET_SECS = 600.0


@dataclass
class _Predecessor:
    reader: AwaitedWorkReader
    since: float
    work: AwaitedWork | None = None
    error: str = ""
    stamp: object = None
    read_at: float = 0.0
    reading: asyncio.Task[None] | None = None


class ConditionJudge:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._clock = core, core.home.clock
        self._predecessors: dict[str, _Predecessor] = {}
        self._stuck_since: dict[StartCondition, float] = {}
        self._expected: dict[str, float] = {}
        """Until when each agent keeps its place although it does not look busy."""

    def close(self) -> None:
        for predecessor in self._predecessors.values():
            if predecessor.reading:
                predecessor.reading.cancel()

    async def resolve(
        self, condition: StartCondition, waiter: str = "", plan: UsagePlan | None = None, *, preview: bool = False
    ) -> StartCondition:
        """Return the condition to store for the work in the folder `waiter`. Raises RefusedError."""
        core, now = self._core, self._clock.now()
        if condition.kind not in KINDS or not 0 <= condition.at < now + _MAX_AHEAD_SECS:
            raise RefusedError("that start condition is unknown here, or more than a year away")
        if condition.kind == RESET:
            return condition._replace(at=self._find_next_reset(waiter, plan))
        if condition.kind not in {AFTER, MERGED, NEXT_TURN}:
            return condition
        marks = await core.pool.run(UserPreferencesFile(core.home, core.environ).read)
        agent = resolve_agent_or_task(core.fleet, marks, condition.name)
        name, task = labels.display_name(core.fleet, agent), agent.planned
        since = condition.at if condition.kind == NEXT_TURN else now
        condition = condition._replace(at=since, name=name, folder=task.folder if task else agent.work_folder)
        if readiness.would_wait_for_itself(core.fleet, waiter, condition.folder):
            raise RefusedError(f"waiting for {name} would make a cycle, in which nothing starts")
        if not (task.has_worktree if task else has_local_work(agent) and await self._has_base_branch(condition, agent)):
            raise RefusedError(f"{name} has no worktree on this machine, so there is no check or merge to wait for")
        if condition.kind == AFTER and not (task or preview):
            await core.get(CheckStore).request_checks(condition.folder)
        return condition

    def _find_next_reset(self, waiter: str, plan: UsagePlan | None) -> float:
        fleet, now = self._core.fleet, self._clock.now()
        if plan is None and (agent := readiness.find_agent_in_folder(fleet, waiter)):
            plan = find_usage_plan(agent)
        if plan and (reset := readiness.find_limit_reset(fleet, plan, now)):
            return 0.0 if reset == readiness.UNKNOWN_RESET else reset
        if plan and (window := find_highest_usage_window_per_plan(fleet, now).get(plan)) and window.resets:
            return window.resets
        raise RefusedError("no agent of this account has reported when its limit resets; give a time, as in: at 02:00")

    async def _has_base_branch(self, condition: StartCondition, agent: AgentView) -> bool:
        predecessor = self._follow(condition, agent)
        if predecessor.reading:
            await asyncio.shield(predecessor.reading)
        if predecessor.error:
            raise RefusedError(f"{condition.name}: {predecessor.error}")
        return bool(predecessor.work and predecessor.work.base)

    # -- places --------------------------------------------------------------------------------------------------------

    def expect_turn(self, agent_id: str) -> None:
        """Keep an agent's place until the prompt that it was just given shows in its state."""
        self._expected[agent_id] = self._clock.monotonic() + SETTLE_SECS

    def count_free_places(self, *, without: str = "") -> int:
        now, mono, roster = self._clock.now(), self._clock.monotonic(), get_roster(self._core.fleet)
        busy = {agent.id for agent in roster if readiness.takes_a_place(agent, now)}
        for key in {*busy, *self._expected}:
            agent, deadline = roster.find(key), self._expected.get(key, float("-inf"))
            if agent and key in busy and agent.queue.due_prompts:
                self.expect_turn(key)
            elif mono > deadline or (agent and (agent.status(now).is_mid_turn or self._has_just_finished(agent))):
                self._expected.pop(key, None)
        return int(self._core.settings.config.values["max_working"]) - len({*busy, *self._expected} - {without})

    def _has_just_finished(self, agent: AgentView) -> bool:
        waited = self._clock.monotonic() - self._expected[agent.id] + SETTLE_SECS
        return agent.evidence.session.finished > self._clock.now() - waited

    # -- judging -------------------------------------------------------------------------------------------------------

    async def judge(self, condition: StartCondition, agent: AgentView) -> ConditionVerdict:
        """Judge the condition of a prompt for `agent`, which is sent at once if it is met."""
        if condition.kind == IN_TURN:
            if is_free := self.count_free_places(without=agent.id) > 0:
                self.expect_turn(agent.id)
            return ConditionVerdict(is_free)
        now = self._clock.now()
        if condition.kind == RESET and readiness.find_limit_reset(self._core.fleet, find_usage_plan(agent), now):
            return ConditionVerdict()
        return self.judge_time_or_predecessor(condition)

    def judge_time_or_predecessor(self, condition: StartCondition) -> ConditionVerdict:
        """Judge a condition without regard to free places and usage limits. It never waits for git, so poll it."""
        if condition.kind not in KINDS:
            return ConditionVerdict(obstacle="a newer version planned it", needs_user=True)
        if condition.kind not in {AFTER, MERGED, NEXT_TURN}:
            return ConditionVerdict(condition.kind not in {AT, RESET} or self._clock.now() >= condition.at)
        verdict, mono = self._judge_predecessor(condition), self._clock.monotonic()
        if not verdict.needs_user:
            self._stuck_since.pop(condition, None)
        elif mono < self._stuck_since.setdefault(condition, mono) + SETTLE_SECS:
            return ConditionVerdict()
        return verdict

    def _judge_predecessor(self, condition: StartCondition) -> ConditionVerdict:
        fleet, now, name = self._core.fleet, self._clock.now(), condition.name
        if any(task.folder == condition.folder for task in fleet.planned.values()):
            return ConditionVerdict()
        agent = readiness.find_agent_in_folder(fleet, condition.folder)
        predecessor = self._follow(condition, agent)
        work = predecessor.work
        if predecessor.error:
            return ConditionVerdict(obstacle=f"{name} cannot be read: {predecessor.error}", needs_user=True)
        if work and work.is_merged and not (agent and readiness.has_work_ahead(agent, now)):
            return ConditionVerdict(is_met=True, repository=work.repository, base=work.base)
        if work and work.is_gone:
            return ConditionVerdict(obstacle=f"{name} was removed, and no merge of it was found", needs_user=True)
        if agent:
            return readiness.judge_predecessor(fleet, condition, agent, now)
        is_stuck = condition.kind != MERGED
        return ConditionVerdict(obstacle=f"{name} has no agent" * is_stuck, needs_user=is_stuck)

    def _follow(self, condition: StartCondition, agent: AgentView | None) -> _Predecessor:
        """Return what git last said about a predecessor, and ask again in the background when that is due."""
        from sot_tui.work.awaited import AwaitedWorkReader  # noqa: PLC0415  (not needed to draw the first list)

        core, now, mono = self._core, self._clock.now(), self._clock.monotonic()
        known = self._predecessors.get(condition.folder)
        if known is None or known.since < condition.at:
            self._predecessors = {
                key: one for key, one in self._predecessors.items() if mono < one.read_at + _FORGET_SECS
            }
            reader = AwaitedWorkReader(core.home, core.environ, condition.folder, condition.at)
            known = self._predecessors[condition.folder] = _Predecessor(reader, condition.at, read_at=mono)
        check = agent and get_current_check(agent, now)
        stamp = (agent and agent.status(now).reported, check.commit if check else "")
        if stamp != known.stamp:
            known.work = None  # a turn may have added work that is not merged
        if not known.reading and (stamp != known.stamp or mono >= known.read_at + POLL_SECS / 2):
            known.stamp, known.reading = stamp, asyncio.create_task(self._read(known, *stamp))
        return known

    async def _read(self, known: _Predecessor, stamp: object, commit: str) -> None:
        try:
            known.work, known.error = await self._core.pool.run(partial(known.reader.read, stamp, commit)), ""
        except (SotError, OSError) as error:
            known.error = describe_error(error)
        finally:
            known.read_at, known.reading = self._clock.monotonic(), None
