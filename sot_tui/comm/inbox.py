"""Inboxes: append messages durably, read new ones, and count unread ones.

A writer has the inbox open only while it holds the lock (RT1-02). It first truncates any partial line that a dead
writer left (RT1-04), and returns only after flushing its own line (RT1-03). If the append fails, it restores the length
that it had found by seeking (RT1-05). On a machine that may append, readers take the lock shared (RDR-01). If it is
busy they must retry, never skip (RDR-04); on any other error they report it and read without the lock (RDR-08). The new
cursor is computed from the bytes already read (RDR-03). A line reported as `filed` must never be lost, and a partial
line must never be shown.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import cursor, frames, inbox_lock, mounts, unread_cache
from sot_tui.comm.inbox_lock import Grip, Held

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.comm.cursor import Offset
    from sot_tui.comm.home import Home

_BLOCK = 1 << 16
"""Block size for scanning backwards for a newline. Most lines are shorter."""
_READ_BLOCK = 1 << 20
_CURSOR_LIMIT = 4096
"""Maximum bytes read from a cursor file. A valid cursor is about a hundredth of this."""


# -- writing -----------------------------------------------------------------------------------------------------------


class Filed(NamedTuple):
    """The message was appended to the inbox and flushed to disk."""

    cut_bytes: int
    """Length of a dead writer's partial line that was truncated first, or 0."""


class NotFiled(NamedTuple):
    """The message could not be appended to the inbox."""

    reason: str
    """The reason to print in the FAILED line."""
    cut_bytes: int = 0
    """As in `Filed`. The truncation remains although the append failed."""


def file_lines(
    home: Home, handle: str, lines: bytes, manager: str | None = None, wait_s: float | None = None
) -> Filed | NotFiled:
    """Append one or more lines to the inbox of `handle`. Either all of them are stored or none is.

    Each line must end in its only newline. `manager` identifies this machine's lock manager, and is looked up from the
    mount by default. The caller must have checked that it matches the hub's record. `wait_s` is the lock timeout,
    `$SOT_INBOX_LOCK_WAIT_SECS` by default.
    """
    timeout = inbox_lock.wait_bound(inbox_lock.WRITE_WAIT) if wait_s is None else wait_s
    held = _take_to_write(home, handle, mounts.lock_identity(home) if manager is None else manager, timeout)
    if isinstance(held, inbox_lock.Busy):
        return NotFiled(f"the inbox lock for @{handle} was held for {timeout:g}s — nothing was appended")
    if isinstance(held, inbox_lock.Fault):
        return NotFiled(f"the inbox lock for @{handle} failed ({held.why}) — nothing was appended")
    try:
        return _append(home, home.inbox(handle), lines)
    finally:
        inbox_lock.release(home, held)


def cut_note(handle: str, outcome: Filed | NotFiled) -> str:
    """Return a note saying that a dead writer's partial line was truncated, or "" if there was none."""
    if not outcome.cut_bytes:
        return ""
    return f"note: cut {outcome.cut_bytes} bytes of an unterminated line a dead writer left in @{handle}'s inbox"


def _take_to_write(home: Home, handle: str, manager: str, wait_s: float) -> Held | inbox_lock.Busy | inbox_lock.Fault:
    held = inbox_lock.take(home, handle, Grip.WRITER, manager, wait_s)
    if isinstance(held, inbox_lock.Fault) and _make_missing_folder(home, home.inboxes):
        held = inbox_lock.take(home, handle, Grip.WRITER, manager, wait_s)
    return held


def _append(home: Home, path: str, lines: bytes) -> Filed | NotFiled:
    """Truncate any partial last line, then append and flush `lines`. A failed append is rolled back.

    The caller holds the inbox lock.
    """
    disk = home.disk
    cut_bytes = 0
    try:
        descriptor = disk.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT)
    except OSError as error:
        return NotFiled(_append_failed(error))
    try:
        length = disk.size(descriptor)
        if length and disk.read_at(descriptor, 1, length - 1) != b"\n":
            complete_length = _end_of_whole_lines(home, descriptor, length)
            disk.truncate(descriptor, complete_length)
            cut_bytes, length = length - complete_length, complete_length
        failure = _write_kept(home, descriptor, lines, length)
    except OSError as error:
        return NotFiled(_append_failed(error), cut_bytes)
    finally:
        with suppress(OSError):  # already flushed or rolled back, so a failed close changes nothing
            disk.close(descriptor)
    return NotFiled(failure, cut_bytes) if failure else Filed(cut_bytes)


def _write_kept(home: Home, descriptor: int, lines: bytes, length: int) -> str:
    """Append and flush `lines`. On failure, truncate the file to `length` and return the reason; otherwise ""."""
    disk = home.disk
    try:
        disk.write(descriptor, lines)
        disk.flush(descriptor)
        if not length:
            # This is the first line, so the directory entry must be flushed too, whoever created the file.
            disk.flush_folder(home.inboxes)
    except OSError as error:
        rollback_error = _cut_back(home, descriptor, length)
        return _append_failed(error) + (f"; and it could not be cut back: {rollback_error}" if rollback_error else "")
    except BaseException:
        _cut_back(home, descriptor, length)  # raised by a signal handler: an unflushed line is not filed
        raise
    return ""


def _cut_back(home: Home, descriptor: int, length: int) -> str:
    """Undo a failed append by truncating the file to `length`. Return the error message, or "" on success."""
    try:
        home.disk.truncate(descriptor, length)
    except OSError as error:
        return error.strerror or str(error)
    with suppress(OSError):
        home.disk.flush(descriptor)  # so that a crash does not bring the line back
    return ""


def _end_of_whole_lines(home: Home, descriptor: int, length: int) -> int:
    """Return the offset just after the last newline in the first `length` bytes, or 0 if there is none."""
    end = length
    while end:
        start = max(0, end - _BLOCK)
        newline = home.disk.read_at(descriptor, end - start, start).rfind(b"\n")
        if newline >= 0:
            return start + newline + 1
        end = start
    return 0


def _append_failed(error: OSError) -> str:
    return f"the append failed: {error.strerror or error}"


# -- reading ----------------------------------------------------------------------------------------------------------


class Busy(NamedTuple):
    """A writer holds the inbox lock, so the read must be retried. The cursor has not moved."""

    sentence: str


class Failed(NamedTuple):
    """The inbox exists but could not be read. This must not be treated as an empty inbox."""

    why: str
    """The error, worded to go in parentheses in a message."""


class Batch(NamedTuple):
    """The inbox lines after the read cursor, taken in one read under the lock."""

    lines: list[bytes]
    """The new lines without their newlines, including lines that are not valid messages."""
    start: int = 0
    """Number of lines shown before these."""
    total: int = 0
    """Number of complete lines in the inbox."""
    missing: bool = False
    """Whether the inbox file does not exist."""
    note: str = ""
    """A note for stderr, if the cursor had to step back."""
    warning: str = ""
    """A warning to show first, if the lock failed and the inbox was read without it."""


class Count(NamedTuple):
    """The amount of unread mail in an inbox."""

    unread: int
    """Number of lines after the cursor that someone else addressed to the handle."""
    total: int = 0
    """Number of complete lines in the inbox."""
    oldest: str = ""
    """The timestamp of the oldest unread message, as its sender wrote it."""
    warning: str = ""
    """A warning to show first, if the lock failed and the inbox was read without it."""
    newest: int = 0
    """The 1-based line number of the newest unread message, or 0 if there is none."""


def read_batch(
    home: Home, handle: str, manager: str | None = None, wait_s: float | None = None
) -> Batch | Busy | Failed:
    """Read the inbox lines after the cursor, under the shared lock. Call `write_cursor` to mark them as read.

    `manager` and `wait_s` are as for `count_unread`.
    """
    scan = _look(home, handle, manager, wait_s, batch=True)
    if scan is None:
        return Batch([], missing=True)
    if not isinstance(scan, _Seen):
        return scan
    position = scan.place.at
    note = f"note: the last line read from @{handle}'s inbox was cut back; reading from the line before it"
    return Batch(
        scan.lines, position.lines, position.total, note=note if position.stepped_back else "", warning=scan.warning
    )


class CursorMoved(NamedTuple):
    """The read cursor was saved, so the next poll starts after the batch."""


class CursorStays(NamedTuple):
    """The read cursor could not be saved, so the same messages will be shown again."""

    sentence: str


def write_cursor(home: Home, handle: str, batch: Batch) -> CursorMoved | CursorStays:
    """Advance the read cursor past `batch`, using the batch's own bytes. An empty batch changes nothing."""
    if not batch.lines:
        return CursorMoved()
    cursor_text = cursor.text(batch.start + len(batch.lines), batch.lines[-1])
    try:
        _replace_cursor(home, handle, cursor_text.encode("ascii"))
    except OSError as error:
        return CursorStays(
            f"WARNING: the read cursor for @{handle} could not be written ({error.strerror}) — "
            "these messages will show again"
        )
    return CursorMoved()


def unread(
    home: Home, handle: str, manager: str | None = None, wait_s: float | None = None, most: int | None = None
) -> Count | Busy | Failed:
    """Count the unread messages of `handle`, under the shared lock.

    `manager` is the lock manager that a writer on this machine would use, or "" if this machine may not append. It is
    looked up by default. `wait_s` is the lock timeout, `$SOT_INBOX_READ_WAIT_SECS` by default; 0 means one attempt.
    Counting stops at `limit` messages.

    Only the byte offsets are found under the lock. The lines between them are complete and flushed, so they stay valid
    after it is released. No writer waits while they are parsed, and they are streamed one at a time (decision 0020).
    """
    scan = _look(home, handle, manager, wait_s, batch=False, counts_on=most is None)
    if scan is None:
        return Count(0)
    if not isinstance(scan, _Seen):
        return scan
    counted, oldest, newest = scan.tally.unread, b"", scan.tally.newest
    try:
        lines = _lines_between(home, scan.descriptor, scan.place.start, scan.place.end)
        for line_number, line in enumerate(lines, scan.place.at.lines + 1):
            if frames.counts(line, handle):
                counted, newest = counted + 1, line_number
                oldest = oldest or line
                if counted == most:
                    break
    except OSError as error:
        return Failed(f"{error.strerror}")
    finally:
        _close(home, scan.descriptor)
    first = frames.parse_line(oldest) if counted and not scan.tally.unread else None
    since = first.ts if first else scan.tally.oldest
    unread_cache.keep(
        home, handle, unread_cache.Tally(scan.proof, scan.place.end, scan.place.at.total, counted, since, newest)
    )
    return Count(counted, scan.place.at.total, since, scan.warning, newest)


def read_failed(handle: str, failed: Failed) -> str:
    """Return the FAILED line for an inbox that could not be read."""
    return f"FAILED: the inbox for @{handle} could not be read ({failed.why}); nothing was shown"


def count_failed(handle: str, failed: Failed) -> str:
    """Return the warning that the end-of-turn hook shows when unread mail could not be counted (RDR-07)."""
    return f"WARNING: the unread count for @{handle} failed ({failed.why}) — run comm-poll.sh to read your mail"


def cursor_bytes(home: Home, handle: str) -> bytes:
    """Return the contents of a cursor file, or b"" if it is missing or unreadable.

    An empty cursor means line 0, so messages may be shown again but none is lost.
    """
    try:
        return home.disk.read_up_to(home.cursor(handle), _CURSOR_LIMIT)
    except OSError:
        return b""


def mailbox_stamp(home: Home, handle: str) -> tuple[object, ...]:
    """Return a value that changes whenever the unread count of `handle` may have changed. Costs two stat calls."""
    return (*_stamp(home, home.inbox(handle)), *_stamp(home, home.cursor(handle)))


class _Place(NamedTuple):
    """The byte range of the inbox lines after the read cursor."""

    at: Offset
    start: int
    end: int
    """The offset just after the last complete line."""


class _Seen(NamedTuple):
    """The result of inspecting an inbox under the shared lock."""

    place: _Place
    lines: list[bytes]
    """When reading a batch: the lines after the cursor, without their newlines."""
    descriptor: int
    """When counting: the inbox file, still open."""
    warning: str
    tally: unread_cache.Tally
    """The cached count of the lines before `unread_range`."""
    proof: tuple[object, ...]
    """The fingerprint to store with the next cached count."""


def _look(
    home: Home, handle: str, manager: str | None, wait_s: float | None, *, batch: bool, counts_on: bool = False
) -> _Seen | Busy | Failed | None:
    """Locate the unread lines of an inbox, under the shared lock if one applies. Return None if there is no inbox."""
    timeout = inbox_lock.wait_bound(inbox_lock.READ_WAIT) if wait_s is None else wait_s
    path = home.inbox(handle)
    held: Held | None = None
    warning = ""
    try:
        home.disk.close(home.disk.open(path, os.O_RDONLY))  # avoids creating a lock file for a missing inbox
        shared_manager = (mounts.appends_here(home) or "") if manager is None else manager
        if shared_manager:
            lock = inbox_lock.take(home, handle, Grip.READER, shared_manager, timeout)
            if isinstance(lock, inbox_lock.Busy):
                return Busy(f"the inbox for @{handle} is being written; try again")
            if isinstance(lock, Held):
                held = lock
            else:
                warning = _without_lock(handle, lock)
        # Read the cursor first: if another poll advances it meanwhile, it must not point past the bytes read here.
        cursor_data = cursor_bytes(home, handle)
        descriptor = home.disk.open(path, os.O_RDONLY)  # under the lock, so that NFS shows the current contents
        try:
            cached = unread_cache.last(home, handle, descriptor, cursor_data) if counts_on else unread_cache.Tally()
            unread_range = (
                _place_after(home, descriptor, cached) if cached.end else _place(home, descriptor, cursor_data)
            )
            # A timestamp cursor, or a count past the end, can refer to a different line once the inbox has grown.
            cacheable = (
                counts_on
                and not cursor.is_moment(cursor_data)
                and cursor.count_in(cursor_data) <= unread_range.at.total
            )
            fingerprint = unread_cache.proof(home, descriptor, cursor_data, unread_range.end) if cacheable else ()
            lines = list(_lines_between(home, descriptor, unread_range.start, unread_range.end)) if batch else []
        except OSError:
            _close(home, descriptor)
            raise
        if batch:
            _close(home, descriptor)
        return _Seen(unread_range, lines, descriptor, warning, cached, fingerprint)
    except FileNotFoundError:
        return None
    except OSError as error:
        return Failed(f"{error.strerror}")
    finally:
        if held is not None:
            inbox_lock.release(home, held)


def _place(home: Home, descriptor: int, cursor_data: bytes, start: int = 0) -> _Place:
    """Return the byte range of the lines after the cursor. Earlier lines are counted in blocks, not parsed."""
    size = home.disk.size(descriptor)
    if cursor.is_moment(cursor_data):
        content = b"".join(_blocks(home, descriptor, 0, size))
        read_position = cursor.offset(cursor_data, content)
        return _Place(
            read_position,
            cursor.line_start(content, read_position.lines, read_position.total),
            content.rfind(b"\n") + 1,
        )
    count = cursor.count_in(cursor_data)
    last_start = -1 if count else 0  # offset of line `count`, the last one shown
    total, position, end = 0, start, start
    for block in _blocks(home, descriptor, start, size):
        newlines = block.count(b"\n")
        if last_start < 0 and total + newlines >= count - 1:
            last_start = position + cursor.line_start(block, count - 1 - total, newlines)
        if newlines:
            end = position + block.rfind(b"\n") + 1
        total += newlines
        position += len(block)
    line = next(_lines_between(home, descriptor, last_start, end), b"") if 0 < count <= total else b""
    read_position = cursor.placed(cursor_data, total, line)
    if not read_position.lines:
        return _Place(read_position, 0, end)
    return _Place(read_position, last_start + len(line) + 1 if read_position.lines == count else last_start, end)


def _place_after(home: Home, descriptor: int, cached: unread_cache.Tally) -> _Place:
    """Return the byte range of the lines appended since a cached count."""
    appended = _place(home, descriptor, b"", cached.end)
    return _Place(cursor.Offset(cached.total, cached.total + appended.at.total), cached.end, appended.end)


def _lines_between(home: Home, descriptor: int, start: int, end: int) -> Iterator[bytes]:
    """Yield the complete lines in a byte range, without their newlines. A partial last line is skipped."""
    parts: list[bytes] = []
    for block in _blocks(home, descriptor, start, end):
        first, *more = block.split(b"\n")
        parts.append(first)
        if more:
            yield b"".join(parts)
            yield from more[:-1]
            parts = [more[-1]]


def _blocks(home: Home, descriptor: int, start: int, end: int) -> Iterator[bytes]:
    """Yield a byte range of a file in blocks, stopping early if the file was truncated meanwhile."""
    while start < end and (block := home.disk.read_at(descriptor, min(_READ_BLOCK, end - start), start)):
        yield block
        start += len(block)


def _close(home: Home, descriptor: int) -> None:
    with suppress(OSError):  # nothing was written
        home.disk.close(descriptor)


def _without_lock(handle: str, failure: inbox_lock.Fault) -> str:
    return (
        f"WARNING: the inbox lock for @{handle} failed ({failure.why}) — "
        "reading without it; a line may show twice, none is lost"
    )


def _replace_cursor(home: Home, handle: str, data: bytes) -> None:
    temp_path = f"{home.cursors}/.{handle}.cursor.{home.procs.pid()}.{home.procs.serial()}"
    try:
        home.disk.replace(temp_path, home.cursor(handle), data)
    except FileNotFoundError:
        if not _make_missing_folder(home, home.cursors):
            raise
        home.disk.replace(temp_path, home.cursor(handle), data)


def _make_missing_folder(home: Home, path: str) -> bool:
    """Create a missing subfolder of an existing comm home. Return whether this call created it."""
    try:
        home.disk.mkdir(path)
    except OSError:
        return False
    return True


def _stamp(home: Home, path: str) -> tuple[int, int, int] | tuple[()]:
    try:
        status = home.disk.stat(path)
    except OSError:
        return ()
    return (status.st_ino, status.st_size, status.st_mtime_ns)
