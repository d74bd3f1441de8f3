"""The widget that shows a question: its text scrolls, its answers stay visible and can be clicked."""

from collections.abc import Collection, Sequence
from math import ceil
from time import monotonic

from textual.content import Content
from textual.message import Message
lazy from textual.events import Click, MouseScrollDown, MouseScrollUp

from sot_tui.agents.channels.blanks import CONTINUATION_MARK
from sot_tui.base.plurals import pluralize
from sot_tui.screens import show
from sot_tui.screens.answers import rows
from sot_tui.screens.answers.questions import TERMINAL_KEY, AgentQuestion
from sot_tui.screens.answers.rows import RenderedQuestionLine
from sot_tui.screens.terminals.view import WHEEL_LINES

_MIN_TEXT_ROWS = 2
"""With less room for the text than this, the answers scroll with it."""


def _strip_white_space(row: RenderedQuestionLine) -> str:
    """Return a row's text without its white space, and without the bar and the mark that wrapping has added."""
    before, mark, after = row.content.plain.partition(CONTINUATION_MARK)
    return "".join((after if mark else before).split())


class AgentQuestionView(show.SanitizedTextWidget):
    """Shows one question, and tracks how much of it has been on the screen."""

    ALLOW_SELECT = False

    class Scrolled(Message):
        """Posted when the user scrolls. The owner should call `show_question` again."""

    def __init__(self, *, id: str) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(id=id)
        self._question: AgentQuestion | None = None
        self._visible: Sequence[RenderedQuestionLine] = ()
        self._width = 0
        self.top = 0
        """The first visible row."""
        self.page_rows = 0
        """The number of visible rows."""
        self.total_rows = 0
        """The number of all rows that scroll."""
        self._seen_rows = 0
        self.all_seen = False
        self.seen_at = 0.0
        """When rows last became visible for the first time, by the monotonic clock."""
        self._placement: object = None
        self.moved_at = 0.0
        """When an answer last appeared or moved on the screen."""

    def show_note_instead_of_question(self, content: Content) -> None:
        """Show a note instead of a question."""
        self._question = None
        self._visible = ()
        self._placement = None
        self.all_seen = False
        self.display = bool(content)
        self.set_content(content)

    def show_only_footer_rows(self, footer: Sequence[RenderedQuestionLine]) -> None:
        """Show only the footer rows. Used when the question itself is visible in the agent's terminal above."""
        self._question = None
        self.all_seen = False
        self._show_rows(footer)

    def count_rows_needed_for_question(self, question: AgentQuestion, width: int) -> int:
        """Return the height at which nothing has to scroll."""
        return len(self._render_question_text(question, width)) + 1 + len(rows.render_answers(question, width))

    def show_question(
        self,
        question: AgentQuestion,
        width: int,
        room: int,
        ticks: Collection[str] = (),
        waiting: int = 0,
        *,
        gap: int = 0,
    ) -> None:
        """Show a question in at most `room` rows, after `gap` blank rows.

        `waiting` is the number of other open requests, shown as "2 more waiting".
        """
        text = self._render_question_text(question, width)
        answers = rows.render_answers(question, width, ticks)
        if room - 1 - len(answers) < min(len(text), _MIN_TEXT_ROWS):
            text = (*text, rows.render_divider_line("", width, ""), *answers)
            answers = []
        if question != self._question:
            self.all_seen = False
        if (question, width, len(text)) != (self._question, self._width, self.total_rows):
            # Rows are wrapped differently now, so the count of those already seen no longer applies.
            self.top = self._seen_rows = 0
        self._question = question
        self._width = width
        self.total_rows = len(text)
        self.page_rows = max(0, min(len(text), room - 1 - len(answers)))
        self.top = max(0, min(self.top, len(text) - self.page_rows))
        end = self.top + self.page_rows
        remarks = []
        if end < len(text):
            remarks.append(f"↓ {pluralize(len(text) - end, 'more line')}")
        if self.top:
            remarks.append(f"↑ {self.top:,} above")
        if waiting:
            remarks.append(f"{waiting} more waiting")
        rule = rows.render_divider_line(
            " · ".join(remarks), width, "b $state-blocked" if end < len(text) else "$second"
        )
        self._show_rows([*[rows.RenderedQuestionLine(Content(""))] * gap, *text[self.top : end], rule, *answers])

    def _render_question_text(self, question: AgentQuestion, width: int) -> Sequence[RenderedQuestionLine]:
        return rows.render_question_text(question, width, tinted=not self.app.native_ansi_color)

    def _show_rows(self, visible: Sequence[RenderedQuestionLine]) -> None:
        self._visible = visible
        self.display = True
        self.set_content(Content("\n").join(row.content for row in visible))
        placement = (self._question, self.region.offset, [row.key for row in visible])
        if placement != self._placement:
            self._placement = placement
            self.moved_at = monotonic()

    @property
    def is_laid_out(self) -> bool:
        """Whether Textual has already resized the widget to the height of the question that it shows."""
        return self.size.height == len(self._visible)

    @property
    def are_all_answers_visible(self) -> bool:
        """Whether all answers are on the screen."""
        shown = {row.key for row in self._visible}
        return self._question is not None and all(answer.key in shown for answer in self._question.answers_to_display)

    def mark_visible_rows_seen(self) -> None:
        """Record how much of the question has been on the screen. Call this after drawing.

        The visible rows count as seen only if all rows above them have been seen too.
        """
        end = self.top + self.page_rows
        if self._question and self.top <= self._seen_rows < end and not self.all_seen:
            self._seen_rows = end
            self.seen_at = monotonic()
        if self._question is not None and self._seen_rows >= self.total_rows:
            self.all_seen = True

    def get_seen_text(self, question: AgentQuestion) -> str:
        """Return the beginning of a question's text that has been on the screen, without white space."""
        if question != self._question:
            return ""
        seen = self._render_question_text(question, self._width)[: self._seen_rows]
        return "".join(map(_strip_white_space, seen))

    def skip_seen_text(self, seen_text: str) -> None:
        """Scroll past the beginning that another view has shown, if that saves turning a page.

        That view wrapped the text differently, so a row counts as seen only if it repeats `seen_text` exactly.
        """
        if self._question is None or not self.page_rows:
            return
        seen_rows = 0
        for text in map(_strip_white_space, self._render_question_text(self._question, self._width)):
            if not seen_text.startswith(text):
                break
            seen_text = seen_text.removeprefix(text)
            seen_rows += 1
        pages_left = ceil((self.total_rows - seen_rows) / self.page_rows)
        if 0 < pages_left < ceil(self.total_rows / self.page_rows):
            self.top = self._seen_rows = seen_rows

    def move_by_lines(self, lines: int) -> None:
        """Scroll down, or up for a negative number, by at most a page."""
        self.top += max(-self.page_rows, min(lines, self.page_rows))
        self.post_message(self.Scrolled())

    def scroll_to_first_unseen_row(self) -> None:
        """Scroll to the first row that has not been seen."""
        self.top = self._seen_rows
        self.post_message(self.Scrolled())

    def on_mouse_scroll_down(self, event: MouseScrollDown) -> None:
        event.stop()
        self.move_by_lines(WHEEL_LINES)

    def on_mouse_scroll_up(self, event: MouseScrollUp) -> None:
        event.stop()
        self.move_by_lines(-WHEEL_LINES)

    def on_click(self, event: Click) -> None:
        """Act on a clicked answer as if its key had been pressed, so that clicks and keys pass the same checks."""
        is_left_button = event.button == 1
        if not is_left_button or not 0 <= event.y < len(self._visible):
            return
        row = self._visible[event.y]
        if row.key and event.x < (row.cells or row.content.cell_length):
            action = "act('open')" if row.key == TERMINAL_KEY else f"act('answer', '{row.key}')"
            self.app.call_later(self.app.run_action, action, self.screen)
