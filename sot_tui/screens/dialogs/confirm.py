"""A confirmation dialog that lists the consequences of an action. Cancel has focus by default."""

from textual import on
from textual.containers import Horizontal, Vertical, VerticalScroll
from textual.content import Content
from textual.widgets import Button
lazy from textual.app import ComposeResult
lazy from textual.widgets.button import ButtonVariant

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.window_state import MachineState

DISCARD = 3
_MAX_LINES = 4
"""Maximum number of lines for each listed consequence."""
_FRAME_ROWS = 8
"""Rows of the top bar, the border, the buttons, the key hints and the blank lines between them."""


class Dangerous(str):
    """A verb that destroys something, or widens what an agent may do. Its button is red."""

    __slots__ = ()


class ConfirmDialog(YesNoDialog[int]):
    """A confirmation dialog. Returns 1 for the main action, 2 for the alternative, `DISCARD`, or 0 if cancelled."""

    KEY_CONTEXT = KeyContext.CONFIRM
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#confirm-no"
    MAX_WIDTH = 76
    SCROLLED = "confirm-body"
    NUMBERED = False
    BACK_LABEL = "Cancel"
    EXTRA_ROWS = 0
    """Rows that a subclass needs for its own widgets."""

    def __init__(
        self,
        machine_state: MachineState,
        question: str,
        lines: tuple[tuple[str, str], ...],
        verb: str,
        *other_verbs: str,
        focus_confirm: bool = False,
        offers_discard: bool = False,
    ) -> None:
        """`verb` labels the main button and `other_verbs` up to two more.

        A third verb takes the place, the action and the result of Discard.

        Set `focus_confirm` for a harmless action: the main button then has focus, so Enter confirms.
        """
        super().__init__(machine_state)
        self._question = question
        self._lines = lines
        self._verb = verb
        self._other_verb = other_verbs[0] if other_verbs else ""
        self._third_verb = other_verbs[1] if len(other_verbs) > 1 else ""
        self._focus_confirm = focus_confirm
        self._offers_discard = offers_discard
        self._scrolls = False

    def compose(self) -> ComposeResult:
        with Vertical(id="confirm", classes="dangerous" if isinstance(self._verb, Dangerous) else ""):
            yield show.make_text_line(self._question, "b", id="confirm-question")
            with VerticalScroll(id="confirm-body", can_focus=False):
                yield show.SanitizedTextWidget(id="confirm-lines")
            with Horizontal(
                id="confirm-buttons", classes="three" if self._other_verb or self._offers_discard else ""
            ) as buttons:
                has_last_button = self._offers_discard or bool(self._third_verb)
                buttons.set_class(bool(self._other_verb) and has_last_button, "four", update=False)
                yield ConfirmationButton(self.BACK_LABEL, "back", id="confirm-no")
                yield self._make_button(self._verb, "confirm", "confirm-yes", 1)
                if self._other_verb:
                    yield self._make_button(self._other_verb, "confirm_alternative", "confirm-other", 2)
                if self._third_verb:
                    yield self._make_button(self._third_verb, "discard", "confirm-third", 3)
                elif self._offers_discard:
                    yield ConfirmationButton("Discard", "discard", id="confirm-discard", variant="error")
            yield KeyHintLine(KeyContext.CONFIRM)

    def _make_button(self, verb: str, action_name: str, name: str, choice: int) -> ConfirmationButton:
        variant: ButtonVariant = "primary" if choice == 1 else "default"
        if isinstance(verb, Dangerous):
            variant = "error"
        return ConfirmationButton(verb, action_name, id=name, variant=variant, number=choice if self.NUMBERED else 0)

    def on_mount(self) -> None:
        self.on_resize()
        if self._focus_confirm:
            self.set_focus(self.get_cached_child("confirm-yes", Button))

    def on_resize(self) -> None:
        """Wrap the consequences. If they are too long they scroll, so that the buttons stay visible."""
        width = self.usable_width(self.MAX_WIDTH)
        question_rows = len(list(show.wrap_text(show.sanitize(self._question), width)))
        room = max(2, self.app.size.height - _FRAME_ROWS - question_rows - self.EXTRA_ROWS)
        text = self._format_consequences(width)
        scrolls = len(text.split()) > room
        if scrolls:
            text = self._format_consequences(width - 1)  # the scrollbar takes a cell
        self.set_widget_text("confirm-lines", text)
        self._scrollable_body.styles.max_height = room
        self._scrolls = scrolls
        self.update_key_hint_line()

    def should_show_key_hint(self, name: str) -> bool:
        if self.is_text_field_focused:
            return name in {"submit", "back"}  # the field takes the other keys
        return self._scrolls if name == "down" else super().should_show_key_hint(name)

    def explain_why_action_unavailable(self, name: str) -> str:
        # Without a field, Ctrl+S may be a second press that was meant for the text box which opened this dialog.
        if name == "submit" and not self.is_text_field_focused:
            return "Choose one of the buttons"
        return super().explain_why_action_unavailable(name)

    def _format_consequences(self, width: int) -> Content:
        label_cells = max(show.cell_width(label) for label, _ in self._lines) + 2
        return Content("\n").join(
            show.format_with_hanging_indent(label, text, width, label_cells, _MAX_LINES) for label, text in self._lines
        )

    @on(Button.Pressed, "#confirm-no")
    def action_back(self) -> None:
        self.dismiss(0)

    @on(Button.Pressed, "#confirm-yes")
    def _dismiss_with_primary_choice(self) -> None:
        self.dismiss(1)

    @on(Button.Pressed, "#confirm-other")
    def _dismiss_with_secondary_choice(self) -> None:
        self.dismiss(2)

    @on(Button.Pressed, "#confirm-discard, #confirm-third")
    def action_discard(self) -> None:
        self.dismiss(DISCARD)

    def _find_button(self, action_name: str) -> ConfirmationButton | None:
        """Return an action's button. Without a second verb, the alternative's key belongs to Discard."""
        is_third = action_name == "confirm_alternative" and not self._other_verb
        return super()._find_button("discard" if is_third else action_name)

    def action_confirm(self) -> None:
        """Take the main action, unless its button is disabled."""
        self.get_cached_child("confirm-yes", Button).press()

    action_submit = action_confirm

    def action_confirm_alternative(self) -> None:
        self.get_cached_child("confirm-other" if self._other_verb else "confirm-discard", Button).press()

    def action_press_button(self) -> None:
        if isinstance(self.focused, Button):
            self.focused.press()


class ChoiceDialog(ConfirmDialog):
    """A choice between two equal ways, rather than a yes or no. Its buttons are numbered."""

    NUMBERED = True
