"""Finds and summarises the transcripts of running Claude Code sessions.

A transcript is usually `projects/<working folder>/<id>.jsonl`. But a conversation that is resumed in another folder
keeps its old file, and entering or leaving a worktree moves the file. So if the usual file is missing, all projects are
searched. A new session has no file until its first prompt, so a search that found nothing is repeated only after the
session's status or folder has changed.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress

from sot_tui.agents import claude, conversations
from sot_tui.agents.doors.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_timestamp
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    TranscriptSummaryRules,
    parse_record_timestamp,
)
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.agents.sessions.session import CachedFileReader, Session
    from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower

_LONGEST_PROJECT = 200
"""Claude Code shortens a longer folder name and adds a hash."""
_NO_TURN = ("<command-", "<local-command-", "<bash-", "/")
"""Prefixes of slash command and `!` command records. If one starts a turn, the agent's next record shows that."""


class _TranscriptSearchResult(NamedTuple):
    path: str | None
    session_version: tuple[str, str, float]
    """The session's folder, state and time of its last status change, as of the search."""


class ClaudeTranscriptReader:
    """Finds and summarises the transcripts of running Claude Code sessions, and caches searches between scans."""

    def __init__(self, files: CachedFileReader, logs: TranscriptFollower) -> None:
        self._files, self._logs = files, logs
        self._current: dict[tuple[str, str, int], _TranscriptSearchResult] = {}
        self._previous: dict[tuple[str, str, int], _TranscriptSearchResult] = {}

    def evict_searches_unused_in_last_scan(self) -> None:
        """Start a new scan, and drop the search results that the previous scan did not need."""
        self._previous, self._current = self._current, {}

    def read_transcript(self, config_folder: str, session: Session) -> tuple[str, ConversationSummary] | None:
        """Return the path and summary of a session's transcript, or None if it has none that can be read."""
        path = self._find_usual_path(config_folder, session)
        summary = self._logs.read_summary(path, FORMAT) if path else None
        if summary is None:
            path = self._find_in_any_project(config_folder, session)
            summary = self._logs.read_summary(path, FORMAT) if path else None
        return (path, summary) if path and summary else None

    def _find_usual_path(self, config_folder: str, session: Session) -> str | None:
        projects, project = f"{config_folder}/projects", re.sub("[^A-Za-z0-9]", "-", session.folder)
        if len(project) <= _LONGEST_PROJECT:
            return f"{projects}/{project}/{session.id}.jsonl"
        names = (name for name in self._files.list_folder(projects) if name.startswith(project[:_LONGEST_PROJECT]))
        return next(filter(os.path.exists, (f"{projects}/{name}/{session.id}.jsonl" for name in names)), None)

    def _find_in_any_project(self, config_folder: str, session: Session) -> str | None:
        key = (config_folder, session.id, session.pid)
        version = (session.folder, session.report.state, session.report.since)
        result = self._current.get(key) or self._previous.get(key)
        if result is None or not (os.path.exists(result.path) if result.path else result.session_version == version):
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
    notice = get_nested_text(record, "content")
    if notice.startswith(("Usage limit reached", "Automatic continue")):  # the latter: cancelled, stopped or turned off
        return summary._replace(continues_at_reset="set to continue automatically" in notice)
    return summary


def _apply_user_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    content, now = get_nested_value(record, "message", "content"), parse_record_timestamp(record)
    results = [
        get_nested_text(block, "tool_use_id")
        for block in list_or_empty(content)
        if get_nested_value(block, "type") == "tool_result"
    ]
    for call_id in results:
        summary = summary.with_tool_result(call_id, now)
    parts = events.extract_message_texts(content)
    if any(part.startswith("[Request interrupted") for part in parts):
        return summary.with_turn_interrupted(now)
    if results or not parts or record.get("isMeta") or parts[0].startswith(_NO_TURN):
        return summary
    return summary.with_turn_started(now).with_first_prompt(events.event_from_prompt(parts)[1])


def _apply_assistant_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    content, now = get_nested_value(record, "message", "content"), parse_record_timestamp(record)
    message = "\n".join(events.extract_message_texts(content))
    if record.get("isApiErrorMessage"):
        return summary.with_turn_failed(get_nested_text(message), now)._replace(
            limit_resets=parse_timestamp(get_nested_value(record, "quotaLimits", "resetsAt"))
        )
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
)
