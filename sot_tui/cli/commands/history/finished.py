"""`sot-tui finished`: list the turns that agents finished today and this week, by project."""

import os
from collections.abc import Iterator
from contextlib import suppress

from sot_tui.agents.transcripts import text_search
from sot_tui.base import clock, options
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_json, print_stderr, write_stdout
from sot_tui.client.machines import stored
from sot_tui.comm.home import get_current_comm_home
from sot_tui.history import finished, search
from sot_tui.history.files import TranscriptArchive

USAGE = """\
Examples:
  sot-tui finished            what your agents finished today and since Monday, by project
  sot-tui finished --today    only today
  sot-tui finished --json     the same as JSON (docs/reference/json.md)

Usage: sot-tui finished [--today] [--json]

Shows what was asked and answered, how long it took, which files changed and whether they were merged.
It covers this machine only. In the dashboard, W shows all your machines.
"""


def main(argv: list[str]) -> int:
    """Print the finished turns. Exit codes: 0, 2 (usage)."""
    args = options.parse_options(argv, USAGE)
    home = get_current_comm_home()
    archive = TranscriptArchive(home, os.environ)
    groups = finished.list_finished_turns(archive, only_today=args.has_option("--today"))
    if args.has_option("--json"):
        print_json({"turns": [_turn_as_json(group, turn) for group in groups for turn in group.turns]})
    else:
        blocks = (
            "".join(f"{sanitize_line(line)}\n" for line in _format_group_of_finished_turns(group)) for group in groups
        )
        write_stdout(
            "\n".join(blocks) or f"nothing was finished {'today' if args.has_option('--today') else 'this week'}\n"
        )
    note = archive.describe_skipped_files()
    if note:
        print_stderr(note)
    with suppress(SotError):  # `list` and `doctor` report a damaged list of machines
        for machine in stored.list_machines(home, os.environ):
            print_stderr(
                f"note: the work on {machine.name} is not shown; for that: sot-tui --on {machine.name} finished"
            )
    return ExitCode.OK


def _turn_as_json(group: finished.FinishedTurnGroup, turn: finished.FinishedTurn) -> dict[str, object]:
    return {
        **search.serialize_search_hit_location(turn.hit),
        "project": group.project or None,
        "today": group.period == finished.TODAY,
        "asked": turn.hit.text or None,
        "answered": turn.answer or None,
        "ended": clock.format_timestamp(turn.ended),
        "duration_s": int(turn.secs),
        "files": turn.files,
        "branch": turn.branch or None,
        "state": turn.state or None,
    }


def _format_group_of_finished_turns(group: finished.FinishedTurnGroup) -> Iterator[str]:
    yield f"{group.period}: {group.project or 'folder not known'}"
    for turn in group.turns:
        yield f"  {clock.format_time(turn.ended, '%a %H:%M')}  {turn.summary}  {turn.branch}  {turn.hit.file.id}"
        yield f"    Asked     {text_search.make_excerpt(turn.hit.text) or text_search.NO_PROMPT}"
        yield f"    Answered  {text_search.make_excerpt(turn.answer)}"
        if turn.files:
            yield f"    Changed   {text_search.make_excerpt(', '.join(turn.files))}"
