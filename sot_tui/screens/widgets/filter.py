"""A filter input for a list, with a count of the matching entries.

It is hidden until opened, and filters as the user types. Enter or an arrow key returns focus to the list. An active
filter stays visible, so that a filtered list is not mistaken for the full one.
"""

from textual import on
from textual.containers import Horizontal
from textual.content import Content
from textual.message import Message
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.screens import show
from sot_tui.screens.widgets.field import TextField

_ALLOWED_INPUT = r"[^\x00-\x1f\x7f-\x9f\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]*"
"""Allowed input: no terminal control characters and no invisible ones except the joiners that spelling needs."""
_MAX_LENGTH = 200
FILTER_INPUT_ID = "filter-text"


class FilterLine(Horizontal):
    """A one-line input for filtering the list widget `list_id`. Its `text` is empty while no filter is active."""

    DEFAULT_CSS = """
    FilterLine { height: 1; display: none; background: $panel; padding: 0 1; }
    FilterLine SanitizedTextWidget { width: auto; height: 1; color: $second; }
    FilterLine Input { width: 1fr; height: 1; border: none; padding: 0; background: transparent; }
    FilterLine Input:focus { border: none; background: $foreground 8%; }
    """

    class Changed(Message):
        """Posted when the filter text changes."""

    def __init__(self, list_id: str, label: str = "Filter") -> None:
        super().__init__(id="filter")
        self._list_id = list_id
        self._label = label

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(Content(f"{self._label} "))
        field = TextField(
            id=FILTER_INPUT_ID, restrict=_ALLOWED_INPUT, max_length=_MAX_LENGTH, compact=True, select_on_focus=False
        )
        field.intercepted_keys = frozenset({"enter", "up", "down", "escape"})
        field.key_handler = self._clear_filter_or_focus_list
        yield field
        yield show.ClickableText(self.clear, id="filter-count")

    def _clear_filter_or_focus_list(self, key: str) -> bool:
        if key == "escape":
            self.clear()
        else:
            self.focus_list()
        return True

    def toggle_filter_text(self, text: str) -> None:
        """Filter by this text, or clear the filter if it is already set to this text."""
        self.query_one(Input).value = "" if self.text == text else text
        self.display = True
        self.focus_list()

    @property
    def text(self) -> str:
        return self.query_one(Input).value if self.display else ""

    def open(self) -> None:
        self.display = True
        # Set focus synchronously, so that a key that is already queued goes to the input.
        self.screen.set_focus(self.query_one(Input))

    def clear(self) -> None:
        self.display = False
        self.query_one(Input).value = ""
        self.post_message(self.Changed())
        self.screen.set_focus(self.screen.query_one(f"#{self._list_id}"))

    def focus_list(self) -> None:
        """Return focus to the list, and hide the filter if it is empty."""
        if self.text.strip():
            self.screen.set_focus(self.screen.query_one(f"#{self._list_id}"))
        else:
            self.clear()

    def show_match_count(self, count: Content) -> None:
        self.query_one("#filter-count", show.SanitizedTextWidget).set_content(count)

    @on(Input.Changed)
    def _post_filter_changed_message(self, event: Input.Changed) -> None:
        event.stop()
        self.post_message(self.Changed())
