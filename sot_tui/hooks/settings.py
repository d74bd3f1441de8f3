"""Reads an agent's settings file, and replaces it atomically after making a backup.

The file belongs to the user. Its byte-order mark, line endings, indentation and mode are preserved, and a symlink is
followed. A file that cannot be rewritten without loss is refused, with the offending line. An empty file counts as no
settings, and a file that changes during the write is read again.
"""

import json
import math
import os
import re
import stat
from codecs import BOM_UTF8
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.agents.catalog import WITH_HOOKS
from sot_tui.base import paths, text_encoding
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.jsonline import StrictJsonError, decode_leniently_like_jq, decode_object
from sot_tui.base.program import shell_quote, stable_executable_path
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

_MAX_ATTEMPTS = 5
"""How many times to try editing a file that keeps changing."""
_MAX_BACKUPS_PER_SECOND = 100
"""The most backups that can be made within one second."""
_LEXEME = r'(?P<string>"(?:[^"\\]|\\.)*+")(?P<colon>\s*:)?|(?P<number>-?(?:\d[\d.eE+-]*|NaN|Infinity))|[{}]'


class SettingsFileContents(Record):
    """The parsed and raw contents of a settings file."""

    settings: dict[str, Any]
    data: bytes | None
    """The raw bytes; None if the file does not exist."""


class SettingsFileRewritten(Record):
    """The result of an edit that rewrote the settings file."""

    backup: str
    """The path of the backup; empty if the file did not exist before."""


class SettingsFileUnchanged(Record):
    """The result of an edit that did not need to change the settings file."""


def user_settings_path(environ: Mapping[str, str], agent: str) -> str:
    """Return the path of an agent's user-level settings file."""
    return f"{WITH_HOOKS[agent].config_folder(environ)}/{WITH_HOOKS[agent].hooks_file}"


def project_root(folder: str) -> str:
    """Return the root of the repository that contains `folder`, or `folder` itself if there is none."""
    root = folder
    while root.strip("/") and not os.path.exists(f"{root}/.git"):
        root = os.path.dirname(root)
    return root if root.strip("/") else folder


def get_shell_quoted_executable_path(environ: Mapping[str, str]) -> str:
    """Return sot-tui's full path, quoted for the shell.

    Hook commands use the full path because sot-tui may not be on the agent's PATH.
    """
    return shell_quote(stable_executable_path(environ))


def read_settings(home: CommHome, path: str) -> SettingsFileContents:
    """Read a settings file strictly, so that it can be rewritten without loss. A missing file is empty.

    Raises UnreadableError or RefusedError.
    """
    data = _read_regular_file(home, path)
    body = (data or b"").removeprefix(BOM_UTF8)
    try:
        return SettingsFileContents(decode_object(body, unique_keys=True) if body.strip() else {}, data)
    except StrictJsonError as error:
        raise RefusedError(f"{path} is left alone: {explain_json_error(body) or error.message}") from error


def read_effective_settings(home: CommHome, path: str) -> dict[str, Any]:
    """Read settings leniently, as Claude Code does, for callers that do not write. Raises like `read_settings`.

    The last of a repeated key wins, UTF-16 is accepted, and invalid UTF-8 is replaced.
    """
    data = _read_regular_file(home, path) or b""
    settings = decode_leniently_like_jq(data.decode(text_encoding.detect_encoding(data), "replace").encode())
    return settings if isinstance(settings, dict) else read_settings(home, path).settings


def _read_regular_file(home: CommHome, path: str) -> bytes | None:
    try:
        if not stat.S_ISREG(home.disk.stat_following_links(path).st_mode):
            raise RefusedError(f"{path} is left alone: it is no file")
        return home.disk.read(path)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UnreadableError(f"{path} could not be read: {error.strerror}") from error


def edit_settings(
    home: CommHome, path: str, edit: Callable[[dict[str, Any]], dict[str, Any]], *, create: bool = True
) -> SettingsFileRewritten | SettingsFileUnchanged:
    """Apply `edit` to a settings file and write the result. A missing file is created only if `create` is set.

    Raises RefusedError if `edit` or the parser rejects the settings, and UnreadableError on an I/O error. The file is
    then unchanged.

    If another program changes the file meanwhile, `edit` is applied again to the new contents.
    """
    for _ in range(_MAX_ATTEMPTS):
        current = read_settings(home, path)
        try:
            edited = edit(current.settings)
        except RefusedError as error:
            raise RefusedError(f"{path} is left alone: {error.message}") from error
        if edited == current.settings or (current.data is None and not create):
            return SettingsFileUnchanged()
        try:
            real = home.disk.real_path(path)
            # An uninstall passes `create=False`. If that brings back earlier settings, their exact bytes are restored.
            restored = None if create else _find_matching_backup(home, real, edited)
            data = serialize_settings(edited, current.data) if restored is None else restored
            backup = _back_up_and_replace_file(home, real, current.data, data)
        except OSError as error:
            raise UnreadableError(f"{path} could not be written, and stands as before: {error.strerror}") from error
        if backup is not None:
            return SettingsFileRewritten(backup)
    raise UnreadableError(f"{path} is left alone: another program keeps changing it")


def _find_matching_backup(home: CommHome, path: str, settings: dict[str, Any]) -> bytes | None:
    """Return the newest backup file whose parsed settings equal the given ones.

    An uninstall uses it to restore the user's original formatting.
    """
    folder, name = os.path.split(path)
    with suppress(OSError, RefusedError, UnreadableError):
        for file_name in sorted(home.disk.listdir(folder), reverse=True):
            if file_name.startswith(f"{name}.") and file_name.endswith(".bak"):
                backup = read_settings(home, f"{folder}/{file_name}")
                # Compared as JSON, because `==` ignores the order of keys and takes 1 for true.
                if json.dumps(backup.settings) == json.dumps(settings):
                    return backup.data
    return None


def serialize_settings(settings: dict[str, Any], original: bytes | None) -> bytes:
    """Serialize settings with the indentation, line endings, final newline and byte-order mark of `original`."""
    lines = original.split(b"\n") if original else []
    indented = [line for line in lines[1:] if line.strip()]
    first = indented[0] if indented else b"  "
    indent = first[: len(first) - len(first.lstrip(b" \t"))].decode("ascii") or "  "
    end = "" if original and not original.endswith(b"\n") else "\n"
    data = (json.dumps(settings, ensure_ascii=False, indent=indent) + end).encode()
    bom = BOM_UTF8 if original and original.startswith(BOM_UTF8) else b""
    if original and b"\r\n" in original:
        data = data.replace(b"\n", b"\r\n")
    return bom + data


def _back_up_and_replace_file(home: CommHome, path: str, original: bytes | None, data: bytes) -> str | None:
    """Back up and replace a file. Return the backup's path, or "" if the file is new.

    If the file no longer contains `original`, nothing is changed and None is returned.
    """
    disk = home.disk
    folder = os.path.dirname(path)
    if original is None:
        paths.make_folder(disk, folder)
    temp_path = f"{path}.{home.procs.pid()}.{home.procs.next_temp_file_number()}.tmp"
    backup = ""
    try:
        disk.write_new_file(temp_path, data)
        if original is not None:
            mode = stat.S_IMODE(disk.stat(path).st_mode)
            backup = _write_backup(home, path, original, mode)
            disk.chmod(temp_path, mode)
        # The agent writes this file too, and shares no lock with us. Checking last keeps the race short.
        if home.disk.read_if_exists(path) != original:
            home.disk.discard(backup)
            home.disk.discard(temp_path)
            return None
        disk.rename(temp_path, path)
    except OSError:
        # A file server may retry a rename that succeeded, and report the retry's error.
        if not _does_file_content_equal(home, path, data):
            home.disk.discard(temp_path)
            home.disk.discard(backup)
            raise
    with suppress(OSError):  # the rename is done; at worst a crash restores the old contents
        disk.flush_folder(folder)
    return backup


def _write_backup(home: CommHome, path: str, original: bytes, mode: int) -> str:
    """Write `original` to a new timestamped backup next to the file, and return its path. Never overwrites."""
    disk = home.disk
    base = f"{path}.{format_timestamp(home.clock.now()).replace(':', '')}"
    for number in range(_MAX_BACKUPS_PER_SECOND):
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
            home.disk.discard(backup)
            raise
        return backup
    raise FileExistsError(0, "its backups could not be told apart", base)


def _does_file_content_equal(home: CommHome, path: str, data: bytes) -> bool:
    try:
        return home.disk.read(path) == data
    except OSError:
        return False


def explain_json_error(data: bytes) -> str | None:
    """Explain the first mistake in a file that is not valid JSON; None if it is not a common mistake."""
    encoding = text_encoding.detect_encoding(data)
    if encoding != "UTF-8":
        return f"it is saved as {encoding}; save it as UTF-8"
    try:
        text = text_encoding.decode_text(data)
        json.loads(text, parse_int=str)
    except json.JSONDecodeError as error:
        return _describe_syntax_error(error)
    except ValueError as error:
        return str(error)
    except RecursionError:
        return None
    return _describe_value_lost_on_save(text)


def _describe_syntax_error(error: json.JSONDecodeError) -> str:
    before = error.doc[: error.pos].rstrip()
    rest = error.doc[error.pos :]
    if rest.startswith(("//", "/*", "#")):
        return f"not JSON: line {error.lineno} has a comment; remove it"
    if rest.startswith("```"):
        return f"not JSON: line {error.lineno} has ```; remove it"
    if "trailing comma" in error.msg or (before.endswith(",") and rest.startswith(("}", "]"))):
        line = before.count("\n") + 1
        return f"not JSON: line {line} has a comma after the last item; remove it"
    return f"not JSON: {error.msg} (line {error.lineno}, column {error.colno})"


def _describe_value_lost_on_save(text: str) -> str | None:
    """Describe the first part of a JSON text that parses but would not survive a rewrite; None if there is none.

    An example is a duplicate key. The text is scanned here because the parser gives no line number for such problems.
    """
    # For each object that is open at this point, the line on which each of its keys appeared.
    open_objects: list[dict[str, int]] = []
    key = '""'
    line = 1
    position = 0
    for token in re.finditer(_LEXEME, text):
        line += text.count("\n", position, token.start())
        position = token.start()
        if token[0] == "{":
            open_objects.append({})
        elif token[0] == "}":
            open_objects.pop()
        elif token["colon"]:
            key = json.dumps(json.loads(token["string"]))
            if key in open_objects[-1]:
                where = f"in lines {open_objects[-1][key]} and {line}"
                return f"the key {key} appears twice in one object, {where}; merge the two, or remove one"
            open_objects[-1][key] = line
        if token["number"] and not math.isfinite(float(token["number"])):
            return f"line {line} has a number that is out of range, at the key {key}; correct it"
        if token["string"] and re.search("[\ud800-\udfff]", json.loads(token["string"])):
            return f"line {line} has half of a surrogate pair, at the key {key}; remove it"
    return None
