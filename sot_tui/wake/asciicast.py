"""Parses asciinema recordings (formats 1, 2 and 3) into format 2 events. No I/O.

A truncated last line is skipped, because the recording may still be running. Any other damage is rejected with its line
number, so that no event can crash or stall the terminal emulator.
"""

import codecs
import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from sot_tui.base import text_encoding
from sot_tui.base.text import sanitize_line
lazy from sot_tui.wake.replay import RecordedEvent

AGENT_FIELD = "sot_agent"
"""Our addition to the header: the key of the recorded agent."""

_VALID_SIZES = range(1, 1001)
_MAX_SECS = 1e12


def parse_asciicast(data: bytes) -> tuple[int, int, list[RecordedEvent]]:
    """Return the columns, lines and events of an asciinema recording. Raises ValueError if it is invalid."""
    values = _parse_json_values(_decode(data))
    location, header = next(values, ("", None))
    if not isinstance(header, dict):
        raise ValueError("it does not start with an asciinema header")  # noqa: TRY004  (a bad file, not a bad argument)
    version = header.get("version", 2)
    term = header.get("term")
    if version not in (1, 2, 3):
        raise ValueError("only asciinema's formats 1, 2 and 3 can be read")
    size = f"{header.get('width', '?')}x{header.get('height', '?')}"
    if version == 3 and isinstance(term, dict):
        size = f"{term.get('cols', '?')}x{term.get('rows', '?')}"
    columns, lines = _parse_terminal_size(location, size)
    raw_events = _convert_v1_frames(header) if version == 1 else values
    # Only format 2 counts from the start. The others give the time since the previous event.
    return columns, lines, list(_parse_events(raw_events, relative=version != 2))


def read_agent_key(data: bytes) -> str | None:
    """Return the agent that a valid recording names. Only those of `sot-tui record` name one."""
    _, header = next(_parse_json_values(_decode(data)))
    key = header.get(AGENT_FIELD)
    return key if isinstance(key, str) and key else None


def _decode(data: bytes) -> str:
    if text_encoding.detect_encoding(data) == "UTF-8":
        data = data.rstrip(bytes(range(0x80, 0x100)))  # it may be truncated in the middle of a character
    return text_encoding.decode_text(data)


def _parse_json_values(text: str) -> Iterator[tuple[str, Any]]:
    with suppress(ValueError, RecursionError):  # format 1 is one document, on any number of lines
        yield "line 1", json.loads(text)
        return
    lines = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    for number, line in enumerate(lines, 1):
        if line.strip() and not line.startswith("#"):
            try:
                yield f"line {number}", json.loads(line)
            except (ValueError, RecursionError) as error:
                if number < len(lines):
                    raise ValueError(f"line {number} is not JSON") from error


def _convert_v1_frames(header: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    frames = header.get("stdout")
    # What is malformed is passed on as None, which `_parse_events` rejects with its position.
    for number, frame in enumerate(frames if isinstance(frames, list) else [None], 1):
        event = [*frame[:1], "o", *frame[1:]] if isinstance(frame, list) else None
        yield f"frame {number}", event


def _parse_events(values: Iterator[tuple[str, Any]], *, relative: bool) -> Iterator[RecordedEvent]:
    timestamp = 0.0
    decoder = codecs.getincrementaldecoder("utf-16-le")("replace")  # joins a surrogate pair split across two events
    for location, value in values:
        try:
            seconds, kind, data, *_ = value if isinstance(value, list) else []
            timestamp = float(seconds) + (timestamp if relative else 0)
        except (ValueError, TypeError, OverflowError) as error:
            raise ValueError(f'{location} is not an event like [0.5, "o", "text"]') from error
        if not abs(timestamp) < _MAX_SECS:  # written this way to reject NaN too
            raise ValueError(f"{location} has an impossible time")
        if kind == "o" and not isinstance(data, str):
            raise ValueError(f"{location} has output that is not text")
        if kind == "o":
            data = decoder.decode(data.encode("utf-16-le", "surrogatepass"))
        elif kind == "r":
            data = "{}x{}".format(*_parse_terminal_size(location, str(data)))
        yield timestamp, str(kind), str(data)


def _parse_terminal_size(location: str, text: str) -> tuple[int, int]:
    match = re.fullmatch(r" *(\d{1,4})(?:\.0)? *[xX] *(\d{1,4})(?:\.0)? *", text)
    if not match or int(match[1]) not in _VALID_SIZES or int(match[2]) not in _VALID_SIZES:
        raise ValueError(
            f"{location} has a size of {sanitize_line(text, 40)}; "
            f"sizes go from 1x1 to {_VALID_SIZES[-1]}x{_VALID_SIZES[-1]}"
        )
    return int(match[1]), int(match[2])
