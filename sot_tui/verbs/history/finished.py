"""`sot-tui finished`: list the turns that agents finished today and this week, by project."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.clock import stamp
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.history import finished, search, wording
from sot_tui.history.files import Archive
from sot_tui.verbs.shared.console import misused, say, say_json, tell

if TYPE_CHECKING:
    from collections.abc import Iterator

USAGE = """\
Examples:
  sot-tui finished            what your agents finished today and since Monday, by project
  sot-tui finished --today    only today
  sot-tui finished --json     the same as JSON (docs/reference/json.md)

Usage: sot-tui finished [--today] [--json]

Shows what was asked and answered, how long it took, which files changed and whether they were merged.
In the dashboard, press W.
"""


def main(argv: list[str]) -> int:
    """Print the finished turns. Exit codes: 0, 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"sot-tui finished: {args.stray}")
    archive = Archive(home_here(), os.environ)
    groups = finished.groups(archive, only_today=args.has("--today"))
    if args.has("--json"):
        say_json({"turns": [_as_object(group, turn) for group in groups for turn in group.turns]})
    else:
        blocks = ("".join(f"{visible(line)}\n" for line in _lines(group)) for group in groups)
        say("\n".join(blocks) or f"nothing was finished {'today' if args.has('--today') else 'this week'}\n")
    if note := archive.note():
        tell(note)
    return Exit.OK


def _as_object(group: finished.Group, turn: finished.Turn) -> dict[str, object]:
    return {
        **wording.identity(turn.hit),
        "project": group.project or None,
        "today": group.period == finished.TODAY,
        "asked": turn.hit.text or None,
        "answered": turn.answered or None,
        "ended": stamp(turn.ended),
        "duration_s": int(turn.secs),
        "files": turn.files,
        "branch": turn.branch or None,
        "state": turn.state or None,
    }


def _lines(group: finished.Group) -> Iterator[str]:
    yield f"{group.period}: {group.project or 'folder not known'}"
    for turn in group.turns:
        yield f"  {wording.moment(turn.ended, '%a %H:%M')}  {turn.facts}  {turn.branch}  {turn.hit.file.id}"
        yield f"    Asked     {search.excerpt(turn.hit.text) or finished.NO_PROMPT}"
        yield f"    Answered  {search.excerpt(turn.answered)}"
        if turn.files:
            yield f"    Changed   {search.excerpt(', '.join(turn.files))}"
