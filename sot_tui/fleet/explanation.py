"""Builds the text that explains why an agent is shown in its state: which source said so, and when. No I/O."""

import time
from collections.abc import Iterable
from typing import NamedTuple

from sot_tui.agents import catalog, report
from sot_tui.base.clock import CLOCK_SLACK_SECS, format_age, parse_timestamp
from sot_tui.comm import facts
from sot_tui.fleet import notice_policy, usage
from sot_tui.fleet.evidence import NONE, PROCESS, DerivedAgentState
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.status.attention import get_attention_item_ignoring_snooze, is_snoozed
from sot_tui.fleet.status.display import DONE_ON_OTHER_MACHINE
from sot_tui.fleet.terminals import describe_how_program_ended, get_terminal_program_name
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus, MailNoticeFailure
from sot_tui.fleet.values.requests import MAIL, PROMPT
from sot_tui.fleet.values.states import State
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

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
    PROMPT: "its question says",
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
# `--json` prints the labels, so these keep their spelling.
_TERMINAL_LABEL = "row"
_NOTICE_FAILURE_LABEL = "wake"
_SNOOZE_LABEL = "set aside"
_DISPLAY_LABELS = {
    "live": "reachable",
    "alerted by": "notified by",
    "mail": "messages",
    _TERMINAL_LABEL: "terminal",
    "root": "folder",
    _NOTICE_FAILURE_LABEL: "not notified",
    _SNOOZE_LABEL: "snoozed",
}


class StateExplanationLine(NamedTuple):
    """One labelled line in the explanation of an agent's state."""

    label: str
    text: str


def lines_as_json(lines: Iterable[StateExplanationLine]) -> list[dict[str, str]]:
    return [{"label": line.label, "text": line.text} for line in lines]


def explain_agent_state(fleet: Fleet, agent: AgentView, now: float) -> tuple[StateExplanationLine, ...]:
    """Explain an agent's state, followed by details such as its liveness, mail, usage and location."""
    lines = [StateExplanationLine("why", _explain_state(agent, now))]
    lines += _explain_phase_and_need(fleet, agent, now)
    if warning := fleet.format_warnings.get(agent.id):
        lines.append(StateExplanationLine("warning", warning.text))
    if agent.is_registered:
        lines.append(StateExplanationLine("live", _describe_liveness(agent, now)))
        lines.append(StateExplanationLine("mail", _describe_mail(agent.mail, ended=has_session_ended(agent, now))))
    if agent.session:
        lines += [StateExplanationLine(label, text) for label, text in usage.describe_usage(agent.session.usage, now)]
    notice_failure = find_mail_notice_failure(fleet, agent)
    if notice_failure is not None:
        lines.append(StateExplanationLine(_NOTICE_FAILURE_LABEL, _describe_mail_notice_failure(notice_failure, now)))
    lines += _explain_location(agent)
    if agent.is_registered and not has_session_ended(agent, now):
        method = notice_policy.describe_notice_method(agent)
        if method:
            lines.append(StateExplanationLine("alerted by", method))
    return tuple(lines)


def _explain_phase_and_need(fleet: Fleet, agent: AgentView, now: float) -> list[StateExplanationLine]:
    """Say which phase the agent's task is in, and why the agent needs the user. Either line may be absent."""
    lines = []
    need = get_attention_item_ignoring_snooze(fleet, agent, now)
    task = get_task_status(fleet, agent, now)
    if task:
        advice = f". Next: {task.advice}" if task.advice else ""
        lines.append(StateExplanationLine("phase", f"{task.phase.label}, because {task.reason.rstrip('.')}{advice}"))
    if need is not None:
        has_problem = task is not None and task.phase is Phase.NEEDS_YOU and task.is_finished
        why = f"it {task.cause.value}" if task and has_problem else need.why.value
        if is_snoozed(agent):
            lines.append(StateExplanationLine(_SNOOZE_LABEL, f"by you, until something changes: {why}"))
        else:
            lines.append(StateExplanationLine("needs you", why))
    return lines


def find_mail_notice_failure(fleet: Fleet, agent: AgentView) -> MailNoticeFailure | None:
    """Return why a notice of new mail could not be typed to the agent, unless it is notified in another way."""
    failure = fleet.mail_notice_failures.get(agent.address)
    if failure is None:
        return None
    has_channel = bool(agent.session and agent.session.channel)
    if notice_policy.is_notified_by_typing(agent) or not has_channel:
        return failure
    return None


def _explain_location(agent: AgentView) -> list[StateExplanationLine]:
    """Say in which terminal the agent runs, if that is known, and in which folder."""
    lines = []
    is_in_our_terminal = bool(agent.workspace_id) or agent.row is not None
    if is_in_our_terminal:
        lines.append(StateExplanationLine(_TERMINAL_LABEL, _describe_agent_terminal(agent)))
    elif agent.session is not None:
        lines.append(StateExplanationLine("runs", describe_where_session_runs(agent.session)))
    lines.append(StateExplanationLine("root", agent.root or "unknown"))
    return lines


def translate_explain_label_for_display(label: str) -> str:
    """Return the text that users see for an internal line label of `sot-tui explain`.

    The internal labels cannot simply be renamed, because `--json` prints them.
    """
    return _DISPLAY_LABELS.get(label, label)


def has_session_ended(agent: AgentView, now: float) -> bool:
    """Return whether an agent is known to have ended, even if it is shown as offline."""
    return agent.status(now).reported is State.ENDED


def describe_where_session_runs(session: Session, *, is_resting: bool = False) -> str:
    """Describe where a session runs, so that the user can find its terminal."""
    name = catalog.BUILT_IN[session.agent].name if session.agent in catalog.BUILT_IN else session.agent
    if is_resting:
        return f"{name}, stopped until its next prompt"
    if session.elsewhere:
        return f"{name}, in a container or on another machine"
    if session.attach:
        return f"{name} in the background; open it with: {session.attach}"
    if not session.pid:
        return f"{name}, on its shared server; which terminal shows it is not known"
    pane = f"tmux pane {session.pane}, " if session.pane and session.terminal else ""
    place = f"in {pane}terminal {session.terminal}" if session.terminal else "in no known terminal"
    return f"{name} {place} (pid {session.pid})"


def _describe_mail_notice_failure(failure: MailNoticeFailure, now: float) -> str:
    # `NO_PLACE` is compared, so it is reworded only here.
    reason = "it waits until fewer agents work" if failure.reason == NO_PLACE else failure.reason
    return f"not notified of its messages: {reason}, for {format_age(max(0.0, now - failure.since))}"


def _explain_state(agent: AgentView, now: float) -> str:
    """Return the `why` line: which source gave the agent's state, when, and any reason to doubt it."""
    if agent.entry.is_malformed:
        return "its entry in the address book is not a JSON object"
    if agent.is_user:
        return "this is your own address"
    derived = agent.status(now)
    if derived.source == NONE and derived.is_starting:
        return "it was just started, and has not reported a status yet"
    if derived.source == NONE:
        return "no status has come from its terminal, its session file or a hook"
    evidence = _describe_reason_for_state(agent, derived)
    since = derived.since
    if derived.state is State.STALE:
        return f"it was not seen for ten minutes or more; before that: {evidence}"
    if since is not None:
        when = f"{format_age(now - since)} ago (at {_format_local_time(since)})"
    elif derived.source == PROCESS:
        return evidence
    else:
        when = "at an unknown time"
    caveat = _describe_doubt(agent, derived)
    return f"{evidence}, {when}; {caveat}" if caveat else f"{evidence}, {when}"


def _describe_doubt(agent: AgentView, derived: DerivedAgentState) -> str:
    """Return a reason not to rely on the agent's state, or "" if there is none."""
    if derived.reported is State.DONE and not agent.is_local:
        return DONE_ON_OTHER_MACHINE
    if not derived.is_doubted:
        return ""
    if derived.unsure:
        return "it does not log requests for permission"
    return "no heartbeat since, so it may have stopped"


def _describe_reason_for_state(agent: AgentView, derived: DerivedAgentState) -> str:
    """Say what the deciding source reported. A registry fact is more exact than a state, so it is preferred."""
    if derived.source == PROCESS:
        return "its process is gone" if derived.reported is State.ENDED else "no agent runs in its terminal"
    if derived.source in _SOURCE_PHRASES and not derived.fact:
        return f"{_SOURCE_PHRASES[derived.source]} {_STATE_PHRASES[derived.reported]}"
    return {
        "dialog": "its agent shows a dialog",
        "question": "it asked a question",
        "floor": "a user started this turn"
        if agent.entry.turn_started_by == facts.USER
        else "a program started this turn",
        "waiting": "it reported that it is waiting",
        "done": "its turn ended with nothing pending",
    }.get(derived.fact, f"it reported the status {derived.reported.value}")


def _describe_agent_terminal(agent: AgentView) -> str:
    terminal = agent.row
    if terminal is None:
        return agent.workspace_id
    parts = [terminal.id, f"'{terminal.label or terminal.slug}'", get_terminal_program_name(terminal)]
    # The summary already describes a terminal whose program has ended.
    if not describe_how_program_ended(terminal):
        parts += [terminal.phase, terminal.end_reason, terminal.start_error]
    if terminal.handle and not agent.is_registered:
        parts.append(f"address @{terminal.handle}")
    return " · ".join(part for part in parts if part)


def _format_local_time(at: float) -> str:
    return time.strftime(_TIME_FORMAT, time.localtime(at))


def _describe_liveness(agent: AgentView, now: float) -> str:
    """Say whether messages to the agent are accepted. That depends on when it was last seen, not on its process."""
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
    if mail.count_status is MailCountStatus.COUNTED:
        unread = READER_ENDED if ended else "unread"
        text = f"{mail.unread} {unread}" if mail.unread else "nothing unread"
        return f"{text} · {mail.waiting} listed, not opened yet" if mail.waiting else text
    if mail.count_status is MailCountStatus.FAULT:
        return f"could not be counted: {mail.error}"
    return mail.count_status.description
