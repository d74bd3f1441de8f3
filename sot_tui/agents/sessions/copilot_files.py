"""Reads Copilot CLI's sessions from `session-state/<id>/`, which has an event log and, while open, `inuse.<pid>.lock`.

The lock does not record its process's start time, so it only counts while that pid appears to be running Copilot.
"""

from collections.abc import Iterator
from typing import Any

from sot_tui.agents import copilot
from sot_tui.agents.report import FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions import copilot_background
from sot_tui.agents.sessions.session import (
    INTERRUPTED,
    CachedFileReader,
    Session,
    get_nested_text,
    get_nested_value,
    parse_pid,
)
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    PendingToolCall,
    TranscriptSummaryRules,
    parse_record_timestamp,
)
from sot_tui.base import processes
lazy from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
lazy from sot_tui.base.process_proof import ProcessInfoProvider

FOLDER = "session-state"


def read_sessions(
    files: CachedFileReader, logs: TranscriptFollower, procs: ProcessInfoProvider, folder: str
) -> Iterator[Session]:
    """Yield the open sessions in a Copilot CLI config folder."""
    for name in files.list_folder(f"{folder}/{FOLDER}"):
        session_dir = f"{folder}/{FOLDER}/{name}"
        locks = (
            parse_pid(file.removeprefix("inuse.").removesuffix(".lock"))
            for file in files.list_folder(session_dir)
            if file.startswith("inuse.") and file.endswith(".lock")
        )
        pid = next((pid for pid in locks if pid and _is_copilot_process(procs, pid)), 0)
        if pid and name.isprintable():
            workspace = files.read_and_parse(f"{session_dir}/workspace.yaml", _parse_workspace_yaml)
            title = wording.to_one_line(get_nested_text(workspace, "name"), wording.TITLE_CHARS)
            log = f"{session_dir}/events.jsonl"
            session = Session(
                copilot.TABLE.key,
                name,
                get_nested_text(workspace, "cwd"),
                get_nested_text(workspace, "name"),
                pid=pid,
                title=title,
            )
            summary = logs.read_summary(log, FORMAT)
            if summary is None:  # there is no log before the first prompt
                yield session.replace(report=StatusReport(IDLE, "", FILE))
            else:
                report = summary.to_status_report(hides_approvals=False)
                report = report.replace(parts=copilot_background.list_background_tasks(summary))
                yield summary.fill_session_from_summary(session.replace(report=report, transcript=log), 0.0)


def _is_copilot_process(procs: ProcessInfoProvider, pid: int) -> bool:
    argv = processes.read_arguments_or_process_name(pid)
    if procs.read_process_status(pid) is None:
        return False
    # Unreadable arguments do not prove that it is another program.
    return not argv or any(copilot.TABLE.program in arg for arg in argv)


def _parse_workspace_yaml(data: bytes) -> dict[str, str]:
    pairs = (line.partition(": ") for line in data.decode("utf-8", "replace").split("\n"))
    return {key: value.strip("'\"\r") for key, _, value in pairs if value and value[0] not in "|>"}


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    """Apply an event to the turn and to the background calls, which stay when a turn ends or the next one starts."""
    kind = get_nested_text(record, "type")
    data = record.get("data")
    now = parse_record_timestamp(record)
    background = {call.id: call for call in summary.calls if copilot_background.is_background_call(call)}
    own = summary.replace(calls=tuple(call for call in summary.calls if call.id not in background))

    ended = background.pop(copilot_background.find_ended_call_id(summary, record), None)
    if ended and kind == "system.notification" and own.turn != WORKING:
        own = own.with_turn_started(now).replace(is_notified_turn=True)
    if started := copilot_background.find_started_call(summary, record, now):
        background.setdefault(started.id, started)

    is_from_subagent = record.get("agentId") or get_nested_value(data, "parentToolCallId")
    if not is_from_subagent or _is_refusal_that_stops(kind, data):
        own = _apply_own_event(own, kind, data, now)
    elif kind == "permission.requested":
        request = _build_permission_call(copilot_background.REQUEST + get_nested_text(data, "requestId"), data, now)
        background[request.id] = request

    has_stopped = own.turn != summary.turn and own.turn in {"", INTERRUPTED}
    return own if has_stopped else own.replace(calls=(*background.values(), *own.calls))


def _is_refusal_that_stops(kind: str, data: object) -> bool:
    return kind == "permission.completed" and get_nested_value(data, "result", "interrupt") is True


def _apply_own_event(summary: ConversationSummary, kind: str, data: object, now: float) -> ConversationSummary:
    match kind:
        case "session.start" | "session.resume":
            return summary.replace(turn="", since=now, calls=())
        case "user.message":
            return summary.with_turn_started(now).with_user_message(
                events.extract_message_texts(get_nested_value(data, "content"))
            )
        case "assistant.turn_start":
            return summary.with_turn_started_if_idle(now)
        case "assistant.message":
            summary = summary.with_assistant_message(get_nested_text(data, "content"), now)
            # Copilot's "turn" is one model call. Only a message without tool calls ends a turn in our sense.
            return summary if get_nested_value(data, "toolRequests") else summary.with_turn_finished(now)
        case "abort":
            return summary.with_turn_interrupted(now)
        # No `abort` follows a hook's refusal.
        case _ if _is_refusal_that_stops(kind, data):
            return summary.with_turn_interrupted(now)
        case "session.error":
            return summary.with_turn_failed(get_nested_text(data, "message"), now)
        case _:
            return _apply_tool_event(summary, kind, data, now)


def _apply_tool_event(summary: ConversationSummary, kind: str, data: object, now: float) -> ConversationSummary:
    call_id = get_nested_text(data, "requestId") or get_nested_text(data, "toolCallId")
    if kind in {"permission.completed", "tool.execution_complete"}:
        return summary.with_tool_result(call_id, now)
    if kind == "permission.requested":
        return summary.with_pending_tool_call(_build_permission_call(call_id, data, now))
    if kind == "tool.execution_start" and get_nested_text(data, "toolName") == "exit_plan_mode":
        # The request to approve a plan is not logged, but this call lasts until it is answered.
        call = PendingToolCall(call_id, activity="", subject="the plan", since=now, needs_approval=True)
        return summary.with_pending_tool_call(call)
    if kind == "tool.execution_start" and get_nested_text(data, "toolName") == "ask_user":
        question = (
            get_nested_text(data, "arguments", "question")
            or get_nested_text(data, "arguments", "message")
            or "asks a question"
        )
        call = PendingToolCall(call_id, activity="", subject="", since=now, question=wording.to_one_line(question))
        return summary.with_pending_tool_call(call)
    if kind == "tool.execution_start":
        return summary.with_tool_call(
            call_id, get_nested_text(data, "toolName"), get_nested_value(data, "arguments"), now
        )
    return summary


def _build_permission_call(call_id: str, data: object, now: float) -> PendingToolCall:
    request = get_nested_value(data, "permissionRequest")
    subject = get_nested_text(request, "fullCommandText") or get_nested_text(request, "intention") or "a tool"
    return PendingToolCall(call_id, activity="", subject=wording.to_one_line(subject), since=now, needs_approval=True)


FORMAT = TranscriptSummaryRules(_add_record_to_summary, rb'\{"type": ?"(?:system\.message|session\.usage)')
