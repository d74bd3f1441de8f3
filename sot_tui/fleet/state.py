"""Derives the agent list from a fleet: its entries, their status, their needs, their order and the counts.

The list, header, window title, notifications and all `--json` output use this module; `evidence.derive_verdict` decides
the state itself. Liveness depends only on `last_seen`: a handle that is not live is `stale`, unless its session or row
provides evidence. No state defaults to idle. No I/O: the current time is an argument.
"""

from __future__ import annotations

import os
from enum import Enum
from functools import lru_cache
from types import MappingProxyType

from sot_tui.agents import catalog
from sot_tui.agents.report import ASKED, BLOCKED, ERROR, FILE, NOTHING, REPORT, Report
from sot_tui.agents.sessions.usage import NO_USAGE
from sot_tui.base.clock import age_text, is_live_stamp, seconds_of
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.evidence import NO_LINK, NO_SESSION, NONE, REGISTRY, Evidence, Verdict, weigh
from sot_tui.fleet.usage import Plan, limit_summary
from sot_tui.fleet.values import MAIL, Agent, Aside, Fleet, LockPhase, Request, RowSeen, State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.session import Session


UNLISTED = "FAILED: the registry could not be read; nothing was listed"
"""The error message for an unreadable registry."""
MADE_ANEW = "nothing is to be done by hand: the next join makes it anew"
"""The advice for a missing registry."""
BY_HAND = "fixed by hand: move {path} aside; the next comm command creates an empty one"
"""The protocol's advice for a registry that stays unreadable. It is never repaired automatically."""
OTHER_BOX = "done, its machine clears it"
"""The summary of a finished agent on another machine."""

UNPROVED_NEED_SECS = 86400.0
"""How long a session in a container counts as a need. It cannot be proved alive, and its file may be left over."""

_MOST_ENTRIES = 4096
_ORDER = "BLOCKED ERROR LIMITED INTERRUPTED WORKING WAITING DONE IDLE SHELL SILENT YOU ELSEWHERE ENDED STALE"
_RANK = {State[name]: rank for rank, name in enumerate(_ORDER.split())}

_OVER = {"stopped": "it is not running", "ended_no_respawn": "its run has ended", "terminal": "it was given up"}
"""The phases of a row that is not running, with their descriptions."""
_ROW_KEY, _SESSION_KEY = "row:", "session:"
"""Key prefixes for list entries without a handle. Handles cannot contain a colon."""


class Shown(NamedTuple):
    """The status that the list displays for one agent."""

    state: State
    word: str
    summary: str
    since: float | None
    """The time from which the age is counted; None if unknown."""
    doubtful: bool = False
    """The status may be out of date, and is shown dimmed."""


class Why(Enum):
    """The reasons why an agent or the registry lock needs the user's attention."""

    BLOCKED = "it waits on a person"
    ERROR = "its turn failed"
    LIMITED = "a limit has stopped it"
    CRASHED = "it crashed"
    INTERRUPTED = "its turn was cut off"
    UNDELIVERED = "a queued prompt could not be delivered"
    DONE = "it is done and nobody has viewed it"
    MAIL = "there is mail for you"
    DEAF = "it is stale and has unread mail"
    WEDGED = "the registry lock is held"
    UNREADABLE = "the registry lock could not be read"


class Need(NamedTuple):
    """Something that needs the user's attention, with the reason and start time."""

    handle: str
    """The agent's list key; empty for the registry lock."""
    why: Why
    since: float | None


class Counts(NamedTuple):
    """The totals shown in the dashboard's header."""

    needs: int
    by_state: Mapping[State, int]
    mail: int
    """The number of messages that the user has not opened."""
    doubted: int = 0
    """The number of working agents whose status is uncertain, for example because it is old."""


def called(agent: Agent) -> str:
    """Return the agent's handle, or the label of its row or session if it has no handle."""
    return agent.label or agent.handle


def named(agent: Agent) -> str:
    """Format an agent's name for use in a message: `@handle`, `row 'label'` or `session 'label'`."""
    return f"{'session' if is_session(agent) else 'agent'} '{agent.label}'" if agent.label else f"@{agent.handle}"


def row_of(fleet: Fleet, agent: Agent) -> RowSeen | None:
    """Return the local row in which an agent runs, or None.

    The row is found by the entry's `workspace_id` or, if that is empty, by its handle.
    """
    if not is_here(fleet, agent):
        return None
    if agent.workspace_id:
        return fleet.rows.get(agent.workspace_id)
    return next((row for row in fleet.rows.values() if row.handle == agent.handle), None) if agent.handle else None


def line_of(fleet: Fleet, key: str) -> Agent | None:
    """Return the agent with this list key, or None if it is gone.

    A row's key keeps working after a session joins in that row: it then returns the session's registry entry.
    """
    agent = fleet.agents.get(key)
    if agent is None and key.startswith(_SESSION_KEY) and key in fleet.sessions:
        return _session_line(fleet, key)
    if agent is not None or not key.startswith(_ROW_KEY):
        return agent
    row = fleet.rows.get(key.removeprefix(_ROW_KEY))
    if row is None or not _has_entry(fleet, row, _bound_rows(fleet)):
        return None if row is None else _row_line(fleet, row)
    return next((agent for agent in fleet.agents.values() if row_of(fleet, agent) == row), None)


def lines(fleet: Fleet) -> tuple[Agent, ...]:
    """Return every entry of the list: each handle, plus each local row and session that has no handle."""
    registered_rows = _bound_rows(fleet) if fleet.rows else set()
    rows = (row for row in fleet.rows.values() if not _has_entry(fleet, row, registered_rows))
    sessions = (_session_line(fleet, key) for key in fleet.sessions if key.startswith(_SESSION_KEY))
    return (*fleet.agents.values(), *(_row_line(fleet, row) for row in rows), *sessions)


def row_key(row: str) -> str:
    """Return the list key for a row that has no registry entry."""
    return f"{_ROW_KEY}{row}"


def session_key(session: Session) -> str:
    """Return the list key for a session that has neither a row nor a registry entry."""
    return f"{_SESSION_KEY}{session.agent}:{session.id}"


def is_session(agent: Agent) -> bool:
    """Return whether a list entry is a session with neither a row nor a registry entry."""
    return bool(agent.label) and agent.handle.startswith(_SESSION_KEY)


def session_of(fleet: Fleet, agent: Agent) -> Session | None:
    """Return the session that was discovered for a local agent, or None."""
    if not fleet.sessions or not is_here(fleet, agent):
        return None
    return fleet.sessions.get(row_key(agent.workspace_id) if agent.workspace_id else agent.handle)


def requests_of(fleet: Fleet, agent: Agent) -> list[Request]:
    """Return an agent's pending requests, oldest first, except permissions answered by keystrokes in our terminal."""
    requests = all_requests_of(fleet, agent)
    if requests and row_of(fleet, agent):
        return [request for request in requests if request.door or request.kind != "permission"]
    return requests


def all_requests_of(fleet: Fleet, agent: Agent) -> list[Request]:
    """Return all pending requests that an agent has sent through a hook or a server, oldest first."""
    session = session_of(fleet, agent) if fleet.requests else None
    if session is None:
        return []
    return [
        request
        for request in fleet.requests.values()
        if request.session == session.id and request.pid in {0, session.pid}
    ]


def questions_of(fleet: Fleet, agent: Agent) -> list[Request]:
    """Return the questions that an agent has mailed to the user.

    Questions from senders that are not in the list belong to the user's own entry.
    """
    questions = fleet.mail_of(fleet.operator).questions
    return [
        question
        for question in questions
        if agent.handle == (question.session if question.session in fleet.agents else fleet.operator)
    ]


def answerable(fleet: Fleet, agent: Agent, now: float) -> list[Request]:
    """Return the agent's requests that the number keys can answer, in the order they are answered."""
    return questions_of(fleet, agent) if verdict(fleet, agent, now).source == MAIL else requests_of(fleet, agent)


def _session_line(fleet: Fleet, key: str) -> Agent:
    session = fleet.sessions[key]
    project = os.path.basename(session.folder)
    starts_with_project = session.name.casefold().startswith(project.casefold())
    label = session.name if starts_with_project else "/".join(filter(None, (project, session.name)))
    return Agent(key, fleet.host, repo=project, root=session.folder, label=label or session.agent)


def joined_as(fleet: Fleet, row: str, now: float) -> str:
    """Return the handle of the live session that has joined in a row, or "" if there is none.

    An entry with status `spawning` does not count, even though the daemon keeps its heartbeat fresh.
    """
    for agent in fleet.agents.values():
        if (
            agent.workspace_id == row
            and agent.status != "spawning"
            and is_here(fleet, agent)
            and is_live(fleet, agent, now)
        ):
            return agent.handle
    return ""


def _bound_rows(fleet: Fleet) -> set[str]:
    """Return the ids of the rows that local registry entries refer to."""
    return {agent.workspace_id for agent in fleet.agents.values() if agent.workspace_id and is_here(fleet, agent)}


def _has_entry(fleet: Fleet, row: RowSeen, registered_rows: set[str]) -> bool:
    """Return whether a registry entry refers to a row, either by row id or, lacking one, by the row's handle."""
    own = fleet.agents.get(row.handle) if row.handle else None
    return row.id in registered_rows or (own is not None and is_here(fleet, own) and not own.workspace_id)


def _row_line(fleet: Fleet, row: RowSeen) -> Agent:
    return Agent(row_key(row.id), fleet.host, row.id, root=row.root, label=row.label or row.slug)


def program_of(row: RowSeen | None) -> str:
    """Return the display name of a row's program: the agent's key, `shell`, or the command's name."""
    return "" if row is None else catalog.SHELL.name if row.agent == catalog.SHELL.key else row.agent


def kind_of(row: RowSeen | None) -> str:
    """Return whether a row runs an "agent", a "shell" or a "command"."""
    program = program_of(row)
    return "shell" if program == "shell" else "agent" if program in {"", *catalog.SHIPPED} else "command"


def end_of(row: RowSeen | None) -> str:
    """Describe how a row's run ended. Returns "" if it is not known to have ended."""
    if row is None or row.phase not in _OVER:
        return ""
    why = row.error or row.ended
    if row.crashed and not row.error:
        return f"crashed: {why}"
    return f"{_OVER[row.phase]}: {why}" if why else _OVER[row.phase]


def is_live(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether the agent's heartbeat is recent enough to count as live under the protocol."""
    return is_live_stamp(agent.last_seen, now, fleet.live_secs)


def is_here(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent runs on this machine. Only then does viewing it clear its `done` flag."""
    return agent.host.lower() == fleet.host.lower()


def is_row_elsewhere(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent runs in a row on another machine, whose screen can be requested."""
    return bool(agent.workspace_id) and not is_here(fleet, agent)


def clears_elsewhere(fleet: Fleet, handle: str) -> bool:
    """Return whether a handle has a `done` flag that only another machine can clear."""
    agent = fleet.agents.get(handle)
    return agent is not None and agent.done and not is_here(fleet, agent)


def evidence_of(fleet: Fleet, agent: Agent) -> Evidence:
    """Collect the evidence about an agent's state from its registry entry, row, session and requests."""
    row, session = row_of(fleet, agent), session_of(fleet, agent)
    link = fleet.links.get(agent.handle, NO_LINK) if is_here(fleet, agent) else NO_LINK
    session_report, usage = (NOTHING, NO_USAGE) if session is None else (session.report, session.usage)
    report = NOTHING if row is None else row.report
    for request in requests_of(fleet, agent)[
        :1
    ]:  # the request has the text, and is the only evidence if a hook hides the dialog
        source = session_report.source if session_report.asks else ASKED
        session_report = Report(
            BLOCKED, request.title, source, session_report.since if session_report.asks else request.since, request.kind
        )
        hidden = request.asker or (session and catalog.table_of(session.agent).hook_hides_dialog)
        report = NOTHING if hidden and not report.asks else report
    if row is None:
        return Evidence(
            agent, link, session_report, NOTHING, NOTHING, "", None, 0.0, False, usage, 0.0, session or NO_SESSION
        )
    if session and session.unseen and _reports_done(row, session):
        session = session._replace(unseen=False)  # the terminal knows whether it was viewed
    run = (end_of(row), row.running, row.since)
    return Evidence(
        agent, link, session_report, report, row.screen, *run, True, usage, row.interrupted, session or NO_SESSION
    )


def _reports_done(row: RowSeen, session: Session) -> bool:
    """Return whether a row's agent reports finished turns. Agents with screen hints only do so in newer versions."""
    table = catalog.table_of(session.agent)
    return table.reports_done and (row.report.source == REPORT or not table.screen)


def verdict(fleet: Fleet, agent: Agent, now: float) -> Verdict:
    """Derive an agent's state from the evidence and its mailed questions, regardless of liveness."""
    derived = _weighed(fleet, agent, now)
    if fleet.mail_of(fleet.operator).questions and agent.handle != fleet.operator:
        in_dialog = derived.state is State.BLOCKED and derived.fact != "question"
        if (questions := questions_of(fleet, agent)) and not in_dialog and not end_of(row_of(fleet, agent)):
            return Verdict(State.BLOCKED, questions[0].title, MAIL, questions[0].since or None)
    return derived


def _weighed(fleet: Fleet, agent: Agent, now: float) -> Verdict:
    has_more = agent.handle in fleet.links or (fleet.sessions and session_of(fleet, agent))
    if not has_more and (not fleet.rows or row_of(fleet, agent) is None):
        return _by_entry(agent)
    if is_session(agent) and (session := session_of(fleet, agent)) is not None and session.elsewhere:
        report = session.report
        if not (report.asks or report.state == ERROR) or now - report.since >= UNPROVED_NEED_SECS:
            summary = f"last {report.state or 'seen'}, in a container or on another machine"
            return Verdict(State.ELSEWHERE, summary, FILE, report.since or None)
    return weigh(evidence_of(fleet, agent), now)


@lru_cache(_MOST_ENTRIES)
def _by_entry(agent: Agent) -> Verdict:
    """Derive a state from the registry entry alone. Cached, because each repaint asks several times per agent."""
    return weigh(Evidence(agent), 0.0)


def state_of(fleet: Fleet, agent: Agent, now: float) -> State:
    """Return the state by which an agent is displayed, counted and sorted, including STALE and YOU."""
    return _state(fleet, agent, verdict(fleet, agent, now), now)


def _state(fleet: Fleet, agent: Agent, derived: Verdict, now: float) -> State:
    if agent.handle == fleet.operator:
        return State.YOU
    if agent.malformed:
        return State.SILENT
    remembered = derived.source in {REGISTRY, NONE, MAIL} or (
        derived.state is State.ENDED and row_of(fleet, agent) is None
    )
    return State.STALE if remembered and not agent.label and not is_live(fleet, agent, now) else derived.state


def derive(fleet: Fleet, agent: Agent, now: float) -> Shown:
    """Return the state, summary and age that the list displays for an agent."""
    derived = verdict(fleet, agent, now)
    state, summary = _state(fleet, agent, derived, now), derived.summary
    if state is State.YOU:
        return _your_line(fleet, agent)
    if agent.malformed:
        return Shown(State.SILENT, State.SILENT.value, "its registry entry is not a JSON object", None, doubtful=True)
    if state is State.STALE:
        return _stale(fleet, agent, now)
    if state is State.LIMITED:
        others = len(limited_with(fleet, agent, now)) if _leads(fleet, agent, now) else 0
        summary = limit_summary(derived.until, summary, now) + f", with {others} more" * bool(others)
    if is_doubted(fleet, derived, now):
        return Shown(state, "working?", summary, derived.since, doubtful=True)
    if state is State.DONE and not is_here(fleet, agent):
        return Shown(
            state, state.value, f"{OTHER_BOX} · {summary}" if summary else OTHER_BOX, derived.since, doubtful=True
        )
    row = row_of(fleet, agent)
    if row is not None and state is not State.ENDED and row.phase not in {"starting", "ready"}:
        summary = " · ".join(filter(None, (row.phase, row.error, summary)))
    dim = state in {State.SILENT, State.ELSEWHERE} or (state is State.ENDED and not (row and row.crashed))
    return Shown(state, state.value, summary, derived.since, dim)


def is_doubted(fleet: Fleet, derived: Verdict, now: float) -> bool:
    """Return whether a `working` state is uncertain, because its source is ambiguous or the registry entry is old."""
    old = derived.source == REGISTRY and (derived.since is None or now - derived.since >= fleet.doubt_secs)
    return derived.state is State.WORKING and (old or derived.unsure)


def has_done(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether viewing the agent would clear a `done` fact or, if it has no facts, an unseen finished turn."""
    return agent.done or (agent.state is None and verdict(fleet, agent, now).state is State.DONE)


def _your_line(fleet: Fleet, agent: Agent) -> Shown:
    mail = fleet.mail_of(agent.handle)
    if mail.for_person:
        summary = f"{mail.for_person} message{'s' if mail.for_person > 1 else ''} for you"
        return Shown(State.YOU, State.YOU.value, summary, seconds_of(mail.first))
    return Shown(State.YOU, State.YOU.value, "no new mail", None, doubtful=True)


def _stale(fleet: Fleet, agent: Agent, now: float) -> Shown:
    last_seen = seconds_of(agent.last_seen)
    parts = [f"last seen {age_text(now - last_seen)} ago" if last_seen is not None else "never seen"]
    unread = fleet.mail_of(agent.handle).unread
    if unread:
        parts.insert(0, f"{unread} unread")
    if agent.state is not None and agent.state is not State.IDLE:
        parts.append(f"was {agent.state.value}{': ' + agent.summary if agent.summary else ''}")
    return Shown(State.STALE, State.STALE.value, " · ".join(parts), last_seen, doubtful=True)


def need(fleet: Fleet, agent: Agent, now: float) -> Need | None:
    """Return why an agent needs the user, or None if it does not or the need is snoozed."""
    agent_need = need_or_aside(fleet, agent, now)
    if agent_need and agent_need.why is Why.LIMITED and verdict(fleet, agent, now).has_reset(now):
        return agent_need  # snoozing a limit only lasts until it resets
    return None if agent_need is None or is_set_aside(fleet, agent) else agent_need


def aside_of(fleet: Fleet, agent: Agent) -> Aside:
    """Capture the agent's current state and mail. A snooze lasts while these stay the same."""
    mail = fleet.mail_of(agent.handle)
    derived = verdict(fleet, agent, float("inf"))  # a snooze outlasts background work
    if derived.source not in {REGISTRY, NONE} and not derived.fact:
        newest = questions_of(fleet, agent)[-1].id if derived.source == MAIL else ""
        return Aside(derived.state.value, newest or f"{derived.since}", mail.for_person, mail.first)
    return Aside(agent.state.value if agent.state else "", agent.status_at, mail.for_person, mail.first)


def is_set_aside(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent is snoozed. Any change to its state or mail ends the snooze."""
    return agent.handle in fleet.aside and fleet.aside[agent.handle] == aside_of(fleet, agent)


def need_or_aside(fleet: Fleet, agent: Agent, now: float) -> Need | None:
    """Return why an agent needs the user, even if the need is snoozed."""
    mail = fleet.mail_of(agent.handle)
    if agent.handle == fleet.operator:
        return Need(agent.handle, Why.MAIL, seconds_of(mail.first)) if mail.for_person else None
    derived = verdict(fleet, agent, now)
    if derived.state in {State.BLOCKED, State.ERROR, State.INTERRUPTED} or (
        derived.state is State.LIMITED and _leads(fleet, agent, now)
    ):
        return Need(agent.handle, Why[derived.state.name], derived.since)
    if derived.state is State.ENDED and (row := row_of(fleet, agent)) is not None and (row.crashed or row.interrupted):
        return Need(agent.handle, Why.CRASHED if row.crashed else Why.INTERRUPTED, derived.since)
    if stuck := next((queue for queue in fleet.queues.values() if queue.stuck_line == agent.handle), None):
        return Need(agent.handle, Why.UNDELIVERED, stuck.prompts[0].queued_at)
    if derived.state is State.DONE and has_done(fleet, agent, now) and is_here(fleet, agent):
        return Need(agent.handle, Why.DONE, derived.since)
    if mail.unread and not is_live(fleet, agent, now):
        return Need(agent.handle, Why.DEAF, seconds_of(agent.last_seen))
    return None


_last_limited: list[tuple[Fleet, int, dict[Plan, list[tuple[Agent, Verdict]]]]] = []


def limited(fleet: Fleet, now: float) -> Mapping[Plan, list[tuple[Agent, Verdict]]]:
    """Group the agents stopped by a usage limit by plan. Only the first of each group is shown as a need.

    The last result is cached, because this is called once per agent.
    """
    for cached_fleet, second, plans in _last_limited:
        if cached_fleet is fleet and second == int(now):
            return plans
    plans = {}
    stopped = [
        (agent, derived) for agent in lines(fleet) if (derived := verdict(fleet, agent, now)).state is State.LIMITED
    ]
    for agent, derived in sorted(
        stopped, key=lambda pair: (pair[1].has_reset(now), pair[1].since or 0.0, pair[0].handle)
    ):
        session, table = session_of(fleet, agent), catalog.reporting(evidence_of(fleet, agent).report.app)
        unknown = Plan((table or catalog.DEFAULT).key, "", "" if is_here(fleet, agent) else agent.host or "?")
        if _state(fleet, agent, derived, now) is State.LIMITED:
            plans.setdefault(Plan(session.agent, session.account) if session else unknown, []).append((agent, derived))
    _last_limited[:] = [(fleet, int(now), plans)]
    return plans


def limited_here(fleet: Fleet, now: float) -> list[tuple[Agent, Verdict]]:
    """Return the local agents that are stopped by a usage limit, across all plans."""
    return [pair for plan, stopped in limited(fleet, now).items() if not plan.host for pair in stopped]


def interrupted_here(fleet: Fleet, now: float) -> list[tuple[Agent, Verdict]]:
    """Return the local agents whose turn was interrupted, whether or not they have been restarted."""
    agents = (line_of(fleet, row_key(row.id)) for row in fleet.rows.values() if row.interrupted)
    verdicts = ((agent, verdict(fleet, agent, now)) for agent in agents if agent)
    return [(agent, derived) for agent, derived in verdicts if derived.state in {State.INTERRUPTED, State.ENDED}]


def limited_with(fleet: Fleet, agent: Agent, now: float) -> list[Agent]:
    """Return the other agents that are stopped by the same usage limit."""
    groups = ({other.handle: other for other, _ in stopped} for stopped in limited(fleet, now).values())
    return [
        other for group in groups if agent.handle in group for other in group.values() if other.handle != agent.handle
    ]


def _leads(fleet: Fleet, agent: Agent, now: float) -> bool:
    return any(stopped[0][0].handle == agent.handle for stopped in limited(fleet, now).values())


def needs_you(fleet: Fleet, now: float) -> tuple[Need, ...]:
    """Return everything that needs the user: a stuck registry lock first, then the oldest need first."""
    needs = [agent_need for agent in lines(fleet) if (agent_need := need(fleet, agent, now))]
    needs.sort(key=_oldest_first)
    if fleet.lock.wedged:
        why = Why.UNREADABLE if fleet.lock.phase is LockPhase.UNREADABLE else Why.WEDGED
        needs.insert(0, Need("", why, now - fleet.lock.held_s(now)))
    return tuple(needs)


def _oldest_first(agent_need: Need) -> tuple[float, str]:
    # A need of unknown age may be the oldest, so it sorts first.
    return (agent_need.since if agent_need.since is not None else 0.0, agent_need.handle)


def order(fleet: Fleet, now: float) -> tuple[str, ...]:
    """Return the agents' keys in list order: needs first (oldest first), then by state and name."""
    needed = [agent_need.handle for agent_need in needs_you(fleet, now) if agent_need.handle]
    needed_keys = set(needed)
    rest = [agent for agent in lines(fleet) if agent.handle not in needed_keys]
    rest.sort(
        key=lambda agent: (_RANK[state_of(fleet, agent, now)], called(agent).lower(), called(agent), agent.handle)
    )
    return (*needed, *(agent.handle for agent in rest))


def counts(fleet: Fleet, now: float) -> Counts:
    """Count the needs, the agents in each state and the user's unopened mail."""
    by_state = dict.fromkeys(State, 0)
    doubted = 0
    for agent in lines(fleet):
        derived = verdict(fleet, agent, now)
        state = _state(fleet, agent, derived, now)
        by_state[state] += 1
        doubted += state is State.WORKING and is_doubted(fleet, derived, now)
    mail = fleet.mail_of(fleet.operator).for_person
    return Counts(len(needs_you(fleet, now)), MappingProxyType(by_state), mail, doubted)
