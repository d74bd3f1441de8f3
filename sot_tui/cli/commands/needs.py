"""`sot-tui needs`: list the requests waiting for the user, with their ids, full text and choices."""

import os
from collections.abc import Iterator
from typing import Any

from sot_tui.agents.channels import blanks
from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import listings
from sot_tui.cli.commands.machines.survey import MultiMachineQuery
from sot_tui.cli.shared import fleet_snapshot
from sot_tui.cli.shared.console import is_typed_at_terminal, print_json, print_stderr, report_failure, write_stdout
from sot_tui.cli.shared.engine_start import start_service_in_fresh_home
from sot_tui.client.local_engine import BRIEF_SECS, NO_ENGINE, LocalEngineClient
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import needs
from sot_tui.fleet.terminals import HELD_ADVICE
lazy from sot_tui.client.machines.stored import RemoteMachine

USAGE = """\
Examples:
  sot-tui needs           list what is waiting for you, answerable requests first
  sot-tui needs --json    the same as JSON (docs/reference/json.md)

Usage: sot-tui needs [--json] [--local]

Answer a request with sot-tui answer ID NUMBER. If it cannot be answered from here, the list says where to go.
Requests from your other machines are included, with IDs such as 3fa9c210@atlas; --local leaves them out.
"""
_KIND_LABELS = {
    "blocked": "asking",
    "done": "finished",
    "error": "failed",
    "undelivered": "prompt not delivered",
    "untold": "not reached by its messages",
    "feedback": "pull request",
    "mail": "messages",
    "deaf": "offline, with unread messages",
    "wedged": "locked",
    "proposal": "proposes a list",
}
"""The dashboard's words for the kinds that `--json` names differently."""


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui needs`: print the requests that are waiting for the user.

    Exit codes: 0, 1 (could not be read), 2 (usage).
    """
    args = options.parse_options(argv, USAGE)
    home = get_current_comm_home()
    remote = MultiMachineQuery(
        home, lambda session: session.fetch_attention_items(), on, local_only=args.has_option("--local")
    )
    if not on:
        start_service_in_fresh_home(home)
    engine = LocalEngineClient(home, os.environ, BRIEF_SECS)
    if on or not (engine.endpoint or os.path.lexists(home.path)):
        if not remote.machines:
            return report_failure(f"sot-tui needs: {NO_ENGINE}")
        listing: dict[str, Any] = {"away": None, "needs": []}
    elif engine.endpoint:
        listing = engine.fetch_attention_items()
    else:
        fleet = fleet_snapshot.read_all_agent_states(home)
        if fleet is None:
            return ExitCode.FAILED
        listing = {"away": None, "needs": needs.list_items_needing_user(fleet, {}, home.clock.now())}
    cannot_answer = not engine.endpoint and any(need["where"] for need in listing["needs"])
    listing = listings.merge_pending_request_listings(listing, remote.collect_replies())
    if args.has_option("--json"):
        print_json(listing)
    else:
        blocks = (
            "".join(f"{sanitize_line(line, len(line))}\n" for line in _format_pending_request(need))
            for need in listing["needs"]
        )
        unreached = ", ".join(reply.machine.name for reply in remote.collect_replies() if reply.error)
        nothing = f"nothing is known about {unreached}; nobody else needs you" if unreached else "nobody needs you"
        write_stdout("\n".join(blocks) or f"{nothing}\n")
        if is_typed_at_terminal() and any(need["answers"] for need in listing["needs"]):
            print_stderr("", "To answer: sot-tui answer ID NUMBER")
    remote.print_missing_machine_notes()
    if cannot_answer:
        print_stderr(f"note: nothing can be answered, as {NO_ENGINE}")
    return ExitCode.OK


def _list_marked_lines(need: dict[str, Any]) -> list[str]:
    lines = need["text"].split("\n")
    # A field's name comes before its value, and a value's further lines have a bar, so only a diff starts like this.
    diff_start = next((index for index, line in enumerate(lines) if line.startswith("--- ")), None)
    is_permission = need["kind"] == "permission"
    return blanks.mark_blanks_in_request(lines, diff_start if is_permission else None, is_code=is_permission)


def _format_pending_request(need: dict[str, Any]) -> Iterator[str]:
    """Yield the lines for one request: who asks, the quoted text, and each way to answer it."""
    sender = need["name"].replace(needs.REGISTRY_NAME, "the address book")
    if need["agent"] and need["folder"]:
        sender += f" ({need['agent']} in {need['folder']})"
    if need["subagent"]:
        sender += f", sub-agent {need['subagent']}"
    kind = _KIND_LABELS.get(need["kind"], need["kind"])
    yield f"{need['id']}  {sender}: {kind}"
    yield from (f"  > {line}" for line in _list_marked_lines(need))
    yield from (f"  {choice['number']}  {choice['label']}" for choice in need["answers"])
    if need["several"]:
        yield "  1,2  Several of them"
    if need["words"]:
        yield f"  --text WORDS  {need['words']}"
    if need["kind"] == "proposal":
        yield f"  to read and decide: sot-tui plan @{need['name']}"
    if need["kind"] == "held" and need["row"]:  # a planned task has no terminal, and is held for other reasons too
        yield f"  to go on: {HELD_ADVICE}, and run the agent again"
    # `door` is the channel through which sot-tui can deliver an answer.
    if need["where"] and not need["door"]:
        yield f"  answer it where it runs: {need['where']}"
