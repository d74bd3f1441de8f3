"""Words the failure of an agent's trial, with the way out. No I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.engine.planned.trials.script import COMMAND
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.values import TRIAL, PlanWarning
from sot_tui.work.checks.output import pick_failure_line

if TYPE_CHECKING:
    from sot_tui.engine.planned.trials.script import ScriptRun
    from sot_tui.fleet.lifecycle.phases import TaskStatus
    from sot_tui.fleet.planned.values import PlannedTask


def describe_failed_check(task: PlannedTask, check: str | None, run: ScriptRun, *, base_fails: bool) -> PlanWarning:
    sandbox = get_adapter(task.agent).load_sandbox()
    if base_fails:
        remedy = "It failed without the agent too, so fix that first"
    elif sandbox and sandbox.is_in(task.arguments):
        remedy = sandbox.way_out
    else:
        remedy = "Check the agent's own settings, or choose another mode"
    error = "it did not finish"
    if run.exit_code is not None:
        error = pick_failure_line(run.output).replace("...", "…").rstrip(".") or f"exit {run.exit_code}"
    problem = f"{name_agent(task.agent)} could not pass `{check}`: {error}"
    return PlanWarning(TRIAL, problem, remedy, agent=task.agent, output=run.output)


def describe_stop(task: PlannedTask, status: TaskStatus, answer: str, *, has_prompt: bool) -> PlanWarning:
    """Describe an agent that has not even begun the check."""
    remedy = f"Run {catalog.get_agent_definition(task.agent).program or task.agent} in {task.project}, and settle that"
    if has_prompt and (status.is_finished or status.cause is Cause.DIALOG):
        remedy = f"Choose another mode, or allow `{COMMAND}`, which runs the check, in its own settings"
    reason = status.reason
    if status.is_finished:
        reason = f"it answered: {answer}"
    elif status.cause is Cause.DIALOG and status.detail:
        reason = f"it stopped to ask: {status.detail}"
    elif status.cause is Cause.STARTING:
        reason = "it took its prompt, but began no turn"
    return describe_no_run(task, reason, remedy)


def describe_no_run(task: PlannedTask, reason: str, remedy: str = "Fix that first") -> PlanWarning:
    problem = f"{name_agent(task.agent)} did not run the check; {reason.rstrip('.')}"
    return PlanWarning(TRIAL, problem, remedy, agent=task.agent)
