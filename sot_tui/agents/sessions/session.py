"""The `Session` record, and helpers for reading agents' JSON files. All text from those files is untrusted."""

import json
import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any
lazy import mmap

from msgspec import field

from sot_tui.agents.report import NO_REPORT, TEXT_LIMIT, StatusReport
from sot_tui.agents.sessions.usage import NO_USAGE, SessionUsage
from sot_tui.base import clock
from sot_tui.base.records import Record
lazy from sot_tui.base.disk import Disk

READ_BYTES = 1 << 20
"""The maximum number of bytes read from the start or end of a file."""

BY_SIGNAL_FILE = "bell"
"""A value of `Session.channel`: the agent is notified through a file that it watches."""
BY_SERVER = "server"
"""A value of `Session.channel`: the agent is notified through its server."""
BY_QUEUE = "queue"
"""A value of `Session.channel`: the agent is notified through its own message queue."""
INTERRUPTED = "interrupted"
"""The `kind` of an `idle` report after the user interrupted a turn."""
MENU = "menu"
"""The `kind` of a report while the user has a menu open."""
REVIEW_COPIES = "reviewer-copies"
"""The folder, in our state folder, below which reviewers run. They are jobs, and are not listed as sessions."""
SET_UP = "setup"
RESTART = "restart"
"""The values of `Session.missing_step`."""

_MAX_TIMESTAMP = 1 << 35
_MAX_PID = 1 << 22


class AsyncQuestion(Record):
    """A question or an urgent message for the user, after which the agent has worked on."""

    id: str
    """The agent's own id, which the answer repeats."""
    since: float
    text: str
    options: tuple[str, ...] = ()


class Session(Record):
    """An agent's open conversation, with its status and the terminal in which it runs."""

    agent: str
    """The key of the agent's definition, such as `claude`."""
    id: str
    """The agent's own id for the conversation."""
    folder: str = ""
    name: str = ""
    report: StatusReport = NO_REPORT
    pid: int = 0
    """0 if unknown or not on this machine."""
    elsewhere: bool = False
    """The session is in a container or on another machine, so it cannot be proved to be alive."""
    terminal: str = ""
    """The terminal device of the agent's stdin; empty if it is unknown."""
    pane: str = ""
    """The tmux pane id, if it runs in tmux."""
    row: str = ""
    """The id of the row in which it runs."""
    channel: str = field(default="", name="door")
    """How to notify the session of a message while it is idle: one of the `BY_` constants, or empty if we cannot."""
    maybe_left: bool = False
    """Whether the user may have left this Codex thread. Codex keeps a thread open for a while after that."""
    usage: SessionUsage = NO_USAGE
    account: str = ""
    """The agent's config folder, which holds the login; empty for the default folder."""
    transcript: str = ""
    """The transcript's path; empty if there is none yet or it is not readable from here."""
    title: str = ""
    """The conversation's title, else the start of its first prompt."""
    activity: str = ""
    """The current activity, such as "Running pytest -q"; empty between turns."""
    answer: str = ""
    """The start of the last answer, as one line of plain text."""
    place: str = ""
    """The location to display: "tmux 2:api", "pts/3", "the background"; empty in one of our terminals."""
    attach: str = ""
    """A command that opens the session in a terminal, such as `claude attach ID`; may be empty."""
    tmux_socket: str = ""
    """The socket of the tmux server that owns `pane`."""
    finished: float = 0.0
    """When the last turn finished normally; 0 during a turn, after any other outcome, or if an earlier process ran it.
    """
    unseen: bool = False
    """The user has not seen the last answer."""
    worktree: str = ""
    """The top of the linked git worktree that contains `folder`; empty if there is none."""
    missing_step: str = ""
    """`SET_UP` or `RESTART`, if the session asks in another terminal and that step would let the user answer here."""
    turn_started: float = 0.0
    """When the last turn started; 0 if that is unknown, or if an earlier process ran it."""
    answer_end: str = ""
    """How the last turn ended, as described in `transcripts/summaries/endings.py`."""
    wakes_at: float = 0.0
    """When the last timer that the agent has set for itself starts a turn; 0 if it has none."""
    ended_commands: str = ""
    """The commands that the agent had left running when we stopped it because its task was finished."""
    is_mail_turn: bool = False
    """A notice of new mail has started the last turn."""
    prompted_at: float = 0.0
    """When the last turn began, not counting turns started by a notice of new mail; 0 if unknown."""
    answered_at: float | None = None
    """Like `finished`, but also if an earlier process ran the turn."""
    is_upkeep_turn: bool = False
    """One of our prompts about the branch, such as to resolve a conflict, has started the last turn."""
    report_line: str = ""
    """The report line that stands: that of the last turn, or else an earlier question that no prompt has answered."""
    reported_at: float = 0.0
    """When the agent last wrote a report line, whether or not that still stands; 0 if unknown."""
    questions: tuple[AsyncQuestion, ...] = ()
    """The unanswered ones, oldest first."""


def drop_future_start(started_at: float, now: float) -> float:
    """Return when a process started, or 0 for unknown if the clock has since been set back to before that.

    Its new turns would otherwise be taken for those of an earlier process.
    """
    return 0.0 if started_at > now + clock.CLOCK_SLACK_SECS else started_at


class _CachedFile:
    """The parsed content of a file, and the file's status when it was read."""

    def __init__(self, status: os.stat_result, parsed: Any) -> None:
        self.inode = status.st_ino
        self.size = status.st_size
        self.mtime_ns = status.st_mtime_ns
        self.parsed = parsed

    def is_current(self, status: os.stat_result) -> bool:
        return self.inode == status.st_ino and self.size == status.st_size and self.mtime_ns == status.st_mtime_ns


class CachedFileReader:
    """Reads and parses agents' files, caching each result until the file changes."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._current: dict[tuple[str, bool], _CachedFile] = {}
        """The files read in this scan, by path and by whether the end was read."""
        self._previous: dict[tuple[str, bool], _CachedFile] = {}

    def evict_files_unused_in_last_scan(self) -> None:
        """Start a new scan, and drop the cached results of files that the previous scan did not read."""
        self._previous = self._current
        self._current = {}

    def list_folder(self, folder: str) -> list[str]:
        """Return a folder's sorted entries, or [] if it does not exist. Raises OSError if it is unreadable."""
        try:
            return sorted(self._disk.listdir(folder))
        except FileNotFoundError, NotADirectoryError:
            return []

    def read_and_parse[T](self, path: str, parse: Callable[[bytes], T], *, end: bool = False) -> T:
        """Return the result of `parse` for the start of a file, or for its tail if `end` is set.

        An unreadable file is parsed as b"". If `parse` returns an empty value, the file may be half-written, so the
        result of the previous read is returned instead.
        """
        cached = self._previous.get((path, end))
        try:
            status = self._disk.stat_following_links(path)
            if cached is None or not cached.is_current(status):
                offset = max(0, status.st_size - READ_BYTES) if end else 0
                with self._disk.opened(path, os.O_RDONLY) as descriptor:
                    parsed = parse(self._disk.read_at(descriptor, READ_BYTES, offset))
                if not parsed and cached is not None:  # the file may be half-written
                    parsed = cached.parsed
                cached = _CachedFile(status, parsed)
        except OSError, ValueError:
            return parse(b"")
        self._current[path, end] = cached
        value: T = cached.parsed
        return value

    def get_cached_mtime(self, path: str) -> float:
        """Return a file's modification time as `read_and_parse` saw it during the current scan, without disk access.

        Returns 0 if this scan has not read the start of the file. A scan begins with `evict_files_unused_in_last_scan`.
        """
        cached = self._current.get((path, False))
        return parse_timestamp(cached.mtime_ns, per_second=10**9) if cached else 0.0


def parse_json_object(data: bytes) -> dict[str, Any]:
    """Parse a JSON object. Returns {} if the data is invalid or not an object."""
    try:
        value = json.loads(data)
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}


def iter_records_newest_first(data: bytes) -> Iterator[dict[str, Any]]:
    """Yield the records of a JSON Lines log, last line first."""
    return filter(None, map(parse_json_object, reversed(data.split(b"\n"))))


def iter_records_containing_bytes(data: bytes, marker: bytes) -> Iterator[dict[str, Any]]:
    """Yield the records of a JSON Lines log whose line contains the bytes `marker`, last first.

    Other lines are not parsed.
    """
    start = len(data)
    while (index := data.rfind(marker, 0, start)) >= 0:
        start = data.rfind(b"\n", 0, index) + 1
        end = data.find(b"\n", index)
        yield parse_json_object(data[start : end if end >= 0 else None])


def search_log_backwards(path: str, marker: bytes) -> Iterator[dict[str, Any]]:
    """Like `iter_records_containing_bytes`, for a file of any size. One that cannot be read has no records."""
    with (
        suppress(OSError, ValueError),
        open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data,
    ):
        yield from iter_records_containing_bytes(data, marker)  # type: ignore[arg-type]  # it acts as bytes


def get_nested_value(data: object, *keys: str) -> Any:
    """Return the value at a path of keys in nested dicts, or None if it is missing."""
    for key in keys:
        data = data.get(key) if isinstance(data, dict) else None
    return data


def get_nested_text(data: object, *keys: str) -> str:
    """Return the string at a path of keys, truncated to `TEXT_LIMIT`, or "" if it is missing or not a string."""
    value = get_nested_value(data, *keys)
    return value[:TEXT_LIMIT].encode("utf-8", "replace").decode() if isinstance(value, str) else ""


def parse_timestamp(value: object, per_second: int = 1) -> float:
    """Convert a number or an ISO 8601 UTC string to seconds since the epoch. Returns 0 if it is neither."""
    if isinstance(value, str):
        # The first 19 characters end with the seconds, so any fraction is dropped.
        return clock.parse_timestamp(f"{value[:19]}Z") or 0.0
    return value / per_second if isinstance(value, int | float) and 0 < value < _MAX_TIMESTAMP * per_second else 0.0


def parse_pid(digits: str) -> int:
    """Parse a pid from part of a file name. Returns 0 if it is not a valid pid."""
    return int(digits) if digits.isascii() and digits.isdecimal() and int(digits) <= _MAX_PID else 0
