"""Computes a merge without touching any working tree, index or ref. Only git objects are written."""

import os
import re
from collections.abc import Sequence
lazy from tempfile import TemporaryDirectory

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import repos, runner, tree_edits
from sot_tui.git.conflicts import changelog, mechanical
from sot_tui.git.conflicts.mechanical import LockConflict, MergedTree
from sot_tui.git.runner import GitReader

_PLAIN_INDEX = ("-c", "core.sparseCheckout=false", "-c", "core.splitIndex=false")
_CONFLICT = re.compile(rb"(?ms)^<{7,} \w{40,}[^\n]*\n(.*?)^(?:\|{7,} .*?^)?={7,}\r?\n(.*?)^>{7,} \w{40,}[^\n]*\n")
"""Captures both sides of a conflict whose <<<<<<< and >>>>>>> markers are labelled with object ids."""
_BORDER = b"\0\n"
"""A line that stands for the start or the end of a file."""


class TrialMergeResult(Record):
    """The result of a trial merge: the merged tree, or an empty `tree` and the conflicting files."""

    tree: str
    conflicts: tuple[str, ...] = ()
    changelogs: tuple[str, ...] = ()
    """The changelogs that were merged by their entries."""
    lock_files: tuple[LockConflict, ...] = ()
    """The lock files to regenerate. `tree` has the target's."""
    differs_from_git: bool = False
    """`git merge` might stop, or give another tree."""

    @property
    def resolved_files(self) -> tuple[str, ...]:
        return (*self.changelogs, *(lock.path for lock in self.lock_files))


def compute_trial_merge(folder: str, onto: str, tip: str, earlier: Sequence[str]) -> TrialMergeResult:
    """Compute the merge of `tip` into `onto`. Raises SotError if git fails.

    `earlier` lists commits that the target stands in for, such as squashed ones. They are treated as merged, so that
    the branch does not conflict with its own squash.
    """
    reader = GitReader(folder)
    bases = runner.read_git(folder, "merge-base", "--all", tip, onto, *earlier).split() if earlier else []
    base = _combine_bases(reader, bases, onto) if bases else ""
    merged = merge_from_base(folder, base, onto, tip) if base else merge_as_git_does(folder, onto, tip)
    settled = []
    if len(bases) > 1:
        settled = [path for path in merged.conflicts if _is_settled(reader, path, bases, onto, tip)]
    if settled:
        # With the target's version in the base, the branch's version of these files wins.
        tree = tree_edits.replace_files_in_tree(reader, base, _list_entries(reader, onto, settled))
        base = commit_tree(folder, tree, base)
        merged = merge_from_base(folder, base, onto, tip)
    changed = repos.list_changed_files(folder, onto, merged.tree)
    if merged.conflicts or any(map(changelog.is_changelog, changed)):
        sides = (base or runner.read_git(folder, "merge-base", onto, tip), onto, tip)
        merged = mechanical.resolve(reader, sides, merged, changed)
    is_special = bool(earlier or merged.changelogs or merged.lock_files)
    return TrialMergeResult(
        "" if merged.conflicts else merged.tree, merged.conflicts, merged.changelogs, merged.lock_files, is_special
    )


def commit_tree(folder: str, tree: str, *parents: str) -> str:
    """Create a throwaway commit of `tree`, for use in further trial merges."""
    options = [word for parent in parents for word in ("-p", parent)]
    args = ("commit-tree", "--no-gpg-sign", "-m", "Trial merge", *options, f"{tree}^{{tree}}")
    return runner.read_git(folder, *args, extra_env=runner.PLACEHOLDER_IDENTITY)


def find_boundary(folder: str, onto: str, tip: str, earlier: Sequence[str]) -> str:
    """Return a commit whose history has all of `tip` but its own work, as `git rebase --onto` needs one."""
    bases = runner.read_git(folder, "merge-base", "--all", tip, onto, *earlier).split()
    # A rebase ignores this commit's files. They are those of the earlier work, which a prompt compares with the target.
    return bases[0] if len(bases) == 1 else commit_tree(folder, earlier[-1], *bases)


def _combine_bases(reader: GitReader, bases: Sequence[str], onto: str) -> str:
    """Merge the newest commits of the branch that count as merged. Of a conflict, the side that `onto` has is taken.

    Git would leave markers there, and a branch that has resolved those conflicts would have them again for good.
    """
    base, *others = bases
    for other in others:
        by_git = merge_as_git_does(reader.folder, base, other)
        tree, conflicts = by_git.tree, by_git.conflicts
        merged, target, *sides = (_list_entries(reader, item, conflicts) for item in (tree, onto, base, other))
        files = {}
        for path in conflicts:
            text = _read_entry(reader, merged[path])
            if _CONFLICT.search(text):
                text = _take_sides_of_target(text, _read_entry(reader, target[path]))
                blob = reader.read_output_bytes("hash-object", "-w", "--stdin", stdin=text).decode().strip()
                files[path] = f"{merged[path].rpartition(' ')[0]} {blob}"
            elif any(side[path] == target[path] for side in sides):
                files[path] = target[path]
        base = commit_tree(reader.folder, tree_edits.replace_files_in_tree(reader, tree, files), base, other)
    return base


def _take_sides_of_target(text: bytes, target: bytes) -> bytes:
    def choose(match: re.Match[bytes]) -> bytes:
        above = (_BORDER + text[: match.start()]).splitlines(keepends=True)[-1]
        below = (text[match.end() :] + _BORDER).splitlines(keepends=True)[0]
        return next((side for side in match.groups() if above + side + below in _BORDER + target + _BORDER), match[0])

    return _CONFLICT.sub(choose, text)


def _is_settled(reader: GitReader, path: str, bases: Sequence[str], onto: str, tip: str) -> bool:
    """Return whether the branch has merged the target's file, and has kept no line that it only borrowed."""
    target, branch, *entries = (_list_entries(reader, item, [path])[path] for item in (onto, tip, *bases))
    if target not in entries:
        return False
    held, kept, *older = (set(_read_entry(reader, entry).splitlines()) for entry in (target, branch, *entries))
    return kept.isdisjoint(set[bytes]().union(*older) - held - {b""})


def read_file(reader: GitReader, tree: str, path: str) -> bytes:
    """Return a file's content in a tree, which is empty if it has no such file."""
    return _read_entry(reader, _list_entries(reader, tree, [path])[path])


def _read_entry(reader: GitReader, entry: str) -> bytes:
    return reader.read_output_bytes("cat-file", "blob", entry.split()[2]) if " blob " in entry else b""


def _list_entries(reader: GitReader, tree: str, paths: Sequence[str]) -> dict[str, str]:
    """Return `MODE TYPE ID` for each path, or "" if the tree lacks it."""
    listing = reader.read_output_text("--literal-pathspecs", "ls-tree", "-z", tree, "--", *paths) if paths else ""
    entries = (line.partition("\t") for line in listing.split("\0") if line)
    return dict.fromkeys(paths, "") | {path: entry for entry, _, path in entries}


def merge_from_base(folder: str, base: str, onto: str, tip: str) -> MergedTree:
    # Putting both sides directly on `base` makes git use it as their merge base.
    return merge_as_git_does(folder, commit_tree(folder, onto, base), commit_tree(folder, tip, base))


def merge_as_git_does(folder: str, onto: str, tip: str) -> MergedTree:
    result = runner.run_git(folder, "merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", onto, tip)
    if not result.out:  # these options came with git 2.38
        return _merge_in_temporary_index(folder, onto, tip)
    tree, *conflicts = filter(None, os.fsdecode(result.out).split("\0"))
    if not result.ok and not conflicts:  # git names no file for this kind of conflict
        conflicts = ["renamed folders"]
    return MergedTree(tree, tuple(conflicts))


def _merge_in_temporary_index(folder: str, onto: str, tip: str) -> MergedTree:
    """Merge with `git merge-recursive` in an empty temp folder. It follows renames and writes only merged files."""
    bases = runner.read_git(folder, "merge-base", "--all", onto, tip).split()
    with TemporaryDirectory(prefix="sot-merge-") as scratch:
        empty = f"{scratch}/tree"
        os.mkdir(empty)
        env = {"GIT_DIR": repos.find_git_folder(folder), "GIT_INDEX_FILE": f"{scratch}/index", "GIT_WORK_TREE": empty}
        runner.read_git(empty, *_PLAIN_INDEX, "read-tree", onto, extra_env=env)
        result = runner.run_git(empty, *_PLAIN_INDEX, "merge-recursive", *bases, "--", onto, tip, extra_env=env)
        if not result.ok and b"CONFLICT" not in result.out:
            raise RefusedError(result.error)
        stages = runner.read_git_entries(empty, "ls-files", "--unmerged", "-z", extra_env=env)
        conflicts = tuple(dict.fromkeys(entry.partition("\t")[2] for entry in stages))
        update = ("update-index", "--add", "--remove", "--replace", "-z", "--stdin")
        runner.read_git(empty, *_PLAIN_INDEX, *update, stdin_data=runner.join_with_nul(conflicts), extra_env=env)
        tree = runner.read_git(empty, *_PLAIN_INDEX, "write-tree", extra_env=env)
        if not result.ok and not conflicts:
            conflicts = ("renamed folders",)
        return MergedTree(tree, conflicts)
