"""Joins what Codex's server says about a thread with what its log says."""

from sot_tui.agents.report import BLOCKED, IDLE, WORKING
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.codex_log import RUNNING_SCRIPT
lazy from sot_tui.agents.sessions.codex_server import CodexClient
lazy from sot_tui.agents.sessions.session import Session


def merge_with_log(server: CodexClient, served: Session, logged: Session | None) -> Session:
    """Add usage, title and status text from the session's log to a session that a Codex server reported.

    The server reports a state but no status text. The log's text is used only if the log shows the same state.
    """
    if logged is None:
        return served
    report = served.report.replace(parts=(*logged.report.parts, *served.report.parts))
    activity = "" if report.state == IDLE else logged.activity
    if report.state == WORKING and activity == RUNNING_SCRIPT:
        activity = server.describe_running_commands(served.id) or activity
    served = served.replace(
        report=report,
        usage=logged.usage,
        transcript=logged.transcript,
        title=wording.unwrap_hand_over_title(served.name) or logged.title,
        activity=activity,
        answer=logged.answer,
        answer_end=logged.answer_end,
        report_line=logged.report_line,
        reported_at=logged.reported_at,
        finished=logged.finished if report.state == IDLE else 0.0,
        turn_started=logged.turn_started,
        answered_at=logged.answered_at,
        is_mail_turn=logged.is_mail_turn,
        is_upkeep_turn=logged.is_upkeep_turn,
        prompted_at=logged.prompted_at,
        questions=logged.questions,
    )
    if report.state == IDLE:
        # Only the log tells how the turn ended, for example that it was interrupted.
        kind = logged.report.kind if logged.report.state == IDLE else ""
        return served.replace(report=report.replace(kind=kind))
    # The server says that the thread waits, and the log's unfinished call says for what.
    if report.state == BLOCKED and logged.report.unsure and logged.report.summary:
        return served.replace(report=report.replace(summary=f"approve: {logged.report.summary}"))
    # A script does not tell that, but the server's request does.
    request = next((request for request in server.requests.values() if request.thread == served.id), None)
    if report.state == BLOCKED and request:
        return served.replace(report=report.replace(summary=wording.to_one_line(request.form.title)))
    if logged.report.state == report.state:
        return served.replace(report=report.replace(summary=logged.report.summary))
    return served
