"""Detects state changes and usage limits on this machine that have not been reported yet. No I/O.

Evidence of one change can arrive from several sources, at different times, and again after a restart. It is reported
only once.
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
"""The service name under which a failure to read sessions is reported. Sessions are then missing, but have not ended.
"""
SETTLE_SECS = 6.0
"""How long a failed agent is given to record the reason and the limit's reset time."""
_LIMIT_SECS = 3600.0
"""How long a limit counts as new, and the assumed duration of a limit whose reset time is unknown."""
_UNSETTLED = (NO_REASON, catalog.DEFAULT.vague)
"""Placeholder summaries that a usage limit may have before the details arrive."""
_REPEATS = (State.BLOCKED, State.ERROR, State.DONE)
"""States that can occur twice in a row, such as two questions or two finished turns."""


class NewLimit(NamedTuple):
    """A usage limit to report. The caller stores `key` to avoid reporting it again."""

    key: str
    first: Agent
    title: str
    words: str


def limits(fleet: Fleet, now: float, reported_keys: Collection[str]) -> Iterator[NewLimit]:
    """Yield the usage limits not reported yet.

    An agent that stops before a reported limit resets is part of that limit.
    """
    for plan, stopped in rules.limited(fleet, now).items():
        agent, verdict = stopped[0]
        since, prefix = verdict.since or 0.0, f"limit:{plan.agent}:{plan.account!a}"
        ends = (
            end for name, _, end in (key.rpartition(":") for key in reported_keys) if name == prefix and end.isdecimal()
        )
        is_due = not plan.host and SETTLE_SECS <= now - since < _LIMIT_SECS
        if is_due and all(float(end) < since for end in ends):
            end = max(verdict.until or since + _LIMIT_SECS, since + 60)
            names = labels.name_of(fleet, agent) + (f" and {len(stopped) - 1} more" if stopped[1:] else "")
            message = f"{names}: {usage.limit_summary(verdict.until, verdict.summary, now)}"
            yield NewLimit(
                f"{prefix}:{end:.0f}", agent, f"{visible(plan.name, 64)} limit reached", visible(message, 300)
            )


class Change(NamedTuple):
    """An agent's transition to a new state."""

    one: Agent
    state: State
    was: State | None
    fleet: Fleet | None = None
    """For a session that has ended and left the list, the last fleet that contained it."""


def _lacks_words(verdict: Verdict, session: Session | None) -> bool:
    """Return whether an agent has reported a state but has not yet written the accompanying text."""
    if verdict.summary in _UNSETTLED:
        return True
    if session is None or not session.transcript:
        return False
    if verdict.state is State.DONE:
        return not session.finished
    return verdict.state is State.BLOCKED and verdict.summary in claude_files.DIALOGS


class Changes:
    """Detects state changes of local agents by comparing successive fleets. Earlier changes are ignored."""

    def __init__(self, fleet: Fleet, now: float, rows: Collection[str]) -> None:
        self._began, self._unread = now, set(rows)
        """Rows whose screens have not been read yet. A dialog found there may predate tracking."""
        self._last: dict[str, Verdict] = {}
        self._dates: dict[str, dict[State, tuple[float | None, str]]] = {}
        self._limits: set[str] = set()
        self._fleet = fleet
        self._gone: set[str] = set()
        """Handles whose session end was already reported. The registry may reflect it later."""
        self.new(fleet, now)

    def new(self, fleet: Fleet, now: float) -> list[Change]:
        """Return the changes since the last call."""
        changes, last, dates = [], self._last, self._dates
        self._last, self._dates = {}, {}
        for agent in rules.lines(fleet):
            row, session = rules.row_of(fleet, agent), rules.session_of(fleet, agent)
            if not rules.is_here(fleet, agent) or agent.handle == fleet.operator or (row and row.beside):
                continue
            # An agent's key changes when it joins, but its row and session do not.
            keys = list(filter(None, (row and row.id, agent.handle, session and f"{session.id}:{session.pid}")))
            known_key = next((key for key in keys if key in last), "")
            previous, seen_states, verdict = (
                last.get(known_key),
                dates.get(known_key, {}),
                rules.verdict(fleet, agent, now),
            )
            if _lacks_words(verdict, session) and now - (verdict.since or 0.0) < SETTLE_SECS:
                verdict = previous or verdict._replace(state=State.SILENT)
            is_old = verdict.source == SCREEN and row is not None and row.id in self._unread
            signature = (verdict.since, verdict.summary)
            # Registry timestamps have one-second resolution, so an equal time may still be a new change.
            is_repeat = seen_states.get(verdict.state) == signature and verdict.source != REGISTRY
            has_left = not row and not session and (agent.handle in self._gone or agent.handle in self._fleet.sessions)
            is_reported = verdict.state is State.ENDED and has_left
            if not is_old and not is_repeat and not is_reported and self._is_change(previous, verdict):
                changes.append(Change(agent, verdict.state, previous.state if previous else None))
            self._last |= dict.fromkeys(keys, verdict)
            self._dates |= dict.fromkeys(keys, seen_states | {verdict.state: signature})
        changes += self._ended(fleet, last)
        self._fleet, self._gone = fleet, (self._gone & fleet.agents.keys()) - fleet.sessions.keys()
        self._unread -= {row.id for row in fleet.rows.values() if row.screen.source}
        for limit in list(limits(fleet, now, self._limits)):
            self._limits.add(limit.key)
            if (rules.verdict(fleet, limit.first, now).since or 0.0) >= self._began:
                changes.append(Change(limit.first, State.LIMITED, None))
        return changes

    def _ended(self, fleet: Fleet, last: Mapping[str, Verdict]) -> Iterator[Change]:
        """Yield a change for each session outside our terminals that has ended.

        A session does not count if its process has only switched to another session.
        """
        if fleet.sessions is self._fleet.sessions or any(error.duty == FILES_DUTY for error in fleet.faults):
            return
        running = {key for session in fleet.sessions.values() for key in (session.id, session.pid) if key}
        for key, session in self._fleet.sessions.items():
            agent = None if session.id in running or session.pid in running else rules.line_of(self._fleet, key)
            if agent and agent.handle in last and not rules.row_of(self._fleet, agent):
                self._gone.add(agent.handle)
                yield Change(agent, State.ENDED, last[agent.handle].state, self._fleet)

    def _is_change(self, previous: Verdict | None, verdict: Verdict) -> bool:
        began = int(self._began) if verdict.source == REGISTRY else self._began
        if verdict.state is State.LIMITED or (verdict.since or 0.0) < began:
            return False
        if previous is None or previous.state is not verdict.state:
            return True
        same_source = (previous.source, previous.fact) == (verdict.source, verdict.fact) and verdict.source not in {
            SCREEN,
            TITLE,
        }
        return (
            same_source
            and verdict.state in _REPEATS
            and verdict.since != previous.since
            and verdict.summary != previous.summary
        )
