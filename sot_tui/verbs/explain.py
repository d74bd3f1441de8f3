"""`sot-tui explain`: show the evidence for an agent's status, with its source and age."""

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
  sot-tui explain @Docs-box --json    the same as JSON (docs/reference/json.md)
  sot-tui explain shop-4f             for an agent that has not joined, use its listed name or its ID

Usage: sot-tui explain @HANDLE [--json]
"""


def main(argv: list[str]) -> int:
    """Print the evidence. Exit codes: 0, 1 (unknown agent or unreadable registry), 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.wrong or len(args.words) != 1:
        return misused(USAGE, f"sot-tui explain: {args.wrong or 'name one agent'}")
    home = home_here()
    fleet = fleet_look.read(home)
    if fleet is None:
        return Exit.FAILED
    try:
        agent = agent_folder.named(home, fleet, args.words[0], first=True)
    except Refused as refused:
        return failed(f"FAILED: {refused.sentence}; nothing was explained")
    now = home.clock.now()
    if args.has("--json"):
        add_git(home, [document := as_json.agent_object(fleet, agent, now, fleet_look.marks(home))])
        say_json({**document, "reasons": _reasons(fleet, agent, now)})
    else:
        say(_told(fleet, agent, now))
    return Exit.OK


def _reasons(fleet: Fleet, agent: Agent, now: float) -> list[dict[str, str]]:
    return [{"label": reason.label, "text": reason.text} for reason in explanation.explain(fleet, agent, now)]


def _told(fleet: Fleet, agent: Agent, now: float) -> str:
    """Format the agent's status line, followed by one line for each reason."""
    status = rules.derive(fleet, agent, now)
    age = "" if status.since is None else age_text(now - status.since)
    name = labels.name_of(fleet, agent) if agent.label else f"@{agent.handle}"
    lines = ["  ".join(part for part in (name, status.word, status.summary, age) if part)]
    reasons = [(explanation.display_label(label), text) for label, text in explanation.explain(fleet, agent, now)]
    width = max(len(label) for label, _ in reasons)
    lines += [f"  {label:<{width}}  {text}" for label, text in reasons]
    return "".join(visible(line) + "\n" for line in lines)
