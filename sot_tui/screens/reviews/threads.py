"""Runs the review's slow parsing and rendering beside the screen's event loop."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future


async def run_in_daemon_thread[T](function: Callable[..., T], *args: object) -> T:
    """Run a function in a daemon thread. Unlike `asyncio.to_thread`, this does not delay the dashboard's exit."""
    future: Future[T] = Future()
    # A running future cannot be cancelled, so the thread can always set its result.
    future.set_running_or_notify_cancel()

    def call_and_resolve_future() -> None:
        try:
            future.set_result(function(*args))
        except Exception as error:  # noqa: BLE001  (re-raised in the awaiting caller)
            future.set_exception(error)

    threading.Thread(target=call_and_resolve_future, name="sot-diff", daemon=True).start()
    return await asyncio.wrap_future(future)
