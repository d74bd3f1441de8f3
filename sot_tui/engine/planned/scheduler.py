"""Starts planned tasks in the order of the list.

It compares the wall clock at each poll and sets no timer for a task, so sleep and clock changes need no handling.
"""

import asyncio
from collections.abc import Callable
from functools import cache, partial

from sot_tui.base import paths
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.planned import resources
from sot_tui.engine.planned.judge import POLL_SECS, ConditionJudge
from sot_tui.engine.planned.missing_programs import MissingPrograms
from sot_tui.engine.planned.places import Places
from sot_tui.engine.planned.recovery import TaskRecovery
from sot_tui.engine.planned.starting import TaskStart
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.planned.trials.agents import AgentTrials
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_next_poll
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.lifecycle.first_starts import FirstStarts
from sot_tui.fleet.lifecycle.holds import ListHolds
from sot_tui.fleet.lifecycle.start import Hold, StartFacts, decide_start
from sot_tui.fleet.planned.conditions import ConditionVerdict
from sot_tui.fleet.planned.readiness import count_prompts_awaiting_place
from sot_tui.fleet.planned.resuming import count_tasks_awaiting_place
from sot_tui.fleet.planned.task_file import FAILED, RUNNING, STARTING, WAITING, StoredTask
lazy from sot_tui.engine.core import EngineCore

_PAUSE_SECS = 0.1


class TaskScheduler:
    """Moves planned tasks from waiting to starting, and has `TaskRecovery` look after those that run.

    Each round judges every waiting task by its condition, the free places, and what holds its list or the machine. A
    start is saved before it begins, and then runs in the background.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._judge = core.get(ConditionJudge)
        self._places = core.get(Places)
        self._programs = core.get(MissingPrograms)
        self._clock = core.home.clock
        self._changed = asyncio.Event()
        self._jobs: dict[str, asyncio.Task[None]] = {}
        """The starts that are under way, by task."""
        self._trials = JobRunner()
        self._shortages: dict[str, str] = {}
        """What is short for a task, by project."""
        self._measured_at = float("-inf")

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        recovery = TaskRecovery(self._core)
        await core.get(TerminalServices).checked.wait()
        await core.get(PromptDispatcher).wait_until_running()
        if self._store.has_inherited_tasks:  # first learn which agents work, and which accounts are at their limit
            await core.get(TerminalServices).wait_until_read()
            await core.get(MessageFolderScanner).scan_now()
            await core.get(create_session_watcher).rescan_and_wait()
        async with self._store:  # this engine may have the variables that the last one lacked
            await self._store.save(
                *(one.replace(stage=WAITING, lacks="") for one in self._list_tasks(FAILED) if one.lacks)
            )
        for stored in self._list_tasks(WAITING):
            if stored.task.held_since:
                self._judge.keep_reporting_obstacle(stored.task.when)
        unsubscribe = core.subscribe_to_changes(self._changed.set)
        try:
            while True:
                self._changed.clear()
                async with self._store:
                    for task_id in [key for key, job in self._jobs.items() if job.done()]:
                        self._jobs.pop(task_id).result()
                    await self._look_after_started_tasks(recovery)
                    await self._start_due_tasks()
                mark_healthy()
                await asyncio.sleep(_PAUSE_SECS)
                await (wait_for_next_poll(POLL_SECS, self._changed) if self._store.tasks else self._changed.wait())
        except Exception:
            # The engine goes on, and a start that is cancelled halfway would leave it a terminal that nothing watches.
            await asyncio.gather(*self._jobs.values(), return_exceptions=True)
            raise
        finally:
            unsubscribe()
            self._trials.cancel_all()
            await cancel_and_wait(*self._jobs.values())
            await self._trials.wait_for_all()

    def _list_tasks(self, stage: str) -> list[StoredTask]:
        return [stored for stored in self._store.tasks.values() if stored.stage == stage]

    async def _look_after_started_tasks(self, recovery: TaskRecovery) -> None:
        for stored in self._list_tasks(RUNNING):
            if not stored.trial:
                await recovery.look_after(stored)
        for stored in (*self._list_tasks(RUNNING), *self._list_tasks(FAILED)):
            if stored.trial and stored.task.id not in self._trials:
                self._trials.submit(
                    stored.task.id, partial(self._core.get(AgentTrials).see_through, stored), stored.task.id
                )

    async def _start_due_tasks(self) -> None:
        waiting = self._list_tasks(WAITING)
        await self._measure_resources(waiting)
        await self._programs.begin_round()
        if changed := self._apply_start_decisions(waiting):
            with self._places.reserving_for_starts(stored.task.id for stored in changed if stored.stage == STARTING):
                await self._store.save(*changed)
        for stored in self._list_tasks(STARTING):
            if stored.task.id not in self._jobs:
                self._jobs[stored.task.id] = asyncio.create_task(TaskStart(self._core, stored).run())

    async def _measure_resources(self, waiting: list[StoredTask]) -> None:
        core = self._core
        folders = {stored.task.project: stored.task.folder for stored in waiting}
        if folders.keys() - self._shortages.keys() or self._clock.monotonic() > self._measured_at + POLL_SECS / 2:
            state = paths.tui_state_folder(core.environ)
            self._measured_at = self._clock.monotonic()
            self._shortages = {
                project: await core.pool.run(partial(resources.describe_shortage, (project, folder, state)))
                for project, folder in folders.items()
            }

    def _apply_start_decisions(self, waiting: list[StoredTask]) -> list[StoredTask]:
        """Gather the facts about each waiting task. Return those that start now, or wait for something else."""
        fleet = self._core.fleet
        now = self._clock.now()
        # Work that has begun comes before new work: allowed requests, mail and prompts.
        ahead = (
            len(fleet.allowed_request_ids)
            + count_tasks_awaiting_place(fleet, now)
            + count_prompts_awaiting_place(fleet, now)
        )
        free = max(0, self._places.count_free_places() - ahead)
        unstarted = {task.folder for task in fleet.planned_tasks.values()}
        judge = cache(self._judge.judge_time_or_predecessor)
        holds = ListHolds(fleet, (*self._list_tasks(RUNNING), *self._store.contents.finished), now)
        first_starts = FirstStarts(fleet, (*self._store.contents.tasks, *self._store.contents.finished))
        changed = []
        for listed in waiting:
            stored = self._choose_agent(listed, holds)
            task = stored.task
            condition = ConditionVerdict() if task.when.folder in unstarted else judge(task.when)
            if condition.is_met:
                condition = self._programs.judge(task) or condition
            facts = StartFacts(condition, free_places=free, follows_first_start=first_starts.must_wait(task))
            if condition.is_met:
                facts = facts.replace(hold=holds.find_hold(stored) or self._find_shortage(task.project))
            decision = decide_start(task, facts, now)
            if decision.wants_place:
                free -= 1
            if decision.starts:
                first_starts.add(task)
                changed.append(stored.replace(task=decision.task, stage=STARTING, verdict=condition))
            elif decision.task != listed.task:
                changed.append(stored.replace(task=decision.task))
        return changed

    def _choose_agent(self, stored: StoredTask, holds: ListHolds) -> StoredTask:
        """Give a shared task to its other agent if only its own is held, as by a usage limit."""

        def is_held(candidate: StoredTask) -> bool:
            return self._programs.is_missing(candidate.task.agent) or holds.find_hold(candidate) is not None

        swapped = stored.swap_agents()
        return swapped if swapped and is_held(stored) and not is_held(swapped) else stored

    def _find_shortage(self, project: str) -> Hold | None:
        return Hold(self._shortages[project]) if self._shortages[project] else None
