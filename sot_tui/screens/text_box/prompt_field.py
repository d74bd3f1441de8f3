"""The text box for a prompt or a task, which can also hold attachments and begin with a command."""

import asyncio
import os

from textual import on, work
from textual.message import Message
from textual.widgets import TextArea
lazy from rich.text import Text

from sot_tui.agents.prompts import syntax
from sot_tui.base.errors import RefusedError
from sot_tui.base.task_text import ATTACHMENT_TAG
from sot_tui.screens import clipboard
from sot_tui.screens.text_box.attaching import (
    has_image_suffix,
    open_local_store,
    parse_dropped_paths,
    store_clipboard_image,
)
from sot_tui.screens.text_box.box import TextBox


class PromptField(TextBox):
    """A text box that turns dropped files into attachments. Its owner shows `warning` and the errors that it posts."""

    TAKES_COMMANDS = True
    warning = ""
    """A sentence about the references in the text that the agent would not get as attachments; "" if none."""
    _checked: frozenset[object] = frozenset()

    class WarningChanged(Message):
        """Posted when `warning` has changed."""

    class Attached(Message):
        """Posted after each attempt to attach. `error` is empty if it worked."""

        def __init__(self, error: str = "") -> None:
            super().__init__()
            self.error = error

    def set_text(self, text: str) -> None:
        self._checked = frozenset()  # the new text may be for another agent
        self._set_warning("")
        super().set_text(text)

    def get_line(self, line_index: int) -> Text:
        line = super().get_line(line_index)
        for tag in ATTACHMENT_TAG.finditer(line.plain):
            line.stylize("bold underline", tag.start() + 1, tag.end(2))
            line.stylize("dim", *tag.span(3))
        return line

    def action_delete_left(self) -> None:
        """Delete a whole attachment, or else a character."""
        row, column = self.cursor_location
        tags = ATTACHMENT_TAG.finditer(self.document.get_line(row))
        tag = next((tag for tag in tags if tag.end() == column), None)
        if tag and self.selection.is_empty:
            self.type_text("", replacing=len(tag[0]))
        else:
            super().action_delete_left()

    # -- attaching -----------------------------------------------------------------------------------------------------

    async def paste(self, text: str) -> None:
        """Attach dropped images, and any file that is dropped after an `@`. Other text is pasted as it is."""
        after_at = self.word_at_cursor == "@"
        try:
            tags = await asyncio.to_thread(_copy_dropped_files, text, any_file=after_at) if "/" in text else []
        except RefusedError as refused:
            tags = []
            self.post_message(self.Attached(f"Not attached: {refused.message}"))
        if tags:
            self._insert_tags(tags, replacing=1 if after_at else 0)
        else:
            await super().paste(text)

    async def run_own_action(self, action: str) -> bool:
        """Handle `paste_image`: attach the clipboard's image, or else paste the text copied in the dashboard."""
        if action != "paste_image":
            return await super().run_own_action(action)
        try:
            image = await asyncio.to_thread(store_clipboard_image)
            if not image and self.app.clipboard:
                self.action_paste()
            elif not image:
                self.post_message(self.Attached(f"Not attached: {clipboard.explain_missing_image()}"))
            else:
                self._insert_tags([image.tag])
        except RefusedError as refused:
            self.post_message(self.Attached(f"Not attached: {refused.message}"))
        return True

    def _insert_tags(self, tags: list[str], replacing: int = 0) -> None:
        self.type_text(" ".join(tags) + " ", replacing)
        self.post_message(self.Attached())

    # -- warnings ------------------------------------------------------------------------------------------------------

    @property
    def has_references(self) -> bool:
        return bool(syntax.find_references(self.text))

    async def confirm_sending(self) -> bool:
        """Return whether the text may be sent: it has no warning, or the user has had the chance to read it."""
        shown = self.warning
        self.workers.cancel_group(self, "warning")
        self._close_menu()
        await self._update_warning()
        return self.warning in {"", shown}

    async def upload(self) -> bool:
        """Send a task's attachments to its machine, and return whether the task may start.

        It may not if a new warning has appeared or the upload failed. A failure is posted as `Attached`.
        """
        if not self.has_references:
            return True
        try:
            if not await self.confirm_sending():
                return False
            for destination in self.list_destinations():
                await destination.upload(self.text)
        except RefusedError as refused:
            self.post_message(self.Attached(f"Not attached: {refused.message}"))
            return False
        return True

    @on(TextArea.Changed)
    def _check_finished_references(self) -> None:
        if self.word_at_cursor:  # a reference may still be half typed
            return
        references = syntax.find_references(self.text)
        if references != self._checked:
            self._checked = references
            self.refresh_warning()

    @work(group="warning", exclusive=True, exit_on_error=False)
    async def refresh_warning(self) -> None:
        await self._update_warning()

    async def _update_warning(self) -> None:
        destinations = self.list_destinations() if self.has_references else ()
        warnings = await asyncio.gather(*(destination.fetch_warning(self.text) for destination in destinations))
        warning = ". ".join(filter(None, dict.fromkeys(warnings)))
        self._set_warning(f"{warning}." if warning else "")

    def _set_warning(self, warning: str) -> None:
        if warning != self.warning:
            self.warning = warning
            self.post_message(self.WarningChanged())


def _copy_dropped_files(pasted: str, *, any_file: bool) -> list[str]:
    """Store the files whose paths were pasted, and return their tags. Empty if the paste should stay text."""
    paths = parse_dropped_paths(pasted)
    if any(map(os.path.isdir, paths)) or not (any_file or all(map(has_image_suffix, paths))):
        return []
    return [open_local_store().add_file(path).tag for path in paths]
