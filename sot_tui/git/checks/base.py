"""Runs a project's set-up and check on the commit from which new tasks would start."""

from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.git import checkout, repos, runner
from sot_tui.git.branches import start_point
from sot_tui.git.checks import inputs
from sot_tui.git.checks.output import pick_failure_line
from sot_tui.git.checks.results import NO_TESTS, describe_skipped_tests
from sot_tui.git.checks.values import FRESH_SECS, BaseResult
from sot_tui.git.confinement import marks
from sot_tui.git.merges import locking, passed_trees, planning, workbench
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStoppedError
lazy from sot_tui.git.merges.plan import MergePlan

_CAUSE_CHARS = 100
"""The plan must have room for the way out too."""


def try_base(context: MergeContext, folder: str, base: str | None = None, *, is_confined: bool = False) -> BaseResult:
    """Fetch `base` and check it, unless it has just passed. None is the checkout's commit. Raises SotError.

    If it fails confined, it is also tried with the user's rights, to tell whether the confinement is the cause.
    """
    work_tree = checkout.find_checkout(folder)
    start = start_point.choose_start_point(folder, base or work_tree.head)
    name = start.name if base else work_tree.branch
    # A base that is a commit or only a remote branch is checked out under the name of the user's branch.
    branch = start.base if start.base and not start.missing_base_ref else work_tree.branch
    work_tree = work_tree.replace(base=branch, branch=branch, head=start.commit)
    if marks.is_branch_marked(repos.find_repository(folder), branch):  # that work never gets the user's rights
        return _try_commit(context, work_tree, name, is_confined=True)
    result = _try_commit(context, work_tree, name, is_confined=is_confined)
    if result.has_passed or not is_confined:
        return result
    unconfined = _try_commit(context, work_tree, name, is_confined=False)
    if not unconfined.has_passed:
        return unconfined
    message = f"{name} passes only outside the sandbox"
    if cause := " ".join(pick_failure_line(result.output).split()):
        message += f": {sanitize_line(cause, _CAUSE_CHARS)}"
    return result.replace(message=message, needs_users_rights=True)


def _try_commit(context: MergeContext, work_tree: checkout.Checkout, name: str, *, is_confined: bool) -> BaseResult:
    # It starts again each time that it has given way to a merge.
    while True:
        try:
            with locking.lock_repository(context, work_tree.common, gives_way=True):
                plan = planning.plan_merge_of_committed_work(work_tree, (), work_tree.head)
                return _check(context, plan.replace(is_sandboxed=is_confined), name)
        except MergeStoppedError as stopped:
            context.raise_if_cancelled()
            if stopped.result.failure is not MergeFailureReason.CANCELLED:
                output = tuple(stopped.result.output)
                parts = (f"On {name} alone: {stopped.message}", pick_failure_line(output))
                return BaseResult(has_passed=False, message=". ".join(filter(None, parts)), output=output)


def _check(context: MergeContext, plan: MergePlan, name: str) -> BaseResult:
    """A failure raises MergeStoppedError."""
    unapproved = inputs.find_unapproved_command(plan.common, plan.settings)
    if unapproved:
        raise RefusedError(f"its {unapproved} command is not approved")
    tree = runner.read_git(plan.source.path, "rev-parse", f"{plan.onto}^{{tree}}")
    if passed_trees.has_passed(plan, tree, FRESH_SECS):
        return BaseResult(has_passed=True, message=f"The check has just passed on {name}")
    passed_trees.forget_pass(plan, tree)
    with workbench.Workbench(locking.give_way_to_merges(context, plan.common)) as bench:
        evidence = bench.check(plan, plan.onto, "", None)
    if evidence.has_no_tests:
        return BaseResult(has_passed=True, message=f"{NO_TESTS} on {name}", has_no_tests=True)
    passed_trees.record_pass(plan, tree)
    skipped = describe_skipped_tests(evidence.skipped) or "no tests reported as skipped"
    return BaseResult(has_passed=True, message=f"The check passes on {name}, with {skipped}", skipped=evidence.skipped)
