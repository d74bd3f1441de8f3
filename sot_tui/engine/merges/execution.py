"""Turns a stored merge or undo back into a plan for `git/merges/` to execute, in the worker process.

When a queued merge starts, it is planned again, and runs only if the new plan matches what the user confirmed. A merge
is safe to retry, and is never made twice. If the first attempt already committed the agent's uncommitted files (called
leftovers in the code), the retry continues from that commit.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.git import repos, runner
from sot_tui.git.merges import landing, locking, plan as plans, planning, records, steps, uncommitted, undo
from sot_tui.git.merges.context import MergeContext, MergeResult, MergeStoppedError
from sot_tui.git.merges.pending.expectation import NO_COMMITS
from sot_tui.git.merges.upstream import UpstreamFetcher
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined import sending
from sot_tui.git.remove_worktree import RemovalConsent
from sot_tui.servers.undoing import undo_landing
lazy from sot_tui.command_types.merges import UndoMerge
lazy from sot_tui.engine.merges.store import MergeJob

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
    fetcher = UpstreamFetcher()  # the plan may have been open for hours
    attempts = [_MergeAttempt(context, job, fetcher) for job in jobs]
    # Both are keyed by a job's position. A job gets a result at once if it has already landed or is refused, and
    # otherwise a task that is landed below.
    results = {}
    tasks = {}
    for position, attempt in enumerate(attempts):
        try:
            earlier_result = attempt.finish_interrupted_merge() if jobs[position].has_started else None
            if earlier_result:
                results[position] = earlier_result
            else:
                tasks[position] = attempt.replan_and_verify_unchanged()
        except (SotError, OSError) as error:
            results[position] = landing.describe_failure(error)
    trees = {job.id: attempt.leftovers for job, attempt in zip(jobs, attempts, strict=True) if attempt.leftovers}
    if trees:
        store_leftovers(trees)
    # The engine is told now which jobs stay behind, because landing the others can take minutes.
    refused = {jobs[position].request.shown.folder: result for position, result in results.items() if not result.ok}
    if tasks:
        context.on_staying(refused)
    local = {position: task for position, task in tasks.items() if not task.plan.for_request}
    results.update(zip(local, landing.land_tasks(context, list(local.values()), MAX_ATTEMPTS), strict=True))
    sent = {position: task for position, task in tasks.items() if task.plan.for_request}
    confirmed = {job.request.shown.request for job in jobs}
    results.update(zip(sent, sending.send_tasks(context, list(sent.values()), confirmed), strict=True))
    return [results[position] for position in range(len(jobs))]


class _MergeAttempt:
    """One attempt to carry out a queued merge of an agent's branch.

    It compares the repository with `shown`, the plan that the user confirmed, and recognises what an earlier attempt at
    the same job has already done.
    """

    def __init__(self, context: MergeContext, job: MergeJob, fetcher: UpstreamFetcher | None = None) -> None:
        self._context = context
        self._fetcher = fetcher
        self._job = job
        self._shown = job.request.shown
        self._choices = job.request.choices
        self._is_for_request = self._choices.method == plans.PULL_REQUEST
        self.leftovers = ""
        """The git tree that committing the agent's uncommitted files will make. Empty if none are committed."""

    def _replan_without_unconfirmed_cleanup(self) -> plans.MergePlan:
        """Plan the merge again, against the current state of the target branch.

        The new plan stops an agent or removes the worktree only if the plan that the user confirmed did too.
        """
        context = self._context
        shown = self._shown
        removes = self._choices.clean and self._choices.removal_shown
        plan = planning.plan_merge(
            context.home,
            shown.folder,
            context.list_occupants(),
            shown.target,
            clean=self._choices.clean and not removes,  # the removal checks again, after all have landed
            consent=RemovalConsent(shown.ignored),
            chosen=shown.files,
            fetcher=self._fetcher,
            for_request=self._is_for_request,
        )
        plan = plan.replace(rows=tuple(occupant for occupant in plan.rows if occupant.row in shown.rows))
        if removes:
            return plan.replace(keep_reason="", keep_reason_if_committed="")
        reason = "the plan said that it would stay"
        return plan.replace(
            keep_reason=plan.keep_reason or reason, keep_reason_if_committed=plan.keep_reason_if_committed or reason
        )

    def replan_and_verify_unchanged(self) -> landing.MergeTask:
        """Plan the merge again. Raises SotError if the plan differs from the one that the user confirmed."""
        shown = self._shown
        choices = self._choices
        own_commit = self._find_commit_from_earlier_attempt()
        plan = self._replan_without_unconfirmed_cleanup()
        commit_message = "" if own_commit else choices.commit_message
        if (plan.source.branch, plan.source.head) != (shown.branch, own_commit or shown.head):
            raise steps.build_branch_changed_error(shown.branch)
        fingerprint = plan.uncommitted_fingerprint if plan.uncommitted_files else ""
        if commit_message and fingerprint != shown.uncommitted:
            raise RefusedError(f"The uncommitted files in {shown.branch} have changed since you looked. Look again")
        steps.raise_if_commands_changed(plan, shown.setup, shown.check)
        options = plans.MergeOptions(
            plans.SQUASH if self._is_for_request else choices.method,
            choices.clean,
            message=choices.message,
            commit_message=commit_message,
            merge_id=self._job.id,
            subject=shown.task_subject,
            agent_folder=shown.agent_folder,
            is_message_verbatim=plan.is_in_place,
        )
        if plan.will_commit_uncommitted_files(options):
            tree = uncommitted.write_tree(plan.source.path, plan.uncommitted_files)
            # The tree is what the user saw only if no file changed while it was written.
            if uncommitted.fingerprint_files(plan.source.path, plan.uncommitted_files) == shown.uncommitted:
                self.leftovers = tree
        commit_count = shown.commit_count + 1 if own_commit else shown.commit_count
        return landing.MergeTask(plan, options, commit_count)

    def _find_commit_from_earlier_attempt(self) -> str:
        """Return the commit in which an earlier attempt at this merge saved the agent's uncommitted files.

        Return "" unless the branch's head is such a commit.
        """
        if not self._job.leftovers_tree:
            return ""
        folder = self._shown.folder
        head, *tree_and_parents = runner.read_git(folder, "rev-parse", "HEAD", "HEAD^{tree}", "HEAD^@").split()
        if tree_and_parents != [self._job.leftovers_tree, self._shown.head]:
            return ""
        names = repos.list_changed_files(folder, self._shown.head, head)
        if uncommitted.write_tree(folder, names) == self._job.leftovers_tree:
            uncommitted.reset_index(folder, head, names)  # that attempt may have been killed before it did
        return head

    def finish_interrupted_merge(self) -> MergeResult | None:
        """If an earlier attempt made this merge before the engine restarted, finish its clean-up.

        Return that merge's result, or None if the merge has not been made yet.
        """
        context = self._context
        shown = self._shown
        common = repos.find_common_git_folder(shown.repository)
        with suppress(MergeStoppedError), locking.lock_repository(context, common):
            pass  # only wait for the lock: the earlier attempt's worker may still be running
        request = PullRequestCache(context.home, os.environ).read().find_combined_request(shown.folder)
        if request and any(task.merge_id == self._job.id for task in request.tasks):
            return MergeResult(ok=True, message=sending.describe_sent_request(request), request_branch=request.branch)
        if shown.branch == shown.target:
            commit = self._find_commit_from_earlier_attempt()
            if commit:
                return MergeResult(ok=True, message=f"Committed the files to {shown.target}", commit=commit)
        record = records.find_record_of_completed_merge(context.home, shown.repository, self._job.id)
        if record is None:
            self._refuse_if_merge_was_undone(common)
            return None
        summary = f"{_PAST_TENSE.get(record.method, 'Merged')} {shown.branch} into {shown.target}"
        if record.method == records.CLEAN_UP:
            summary = f"{shown.branch} {NO_COMMITS} into {shown.target}"
        message = f"{summary}. {self._clean_up_merged_worktree(record)}" if self._choices.clean else summary
        return MergeResult(ok=True, message=message, commit=record.new)

    def _refuse_if_merge_was_undone(self, common: str) -> None:
        shown = self._shown
        stored = records.read_merge_records(self._context.home, common)
        commits = {record.new for record in stored if record.id == self._job.id}
        if commits:
            # A merge is recorded before its target moves, so only the reflog shows whether it ever landed.
            reflog = runner.read_git(
                shown.repository, "rev-list", "--walk-reflogs", repos.to_full_ref_name(shown.target), "--"
            )
            if commits.intersection(reflog.split()):
                raise RefusedError(f"{shown.branch} was merged, but {shown.target} has been moved back since")

    def _clean_up_merged_worktree(self, record: records.MergeRecord) -> str:
        """Remove the worktree of a merge that has landed, if that is still safe. Return a sentence for the user."""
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
        # The merge has landed, so it is too late to cancel.
        context = self._context.replace(is_cancelled=lambda: False)
        return steps.clean_up_landed_merge(context, plan, plans.MergeOptions(record.method))


def undo_confirmed_merge(context: MergeContext, command: UndoMerge) -> str:
    """Undo the merge that the user confirmed, and return the message for them. Raises SotError."""
    plan = undo.plan_undo(context.home, command.repository, context.list_occupants(), is_for_home=command.is_for_home)
    if plan.record.new != command.commit:
        raise RefusedError("The last merge is another one now. Look again")
    result = undo_landing(context, plan)
    if not result.ok:
        raise RefusedError(result.message)
    return result.message
