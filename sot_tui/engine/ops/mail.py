"""Control socket ops that carry text: `comm.file` delivers mail, and `agent.send` broadcasts a notice.

Each message takes a single `comm.file` request and a single reply (RT2-01). `agent.send` goes to all connections; if it
names a recipient, it is refused and reaches nobody (RES-10).
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from sot_tui.base.clock import stamp
from sot_tui.base.text import visible
from sot_tui.engine.mail.filer import NotFiled, Request
from sot_tui.engine.ops.request import Asked, Control, Reply, refused, switch_in, text_in
from sot_tui.engine.ops.window_ops import origin_of
from sot_tui.session import operators

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.engine.mail.filer import Filed

NOTICE_CHARS = 300
"""The most characters that a window shows of a notice, and of its sender's name."""


async def file(context: Control, request: Asked) -> Reply:
    """Deliver a message to an inbox. Replies ok only once the line is flushed to disk."""
    message = request_in(request.payload)
    return await unless_own_name(context, request, request.text("from")) or replied(await context.filer.file(message))


async def unless_own_name(context: Control, request: Asked, name: str) -> Reply | None:
    """Return a refusal if an agent session uses the user's handle, or a name that appears to start with it."""
    pid, handle = request.peer.pid, "".join(re.findall(r"[a-z0-9._-]+", name[:200].lower())[:1])
    resembles_operator = handle.startswith(operators.PREFIX) or handle == context.client.fleet.operator.lower()
    if not (handle and resembles_operator) or pid in {0, context.home.procs.pid()}:
        return None
    reason = await context.in_thread(lambda: operators.refusal(context.home, handle, pid))
    if reason:
        context.client.log_refusal(f"acting as @{handle}", origin_of(request.peer), reason)
    return refused("not_a_person", reason) if reason else None


def request_in(payload: object) -> Request:
    """Parse the payload of a `comm.file` request."""
    return Request(
        text_in(payload, "from"),
        text_in(payload, "to"),
        text_in(payload, "text"),
        switch_in(payload, "broadcast"),
        switch_in(payload, "forwarded"),
    )


def replied(outcome: Filed | NotFiled) -> Reply:
    return refused(outcome.code, outcome.sentence) if isinstance(outcome, NotFiled) else Reply({"ok": True})


async def send(context: Control, request: Asked) -> Reply:
    """Broadcast a notice to every connection and window, and reply with the names of the receivers."""
    sender, to, text = request.text("from"), request.text("to", ""), request.text("text")
    notice_id = request.record().get("id")
    if to:
        message = f"agent.send carries no mail: @{to} is reached by comm.file; nothing was published"
        return refused("mail_requires_comm_file", message)
    if denied := await unless_own_name(context, request, sender):
        return denied
    id_field = {} if notice_id is None else {"id": notice_id}
    context.roster.publish(
        "agent.message", {"from": sender, "to": "", "text": text, "ts": stamp(context.home.clock.now()), **id_field}
    )
    context.noticed(f"@{visible(sender, NOTICE_CHARS)}: {visible(text, NOTICE_CHARS)}")
    return Reply({"ok": True, "receivers": _others(context, request), **id_field})


def _others(context: Control, request: Asked) -> Sequence[str]:
    """Return the names of the other connections and of this daemon's own window, without duplicates."""
    named = (peer.hello.name for peer in context.roster.peers() if peer is not request.peer and peer.hello.name)
    return list(dict.fromkeys([*([context.own_window] if context.own_window else []), *named]))
