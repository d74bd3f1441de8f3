"""`sot-tui needs`: list the requests waiting for the user, with their ids, full text and choices."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize
from sot_tui.comm.home import current_home
from sot_tui.fleet import needs
from sot_tui.verbs.shared import fleet_snapshot
from sot_tui.verbs.shared.console import print_json, print_stderr, report_failure, report_usage_error, write_stdout
from sot_tui.wire.local_engine import NO_ENGINE, LocalEngineClient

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
    args = options.parse_args(argv, USAGE)
    if args.options_only_error:
        return report_usage_error(USAGE, f"sot-tui needs: {args.options_only_error}")
    home = current_home()
    engine = LocalEngineClient(home, os.environ)
    if engine.endpoint:
        listing = engine.fetch_needs()
    elif not os.path.lexists(home.path):
        return report_failure(f"sot-tui needs: {NO_ENGINE}")
    else:
        fleet = fleet_snapshot.read_fleet(home)
        if fleet is None:
            return ExitCode.FAILED
        listing = {"away": None, "needs": needs.list_items_needing_user(fleet, {}, home.clock.now())}
    if args.has("--json"):
        print_json(listing)
    else:
        blocks = (
            "".join(f"{sanitize(line, len(line))}\n" for line in _format_pending_request(need))
            for need in listing["needs"]
        )
        write_stdout("\n".join(blocks) or "nobody needs you\n")
    if not engine.endpoint and any(need["where"] for need in listing["needs"]):
        print_stderr(f"note: nothing can be answered, as {NO_ENGINE}")
    return ExitCode.OK


def _format_pending_request(need: dict[str, Any]) -> Iterator[str]:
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
