"""Reads Codex sessions (threads) from files: the lock held while a thread is open, and the tail of the thread's log.

The log does not record permission requests, so a tool call without a result is either running or awaiting approval. For
sessions on Codex's shared server, the `codex_server` module can tell which.
"""

from __future__ import annotations

import errno
from contextlib import suppress

from sot_tui.agents import codex, conversations
from sot_tui.agents.report import FILE, IDLE, NO_REPORT, StatusReport
from sot_tui.agents.sessions.session import (
    BY_QUEUE,
    Session,
    get_nested_text,
    get_nested_value,
    iter_records_newest_first,
    parse_json_object,
)
from sot_tui.agents.transcripts.summaries import codex_log, wording
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from sot_tui.agents.sessions.session import CachedFileReader
    from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
    from sot_tui.base.disk import Disk

FOLDER = codex.LOCKS


class CodexThreadReader:
    """Reads the open threads in one Codex config folder."""

    def __init__(self, files: CachedFileReader, follower: TranscriptFollower, disk: Disk, folder: str) -> None:
        self._files, self._follower, self._disk, self._folder = files, follower, disk, folder
        self._headers: dict[str, tuple[str, bool]] = {}
        self._thread_ids: set[str] = set()
        self.logs: dict[str, str] = {}
        """Log paths by thread id. Cached, because finding one means searching all logs."""

    def has_new_threads(self) -> bool:
        """Return whether a thread's lock file has appeared since the last call of `read_sessions`."""
        return not self._thread_ids.issuperset(self._list_thread_ids())

    def read_sessions(self, codex_pids: Iterable[int] = ()) -> Iterator[Session]:
        """Yield a session for each open thread, except sub-agent threads.

        On macOS, a thread is found only if one of the processes in `codex_pids` has it open.
        """
        previous_logs, self.logs = self.logs, {}
        headers, self._headers = self._headers, {}
        held = list(self._find_open_threads(codex_pids))
        names = read_thread_names(self._files, self._folder) if held else {}
        for thread, pid, opened in held:
            log = previous_logs.get(thread) or next(
                iter(conversations.find_transcript_files(codex.TABLE, self._folder, thread)), ""
            )
            if log:
                self.logs[thread] = log
            folder, is_subagent = header = headers.get(log) or self._files.read_and_parse(log, _parse_log_header)
            if folder:
                self._headers[log] = header
            if is_subagent:
                continue
            summary = self._follower.read_summary(log, codex_log.FORMAT)
            report = summary.to_status_report(hides_approvals=True) if summary else NO_REPORT
            if not log or 0 < report.since < int(opened) - 1:  # the log's last state is from an earlier process
                report = StatusReport(IDLE, "", FILE, opened)
            name, summary = names.get(thread, ""), summary or EMPTY
            session = Session(
                codex.TABLE.key,
                thread,
                folder or processes.read_cwd(pid) or "",
                name,
                report,
                pid,
                door=BY_QUEUE,
                usage=summary.usage,
                transcript=log,
                title=wording.to_one_line(name, wording.TITLE_CHARS),
            )
            yield summary.fill_session_from_summary(session, opened - 1)

    def _find_open_threads(self, codex_pids: Iterable[int]) -> Iterator[tuple[str, int, float]]:
        """Yield each open Codex thread's id, the pid that holds its lock file, and when that file was created."""
        self._thread_ids = set(self._list_thread_ids())
        threads, locks = {}, {}
        for thread in sorted(self._thread_ids):
            path = f"{self._folder}/{FOLDER}/{thread}.lock"
            with suppress(FileNotFoundError):
                threads[path], locks[path] = thread, self._disk.stat(path)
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
    return {
        get_nested_text(entry, "id"): get_nested_text(entry, "thread_name")
        for entry in reversed(list(iter_records_newest_first(data)))
    }


def _parse_log_header(data: bytes) -> tuple[str, bool]:
    """Return a thread's working directory, and whether it belongs to a sub-agent, from its log's first line."""
    payload = parse_json_object(data.partition(b"\n")[0]).get("payload")
    return get_nested_text(payload, "cwd"), get_nested_value(payload, "source", "subagent") is not None
