"""Finds agents, with their terminals, sessions and requests, and derives the state by which each is displayed.

The list, notifications and all `--json` output use this module; `evidence.derive_agent_state` weighs the evidence.
Liveness depends only on `last_seen`: a registered agent that is not live is `stale`, unless it was just started, or its
session or terminal provides evidence. No state defaults to idle. No I/O: the current time is an argument.
"""

from __future__ import annotations

import os
from functools import lru_cache

from sot_tui.agents import catalog
from sot_tui.agents.report import ASKED, BLOCKED, ERROR, FILE, NO_REPORT, REPORT, StatusReport
from sot_tui.agents.sessions.session import BY_SERVER
from sot_tui.agents.sessions.usage import NO_USAGE
from sot_tui.base.clock import CLOCK_SLACK_SECS, is_last_seen_recent, parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.evidence import (
    NO_LINK,
    NO_SESSION,
    NONE,
    REGISTRY,
    AgentStateInputs,
    DerivedAgentState,
    derive_agent_state,
)
from sot_tui.fleet.values import MAIL, Agent, Fleet, PendingAgentRequest, RowSnapshot, State
from sot_tui.github import status_text
from sot_tui.github.values import MERGED, NO_PULL_REQUEST

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.github.values import PullRequestStatus


REGISTRY_UNREADABLE = "FAILED: the registry could not be read; nothing was listed"
"""The error message for an unreadable registry."""
MISSING_REGISTRY_ADVICE = "nothing is to be done by hand: the next join makes it anew"
"""The advice for a missing registry."""
UNREADABLE_REGISTRY_ADVICE = "fixed by hand: move {path} aside; the next comm command creates an empty one"
"""The protocol's advice for a registry that stays unreadable. It is never repaired automatically."""

UNPROVED_NEED_SECS = 86400.0
"""How long a session in a container counts as a need. It cannot be proved alive, and its file may be left over."""

STARTING = "starting"
"""The summary of an agent that was just started and has not reported a status yet."""
START_SECS = 30.0
"""How long a new agent that reports nothing is shown as starting."""
FIRST_HEARTBEAT_SECS = 90.0
"""The same for one that has never been seen. The daemon's first heartbeat for it can take a minute."""

_CACHED_AGENTS = 4096
BETWEEN_TURNS = frozenset({State.DONE, State.IDLE, State.WAITING, State.ENDED, State.SILENT})

_ENDED_PHASES = {"stopped": "it is not running", "ended_no_respawn": "its run has ended", "terminal": "it was given up"}
"""The phases of a row that is not running, with their descriptions."""
_ROW_KEY, _SESSION_KEY = "row:", "session:"
"""Key prefixes for list entries without a handle. Handles cannot contain a colon."""


def get_agent_label_or_address(agent: Agent) -> str:
    """Return the agent's mail address or, if it has none, the display name of its terminal or session."""
    return agent.label or agent.handle


def format_agent_name(agent: Agent) -> str:
    """Format an agent's name for use in a message: `@address`, `agent 'label'` or `session 'label'`."""
    return (
        f"{'session' if is_unregistered_external_session(agent) else 'agent'} '{agent.label}'"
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

    Outdated keys still work. The key of an unregistered terminal finds the agent that has since registered in it. The
    key of an unregistered session finds the agent that now has that conversation.
    """
    agent = fleet.agents.get(key)
    if agent is None and key.startswith(_SESSION_KEY):
        if key in fleet.sessions:
            return _build_agent_from_session(fleet, key)
        holders = (listed for listed, session in fleet.sessions.items() if make_agent_key_for_session(session) == key)
        return next((find_agent(fleet, listed) for listed in holders), None)
    if agent is not None or not key.startswith(_ROW_KEY):
        return agent
    row = fleet.rows.get(key.removeprefix(_ROW_KEY))
    if row is None or not _has_registry_entry(fleet, row, _registered_terminal_ids(fleet)):
        return None if row is None else _build_agent_from_terminal(fleet, row)
    return next((agent for agent in fleet.agents.values() if find_terminal(fleet, agent) == row), None)


def list_agents(fleet: Fleet) -> tuple[Agent, ...]:
    """Return every entry of the agent list: registered agents, plus unregistered local terminals and sessions."""
    registered_rows = _registered_terminal_ids(fleet) if fleet.rows else set()
    rows = (row for row in fleet.rows.values() if not _has_registry_entry(fleet, row, registered_rows))
    sessions = (_build_agent_from_session(fleet, key) for key in fleet.sessions if key.startswith(_SESSION_KEY))
    return (*fleet.agents.values(), *(_build_agent_from_terminal(fleet, row) for row in rows), *sessions)


def make_agent_key_for_terminal(row: str) -> str:
    """Return the key in the agent list for a terminal (row) that has no registry entry."""
    return f"{_ROW_KEY}{row}"


def make_agent_key_for_session(session: Session) -> str:
    """Return the key in the agent list for an unregistered session that runs outside sot-tui's terminals."""
    return f"{_SESSION_KEY}{session.agent}:{session.id}"


def get_key_for_external_session(fleet: Fleet, agent: Agent) -> str:
    """Return a key for `find_agent` that identifies an agent outside sot-tui's terminals even after it is resumed.

    Returns "" if the agent has no known session. Also returns "" if it runs in a sot-tui terminal, because its usual
    key then survives a resume.
    """
    session = find_session(fleet, agent)
    return make_agent_key_for_session(session) if session and not find_terminal(fleet, agent) else ""


def is_unregistered_external_session(agent: Agent) -> bool:
    """Return whether an entry of the agent list is an unregistered session that runs outside sot-tui's terminals."""
    return bool(agent.label) and agent.handle.startswith(_SESSION_KEY)


def find_session(fleet: Fleet, agent: Agent) -> Session | None:
    """Return the session that was discovered for a local agent, or None."""
    if not fleet.sessions or not is_local(fleet, agent):
        return None
    return fleet.sessions.get(make_agent_key_for_terminal(agent.workspace_id) if agent.workspace_id else agent.handle)


def get_agent_work_folder(fleet: Fleet, agent: Agent) -> str:
    """Return the folder that an agent works in: the worktree or project that it switched to, or else its own folder.

    For an agent that has ended, the worktree is the last one that its hooks reported.
    """
    if not is_local(fleet, agent):
        return agent.root
    session, link = find_session(fleet, agent), fleet.links.get(agent.handle)
    entered = session.worktree if session and session.worktree != agent.root else ""
    other_project = find_conversation_folder_outside_root(fleet, agent)
    return entered or other_project or (link.worktree if link else "") or agent.root


def find_conversation_folder_outside_root(fleet: Fleet, agent: Agent) -> str:
    """Return the folder of a Codex conversation that is not in the folder where sot-tui started the agent, or "".

    Codex's own list of conversations can open one in any project, for example after a No to its question of trust.
    """
    row, session = find_terminal(fleet, agent), find_session(fleet, agent)
    if not (row and row.is_agent and session and session.door == BY_SERVER and session.folder):
        return ""
    # The terminal's root is as the user gave it, and the registered one has its links resolved. macOS ignores case.
    roots = tuple(f"{root.rstrip('/')}/".casefold() for root in (row.root, agent.root) if root)
    return "" if f"{session.folder}/".casefold().startswith(roots) else session.folder


def find_pull_request_status(fleet: Fleet, agent: Agent) -> PullRequestStatus:
    """Return what is known about the pull request of a local agent's branch."""
    is_possible = fleet.pull_requests and agent.handle != fleet.operator and is_local(fleet, agent)
    return (
        fleet.pull_requests.get(get_agent_work_folder(fleet, agent), NO_PULL_REQUEST)
        if is_possible
        else NO_PULL_REQUEST
    )


def describe_pull_request_updates(fleet: Fleet, agent: Agent, state: State) -> str:
    """Describe the news on an agent's pull request: new feedback, ready to merge, or merged. Empty if there is none."""
    status = find_pull_request_status(fleet, agent)
    if status.pull is None or state not in BETWEEN_TURNS:
        return ""
    if status.pull.new_feedback:
        return status_text.describe_new_feedback(status.pull)
    if status.pull.is_ready_to_merge and status.is_for_checked_out_commit:
        return status_text.describe_pull_request(status.pull)
    return f"PR #{status.pull.number} merged" if status.pull.state == MERGED else ""


def list_pending_non_dialog_requests(fleet: Fleet, agent: Agent) -> list[PendingAgentRequest]:
    """Return an agent's unanswered requests, oldest first.

    This omits the permission requests that sot-tui answers by pressing keys in the agent's terminal.
    """
    requests = list_all_pending_requests(fleet, agent)
    if requests and find_terminal(fleet, agent):
        return [request for request in requests if request.door or request.kind != "permission"]
    return requests


def list_all_pending_requests(fleet: Fleet, agent: Agent) -> list[PendingAgentRequest]:
    """Return all pending requests that an agent has sent through a hook or a server, oldest first."""
    session = find_session(fleet, agent) if fleet.requests else None
    if session is None:
        return []
    return [
        request
        for request in fleet.requests.values()
        if request.session == session.id and request.pid in {0, session.pid}
    ]


def list_questions_mailed_to_user(fleet: Fleet, agent: Agent) -> list[PendingAgentRequest]:
    """Return the questions that an agent has mailed to the user.

    If `agent` is the user's own entry, return the questions from senders that are not in the agent list.
    """
    questions = fleet.get_mail(fleet.operator).questions
    return [
        question
        for question in questions
        if agent.handle == (question.session if question.session in fleet.agents else fleet.operator)
    ]


def list_answerable_requests(fleet: Fleet, agent: Agent, now: float) -> list[PendingAgentRequest]:
    """Return the agent's pending requests that the user can answer with a number key, next one first."""
    return (
        list_questions_mailed_to_user(fleet, agent)
        if get_state_with_source(fleet, agent, now).source == MAIL
        else list_pending_non_dialog_requests(fleet, agent)
    )


def _build_agent_from_session(fleet: Fleet, key: str) -> Agent:
    session = fleet.sessions[key]
    project = os.path.basename(session.folder)
    starts_with_project = session.name.casefold().startswith(project.casefold())
    label = session.name if starts_with_project else "/".join(filter(None, (project, session.name)))
    return Agent(key, fleet.host, repo=project, root=session.folder, label=label or session.agent)


def find_address_of_agent_in_terminal(fleet: Fleet, row: str, now: float) -> str:
    """Return the address (handle) of the live agent registered in a terminal (row), or "" if there is none.

    An entry with status `spawning` does not count, even though the daemon keeps its heartbeat fresh.
    """
    for agent in fleet.agents.values():
        if (
            agent.workspace_id == row
            and agent.status != "spawning"
            and is_local(fleet, agent)
            and has_recent_heartbeat(fleet, agent, now)
        ):
            return agent.handle
    return ""


def _registered_terminal_ids(fleet: Fleet) -> set[str]:
    """Return the ids of the terminals (rows) that this machine's registry entries refer to."""
    return {agent.workspace_id for agent in fleet.agents.values() if agent.workspace_id and is_local(fleet, agent)}


def _has_registry_entry(fleet: Fleet, row: RowSnapshot, registered_rows: set[str]) -> bool:
    """Return whether a terminal has an entry in the agent registry.

    An entry matches by terminal id or, if it has no terminal id, by mail address.
    """
    own = fleet.agents.get(row.handle) if row.handle else None
    return row.id in registered_rows or (own is not None and is_local(fleet, own) and not own.workspace_id)


def _build_agent_from_terminal(fleet: Fleet, row: RowSnapshot) -> Agent:
    return _make_terminal_agent(row.id, fleet.host, row.root, row.label or row.slug)


@lru_cache(_CACHED_AGENTS)
def _make_terminal_agent(terminal_id: str, host: str, root: str, label: str) -> Agent:
    """Build the `Agent` that represents a terminal with no registry entry. Cached, because it is called often."""
    return Agent(make_agent_key_for_terminal(terminal_id), host, terminal_id, root=root, label=label)


def get_terminal_program_name(row: RowSnapshot | None) -> str:
    """Return the name of the program in a terminal: an agent kind such as `codex`, `shell`, or a command."""
    return "" if row is None else catalog.SHELL.name if row.agent == catalog.SHELL.key else row.agent


def classify_terminal_program(row: RowSnapshot | None) -> str:
    """Return whether a terminal (row) runs an "agent", a "shell" or a "command"."""
    program = get_terminal_program_name(row)
    return "shell" if program == "shell" else "agent" if program in {"", *catalog.BUILT_IN} else "command"


def describe_how_program_ended(row: RowSnapshot | None) -> str:
    """Describe how the program in a terminal (row) ended. Returns "" if it is not known to have ended."""
    if row is None or row.phase not in _ENDED_PHASES:
        return ""
    why = row.error or row.ended
    if row.crashed and not row.error:
        return f"crashed: {why}"
    return f"{_ENDED_PHASES[row.phase]}: {why}" if why else _ENDED_PHASES[row.phase]


def has_recent_heartbeat(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether the agent's last heartbeat (`last_seen`) is recent enough for it to count as running."""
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


def is_offline(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether an agent has no recent heartbeat, and was not just started either."""
    return not has_recent_heartbeat(fleet, agent, now) and not is_starting(fleet, agent, now)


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
    """Return whether an agent runs on another machine and has the `done` flag, which only that machine can clear."""
    agent = fleet.agents.get(handle)
    return agent is not None and agent.done and not is_local(fleet, agent)


def collect_agent_state_inputs(fleet: Fleet, agent: Agent) -> AgentStateInputs:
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
        return AgentStateInputs(
            agent, link, session_report, NO_REPORT, NO_REPORT, "", None, 0.0, False, usage, 0.0, session or NO_SESSION
        )
    if session and session.unseen and _can_report_finished_turns(row, session):
        session = session._replace(unseen=False)  # the terminal knows whether it was viewed
    run = (describe_how_program_ended(row), row.running, row.since)
    return AgentStateInputs(
        agent, link, session_report, report, row.screen, *run, True, usage, row.interrupted, session or NO_SESSION
    )


def _can_report_finished_turns(row: RowSnapshot, session: Session) -> bool:
    """Return whether the agent in a terminal can be relied on to report the end of a turn.

    Some agent programs only do so in newer versions. Such an agent is trusted once it has sent its terminal a status
    report.
    """
    table = catalog.get_agent_definition(session.agent)
    return table.reports_done and (row.report.source == REPORT or not table.screen)


def get_state_with_source(fleet: Fleet, agent: Agent, now: float) -> DerivedAgentState:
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
            return DerivedAgentState(State.BLOCKED, questions[0].title, MAIL, questions[0].since or None)
    return derived


def _derive_state_from_inputs(fleet: Fleet, agent: Agent, now: float) -> DerivedAgentState:
    has_more = agent.handle in fleet.links or (fleet.sessions and find_session(fleet, agent))
    if not has_more and (not fleet.rows or find_terminal(fleet, agent) is None):
        return _derive_state_from_registry_entry(agent)
    if (
        is_unregistered_external_session(agent)
        and (session := find_session(fleet, agent)) is not None
        and session.elsewhere
    ):
        report = session.report
        if not (report.is_blocked or report.state == ERROR) or now - report.since >= UNPROVED_NEED_SECS:
            summary = f"last {report.state or 'seen'}, in a container or on another machine"
            return DerivedAgentState(State.ELSEWHERE, summary, FILE, report.since or None)
    return derive_agent_state(collect_agent_state_inputs(fleet, agent), now)


@lru_cache(_CACHED_AGENTS)
def _derive_state_from_registry_entry(agent: Agent) -> DerivedAgentState:
    """Derive a state from the registry entry alone. Cached, because each repaint asks several times per agent."""
    return derive_agent_state(AgentStateInputs(agent), 0.0)


def get_state(fleet: Fleet, agent: Agent, now: float) -> State:
    """Return the state that the agent list shows for an agent, and uses to count and sort it.

    Besides the work states, this may be STALE (no recent heartbeat) or YOU (the user's own entry).
    """
    return choose_displayed_state(fleet, agent, get_state_with_source(fleet, agent, now), now)


def choose_displayed_state(fleet: Fleet, agent: Agent, derived: DerivedAgentState, now: float) -> State:
    """Return the state to show in the agent list, given the state `derived` from the agent's activity.

    This is `get_state` for callers that have already computed `derived`.
    """
    if agent.handle == fleet.operator:
        return State.YOU
    if agent.malformed:
        return State.SILENT
    remembered = derived.source in {REGISTRY, NONE, MAIL} or (
        derived.state is State.ENDED and find_terminal(fleet, agent) is None
    )
    return State.STALE if remembered and not agent.label and is_offline(fleet, agent, now) else derived.state


def is_working_state_uncertain(fleet: Fleet, derived: DerivedAgentState, now: float) -> bool:
    """Return whether an agent's `working` state is doubtful: it rests on an old registry entry or an unsure guess."""
    old = derived.source == REGISTRY and (derived.since is None or now - derived.since >= fleet.doubt_secs)
    return derived.state is State.WORKING and (old or derived.unsure)
