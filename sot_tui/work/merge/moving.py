"""The point of no return of a landing: records it, and moves the target to the commit that was checked.

Nothing is forced, reset or pushed.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git, project, worktrees
from sot_tui.work.branches import stacked
from sot_tui.work.merge import fast_forward, in_place, inspection, plan as plans, records, target as targets
from sot_tui.work.merge.context import MergeFailureReason, MergeStage, MergeStoppedError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.build import BuiltMergeCommit
    from sot_tui.work.merge.context import MergeContext
    from sot_tui.work.merge.plan import MergeOptions, MergePlan


class BuiltTask(NamedTuple):
    """One task's merge, built on that of the task before it."""

    position: int
    plan: MergePlan
    options: MergeOptions
    built: BuiltMergeCommit
    replaced: tuple[str, ...]
    """The commits that the built one stands in for, although they are not in its history."""

    @property
    def changes_target(self) -> bool:
        return self.built.commit != self.plan.onto


def inspect_target(
    context: MergeContext, chain: Sequence[BuiltTask], old: str
) -> tuple[str, Sequence[inspection.ChangedPath]]:
    """Return the target's folder, if any, and what changes in it. Raises MergeStoppedError if it cannot move now."""
    _, plan, _, built, _ = chain[-1]
    changes = built.changes if plan.onto == old else inspection.list_changed_paths(plan.source.path, old, built.commit)
    repo, occupants = plans.find_repository(plan.source.path), context.list_occupants()
    state = targets.inspect_target_checkout(repo, plan.target, () if plan.is_in_place else changes, occupants)
    if state.blocker:
        raise MergeStoppedError(MergeFailureReason.BLOCKED, state.blocker)
    return state.folder, changes


def move_target(context: MergeContext, chain: Sequence[BuiltTask], old: str) -> None:
    """Move the target from the commit `old` to the chain's last. Raises SotError or OSError if it stays."""
    _, plan, _, built, _ = chain[-1]
    top, new, moved = plan.source.path, built.commit, [task for task in chain if task.changes_target]
    folder, changes = inspect_target(context, chain, old) if moved else ("", ())
    context.begin_stage(MergeStage.LANDING)
    if moved and not plan.is_in_place:
        records.add_merge_records(context.home, plan.common, [_build_record(context, task, old, new) for task in moved])
    stacked.record_landings(top, {commit: task.built.commit for task in chain for commit in task.replaced})
    if not moved:
        return
    names = worktrees.join_names_with_limit([task.plan.source.branch for task in moved], 3)
    if plan.is_in_place:
        in_place.land_commit(plan, built)
    elif folder:
        fast_forward.fast_forward_checked_out_branch(folder, plan.target, old, new, names, changes)
    else:
        git.read_output(top, "update-ref", "-m", f"merge {names}", git.to_full_ref_name(plan.target), new, old)
    if folder and (plan.is_in_place or any(task.options.method == plans.SQUASH for task in moved)):
        _run_post_commit_hook(context, plan, folder)


def _build_record(context: MergeContext, task: BuiltTask, old: str, new: str) -> records.MergeRecord:
    source, options, origin, earlier_refs = task.plan.source, task.options, "", ""
    with suppress(OSError), open(f"{task.plan.work_tree.git_folder}/{worktrees.ORIGIN_FILE}", "rb") as file:
        origin = os.fsdecode(file.read())
    if new == source.head:
        earlier_refs = " ".join(records.list_refs_containing_commit(source.path, new))
    return records.MergeRecord(
        options.merge_id or os.urandom(8).hex(), format_timestamp(context.home.clock.now()), context.requester,
        options.method, source.branch, source.head, source.path, task.plan.target, old, new, origin, earlier_refs,
    )  # fmt: skip


def _run_post_commit_hook(context: MergeContext, plan: MergePlan, folder: str) -> None:
    """Run the `post-commit` hook in `folder`. As in git, a failure of the hook is ignored."""
    for hook in plan.hooks:
        if hook.name == "post-commit":
            with suppress(SotError, OSError):
                argv = ("/bin/sh", "-c", '"$0"', hook.path)
                project.run_program(argv, folder, project.environ_without_git_repo_variables(), context.on_output)
