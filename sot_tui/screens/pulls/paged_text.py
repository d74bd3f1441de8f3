"""A scrollable text widget that tracks whether all of its text has been on screen."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import VerticalScroll

from sot_tui.screens import show

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.content import Content


class MustReadTextView(VerticalScroll, can_focus=False):
    """Shows text that must be seen before it is acted on, such as the commits to push or a prompt to send."""

    def __init__(self, *, id: str) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self._text = show.SanitizedTextWidget()
        self._has_reached_end = False

    def compose(self) -> ComposeResult:
        yield self._text

    def set_content(self, content: Content, *, from_end: bool = False) -> None:
        """Show a text.

        A changed text counts as not yet seen, and is scrolled to its start (or to its end, if the caller asks).
        """
        if content != self._text.content:
            self._text.set_content(content)
            self._has_reached_end = False
            if from_end:
                self.scroll_end(animate=False)
            else:
                self.scroll_home(animate=False)

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        super().watch_scroll_y(old_value, new_value)
        if new_value > old_value and new_value >= self.max_scroll_y:
            self._has_reached_end = True

    def scroll_down_if_end_unseen(self) -> bool:
        """Scroll down one page if the user has not yet seen the end of the text. Return whether it scrolled."""
        # Before its first layout, the text has no height and would seem to be scrolled to its end.
        if self._has_reached_end or (self._text.size.height and self.scroll_y >= self.max_scroll_y):
            return False
        self.scroll_page_down(animate=False)
        return True
