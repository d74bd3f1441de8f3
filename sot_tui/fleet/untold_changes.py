"""What has changed on this machine and was not told yet: a plan's limit, a line's state. It touches nothing.

Evidence comes by several ways and at several moments, and again after a restart. None of that makes one change two.
"""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.report import SCREEN, TITLE
from sot_tui.agents.sessions import claude_files
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible
from sot_tui.fleet import labels, state as rules, usage
from sot_tui.fleet.evidence import NO_REASON, REGISTRY
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.evidence import Verdict
    from sot_tui.fleet.values import Agent, Fleet

FILES_DUTY = "agents' files"
"""The name of the fault that says that sessions could not be read; they are missing then, but have not ended."""
SETTLE_SECS = 6.0
"""Seconds in which an agent that has failed writes down why, and until when."""
_LIMIT_SECS = 3600.0
"""For how long a limit is news, and for how long one without a known reset counts as the same."""
_UNSETTLED = (NO_REASON, catalog.DEFAULT.vague)
"""What a limit may look like in its first moment."""
_REPEATS = (State.BLOCKED, State.ERROR, State.DONE)
"""States that can follow themselves: the next question, the next turn's end."""


class NewLimit(NamedTuple):
    """A limit that is to be told; `key` is to be remembered."""

    key: str
    first: Agent
    title: str
    words: str


def limits(fleet: Fleet, now: float, told: Collection[str]) -> Iterator[NewLimit]:
    """Yield the limits that are new. Whoever stops before the reset of one that was told is part of it."""
    for plan, stopped in rules.limited(fleet, now).items():
        one, found = stopped[0]
        since, prefix = found.since or 0.0, f"limit:{plan.agent}:{plan.account!a}"
        ends = (end for name, _, end in (key.rpartition(":") for key in told) if name == prefix and end.isdecimal())
        is_due = not plan.host and SETTLE_SECS <= now - since < _LIMIT_SECS
        if is_due and all(float(end) < since for end in ends):
            end = max(found.until or since + _LIMIT_SECS, since + 60)
            who = labels.name_of(fleet, one) + (f" and {len(stopped) - 1} more" if stopped[1:] else "")
            words = f"{who}: {usage.limit_summary(found.until, found.summary, now)}"
            yield NewLimit(f"{prefix}:{end:.0f}", one, f"{visible(plan.name, 64)} limit reached", visible(words, 300))


class Change(NamedTuple):
    """A line has come into a state."""

    one: Agent
    state: State
    was: State | None
    fleet: Fleet | None = None
    """For a session that has ended and left the list: the last fleet that had it."""


def _lacks_words(found: Verdict, session: Session | None) -> bool:
    """Tell whether an agent has reported a state whose words it has yet to write down."""
    if found.summary in _UNSETTLED:
        return True
    if session is None or not session.transcript:
        return False
    if found.state is State.DONE:
        return not session.finished
    return found.state is State.BLOCKED and found.summary in claude_files.DIALOGS


class Changes:
    """Follows the lines of this machine from a moment on; what was so before is no change."""

    def __init__(self, fleet: Fleet, now: float, rows: Collection[str]) -> None:
        self._began, self._unread = now, set(rows)
        """The rows whose screens were not read yet: a dialog on one may be old."""
        self._last: dict[str, Verdict] = {}
        self._dates: dict[str, dict[State, tuple[float | None, str]]] = {}
        self._limits: set[str] = set()
        self._fleet = fleet
        self._gone: set[str] = set()
        """The handles whose sessions' end was told; their entries may say so later."""
        self.new(fleet, now)

    def new(self, fleet: Fleet, now: float) -> list[Change]:
        """Return the changes since the last call."""
        changes, last, dates = [], self._last, self._dates
        self._last, self._dates = {}, {}
        for one in rules.lines(fleet):
            row, session = rules.row_of(fleet, one), rules.session_of(fleet, one)
            if not rules.is_here(fleet, one) or one.handle == fleet.operator or (row and row.beside):
                continue
            # A line that joins gets another key, but keeps its row or its session.
            keys = list(filter(None, (row and row.id, one.handle, session and f"{session.id}:{session.pid}")))
            known = next((key for key in keys if key in last), "")
            was, seen, found = last.get(known), dates.get(known, {}), rules.verdict(fleet, one, now)
            if _lacks_words(found, session) and now - (found.since or 0.0) < SETTLE_SECS:
                found = was or found._replace(state=State.SILENT)
            is_old = found.source == SCREEN and row is not None and row.id in self._unread
            date = (found.since, found.summary)
            # The registry's stamps have whole seconds, so there an equal date may be another change.
            is_back = seen.get(found.state) == date and found.source != REGISTRY
            has_left = not row and not session and (one.handle in self._gone or one.handle in self._fleet.sessions)
            is_told = found.state is State.ENDED and has_left
            if not is_old and not is_back and not is_told and self._is_change(was, found):
                changes.append(Change(one, found.state, was.state if was else None))
            self._last |= dict.fromkeys(keys, found)
            self._dates |= dict.fromkeys(keys, seen | {found.state: date})
        changes += self._ended(fleet, last)
        self._fleet, self._gone = fleet, (self._gone & fleet.agents.keys()) - fleet.sessions.keys()
        self._unread -= {row.id for row in fleet.rows.values() if row.screen.source}
        for limit in list(limits(fleet, now, self._limits)):
            self._limits.add(limit.key)
            if (rules.verdict(fleet, limit.first, now).since or 0.0) >= self._began:
                changes.append(Change(limit.first, State.LIMITED, None))
        return changes

    def _ended(self, fleet: Fleet, last: Mapping[str, Verdict]) -> Iterator[Change]:
        """Yield a change for each session outside our terminals that is gone, unless its process has only moved on."""
        if fleet.sessions is self._fleet.sessions or any(fault.duty == FILES_DUTY for fault in fleet.faults):
            return
        running = {key for session in fleet.sessions.values() for key in (session.id, session.pid) if key}
        for key, session in self._fleet.sessions.items():
            one = None if session.id in running or session.pid in running else rules.line_of(self._fleet, key)
            if one and one.handle in last and not rules.row_of(self._fleet, one):
                self._gone.add(one.handle)
                yield Change(one, State.ENDED, last[one.handle].state, self._fleet)

    def _is_change(self, was: Verdict | None, found: Verdict) -> bool:
        began = int(self._began) if found.source == REGISTRY else self._began
        if found.state is State.LIMITED or (found.since or 0.0) < began:
            return False
        if was is None or was.state is not found.state:
            return True
        same_way = (was.source, was.fact) == (found.source, found.fact) and found.source not in {SCREEN, TITLE}
        return same_way and found.state in _REPEATS and found.since != was.since and found.summary != was.summary
