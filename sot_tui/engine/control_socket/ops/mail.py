"""Handlers of the control socket requests `comm.file` (deliver mail) and `agent.send` (broadcast a notice).

Delivering a message takes exactly one `comm.file` request and one reply (RT2-01). An `agent.send` notice goes to all
connected clients. One that names a recipient is refused and reaches nobody (RES-10).
"""

import re
from collections.abc import Sequence

from sot_tui.base.clock import format_timestamp
from sot_tui.base.text import sanitize_line
from sot_tui.comm.names import NOTICE_SENDER
from sot_tui.engine.control_socket.ops.request import (
    OpContext,
    OpReply,
    OpRequest,
    build_error_reply,
    get_bool_field,
    get_string_field,
)
from sot_tui.engine.control_socket.ops.window_ops import identify_command_sender
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliveryFailure, InboxDeliverySuccess
from sot_tui.identity import ancestry, operators

NOTICE_CHARS = 300
"""The most characters that a window shows of a notice, and of its sender's name."""


async def deliver_message_to_inbox(context: OpContext, request: OpRequest) -> OpReply:
    """Deliver a message to an inbox. Replies ok only once the line is flushed to disk."""
    message = parse_delivery_request(request.payload)
    denied = await refuse_impersonation(context, request, request.get_string("from"))
    if denied:
        return denied
    return build_delivery_reply(await context.filer.deliver_message(message))


async def refuse_impersonation(context: OpContext, request: OpRequest, name: str) -> OpReply | None:
    """Return a refusal if an agent tries to act as the user or as sot-tui, or under a name that resembles theirs."""
    pid = request.peer.pid
    if pid in {0, context.home.procs.pid()}:
        return None
    if NOTICE_SENDER in name[:200].lower():
        is_agent = await context.in_thread(lambda: ancestry.explain_why_process_is_not_user(context.home, pid))
        return build_error_reply("not_a_person", f"only sot-tui itself sends as @{NOTICE_SENDER}") if is_agent else None
    # Only the first word counts, so that other characters around the user's address do not get it past this check.
    first_word = re.search(r"[a-z0-9._-]+", name[:200].lower())
    handle = first_word[0] if first_word else ""
    resembles_operator = handle.startswith(operators.PREFIX) or handle == context.client.fleet.operator.lower()
    if not (handle and resembles_operator):
        return None
    reason = await context.in_thread(lambda: operators.explain_why_user_address_is_refused(context.home, handle, pid))
    if not reason:
        return None
    context.client.log_refused_caller(f"acting as @{handle}", identify_command_sender(request.peer), reason)
    return build_error_reply("not_a_person", reason)


def parse_delivery_request(payload: object) -> DeliveryRequest:
    """Parse the payload of a request to deliver a message (`comm.file`)."""
    return DeliveryRequest(
        get_string_field(payload, "from"),
        get_string_field(payload, "to"),
        get_string_field(payload, "text"),
        get_bool_field(payload, "broadcast"),
        get_bool_field(payload, "forwarded"),
    )


def build_delivery_reply(outcome: InboxDeliverySuccess | InboxDeliveryFailure) -> OpReply:
    if isinstance(outcome, InboxDeliveryFailure):
        return build_error_reply(outcome.code, outcome.message)
    return OpReply({"ok": True})


async def broadcast_notice(context: OpContext, request: OpRequest) -> OpReply:
    """Send a short notice to every connected client and dashboard, and reply with the names of the receivers."""
    sender = request.get_string("from")
    to = request.get_string("to", "")
    text = request.get_string("text")
    notice_id = request.as_dict().get("id")
    if to:
        message = f"agent.send carries no mail: @{to} is reached by comm.file; nothing was published"
        return build_error_reply("mail_requires_comm_file", message)
    denied = await refuse_impersonation(context, request, sender)
    if denied:
        return denied
    id_field = {} if notice_id is None else {"id": notice_id}
    context.roster.broadcast_event(
        "agent.message",
        {"from": sender, "to": "", "text": text, "ts": format_timestamp(context.home.clock.now()), **id_field},
    )
    context.show_notice(f"@{sanitize_line(sender, NOTICE_CHARS)}: {sanitize_line(text, NOTICE_CHARS)}")
    return OpReply({"ok": True, "receivers": _list_notice_recipients(context, request), **id_field})


def _list_notice_recipients(context: OpContext, request: OpRequest) -> Sequence[str]:
    """Return who receives a broadcast notice: this daemon's own dashboard and all named clients but the sender."""
    named = (peer.hello.name for peer in context.roster.list_clients() if peer is not request.peer and peer.hello.name)
    own_window = [context.own_window] if context.own_window else []
    return list(dict.fromkeys([*own_window, *named]))
