"""Finds the transcripts of running Claude Code sessions.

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
from sot_tui.agents.transcripts.summaries import claude_log
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import CachedFileReader, Session
    from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
    from sot_tui.agents.transcripts.summaries.summary import ConversationSummary

_LONGEST_PROJECT = 200
"""Claude Code shortens a longer folder name and adds a hash."""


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
        summary = self._logs.read_summary(path, claude_log.FORMAT) if path else None
        if summary is None:
            path = self._find_in_any_project(config_folder, session)
            summary = self._logs.read_summary(path, claude_log.FORMAT) if path else None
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
