"""Codex' sessions by its files: a lock that is held while a thread is open, and the end of the thread's log.

The log does not say that a permission is asked for: a tool without a result runs, or waits for one. Sessions on the
shared server are known better by `codex_server`.
"""

from __future__ import annotations

import os
from contextlib import suppress
from itertools import islice

from sot_tui.agents import codex, conversations
from sot_tui.agents.report import BLOCKED, ERROR, FILE, IDLE, WORKING, Report
from sot_tui.agents.sessions.session import (
    BY_QUEUE,
    INTERRUPTED,
    READ_BYTES,
    Session,
    at,
    moment,
    newest_first,
    newest_with,
    object_in,
    text,
)
from sot_tui.agents.sessions.usage import Usage, Window, percent
from sot_tui.base import lock_table, processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from sot_tui.agents.sessions.session import Files
    from sot_tui.base.disk import Disk

FOLDER = codex.LOCKS
_COUNTS = 8
"""How many counts of tokens are looked at, from the newest."""


class Threads:
    """The open threads in one folder of Codex."""

    def __init__(self, files: Files, disk: Disk, folder: str) -> None:
        self._files, self._disk, self._folder = files, disk, folder
        self.logs: dict[str, str] = {}
        """The log of each that has one: it is searched for among all there are."""

    def sessions(self) -> Iterator[Session]:
        """Yield them, but for those of sub-agents."""
        known, self.logs = self.logs, {}
        held = list(self._held())
        names = self._files.read(f"{self._folder}/session_index.jsonl", names_in, end=True) if held else {}
        for thread, pid, opened in held:
            log = known.get(thread) or next(iter(conversations.files_of(codex.TABLE, self._folder, thread)), "")
            if log:
                self.logs[thread] = log
            folder, is_part = self._files.read(log, _about)
            report, usage = self._files.read(log, lambda data: (_report(data), _usage(data)), end=True)
            if not log or 0 < report.since < int(opened) - 1:  # what stands there is of a process before this one
                report = Report(IDLE, "", FILE, opened)
            if not is_part:
                yield Session(
                    codex.TABLE.key,
                    thread,
                    folder or processes.folder_of(pid),
                    names.get(thread, ""),
                    report,
                    pid,
                    door=BY_QUEUE,
                    usage=usage,
                )

    def _held(self) -> Iterator[tuple[str, int, float]]:
        """Yield each thread whose lock is held, with its holder and the moment the lock was made."""
        threads = [name.removesuffix(".lock") for name in self._files.names(f"{self._folder}/{FOLDER}")]
        threads = list(filter(conversations.is_id, threads))
        if not threads or not os.path.exists("/proc/locks"):
            return
        holders = {one.inode: one.pid for one in lock_table.parse(self._disk.read("/proc/locks")) if not one.waits}
        for thread in threads:
            with suppress(FileNotFoundError):
                lock = self._disk.stat(f"{self._folder}/{FOLDER}/{thread}.lock")
                if lock.st_ino in holders:
                    yield thread, max(0, holders[lock.st_ino]), lock.st_mtime


def names_in(data: bytes) -> dict[str, str]:
    """Return each thread's newest name, by its id."""
    return {text(one, "id"): text(one, "thread_name") for one in reversed(list(newest_first(data)))}


def _about(data: bytes) -> tuple[str, bool]:
    """Return a thread's folder, and whether it is a sub-agent's."""
    said = object_in(data.partition(b"\n")[0]).get("payload")
    return text(said, "cwd"), at(said, "source", "subagent") is not None


def _report(data: bytes) -> Report:
    answered: set[str] = set()
    for event in newest_first(data):
        said, since = event.get("payload"), moment(event.get("timestamp"))
        kind = text(said, "type")
        if kind.endswith("_call_output"):
            answered.add(text(said, "call_id"))
        elif kind in {"function_call", "custom_tool_call"} and text(said, "call_id") not in answered:
            return _calling(said, since)
        elif kind == "task_started":
            return Report(WORKING, "", FILE, since)
        elif kind in {"task_complete", "turn_aborted"}:
            error = text(said, "error", "message")
            words = text(object_in(error.encode()), "error", "message") or error
            return Report(ERROR if error else IDLE, words, FILE, since, INTERRUPTED if kind == "turn_aborted" else "")
    # A log grows in turns alone: where all that was read holds no end of one, it goes on.
    return Report(WORKING if answered or len(data) >= READ_BYTES else IDLE if data else "", "", FILE)


def _usage(data: bytes) -> Usage:
    """Return the newest figures; a count may lack the context or the plan, or be of one model's own allowance."""
    turn = next((one for one in newest_with(data, b'"turn_context"') if one.get("type") == "turn_context"), {})
    usage = Usage(text(turn, "payload", "model"), at=moment(turn.get("timestamp")))
    for event in islice(newest_with(data, b'"token_count"'), _COUNTS):
        info, limits = at(event, "payload", "info"), at(event, "payload", "rate_limits")
        told = moment(event.get("timestamp"))
        context = percent(at(info, "last_token_usage", "total_tokens"), at(info, "model_context_window"))
        if usage.context is None and context is not None:
            usage = usage._replace(context=context, at=told)
        if not usage.windows and text(limits, "limit_id") in {"", codex.TABLE.key}:
            windows = tuple(
                Window(int(moment(at(one, "window_minutes"))), used, moment(at(one, "resets_at")), told)
                for one in (at(limits, "primary"), at(limits, "secondary"))
                if (used := percent(at(one, "used_percent"))) is not None
            )
            usage = usage._replace(windows=windows, at=usage.at or told)
    return usage


def _calling(said: Any, since: float) -> Report:
    given = object_in(str(at(said, "arguments")).encode("utf-8", "replace"))
    questions = given.get("questions")
    if text(said, "name") == "request_user_input" and isinstance(questions, list) and questions:
        return Report(BLOCKED, text(questions[0], "question"), FILE, since, "question")
    return Report(WORKING, text(given, "cmd") or text(said, "name"), FILE, since, unsure=True)
