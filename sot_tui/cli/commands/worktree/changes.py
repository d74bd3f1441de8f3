"""`sot-tui changes`: show an agent's changes since its base branch, without marking them as reviewed."""

from typing import Any

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared import agent_lookup, fleet_snapshot, lost_folder, work_status
from sot_tui.cli.shared.console import print_json, report_failure, write_stdout
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.git import changes, diff, summary
from sot_tui.git.pulls import status_text
from sot_tui.git.pulls.tracking import PullRequestTracker

USAGE = """\
Examples:
  sot-tui changes @Docs-mac           show an agent's branch and the files it has changed
  sot-tui changes @Docs-mac --json    the same as JSON (docs/reference/json.md)
  sot-tui changes shop-4f             for an agent that has not joined, use its listed name or its ID

Usage: sot-tui changes @AGENT [--json]
"""
_GITHUB_TIMEOUT_S = 5


def main(argv: list[str]) -> int:
    """Run `sot-tui changes`: print an agent's changes since its base branch.

    Exit codes: 0, 1 (unknown agent, no repository, or git failed), 2 (usage).
    """
    args = options.parse_args(argv, USAGE)
    if len(args.positionals) != 1:
        raise options.CommandLineError("name one agent")
    home = get_current_comm_home()
    code = agent_lookup.run_on_agents_machine(home, ["changes", *argv], args.positionals)
    if code is not None:
        return code
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    try:
        agent = agent_lookup.resolve_agent(home, fleet, args.positionals[0])
        folder = agent_lookup.require_local_agent_folder(agent)
    except RefusedError as refused:
        return report_failure(f"FAILED: {refused.message}")
    facts = changes.read_git_snapshot(folder)
    pull_request = PullRequestTracker(home).refresh_if_due(folder, facts.work_tree, _GITHUB_TIMEOUT_S)
    if args.has_option("--json"):
        print_json(summary.git_state_as_json(facts, pull_request))
    elif facts.files is not None:
        now = home.clock.now()
        lines = [
            " · ".join(summary.build_git_summary_parts(facts.to_git_status_summary(), now)),
            status_text.describe_pull_request_status(pull_request, now, detailed=True),
        ]
        for file in facts.files:
            added, removed = summary.format_line_counts(file.added, file.removed)
            description = summary.describe_file_change(file)
            note = f"  ({description})" if description else ""
            lines.append(f"{added:>7} {removed:>6}  {file.path}{note}")
        write_stdout("".join(f"{sanitize_line(diff.reveal_hidden_characters(line))}\n" for line in lines if line))
    if facts.files is None:
        reason = lost_folder.describe_folder(folder) or facts.notes[-1]
        return report_failure(f"FAILED: {folder}: {reason}")
    return ExitCode.OK


def add_git_status_to_agents_json(home: CommHome, agents: list[dict[str, Any]]) -> None:
    """Add a `git` key to each agent's JSON object, within one overall timeout and without contacting GitHub."""
    snapshots = work_status.read_git_snapshots(
        agent["work_folder"] for agent in agents if agent["here"] and agent["work_folder"]
    )
    tracker = PullRequestTracker(home)
    by_folder = {
        folder: summary.git_state_as_json(facts, tracker.find_cached_pull_request(facts.work_tree))
        for folder, facts in snapshots.items()
    }
    for agent in agents:
        agent["git"] = by_folder.get(agent["work_folder"]) if agent["here"] else None
