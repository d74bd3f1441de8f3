"""Waits for our own daemon on behalf of a command. Silence only shows that it is slow, since its end closes the socket.

A person is told what the command waits for, and ends the wait with Ctrl+C. A script gets its answer in bounded time.
Hooks and the protocol's requests have their own bounds, and do not come here.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
lazy import threading

from sot_tui.base import processes
from sot_tui.base.clock import MAX_ENV_SECS, Clock
from sot_tui.client import rpc

SCRIPT_SECS = 120.0
"""How long a command waits if no person is there to cancel it."""
NOTICE_SECS = 3.0
"""After this long, a person is told what the command waits for."""
_STOPPED_POLL_SECS = 0.25
CANCELLED = "you stopped waiting for the background service"


def describe_wait(pid: int) -> str:
    """Say what is waited for. `pid` is the engine's process, or 0 if that is not known."""
    advice = rpc.format_advice_if_engine_suspended(pid) if pid else None
    return f"Waiting for the background service: {advice}" if advice else "Waiting for the background service"


def send_and_wait(
    clock: Clock, endpoint: str, identity: rpc.ClientIdentity, op: str, payload: Mapping[str, Any]
) -> rpc.DaemonResponse | rpc.NoResponse:
    """Like `client.send_request`, but wait for a daemon that is slow or suspended. The request is sent at most once."""
    is_watched = os.isatty(0) and os.isatty(2)
    deadline = clock.monotonic() + (MAX_ENV_SECS if is_watched else SCRIPT_SECS)
    while True:
        notice = _Notice(NOTICE_SECS) if is_watched else None
        try:
            answer = rpc.send_request(clock, endpoint, identity, op, payload, deadline - clock.monotonic())
        finally:
            if notice:
                notice.cancel()
        if not (isinstance(answer, rpc.NoResponse) and answer.stopped_pid):
            return answer
        # Nothing was sent. Connecting again before it continues would only fill the backlog of its socket.
        _print_wait(answer.stopped_pid, "Ctrl+C cancels" if is_watched else f"This gives up after {SCRIPT_SECS:g} s")
        while processes.is_stopped_by_signal(answer.stopped_pid):
            if clock.monotonic() >= deadline:
                return answer
            clock.sleep(_STOPPED_POLL_SECS)


class _Notice:
    """Tells the person after a delay that the command still waits."""

    def __init__(self, delay_secs: float) -> None:
        way_out = "Ctrl+C stops waiting, but does not take the request back"
        self._timer = threading.Timer(delay_secs, _print_wait, (0, way_out))
        self._timer.start()

    def cancel(self) -> None:
        self._timer.cancel()
        self._timer.join()


def _print_wait(pid: int, way_out: str) -> None:
    with suppress(OSError):
        os.write(2, f"{describe_wait(pid)}. {way_out}\n".encode())
