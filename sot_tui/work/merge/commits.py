"""Selects the commits that a merge adds to its target branch, and the commit that the merge is built on."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import git
from sot_tui.work.branches import landed, refs
from sot_tui.work.timed_process import GitReader


class CommitsToMerge(NamedTuple):
    """The commits of a branch that a merge would add, and how the branch relates to its target."""

    start: str
    """The target's commit, or a newer one of its remote copy that the branch is built on."""
    fork: str
    """Empty if the two have no common history."""
    subjects: tuple[str, ...]
    """The subjects of the branch's own commits that the target lacks, oldest first."""
    earlier_tips: tuple[str, ...]
    """Commits of the branch whose changes the target already has from a squash or rebase."""
    behind: int
    reverted: int
    """How many commits were merged before and then reverted in the target, without the branch knowing."""
    needs_pull: bool
    """Whether part of the branch is on the target's remote copy, to which the target cannot be fast-forwarded."""
    stacked_on: str = ""
    """The snapshot of the target's uncommitted files that the branch started from, unless the target has them now."""
    above_snapshot: tuple[str, ...] = ()
    """The ids of the branch's own commits, if its history has another branch's snapshot."""
    has_merges: bool = False
    """Whether one of `above_snapshot` is a merge commit."""


def select_commits_to_merge(
    folder: str, branch: str, tip: str, target: str, onto: str, *, is_current: bool
) -> CommitsToMerge:
    """Select the commits of `branch` to merge onto the commit `onto`.

    `is_current` says that `onto` is the present tip of the branch `target`. Otherwise it is the tip that `target` would
    have after other planned merges.
    """
    reader = GitReader(folder)
    comparison = landed.compare_commit_with_target_branch(reader, target, tip, branch)
    if not is_current and (not comparison.from_remote or refs.is_ancestor(reader, comparison.from_remote, onto)):
        comparison = landed.compare_commit_with_target_branch(reader, onto, tip, branch)
    start, needs_pull = onto, False
    if comparison.from_remote:
        needs_pull = not refs.is_ancestor(reader, onto, comparison.from_remote)
        start = onto if needs_pull else comparison.from_remote
    earlier = comparison.squashed
    if earlier and comparison.unmerged:
        earlier = landed.compare_commit_with_target_branch(reader, start, tip).squashed
        needs_pull = needs_pull or earlier != comparison.squashed
    subjects = git.read_output(
        folder, "rev-list", "--no-walk=unsorted", "--format=>%s", "--stdin",
        stdin_data="\n".join(comparison.unmerged).encode(),
    ) if comparison.unmerged else ""  # fmt: skip
    knows_of_revert = comparison.reverted and landed.find_reverted_commits(reader, comparison.fork, comparison.reverted)
    own = comparison.unmerged if comparison.has_snapshot else ()
    merges = own and git.read_output(
        folder, "rev-list", "--no-walk", "--merges", "--stdin", stdin_data="\n".join(own).encode()
    )
    return CommitsToMerge(
        start, comparison.fork, tuple(line[1:] for line in subjects.split("\n") if line.startswith(">")), earlier,
        behind=comparison.behind if is_current
        else int(git.read_output(folder, "rev-list", "--count", f"{tip}..{onto}")),
        reverted=0 if knows_of_revert else len(comparison.reverted), needs_pull=needs_pull,
        stacked_on=comparison.stacked_on, above_snapshot=own, has_merges=bool(merges),
    )  # fmt: skip
