"""Shortens a request to edit files for display: each path once, relative to the project, and little context. No I/O.

Every changed line and every other field stays. A diff that cannot be parsed is shown as it is.
"""

from __future__ import annotations

import posixpath
import re
from functools import lru_cache
from itertools import takewhile
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.values import PendingAgentRequest

_HUNK = re.compile(r"@@ -(\d{1,9})(?:,(\d{1,9}))? \+(\d{1,9})(?:,(\d{1,9}))? @@")
_NO_FILE = "/dev/null"
_FILE_TOOL = re.compile(r"(approve (?:Edit|MultiEdit|NotebookEdit|Update|Write|Create|Read|these edits): )(/.*)")


def make_relative(path: str, project: str) -> str:
    """Return a path relative to the project. One that is outside it, or might lead out of it, stays as it is."""
    is_inside = project and path.startswith(f"{project}/") and posixpath.normpath(path) == path
    return path[len(project) + 1 :] if is_inside else path


def shorten_summary(summary: str, project: str) -> str:
    """Shorten the paths in a summary such as `approve Edit: /src/shop/tax.py`. A command is never changed."""
    if match := _FILE_TOOL.fullmatch(summary):
        return match[1] + ", ".join(make_relative(path, project) for path in match[2].split(", "))
    return summary


@lru_cache(16)
def shorten_edit(request: PendingAgentRequest, project: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the lines above an edit's diff, and the diff."""
    head, diff = request.lines[: request.body_start], request.lines[request.body_start :]
    files = _split_into_files(diff)
    if not (head and files) or {path for old, new, _ in files for path in (old, new)} - {_NO_FILE} != {*request.paths}:
        return head, diff
    repeats = {f"{field}: {', '.join(request.paths)}" for field in ("file_path", "notebook_path", "files")}
    title, fields = head[0], [line for line in head[1:] if line not in repeats]
    names = [_describe_file(old, new, project) for old, new, _ in files]
    if len(files) == 1:
        return (f"{title} {names[0]}", *fields), tuple(files[0][2])
    sections = ((f"File {name}", *hunks) for name, (_, _, hunks) in zip(names, files, strict=True))
    return (title, *fields), tuple(line for section in sections for line in section)


def _describe_file(old: str, new: str, project: str) -> str:
    before, after = make_relative(old, project), make_relative(new, project)
    if old == _NO_FILE:
        return f"{after} (new)"
    if new == _NO_FILE:
        return f"{before} (deleted)"
    return after if old == new else f"{before} (moved to {after})"


def _split_into_files(diff: Sequence[str]) -> list[tuple[str, str, list[str]]]:
    """Return each file's old path, new path and hunks, or nothing if the diff is malformed.

    A hunk's length comes from its header, because its lines can imitate the start of a file.
    """
    files: list[tuple[str, str, list[str]]] = []
    at = 0
    while at < len(diff):
        if [line[:4] for line in diff[at : at + 2]] == ["--- ", "+++ "]:
            files.append((diff[at][4:], diff[at + 1][4:], []))
            at += 2
            continue
        if not (files and (header := _HUNK.fullmatch(diff[at]))):
            return []
        old, new, end = int(header[2] or 1), int(header[4] or 1), at + 1
        while end < len(diff) and (old > 0 or new > 0 or diff[end].startswith("\\")):
            old -= diff[end].startswith((" ", "-"))
            new -= diff[end].startswith((" ", "+"))
            end += 1
        if old or new:
            return []
        files[-1][2].extend(_trim_context(int(header[3]), diff[at + 1 : end]))
        at = end
    return files


def _trim_context(first_line: int, hunk: Sequence[str]) -> list[str]:
    """Keep one unchanged line at each end of a hunk, and head it with its line number."""
    before, after = (
        max(0, len(list(takewhile(lambda line: line.startswith(" "), lines))) - 1) for lines in (hunk, hunk[::-1])
    )
    return [f"@@ line {max(1, first_line + before)}", *hunk[before : len(hunk) - after]]
