"""Finds a project's files by part of their name."""

import heapq
import os
import re
from itertools import islice

from sot_tui.git import runner

_LIST_SECS = 5.0
_ENTRIES_LIMIT = 20_000


def list_project_files(folder: str) -> list[str]:
    """Return the files below a folder that git does not ignore. Empty outside a repository."""
    result = runner.run_git(folder, "ls-files", "-z", "--cached", "--others", "--exclude-standard", timeout=_LIST_SECS)
    return os.fsdecode(result.out).split("\0")[:-1] if result.ok else []


def complete_path(folder: str, typed: str, home: str) -> list[str]:
    """Complete a path's last part as a shell does. A folder ends in a slash."""
    parent, slash, start = typed.rpartition("/")
    parent += slash
    parent_path = home + parent[1:] if parent.startswith("~/") else os.path.join(folder, parent)
    completions = []
    try:
        with os.scandir(parent_path) as entries:
            for entry in islice(entries, _ENTRIES_LIMIT):
                is_hidden = not start and entry.name.startswith(".")  # until the user types the dot
                if entry.name.startswith(start) and not is_hidden:
                    ending = "/" if entry.is_dir() else ""
                    completions.append(parent + entry.name + ending)
    except OSError:
        return []
    return sorted(completions)


def rank_matches(files: list[str], typed: str, count: int) -> list[str]:
    """Return the paths that have the typed characters in order. Those whose name starts with them come first."""
    typed = typed.lower()
    in_order = re.compile("".join(f"[^{char}]*+{char}" for char in map(re.escape, typed)))

    def rank(path: str) -> tuple[bool, bool, bool, int]:
        name = path.rpartition("/")[2].lower()
        return not name.startswith(typed), typed not in name, typed not in path.lower(), len(path)

    return heapq.nsmallest(count, (path for path in files if in_order.match(path.lower())), key=rank)
