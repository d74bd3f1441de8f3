"""Messages to the person that a poll has listed and nobody has opened yet, kept under the state root.

The contract's cursor passes a whole batch once it is listed, so the cursor cannot tell whether the person has seen one
of its messages. This list does: one JSON object, the real path of a comm home, below it handles, below each the lines.
It is the dashboard's own and no part of the comm home; a file that cannot be read keeps nobody from their mail.
"""

from __future__ import annotations

from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import cursor, frames
from sot_tui.fleet.values import MailCount

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.comm.inbox import Batch
    from sot_tui.fleet.values import Mail

FILE = "waiting.json"
"""Its name in the folder of what the dashboard keeps (`paths.own_state`)."""
FILE_LIMIT = 1 << 22
"""Bytes of the file that are read; a message has about fifty."""
MOST = 5000
"""Messages that are kept for one handle, the newest ones."""


class Waits(NamedTuple):
    """One message that was listed and not opened."""

    line: int
    mark: str
    """`<crc>-<len>` of its line: the same number in a new or cut-back inbox is another message."""
    at: str
    """The stamp that its sender wrote."""


def read(home: Home, own_state: str) -> dict[str, tuple[Waits, ...]]:
    """Return what waits for the person in this comm home, by handle, each list in the order of its lines."""
    said = _file(home, own_state).fields_or_empty().get(home.disk.real_path(home.path))
    if not isinstance(said, dict):
        return {}
    return {
        handle: tuple(one for row in rows if (one := _waits(row)) is not None)
        for handle, rows in said.items()
        if isinstance(rows, list)
    }


def write(home: Home, own_state: str, by_handle: Mapping[str, Sequence[Waits]]) -> None:
    """Store the list of this comm home, and keep those of others; raises Unreadable."""
    file = _file(home, own_state)
    kept = {handle: [list(one) for one in rows[-MOST:]] for handle, rows in by_handle.items() if rows}
    whole = file.fields_or_empty() | {home.disk.real_path(home.path): kept}
    file.save({of: rows for of, rows in whole.items() if rows})


def keep(home: Home, own_state: str, handle: str, batch: Batch) -> None:
    """Add the messages that `poll` has listed for the user; raises Unreadable."""
    kept = read(home, own_state)
    fresh = {
        Waits(number, cursor.line_hash(line), frame.ts)
        for number, line in enumerate(batch.lines, batch.start + 1)
        if frames.counts(line, handle) and (frame := frames.parse_line(line))
    }
    if fresh:
        write(home, own_state, {**kept, handle: sorted(fresh.union(kept.get(handle, ())))})


def counted(mail: Mail, rows: Sequence[Waits]) -> Mail:
    """Return a count of mail with what waits to be opened; a line that an inbox has no more waits for nobody."""
    there = [one for one in rows if mail.trust is not MailCount.COUNTED or one.line <= mail.total]
    return mail._replace(waiting=len(there), waiting_since=there[0].at if there else "")


def _file(home: Home, own_state: str) -> JsonFile:
    return JsonFile(home.disk, f"{own_state}/{FILE}", FILE_LIMIT)


def _waits(said: Any) -> Waits | None:
    if not isinstance(said, list) or len(said) != len(Waits._fields):
        return None
    line, mark, at = said
    good = type(line) is int and line > 0 and isinstance(mark, str) and isinstance(at, str)
    return Waits(line, mark, at) if good else None
