"""Shows a plan, lets the user correct it and settle its warnings, and stores it once they agree.

Every correction changes the request, and the engine then makes the plan anew.
"""

from __future__ import annotations

import os
from contextlib import contextmanager
from dataclasses import replace
from enum import Enum, auto
from typing import TYPE_CHECKING, TypeVar

from textual import on
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import Key, Resize
from textual.widgets import Button

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import EDITS_AND_CHECK, SANDBOX, USUAL
from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.base.task_text import BRIEFING_START
from sot_tui.engine.client import CompleteWord, PromptTarget, format_command_failure
from sot_tui.fleet.machine_keys import name_machine, prefix_key_with_machine
from sot_tui.fleet.planned import values as topics
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.task_list import BY_USER, IN_ORDER, NESTINGS, PHASES, RUNS, ListLine, ListReport, TaskList
from sot_tui.fleet.planned.values import PlanWarning
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.planned import plan_text, settling
from sot_tui.screens.planned.defaults import TIME_LIMITS, fill_in_defaults
from sot_tui.screens.planned.plan_rows import (
    FoldedLines,
    PlanRow,
    QuotedLine,
    describe_row,
    fold_earlier_lines,
    paint_row,
)
from sot_tui.screens.planned.trials import follow_trials
from sot_tui.screens.planned.trust import ask_for_trust
from sot_tui.screens.widgets.lines import LineList, LineNumberKeys, StyledTextSpan
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from collections.abc import Awaitable, Iterator, Sequence
    from typing import Any

    from textual.app import ComposeResult

    from sot_tui.engine.client import PlanTasks, TaskPlan
    from sot_tui.screens.actions import UserAction
    from sot_tui.screens.window_state import MachineState

T = TypeVar("T")

_FRAME_ROWS = 8
"""The rows of the window that are never available for the settings, the list and the notes."""
_BORDER_ROWS = 2
_ROW_MARGIN_CELLS = 6
"""The cells of a list row that are not its text: the cursor bar, the task's number, the gaps and the scrollbar."""
_NOTE_ROWS = 3


class Unplanned(Enum):
    """Why the form's task, or an agent's proposal, was not planned."""

    CANCELLED = auto()
    ONE_TASK = auto()
    DECLINED = auto()


def _cycle(choices: Sequence[T], current: T) -> T:
    """Return the choice after `current`. After the last or an unknown one, return the first."""
    if current not in choices:
        return choices[0]
    return choices[(choices.index(current) + 1) % len(choices)]


def _count_lines(parts: Sequence[Content]) -> int:
    return sum(part.plain.count("\n") + 1 for part in parts)


class PlanDialog(YesNoDialog[str | Unplanned]):
    """Lists a plan's tasks and warnings, with keys to correct the plan before it is stored.

    `request` holds the user's corrections, and `plan` is the engine's latest preview of it. To "settle" a warning is
    to apply its remedy. The dialog's result is the id of the agent list entry to select, or an `Unplanned` value.
    """

    KEY_CONTEXT = KeyContext.PLAN
    AUTO_FOCUS = "#plan-confirm"
    HIDES_UNAVAILABLE_KEYS = True
    DEFAULT_CSS = """
    PlanDialog #plan-lines, PlanDialog #plan-text { border: hkey $foreground 20%; }
    PlanDialog #plan-text { display: none; }
    PlanDialog #plan-buttons { height: 1; align-horizontal: right; }
    PlanDialog #plan-buttons Button { margin: 0 0 0 1; }
    """

    def __init__(self, machine_state: MachineState, request: PlanTasks, plan: TaskPlan, *, may_be_one: bool) -> None:
        super().__init__(machine_state)
        self.request = request
        self.plan = plan
        self._alternative = "One task" if may_be_one else ""
        """The label of the third button, if there is one."""
        self._rows: list[PlanRow] = []
        self._shows_earlier_lines = False
        self._warnings: list[PlanWarning] = []
        self._agent_names: dict[ListLine, str] = {}
        """The agent's name for each task that only one agent may take. Empty unless the plan has several agents."""
        self._waits: dict[ListLine, str] = {}
        """For each line that is a task, in the plan's order: what it waits for, or "" if it starts at once."""
        self._clone_warnings: tuple[PlanWarning, ...] = ()
        """What a server's own folder lacks of the project here. Its engine cannot know that."""
        self._is_changing_machine = False
        """Until the new machine's plan is shown, confirming would start the tasks on the one that the user has left."""
        self._error = ""
        self._asked_agents: set[tuple[str, str]] = set()
        """The machines and agents whose question about trusting the project has been shown."""
        self._shown_issue: tuple[int, str] | None = None
        """The issue whose quotation is in the viewer. Only what the user has been shown is added to a task."""
        self._lines = LineList(self._paint, id="plan-lines")
        self._viewer = TextViewer(id="plan-text")
        # The focus stays on the buttons, and `get_action_owner` passes the scrolling keys on.
        self._lines.can_focus = False
        self._viewer.can_focus = False

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="plan-head")
            yield from (self._lines, self._viewer, show.SanitizedTextWidget(id="plan-notes"))
            with Horizontal(id="plan-buttons"):
                yield ConfirmationButton("Cancel", "back", id="plan-back")
                yield ConfirmationButton("Start", "confirm", id="plan-confirm", variant="primary")
                if self._alternative:
                    yield ConfirmationButton(self._alternative, "confirm_alternative", id="plan-confirm_alternative")
            yield KeyHintLine(self.KEY_CONTEXT)

    def on_mount(self) -> None:
        self.show_plan(self.request, self.plan)
        self.run_worker(follow_trials(self.machine_state, self), group="trials", exit_on_error=False)
        self.run_worker(self._compare_with_own_project(), group="clone", exit_on_error=False)
        if self.plan.last_machine in self._servers and not self.request.machine:
            self._begin_changing_machine(self.plan.last_machine)

    async def _compare_with_own_project(self) -> None:
        self._clone_warnings = await settling.compare_with_own_project(self.machine_state, self.request, self.plan)
        if self._clone_warnings:
            self.show_plan(self.request, self.plan)

    @property
    def _place(self) -> settling.Place:
        return settling.find_place(self.machine_state, self.request, self.plan)

    @property
    def _servers(self) -> list[str]:
        return settling.list_servers(self.machine_state, self.plan)

    # -- drawing -------------------------------------------------------------------------------------------------------

    @property
    def _reading(self) -> ListReport:
        """How the engine read the task list. A plan without a list gets one line for each task."""
        if self.plan.reading:
            return self.plan.reading
        # Line numbers start at 1, so 0 marks a task that is on no line of a list.
        lines = tuple(ListLine(line=0, title=task.title) for task in self.plan.tasks)
        return ListReport(TaskList(), lines)

    @property
    def _selected(self) -> PlanRow:
        """The row under the cursor. An empty list gives an empty remark."""
        if not self._rows:
            return ""
        return self._get_row(self._lines.selected_key or "1")

    def _get_row(self, key: str) -> PlanRow:
        """Return the row for a key of the list widget. The keys are the rows' numbers, counted from 1."""
        return self._rows[int(key) - 1]

    @property
    def _warning(self) -> PlanWarning | None:
        """The warning that the note below the list explains: the selected one, or else the first."""
        row = self._selected
        return row if isinstance(row, PlanWarning) else next(iter(self._warnings), None)

    def show_plan(self, request: PlanTasks, plan: TaskPlan) -> None:
        """Adopt a new preview, copy the defaults that the engine chose into the request, and redraw."""
        selected = self._selected
        self.request = fill_in_defaults(request, plan)
        self.plan = plan
        self._warnings = [*self._clone_warnings, *plan_text.sort_warnings(self.request, plan)]
        self._error = ""
        self._waits = plan_text.describe_waits(plan, self._reading, self.machine_state.now())
        self._agent_names = {}
        if len(plan.agents) > 1:
            pairs = zip(self._waits, plan.tasks, strict=False)
            self._agent_names = {line: name_agent(task.agent) for line, task in pairs if not task.other_agent}
        self._redraw()
        if isinstance(selected, ListLine):
            self._select_nearest_row(selected.line)
        elif selected in self._rows:  # a trial's result may have put another warning in its place
            self._lines.select_key(str(self._rows.index(selected) + 1))

    def _label_confirm_button(self) -> None:
        button = self.get_cached_child("plan-confirm", ConfirmationButton)
        label = self._choose_confirm_label()
        if button.text != label:
            button.set_text(label)

    def _choose_confirm_label(self) -> str:
        all_tasks_wait = all(self._waits.values())
        return "Plan" if all_tasks_wait else "Start"

    def _name_author(self) -> str:
        """Return what the title says about who wrote the list, if that was not the user."""
        return ""

    def _list_further_rows(self, width: int) -> list[PlanRow]:
        """Return the rows that follow the warnings."""
        del width
        return []

    def _select_nearest_row(self, line_number: int) -> None:
        """Move the cursor to the row for this line of the task list, or else to the last one above it."""
        for number, row in enumerate(self._rows, 1):
            if isinstance(row, ListLine) and row.line <= line_number:
                self._lines.select_key(str(number))

    @on(Resize)
    @on(LineList.Moved)
    def _redraw(self) -> None:
        """Lay out the dialog. If the tasks would not fit, the settings share rows and the remarks scroll."""
        width = self.usable_width(self.MAX_WIDTH)
        # With the cursor in a proposal's text, the settings and the note give their rows to it.
        is_reading = isinstance(self._selected, QuotedLine)
        settings = [] if is_reading else plan_text.list_settings(self.request, self.plan, self._reading, self._servers)
        head = plan_text.format_settings(settings, width, is_compact=False)
        remarks = self._wrap_remarks(width - _ROW_MARGIN_CELLS)
        lines = self._reading.lines if self._shows_earlier_lines else fold_earlier_lines(self._reading.lines)
        self._rows = [*lines, *self._warnings, *self._list_further_rows(width - _ROW_MARGIN_CELLS)]
        # The note has a fixed height, so that the list does not move with the cursor.
        note_rows = _NOTE_ROWS if (self._warnings and not is_reading) or self._error else 0
        available_rows = self.app.size.height - _FRAME_ROWS - note_rows
        needed_rows = _count_lines(head) + len(self._rows) + len(remarks)
        if needed_rows > available_rows or not self._rows:
            head = plan_text.format_settings(settings, width, is_compact=True)
            self._rows += remarks
            remarks = []
        list_rows = max(1, available_rows - _count_lines(head) - len(remarks))

        self._lines.set_line_keys(LineNumberKeys(len(self._rows)))
        notes = self._format_note(width)[:note_rows]
        notes += [Content.styled(line, "$faint") for line in remarks]
        self.set_widget_text("plan-head", Content("\n").join([self._format_title(width), *head]))
        self.set_widget_text("plan-notes", Content("\n").join(notes))
        self._lines.styles.height = min(list_rows, len(self._rows)) + _BORDER_ROWS
        self._viewer.styles.height = list_rows + _BORDER_ROWS
        self._label_confirm_button()
        self.update_key_hint_line()

    def _wrap_remarks(self, width: int) -> list[str]:
        """Return the lines of the engine's remarks on how it read the list and how the tasks will run."""
        paragraphs = (self._reading.note, name_machine(self.plan.message, self._place.machine.name))
        lines: list[str] = []
        for paragraph in paragraphs:
            if paragraph:
                lines += show.wrap_text(show.sanitize(paragraph), width)
        return lines

    def _format_title(self, width: int) -> Content:
        tasks = self.plan.tasks
        project = os.path.basename(tasks[0].project if tasks else self.request.root)
        question = f"Plan {pluralize(len(tasks), 'task')} in {project}{self._name_author()}?"
        title = self._place.machine.prefix_title_with_machine(question)
        if self._warnings:
            title += f"  {pluralize(len(self._warnings), 'warning')}, after the tasks"
        return show.make_sanitized_content(show.fit_to_width(title, width), "b")

    def _format_note(self, width: int) -> list[Content]:
        """Return the lines of the error or else of the current warning, padded with blank ones to the full height."""
        note = self._error
        warning = self._warning
        if self._shown_issue and not note:
            note = plan_text.describe_shown_issue()
        elif warning and not note:
            note = plan_text.fit_warning(warning.problem, self._describe_remedy(warning), width, _NOTE_ROWS)
        lines = show.wrap_text(show.shorten_to_lines(show.sanitize(note), width, _NOTE_ROWS), width)
        padding = [""] * _NOTE_ROWS
        style = "b $error" if self._error else ""
        return [Content.styled(line, style) for line in (*lines, *padding)]

    def _describe_solution(self, warning: PlanWarning) -> str:
        """Return what the settle key would do about a warning, or "" if the user must apply the remedy themselves."""
        return plan_text.describe_solution(warning, self.request, self.plan)

    def _describe_remedy(self, warning: PlanWarning) -> str:
        return plan_text.describe_remedy(warning, self._describe_solution(warning), self._place.machine.name)

    def _paint(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        return paint_row(describe_row(self._get_row(key), self._waits, self._agent_names), width, selected=selected)

    # -- keys ----------------------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        if self._is_changing_machine and name not in {"back", "help"}:
            return "The machine is being changed"
        row = self._selected
        has_several_agents = len(self.plan.installed_agents) > 1
        is_possible = {
            "confirm": bool(self.plan.tasks),
            "run": self.request.source is not None,
            "details": bool(self._reading.first_nested),
            "leave_out": row.line != 0 if isinstance(row, ListLine) else isinstance(row, FoldedLines),
            "text": (row.is_task or row.is_step) if isinstance(row, ListLine) else isinstance(row, PlanWarning),
            "settle": self._warning is not None,
            "agent": row in self._waits and has_several_agents,
            "share": has_several_agents,
            "time_limit": self.request.time_limit is not None,
            "mode": len(self._list_modes()) > 1,
            "machines": bool(self._servers),
        }
        if not is_possible.get(name, True):
            return "That does not apply here"
        return super().explain_why_action_unavailable(name)

    def get_key_hint_label(self, action: UserAction) -> str:
        row = self._selected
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
            self._revise(shown=len(tasks_so_far))
        elif isinstance(row, PlanWarning):
            self._show_text("\n".join((f"{row.problem}.", f"{self._describe_remedy(row)}.", "", *row.output)))

    def _show_text(self, text: str) -> None:
        """Show `text` in place of the list, or the list if it is empty."""
        self._shown_issue = None
        self._lines.display = not text
        self._viewer.display = bool(text)
        self._viewer.show_text(text)

    # -- corrections ---------------------------------------------------------------------------------------------------

    def _run_job(self, job: Awaitable[None]) -> None:
        self.run_worker(job, group=OPENING, exit_on_error=False)

    def _revise(self, **changes: Any) -> None:
        """Preview the plan with these fields of the request changed."""
        self._run_job(self._preview(replace(self.request, **changes)))

    def _revise_list(self, **changes: Any) -> None:
        """Preview the plan with these fields of the task list changed."""
        source = self.request.source or TaskList()
        self._revise(source=source._replace(**changes))

    async def _preview(self, request: PlanTasks) -> None:
        plan = await self.machine_state.client.run_command(replace(request, preview=True))
        if not self.is_open:
            return
        if plan.succeeded:
            self._show_text(BRIEFING_START.join(filter(None, (plan.shown_text, plan.shown_briefing))))
            # These ask for something once, so the next preview must not repeat them.
            self.show_plan(replace(request, shown=0, try_base=False, try_agent=""), plan)
        else:
            self._error = plan.message
            self._redraw()

    def action_run(self) -> None:
        self._revise_list(run=_cycle(RUNS, self._reading.source.run))

    def action_details(self) -> None:
        self._revise_list(nested=_cycle(NESTINGS, self._reading.source.nested))

    def _list_modes(self) -> list[str]:
        agents = self.plan.agents
        # An engine that lists no agents knows neither the sandbox nor a name for the user's own mode.
        modes = [USUAL if agents else ""]
        modes += (name for name, _ in catalog.get_agent_definition(self.request.agent).start_modes)
        if self.plan.can_allow_check:
            modes.append(EDITS_AND_CHECK)
        if any(get_adapter(agent.key).load_sandbox() for agent in agents):
            modes.append(SANDBOX)
        return modes

    def action_mode(self) -> None:
        modes = self._list_modes()
        self._revise(mode=_cycle(modes, self.request.mode or modes[0]))

    def _list_other_agents(self) -> list[str]:
        return [agent for agent in self.plan.installed_agents if agent != self.request.agent]

    def action_share(self) -> None:
        self._revise(shared_with=_cycle(["", *self._list_other_agents()], self.request.shared_with))

    def action_agent(self) -> None:
        row = self._selected
        if not isinstance(row, ListLine):
            return
        # "" leaves the task to the list's agents. In a shared list, the first of them alone is a choice too.
        choices = ["", *self._list_other_agents()]
        if self.request.shared_with:
            choices.append(self.request.agent)
        by_line = dict(self.request.agent_by_line)
        by_line[row.line] = _cycle(choices, by_line.get(row.line, ""))
        self._revise(agent_by_line=tuple((line, agent) for line, agent in by_line.items() if agent))

    def action_machines(self) -> None:
        self._begin_changing_machine()

    def _begin_changing_machine(self, server: str = "") -> None:
        """Without a `server`, the user chooses the machine."""
        self._is_changing_machine = True
        self._run_job(self._change_machine(server))

    async def _change_machine(self, server: str) -> None:
        try:
            name = server or await settling.choose_machine(self, self._servers, self.request.machine)
            if name is None:
                return
            request = replace(self.request, machine=name)
            with self._showing_refusal():
                if not name or await settling.prepare_server(self, request, self._set_border_subtitle):
                    await self._preview(request)
        finally:
            self._is_changing_machine = False
            self.update_key_hint_line()

    @contextmanager
    def _showing_refusal(self) -> Iterator[None]:
        """Show a refusal in the block as the dialog's error, and clear what the block has said that it waits for."""
        try:
            yield
        except RefusedError as error:
            self._error = error.message
            self._redraw()
        finally:
            self._set_border_subtitle("")

    def action_time_limit(self) -> None:
        time_limit = _cycle(TIME_LIMITS, self.request.time_limit)
        self.show_plan(replace(self.request, time_limit=time_limit), self.plan)

    def action_leave_out(self) -> None:
        row = self._selected
        if isinstance(row, ListLine):
            self._toggle_line(row.line, row.left_out)
        elif isinstance(row, FoldedLines):
            self._shows_earlier_lines = True
            self._redraw()
            self._select_nearest_row(next(line.line for line in self._reading.lines if line.earlier_state))

    def _toggle_line(self, line: int, reason: str = "") -> None:
        """Leave a line of the list out, or put it back. `reason` says why it is left out now; "" if it is not."""
        source = self._reading.source
        if reason in {"", BY_USER}:
            toggled = {*source.skip} ^ {line}
            self._revise_list(skip=tuple(toggled))
        else:  # the engine left it out by a rule of its own, which `keep` overrides
            self._revise_list(keep=(*source.keep, line))

    def action_settle(self) -> None:
        warning = self._warning
        if self._shown_issue:
            self._revise(issues=(*self.request.issues, self._shown_issue))
        elif warning and self._describe_solution(warning):
            self._solve(warning)
        elif warning:
            # The remedy is for the user to apply in a shell. Select the warning, which scrolls the other warnings into
            # view, and preview again in case it has been applied.
            self._lines.select_key(str(self._rows.index(warning) + 1))
            self._revise()

    def _solve(self, warning: PlanWarning) -> None:
        match warning.topic:
            case topics.MODE if self.plan.agents:
                self._revise(mode=SANDBOX)
            case topics.MODE:
                self.action_mode()
            case topics.DEPENDENCY:
                self._revise_list(run=IN_ORDER)
            case topics.NESTING:
                self.action_details()
            case topics.PROSE | topics.OUTWARD | topics.RESEMBLES:
                self._toggle_line(warning.line)
            case topics.RED_TEST:
                self._revise_list(run=PHASES)
            case topics.COMMAND:
                self._revise(commands=True)
            case topics.FILES:
                self._revise(attach_files=True)
            case topics.ISSUE if warning.issue:
                self._run_job(self._show_issue(warning.issue))
            case topics.TRIAL:
                self._revise(try_agent=warning.agent)
            case _:
                self._run_job(self._settle_in_other_dialog(warning))

    async def _show_issue(self, number: int) -> None:
        # A server has no key for the forge.
        target = PromptTarget(folder=self.request.root if self.request.machine else self.plan.tasks[0].root)
        result = await self.machine_state.client.run_command(CompleteWord(target, f"#{number}"))
        if not self.is_open:
            return
        self._error = result.error
        if result.items:
            self._show_text(result.items[0].text)
            self._shown_issue = (number, result.items[0].text)
        self._redraw()

    async def _settle_in_other_dialog(self, warning: PlanWarning) -> None:
        """Settle a warning in another dialog, if it has one, and preview the plan again."""
        with self._showing_refusal():
            if warning.topic == topics.TRUST:
                self._asked_agents.add((self.request.machine, warning.agent))
                self._set_border_subtitle("Waiting for the agent …")
                terminal = await ask_for_trust(self, self.request, self.plan.tasks[0].project, warning.agent)
                if terminal and self.is_open:
                    self.dismiss(terminal)
                    return
            else:
                await settling.settle_in_dialog(self, warning, self.request, self._place)
            tries_base = warning.topic in settling.TOPICS_THAT_CHANGE_THE_CHECK and bool(self.plan.base)
            await self._preview(replace(self.request, try_base=tries_base))

    def action_confirm(self) -> None:
        """Store the plan. If an agent would ask whether to trust the project, show that question first, once."""
        questions = (warning for warning in self._warnings if warning.topic == topics.TRUST)
        machine = self.request.machine
        unasked = next((warning for warning in questions if (machine, warning.agent) not in self._asked_agents), None)
        if unasked:
            self._run_job(self._settle_in_other_dialog(unasked))
        else:
            self._run_job(self._store())

    async def _store(self) -> None:
        """Store the plan, and close with the first task's id. If the engine refuses, stay open and say why."""
        machine_state = self.machine_state
        source = self.request.source
        if source:
            # Where the user chose nothing, the engine chose from the list's shape. Store the choices that were shown.
            as_read = self._reading.source
            source = source._replace(run=as_read.run, nested=as_read.nested)
        self._set_border_subtitle(f"Sending to {self.request.machine} …" if self.request.machine else "")
        plan = await machine_state.client.run_command(replace(self.request, source=source))
        self._set_border_subtitle("")
        if not plan.succeeded or not plan.tasks:
            self._error = format_command_failure("planned", plan.message, plan.code)
            self._redraw()
            return
        count = len(plan.tasks)
        where = f" on {self.request.machine}" if self.request.machine else ""
        message = f"Planned {count} tasks{where}" if count > 1 else f"Planned the task{where}"
        if count > 1 and all(warning.problem != topics.NEEDS_OPEN_DASHBOARD for warning in self._warnings):
            message += ". They need no open dashboard"
        machine_state.show_success(message)
        self.dismiss(prefix_key_with_machine(self.request.machine, plan.tasks[0].id))
