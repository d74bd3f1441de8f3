"""Finds a conversation's last permission mode, so that resuming it does not change the mode.

Codex, Copilot CLI and opencode restore the mode themselves. Gemini CLI never records it. Claude Code records it only
when a prompt is sent and on a clean exit, and its settings can override a recorded default mode.

So for Claude Code and Gemini CLI, the mode is also read from the screen. The process that hosts the agent's terminal
stores it in the file `conversation-mode.<agent>`, in that terminal's state folder.
"""

import os
import re
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.agents import arguments
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.agents.sessions.session import get_nested_text, search_log_backwards
lazy from sot_tui.base.disk import Disk

SANDBOX = "sandbox"
EDITS_AND_CHECK = "edits and check"
USUAL = "usual"
"""Beside an agent's `start_modes`, a plan offers these. `USUAL` is the user's own mode."""

FOOTER_LINES = 12
"""The mode is looked for in this many non-empty lines at the bottom of the screen."""


class _ObservedPermissionMode(Record):
    mode: str
    at: float


def read_permission_mode_from_screen(table: AgentDefinition, lines: Sequence[str]) -> str | None:
    """Return the permission mode shown in an agent's footer, or None."""
    footer = "\n".join([line for line in lines if line][-FOOTER_LINES:])
    return next((mode for mode, pattern in table.modes if re.search(pattern, footer, re.MULTILINE)), None)


def store_permission_mode(disk: Disk, row_folder: str, table: AgentDefinition, mode: str) -> None:
    """Store the permission mode that an agent shows on its screen. Raises OSError."""
    disk.write_atomically(_permission_mode_file_path(row_folder, table), f"{mode}\n".encode())


def read_shown_permission_mode(disk: Disk, table: AgentDefinition, row_folder: str, since: float) -> str | None:
    """Return the mode that an agent has last shown on its screen, or None if it has shown none after `since`."""
    shown = _read_stored_permission_mode(disk, _permission_mode_file_path(row_folder, table))
    return shown.mode if shown and shown.at >= since else None


def find_last_permission_mode(
    disk: Disk, table: AgentDefinition, transcripts: Sequence[str], row_folder: str = ""
) -> str | None:
    """Return a conversation's last permission mode, or None if it is unknown.

    There are two sources: the mode last seen on screen, and the mode in the transcript. The screen's mode wins if it
    was stored after the transcript was last written. Otherwise the stricter of the two wins.
    """
    order = [mode for mode, _ in table.modes]
    shown = _read_stored_permission_mode(disk, _permission_mode_file_path(row_folder, table)) if row_folder else None
    recorded = _read_permission_mode_from_log(table, transcripts[0]) if transcripts and table.mode_key else None
    if shown and recorded and shown.at > recorded.at:
        recorded = None
    return min((seen.mode for seen in (shown, recorded) if seen and seen.mode in order), key=order.index, default=None)


def apply_start_mode(table: AgentDefinition, argv: Sequence[str], name: str) -> Argv:
    """Return the arguments with one of the agent's `start_modes` in place of their own mode. Raises RefusedError."""
    if not name:
        return tuple(argv)
    if name not in dict(table.start_modes):
        raise RefusedError(f"{table.name} has no permission mode '{name}'")
    mode_arguments = dict(table.start_modes)[name].split()
    return (*mode_arguments, *arguments.strip_permission_mode(table, argv))


def build_resume_arguments(table: AgentDefinition, argv: Sequence[str], mode: str | None) -> Argv:
    """Return the arguments that resume a conversation in its last permission mode.

    The mode that skips all permission checks is restored only if the original arguments, `argv`, already allow it.
    `mode` comes from a file or from the screen, and neither may be able to turn the checks off.
    """
    others = arguments.strip_permission_mode(table, argv)
    # Such an agent restores its mode itself, and the original arguments would override that.
    if not table.modes:
        return others
    if mode is None:
        return tuple(argv)
    parsed = arguments.parse_arguments(table, argv)
    unchecked, _ = table.modes[-1]
    requests_unchecked = any(argument.matches_any_option(table.options.unchecked) for argument in parsed)
    allows_unchecked = any(argument.matches_any_option(table.allow_unchecked) for argument in parsed)
    if mode == unchecked and not requests_unchecked and not allows_unchecked:
        return others
    # The user started with the checks off, so that mode stays available even if the conversation has left it.
    keep_allowed = (table.allow_unchecked,) if requests_unchecked and table.allow_unchecked else ()
    return (*others, *keep_allowed, table.options.modes.split()[0], mode)


def _permission_mode_file_path(row_folder: str, table: AgentDefinition) -> str:
    return f"{row_folder}/conversation-mode.{table.key}"


def _read_stored_permission_mode(disk: Disk, path: str) -> _ObservedPermissionMode | None:
    with suppress(OSError):
        return _ObservedPermissionMode(
            disk.read_with_size_limit(path, 64).decode("ascii", "replace").strip(), disk.stat(path).st_mtime
        )
    return None


def _read_permission_mode_from_log(table: AgentDefinition, path: str) -> _ObservedPermissionMode | None:
    """Return the last permission mode recorded in a transcript, with the file's modification time."""
    with suppress(OSError):
        for record in search_log_backwards(path, f'"{table.mode_key}"'.encode()):
            if mode := get_nested_text(record, table.mode_key):
                return _ObservedPermissionMode(mode, os.stat(path).st_mtime)
    return None
