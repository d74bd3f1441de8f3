"""The ops that carry words: `comm.file`, which is mail, and `agent.send`, which is not.

Each message takes a single `comm.file` request and a single reply (RT2-01). `agent.send` broadcasts a notice to all
connections; given a recipient, it is refused and reaches nobody (RES-10).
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
"""Characters of a notice that a window shows, and of who sent it."""


async def file(control: Control, asked: Asked) -> Reply:
    """File a message; ok only once its line is flushed."""
    request = request_in(asked.payload)
    return await unless_own_name(control, asked, asked.text("from")) or replied(await control.filer.file(request))


async def unless_own_name(control: Control, asked: Asked, name: str) -> Reply | None:
    """Return the refusal for a session that uses the person's handle, or a name that reads as if it began with it."""
    pid, handle = asked.peer.pid, "".join(re.findall(r"[a-z0-9._-]+", name[:200].lower())[:1])
    may_be = handle.startswith(operators.PREFIX) or handle == control.client.fleet.operator.lower()
    if not (handle and may_be) or pid in {0, control.home.procs.pid()}:
        return None
    why = await control.in_thread(lambda: operators.refusal(control.home, handle, pid))
    if why:
        control.client.log_refusal(f"acting as @{handle}", origin_of(asked.peer), why)
    return refused("not_a_person", why) if why else None


def request_in(payload: object) -> Request:
    """Return the message that a `comm.file` hands over."""
    return Request(
        text_in(payload, "from"),
        text_in(payload, "to"),
        text_in(payload, "text"),
        switch_in(payload, "broadcast"),
        switch_in(payload, "forwarded"),
    )


def replied(outcome: Filed | NotFiled) -> Reply:
    """Return how an outcome is answered."""
    return refused(outcome.code, outcome.sentence) if isinstance(outcome, NotFiled) else Reply({"ok": True})


async def send(control: Control, asked: Asked) -> Reply:
    """Publish a notice to every connection and show it in every window; say who is there to see it."""
    sender, to, text = asked.text("from"), asked.text("to", ""), asked.text("text")
    number = asked.record().get("id")
    if to:
        words = f"agent.send carries no mail: @{to} is reached by comm.file; nothing was published"
        return refused("mail_requires_comm_file", words)
    if denied := await unless_own_name(control, asked, sender):
        return denied
    its = {} if number is None else {"id": number}
    control.roster.publish(
        "agent.message", {"from": sender, "to": "", "text": text, "ts": stamp(control.home.clock.now()), **its}
    )
    control.noticed(f"@{visible(sender, NOTICE_CHARS)}: {visible(text, NOTICE_CHARS)}")
    return Reply({"ok": True, "receivers": _others(control, asked), **its})


def _others(control: Control, asked: Asked) -> Sequence[str]:
    """Return the names of the other connections and of this daemon's own window, each once."""
    named = (peer.hello.name for peer in control.roster.peers() if peer is not asked.peer and peer.hello.name)
    return list(dict.fromkeys([*([control.own_window] if control.own_window else []), *named]))
