"""Finds the git checkout that contains a folder: its top folder, branch and base branch.

A linked worktree's base comes from `branches.base_branch`, and the main worktree's is the repository's default branch.
The cost does not depend on the number of files.
"""

import os

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.records import Record
from sot_tui.git import worktree_hooks, worktree_journal
from sot_tui.git.branches import base_branch, refs
from sot_tui.git.branches.operations import read_operation
from sot_tui.git.runner import GitReader, is_git_folder
from sot_tui.git.status import NO_BASE, UNDER_WAY

NO_REPOSITORY = "no repository"
NO_FOLDER = "folder is gone"
HALF_REMOVED = "removal not finished; run sot-tui worktree-clean"
_HEAD_AND_ITS_NAME = ("--revs-only", "HEAD", "--symbolic-full-name", "HEAD")


class NoRepositoryError(RefusedError):
    """The folder is in no git work tree."""


class Checkout(Record):
    """One working tree of a git repository, with its branch and base branch."""

    top: str
    git_folder: str
    common: str
    """The git folder that all worktrees of the repository share."""
    branch: str
    """Empty for a detached head."""
    head: str
    """Empty before the first commit."""
    base: str
    """The local branch to compare with. Empty if there is none."""
    notes: tuple[str, ...]
    """Short labels for anything unusual, such as `detached` or `shallow`."""
    base_ref: str = ""
    """The base's full ref. It is a remote-tracking ref if the local branch has been deleted."""
    related_refs: tuple[str, ...] = ()
    """The refs on which the base, and the comparison with it, depend."""
    dropped: tuple[str, ...] = ()
    """As in `BaseBranch`. They are not its work."""
    known_tips: frozenset[str] = frozenset()
    """The commits at which the branches below it, and their remote copies, were when `dropped` was found."""

    def read_operation(self) -> str:
        """Return the git operation that is under way, such as "a rebase", or "". Raises OSError."""
        return read_operation(self.top, self.git_folder)


def find_checkout(folder: str, reader: GitReader | None = None) -> Checkout:
    """Return the git checkout that contains `folder`.

    Raises RefusedError if there is none, and UnreadableError if git fails.
    """
    reader = reader or GitReader(folder)
    return add_base_branch_and_status_notes(locate_checkout(folder, reader), reader)


def update_dropped_commits(checkout: Checkout, tip: str) -> Checkout:
    """Return the checkout with `dropped` as it is now that a branch below it is at `tip`. Raises UnreadableError."""
    if tip in checkout.known_tips or checkout.git_folder == checkout.common:
        return checkout
    finder = base_branch.BaseBranchFinder(GitReader(checkout.top), checkout.common)
    origin = base_branch.read_worktree_origin(checkout.git_folder)
    base = finder.find_base(
        checkout.branch, checkout.head, origin, git_folder=checkout.git_folder, target=checkout.base
    )
    return checkout.replace(dropped=base.dropped, known_tips=finder.list_consulted_tips() | {tip})


def aim_at_branch(checkout: Checkout, target: str) -> Checkout:
    """Return the checkout with `target` as its base, and with what that has dropped. Raises UnreadableError."""
    if target == checkout.base:
        return checkout
    return update_dropped_commits(checkout.replace(base=target, known_tips=frozenset()), checkout.head)


def find_dropped_commits(checkout: Checkout, former_head: str) -> tuple[str, ...]:
    """Return what `dropped` would be if the checkout were at a commit that it has had. Raises UnreadableError."""
    return update_dropped_commits(checkout.replace(head=former_head, known_tips=frozenset()), former_head).dropped


def locate_checkout(folder: str, reader: GitReader) -> Checkout:
    """Return the folders, branch and head of the checkout that contains `folder`. Raises as `find_checkout` does."""
    if worktree_journal.is_worktree_half_removed(folder):  # git would look for a repository in the folders above
        raise RefusedError(HALF_REMOVED)
    if not os.path.isabs(folder) or not os.path.isdir(folder):
        raise RefusedError(NO_FOLDER)
    if is_git_folder(folder):
        raise NoRepositoryError(NO_REPOSITORY)
    options = ("--show-toplevel", "--absolute-git-dir", "--git-common-dir")
    try:
        lines = reader.read_output_text("rev-parse", *options, *_HEAD_AND_ITS_NAME).split("\n")
    except UnreadableError as failure:
        if "not a git repository" in failure.message or "in a work tree" in failure.message:
            raise NoRepositoryError(NO_REPOSITORY) from None
        raise
    if len(lines) == len(options) + 2 and lines[-1].startswith(refs.HEADS) and refs.is_commit_id(lines[-2]):
        top, git_folder, common, head, ref = lines
        branch = ref.removeprefix(refs.HEADS)
    else:  # the head is detached or has no commit, or a path contains a line break
        top, git_folder, common = (reader.read_output_text("rev-parse", option) for option in options)
        branch = refs.read_checked_out_branch(reader, git_folder)
        head = reader.read_output_text("rev-parse", "-q", "--verify", "HEAD")
    common = os.path.realpath(os.path.join(folder, common))
    return Checkout(top, git_folder, common, branch, head, base="", notes=())


def add_base_branch_and_status_notes(located: Checkout, reader: GitReader) -> Checkout:
    """Add the base branch, and notes such as "rebase under way", to a checkout from `locate_checkout`.

    Raises UnreadableError if git fails.
    """
    top, git_folder, common, branch, head = (
        located.top,
        located.git_folder,
        located.common,
        located.branch,
        located.head,
    )
    try:
        operation = located.read_operation()
        unfinished = worktree_journal.find_unfinished_operation(common, top, head) if git_folder != common else ""
    except OSError as error:
        raise UnreadableError(f"{git_folder}: {error.strerror}") from error
    if git_folder != common:
        finder = base_branch.BaseBranchFinder(reader, common)
        base = finder.find_base(branch, head, base_branch.read_worktree_origin(git_folder), git_folder=git_folder)
        related = tuple(sorted(finder.consulted_refs))
        located = located.replace(known_tips=finder.list_consulted_tips())
    else:
        default = refs.find_default_branch(reader)
        if default in {"", branch}:
            base = base_branch.BaseBranch()
            related = ()
        else:
            base = base_branch.BaseBranch(default, refs.HEADS + default)
            related = (base.ref, f"{refs.REMOTES}origin/{default}")
    is_main = git_folder == common
    is_submodule = is_main and bool(reader.read_output_text("rev-parse", "--show-superproject-working-tree"))
    lacks_hooks = not is_main and worktree_hooks.is_worktree_missing_hooks(os.path.dirname(common), top)
    notes = {
        f"{operation.removeprefix('a ')}{UNDER_WAY}": operation,
        f"{unfinished} not finished": unfinished,
        "detached": not branch and not operation,
        "no commits": not head,
        "submodule": is_submodule,
        "git hooks missing": lacks_hooks,
        "shallow": os.path.exists(f"{common}/shallow"),
        f"base {base.deleted} is gone": base.deleted,
        NO_BASE: not base.name,
    }
    labels = tuple(label for label, applies in notes.items() if applies)
    return located.replace(base=base.name, notes=labels, base_ref=base.ref, related_refs=related, dropped=base.dropped)
