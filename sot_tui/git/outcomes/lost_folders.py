"""Brings back the work of a task whose worktree was deleted before it landed.

Its last finished turn is under a ref (`turn_refs.py`). Ignored files are not, so they are copied and set up anew.
If no engine saw a turn, its branch is all there is (`unrecorded.py`).
"""

import os
import shlex
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.git import new_worktree, repos, runner, side_folders, tree_edits, worktrees
from sot_tui.git.branches import base_branch, refs
from sot_tui.git.outcomes import judging, recording, turn_refs, unrecorded
from sot_tui.git.outcomes.arrival import WorkArrival, get_origin
from sot_tui.git.outcomes.folder_ids import read_folder_id, write_folder_id
from sot_tui.git.outcomes.known_repositories import find_records_of_folder
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, TaskRecords, edit_task_records, read_task_records
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import Repository


def is_lost(records: TaskRecords, record: TaskRecord) -> bool:
    """Return whether a task of ours has neither an outcome nor its folder."""
    is_unsettled = record.origin is not None and record.outcome in {Outcome.OPEN, Outcome.REJECTED}
    return is_unsettled and judging.locate_worktree(records, record) is judging.Whereabouts.GONE


def is_restorable(records: TaskRecords, record: TaskRecord) -> bool:
    # Discarding a rejected task leaves it rejected, but without work of its own.
    return is_lost(records, record) and not (record.outcome is Outcome.REJECTED and not record.commit)


def find_lost_task(common: str, name: str, base: str = "") -> TaskRecord | None:
    """Return the last task with this short name, if its folder is gone and it has not been merged. Raises SotError.

    If it has no record, the result is an unsaved one, for which `base` is as in `unrecorded.build_record`.
    """
    records = read_task_records(common)
    record = next((record for record in reversed(list(records)) if record.name == name), None)
    if record and is_restorable(records, record):
        record = judging.judge_task(records, record)
        if is_lost(records, record):
            return record
    repo = repos.find_repository(common)
    for top in unrecorded.list_missing_folders(repo):
        if worktrees.worktree_name_from_path(top, repo.project_path) == name:
            record = unrecorded.build_record(read_task_records(common), top, base)
            if record and record.origin:
                return record
    return None


def find_lost_task_in(folder: str) -> tuple[str, TaskRecord] | None:
    """Return the shared git folder and the record of the task that has lost this folder."""
    records = None if os.path.lexists(f"{folder}/.git") else find_records_of_folder(os.environ, folder)
    record = records.find_in_folder(folder) if records else None
    return (records.common, record) if records and record and is_lost(records, record) else None


def format_restore_command(name: str) -> str:
    return shlex.join(["sot-tui", "worktree-new", name, "--restore"])


def restore_folder(common: str, record: TaskRecord, known_folder: str | None = None) -> new_worktree.NewWorktree:
    """Make a lost task's worktree again, with the files that it had left uncommitted. Raises SotError or OSError.

    `known_folder` is where its agent works. Without one, the record is believed only about a usual place.
    """
    repo = repos.find_repository(common)
    record = unrecorded.adopt_record(common, record)
    with edit_task_records(common) as editor:  # so that no half-restored folder is taken for its work
        path = _choose_path(repo, editor.records.get_folder(record), record.name, known_folder)
        with suppress(OSError):
            os.rmdir(path)
        if os.path.lexists(path):
            raise RefusedError(f"{path} is there, but is not its worktree; move that away first")
        git_folder = _find_git_folder(common, record, path)
        if git_folder is None:
            git_folder = _add_empty_worktree(common, record, path)
        warnings = _write_files(common, record, git_folder, path)
        origin = base_branch.read_worktree_origin(git_folder) or get_origin(record)
        warnings += new_worktree.equip_worktree(path, repo.main.path, origin)
        editor.save(record.replace(folder=editor.records.to_stored_folder(path)))
    recording.record_work(path, is_known_whole=True)
    return new_worktree.NewWorktree(path, record.target, tuple(warnings))


def restore_folder_of_agent(folder: str) -> str:
    """Bring back the worktree in which a listed agent works, and return a message for the user."""
    lost = find_lost_task_in(folder)
    if lost is None:
        raise RefusedError("Nothing was done, since no work is kept for that folder")
    common, record = lost
    return "; ".join(("Its folder is back", *restore_folder(common, record, folder).errors))


def _choose_path(repo: Repository, recorded: str, name: str, known_folder: str | None) -> str:
    if known_folder and f"{os.path.realpath(known_folder)}/".startswith(f"{recorded}/"):
        return recorded
    if not worktrees.is_valid_worktree_name(name):
        raise RefusedError(f"{name} is not the name of a worktree")
    usual = os.path.realpath(worktrees.worktree_path(repo.project_path, name))
    # The project may have had another name then.
    is_usual = os.path.dirname(recorded) == os.path.dirname(usual) and recorded.endswith(f"-wt-{name}")
    return recorded if is_usual else usual


def _find_git_folder(common: str, record: TaskRecord, path: str) -> str | None:
    """Return the git folder that a deleted worktree has left, with its index and reflog. None once it was pruned."""
    for git_folder, folder in worktrees.read_worktree_links(common).items():
        if read_folder_id(git_folder) != record.worktree:
            continue
        if os.path.lexists(f"{folder}/.git"):
            raise RefusedError(f"its worktree is in {folder} now")
        if os.path.realpath(folder) != path:
            raise RefusedError(f"git still lists its worktree at {folder}; run git worktree prune first")
        return git_folder
    return None


def _add_empty_worktree(common: str, record: TaskRecord, path: str) -> str:
    """Make git list a worktree of the task's branch at `path`, and return its git folder. The path stays free."""
    branch = record.branch or worktrees.branch_name_for_worktree(record.name)
    if not refs.read_branch_refs(GitReader(common), branch).commit:
        start = record.head or WorkArrival(common, record).target_commit
        runner.read_git(common, "branch", "--no-track", "--", branch, start)
    runner.read_git(common, "worktree", "add", "--quiet", "--no-checkout", "--", path, branch)
    git_folder = repos.find_git_folder(path)
    if record.worktree:
        write_folder_id(git_folder, record.worktree)
    runner.read_git(path, "read-tree", "HEAD")
    os.unlink(f"{path}/.git")
    os.rmdir(path)
    return git_folder


def _write_files(common: str, record: TaskRecord, git_folder: str, path: str) -> list[str]:
    """Fill the folder, which appears only once it is complete. Its index stays as it is. Return any warning."""
    head = runner.read_git(common, f"--git-dir={git_folder}", "rev-parse", "HEAD")
    tree = find_latest_files(common, record, head)
    warnings = []
    if not record.commit:
        tree = runner.read_git_or_empty(common, f"--git-dir={git_folder}", "write-tree") or tree  # what was staged
        base = f"; its base is {record.target}" if record.target else ""
        warnings.append(f"only its branch was kept, so files that were never added to git are not back{base}")
    if tree is None:
        warnings.append(
            f"its branch has changed since its last turn, whose files are in {turn_refs.get_prefix(record)}"
        )
    staging = f"{os.path.dirname(path)}/.{os.path.basename(path)}.restoring"
    index = f"{git_folder}/sot-tui-restoring"
    side_folders.delete_path(staging)
    os.makedirs(staging)
    try:
        with open(f"{staging}/.git", "wb") as link:
            link.write(os.fsencode(f"gitdir: {git_folder}\n"))
        arguments = ("read-tree", "--reset", "-u", "--no-recurse-submodules", tree or head)
        result = runner.run_git(
            staging, *arguments, timeout=runner.WRITE_TIMEOUT_S, extra_env={"GIT_INDEX_FILE": index}
        )
        if not result.ok:
            raise RefusedError(result.error)
        os.rename(staging, path)
    finally:
        side_folders.delete_path(index)
        side_folders.delete_path(staging)
    runner.run_git(path, "update-index", "-q", "--refresh", timeout=runner.WRITE_TIMEOUT_S)
    return warnings


def find_latest_files(common: str, record: TaskRecord, head: str) -> str | None:
    """Return the tree of the commit `head` with the task's uncommitted files. None if the two no longer fit."""
    if not (record.commit and record.head) or record.commit == record.head:
        return f"{head}^{{tree}}"
    if head == record.head:
        return f"{record.commit}^{{tree}}"
    with suppress(SotError):
        merged = tree_edits.merge_trees(GitReader(common), record.head, head, record.commit)
        return None if merged.conflicts else merged.tree
    return None
