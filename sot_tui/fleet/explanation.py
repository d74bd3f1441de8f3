"""Builds the text that explains why an agent is shown in its state: which source said so, and when. No I/O."""

from __future__ import annotations

import time

from sot_tui.agents import catalog, report
from sot_tui.base.clock import CLOCK_SLACK_SECS, format_age, parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import facts
from sot_tui.fleet import notice_policy, usage
from sot_tui.fleet.evidence import NONE, PROCESS, DerivedAgentState
from sot_tui.fleet.status.attention import get_attention_item_ignoring_snooze, is_snoozed
from sot_tui.fleet.status.display import DONE_ON_OTHER_MACHINE
from sot_tui.fleet.terminals import describe_how_program_ended, get_terminal_program_name
from sot_tui.fleet.values import MAIL, Fleet, InboxSummary, MailCountStatus, MailNoticeFailure, State

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.agent_view import AgentView

_TIME_FORMAT = "%H:%M:%S"


READER_ENDED = "unread, and the agent has ended"

_SOURCE_PHRASES = {
    report.REPORT: "its agent reports",
    report.TITLE: "its window title says",
    report.PROGRESS: "its progress report says",
    report.SCREEN: "its screen shows",
    report.FILE: "its session file says",
    report.ASKED: "its request says",
    MAIL: "its question says",
    report.SERVER: "the agent itself says",
}
_STATE_PHRASES = {
    State.BLOCKED: "that it is waiting for you",
    State.ERROR: "that its turn failed",
    State.LIMITED: "that a limit has stopped it",
    State.INTERRUPTED: "that its turn was cut off",
    State.WORKING: "that it is working",
    State.DONE: "that its turn is over",
    State.IDLE: "that it is idle",
    State.ELSEWHERE: "that it is not on this machine; it may have ended",
}
_DISPLAY_LABELS = {
    "live": "reachable",
    "alerted by": "mail alert",
    "mail": "messages",
    "row": "terminal",
    "root": "folder",
    "wake": "not told",
    "set aside": "snoozed",
}


class StateExplanationLine(NamedTuple):
    """One labelled line in the explanation of an agent's state."""

    label: str
    text: str


def explain_agent_state(fleet: Fleet, agent: AgentView, now: float) -> tuple[StateExplanationLine, ...]:
    """Explain an agent's state, followed by details such as its liveness, mail, usage and location."""
    reasons = [StateExplanationLine("why", _explain_state(agent, now))]
    need = get_attention_item_ignoring_snooze(fleet, agent, now)
    if need is not None and is_snoozed(agent):
        reasons.append(StateExplanationLine("set aside", f"by you, until something changes: {need.why.value}"))
    elif need is not None:
        reasons.append(StateExplanationLine("needs you", need.why.value))
    if agent.is_registered:
        reasons.append(StateExplanationLine("live", _describe_liveness(agent, now)))
        reasons.append(StateExplanationLine("mail", _describe_mail(agent.mail, ended=has_session_ended(agent, now))))
    session = agent.session
    reasons += map(StateExplanationLine._make, usage.describe_usage(session.usage, now) if session else ())
    if agent.address in fleet.unwoken and (
        notice_policy.is_notified_by_typed_prompt(agent) or not (session and session.door)
    ):
        reasons.append(StateExplanationLine("wake", _describe_mail_notice_failure(fleet.unwoken[agent.address], now)))
    if agent.workspace_id or agent.row is not None:
        reasons.append(StateExplanationLine("row", _describe_agent_terminal(agent)))
    elif session is not None:
        reasons.append(StateExplanationLine("runs", describe_where_session_runs(session)))
    reasons.append(StateExplanationLine("root", agent.root or "unknown"))
    if (
        agent.is_registered
        and not has_session_ended(agent, now)
        and (way := notice_policy.describe_notification_method(agent))
    ):
        reasons.append(StateExplanationLine("alerted by", way))
    return tuple(reasons)


def translate_explain_label_for_display(label: str) -> str:
    """Return the text that users see for an internal line label of `sot-tui explain`.

    The internal labels cannot simply be renamed, because `--json` prints them.
    """
    return _DISPLAY_LABELS.get(label, label)


def has_session_ended(agent: AgentView, now: float) -> bool:
    """Return whether an agent is known to have ended, even if it is shown as offline."""
    return agent.status(now).reported is State.ENDED


def describe_where_session_runs(session: Session) -> str:
    """Describe where a session runs, so that the user can find its terminal."""
    name = catalog.BUILT_IN[session.agent].name if session.agent in catalog.BUILT_IN else session.agent
    if session.elsewhere:
        return f"{name}, in a container or on another machine"
    if session.attach:
        return f"{name} in the background; open it with: {session.attach}"
    if not session.pid:
        return f"{name}, on its shared server; which terminal shows it is not known"
    pane = f"tmux pane {session.pane}, " if session.pane and session.terminal else ""
    place = f"in {pane}terminal {session.terminal}" if session.terminal else "in no known terminal"
    return f"{name} {place} (pid {session.pid})"


def _describe_mail_notice_failure(unwoken: MailNoticeFailure, now: float) -> str:
    return f"not told of its messages: {unwoken.reason}, for {format_age(max(0.0, now - unwoken.since))}"


def _explain_state(agent: AgentView, now: float) -> str:
    if agent.entry.malformed:
        return "its entry in the address book is not a JSON object"
    if agent.is_user:
        return "this is your own address"
    derived = agent.status(now)
    if derived.source == NONE and derived.is_starting:
        return "it was just started, and has not reported a status yet"
    if derived.source == NONE:
        return "no status has come from its terminal, its session file or a hook"
    evidence, since = _describe_reason_for_state(agent, derived), derived.since
    if derived.state is State.STALE:
        return f"it was not seen for ten minutes or more; before that: {evidence}"
    when = (
        f"{format_age(now - since)} ago (at {_format_local_time(since)})" if since is not None else "at an unknown time"
    )
    if since is None and derived.source == PROCESS:
        return evidence
    caveat = ""
    if derived.is_doubted:
        caveat = (
            "; it does not log requests for permission"
            if derived.unsure
            else "; no heartbeat since, so it may have stopped"
        )
    if derived.reported is State.DONE and not agent.is_local:
        caveat = f"; {DONE_ON_OTHER_MACHINE}"
    return f"{evidence}, {when}{caveat}"


def _describe_reason_for_state(agent: AgentView, derived: DerivedAgentState) -> str:
    if derived.source == PROCESS:
        return "its process is gone" if derived.reported is State.ENDED else "no agent runs in its terminal"
    if derived.source in _SOURCE_PHRASES and not derived.fact:
        return f"{_SOURCE_PHRASES[derived.source]} {_STATE_PHRASES[derived.reported]}"
    return {
        "dialog": "its agent shows a dialog",
        "question": "it asked a question",
        "floor": "a user started this turn" if agent.entry.by == facts.USER else "a program started this turn",
        "waiting": "it reported that it is waiting",
        "done": "its turn ended with nothing pending",
    }.get(derived.fact, f"it reported the status {derived.reported.value}")


def _describe_agent_terminal(agent: AgentView) -> str:
    row = agent.row
    if row is None:
        return agent.workspace_id
    handle = f"address @{row.handle}" if row.handle and not agent.is_registered else ""
    status = (
        () if describe_how_program_ended(row) else (row.phase, row.ended, row.error)
    )  # the summary already describes an ended row
    parts = (row.id, f"'{row.label or row.slug}'", get_terminal_program_name(row), *status, handle)
    return " · ".join(part for part in parts if part)


def _format_local_time(at: float) -> str:
    return time.strftime(_TIME_FORMAT, time.localtime(at))


def _describe_liveness(agent: AgentView, now: float) -> str:
    last_seen = parse_timestamp(agent.entry.last_seen)
    if not agent.is_live(now) and agent.status(now).is_starting:
        return "not yet: it is starting"
    if last_seen is None:
        return "no: it has never been seen, so messages to it fail"
    if last_seen - now > CLOCK_SLACK_SECS:
        skew = format_age(last_seen - now)
        return f"probably: it was last seen {skew} in the future, so its clock or this machine's is wrong"
    ago = f"{format_age(now - last_seen)} ago"
    if agent.is_live(now):
        if has_session_ended(agent, now):
            return f"it has ended; messages are accepted until ten minutes after it was last seen ({ago})"
        return f"yes, seen {ago}"
    return f"no: last seen {ago}, so messages to it fail"


def _describe_mail(mail: InboxSummary, *, ended: bool) -> str:
    if mail.trust is MailCountStatus.COUNTED:
        text = f"{mail.unread} {READER_ENDED if ended else 'unread'}" if mail.unread else "nothing unread"
        return f"{text} · {mail.waiting} listed, not opened yet" if mail.waiting else text
    if mail.trust is MailCountStatus.FAULT:
        return f"could not be counted: {mail.words}"
    return str(mail.trust.value)
