"""Finds and summarises the transcripts of running Claude Code sessions.

A transcript is usually `projects/<working folder>/<id>.jsonl`. But a conversation that is resumed in another folder
keeps its old file, and entering or leaving a worktree moves the file. So if the usual file is missing, all projects are
searched. A new session has no file until its first prompt, so a search that found nothing is repeated only after the
session's status or folder has changed.

A session in `/srv/shop` writes `projects/-srv-shop/<id>.jsonl`. Four records, without their other fields:

    {"type": "user", "message": {"content": "Run the tests"}}
    {"type": "assistant", "message": {"content": [
        {"type": "tool_use", "id": "t1", "name": "Bash", "input": {"command": "make test"}}]}}
    {"type": "user", "message": {"content": [{"type": "tool_result", "tool_use_id": "t1"}]}}
    {"type": "assistant", "message": {"content": [{"type": "text", "text": "All pass."}], "stop_reason": "end_turn"}}

They start a turn, open the call `make test`, close it, and end the turn as `DONE` with the answer "All pass."
"""

import os
import re
from contextlib import suppress
from typing import Any

from sot_tui.agents import claude, conversations
from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.sessions.session import (
    CachedFileReader,
    Session,
    get_nested_text,
    get_nested_value,
    parse_timestamp,
)
from sot_tui.agents.transcripts import events, senders
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    TranscriptSummaryRules,
    WakeUp,
    parse_record_timestamp,
)
from sot_tui.base.records import Record
lazy from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower

_LONGEST_PROJECT = 200
"""Claude Code shortens a longer folder name and adds a hash."""
_EARLY_FIRE_SECS = 120.0
_NO_TURN = ("<command-", "<local-command-", "<bash-", "/")
"""Prefixes of slash command and `!` command records. If one starts a turn, the agent's next record shows that."""


class _TranscriptSearchResult(Record):
    """The cached outcome of searching all projects for a session's transcript. `path` is None if none was found."""

    path: str | None
    session_version: tuple[str, str, float]
    """The session's folder, state and time of its last status change, as of the search."""

    def is_current(self, session_version: tuple[str, str, float]) -> bool:
        """A file that was found counts while it exists. A failed search counts until the session changes."""
        return os.path.exists(self.path) if self.path else self.session_version == session_version


class ClaudeTranscriptReader:
    """Finds and summarises the transcripts of running Claude Code sessions, and caches searches between scans."""

    def __init__(self, files: CachedFileReader, logs: TranscriptFollower) -> None:
        self._files = files
        self._logs = logs
        self._current: dict[tuple[str, str, int], _TranscriptSearchResult] = {}
        self._previous: dict[tuple[str, str, int], _TranscriptSearchResult] = {}

    def evict_searches_unused_in_last_scan(self) -> None:
        """Start a new scan, and drop the search results that the previous scan did not need."""
        self._previous = self._current
        self._current = {}

    def read_transcript(self, config_folder: str, session: Session) -> tuple[str, ConversationSummary] | None:
        """Return the path and summary of a session's transcript, or None if it has none that can be read."""
        path = self._find_usual_path(config_folder, session)
        summary = self._logs.read_summary(path, FORMAT) if path else None
        if summary is None:
            path = self._find_in_any_project(config_folder, session)
            summary = self._logs.read_summary(path, FORMAT) if path else None
        return (path, summary) if path and summary else None

    def _find_usual_path(self, config_folder: str, session: Session) -> str | None:
        projects = f"{config_folder}/projects"
        project = re.sub("[^A-Za-z0-9]", "-", session.folder)
        if len(project) <= _LONGEST_PROJECT:
            return f"{projects}/{project}/{session.id}.jsonl"
        names = (name for name in self._files.list_folder(projects) if name.startswith(project[:_LONGEST_PROJECT]))
        candidates = (f"{projects}/{name}/{session.id}.jsonl" for name in names)
        return next((path for path in candidates if os.path.exists(path)), None)

    def _find_in_any_project(self, config_folder: str, session: Session) -> str | None:
        key = (config_folder, session.id, session.pid)
        version = (session.folder, session.report.state, session.report.since)
        result = self._current.get(key) or self._previous.get(key)
        if result is None or not result.is_current(version):
            result = _TranscriptSearchResult(_find_newest_transcript(config_folder, session.id), version)
        self._current[key] = result
        return result.path


def _find_newest_transcript(config_folder: str, session_id: str) -> str | None:
    modified: dict[str, float] = {}
    for path in conversations.find_transcript_files(claude.TABLE, config_folder, session_id):
        with suppress(OSError):
            modified[path] = os.stat(path).st_mtime
    return max(modified, key=modified.__getitem__, default=None)


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    # Neither a sub-agent's records nor the summary of a compaction belong to the main turn.
    if record.get("isSidechain") or record.get("isCompactSummary"):
        return summary
    match get_nested_text(record, "type"):
        case "user":
            return _apply_user_record(summary, record)
        case "assistant":
            return _apply_assistant_record(summary, record)
        case "system":
            return _apply_system_record(summary, record)
        case "custom-title":
            return summary.with_conversation_name(get_nested_text(record, "customTitle"))
        case "ai-title" if not summary.name:
            return summary.with_conversation_name(get_nested_text(record, "aiTitle"))
        case _:
            return summary


def _apply_system_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    if record.get("subtype") == "turn_duration":
        return summary.with_turn_finished(parse_record_timestamp(record))
    if record.get("subtype") == "stop_hook_summary" and _has_held_turn_for_mail(record):
        return summary.with_turn_held_for_mail(parse_record_timestamp(record))
    if record.get("subtype") == "scheduled_task_fire":  # it does not say which, and a timer can fire early
        later = sorted(summary.wake_ups, key=lambda timer: timer.due_at)
        is_due = later and later[0].due_at < parse_record_timestamp(record) + _EARLY_FIRE_SECS
        return summary.replace(wake_ups=tuple(later[1:])) if is_due else summary
    notice = get_nested_text(record, "content")
    if notice.startswith(("Usage limit reached", "Automatic continue")):  # the latter: cancelled, stopped or turned off
        return summary.replace(continues_at_reset="set to continue automatically" in notice)
    return summary


def _has_held_turn_for_mail(record: dict[str, Any]) -> bool:
    notices = (*list_or_empty(record.get("hookAdditionalContext")), *list_or_empty(record.get("hookErrors")))
    return any(events.HELD_FOR_MAIL.search(str(notice)) for notice in notices)


def _apply_user_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    content = get_nested_value(record, "message", "content")
    now = parse_record_timestamp(record)
    results = [
        get_nested_text(block, "tool_use_id")
        for block in list_or_empty(content)
        if get_nested_value(block, "type") == "tool_result"
    ]
    for call_id in results:
        summary = summary.with_tool_result(call_id, now)
    if results:
        summary = _apply_timer_result(summary, record.get("toolUseResult"), now)
    parts = events.extract_message_texts(content)
    if any(part.startswith("[Request interrupted") for part in parts):
        return summary.with_turn_interrupted(now)
    if results or not parts:
        return summary
    if record.get("isMeta") and not senders.is_agent_message(parts[0]):
        return summary
    if parts[0].startswith(_NO_TURN):
        return summary.with_first_prompt(events.event_from_prompt(parts)[1])
    return summary.with_turn_started(now).with_user_message(parts)


def _apply_timer_result(summary: ConversationSummary, result: object, now: float) -> ConversationSummary:
    """Follow the results of ScheduleWakeup, CronCreate and CronDelete. A recurring job counts only once."""
    if not isinstance(result, dict):
        return summary
    if "scheduledFor" in result:
        return summary.with_wake_up(WakeUp("", now, parse_timestamp(result["scheduledFor"], 1000)))
    job = get_nested_text(result, "id")
    if job and ("nextFireAt" in result or len(result) == 1):  # a deletion answers with the id alone
        return summary.with_wake_up(WakeUp(job, now, parse_timestamp(result.get("nextFireAt"), 1000)))
    return summary


def _apply_assistant_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    """Add a record of type `assistant` to the summary: an API error, or the model's text and tool calls."""
    content = get_nested_value(record, "message", "content")
    now = parse_record_timestamp(record)
    message = "\n".join(events.extract_message_texts(content))
    if record.get("isApiErrorMessage"):
        return summary.with_turn_failed(get_nested_text(message), now).replace(
            limit_resets=parse_timestamp(get_nested_value(record, "quotaLimits", "resetsAt"))
        )
    # Claude Code wrote this message itself. It is not the model's answer.
    if get_nested_value(record, "message", "model") == "<synthetic>":
        return summary
    summary = summary.with_assistant_message(message, now)
    for block in list_or_empty(content):
        if get_nested_value(block, "type") == "tool_use":
            summary = summary.with_tool_call(
                get_nested_text(block, "id"), get_nested_text(block, "name"), get_nested_value(block, "input"), now
            )
    if message and get_nested_value(record, "message", "stop_reason") == "end_turn":
        return summary.with_turn_finished(now)
    return summary


FORMAT = TranscriptSummaryRules(
    _add_record_to_summary,
    rb'\{"type": ?"(?!user"|assistant"|system"|custom-title"|ai-title")'
    rb'|\{"parentUuid":[^,]*+, ?"isSidechain": ?(?:true|false, ?"attachment")',
    lambda summary: summary.is_last_turn_outcome_known,  # Claude Code repeats the title near the end
    (b'"scheduledFor"', b'"nextFireAt"'),
)
