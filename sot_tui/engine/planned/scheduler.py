"""Starts planned tasks in the order of the list.

It compares the wall clock at each poll and sets no timer for a task, so sleep and clock changes need no handling.
"""

from __future__ import annotations

import asyncio
from functools import cache, partial
from operator import attrgetter
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.engine.conditions.judge import POLL_SECS, ConditionJudge
from sot_tui.engine.planned import resources
from sot_tui.engine.planned.recovery import TaskRecovery
from sot_tui.engine.planned.starting import TaskStart
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.planned import permissions, readiness
from sot_tui.fleet.planned.conditions import IN_TURN, ConditionVerdict
from sot_tui.fleet.planned.task_file import FAILED, RUNNING, STARTING, WAITING
from sot_tui.fleet.planned.values import STARTING_NOTE
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.usage import UsagePlan, format_local_time

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.planned.task_file import StoredTask
    from sot_tui.fleet.planned.values import PlannedTask

WARM_UP_SECS = 5.0
"""How long a new engine waits to learn which agents work and which accounts are at their limit."""
_PAUSE_SECS = 0.1


class TaskScheduler:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._store, self._judge = core, core.get(TaskStore), core.get(ConditionJudge)
        self._clock, self._changed = core.home.clock, asyncio.Event()
        self._jobs: dict[str, asyncio.Task[None]] = {}
        """The starts that are under way, by task."""
        self._shortages: dict[str, str] = {}
        """What is short for a task, by project."""
        self._measured_at = float("-inf")

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core, recovery = self._core, TaskRecovery(self._core)
        await core.get(TerminalServices).checked.wait()
        await core.get(PromptDispatcher).wait_until_running()
        await asyncio.sleep(max(0.0, self._store.inherited_at + WARM_UP_SECS - self._clock.monotonic()))
        async with self._store:  # this engine may have the variables that the last one lacked
            await self._store.save(
                *(one._replace(stage=WAITING, lacks="") for one in self._list_tasks(FAILED) if one.lacks)
            )
        unsubscribe = core.subscribe_to_changes(self._changed.set)
        try:
            while True:
                self._changed.clear()
                async with self._store:
                    for task_id in [key for key, job in self._jobs.items() if job.done()]:
                        self._jobs.pop(task_id).result()
                    for stored in self._list_tasks(RUNNING):
                        await recovery.look_after(stored)
                    await self._start_due_tasks()
                mark_healthy()
                await asyncio.sleep(_PAUSE_SECS)
                await (wait_for_next_poll(POLL_SECS, self._changed) if self._store.tasks else self._changed.wait())
        finally:
            unsubscribe()
            await cancel_and_wait(*self._jobs.values())

    def _list_tasks(self, stage: str) -> list[StoredTask]:
        return [stored for stored in self._store.tasks.values() if stored.stage == stage]

    async def _start_due_tasks(self) -> None:
        waiting = self._list_tasks(WAITING)
        await self._measure_resources(waiting)
        if changed := [new for old, new in zip(waiting, self._decide(waiting), strict=True) if new is not old]:
            await self._store.save(*changed)
        for stored in self._list_tasks(STARTING):
            if stored.task.id not in self._jobs:
                self._jobs[stored.task.id] = asyncio.create_task(TaskStart(self._core, stored).run())

    async def _measure_resources(self, waiting: list[StoredTask]) -> None:
        core, folders = self._core, {stored.task.project: stored.task.folder for stored in waiting}
        if folders.keys() - self._shortages.keys() or self._clock.monotonic() > self._measured_at + POLL_SECS / 2:
            state, self._measured_at = paths.tui_state_folder(core.environ), self._clock.monotonic()
            self._shortages = {
                project: await core.pool.run(partial(resources.describe_shortage, (project, folder, state)))
                for project, folder in folders.items()
            }

    def _decide(self, waiting: list[StoredTask]) -> list[StoredTask]:
        """Return each waiting task as it is to be: starting, or with what it waits for."""
        now, decided = self._clock.now(), []
        free = max(0, self._judge.count_free_places() - len(self._list_tasks(STARTING)) - len(self._core.fleet.allowed))
        unstarted = {task.folder for task in self._core.fleet.planned.values()}
        judge, describe_limit = cache(self._judge.judge_time_or_predecessor), cache(self._describe_limit)
        running = self._list_tasks(RUNNING)
        for stored in waiting:
            task = stored.task
            verdict = ConditionVerdict() if task.when.folder in unstarted else judge(task.when)
            if verdict.is_met and task.when.kind and (reason := self._explain_permission_hold(task, running)):
                verdict = ConditionVerdict(obstacle=reason)
            if verdict.is_met and task.when.kind and (shortage := self._shortages[task.project]):
                verdict = ConditionVerdict(obstacle=shortage)
            note = verdict.obstacle and f"held: {verdict.obstacle}"
            if verdict.is_met and not (note := task.when.kind and describe_limit(task.agent, stored.login)):
                free -= 1
                if free >= 0 or not task.when.kind:
                    starting = task._replace(note=STARTING_NOTE, is_held=False, held_since=0.0)
                    decided.append(stored._replace(task=starting, stage=STARTING, verdict=verdict))
                    continue
                note = "next" if free == -1 else "" if task.when.kind == IN_TURN else "in turn"
            held_since = (task.held_since or now) * verdict.needs_user
            if (note, held_since) == (task.note, task.held_since):
                decided.append(stored)
            else:
                task = task._replace(note=note, is_held=bool(verdict.obstacle), held_since=held_since)
                decided.append(stored._replace(task=task))
        return decided

    def _explain_permission_hold(self, task: PlannedTask, running: list[StoredTask]) -> str:
        fleet, sort = self._core.fleet, attrgetter("agent", "project", "arguments")
        peers = (get_roster(fleet).find_in_terminal(one.row) for one in running if sort(one.task) == sort(task))
        return permissions.explain_permission_hold(fleet, task, filter(None, peers), self._clock.now())

    def _describe_limit(self, agent: str, login: str) -> str:
        now, plan = self._clock.now(), UsagePlan(agent, login)
        reset = readiness.find_limit_reset(self._core.fleet, plan, now)
        if reset == readiness.UNKNOWN_RESET:
            return f"{plan.display_name} is at its limit"
        return f"limited until {format_local_time(reset, now)}" if reset else ""
