"""Chooses how an agent is notified of mail (see `engine/wake/`). Shared by the engine and `explain`. No I/O."""

from sot_tui.agents import catalog
from sot_tui.agents.report import BLOCKED, ERROR, IDLE, WORKING
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER, BY_SIGNAL_FILE, INTERRUPTED, Session
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import BETWEEN_TURNS, State
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.mail import MailNoticeFailure

FALLBACK_AFTER_SECS = 60.0

_CHANNEL_LABELS = {BY_SIGNAL_FILE: "a hook", BY_SERVER: "its server", BY_QUEUE: "codex queue"}
_AFTER_STOP = "If you stop a turn, it is not notified until your next prompt"


def is_notified_by_typing(agent: AgentView) -> bool:
    """Return whether the agent is notified of mail primarily by typing a line into its terminal."""
    return agent.row is not None and agent.row.is_woken


def does_new_mail_start_turn(agent: AgentView) -> bool:
    """Return whether this agent gets notified of new mail, which makes it start a turn."""
    has_channel = bool(agent.is_registered and agent.session and agent.session.channel)
    if agent.task:  # a planned task has no channel while it rests, or while it is being resumed
        has_channel = has_channel or bool(catalog.get_agent_definition(agent.kind).server)
    return has_channel or is_notified_by_typing(agent)


def find_sessions_with_channel(fleet: Fleet) -> dict[str, Session]:
    """Return the sessions that can be notified without typing into their terminal, keyed by mail address."""
    agents = (agent for agent in get_roster(fleet) if agent.is_registered) if fleet.sessions else ()
    return {agent.address: agent.session for agent in agents if agent.session and agent.session.channel}


def can_notice_start_turn(session: Session, *, in_turn: bool) -> bool:
    """Return whether a session is idle, so that a notice may start a new turn in it.

    False if a turn is running or was interrupted, if a dialog is open, or if the session's terminal may have closed or
    switched to another conversation. `in_turn` says whether the flag file that marks a running turn exists. For Claude
    Code that flag is used instead of its session file, which also reports `busy` while only sub-agents run.
    """
    report = session.report
    is_over = report.state in {IDLE, ERROR} or catalog.get_agent_definition(session.agent).has_protocol_screen
    return is_over and not in_turn and not report.is_blocked and report.kind != INTERRUPTED and not session.maybe_left


def can_notice_join_turn(session: Session) -> bool:
    """Return whether a session is in a turn, and has a server that can add a notice to that turn."""
    return session.channel == BY_SERVER and session.report.state in {WORKING, BLOCKED} and not session.maybe_left


def is_idle_with_mail(agent: AgentView, now: float) -> bool:
    """Return whether an agent that runs on this machine has unread mail, and no turn in which it could come upon it."""
    if not (agent.mail.unread and agent.is_local and agent.kind) or agent.is_resting:
        return False
    status = agent.status(now)
    if status.state is State.SILENT:
        return not status.is_starting
    return status.state in BETWEEN_TURNS and status.state is not State.ENDED


def find_stalled_mail(fleet: Fleet, agent: AgentView, now: float) -> MailNoticeFailure | None:
    """Return why an agent needs the user in order to get its mail. The engine's finding may be a moment old."""
    if agent.address not in fleet.stalled_mail or not is_idle_with_mail(agent, now):
        return None
    return fleet.stalled_mail[agent.address]


def describe_notice_method(agent: AgentView) -> str:
    """Describe how an agent is notified of mail. Returns "" if nothing is known about its session."""
    session = agent.session
    row = agent.row
    channel = _CHANNEL_LABELS.get(session.channel, "") if session else ""
    if is_notified_by_typing(agent):
        return (
            f"a line typed into its terminal; {channel} is used if your draft is in the way"
            if channel
            else "a line typed into its terminal"
        )
    if session and session.channel == BY_SERVER:
        return f"{channel}, also during a turn. {_AFTER_STOP}"
    if channel:
        return f"{channel}, once its turn is over. {_AFTER_STOP}"
    started_as = row.agent if row else ""
    agent_key = session.agent if session else started_as
    return (
        "its hooks, in its next turn; it cannot be notified while it is idle" if agent_key in catalog.WITH_HOOKS else ""
    )
