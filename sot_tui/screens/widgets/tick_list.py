"""A list of checkboxes inside a dialog's form."""

from textual.widgets import OptionList
lazy from textual.events import Key

from sot_tui.screens.base_screen import LINES_BY_LIST_ACTION, Dialog


class TickList(OptionList):
    """Space, Enter or a click selects a line. The arrow keys go on to the next field at either end.

    `j` and `k` stop at the ends, because the next field may be a text that they would be typed into.
    """

    def on_key(self, event: Key) -> None:
        index = self.highlighted or 0
        last = self.option_count - 1
        action = event.key if event.key in {"up", "down"} else self.query_ancestor(Dialog).find_list_action(event)
        if event.key == "space":
            self.action_select()
        elif event.key == "up" and index == 0:
            self.screen.focus_previous()
        elif event.key == "down" and index == last:
            self.screen.focus_next()
        elif action:
            self.highlighted = max(0, min(last, index + LINES_BY_LIST_ACTION[action]))
        else:
            return
        event.stop()
        event.prevent_default()
