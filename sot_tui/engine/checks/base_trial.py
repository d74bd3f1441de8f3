"""Tries a project's check on its base, so that a wrong command or a broken base shows before any work depends on it."""

import asyncio
import os
from dataclasses import dataclass
from functools import partial

from sot_tui.base.errors import SotError
from sot_tui.engine.checks.jobs import WORKER_MODULE
from sot_tui.engine.checks.worker_jobs import TryBase
from sot_tui.engine.client import EventTopic
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerLauncher
from sot_tui.git.checks.values import BaseResult
lazy from sot_tui.engine.core import EngineCore


@dataclass(slots=True)
class BaseTrial:
    subject: object
    """Identifies the commit and the commands that a plan asked about. None if no plan did."""
    began: float
    is_confined: bool = False
    job: asyncio.Task[None] | None = None
    result: BaseResult | None = None
    """None while it runs."""
    is_announced: bool = False
    """Its plan is no longer being read, so a failure is told to every dashboard."""


class BaseTrials:
    """Runs the trials in the background, and keeps each project's last one in memory."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._runner = JobRunner()
        self.latest: dict[str, BaseTrial] = {}
        """By main checkout."""

    @property
    def is_running(self) -> bool:
        return any(trial.result is None for trial in self.latest.values())

    def start(
        self,
        folder: str,
        caller_pid: int,
        base: str | None = None,
        subject: object = None,
        *,
        is_confined: bool = False,
    ) -> BaseTrial:
        earlier = self.latest.get(folder)
        if earlier and earlier.job and not earlier.is_announced:
            earlier.job.cancel()  # nobody would read its result, and the new trial would wait for it
        trial = BaseTrial(subject, self._core.home.clock.now(), is_confined)
        self.latest[folder] = trial
        trial.job = self._runner.submit(
            os.urandom(8).hex(), partial(self._run, trial, folder, base, caller_pid), lane=folder
        )
        return trial

    async def close(self) -> None:
        self._runner.cancel_all()
        self.latest.clear()
        await self._runner.wait_for_all()

    async def _run(self, trial: BaseTrial, folder: str, base: str | None, caller_pid: int) -> None:
        workers = WorkerLauncher(self._core, WORKER_MODULE)
        try:
            environ = await workers.read_environment(caller_pid)
            job = TryBase(folder, base, trial.is_confined)
            result = await workers.run(BaseResult, environ, job, progress=lambda _: asyncio.sleep(0))
        except SotError as error:
            result = BaseResult(has_passed=False, message=f"The check could not be tried: {error.message}")
        trial.result = result
        topic = EventTopic.NOTICE if trial.is_announced and not result.has_passed else EventTopic.MERGE
        self._core.log_event(topic, f"{folder}: {result.message}", result.has_passed)
