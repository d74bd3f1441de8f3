"""Sends a message: chooses the delivery route and returns a single result.

If our comm folder lists the receiver (DEL-11) and this machine uses the same lock manager as the folder's hub, we
append under the inbox lock (RT1-18). With another manager, the folder's daemon does it for us (RT1-20). Mail for an
unlisted handle goes to the hub (RT2-01). Liveness is always checked first (LVC-01). A send ends in `filed -> @h` or
`FAILED -> @h: <reason>`, with no queue and no fallback route (RES-11). `filed` is reported only after the line is
flushed, and only for a handle that a live session holds.
"""

from __future__ import annotations

import os

from sot_tui.base.clock import stamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import frames, inbox, inbox_lock, mounts, names, registry

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

NO_DAEMON = (
    "no sotd daemon found; `sotd topology relay-endpoint` gave no endpoint for this box, or no sotd is installed"
)
"""The error for a handle that is not in the local registry when there is no daemon to forward to."""
NO_LOCK_HERE = "this box cannot take the inbox lock itself, and no daemon is reachable to file it"
"""The error for a listed handle when this machine uses another lock manager and no daemon is reachable."""

ANSWER_SECS = 3.0
"""Extra seconds to wait for the daemon beyond the lock timeout, so that a last-moment filing is seen (RES-07)."""


class Filed(NamedTuple):
    """The message was stored in the recipient's inbox."""

    sentence: str
    """The result line, `filed -> @h`."""
    note: str = ""
    """A note for stderr: a dead writer's partial line was removed, or an endpoint was skipped."""
    by_daemon: bool = False
    """Whether a daemon filed the message. The result of a direct append is printed indented."""


class Failed(NamedTuple):
    """The message was not delivered."""

    sentence: str
    """The result line, `FAILED -> @h: <reason>`."""
    note: str = ""
    """A note for stderr."""


class _Message(NamedTuple):
    sender: str
    to: str
    text: str
    broadcast: bool


def send(
    home: Home,
    sender: str,
    repo: str,
    to: str,
    msg: str,
    *,
    broadcast: bool = False,
    environ: Mapping[str, str] = os.environ,
) -> Filed | Failed:
    """Send `msg` from the verified handle `sender` to the handle `to`. `broadcast` marks it as a broadcast copy.

    Raises UsageError if an environment variable for the lock timeout or liveness is invalid.
    """
    if not names.is_file_safe(to):
        return _failed(to, names.not_a_handle(to))
    snapshot = registry.read(home)
    if isinstance(snapshot, registry.Unread):
        return _failed(to, f"the registry could not be read, so identity @{sender} is unverified; nothing was sent")
    entry = snapshot.entry(to)
    host = entry.get("host") if entry is not None else None
    message = _Message(sender, to, msg, broadcast)
    if not isinstance(host, str) or not host:
        return _asked(home, environ, message, listed=False)
    if not registry.is_live(entry, home.clock.now()):
        return _failed(to, f"no live session holds @{to}")
    manager = mounts.appends_here(home)
    if manager is None:
        return _asked(home, environ, message, listed=True)
    line = frames.frame(sender, "" if broadcast else to, repo, msg, stamp(home.clock.now()))
    outcome = inbox.file_lines(home, to, line, manager)
    note = inbox.cut_note(to, outcome)
    if isinstance(outcome, inbox.NotFiled):
        return _failed(to, outcome.reason, note)
    return Filed(f"filed -> @{to}", note)


def _asked(home: Home, environ: Mapping[str, str], message: _Message, *, listed: bool) -> Filed | Failed:
    """Ask a daemon to file the message, with a single request.

    A handle in the local registry goes to this machine's daemon, or else to the hub. Other handles go to the hub.
    """
    from sot_tui.wire import client as wire, endpoints  # noqa: PLC0415  (most messages need no daemon)

    host = names.declared_host(environ, home.procs)
    lookup = (endpoints.of_this_box_else_the_hub if listed else endpoints.of_the_hub)(home, environ, host)
    note = "\n".join(lookup.notes)
    if not lookup.endpoint:
        return _failed(message.to, NO_LOCK_HERE if listed else NO_DAEMON, note)
    caller = wire.caller(environ, host, message.sender, home.path)
    request = {"from": message.sender, "to": message.to, "text": message.text, "broadcast": message.broadcast}
    timeout = inbox_lock.wait_bound(inbox_lock.WRITE_WAIT, environ) + ANSWER_SECS
    answer = wire.ask(home.clock, lookup.endpoint, caller, "comm.file", request, timeout)
    if reason := wire.why_not_ok(answer):
        return _failed(message.to, reason, note)
    return Filed(f"filed -> @{message.to}", note, by_daemon=True)


def _failed(to: str, reason: str, note: str = "") -> Failed:
    return Failed(f"FAILED -> @{to}: {reason}", note)
