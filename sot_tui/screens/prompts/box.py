"""The text box for writing a prompt. It saves the draft while the user types."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import TextArea

from sot_tui.screens import show
from sot_tui.screens.messages import editor
from sot_tui.screens.messages.compose import KEEP_SECS, PASTE_LIMIT, Writing
from sot_tui.screens.prompts.field import SubmitField

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import ComposeResult
    from textual.timer import Timer

    from sot_tui.screens.actions import Where
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft


class PromptBox(Vertical):
    """A prompt editor, hidden until `open` is called. Enter calls `submit` with the draft; hiding calls `closed`."""

    DEFAULT_CSS = """
    PromptBox { height: auto; display: none; }
    PromptBox #prompt-note { height: auto; max-height: 3; padding: 0 1; }
    PromptBox #prompt-text, PromptBox #prompt-text:focus {
        height: auto; max-height: 10; padding: 0 1; scrollbar-size-vertical: 1;
        border: round $primary; background: $background;
        border-title-color: $foreground; border-subtitle-color: $second;
    }
    Screen.-low PromptBox #prompt-text, Screen.-low PromptBox #prompt-text:focus { max-height: 6; }
    """

    def __init__(self, desk: Desk, where: Where, submit: Callable[[Draft], None], closed: Callable[[], None]) -> None:
        super().__init__()
        self._desk, self._on_submit, self._on_close = desk, submit, closed
        self.draft: Draft | None = None
        self.field = SubmitField(where, id="prompt-text")
        self._note = show.Words(id="prompt-note")
        self._save_timer: Timer | None = None
        self._labels = ("", "")

    def compose(self) -> ComposeResult:
        yield self._note
        yield self.field

    def open(self, draft: Draft) -> None:
        """Show a draft and take the focus at once, so that the very next key is typed into it."""
        self.close()
        self.draft, draft.writing, self.display = draft, True, True
        self._load(draft.text)
        self.show_error(draft.refused)
        self.screen.set_focus(self.field, scroll_visible=False)

    def close(self) -> None:
        """Hide the box and save the draft, or delete the draft if it is empty."""
        if draft := self._release():
            save = self._desk.drafts.drop if draft.empty else self._desk.drafts.keep
            self.app.run_worker(save(draft), group="keep", exit_on_error=False)
            self._on_close()

    def label(self, title: str, hint: str = "") -> None:
        """Set the title and the hint on the box's border."""
        if self._labels != (title, hint):
            self._labels = (title, hint)
            self.field.border_title, self.field.border_subtitle = show.words(title), show.words(hint) or None

    def show_error(self, error: str) -> None:
        """Show an error above the field. An empty string hides the error line."""
        self._note.display = bool(error)
        self._note.say(Content("\n").join(show.words(line, "b $error") for line in error.split("\n")))

    def act(self, action: str) -> None:
        """Run an action for a key press or a click on a key hint. Any action not listed here submits the prompt."""
        if action == "new_line":
            self.field.insert("\n")
        elif action == "open_outside":
            self._edit_outside()
        elif action == "back":
            self.close()
        elif not self.field.text.strip():
            self._desk.refuse("The prompt is empty")
        elif draft := self._release():
            self._on_submit(draft)
            self._on_close()

    def _release(self) -> Draft | None:
        draft, self.draft = self.draft, None
        if draft is not None:
            draft.text, draft.writing, self.display = self.field.text, False, False
        return draft

    def _load(self, text: str) -> None:
        self.field.load_text(text)
        self.field.move_cursor(self.field.document.end)

    @on(SubmitField.Acted)
    def _key_pressed(self, event: SubmitField.Acted) -> None:
        event.stop()
        self.act(event.action)

    @on(Writing.Cut)
    def _paste_cut(self) -> None:
        self.show_error(f"Only the first {PASTE_LIMIT:,} characters were pasted")

    @on(TextArea.Changed)
    def _text_changed(self, event: TextArea.Changed) -> None:
        event.stop()
        if self.draft is not None:
            self.draft.text = self.field.text
            if self._save_timer is not None:
                self._save_timer.stop()
            self._save_timer = self.set_timer(KEEP_SECS, self._save)

    def _save(self) -> None:
        if self.draft is not None:
            self.app.run_worker(self._desk.drafts.keep(self.draft), group="keep", exit_on_error=False)

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def _edit_outside(self) -> None:
        draft = self.draft
        text, error = await editor.edit_text(self.app, self._desk, self.field.text)
        if draft is self.draft:
            self._load(text)
            self.show_error(error)
        elif draft is not None:
            draft.text = text
            await self._desk.drafts.keep(draft)
