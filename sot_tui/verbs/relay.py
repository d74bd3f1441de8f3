"""`sot-tui relay send`: a message by way of the hub (RT2-01), or a notice to every screen.

A handle that this box's registry names is filed here, as `send` does; either verb reaches either kind of peer. A notice
is not mail: it is published once to whoever is connected, and nothing is kept (RES-10).
"""

from __future__ import annotations

import os

from sot_tui.base.errors import Exit
from sot_tui.base.light import TYPE_CHECKING
from sot_tui.comm import names
from sot_tui.comm.home import home_here
from sot_tui.session import routes
from sot_tui.verbs.send import deliver
from sot_tui.verbs.shared.console import answer, failed, tell, who_am_i
from sot_tui.wire import client as wire, endpoints

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui relay send @Docs-laptop 'the schema is on main'
  sot-tui relay send --all 'the build is green'    a notice on every screen; nobody's mail

Usage: sot-tui relay send @HANDLE|--all MESSAGE...
"""
_SHORT = 'usage: comm-relay.sh send @to "msg" | --all "msg"'


def main(argv: list[str]) -> int:
    """Send by way of the hub; the exit code is 0 or 1."""
    target, words = (argv[1] if len(argv) > 1 else ""), argv[2:]
    if argv[:1] != ["send"] or target == "--all":
        return _with_daemon(argv[:1] == ["send"], " ".join(words))
    if not target.startswith("@"):
        return failed(f"{_SHORT}  (no recipient)")
    if not any(words):
        return failed(f"{_SHORT}  (empty message)")
    return deliver(target, " ".join(words))


def _with_daemon(known: bool, text: str) -> Exit:
    """Publish a notice; like the shell scripts, look for the daemon before checking the text."""
    home = home_here()
    host = names.declared_host(os.environ, home.procs)
    found = endpoints.of_the_hub(home, os.environ, host)
    tell(*found.notes)
    if not found.endpoint:
        return failed(f"ERROR: {routes.NO_DAEMON}")
    if not (known and text):
        return failed(f"{_SHORT}  (empty message)" if known else _SHORT)
    return _publish(home, host, found.endpoint, text)


def _publish(home: Home, host: str, endpoint: str, text: str) -> Exit:
    here = who_am_i(home)
    if here.refusal:
        return failed(f"ERROR: {here.refusal}")
    request = {"from": here.name, "to": "", "text": text}
    asker = wire.caller(os.environ, host, here.name, home.path)
    said = wire.ask(home.clock, endpoint, asker, "agent.send", request, wire.window(os.environ))
    why = wire.why_not_ok(said)
    if isinstance(said, wire.NoAnswer) or why:
        return failed(f"ERROR: {why}")
    receivers = said.payload.get("receivers")
    seen = [str(name) for name in receivers] if isinstance(receivers, list) else []
    answer(f"sent -> {', '.join(seen) or 'nobody is connected'}")
    return Exit.OK
