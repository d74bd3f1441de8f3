"""Computes a merge without touching any working tree, index or ref. Only git objects are written."""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import git

_PLAIN_INDEX = ("-c", "core.sparseCheckout=false", "-c", "core.splitIndex=false")


class TrialMergeResult(NamedTuple):
    """The result of a trial merge: the merged tree, or an empty `tree` and the conflicting files."""

    tree: str
    conflicts: tuple[str, ...] = ()


def compute_trial_merge(folder: str, onto: str, tip: str, earlier: list[str]) -> TrialMergeResult:
    """Compute the merge of `tip` into `onto`. Raises RefusedError if git fails.

    `earlier` lists former tips of the branch that were already squashed into the target. They are treated as merged, so
    that the branch does not conflict with its own squash.
    """
    if earlier:
        parents = (arg for parent in (onto, *earlier) for arg in ("-p", parent))
        onto = git.read_output(
            folder, "commit-tree", "-m", "Trial merge", *parents, f"{onto}^{{tree}}", extra_env=git.PLACEHOLDER_IDENTITY
        )
    result = git.run(folder, "merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", onto, tip)
    if not result.out:  # these options came with git 2.38
        return _merge_in_temporary_index(folder, onto, tip)
    tree, *conflicts = filter(None, os.fsdecode(result.out).split("\0"))
    return TrialMergeResult(tree) if result.ok else TrialMergeResult("", tuple(conflicts))


def _merge_in_temporary_index(folder: str, onto: str, tip: str) -> TrialMergeResult:
    """Merge with `git merge-recursive` in an empty temp folder. It follows renames and writes only merged files."""
    from tempfile import TemporaryDirectory  # noqa: PLC0415  (slow to import)

    bases = git.read_output(folder, "merge-base", "--all", onto, tip).split()
    with TemporaryDirectory(prefix="sot-merge-") as scratch:
        os.mkdir(empty := f"{scratch}/tree")
        env = {"GIT_DIR": git.find_git_folder(folder), "GIT_INDEX_FILE": f"{scratch}/index", "GIT_WORK_TREE": empty}
        git.read_output(empty, *_PLAIN_INDEX, "read-tree", onto, extra_env=env)
        result = git.run(empty, *_PLAIN_INDEX, "merge-recursive", *bases, "--", onto, tip, extra_env=env)
        if result.ok:
            return TrialMergeResult(git.read_output(empty, *_PLAIN_INDEX, "write-tree", extra_env=env))
        if b"CONFLICT" not in result.out:
            raise RefusedError(result.error)
        stages = git.read_nul_separated_output(empty, "ls-files", "--unmerged", "-z", extra_env=env)
        return TrialMergeResult("", tuple(dict.fromkeys(entry.partition("\t")[2] for entry in stages)))
