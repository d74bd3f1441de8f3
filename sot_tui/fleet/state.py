"""Derives the agent list: its entries, their status and order, which of them need the user, and the counts.

The list, header, window title, notifications and all `--json` output use this module; `evidence.derive_agent_state`
decides the state itself. Liveness depends only on `last_seen`: a registered agent that is not live is `stale`, unless
it was just started, or its session or terminal (row) provides evidence. No state defaults to idle. No I/O: the current
time is an argument.
"""

from __future__ import annotations

import os
from enum import Enum
from functools import lru_cache
from types import MappingProxyType

from sot_tui.agents import catalog
from sot_tui.agents.report import ASKED, BLOCKED, ERROR, FILE, NO_REPORT, REPORT, StatusReport
from sot_tui.agents.sessions.usage import NO_USAGE
from sot_tui.base.clock import CLOCK_SLACK_SECS, format_age, is_last_seen_recent, parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.evidence import NO_LINK, NO_SESSION, NONE, REGISTRY, DerivedState, StateInputs, derive_agent_state
from sot_tui.fleet.usage import UsagePlan, format_usage_limit_summary
from sot_tui.fleet.values import MAIL, Agent, Fleet, LockPhase, Request, RowSnapshot, Snooze, State
from sot_tui.github import status_text
from sot_tui.github.values import MERGED, NO_PULL_REQUEST

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.github.values import PullRequest, PullRequestStatus


REGISTRY_UNREADABLE = "FAILED: the registry could not be read; nothing was listed"
"""The error message for an unreadable registry."""
MISSING_REGISTRY_ADVICE = "nothing is to be done by hand: the next join makes it anew"
"""The advice for a missing registry."""
UNREADABLE_REGISTRY_ADVICE = "fixed by hand: move {path} aside; the next comm command creates an empty one"
"""The protocol's advice for a registry that stays unreadable. It is never repaired automatically."""
DONE_ON_OTHER_MACHINE = "done, its machine clears it"
"""The summary of a finished agent on another machine."""

UNPROVED_NEED_SECS = 86400.0
"""How long a session in a container counts as a need. It cannot be proved alive, and its file may be left over."""

STARTING = "starting"
"""The summary of an agent that was just started and has not reported a status yet."""
START_SECS = 30.0
"""How long a new agent that reports nothing is shown as starting."""
FIRST_HEARTBEAT_SECS = 90.0
"""The same for one that has never been seen. The daemon's first heartbeat for it can take a minute."""

_CACHED_AGENTS = 4096
_ORDER = "BLOCKED ERROR LIMITED INTERRUPTED WORKING WAITING DONE IDLE SHELL SILENT YOU ELSEWHERE ENDED STALE"
_RANK = {State[name]: rank for rank, name in enumerate(_ORDER.split())}
_BETWEEN_TURNS = frozenset({State.DONE, State.IDLE, State.WAITING, State.ENDED, State.SILENT})

_ENDED_PHASES = {"stopped": "it is not running", "ended_no_respawn": "its run has ended", "terminal": "it was given up"}
"""The phases of a row that is not running, with their descriptions."""
_ROW_KEY, _SESSION_KEY = "row:", "session:"
"""Key prefixes for list entries without a handle. Handles cannot contain a colon."""


class DisplayStatus(NamedTuple):
    """The status that the list displays for one agent."""

    state: State
    word: str
    summary: str
    since: float | None
    """The time from which the age is counted; None if unknown."""
    doubtful: bool = False
    """The status may be out of date, and is shown dimmed."""


class AttentionReason(Enum):
    """The reasons why an agent or the registry lock needs the user's attention."""

    BLOCKED = "it is waiting for your answer"
    ERROR = "its turn failed"
    LIMITED = "a limit has stopped it"
    CRASHED = "it crashed"
    INTERRUPTED = "its turn was cut off"
    UNDELIVERED = "a queued prompt could not be delivered"
    FEEDBACK = "its pull request has failed checks or new comments"
    DONE = "it is done and nobody has viewed it"
    MAIL = "you have a new message"
    DEAF = "it is offline and has unread messages"
    WEDGED = "the address book is locked"
    UNREADABLE = "the address book's lock could not be read"


class AttentionItem(NamedTuple):
    """Something that needs the user's attention, with the reason and start time."""

    handle: str
    """The agent's list key; empty for the registry lock."""
    why: AttentionReason
    since: float | None


class FleetCounts(NamedTuple):
    """The totals shown in the dashboard's header."""

    needs: int
    by_state: Mapping[State, int]
    mail: int
    """The number of messages that the user has not opened."""
    doubted: int = 0
    """The number of working agents whose status is uncertain, for example because it is old."""


def label_or_address(agent: Agent) -> str:
    """Return the agent's mail address or, if it has none, the display name of its terminal or session."""
    return agent.label or agent.handle


def format_agent_name(agent: Agent) -> str:
    """Format an agent's name for use in a message: `@handle`, `row 'label'` or `session 'label'`."""
    return (
        f"{'session' if is_standalone_session(agent) else 'agent'} '{agent.label}'"
        if agent.label
        else f"@{agent.handle}"
    )


def find_terminal(fleet: Fleet, agent: Agent) -> RowSnapshot | None:
    """Return the local terminal in which an agent runs, or None.

    It is found by the `workspace_id` in the agent's registry entry or, if that is empty, by the agent's address.
    """
    if not is_local(fleet, agent):
        return None
    if agent.workspace_id:
        return fleet.rows.get(agent.workspace_id)
    return next((row for row in fleet.rows.values() if row.handle == agent.handle), None) if agent.handle else None


def find_agent(fleet: Fleet, key: str) -> Agent | None:
    """Return the agent with this key in the agent list, or None if it is gone.

    A terminal's key keeps working after a session in it has registered: it then returns the session's registry entry.
    Likewise, a session's key finds the entry that now has its conversation.
    """
    agent = fleet.agents.get(key)
    if agent is None and key.startswith(_SESSION_KEY):
        if key in fleet.sessions:
            return _agent_from_session(fleet, key)
        holders = (listed for listed, session in fleet.sessions.items() if session_key(session) == key)
        return next((find_agent(fleet, listed) for listed in holders), None)
    if agent is not None or not key.startswith(_ROW_KEY):
        return agent
    row = fleet.rows.get(key.removeprefix(_ROW_KEY))
    if row is None or not _has_registry_entry(fleet, row, _registered_terminal_ids(fleet)):
        return None if row is None else _agent_from_terminal(fleet, row)
    return next((agent for agent in fleet.agents.values() if find_terminal(fleet, agent) == row), None)


def list_agents(fleet: Fleet) -> tuple[Agent, ...]:
    """Return every entry of the agent list: registered agents, plus unregistered local terminals and sessions."""
    registered_rows = _registered_terminal_ids(fleet) if fleet.rows else set()
    rows = (row for row in fleet.rows.values() if not _has_registry_entry(fleet, row, registered_rows))
    sessions = (_agent_from_session(fleet, key) for key in fleet.sessions if key.startswith(_SESSION_KEY))
    return (*fleet.agents.values(), *(_agent_from_terminal(fleet, row) for row in rows), *sessions)


def terminal_list_key(row: str) -> str:
    """Return the key in the agent list for a terminal (row) that has no registry entry."""
    return f"{_ROW_KEY}{row}"


def session_key(session: Session) -> str:
    """Return the key in the agent list for an unregistered session that runs outside sot-tui's terminals."""
    return f"{_SESSION_KEY}{session.agent}:{session.id}"


def get_external_conversation_key(fleet: Fleet, agent: Agent) -> str:
    """Return a `find_agent` key for a session outside sot-tui's terminals that still works after a resume.

    Empty if the agent has no known session. Also empty if it runs in a sot-tui terminal, where its usual key already
    survives a resume.
    """
    session = find_session(fleet, agent)
    return session_key(session) if session and not find_terminal(fleet, agent) else ""


def is_standalone_session(agent: Agent) -> bool:
    """Return whether an entry of the agent list is an unregistered session that runs outside sot-tui's terminals."""
    return bool(agent.label) and agent.handle.startswith(_SESSION_KEY)


def find_session(fleet: Fleet, agent: Agent) -> Session | None:
    """Return the session that was discovered for a local agent, or None."""
    if not fleet.sessions or not is_local(fleet, agent):
        return None
    return fleet.sessions.get(terminal_list_key(agent.workspace_id) if agent.workspace_id else agent.handle)


def get_agent_work_folder(fleet: Fleet, agent: Agent) -> str:
    """Return the checkout that holds an agent's work: a worktree that it has moved into, or else its project.

    An agent that has ended keeps the last worktree that its hooks reported.
    """
    if not is_local(fleet, agent):
        return agent.root
    session, link = find_session(fleet, agent), fleet.links.get(agent.handle)
    entered = session.worktree if session and session.worktree != agent.root else ""
    return entered or (link.worktree if link else "") or agent.root


def find_pull_request_status(fleet: Fleet, agent: Agent) -> PullRequestStatus:
    """Return what is known about the pull request of a local agent's branch."""
    is_possible = fleet.pull_requests and agent.handle != fleet.operator and is_local(fleet, agent)
    return (
        fleet.pull_requests.get(get_agent_work_folder(fleet, agent), NO_PULL_REQUEST)
        if is_possible
        else NO_PULL_REQUEST
    )


def _find_pull_request_with_feedback(fleet: Fleet, agent: Agent, state: State) -> PullRequest | None:
    """Return an agent's pull request if it has new feedback for the user. Returns None while the agent is in a turn."""
    pull = find_pull_request_status(fleet, agent).pull
    return pull if pull and state in _BETWEEN_TURNS and pull.new_feedback else None


def describe_pull_request_news(fleet: Fleet, agent: Agent, state: State) -> str:
    """Describe the news on an agent's pull request: new feedback, ready to merge, or merged. Empty if there is none."""
    status = find_pull_request_status(fleet, agent)
    if status.pull is None or state not in _BETWEEN_TURNS:
        return ""
    if status.pull.new_feedback:
        return status_text.describe_new_feedback(status.pull)
    if status.pull.is_ready_to_merge and status.is_at_local_head:
        return status_text.describe_pull_request(status.pull)
    return f"PR #{status.pull.number} merged" if status.pull.state == MERGED else ""


def list_pending_non_dialog_requests(fleet: Fleet, agent: Agent) -> list[Request]:
    """Return an agent's unanswered requests, oldest first.

    This omits the permission requests that sot-tui answers by pressing keys in the agent's terminal.
    """
    requests = all_pending_requests(fleet, agent)
    if requests and find_terminal(fleet, agent):
        return [request for request in requests if request.door or request.kind != "permission"]
    return requests


def all_pending_requests(fleet: Fleet, agent: Agent) -> list[Request]:
    """Return all pending requests that an agent has sent through a hook or a server, oldest first."""
    session = find_session(fleet, agent) if fleet.requests else None
    if session is None:
        return []
    return [
        request
        for request in fleet.requests.values()
        if request.session == session.id and request.pid in {0, session.pid}
    ]


def list_questions_mailed_to_user(fleet: Fleet, agent: Agent) -> list[Request]:
    """Return the questions that an agent has mailed to the user.

    For the user's own entry in the agent list, return the questions whose senders are not listed.
    """
    questions = fleet.get_mail(fleet.operator).questions
    return [
        question
        for question in questions
        if agent.handle == (question.session if question.session in fleet.agents else fleet.operator)
    ]


def list_answerable_requests(fleet: Fleet, agent: Agent, now: float) -> list[Request]:
    """Return the agent's pending requests that the user can answer with a number key, next one first."""
    return (
        list_questions_mailed_to_user(fleet, agent)
        if get_state_with_source(fleet, agent, now).source == MAIL
        else list_pending_non_dialog_requests(fleet, agent)
    )


def _agent_from_session(fleet: Fleet, key: str) -> Agent:
    session = fleet.sessions[key]
    project = os.path.basename(session.folder)
    starts_with_project = session.name.casefold().startswith(project.casefold())
    label = session.name if starts_with_project else "/".join(filter(None, (project, session.name)))
    return Agent(key, fleet.host, repo=project, root=session.folder, label=label or session.agent)


def find_live_address_in_terminal(fleet: Fleet, row: str, now: float) -> str:
    """Return the address (handle) of the live agent registered in a terminal (row), or "" if there is none.

    An entry with status `spawning` does not count, even though the daemon keeps its heartbeat fresh.
    """
    for agent in fleet.agents.values():
        if (
            agent.workspace_id == row
            and agent.status != "spawning"
            and is_local(fleet, agent)
            and is_live(fleet, agent, now)
        ):
            return agent.handle
    return ""


def _registered_terminal_ids(fleet: Fleet) -> set[str]:
    """Return the ids of the terminals (rows) that this machine's registry entries refer to."""
    return {agent.workspace_id for agent in fleet.agents.values() if agent.workspace_id and is_local(fleet, agent)}


def _has_registry_entry(fleet: Fleet, row: RowSnapshot, registered_rows: set[str]) -> bool:
    """Return whether a registry entry refers to a terminal: by terminal id or, if the entry has none, by address."""
    own = fleet.agents.get(row.handle) if row.handle else None
    return row.id in registered_rows or (own is not None and is_local(fleet, own) and not own.workspace_id)


def _agent_from_terminal(fleet: Fleet, row: RowSnapshot) -> Agent:
    return _make_terminal_agent(row.id, fleet.host, row.root, row.label or row.slug)


@lru_cache(_CACHED_AGENTS)
def _make_terminal_agent(terminal_id: str, host: str, root: str, label: str) -> Agent:
    """Cached, because every pass over the agents asks for each terminal again."""
    return Agent(terminal_list_key(terminal_id), host, terminal_id, root=root, label=label)


def program_name(row: RowSnapshot | None) -> str:
    """Return the name of the program in a terminal: an agent kind such as `codex`, `shell`, or a command."""
    return "" if row is None else catalog.SHELL.name if row.agent == catalog.SHELL.key else row.agent


def program_kind(row: RowSnapshot | None) -> str:
    """Return whether a terminal (row) runs an "agent", a "shell" or a "command"."""
    program = program_name(row)
    return "shell" if program == "shell" else "agent" if program in {"", *catalog.BUILT_IN} else "command"


def describe_how_program_ended(row: RowSnapshot | None) -> str:
    """Describe how the program in a terminal (row) ended. Returns "" if it is not known to have ended."""
    if row is None or row.phase not in _ENDED_PHASES:
        return ""
    why = row.error or row.ended
    if row.crashed and not row.error:
        return f"crashed: {why}"
    return f"{_ENDED_PHASES[row.phase]}: {why}" if why else _ENDED_PHASES[row.phase]


def is_live(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether the agent's heartbeat is recent enough to count as live under the protocol."""
    return is_last_seen_recent(agent.last_seen, now, fleet.live_secs)


def is_starting(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether an agent was started so recently that its first heartbeat or status may still be to come."""
    row = find_terminal(fleet, agent) if fleet.rows else None
    if row and not (row.is_agent and row.phase in {"starting", "ready"}):
        return False
    if row and (row.phase == "starting" or 0 <= now - row.started < START_SECS):
        return True
    return is_newly_registered(agent, now)


def is_newly_registered(agent: Agent, now: float) -> bool:
    """Return whether `spawn` added an agent to the registry so recently that it may not have reported yet."""
    registered = parse_timestamp(agent.joined) if agent.status == "spawning" else None
    limit = START_SECS if agent.last_seen else FIRST_HEARTBEAT_SECS
    return registered is not None and -CLOCK_SLACK_SECS <= now - registered < limit


def _is_offline(fleet: Fleet, agent: Agent, now: float) -> bool:
    return not is_live(fleet, agent, now) and not is_starting(fleet, agent, now)


def is_local(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent runs on this machine.

    Only a local agent has its `done` flag cleared when the user views it.
    """
    return agent.host.lower() == fleet.host.lower()


def is_terminal_on_other_machine(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent runs in a sot-tui terminal on another machine.

    If so, its screen can be requested from that machine.
    """
    return bool(agent.workspace_id) and not is_local(fleet, agent)


def is_done_on_other_machine(fleet: Fleet, handle: str) -> bool:
    """Return whether an agent is marked `done` and runs on another machine. Only that machine can clear the mark."""
    agent = fleet.agents.get(handle)
    return agent is not None and agent.done and not is_local(fleet, agent)


def collect_state_inputs(fleet: Fleet, agent: Agent) -> StateInputs:
    """Collect the evidence about an agent's state from its registry entry, terminal, session and pending requests."""
    row, session = find_terminal(fleet, agent), find_session(fleet, agent)
    link = fleet.links.get(agent.handle, NO_LINK) if is_local(fleet, agent) else NO_LINK
    session_report, usage = (NO_REPORT, NO_USAGE) if session is None else (session.report, session.usage)
    report = NO_REPORT if row is None else row.report
    for request in list_pending_non_dialog_requests(fleet, agent)[
        :1
    ]:  # the request has the text, and is the only evidence if a hook hides the dialog
        source = session_report.source if session_report.is_blocked else ASKED
        session_report = StatusReport(
            BLOCKED,
            request.title,
            source,
            session_report.since if session_report.is_blocked else request.since,
            request.kind,
        )
        hidden = request.asker or (session and catalog.get_agent_definition(session.agent).hook_hides_dialog)
        report = NO_REPORT if hidden and not report.is_blocked else report
    if row is None:
        return StateInputs(
            agent, link, session_report, NO_REPORT, NO_REPORT, "", None, 0.0, False, usage, 0.0, session or NO_SESSION
        )
    if session and session.unseen and _can_report_finished_turns(row, session):
        session = session._replace(unseen=False)  # the terminal knows whether it was viewed
    run = (describe_how_program_ended(row), row.running, row.since)
    return StateInputs(
        agent, link, session_report, report, row.screen, *run, True, usage, row.interrupted, session or NO_SESSION
    )


def _can_report_finished_turns(row: RowSnapshot, session: Session) -> bool:
    """Return whether the agent in a terminal can be relied on to report the end of a turn.

    Some agents do so only in newer versions. For those, the answer is True only after the terminal has received a
    status report from them.
    """
    table = catalog.get_agent_definition(session.agent)
    return table.reports_done and (row.report.source == REPORT or not table.screen)


def get_state_with_source(fleet: Fleet, agent: Agent, now: float) -> DerivedState:
    """Return an agent's state and where that information came from. The age of its heartbeat is ignored.

    An agent that has mailed the user a question that is still open counts as BLOCKED.
    """
    derived = _derive_state_from_inputs(fleet, agent, now)
    if derived.source == NONE and is_starting(fleet, agent, now):
        derived = derived._replace(summary=STARTING, since=None)
    if fleet.get_mail(fleet.operator).questions and agent.handle != fleet.operator:
        in_dialog = derived.state is State.BLOCKED and derived.fact != "question"
        if (
            (questions := list_questions_mailed_to_user(fleet, agent))
            and not in_dialog
            and not describe_how_program_ended(find_terminal(fleet, agent))
        ):
            return DerivedState(State.BLOCKED, questions[0].title, MAIL, questions[0].since or None)
    return derived


def _derive_state_from_inputs(fleet: Fleet, agent: Agent, now: float) -> DerivedState:
    has_more = agent.handle in fleet.links or (fleet.sessions and find_session(fleet, agent))
    if not has_more and (not fleet.rows or find_terminal(fleet, agent) is None):
        return _derive_state_from_registry_entry(agent)
    if is_standalone_session(agent) and (session := find_session(fleet, agent)) is not None and session.elsewhere:
        report = session.report
        if not (report.is_blocked or report.state == ERROR) or now - report.since >= UNPROVED_NEED_SECS:
            summary = f"last {report.state or 'seen'}, in a container or on another machine"
            return DerivedState(State.ELSEWHERE, summary, FILE, report.since or None)
    return derive_agent_state(collect_state_inputs(fleet, agent), now)


@lru_cache(_CACHED_AGENTS)
def _derive_state_from_registry_entry(agent: Agent) -> DerivedState:
    """Derive a state from the registry entry alone. Cached, because each repaint asks several times per agent."""
    return derive_agent_state(StateInputs(agent), 0.0)


def get_state(fleet: Fleet, agent: Agent, now: float) -> State:
    """Return the state that the agent list shows for an agent, and uses to count and sort it.

    Besides the work states, this may be STALE (no recent heartbeat) or YOU (the user's own entry).
    """
    return _choose_displayed_state(fleet, agent, get_state_with_source(fleet, agent, now), now)


def _choose_displayed_state(fleet: Fleet, agent: Agent, derived: DerivedState, now: float) -> State:
    if agent.handle == fleet.operator:
        return State.YOU
    if agent.malformed:
        return State.SILENT
    remembered = derived.source in {REGISTRY, NONE, MAIL} or (
        derived.state is State.ENDED and find_terminal(fleet, agent) is None
    )
    return State.STALE if remembered and not agent.label and _is_offline(fleet, agent, now) else derived.state


def display_status(fleet: Fleet, agent: Agent, now: float) -> DisplayStatus:
    """Return the state, summary and age that the list displays for an agent."""
    derived = get_state_with_source(fleet, agent, now)
    state, summary = _choose_displayed_state(fleet, agent, derived, now), derived.summary
    if state is State.YOU:
        return _build_status_for_user_entry(fleet, agent)
    if agent.malformed:
        return DisplayStatus(
            State.SILENT, State.SILENT.value, "its registry entry is not a JSON object", None, doubtful=True
        )
    if state is State.STALE:
        return _build_stale_agent_status(fleet, agent, now)
    if state is State.LIMITED:
        others = (
            len(list_agents_at_same_usage_limit(fleet, agent, now))
            if _is_first_to_hit_usage_limit(fleet, agent, now)
            else 0
        )
        summary = format_usage_limit_summary(derived.until, summary, now) + f", with {others} more" * bool(others)
    if is_working_state_uncertain(fleet, derived, now):
        return DisplayStatus(state, "working?", summary, derived.since, doubtful=True)
    if state is State.DONE and not is_local(fleet, agent):
        return DisplayStatus(
            state,
            state.value,
            f"{DONE_ON_OTHER_MACHINE} · {summary}" if summary else DONE_ON_OTHER_MACHINE,
            derived.since,
            doubtful=True,
        )
    row = find_terminal(fleet, agent)
    if row is not None and state is not State.ENDED and row.phase not in {"starting", "ready"}:
        summary = " · ".join(filter(None, (row.phase, row.error, summary)))
    summary = " · ".join(filter(None, (describe_pull_request_news(fleet, agent, state), summary)))
    dim = state in {State.SILENT, State.ELSEWHERE} or (state is State.ENDED and not (row and row.crashed))
    return DisplayStatus(state, state.value, summary, derived.since, dim)


def is_working_state_uncertain(fleet: Fleet, derived: DerivedState, now: float) -> bool:
    """Return whether an agent is shown as `working` on weak evidence: an ambiguous sign or an old registry entry."""
    old = derived.source == REGISTRY and (derived.since is None or now - derived.since >= fleet.doubt_secs)
    return derived.state is State.WORKING and (old or derived.unsure)


def has_unseen_result(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether the agent has finished work that the user has not viewed yet.

    True if its registry entry has the `done` flag, or if its terminal or transcript shows a finished turn that no hook
    has recorded.
    """
    is_unrecorded = agent.state in {None, State.IDLE}
    return agent.done or (is_unrecorded and get_state_with_source(fleet, agent, now).state is State.DONE)


def _build_status_for_user_entry(fleet: Fleet, agent: Agent) -> DisplayStatus:
    mail = fleet.get_mail(agent.handle)
    if mail.unseen_count:
        summary = f"{mail.unseen_count} message{'s' if mail.unseen_count > 1 else ''} for you"
        return DisplayStatus(State.YOU, State.YOU.value, summary, parse_timestamp(mail.oldest_unseen_at))
    return DisplayStatus(State.YOU, State.YOU.value, "no new mail", None, doubtful=True)


def _build_stale_agent_status(fleet: Fleet, agent: Agent, now: float) -> DisplayStatus:
    last_seen = parse_timestamp(agent.last_seen)
    parts = [f"last seen {format_age(now - last_seen)} ago" if last_seen is not None else "never seen"]
    unread = fleet.get_mail(agent.handle).unread
    if unread:
        parts.insert(0, f"{unread} unread")
    if agent.state is not None and agent.state is not State.IDLE:
        parts.append(f"was {agent.state.value}{': ' + agent.summary if agent.summary else ''}")
    return DisplayStatus(State.STALE, State.STALE.value, " · ".join(parts), last_seen, doubtful=True)


def get_attention_item(fleet: Fleet, agent: Agent, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, or None if it does not or the user has snoozed it."""
    agent_need = get_attention_item_ignoring_snooze(fleet, agent, now)
    if (
        agent_need
        and agent_need.why is AttentionReason.LIMITED
        and get_state_with_source(fleet, agent, now).has_usage_limit_reset(now)
    ):
        return agent_need  # snoozing a limit only lasts until it resets
    return None if agent_need is None or is_snoozed(fleet, agent) else agent_need


def make_snooze(fleet: Fleet, agent: Agent) -> Snooze:
    """Capture the agent's current state, mail and pull request feedback. A snooze lasts while these stay the same."""
    snooze, pull = _snapshot_agent_for_snooze(fleet, agent), find_pull_request_status(fleet, agent).pull
    return snooze._replace(status_at=f"{snooze.status_at} {pull.feedback_at}") if pull and pull.new_feedback else snooze


def _snapshot_agent_for_snooze(fleet: Fleet, agent: Agent) -> Snooze:
    mail = fleet.get_mail(agent.handle)
    derived = get_state_with_source(fleet, agent, float("inf"))  # a snooze outlasts background work
    if derived.source not in {REGISTRY, NONE} and not derived.fact:
        newest = list_questions_mailed_to_user(fleet, agent)[-1].id if derived.source == MAIL else ""
        return Snooze(derived.state.value, newest or f"{derived.since}", mail.unseen_count, mail.oldest_unseen_at)
    return Snooze(agent.state.value if agent.state else "", agent.status_at, mail.unseen_count, mail.oldest_unseen_at)


def is_snoozed(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent is snoozed. Any change to its state or mail ends the snooze."""
    return agent.handle in fleet.aside and fleet.aside[agent.handle] == make_snooze(fleet, agent)


def get_attention_item_ignoring_snooze(fleet: Fleet, agent: Agent, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, even if the user has snoozed it."""
    mail = fleet.get_mail(agent.handle)
    if agent.handle == fleet.operator:
        return (
            AttentionItem(agent.handle, AttentionReason.MAIL, parse_timestamp(mail.oldest_unseen_at))
            if mail.unseen_count
            else None
        )
    derived = get_state_with_source(fleet, agent, now)
    if derived.state in {State.BLOCKED, State.ERROR, State.INTERRUPTED} or (
        derived.state is State.LIMITED and _is_first_to_hit_usage_limit(fleet, agent, now)
    ):
        return AttentionItem(agent.handle, AttentionReason[derived.state.name], derived.since)
    if (
        derived.state is State.ENDED
        and (row := find_terminal(fleet, agent)) is not None
        and (row.crashed or row.interrupted)
    ):
        return AttentionItem(
            agent.handle, AttentionReason.CRASHED if row.crashed else AttentionReason.INTERRUPTED, derived.since
        )
    if stuck := next((queue for queue in fleet.queues.values() if queue.stuck_line == agent.handle), None):
        return AttentionItem(agent.handle, AttentionReason.UNDELIVERED, stuck.prompts[0].queued_at)
    if fleet.pull_requests and (
        pull := _find_pull_request_with_feedback(fleet, agent, _choose_displayed_state(fleet, agent, derived, now))
    ):
        return AttentionItem(agent.handle, AttentionReason.FEEDBACK, pull.feedback_at or None)
    if derived.state is State.DONE and has_unseen_result(fleet, agent, now) and is_local(fleet, agent):
        return AttentionItem(agent.handle, AttentionReason.DONE, derived.since)
    if mail.unread and _is_offline(fleet, agent, now):
        return AttentionItem(agent.handle, AttentionReason.DEAF, parse_timestamp(agent.last_seen))
    return None


_last_limited: list[tuple[Fleet, int, dict[UsagePlan, list[tuple[Agent, DerivedState]]]]] = []


def group_usage_limited_agents_by_plan(
    fleet: Fleet, now: float
) -> Mapping[UsagePlan, list[tuple[Agent, DerivedState]]]:
    """Group the agents that are stopped by a usage limit by their subscription plan.

    Only the first of each group is shown as needing the user. The last result is cached, because this is called once
    per agent.
    """
    for cached_fleet, second, plans in _last_limited:
        if cached_fleet is fleet and second == int(now):
            return plans
    plans = {}
    stopped = [
        (agent, derived)
        for agent in list_agents(fleet)
        if (derived := get_state_with_source(fleet, agent, now)).state is State.LIMITED
    ]
    for agent, derived in sorted(
        stopped, key=lambda pair: (pair[1].has_usage_limit_reset(now), pair[1].since or 0.0, pair[0].handle)
    ):
        session, table = (
            find_session(fleet, agent),
            catalog.find_agent_by_app_name(collect_state_inputs(fleet, agent).report.app),
        )
        unknown = UsagePlan((table or catalog.DEFAULT).key, "", "" if is_local(fleet, agent) else agent.host or "?")
        if _choose_displayed_state(fleet, agent, derived, now) is State.LIMITED:
            plans.setdefault(UsagePlan(session.agent, session.account) if session else unknown, []).append(
                (agent, derived)
            )
    _last_limited[:] = [(fleet, int(now), plans)]
    return plans


def list_local_usage_limited_agents(fleet: Fleet, now: float) -> list[tuple[Agent, DerivedState]]:
    """Return the local agents that are stopped by a usage limit, across all plans."""
    return [
        pair
        for plan, stopped in group_usage_limited_agents_by_plan(fleet, now).items()
        if not plan.host
        for pair in stopped
    ]


def list_local_interrupted_agents(fleet: Fleet, now: float) -> list[tuple[Agent, DerivedState]]:
    """Return the local agents whose turn was interrupted, whether or not they have been restarted."""
    agents = (find_agent(fleet, terminal_list_key(row.id)) for row in fleet.rows.values() if row.interrupted)
    verdicts = ((agent, get_state_with_source(fleet, agent, now)) for agent in agents if agent)
    return [(agent, derived) for agent, derived in verdicts if derived.state in {State.INTERRUPTED, State.ENDED}]


def list_agents_at_same_usage_limit(fleet: Fleet, agent: Agent, now: float) -> list[Agent]:
    """Return the other agents that are stopped by the same usage limit."""
    groups = (
        {other.handle: other for other, _ in stopped}
        for stopped in group_usage_limited_agents_by_plan(fleet, now).values()
    )
    return [
        other for group in groups if agent.handle in group for other in group.values() if other.handle != agent.handle
    ]


def _is_first_to_hit_usage_limit(fleet: Fleet, agent: Agent, now: float) -> bool:
    return any(
        stopped[0][0].handle == agent.handle for stopped in group_usage_limited_agents_by_plan(fleet, now).values()
    )


def collect_attention_items(fleet: Fleet, now: float) -> tuple[AttentionItem, ...]:
    """Return everything that needs the user: a stuck registry lock first, then agents, longest wait first."""
    needs = [agent_need for agent in list_agents(fleet) if (agent_need := get_attention_item(fleet, agent, now))]
    needs.sort(key=_oldest_first_sort_key)
    if fleet.lock.is_stuck:
        why = AttentionReason.UNREADABLE if fleet.lock.phase is LockPhase.UNREADABLE else AttentionReason.WEDGED
        needs.insert(0, AttentionItem("", why, now - fleet.lock.held_seconds(now)))
    return tuple(needs)


def _oldest_first_sort_key(agent_need: AttentionItem) -> tuple[float, str]:
    # A need of unknown age may be the oldest, so it sorts first.
    return (agent_need.since if agent_need.since is not None else 0.0, agent_need.handle)


def sorted_agent_keys(fleet: Fleet, now: float) -> tuple[str, ...]:
    """Return the agents' keys in list order: those that need the user (oldest first), then by state and name."""
    needed = [agent_need.handle for agent_need in collect_attention_items(fleet, now) if agent_need.handle]
    needed_keys = set(needed)
    rest = [agent for agent in list_agents(fleet) if agent.handle not in needed_keys]
    rest.sort(
        key=lambda agent: (
            _RANK[get_state(fleet, agent, now)],
            label_or_address(agent).lower(),
            label_or_address(agent),
            agent.handle,
        )
    )
    return (*needed, *(agent.handle for agent in rest))


def compute_fleet_counts(fleet: Fleet, now: float) -> FleetCounts:
    """Return the dashboard header's totals: items that need the user, agents by state, and unopened mail."""
    by_state = dict.fromkeys(State, 0)
    doubted = 0
    for agent in list_agents(fleet):
        derived = get_state_with_source(fleet, agent, now)
        state = _choose_displayed_state(fleet, agent, derived, now)
        by_state[state] += 1
        doubted += state is State.WORKING and is_working_state_uncertain(fleet, derived, now)
    mail = fleet.get_mail(fleet.operator).unseen_count
    return FleetCounts(len(collect_attention_items(fleet, now)), MappingProxyType(by_state), mail, doubted)
