"""Shortens a request to edit files for display: each path once, relative to the project, and little context. No I/O.

Every changed line and every other field stays. A diff that cannot be parsed is shown as it is.
"""

import posixpath
import re
from collections.abc import Sequence
from functools import lru_cache
from itertools import takewhile

lazy from sot_tui.fleet.values.requests import PendingAgentRequest

_HUNK = re.compile(r"@@ -\d{1,9}(?:,(?P<old_count>\d{1,9}))? \+(?P<new_start>\d{1,9})(?:,(?P<new_count>\d{1,9}))? @@")
"""The header of a diff hunk, such as `@@ -10,2 +10,3 @@`."""
_NO_FILE = "/dev/null"
_FILE_TOOL = re.compile(r"(approve (?:Edit|MultiEdit|NotebookEdit|Update|Write|Create|Read|these edits): )(/.*)")
"""Captures the label and the path in a summary such as `approve Edit: /src/app.py`."""


def make_relative(path: str, project: str) -> str:
    """Return a path relative to the project. One that is outside it, or might lead out of it, stays as it is."""
    is_inside = bool(project) and path.startswith(f"{project}/") and posixpath.normpath(path) == path
    return path[len(project) + 1 :] if is_inside else path


def shorten_summary(summary: str, project: str) -> str:
    """Shorten the paths in a summary such as `approve Edit: /src/shop/tax.py`. A command is never changed."""
    match = _FILE_TOOL.fullmatch(summary)
    if match:
        prefix, paths = match.groups()
        return prefix + ", ".join(make_relative(path, project) for path in paths.split(", "))
    return summary


@lru_cache(16)
def shorten_edit(request: PendingAgentRequest, project: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the lines above an edit's diff, and the diff."""
    head = request.lines[: request.body_start]
    diff = request.lines[request.body_start :]
    files = _split_into_files(diff)
    paths_in_diff = {path for old, new, _ in files for path in (old, new)} - {_NO_FILE}
    # The `file_path` field is left out below, which is safe only if the diff names the same files.
    if not (head and files) or paths_in_diff != set(request.paths):
        return head, diff
    repeats = {f"{field}: {', '.join(request.paths)}" for field in ("file_path", "notebook_path", "files")}
    title = head[0]
    fields = [line for line in head[1:] if line not in repeats]
    names = [_describe_file(old, new, project) for old, new, _ in files]
    if len(files) == 1:
        _, _, hunks = files[0]
        return (f"{title} {names[0]}", *fields), tuple(hunks)
    sections = ((f"File {name}", *hunks) for name, (_, _, hunks) in zip(names, files, strict=True))
    return (title, *fields), tuple(line for section in sections for line in section)


def _describe_file(old: str, new: str, project: str) -> str:
    before = make_relative(old, project)
    after = make_relative(new, project)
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
        header = _HUNK.fullmatch(diff[at])
        if not (files and header):
            return []
        old_lines_left = int(header["old_count"] or 1)
        new_lines_left = int(header["new_count"] or 1)
        end = at + 1
        # A line that starts with a backslash ("No newline at end of file") belongs to the hunk but is not counted.
        while end < len(diff) and (old_lines_left > 0 or new_lines_left > 0 or diff[end].startswith("\\")):
            if diff[end].startswith((" ", "-")):
                old_lines_left -= 1
            if diff[end].startswith((" ", "+")):
                new_lines_left -= 1
            end += 1
        if old_lines_left or new_lines_left:
            return []
        _, _, hunks = files[-1]
        hunks.extend(_trim_context(int(header["new_start"]), diff[at + 1 : end]))
        at = end
    return files


def _count_leading_context_lines(lines: Sequence[str]) -> int:
    return len(list(takewhile(lambda line: line.startswith(" "), lines)))


def _trim_context(first_line: int, hunk: Sequence[str]) -> list[str]:
    """Keep one unchanged line at each end of a hunk, and head it with its line number."""
    before = max(0, _count_leading_context_lines(hunk) - 1)
    after = max(0, _count_leading_context_lines(hunk[::-1]) - 1)
    return [f"@@ line {max(1, first_line + before)}", *hunk[before : len(hunk) - after]]
