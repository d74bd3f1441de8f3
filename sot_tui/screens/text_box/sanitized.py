"""A text area that is safe to paste into."""

from typing import Self

from textual import on
from textual.message import Message
from textual.widgets import TextArea
lazy from textual.events import Paste

from sot_tui.base.text import sanitize_lines
from sot_tui.screens.internals.widgets import paste_text, stop_watching_app
from sot_tui.screens.internals.word_keys import keep_words_whole_in_area
from sot_tui.screens.letters import is_inside_letter
lazy from sot_tui.screens.text_box.field_draft import FieldDraft

PASTE_LIMIT = 100_000
"""Maximum characters per paste. There are better ways to give an agent a whole file."""


class SanitizedTextArea(TextArea):
    """A text area that strips control characters from pasted text and limits its length."""

    class Cut(Message):
        """Posted when a paste was truncated to `PASTE_LIMIT`."""

    draft: FieldDraft | None = None

    def keep_as(self, draft: FieldDraft) -> Self:
        """Show a draft's text, and keep every edit in it."""
        self.draft = draft
        self.text = draft.text
        return self

    @on(TextArea.Changed)
    def _record_edit(self) -> None:
        if self.draft:
            self.draft.record(self.text)

    def on_mount(self) -> None:
        keep_words_whole_in_area(self)

    def on_unmount(self) -> None:
        stop_watching_app(self)
        if self.draft:
            self.draft.close(self.text)

    def action_cursor_left(self, select: bool = False) -> None:
        super().action_cursor_left(select)
        while self._is_cursor_inside_letter:
            super().action_cursor_left(select)

    def action_cursor_right(self, select: bool = False) -> None:
        super().action_cursor_right(select)
        while self._is_cursor_inside_letter:
            super().action_cursor_right(select)

    @property
    def _is_cursor_inside_letter(self) -> bool:
        row, column = self.cursor_location
        return self.show_cursor and is_inside_letter(self.document[row], column)

    async def on_paste(self, event: Paste) -> None:
        event.stop()
        event.prevent_default()
        await self.paste(event.text)

    async def paste(self, text: str) -> None:
        # Some terminals paste line breaks as carriage returns.
        clean = sanitize_lines(text.replace("\r", "\n") if "\n" not in text else text, PASTE_LIMIT)
        await paste_text(self, clean[:PASTE_LIMIT])
        if max(len(clean), len(text)) > PASTE_LIMIT:
            self.post_message(self.Cut())
