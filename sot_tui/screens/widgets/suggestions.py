"""An autocomplete list below a text input. The arrow keys select a suggestion; a key or a click accepts it.

The input keeps focus, so the list follows the typing. The owner supplies the suggestions and handles the accepted one.
"""

from collections.abc import Callable, Sequence

lazy from textual.widget import Widget

lazy from sot_tui.screens.widgets.field import TextField
lazy from sot_tui.screens.widgets.lines import LineList


class Autocomplete:
    """Connects a text input to its list of suggestions."""

    def __init__(
        self, field: TextField, lines: LineList, on_accept: Callable[[str], str], container: Widget | None = None
    ) -> None:
        """Connect a text input to the list widget that shows its suggestions.

        `on_accept` takes the accepted suggestion and returns the input's new value. `container` is a widget around the
        list, which is shown and hidden with it.
        """
        self._field = field
        self._lines = lines
        self._accept_callback = on_accept
        self._container = container or lines
        self.select_previous = lines.action_up
        self.select_next = lines.action_down
        lines.can_focus = False
        self._container.display = False

    @property
    def is_open(self) -> bool:
        return bool(self._container.display)

    def show_suggestions(self, suggestions: Sequence[str], max_lines: int) -> None:
        """Show the suggestions in at most `max_lines` lines. The list stays hidden unless the input has focus."""
        self._container.display = bool(suggestions) and self._field.has_focus
        if self.is_open:
            self._lines.styles.height = min(max_lines, len(suggestions))
            self._lines.set_line_keys(suggestions)

    def accept_selected_suggestion(self) -> bool:
        """Put the selected suggestion into the input. Return False if no suggestion is shown."""
        if not (self._field.has_focus and self.is_open and self._lines.selected_key):
            return False
        self._field.value = self._accept_callback(self._lines.selected_key)
        self._field.cursor_position = len(self._field.value)
        self._container.display = False
        return True

    def accept_clicked_suggestion(self) -> None:
        """Accept the clicked suggestion and return focus to the input."""
        self._field.focus()
        self.accept_selected_suggestion()
