"""Shared behavior of confirmation dialogs: buttons that show their keys, and arrow key navigation.

A button's key is a letter of its label, or its number: `Cancel (n)`, `Yes, end (y)`, `End and remove (R)`, `Codex (2)`.
The main button has the variant `primary`, and only a button that destroys something has `error`.

The user may type text meant for an agent while the agent list has focus. An `x` or `M` in that text opens a
confirmation, and a later `y` would accept it. So `y` confirms only if it looks like an answer, not part of a word.
"""

import math
from collections.abc import Sequence

from textual import on
from textual.containers import VerticalScroll
from textual.content import Content
from textual.events import Key, Resize, Show
from textual.widgets import Button
lazy from textual.timer import Timer
lazy from textual.widgets.button import ButtonVariant

from sot_tui.screens import actions
from sot_tui.screens.answers import guards
from sot_tui.screens.answers.guards import PAUSE_SECS
from sot_tui.screens.base_screen import Dialog
lazy from sot_tui.screens.window_state import MachineState

NEXT_LETTER_SECS = 0.3
"""A `y` pressed just after the question appeared waits this long, and is dropped if another key follows."""
REACTION_SECS = 0.3
"""A key that follows a question sooner than this was on its way before the question could be seen."""
_CONFIRMING_ACTIONS = frozenset({"confirm", "confirm_alternative", "discard"})
_BUTTON_GAP_CELLS = 3
"""A button's padding and margin in a narrow window."""


class ActionButton(Button):
    """A button that stands for one of its dialog's actions. `YesNoDialog.run_action_of_button` runs it."""

    def __init__(
        self,
        text: str,
        action_name: str,
        *,
        id: str,  # noqa: A002  (Textual's name)
        variant: ButtonVariant = "default",
    ) -> None:
        super().__init__(Content(text), variant, id=id, compact=True)
        self.action_name = action_name


class ConfirmationButton(ActionButton):
    """An action's button whose label ends in its key, as in `Cancel (n)`."""

    def __init__(
        self,
        text: str,
        action_name: str,
        *,
        id: str,  # noqa: A002  (Textual's name)
        variant: ButtonVariant = "default",
        number: int = 0,
    ) -> None:
        """`number` is its key, for a choice among equals."""
        super().__init__(text, action_name, id=id, variant=variant)
        self.text = text
        self._number = number
        self.key = ""
        """The key that its label shows. The action's own keys work too."""
        self.shown_at = math.inf
        """When the button last appeared, by the monotonic clock."""

    def on_show(self, event: Show) -> None:
        self.shown_at = event.time

    def on_hide(self) -> None:
        self.shown_at = math.inf

    def set_text(self, text: str) -> None:
        self.text = text
        if self.is_attached:
            self.on_mount()

    def on_mount(self) -> None:
        if isinstance(self.screen, YesNoDialog):
            self.screen.update_button_labels()

    def choose_key(self, where: actions.KeyContext, earlier: Sequence[ConfirmationButton]) -> None:
        """Choose a key that fits the label, and that neither an action nor an `earlier` button has."""
        self.key = actions.format_shortest_key(self.action_name, where)
        if not self.key or actions.is_rebound(self.action_name, where):
            return
        # The key is a capital, because doubled letters are common in stray text, and a second press passes the guard.
        # Words that no earlier button has are tried first.
        shared = {"and", *(word for button in earlier for word in button.text.lower().split())}
        words = sorted(self.text.lower().split(), key=shared.__contains__)
        candidates = [word[0].upper() for word in words] + list("".join(words).upper())
        if self._number:
            candidates = [str(self._number)]
        elif self.action_name in {"back", "confirm"} or self.key == candidates[0].lower():
            return
        taken = {button.key for button in earlier}
        for key in candidates:
            is_free = actions.find_action_name_for_character(key, where) in {None, self.action_name}
            if is_free and key.isalnum() and key.isascii() and key not in taken:
                self.key = key
                return

    def format_label(self, *, short: bool) -> str:
        text = self.text
        if self.key == "y" and self.action_name == "confirm":
            text = "Yes" if short else f"Yes, {text[:1].lower()}{text[1:]}"
        return f"{text} ({self.key})" if self.key else text


class YesNoDialog[T](Dialog[T]):
    """Base class of every dialog that asks for confirmation. It needs a `ConfirmationButton` for `confirm`."""

    MAX_WIDTH = 90
    """Must match the style sheet."""
    SCROLLED = ""
    """The id of the part that the arrow and page keys scroll, if there is one."""
    ASKS_AFTER_WAIT = False
    """Whether the question appears only after a wait, so that a habitual `y` can meet it at any moment."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self._letter_at = -math.inf
        """When the last character was typed."""
        self._stray_text_at = -math.inf
        """When the last stray character was typed: one that means nothing in this dialog, or one soon after."""
        self._delayed_yes: Timer | None = None
        self._confirming_action = "confirm"
        """The confirming action whose key was pressed last."""

    def observe_key_before_dispatch(self, event: Key) -> None:
        """Record when letters are typed, so that a `y` in the middle of a word is not taken as confirmation."""
        # Another key came while a `y` was waiting, so that `y` was part of a word.
        if self._delayed_yes is not None:
            self._delayed_yes.stop()
            self._delayed_yes = None
            self._stray_text_at = event.time
            self._ask_to_press_again()
        if event.is_printable and event.character and not self.is_text_field_focused:
            self._letter_at = event.time
            button = self._find_button_with_own_key(event)
            name = (
                button.action_name
                if button
                else actions.find_action_name_for_character(event.character, self.KEY_CONTEXT)
            )
            name = name or self.find_list_action(event)
            is_unused = name is None or (name in _CONFIRMING_ACTIONS and self._find_button(name) is None)
            if is_unused or (name not in _CONFIRMING_ACTIONS and event.time - self._stray_text_at < PAUSE_SECS):
                self._stray_text_at = event.time

    def _find_button_with_own_key(self, event: Key) -> ConfirmationButton | None:
        """Return the button whose label names this key, unless the table of actions binds that key anyway."""
        character = event.character
        if (
            not character
            or self.is_text_field_focused
            or actions.find_action_name_for_character(character, self.KEY_CONTEXT)
        ):
            return None
        return next((button for button in self.query(ConfirmationButton) if button.key == character), None)

    @on(Key)
    async def _press_button_by_its_own_key(self, event: Key) -> None:
        button = self._find_button_with_own_key(event)
        if button:
            event.stop()
            await self.action_act(button.action_name)

    async def run_action_of_button(self, button: Button) -> None:
        if isinstance(button, ActionButton):
            await self.action_act(button.action_name)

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
        state = self.machine_state
        button = self._find_button(name) if name in _CONFIRMING_ACTIONS else None
        # Only a letter key needs the guard. A click or Enter acts at once.
        if button is None or state.dashboard.typed_at != self._letter_at or self.explain_why_action_unavailable(name):
            await super().action_act(name, key)
            return
        shown_at = button.shown_at
        self._confirming_action = name
        # The key was typed before the button could be seen, or in the middle of other text.
        seen_at = shown_at + REACTION_SECS if self.ASKS_AFTER_WAIT else shown_at
        is_unseen = state.dashboard.typed_at - state.dashboard.screen_lag < seen_at
        if is_unseen or state.dashboard.typed_at - self._stray_text_at < PAUSE_SECS:
            self._stray_text_at = -math.inf  # so that pressing it again works at once
            self._ask_to_press_again()
        elif guards.is_too_soon_to_answer(state.dashboard, shown_at):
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
        button = self._find_button(self._confirming_action)
        if button:
            self._set_border_subtitle(f"Typed ahead? Press {button.key} again")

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
        super().update_key_hint_line()
        self.update_button_labels()

    @on(Resize)
    def update_button_labels(self) -> None:
        """Show each button's key. If the buttons do not fit, drop their padding and the verb after "Yes".

        While a text field has focus, a letter would be typed into it. The key is then replaced by padding, so that the
        buttons do not move.
        """
        keyed = list(self.query(ConfirmationButton))
        for at, button in enumerate(keyed):
            button.choose_key(self.KEY_CONTEXT, keyed[:at])
        row = [button for button in (keyed[0], *keyed[0].siblings) if isinstance(button, Button)] if keyed else []
        labels = {button: str(button.label) for button in row}
        labels |= {button: button.format_label(short=False) for button in keyed}
        shown = [label for button, label in labels.items() if button.display]
        fits = sum(len(label) + _BUTTON_GAP_CELLS for label in shown) <= self.usable_width(self.MAX_WIDTH)
        for other in row:
            other.styles.line_pad = 1 if fits else 0
        for button in keyed:
            label = button.format_label(short=not fits)
            if len(button.key) == 1 and self.is_text_field_focused:
                label = button.text.center(len(label))
            if str(button.label) != label:
                button.label = Content(label)
                button.refresh(layout=True)

    def action_previous_button(self) -> None:
        self.focus_previous("Button")

    def action_next_button(self) -> None:
        self.focus_next("Button")

    @property
    def _scrollable_body(self) -> VerticalScroll:
        return self.get_cached_child(self.SCROLLED, VerticalScroll)

    def action_up(self) -> None:
        self._scrollable_body.scroll_up(animate=False)

    def action_down(self) -> None:
        self._scrollable_body.scroll_down(animate=False)

    def action_page_up(self) -> None:
        self._scrollable_body.scroll_page_up(animate=False)

    def action_page_down(self) -> None:
        self._scrollable_body.scroll_page_down(animate=False)
