"""The line in which a person says which lines of a list to show, and which says how many are.

Hidden until it is asked for. What is typed counts at once; Enter or an arrow gives the keys back to the list, and the
filter stays in sight as long as it counts, so that nobody takes a part of a list for all of it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Horizontal
from textual.content import Content
from textual.message import Message
from textual.widgets import Input

from sot_tui.screens import show
from sot_tui.screens.widgets.field import Field

if TYPE_CHECKING:
    from textual.app import ComposeResult

_TYPED = r"[^\x00-\x1f\x7f-\x9f\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff]*"
"""What may be typed or pasted: nothing that acts on a terminal, or hides."""
_LIMIT = 200
FILTER_WORDS = "filter-text"
"""The id of the field."""


class FilterLine(Horizontal):
    """A filter for the list of an id; `text` is empty while there is none."""

    DEFAULT_CSS = """
    FilterLine { height: 1; display: none; background: $panel; padding: 0 1; }
    FilterLine Words { width: auto; height: 1; color: $second; }
    FilterLine Input { width: 1fr; height: 1; border: none; padding: 0; background: transparent; }
    FilterLine Input:focus { border: none; background: $foreground 8%; }
    """

    class Changed(Message):
        """The filter is another one."""

    def __init__(self, of: str, *, id: str) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self._of = of

    def compose(self) -> ComposeResult:
        """Lay out what it is, the words, and how many lines fit them."""
        yield show.Words(Content("Filter "))
        words = Field(id=FILTER_WORDS, restrict=_TYPED, max_length=_LIMIT, compact=True, select_on_focus=False)
        words.keys, words.ending = frozenset({"enter", "up", "down", "escape"}), self._end
        yield words
        yield show.Clickable(self.clear, id="filter-count")

    def _end(self, key: str) -> bool:
        (self.clear if key == "escape" else self.leave)()
        return True

    def toggle(self, words: str) -> None:
        """Filter by these words; where it does already, show everything."""
        self.query_one(Input).value = "" if self.text == words else words
        self.display = True
        self.leave()

    @property
    def text(self) -> str:
        """Return the words of the filter."""
        return self.query_one(Input).value if self.display else ""

    def open(self) -> None:
        """Show the line, and take the keys."""
        self.display = True
        # At once, and not after what waits: a key that follows in the same moment is meant for the words.
        self.screen.set_focus(self.query_one(Input))

    def clear(self) -> None:
        """Forget the words, and hide the line."""
        self.display = False
        self.query_one(Input).value = ""
        self.post_message(self.Changed())
        self.screen.set_focus(self.screen.query_one(f"#{self._of}"))

    def leave(self) -> None:
        """Give the keys back to the list; without words there is no filter."""
        if self.text.strip():
            self.screen.set_focus(self.screen.query_one(f"#{self._of}"))
        else:
            self.clear()

    def say(self, words: Content) -> None:
        """Say how many lines are shown."""
        self.query_one("#filter-count", show.Words).say(words)

    @on(Input.Changed)
    def _typed(self, event: Input.Changed) -> None:
        event.stop()
        self.post_message(self.Changed())
