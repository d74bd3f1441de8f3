"""Recordings in asciinema's formats 1, 2 and 3, read as the events of format 2. Pure.

A last line that was cut off is skipped, because a recording may still be running. Any other damage is refused with its
line, so that no event reaches the terminal model that could crash or stall it.
"""

from __future__ import annotations

import codecs
import json
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from sot_tui.base import saved_text
from sot_tui.base.text import visible

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sot_tui.wake.replay import Event

_SIZES = range(1, 1001)
_MOST_SECS = 1e12


def parse(data: bytes) -> tuple[int, int, list[Event]]:
    """Return the columns, lines and events of a recording; raises ValueError."""
    if saved_text.encoding(data) == "UTF-8":
        data = data.rstrip(bytes(range(0x80, 0x100)))  # it may have been cut in the middle of a character
    values = _values(saved_text.text(data))
    where, head = next(values, ("", None))
    if not isinstance(head, dict):
        raise ValueError("it does not start with an asciinema header")  # noqa: TRY004  (the file is wrong, not a caller)
    version, term = head.get("version", 2), head.get("term")
    if version not in (1, 2, 3):
        raise ValueError("only asciinema's formats 1, 2 and 3 can be read")
    size = f"{head.get('width', '?')}x{head.get('height', '?')}"
    if version == 3 and isinstance(term, dict):
        size = f"{term.get('cols', '?')}x{term.get('rows', '?')}"
    columns, lines = _size(where, size)
    return columns, lines, list(_events(_frames(head) if version == 1 else values, relative=version != 2))


def _values(text: str) -> Iterator[tuple[str, Any]]:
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


def _frames(head: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    frames = head.get("stdout")
    for number, frame in enumerate(frames if isinstance(frames, list) else [None], 1):
        yield f"frame {number}", [*frame[:1], "o", *frame[1:]] if isinstance(frame, list) else None


def _events(values: Iterator[tuple[str, Any]], *, relative: bool) -> Iterator[Event]:
    at = 0.0
    output = codecs.getincrementaldecoder("utf-16-le")("replace")  # joins a surrogate pair that two events share
    for where, value in values:
        try:
            seconds, kind, said, *_ = value if isinstance(value, list) else []
            at = float(seconds) + (at if relative else 0)
        except (ValueError, TypeError, OverflowError) as error:
            raise ValueError(f'{where} is not an event like [0.5, "o", "text"]') from error
        if not abs(at) < _MOST_SECS:
            raise ValueError(f"{where} has an impossible time")
        if kind == "o" and not isinstance(said, str):
            raise ValueError(f"{where} has output that is not text")
        if kind == "o":
            said = output.decode(said.encode("utf-16-le", "surrogatepass"))
        elif kind == "r":
            said = "{}x{}".format(*_size(where, str(said)))
        yield at, str(kind), str(said)


def _size(where: str, text: str) -> tuple[int, int]:
    found = re.fullmatch(r" *(\d{1,4})(?:\.0)? *[xX] *(\d{1,4})(?:\.0)? *", text)
    if not found or int(found[1]) not in _SIZES or int(found[2]) not in _SIZES:
        raise ValueError(f"{where} has a size of {visible(text, 40)}; sizes go from 1x1 to {_SIZES[-1]}x{_SIZES[-1]}")
    return int(found[1]), int(found[2])
