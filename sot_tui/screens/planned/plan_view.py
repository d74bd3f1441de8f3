"""Draws a plan: its settings, its tasks and its warnings. `plan_dialog.py` adds the keys."""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from textual import on
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.events import Resize
lazy from textual.app import ComposeResult

from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.base.task_text import BRIEFING_START
from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.task_list import ListLine, ListReport, TaskList
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.planned import locations, plan_text
from sot_tui.screens.planned.defaults import fill_in_defaults
from sot_tui.screens.planned.plan_rows import PlanRow, QuotedLine, describe_row, fold_earlier_lines, paint_row
from sot_tui.screens.widgets.lines import LineList, LineNumberKeys, StyledTextSpan
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.engine.client import PlanTasks, TaskPlan
lazy from sot_tui.screens.window_state import MachineState

_FRAME_ROWS = 8
"""The rows of the window that are never available for the settings, the list and the notes."""
_BORDER_ROWS = 2
_ROW_MARGIN_CELLS = 6
"""The cells of a list row that are not its text: the cursor bar, the task's number, the gaps and the scrollbar."""
_NOTE_ROWS = 3


def _count_lines(parts: Sequence[Content]) -> int:
    return sum(part.plain.count("\n") + 1 for part in parts)


class PlanView[T](YesNoDialog[T]):
    """`request` holds the user's corrections, and `plan` is the engine's latest preview of it."""

    KEY_CONTEXT = KeyContext.PLAN
    AUTO_FOCUS = "#plan-confirm"
    HIDES_UNAVAILABLE_KEYS = True
    DEFAULT_CSS = """
    PlanView #plan-lines, PlanView #plan-text { border: hkey $foreground 20%; }
    PlanView #plan-text { display: none; }
    PlanView #plan-buttons { height: 1; align-horizontal: right; }
    PlanView #plan-buttons Button { margin: 0 0 0 1; }
    """

    def __init__(self, machine_state: MachineState, request: PlanTasks, plan: TaskPlan, alternative: str) -> None:
        super().__init__(machine_state)
        self.request = request
        self.plan = plan
        self._alternative = alternative
        """The label of the third button, if there is one."""
        self._rows: list[PlanRow] = []
        self._shows_earlier_lines = False
        self.warnings: list[PlanWarning] = []
        self._agent_names: dict[ListLine, str] = {}
        """The agent's name for each task that only one agent may take. Empty unless the plan has several agents."""
        self._waits: dict[ListLine, str] = {}
        """For each line that is a task, in the plan's order: what it waits for, or "" if it starts at once."""
        self._clone_warnings: tuple[PlanWarning, ...] = ()
        """What a server's own folder lacks of the project here. Its engine cannot know that."""
        self._asked_server = ""
        """The server whose plan is about to replace this one."""
        self._error = ""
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

    @property
    def location(self) -> locations.PlanLocation:
        return locations.find_location(self.machine_state, self.request, self.plan)

    @property
    def _servers(self) -> list[str]:
        return locations.list_servers(self.machine_state, self.plan)

    async def preview(self, request: PlanTasks) -> None:
        plan = await self.machine_state.client.run_command(request.replace(preview=True))
        if not self.is_open:
            return
        if plan.succeeded:
            self._show_text(BRIEFING_START.join(filter(None, (plan.shown_text, plan.shown_briefing))))
            # These ask for something once, so the next preview must not repeat them.
            self.show_plan(request.replace(shown=0, try_base=False, try_agent=""), plan)
        else:
            self.show_error(plan.message)

    @contextmanager
    def showing_refusal(self) -> Iterator[None]:
        """Show a refusal in the block as the dialog's error, and clear what the block has said that it waits for."""
        try:
            yield
        except RefusedError as error:
            self.show_error(error.message)
        finally:
            self.show_step("")

    def show_error(self, message: str) -> None:
        """Show a message in place of the current warning's note, until the next preview."""
        self._error = message
        self._redraw()

    def show_step(self, text: str) -> None:
        """Say what the dialog waits for; "" once it no longer waits."""
        self._set_border_subtitle(text)

    def show_issue(self, number: int, quotation: str) -> None:
        self._show_text(quotation)
        self._shown_issue = (number, quotation)

    def _show_text(self, text: str) -> None:
        """Show `text` in place of the list, or the list if it is empty."""
        self._shown_issue = None
        self._lines.display = not text
        self._viewer.display = bool(text)
        self._viewer.show_text(text)

    @property
    def reading(self) -> ListReport:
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
        return row if isinstance(row, PlanWarning) else next(iter(self.warnings), None)

    def show_plan(self, request: PlanTasks, plan: TaskPlan) -> None:
        """Adopt a new preview, copy the defaults that the engine chose into the request, and redraw."""
        selected = self._selected
        self.request = fill_in_defaults(request, plan)
        self.plan = plan
        self.warnings = [*self._clone_warnings, *plan_text.sort_warnings(self.request, plan)]
        self._error = ""
        self._waits = plan_text.describe_waits(plan, self.reading, self.machine_state.now())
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
        settings = []
        if not is_reading:
            settings = plan_text.list_settings(self.request, self.plan, self.reading, self._servers, self._asked_server)
        head = plan_text.format_settings(settings, width, is_compact=False)
        remarks = self._wrap_remarks(width - _ROW_MARGIN_CELLS)
        lines = self.reading.lines if self._shows_earlier_lines else fold_earlier_lines(self.reading.lines)
        self._rows = [*lines, *self.warnings, *self._list_further_rows(width - _ROW_MARGIN_CELLS)]
        # The note has a fixed height, so that the list does not move with the cursor.
        note_rows = _NOTE_ROWS if (self.warnings and not is_reading) or self._error else 0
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
        paragraphs = (self.reading.note, name_machine(self.plan.message, self.location.machine.name))
        lines: list[str] = []
        for paragraph in paragraphs:
            if paragraph:
                lines += show.wrap_text(show.sanitize(paragraph), width)
        return lines

    def _format_title(self, width: int) -> Content:
        tasks = self.plan.tasks
        project = os.path.basename(tasks[0].project if tasks else self.request.root)
        question = f"Plan {pluralize(len(tasks), 'task')} in {project}{self._name_author()}?"
        title = self.location.machine.prefix_title_with_machine(question)
        if self.warnings:
            title += f"  {pluralize(len(self.warnings), 'warning')} below"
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

    def _describe_remedy(self, warning: PlanWarning) -> str:
        return plan_text.describe_remedy(warning, self.request, self.location.machine.name)

    def _paint(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        return paint_row(describe_row(self._get_row(key), self._waits, self._agent_names), width, selected=selected)
