"""Turns a stored merge or undo back into a plan for `work/merge/` to execute, in the worker process.

When a queued merge starts, it is planned again, and runs only if the new plan matches what the user confirmed. A merge
is safe to retry, and is never made twice. If the first attempt already committed the agent's uncommitted files (called
leftovers in the code), the retry continues from that commit.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.work import git
from sot_tui.work.merge import landing, locking, messages, plan as plans, records, steps, uncommitted, undo
from sot_tui.work.merge.context import MergeContext, MergeResult, MergeStoppedError
from sot_tui.work.remove_worktree import RemovalConsent

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from sot_tui.engine.command_types.merges import UndoMerge
    from sot_tui.engine.merges.store import MergeJob

MAX_ATTEMPTS = 3
"""How often a merge is built and checked if its target keeps moving during the check."""
_PAST_TENSE = {plans.SQUASH: "Squashed", plans.REBASE: "Rebased"}


def land_jobs(
    context: MergeContext, jobs: Sequence[MergeJob], store_leftovers: Callable[[Mapping[str, str]], None]
) -> list[MergeResult]:
    """Land queued merges together, and return each one's result.

    `store_leftovers` gets the git tree that committing each job's uncommitted files will make. It must save them to
    disk before it returns, so that a retry can recognise those commits.
    """
    attempts, results, tasks = [_MergeAttempt(context, job) for job in jobs], {}, {}
    for position, attempt in enumerate(attempts):
        try:
            if jobs[position].has_started and (earlier_result := attempt.finish_interrupted_merge()):
                results[position] = earlier_result
            else:
                tasks[position] = attempt.replan_and_verify_unchanged()
        except (SotError, OSError) as error:
            results[position] = landing.describe_failure(error)
    if trees := {job.id: attempt.leftovers for job, attempt in zip(jobs, attempts, strict=True) if attempt.leftovers}:
        store_leftovers(trees)
    results.update(zip(tasks, landing.land_tasks(context, list(tasks.values()), MAX_ATTEMPTS), strict=True))
    return [results[position] for position in range(len(jobs))]


class _MergeAttempt:
    """One attempt to carry out a queued merge of an agent's branch."""

    def __init__(self, context: MergeContext, job: MergeJob) -> None:
        self._context, self._job = context, job
        self._shown, self._choices = job.request.shown, job.request.choices
        self.leftovers = ""

    def _replan_without_unconfirmed_cleanup(self) -> plans.MergePlan:
        """Plan the merge again, against the current state of the target branch.

        The new plan stops an agent or removes the worktree only if the plan that the user confirmed did too.
        """
        context, shown = self._context, self._shown
        removes = self._choices.clean and self._choices.removal_shown
        plan = plans.plan_merge(
            context.home,
            shown.folder,
            context.list_occupants(),
            shown.target,
            clean=self._choices.clean and not removes,  # the removal looks for itself, when the others have landed
            consent=RemovalConsent(shown.ignored),
            chosen=shown.files,
        )
        plan = plan._replace(rows=tuple(occupant for occupant in plan.rows if occupant.row in shown.rows))
        if removes:
            return plan._replace(keep_reason="", keep_reason_if_committed="")
        reason = "the plan said that it would stay"
        return plan._replace(
            keep_reason=plan.keep_reason or reason, keep_reason_if_committed=plan.keep_reason_if_committed or reason
        )

    def replan_and_verify_unchanged(self) -> landing.MergeTask:
        """Raises SotError if the plan differs from the one that the user confirmed."""
        shown, choices = self._shown, self._choices
        own_commit = self._find_commit_from_earlier_attempt()
        plan = self._replan_without_unconfirmed_cleanup()
        commit_message = "" if own_commit else messages.add_task(choices.commit_message, shown.task)
        if (plan.source.branch, plan.source.head) != (shown.branch, own_commit or shown.head):
            raise steps.build_branch_changed_error(shown.branch)
        if commit_message and plan.uncommitted_fingerprint * bool(plan.uncommitted_files) != shown.uncommitted:
            raise RefusedError(f"The uncommitted files in {shown.branch} have changed since you looked. Look again")
        steps.raise_if_commands_changed(plan, shown.setup, shown.check)
        options = plans.MergeOptions(
            choices.method, choices.clean, message=choices.message, commit_message=commit_message,
            merge_id=self._job.id, subject=shown.subject, task=shown.task,
        )  # fmt: skip
        if plan.will_commit_uncommitted_files(options):
            tree = uncommitted.write_tree(plan.source.path, plan.uncommitted_files)
            if uncommitted.fingerprint_files(plan.source.path, plan.uncommitted_files) == shown.uncommitted:
                self.leftovers = tree
        return landing.MergeTask(plan, options, shown.commit_count + bool(own_commit))

    def _find_commit_from_earlier_attempt(self) -> str:
        """Return the commit in which an earlier attempt at this merge saved the agent's uncommitted files.

        Return "" unless the branch's head is such a commit.
        """
        if not self._job.leftovers_tree:
            return ""
        folder = self._shown.folder
        head, *rest = git.read_output(folder, "rev-parse", "HEAD", "HEAD^{tree}", "HEAD^@").split()
        if rest != [self._job.leftovers_tree, self._shown.head]:
            return ""
        names = git.read_nul_separated_output(folder, "diff-tree", "-r", "-z", "--name-only", self._shown.head, head)
        if uncommitted.write_tree(folder, names) == self._job.leftovers_tree:
            uncommitted.reset_index(folder, head, names)  # that attempt may have been killed before it did
        return head

    def finish_interrupted_merge(self) -> MergeResult | None:
        """If an earlier attempt made this merge before the engine restarted, finish its clean-up.

        Return that merge's result, or None if the merge has not been made yet.
        """
        context, shown = self._context, self._shown
        common = git.find_common_git_folder(shown.repository)
        with suppress(MergeStoppedError), locking.lock_repository(context, common):
            pass  # that worker may still be running
        if shown.branch == shown.target and (commit := self._find_commit_from_earlier_attempt()):
            return MergeResult(ok=True, message=f"Committed the files to {shown.target}", commit=commit)
        record = records.find_record_of_completed_merge(context.home, shown.repository, self._job.id)
        if record is None:
            self._refuse_if_merge_was_undone(common)
            return None
        summary = f"{_PAST_TENSE.get(record.method, 'Merged')} {shown.branch} into {shown.target}"
        message = f"{summary}. {self._clean_up_merged_worktree(record)}" if self._choices.clean else summary
        return MergeResult(ok=True, message=message, commit=record.new)

    def _refuse_if_merge_was_undone(self, common: str) -> None:
        shown = self._shown
        if commits := {
            item.new for item in records.read_merge_records(self._context.home, common) if item.id == self._job.id
        }:
            reflog = git.read_output(
                shown.repository, "rev-list", "--walk-reflogs", git.to_full_ref_name(shown.target), "--"
            )
            if commits.intersection(reflog.split()):
                raise RefusedError(f"{shown.branch} was merged, but {shown.target} has been moved back since")

    def _clean_up_merged_worktree(self, record: records.MergeRecord) -> str:
        shown = self._shown
        if not os.path.lexists(shown.folder):
            has_branch = plans.read_branch_tip(shown.repository, shown.branch)
            return "Removed its worktree; the branch stays" if has_branch else "Removed its worktree and branch"
        try:
            plan = self._replan_without_unconfirmed_cleanup()
        except SotError as error:
            return f"Its folder stays: {error.message}"
        if plan.commit_subjects or plan.source.head != record.tip:
            return f"Its folder stays: {shown.branch} has changed since"
        context = self._context._replace(is_cancelled=lambda: False)
        return steps.clean_up_landed_merge(context, plan, plans.MergeOptions(record.method))


def undo_confirmed_merge(context: MergeContext, command: UndoMerge) -> str:
    """Undo the merge that the user confirmed, and return the message for them. Raises SotError."""
    plan = undo.plan_undo(context.home, command.repository, context.list_occupants())
    if plan.record.new != command.commit:
        raise RefusedError("The last merge is another one now. Look again")
    if not (result := undo.execute_undo(context, plan)).ok:
        raise RefusedError(result.message)
    return result.message
