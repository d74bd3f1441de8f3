"""Reads an agent's settings file, and replaces it atomically after making a backup.

The file is the user's. Its byte-order mark, line ends, indentation and mode are kept, and a link is followed. A file
that cannot be rewritten without loss is refused with the line that is the cause. An empty file holds no settings, and
one that changes during the write is read again.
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
"""How often a file that keeps changing is read anew."""
_BACKUPS = 100
"""Backups of one second that are told apart."""


class Read(NamedTuple):
    """What stands in a settings file."""

    settings: dict[str, Any]
    data: bytes | None
    """The bytes; None when there is no file."""


class Changed(NamedTuple):
    """The file stands as it was to be."""

    backup: str
    """Where the old text lies; empty when there was no file."""


class Unchanged(NamedTuple):
    """It stood so already."""


def place(environ: Mapping[str, str], agent: str) -> str:
    """Return the path of an agent's settings of the person, for every project."""
    return f"{HOOKED[agent].folder_in(environ)}/{HOOKED[agent].hooks_file}"


def project_root(folder: str) -> str:
    """Return the root of the repository that a folder is in, else the folder."""
    root = folder
    while root.strip("/") and not os.path.exists(f"{root}/.git"):
        root = os.path.dirname(root)
    return root if root.strip("/") else folder


def program(environ: Mapping[str, str]) -> str:
    """Return this program as the entries name it: by its path, for an agent's search path may lack it."""
    return shell_word(lasting_path(environ))


def read(home: Home, path: str) -> Read:
    """Return settings that can be rewritten without loss; none for a missing file. Raises Unreadable, Refused."""
    data = _contents(home, path)
    body = (data or b"").removeprefix(BOM_UTF8)
    try:
        return Read(decode_object(body, unique_keys=True) if body.strip() else {}, data)
    except NotStrict as error:
        raise Refused(f"{path} is left alone: {json_problems.explain(body) or error.sentence}") from error


def in_effect(home: Home, path: str) -> dict[str, Any]:
    """Return the settings as Claude Code reads them, for a caller that writes nothing. Raises as `read` does.

    The last of a repeated key wins, UTF-16 is read, and bytes that are not UTF-8 are replaced.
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
    """Replace the settings by what `edit` makes of them; without `make` a file that is missing stays so.

    Raises Refused for settings that `edit` or the reader refuses, Unreadable when a step on the disk failed; the file
    then stands as before.
    """
    for _ in range(_TRIES):
        was = read(home, path)
        try:
            after = edit(was.settings)
        except Refused as error:
            raise Refused(f"{path} is left alone: {error.sentence}") from error
        if after == was.settings or (was.data is None and not make):
            return Unchanged()
        try:
            real = home.disk.real_path(path)
            earlier = None if make else _as_it_was(home, real, after)
            backup = _replace(home, real, was.data, text_of(after, was.data) if earlier is None else earlier)
        except OSError as error:
            raise Unreadable(f"{path} could not be written, and stands as before: {error.strerror}") from error
        if backup is not None:
            return Changed(backup)
    raise Unreadable(f"{path} is left alone: another program keeps changing it")


def _as_it_was(home: Home, path: str, settings: dict[str, Any]) -> bytes | None:
    """Return the newest backup that holds just these settings: an uninstall gives the person's own layout back."""
    folder, name = os.path.split(path)
    with suppress(OSError, Refused, Unreadable):
        for other in sorted(home.disk.listdir(folder), reverse=True):
            if other.startswith(f"{name}.") and other.endswith(".bak"):
                old = read(home, f"{folder}/{other}")
                if json.dumps(old.settings) == json.dumps(settings):
                    return old.data
    return None


def text_of(settings: dict[str, Any], like: bytes | None) -> bytes:
    """Return settings as text, indented as the text `like` is, with a newline at its end unless that has none."""
    lines = like.split(b"\n") if like else []
    indented = [line for line in lines[1:] if line.strip()]
    first = indented[0] if indented else b"  "
    indent = first[: len(first) - len(first.lstrip(b" \t"))].decode("ascii") or "  "
    end = "" if like and not like.endswith(b"\n") else "\n"
    data = (json.dumps(settings, ensure_ascii=False, indent=indent) + end).encode()
    mark = BOM_UTF8 if like and like.startswith(BOM_UTF8) else b""
    return mark + (data.replace(b"\n", b"\r\n") if like and b"\r\n" in like else data)


def _replace(home: Home, path: str, was: bytes | None, data: bytes) -> str | None:
    """Put `data` in the place of a file that holds `was`; return where `was` lies, None when the file has changed."""
    disk = home.disk
    folder = os.path.dirname(path)
    if was is None:
        paths.make_folder(disk, folder)
    draft = f"{path}.{home.procs.pid()}.{home.procs.serial()}.tmp"
    backup = ""
    try:
        disk.put(draft, data)
        if was is not None:
            mode = stat.S_IMODE(disk.stat(path).st_mode)
            backup = _back_up(home, path, was, mode)
            disk.chmod(draft, mode)
        if _bytes_of(home, path) != was:
            _drop(home, backup)
            _drop(home, draft)
            return None
        disk.rename(draft, path)
    except OSError:
        # A server can answer an error to its own second try of a rename that it made.
        if not _stands(home, path, data):
            _drop(home, draft)
            _drop(home, backup)
            raise
    with suppress(OSError):  # it stands; a crash right now may bring the old text back
        disk.flush_folder(folder)
    return backup


def _back_up(home: Home, path: str, was: bytes, mode: int) -> str:
    """Write the old text beside the file, over nothing that lies there, and return where."""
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
                disk.write(descriptor, was)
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
        with suppress(OSError):  # it lies beside the file and does nothing
            home.disk.unlink(path)
