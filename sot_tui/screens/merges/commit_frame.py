"""Lays out the commit dialog. The files, the message and a command's output share the rows that the rest leaves."""

from collections.abc import Sequence

from textual.containers import Horizontal, Vertical
from textual.content import Content
lazy from textual.app import ComposeResult
lazy from textual.events import Key

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs.yes_no import ActionButton, ConfirmationButton
from sot_tui.screens.pulls.paged_text import MustReadTextArea, MustReadTextView
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.merges.file_choice import FileChoice

_FRAME_ROWS = 8
"""The rows of the top bar, the border, the title, two headings, the buttons and the key hints."""
_GAP_ROWS = 4
"""The blank rows between the parts, in a window that is at least `_GAPS_FROM` rows high."""
_GAPS_FROM = 30
_MIN_MESSAGE_ROWS = 3
_MAX_STATUS_LINES = 4


def _share_rows(wanted: Sequence[int], available: int) -> list[int]:
    """Divide rows evenly among parts. What a small part does not need goes to the larger ones."""
    shares = [0] * len(wanted)
    smallest_first = sorted(range(len(wanted)), key=lambda part: wanted[part])
    for served, part in enumerate(smallest_first):
        even_share = max(1, available // (len(wanted) - served))
        shares[part] = min(wanted[part], even_share)
        available -= shares[part]
    return shares


class CommitMessageField(MustReadTextArea):
    """The whole message. The arrow keys leave it at either end."""

    def on_focus(self) -> None:
        """Select a suggestion, so that typing replaces it."""
        if self.draft and not self.draft.is_edited and not self.is_mouse_over:
            self.select_all()

    def on_key(self, event: Key) -> None:
        if event.key == "ctrl+j":
            self.insert("\n")
        elif event.key == "up" and self.navigator.is_first_wrapped_line(self.cursor_location):
            self.screen.focus_previous()
        elif event.key == "down" and self.navigator.is_last_wrapped_line(self.cursor_location):
            self.screen.focus_next()
        else:
            return
        event.stop()


class CommitFrame(Vertical):
    """The commit dialog's widgets."""

    def __init__(self, files: FileChoice) -> None:
        super().__init__(classes="frame")
        self._files = files
        self._title = show.SanitizedTextWidget(id="commit-title")
        self._status = show.SanitizedTextWidget(id="commit-status")
        self.message = CommitMessageField(id="commit-message", compact=True, highlight_cursor_line=False)
        self.details = MustReadTextView(id="commit-details")
        self.form = Vertical(
            Vertical(files, id="commit-files-part"), Vertical(self.message, id="commit-message-part"), id="commit-form"
        )

    def compose(self) -> ComposeResult:
        yield from (self._title, self.form, self.details, self._status)
        with Horizontal(id="commit-buttons"):
            yield ConfirmationButton("Cancel", "back", id="commit-back")
            yield ConfirmationButton("Commit", "confirm", id="commit-confirm", variant="primary")
            yield ActionButton("Ask it to fix", "reply", id="commit-reply")
        yield KeyHintLine(KeyContext.MERGE)

    def on_mount(self) -> None:
        self.query_one("#commit-files-part").border_title = Content("Files · space ticks one")
        self.query_one("#commit-message-part").border_title = Content("Message · tab to edit")

    def show_text(self, title: str, status: str, width: int, *, is_error: bool) -> None:
        self._title.set_content(show.make_sanitized_content(title, "b"))
        wrapped = show.format_with_hanging_indent("", status, width, 0, _MAX_STATUS_LINES)
        self._status.set_content(wrapped.stylize("b $error" if is_error else "$second"))

    def show_details(self, lines: Sequence[Content], *, is_output: bool) -> None:
        """Show the facts or a command's output, and size the parts. Call `show_text` first."""
        text = Content("\n").join(lines)
        self.details.set_content(text, from_end=is_output)
        height = self.app.size.height
        has_gaps = height >= _GAPS_FROM
        self.set_class(has_gaps, "-roomy")
        available = height - _FRAME_ROWS - len(str(self._status.content).split("\n"))
        if has_gaps:
            available -= _GAP_ROWS
        wanted = {
            self._files: self._files.option_count,
            self.message: max(_MIN_MESSAGE_ROWS, self.message.wrapped_document.height),
            self.details: len(text.split()) if lines else 0,
        }
        for part, rows in zip(wanted, _share_rows(list(wanted.values()), available), strict=True):
            part.styles.height = rows
