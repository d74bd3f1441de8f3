"""Selects the commits that a merge adds to its target branch, and the commit that the merge is built on."""

import re
from collections.abc import Collection

from sot_tui.base.records import Record
from sot_tui.git import runner
from sot_tui.git.branches import landed, refs
from sot_tui.git.merges import dry_run
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout


class OwnCommit(Record):
    id: str
    subject: str
    is_merge: bool
    authored_at: str = ""
    has_new_form: bool = False
    """For a dropped commit: it was amended or rebased, so the target has another with its time and subject."""


class CommitsToMerge(Record):
    """The commits of a branch that a merge would add, and how the branch relates to its target."""

    start: str
    """The target's commit, or a newer one of its remote copy that the branch is built on."""
    fork: str
    """Empty if the two have no common history."""
    own: tuple[OwnCommit, ...]
    """The branch's own commits that the target lacks, oldest first."""
    earlier_tips: tuple[str, ...]
    """Commits of the branch that count as merged: squashed or rebased ones, and those that are not its work."""
    behind: int
    reverted: int
    """How many commits were merged before and then reverted in the target, without the branch knowing."""
    needs_pull: bool
    """Whether part of the branch is on the target's remote copy, to which the target cannot be fast-forwarded."""
    stacked_on: str = ""
    """The snapshot of the target's uncommitted files that the branch started from, unless the target has them now."""
    has_borrowed: bool = False
    """The branch has commits that must stay out of the target's history: they are not its work, or landed as copies."""
    snapshots: tuple[tuple[str, str], ...] = ()
    """As in `BranchComparison`."""
    dropped: tuple[OwnCommit, ...] = ()
    """The commits that the branch is built on, and that the target or a task below has dropped since."""
    entangled: tuple[OwnCommit, ...] = ()
    """As in `BranchComparison`. The branch cannot land with them."""
    boundary: str = ""
    """If there are `earlier_tips`, a commit whose history has all of the branch but its own work."""
    has_private_history: bool = False
    """An earlier commit has a private file, or files that the `pre-commit` hook refuses."""

    @property
    def has_merges(self) -> bool:
        return any(commit.is_merge for commit in self.own)

    @property
    def must_be_squashed(self) -> bool:
        """Whether only a squash keeps a snapshot, a dropped commit, a second copy or a secret out of the history."""
        if self.snapshots or self.has_private_history:
            return True
        # A branch has a commit twice if it has merged the rebased copy, and that landing was then reset away.
        has_copies = len({(commit.authored_at, commit.subject) for commit in self.own}) < len(self.own)
        return self.has_merges and (self.has_borrowed or has_copies)


def select_commits_to_merge(
    work_tree: Checkout, onto: str, *, is_current: bool, replaced: Collection[str] = ()
) -> CommitsToMerge:
    """Select a checkout's commits to merge onto the commit `onto`.

    `is_current` says that `onto` is the present tip of its base. Otherwise it is the tip that the base would have after
    other planned merges, which stand in for the commits `replaced`.
    """
    reader = GitReader(work_tree.top)
    tip = work_tree.head
    target = work_tree.base

    def compare(other: str, branch: str = work_tree.branch) -> landed.BranchComparison:
        return landed.compare_commit_with_target_branch(
            reader, other, tip, branch, dropped=work_tree.dropped, replaced=replaced
        )

    # Comparing by the target's name includes its remote copies. A planned tip is compared directly, unless the branch
    # has commits from a remote copy that this tip lacks.
    remotes = () if is_current else refs.read_branch_refs(reader, target).remotes.values()
    holds_remotes = not is_current and all(refs.is_ancestor(reader, remote, onto) for remote in remotes)
    comparison = compare(onto if holds_remotes else target)
    from_remote = comparison.from_remote
    if not (is_current or holds_remotes) and (not from_remote or refs.is_ancestor(reader, from_remote, onto)):
        comparison = compare(onto)
    start = onto
    needs_pull = False
    if comparison.from_remote:
        needs_pull = not refs.is_ancestor(reader, onto, comparison.from_remote)
        start = onto if needs_pull else comparison.from_remote
    # A squash that only a remote copy holds is not in `start`, so the target must be pulled first.
    earlier = comparison.squashed
    if earlier and comparison.unmerged and refs.read_branch_refs(reader, target).remotes:
        earlier = compare(start).squashed
        needs_pull = needs_pull or earlier != comparison.squashed
    own = read_commits(work_tree.top, comparison.unmerged)
    reverted = len(comparison.reverted)
    if reverted and landed.find_reverted_commits(reader, comparison.fork, comparison.reverted):
        reverted = 0  # the branch has merged the revert
    if is_current or holds_remotes:
        behind = comparison.behind
    else:
        behind = int(runner.read_git(work_tree.top, "rev-list", "--count", f"{tip}..{onto}"))
    return CommitsToMerge(
        start,
        comparison.fork,
        own,
        earlier,
        behind=behind,
        reverted=reverted,
        needs_pull=needs_pull,
        stacked_on=comparison.stacked_on,
        has_borrowed=comparison.has_borrowed or bool(earlier),
        snapshots=comparison.snapshots,
        dropped=read_dropped_commits(work_tree, comparison.dropped, start),
        entangled=read_commits(work_tree.top, comparison.entangled),
        boundary=dry_run.find_boundary(work_tree.top, start, tip, earlier) if earlier else "",
    )


def read_dropped_commits(work_tree: Checkout, ids: Collection[str], target: str) -> tuple[OwnCommit, ...]:
    """Read a checkout's dropped commits, and which of them the commit or ref `target` has in a new form."""
    if not ids:
        return ()
    reader = GitReader(work_tree.top)
    identities = refs.read_identities(reader, "--no-walk", *ids)
    on_target = set(refs.read_identities(reader, target, "--not", *ids).values())
    return tuple(
        commit.replace(has_new_form=identities.get(commit.id) in on_target)
        for commit in read_commits(work_tree.top, ids)
    )


def read_commits(top: str, ids: Collection[str]) -> tuple[OwnCommit, ...]:
    if not ids:
        return ()
    args = ("rev-list", "--no-walk=unsorted", "--format=>%H %at %P>%s", "--stdin")
    log = runner.read_git(top, *args, stdin_data="\n".join(ids).encode())
    return tuple(
        OwnCommit(commit, subject, is_merge=" " in parents, authored_at=at)
        for commit, at, parents, subject in re.findall(r"(?m)^>(\w+) (\d*) (.*?)>(.*)", log)
    )
