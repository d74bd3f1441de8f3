"""Serializes a terminal screen, to send it over a socket or to save it when the agent exits.

Before it exits, the capsule writes `screen.json` to the folder of the agent's run, so that an ended agent
can still be viewed. An oversized screen is not saved, and a killed host process saves none. The file has the format of
`capsule_protocol`, and is validated like any message in that protocol.
"""

import json
from collections.abc import Mapping
from typing import Any

from sot_tui.base import json_file
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.engine.terminals.capsule.capsule_protocol import PROTOCOL_VERSION, MalformedCapsuleMessage
from sot_tui.wake.terminal import ScreenSnapshot
lazy from sot_tui.base.disk import Disk

FILE = "screen.json"
LIMIT = 1 << 21
"""Maximum file size: far more than a 300 by 100 terminal with a different style in every cell."""


def encode_screen_metadata(screen: ScreenSnapshot) -> dict[str, object]:
    """Encode all fields of a screen except its rows."""
    return {
        "revision": screen.revision,
        "cols": screen.columns,
        "lines": screen.lines,
        "cursor": [screen.cursor_x, screen.cursor_y],
        "visible": screen.cursor_visible,
        "shape": screen.cursor_shape,
        "title": screen.title,
        "icon": screen.icon,
        "status": screen.status,
        "alternate": screen.alternate,
        "modes": sorted(screen.modes),
        **capsule_protocol.encode_line_wraps(enumerate(screen.wrapped)),
    }


def decode_screen_size(fields: Mapping[str, Any]) -> tuple[int, int]:
    """Return the columns and lines of an encoded screen. Raises MalformedCapsuleMessage."""
    columns = capsule_protocol.get_int(fields, "cols", *capsule_protocol.COLUMNS)
    return columns, capsule_protocol.get_int(fields, "lines", *capsule_protocol.LINES)


def decode_screen(fields: Mapping[str, Any], rows: tuple[capsule_protocol.CellRow, ...]) -> ScreenSnapshot:
    """Build a `ScreenSnapshot` from decoded rows of cells and the JSON `fields` for size, cursor and the like.

    Raises LookupError, TypeError, ValueError or MalformedCapsuleMessage for invalid data.
    """
    columns, lines = decode_screen_size(fields)
    if len(rows) != lines or any(len(row) != columns for row in rows):
        raise MalformedCapsuleMessage("rows are missing")
    cursor_x, cursor_y = (int(coordinate) for coordinate in fields["cursor"])
    if not (0 <= cursor_x < columns and 0 <= cursor_y < lines):
        raise MalformedCapsuleMessage("the cursor is off the screen")
    return ScreenSnapshot(
        columns=columns,
        lines=lines,
        rows=rows,
        cursor_x=cursor_x,
        cursor_y=cursor_y,
        cursor_visible=bool(fields["visible"]),
        cursor_shape=int(fields["shape"]),
        title=str(fields["title"]),
        icon=str(fields["icon"]),
        status=str(fields["status"]),
        alternate=bool(fields["alternate"]),
        modes=frozenset(int(mode) for mode in fields["modes"]),
        wrapped=capsule_protocol.decode_line_wraps(fields, range(lines), columns),
        revision=int(fields["revision"]),
        input_row=int(fields.get("input_row", 0)),  # only a running terminal sends it
    )


def serialize_screen(screen: ScreenSnapshot) -> str:
    """Return the contents of `screen.json`, or "" if the screen is too large to save."""
    parts = list(capsule_protocol.encode_rows(enumerate(screen.rows)))
    fields = json_file.add_format_version({"lane": PROTOCOL_VERSION, **encode_screen_metadata(screen), "parts": parts})
    text = json.dumps(fields, ensure_ascii=True, separators=(",", ":"))
    return text + "\n" if len(text) < LIMIT else ""


def decode_saved_screen(fields: Mapping[str, Any]) -> ScreenSnapshot:
    """Build a screen from the parsed contents of `screen.json`. Raises the same errors as `decode_screen`."""
    capsule_protocol.get_int(fields, "lane", PROTOCOL_VERSION, PROTOCOL_VERSION)
    columns, _ = decode_screen_size(fields)
    rows: dict[int, capsule_protocol.CellRow] = {}
    for part in fields["parts"]:
        rows |= capsule_protocol.decode_rows(part, columns)
    return decode_screen(fields, tuple(rows[index] for index in range(len(rows))))


def read_last_screen(disk: Disk, folder: str) -> ScreenSnapshot | None:
    """Return the last screen of the agent run in `folder`, or None if none was saved. Raises UnreadableError."""
    file = json_file.JsonFile(disk, f"{folder}/{FILE}", LIMIT)
    try:
        return file.read_or_default_only_if_missing(decode_saved_screen, None)
    except MalformedCapsuleMessage as error:
        raise UnreadableError(f"{file.path} is damaged: {error}") from error
