"""`sot-tui list`: every handle of the registry, live or stale, what it does, and which one is this session's."""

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
  sot-tui list --json    everything the dashboard shows, as JSON (docs/json.md)

Usage: sot-tui list [--json]
"""


def main(argv: list[str]) -> int:
    """Print the address book; the exit code is 0, or 1 when the registry could not be read."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"comm-list.sh: {given.stray}")
    home = home_here()
    # The address book is everybody's; without an identity only the mark on the own entry is missing.
    here = identity.who_am_i(home, os.environ, identity.working_folder())
    book = registry.read(home) if isinstance(here.book, Unread) else here.book
    if isinstance(book, Unread):
        return failed("FAILED: the registry could not be read; nothing was listed")
    if given.has("--json"):
        return _as_json(home, here.name)
    say(_listing(home, book, here.name))
    return Exit.OK


def _as_json(home: Home, me: str) -> Exit:
    """Print the whole fleet as the nav has it, in its order."""
    from sot_tui.fleet import as_json  # noqa: PLC0415  (the listing in words needs none of it)
    from sot_tui.verbs.worktree.changes import add_git  # noqa: PLC0415  (as above)

    seen = fleet_look.read(home)
    if seen is None:
        return Exit.FAILED
    said = as_json.fleet_object(seen, home.clock.now(), fleet_look.marks(home))
    add_git(home, said["agents"] + said["sessions"])
    say_json({"me": me or None, **said})
    return Exit.OK


def _listing(home: Home, book: Registry, me: str) -> str:
    fleet, now = look.states(home, os.environ, config.read(os.environ, home.disk), book), home.clock.now()
    tell(*(f"note: {fault.sentence}" for fault in fleet.faults))
    marks = fleet_look.marks(home)
    lines = [f"sot-comm agents  ({home.registry}):"]
    for handle in book.agents:
        entry = book.entry(handle) or {}
        lines.append(_entry_line(handle, entry, now) + ("  <- me" if handle == me else ""))
        lines.append(_state_line(fleet, fleet.agents[handle], now))
        lines += _label_lines(labels.label_of(fleet, fleet.agents[handle], marks))
    if not book.agents:
        lines.append("  (none)")
    others = [one for one in rules.lines(fleet) if one.label]
    if others:
        lines.append("on this machine, not joined (they get no mail):")
    for one in others:
        label = labels.label_of(fleet, one, marks)
        lines += [f"  {visible(label.name):<19} {visible(one.root)}", _state_line(fleet, one, now)]
        lines += _label_lines(label)
    return "\n".join(map(printable_line, lines)) + "\n\n"


def _label_lines(label: labels.Label) -> list[str]:
    """Return a line for title and place, if there is either; the protocol fixes the two lines above it."""
    runs = f"  ({label.runs})" if label.runs else ""
    return [visible(f"    {label.heading}{runs}")] if label.title or label.place else []


def _entry_line(handle: str, entry: dict[str, Any], now: float) -> str:
    expertise = entry.get("expertise")
    known = "/".join(str(item) for item in expertise) if isinstance(expertise, list) else ""
    return (
        f"  @{handle:<18} {text_at(entry, 'host'):<12} {text_at(entry, 'repo'):<14} {_live(entry, now):<12} [{known}]"
    )


def _live(entry: dict[str, Any], now: float) -> str:
    if registry.is_live(entry, now):
        return "live"
    seen = seconds_of(entry.get("last_seen"))
    return "stale" if seen is None else f"stale {max(0, int(now - seen))}s"


def _state_line(fleet: Fleet, one: Agent, now: float) -> str:
    """Return what a line does; of a stale one what it did last, for the line above says that it is stale."""
    if one.handle == fleet.operator:
        return f"    [{State.YOU.value}]"
    found = rules.verdict(fleet, one, now)
    if found.state is State.SILENT and not rules.is_here(fleet, one):
        return "    [idle]"  # what no facts derive to, and what other clients print for it
    words = found.summary if found.fact or found.source == REGISTRY else visible(found.summary)
    parts = [f"    [{found.state.value}]", *([" " + words] if words else [])]
    return "".join(parts) + ("" if found.since is None else f" · {_ago(now - found.since)}")


def _ago(seconds: float) -> str:
    return f"{age_text(seconds)} ago" if seconds >= 60 else "just now"
