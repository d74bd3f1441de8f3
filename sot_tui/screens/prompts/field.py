"""A multi-line text field in which Enter submits."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.message import Message

from sot_tui.screens import actions
from sot_tui.screens.internals.terminal_driver import get_original_key_press
from sot_tui.screens.messages.compose import SanitizedTextArea

if TYPE_CHECKING:
    from textual.events import Key


class ActionKeyTextArea(SanitizedTextArea):
    """A text area in which some keys trigger actions instead of typing text.

    `where` names the set of key bindings to use. Pressing one of those keys posts `Acted`.
    """

    class Acted(Message):
        """Posted when the user presses a key that is bound to an action."""

        def __init__(self, action: str) -> None:
            super().__init__()
            self.action = action

    def __init__(self, where: actions.KeyContext, *, id: str) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id, highlight_cursor_line=False)
        self._actions = {key: action.name for action in actions.actions_for_context(where) for key in action.keys}

    async def on_key(self, event: Key) -> None:
        key = get_original_key_press(event)  # Textual reports Alt+Enter as Enter
        action = "new_line" if key and key.name == "enter" and (key.alt or key.shift) else self._actions.get(event.key)
        if action == "new_line":
            self.insert("\n")
        elif action:
            self.post_message(self.Acted(action))
        elif event.key not in {"tab", "shift+tab"}:  # Tab would move focus away mid-typing
            return
        event.stop()
        event.prevent_default()
