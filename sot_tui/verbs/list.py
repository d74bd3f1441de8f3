"""`sot-tui list`: list every registered agent, live or stale, with its status, and mark this session."""

from __future__ import annotations

import os

from sot_tui.base import config, options
from sot_tui.base.clock import age_text, seconds_of
from sot_tui.base.errors import Exit
from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import printable_line, visible
from sot_tui.comm import registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Registry, Unread
from sot_tui.fleet import labels, look, state as rules
from sot_tui.fleet.evidence import REGISTRY
from sot_tui.fleet.values import State
from sot_tui.session import identity
from sot_tui.verbs.shared import fleet_look
from sot_tui.verbs.shared.console import failed, misused, say, say_json, tell

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Agent, Fleet

USAGE = """\
Examples:
  sot-tui list           list the agents and what they are doing
  sot-tui list --json    everything the dashboard shows, as JSON (docs/reference/json.md)

Usage: sot-tui list [--json]
"""


def main(argv: list[str]) -> int:
    """Print the agents. Exits with 1 if the registry cannot be read."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"comm-list.sh: {args.stray}")
    home = home_here()
    # Anyone may list agents. Without an identity, only the "<- me" mark is missing.
    caller = identity.who_am_i(home, os.environ, identity.working_folder())
    snapshot = registry.read(home) if isinstance(caller.book, Unread) else caller.book
    if isinstance(snapshot, Unread):
        return failed("FAILED: the registry could not be read; nothing was listed")
    if args.has("--json"):
        return _as_json(home, caller.name)
    say(_listing(home, snapshot, caller.name))
    return Exit.OK


def _as_json(home: Home, me: str) -> Exit:
    """Print all agents as JSON, in the dashboard's order."""
    from sot_tui.fleet import as_json  # noqa: PLC0415  (the text listing does not need it)
    from sot_tui.verbs.worktree.changes import add_git  # noqa: PLC0415  (as above)

    fleet = fleet_look.read(home)
    if fleet is None:
        return Exit.FAILED
    document = as_json.fleet_object(fleet, home.clock.now(), fleet_look.marks(home))
    add_git(home, document["agents"] + document["sessions"])
    say_json({"me": me or None, **document})
    return Exit.OK


def _listing(home: Home, snapshot: Registry, me: str) -> str:
    fleet, now = look.states(home, os.environ, config.read(os.environ, home.disk), snapshot), home.clock.now()
    tell(*(f"note: {error.sentence}" for error in fleet.faults))
    marks = fleet_look.marks(home)
    lines = [f"sot-comm agents  ({home.registry}):"]
    for handle in snapshot.agents:
        entry = snapshot.entry(handle) or {}
        lines.append(_entry_line(handle, entry, now) + ("  <- me" if handle == me else ""))
        lines.append(_state_line(fleet, fleet.agents[handle], now))
        lines += _label_lines(labels.label_of(fleet, fleet.agents[handle], marks))
    if not snapshot.agents:
        lines.append("  (none)")
    others = [agent for agent in rules.lines(fleet) if agent.label]
    if others:
        lines.append("on this machine, not joined (they get no mail):")
    for agent in others:
        label = labels.label_of(fleet, agent, marks)
        lines += [f"  {visible(label.name):<19} {visible(agent.root)}", _state_line(fleet, agent, now)]
        lines += _label_lines(label)
    return "\n".join(map(printable_line, lines)) + "\n\n"


def _label_lines(label: labels.Label) -> list[str]:
    """Return an extra line for the agent's title and location, if any. The protocol fixes the other two lines."""
    runs = f"  ({label.runs})" if label.runs else ""
    return [visible(f"    {label.heading}{runs}")] if label.title or label.place else []


def _entry_line(handle: str, entry: dict[str, Any], now: float) -> str:
    expertise = entry.get("expertise")
    topics = "/".join(str(item) for item in expertise) if isinstance(expertise, list) else ""
    return (
        f"  @{handle:<18} {text_at(entry, 'host'):<12} {text_at(entry, 'repo'):<14} {_live(entry, now):<12} [{topics}]"
    )


def _live(entry: dict[str, Any], now: float) -> str:
    if registry.is_live(entry, now):
        return "live"
    last_seen = seconds_of(entry.get("last_seen"))
    return "stale" if last_seen is None else f"stale {max(0, int(now - last_seen))}s"


def _state_line(fleet: Fleet, agent: Agent, now: float) -> str:
    """Format an agent's status line. A stale agent shows its last status, as the line above marks it stale."""
    if agent.handle == fleet.operator:
        return f"    [{State.YOU.value}]"
    verdict = rules.verdict(fleet, agent, now)
    if verdict.state is State.SILENT and not rules.is_here(fleet, agent):
        return "    [idle]"  # the default without evidence, and what other clients print
    summary = verdict.summary if verdict.fact or verdict.source == REGISTRY else visible(verdict.summary)
    parts = [f"    [{verdict.state.value}]", *([" " + summary] if summary else [])]
    return "".join(parts) + ("" if verdict.since is None else f" · {_ago(now - verdict.since)}")


def _ago(seconds: float) -> str:
    return f"{age_text(seconds)} ago" if seconds >= 60 else "just now"
