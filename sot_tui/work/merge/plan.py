"""Works out what a merge would do: the commits, the conflicts, what blocks it, and what is removed afterwards.

Planning changes no file, index or ref. The plan is computed again just before the merge.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import registry
from sot_tui.work import checkout, git, project, remove_worktree, worktrees
from sot_tui.work.merge import dry_run, fast_forward

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.occupant import FolderOccupant
    from sot_tui.comm.home import CommHome
    from sot_tui.work.git import Repository
    from sot_tui.work.worktrees import UncommittedCounts, Worktree

MERGE, SQUASH, PULL_REQUEST = "merge", "squash", "pr"
METHODS = (MERGE, SQUASH, PULL_REQUEST)


class MergeOptions(NamedTuple):
    """The options that the user chose for a merge."""

    method: str
    clean: bool = True
    check: bool = True
    message: str = ""


class MergePlan(NamedTuple):
    """Everything that is known about a merge before it runs. All of its strings are untrusted."""

    repo: Repository
    source: Worktree
    target: str
    onto: str
    """The target branch's commit."""
    settings: project.ProjectSettings
    subjects: tuple[str, ...]
    """The subjects of the commits to merge, oldest first."""
    was_squashed: bool
    behind: int
    result: dry_run.TrialMerge
    shortstat: str
    uncommitted: UncommittedCounts
    """The source worktree's uncommitted changes."""
    target_folder: str
    """The folder in which the target branch is checked out, or ""."""
    target_blocker: str
    """Why the target cannot be merged into now and what to do about it, or ""."""
    interrupted: bool
    rows: tuple[FolderOccupant, ...]
    """The rows that will be ended when the worktree is removed."""
    keep_reason: str
    """Why the worktree would be kept after the merge, or ""."""

    @property
    def default_method(self) -> str:
        """The default merge method, used unless the user chooses another."""
        return (self.settings.method if self.subjects else "") or MERGE


def plan_merge(home: CommHome, folder: str, all_occupants: Sequence[FolderOccupant], into: str = "") -> MergePlan:
    """Plan the merge of the branch that is checked out in `folder`. Raises SotError if there is nothing to merge."""
    try:
        return _build_plan(home, _find_source_checkout(folder, into), all_occupants)
    except OSError as error:
        raise RefusedError(describe_error(error)) from error


def _find_source_checkout(folder: str, into: str) -> checkout.Checkout:
    try:
        work_tree = checkout.find_checkout(folder)
    except SotError as error:
        raise RefusedError(f"Nothing to merge in {folder}: {error.message}") from error
    if operation := worktrees.operation_in_progress(os.listdir(work_tree.git_folder)):
        raise RefusedError(f"{operation.capitalize()} is under way in {work_tree.top}. Finish or abort it first")
    if not work_tree.head or not work_tree.branch:
        raise RefusedError(
            f"Nothing to merge in {work_tree.top}: {'its head is detached' if work_tree.head else 'no commits'}"
        )
    if (into or work_tree.base) in {"", work_tree.branch}:
        raise RefusedError(
            f"{work_tree.branch} has no base to merge into. Name another branch with sot-tui merge --into"
        )
    return work_tree._replace(base=into or work_tree.base)


def _build_plan(home: CommHome, work_tree: checkout.Checkout, all_occupants: Sequence[FolderOccupant]) -> MergePlan:
    top, tip, target = work_tree.top, work_tree.head, work_tree.base
    onto = git.output_or_empty(top, "show-ref", "--verify", "--hash", f"refs/heads/{target}")
    if not onto:
        raise RefusedError(f"There is no branch {target}")
    if not (fork := git.output_or_empty(top, "merge-base", onto, tip)):
        hint = " in this shallow clone. Run git fetch --unshallow" if "shallow" in work_tree.notes else ""
        raise RefusedError(f"{work_tree.branch} and {target} have no commit in common{hint}")
    repo = _find_repository(work_tree)
    listed = next((tree for tree in repo.linked if os.path.realpath(tree.path) == top), worktrees.Worktree(top))
    source = listed._replace(branch=work_tree.branch, head=tip)
    settings = project.read_settings(repo.main.path)
    if settings.method not in {"", *METHODS}:
        raise RefusedError(f"The git setting sot-tui.method must be merge, squash or pr, not {settings.method}")
    earlier = dry_run.find_squashed_tips(partial(git.output, top), onto, tip)
    log = git.output(top, "rev-list", "--reverse", "--format=>%s", tip, "--not", onto, *earlier, "--")
    subjects = tuple(line[1:] for line in log.split("\n") if line.startswith(">"))
    target_folder, target_blocker = _check_target_checkout(repo, target, tip, all_occupants)
    result = dry_run.try_merge(target_folder or top, onto, tip, earlier) if subjects else dry_run.TrialMerge(onto)
    size = git.output(
        top, "diff-tree", "-r", "-M", "--shortstat", *((onto, result.tree) if result.tree else (fork, tip))
    )
    present = agents_and_shells_in(source.path, all_occupants)
    rows = tuple(occupant for occupant in present if occupant.row)
    busy = next((occupant for occupant in present if occupant.in_turn or (occupant.row and not occupant.at_rest)), None)
    keep_reason = (
        f"{busy.name} {'is still working' if busy.in_turn else 'may still be busy; end it first'}" if busy else ""
    )
    return MergePlan(
        repo, source, target, onto, settings, subjects, bool(earlier),
        behind=int(git.output(top, "rev-list", "--count", f"{tip}..{onto}", "--")),
        result=result, shortstat=size, uncommitted=_count_uncommitted_files(top), target_folder=target_folder,
        target_blocker=target_blocker,
        interrupted=bool(target_folder and fast_forward.find_interrupted_fast_forward(target_folder)), rows=rows,
        keep_reason=keep_reason or reason_to_keep_worktree(home, repo, source, target, rows),
    )  # fmt: skip


def _find_repository(work_tree: checkout.Checkout) -> Repository:
    """Return a checkout's repository, correcting the main path: for a submodule, git lists its git folder instead."""
    repo = git.find_repository(work_tree.top)
    top = "" if repo.main.bare else git.output_or_empty(repo.main.path, "rev-parse", "--show-toplevel")
    return repo._replace(main=repo.main._replace(path=top or repo.main.path))


def reason_to_keep_worktree(
    home: CommHome, repo: Repository, tree: Worktree, target: str, ending: Sequence[FolderOccupant] | None = None
) -> str:
    """Return why `worktree-clean` would keep a worktree, or "".

    With `ending`, assume that the merge is done and that the agents and shells it lists have exited.
    """
    if all(tree.path != other.path for other in repo.linked):
        return "it is the project's main folder"
    sessions = registry.read(home)
    state = remove_worktree.read_removal_state(
        repo, tree, None if isinstance(sessions, registry.RegistryReadFailed) else sessions, home.clock.now(), target
    )
    if ending is not None:
        handles = {item.handle for item in ending}
        state = state._replace(unsaved=0, live=tuple(item for item in state.live if item not in handles))
    cwd = "/"
    with suppress(OSError):
        cwd = os.getcwd()
    reasons = [worktrees.find_removal_blocker(state, cwd, named=True, ignored=True)]
    if state.blocking_ignored and state.origin:
        reasons.append(
            f"it has ignored files that exist only there: {worktrees.join_truncated(state.blocking_ignored)}"
        )
    if any(reasons):
        return "; ".join(filter(None, reasons))
    others = (state._replace(tree=other, base=git.recorded_base(other.path)) for other in repo.linked)
    return worktrees.reason_to_keep_as_base(state, others) or remove_worktree.find_extra_removal_blocker(
        tree.path, [item.row for item in ending or ()]
    )


def agents_and_shells_in(top: str, all_occupants: Sequence[FolderOccupant]) -> list[FolderOccupant]:
    """Return the agents and shells that are working in a checkout, excluding those in a nested checkout."""

    def checkout_root(folder: str) -> str:
        folder = os.path.realpath(folder) if os.path.isabs(folder) and os.path.isdir(folder) else "/"
        while folder != "/" and not os.path.lexists(f"{folder}/.git"):
            folder = os.path.dirname(folder)
        return folder

    return [occupant for occupant in all_occupants if checkout_root(occupant.folder) == os.path.realpath(top)]


def _count_uncommitted_files(top: str) -> UncommittedCounts:
    return worktrees.count_uncommitted(
        os.fsencode(git.output(top, "status", "--porcelain=v1", "-z", "--untracked-files=normal"))
    )


def _check_target_checkout(
    repo: Repository, target: str, tip: str, all_occupants: Sequence[FolderOccupant]
) -> tuple[str, str]:
    """Return the folder in which the target branch is checked out, and any reason why it cannot be merged there."""
    trees = [
        item
        for item in (repo.main, *repo.linked)
        if not item.bare and (item.branch or _branch_before_detach(item)) == target
    ]
    if not trees:
        return "", ""
    top = trees[0].path
    prefix = f"{target} is checked out in {top}"
    if len(trees) > 1:
        return "", f"{prefix} and in {trees[1].path}. Switch one of them to another branch"
    if trees[0].missing or not os.path.isdir(top):
        return "", f"{prefix}, which is gone. Bring it back, or run git worktree prune"
    present, git_folder = agents_and_shells_in(top, all_occupants), git.git_folder(top)
    if working := [item.name for item in present if item.in_turn]:
        return top, f"{prefix}, where {working[0]} is working. Merge when its turn has ended"
    prefix += f" (used by {present[0].name})" if present else ""
    if operation := worktrees.operation_in_progress(os.listdir(git_folder)):
        return top, f"{prefix}, where {operation} is under way. Finish or abort it first"
    if os.path.lexists(f"{git_folder}/index.lock"):
        return top, f"{prefix}, which git has locked. If no git is running there, delete {git_folder}/index.lock"
    if fast_forward.find_interrupted_fast_forward(top):
        return top, ""
    if _count_uncommitted_files(top).changed:
        return top, f"{prefix}, which has uncommitted changes. Commit or stash them first"
    name = git.find_overwritten_path(top, tip)
    return top, name and f"{prefix}, where the merge would overwrite {name}. Move it away first"


def _branch_before_detach(tree: Worktree) -> str:
    """Return the branch that a detached head returns to after its rebase or bisection, or ""."""
    git_folder = git.git_folder(tree.path)
    for name in ("rebase-merge/head-name", "rebase-apply/head-name", "BISECT_START"):
        with suppress(FileNotFoundError), open(f"{git_folder}/{name}", "rb") as file:
            return os.fsdecode(file.read()).strip().removeprefix("refs/heads/")
    return ""
