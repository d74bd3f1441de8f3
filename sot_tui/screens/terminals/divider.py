"""The line at the pane's left edge. It changes with each entering and leaving, so it draws without laying out text."""

from typing import ClassVar

from rich.segment import Segment
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget
lazy from textual.events import MouseDown, MouseMove
lazy from textual.geometry import Region


class PaneDivider(Widget):
    """A thin line, which is coloured while the pane is entered and thick beside a question that can be answered.

    Beside the list, the user can drag it.
    """

    ALLOW_SELECT = False
    COMPONENT_CLASSES: ClassVar[set[str]] = {"divider--watched", "divider--entered", "divider--question"}
    DEFAULT_CSS = """
    PaneDivider > .divider--watched { color: $foreground 20%; }
    PaneDivider > .divider--entered { color: $primary; }
    PaneDivider > .divider--question { color: $state-blocked; }
    """

    class Dragged(Message):
        """Posted while the user drags the divider, with the window's column that it should move to."""

        def __init__(self, column: int) -> None:
            super().__init__()
            self.column = column

        def can_replace(self, message: Message) -> bool:
            return isinstance(message, PaneDivider.Dragged)

    def __init__(self) -> None:
        super().__init__(id="divider")
        self.thick_lines = range(0)
        self._is_beside_list = False
        self._is_entered = False
        self._grabbed_at = 0
        """The column of this widget at which the drag began."""

    def on_mouse_down(self, event: MouseDown) -> None:
        if self._is_beside_list and event.button == 1:
            self._grabbed_at = event.x
            self.capture_mouse()

    def on_mouse_move(self, event: MouseMove) -> None:
        if self.app.mouse_captured is not self:
            return
        if event.button:
            self.post_message(self.Dragged(event.screen_x - self._grabbed_at))
        else:  # the button was released outside the window
            self.release_mouse()

    def on_mouse_up(self) -> None:
        self.release_mouse()

    def show_state(self, thick_lines: range, *, is_beside_list: bool, is_entered: bool) -> None:
        if (thick_lines, is_beside_list, is_entered) != (self.thick_lines, self._is_beside_list, self._is_entered):
            self.thick_lines = thick_lines
            self._is_beside_list = is_beside_list
            self._is_entered = is_entered
            self.refresh()

    def render_lines(self, crop: Region) -> list[Strip]:
        """Render each kind of line once, and repeat it."""
        strips: dict[bool, Strip] = {}
        for y in crop.line_range:
            is_thick = y in self.thick_lines
            if is_thick not in strips:
                strips[is_thick] = super().render_lines(crop._replace(y=y, height=1))[0]
        return [strips[y in self.thick_lines] for y in crop.line_range]

    def render_line(self, y: int) -> Strip:
        if y in self.thick_lines:
            character = "┃" if self._is_beside_list else "▌"
            part = "question"
        else:
            character = "│" if self._is_beside_list or self._is_entered else " "
            part = "entered" if self._is_entered else "watched"
        width = self.outer_size.width
        return Strip([Segment(character.ljust(width), self.get_visual_style(f"divider--{part}").rich_style)], width)
