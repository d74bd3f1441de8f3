"""Codex' sessions by its files: a lock that is held while a thread is open, and the end of the thread's log.

The log does not say that a permission is asked for: a tool without a result runs, or waits for one. Sessions on the
shared server are known better by `codex_server`.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import codex, conversations
from sot_tui.agents.report import FILE, IDLE, NOTHING, Report
from sot_tui.agents.sessions.session import BY_QUEUE, Session, at, newest_first, object_in, text
from sot_tui.agents.transcripts.summaries import codex_log, wording
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base import lock_table, processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.agents.sessions.session import Files
    from sot_tui.agents.transcripts.summaries.follower import Follower
    from sot_tui.base.disk import Disk

FOLDER = codex.LOCKS


class Threads:
    """The open threads in one folder of Codex."""

    def __init__(self, files: Files, follower: Follower, disk: Disk, folder: str) -> None:
        self._files, self._follower, self._disk, self._folder = files, follower, disk, folder
        self._headers: dict[str, tuple[str, bool]] = {}
        self.logs: dict[str, str] = {}
        """The log of each that has one: it is searched for among all there are."""

    def sessions(self) -> Iterator[Session]:
        """Yield them, but for those of sub-agents."""
        known, self.logs = self.logs, {}
        headers, self._headers = self._headers, {}
        held = list(self._held())
        names = self._files.read(f"{self._folder}/session_index.jsonl", names_in, end=True) if held else {}
        for thread, pid, opened in held:
            log = known.get(thread) or next(iter(conversations.files_of(codex.TABLE, self._folder, thread)), "")
            if log:
                self.logs[thread] = log
            folder, is_part = header = headers.get(log) or self._files.read(log, _about)
            if folder:
                self._headers[log] = header
            if is_part:
                continue
            summary = self._follower.summary(log, codex_log.FORMAT)
            report = summary.report(hides_approvals=True) if summary else NOTHING
            if not log or 0 < report.since < int(opened) - 1:  # what stands there is of a process before this one
                report = Report(IDLE, "", FILE, opened)
            name, summary = names.get(thread, ""), summary or EMPTY
            session = Session(
                codex.TABLE.key,
                thread,
                folder or processes.folder_of(pid),
                name,
                report,
                pid,
                door=BY_QUEUE,
                usage=summary.usage,
                transcript=log,
                title=wording.one_line(name, wording.TITLE_CHARS),
            )
            yield summary.describe(session, opened - 1)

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
