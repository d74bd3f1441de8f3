"""Builds the record of a deleted worktree that no engine has seen, from what git still has of it.

Until it is pruned, git lists the worktree with its branch, and its git folder has our origin file. After that, only the
branch `wt/NAME` is left. The folder is then the usual one for that name, and the base is worked out from the history.
"""

import os
import time

from sot_tui.base import paths
from sot_tui.git import repos, runner, worktree_journal, worktrees
from sot_tui.git.branches import base_branch, refs
from sot_tui.git.outcomes.arrival import WorkArrival
from sot_tui.git.outcomes.folder_ids import ensure_folder_id, make_id
from sot_tui.git.outcomes.known_repositories import read_known_repositories, remember_repository
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, TaskRecords, edit_task_records
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import Repository


def locate(folder: str, likely: str | None) -> tuple[str, str] | None:
    """Return the shared git folder and the top of the worktree that may have held `folder`, without running git.

    `likely` is the shared git folder of one more repository to look in.
    """
    folder = os.path.realpath(folder)
    usual_top, project = paths.split_worktree_path(folder)
    layouts = (f"{project}/.git", f"{project}/.bare", f"{project}.git") if project else ()
    usual = [os.path.realpath(common) for common in layouts if os.path.isdir(common)]
    for common in filter(None, (*usual, likely, *read_known_repositories(os.environ))):
        for top in map(os.path.realpath, worktrees.read_worktree_links(common).values()):
            if f"{folder}/".startswith(f"{top}/"):
                return common, top
    return (usual[0], usual_top) if usual else None


def list_missing_folders(repo: Repository) -> list[str]:
    """List the folders that a repository's worktrees and its `wt/` branches lack. Raises RefusedError."""
    prefix = refs.HEADS + worktrees.BRANCH_PREFIX
    listing = runner.read_git(repo.main.path, "for-each-ref", "--format=%(refname)", prefix)
    usual = [worktrees.worktree_path(repo.project_path, ref.removeprefix(prefix)) for ref in listing.splitlines()]
    folders = dict.fromkeys(map(os.path.realpath, (*(tree.path for tree in repo.linked), *usual)))
    return [folder for folder in folders if not os.path.lexists(f"{folder}/.git")]


def build_record(records: TaskRecords, top: str, base: str = "") -> TaskRecord | None:
    """Return an unsaved record for the deleted worktree `top`, if its branch is there and has not landed.

    `base` is the user's word on where it began, in case git has forgotten. Raises SotError.
    """
    common = records.common
    if os.path.lexists(f"{top}/.git"):
        return None
    repo = repos.find_repository(common)
    name = worktrees.worktree_name_from_path(top, repo.project_path)
    tree = next((tree for tree in repo.linked if os.path.realpath(tree.path) == top), worktrees.Worktree(top))
    # A locked worktree may be on a disk that is not mounted.
    if tree.locked or name in worktree_journal.list_journaled_worktree_names(common):
        return None
    earlier = records.find_in_folder(top)
    is_usual = top == os.path.realpath(worktrees.worktree_path(repo.project_path, name))
    usual_branch = worktrees.branch_name_for_worktree(name) if is_usual else ""
    branch_name = tree.branch or (earlier.branch if earlier else "") or usual_branch
    reader = GitReader(common)
    branch = refs.read_branch_refs(reader, branch_name) if branch_name else None
    if not (branch and branch.commit) or os.path.realpath(branch.folder or top) != top:
        return None
    if earlier and _has_landed_with(common, earlier, branch.commit):
        return None

    git_folder = _find_listed_git_folder(common, top)
    if git_folder:
        origin = base_branch.read_worktree_origin(git_folder)
    elif is_usual and worktrees.is_valid_worktree_name(name) and (earlier is None or earlier.origin):
        origin = _work_out_origin(common, branch, base)
    else:
        origin = None
    record = TaskRecord(
        id=make_id(),
        outcome=Outcome.OPEN,
        changed_at=time.time(),
        folder=records.to_stored_folder(top),
        name=name,
        branch=branch.name,
        target=base_branch.BaseBranchFinder(reader, common).find_base(branch.name, branch.commit, origin).name,
        origin=worktrees.format_worktree_origin(origin) if origin else None,
        head=branch.commit,
    )
    return None if record.target and WorkArrival(common, record).holds_all_work() else record


def _has_landed_with(common: str, record: TaskRecord, tip: str) -> bool:
    """Return whether a task has landed, and its branch has got no other work since."""
    if record.outcome not in {Outcome.LANDED, Outcome.NO_CHANGE}:
        return False
    return record.head == tip or WorkArrival(common, record).holds(tip)


def _find_listed_git_folder(common: str, top: str) -> str | None:
    links = worktrees.read_worktree_links(common)
    return next((git_folder for git_folder, folder in links.items() if os.path.realpath(folder) == top), None)


def _work_out_origin(common: str, branch: refs.BranchRefs, base: str) -> worktrees.WorktreeOrigin:
    given = worktrees.WorktreeOrigin(base, "") if base else None
    found = base_branch.BaseBranchFinder(GitReader(common), common).find_base(branch.name, branch.commit, given)
    # The fork point is also right if the base has been amended or rebased since.
    start = runner.read_git_or_empty(common, "merge-base", "--fork-point", found.ref, branch.commit)
    start = start or runner.read_git_or_empty(common, "merge-base", found.ref, branch.commit)
    return worktrees.WorktreeOrigin(found.name, start or branch.commit)


def adopt_record(common: str, record: TaskRecord) -> TaskRecord:
    """Save a record from `build_record`, and return the one that counts now. Raises SotError or OSError."""
    with edit_task_records(common) as editor:
        records = editor.records
        if record.id in records.by_id:
            return record
        top = records.get_folder(record)
        other = records.find_in_folder(top)
        if other and other.outcome is Outcome.OPEN:
            return other  # another process was first
        git_folder = _find_listed_git_folder(common, top)
        record = record.replace(worktree=ensure_folder_id(git_folder) if git_folder else make_id())
        editor.save(record)
    remember_repository(os.environ, common)
    return record
