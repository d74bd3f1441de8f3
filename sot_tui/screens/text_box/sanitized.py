"""A text area that is safe to paste into."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.message import Message
from textual.widgets import TextArea

from sot_tui.base.text import sanitize_lines
from sot_tui.screens.internals.widgets import paste_text

if TYPE_CHECKING:
    from textual.events import Paste

PASTE_LIMIT = 100_000
"""Maximum characters per paste. There are better ways to give an agent a whole file."""


class SanitizedTextArea(TextArea):
    """A text area that strips control characters from pasted text and limits its length."""

    class Cut(Message):
        """Posted when a paste was truncated to `PASTE_LIMIT`."""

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
