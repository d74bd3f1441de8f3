"""Serializes a terminal screen, for the capsule protocol and for the file that stores a run's last screen.

Before it exits, the capsule writes `screen.json` to the run's folder in the protocol's format, so that an ended row can
still be viewed. An oversized screen is not saved, and a killed capsule saves none. The file is validated like any
message from a capsule.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from sot_tui.base import stored_format
from sot_tui.base.errors import Unreadable
from sot_tui.engine.rows import lane_wire
from sot_tui.engine.rows.lane_wire import LANE, Malformed
from sot_tui.wake.terminal import Screen

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.disk import Disk

FILE = "screen.json"
LIMIT = 1 << 21
"""Maximum file size: far more than a 300 by 100 terminal with a different style in every cell."""


def said_of(screen: Screen) -> dict[str, object]:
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
        **lane_wire.of_wrapped(enumerate(screen.wrapped)),
    }


def size_of(fields: Mapping[str, Any]) -> tuple[int, int]:
    """Return the columns and lines of an encoded screen. Raises MalformedCapsuleMessage."""
    columns = lane_wire.integer(fields, "cols", *lane_wire.COLUMNS)
    return columns, lane_wire.integer(fields, "lines", *lane_wire.LINES)


def screen_of(fields: Mapping[str, Any], rows: tuple[lane_wire.Row, ...]) -> Screen:
    """Build a screen from its encoded fields and decoded rows.

    Raises LookupError, TypeError, ValueError or MalformedCapsuleMessage for invalid data.
    """
    columns, lines = size_of(fields)
    if len(rows) != lines or any(len(row) != columns for row in rows):
        raise Malformed("rows are missing")
    cursor_x, cursor_y = (int(coordinate) for coordinate in fields["cursor"])
    if not (0 <= cursor_x < columns and 0 <= cursor_y < lines):
        raise Malformed("the cursor is off the screen")
    return Screen(
        columns,
        lines,
        rows,
        cursor_x,
        cursor_y,
        bool(fields["visible"]),
        int(fields["shape"]),
        str(fields["title"]),
        str(fields["icon"]),
        str(fields["status"]),
        bool(fields["alternate"]),
        frozenset(int(mode) for mode in fields["modes"]),
        lane_wire.wrapped_of(fields, range(lines), columns),
        int(fields["revision"]),
    )


def text_of(screen: Screen) -> str:
    """Return the contents of `screen.json`, or "" if the screen is too large to save."""
    parts = list(lane_wire.parts(enumerate(screen.rows)))
    fields = stored_format.numbered({"lane": LANE, **said_of(screen), "parts": parts})
    text = json.dumps(fields, ensure_ascii=True, separators=(",", ":"))
    return text + "\n" if len(text) < LIMIT else ""


def read(disk: Disk, folder: str) -> Screen | None:
    """Return the last screen of the run in `folder`, or None if none was saved. Raises Unreadable."""
    path = f"{folder}/{FILE}"
    try:
        fields = lane_wire.parsed(disk.read_up_to(path, LIMIT))
        stored_format.check(fields)
        lane_wire.integer(fields, "lane", LANE, LANE)
        columns, _ = size_of(fields)
        rows: dict[int, lane_wire.Row] = {}
        for part in fields["parts"]:
            rows |= lane_wire.rows_of(part, columns)
        return screen_of(fields, tuple(rows[index] for index in range(len(rows))))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Unreadable(f"{path} could not be read: {error.strerror}") from error
    except (LookupError, TypeError, ValueError, Malformed) as error:
        raise Unreadable(f"{path} is damaged: {error}") from error
