"""Small files in `state/` that carry state from one hook of a session to the next (LAY-16).

The files are bounded in size and never swept. They hold no mail or facts, and only affect how often a session gets the
same notice. A missing or unreadable file counts as never written. A failed write is reported to the caller, which must
then avoid repeating its notice forever.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.disk import read_head
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

SESSION_ID = "CLAUDE_CODE_SESSION_ID"
"""The environment variable in which Claude Code passes the session id to hooks and commands."""

_KEY_LIMIT = 100
"""The most characters of an id that are used in a file name. Agents' ids have 36."""
_READ_LIMIT = 1 << 18
"""The most bytes read from a scratch file. A normal one has one line, or one per blocked turn end."""
_LETTERS = frozenset("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-")


def key(text: str) -> str:
    """Make an id safe for use in a file name, replacing unusual characters with underscores."""
    return "".join(char if char in _LETTERS else "_" for char in text[:_KEY_LIMIT])


def session_key(environ: Mapping[str, str], fallback_id: str = "") -> str:
    """Return the file-safe session id from the environment, or else from `fallback_id`. May be empty."""
    return key(environ.get(SESSION_ID, "") or fallback_id)


def asking(tool_use_id: str) -> str:
    """Return the name of the marker file for an open question, given the id of the tool call that asked it."""
    return f"askq-{key(tool_use_id)}.marker"


def join_owed(row: str) -> str:
    """Return the name of the marker file for a row whose join has not succeeded yet. It holds the requested handle."""
    return f"join-{key(row)}.marker"


def read(home: Home, name: str) -> str:
    """Return a scratch file's contents; empty if it is missing or unreadable."""
    try:
        return read_head(home.disk, f"{home.scratch}/{name}", _READ_LIMIT).decode("utf-8", "replace")
    except OSError:
        return ""


def exists(home: Home, name: str) -> bool:
    return age_s(home, name) is not None


def age_s(home: Home, name: str) -> float | None:
    """Return the seconds since a scratch file was last written; None if unknown."""
    try:
        return home.clock.now() - home.disk.stat(f"{home.scratch}/{name}").st_mtime
    except OSError:
        return None


def write(home: Home, name: str, text: str = "") -> bool:
    """Overwrite a scratch file and return whether that succeeded. Readers treat a partial write as missing."""
    return _put(home, f"{home.scratch}/{name}", os.O_TRUNC, text)


def append(home: Home, name: str, line: str) -> bool:
    """Append a line to a scratch file and return whether that succeeded."""
    return _put(home, f"{home.scratch}/{name}", os.O_APPEND, line + "\n")


def remove(home: Home, name: str) -> None:
    with suppress(OSError):  # it is already gone, or stays as a harmless leftover
        home.disk.unlink(f"{home.scratch}/{name}")


class Draft(NamedTuple):
    """A scratch file that has been written under a temporary name and not yet renamed into place."""

    path: str
    place: str


def draft(home: Home, name: str, text: str) -> Draft | None:
    """Write a temp file that `commit_staged_file` can rename into place; None if the write fails."""
    target = f"{home.scratch}/{name}"
    staged = Draft(f"{home.scratch}/.{name}.{home.procs.pid()}.{home.procs.serial()}", target)
    if _put(home, staged.path, os.O_TRUNC, text):
        return staged
    drop(home, staged)
    return None


def settle(home: Home, staged: Draft) -> None:
    """Rename a staged file into place, or discard it if that fails."""
    try:
        home.disk.rename(staged.path, staged.place)
    except OSError:
        drop(home, staged)


def drop(home: Home, staged: Draft) -> None:
    with suppress(OSError):  # a leftover file is harmless
        home.disk.unlink(staged.path)


def _put(home: Home, path: str, flag: int, text: str) -> bool:
    disk = home.disk
    try:
        try:
            descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT | flag)
        except FileNotFoundError:
            with suppress(FileExistsError):  # another hook created it first
                disk.mkdir(home.scratch)
            descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT | flag)
        try:
            disk.write(descriptor, text.encode("utf-8", "replace"))
        finally:
            disk.close(descriptor)
    except OSError:
        return False
    return True
