"""Takes the next step for a task that cannot land: moves it off rejected work, or writes its agent's prompt."""

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import checkout as checkouts
from sot_tui.git.branches import base_branch, refs
from sot_tui.git.checkout import Checkout
from sot_tui.git.decisions import recording
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.decisions.moving import FollowerMove, MoveConflict, MovedTask
from sot_tui.git.decisions.rejected import RejectedWorkFinder
from sot_tui.git.merges import dry_run, locking, planning, prompts, uncommitted
from sot_tui.git.merges.target import list_agents_and_shells_in_checkout
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.merges.context import MergeContext


class Remedy(Record):
    """What was done about a task's obstacle, and what is left for an agent to do."""

    moved: tuple[MovedTask, ...] = ()
    prompt: str | None = None
    folder: str | None = None
    """The checkout that the prompt is about. It may be that of a task below, which has to be moved first."""
    refusal: str | None = None
    """Why nothing more can be done. The moves have been made all the same."""


def remove_obstacle(context: MergeContext, folder: str) -> Remedy:
    """Deal with what keeps the work in a folder from landing. Raises SotError or OSError."""
    checkout = checkouts.find_checkout(folder)
    remedy = _ask_to_return_to_branch(checkout)
    if remedy:
        return remedy
    if not make_finder(context, checkout).find_predecessors():
        return _ask_to_resolve(checkout)
    with locking.lock_repository(context, checkout.common):
        return _move_chain(context, checkout)


def make_finder(context: MergeContext, checkout: Checkout) -> RejectedWorkFinder:
    return RejectedWorkFinder(checkout, DECISION_FILE.load(context.home.disk, os.environ).values())


def _ask_to_return_to_branch(checkout: Checkout) -> Remedy | None:
    operation = checkout.read_operation()
    if operation:
        return Remedy(prompt=prompts.build_finish_operation_prompt(operation), folder=checkout.top)
    if not checkout.branch:
        return Remedy(prompt=prompts.RETURN_TO_BRANCH, folder=checkout.top)
    return None


def _ask_to_resolve(checkout: Checkout) -> Remedy:
    names = uncommitted.read_uncommitted_files(checkout.top).names
    work = dry_run.commit_tree(checkout.top, uncommitted.write_tree(checkout.top, names), checkout.head)
    plan = planning.plan_merge_of_committed_work(checkout.replace(head=work), ()).replace(uncommitted_files=names)
    if plan.result.conflicts:
        prompt = prompts.build_resolve_conflicts_prompt(plan, plan.result.conflicts, plan.default_method)
    elif any(plan.defects):
        prompt = prompts.build_fix_defects_prompt(plan, plan.defects)
    else:
        return Remedy()
    return Remedy(prompt=prompt, folder=checkout.top)


def _move_chain(context: MergeContext, last: Checkout) -> Remedy:
    """Move a follower, after the tasks between it and the rejected one. Stop at the first that needs its agent."""
    reader = GitReader(last.top)
    below = [refs.read_branch_refs(reader, branch).folder for branch in make_finder(context, last).remaining_bases]
    moved: list[MovedTask] = []
    for folder in filter(os.path.isdir, (*reversed(below), last.top)):
        checkout = checkouts.find_checkout(folder)
        finder = make_finder(context, checkout)
        if not finder.find_predecessors():
            continue
        _refuse_if_not_movable(context, checkout)
        remedy = _ask_to_return_to_branch(checkout)
        if remedy:
            return remedy.replace(moved=tuple(moved))
        move = FollowerMove(checkout, finder, finder.remaining_bases)
        result = move.run()
        if isinstance(result, MoveConflict):
            # The old base counts for as long as the branch has its work, so an agent that fails changes nothing.
            old_base = "" if checkout.base == move.new_origin.base else checkout.base
            waiting = move.new_origin.replace(builds_on=old_base, dropped=checkout.dropped)
            base_branch.write_worktree_origin(checkout.git_folder, waiting)
            prompt = prompts.build_move_prompt(checkout.branch, result.onto, result.boundary, result.files)
            return Remedy(tuple(moved), prompt, checkout.top)
        moved.append(result)
    return Remedy(tuple(moved))


def _refuse_if_not_movable(context: MergeContext, checkout: Checkout) -> None:
    if not recording.is_task_branch(checkout, checkout.branch):
        raise RefusedError(f"{checkout.branch} has the rejected work, and is not a task's branch. Take it out with git")
    refuse_if_in_turn(context, checkout)


def refuse_if_in_turn(context: MergeContext, checkout: Checkout) -> None:
    for occupant in list_agents_and_shells_in_checkout(checkout.top, context.list_occupants()):
        if occupant.in_turn:
            raise RefusedError(f"{occupant.name} has not finished its turn. Try again when it has")
