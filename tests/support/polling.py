"""Polls what another process does: waits for a condition with a deadline, and reads a file that is being written."""

import asyncio
import inspect
import json
import os
import socket
import time
from pathlib import Path

DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "60"))


def until(condition, description="", secs=None, *, pause=0.05, max_pause=0.3):
    """Poll `condition` until it returns something true, and return that.

    After `secs` the test fails with `description`, which is a string or a function that is called only then.
    The pause grows up to `max_pause`, because many conditions start a process.
    """
    secs = secs or DEADLINE_SECS
    deadline = time.monotonic() + secs
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise _build_timeout_error(description, secs)
        time.sleep(pause)
        pause = min(pause * 1.5, max_pause)
    return value


async def eventually(condition, description="", secs=None, *, pause=0.02):
    """Like `until`, but lets the event loop run. `condition` may be a coroutine function, and the pause is fixed."""
    secs = secs or DEADLINE_SECS
    loop = asyncio.get_running_loop()
    deadline = loop.time() + secs
    while True:
        value = condition()
        if inspect.iscoroutine(value):
            value = await value
        if value:
            return value
        if loop.time() > deadline:
            raise _build_timeout_error(description, secs)
        await asyncio.sleep(pause)


def until_listening(path):
    """Wait until a Unix socket accepts connections. Its file appears a moment earlier."""

    def accepts():
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(path)) == 0

    until(accepts, f"something listens at {path}")


def read_json_lines(path):
    """Return the value of each complete line. A file that does not exist yet has none.

    A reader can see the first part of a line, even if the writer appends the whole line in one call.
    """
    try:
        data = Path(path).read_bytes()
    except FileNotFoundError:
        return []
    *complete, _unfinished = data.split(b"\n")
    return [json.loads(line) for line in complete]


def _build_timeout_error(description, secs):
    text = description() if callable(description) else description
    return AssertionError(f"timed out after {secs:g} s: {text}")
