"""The engine's planned tasks. Every change is saved to disk before it is shown or acted on."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import RUNNING, STARTING, KeptEnvironment, StoredTask, TaskFileContents
from sot_tui.fleet.planned.task_list import fingerprint

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Mapping

    from sot_tui.engine.core import EngineCore

_REMEMBERED_PLANS, _REMEMBERED_TASKS = 50, 500


class TaskStore:
    """Use it in `async with`, which loads it and keeps other writers out. Its methods raise SotError."""

    def __init__(self, core: EngineCore) -> None:
        self._core, self._lock = core, asyncio.Lock()
        self._contents: TaskFileContents | None = None
        self.tasks: Mapping[str, StoredTask] = {}
        """By id, in the order of the list."""
        self.has_had_tasks, self.changed = asyncio.Event(), asyncio.Event()
        self.inherited_at = float("-inf")
        """The monotonic time at which tasks were found on disk."""

    async def __aenter__(self) -> None:
        await self._lock.acquire()
        try:
            if self._contents is None:
                read = partial(task_file.read_task_file, self._core.home, self._core.environ)
                self._publish(await self._core.run_in_thread("prompts", read))
                if self.tasks:
                    self.inherited_at = self._core.home.clock.monotonic()
        except BaseException:
            self._lock.release()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._lock.release()

    @property
    def contents(self) -> TaskFileContents:
        return self._contents or TaskFileContents(())

    def require_unstarted(self, task_id: str) -> StoredTask:
        stored = self.tasks.get(task_id)
        if stored is None or stored.stage in {STARTING, RUNNING}:
            raise RefusedError("That task has already started" if stored else "That task is no longer planned")
        return stored

    async def save(self, *changed: StoredTask, removed: Iterable[str] = (), plan: str = "") -> None:
        tasks = {**self.tasks, **{stored.task.id: stored for stored in changed}}
        ran = [stored for stored in map(tasks.pop, removed) if stored.stage == RUNNING and stored.task.has_worktree]
        finished = (*self.contents.finished, *map(self._summarize, ran))[-_REMEMBERED_TASKS:]
        plans = (*self.contents.plans, plan)[-_REMEMBERED_PLANS:] if plan else self.contents.plans
        ordered = tuple(sorted(tasks.values(), key=lambda stored: stored.task.position))
        await self._write(TaskFileContents(ordered, plans, finished))

    async def mark_entered(self, row: str) -> None:
        tasks, finished = (
            tuple(one._replace(was_entered=one.was_entered or one.row == row) for one in group)
            for group in (self.contents.tasks, self.contents.finished)
        )
        await self._write(self.contents._replace(tasks=tasks, finished=finished))

    async def forget_terminals_except(self, rows: Container[str]) -> None:
        """Drop what finished tasks keep for resuming their agents, which also ends the keeper of their variables."""
        finished = tuple(
            one if one.row in rows else one._replace(row="", variables=(), environment=KeptEnvironment())
            for one in self.contents.finished
        )
        await self._write(self.contents._replace(finished=finished))

    async def _write(self, contents: TaskFileContents) -> None:
        if contents != self._contents:
            write = partial(task_file.write_task_file, self._core.home, self._core.environ, contents)
            self._contents = None  # after a failure or a cancellation, only the file knows
            await self._core.run_in_thread("prompts", write)
            self._publish(contents)

    def _summarize(self, stored: StoredTask) -> StoredTask:
        check = self._core.fleet.checks.get(make_terminal_agent_id(stored.row))
        commit = check.commit if check and check.state is not CheckState.NO_CHANGES else ""
        keys = stored.keys or (fingerprint(stored.task.text),)
        return stored._replace(task=stored.task._replace(text=""), keys=keys, commit=commit)

    def _publish(self, contents: TaskFileContents) -> None:
        self._contents, self.tasks = contents, {stored.task.id: stored for stored in contents.tasks}
        self._core.update_fleet(planned=contents.planned)
        self.changed.set()
        if self.tasks or any(stored.row for stored in contents.finished):
            self.has_had_tasks.set()
