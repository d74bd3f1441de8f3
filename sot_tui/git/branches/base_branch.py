r"""Finds a linked worktree's base: the branch that its work is compared with and merged into.

The search begins with the branch that the worktree was created from. sot-tui records that branch for its own worktrees,
and reads git's reflogs for all others. Renames are followed. If the branch has been deleted, or belongs to another
worktree and has been merged, its own base is used instead.

A worktree's "origin" is our record of where it started. A "follower" is a worktree whose origin names another task's
branch, which is then "below" it.

For example, `wt/ui` was created from `wt/api`, and each has a worktree:

    A            main
     \
      B          wt/api
       \
        C        wt/ui

The base of `wt/ui` is `wt/api`. Once B is merged into `main`, even as a squash, the base is `main`.
"""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.git import worktrees
from sot_tui.git.branches import kept_reflog, landed, refs, stacked
from sot_tui.git.branches.dropped import DroppedCommitFinder
from sot_tui.git.worktrees import Worktree, WorktreeOrigin
lazy from sot_tui.git.runner import GitReader
lazy from sot_tui.git.worktrees import Repository

_LONG_LIVED = re.compile(
    r"main|master|trunk|next|dev|develop|development|staging|production|(release|stable|maint)\b.*"
)
"""Branches that stay a base after they are merged, even if they have a worktree."""


class BaseBranch(Record):
    """The branch that a worktree's work is to be merged into. Its name and ref are empty if there is none."""

    name: str = ""
    ref: str = ""
    """The branch's local ref, or its remote-tracking ref if the local branch has been deleted."""
    deleted: str = ""
    """The earlier base that this one replaces because it no longer exists."""
    dropped: tuple[str, ...] = ()
    """The commits that the worktree has from the branches below it, and that those have dropped since."""


def is_long_lived(branch: str) -> bool:
    return _LONG_LIVED.fullmatch(branch) is not None


def find_branch_under_operation(git_folder: str) -> str:
    """Return the branch that a worktree was on before its current rebase or bisect, or "" if neither is running."""
    for name in ("rebase-merge/head-name", "rebase-apply/head-name", "BISECT_START"):
        with suppress(FileNotFoundError), open(f"{git_folder}/{name}", "rb") as file:
            return os.fsdecode(file.read()).strip().removeprefix("refs/heads/")
    return ""


def read_worktree_origin(git_folder: str) -> WorktreeOrigin | None:
    """Read the branch and commit that a worktree was created from, or None if unrecorded. Raises UnreadableError."""
    try:
        with open(f"{git_folder}/{worktrees.ORIGIN_FILE}", encoding="utf-8", errors="surrogateescape") as file:
            return worktrees.parse_worktree_origin(file.read())
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UnreadableError(f"{git_folder}: {error.strerror}") from error


def write_worktree_origin(git_folder: str, origin: WorktreeOrigin) -> None:
    """Atomically record the branch and commit that a worktree was created from. May raise OSError."""
    data = worktrees.format_worktree_origin(origin).encode(errors="surrogateescape")
    Disk().write_atomically(f"{git_folder}/{worktrees.ORIGIN_FILE}", data, 0o644)
    kept_reflog.link_reflog(git_folder)


def list_followers(repo: Repository, branch: str) -> Iterator[tuple[Worktree, str, WorktreeOrigin]]:
    """Yield each worktree whose origin names `branch`, with its git folder and that origin. Raises UnreadableError."""
    if not branch:
        return
    for tree in repo.linked:
        git_folder = worktrees.read_gitdir_from_dot_git_file(tree.path)
        origin = read_worktree_origin(git_folder) if git_folder else None
        if origin and branch in (origin.builds_on, origin.base, *origin.fallbacks):
            yield tree, git_folder, origin


class BaseBranchFinder:
    """Finds base branches in one repository. Its methods raise UnreadableError if git fails.

    It reads each branch only once, so make a new one for each search.
    """

    def __init__(self, reader: GitReader, common_git_folder: str) -> None:
        self._reader = reader
        self._common = common_git_folder
        self.consulted_refs: set[str] = set()
        """The refs whose movement could change an answer that was given."""
        self._branches: dict[str, refs.BranchRefs] = {}
        self._dropped: dict[str, list[str]] = {}

    def find_base(
        self,
        branch: str,
        head: str,
        origin: WorktreeOrigin | None,
        *,
        with_dropped: bool = True,
        git_folder: str = "",
        target: str = "",
    ) -> BaseBranch:
        """Return the base of a linked worktree that is at the commit `head`. `branch` is empty if it is detached.

        `target` is another branch that it is to be merged into. What that has dropped is not the worktree's either.
        """
        base = self._find_base_recursively(branch, head, origin, frozenset())
        if not (head and with_dropped):
            return base
        origin = origin or worktrees.WorktreeOrigin(base.name, "")
        dropped = self._list_dropped_commits(branch, head, origin, (base.name, target), git_folder)
        return base.replace(dropped=tuple(dict.fromkeys(dropped)))

    def list_consulted_tips(self) -> frozenset[str]:
        """Return the commits at which the answers so far have seen the branches and their remote copies."""
        return frozenset(tip for branch in self._branches.values() for tip in (branch.commit, *branch.remotes.values()))

    def _list_dropped_commits(
        self, branch: str, head: str, origin: WorktreeOrigin, others: Sequence[str], git_folder: str
    ) -> list[str]:
        """List the commits in the history of `head` that any branch below it has dropped, down to the final target.

        `others` are branches that its origin may not name, such as its present base.
        """
        taken = kept_reflog.list_taken_commits(self._reader, git_folder) if git_folder and origin.start else ()
        finder = DroppedCommitFinder(self._reader, branch, head, origin.start, taken)
        dropped = finder.select_borrowed(origin.dropped)
        nearer = list[str]()
        searched = {branch}
        for name in filter(None, (origin.builds_on, origin.base, *origin.fallbacks, *others)):
            parent = self._read_branch_refs_following_rename(name)
            if not parent.commit or parent.name in searched:
                continue
            searched.add(parent.name)
            dropped += finder.find(parent, nearer, began_on_it=name == origin.base)
            if self._is_short_lived_branch(parent):
                nearer.append(parent.commit)
                dropped += finder.select_borrowed(self._list_dropped_commits_of_task(parent, origin.fallbacks))
        return dropped

    def _list_dropped_commits_of_task(self, task: refs.BranchRefs, bases: Sequence[str]) -> list[str]:
        """List the dropped commits of a task below. `bases` are the branches below it, in case it has no origin."""
        if task.name not in self._dropped:
            self._dropped[task.name] = []  # the origins may form a cycle
            origin = self._read_branch_worktree_origin(task) or worktrees.WorktreeOrigin("", "", tuple(bases))
            git_folder = worktrees.read_gitdir_from_dot_git_file(task.folder) if task.folder else ""
            self._dropped[task.name] = self._list_dropped_commits(task.name, task.commit, origin, (), git_folder)
        return self._dropped[task.name]

    def list_base_branch_chain(self, name: str) -> tuple[str, ...]:
        """Return the base of the branch `name`, then that branch's base, and so on."""
        chain = [name]
        while True:
            branch = self._read_branch_refs_cached(chain[-1])
            if not branch.commit or is_long_lived(chain[-1]):
                break
            origin = self._read_branch_worktree_origin(branch)
            base = self.find_base(branch.name, branch.commit, origin, with_dropped=False).name
            if not base or base in chain:
                break
            chain.append(base)
        return tuple(chain[1:])

    def _find_base_recursively(
        self, branch: str, head: str, origin: WorktreeOrigin | None, above: frozenset[str]
    ) -> BaseBranch:
        """Return the branch that `branch` is to be merged into (its base).

        `above` lists the branches that are based on `branch`. None of them can be its base, since that would be a
        cycle.
        """
        if origin and origin.builds_on:
            usual = self._find_base_recursively(branch, head, origin.replace(builds_on=""), above)
            return usual if origin.builds_on in above else self._prefer_merged_in_branch(origin.builds_on, head, usual)
        if origin and origin.base:
            candidates = [origin.base, *origin.fallbacks]
        else:
            candidates = [self._find_parent_branch_in_reflog(branch)] if branch and head else []
        # Take the first candidate that still exists. If none does, guess, and report the first one as deleted.
        deleted = ""
        for name in filter(None, candidates):
            base = self._read_branch_refs_following_rename(name)
            if base.name == branch and not origin:
                break  # it was started from itself, under an earlier name
            if base.name == branch or base.name in above:
                return BaseBranch()
            if base.local_or_remote_ref:
                return self._choose_base_skipping_merged_parent(base, head, above | {branch}).replace(deleted=deleted)
            deleted = deleted or name
        name = self._find_closest_branch(branch, "" if deleted else head)
        return BaseBranch(name, refs.HEADS + name if name else "", deleted)

    def _prefer_merged_in_branch(self, name: str, head: str, base: BaseBranch) -> BaseBranch:
        """Return the branch `name` if `head` has work of it that `base` lacks, and otherwise `base`."""
        self.consulted_refs.add(refs.HEADS + name)
        tip = self._read_branch_refs_cached(name).commit
        if not (tip and head and base.name):
            return base
        # Work that was not committed is on no branch, and `head` has it as a snapshot.
        snapshots = stacked.list_snapshots_in_history(self._reader, name, head)
        for shared in filter(None, (self._reader.read_output_text("merge-base", tip, head), *snapshots)):
            if not landed.compare_commit_with_target_branch(self._reader, base.name, shared).is_merged:
                return BaseBranch(name, refs.HEADS + name)
        return base

    def _read_branch_refs_cached(self, name: str) -> refs.BranchRefs:
        if name not in self._branches:
            self._branches[name] = refs.read_branch_refs(self._reader, name)
        return self._branches[name]

    def _read_branch_refs_following_rename(self, name: str) -> refs.BranchRefs:
        """Look up the branch `name`. If it no longer exists because it was renamed, look up its new name."""
        branch = self._read_branch_refs_cached(name)
        return branch if branch.commit else self._read_branch_refs_cached(refs.find_present_name(self._reader, name))

    def _choose_base_skipping_merged_parent(
        self, parent: refs.BranchRefs, head: str, above: frozenset[str]
    ) -> BaseBranch:
        """Return the branch `parent` as a worktree's base, unless it is a short-lived branch that is already merged.

        In that case, return the branch that `parent` was merged into (its own base).
        """
        unchanged = BaseBranch(parent.name, parent.local_or_remote_ref)
        self.consulted_refs |= {refs.HEADS + parent.name, *parent.remotes}
        if not head or not self._is_short_lived_branch(parent):
            return unchanged
        tip = parent.commit or parent.remotes[parent.local_or_remote_ref]
        origin = self._read_branch_worktree_origin(parent)
        base = self._find_base_recursively(parent.name if parent.commit else "", tip, origin, above)
        if base.name in {"", parent.name}:
            return unchanged
        reflog = refs.read_reflog(self._reader, parent.local_or_remote_ref) if parent.commit and not origin else []
        created_at = reflog[-1].commit if reflog else ""
        start = origin.start if origin else created_at
        # The part that this branch is built on is enough, so that later work on the parent does not take it back.
        shared = self._reader.read_output_text("merge-base", tip, head)
        snapshots = stacked.list_snapshots_in_history(self._reader, parent.name, head) if shared else []
        built_on = next((commit for commit in snapshots if refs.is_ancestor(self._reader, shared, commit)), shared)
        for commit in dict.fromkeys(filter(None, (built_on, tip))):
            # A parent without commits of its own would look merged.
            has_work = not start or not refs.is_ancestor(self._reader, commit, start)
            own_branch = parent.name if parent.commit else ""
            if not has_work:
                continue
            dropped = self._list_dropped_commits_of_task(parent, [base.name]) if parent.commit else ()
            comparison = landed.compare_commit_with_target_branch(
                self._reader, base.name, commit, own_branch, dropped=dropped
            )
            if comparison.is_merged:
                return base
        return unchanged

    def _is_short_lived_branch(self, branch: refs.BranchRefs) -> bool:
        """Return whether a branch looks like a task's: it has our prefix or a worktree, or a copy was deleted."""
        if is_long_lived(branch.name):
            return False
        is_partly_deleted = not branch.commit or bool(branch.upstream and branch.upstream not in branch.remotes)
        has_linked_worktree = bool(branch.folder) and os.path.isfile(f"{branch.folder}/.git")
        return branch.name.startswith(worktrees.BRANCH_PREFIX) or has_linked_worktree or is_partly_deleted

    def _read_branch_worktree_origin(self, branch: refs.BranchRefs) -> WorktreeOrigin | None:
        git_folder = worktrees.read_gitdir_from_dot_git_file(branch.folder) if branch.folder else ""
        return read_worktree_origin(git_folder) if git_folder else None

    def _find_parent_branch_in_reflog(self, branch: str) -> str:
        """Return the branch that `branch` was created from according to the reflogs, or ""."""
        reflog = refs.read_reflog(self._reader, refs.HEADS + branch)
        source = reflog[-1].action.partition("branch: Created from ")[2] if reflog else ""
        if not source or source.startswith("-"):
            return ""
        # The reflog names a commit and no branch, so look for a branch that holds that commit.
        if re.search(r"[~^:@]|^[0-9a-f]{7,}$|HEAD$", source):
            default = refs.find_default_branch(self._reader)
            # Claude Code names a commit, which is origin's default branch if there is one, and otherwise HEAD.
            candidates = self._list_main_checkout_branches(reflog[-1].at)
            if source != "HEAD":
                candidates.append(default)
            for name in sorted(
                set(candidates) - {"", branch}, key=lambda name: (name != default, candidates.index(name))
            ):
                candidate = self._read_branch_refs_following_rename(name)
                tips = filter(None, (candidate.commit, *candidate.remotes.values()))
                if any(refs.is_ancestor(self._reader, reflog[-1].commit, tip) for tip in tips):
                    return name
            return ""
        ref = self._reader.read_output_text("rev-parse", "-q", "--verify", "--symbolic-full-name", source) or source
        if ref.startswith(refs.REMOTES):
            name = ref.split("/", 3)[-1]
            return name if self._read_branch_refs_cached(name).local_or_remote_ref else ""
        return "" if ref.startswith("refs/tags/") else ref.removeprefix(refs.HEADS)

    def _list_main_checkout_branches(self, at: int) -> list[str]:
        """Return the branches that the main checkout had checked out at timestamp `at`, earliest first.

        There can be several, because the reflog records times only to the second.
        """
        names = [refs.read_checked_out_branch(self._reader, self._common)]
        if not self._reader.read_output_text(f"--git-dir={self._common}", "rev-parse", "-q", "--verify", "HEAD"):
            return []
        for entry in refs.read_reflog(self._reader, "HEAD", self._common):
            if entry.at < at:
                break
            match = re.fullmatch(r"checkout: moving from (\S+) to \S+", entry.action)
            if match:
                names = [match[1], *names] if entry.at == at else [match[1]]
        return list(filter(None, names))

    def _find_closest_branch(self, branch: str, head: str) -> str:
        """Guess the base of `branch`: the default branch or the branch that is checked out in the main worktree.

        The one that contains more of `head`'s commits is chosen, and the default branch wins a tie. Returns "" if
        neither can be the base.
        """
        default = refs.find_default_branch(self._reader)
        current = refs.read_checked_out_branch(self._reader, self._common)
        if branch and branch == default:
            return ""
        names = [name for name in dict.fromkeys((default, current)) if name and name != branch]
        branches = [
            candidate for candidate in (self._read_branch_refs_cached(name) for name in names) if candidate.commit
        ]

        def count_commits_not_on_branch(other: refs.BranchRefs) -> int:
            excluded = (other.commit, *other.remotes.values())
            return int(self._reader.read_output_text("rev-list", "--count", head, "--not", *excluded, "--"))

        self.consulted_refs |= {
            ref for candidate in branches for ref in (candidate.local_or_remote_ref, *candidate.remotes)
        }
        if head and len(branches) > 1:
            branches.sort(key=count_commits_not_on_branch)
        return branches[0].name if branches else ""
