"""The warnings about a plan's agents: their questions, their modes, and what their sandboxes forbid."""

from __future__ import annotations

import os

from sot_tui.agents import catalog
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.warnings.values import PlanKeys, PlanWarning, Solution, WarningKind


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
    def advise_in_dashboard(self, warning: PlanWarning, agent: str, keys: PlanKeys) -> str:
        del warning, agent
        return f"Press {keys.fix} to try again, or {keys.mode} for another mode"


TRUST = WarningKind("trust", Solution.ANSWER_QUESTION, overrides_remedy=True)
MODE = _ModeKind("mode", Solution.USE_SANDBOX, "To use its sandbox, in which it never asks: --mode sandbox")
BROKEN_SANDBOX = _BrokenSandboxKind(
    "sandbox", Solution.TRY_SANDBOX_AGAIN, "Fix that, or plan with --mode usual", overrides_remedy=True
)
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


def warn_of_broken_sandbox(name: str, error: str) -> PlanWarning:
    problem = f"{name}'s sandbox does not work here: {error.rstrip('.')}"
    return PlanWarning(BROKEN_SANDBOX.topic, problem, "Fix that, or choose another mode")


def warn_of_unreadable_issue(number: int) -> PlanWarning:
    return PlanWarning(ISSUE.topic, f"A task names #{number}, which it cannot read in the sandbox", issue=number)


def warn_of_download(quoted_title: str) -> PlanWarning:
    problem = f"{quoted_title} may need a download, which the sandbox forbids"
    return PlanWarning(DOWNLOAD.topic, problem, "Install and commit that first, or plan the task in another mode")
