"""Lets a task go on from the work of other tasks, by making one chain of them all with that task on top.

A branch has one base, so a task that needs two others can only follow the second, which then follows the first.
A task can be taken out of such a chain again.
"""

import os
from collections.abc import Sequence
from itertools import takewhile

from sot_tui.base.errors import RefusedError
from sot_tui.git import checkout as checkouts, repos, runner, worktrees
from sot_tui.git.branches import base_branch, refs
from sot_tui.git.checkout import Checkout
from sot_tui.git.decisions import guard, recording
from sot_tui.git.decisions.moving import FollowerMove, MoveConflict, MovedTask
from sot_tui.git.decisions.obstacles import Remedy, make_finder, refuse_if_in_turn
from sot_tui.git.merges import locking, prompts
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.context import MergeContext


def go_on_from(
    context: MergeContext, folder: str, other_folders: Sequence[str], unwanted_folders: Sequence[str]
) -> Remedy:
    """Move the task in `folder` off those in `unwanted_folders`, and onto those in `other_folders`.

    It stops at the first task whose change does not apply. Raises SotError or OSError.
    """
    with locking.lock_repository(context, repos.find_common_git_folder(folder)):
        picked = [checkouts.find_checkout(other) for other in other_folders]
        unwanted = {checkouts.find_checkout(other).branch for other in unwanted_folders}
        return _Chain(context, checkouts.find_checkout(folder), picked, unwanted).build()


class _Chain:
    """The tasks that are to follow one another. Creating it refuses whatever can be known before a file changes."""

    def __init__(self, context: MergeContext, last: Checkout, picked: Sequence[Checkout], unwanted: set[str]) -> None:
        self._context = context
        self._unwanted = unwanted
        self._last = last
        self._reader = GitReader(last.top)
        self._picked = {checkout.branch for checkout in picked}
        for checkout in (last, *picked):
            self._refuse_if_unfit(checkout)
        self._target = make_finder(context, last).final_target
        below = self._list_tasks_below(last)
        for checkout in picked:
            below += [*self._list_tasks_below(checkout), checkout.branch]
            if last.branch in below:
                raise RefusedError(f"{checkout.branch} builds on {last.branch}, so that would make a circle")
        wanted = [branch for branch in dict.fromkeys(below) if branch not in unwanted]
        self._tasks = [*map(self._find_task, wanted), last]
        for checkout in self._tasks:
            refuse_if_in_turn(context, checkout)

    def _refuse_if_unfit(self, checkout: Checkout) -> None:
        name = checkout.branch or os.path.basename(checkout.top)
        if checkout.common != self._last.common:
            raise RefusedError(f"{name} is in another project")
        operation = checkout.read_operation()
        if operation:
            raise RefusedError(f"{name} has to finish {operation} first")
        is_ours = checkout is self._last or checkout.branch.startswith(worktrees.BRANCH_PREFIX)
        if not (is_ours and checkout.branch and checkout.base and recording.is_task_branch(checkout, checkout.branch)):
            raise RefusedError(f"{name} is not on a task's own branch")
        rejection = guard.read_rejection(self._context.home.disk, checkout, checkout.base)
        if rejection:
            raise RefusedError(rejection)

    def _list_tasks_below(self, checkout: Checkout) -> list[str]:
        """List the branches between the target and a checkout, the lowest first."""
        finder = make_finder(self._context, checkout)
        if finder.final_target != self._target:
            raise RefusedError(f"{checkout.branch} is to land on {finder.final_target}, and not on {self._target}")
        return list(takewhile(lambda branch: branch != self._target, finder.remaining_bases))[::-1]

    def _find_task(self, branch: str) -> Checkout:
        folder = refs.read_branch_refs(self._reader, branch).folder
        if not os.path.isdir(folder):
            raise RefusedError(f"{branch} has lost its folder. Bring that back first")
        checkout = checkouts.find_checkout(folder)
        self._refuse_if_unfit(checkout)
        return checkout

    def build(self) -> Remedy:
        moved: list[MovedTask] = []
        remaining = make_finder(self._context, self._last).remaining_bases
        bases = remaining[remaining.index(self._target) :]
        staying = self._count_staying_tasks()
        for task in self._tasks[staying:]:
            # A push could then only replace what others may have seen or added to.
            if refs.read_branch_refs(self._reader, task.branch).remotes:
                raise RefusedError(f"{task.branch} has been pushed, so it is not moved")
        for position, task in enumerate(self._tasks):
            # It is read again, since a move of the task below changes which of its commits are its own.
            result = self._move(checkouts.find_checkout(task.top), bases) if position >= staying else None
            if isinstance(result, Remedy):
                return result.replace(moved=tuple(moved))
            if result:
                moved.append(result)
            bases.insert(0, task.branch)
        return Remedy(tuple(moved))

    def _count_staying_tasks(self) -> int:
        """Count the tasks at the bottom that are in their place already, and have all that they are to pass on."""
        lowest = self._tasks[0]
        if lowest.base in self._unwanted:
            return 0
        forks = (runner.read_git(task.top, "merge-base", task.head, lowest.base_ref) for task in self._tasks[1:])
        # Otherwise the move would take newer commits of the target away from the others.
        if not all(repos.is_known_ancestor(lowest.top, fork, lowest.head) for fork in forks):
            return 0
        count = 1
        while count < len(self._tasks) - 1:
            below = self._tasks[count - 1].branch
            if self._tasks[count].base != below or below in self._picked:
                break
            count += 1
        return count

    def _move(self, checkout: Checkout, bases: Sequence[str]) -> MovedTask | Remedy | None:
        """Return the move, or else why it stops the chain. None if there is nothing to do."""
        finder = make_finder(self._context, checkout)
        move = FollowerMove(checkout, finder, bases)
        result = move.run() if move.is_needed else None
        if not isinstance(result, MoveConflict):
            return result
        if checkout.base in self._unwanted:
            files = join_names_with_limit(result.files, 3)
            return Remedy(refusal=f"{checkout.branch} stays on {checkout.base}, since it has a conflict in {files}")
        base = bases[0]
        if base != checkout.base:
            # The new base counts only once the branch has its work, so an agent that fails changes nothing.
            origin = base_branch.read_worktree_origin(checkout.git_folder)
            start = origin.start if origin and origin.base == checkout.base else ""
            fallbacks = tuple(finder.remaining_bases[1:])
            waiting = worktrees.WorktreeOrigin(checkout.base, start, fallbacks, base, checkout.dropped)
            base_branch.write_worktree_origin(checkout.git_folder, waiting)
        prompt = prompts.build_rebase_prompt(checkout.branch, base, result.onto, result.boundary, result.files)
        return Remedy(prompt=prompt, folder=checkout.top)
