"""A single-line text input whose owner can intercept some keys, and a labelled row of a form."""

from collections.abc import Callable
from typing import Self

from textual import on
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input
lazy from textual.events import Key, Paste
lazy from textual.widget import Widget

from sot_tui.screens import letters, show
from sot_tui.screens.internals.word_keys import keep_words_whole_in_field
lazy from sot_tui.screens.text_box.field_draft import FieldDraft


class TextField(Input):
    """A one-line text input whose owner can intercept keys.

    The keys in `intercepted_keys` are passed to `key_handler`, which returns whether it handled the key.
    """

    intercepted_keys: frozenset[str] = frozenset()
    key_handler: Callable[[str], bool] | None = None
    draft: FieldDraft | None = None

    def keep_as(self, draft: FieldDraft) -> Self:
        """Show a draft's text, and keep every edit in it."""
        self.draft = draft
        self.value = draft.text
        return self

    @on(Input.Changed)
    def _record_edit(self) -> None:
        if self.draft:
            self.draft.record(self.value)

    def on_mount(self) -> None:
        keep_words_whole_in_field(self)

    def on_unmount(self) -> None:
        if self.draft:
            self.draft.close(self.value)

    async def on_key(self, event: Key) -> None:
        if event.key in self.intercepted_keys and self.key_handler is not None and self.key_handler(event.key):
            event.stop()
            event.prevent_default()

    def action_cursor_left(self, select: bool = False) -> None:
        super().action_cursor_left(select)
        while letters.is_inside_letter(self.value, self.cursor_position):
            super().action_cursor_left(select)

    def action_cursor_right(self, select: bool = False) -> None:
        super().action_cursor_right(select)
        while letters.is_inside_letter(self.value, self.cursor_position):
            super().action_cursor_right(select)

    def on_paste(self, event: Paste) -> None:
        """Join pasted lines and strip control characters. Textual's `Input` would keep only the first line."""
        event.text = show.sanitize_for_editing(" ".join(event.text.splitlines()))


def build_form_row(name: str, *widgets: Widget, label: bool = True) -> Horizontal:
    label_widget = show.SanitizedTextWidget(Content(name.capitalize() if label else ""), classes="spawn-label")
    return Horizontal(label_widget, *widgets, classes="spawn-line", id=f"spawn-{name}-line")
