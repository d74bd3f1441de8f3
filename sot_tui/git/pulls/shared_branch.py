"""Tells what other people have put on a pull request's branch from what a forge's "update branch" does to it.

That button merges or rebases, and so can a colleague who resolves a conflict. Only the files show the difference.
"""

from collections.abc import Sequence

from sot_tui.git import repos, runner
from sot_tui.git.branches import refs
from sot_tui.git.merges import dry_run
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import join_names_with_limit


def describe_others_work(folder: str, tip: str, pushed: str, kept: Sequence[str], replacement: str) -> str | None:
    """Name what would be lost by putting `replacement` in place of the remote branch's `tip`. Raises SotError.

    `pushed` is what this clone last put there. The history of the commits `kept`, such as the target's, is not lost.
    """
    reader = GitReader(folder)
    ours = set(refs.read_identities(reader, pushed, "--not", tip).values())
    for commit, identity in refs.read_identities(reader, "--no-merges", tip, "--not", pushed, *kept).items():
        if identity not in ours:
            return runner.read_git(folder, "log", "-1", "--no-show-signature", "--format=%s", commit, "--")

    # Repeat the update by plain git. A conflict leaves markers, so that any resolution of it differs.
    expected = pushed
    conflicts = set[str]()
    for base in runner.read_git(folder, "merge-base", "--all", tip, *kept).split():
        merged = dry_run.merge_as_git_does(folder, expected, base)
        expected = dry_run.commit_tree(folder, merged.tree, *dict.fromkeys((expected, base)))
        conflicts.update(merged.conflicts)
    edited = conflicts.union(repos.list_changed_files(folder, expected, tip))
    lost = sorted(edited.intersection(repos.list_changed_files(folder, tip, replacement)))
    return f"changes to {join_names_with_limit(lost, 3)}" if lost else None
