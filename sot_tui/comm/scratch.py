"""Small files in `state/` that carry state from one hook of a session to the next (LAY-16).

The files are bounded in size and never cleaned up. They hold no mail or session status, and only affect how often a
session gets the same notice. A missing or unreadable file counts as never written.

A failed write is reported to the caller. It must handle that, or it would repeat the same notice forever.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.disk import read_first_bytes
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

SESSION_ID_VARIABLE = "CLAUDE_CODE_SESSION_ID"
"""The environment variable in which Claude Code passes the session id to hooks and commands."""

_MAX_KEY_CHARS = 100
"""The most characters of an id that are used in a file name. Agents' ids have 36."""
_MAX_READ_BYTES = 1 << 18
"""The most bytes read from a scratch file. A normal one has one line, or one per blocked turn end."""
_SAFE_CHARS = frozenset("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-")


def make_id_safe_for_file_name(text: str) -> str:
    """Make an id safe for use in a file name, replacing unusual characters with underscores."""
    return "".join(char if char in _SAFE_CHARS else "_" for char in text[:_MAX_KEY_CHARS])


def get_file_safe_session_id(environ: Mapping[str, str], fallback_id: str = "") -> str:
    """Return the agent's session id, made safe for a file name; empty if unknown.

    The id comes from the environment, or else from `fallback_id`.
    """
    return make_id_safe_for_file_name(environ.get(SESSION_ID_VARIABLE, "") or fallback_id)


def question_marker_name(tool_use_id: str) -> str:
    """Return the name of the file whose existence shows that an agent's question is still unanswered.

    `tool_use_id` is the id of the tool call that asked the question.
    """
    return f"askq-{make_id_safe_for_file_name(tool_use_id)}.marker"


def pending_join_marker_name(row: str) -> str:
    """Return the name of the file that marks an agent terminal whose registration has not finished.

    The file holds the address that the terminal asked for.
    """
    return f"join-{make_id_safe_for_file_name(row)}.marker"


def read_file(home: CommHome, name: str) -> str:
    """Return a scratch file's contents; empty if it is missing or unreadable."""
    try:
        return read_first_bytes(home.disk, f"{home.state_folder}/{name}", _MAX_READ_BYTES).decode("utf-8", "replace")
    except OSError:
        return ""


def file_exists(home: CommHome, name: str) -> bool:
    return get_file_age_seconds(home, name) is not None


def get_file_age_seconds(home: CommHome, name: str) -> float | None:
    """Return the seconds since a scratch file was last written; None if unknown."""
    try:
        return home.clock.now() - home.disk.stat(f"{home.state_folder}/{name}").st_mtime
    except OSError:
        return None


def write_file(home: CommHome, name: str, text: str = "") -> bool:
    """Overwrite a scratch file and return whether that succeeded. Readers treat a partial write as missing."""
    return _write_file(home, f"{home.state_folder}/{name}", os.O_TRUNC, text)


def append_line(home: CommHome, name: str, line: str) -> bool:
    """Append a line to a scratch file and return whether that succeeded."""
    return _write_file(home, f"{home.state_folder}/{name}", os.O_APPEND, line + "\n")


def remove_file(home: CommHome, name: str) -> None:
    home.disk.discard(f"{home.state_folder}/{name}")


class StagedScratchFile(Record):
    """A scratch file that has been written under a temporary name and not yet renamed into place."""

    path: str
    target: str


def write_staged_temp_file(home: CommHome, name: str, text: str) -> StagedScratchFile | None:
    """Write a temp file that `rename_staged_file_into_place` can rename into place; None if the write fails."""
    target = f"{home.state_folder}/{name}"
    staged = StagedScratchFile(
        f"{home.state_folder}/.{name}.{home.procs.pid()}.{home.procs.next_temp_file_number()}", target
    )
    if _write_file(home, staged.path, os.O_TRUNC, text):
        return staged
    home.disk.discard(staged.path)
    return None


def rename_staged_file_into_place(home: CommHome, staged: StagedScratchFile) -> None:
    """Rename a temporary file written by `write_staged_temp_file` to its final name. If that fails, delete it."""
    try:
        home.disk.rename(staged.path, staged.target)
    except OSError:
        home.disk.discard(staged.path)


def _write_file(home: CommHome, path: str, flag: int, text: str) -> bool:
    disk = home.disk
    try:
        try:
            descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT | flag)
        except FileNotFoundError:
            with suppress(FileExistsError):  # another hook created it first
                disk.mkdir(home.state_folder)
            descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT | flag)
        try:
            disk.write(descriptor, text.encode("utf-8", "replace"))
        finally:
            disk.close(descriptor)
    except OSError:
        return False
    return True
