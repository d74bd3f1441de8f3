"""`sot-tui explain`: show the evidence for an agent's status, with its source and age."""

import os

from sot_tui.base import options
from sot_tui.base.clock import format_age
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.worktree.changes import add_git_status_to_agents_json
from sot_tui.cli.shared import agent_lookup, fleet_snapshot, lost_folder
from sot_tui.cli.shared.console import print_json, report_failure, write_stdout
from sot_tui.cli.shared.screen_reasons import fetch_screen_reasons
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import as_json, explanation, labels
from sot_tui.fleet.reading.format_warnings import add_log_warnings
from sot_tui.fleet.status.display import build_display_status
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

USAGE = """\
Examples:
  sot-tui explain @Docs-mac           show the evidence for an agent's status, and what matches on its screen
  sot-tui explain @Docs-mac --json    the same as JSON (docs/reference/json.md)
  sot-tui explain shop-4f             for an agent that has not joined, use its listed name or its ID

Usage: sot-tui explain @AGENT [--json]
"""


def main(argv: list[str]) -> int:
    """Print the evidence for an agent's status. Exit codes: 0, 1 (unknown agent or unreadable registry), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    if len(args.positionals) != 1:
        raise options.CommandLineError("name one agent")
    home = get_current_comm_home()
    code = agent_lookup.run_on_agents_machine(home, ["explain", *argv], args.positionals)
    if code is not None:
        return code
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    try:
        agent = agent_lookup.resolve_agent(home, fleet, args.positionals[0], first=True)
    except RefusedError as refused:
        return report_failure(f"FAILED: {refused.message}; nothing was explained")
    lost_folder.note_agent(agent)
    fleet = add_log_warnings(fleet, home, os.environ)
    matches = fetch_screen_reasons(home, fleet.host, agent)
    now = home.clock.now()
    if args.has_option("--json"):
        document = as_json.serialize_agent(fleet, agent, now, fleet_snapshot.read_user_given_agent_names(home))
        add_git_status_to_agents_json(home, [document])
        document["reasons"] = explanation.lines_as_json(explanation.explain_agent_state(fleet, agent, now))
        document["matches"] = explanation.lines_as_json(matches)
        print_json(document)
    else:
        write_stdout(_format_explanation(fleet, agent, matches, now))
    return ExitCode.OK


def _format_explanation(
    fleet: Fleet, agent: AgentView, matches: list[explanation.StateExplanationLine], now: float
) -> str:
    """Format the agent's status line, followed by one line for each reason and each match on its screen."""
    status = build_display_status(fleet, agent, now)
    age = "" if status.since is None else format_age(now - status.since)
    name = agent.mention if agent.is_registered else labels.display_name(fleet, agent)
    lines = ["  ".join(part for part in (name, status.word, status.summary, age) if part)]
    reasons = [
        (explanation.translate_explain_label_for_display(label), text)
        for label, text in explanation.explain_agent_state(fleet, agent, now)
    ]
    reasons += matches
    width = max(len(label) for label, _ in reasons)
    lines += [f"  {label:<{width}}  {text}" for label, text in reasons]
    return "".join(sanitize_line(line) + "\n" for line in lines)
