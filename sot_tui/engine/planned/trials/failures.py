"""Finds why an agent's trial has failed. No I/O."""

from sot_tui.engine.planned.trials.script import COMMAND, ScriptRun
from sot_tui.fleet.lifecycle.phases import Cause, TaskStatus
from sot_tui.fleet.planned.warnings import trials as warnings
from sot_tui.git.checks.output import pick_failure_line
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning


def describe_failed_check(task: PlannedTask, check: str | None, run: ScriptRun, *, base_fails: bool) -> PlanWarning:
    error = "it did not finish"
    if run.exit_code is not None:
        error = pick_failure_line(run.output).replace("...", "…").rstrip(".") or f"exit {run.exit_code}"
    return warnings.warn_of_failed_check(task, check, error, run.output, base_fails=base_fails)


def describe_stop(task: PlannedTask, status: TaskStatus, answer: str, *, has_prompt: bool) -> PlanWarning:
    """Describe an agent that has not even begun the check."""
    reason = status.reason
    if status.is_finished:
        reason = f"it answered: {answer}"
    elif status.cause is Cause.DIALOG and status.detail:
        reason = f"it stopped to ask: {status.detail}"
    elif status.cause is Cause.STARTING:
        reason = "it took its prompt, but began no turn"
    if has_prompt and (status.is_finished or status.cause is Cause.DIALOG):
        return warnings.warn_of_forbidden_command(task, reason, COMMAND)
    return warnings.warn_of_stop(task, reason)
