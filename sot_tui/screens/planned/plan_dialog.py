"""Shows a plan, lets the user correct it and settle its warnings, and stores it once they agree.

Every correction changes the request, and the engine then makes the plan anew.
"""

from __future__ import annotations

import os
from dataclasses import replace
from enum import Enum, auto
from typing import TYPE_CHECKING, TypeVar

from textual import on
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import Resize
from textual.widgets import Button

from sot_tui.agents import catalog
from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned import values as topics
from sot_tui.fleet.planned.conditions import format_condition
from sot_tui.fleet.planned.task_list import BY_USER, MEANINGS, NESTINGS, PHASES, RUNS, ListLine, ListReport, TaskList
from sot_tui.fleet.planned.values import PlanWarning
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.dialogs.project import open_project_dialog
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.planned.trust import ask_for_trust
from sot_tui.screens.planned.wording import describe_mode
from sot_tui.screens.widgets.lines import LineList, LineNumberKeys, StyledTextSpan
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from collections.abc import Awaitable, Sequence
    from typing import Any

    from textual.app import ComposeResult

    from sot_tui.engine.client import PlanTasks, TaskPlan
    from sot_tui.screens.actions import UserAction
    from sot_tui.screens.window_state import WindowState

T = TypeVar("T")

_REMEDIES = {
    topics.TRUST: "show its question",
    topics.MODE: "change the mode",
    topics.SETUP: "set up the project",
    topics.CHECK: "set up the project",
    topics.NESTING: "make such lines tasks",
    topics.PROSE: "leave it out",
    topics.OUTWARD: "leave it out",
    topics.RED_TEST: "give each phase one agent",
    topics.COMMAND: "send it as a command",
    topics.FILES: "attach it to the tasks",
}
_LABEL_CELLS, _FRAME_ROWS, _NOTE_ROWS = 14, 8, 3
_TIME_LIMITS = (3600, 2 * 3600, 4 * 3600, 8 * 3600, 0, 900, 1800)
"""The first is proposed, unless the settings have one."""


class Unplanned(Enum):
    """Why the form's task was not planned."""

    CANCELLED = auto()
    ONE_TASK = auto()


def _cycle(choices: Sequence[T], current: T) -> T:
    return choices[(choices.index(current) + 1) % len(choices)] if current in choices else choices[0]


class PlanDialog(YesNoDialog[str | Unplanned]):
    """Returns the id of the line to select, unless nothing was planned. `request` has the user's changes."""

    WHERE = KeyContext.PLAN
    AUTO_FOCUS = "#plan-confirm"
    OFFERS = True
    DEFAULT_CSS = """
    PlanDialog #plan-lines, PlanDialog #plan-text { border: hkey $foreground 20%; }
    PlanDialog #plan-text { display: none; }
    PlanDialog #plan-buttons { height: 1; align-horizontal: right; }
    PlanDialog #plan-buttons Button { margin: 0 0 0 1; }
    """

    def __init__(self, window_state: WindowState, request: PlanTasks, plan: TaskPlan, *, may_be_one: bool) -> None:
        super().__init__(window_state)
        self.request, self._plan, self._may_be_one = request, plan, may_be_one
        self._rows: list[PlanWarning | ListLine] = []
        self._waits: dict[ListLine, str] = {}
        self._error, self._has_offered_trust = "", False
        self._lines, self._viewer = LineList(self._paint, id="plan-lines"), TextViewer(id="plan-text")
        self._lines.can_focus = self._viewer.can_focus = False

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="plan-head")
            yield from (self._lines, self._viewer, show.SanitizedTextWidget(id="plan-notes"))
            with Horizontal(id="plan-buttons"):
                yield ConfirmationButton("Cancel", "back", id="plan-back")
                yield ConfirmationButton("Plan", "confirm", id="plan-confirm", variant="primary")
                if self._may_be_one:
                    yield ConfirmationButton("One task", "confirm_alternative", id="plan-confirm_alternative")
            yield KeyHintLine(self.WHERE)

    def on_mount(self) -> None:
        self._show_plan(self.request, self._plan)

    # -- drawing -------------------------------------------------------------------------------------------------------

    @property
    def _reading(self) -> ListReport:
        return self._plan.reading or ListReport(TaskList(), tuple(ListLine(0, task.title) for task in self._plan.tasks))

    @property
    def _selected(self) -> PlanWarning | ListLine:
        return self._rows[int(self._lines.selected_key or 1) - 1]

    def _show_plan(self, request: PlanTasks, plan: TaskPlan) -> None:
        selected = self._selected if self._rows else None
        if request.source and plan.reading and plan.reading.source.text:  # what was shown is what gets planned
            request = replace(request, source=request.source._replace(text=plan.reading.source.text))
        if request.time_limit is None and plan.time_limit is not None:
            request = replace(request, time_limit=plan.time_limit or _TIME_LIMITS[0])
        self.request, self._plan, self._error = request, plan, ""
        numbers = {task.folder: str(number) for number, task in enumerate(plan.tasks, 1)}
        waits = (task.when._replace(name=numbers.get(task.when.folder, task.when.name)) for task in plan.tasks)
        tasks = (line for line in self._reading.lines if line.is_task)
        self._waits = {
            line: format_condition(when, self.window_state.now()) for line, when in zip(tasks, waits, strict=False)
        }
        self._rows = [*plan.warnings, *self._reading.lines] or [ListLine(0, "", plan.sentence)]
        self._lines.set_line_keys(LineNumberKeys(len(self._rows)))
        for number, row in enumerate(self._rows, 1):
            if isinstance(row, ListLine) and isinstance(selected, ListLine) and row.line <= selected.line:
                self._lines.select_key(str(number))
        self._redraw()

    def _list_settings(self) -> list[tuple[str, str]]:
        source, request = self._reading.source, self.request
        settings = [("Run", MEANINGS.get(source.run, ""))] * bool(request.source)
        settings += [("Nested items", MEANINGS.get(source.nested, ""))] * bool(self._reading.first_nested)
        limit = request.time_limit or 0
        settings += [("Time limit", topics.format_time_limit(limit) + " of work for each task" * bool(limit))]
        return [*settings, ("Mode", describe_mode(request.agent, request.mode, request.arguments or ()))]

    @on(Resize)
    @on(LineList.Moved)
    def _redraw(self) -> None:
        width, plan, row = self.usable_width(self.MAX_WIDTH), self._plan, self._selected
        project = os.path.basename(plan.tasks[0].project if plan.tasks else self.request.root)
        title = self.window_state.prefix_title_with_machine(
            f"Plan {show.pluralize(len(plan.tasks), 'task')} in {project}?"
        )
        head = [show.make_sanitized_content(show.fit_to_width(title, width), "b")]
        head += [show.format_with_hanging_indent(*setting, width, _LABEL_CELLS) for setting in self._list_settings()]
        note, style = self._reading.note, "$second"
        if self._error:
            note, style = self._error, "b $error"
        elif isinstance(row, PlanWarning):
            note, style = f"{row.problem}. {self._describe_remedy(row)}.", ""
        rows = [
            *show.wrap_text(show.shorten_to_lines(show.sanitize(note), width, _NOTE_ROWS), width),
            *[""] * _NOTE_ROWS,
        ]
        notes = [Content.styled(line, style) for line in rows[: _NOTE_ROWS if plan.warnings or note else 0]]
        notes += [
            Content.styled(line, "$faint")
            for line in show.wrap_text(show.sanitize(name_machine(plan.sentence, self.window_state.machine)), width)
        ]
        self.set_widget_text("plan-head", Content("\n").join(head))
        self.set_widget_text("plan-notes", Content("\n").join(notes))
        room = max(1, self.app.size.height - _FRAME_ROWS - len(head) - len(notes) + 1)
        self._lines.styles.height, self._viewer.styles.height = min(room, len(self._rows)) + 2, room + 2
        self.update_key_hint_line()

    def _describe_remedy(self, warning: PlanWarning) -> str:
        if warning.topic not in _REMEDIES or (warning.remedy and warning.topic != topics.TRUST):
            return name_machine(warning.remedy, self.window_state.machine)
        if warning.topic == topics.MODE and self.explain_why_action_unavailable("mode"):
            return "Check its own settings"
        return f"Press {key_label_for('settle', self.WHERE)} to {_REMEDIES[warning.topic]}"

    def _paint(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        row = self._rows[int(key) - 1]
        if isinstance(row, PlanWarning):
            sign, text, end, part = "!", row.problem, "", "strong"
        elif row in self._waits:
            sign, text, end, part = str([*self._waits].index(row) + 1), row.title, self._waits[row], ""
        else:
            sign, text, end, part = (
                "",
                "  " * row.is_step + row.title,
                row.left_out and f"left out: {row.left_out}",
                "dim",
            )
        end = show.sanitize(end and f"  {end}")[: width * 2 // 3]
        return (
            StyledTextSpan("▌" if selected else " ", "bar"),
            StyledTextSpan(
                show.fit_to_width(show.sanitize(f"{sign:>2} {text}"), width - 2 - show.cell_width(end)), part
            ),
            StyledTextSpan(end, "second"),
        )

    # -- keys ----------------------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        row = self._selected
        is_possible = {
            "confirm": self._plan.tasks,
            "run": self.request.source,
            "details": self._reading.first_nested,
            "leave_out": isinstance(row, ListLine) and row.line,
            "text": isinstance(row, ListLine) and (row.is_task or row.is_step),
            "settle": isinstance(row, PlanWarning),
            "time_limit": self.request.time_limit is not None,
            "mode": catalog.get_agent_definition(self.request.agent).start_modes,
        }
        return (
            super().explain_why_action_unavailable(name) if is_possible.get(name, True) else "That does not apply here"
        )

    def get_key_hint_label(self, action: UserAction) -> str:
        row = self._selected
        return "put back" if action.name == "leave_out" and isinstance(row, ListLine) and row.left_out else action.label

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.action_act(str(event.button.id).removeprefix("plan-"))

    def get_action_owner(self, name: str) -> object:
        scrolled = self._viewer if self._viewer.display else self._lines
        return scrolled if name in {"up", "down", "page_up", "page_down"} else self

    def action_back(self) -> None:
        if self._viewer.display:
            self._show_text("")
        else:
            self.dismiss(Unplanned.CANCELLED)

    def action_confirm_alternative(self) -> None:
        self.dismiss(Unplanned.ONE_TASK)

    def action_text(self) -> None:
        if self._viewer.display:
            self._show_text("")
        else:
            self._revise(shown=sum(line.line <= self._selected.line for line in self._waits))

    def _show_text(self, text: str) -> None:
        self._lines.display, self._viewer.display = not text, bool(text)
        self._viewer.show_text(text)

    # -- corrections ---------------------------------------------------------------------------------------------------

    def _start(self, job: Awaitable[None]) -> None:
        self.run_worker(job, group=OPENING, exit_on_error=False)

    def _revise(self, **changes: Any) -> None:
        self._start(self._preview(replace(self.request, **changes)))

    def _revise_list(self, **changes: Any) -> None:
        self._revise(source=(self.request.source or TaskList())._replace(**changes))

    async def _preview(self, request: PlanTasks) -> None:
        plan = await self.window_state.client.run_command(replace(request, preview=True))
        if self.is_open and plan.good:
            self._show_text(plan.shown_text)
            self._show_plan(replace(request, shown=0), plan)
        elif self.is_open:
            self._error = plan.sentence
            self._redraw()

    def action_run(self) -> None:
        self._revise_list(run=_cycle(RUNS, self._reading.source.run))

    def action_details(self) -> None:
        self._revise_list(nested=_cycle(NESTINGS, self._reading.source.nested))

    def action_mode(self) -> None:
        modes = [name for name, _ in catalog.get_agent_definition(self.request.agent).start_modes]
        self._revise(mode=_cycle(["", *modes], self.request.mode))

    def action_time_limit(self) -> None:
        self._show_plan(replace(self.request, time_limit=_cycle(_TIME_LIMITS, self.request.time_limit)), self._plan)

    def action_leave_out(self) -> None:
        row, source = self._selected, self._reading.source
        reason = row.left_out if isinstance(row, ListLine) else ""
        if reason in {"", BY_USER}:
            self._revise_list(skip=tuple({*source.skip} ^ {row.line}))
        else:
            self._revise_list(keep=(*source.keep, row.line))

    def action_settle(self) -> None:
        match topic := self._selected.topic if isinstance(self._selected, PlanWarning) else "":
            case topics.MODE:
                self.action_mode()
            case topics.NESTING:
                self.action_details()
            case topics.PROSE | topics.OUTWARD:
                self.action_leave_out()
            case topics.RED_TEST:
                self._revise_list(run=PHASES)
            case topics.COMMAND:
                self._revise(commands=True)
            case topics.FILES:
                self._revise(attach_files=True)
            case _:
                self._start(self._settle_outside(topic))

    async def _settle_outside(self, topic: str) -> None:
        """Settle a warning in another dialog. For one that needs a shell, this only looks again."""
        if topic in {topics.SETUP, topics.CHECK}:
            await open_project_dialog(self, self.window_state, self.request.root)
        elif topic == topics.TRUST:
            self._has_offered_trust = True
            self._set_border_subtitle("Waiting for the agent …")
            terminal = await ask_for_trust(self, self.request, self._plan.tasks[0].project)
            self._set_border_subtitle("")
            if terminal and self.is_open:
                self.dismiss(terminal)
                return
        await self._preview(self.request)

    def action_confirm(self) -> None:
        is_untrusted = any(warning.topic == topics.TRUST for warning in self._plan.warnings)
        self._start(
            self._settle_outside(topics.TRUST) if is_untrusted and not self._has_offered_trust else self._store()
        )

    async def _store(self) -> None:
        machine, request, read = self.window_state, self.request, self._reading.source
        source = request.source and request.source._replace(run=read.run, nested=read.nested)
        plan = await machine.client.run_command(replace(request, source=source))
        if not (plan.good and plan.tasks):
            self._error = f"Not planned: {plan.sentence}"
            self._redraw()
            return
        machine.form = None
        await machine.poll_briefly_until_true(lambda: plan.tasks[0].id in machine.fleet.planned)
        count = len(plan.tasks)
        machine.show_success(f"Planned {count} tasks. They need no open dashboard" if count > 1 else "Planned the task")
        self.dismiss(plan.tasks[0].id)
