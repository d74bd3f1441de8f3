"""Lays out the merge dialog. The plan, or a merge's output, gets the rows that the other parts leave."""

from collections.abc import Sequence

from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs.yes_no import ActionButton, ConfirmationButton
from sot_tui.screens.merges import plan_text
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.merges.form import MergeForm
lazy from sot_tui.screens.merges.model import MergeDialogModel

_MAX_STATUS_LINES = 6
_FRAME_ROWS = 6
"""The rows of the top bar, the border, the title, the buttons and the key hints."""
_GAP_ROWS = 5
"""The blank rows between the parts, in a window that is at least `_GAPS_FROM` rows high."""
_GAPS_FROM = 30


def _show_if_any(widget: show.SanitizedTextWidget, text: Content) -> int:
    """Show a text, or hide its widget if it is empty. Return the number of lines."""
    widget.set_content(text)
    widget.display = bool(text)
    return len(text.split()) if text else 0


class MergePlanFrame(Vertical):
    """The merge dialog's widgets. To redraw, call `show_heading` and then `show_body`."""

    def __init__(self, model: MergeDialogModel, form: MergeForm) -> None:
        super().__init__(classes="frame")
        self._model = model
        self._form = form
        self._title = show.SanitizedTextWidget(id="merge-title")
        self._outcome = show.SanitizedTextWidget(id="merge-outcome")
        self._facts = show.SanitizedTextWidget(id="merge-facts")
        self._others = show.SanitizedTextWidget(id="merge-others")
        self._status = show.SanitizedTextWidget(id="merge-result")
        buttons = (
            ConfirmationButton("Cancel", "back", id="merge-back"),
            ConfirmationButton("Merge", "confirm", id="merge-confirm", variant="primary"),
            ActionButton("Ask agent", "reply", id="merge-reply"),
            ActionButton("Look again", "reload", id="merge-reload"),
            ActionButton("Run in background", "background", id="merge-background"),
        )
        self._buttons = {button.action_name: button for button in buttons}
        self.body = VerticalScroll(self._facts, id="merge-body", can_focus=False)
        self.plan_rows = 0
        """The rows that are left for the plan and the status below it."""
        self._body_rows = 0
        self._rows_to_read = 0

    def compose(self) -> ComposeResult:
        yield from (self._title, self._outcome, self._form, self.body, self._others, self._status)
        yield Horizontal(*self._buttons.values(), id="merge-buttons")
        yield KeyHintLine(KeyContext.MERGE)

    def show_heading(self, title: str, others: Content, width: int, *, shows_form: bool, shows_outcome: bool) -> None:
        """Show the parts that never scroll, and set `plan_rows`. `others` names the agents that are not in the plan."""
        height = self.app.size.height
        has_gaps = height >= _GAPS_FROM
        self.screen.set_class(not has_gaps, "-tight")
        self._title.set_content(show.make_sanitized_content(title, "b"))
        form_rows = self._form.show_applicable_fields(width + 1)
        self._form.display = bool(form_rows) and shows_form
        outcome = plan_text.render_outcome(self._model, width) if shows_outcome else Content("")
        outcome_rows = _show_if_any(self._outcome, outcome)
        self.plan_rows = height - _FRAME_ROWS - outcome_rows - _show_if_any(self._others, others)
        if has_gaps:
            self.plan_rows -= _GAP_ROWS + 1 if outcome_rows else _GAP_ROWS
        if show.cell_width(title) > width:
            self.plan_rows -= 1
        if self._form.display:
            self.plan_rows -= form_rows

    def show_body(self, output: Sequence[str], status: str, width: int, *, is_busy: bool) -> None:
        """Show a merge's output or else the plan, and below it the progress, an error or a warning."""
        status_text = (
            show.format_with_hanging_indent("", status, width, 0, _MAX_STATUS_LINES) if status else Content("")
        )
        status_rows = _show_if_any(self._status, status_text.stylize("$second" if is_busy else "b $error"))
        lines = [show.make_sanitized_content(line, "$second") for line in output]
        rows = max(2, self.plan_rows - status_rows)
        plan = plan_text.RenderedPlan(Content("\n").join(lines)) if lines else plan_text.render_plan(self._model, width)
        text, self._rows_to_read = plan
        self._body_rows = rows
        self.body.styles.max_height = rows
        self.body.display = bool(text)
        if text != self._facts.content:
            self._facts.set_content(text)
            self.body.anchor(bool(lines))  # the last lines stay in view when the form returns and takes some room
            if not lines:
                self.body.scroll_home(animate=False)

    @property
    def has_unread_subjects(self) -> bool:
        """Whether words that would go into a commit lie below the part of the plan that is shown."""
        return round(self.body.scroll_y) + self._body_rows < self._rows_to_read

    def show_next_page(self) -> None:
        self.body.scroll_to(y=self.body.scroll_y + self._body_rows, animate=False, immediate=True)

    def show_button(self, action_name: str, label: str, *, is_possible: bool) -> None:
        button = self._buttons[action_name]
        if button.has_focus and not is_possible:
            self.screen.set_focus(None)  # a second Enter must not land on Cancel
        button.display = is_possible
        if isinstance(button, ConfirmationButton):
            button.set_text(label)
        elif str(button.label) != label:
            button.label = Content(label)
            button.refresh(layout=True)
