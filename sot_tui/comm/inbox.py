"""Inboxes: append messages durably, read new ones, and count unread ones.

Each message is one line. A message reported as delivered must never be lost, and a partial line must never be shown.

A writer has the inbox open only while it holds the lock (RT1-02). It first removes any partial line that a crashed
writer left (RT1-04), and returns only after flushing its own line (RT1-03). If the append fails, it truncates the file
to its earlier length, measured by seeking (RT1-05).

Readers take a shared lock if their machine is allowed to write to inboxes (RDR-01). If the lock is busy, they must try
again later (RDR-04). On any other lock error, they report it and read without the lock (RDR-08). The new cursor is
computed from the bytes that were read, not from a second read (RDR-03).
"""

import os
from collections.abc import Iterator
from contextlib import suppress

from sot_tui.base.records import Record
from sot_tui.comm import cursor, frames, inbox_lock, mounts, unread_cache
from sot_tui.comm.cursor import ReadPosition
from sot_tui.comm.inbox_lock import HeldInboxLock, LockMode
lazy from sot_tui.comm.home import CommHome

_BACKWARD_BLOCK_BYTES = 1 << 16
"""Block size for scanning backwards for a newline. Most lines are shorter."""
_READ_BLOCK_BYTES = 1 << 20
_MAX_CURSOR_BYTES = 4096
"""Maximum bytes read from a cursor file. A valid cursor is about a hundredth of this."""


# -- writing -----------------------------------------------------------------------------------------------------------


class MessagesAppended(Record):
    """The message was appended to the inbox and flushed to disk."""

    cut_bytes: int
    """Length of a dead writer's partial line that was truncated first, or 0."""


class AppendFailed(Record):
    """The message could not be appended to the inbox."""

    reason: str
    """The reason to print in the FAILED line."""
    cut_bytes: int = 0
    """As in `MessagesAppended`. The truncation remains although the append failed."""


def append_lines(
    home: CommHome, handle: str, lines: bytes, manager: str | None = None, wait_s: float | None = None
) -> MessagesAppended | AppendFailed:
    """Append one or more lines to the inbox of the address `handle`. Either all of them are stored or none is.

    Each line must end in a newline and contain no other. `manager` names this machine's file locking system, and is
    looked up by default. The caller must already have checked that it matches the `inbox-lock-manager` file. `wait_s`
    is the lock timeout, `$SOT_INBOX_LOCK_WAIT_SECS` by default.
    """
    timeout = inbox_lock.read_lock_timeout_from_env(inbox_lock.WRITE_TIMEOUT_VARIABLE) if wait_s is None else wait_s
    if manager is None:
        manager = mounts.identify_file_locking_system(home)
    held = _acquire_write_lock(home, handle, manager, timeout)
    if isinstance(held, inbox_lock.InboxLockTimeout):
        return AppendFailed(f"the inbox lock for @{handle} was held for {timeout:g}s — nothing was appended")
    if isinstance(held, inbox_lock.InboxLockFailed):
        return AppendFailed(f"the inbox lock for @{handle} failed ({held.why}) — nothing was appended")
    try:
        return _append_while_locked(home, home.inbox_path(handle), lines)
    finally:
        inbox_lock.release_inbox_lock(home, held)


def format_removed_partial_line_note(handle: str, outcome: MessagesAppended | AppendFailed) -> str:
    """Return a note that a partial line left by a crashed writer was removed from the inbox, or "" if none was."""
    if not outcome.cut_bytes:
        return ""
    return f"note: cut {outcome.cut_bytes} bytes of an unterminated line a dead writer left in @{handle}'s inbox"


def _acquire_write_lock(
    home: CommHome, handle: str, manager: str, wait_s: float
) -> HeldInboxLock | inbox_lock.InboxLockTimeout | inbox_lock.InboxLockFailed:
    held = inbox_lock.acquire_inbox_lock(home, handle, LockMode.WRITER, manager, wait_s)
    if isinstance(held, inbox_lock.InboxLockFailed) and _make_missing_folder(home, home.inbox_folder):
        held = inbox_lock.acquire_inbox_lock(home, handle, LockMode.WRITER, manager, wait_s)
    return held


def _append_while_locked(home: CommHome, path: str, lines: bytes) -> MessagesAppended | AppendFailed:
    """Append `lines` to an inbox and flush them. The caller must hold the inbox lock.

    A partial last line left by a crashed writer is removed first. A failed append is rolled back.
    """
    disk = home.disk
    cut_bytes = 0
    try:
        descriptor = disk.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT)
    except OSError as error:
        return AppendFailed(_format_append_error(error))
    try:
        length = disk.size(descriptor)
        if length and disk.read_at(descriptor, 1, length - 1) != b"\n":
            complete_length = _find_end_of_last_complete_line(home, descriptor, length)
            disk.truncate(descriptor, complete_length)
            cut_bytes = length - complete_length
            length = complete_length
        failure = _write_and_flush(home, descriptor, lines, length)
    except OSError as error:
        return AppendFailed(_format_append_error(error), cut_bytes)
    finally:
        with suppress(OSError):  # already flushed or rolled back, so a failed close changes nothing
            disk.close(descriptor)
    return AppendFailed(failure, cut_bytes) if failure else MessagesAppended(cut_bytes)


def _write_and_flush(home: CommHome, descriptor: int, lines: bytes, length: int) -> str:
    """Append `lines` to the inbox and flush them. Return "" on success, or the reason for the failure.

    After a failure the file is truncated back to `length`.
    """
    disk = home.disk
    try:
        disk.write(descriptor, lines)
        disk.flush(descriptor)
        if not length:
            # This is the first line, so the directory entry must be flushed too, whoever created the file.
            disk.flush_folder(home.inbox_folder)
    except OSError as error:
        reason = _format_append_error(error)
        rollback_error = _roll_back_append(home, descriptor, length)
        if rollback_error:
            reason += f"; and it could not be cut back: {rollback_error}"
        return reason
    except BaseException:
        _roll_back_append(home, descriptor, length)  # raised by a signal handler: an unflushed line is not filed
        raise
    return ""


def _roll_back_append(home: CommHome, descriptor: int, length: int) -> str:
    """Undo a failed append by truncating the file to `length`. Return the error message, or "" on success."""
    try:
        home.disk.truncate(descriptor, length)
    except OSError as error:
        return error.strerror or str(error)
    with suppress(OSError):
        home.disk.flush(descriptor)  # so that a crash does not bring the line back
    return ""


def _find_end_of_last_complete_line(home: CommHome, descriptor: int, length: int) -> int:
    """Return the offset just after the last newline in the first `length` bytes, or 0 if there is none."""
    end = length
    while end:
        start = max(0, end - _BACKWARD_BLOCK_BYTES)
        newline = home.disk.read_at(descriptor, end - start, start).rfind(b"\n")
        if newline >= 0:
            return start + newline + 1
        end = start
    return 0


def _format_append_error(error: OSError) -> str:
    return f"the append failed: {error.strerror or error}"


# -- reading ----------------------------------------------------------------------------------------------------------


class InboxBusy(Record):
    """A writer holds the inbox lock, so the read must be retried. The cursor has not moved."""

    message: str


class InboxReadFailed(Record):
    """The inbox exists but could not be read. This must not be treated as an empty inbox."""

    why: str
    """The error, worded to go in parentheses in a message."""


class UnreadMessageBatch(Record):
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


class UnreadCount(Record):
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


def read_unread_batch(
    home: CommHome, handle: str, manager: str | None = None, wait_s: float | None = None
) -> UnreadMessageBatch | InboxBusy | InboxReadFailed:
    """Read an inbox's unread lines under its shared lock. Call `save_read_position` afterwards to mark them as read.

    `manager` names this machine's file locking system, and `wait_s` is the lock timeout. See `count_unread` for their
    defaults.
    """
    scan = _lock_inbox_and_find_unread_range(home, handle, manager, wait_s, batch=True)
    if scan is None:
        return UnreadMessageBatch([], missing=True)
    if not isinstance(scan, _InboxScanResult):
        return scan
    position = scan.unread_range.position
    note = f"note: the last line read from @{handle}'s inbox was cut back; reading from the line before it"
    return UnreadMessageBatch(
        scan.lines, position.lines, position.total, note=note if position.stepped_back else "", warning=scan.warning
    )


class ReadPositionSaved(Record):
    """The result of saving the read cursor successfully. The next poll starts after the messages just read."""


class ReadPositionNotSaved(Record):
    """The read cursor could not be saved, so the same messages will be shown again."""

    message: str


def save_read_position(
    home: CommHome, handle: str, batch: UnreadMessageBatch
) -> ReadPositionSaved | ReadPositionNotSaved:
    """Mark the messages in `batch` as read, by saving the inbox's cursor just after them.

    The inbox is not read again. An empty batch changes nothing.
    """
    if not batch.lines:
        return ReadPositionSaved()
    cursor_text = cursor.format_cursor(batch.start + len(batch.lines), batch.lines[-1])
    try:
        _replace_cursor_file(home, handle, cursor_text.encode("ascii"))
    except OSError as error:
        return ReadPositionNotSaved(
            f"WARNING: the read cursor for @{handle} could not be written ({error.strerror}) — "
            "these messages will show again"
        )
    return ReadPositionSaved()


def count_unread(
    home: CommHome, handle: str, manager: str | None = None, wait_s: float | None = None, limit: int | None = None
) -> UnreadCount | InboxBusy | InboxReadFailed:
    """Count the unread messages in the inbox of the address `handle`, stopping at `limit` if given.

    `manager` names this machine's file locking system, and is looked up by default. It is "" on a machine that may not
    write to inboxes. `wait_s` is the lock timeout, `$SOT_INBOX_READ_WAIT_SECS` by default; 0 means one attempt.

    The inbox's shared lock is held only to find where the unread lines start and end. They are parsed after it is
    released, so that writers need not wait. That is safe because they are complete and flushed.
    """
    scan = _lock_inbox_and_find_unread_range(home, handle, manager, wait_s, batch=False, use_cache=limit is None)
    if scan is None:
        return UnreadCount(0)
    if not isinstance(scan, _InboxScanResult):
        return scan
    counted = scan.cached.unread
    oldest = b""
    newest = scan.cached.newest
    try:
        lines = _iter_lines_in_byte_range(home, scan.descriptor, scan.unread_range.start, scan.unread_range.end)
        for line_number, line in enumerate(lines, scan.unread_range.position.lines + 1):
            if frames.is_message_addressed_to(line, handle):
                counted += 1
                newest = line_number
                oldest = oldest or line
                if counted == limit:
                    break
    except OSError as error:
        return InboxReadFailed(f"{error.strerror}")
    finally:
        _close_quietly(home, scan.descriptor)
    # If the cache already counted unread mail, the oldest message is among that.
    first = frames.parse_inbox_line(oldest) if counted and not scan.cached.unread else None
    since = first.ts if first else scan.cached.oldest
    unread_cache.store_cached_count(
        home,
        handle,
        unread_cache.CachedUnreadCount(
            scan.fingerprint, scan.unread_range.end, scan.unread_range.position.total, counted, since, newest
        ),
    )
    return UnreadCount(counted, scan.unread_range.position.total, since, scan.warning, newest)


def format_read_error(handle: str, failed: InboxReadFailed) -> str:
    """Return the FAILED line for an inbox that could not be read."""
    return f"FAILED: the inbox for @{handle} could not be read ({failed.why}); nothing was shown"


def format_unread_count_error(handle: str, failed: InboxReadFailed) -> str:
    """Return the warning that the end-of-turn hook shows when unread mail could not be counted (RDR-07)."""
    return f"WARNING: the unread count for @{handle} failed ({failed.why}) — run comm-poll.sh to read your mail"


def read_cursor_file(home: CommHome, handle: str) -> bytes:
    """Return the contents of a cursor file, or b"" if it is missing or unreadable.

    An empty cursor means line 0, so messages may be shown again but none is lost.
    """
    try:
        return home.disk.read_with_size_limit(home.cursor_path(handle), _MAX_CURSOR_BYTES)
    except OSError:
        return b""


def read_inbox_and_cursor_fingerprint(home: CommHome, handle: str) -> tuple[object, ...]:
    """Return a fingerprint of an inbox and its read position, which changes whenever the unread count may have.

    It costs only two stat calls.
    """
    inbox_part = home.disk.fingerprint(home.inbox_path(handle)) or ()
    cursor_part = home.disk.fingerprint(home.cursor_path(handle)) or ()
    return (*inbox_part, *cursor_part)


class _UnreadRange(Record):
    """The byte range of an inbox's unread lines."""

    position: ReadPosition
    start: int
    end: int
    """The offset just after the last complete line."""


class _InboxScanResult(Record):
    """The result of inspecting an inbox under the shared lock."""

    unread_range: _UnreadRange
    lines: list[bytes]
    """When reading a batch: the lines after the cursor, without their newlines."""
    descriptor: int
    """When counting: the inbox file, still open."""
    warning: str
    cached: unread_cache.CachedUnreadCount
    """The cached count of the lines before `unread_range`."""
    fingerprint: tuple[object, ...]
    """The fingerprint to store with the next cached count."""


def _lock_inbox_and_find_unread_range(
    home: CommHome, handle: str, manager: str | None, wait_s: float | None, *, batch: bool, use_cache: bool = False
) -> _InboxScanResult | InboxBusy | InboxReadFailed | None:
    """Find the byte range of an inbox's unread lines. Return None if the inbox does not exist.

    Takes the shared inbox lock if this machine is allowed to append to inboxes.
    """
    timeout = inbox_lock.read_lock_timeout_from_env(inbox_lock.READ_TIMEOUT_VARIABLE) if wait_s is None else wait_s
    path = home.inbox_path(handle)
    held: HeldInboxLock | None = None
    warning = ""
    try:
        home.disk.close(home.disk.open(path, os.O_RDONLY))  # avoids creating a lock file for a missing inbox
        shared_manager = mounts.get_lock_manager_if_may_write_inbox(home) if manager is None else manager
        if shared_manager:
            lock = inbox_lock.acquire_inbox_lock(home, handle, LockMode.READER, shared_manager, timeout)
            if isinstance(lock, inbox_lock.InboxLockTimeout):
                return InboxBusy(f"the inbox for @{handle} is being written; try again")
            if isinstance(lock, HeldInboxLock):
                held = lock
            else:
                warning = _format_lock_warning(handle, lock)
        # Read the cursor first: if another poll advances it meanwhile, it must not point past the bytes read here.
        cursor_data = read_cursor_file(home, handle)
        descriptor = home.disk.open(path, os.O_RDONLY)  # under the lock, so that NFS shows the current contents
        try:
            cached = (
                unread_cache.load_cached_count(home, handle, descriptor, cursor_data)
                if use_cache
                else unread_cache.CachedUnreadCount()
            )
            unread_range = (
                _find_range_appended_since_cache(home, descriptor, cached)
                if cached.end
                else _find_unread_range(home, descriptor, cursor_data)
            )
            # A timestamp cursor, or a count past the end, can refer to a different line once the inbox has grown.
            cacheable = (
                use_cache
                and not cursor.is_timestamp_cursor(cursor_data)
                and cursor.parse_cursor_line_count(cursor_data) <= unread_range.position.total
            )
            fingerprint = (
                unread_cache.compute_inbox_fingerprint(home, descriptor, cursor_data, unread_range.end)
                if cacheable
                else ()
            )
            lines = (
                list(_iter_lines_in_byte_range(home, descriptor, unread_range.start, unread_range.end)) if batch else []
            )
        except OSError:
            _close_quietly(home, descriptor)
            raise
        if batch:
            _close_quietly(home, descriptor)
        return _InboxScanResult(unread_range, lines, descriptor, warning, cached, fingerprint)
    except FileNotFoundError:
        return None
    except OSError as error:
        return InboxReadFailed(f"{error.strerror}")
    finally:
        if held is not None:
            inbox_lock.release_inbox_lock(home, held)


def _find_unread_range(home: CommHome, descriptor: int, cursor_data: bytes, start: int = 0) -> _UnreadRange:
    """Return the byte range of an inbox's unread lines. The lines already read are only counted, not parsed."""
    size = home.disk.size(descriptor)
    if cursor.is_timestamp_cursor(cursor_data):
        content = b"".join(_iter_file_range_in_blocks(home, descriptor, 0, size))
        read_position = cursor.compute_read_position(cursor_data, content)
        return _UnreadRange(
            read_position,
            cursor.find_line_start(content, read_position.lines, read_position.total),
            content.rfind(b"\n") + 1,
        )
    count = cursor.parse_cursor_line_count(cursor_data)
    last_start = -1 if count else 0  # offset of line `count`, the last one shown
    total = 0
    position = start
    end = start
    for block in _iter_file_range_in_blocks(home, descriptor, start, size):
        newlines = block.count(b"\n")
        if last_start < 0 and total + newlines >= count - 1:
            last_start = position + cursor.find_line_start(block, count - 1 - total, newlines)
        if newlines:
            end = position + block.rfind(b"\n") + 1
        total += newlines
        position += len(block)
    line = next(_iter_lines_in_byte_range(home, descriptor, last_start, end), b"") if 0 < count <= total else b""
    read_position = cursor.read_position_from_line_count(cursor_data, total, line)
    if not read_position.lines:
        return _UnreadRange(read_position, 0, end)
    if read_position.lines == count:
        return _UnreadRange(read_position, last_start + len(line) + 1, end)
    return _UnreadRange(read_position, last_start, end)  # the cursor stepped back, so line `count` is unread


def _find_range_appended_since_cache(
    home: CommHome, descriptor: int, cached: unread_cache.CachedUnreadCount
) -> _UnreadRange:
    """Return the byte range of the inbox lines that were appended after its unread count was cached."""
    appended = _find_unread_range(home, descriptor, cursor_data=b"", start=cached.end)
    return _UnreadRange(
        cursor.ReadPosition(cached.total, cached.total + appended.position.total), cached.end, appended.end
    )


def _iter_lines_in_byte_range(home: CommHome, descriptor: int, start: int, end: int) -> Iterator[bytes]:
    """Yield the complete lines in a byte range, without their newlines. A partial last line is skipped."""
    parts: list[bytes] = []
    for block in _iter_file_range_in_blocks(home, descriptor, start, end):
        first, *more = block.split(b"\n")
        parts.append(first)
        if more:
            yield b"".join(parts)
            yield from more[:-1]
            parts = [more[-1]]


def _iter_file_range_in_blocks(home: CommHome, descriptor: int, start: int, end: int) -> Iterator[bytes]:
    """Yield a byte range of a file in blocks, stopping early if the file was truncated meanwhile."""
    while start < end and (block := home.disk.read_at(descriptor, min(_READ_BLOCK_BYTES, end - start), start)):
        yield block
        start += len(block)


def _close_quietly(home: CommHome, descriptor: int) -> None:
    with suppress(OSError):  # nothing was written
        home.disk.close(descriptor)


def _format_lock_warning(handle: str, failure: inbox_lock.InboxLockFailed) -> str:
    return (
        f"WARNING: the inbox lock for @{handle} failed ({failure.why}) — "
        "reading without it; a line may show twice, none is lost"
    )


def _replace_cursor_file(home: CommHome, handle: str, data: bytes) -> None:
    temp_path = f"{home.cursor_folder}/.{handle}.cursor.{home.procs.pid()}.{home.procs.next_temp_file_number()}"
    try:
        home.disk.replace(temp_path, home.cursor_path(handle), data)
    except FileNotFoundError:
        if not _make_missing_folder(home, home.cursor_folder):
            raise
        home.disk.replace(temp_path, home.cursor_path(handle), data)


def _make_missing_folder(home: CommHome, path: str) -> bool:
    """Create a missing subfolder of an existing message folder. Return whether this call created it."""
    try:
        home.disk.mkdir(path)
    except OSError:
        return False
    return True
