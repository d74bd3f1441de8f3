"""Shared behavior of confirmation dialogs: `y` and `n`, buttons that show those keys, and arrow key navigation.

The user may type text meant for an agent while the agent list has focus. An `x` or `M` in that text opens a
confirmation, and a later `y` would accept it. So `y` confirms only if it looks like an answer, not part of a word.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, TypeVar

from textual.content import Content
from textual.widgets import Button

from sot_tui.screens import actions
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.requests import guards
from sot_tui.screens.requests.guards import PAUSE_SECS

if TYPE_CHECKING:
    from textual.events import Key, Show
    from textual.timer import Timer
    from textual.widgets.button import ButtonVariant

    from sot_tui.screens.window_state import WindowState

T = TypeVar("T")

NEXT_LETTER_SECS = 0.3
"""A `y` pressed just after the question appeared waits this long, and is dropped if another key follows."""
_CONFIRMING_ACTIONS = frozenset({"confirm", "confirm_alternative", "discard"})
_BUTTON_GAP_CELLS = 3
"""A button's padding and margin in a narrow window."""


class ConfirmationButton(Button):
    """The button for one of a dialog's actions. Its label ends in the action's key, as in `Cancel (n)`."""

    def __init__(self, text: str, action_name: str, *, id: str, variant: ButtonVariant = "default") -> None:  # noqa: A002  (Textual's name)
        super().__init__(Content(text), variant, id=id, compact=True)
        self._text, self.action_name = text, action_name
        self.shown_at = math.inf
        """When the button last appeared, by the monotonic clock."""

    def on_show(self, event: Show) -> None:
        self.shown_at = event.time

    def on_hide(self) -> None:
        self.shown_at = math.inf

    def set_text(self, text: str) -> None:
        self._text = text
        self.update_label()

    def update_label(self) -> None:
        """Show the action's current key in the label.

        While a text field has focus, a letter key would be typed into it. The key is then replaced by padding, so that
        the buttons do not move.
        """
        screen = self.screen if self.is_attached else None
        if not isinstance(screen, Dialog):
            return  # the dialog is closing
        key = actions.format_shortest_key(self.action_name, screen.WHERE)
        label = f"{self._text} ({key})" if key else self._text
        if len(key) == 1 and screen.is_text_field_focused:
            label = self._text.center(len(label))
        if str(self.label) != label:
            self.label = Content(label)
            self.refresh(layout=True)

    on_mount = update_label


class YesNoDialog(Dialog[T]):
    """Base class of every dialog that asks for confirmation. It needs a `ConfirmationButton` for `confirm`."""

    def __init__(self, window_state: WindowState) -> None:
        super().__init__(window_state)
        self._letter_at = self._stray_text_at = -math.inf
        """When the last character was typed, and the last one that means nothing in this dialog or follows such."""
        self._delayed_yes: Timer | None = None
        self._confirming_action = "confirm"
        """The confirming action whose key was pressed last."""

    def observe_key_before_dispatch(self, event: Key) -> None:
        """Record when letters are typed, so that a `y` in the middle of a word is not taken as confirmation."""
        if self._delayed_yes is not None:
            self._delayed_yes.stop()
            self._delayed_yes, self._stray_text_at = None, event.time
            self._ask_to_press_again()
        if event.is_printable and event.character and not self.is_text_field_focused:
            self._letter_at = event.time
            name = actions.find_action_name_for_character(event.character, self.WHERE)
            is_unused = name is None or (name in _CONFIRMING_ACTIONS and self._find_button(name) is None)
            if is_unused or (name not in _CONFIRMING_ACTIONS and event.time - self._stray_text_at < PAUSE_SECS):
                self._stray_text_at = event.time

    def _find_button(self, action_name: str) -> ConfirmationButton | None:
        return next((button for button in self.query(ConfirmationButton) if button.action_name == action_name), None)

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "confirm_alternative" and self._find_button(name) is None:
            return "There is no third button here"
        if name == "discard" and self._find_button(name) is None:
            return "There is nothing to discard here"
        return super().explain_why_action_unavailable(name)

    async def action_act(self, name: str, key: str = "") -> None:
        """Run an action, guarding against a `y` that was typed as part of a word.

        Such a key confirms only after a short pause with no further typing, or when it is pressed again.
        """
        state = self.window_state
        button = self._find_button(name) if name in _CONFIRMING_ACTIONS else None
        if button is None or state.typed_at != self._letter_at or self.explain_why_action_unavailable(name):
            await super().action_act(name, key)
            return
        shown_at, self._confirming_action = button.shown_at, name
        if state.typed_at - state.screen_lag < shown_at or state.typed_at - self._stray_text_at < PAUSE_SECS:
            self._stray_text_at = -math.inf  # so that pressing it again works at once
            self._ask_to_press_again()
        elif guards.is_too_soon_to_answer(state, shown_at):
            self._delayed_yes = self.set_timer(NEXT_LETTER_SECS, self._confirm_unless_more_was_typed)
        else:
            await self._run_confirm_action()

    async def _confirm_unless_more_was_typed(self) -> None:
        if self._delayed_yes is not None and self.is_active:
            self._delayed_yes = None
            self.call_later(self._run_confirm_action)

    async def _run_confirm_action(self) -> None:
        self._set_border_subtitle("")
        await super().action_act(self._confirming_action)

    def _ask_to_press_again(self) -> None:
        self._set_border_subtitle(
            f"Typed ahead? Press {actions.format_shortest_key(self._confirming_action, self.WHERE)} again"
        )

    def _set_border_subtitle(self, text: str) -> None:
        for frame in self.query("YesNoDialog > Vertical"):
            frame.border_subtitle = Content(text)

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint.

        The hint for `confirm` is hidden, since its button shows the key.

        That hint does appear while a text field has focus, because the button's letter key would be typed into the
        field.
        """
        return (name != "confirm" or self.is_text_field_focused) and super().should_show_key_hint(name)

    def update_key_hint_line(self) -> None:
        """Update the key hints and the keys in the button labels. Remove the buttons' padding if they do not fit."""
        super().update_key_hint_line()
        keyed = list(self.query(ConfirmationButton)) if self.is_open else []
        for button in keyed:
            button.update_label()
        row = [button for button in (keyed[0], *keyed[0].siblings) if isinstance(button, Button)] if keyed else []
        cells = sum(len(str(button.label)) + _BUTTON_GAP_CELLS for button in row if button.display)
        for other in row:
            other.styles.line_pad = int(cells <= self.usable_width(self.app.size.width))

    def action_previous_button(self) -> None:
        self.focus_previous("Button")

    def action_next_button(self) -> None:
        self.focus_next("Button")
