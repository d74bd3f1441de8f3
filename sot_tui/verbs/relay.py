"""`sot-tui relay send`: send a message through the hub (RT2-01), or a notice to every dashboard.

A handle in this machine's registry is delivered locally, as with `send`; both verbs reach local and remote agents. A
notice is not mail: it is published once to the connected clients and is not stored (RES-10).
"""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names
from sot_tui.comm.home import home_here
from sot_tui.session import routes
from sot_tui.verbs.send import deliver, recipient
from sot_tui.verbs.shared.console import answer, failed, misused, tell, who_am_i
from sot_tui.wire import client as wire, endpoints

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui relay send @Docs-laptop 'the schema is on main'    send a message through the hub
  sot-tui relay send --all 'the build is green'              show a notice in every dashboard; it is not stored

Usage: sot-tui relay send @HANDLE|--all MESSAGE...

Put -- before a message that starts with a dash. To send a file, use sot-tui send --file.
"""
_SHORT = 'usage: comm-relay.sh send @to "msg" | --all "msg"'


def main(argv: list[str]) -> int:
    """Send the message or notice. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.read(argv, USAGE, text_after(argv))
    if args.wrong or (args.has("--all") and text_after(argv) > 1):
        return misused(USAGE, f"comm-relay.sh: {args.wrong or 'give one recipient, or --all'}")
    if args.words[:1] != ["send"] or args.has("--all"):
        return _with_daemon(args.words[:1] == ["send"], " ".join(args.words[1:]))
    target, parts = recipient(args.words[1:]), args.words[2:]
    if not target:
        return failed(f"{_SHORT}  (no recipient)")
    if not any(parts):
        return failed(f"{_SHORT}  (empty message)")
    return deliver(target, " ".join(parts))


def text_after(argv: list[str]) -> int:
    """Return how many arguments precede the message: `send`, and the recipient unless `--all` is given."""
    return 1 if "--all" in argv[:2] else 2


def _with_daemon(is_send: bool, text: str) -> Exit:
    """Publish a notice. Like the shell scripts, look for the daemon before validating the text."""
    home = home_here()
    host = names.declared_host(os.environ, home.procs)
    hub = endpoints.of_the_hub(home, os.environ, host)
    tell(*hub.notes)
    if not hub.endpoint:
        return failed(f"ERROR: {routes.NO_DAEMON}")
    if not (is_send and text):
        return failed(f"{_SHORT}  (empty message)" if is_send else _SHORT)
    return _publish(home, host, hub.endpoint, text)


def _publish(home: Home, host: str, endpoint: str, text: str) -> Exit:
    caller = who_am_i(home)
    if caller.refusal:
        return failed(f"ERROR: {caller.refusal}")
    request = {"from": caller.name, "to": "", "text": text}
    client = wire.caller(os.environ, host, caller.name, home.path)
    reply = wire.ask(home.clock, endpoint, client, "agent.send", request, wire.window(os.environ))
    error = wire.why_not_ok(reply)
    if isinstance(reply, wire.NoAnswer) or error:
        return failed(f"ERROR: {error}")
    receivers = reply.payload.get("receivers")
    receiver_names = [str(name) for name in receivers] if isinstance(receivers, list) else []
    answer(f"sent -> {', '.join(receiver_names) or 'nobody is connected'}")
    return Exit.OK
