"""Builds the overview: the sorted agent list, with each entry's label, state and section. No I/O.

Needs come first: questions, then crashes, then finished work, each oldest first. The rest is sorted by project, so that
entries do not move when their summary or age changes.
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
"""The display name of each state."""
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
    """A section of the agent list. The member names are the values of the `is:` filter."""

    NEEDS = 0
    WORKING = 1
    QUIET = 2


Place = tuple[Section, int, float, str, str]


class Line(NamedTuple):
    one: Agent
    label: Label
    state: State
    why: Why | None
    """Why the agent needs the user, if it does."""
    mark: Mark
    place: Place

    @property
    def name(self) -> str:
        """The name by which commands address this agent."""
        return self.label.name


class Glance(NamedTuple):
    """All list entries by key, in display order."""

    lines: Mapping[str, Line]
    needs: int
    """The number of agents that need the user. Messages to the user are counted separately."""


identity = labels.identity


def at(fleet: Fleet, marks: Marks, now: float) -> Glance:
    entries = []
    for agent in rules.lines(fleet):
        mark = marks.of(identity(fleet, agent))
        state, need = rules.state_of(fleet, agent, now), rules.need(fleet, agent, now)
        why = need.why if need else None
        if mark.unseen and why is None and state not in _BUSY and not rules.is_set_aside(fleet, agent):
            state, why = State.DONE, Why.DONE
        # NUL sorts first, which keeps a repository next to its worktrees.
        project = labels.project_of(fleet, agent).casefold().replace("/", "\0")
        if why is not None:
            sort_key = (Section.NEEDS, _URGENCY[why], (need and need.since) or 0.0, project, agent.handle)
        else:
            rank = 2 if state is State.YOU else -1 if state is State.LIMITED else int(not mark.pinned)
            sort_key = (Section.WORKING if state in _BUSY else Section.QUIET, rank, 0.0, project, agent.handle)
        entries.append(Line(agent, labels.label_of(fleet, agent, marks), state, why, mark, sort_key))
    entries.sort(key=lambda entry: entry.place)
    return Glance({entry.one.handle: entry for entry in entries}, in_need(entries))


def in_need(entries: Iterable[Line]) -> int:
    return sum(entry.why is not None and entry.why is not Why.MAIL for entry in entries)


def reason(why: Why) -> str:
    return _REASONS.get(why, why.value)


def needs_words(count: int) -> str:
    """Format a count as "2 need you", or "Nobody needs you"."""
    return f"{count} need{'s' if count == 1 else ''} you" if count else "Nobody needs you"


def title(fleet: Fleet, overview: Glance) -> str:
    """Return the terminal window's title: the host, and the numbers of needs, messages and working agents."""
    name = f"sot {fleet.host}".rstrip()
    if fleet.registry.reading is Reading.NOT_YET:
        return name
    if fleet.registry.reading is Reading.UNREADABLE:
        return f"{name}: the address book cannot be read"
    working = sum(entry.place[0] is Section.WORKING for entry in overview.lines.values())
    mail = fleet.mail_of(fleet.operator).for_person
    suffix = (f", {mail} message{'s' * (mail > 1)}" if mail else "") + (f", {working} working" if working else "")
    return f"{name}: {needs_words(overview.needs).lower()}{suffix}"
