"""Compares successive fleets, and reports events about agents: started, ended, asks, limited, needs. No I/O.

Evidence of one change can arrive from several sources, at different times, and again after a restart. The change is
still reported only once, when its details have arrived. What happened before tracking began is not reported, so work
that must survive a restart also looks at each agent's status when it starts.

A status is "settled" once its details, such as a failure's reason, have arrived or the wait for them is over. A "stir"
is any sign of activity, reported at once and without that wait.
"""

from collections.abc import Collection, Iterator, Mapping
from enum import Enum, auto

from sot_tui.agents import catalog
from sot_tui.agents.report import SCREEN, TITLE
from sot_tui.base.clock import CLOCK_SLACK_SECS
from sot_tui.base.records import Record
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.evidence import NO_REASON, REGISTRY, SETTLE_SECS, DerivedAgentState
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import (
    AttentionItem,
    AttentionReason,
    collect_attention_items,
    get_reason_agent_needs_user,
)
from sot_tui.fleet.status.limit_notices import find_unreported_usage_limits
from sot_tui.fleet.turns.last_turn import TURN_END_SECS
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.states import State
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

SESSION_FILES_SERVICE = "agents' files"
"""The service name under which a failure to read sessions is reported. Sessions are then missing, but have not ended.
"""
_UNSETTLED = (NO_REASON, catalog.DEFAULT.vague)
"""Placeholder summaries that a usage limit may have before the details arrive."""
_REPEATS = (State.BLOCKED, State.ERROR, State.DONE)
"""States that can occur twice in a row, such as two questions or two finished turns."""
_OUTCOMES = (State.DONE, State.ERROR, State.INTERRUPTED)
"""States that prove a turn, even one that was too short to be seen."""
_UNKNOWN = (State.SILENT, State.ELSEWHERE)


class Turn(Enum):
    """What happened to an agent."""

    STARTED = auto()
    """The agent began a turn. Going on after a dialog is the same turn."""
    ENDED = auto()
    """The turn is over, and the state says how. Sent again if a turn that ended as idle gets its outcome late."""
    ASKS = auto()
    """The agent opened a dialog, or ended its turn with a question. In the second case no `ENDED` follows."""
    LIMITED = auto()
    """A usage limit ended its turn. No `ENDED` follows."""
    CHANGED = auto()
    """The agent has any new state. For a usage limit, this is sent for only one agent of the plan."""
    NEEDS = auto()
    """The list shows a new need, of any host's agent. A stuck lock is a need of the user's own line."""
    STIRRED = auto()
    """An early hint for caches: the agent may have done something. Sent at once, and several times in a turn."""


class TurnEvent(Record):
    """Something that happened to an agent, with its state now and its last settled state before that."""

    kind: Turn
    agent: AgentView
    state: State
    previous: State | None
    fleet: Fleet
    """The fleet that `agent` is from."""
    has_left: bool = False
    """The agent's session has ended, so `agent` and `fleet` are from just before that."""
    need: AttentionItem | None = None


class _AgentHistory:
    """What the tracker remembers of one agent."""

    def __init__(self) -> None:
        self.settled: DerivedAgentState | None = None
        self.signatures: dict[State, tuple[float | None, str]] = {}
        """The time and summary with which each state was last seen."""
        self.activity: object = None
        self.in_turn = False
        self.idle_since: float | None = None
        self.is_limit_reported = False
        self.examined: DerivedAgentState | None = None
        """The status at the last look, unless something about it is still to be reported."""

    def copy(self) -> _AgentHistory:
        other = _AgentHistory()
        vars(other).update(vars(self), signatures=dict(self.signatures))
        return other


class TurnTracker:
    """Turns a series of fleet snapshots into events, by comparing each with those before it.

    It keeps an `_AgentHistory` under each alias of each local agent, and the needs and usage limits that it has
    reported. Call `update` with every new fleet, and again at `due_at`.
    """

    def __init__(self, fleet: Fleet, now: float, rows: Collection[str], kinds: Collection[Turn] = tuple(Turn)) -> None:
        self.kinds = set(kinds)
        """The kinds of event that somebody wants. Work for the others may be skipped."""
        self.ignore_the_past(now, rows)
        self._fleet = fleet
        self._now = now
        self._histories: dict[str, _AgentHistory] = {}
        self._limits: set[str] = set()
        self._left: set[str] = set()
        """Agents whose session's end was already reported. The registry may reflect it later."""
        self._needs: set[tuple[str, AttentionReason]] | None = None
        """None until the agents have been read in full."""
        self._roster = get_roster(fleet)
        self._rests_until = now
        """Until then, comparing this roster again would find nothing."""
        self.due_at = now
        """When to call `update` again, even if the fleet has not changed."""
        self.update(fleet, now)

    def ignore_the_past(self, now: float, rows: Collection[str]) -> None:
        """Report nothing from before `now`. A dialog on the first screen of one of `rows` is assumed to be that old."""
        self._started_at = now
        self._unread_rows = set(rows)
        self._rests_until = now

    def update(self, fleet: Fleet, now: float) -> list[TurnEvent]:
        """Return the events since the last call."""
        before = self._fleet
        self._started_at = min(self._started_at, now)  # after the clock is set back, news must not count as the past
        is_at_rest = self._now <= now < self._rests_until and get_roster(fleet) is self._roster
        self._fleet = fleet
        self._now = now
        self.due_at = now + SETTLE_SECS
        events = self._compare_turns(before) if self.kinds - {Turn.NEEDS} and not is_at_rest else []
        return [*events, *self._compare_needs()]

    def is_current(self, fleet: Fleet, now: float) -> bool:
        return fleet is self._fleet and now < self.due_at

    def is_in_turn(self, agent: AgentView) -> bool:
        """Return whether the agent has begun a turn whose end has not been reported yet."""
        return agent.id in self._histories and self._histories[agent.id].in_turn

    def _compare_needs(self) -> Iterator[TurnEvent]:
        """Yield an event for each need that the last fully read fleet did not have. The first read yields none."""
        fleet = self._fleet
        if Turn.NEEDS not in self.kinds:
            self._needs = None
            return
        if fleet.registry.missing and self._needs is None:
            self._needs = set()  # without a registry there are no needs, so the first one is new
        if (
            fleet.registry.status is not RegistryReadStatus.PRESENT
            or not fleet.mail.keys() >= fleet.registry_entries.keys()
        ):
            return  # a need that comes back after a failed read is not new
        known = self._needs
        self._needs = set()
        for need in collect_attention_items(fleet, self._now):
            # A limit is one need, whichever of its agents stands for it.
            aliases = _list_aliases(need.agent) if need.agent and need.why is not AttentionReason.LIMITED else [""]
            keys = {(alias, need.why) for alias in aliases}
            self._needs |= keys
            if known is not None and known.isdisjoint(keys):
                agent = need.agent or get_roster(fleet).at_address(fleet.operator)
                yield TurnEvent(Turn.NEEDS, agent, agent.status(self._now).reported, None, fleet, need=need)

    def _compare_turns(self, before: Fleet) -> list[TurnEvent]:
        """Return the events of all local agents, and work out until when nothing can change without a new fleet."""
        fleet = self._fleet
        now = self._now
        earlier = self._histories
        self._histories = {}
        events: list[TurnEvent] = []
        self._roster = get_roster(fleet)
        deadlines = [float("inf")]
        for agent in self._roster:
            if not agent.is_local or agent.is_user:
                continue
            aliases = _list_aliases(agent)
            status = agent.status(now)
            history = next(filter(None, map(earlier.get, aliases)), None)
            if history is None and agent.row:  # a second address has joined in the terminal
                history = earlier.get(make_terminal_agent_id(agent.row.id))
            # A view caches its status, so the same object means that nothing has changed.
            if history is None or history.examined is not status:
                history = history.copy() if history else _AgentHistory()  # two agents can inherit one history
                events += self._examine(agent, status, history, before)
            for alias in aliases:
                self._histories[alias] = history
            # An unsettled or limited agent can cause an event without any news, so it is compared again each time.
            is_settled = history.examined and status.reported is not State.LIMITED
            deadlines.append(agent.status_expires_at(now) if is_settled else now)
        self._rests_until = min(deadlines)
        events += self._find_ended_sessions(before, earlier)
        self._left = {key for key in self._left if key in fleet.registry_entries and key not in fleet.sessions}
        self._unread_rows -= {row.id for row in fleet.rows.values() if row.screen_report.source}
        for limit in list(find_unreported_usage_limits(fleet, now, self._limits)):
            self._limits.add(limit.key)
            if (limit.first_agent.status(now).since or 0.0) >= self._started_at:
                events.append(TurnEvent(Turn.CHANGED, limit.first_agent, State.LIMITED, None, fleet))
        return events

    def _examine(
        self, agent: AgentView, status: DerivedAgentState, history: _AgentHistory, before: Fleet
    ) -> Iterator[TurnEvent]:
        """Yield one agent's events for its current status, and update its history.

        A status is no news if it is a dialog that was on the screen before tracking began, if it repeats one seen
        earlier, or if it is the end of a session that `_find_ended_sessions` has already reported.
        """
        row = agent.row
        session = agent.session
        previous = history.settled
        event = TurnEvent(Turn.STIRRED, agent, status.reported, previous.reported if previous else None, self._fleet)
        history.examined = status
        activity = (agent.work_folder, status.state, agent.entry.status_at, session.finished if session else None)
        if activity != history.activity:
            history.activity = activity
            yield event
        if row and row.beside:  # a side shell has no turns
            return
        # Wait for the details. A placeholder for the previous state keeps the status new until they arrive.
        if _is_status_text_pending(status, session) and self._wait_until((status.since or 0.0) + SETTLE_SECS, history):
            history.settled = previous or status.replace(state=State.SILENT, masked=None)
            return
        signature = (status.since, status.summary)
        is_old = status.source == SCREEN and row is not None and row.id in self._unread_rows
        # Registry timestamps have one-second resolution, so an equal time may still be a new change.
        is_repeat = history.signatures.get(status.reported) == signature and status.source != REGISTRY
        has_left = not (row or session) and (agent.id in self._left or agent.id in before.sessions)
        is_reported = status.reported is State.ENDED and has_left
        is_news = not (is_old or is_repeat or is_reported) and self._is_new_state(previous, status)
        history.settled = status
        history.signatures[status.reported] = signature
        if is_news:
            yield event.replace(kind=Turn.CHANGED)
        if is_reported:
            history.in_turn = False
            return
        kind = self._follow_turn(status, history, is_news=is_news)
        if kind:
            yield event.replace(kind=kind)

    def _follow_turn(self, status: DerivedAgentState, history: _AgentHistory, *, is_news: bool) -> Turn | None:
        """Record whether the agent is in a turn, and return the step of the turn that it has just taken."""
        state = status.reported
        was_in_turn = history.in_turn
        idle_since = history.idle_since or self._now
        history.idle_since = None
        if state in _UNKNOWN:
            return None
        # A dialog begins no turn: agents also ask at their start, for example about trust.
        history.in_turn = status.is_mid_turn and (was_in_turn or state is State.WORKING)
        if state is State.LIMITED:
            return self._follow_limit(status, history)
        if is_news:
            history.is_limit_reported = False
        if state is State.WORKING:
            return Turn.STARTED if is_news and not was_in_turn else None
        if state is State.BLOCKED:
            return Turn.ASKS if is_news else None
        if is_news and state in _OUTCOMES:
            return Turn.ENDED
        # The agent is idle, but its hooks may still record how the turn ended.
        if was_in_turn and self._wait_until(idle_since + TURN_END_SECS, history):
            history.in_turn = True
            history.idle_since = idle_since
            return None
        return Turn.ENDED if was_in_turn else None

    def _follow_limit(self, status: DerivedAgentState, history: _AgentHistory) -> Turn | None:
        """Return `Turn.LIMITED` once for each stop at a usage limit, and otherwise None."""
        if history.is_limit_reported or not self._is_recent(status):
            return None
        # The reset time can arrive a moment after the limit itself.
        if not status.until and self._wait_until((status.since or 0.0) + SETTLE_SECS, history):
            return None
        history.is_limit_reported = True
        return Turn.LIMITED

    def _wait_until(self, deadline: float, history: _AgentHistory) -> bool:
        """Return whether the deadline is still ahead. If so, the agent is examined again by then."""
        if not 0 < deadline - self._now <= SETTLE_SECS + CLOCK_SLACK_SECS:  # any more, and the clock was set back
            return False
        self.due_at = min(self.due_at, deadline)
        history.examined = None
        return True

    def _find_ended_sessions(self, before: Fleet, earlier: Mapping[str, _AgentHistory]) -> Iterator[TurnEvent]:
        """Yield the events of each session that ran outside sot-tui's terminals and has ended.

        A session does not count as ended if its process has only switched to another session.
        """
        fleet = self._fleet
        if fleet.sessions is before.sessions or any(
            error.service == SESSION_FILES_SERVICE for error in fleet.service_failures
        ):
            return
        running = {key for session in fleet.sessions.values() for key in (session.id, session.pid) if key}
        for key, session in before.sessions.items():
            if session.id in running or session.pid in running:
                continue
            agent = get_roster(before).find(key)
            if agent is None or agent.row:
                continue
            history = earlier.get(agent.id)
            if history and history.settled:
                self._left.add(agent.id)
                kinds = (Turn.CHANGED, Turn.ENDED) if history.in_turn else (Turn.CHANGED,)
                for kind in kinds:
                    yield TurnEvent(kind, agent, State.ENDED, history.settled.reported, before, has_left=True)

    def _is_recent(self, status: DerivedAgentState) -> bool:
        # Registry timestamps have whole seconds.
        started_at = int(self._started_at) if status.source == REGISTRY else self._started_at
        return (status.since or 0.0) >= started_at

    def _is_new_state(self, previous: DerivedAgentState | None, status: DerivedAgentState) -> bool:
        """Return whether a status is a change to report. Usage limits are not: they are reported once for a plan."""
        if status.reported is State.LIMITED or not self._is_recent(status):
            return False
        if previous is None or previous.reported is not status.reported:
            return True
        # The same state is news again only if the same source gives it both a new time and a new text.
        return (
            (previous.source, previous.fact) == (status.source, status.fact)
            and status.source not in {SCREEN, TITLE}
            and status.reported in _REPEATS
            and status.since != previous.since
            and status.summary != previous.summary
        )


def list_settled_needs(fleet: Fleet, now: float) -> Iterator[tuple[str, AgentView, AttentionItem]]:
    """Yield the key of each terminal or session that needs the user, its agent and the need, however old that is.

    Like its event, a failure waits for its reason.
    """
    for key in dict.fromkeys((*map(make_terminal_agent_id, fleet.rows), *fleet.sessions)):
        agent = get_roster(fleet).find(key)
        need = get_reason_agent_needs_user(fleet, agent, now) if agent else None
        if agent and need and need.since:
            is_pending = need.why is AttentionReason.ERROR and _is_status_text_pending(agent.status(now), agent.session)
            if not is_pending or now >= need.since + SETTLE_SECS:
                yield key, agent, need


def _list_aliases(agent: AgentView) -> list[str]:
    """Return what identifies an agent in the next fleet. Outside our terminals, its id changes when it joins."""
    if agent.row and agent.row.beside:
        return [f"shell:{agent.id}"]  # it has no turns, so it must not pass its history to an agent
    aliases = [agent.id, agent.address] if agent.row and agent.address else [agent.id]
    if agent.session:
        aliases.append(f"{agent.session.id}:{agent.session.pid}")
    return aliases


def _is_status_text_pending(status: DerivedAgentState, session: Session | None) -> bool:
    """Return whether an agent's new state is known, but the text that describes it has not arrived yet."""
    if status.summary in _UNSETTLED:
        return True
    if session is None or not session.transcript:
        return False
    if status.reported is State.DONE:
        return not session.finished
    vague = dict(catalog.get_agent_definition(session.agent).vague_dialogs)
    return status.reported is State.BLOCKED and status.summary in vague
