"""The engine's planned tasks. Every change is saved to disk before it is shown or acted on."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import RUNNING, STARTING, StoredTask, TaskFileContents

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.engine.core import EngineCore

_REMEMBERED_PLANS = 50


class TaskStore:
    """Use it in `async with`, which loads it and keeps other writers out. Its methods raise SotError."""

    def __init__(self, core: EngineCore) -> None:
        self._core, self._lock = core, asyncio.Lock()
        self._contents: TaskFileContents | None = None
        self.tasks: Mapping[str, StoredTask] = {}
        """By id, in the order of the list."""
        self.has_had_tasks = asyncio.Event()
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
    def plans(self) -> tuple[str, ...]:
        return self._contents.plans if self._contents else ()

    def require_unstarted(self, task_id: str) -> StoredTask:
        stored = self.tasks.get(task_id)
        if stored is None or stored.stage in {STARTING, RUNNING}:
            raise RefusedError("That task has already started" if stored else "That task is no longer planned")
        return stored

    async def save(self, *changed: StoredTask, removed: Iterable[str] = (), plan: str = "") -> None:
        tasks = {**self.tasks, **{stored.task.id: stored for stored in changed}}
        for task_id in removed:
            del tasks[task_id]
        ordered = tuple(sorted(tasks.values(), key=lambda stored: stored.task.position))
        contents = TaskFileContents(ordered, (*self.plans, plan)[-_REMEMBERED_PLANS:] if plan else self.plans)
        if contents != self._contents:
            write = partial(task_file.write_task_file, self._core.home, self._core.environ, contents)
            self._contents = None  # after a failure or a cancellation, only the file knows
            await self._core.run_in_thread("prompts", write)
            self._publish(contents)

    def _publish(self, contents: TaskFileContents) -> None:
        self._contents, self.tasks = contents, {stored.task.id: stored for stored in contents.tasks}
        self._core.update_fleet(planned=contents.planned)
        if self.tasks:
            self.has_had_tasks.set()
