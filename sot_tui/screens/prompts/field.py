"""A text field of several lines in which Enter submits."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.message import Message

from sot_tui.screens import actions
from sot_tui.screens.messages.compose import Writing
from sot_tui.screens.terminal_driver import key_for_row

if TYPE_CHECKING:
    from textual.events import Key


class SubmitField(Writing):
    """Reports the keys that the action table has for `where`, and takes all others as text."""

    class Acted(Message):
        """The key of an action was pressed."""

        def __init__(self, action: str) -> None:
            super().__init__()
            self.action = action

    def __init__(self, where: actions.Where, *, id: str) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id, highlight_cursor_line=False)
        self._actions = {key: action.name for action in actions.of(where) for key in action.keys}

    async def _on_key(self, event: Key) -> None:
        key = key_for_row(event)  # Textual takes Alt+Enter for Enter
        action = "new_line" if key and key.name == "enter" and (key.alt or key.shift) else self._actions.get(event.key)
        if action == "new_line":
            self.insert("\n")
        elif action:
            self.post_message(self.Acted(action))
        elif event.key not in {"tab", "shift+tab"}:  # they would move the focus, and the next letters with it
            return
        event.stop()
        event.prevent_default()
