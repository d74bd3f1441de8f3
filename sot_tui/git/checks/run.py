"""Checks what would land: an agent's work with its uncommitted files, merged with its base in the scratch worktree.

No file, index or ref of the user's changes, no git hook runs, and only approved commands do.
"""

import os
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.git import changes, checkout, project, repos, runner
from sot_tui.git.branches import landed, stacked
from sot_tui.git.branches.stray_work import list_stray_work
from sot_tui.git.checks import inputs, untested
from sot_tui.git.checks.changed_tests import MAX_NAMES, find_changed_tests, run_base_tests
from sot_tui.git.checks.lost_tests import find_lost_tests
from sot_tui.git.checks.output import SUMMARY_CHARS, pick_failure_line
from sot_tui.git.checks.results import FOLDER_GONE, NO_TESTS, CheckState, PassEvidence, WorkCheck, WorkDoubts
from sot_tui.git.checks.stray_files import list_main_checkout_changes
from sot_tui.git.checks.values import CheckDetails, CheckInputs, CheckReport
from sot_tui.git.checks.weakening import find_weakened_files
from sot_tui.git.conflict_forecast import MAX_LISTED_PATHS
from sot_tui.git.merges import locking, passed_trees, planning, prompts, uncommitted, wording, workbench
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult, MergeStage, MergeStoppedError
from sot_tui.git.merges.dry_run import TrialMergeResult
from sot_tui.git.runner import GitReader
from sot_tui.git.working_copy.approval import HOW_TO_ANSWER
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.plan import MergePlan


class TurnCheck:
    """One check of one folder at the end of a turn. `earlier` is from the same agent's previous check.

    The result is built up step by step in `_check` and `_details`. A "repeat" is a check of the same files with the
    same command as last time, which keeps the earlier evidence. Work that conflicts with its base is checked alone, and
    the conflict is reported beside the result.
    """

    def __init__(self, context: MergeContext, folder: str, earlier: CheckDetails, time_limit: float) -> None:
        self._caller = context
        self._folder = folder
        self._earlier = earlier
        self._context = context.replace(
            on_output=self._add_output, on_stage=self._note_stage, is_cancelled=self._must_stop, time_limit=time_limit
        )
        self._check = WorkCheck()
        self._details = earlier.replace(inputs=CheckInputs(), command="", work_tree="")
        self._output = b""
        self._is_on_base = False
        self._is_repeat = False
        self._commands: dict[MergeStage, str] = {}
        self._conflict = ""
        self._conflict_prompt = ""

    def run(
        self,
        *,
        reuse_pass: bool,
        keep_result: bool = False,
        task_period: tuple[float, float] | None = None,
        find_untested: bool = False,
    ) -> CheckReport:
        """Return the result. Its state is still CHECKING if it was cancelled or gave way to a merge.

        `task_period` is when the turn began (0 if unknown) and ended, if the work is a task and not a conversation.
        With `keep_result`, work that is the same as at the earlier check is not checked again on a newer base.

        Without `reuse_pass`, the check runs even if the same files have passed before.
        """
        try:
            with locking.lock_repository(self._caller, repos.find_common_git_folder(self._folder), gives_way=True):
                plan = self._plan_work()
                if keep_result and plan and self._is_repeat:
                    return self._report_earlier_result(plan)
                self._check = self._check.replace(doubts=self._find_doubts(plan, task_period))
                if plan is None:
                    self._check = self._check.replace(is_merged=self._is_merged())
                    return self._report(CheckState.NO_CHANGES, "It has no changes to merge")
                if not reuse_pass:
                    passed_trees.forget_pass(plan, plan.result.tree)
                report = self._check_plan(plan)
                check, details = report.check, report.details
                is_wanted = details.has_passed and (find_untested or plan.settings.finds_untested)
                if not (is_wanted and reuse_pass and details.evidence.search):
                    details = details.replace(evidence=details.evidence.replace(search=None), pending=())
                    details = untested.begin_search(plan, details) if is_wanted else details
                return CheckReport(check.replace(evidence=details.evidence) if details.has_passed else check, details)
        except (SotError, OSError) as error:
            state = CheckState.CHECKING if self._caller.is_cancelled() else CheckState.NOT_RUN
            return self._report(state, describe_error(error) if os.path.lexists(self._folder) else FOLDER_GONE)

    def _plan_work(self) -> MergePlan | None:
        """Plan the merge as if the uncommitted files were committed. Return None if it would change nothing."""
        work_tree = checkout.find_checkout(self._folder)
        top = work_tree.top
        commit = work_tree.head
        occupants = self._context.list_occupants()
        self._details = self._details.replace(inputs=inputs.read_inputs(work_tree))
        self._check = WorkCheck(
            branch=work_tree.branch, base=work_tree.base, commit=commit, repository=work_tree.common
        )
        doubts = WorkDoubts(stray_work=list_stray_work(work_tree))
        operation = work_tree.read_operation()
        if operation and not self._details.inputs.is_main_checkout:
            doubts = doubts.replace(unfinished_merge=f"{operation} is under way")
        self._check = self._check.replace(doubts=doubts)
        is_in_place = self._details.inputs.is_main_checkout and not work_tree.base
        if is_in_place and not uncommitted.read_uncommitted_files(top).names:
            return None
        plan = planning.plan_merge(self._context.home, top, occupants, clean=False)
        committed = runner.read_git(top, "rev-parse", f"{commit}^{{tree}}")
        names = plan.uncommitted_files
        tree = uncommitted.write_tree(top, names) if names else committed
        if tree != committed:
            commit = stacked.create_snapshot(top, commit, tree)
            plan = planning.plan_merge_of_committed_work(plan.work_tree.replace(head=commit), occupants)
        self._check = self._check.replace(commit=commit, conflicts=plan.result.conflicts[:MAX_LISTED_PATHS])
        earlier = self._earlier
        # After a failed set-up, that is the command that the result shows.
        self._is_repeat = tree == earlier.work_tree and earlier.command in {plan.settings.check, plan.settings.setup}
        evidence = earlier.evidence if self._is_repeat else PassEvidence()
        self._details = self._details.replace(work_tree=tree, command=plan.settings.check, evidence=evidence)
        conflicts = plan.result.conflicts
        if conflicts:
            self._conflict = f"{wording.describe_conflict(plan, conflicts)}, so it was checked alone"
            asked = plan.replace(uncommitted_files=names)
            self._conflict_prompt = prompts.build_resolve_conflicts_prompt(asked, conflicts, plan.default_method)
        if conflicts or plan.result.lock_files:  # a conflict is no failure, and must not hide one
            commits = plan.commits.replace(start=plan.commits.fork, behind=0)
            return plan.replace(commits=commits, result=TrialMergeResult(tree))
        return plan if plan.changes else None

    def _report_earlier_result(self, plan: MergePlan) -> CheckReport:
        """Return a report that keeps the earlier result, with the conflicts as they are on the present base."""
        earlier = self._earlier
        details = earlier.replace(inputs=self._details.inputs)
        if earlier.has_passed:  # all that its message and prompt can be about is a conflict
            details = details.replace(message=self._conflict, fix_prompt=self._conflict_prompt)
        is_current = earlier.has_passed and not self._conflict and passed_trees.has_passed(plan, plan.result.tree)
        return CheckReport(self._check.replace(has_base_moved=not is_current), details)

    def _is_merged(self) -> bool:
        if not self._check.base or self._check.doubts.is_untouched:
            return False
        return changes.read_git_snapshot(self._folder).to_git_status_summary().is_merged

    def _find_doubts(self, plan: MergePlan | None, task_period: tuple[float, float] | None) -> WorkDoubts:
        """Return what git shows against the work: no changes at all, edits in the main checkout, or a weaker check."""
        check = self._check
        earlier = self._earlier
        doubts = check.doubts
        if task_period and not self._details.inputs.is_main_checkout:
            strays = list_main_checkout_changes(self._details.inputs.top, check.repository, *task_period)
            is_new = landed.has_commit_made_on_branch(GitReader(self._folder), check.branch) is False
            doubts = doubts.replace(is_untouched=plan is None and is_new, main_checkout_changes=strays)
        if plan is None:
            return doubts
        if plan.defects.files_with_markers:
            names = join_names_with_limit(plan.defects.files_with_markers, 3)
            doubts = doubts.replace(unfinished_merge=f"conflict markers in {names}")
        if plan.settings.check:
            weakened = find_weakened_files(plan.source.path, plan.settings.check, plan.commits.start, plan.result.tree)
            doubts = doubts.replace(weakened_files=weakened)
        lost = find_lost_tests(plan.source.path, plan.commits.start, plan.result.tree)
        # A test that the agent added, saw fail and then deleted does not show against the base.
        if not lost and earlier.failed_tree and earlier.failed_base == plan.commits.start:
            with suppress(RefusedError):  # git has dropped that tree
                lost = find_lost_tests(plan.source.path, earlier.failed_tree, plan.result.tree)
        if not lost and earlier.work_tree == self._details.work_tree:
            lost = earlier.lost_tests
        self._details = self._details.replace(lost_tests=lost)
        return doubts.replace(lost_tests=lost)

    def _check_plan(self, plan: MergePlan) -> CheckReport:
        """Run the check on the plan's result, unless that has passed before. Raises RefusedError if it may not run.

        If the work changes tests, the base's tests are run as well, before the pass is recorded.
        """
        top = plan.source.path
        tree = plan.result.tree
        base = plan.commits.start
        if not plan.settings.check:
            self._check = self._check.replace(project_has_no_check=True)
            raise RefusedError(f"The project has no check; {HOW_TO_ANSWER}")
        name = inputs.find_unapproved_command(plan.common, plan.settings)
        if name:
            raise RefusedError(f"The project's {name} command is not approved; {HOW_TO_ANSWER}")
        if any(plan.defects):
            prompt = prompts.build_fix_defects_prompt(plan, plan.defects)
            return self._report(CheckState.FAILED, wording.describe_merge_result_defects(plan, plan.defects), prompt)
        is_known = passed_trees.has_passed(plan, tree)
        evidence = self._details.evidence
        if not is_known:
            self._commands = {MergeStage.SETUP: plan.settings.setup, MergeStage.CHECK: plan.settings.check}
            try:
                new_evidence = workbench.check_predicted_result(self._context, plan)
            except MergeStoppedError as stopped:
                return self._report_failure(plan, stopped.result)
            if new_evidence.has_no_tests:
                self._check = self._check.replace(project_has_no_check=True, evidence=new_evidence)
                return self._report(CheckState.NOT_RUN, NO_TESTS)
            # A race in the same work has not gone away because it did not show this time.
            first_failure = new_evidence.first_failure or evidence.first_failure
            evidence = new_evidence.replace(
                first_failure=first_failure, base_tests=evidence.base_tests, search=evidence.search
            )
        changed = find_changed_tests(top, plan.settings.check, base, tree)
        if changed and not evidence.base_tests:
            self._context.begin_stage(MergeStage.BASE_TESTS)
            evidence = evidence.replace(base_tests=run_base_tests(self._context, plan))
        if not is_known:
            passed_trees.record_pass(plan, tree)
        changed = tuple(sorted({*changed, *self._check.doubts.weakened_files})[:MAX_NAMES])
        self._check = self._check.replace(changed_tests=changed)
        self._details = self._details.replace(changed_tests=changed, evidence=evidence, failed_tree="", failed_base="")
        return self._report(CheckState.PASSED, "The same files passed before" if is_known else "")

    def _report_failure(self, plan: MergePlan, result: MergeResult) -> CheckReport:
        """Report a run that stopped. The agent gets a prompt only if its own work is at fault."""
        state = CheckState.FAILED
        message = result.message
        summary = pick_failure_line(result.output) if message.startswith("The check failed") else ""
        if result.failure is MergeFailureReason.CANCELLED:
            return self._report(CheckState.CHECKING, "")
        if result.failure is MergeFailureReason.PROJECT:
            state = CheckState.BASE_FAILS if self._is_on_base else CheckState.NOT_RUN
        if not self._details.failed_tree:
            self._details = self._details.replace(failed_tree=plan.result.tree, failed_base=plan.commits.start)
        if state is not CheckState.FAILED:
            return self._report(state, message)
        command = plan.settings.setup if result.failure is MergeFailureReason.SETUP else plan.settings.check
        prompt = prompts.build_failed_check_prompt(plan, message, command, result.output)
        return self._report(state, message, prompt, summary)

    def _report(self, state: CheckState, message: str, prompt: str = "", summary: str = "") -> CheckReport:
        summary = "" if state is CheckState.PASSED else sanitize_line(summary or message, SUMMARY_CHARS)
        if state in {CheckState.PASSED, CheckState.FAILED}:
            message = ". ".join(filter(None, (message, self._conflict)))
            prompt = "\n\n".join(filter(None, (self._conflict_prompt, prompt)))
        return CheckReport(
            self._check.replace(state=state, summary=summary),
            self._details.replace(
                message=message, fix_prompt=prompt, output=self._read_output(), has_passed=state is CheckState.PASSED
            ),
        )

    def _read_output(self) -> tuple[str, ...]:
        return tuple(project.split_output_into_lines(self._output)[-project.KEPT_OUTPUT_LINES :])

    def _add_output(self, data: bytes) -> None:
        self._output = (self._output + data)[-project.KEPT_OUTPUT_BYTES :]
        self._caller.on_output(data)

    def _note_stage(self, stage: MergeStage) -> None:
        if stage in self._commands:  # the result shows one command, so it keeps only that one's output
            self._output = b""
            self._details = self._details.replace(command=self._commands[stage])
        if stage is MergeStage.BASE:
            self._is_on_base = True
        self._caller.on_stage(stage)

    def _must_stop(self) -> bool:
        return self._caller.is_cancelled() or locking.is_merge_waiting(self._check.repository)
