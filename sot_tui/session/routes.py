"""Sending: which route a message takes, and the one result it has.

If our comm folder lists the receiver (DEL-11) and this box uses the same lock manager as the folder's hub, we append
under the inbox lock (RT1-18); with another manager, the folder's daemon does it for us (RT1-20). Mail for an unlisted
handle goes to the hub (RT2-01). Liveness is always checked first (LVC-01). A send ends in `filed -> @h` or
`FAILED -> @h: <reason>`, with no queue and no fallback route (RES-11). `filed` is never said for a line that is not
flushed, nor for a handle that no live session holds.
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
"""Why a handle that this box does not list gets nothing."""
NO_LOCK_HERE = "this box cannot take the inbox lock itself, and no daemon is reachable to file it"
"""Why a listed handle gets nothing where the lock manager's record is not this box's own."""

ANSWER_SECS = 3.0
"""Seconds past the lock wait to listen for an answer, so that a filing at the very end is still heard (RES-07)."""


class Filed(NamedTuple):
    """The message is kept."""

    sentence: str
    """`filed -> @h`."""
    note: str = ""
    """What stderr is told besides: a dead writer's partial was cut, or an endpoint was passed over."""
    by_daemon: bool = False
    """Whether a daemon filed it; a script's own append is printed indented."""


class Failed(NamedTuple):
    """Nothing was added."""

    sentence: str
    """`FAILED -> @h: <reason>`, complete."""
    note: str = ""
    """As in Filed."""


class _Message(NamedTuple):
    """One message, to be filed by whichever route."""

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
    """Send `msg` from the verified handle `sender` to `to`, as a broadcast copy if so; return the one result.

    Raises Misuse when a variable that bounds the wait, or the liveness, makes no sense.
    """
    if not names.is_file_safe(to):
        return _failed(to, names.not_a_handle(to))
    book = registry.read(home)
    if isinstance(book, registry.Unread):
        return _failed(to, f"the registry could not be read, so identity @{sender} is unverified; nothing was sent")
    entry = book.entry(to)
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
    """Make the one request, and say what its one answer was.

    For a handle that this folder lists, the folder's daemon is asked: this box's own, else the hub. For others the hub.
    """
    from sot_tui.wire import client as wire, endpoints  # noqa: PLC0415  (most messages need no daemon)

    host = names.declared_host(environ, home.procs)
    found = (endpoints.of_this_box_else_the_hub if listed else endpoints.of_the_hub)(home, environ, host)
    note = "\n".join(found.notes)
    if not found.endpoint:
        return _failed(message.to, NO_LOCK_HERE if listed else NO_DAEMON, note)
    asker = wire.caller(environ, host, message.sender, home.path)
    request = {"from": message.sender, "to": message.to, "text": message.text, "broadcast": message.broadcast}
    seconds = inbox_lock.wait_bound(inbox_lock.WRITE_WAIT, environ) + ANSWER_SECS
    answer = wire.ask(home.clock, found.endpoint, asker, "comm.file", request, seconds)
    if why := wire.why_not_ok(answer):
        return _failed(message.to, why, note)
    return Filed(f"filed -> @{message.to}", note, by_daemon=True)


def _failed(to: str, reason: str, note: str = "") -> Failed:
    return Failed(f"FAILED -> @{to}: {reason}", note)
