"""The warnings about an agent's trial, which shows whether it can run the project's check by itself."""

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution, WarningKind
lazy from sot_tui.fleet.planned.values import PlannedTask

_FIX_FIRST = "Fix that first"


class _TrialKind(WarningKind):
    """A trial that has failed has a remedy. One that is only offered has none."""

    def find_solution(self, warning: PlanWarning, agent: str) -> Solution:
        del agent
        return Solution.TRY_AGENT_AGAIN if warning.remedy else Solution.TRY_AGENT

    def advise_in_dashboard(self, warning: PlanWarning, agent: str, fix_key: str) -> str:
        press = super().advise_in_dashboard(warning, agent, fix_key)
        return f"{warning.remedy}. {press}" if warning.remedy else press

    def advise_in_shell(self, warning: PlanWarning, agent: str, *, will_ask: bool) -> str:
        how = "answer s" if will_ask else "press s in the dashboard's plan"
        if warning.remedy:
            return f"{warning.remedy}. To try again, {how}"
        return f"To {self.find_solution(warning, agent).value}, {how}"


TRIAL = _TrialKind("trial")
ON_TRIAL = WarningKind("on trial")
KINDS = (TRIAL, ON_TRIAL)


def offer_trial(agent: str) -> PlanWarning:
    return PlanWarning(TRIAL.topic, f"{name_agent(agent)} has not been tried in this project and mode", agent=agent)


def offer_trial_again(agent: str) -> PlanWarning:
    problem = f"{name_agent(agent)} failed its trial, but the project has changed since"
    return PlanWarning(TRIAL.topic, problem, agent=agent)


def report_running_trial(agent: str) -> PlanWarning:
    remedy = "Its result will appear here. To cancel it, end its agent in the dashboard's list"
    return PlanWarning(ON_TRIAL.topic, f"{name_agent(agent)} is being tried", remedy, agent=agent)


def warn_of_unknown_result(task: PlannedTask, error: str) -> PlanWarning:
    return PlanWarning(TRIAL.topic, f"The trial's result is unknown: {error}", _FIX_FIRST, agent=task.agent)


def warn_of_failed_check(
    task: PlannedTask, check: str | None, error: str, output: tuple[str, ...], *, base_fails: bool
) -> PlanWarning:
    if base_fails:
        remedy = "It failed without the agent too, so fix that first"
    elif sandbox := get_adapter(task.agent).find_sandbox(task.arguments):
        remedy = sandbox.way_out
    else:
        remedy = "Check the agent's own settings, or choose another mode"
    problem = f"{name_agent(task.agent)} could not pass `{check}`: {error}"
    return PlanWarning(TRIAL.topic, problem, remedy, agent=task.agent, output=output)


def warn_of_failed_start(task: PlannedTask) -> PlanWarning:
    return _warn_of_no_run(task, task.note, _FIX_FIRST)


def warn_of_removed_terminal(task: PlannedTask) -> PlanWarning:
    return _warn_of_no_run(task, "its terminal was removed", "Leave it open next time")


def warn_of_stop(task: PlannedTask, reason: str) -> PlanWarning:
    program = catalog.get_agent_definition(task.agent).program or task.agent
    return _warn_of_no_run(task, reason, f"Run {program} in {task.project}, and settle that")


def warn_of_forbidden_command(task: PlannedTask, reason: str, command: str) -> PlanWarning:
    remedy = f"Choose another mode, or allow `{command}`, which runs the check, in its own settings"
    return _warn_of_no_run(task, reason, remedy)


def _warn_of_no_run(task: PlannedTask, reason: str, remedy: str) -> PlanWarning:
    problem = f"{name_agent(task.agent)} did not run the check; {reason.rstrip('.')}"
    return PlanWarning(TRIAL.topic, problem, remedy, agent=task.agent)
