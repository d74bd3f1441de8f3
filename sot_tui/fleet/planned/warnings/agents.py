"""The warnings about a plan's agents: their questions, their modes, and what their sandboxes forbid."""

import os

from sot_tui.agents import catalog
from sot_tui.base.program import shell_quote
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution, WarningKind

_WITHOUT_SANDBOX = "whose checks have your rights"


class _ModeKind(WarningKind):
    """An engine that knows no sandbox names no agent. With such an engine, only another mode helps."""

    def find_solution(self, warning: PlanWarning, agent: str) -> Solution | None:
        if warning.agent or warning.remedy:
            return super().find_solution(warning, agent)
        return Solution.CHANGE_MODE if catalog.get_agent_definition(agent).start_modes else None

    def advise_in_shell(self, warning: PlanWarning, agent: str, *, will_ask: bool) -> str:
        if warning.agent or warning.remedy:
            return super().advise_in_shell(warning, agent, will_ask=will_ask)
        modes = catalog.get_agent_definition(agent).start_modes
        if not modes:
            return "Check its own settings"
        _, mode_arguments = modes[0]
        return f"To choose a mode, end the command with, say: -- {mode_arguments}"


class _BrokenSandboxKind(WarningKind):
    def advise_in_dashboard(self, warning: PlanWarning, agent: str, fix_key: str) -> str:
        del agent
        return f"{warning.remedy}, or press {fix_key} for the mode {warning.mode}, {_WITHOUT_SANDBOX}"

    def advise_in_shell(self, warning: PlanWarning, agent: str, *, will_ask: bool) -> str:
        del agent, will_ask
        return f"{warning.remedy}, or plan with --mode {shell_quote(warning.mode)}, {_WITHOUT_SANDBOX}"


TRUST = WarningKind("trust", Solution.ANSWER_QUESTION, overrides_remedy=True)
MODE = _ModeKind("mode", Solution.USE_SANDBOX, "To use its sandbox, in which it never asks: --mode sandbox")
BROKEN_SANDBOX = _BrokenSandboxKind("sandbox", Solution.LEAVE_SANDBOX, overrides_remedy=True)
ISSUE = WarningKind("issue", Solution.READ_ISSUE, "Copy its text into the list, or press s in the dashboard's plan")
DOWNLOAD = WarningKind("download")
KINDS = (TRUST, MODE, BROKEN_SANDBOX, ISSUE, DOWNLOAD)


def warn_of_trust(agent: str, project: str) -> PlanWarning:
    return _warn_of_question(agent, project, f"will ask whether you trust {os.path.basename(project)}")


def warn_of_first_question(agent: str, project: str, question: str) -> PlanWarning:
    return _warn_of_question(agent, project, f"may first ask {question}")


def _warn_of_question(agent: str, project: str, predicate: str) -> PlanWarning:
    remedy = f"Run {catalog.get_agent_definition(agent).program} in {project} once, and answer"
    return PlanWarning(TRUST.topic, f"{name_agent(agent)} {predicate}", remedy, agent=agent)


def warn_of_stops(agent: str, stops: str, *, has_sandbox: bool) -> PlanWarning:
    """`stops` says when it waits for the user, as in "asks before commands"."""
    remedy = "" if has_sandbox else "Allow the commands in its own settings, or choose an agent that has a sandbox"
    return PlanWarning(MODE.topic, f"{name_agent(agent)} {stops}", remedy, agent=agent)


def warn_of_incomplete_definition(name: str, limit: str) -> PlanWarning:
    return PlanWarning(MODE.topic, f"{name} {limit}", "Add that to its file")


def warn_of_broken_sandbox(name: str, error: str, other_mode: str) -> PlanWarning:
    problem = f"{name}'s sandbox does not work here: {error.rstrip('.')}"
    return PlanWarning(BROKEN_SANDBOX.topic, problem, "Fix that", mode=other_mode)


def warn_of_unconfinable_commands(problem: str, other_mode: str, output: tuple[str, ...] = ()) -> PlanWarning:
    """There is no confinement, or the base passes only without it."""
    return PlanWarning(BROKEN_SANDBOX.topic, problem.rstrip("."), "Fix that", output=output, mode=other_mode)


def warn_of_unreadable_issue(number: int) -> PlanWarning:
    return PlanWarning(ISSUE.topic, f"A task names #{number}, which it cannot read in the sandbox", issue=number)


def warn_of_download(quoted_title: str) -> PlanWarning:
    problem = f"{quoted_title} may need a download, which the sandbox forbids"
    return PlanWarning(DOWNLOAD.topic, problem, "Install and commit that first, or plan the task in another mode")
