"""Reads Codex sessions from files: the lock held while a thread is open, and the tail of the thread's log.

The log does not record permission requests, so a tool call without a result is either running or awaiting approval. For
sessions on Codex's shared server, the `codex_server` module can tell which.

The menu "Implement this plan?" exists only in Codex's terminal: the server sends no request for it, and a No is not
recorded anywhere.
"""

from __future__ import annotations

import errno
from contextlib import suppress

from sot_tui.agents import codex, conversations
from sot_tui.agents.adapters.interface import ProposedPlan
from sot_tui.agents.channels.request_form import string_or_empty
from sot_tui.agents.report import FILE, IDLE, NO_REPORT, WORKING, StatusReport
from sot_tui.agents.sessions import tmux_panes
from sot_tui.agents.sessions.session import (
    BY_QUEUE,
    CachedFileReader,
    Session,
    drop_future_start,
    get_nested_text,
    get_nested_value,
    iter_records_newest_first,
    parse_json_object,
    parse_timestamp,
    search_log_backwards,
)
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage, compute_capped_percent
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import endings, wording
from sot_tui.agents.transcripts.summaries.summary import (
    EMPTY,
    ConversationSummary,
    TranscriptSummaryRules,
    parse_record_timestamp,
)
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from typing import Any

    from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
    from sot_tui.base.disk import Disk

FOLDER = codex.LOCKS
QUESTION = "Implement this plan?"


class CodexThreadReader:
    """Reads the open threads in one Codex config folder."""

    def __init__(self, files: CachedFileReader, follower: TranscriptFollower, disk: Disk, folder: str) -> None:
        self._files = files
        self._follower = follower
        self._disk = disk
        self._folder = folder
        self._headers: dict[str, tuple[str, bool]] = {}
        """By log path: the thread's working folder, and whether it is a sub-agent's."""
        self._thread_ids: set[str] = set()
        self.logs: dict[str, str] = {}
        """Log paths by thread id. Cached, because finding one means searching all logs."""

    def has_new_threads(self) -> bool:
        """Return whether a thread's lock file has appeared since the last call of `read_sessions`."""
        return not self._thread_ids.issuperset(self._list_thread_ids())

    def read_sessions(self, codex_pids: Iterable[int] = (), now: float = float("inf")) -> Iterator[Session]:
        """Yield a session for each open thread, except sub-agent threads.

        On macOS, a thread is found only if one of the processes in `codex_pids` has it open.
        """
        # Both caches are rebuilt from the threads that are open now, which drops the closed ones.
        previous_logs = self.logs
        self.logs = {}
        headers = self._headers
        self._headers = {}
        held = list(self._find_open_threads(codex_pids))
        names = read_thread_names(self._files, self._folder) if held else {}
        for thread, pid, opened in held:
            started_at = drop_future_start(opened, now)
            log = previous_logs.get(thread) or self._find_log(thread)
            if log:
                self.logs[thread] = log
            header = headers.get(log) or self._files.read_and_parse(log, _parse_log_header)
            folder, is_subagent = header
            if folder:
                self._headers[log] = header
            if is_subagent:
                continue
            summary = self._follower.read_summary(log, FORMAT)
            report = summary.to_status_report(hides_approvals=True) if summary else NO_REPORT
            if not log or 0 < report.since < int(started_at) - 1:  # the log's last state is from an earlier process
                report = StatusReport(IDLE, "", FILE, opened)
            name = names.get(thread, "")
            summary = summary or EMPTY
            session = Session(
                agent=codex.TABLE.key,
                id=thread,
                folder=folder or processes.read_cwd(pid) or "",
                name=name,
                report=report,
                pid=pid,
                channel=BY_QUEUE,
                usage=summary.usage,
                transcript=log,
                title=wording.to_one_line(name, wording.TITLE_CHARS),
            )
            yield summary.fill_session_from_summary(session, started_at - 1)

    def _find_log(self, thread: str) -> str:
        paths = conversations.find_transcript_files(codex.TABLE, self._folder, thread)
        return paths[0] if paths else ""

    def _find_open_threads(self, codex_pids: Iterable[int]) -> Iterator[tuple[str, int, float]]:
        """Yield each open Codex thread's id, the pid that holds its lock file, and when that file was created."""
        self._thread_ids = set(self._list_thread_ids())
        threads = {}
        locks = {}
        for thread in sorted(self._thread_ids):
            path = f"{self._folder}/{FOLDER}/{thread}.lock"
            with suppress(FileNotFoundError):  # the thread has just closed
                locks[path] = self._disk.stat(path)
                threads[path] = thread
        holders = processes.find_lock_holders(locks, codex_pids) if locks else {}
        if holders is processes.UNKNOWN:
            raise OSError(errno.EIO, "the system does not tell which threads are open")
        for path, pid in holders.items():
            yield threads[path], pid, locks[path].st_mtime

    def _list_thread_ids(self) -> Iterator[str]:
        names = (name.removesuffix(".lock") for name in self._files.list_folder(f"{self._folder}/{FOLDER}"))
        return filter(conversations.is_valid_conversation_id, names)


def read_thread_names(files: CachedFileReader, folder: str) -> dict[str, str]:
    """Return each thread's latest name, by thread id."""
    return files.read_and_parse(f"{folder}/session_index.jsonl", _parse_thread_names, end=True)


def _parse_thread_names(data: bytes) -> dict[str, str]:
    names = {
        get_nested_text(entry, "id"): get_nested_text(entry, "thread_name")
        for entry in reversed(list(iter_records_newest_first(data)))
    }
    return {thread: name for thread, name in names.items() if not wording.is_about_mail_notice(name)}


def _parse_log_header(data: bytes) -> tuple[str, bool]:
    """Return a thread's working directory, and whether it belongs to a sub-agent, from its log's first line."""
    payload = parse_json_object(data.partition(b"\n")[0]).get("payload")
    return get_nested_text(payload, "cwd"), get_nested_value(payload, "source", "subagent") is not None


def find_pending_plan(files: CachedFileReader, session: Session, environ: Mapping[str, str]) -> ProposedPlan | None:
    """Return the plan that ended a session's last turn, unless its tmux pane shows that the menu has closed."""
    if not session.finished or (session.maybe_left and not session.pid):
        return None
    (markdown,) = files.read_and_parse(session.transcript, parse_last_plan, end=True)
    if not markdown:
        return None
    if session.tmux_socket:
        screen = tmux_panes.capture_pane_text(session.tmux_socket, session.pane, environ)
        if screen and QUESTION not in screen:
            return None
    return ProposedPlan(session.id, session.row, session.finished, QUESTION, markdown)


def parse_last_plan(log: bytes) -> tuple[str]:
    """Return `(plan,)` for the plan proposed in the last turn of a Codex log, or `("",)` if that turn has none.

    The tuple keeps the result truthy. `CachedFileReader` would take a bare "" for a half-written file, and return the
    previous plan.
    """
    for record in iter_records_newest_first(log):
        payload = record.get("payload")
        if get_nested_value(payload, "type") == "task_started":
            break
        if (
            get_nested_value(payload, "type") == "item_completed"
            and get_nested_value(payload, "item", "type") == "Plan"
        ):
            return (string_or_empty(get_nested_value(payload, "item", "text")),)
    return ("",)


def read_last_ordinary_turn_id(log: str) -> str | None:
    """Return the id of a log's last turn, or None if that is a review or a compaction.

    Those two log no `turn_context` while they run. Neither has an ordinary turn in its first moments.
    """
    started = next(search_log_backwards(log, b'"task_started"'), None)
    context = next(search_log_backwards(log, b'"turn_context"'), None)
    turn_id = get_nested_text(started, "payload", "turn_id")
    return turn_id if turn_id and turn_id == get_nested_text(context, "payload", "turn_id") else None


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    payload = record.get("payload")
    now = parse_record_timestamp(record)
    kind = get_nested_text(payload, "type")
    if record.get("type") == "turn_context" or kind == "token_count":
        return summary._replace(usage=_update_usage_from_record(summary.usage, record))
    if kind == "task_started":
        return summary.with_turn_started(now)
    if kind == "turn_aborted":
        return summary.with_turn_interrupted(now)
    if kind == "task_complete":
        return _apply_turn_end(summary, payload, now)
    return _apply_response_item(summary, kind, payload, now)


def _apply_turn_end(summary: ConversationSummary, payload: object, now: float) -> ConversationSummary:
    error = get_nested_text(payload, "error", "message")
    if error:
        return summary.with_turn_failed(wording.extract_error_message(error), now)
    summary = summary.with_turn_started_if_idle(now)
    # The record repeats the last message. Its time is after the Stop hook's, so it must not date a report line again.
    answer = string_or_empty(get_nested_value(payload, "last_agent_message"))
    if endings.quote_ending(answer) != summary.answer_end:
        summary = summary.with_assistant_message(answer, now)
    return summary.with_turn_finished(now)


def _apply_response_item(summary: ConversationSummary, kind: str, item: object, now: float) -> ConversationSummary:
    """Add a tool call, a tool result or a message to the summary. Any other item changes nothing."""
    if kind.endswith("_call_output"):
        return summary.with_tool_result(get_nested_text(item, "call_id"), now)
    if kind in {"function_call", "custom_tool_call"}:
        encoded = str(get_nested_value(item, "arguments")).encode("utf-8", "replace")
        # A custom tool has no JSON arguments. Its input is a field of the item itself.
        arguments = parse_json_object(encoded) or item
        return summary.with_tool_call(get_nested_text(item, "call_id"), get_nested_text(item, "name"), arguments, now)
    if get_nested_value(item, "role") == "user":
        return summary.with_user_message(events.extract_message_texts(get_nested_value(item, "content")))
    if get_nested_value(item, "role") == "developer" and _is_notice_after_answer(summary, item):
        return summary.with_turn_held_for_mail(now)
    if get_nested_value(item, "role") == "assistant" and not summary.error:
        return summary.with_assistant_message(
            "\n".join(events.extract_message_texts(get_nested_value(item, "content"))), now
        )
    return summary


def _is_notice_after_answer(summary: ConversationSummary, message: object) -> bool:
    """Return whether a message is a notice of mail that makes a turn go on although the model has answered."""
    has_answered = summary.turn == WORKING and bool(summary.last_step)
    texts = events.extract_message_texts(get_nested_value(message, "content"))
    return has_answered and any(text.startswith(events.MAIL_NOTICE_TAG) for text in texts)


def _update_usage_from_record(usage: SessionUsage, record: dict[str, Any]) -> SessionUsage:
    """Update the usage figures from a log record.

    Figures that the record lacks keep their values. Rate limits that apply to only one model are ignored.
    """
    now = parse_timestamp(record.get("timestamp"))
    payload = record.get("payload")
    if record.get("type") == "turn_context":
        return usage._replace(model=get_nested_text(payload, "model"), at=now if usage.context is None else usage.at)
    info = get_nested_value(payload, "info")
    limits = get_nested_value(payload, "rate_limits")
    context = compute_capped_percent(
        get_nested_value(info, "last_token_usage", "total_tokens"), get_nested_value(info, "model_context_window")
    )
    if context is not None:
        usage = usage._replace(context=context, at=now)
    windows = []
    for key in ("primary", "secondary"):
        window = get_nested_value(limits, key)
        used = compute_capped_percent(get_nested_value(window, "used_percent"))
        if used is not None:
            minutes = int(parse_timestamp(get_nested_value(window, "window_minutes")))
            resets = parse_timestamp(get_nested_value(window, "resets_at"))
            windows.append(RateLimitWindow(minutes, used, resets, at=now))
    if windows and get_nested_text(limits, "limit_id") in {"", codex.TABLE.key}:
        return usage._replace(windows=tuple(windows), at=usage.at or now)
    return usage


FORMAT = TranscriptSummaryRules(
    _add_record_to_summary,
    rb'\{"timestamp":[^,]*+, ?(?:"ordinal":[^,]*+, ?)?"type": ?"(?:(?!response_item"|event_msg"|turn_context")'
    rb'|event_msg", ?"payload": ?\{"type": ?"item_)',
    lambda summary: summary.is_last_turn_outcome_known and bool(summary.usage.model and summary.usage.windows),
)
