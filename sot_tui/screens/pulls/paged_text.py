"""Scrollable widgets that track whether all of their text has been on screen."""

from textual.containers import VerticalScroll
lazy from textual.app import ComposeResult
lazy from textual.content import Content
lazy from textual.geometry import Size

from sot_tui.screens import show
from sot_tui.screens.text_box.sanitized import SanitizedTextArea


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
            self.anchor(from_end)  # the end stays in view when the height changes
            if not from_end:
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


class MustReadTextArea(SanitizedTextArea):
    """Edits a suggested text that begins with a quotation, which must be seen before it is published."""

    _harmless_lines: frozenset[str] | None = None
    """The suggested lines below the quotation. None if nothing is quoted."""
    _seen_rows = 0
    """How many rows from the top have been on screen, without a gap."""

    def suggest_text(self, text: str, quoted_lines: int | None) -> None:
        """Fill in a text. If it is unknown how many lines are quoted, all must be seen."""
        self.text = text
        if quoted_lines is None:
            self._harmless_lines = frozenset()
        elif quoted_lines:
            self._harmless_lines = frozenset(self.document.lines[quoted_lines:])

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        super().watch_scroll_y(old_value, new_value)
        self._note_rows_seen_from(round(old_value))

    def watch_virtual_size(self, old: Size, new: Size) -> None:
        # Deleting lines or widening the window moves unseen text up, into rows that have been seen.
        lost_rows = max(0, old.height - new.height)
        self._seen_rows = max(0, self._seen_rows - lost_rows)

    def _note_rows_seen_from(self, top: int) -> None:
        if top <= self._seen_rows:
            self._seen_rows = max(self._seen_rows, top + self.size.height)

    def scroll_to_unseen_text(self) -> bool:
        """Show the next page of the quotation that the user has not seen. Return whether there was one."""
        if self._harmless_lines is None:
            return False
        self._note_rows_seen_from(round(self.scroll_y))
        for number, line in enumerate(self.document.lines):
            last_row = self.wrapped_document.location_to_offset((number, len(line))).y
            if last_row >= self._seen_rows and line not in self._harmless_lines:
                self.scroll_to(y=self._seen_rows, animate=False, immediate=True)
                return True
        return False
