"""Creates a git worktree, for `worktree-new`, the dashboard, a planned task, a restore and an undo (NAM-08).

An existing folder or branch is never overwritten or reused. A creation that fails is rolled back, and one that was
killed is rolled back by the next attempt.
"""

import os
from contextlib import suppress
from typing import NamedTuple

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.git import ignored_files, repos, runner, worktree_hooks, worktree_journal, worktrees
from sot_tui.git.branches import base_branch, refs, stacked, start_point
from sot_tui.git.confinement import checkout_hook, marks
from sot_tui.git.runner import GitReader
from sot_tui.git.working_copy import setup_command
from sot_tui.git.worktrees import Repository, WorktreeOrigin

ORIGIN_NOT_RECORDED = "the worktree could not be marked as ours, so worktree-clean will leave it to you"


class NameTakenError(RefusedError):
    """The branch or the folder exists already. Another name avoids this."""


class NewWorktree(NamedTuple):
    """A worktree that was just created."""

    path: str
    base: str
    """What it was started from, such as `main` or `origin/main`."""
    errors: tuple[str, ...]
    """Warnings for the user. None of them prevented the creation."""


def create_worktree(
    folder: str, shortname: str, requested_base: str = "", *, tip: str = "", stack_on: str = ""
) -> NewWorktree:
    """Create a worktree on a new branch from `requested_base`, by default the main checkout's branch.

    `tip` is a commit with earlier work on that base, for the branch to begin at. `stack_on` is the base's own
    checked work (`WorkCheck.commit`), which does not count as the new branch's. Raises SotError if nothing was created.
    """
    if not worktrees.is_valid_worktree_name(shortname):
        raise RefusedError("a branch name has up to 40 letters, digits, dots, dashes and underscores")
    repo = repos.find_repository(folder)
    top = repo.main.path
    common = repos.find_common_git_folder(repo.main.path)
    path = worktrees.worktree_path(repo.project_path, shortname)
    branch = worktrees.branch_name_for_worktree(shortname)
    with worktree_journal.lock_journal(repo, shortname) as journal:
        journal.discard_interrupted_worktree()
        _refuse_if_name_is_taken(top, path, branch)

        if stack_on:
            stacked.prepare_stacking(top, requested_base, stack_on)
            start = start_point.BranchStartPoint(stack_on, requested_base, requested_base)
        else:
            start = start_point.choose_start_point(top, requested_base or repo.main.branch or repo.main.head)
        fallbacks: tuple[str, ...] = ()
        if start.base:
            fallbacks = base_branch.BaseBranchFinder(GitReader(top), common).list_base_branch_chain(start.base)
        if tip:
            fork = runner.read_git_or_empty(top, "merge-base", start.commit, tip)
            start = start.replace(commit=fork or start.commit)
        head = tip or start.commit
        _mark_if_sandboxed(repo, path, start.base, is_earlier_work=bool(tip))

        journal.begin_operation(worktree_journal.WorktreeJournalEntry(worktree_journal.CREATION, branch, head))
        warnings = [*start.warnings, *_add_worktree(top, path, branch, head, journal)]
        warnings += _create_missing_base_branch(top, start)
        origin = WorktreeOrigin(start.base, start.commit, fallbacks)
        warnings += equip_worktree(path, ignored_files.find_source_checkout(folder), origin)
        journal.end_operation()
    return NewWorktree(path, start.name, tuple(warnings))


def recreate_worktree(top: str, path: str, branch: str, origin: WorktreeOrigin | None) -> list[str]:
    """Bring back the worktree of an existing branch, and return any warnings. Raises RefusedError."""
    if os.path.lexists(path):
        raise RefusedError(f"{path} is there already")
    return [*_check_out(top, path, branch), *equip_worktree(path, top, origin)]


def _check_out(top: str, path: str, branch: str, lock: int | bytes = b"") -> list[str]:
    """Check out a branch in a new worktree, and return any warning. Raises RefusedError."""
    without_hooks = marks.list_git_options(path)
    args = (*without_hooks, "worktree", "add", "--quiet", "--", path, branch)
    result = runner.run_git(top, *args, timeout=runner.WRITE_TIMEOUT_S, detached=True, stdin_data=lock)
    if result.ok:
        return checkout_hook.run_confined(top, path) if without_hooks else []
    git_folder = worktrees.read_gitdir_from_dot_git_file(path)
    if git_folder and os.path.exists(f"{git_folder}/index") and not os.path.exists(f"{git_folder}/locked"):
        return [f"git's post-checkout hook failed: {result.error}"]  # the checkout is complete, and git keeps it
    raise RefusedError(result.error)


def equip_worktree(path: str, source: str, origin: WorktreeOrigin | None) -> list[str]:
    """Give a new checkout the ignored files and hooks of `source`, and mark it as ours. Return any warnings."""
    git_folder = worktrees.read_gitdir_from_dot_git_file(path)
    warnings = _mark_setup_as_pending(git_folder)
    warnings += ignored_files.copy_project_files(source, path)
    warnings += worktree_hooks.copy_ignored_git_hooks_to_worktree(source, path)
    if origin is None:
        return [*warnings, ORIGIN_NOT_RECORDED]
    try:
        base_branch.write_worktree_origin(git_folder, origin)  # last, since it shows that the worktree is complete
    except OSError:
        warnings.append(ORIGIN_NOT_RECORDED)
    return warnings


def _refuse_if_name_is_taken(top: str, path: str, branch: str) -> None:
    if os.path.lexists(path):
        raise NameTakenError(f"{path} is there already; nothing was made. Choose another name")
    if runner.run_git(top, "rev-parse", "--verify", "--quiet", refs.HEADS + branch).ok:
        raise NameTakenError(f"there is a branch {branch} already, which may contain work; nothing was made")
    if any(os.path.realpath(tree.path) == os.path.realpath(path) for tree in repos.find_repository(top).linked):
        raise NameTakenError(f"git still lists a worktree at {path}; run git worktree prune; nothing was made")


def _mark_if_sandboxed(repo: Repository, path: str, base: str, *, is_earlier_work: bool) -> None:
    try:
        if not is_earlier_work:
            marks.unmark(path)
        marks.pass_on(repo, base, path)
    except OSError as error:
        raise RefusedError(f"{describe_error(error)}; nothing was made") from error


def _mark_setup_as_pending(git_folder: str) -> list[str]:
    """Mark a new worktree as not set up yet, and return a warning if that fails.

    This is done even if the project has no set-up, because one that is added later applies to this worktree too.
    """
    try:
        open(f"{git_folder}/{setup_command.PENDING_FILE}", "wb").close()
    except OSError:
        return ["its set-up will not run by itself"]
    return []


def _add_worktree(
    top: str, path: str, branch: str, commit: str, journal: worktree_journal.WorktreeJournal
) -> list[str]:
    """Create the branch and its worktree, and return any warning. On failure, remove both and raise RefusedError."""
    # Git inherits the journal's lock as its stdin, so the lock stays held even if this process is killed.
    created = runner.run_git(top, "branch", "--no-track", branch, commit, detached=True, stdin_data=journal.lock)
    if not created.ok:
        journal.end_operation()
        raise RefusedError(f"{created.error}; nothing was made")
    try:
        return _check_out(top, path, branch, journal.lock)
    except RefusedError as error:
        failure = error.message
    try:
        journal.discard_interrupted_worktree()
    except (SotError, OSError) as error:
        raise RefusedError(f"{failure}; {describe_error(error)}") from error
    with suppress(OSError):
        os.rmdir(os.path.dirname(path))
    raise RefusedError(f"{failure}; nothing was made")


def _create_missing_base_branch(top: str, start: start_point.BranchStartPoint) -> list[str]:
    """Create a local branch to merge into if the base exists only on a remote, as `git switch` would."""
    if not start.missing_base_ref:
        return []
    created = runner.run_git(top, "branch", "--track", "--", start.base, start.missing_base_ref, detached=True)
    if created.ok:
        return [f"created the local branch {start.base} from {start.name}, to merge into"]
    return [f"there is no local branch {start.base} to merge into: {created.error}"]
