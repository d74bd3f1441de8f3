"""Removes a worktree whose work the user does not want, and restores it if they change their mind.

Its uncommitted files are committed first, and the last commit is saved under a ref. The work can therefore be restored,
and the removal itself forces nothing. The only branch that is deleted is the one that the worktree was made with.
"""

import shlex
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.task_text import make_worktree_name
from sot_tui.git import new_worktree, remove_worktree, repos, runner, worktree_journal, worktrees
from sot_tui.git.branches import landed, refs
from sot_tui.git.merges import target as targets, uncommitted
from sot_tui.git.outcomes import lost_folders, recording, way_back
from sot_tui.git.worktrees import Repository, Worktree, WorktreeState
lazy from sot_tui.git.outcomes.task_records import TaskRecord

_UNCOMMITTED_SUBJECT = "Save the uncommitted files of a discarded worktree"


def describe_nested_repository(tree: Worktree) -> str:
    """Name a repository among the worktree's uncommitted files, or return "".

    Git would commit none of its files, so a restore could not bring it back.
    """
    try:
        nested = [name for name in uncommitted.read_uncommitted_files(tree.path).names if name.endswith("/")]
    except RefusedError as error:
        return f"its status could not be read: {error.message}"
    return f"{nested[0]} in it is another repository" if nested else ""


def save_work_and_remove_worktree(
    repo: Repository, state: WorktreeState, record: TaskRecord | None = None
) -> tuple[str, str]:
    """Discard a worktree that the guards in `removal.py` have let go. Raises SotError if it stays.

    If its folder is gone, its `record` tells which files it had.
    Returns the command that restores its work ("" if it had none), and git's error if the branch is left.
    """
    tree = state.tree
    head = state.tree.head
    top = repo.main.path
    name = get_name(repo, state)
    first_name = worktrees.branch_name_for_worktree(name)  # the branch may have been renamed
    own_branch = _find_own_branch(repo, state, first_name)
    own_tip = ""
    if own_branch:
        own_tip = runner.read_git_or_empty(top, "rev-parse", "-q", "--verify", refs.HEADS + own_branch)

    # Save the work that no other branch has.
    if not tree.missing:
        head = _commit_uncommitted_files(tree, first_name)
    elif record:
        head = _commit_kept_files(top, record, head)
    # If the worktree has switched to another branch, the tip of its own branch must be saved too.
    other_tip = own_tip if own_branch != tree.branch else ""
    tips = dict.fromkeys(filter(None, (head, other_tip)))
    # Our other refs do not count, such as that of an undone merge, since a restore does not look there.
    other_branches = ("--not", f"--exclude={own_branch}", "--branches", "--")
    unsaved = [tip for tip in tips if runner.read_git(top, "rev-list", "-n1", tip, *other_branches)]
    for tip in unsaved:
        remove_worktree.save_commit_as_backup_ref(top, landed.DISCARDED_REFS, first_name, tip)

    # Remove the folder and its own branch.
    is_on_own_branch = bool(own_branch) and own_branch == tree.branch and not tree.missing
    if not tree.missing and (head != tree.head or state.operation):
        options = [] if is_on_own_branch else ["--no-deref"]  # a branch that stays must not move
        runner.read_git(tree.path, "update-ref", *options, "HEAD", head, tree.head)
        runner.read_git(tree.path, "reset", "--quiet")
    if is_on_own_branch:
        branch_error = remove_worktree.remove_worktree_and_branch(repo, tree.replace(head=head))
    else:
        remove_worktree.remove_folder_only(repo, tree.replace(head=head), first_name)
        branch_error = "" if own_branch == tree.branch or not tree.branch else "the worktree was not made with it"
        if own_tip:
            worktree_journal.delete_branch(top, own_branch, own_tip)
    if not unsaved:
        return "", branch_error
    base = ["--base", state.base] if state.base != repo.main.branch else []
    return shlex.join(["sot-tui", "worktree-new", name, "--restore", *base]), branch_error


def _find_own_branch(repo: Repository, state: WorktreeState, first_name: str) -> str:
    """Return the branch that the worktree was made with, or "". No other branch is deleted."""
    tree = state.tree
    if tree.branch and state.shortname and (state.origin or tree.missing):
        return tree.branch
    if state.origin and not targets.find_checkouts_of_branch(_without(repo, tree), first_name):
        return first_name
    return ""


def _commit_uncommitted_files(tree: Worktree, branch: str) -> str:
    """Return a commit with all of a worktree's files, which is its head if it is clean. No branch moves."""
    names = uncommitted.read_uncommitted_files(tree.path).names
    if not names:
        return tree.head
    if not runner.read_git(tree.path, "ls-files", "--unmerged"):  # an index with conflicts cannot be written as a tree
        uncommitted.save_partly_staged_files(tree.replace(branch=branch))
    return uncommitted.create_preview_commit(tree, names, _UNCOMMITTED_SUBJECT, may_sign=False)


def _commit_kept_files(top: str, record: TaskRecord, head: str) -> str:
    """Like `_commit_uncommitted_files`, for a task whose folder is gone. `head` is its branch's last commit."""
    if not record.has_kept_work or record.commit == record.head:
        return head
    tree = lost_folders.find_latest_files(top, record, head)
    parent = head
    if tree is None:  # they do not fit its later commits, so both are saved
        name = worktrees.branch_name_for_worktree(record.name)
        remove_worktree.save_commit_as_backup_ref(top, landed.DISCARDED_REFS, name, head)
        tree = f"{record.commit}^{{tree}}"
        parent = f"{record.commit}^"
    arguments = ("commit-tree", "--no-gpg-sign", "-m", _UNCOMMITTED_SUBJECT, "-p", parent, tree)
    return runner.read_git(top, *arguments, extra_env=runner.PLACEHOLDER_IDENTITY)


def discard_pruned_task(repo: Repository, record: TaskRecord) -> bool:
    """Discard the work and the branch of a task whose worktree git no longer lists. Return whether it had work."""
    top = repo.main.path
    common = repos.find_common_git_folder(top)
    first_name = worktrees.branch_name_for_worktree(record.name)
    tip = runner.read_git_or_empty(top, "rev-parse", "-q", "--verify", refs.HEADS + first_name)
    head = tip or record.head
    commit = _commit_kept_files(top, record, head) if head else ""
    other_branches = ("--not", f"--exclude={first_name}", "--branches", "--")
    has_work = bool(commit and runner.read_git(top, "rev-list", "-n1", commit, *other_branches))
    if has_work:
        remove_worktree.save_commit_as_backup_ref(top, landed.DISCARDED_REFS, first_name, commit)
    if record.commit and record.head and record.commit == record.head != head:  # its branch has moved since
        remove_worktree.save_commit_as_backup_ref(top, remove_worktree.REFLOG_REFS, first_name, record.commit)
    if tip and not targets.find_checkouts_of_branch(repo, first_name):
        worktree_journal.delete_branch(top, first_name, tip)
    recording.record_discard(common, record.id)
    return has_work


def get_name(repo: Repository, state: WorktreeState) -> str:
    """Return the name by which any worktree is discarded and restored: that of its folder, without `REPO-wt-`."""
    name = state.shortname or worktrees.worktree_name_from_path(state.tree.path, repo.project_path)
    if worktrees.is_valid_worktree_name(name):
        return name
    return make_worktree_name(name) or "discarded"


def _without(repo: Repository, tree: Worktree) -> Repository:
    return repo.replace(linked=tuple(other for other in repo.linked if other.path != tree.path))


def restore_worktree(folder: str, shortname: str, base: str) -> new_worktree.NewWorktree:
    """Recreate the deleted or discarded worktree of that name, with its uncommitted files. Raises SotError, OSError."""
    common = repos.find_common_git_folder(folder)
    lost = lost_folders.find_lost_task(common, shortname, base)
    if lost:
        return lost_folders.restore_folder(common, lost)
    pattern = f"{landed.DISCARDED_REFS}/{worktrees.branch_name_for_worktree(shortname)}/"
    options = ("--count=1", "--sort=-committerdate", "--format=%(refname) %(objectname) %(subject)")
    newest = runner.read_git(folder, "for-each-ref", *options, pattern)
    if not newest:
        names = worktrees.join_names_with_limit(_list_restorable_names(folder))
        others = f". These can be restored: {names}" if names else ""
        raise RefusedError(
            f"no worktree named {shortname} was deleted or discarded in this project; nothing was made{others}"
        )
    ref, tip, subject = newest.split(" ", 2)
    worktree = new_worktree.create_worktree(folder, shortname, base, tip=tip)
    if subject == _UNCOMMITTED_SUBJECT:
        runner.read_git(worktree.path, "reset", "--quiet", "HEAD~")
    with suppress(SotError, OSError):  # it is then recorded as a new task
        recording.record_return(common, worktree.path)
    runner.read_git(folder, "update-ref", "-d", ref, tip)
    return worktree


def _list_restorable_names(folder: str) -> list[str]:
    """Return the names of the deleted worktrees, and then those of the discarded ones, newest first."""
    lost = [way.record.name for way in way_back.list_ways_back(repos.find_repository(folder)) if way.record.origin]
    prefix = f"{landed.DISCARDED_REFS}/{worktrees.BRANCH_PREFIX}"
    listing = runner.read_git(folder, "for-each-ref", "--sort=-committerdate", "--format=%(refname)", prefix)
    discarded = (ref.removeprefix(prefix).rpartition("/")[0] for ref in listing.split())
    return list(dict.fromkeys((*reversed(lost), *discarded)))
