"""Named worker threads for blocking work: locks, flushes and reads.

The event loop does no disk I/O. Python's own executors are small and shared, and delay exit for as long as a thread
waits for a lock. The executors here are named after their job and have one thread each, or one per concurrent task, so
that waiting for one lock blocks nothing else. Work in a thread cannot be cancelled: if the caller is cancelled, the
work runs on until its own timeout.
"""

import asyncio
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Protocol


class ThreadRunner(Protocol):
    """An async callable that runs a blocking function in a thread."""

    async def __call__[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Run `function` in a thread and return its result, or raise its exception."""


class SingleThreadExecutor:
    """One worker thread with a queue. Functions run one at a time, in order."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        # A daemon thread, so that waiting for a held lock does not keep a closed dashboard from exiting.
        self._thread = threading.Thread(target=_run_queued_jobs, args=(self._work,), name=f"sot-{name}", daemon=True)
        self._thread.start()

    async def run[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Queue `function` on the thread and return its result, or raise its exception."""
        work, future = _make_thread_job(partial(function, *args, **kwargs), _do_nothing)
        self._work.put(work)
        return await future

    async def close(self, within: float) -> bool:
        """Wait up to `within` seconds for queued work to finish, then stop the thread. Return whether it finished."""
        try:
            # Jobs run in order, so all earlier ones have finished once this one has.
            await asyncio.wait_for(self.run(_do_nothing), within)
        except TimeoutError:
            return False
        finally:
            self._work.put(None)  # ends the thread
        return True


class GrowingThreadPool:
    """A thread pool that grows with the amount of concurrent work, so that one blocked task delays no other.

    Beyond the limit, work is queued in order. Idle threads are kept.
    """

    def __init__(self, name: str, limit: int) -> None:
        self.name = name
        self._limit = limit
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._thread_count = 0
        self._in_flight = 0

    async def run[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Run `function` in a pool thread and return its result, or raise its exception."""
        work, future = _make_thread_job(partial(function, *args, **kwargs), self._decrement_unfinished_job_count)
        self._in_flight += 1
        if self._in_flight > self._thread_count and self._thread_count < self._limit:
            name = f"sot-{self.name}-{self._thread_count + 1}"
            try:
                threading.Thread(target=_run_queued_jobs, args=(self._work,), name=name, daemon=True).start()
            except RuntimeError:  # the system cannot start another thread, so the existing ones do the work
                if not self._thread_count:
                    self._in_flight -= 1
                    raise
            else:
                self._thread_count += 1
        self._work.put(work)
        return await future

    def close(self) -> None:
        """Let every thread exit after its current work. Work submitted later starts a new thread."""
        thread_count = self._thread_count
        self._thread_count = 0
        for _ in range(thread_count):
            self._work.put(None)

    def _decrement_unfinished_job_count(self) -> None:
        self._in_flight -= 1


def _do_nothing() -> None:
    """Do nothing. Queued last to find out when all earlier work has finished."""


def _make_thread_job[T](
    function: Callable[[], T], on_done: Callable[[], None]
) -> tuple[Callable[[], None], asyncio.Future[T]]:
    """Wrap `function` as a job for a worker thread. Return the job and a future for its result.

    When the job ends, `on_done` is called on the event loop, even if the future was cancelled.
    """
    loop = asyncio.get_running_loop()
    future: asyncio.Future[T] = loop.create_future()

    def resolve_future(resolve: Callable[[], None]) -> None:
        on_done()
        if not future.done():
            resolve()

    def run_job() -> None:
        try:
            resolve = partial(future.set_result, function())
        except BaseException as error:  # noqa: BLE001  (re-raised in the caller)
            resolve = partial(future.set_exception, error)
        with suppress(RuntimeError):  # the loop is closed, so nobody is waiting
            loop.call_soon_threadsafe(resolve_future, resolve)

    return run_job, future


def _run_queued_jobs(jobs: queue.SimpleQueue[Callable[[], None] | None]) -> None:
    while (work := jobs.get()) is not None:
        work()
