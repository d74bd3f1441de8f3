"""Finds the rejected work that a checkout builds on. The phase of a follower and its landing both go by this."""

from collections.abc import Iterable
from functools import cached_property

from sot_tui.git import worktrees
from sot_tui.git.branches import base_branch, landed, refs, stacked
from sot_tui.git.decisions import recording
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout
lazy from sot_tui.git.decisions.values import DecidedWork, Decision


class RejectedWorkFinder:
    """Compares one checkout with the rejections in its repository. Its methods raise SotError or OSError."""

    def __init__(self, checkout: Checkout, decisions: Iterable[Decision]) -> None:
        self._checkout = checkout
        self._reader = GitReader(checkout.top)
        repositories = recording.list_repository_identities(checkout.common)
        # A later decision about a branch replaces an earlier one, as when discarded work is restored and accepted.
        latest = {
            decision.work.branch or decision.work.checkout: decision
            for decision in sorted(decisions, key=lambda decision: decision.decided_at)
            if decision.work and decision.work.repository in repositories
        }
        self._rejections = [
            decision.work for decision in latest.values() if decision.rejected_version and decision.work
        ]

    def find_predecessors(self) -> dict[DecidedWork, list[str]]:
        """Return each rejected task that the checkout builds on, with the commits that it has from that task."""
        checkout = self._checkout
        if not (self._rejections and checkout.head and checkout.base):
            return {}
        identity = recording.read_identity(checkout.git_folder)
        predecessors = {}
        for work in self._rejections:
            if identity.is_subject_of(work, is_rejected=True) or work.branch == checkout.branch:
                continue
            commits = self._list_carried_commits(work)
            is_base = work.branch == checkout.base and self.is_branch_rejected(checkout.base)
            if commits or is_base:
                predecessors[work] = commits
        return predecessors

    def is_branch_rejected(self, branch: str) -> bool:
        """Return whether a branch is that of a rejected task, and not a later one with the same name."""
        work = next((work for work in self._rejections if work.branch == branch), None)
        if work is None or base_branch.is_long_lived(branch):
            return False
        folder = refs.read_branch_refs(self._reader, branch).folder
        if not folder:  # its worktree was removed, or has left the branch
            return any(entry.commit in work.commits for entry in self._read_reflog(branch))
        git_folder = worktrees.read_gitdir_from_dot_git_file(folder)
        return bool(git_folder) and recording.read_identity(git_folder).is_subject_of(work, is_rejected=True)

    @cached_property
    def remaining_bases(self) -> list[str]:
        """The checkout's base, that branch's base and so on, without the rejected ones."""
        checkout = self._checkout
        below = base_branch.BaseBranchFinder(self._reader, checkout.common).list_base_branch_chain(checkout.base)
        return [branch for branch in (checkout.base, *below) if not self.is_branch_rejected(branch)]

    @cached_property
    def final_target(self) -> str:
        """The branch in which the whole chain of tasks is to land."""
        shared = (branch for branch in self.remaining_bases if not branch.startswith(worktrees.BRANCH_PREFIX))
        return next(shared, self._checkout.base)

    def _list_carried_commits(self, work: DecidedWork) -> list[str]:
        inherited = [commit for commit in work.commits if commit in self._ever_held]
        # Work that has landed in spite of its rejection, as through a pull request, is no longer brought along.
        if all(map(self._has_landed, inherited)):
            return []
        carried = [commit for commit in inherited if refs.is_ancestor(self._reader, commit, self._checkout.head)]
        return carried or self._list_copies(inherited)

    def _has_landed(self, commit: str) -> bool:
        return landed.compare_commit_with_target_branch(self._reader, self.final_target, commit).is_merged

    def _list_copies(self, originals: list[str]) -> list[str]:
        """List the copies of these commits that a rebase has put on the checkout's branch."""
        reader = self._reader
        checkout = self._checkout
        identities = set(refs.read_identities(reader, "--no-walk", *originals).values())
        identities -= refs.list_identities_of_commits_made(self._read_reflog(checkout.branch))
        candidates = refs.read_identities(reader, checkout.head, "--not", checkout.base_ref)
        # Two tasks' snapshots of the same files have the same date and subject, and yet neither is a copy.
        snapshots = stacked.read_records(reader).owners
        return [commit for commit, identity in candidates.items() if identity in identities and commit not in snapshots]

    @cached_property
    def _ever_held(self) -> set[str]:
        """The commits that the checkout's branch has or once had, and that the final target lacks."""
        checkout = self._checkout
        tips = {checkout.head, *(entry.commit for entry in self._read_reflog(checkout.branch))}
        target = refs.read_branch_refs(self._reader, self.final_target).local_or_remote_ref
        revisions = "\n".join(tips).encode()
        output = self._reader.read_output_bytes("rev-list", "--stdin", f"^{target}", "--", stdin=revisions)
        return set(output.decode().split())

    def _read_reflog(self, branch: str) -> list[refs.ReflogEntry]:
        exists = bool(branch) and bool(refs.read_branch_refs(self._reader, branch).commit)
        return refs.read_reflog(self._reader, refs.HEADS + branch) if exists else []
