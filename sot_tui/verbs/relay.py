"""`sot-tui relay send`: a message by way of the hub (RT2-01), or a notice to every screen.

A handle that this box's registry names is filed here, as `send` does; either verb reaches either kind of peer. A notice
is not mail: it is published once to whoever is connected, and nothing is kept (RES-10).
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
    """Send by way of the hub; the exit code is 0, 1 (failed) or 2 (usage)."""
    given = options.read(argv, USAGE, text_after(argv))
    if given.wrong or (given.has("--all") and text_after(argv) > 1):
        return misused(USAGE, f"comm-relay.sh: {given.wrong or 'give one recipient, or --all'}")
    if given.words[:1] != ["send"] or given.has("--all"):
        return _with_daemon(given.words[:1] == ["send"], " ".join(given.words[1:]))
    target, words = recipient(given.words[1:]), given.words[2:]
    if not target:
        return failed(f"{_SHORT}  (no recipient)")
    if not any(words):
        return failed(f"{_SHORT}  (empty message)")
    return deliver(target, " ".join(words))


def text_after(argv: list[str]) -> int:
    """Return how many words come before the message: `send`, and the recipient unless it goes to all."""
    return 1 if "--all" in argv[:2] else 2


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
