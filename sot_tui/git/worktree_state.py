"""Reads the state of a linked worktree from git and the registry. `git.worktrees` decides if it may be removed."""

import os

from sot_tui.base.errors import SotError, describe_error
from sot_tui.comm import registry
from sot_tui.comm.registry import Registry
from sot_tui.git import repos, runner, worktree_journal, worktrees
from sot_tui.git.branches import base_branch, landed, refs
from sot_tui.git.branches.operations import read_operation
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import Repository, UncommittedFileCounts, Worktree, WorktreeState


def find_base_branch(repo: Repository, tree: Worktree, *, with_dropped: bool = False) -> base_branch.BaseBranch:
    """Return the base branch of a linked worktree. Raises SotError if git fails."""
    git_folder = worktrees.read_gitdir_from_dot_git_file(tree.path)
    finder = base_branch.BaseBranchFinder(GitReader(repo.main.path), repos.find_common_git_folder(repo.main.path))
    # Git lists a branch without commits with an id of zeros.
    head = tree.head if tree.head.strip("0") else ""
    origin = base_branch.read_worktree_origin(git_folder) if git_folder else None
    git_folder = worktrees.read_gitdir_from_dot_git_file(tree.path)
    return finder.find_base(tree.branch, head, origin, with_dropped=with_dropped, git_folder=git_folder)


def read_worktree_state(
    repo: Repository, tree: Worktree, sessions: Registry | None, now: float, base: str = "", *, as_merged: bool = False
) -> WorktreeState:
    """Read the state of a linked worktree, compared with the branch `base` or by default with its own base.

    `sessions` is None if the registry is unreadable, which is reported as an error. `as_merged` assumes that the base
    has all of its commits.
    """
    errors: list[str] = [] if sessions is not None else ["the registry could not be read"]
    handles = () if sessions is None else worktrees.list_handles_registered_in_folder(sessions, tree.path)
    live = tuple(
        handle
        for handle in handles
        if sessions is not None and registry.is_entry_recently_seen(sessions.entry(handle), now)
    )
    state = WorktreeState(
        tree,
        shortname=worktrees.get_standard_worktree_name(repo.project_path, tree),
        origin=None,
        base=base or repo.main.branch or repo.main.head,
        changes=None,
        ahead=None,
        behind=None,
        operation="",
        handles=handles,
        live=live,
    )
    if tree.missing:
        return state.replace(error="its folder is gone")
    if original := _find_original(repo, tree):
        return state.replace(error=f"it belongs to {original}, of which this project is a copy")
    try:
        git_folder = repos.find_git_folder(tree.path) or runner.read_git(tree.path, "rev-parse", "--absolute-git-dir")
        state = state.replace(
            origin=base_branch.read_worktree_origin(git_folder),
            operation=read_operation(tree.path, git_folder),
        )
        state = state.replace(shortname=state.shortname or _find_name_before_rename(repo, state))
        state = _add_uncommitted_counts_to_state(repo, state)
        if as_merged:
            state = state.replace(ahead=0, unsaved=0)
        else:
            own = find_base_branch(repo, tree, with_dropped=True)
            state = _add_base_comparison_to_state(state.replace(base=base or own.name or state.base), own.dropped)
    except (SotError, OSError) as error:
        errors.append(describe_error(error))
    return state.replace(error="; ".join(errors))


def _find_original(repo: Repository, tree: Worktree) -> str | None:
    """Return the other project that a listed worktree leads to. A copy of a repository lists the original's."""
    git_folder = worktrees.read_gitdir_from_dot_git_file(tree.path)
    if not os.path.isfile(f"{git_folder}/commondir"):
        return None
    common = os.path.realpath(f"{git_folder}/../..")
    return None if common == repos.find_common_git_folder(repo.main.path) else common.removesuffix("/.git")


def _find_name_before_rename(repo: Repository, state: WorktreeState) -> str:
    """Return the name that sot-tui gave a worktree at creation, or "" unless its branch was renamed since."""
    name = worktrees.worktree_name_from_path(state.tree.path, repo.project_path)
    branch = worktrees.branch_name_for_worktree(name)
    if not state.origin or not state.tree.branch or not worktrees.is_valid_worktree_name(name):
        return ""
    if refs.find_name_after_branch_rename(GitReader(state.tree.path), branch) != state.tree.branch:
        return ""
    return worktrees.get_standard_worktree_name(repo.project_path, state.tree.replace(branch=branch))


def find_interrupted_operation(repo: Repository, path: str) -> str:
    """Return `creation` or `removal` if that operation was interrupted and left the worktree incomplete.

    Returns "" otherwise, and also if the leftover folder holds work that deleting it would lose.
    """
    name = worktrees.worktree_name_from_path(path, repo.project_path)
    if not worktrees.is_valid_worktree_name(name):
        return ""
    journal = worktree_journal.WorktreeJournal(repo, name)
    entry = journal.read_entry() if os.path.realpath(journal.folder) == os.path.realpath(path) else None
    if entry and not journal.is_worktree_complete() and not journal.describe_work_at_risk(entry):
        return entry.operation
    return ""


def _add_uncommitted_counts_to_state(repo: Repository, state: WorktreeState) -> WorktreeState:
    interrupted = find_interrupted_operation(repo, state.tree.path)
    if interrupted:
        return state.replace(interrupted=interrupted, changes=UncommittedFileCounts(), blocking_ignored=())
    status = runner.read_git(
        state.tree.path, "status", "--porcelain=v1", "-z", "--ignored", "--untracked-files=normal",
        "--ignore-submodules=none",
    )  # fmt: skip
    ignored = tuple(entry[3:] for entry in status.split("\0") if entry.startswith("!! "))
    return state.replace(changes=worktrees.count_uncommitted_files(os.fsencode(status)), blocking_ignored=ignored)


def _add_base_comparison_to_state(state: WorktreeState, dropped: tuple[str, ...]) -> WorktreeState:
    reader = GitReader(state.tree.path)
    head = reader.read_output_text("rev-parse", "--verify", "HEAD")
    comparison = landed.compare_commit_with_target_branch(reader, state.base, head, state.tree.branch, dropped=dropped)
    base = refs.read_branch_refs(reader, state.base)
    ahead = len(comparison.unmerged)
    if comparison.squashed:
        not_own = (base.local_or_remote_ref, *base.remotes, *comparison.dropped[-1:])
        ahead = int(reader.read_output_text("rev-list", "--count", head, "--not", *not_own, "--"))
    return state.replace(
        ahead=ahead,
        behind=comparison.behind,
        unsaved=len(comparison.unmerged) if ahead else None,
        reverted=len(comparison.reverted),
        base_ref=base.local_or_remote_ref,
        has_commits=bool(ahead or comparison.reverted) or landed.has_commit_made_on_branch(reader, state.tree.branch),
    )
