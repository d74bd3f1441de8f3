"""The message format between the engine and a capsule.

The protocol is private. It is versioned because a capsule outlives the engine that started it; this is version 1, sent
in the `lane` field. For the same reason it may only grow, and a client must do without whatever is added. Each message
is one line of compact, strictly parsed JSON of at most 1 MiB. A response repeats its request's id; events have no id.

Screen rows are encoded losslessly as runs of cells with the same style. A run is `[style, text]` if every cell is one
character, `[style, [cells]]` otherwise, and `[style, n]` for n spaces. `style` is an index into the message's style
table, `looks`. Hyperlinks are in a separate table with the same indexes. The functions are pure. The capsule imports
this module, so it must stay fast to import.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from operator import itemgetter
from typing import Any

from msgspec.structs import astuple

from sot_tui.base import jsonline
from sot_tui.base.errors import RefusedError
from sot_tui.engine.terminals.capsule import keys
from sot_tui.engine.terminals.terminal_values import KeyPress, MouseInput
from sot_tui.wake.cells import Cell

PROTOCOL_VERSION = 1
LINE_LIMIT = 1 << 20
"""Maximum bytes per line, excluding the newline."""
PART_BYTES = 1 << 19
"""The approximate size at which a response with many rows is split into several lines."""
QUEUE_LIMIT = 1 << 16
"""Maximum bytes of input buffered for an agent that is not reading. More is refused."""
COLUMNS = (1, 1000)
"""Minimum and maximum terminal width."""
LINES = (1, 500)
"""Minimum and maximum terminal height."""
PASTE_PARTS = frozenset({"whole", "first", "next", "last", "drop"})
"""Values of a paste request's `part`. A long paste is sent in parts and ends with `last` or `drop`."""
KEYS_LIMIT = 4096
"""Maximum keys per request."""
HISTORY_ROWS = 500
"""Maximum scrollback rows per response."""

_LINK_BYTES = 1 << 16
"""Bytes of link URLs at which a response is split. A row that reaches twice this loses its remaining links."""
_NUMBER_LIMIT = 1 << 53
_BITS = ("bold", "dim", "italic", "blink", "reverse", "hidden", "strike", "overline")


class MalformedCapsuleMessage(RefusedError):
    """A message on the capsule socket is invalid."""


CellRow = tuple[Cell, ...]


# -- lines ---------------------------------------------------------------------------------------------------------


def encode_line(message: Mapping[str, object]) -> bytes:
    """Encode a message as one JSON line. Records become lists, and lone surrogates question marks."""
    text = json.dumps(message, ensure_ascii=False, separators=(",", ":"), default=astuple)
    return text.encode("utf-8", "replace") + b"\n"


def decode_line(data: bytes) -> dict[str, Any]:
    """Decode one line, given without its newline. Raises MalformedCapsuleMessage."""
    try:
        return jsonline.decode_object(data, unique_keys=True)
    except jsonline.StrictJsonError as error:
        raise MalformedCapsuleMessage(error.message) from error


def get_int(message: Mapping[str, Any], name: str, low: int, high: int, default: int | None = None) -> int:
    """Return an integer field. Raises MalformedCapsuleMessage if it is missing, mistyped or out of range."""
    value = message.get(name, default)
    # In Python, a bool is an int too.
    if not isinstance(value, int) or isinstance(value, bool) or not low <= value <= high:
        raise MalformedCapsuleMessage(f"{name} is no whole number from {low} to {high}")
    return value


def get_request_id(message: Mapping[str, Any]) -> int:
    return get_int(message, "id", 0, _NUMBER_LIMIT)


def get_string(message: Mapping[str, Any], name: str, default: str | None = None) -> str:
    """Return a string field. Raises MalformedCapsuleMessage if it is missing or mistyped."""
    value = message.get(name, default)
    if not isinstance(value, str):
        raise MalformedCapsuleMessage(f"{name} is no text")
    return value


# -- screens -------------------------------------------------------------------------------------------------------


class CellStyleTable:
    """The table of cell styles and hyperlinks that the encoded rows of one message refer to."""

    def __init__(self) -> None:
        self.table: list[list[object]] = []
        self.links: dict[str, str] = {}
        self.link_bytes = 0
        self._indexes: dict[tuple[object, ...], int] = {}

    def get_or_add_style_index(self, cell: Cell) -> int:
        """Return the index of a cell's style, adding the style to the table if it is new."""
        style = cell[1:]
        index = self._indexes.get(style)
        if index is None:
            index = len(self.table)
            self._indexes[style] = index
            bits = sum(1 << bit for bit, name in enumerate(_BITS) if getattr(cell, name))
            self.table.append([cell.fg, cell.bg, cell.underline, cell.underline_color, bits])
            if cell.link and self.link_bytes < 2 * _LINK_BYTES:
                self.links[str(index)] = cell.link
                self.link_bytes += len(cell.link) + 12
        return index

    def build_screen_message_part(self, rows: dict[str, list[list[object]]]) -> dict[str, object]:
        """Return one part of a screen message: the encoded lines, with their style and hyperlink tables."""
        part: dict[str, object] = {"looks": self.table, "rows": rows}
        if self.links:
            part["links"] = self.links
        return part


def encode_screen_line(row: Sequence[Cell], styles: CellStyleTable) -> list[list[object]]:
    """Run-length encode a row of cells by style."""
    encoded: list[list[object]] = []
    # A cell's style is all of its fields after the first.
    for _, run in groupby(row, itemgetter(slice(1, None))):
        cells = list(run)
        index = styles.get_or_add_style_index(cells[0])
        texts = [cell[0] for cell in cells]
        joined = "".join(texts)
        # Combining and wide characters break the rule of one character for each cell.
        if len(joined) != len(texts) or "" in texts:
            encoded.append([index, texts])
        else:
            encoded.append([index, joined if joined.strip(" ") else len(joined)])
    return encoded


def encode_rows(rows: Iterable[tuple[int, Sequence[Cell]]]) -> Iterator[dict[str, object]]:
    """Encode numbered screen rows as one or more messages, each with its own style table and within the size limit."""
    styles = CellStyleTable()
    changed = {}
    length = 0
    for number, row in rows:
        encoded = encode_screen_line(row, styles)
        changed[str(number)] = encoded
        # Upper bounds: 80 bytes per style, 20 for a run's brackets, index and quotes, and 6 per escaped character.
        length += sum(20 + 6 * _count_characters_in_cells(run[1]) for run in encoded)
        if length + 80 * len(styles.table) > PART_BYTES or styles.link_bytes > _LINK_BYTES:
            yield styles.build_screen_message_part(changed)
            styles = CellStyleTable()
            changed = {}
            length = 0
    yield styles.build_screen_message_part(changed)


def _count_characters_in_cells(cells: object) -> int:
    if isinstance(cells, list):
        return sum(len(cell) + 1 for cell in cells)
    return len(cells) if isinstance(cells, str) else 0


def decode_rows(message: Mapping[str, Any], columns: int) -> dict[int, CellRow]:
    """Decode the screen rows in one message, keyed by row number. Raises MalformedCapsuleMessage."""
    try:
        if len(message["rows"]) > max(LINES[1], HISTORY_ROWS) or columns > COLUMNS[1]:
            raise ValueError("more than a terminal can have")  # noqa: TRY301
        links = message.get("links", {})
        styles = [_decode_style(links.get(str(index), ""), *style) for index, style in enumerate(message["looks"])]
        return {
            int(number): _decode_screen_row(encoded, styles, columns) for number, encoded in message["rows"].items()
        }
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise MalformedCapsuleMessage(f"rows that cannot be read: {error}") from error


def encode_line_wraps(rows: Iterable[tuple[int, int]]) -> dict[str, object]:
    """Encode which rows are soft-wrapped onto the next row. The field is omitted if none is."""
    wrapped = {str(number): cells for number, cells in rows if cells}
    return {"wrapped": wrapped} if wrapped else {}


def decode_line_wraps(message: Mapping[str, Any], numbers: Iterable[int], columns: int) -> tuple[int, ...]:
    """Return the cell count at which each given screen row wraps, or 0 if it does not wrap.

    Raises MalformedCapsuleMessage.
    """
    wrapped = message.get("wrapped", {})
    if not isinstance(wrapped, dict):
        raise MalformedCapsuleMessage("wrapped is no table of rows")
    return tuple([get_int(wrapped, str(number), low=0, high=columns, default=0) for number in numbers])


_CACHE_SIZE = 128
"""The number of styles cached between screens, and of cells cached per style."""


class _StyledCellCache(dict[str, Cell]):
    """A cache of the cells of one style, keyed by their text."""

    def __init__(self, plain: Cell) -> None:
        self._plain = plain

    def __missing__(self, data: str) -> Cell:
        if not isinstance(data, str):
            raise TypeError("a cell is no text")
        if len(self) >= _CACHE_SIZE:
            self.clear()
        cell = self[data] = self._plain._replace(data=data)
        return cell


@lru_cache(_CACHE_SIZE, typed=True)
def _decode_style(
    link: object, fg: object, bg: object, underline: object, underline_color: object, bits: object
) -> _StyledCellCache:
    if not (isinstance(fg, str) and isinstance(bg, str) and isinstance(underline_color, str)):
        raise TypeError("a colour is no text")
    if not (isinstance(underline, int) and isinstance(bits, int)):
        raise TypeError("an attribute is no number")
    if not isinstance(link, str):
        raise TypeError("a link is no text")
    attributes = {name: bool(bits >> bit & 1) for bit, name in enumerate(_BITS)}
    return _StyledCellCache(
        Cell("", fg, bg, underline=underline, underline_color=underline_color, link=link, **attributes)
    )


def _decode_screen_row(encoded: Iterable[tuple[int, Any]], styles: Sequence[_StyledCellCache], columns: int) -> CellRow:
    row: list[Cell] = []
    for index, content in encoded:
        style = styles[index]
        if isinstance(content, int):
            if not 0 <= content <= columns - len(row):
                raise ValueError("a run is longer than its row")
            row += [style[" "]] * content
        else:
            row += map(style.__getitem__, content)
    if len(row) != columns:
        raise ValueError("a row of another length")
    return tuple(row)


# -- user input --------------------------------------------------------------------------------------------------------


def encode_key(key: KeyPress) -> list[object]:
    """Encode a key as its name and its modifier letters."""
    return [key.name, _encode_modifiers(key)]


def decode_keys(message: Mapping[str, Any]) -> list[KeyPress]:
    """Decode the keys of a request. Raises MalformedCapsuleMessage."""
    items = message.get("keys")
    if not isinstance(items, list) or len(items) > KEYS_LIMIT:
        raise MalformedCapsuleMessage(f"keys is no list of at most {KEYS_LIMIT} keys")
    decoded = []
    for item in items:
        if not (isinstance(item, list) and len(item) == 2 and isinstance(item[0], str)):
            raise MalformedCapsuleMessage("a key is no name with its modifiers")
        decoded.append(KeyPress(item[0], *_decode_modifiers(item[1])))
    return decoded


def encode_mouse(mouse: MouseInput) -> dict[str, object]:
    modifiers = _encode_modifiers(mouse)
    return {
        "what": mouse.what, "column": mouse.column, "line": mouse.line, "button": mouse.button, "with": modifiers,
    }  # fmt: skip


def decode_mouse(message: Mapping[str, Any]) -> MouseInput:
    """Decode the mouse event of a request. Raises MalformedCapsuleMessage."""
    action = get_string(message, "what")
    button = get_string(message, "button")
    if action not in keys.MOUSE_ACTIONS or button not in keys.BUTTONS:
        raise MalformedCapsuleMessage("a mouse that does what none can do")
    column = get_int(message, "column", 0, COLUMNS[1] - 1)
    row = get_int(message, "line", 0, LINES[1] - 1)
    return MouseInput(action, column, row, button, *_decode_modifiers(message.get("with", "")))


def _encode_modifiers(event: KeyPress | MouseInput) -> str:
    modifiers = {"c": event.ctrl, "a": event.alt, "s": event.shift}
    return "".join(letter for letter, is_held in modifiers.items() if is_held)


def _decode_modifiers(letters: object) -> tuple[bool, bool, bool]:
    if not isinstance(letters, str) or not set(letters) <= set("cas"):
        raise MalformedCapsuleMessage("modifiers are the letters c, a and s")
    return "c" in letters, "a" in letters, "s" in letters
