"""The engine's planned tasks. Every change is saved to disk before it is shown or acted on."""

import asyncio
from collections.abc import Container, Iterable, Mapping

from sot_tui.base.errors import RefusedError
from sot_tui.engine.store import Store
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.siblings import list_siblings
from sot_tui.fleet.planned.task_file import RUNNING, STARTING, KeptEnvironment, StoredTask, TaskFileContents
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.planned.values import PlannedTask

_REMEMBERED_PLANS = 50
_REMEMBERED_TASKS = 500


class TaskStore(Store[TaskFileContents]):
    """The planned, running and recently finished tasks, kept in step with the task file and the fleet.

    Use the store in `async with`, which loads it and keeps other writers out. Its methods raise SotError.
    """

    def __init__(self, core: EngineCore) -> None:
        super().__init__(core, task_file.TASK_FILE, "prompts")
        self.tasks: Mapping[str, StoredTask] = {}
        """By id, in the order of the list."""
        self.has_had_tasks = asyncio.Event()
        """Set once there is any task to look after. The services wait for this before they import their code."""
        self.changed = asyncio.Event()
        self.has_inherited_tasks = False
        """Whether tasks were found on disk."""

    async def load(self) -> TaskFileContents:
        if not self._is_loaded:
            await super().load()
            self.has_inherited_tasks = bool(self.tasks)
        return self.contents

    def has_siblings(self, task: PlannedTask) -> bool:
        return bool(list_siblings(self.contents, task))

    def require_unstarted(self, task_id: str) -> StoredTask:
        stored = self.tasks.get(task_id)
        if stored is None or stored.stage in {STARTING, RUNNING}:
            raise RefusedError("That task has already started" if stored else "That task is no longer planned")
        return stored

    async def save(self, *changed: StoredTask, removed: Iterable[str] = (), plan: str = "") -> None:
        """Add or replace the `changed` tasks, and remove those whose ids are in `removed`, in one write.

        A removed task that ran in a worktree is remembered as finished. `plan` is the id of the command that planned
        the tasks, by which a repeat of that command is recognised.
        """
        tasks = {**self.tasks, **{stored.task.id: stored for stored in changed}}
        ran = [stored for stored in map(tasks.pop, removed) if stored.stage == RUNNING and stored.task.has_worktree]
        summaries = (self._summarize(stored) for stored in ran if not stored.trial)
        finished = (*self.contents.finished, *summaries)
        still_listed = (stored for stored in finished[:-_REMEMBERED_TASKS] if stored.row)
        finished = (*still_listed, *finished[-_REMEMBERED_TASKS:])
        plans = (*self.contents.plans, plan)[-_REMEMBERED_PLANS:] if plan else self.contents.plans
        ordered = tuple(sorted(tasks.values(), key=lambda stored: stored.task.position))
        await self._write(TaskFileContents(ordered, plans, finished))

    async def mark_entered(self, row: str) -> None:
        """Record that the user has entered a task's terminal, so that its agent is left running."""
        tasks, finished = (
            tuple(stored.replace(was_entered=stored.was_entered or stored.row == row) for stored in group)
            for group in (self.contents.tasks, self.contents.finished)
        )
        await self._write(self.contents.replace(tasks=tasks, finished=finished))

    async def save_working_times(self, secs_by_task: Mapping[str, float]) -> None:
        """Set `worked_secs`, also for finished tasks."""
        tasks, finished = (
            tuple(stored.replace(worked_secs=secs_by_task.get(stored.task.id, stored.worked_secs)) for stored in group)
            for group in (self.contents.tasks, self.contents.finished)
        )
        await self._write(self.contents.replace(tasks=tasks, finished=finished))

    async def set_ended_exchanges(self, row: str, addresses: tuple[str, ...], at: float) -> None:
        def update(stored: StoredTask) -> StoredTask:
            return stored.replace(ended_exchanges=addresses, exchange_ended_at=at) if stored.row == row else stored

        tasks = tuple(map(update, self.contents.tasks))
        await self._write(self.contents.replace(tasks=tasks, finished=tuple(map(update, self.contents.finished))))

    async def relist(self, task_id: str, row: str) -> None:
        """Give a finished task the terminal in which it was resumed after an undo."""
        finished = tuple(
            stored.replace(row=row) if stored.task.id == task_id else stored for stored in self.contents.finished
        )
        await self._write(self.contents.replace(finished=finished))

    async def forget_terminals_except(self, rows: Container[str]) -> None:
        """Drop what finished tasks keep for resuming their agents, which also ends the keeper of their variables."""
        finished = tuple(
            stored if stored.row in rows else stored.replace(row="", variables=(), environment=KeptEnvironment())
            for stored in self.contents.finished
        )
        await self._write(self.contents.replace(finished=finished))

    async def _write(self, contents: TaskFileContents) -> None:
        if contents != self.contents or not self._is_loaded:
            await super()._write(contents)

    def _summarize(self, stored: StoredTask) -> StoredTask:
        """Return what is kept of a finished task: its title, fingerprints and checked commit."""
        check = self._core.fleet.checks.get(make_terminal_agent_id(stored.row))
        commit = check.commit if check and check.state is not CheckState.NO_CHANGES else ""
        keys = stored.keys or (fingerprint(stored.task.text),)
        return stored.replace(
            task=stored.task.replace(text="", list_title=stored.task.list_title or stored.task.title),
            keys=keys,
            commit=commit,
        )

    def _publish(self) -> None:
        contents = self.contents
        self.tasks = {stored.task.id: stored for stored in contents.tasks}
        self._core.update_fleet(planned_tasks=contents.planned, started_tasks=contents.started)
        self.changed.set()
        if self.tasks or any(stored.row for stored in contents.finished):
            self.has_had_tasks.set()
