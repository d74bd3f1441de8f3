"""`sot-tui explain`: why a handle is shown as it is, which fact says so, from where and since when."""

from __future__ import annotations

from sot_tui.base import options
from sot_tui.base.clock import age_text
from sot_tui.base.errors import Exit, Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.fleet import as_json, explanation, labels, state as rules
from sot_tui.verbs.shared import agent_folder, fleet_look
from sot_tui.verbs.shared.console import failed, misused, say, say_json
from sot_tui.verbs.worktree.changes import add_git

if TYPE_CHECKING:
    from sot_tui.fleet.values import Agent, Fleet

USAGE = """\
Examples:
  sot-tui explain @Docs-box           show the evidence for an agent's status
  sot-tui explain @Docs-box --json    the same as JSON (docs/json.md)
  sot-tui explain shop-4f             for an agent that has not joined, use its listed name or its ID

Usage: sot-tui explain @HANDLE [--json]
"""


def main(argv: list[str]) -> int:
    """Print the reasons; the exit code is 0, 1 (no such handle, or an unreadable registry) or 2 (usage)."""
    given = options.read(argv, USAGE)
    if given.wrong or len(given.words) != 1:
        return misused(USAGE, f"sot-tui explain: {given.wrong or 'name one agent'}")
    home = home_here()
    fleet = fleet_look.read(home)
    if fleet is None:
        return Exit.FAILED
    try:
        one = agent_folder.named(home, fleet, given.words[0], first=True)
    except Refused as refused:
        return failed(f"FAILED: {refused.sentence}; nothing was explained")
    now = home.clock.now()
    if given.has("--json"):
        add_git(home, [said := as_json.agent_object(fleet, one, now, fleet_look.marks(home))])
        say_json({**said, "reasons": _reasons(fleet, one, now)})
    else:
        say(_told(fleet, one, now))
    return Exit.OK


def _reasons(fleet: Fleet, one: Agent, now: float) -> list[dict[str, str]]:
    return [{"label": reason.label, "text": reason.text} for reason in explanation.explain(fleet, one, now)]


def _told(fleet: Fleet, one: Agent, now: float) -> str:
    """Return the line of the nav, and below it each reason on a line of its own."""
    shown = rules.derive(fleet, one, now)
    age = "" if shown.since is None else age_text(now - shown.since)
    name = labels.name_of(fleet, one) if one.label else f"@{one.handle}"
    lines = ["  ".join(part for part in (name, shown.word, shown.summary, age) if part)]
    reasons = [(explanation.display_label(label), text) for label, text in explanation.explain(fleet, one, now)]
    width = max(len(label) for label, _ in reasons)
    lines += [f"  {label:<{width}}  {text}" for label, text in reasons]
    return "".join(visible(line) + "\n" for line in lines)
