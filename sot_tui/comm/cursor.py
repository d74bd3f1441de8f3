"""Parses and formats the read cursor, which records how many lines of an inbox have been shown. No I/O.

The format is `<count> <crc>-<len>`. `<count>` is the number of lines shown; only newline-terminated lines count
(FRM-10). `<crc>-<len>` is the `cksum` of the last line shown, without its newline and NULs (FRM-06).

If the inbox's line number `<count>` now has another checksum, the line that was shown has been removed. The reader then
goes back one line and says so (FRM-07). A cursor never skips a line that was not shown.

Two older formats are accepted: a bare count (FRM-08), and a timestamp. With a timestamp, reading resumes at the first
line that has a later `ts` (FRM-04).
"""

lazy from zlib import crc32

from sot_tui.base.jsonline import decode_leniently_like_jq
from sot_tui.base.records import Record

_BIT_REVERSAL = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))

_BACKWARD_SCAN_LINES = 100
"""Within this many lines of the end, scanning backwards is faster than a binary search."""
_MAX_COUNT_DIGITS = 18
"""A count with more digits than this is past the end of any inbox."""


class ReadPosition(Record):
    """The position of the first unread line in an inbox."""

    lines: int
    """Number of lines already shown. The next one is the first unread line."""
    total: int
    """Number of complete lines in the inbox."""
    stepped_back: bool = False
    """The last line shown has since been truncated away; the reader reports it."""


def compute_read_position(cursor: bytes, inbox: bytes) -> ReadPosition:
    """Return how many lines of `inbox` the read cursor marks as read. An unfinished last line is ignored."""
    total = inbox.count(b"\n")
    if is_timestamp_cursor(cursor):
        before = _count_lines_up_to_timestamp(_strip_nuls_and_newlines(cursor).partition(b" ")[0], inbox)
        return ReadPosition(before if before <= total else 0, total)
    count = parse_cursor_line_count(cursor)
    last_shown = _read_line_at(inbox, count, total) if 0 < count <= total else b""
    return read_position_from_line_count(cursor, total, last_shown)


def parse_cursor_line_count(cursor: bytes) -> int:
    """Return the number of lines that an inbox's read cursor claims were read, without checking it against the inbox.

    An empty cursor, or one in the old timestamp format, gives 0.
    """
    first_field = _strip_nuls_and_newlines(cursor).partition(b" ")[0]
    digits = first_field.lstrip(b"0")
    if not digits.isdigit():
        return 0
    return int(digits) if len(digits) <= _MAX_COUNT_DIGITS else 10**_MAX_COUNT_DIGITS


def read_position_from_line_count(cursor: bytes, total: int, line: bytes) -> ReadPosition:
    """Return the line at which to resume reading an inbox of `total` lines, for a cursor that holds a line count.

    Pass the last line that the cursor marks as read as `line`, without its newline. If it does not match the cursor's
    checksum, reading resumes one line earlier. `line` is ignored if the count is 0 or past the end.
    """
    count = parse_cursor_line_count(cursor)
    stored_hash = _strip_nuls_and_newlines(cursor).partition(b" ")[2]
    if count <= total:
        if not stored_hash or not count or compute_line_checksum(line) == stored_hash.decode("latin-1"):
            return ReadPosition(count, total)
        return ReadPosition(count - 1, total, stepped_back=True)
    # The last line shown is gone and nothing has replaced it, as after an append that was rolled back.
    if count == total + 1 and stored_hash:
        return ReadPosition(total, total, stepped_back=True)
    return ReadPosition(0, total)  # past the end, so the inbox was replaced


def is_timestamp_cursor(cursor: bytes) -> bool:
    """Return whether an inbox's read cursor is in the old format: a timestamp instead of a line count.

    Such a cursor must be compared with every line of the inbox.
    """
    content = _strip_nuls_and_newlines(cursor)
    return bool(content) and not content.partition(b" ")[0].isdigit()


def _strip_nuls_and_newlines(cursor: bytes) -> bytes:
    return cursor.replace(b"\0", b"").rstrip(b"\n")


def format_cursor(count: int, line: bytes) -> str:
    """Return the text to store in an inbox's read cursor file after its first `count` lines were read.

    `line` is the last line read, whose checksum is stored too.
    """
    return f"{count} {compute_line_checksum(line)}"


def compute_line_checksum(line: bytes) -> str:
    """Return a line's checksum and length as `<crc>-<len>`. Its newline and any NUL bytes are not counted."""
    content = line.removesuffix(b"\n").replace(b"\0", b"")
    return f"{posix_cksum(content)}-{len(content)}"


def posix_cksum(data: bytes) -> int:
    """Return the CRC that the `cksum` command prints for `data`.

    POSIX processes each byte's highest bit first and appends the length, while zlib starts at the lowest bit. Reversing
    the bits lets zlib compute it at C speed.
    """
    length = len(data).to_bytes((len(data).bit_length() + 7) // 8, "little")
    crc = crc32((data + length).translate(_BIT_REVERSAL), 0xFFFFFFFF)
    return int(f"{crc:032b}"[::-1], 2)


def find_line_start(inbox: bytes, lines: int, total: int) -> int:
    """Return the byte offset just after the first `lines` lines of `inbox`, which has `total` lines.

    An offset near the end, the common case, is found by scanning backwards. Others are found by a binary search that
    reads each byte only about once.
    """
    if total - lines < _BACKWARD_SCAN_LINES:
        end = len(inbox)
        for _ in range(total - lines + 1):
            end = inbox.rfind(b"\n", 0, end)
        return end + 1
    low = 0
    high = len(inbox)
    remaining = lines
    while remaining:
        middle = (low + high) // 2
        before = inbox.count(b"\n", low, middle)
        if before >= remaining:
            high = middle
        elif high - low > 1:
            low = middle
            remaining -= before
        else:
            return high
    return low


def _read_line_at(inbox: bytes, number: int, total: int) -> bytes:
    """Return the bytes of line `number`, counted from 1, without its newline."""
    start = find_line_start(inbox, number - 1, total)
    return inbox[start : inbox.index(b"\n", start)]


def _count_lines_up_to_timestamp(timestamp: bytes, inbox: bytes) -> int:
    """Return the number of non-empty lines before the first one whose `ts` is later than `timestamp`."""
    segments = [segment for segment in inbox.split(b"\n") if segment]
    for index, line in enumerate(segments):
        if _is_line_newer_than_timestamp(line, timestamp):
            return index
    return len(segments)


def _is_line_newer_than_timestamp(segment: bytes, timestamp: bytes) -> bool:
    """Return whether an inbox line's `ts` field is later than `timestamp`.

    Values are compared as jq does, so an array or object counts as later than any string.
    """
    decoded = decode_leniently_like_jq(segment)
    if not isinstance(decoded, dict):
        return False
    ts = decoded.get("ts")
    if isinstance(ts, str):
        return ts.encode("utf-8", "surrogatepass") > timestamp
    return isinstance(ts, (dict, list))
