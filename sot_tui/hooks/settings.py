"""Reads an agent's settings file, and replaces it atomically after making a backup.

The file belongs to the user. Its byte-order mark, line endings, indentation and mode are preserved, and a symlink is
followed. A file that cannot be rewritten without loss is refused, with the offending line. An empty file counts as no
settings, and a file that changes during the write is read again.
"""

from __future__ import annotations

import json
import os
import stat
from codecs import BOM_UTF8
from contextlib import suppress

from sot_tui.agents.catalog import HOOKED
from sot_tui.base import paths, saved_text
from sot_tui.base.clock import stamp
from sot_tui.base.errors import Refused, Unreadable
from sot_tui.base.jsonline import NotStrict, decode_like_jq, decode_object
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.program import lasting_path, shell_word
from sot_tui.hooks import json_problems

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

    from sot_tui.comm.home import Home

_TRIES = 5
"""How many times to try editing a file that keeps changing."""
_BACKUPS = 100
"""The most backups that can be made within one second."""


class Read(NamedTuple):
    """The parsed and raw contents of a settings file."""

    settings: dict[str, Any]
    data: bytes | None
    """The raw bytes; None if the file does not exist."""


class Changed(NamedTuple):
    """The settings file was rewritten."""

    backup: str
    """The path of the backup; empty if the file did not exist before."""


class Unchanged(NamedTuple):
    """The settings file needed no change."""


def place(environ: Mapping[str, str], agent: str) -> str:
    """Return the path of an agent's user-level settings file."""
    return f"{HOOKED[agent].folder_in(environ)}/{HOOKED[agent].hooks_file}"


def project_root(folder: str) -> str:
    """Return the root of the repository that contains `folder`, or `folder` itself if there is none."""
    root = folder
    while root.strip("/") and not os.path.exists(f"{root}/.git"):
        root = os.path.dirname(root)
    return root if root.strip("/") else folder


def program(environ: Mapping[str, str]) -> str:
    """Return this program's shell-quoted full path for hook commands, since it may not be on the agent's PATH."""
    return shell_word(lasting_path(environ))


def read(home: Home, path: str) -> Read:
    """Read a settings file strictly, so that it can be rewritten without loss. A missing file is empty.

    Raises UnreadableError or RefusedError.
    """
    data = _contents(home, path)
    body = (data or b"").removeprefix(BOM_UTF8)
    try:
        return Read(decode_object(body, unique_keys=True) if body.strip() else {}, data)
    except NotStrict as error:
        raise Refused(f"{path} is left alone: {json_problems.explain(body) or error.sentence}") from error


def in_effect(home: Home, path: str) -> dict[str, Any]:
    """Read settings leniently, as Claude Code does, for callers that do not write. Raises like `read_settings`.

    The last of a repeated key wins, UTF-16 is accepted, and invalid UTF-8 is replaced.
    """
    data = _contents(home, path) or b""
    settings = decode_like_jq(data.decode(saved_text.encoding(data), "replace").encode())
    return settings if isinstance(settings, dict) else read(home, path).settings


def _contents(home: Home, path: str) -> bytes | None:
    try:
        if not stat.S_ISREG(home.disk.target_stat(path).st_mode):
            raise Refused(f"{path} is left alone: it is no file")
        return home.disk.read(path)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Unreadable(f"{path} could not be read: {error.strerror}") from error


def change(
    home: Home, path: str, edit: Callable[[dict[str, Any]], dict[str, Any]], *, make: bool = True
) -> Changed | Unchanged:
    """Apply `edit` to a settings file and write the result. A missing file is created only if `create` is set.

    Raises RefusedError if `edit` or the parser rejects the settings, and UnreadableError on an I/O error. The file is
    then unchanged.
    """
    for _ in range(_TRIES):
        current = read(home, path)
        try:
            edited = edit(current.settings)
        except Refused as error:
            raise Refused(f"{path} is left alone: {error.sentence}") from error
        if edited == current.settings or (current.data is None and not make):
            return Unchanged()
        try:
            real = home.disk.real_path(path)
            restored = None if make else _as_it_was(home, real, edited)
            backup = _replace(home, real, current.data, text_of(edited, current.data) if restored is None else restored)
        except OSError as error:
            raise Unreadable(f"{path} could not be written, and stands as before: {error.strerror}") from error
        if backup is not None:
            return Changed(backup)
    raise Unreadable(f"{path} is left alone: another program keeps changing it")


def _as_it_was(home: Home, path: str, settings: dict[str, Any]) -> bytes | None:
    """Return the newest backup with exactly these settings, so that an uninstall restores the user's formatting."""
    folder, name = os.path.split(path)
    with suppress(OSError, Refused, Unreadable):
        for file_name in sorted(home.disk.listdir(folder), reverse=True):
            if file_name.startswith(f"{name}.") and file_name.endswith(".bak"):
                backup = read(home, f"{folder}/{file_name}")
                if json.dumps(backup.settings) == json.dumps(settings):
                    return backup.data
    return None


def text_of(settings: dict[str, Any], original: bytes | None) -> bytes:
    """Serialize settings with the indentation, line endings, final newline and byte-order mark of `original`."""
    lines = original.split(b"\n") if original else []
    indented = [line for line in lines[1:] if line.strip()]
    first = indented[0] if indented else b"  "
    indent = first[: len(first) - len(first.lstrip(b" \t"))].decode("ascii") or "  "
    end = "" if original and not original.endswith(b"\n") else "\n"
    data = (json.dumps(settings, ensure_ascii=False, indent=indent) + end).encode()
    bom = BOM_UTF8 if original and original.startswith(BOM_UTF8) else b""
    return bom + (data.replace(b"\n", b"\r\n") if original and b"\r\n" in original else data)


def _replace(home: Home, path: str, original: bytes | None, data: bytes) -> str | None:
    """Back up and replace a file. Returns the backup's path, or None if the file no longer contains `original`."""
    disk = home.disk
    folder = os.path.dirname(path)
    if original is None:
        paths.make_folder(disk, folder)
    temp_path = f"{path}.{home.procs.pid()}.{home.procs.serial()}.tmp"
    backup = ""
    try:
        disk.put(temp_path, data)
        if original is not None:
            mode = stat.S_IMODE(disk.stat(path).st_mode)
            backup = _back_up(home, path, original, mode)
            disk.chmod(temp_path, mode)
        if _bytes_of(home, path) != original:
            _drop(home, backup)
            _drop(home, temp_path)
            return None
        disk.rename(temp_path, path)
    except OSError:
        # A file server may retry a rename that succeeded, and report the retry's error.
        if not _stands(home, path, data):
            _drop(home, temp_path)
            _drop(home, backup)
            raise
    with suppress(OSError):  # the rename is done; at worst a crash restores the old contents
        disk.flush_folder(folder)
    return backup


def _back_up(home: Home, path: str, original: bytes, mode: int) -> str:
    """Write `original` to a new timestamped backup next to the file, and return its path. Never overwrites."""
    disk = home.disk
    base = f"{path}.{stamp(home.clock.now()).replace(':', '')}"
    for number in range(_BACKUPS):
        backup = f"{base}.bak" if not number else f"{base}-{number}.bak"
        try:
            descriptor = disk.open(backup, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        except FileExistsError:
            continue
        try:
            try:
                disk.write(descriptor, original)
                disk.flush(descriptor)
            finally:
                disk.close(descriptor)
            disk.chmod(backup, mode)
        except OSError:
            _drop(home, backup)
            raise
        return backup
    raise FileExistsError(0, "its backups could not be told apart", base)


def _bytes_of(home: Home, path: str) -> bytes | None:
    try:
        return home.disk.read(path)
    except FileNotFoundError:
        return None


def _stands(home: Home, path: str, data: bytes) -> bool:
    try:
        return home.disk.read(path) == data
    except OSError:
        return False


def _drop(home: Home, path: str) -> None:
    if path:
        with suppress(OSError):  # a leftover file is harmless
            home.disk.unlink(path)
