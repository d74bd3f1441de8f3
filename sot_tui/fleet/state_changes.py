"""Finds the state changes and usage limits of local agents that have not been reported yet. No I/O.

Evidence of one change can arrive from several sources, at different times, and again after a restart. The change is
still reported only once.
"""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.report import SCREEN, TITLE
from sot_tui.agents.sessions import claude_files
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line
from sot_tui.fleet import labels, usage
from sot_tui.fleet.evidence import NO_REASON, REGISTRY
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import group_usage_limited_agents_by_plan
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.evidence import DerivedAgentState
    from sot_tui.fleet.values import Fleet

SESSION_FILES_SERVICE = "agents' files"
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


class UsageLimitNotice(NamedTuple):
    """A notice that agents have hit a usage limit. The caller stores `key` so that it is reported only once."""

    key: str
    first_agent: AgentView
    title: str
    message: str


def find_unreported_usage_limits(
    fleet: Fleet, now: float, reported_keys: Collection[str]
) -> Iterator[UsageLimitNotice]:
    """Yield a notice for each subscription plan that has hit its usage limit and has not been reported yet.

    A plan is reported once until its limit resets, even if more of its agents stop in the meantime.
    """
    for plan, stopped in group_usage_limited_agents_by_plan(fleet, now).items():
        agent, verdict = stopped[0], stopped[0].status(now)
        since, prefix = verdict.since or 0.0, f"limit:{plan.agent}:{plan.account!a}"
        ends = (
            end for name, _, end in (key.rpartition(":") for key in reported_keys) if name == prefix and end.isdecimal()
        )
        is_due = not plan.host and SETTLE_SECS <= now - since < _LIMIT_SECS
        if is_due and all(float(end) < since for end in ends):
            end = max(verdict.until or since + _LIMIT_SECS, since + 60)
            names = labels.display_name(fleet, agent) + (f" and {len(stopped) - 1} more" if stopped[1:] else "")
            message = f"{names}: {usage.format_usage_limit_summary(verdict.until, verdict.summary, now)}"
            yield UsageLimitNotice(
                f"{prefix}:{end:.0f}",
                agent,
                f"{sanitize_line(plan.display_name, 64)} limit reached",
                sanitize_line(message, 300),
            )


class AgentStateChange(NamedTuple):
    """An agent's transition to a new state."""

    agent: AgentView
    state: State
    previous: State | None
    fleet: Fleet | None = None
    """For a session that has ended and left the list, the last fleet that contained it."""


def _is_status_text_pending(verdict: DerivedAgentState, session: Session | None) -> bool:
    """Return whether an agent's new state is known, but the text that describes it has not arrived yet."""
    if verdict.summary in _UNSETTLED:
        return True
    if session is None or not session.transcript:
        return False
    if verdict.reported is State.DONE:
        return not session.finished
    return verdict.reported is State.BLOCKED and verdict.summary in claude_files.DIALOGS


class StateChangeTracker:
    """Detects state changes of local agents by comparing successive snapshots.

    Changes from before the tracker was created are ignored.
    """

    def __init__(self, fleet: Fleet, now: float, rows: Collection[str]) -> None:
        self._started_at, self._unread_rows = now, set(rows)
        """Rows whose screens have not been read yet. A dialog found there may predate tracking."""
        self._last: dict[str, DerivedAgentState] = {}
        self._signatures: dict[str, dict[State, tuple[float | None, str]]] = {}
        self._limits: set[str] = set()
        self._fleet = fleet
        self._ended_handles: set[str] = set()
        """Handles whose session end was already reported. The registry may reflect it later."""
        self.detect_changes(fleet, now)

    def detect_changes(self, fleet: Fleet, now: float) -> list[AgentStateChange]:
        """Return the changes since the last call."""
        changes, last, dates = [], self._last, self._signatures
        self._last, self._signatures = {}, {}
        for agent in get_roster(fleet):
            row, session = agent.row, agent.session
            if not agent.is_local or agent.is_user or (row and row.beside):
                continue
            # An agent's key changes when it joins, but its row and session do not.
            keys = list(filter(None, (row and row.id, agent.wire_key, session and f"{session.id}:{session.pid}")))
            known_key = next((key for key in keys if key in last), "")
            previous, seen_states, verdict = (
                last.get(known_key),
                dates.get(known_key, {}),
                agent.status(now),
            )
            if _is_status_text_pending(verdict, session) and now - (verdict.since or 0.0) < SETTLE_SECS:
                verdict = previous or verdict._replace(state=State.SILENT, masked=None)
            is_old = verdict.source == SCREEN and row is not None and row.id in self._unread_rows
            signature = (verdict.since, verdict.summary)
            # Registry timestamps have one-second resolution, so an equal time may still be a new change.
            is_repeat = seen_states.get(verdict.reported) == signature and verdict.source != REGISTRY
            has_left = (
                not row
                and not session
                and (agent.wire_key in self._ended_handles or agent.wire_key in self._fleet.sessions)
            )
            is_reported = verdict.reported is State.ENDED and has_left
            if not is_old and not is_repeat and not is_reported and self._is_new_state_change(previous, verdict):
                changes.append(AgentStateChange(agent, verdict.reported, previous.reported if previous else None))
            self._last |= dict.fromkeys(keys, verdict)
            self._signatures |= dict.fromkeys(keys, seen_states | {verdict.reported: signature})
        changes += self._detect_ended_sessions(fleet, last)
        self._fleet, self._ended_handles = fleet, (self._ended_handles & fleet.agents.keys()) - fleet.sessions.keys()
        self._unread_rows -= {row.id for row in fleet.rows.values() if row.screen.source}
        for limit in list(find_unreported_usage_limits(fleet, now, self._limits)):
            self._limits.add(limit.key)
            if (limit.first_agent.status(now).since or 0.0) >= self._started_at:
                changes.append(AgentStateChange(limit.first_agent, State.LIMITED, None))
        return changes

    def _detect_ended_sessions(self, fleet: Fleet, last: Mapping[str, DerivedAgentState]) -> Iterator[AgentStateChange]:
        """Yield a change for each session that ran outside sot-tui's terminals and has ended.

        A session does not count as ended if its process has only switched to another session.
        """
        if fleet.sessions is self._fleet.sessions or any(error.duty == SESSION_FILES_SERVICE for error in fleet.faults):
            return
        running = {key for session in fleet.sessions.values() for key in (session.id, session.pid) if key}
        for key, session in self._fleet.sessions.items():
            agent = None if session.id in running or session.pid in running else get_roster(self._fleet).find(key)
            if agent and agent.wire_key in last and not agent.row:
                self._ended_handles.add(agent.wire_key)
                yield AgentStateChange(agent, State.ENDED, last[agent.wire_key].reported, self._fleet)

    def _is_new_state_change(self, previous: DerivedAgentState | None, verdict: DerivedAgentState) -> bool:
        began = int(self._started_at) if verdict.source == REGISTRY else self._started_at
        if verdict.reported is State.LIMITED or (verdict.since or 0.0) < began:
            return False
        if previous is None or previous.reported is not verdict.reported:
            return True
        same_source = (previous.source, previous.fact) == (verdict.source, verdict.fact) and verdict.source not in {
            SCREEN,
            TITLE,
        }
        return (
            same_source
            and verdict.reported in _REPEATS
            and verdict.since != previous.since
            and verdict.summary != previous.summary
        )
