"""The list at a glance: what each line is called on the screen, in which section it stands, and where. Pure.

Needs come first: asks, crashes, finished work, each oldest first. All others stand by project, so that a change of
words or time moves nothing.
"""

from __future__ import annotations

from enum import IntEnum

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet import labels, state as rules
from sot_tui.fleet.state import Why
from sot_tui.fleet.values import Reading, State

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.fleet.labels import Label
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
    label: Label
    state: State
    why: Why | None
    """What it needs the person for."""
    mark: Mark
    place: Place

    @property
    def name(self) -> str:
        """Return the name that commands accept for it."""
        return self.label.name


class Glance(NamedTuple):
    """All lines by their keys, in the order of the list."""

    lines: Mapping[str, Line]
    needs: int
    """How many agents need the person; their own messages are counted apart."""


identity = labels.identity


def at(fleet: Fleet, marks: Marks, now: float) -> Glance:
    """Return the list at a moment."""
    lines = []
    for one in rules.lines(fleet):
        mark = marks.of(identity(fleet, one))
        state, need = rules.state_of(fleet, one, now), rules.need(fleet, one, now)
        why = need.why if need else None
        if mark.unseen and why is None and state not in _BUSY and not rules.is_set_aside(fleet, one):
            state, why = State.DONE, Why.DONE
        # The separator sorts first, so that nothing comes between a repository and its worktrees.
        project = labels.project_of(fleet, one).casefold().replace("/", "\0")
        if why is not None:
            place = (Section.NEEDS, _URGENCY[why], (need and need.since) or 0.0, project, one.handle)
        else:
            rank = 2 if state is State.YOU else -1 if state is State.LIMITED else int(not mark.pinned)
            place = (Section.WORKING if state in _BUSY else Section.QUIET, rank, 0.0, project, one.handle)
        lines.append(Line(one, labels.label_of(fleet, one, marks), state, why, mark, place))
    lines.sort(key=lambda line: line.place)
    return Glance({line.one.handle: line for line in lines}, in_need(lines))


def in_need(lines: Iterable[Line]) -> int:
    """Return how many agents among these lines need the person."""
    return sum(line.why is not None and line.why is not Why.MAIL for line in lines)


def reason(why: Why) -> str:
    """Return what the screen calls a need."""
    return _REASONS.get(why, why.value)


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
