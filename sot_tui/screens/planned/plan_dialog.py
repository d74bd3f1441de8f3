"""The keys of a plan: the user corrects it, settles its warnings, and has it stored.

Every correction changes the request, and the engine then makes the plan anew.
"""

from collections.abc import Awaitable
from enum import Enum, auto

from textual import on
from textual.widgets import Button
lazy from textual.events import Key

from sot_tui.engine.client import PlanTasks, TaskPlan, format_command_failure
from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.fleet.planned.task_list import ListLine
from sot_tui.fleet.planned.warnings.agents import BROKEN_SANDBOX
from sot_tui.fleet.planned.warnings.machine import NEEDS_OPEN_DASHBOARD
from sot_tui.fleet.planned.warnings.project import BASE_FAILS
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.planned import corrections, locations, plan_text
from sot_tui.screens.planned.plan_rows import FoldedLines
from sot_tui.screens.planned.plan_view import PlanView
from sot_tui.screens.planned.settling import WarningSettler
from sot_tui.screens.planned.trials import follow_trials, wait_for_trial
lazy from sot_tui.screens.actions import UserAction
lazy from sot_tui.screens.window_state import MachineState

_WAITING = "waiting for the base"


class Unplanned(Enum):
    """Why the form's task, or an agent's proposal, was not planned."""

    CANCELLED = auto()
    ONE_TASK = auto()
    DECLINED = auto()


class PlanDialog(PlanView[str | Unplanned]):
    """The dialog's result is the id of the agent list entry to select, or an `Unplanned` value."""

    def __init__(self, machine_state: MachineState, request: PlanTasks, plan: TaskPlan, *, may_be_one: bool) -> None:
        super().__init__(machine_state, request, plan, "One task" if may_be_one else "")
        self._settler = WarningSettler(self)
        self._is_waiting = False
        """The user has agreed, and the trial of the base is still running."""
        self._is_changing_machine = False
        """Until the new machine's plan is shown, confirming would start the tasks on the one that the user has left."""

    def on_mount(self) -> None:
        self.show_plan(self.request, self.plan)
        self.run_worker(follow_trials(self.machine_state, self), group="trials", exit_on_error=False)
        self.run_worker(self._compare_with_own_project(), group="clone", exit_on_error=False)
        if self.plan.last_machine in self._servers and not self.request.machine:
            self._begin_changing_machine(self.plan.last_machine)

    async def _compare_with_own_project(self) -> None:
        self._clone_warnings = await locations.compare_with_own_project(self.machine_state, self.request, self.plan)
        if self._clone_warnings:
            self.show_plan(self.request, self.plan)

    # -- keys ----------------------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        if self._is_changing_machine and name not in {"back", "help"}:
            return "The machine is being changed"
        row = self._selected
        has_several_agents = len(self.plan.installed_agents) > 1
        is_possible = {
            "confirm": bool(self.plan.tasks),
            "run": self.request.source is not None,
            "details": bool(self.reading.first_nested),
            "leave_out": row.line != 0 if isinstance(row, ListLine) else isinstance(row, FoldedLines),
            "text": (row.is_task or row.is_step) if isinstance(row, ListLine) else isinstance(row, PlanWarning),
            "settle": self._warning is not None,
            "agent": row in self._waits and has_several_agents,
            "share": has_several_agents,
            "time_limit": self.request.time_limit is not None,
            "mode": len(corrections.list_modes(self.request, self.plan)) > 1,
            "machines": bool(self._servers),
        }
        if not is_possible.get(name, True):
            return "That does not apply here"
        return super().explain_why_action_unavailable(name)

    def get_key_hint_label(self, action: UserAction) -> str:
        row = self._selected
        if action.name == "settle" and self._warning:
            return plan_text.label_fixing_key(self._warning, self.request)
        if action.name == "leave_out" and isinstance(row, FoldedLines):
            return "unfold"
        is_left_out = isinstance(row, ListLine) and bool(row.left_out)
        return "put back" if action.name == "leave_out" and is_left_out else action.label

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def key_enter(self, event: Key) -> None:
        """Open the folded row if it is selected. Otherwise Enter presses the focused button, which starts the plan."""
        if isinstance(self._selected, FoldedLines):
            event.stop()
            self.action_leave_out()

    def get_action_owner(self, name: str) -> object:
        scrolled = self._viewer if self._viewer.display else self._lines
        return scrolled if name in {"up", "down", "page_up", "page_down"} else self

    def action_back(self) -> None:
        if self._viewer.display:
            self._show_text("")
            self._redraw()
        else:
            self.dismiss(Unplanned.CANCELLED)

    def action_confirm_alternative(self) -> None:
        self.dismiss(Unplanned.ONE_TASK)

    def action_text(self) -> None:
        """Show the whole text of the selected task or warning in place of the list, or return to the list."""
        if self._viewer.display:
            self.action_back()
            return
        row = self._selected
        if isinstance(row, ListLine):
            # A step belongs to the task above it, so count the tasks up to this line.
            tasks_so_far = [task for task in self._waits if task.line <= row.line]
            self._revise(self.request.replace(shown=len(tasks_so_far)))
        elif isinstance(row, PlanWarning):
            self._show_text("\n".join((f"{row.problem}.", f"{self._describe_remedy(row)}.", "", *row.output)))

    # -- corrections ---------------------------------------------------------------------------------------------------

    def _run_job(self, job: Awaitable[None]) -> None:
        self.workers.cancel_group(self, _WAITING)  # the user has agreed only to the plan as it was
        self._set_waiting(is_waiting=False)
        self.run_worker(job, group=OPENING, exit_on_error=False)

    def _revise(self, request: PlanTasks) -> None:
        self._run_job(self.preview(request))

    def action_run(self) -> None:
        self._revise(corrections.choose_next_run(self.request, self.reading))

    def action_details(self) -> None:
        self._revise(corrections.choose_next_nesting(self.request, self.reading))

    def action_mode(self) -> None:
        self._revise(corrections.choose_next_mode(self.request, self.plan))

    def action_share(self) -> None:
        self._revise(corrections.share_with_next_agent(self.request, self.plan))

    def action_agent(self) -> None:
        row = self._selected
        if isinstance(row, ListLine):
            self._revise(corrections.give_line_to_next_agent(self.request, self.plan, row.line))

    def action_machines(self) -> None:
        self._begin_changing_machine()

    def _begin_changing_machine(self, server: str = "") -> None:
        """Without a `server`, the user chooses the machine."""
        self._is_changing_machine = True
        self._run_job(self._change_machine(server))

    async def _change_machine(self, server: str) -> None:
        try:
            name = server or await locations.choose_machine(self, self._servers, self.request.machine)
            if name is None:
                return
            request = self.request.replace(machine=name)
            self._asked_server = name
            self._redraw()
            with self.showing_refusal():
                if not name or await locations.prepare_server(self, request, self.show_step):
                    await self.preview(request)
        finally:
            self._is_changing_machine = False
            self._asked_server = ""
            if self.is_open:
                self._redraw()

    def action_time_limit(self) -> None:
        self.show_plan(corrections.choose_next_time_limit(self.request), self.plan)

    def action_leave_out(self) -> None:
        row = self._selected
        if isinstance(row, ListLine):
            self._revise(corrections.toggle_line(self.request, self.reading, row.line, row.left_out))
        elif isinstance(row, FoldedLines):
            self._shows_earlier_lines = True
            self._redraw()
            self._select_nearest_row(next(line.line for line in self.reading.lines if line.earlier_state))

    def action_settle(self) -> None:
        warning = self._warning
        if self._shown_issue:
            self._revise(self.request.replace(issues=(*self.request.issues, self._shown_issue)))
        elif warning and (solution := plan_text.find_solution(warning, self.request)):
            self._run_job(self._settler.settle(warning, solution))
        elif warning:
            # The remedy is for the user to apply in a shell. Select the warning, which scrolls the other warnings into
            # view, and preview again in case it has been applied.
            self._select_warning(warning)
            self._revise(self.request)

    def action_confirm(self) -> None:
        """Store the plan. If an agent would ask whether to trust the project, show that question first, once."""
        if question := self._settler.find_unasked_question():
            self._run_job(self._settler.settle(question, Solution.ANSWER_QUESTION))
        else:
            self._run_job(self._store(awaits_base=not self._is_waiting))

    async def _store_after_trial(self, waiting: TaskPlan) -> None:
        """Store the plan once the trial of its base has ended, unless that has failed."""
        self._set_waiting(is_waiting=True)
        await wait_for_trial(locations.find_location(self.machine_state, self.request, waiting).machine, waiting)
        self._set_waiting(is_waiting=False)
        await self.preview(self.request)
        failures = [
            warning for warning in self.warnings if BASE_FAILS.covers(warning) or BROKEN_SANDBOX.covers(warning)
        ]
        if failures:
            self._select_warning(failures[0])
            self.show_step("Nothing has started, because the base has not passed")
        else:
            await self._store(awaits_base=True)

    def _set_waiting(self, *, is_waiting: bool) -> None:
        self._is_waiting = is_waiting
        self.show_step("The tasks start once the base has passed in the sandbox …" if is_waiting else "")
        self._redraw()

    def _choose_confirm_label(self) -> str:
        return "Skip the wait" if self._is_waiting else super()._choose_confirm_label()

    def _select_warning(self, warning: PlanWarning) -> None:
        self._lines.select_key(str(self._rows.index(warning) + 1))

    async def _store(self, *, awaits_base: bool) -> None:
        """Store the plan, and close with the first task's id. If the engine refuses, stay open and say why."""
        machine_state = self.machine_state
        source = self.request.source
        if source:
            # Where the user chose nothing, the engine chose from the list's shape. Store the choices that were shown.
            as_read = self.reading.source
            source = source.replace(run=as_read.run, nested=as_read.nested)
        self.show_step(f"Sending to {self.request.machine} …" if self.request.machine else "")
        plan = await machine_state.client.run_command(self.request.replace(source=source, awaits_base=awaits_base))
        self.show_step("")
        if not plan.succeeded or not plan.tasks:
            self.show_error(format_command_failure("planned", plan.message, plan.code))
            return
        if plan.is_waiting:
            self.run_worker(self._store_after_trial(plan), group=_WAITING, exit_on_error=False)
            return
        count = len(plan.tasks)
        where = f" on {self.request.machine}" if self.request.machine else ""
        message = f"Planned {count} tasks{where}" if count > 1 else f"Planned the task{where}"
        if count > 1 and NEEDS_OPEN_DASHBOARD not in self.warnings:
            message += ". They need no open dashboard"
        machine_state.show_success(message)
        self.dismiss(prefix_key_with_machine(self.request.machine, plan.tasks[0].id))
