"""Finds defects that git would merge without complaint: conflict markers, lost submodule commits, private files."""

import os
import re
from collections.abc import Sequence
from typing import NamedTuple

from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.merges.vetting.private_files import PrivateFile, WrittenFile, find_private_files

ABSENT_MODE = "000000"
SUBMODULE_MODE = "160000"
_MARKER_SIZE = 7
_ANY_MARKER = "^(<{7,}|>{7,})([[:space:]]|$)"
"""`=======` is left out, because it also underlines headings."""


class ChangedPath(Record):
    """One path that differs between two trees."""

    name: str
    old_mode: str
    mode: str
    old_id: str
    id: str


class MergeResultDefects(NamedTuple):
    """The paths that keep a merge result from landing."""

    files_with_markers: tuple[str, ...] = ()
    unreachable_submodules: tuple[str, ...] = ()
    private_files: tuple[PrivateFile, ...] = ()


def list_changed_paths(folder: str, old: str, new: str, *options: str) -> list[ChangedPath]:
    """List the paths that differ between two trees or commits.

    If `options` turn on rename detection, a renamed file is listed under its new name.
    """
    fields = iter(
        runner.read_git_entries(folder, "diff-tree", "-r", "-z", "--ignore-submodules=none", *options, old, new)
    )
    changes = []
    for header in fields:
        *modes_and_ids, status = header.removeprefix(":").split()
        if status.startswith("R"):
            next(fields)  # the old name
        changes.append(ChangedPath(next(fields), *modes_and_ids))
    return changes


def find_merge_result_defects(
    source: str, checkout: str, onto: str, result: str, changes: Sequence[ChangedPath] = ()
) -> MergeResultDefects:
    """Return the defects that a merge would introduce.

    The merge's `result` is compared with `onto`, the target branch's commit. `source` is the agent's worktree, and
    `checkout` is the user's. `changes` are the paths that differ between the two, if the caller has them.
    """
    changes = changes or list_changed_paths(source, onto, result)
    submodules = [change for change in changes if change.mode == SUBMODULE_MODE]
    written = [
        WrittenFile(change.name, change.mode, change.id, is_new=change.old_mode == ABSENT_MODE) for change in changes
    ]
    return MergeResultDefects(
        _find_conflict_markers(source, onto, result),
        tuple(
            change.name for change in submodules if not _is_submodule_commit_reachable(source, checkout, result, change)
        ),
        find_private_files(source, checkout, onto, written),
    )


def _find_conflict_markers(folder: str, onto: str, result: str) -> tuple[str, ...]:
    def has_new_markers(change: ChangedPath) -> bool:
        """Return whether a text file gains markers of the length that its `conflict-marker-size` attribute sets."""
        size = runner.read_git_entries(folder, "check-attr", "-z", "conflict-marker-size", "--", change.name)[-1]
        length = int(size) if size.isdigit() and len(size) < 5 else _MARKER_SIZE
        marker = re.compile(rf"(?m)^(?:<{{{length}}}|>{{{length}}})(?=\s|$)")
        old, new = (
            "" if mode in {ABSENT_MODE, SUBMODULE_MODE} else runner.read_git(folder, "cat-file", "blob", blob)
            for mode, blob in ((change.old_mode, change.old_id), (change.mode, change.id))
        )
        return "\0" not in new and len(marker.findall(new)) > len(marker.findall(old))

    candidates = list_changed_paths(folder, onto, result, "-M", "--pickaxe-regex", f"-S{_ANY_MARKER}")
    return tuple(change.name for change in candidates if has_new_markers(change))


def read_submodule_names(folder: str, tree: str) -> dict[str, str]:
    """Return the name of each submodule in a tree's `.gitmodules`, by its path."""
    listing = runner.read_git_or_empty(folder, "config", "-z", f"--blob={tree}:.gitmodules", "--list")
    entries = re.findall(r"(?:^|\0)submodule\.([^\n\0]+)\.path\n([^\0]+)", listing)
    return {path: name for name, path in entries if ".." not in name.split("/")}


def find_submodule_clone(checkout: str, path: str, name: str) -> str:
    """Return the git folder of a checkout's clone of a submodule, or "" if it has none."""
    if os.path.lexists(f"{checkout}/{path}/.git"):
        return repos.find_git_folder(f"{checkout}/{path}")
    stored = f"{repos.find_git_folder(checkout)}/modules/{name}"
    return stored if os.path.isfile(f"{stored}/HEAD") else ""


def _is_submodule_commit_reachable(source: str, checkout: str, result: str, change: ChangedPath) -> bool:
    """Return whether a submodule commit was pushed or is in the user's clone, so it outlives the agent's worktree."""
    name = read_submodule_names(source, result).get(change.name)
    if name is None:  # a nested repository was added by mistake, and nobody can clone it
        return False
    for folder, refs in ((checkout, "--all"), (source, "--remotes")):
        clone = find_submodule_clone(folder, change.name, name)
        if clone:
            places = (f"--git-dir={clone}", f"--work-tree={clone}")  # its own work tree may be gone
            outside = runner.run_git(folder, *places, "rev-list", "-n1", change.id, "--not", refs, "--")
            if outside.ok and not outside.out:
                return True
    return False
