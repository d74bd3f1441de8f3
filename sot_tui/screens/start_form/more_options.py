"""The start form's "More options" line, which stands for the fields that few starts need."""

from collections.abc import Callable

from textual.content import Content
lazy from textual.events import Key

from sot_tui.screens import show


class MoreOptionsLine(show.SanitizedTextWidget, can_focus=True):
    """Says what the folded fields hold. Enter or a click calls `unfold`, and Tab calls `leave`."""

    ALLOW_SELECT = False
    DEFAULT_CSS = """
    MoreOptionsLine { height: auto; }
    MoreOptionsLine:focus { background: $primary 18%; }
    MoreOptionsLine:ansi:focus { background: transparent; text-style: underline; }
    """

    def __init__(self, unfold: Callable[[], None], leave: Callable[[], None]) -> None:
        super().__init__(id="spawn-more")
        self._unfold = unfold
        self._leave = leave

    def show_values(self, values: str) -> None:
        label = "▸ More options (enter)" if self.has_focus else "▸ More options"
        self.set_content(Content.styled(f"{label}   ", "b") + show.make_sanitized_content(values, "$second"))

    def on_click(self) -> None:
        self._unfold()

    def on_key(self, event: Key) -> None:
        if event.key in {"enter", "space", "right"}:
            self._unfold()
        elif event.key == "tab":
            self._leave()
        else:
            return
        event.stop()
        event.prevent_default()
