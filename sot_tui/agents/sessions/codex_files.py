"""Reads Codex sessions from files: the lock held while a thread is open, and the tail of the thread's log.

The log does not record permission requests, so a tool call without a result is either running or awaiting approval. For
sessions on Codex's shared server, the `codex_server` module can tell which.

The menu "Implement this plan?" exists only in Codex's terminal: the server sends no request for it, and a No is not
recorded anywhere.
"""

import errno
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from sot_tui.agents import codex, conversations
from sot_tui.agents.adapters.interface import ProposedPlan
from sot_tui.agents.channels.request_form import string_or_empty
from sot_tui.agents.report import FILE, IDLE, NO_REPORT, PARTS_LIMIT, WORKING, BackgroundTask, StatusReport
from sot_tui.agents.sessions import codex_questions, tmux_panes
from sot_tui.agents.sessions.session import (
    BY_QUEUE,
    CachedFileReader,
    Session,
    drop_future_start,
    get_nested_text,
    get_nested_value,
    iter_records_newest_first,
    parse_json_object,
    search_log_backwards,
)
from sot_tui.agents.transcripts.summaries import codex_log, wording
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base import processes
from sot_tui.base.records import Record
lazy from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
lazy from sot_tui.base.disk import Disk

FOLDER = codex.LOCKS
QUESTION = "Implement this plan?"


class _LogHeader(Record):
    folder: str
    is_subagent: bool
    main_thread: str
    """The thread that the user talks to, also for the sub-agent of a sub-agent."""
    task_name: str
    """Empty unless the model has started this sub-agent. Codex has some of its own, such as its reviewer."""


class CodexThreadReader:
    """Reads the open threads in one Codex config folder."""

    def __init__(self, files: CachedFileReader, follower: TranscriptFollower, disk: Disk, folder: str) -> None:
        self._files = files
        self._follower = follower
        self._disk = disk
        self._folder = folder
        self._headers: dict[str, _LogHeader] = {}
        """By log path."""
        self._thread_ids: set[str] = set()
        self.logs: dict[str, str] = {}
        """Log paths by thread id. Cached, because finding one means searching all logs."""

    def has_new_threads(self) -> bool:
        """Return whether a thread's lock file has appeared since the last call of `read_sessions`."""
        return not self._thread_ids.issuperset(self._list_thread_ids())

    def read_sessions(self, codex_pids: Iterable[int] = (), now: float = float("inf")) -> Iterator[Session]:
        """Yield a session for each open thread. A sub-agent that works is a background task of its main thread.

        On macOS, a thread is found only if one of the processes in `codex_pids` has it open.
        """
        # Both caches are rebuilt from the threads that are open now, which drops the closed ones.
        previous_logs = self.logs
        self.logs = {}
        headers = self._headers
        self._headers = {}
        held = list(self._find_open_threads(codex_pids))
        names = read_thread_names(self._files, self._folder) if held else {}
        sessions = []
        subagents: dict[str, list[BackgroundTask]] = {}
        for thread, pid, opened in held:
            log = previous_logs.get(thread) or self._find_log(thread)
            if log:
                self.logs[thread] = log
            header = headers.get(log) or self._files.read_and_parse(log, _parse_log_header)
            if header.folder:
                self._headers[log] = header
            if header.is_subagent and not header.task_name:
                continue
            session = Session(
                agent=codex.TABLE.key,
                id=thread,
                folder=header.folder or processes.read_cwd(pid) or "",
                name=names.get(thread, ""),
                pid=pid,
                channel=BY_QUEUE,
                transcript=log,
            )
            session = self._fill_session_from_log(session, opened, now)
            if not header.is_subagent:
                sessions.append(session.replace(questions=codex_questions.read_open_questions(log)))
            elif session.report.state == WORKING:
                task = BackgroundTask(thread, WORKING, f"sub-agent {header.task_name}", session.turn_started)
                subagents.setdefault(header.main_thread, []).append(task)
        for session in sessions:
            parts = tuple(subagents.get(session.id, ()))[:PARTS_LIMIT]
            yield session.replace(report=session.report.replace(parts=parts))

    def _fill_session_from_log(self, session: Session, opened: float, now: float) -> Session:
        started_at = drop_future_start(opened, now)
        summary = self._follower.read_summary(session.transcript, codex_log.FORMAT)
        report = summary.to_status_report(hides_approvals=True) if summary else NO_REPORT
        is_from_earlier_process = 0 < report.since < int(started_at) - 1
        if is_from_earlier_process or not session.transcript:
            report = StatusReport(IDLE, "", FILE, opened)
        summary = summary or EMPTY
        title = wording.to_one_line(session.name, wording.TITLE_CHARS)
        session = session.replace(report=report, usage=summary.usage, title=title)
        return summary.fill_session_from_summary(session, started_at - 1)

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


def _parse_log_header(data: bytes) -> _LogHeader:
    payload = parse_json_object(data.partition(b"\n")[0]).get("payload")
    return _LogHeader(
        folder=get_nested_text(payload, "cwd"),
        is_subagent=get_nested_value(payload, "source", "subagent") is not None,
        main_thread=get_nested_text(payload, "session_id"),
        task_name=get_nested_text(payload, "agent_path").rpartition("/")[2],
    )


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
