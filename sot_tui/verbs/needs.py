"""`sot-tui needs`: list the requests waiting for the user, with their ids, full text and choices."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.fleet import needs
from sot_tui.verbs.shared import fleet_look
from sot_tui.verbs.shared.console import failed, misused, say, say_json, tell
from sot_tui.wire.own_engine import NO_ENGINE, OwnEngine

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

USAGE = """\
Examples:
  sot-tui needs           list what is waiting for you, answerable requests first
  sot-tui needs --json    the same as JSON (docs/reference/json.md)

Usage: sot-tui needs [--json]

Answer a request with sot-tui answer ID NUMBER. If it cannot be answered from here, the list says where to go.
"""


def main(argv: list[str]) -> int:
    """Print the requests. Exit codes: 0, 1 (could not be read), 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"sot-tui needs: {args.stray}")
    home = home_here()
    engine = OwnEngine(home, os.environ)
    if engine.endpoint:
        listing = engine.needs()
    elif not os.path.lexists(home.path):
        return failed(f"sot-tui needs: {NO_ENGINE}")
    else:
        fleet = fleet_look.read(home)
        if fleet is None:
            return Exit.FAILED
        listing = {"away": None, "needs": needs.listed(fleet, {}, home.clock.now())}
    if args.has("--json"):
        say_json(listing)
    else:
        blocks = ("".join(f"{visible(line, len(line))}\n" for line in _lines(need)) for need in listing["needs"])
        say("\n".join(blocks) or "nobody needs you\n")
    if not engine.endpoint and any(need["where"] for need in listing["needs"]):
        tell(f"note: nothing can be answered, as {NO_ENGINE}")
    return Exit.OK


def _lines(need: dict[str, Any]) -> Iterator[str]:
    sender = f"@{need['handle']}" if need["handle"] else need["name"]
    sender += f" ({need['agent']} in {need['folder']})" if need["agent"] and need["folder"] else ""
    yield f"{need['id']}  {sender}{f', sub-agent {name}' if (name := need['subagent']) else ''}: {need['kind']}"
    yield from (f"  > {line}".expandtabs(4) for line in need["text"].split("\n"))
    yield from (f"  {choice['number']}  {choice['label']}" for choice in need["answers"])
    if need["several"]:
        yield "  1,2  Several of them"
    if need["words"]:
        yield f"  --text WORDS  {need['words']}"
    if need["where"] and not need["door"]:
        yield f"  answer it where it runs: {need['where']}"
