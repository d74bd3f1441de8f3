"""The list at a glance: what each line is called on the screen, in which section it stands, and where. Pure.

Needs come first: asks, crashes, finished work, each oldest first. All others stand by project, so that a change of
words or time moves nothing. A name is as short as it can be without being another line's.
"""

from __future__ import annotations

import os
import re
from collections import Counter
from enum import IntEnum
from functools import lru_cache

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet import state as rules
from sot_tui.fleet.state import Why
from sot_tui.fleet.values import Reading, State

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.fleet.own_marks import Mark, Marks
    from sot_tui.fleet.values import Agent, Fleet

WORDS = {
    State.BLOCKED: "Asking",
    State.ERROR: "Failed",
    State.LIMITED: "Limited",
    State.INTERRUPTED: "Interrupted",
    State.DONE: "Finished",
    State.WORKING: "Working",
    State.WAITING: "Waiting",
    State.IDLE: "Idle",
    State.SHELL: "Shell",
    State.ELSEWHERE: "Elsewhere",
    State.SILENT: "No status",
    State.YOU: "You",
    State.ENDED: "Ended",
    State.STALE: "Offline",
}
"""What the screen calls each state."""
_STOPPED = (Why.ERROR, Why.CRASHED, Why.LIMITED, Why.INTERRUPTED, Why.UNDELIVERED)
_URGENCY = {Why.BLOCKED: 0, **dict.fromkeys(_STOPPED, 1), Why.DONE: 2, Why.DEAF: 3, Why.MAIL: 4}
_REASONS = {
    Why.BLOCKED: "it is waiting for your answer",
    Why.DONE: "it has finished",
    Why.MAIL: "you have a new message",
    Why.DEAF: "it is offline and has unread messages",
}
_BUSY = (State.WORKING, State.WAITING)
_INNER_WORKTREE = re.compile(r"/([^/]+)/\.(?:claude/)?worktrees/([^/]+)$")


class Section(IntEnum):
    """A part of the list; its name is the word of the filter `is:`."""

    NEEDS = 0
    WORKING = 1
    QUIET = 2


Place = tuple[Section, int, float, str, str]
"""What the lines are sorted by."""


class Line(NamedTuple):
    """One line of the list."""

    one: Agent
    name: str
    state: State
    why: Why | None
    """What it needs the person for."""
    mark: Mark
    place: Place


class Glance(NamedTuple):
    """All lines by their keys, in the order of the list."""

    lines: Mapping[str, Line]
    needs: int
    """How many agents need the person; their own messages are counted apart."""


def identity(fleet: Fleet, one: Agent) -> str:
    """Return the key that stays a line's own while sessions join in its row and leave it."""
    row = rules.row_of(fleet, one) if fleet.rows else None
    return rules.row_key(row.id) if row else one.handle


def at(fleet: Fleet, marks: Marks, now: float) -> Glance:
    """Return the list at a moment."""
    named = [(one, short_name(fleet, one), marks.of(identity(fleet, one))) for one in rules.lines(fleet)]
    taken = Counter(mark.name or short for _, short, mark in named)
    taken.update([_with_parent(one, short) for one, short, mark in named if taken[short] > 1 and not mark.name])
    lines = []
    for one, short, mark in named:
        state, need = rules.state_of(fleet, one, now), rules.need(fleet, one, now)
        why = need.why if need else None
        if mark.unseen and why is None and state not in _BUSY and not rules.is_set_aside(fleet, one):
            state, why = State.DONE, Why.DONE
        name = mark.name or (short if taken[short] == 1 or state is State.YOU else _long_name(one, short, taken))
        project = short.casefold().replace("/", "\0")  # so that nothing comes between a repository and its worktrees
        if why is not None:
            place = (Section.NEEDS, _URGENCY[why], (need and need.since) or 0.0, project, one.handle)
        else:
            rank = 2 if state is State.YOU else -1 if state is State.LIMITED else int(not mark.pinned)
            place = (Section.WORKING if state in _BUSY else Section.QUIET, rank, 0.0, project, one.handle)
        lines.append(Line(one, name, state, why, mark, place))
    lines.sort(key=lambda line: line.place)
    return Glance({line.one.handle: line for line in lines}, in_need(lines))


def in_need(lines: Iterable[Line]) -> int:
    """Return how many agents among these lines need the person."""
    return sum(line.why is not None and line.why is not Why.MAIL for line in lines)


def reason(why: Why) -> str:
    """Return what the screen calls a need."""
    return _REASONS.get(why, why.value)


def short_name(fleet: Fleet, one: Agent) -> str:
    """Return a line's name, before the user's own names and clashes are considered."""
    if one.handle == fleet.operator:
        return WORDS[State.YOU]
    if not rules.is_here(fleet, one):
        return one.handle
    row = rules.row_of(fleet, one) if fleet.rows else None
    if row and row.beside:
        agent = rules.line_of(fleet, rules.row_key(row.beside))
        return f"{short_name(fleet, agent) if agent else os.path.basename(row.beside)}/shell"
    return _shortened(rules.called(one), fleet.host, row.label if row else one.label, one.root)


@lru_cache(8192)
def _shortened(name: str, host: str, label: str, root: str) -> str:
    """Return a name without this machine's, a worktree's as `repository/name`; one that somebody chose stays."""
    ending = f"-{host.partition('.')[0].lower()}"
    if name.lower().endswith(ending) and len(name) > len(ending):
        name = label or name[: -len(ending)]
    inner = _INNER_WORKTREE.search(root)
    return f"{inner[1]}/{name}" if inner and name.startswith(inner[2]) else name.replace("-wt-", "/", 1)


def _with_parent(one: Agent, short: str) -> str:
    """Return a name behind the folder that holds its project: a narrow list cuts off the end."""
    return os.path.join(os.path.basename(os.path.dirname(one.root)), short)


def _long_name(one: Agent, short: str, taken: Mapping[str, int]) -> str:
    if taken[name := _with_parent(one, short)] == 1:
        return name
    return f"{short} ({one.handle[-4:]})" if one.label else one.handle


def needs_words(count: int) -> str:
    """Return how many need the person."""
    return f"{count} need{'s' if count == 1 else ''} you" if count else "Nobody needs you"


def title(fleet: Fleet, seen: Glance) -> str:
    """Return the title of the window: what a person sees of it among others."""
    name = f"sot {fleet.host}".rstrip()
    if fleet.registry.reading is Reading.NOT_YET:
        return name
    if fleet.registry.reading is Reading.UNREADABLE:
        return f"{name}: the address book cannot be read"
    working = sum(line.place[0] is Section.WORKING for line in seen.lines.values())
    mail = fleet.mail_of(fleet.operator).for_person
    more = (f", {mail} message{'s' * (mail > 1)}" if mail else "") + (f", {working} working" if working else "")
    return f"{name}: {needs_words(seen.needs).lower()}{more}"
