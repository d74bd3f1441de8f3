"""One session of an agent as a value, and how the files that tell of it are read. All texts in it are foreign."""

from __future__ import annotations

import json
import os

from sot_tui.agents.report import NOTHING, WORDS_LIMIT, Report
from sot_tui.agents.sessions.usage import NO_USAGE, Usage
from sot_tui.base.clock import seconds_of
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any, TypeVar

    from sot_tui.base.disk import Disk

    T = TypeVar("T")

READ_BYTES = 1 << 20
"""Bytes of one file that are read, from its beginning or its end."""

BY_BELL, BY_SERVER, BY_QUEUE = "bell", "server", "queue"
INTERRUPTED = "interrupted"
"""The kind of an `idle` report after a turn that the person stopped."""
MENU = "menu"
"""The kind of a report while a menu is open that the user has opened."""

_LAST_MOMENT = 1 << 35
_LAST_PID = 1 << 22


class Session(NamedTuple):
    """One open conversation."""

    agent: str
    id: str
    folder: str = ""
    name: str = ""
    report: Report = NOTHING
    pid: int = 0
    """Its process; 0 when that is not known, or not of this machine."""
    elsewhere: bool = False
    """It runs in a container or on another machine, so nothing proves that it still does."""
    terminal: str = ""
    pane: str = ""
    """Its pane, where it runs in tmux."""
    row: str = ""
    """The row that it runs in."""
    door: str = ""
    """How it can be told something while it is idle; empty when it cannot."""
    maybe_left: bool = False
    """Its terminal may have gone on to another thread, or have closed."""
    usage: Usage = NO_USAGE
    account: str = ""
    """Its agent's folder, which holds the login; empty for the default one."""
    transcript: str = ""
    """The path of its conversation's log; empty if there is none yet, or it is not readable from here."""
    title: str = ""
    """The conversation's title, else the start of its first prompt."""
    activity: str = ""
    """What its running turn does, such as "Running pytest -q"; empty outside a turn."""
    answer: str = ""
    """The start of its last answer, as plain text on one line."""
    place: str = ""
    """Where it runs, for the user: "tmux 2:api", "pts/3", "the background"; empty in a terminal of ours."""
    attach: str = ""
    """A command that brings it into a terminal, such as `claude attach ID`; empty if there is none."""
    tmux_socket: str = ""
    """The server of `pane`."""
    finished: float = 0.0
    """When its last turn ended normally; 0 during a turn, after any other end, and if an earlier process ran it."""
    unseen: bool = False
    """The user has not seen that answer."""


class Files:
    """Reads the agents' files; what a file says is worked out again only when the file has changed."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._known: dict[tuple[str, bool], tuple[tuple[int, int, int], Any]] = {}
        self._before: dict[tuple[str, bool], tuple[tuple[int, int, int], Any]] = {}

    def next_look(self) -> None:
        """Forget the files that the last look did not ask for."""
        self._before, self._known = self._known, {}

    def names(self, folder: str) -> list[str]:
        """Return the names in a folder, none where there is no folder; raises OSError for one that cannot be read."""
        try:
            return sorted(self._disk.listdir(folder))
        except (FileNotFoundError, NotADirectoryError):
            return []

    def read(self, path: str, parse: Callable[[bytes], T], *, end: bool = False) -> T:
        """Return what `parse` makes of a file's beginning or end; of no bytes where it cannot be read.

        Where it makes nothing of a file that is being rewritten, what the file said before stands.
        """
        known = self._before.get((path, end))
        try:
            found = self._disk.target_stat(path)
            stamp = (found.st_ino, found.st_size, found.st_mtime_ns)
            if known is None or known[0] != stamp:
                said = parse(self._bytes(path, max(0, found.st_size - READ_BYTES) if end else 0))
                known = (stamp, said if said or known is None else known[1])
        except (OSError, ValueError):
            return parse(b"")
        self._known[path, end] = known
        value: T = known[1]
        return value

    def written_at(self, path: str) -> float:
        """Return when a file was written whose beginning this look has read; 0 for any other."""
        known = self._known.get((path, False))
        return moment(known[0][2], 10**9) if known else 0.0

    def _bytes(self, path: str, offset: int) -> bytes:
        descriptor = self._disk.open(path, os.O_RDONLY)
        try:
            return self._disk.read_at(descriptor, READ_BYTES, offset)
        finally:
            self._disk.close(descriptor)


def object_in(data: bytes) -> dict[str, Any]:
    """Return the JSON object in some bytes, an empty one where there is none."""
    try:
        said = json.loads(data)
    except (ValueError, RecursionError):
        return {}
    return said if isinstance(said, dict) else {}


def newest_first(data: bytes) -> Iterator[dict[str, Any]]:
    """Yield the objects in the lines of a log, from its end."""
    return filter(None, map(object_in, reversed(data.split(b"\n"))))


def newest_with(data: bytes, word: bytes) -> Iterator[dict[str, Any]]:
    """Yield the objects in those lines of a log that have a word, from its end; no other line is parsed."""
    start = len(data)
    while (found := data.rfind(word, 0, start)) >= 0:
        start, end = data.rfind(b"\n", 0, found) + 1, data.find(b"\n", found)
        yield object_in(data[start : end if end >= 0 else None])


def at(said: object, *keys: str) -> Any:
    """Return what stands below some keys, None where nothing does."""
    for key in keys:
        said = said.get(key) if isinstance(said, dict) else None
    return said


def text(said: object, *keys: str) -> str:
    """Return the text below some keys within a bound, empty where there is none."""
    found = at(said, *keys)
    return found[:WORDS_LIMIT].encode("utf-8", "replace").decode() if isinstance(found, str) else ""


def moment(said: object, per_second: int = 1) -> float:
    """Return a number or a time of ISO 8601 in UTC as seconds since the epoch; 0 for what is neither."""
    if isinstance(said, str):
        return seconds_of(f"{said[:19]}Z") or 0.0
    return said / per_second if isinstance(said, int | float) and 0 < said < _LAST_MOMENT * per_second else 0.0


def pid_in(word: str) -> int:
    """Return the process that a part of a file's name stands for; 0 for none."""
    return int(word) if word.isascii() and word.isdecimal() and int(word) <= _LAST_PID else 0
