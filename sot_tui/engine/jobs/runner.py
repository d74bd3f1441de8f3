"""Runs background jobs: merges, pull request steps and the user's `on_…` commands.

A job starts when its lane has room, in the order of submission. A feature whose jobs must survive a restart stores
them, and submits the unfinished ones again.
"""

import asyncio
from collections.abc import Awaitable, Callable

from sot_tui.base.records import Record


class _Job(Record):
    lane: str
    task: asyncio.Task[object]


class JobRunner:
    """One feature's waiting and running jobs, by id.

    A *lane* is a named group of jobs, such as those of one repository. At most `per_lane` jobs run at a time in each.
    """

    def __init__(self, per_lane: int = 1) -> None:
        self._per_lane = per_lane
        self._jobs: dict[str, _Job] = {}
        self._lanes: dict[str, asyncio.Semaphore] = {}

    def __contains__(self, job_id: str) -> bool:
        return job_id in self._jobs and not self._jobs[job_id].task.done()

    def count(self, lane: str = "") -> int:
        return sum(job.lane == lane and not job.task.done() for job in self._jobs.values())

    def submit[T](self, job_id: str, work: Callable[[], Awaitable[T]], lane: str = "") -> asyncio.Task[T]:
        """Add a job under an id that is not in use. The returned task has its result or its error."""
        room = self._lanes.setdefault(lane, asyncio.Semaphore(self._per_lane))

        async def run_in_turn() -> T:
            async with room:
                return await work()

        def forget(_: object) -> None:
            if job_id not in self:  # the id may already belong to a new job
                self._jobs.pop(job_id, None)
            if not self.count(lane):
                self._lanes.pop(lane, None)

        task = asyncio.create_task(run_in_turn())
        task.add_done_callback(forget)
        self._jobs[job_id] = _Job(lane, task)
        return task

    def cancel_all(self) -> None:
        for job in self._jobs.values():
            job.task.cancel()

    async def wait_for_all(self) -> None:
        await asyncio.gather(*(job.task for job in self._jobs.values()), return_exceptions=True)
