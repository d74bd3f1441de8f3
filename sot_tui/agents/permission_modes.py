"""Finds the permission mode that a conversation was last in, so that resuming it does not change the mode.

Codex, Copilot CLI and opencode restore it themselves. Claude Code records it only with a prompt and at a clean exit,
and lets the settings override its default mode. Gemini CLI does not record it. So the capsule also notes the mode that
these two show on screen, in `conversation-mode.<agent>` in the row's folder.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress

from sot_tui.agents import arguments
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.table import Table, Words
    from sot_tui.base.disk import Disk

FOOTER_LINES = 12
"""The mode is looked for in this many non-empty lines at the bottom of the screen."""


class _Seen(NamedTuple):
    mode: str
    at: float


def on_screen(table: Table, lines: Sequence[str]) -> str | None:
    """Return the mode that an agent's footer shows."""
    footer = "\n".join([line for line in lines if line][-FOOTER_LINES:])
    return next((mode for mode, pattern in table.modes if re.search(pattern, footer, re.MULTILINE)), None)


def note(disk: Disk, row_folder: str, table: Table, mode: str) -> None:
    """Store the mode that a row's agent shows; raises OSError."""
    path = _path(row_folder, table)
    disk.replace(f"{path}.draft", path, f"{mode}\n".encode())


def last(disk: Disk, table: Table, transcripts: Sequence[str], row_folder: str = "") -> str | None:
    """Return the last mode by the row's screen and the transcript. If it is unclear which is newer, the stricter."""
    order = [mode for mode, _ in table.modes]
    shown = _noted(disk, _path(row_folder, table)) if row_folder else None
    recorded = _recorded(table, transcripts[0]) if transcripts and table.mode_key else None
    if shown and recorded and shown.at > recorded.at:
        recorded = None
    return min((seen.mode for seen in (shown, recorded) if seen and seen.mode in order), key=order.index, default=None)


def restored(table: Table, words: Sequence[str], mode: str | None) -> Words:
    """Return the arguments with which a conversation is resumed in its last mode.

    The mode without any checks is restored only if the arguments allow it: no file or screen can switch it on.
    """
    others = arguments.without_mode(table, words)
    if not table.modes:
        return others
    if mode is None:
        return tuple(words)
    parsed, unchecked = arguments.parse(table, words), table.modes[-1][0]
    asked = any(one.is_among(table.options.unchecked) for one in parsed)
    if mode == unchecked and not asked and not any(one.is_among(table.allow_unchecked) for one in parsed):
        return others
    keep_allowed = (table.allow_unchecked,) if asked and table.allow_unchecked else ()
    return (*others, *keep_allowed, table.options.modes.split()[0], mode)


def _path(row_folder: str, table: Table) -> str:
    return f"{row_folder}/conversation-mode.{table.key}"


def _noted(disk: Disk, path: str) -> _Seen | None:
    with suppress(OSError):
        return _Seen(disk.read_up_to(path, 64).decode("ascii", "replace").strip(), disk.stat(path).st_mtime)
    return None


def _recorded(table: Table, path: str) -> _Seen | None:
    """Return the mode in the newest record that has one, and when the transcript was last written."""
    import mmap  # noqa: PLC0415  (a capsule reads no transcript)

    from sot_tui.agents.sessions.session import newest_with, text  # noqa: PLC0415  (as above)

    with suppress(OSError, ValueError), open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
            records = newest_with(data, f'"{table.mode_key}"'.encode())  # type: ignore[arg-type]  # it acts as bytes
            mode = next(filter(None, (text(record, table.mode_key) for record in records)), "")
        return _Seen(mode, os.fstat(file.fileno()).st_mtime) if mode else None
    return None
