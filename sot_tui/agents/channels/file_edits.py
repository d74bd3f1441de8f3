"""Previews the change that a Claude Code editing tool would make to a file's current contents."""

import errno
import json
import os
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from sot_tui.agents.channels import diffs
from sot_tui.agents.channels.request_form import list_or_empty, string_or_empty
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base.disk import Disk, NotRegularFileError
from sot_tui.base.records import Record

MAX_BYTES = 2 << 20
DIFFED_FIELDS = frozenset({"content", "old_string", "new_string", "edits", "new_source"})
"""The fields of a tool's input that the diff replaces."""


class FileSnapshot(Record):
    """The state of a file that an agent wants to edit. Snapshots are compared to detect an outdated diff preview."""

    path: str
    real_path: str
    text: str | None = None
    """None if the file does not exist, or has a `problem`."""
    problem: str = ""
    version: str = ""


class NoDiffError(Exception):
    """Raised when an edit cannot be shown as a diff. The message gives the reason."""


def path_from_tool_input(tool_input: Mapping[str, Any]) -> str:
    """Return the file or notebook path in a tool's input."""
    return string_or_empty(tool_input.get("file_path") or tool_input.get("notebook_path"))


def read_file_snapshot(disk: Disk, path: str, folder: str) -> FileSnapshot:
    """Read a file of up to `MAX_BYTES` for a preview. Blocks on disk I/O, but never waits on a pipe."""
    file = FileSnapshot(path, path)
    full_path = os.path.join(folder, path)
    if path.startswith("~") or "\0" in path or not os.path.isabs(full_path):
        return file.replace(problem="its path cannot be resolved")
    file = file.replace(real_path=os.path.realpath(full_path))
    try:
        data = disk.read_with_size_limit(full_path, MAX_BYTES)
    except FileNotFoundError:
        return file
    except OSError as error:
        # Without the contents, the file's metadata must show whether it changes before the user answers.
        version = " ".join(map(str, disk.fingerprint(full_path) or ()))
        return file.replace(problem=_describe_read_error(error), version=version)
    file = file.replace(version=sha256(data).hexdigest())
    binary = file.replace(problem="it exists, and is binary or not UTF-8")
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return binary
    return binary if "\0" in text else file.replace(text=text)


def _describe_read_error(error: OSError) -> str:
    if isinstance(error, NotRegularFileError | IsADirectoryError):
        return "it exists, and is not a regular file"
    if error.errno == errno.EFBIG:
        return f"it exists, and is larger than {MAX_BYTES >> 20} MiB"
    return f"it could not be read ({error.strerror})"


def preview_edit_as_diff(tool: str, tool_input: Mapping[str, Any], file: FileSnapshot) -> list[str]:
    """Return the edit that a tool call would make as a unified diff. Raises NoDiffError if it cannot be shown."""
    if file.problem:
        raise NoDiffError(file.problem)
    old = file.text or ""
    name = file.path
    if tool == "Write":
        new = _get_required_string_field(tool_input, "content")
    elif tool == "NotebookEdit":
        old, new = _get_old_and_new_cell_source(tool_input, old)
    else:
        old = old.replace("\r\n", "\n")  # Claude Code ignores carriage returns when matching
        new = old
        edits = list_or_empty(tool_input.get("edits")) if tool == "MultiEdit" else [tool_input]
        for edit in edits:
            new = _apply_edit_to_text(edit, new)
    if old == new and file.text is not None:
        raise NoDiffError("its text would stay the same")
    return diffs.build_unified_diff(diffs.NO_FILE if file.text is None else name, old, name, new)


def _get_required_string_field(fields: object, key: str) -> str:
    value = get_nested_value(fields, key)
    if not isinstance(value, str):
        raise NoDiffError(f"the request has no {key}")
    return string_or_empty(value)


def _apply_edit_to_text(edit: object, text: str) -> str:
    old = _get_required_string_field(edit, "old_string")
    new = _get_required_string_field(edit, "new_string")
    replaces_all = get_nested_value(edit, "replace_all") is True
    # Replacing nothing is how the tool creates a file, or fills a blank one.
    if not old and not text.strip():
        return new
    if not old or old not in text:
        raise NoDiffError("the text to replace is not in it")
    if text.count(old) > 1 and not replaces_all:
        raise NoDiffError("the text to replace is in it more than once")
    if len(text) + text.count(old) * len(new) > 2 * MAX_BYTES:
        raise NoDiffError("it would become too large")
    if not new and not old.endswith("\n") and f"{old}\n" in text:
        old += "\n"  # Claude Code removes the line end too
    return text.replace(old, new)


def _get_old_and_new_cell_source(tool_input: Mapping[str, Any], notebook: str) -> tuple[str, str]:
    """Return the source of a notebook cell before and after the edit."""
    mode = tool_input.get("edit_mode") or "replace"
    cell_id = string_or_empty(tool_input.get("cell_id"))
    try:
        cells = list_or_empty(get_nested_value(json.loads(notebook), "cells"))
    except ValueError, RecursionError:
        raise NoDiffError("it is not a notebook") from None
    new = "" if mode == "delete" else _ensure_final_newline(_get_required_string_field(tool_input, "new_source"))
    if mode == "insert":
        return "", new
    matches = [cell for cell in cells if get_nested_value(cell, "id") == cell_id]
    # A cell may also be named by its position.
    matches += [cell for index, cell in enumerate(cells) if cell_id == f"cell-{index}"]
    if not matches:
        raise NoDiffError("it has no such cell")
    source = get_nested_value(matches[0], "source")
    # The notebook format stores a source either as one string or as a list of lines.
    old = "".join(map(string_or_empty, source)) if isinstance(source, list) else string_or_empty(source)
    return _ensure_final_newline(old), new


def _ensure_final_newline(source: str) -> str:
    return source.removesuffix("\n") + "\n" if source else ""
