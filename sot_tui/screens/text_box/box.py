"""The text box, with its keys, completions and recall. `prompt_field.py` adds attachments."""

import asyncio
import re
from collections.abc import Callable, Sequence

from textual import on, work
from textual.content import Content
from textual.geometry import Offset
from textual.message import Message
from textual.widgets import TextArea
lazy from textual.events import Click, Key, MouseEvent
lazy from textual.widget import Widget

from sot_tui.engine.client import CompleteWord, Completion, Completions
from sot_tui.screens import actions, show
from sot_tui.screens.internals.key_parser import get_original_key_press
from sot_tui.screens.mail import editor
from sot_tui.screens.text_box import recall
from sot_tui.screens.text_box.sanitized import SanitizedTextArea
lazy from sot_tui.screens.text_box.attaching import Destination
lazy from sot_tui.screens.window_state import MachineState

_ROWS = 6
_MAX_CELLS = 72
_BORDER = 2
TYPING_SECS = 0.04
ISSUE_SECS = 0.4
"""The pause in typing after which a word is looked up. An issue costs a request to GitHub."""
ACCEPT_SECS = 3.0
"""How long Tab waits for completions that are on their way."""

_WORD = re.compile(r'(?<!\S)(?:@"[^"]*|@[^\s"]*|#[0-9]{1,9})\Z')
"""A file mention or an issue number that ends at the cursor, such as `@src/ap` or `#12`."""
_COMMAND = re.compile(r"/[\w:-]*")
"""A slash command that may be partly typed, such as `/comp`."""
_WORD_CHARS = 300
_OWN_ACTIONS = frozenset({"new_line", "complete", "suggestion_up", "suggestion_down", "paste_image"})


class CompletionMenu(show.SanitizedTextWidget):
    """Shows completions, or why there are none. It never takes the focus."""

    ALLOW_SELECT = False
    DEFAULT_CSS = """
    CompletionMenu {
        position: absolute; overlay: screen; layer: completions; display: none; text-wrap: nowrap;
        background: $surface; border: round $primary 60%; border-subtitle-color: $second;
    }
    """

    def __init__(self, field: TextArea, accept: Callable[[], object]) -> None:
        super().__init__()
        self._field = field
        self._accept = accept
        self._completions = Completions()
        self._index = 0
        self._top = 0
        self.was_browsed = False
        """The user has moved the selection."""

    @property
    def selected(self) -> Completion | None:
        return self._completions.items[self._index] if self._completions.items else None

    def offer(self, completions: Completions, hint: str = "") -> None:
        self._completions = completions
        self._index = 0
        self._top = 0
        self.was_browsed = False
        self.display = bool(completions.items or completions.error)
        self.border_subtitle = show.make_sanitized_content(hint if completions.items else "")
        self.redraw()

    def close(self) -> None:
        if self._completions != Completions():
            self.offer(Completions())

    def move(self, step: int) -> None:
        self._index = (self._index + step) % len(self._completions.items)
        self.was_browsed = True
        self.redraw()

    def redraw(self) -> None:
        """Draw the list below the cursor's line, or above it if it does not fit there."""
        if self._completions == Completions():
            return
        items = self._completions.items
        field = self._field
        line = field.cursor_screen_offset.y
        width = min(field.region.width, _MAX_CELLS)
        below = field.screen.size.height - line - 1
        count = max(1, min(_ROWS, len(items), max(line, below) - _BORDER))
        # Scroll just far enough to show the selected item.
        self._top = min(max(self._top, self._index - count + 1), self._index)
        cells = width - _BORDER
        height = count + _BORDER
        rows = [self._paint(index, cells) for index in range(len(items))[self._top : self._top + count]]
        fault = show.fit_to_width(f" {show.sanitize(self._completions.error)}", cells)
        self.set_content(Content("\n").join(rows) if rows else Content.styled(fault, "$second"))
        self.styles.width = width
        self.styles.height = height
        if below > min(line, _ROWS + _BORDER):
            top = line + 1
        else:
            # Put the list above the whole field if it fits there and stays near the cursor, so that it hides no text.
            covers_no_text = field.region.y >= height and line - field.region.y <= _ROWS
            top = max(0, (field.region.y if covers_no_text else line) - height)
        self.absolute_offset = Offset(field.region.x, top)
        self.refresh(layout=True)

    def _paint(self, index: int, cells: int) -> Content:
        item = self._completions.items[index]
        is_selected = index == self._index
        label = show.sanitize(item.label or item.text)
        if len(label) > cells - 2:  # a path's end tells the most
            label = "…" + label[3 - cells :]
        label = f"{'▌' if is_selected else ' '}{label} "
        row = Content(show.fit_to_width(f"{label} {show.sanitize(item.detail)}".rstrip(), cells))
        return row.stylize("b $primary" if is_selected else "", 0, len(label)).stylize("$second", len(label))

    def on_mouse_scroll_down(self, event: MouseEvent) -> None:
        self._move_by_wheel(event, 1)

    def on_mouse_scroll_up(self, event: MouseEvent) -> None:
        self._move_by_wheel(event, -1)

    def _move_by_wheel(self, event: MouseEvent, step: int) -> None:
        event.stop()
        if 0 <= self._index + step < len(self._completions.items):
            self.move(step)

    def on_click(self, event: Click) -> None:
        event.stop()
        offset = event.get_content_offset(self)
        if self._completions.items and offset is not None:
            self._index = self._top + offset.y
            self._accept()


class TextBox(SanitizedTextArea):
    """A text area with the keys of the context `where`.

    In a dialog, the keys that it does not use go on to the dialog's bindings. Elsewhere it posts `Acted` for them.
    Words are completed for the first of its `destinations`.
    """

    TAKES_COMMANDS = False
    next_field: Widget | None = None
    """Where Tab goes if there is nothing to complete, in a context that would keep the focus."""

    class Acted(Message):
        """Posted when the user presses a key that is bound to an action."""

        def __init__(self, action: str) -> None:
            super().__init__()
            self.action = action

    def __init__(
        self,
        where: actions.KeyContext,
        destinations: Callable[[], Sequence[Destination]],
        text: str = "",
        *,
        id: str,  # noqa: A002  (Textual's own name)
    ) -> None:
        super().__init__(text, id=id, highlight_cursor_line=where not in actions.TYPING)
        self._where = where
        self.list_destinations = destinations
        self._actions = {key: action.name for action in actions.actions_for_context(where) for key in action.keys}
        self.menu = CompletionMenu(self, self._accept_completion)
        self._word = ""
        """The word that the menu is for."""
        self._lookup_done = asyncio.Event()
        self._recent: list[str] = []
        """An empty text, followed by the earlier prompts, newest first."""
        self._recalled = 0
        """The index in `_recent` of the text that is shown."""

    def set_text(self, text: str) -> None:
        """Replace the text and put the cursor at its end, without offering to complete its last word."""
        self.load_text(text)
        self.move_cursor(self.document.end)
        self._recalled = 0
        self._close_menu()

    async def on_key(self, event: Key) -> None:
        key = get_original_key_press(event)  # Textual reports Alt+Enter as Enter
        is_modified_enter = key and key.name == "enter" and (key.alt or key.shift)
        action = "new_line" if is_modified_enter else self._actions.get(event.key)
        if event.key == "enter" and action != "new_line" and self.menu.was_browsed:
            action = "complete"  # otherwise Enter keeps its meaning, whether or not a list has just appeared
        # The key is not one of the box's own. Returning leaves it to the text area and the dialog's bindings.
        if not (action and await self.run_own_action(action)):
            if self._where not in actions.TYPING or action in {"suggestion_up", "suggestion_down"}:
                return
            if action:
                self.post_message(self.Acted(action))
            elif event.key != "shift+tab":  # it would move focus away mid-typing
                return
        event.stop()
        event.prevent_default()

    def start_own_action(self, action: str) -> bool:
        """Like `run_own_action`, for a click on a key's hint or the palette."""
        if action in _OWN_ACTIONS:
            self.call_later(self.run_own_action, action)
        return action in _OWN_ACTIONS

    async def run_own_action(self, action: str) -> bool:
        """Run an action if it concerns only this box, and return whether it did."""
        match action:
            case "new_line":
                self.type_text("\n")
            case "complete":
                return await self._complete() or self._leave_or_keep_focus()
            case "suggestion_up" | "suggestion_down" if self.menu.selected:
                self.menu.move(-1 if action == "suggestion_up" else 1)
            case "suggestion_up" | "suggestion_down":
                return await self._recall(1 if action == "suggestion_up" else -1)
            case "back" if self.menu.selected:
                self._close_menu()
            case _:
                return False
        return True

    def _leave_or_keep_focus(self) -> bool:
        """Handle a Tab that completed nothing. Return whether the key is used up, or goes on to the dialog."""
        if self.next_field:
            self.screen.set_focus(self.next_field)
        return self._where in actions.TYPING

    def type_text(self, text: str, replacing: int = 0) -> None:
        """Insert text in place of the selection and of `replacing` characters before it."""
        (row, column), end = sorted(self.selection)
        self.replace(text, (row, column - replacing), end, maintain_selection_offset=False)

    async def edit_in_editor(self, machine_state: MachineState) -> str:
        """Continue in the user's editor. Return an error message, or ""."""
        text, error = await editor.edit_text(self.app, machine_state, self.text)
        self.set_text(text)
        return error

    # -- recall --------------------------------------------------------------------------------------------------------

    async def _recall(self, step: int) -> bool:
        """Show an older or newer prompt. Text that the user has written or changed is never replaced."""
        if not self.text:
            self._recent = ["", *map(show.sanitize_for_editing, await recall.load_recent_prompts())]
            self._recalled = 0
        elif not (self._recalled and self.text == self._recent[self._recalled] and self.cursor_at_end_of_text):
            return False
        index = min(max(self._recalled + step, 0), len(self._recent) - 1)
        self.set_text(self._recent[index])
        self._recent[index] = self.text
        self._recalled = index
        return True

    # -- completion ----------------------------------------------------------------------------------------------------

    @property
    def word_at_cursor(self) -> str:
        """The word that ends at the cursor, if it is of a kind that can be completed."""
        row, column = self.cursor_location
        line = self.document.get_line(row)
        if not self.selection.is_empty or line[column : column + 1].strip():
            return ""
        if self.TAKES_COMMANDS and row == 0 and _COMMAND.fullmatch(line, 0, column):
            return line[:column]
        match = _WORD.search(line, max(0, column - _WORD_CHARS), column)
        return match[0] if match else ""

    @on(TextArea.Changed)
    def _follow_typing(self) -> None:
        word = self.word_at_cursor
        if word == self._word:
            return
        if word and self.has_focus:
            self._start_lookup(word)
        else:
            self._close_menu()

    @on(TextArea.SelectionChanged)
    def _follow_cursor(self) -> None:
        if self._word:
            self._follow_typing()

    def on_blur(self) -> None:
        self._close_menu()

    def on_hide(self) -> None:
        self._close_menu()

    def on_resize(self) -> None:
        self.menu.redraw()

    def _close_menu(self) -> None:
        self._word = self.word_at_cursor
        self._lookup_done.set()
        self.menu.close()

    def _start_lookup(self, word: str) -> None:
        self._word = word
        self._lookup_done = asyncio.Event()
        self.menu.was_browsed = False
        self._look_up(word, self._lookup_done)

    @work(group="completion", exclusive=True, exit_on_error=False)
    async def _look_up(self, word: str, done: asyncio.Event) -> None:
        """Wait for a pause in typing, ask the engine for completions, and fill the menu.

        `done` is set when the lookup ends, which Tab waits for. Closing the menu sets it early, and the result is then
        dropped.
        """
        is_issue = word.startswith("#")
        completions = Completions()
        try:
            await asyncio.sleep(ISSUE_SECS if is_issue else TYPING_SECS)
            destinations = () if done.is_set() else self.list_destinations()
            if destinations:
                client, target = destinations[0]
                completions = await client.run_command(CompleteWord(target, word))
            if not done.is_set():
                if self.menu.parent is None:
                    self.screen.mount(self.menu)
                key = actions.key_label_for("complete", self._where)
                self.menu.offer(completions, f"{key} {'quotes it' if is_issue else 'completes'}")
        finally:
            done.set()

    async def _complete(self) -> bool:
        """Accept the selected completion. Return whether there was one, or may yet be."""
        if not self._word or self._word != self.word_at_cursor:
            return False
        try:
            # In a form, Tab after `#12` means the next field until the issue has been offered.
            if not self._word.startswith("#") or self._where in actions.TYPING:
                await asyncio.wait_for(self._lookup_done.wait(), ACCEPT_SECS)
        except TimeoutError:
            return True
        return self._accept_completion()

    def _accept_completion(self) -> bool:
        item = self.menu.selected
        if item is None or not self._lookup_done.is_set():
            return False
        text = show.sanitize_for_editing(item.text)
        # A folder stays open, so that its files are offered next.
        text = text.removesuffix('"') if text.endswith(("/", '/"', "\n")) else f"{text} "
        self.menu.close()
        self.type_text(text, replacing=len(self._word))
        return True
