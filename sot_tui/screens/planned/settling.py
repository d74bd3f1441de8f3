"""Settles a plan's warnings: applies the solution that a warning's kind names."""

from typing import Any

from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.engine.client import CompleteWord, LocateCopy, PlanTasks, PromptTarget
from sot_tui.fleet.planned.task_list import IN_ORDER, PHASES
from sot_tui.fleet.planned.warnings.agents import TRUST
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution
from sot_tui.screens.dialogs.project import open_project_dialog
from sot_tui.screens.planned import corrections, locations
from sot_tui.screens.planned.trust import ask_for_trust
from sot_tui.screens.servers import sending
lazy from sot_tui.screens.planned.plan_view import PlanView


class WarningSettler:
    """Call its coroutines in a worker. Each ends with a new preview in `view`, unless it shows something else."""

    def __init__(self, view: PlanView[Any]) -> None:
        self._view = view
        self._asked_agents: set[tuple[str, str]] = set()
        """The machines and agents whose question about trusting the project has been shown."""

    def find_unasked_question(self) -> PlanWarning | None:
        """Return the warning of an agent's first question that the user has not been shown yet."""
        machine = self._view.request.machine
        questions = filter(TRUST.covers, self._view.warnings)
        return next((warning for warning in questions if (machine, warning.agent) not in self._asked_agents), None)

    async def settle(self, warning: PlanWarning, solution: Solution) -> None:
        view = self._view
        with view.showing_refusal():
            if corrected := self._correct_request(warning, solution):
                await view.preview(corrected)
            elif solution is Solution.READ_ISSUE and warning.issue:
                await self._show_issue(warning.issue)
            elif solution is Solution.ANSWER_QUESTION:
                await self._ask_for_trust(warning.agent)
            else:
                await self._ask_in_other_dialog(warning, solution)
                # Each of those dialogs can change what the check does.
                await view.preview(view.request.replace(try_base=bool(view.plan.base)))

    def _correct_request(self, warning: PlanWarning, solution: Solution) -> PlanTasks | None:
        """Return None if the solution needs more than another request."""
        request = self._view.request
        plan = self._view.plan
        reading = self._view.reading
        corrected = {
            Solution.USE_SANDBOX: request.replace(mode=SANDBOX),
            Solution.LEAVE_SANDBOX: request.replace(mode=warning.mode),
            Solution.CHANGE_MODE: corrections.choose_next_mode(request, plan),
            Solution.RUN_IN_ORDER: corrections.change_list(request, run=IN_ORDER),
            Solution.RUN_IN_PHASES: corrections.change_list(request, run=PHASES),
            Solution.MAKE_NESTED_ITEMS_TASKS: corrections.choose_next_nesting(request, reading),
            Solution.LEAVE_OUT: corrections.toggle_line(request, reading, warning.line),
            Solution.SEND_AS_COMMAND: request.replace(commands=True),
            Solution.ATTACH_FILES: request.replace(attach_files=True),
            Solution.TRY_AGENT: request.replace(try_agent=warning.agent),
            Solution.TRY_AGENT_AGAIN: request.replace(try_agent=warning.agent),
        }
        return corrected.get(solution)

    async def _show_issue(self, number: int) -> None:
        view = self._view
        # A server has no key for the forge.
        target = PromptTarget(folder=view.request.root if view.request.machine else view.plan.tasks[0].root)
        result = await view.machine_state.client.run_command(CompleteWord(target, f"#{number}"))
        if not view.is_open:
            return
        if result.items:
            view.show_issue(number, result.items[0].text)
        view.show_error(result.error)

    async def _ask_for_trust(self, agent: str) -> None:
        view = self._view
        self._asked_agents.add((view.request.machine, agent))
        view.show_step("Waiting for the agent …")
        terminal = await ask_for_trust(view, view.request, view.plan.tasks[0].project, agent)
        if terminal and view.is_open:
            view.dismiss(terminal)
        else:
            await view.preview(view.request)

    async def _ask_in_other_dialog(self, warning: PlanWarning, solution: Solution) -> None:
        view = self._view
        request = view.request
        match solution:
            case Solution.SET_UP_PROJECT | Solution.REVIEW_COMMANDS:
                await open_project_dialog(view, view.location.machine, view.location.root)
            case Solution.USE_OWN_SETTINGS:
                await locations.offer_own_settings(view, request, view.location)
            case Solution.SEND_SECRETS:
                await sending.offer_secrets_again(view, LocateCopy(request.root, request.machine, request.base))
            case Solution.KEEP_SERVERS_COMMITS:
                await sending.send_branches(view, request.root, request.machine, warning.branch)
