"""Tries a project's first check on its base, so that a wrong proposal shows before any work depends on it."""

from __future__ import annotations

import asyncio
import os
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.engine.checks.jobs import WORKER_MODULE
from sot_tui.engine.client import EventTopic
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerLauncher

if TYPE_CHECKING:
    from sot_tui.engine.core import EngineCore


class BaseTrials:
    """Runs the trials in the background, and keeps each project's last result in memory."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._runner = JobRunner()
        self.results: dict[str, tuple[bool, str] | None] = {}
        """By main checkout: whether the check passed and a sentence for the user, or None while the trial runs."""

    def start(self, folder: str, caller_pid: int) -> None:
        self.results[folder] = None
        self._runner.submit(os.urandom(8).hex(), partial(self._run, folder, caller_pid))

    async def close(self) -> None:
        self._runner.cancel_all()
        self.results.clear()
        await self._runner.wait_for_all()

    async def _run(self, folder: str, caller_pid: int) -> None:
        workers = WorkerLauncher(self._core, WORKER_MODULE)
        try:
            environ = await workers.read_environment(caller_pid)
            task = {"base": folder}
            good, text = await workers.run(tuple[bool, str], environ, task, progress=lambda _: asyncio.sleep(0))
        except SotError as error:
            good = False
            text = f"The check could not be tried: {error.message}"
        self.results[folder] = good, text
        self._core.log_event(EventTopic.MERGE, f"{folder}: {text}", good)
