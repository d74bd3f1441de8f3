"""Reports the state of phone notifications: configuration, server, quiet hours and last result.

It only reads files, and neither connects to the socket nor takes a lock. The server is the process named in the lock
file, if that is alive. The last result comes from the decision log. The status never includes the topic's address, the
token or the text of a push.
"""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import (
    decision_log,
    decision_outcome,
    quiet,
    quiet_queue as held,
    rate_limit,
    running_senders as serving,
    server,
    settings,
)
from sot_tui.notify.decision_outcome import Came

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home

LOG_BYTES = 1 << 16
"""How much of the end of the decision log is read: about 200 decisions."""
_PUSHES = frozenset({Came.SENT, Came.FAILED, Came.HELD_BACK})
"""The outcomes that count as a push, unlike dry runs and silent events."""


class Last(NamedTuple):
    """The result of the most recent push, from the decision log."""

    at: str
    """The timestamp as written in the log. Untrusted text, like `reason`."""
    result: str
    """`sent`, `not delivered` or `held back`."""
    reason: str

    @property
    def cause(self) -> str:
        """The cause of a failed delivery, or "" if the log gives none."""
        return self.reason.partition(decision_log.BEFORE_CAUSE)[2]


class Standing(NamedTuple):
    """The state of phone notifications on this machine."""

    sender: bool
    """Whether a push topic is configured."""
    disabled: bool
    """Whether pushes are switched off by $STEWARD_NTFY_DISABLED."""
    socket: str
    server: server.Holder | None
    quiet_hours: str
    """Empty when there are none."""
    quiet_now: bool
    held: int | None
    """The number of pushes held until the end of quiet hours; None if the queue cannot be read."""
    last: Last | None
    serving: tuple[serving.Serves, ...]
    """The running processes that send pushes, each compared with this environment's topic."""
    doubts: tuple[str, ...] = ()
    """Warnings about unusable settings and the rate limit."""


def standing(home: Home, environ: Mapping[str, str], config: Config) -> Standing:
    state_dir, path, hours = settings.state_base(environ), settings.socket_path(environ), quiet.hours_of(config)
    target = settings.target(home, environ)
    rate_limit_warning = (
        rate_limit.PauseFile(home, state_dir, target).read().sentence(home.clock.now()) if target else ""
    )
    return Standing(
        target is not None,
        settings.is_disabled(environ),
        path,
        server.holder(home, path),
        quiet.said(hours) if hours else "",
        hours is not None and quiet.is_quiet(hours, quiet.minute_of(home.clock.now())),
        held.Gate(home, state_dir, hours).count(),
        _last(home, f"{state_dir}/{decision_log.NAME}"),
        serving.all_here(home, environ),
        (*settings.doubts(home, environ), *filter(None, [rate_limit_warning])),
    )


def _last(home: Home, path: str) -> Last | None:
    try:
        descriptor = home.disk.open(path, os.O_RDONLY)
    except OSError:
        return None
    try:
        data = home.disk.read_at(descriptor, LOG_BYTES, max(0, home.disk.size(descriptor) - LOG_BYTES))
    except OSError:
        return None
    finally:
        home.disk.close(descriptor)
    for line in reversed(data.split(b"\n")):
        decision = decision_outcome.of_line(line)
        if decision is not None and decision.came in _PUSHES and decision.at:
            return Last(decision.at, decision.came.value, decision.reason)
    return None
