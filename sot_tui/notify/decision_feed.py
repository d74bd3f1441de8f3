"""Follows the decision log like `tail -F`, and describes new entries for the user.

Entries from before the first poll are skipped. The file is kept open, so a rotated log is read to its end before any
later one. A truncated log is read from the start. If the log grows too fast, only the newest part is shown. Skipped
entries are reported. A partial line is held until it is complete.
"""

from __future__ import annotations

import errno
import os
import stat
from contextlib import suppress

from sot_tui.base.errors import Unreadable
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible
from sot_tui.notify import decision_log, decision_outcome, engine_pushes
from sot_tui.notify.decision_outcome import Came

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.notify.decision_outcome import Decided

LOOK_BYTES = 1 << 16
"""The most that one poll reads from a file: about 200 decisions."""
LOST = "the log of decisions was put aside more than once since the last look: some may not be shown"
_WORD_CHARS = 120
"""The maximum length of each displayed field. Titles are shorter than this."""


class News(NamedTuple):
    """A decision log entry, described for the user."""

    words: str
    good: bool
    """False when a push was not delivered."""
    pushed: bool
    """Whether the event was meant to be pushed. False for silent events and dry runs."""
    at: float | None = None
    """Seconds since the epoch; None if the entry has no valid time."""


class _Read(NamedTuple):
    """An open log file, with its device and inode and the read offset."""

    descriptor: int
    file: tuple[int, int]
    at: int


class Following:
    """Reads the entries added to the decision log since the last poll. The caller must close it."""

    def __init__(self, home: Home, state_dir: str) -> None:
        self._home = home
        self._path = f"{state_dir}/{decision_log.NAME}"
        self._read: _Read | None = None
        self._aside: object = None
        """The identity of the rotated log at the last poll. A change means that the log was rotated again."""
        self._begun = False
        self._found: list[News] = []
        """Entries read but not yet returned, so that a poll that fails halfway loses none."""

    def close(self) -> None:
        self._now_read(None)

    def news(self) -> list[News]:
        """Return the entries added since the last call. Raises Unreadable if the log cannot be read."""
        try:
            self._look()
        except OSError as error:
            raise Unreadable(f"{self._path} could not be read: {error.strerror or error}") from error
        self._begun = True
        entries, self._found = self._found, []
        return entries

    def _look(self) -> None:
        previous = self._read
        self._take_in()
        current = self._opened(self._path)
        rotated = self._mark_aside()
        if not self._begun and previous is None:
            self._now_read(current and current._replace(at=self._home.disk.size(current.descriptor)))
        elif previous is None or current is None or current.file != previous.file:
            # After two rotations, the current `.1` file lies between the one we were reading and the new log.
            known_files = {log.file for log in (previous, current) if log is not None}
            if rotated is not None and rotated != self._aside and rotated[:2] not in known_files:
                self._now_read(self._opened(f"{self._path}.1"))
                self._found.append(News(LOST, good=False, pushed=False))
                self._take_in()
            if current is not None:
                self._now_read(current)
                self._take_in()
        else:
            self._home.disk.close(current.descriptor)
        self._aside = rotated

    def _now_read(self, log: _Read | None) -> None:
        previous, self._read = self._read, log
        if previous is not None:
            with suppress(OSError):
                self._home.disk.close(previous.descriptor)

    def _mark_aside(self) -> tuple[int, int, int] | None:
        try:
            status = self._home.disk.target_stat(f"{self._path}.1")
        except FileNotFoundError:
            return None
        return status.st_dev, status.st_ino, status.st_ctime_ns

    def _opened(self, path: str) -> _Read | None:
        try:
            descriptor = self._home.disk.open(path, os.O_RDONLY | os.O_NONBLOCK)  # opening a FIFO would block
        except FileNotFoundError:
            return None
        try:
            return _Read(descriptor, _file(self._home.disk.open_stat(descriptor)), 0)
        except OSError:
            self._home.disk.close(descriptor)
            raise

    def _take_in(self) -> None:
        """Read the new lines of the current file into the pending entries."""
        if self._read is None:
            return
        descriptor, _, offset = self._read
        size = self._home.disk.size(descriptor)
        offset = offset if offset <= size else 0  # the file was truncated
        skipped = max(0, size - offset - LOOK_BYTES)
        data = self._home.disk.read_at(descriptor, LOOK_BYTES, offset + skipped)
        complete_bytes = data.rfind(b"\n") + 1
        self._read = self._read._replace(at=offset + skipped + complete_bytes)
        if skipped:
            message = f"{skipped} bytes of decisions came at once and are not shown: {visible(self._path)}"
            self._found.append(News(message, good=False, pushed=False))
        self._found += [entry for line in data[:complete_bytes].split(b"\n") if (entry := of_line(line))]


def _file(status: os.stat_result) -> tuple[int, int]:
    if not stat.S_ISREG(status.st_mode):
        raise OSError(errno.EINVAL, "it is no file")
    return status.st_dev, status.st_ino


def of_line(line: bytes) -> News | None:
    """Describe one log line for the user. Return None if it is not a valid decision."""
    decision = decision_outcome.of_line(line)
    if decision is None:
        return None
    message, good = _words(decision)
    pushed = decision.came not in {Came.UNPUSHED, Came.REHEARSED}
    return News(message, good, pushed, decision_outcome.moment(decision.at))


def _words(decision: Decided) -> tuple[str, bool]:
    harness, event, reason, title = (
        visible(field, _WORD_CHARS) for field in (decision.harness, decision.event, decision.reason, decision.title)
    )
    reason = reason.replace("root completion", "turn finished")  # the protocol's term stays in the log
    subject = f"“{title}”" if title else f"{harness} {event}"
    match decision.came:
        case Came.UNPUSHED:
            return f"{harness} {event}: no push ({reason})", True
        case Came.REHEARSED:
            return f"a rehearsal of {subject}: nothing was sent ({reason})", True
        case Came.FAILED:
            retry_note = (
                "; it is tried again"
                if decision.harness == engine_pushes.HARNESS and decision.event in engine_pushes.TRIED_AGAIN
                else ""
            )
            return f"{subject} was not delivered ({reason}){retry_note}", False
        case Came.HELD_BACK:
            return f"{subject} is held back until the quiet hours are over ({reason})", True
        case Came.OVER_LIMIT:
            return f"{subject} will come in a digest, to stay within the server's limit ({reason})", True
        case Came.SENT:
            return f"{subject} was pushed ({reason})", True
