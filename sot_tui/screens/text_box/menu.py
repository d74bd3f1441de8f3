"""The list of completions that floats beside a text box's cursor."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.content import Content
from textual.geometry import Offset

from sot_tui.engine.client import Completion, Completions
from sot_tui.screens import show

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.events import Click
    from textual.widgets import TextArea

_ROWS, _MAX_CELLS, _BORDER = 6, 72, 2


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
        self._field, self._accept = field, accept
        self._completions, self._index, self._top = Completions(), 0, 0
        self.was_browsed = False
        """The user has moved the selection."""

    @property
    def selected(self) -> Completion | None:
        return self._completions.items[self._index] if self._completions.items else None

    def offer(self, completions: Completions, hint: str = "") -> None:
        self._completions, self._index, self._top, self.was_browsed = completions, 0, 0, False
        self.display = bool(completions.items or completions.fault)
        self.border_subtitle = show.make_sanitized_content(hint if completions.items else "")
        self.redraw()

    def close(self) -> None:
        if self._completions != Completions():
            self.offer(Completions())

    def move(self, step: int) -> None:
        self._index, self.was_browsed = (self._index + step) % len(self._completions.items), True
        self.redraw()

    def redraw(self) -> None:
        """Draw the list below the cursor's line, or above it if it does not fit there."""
        if self._completions == Completions():
            return
        items, field = self._completions.items, self._field
        line, width = field.cursor_screen_offset.y, min(field.region.width, _MAX_CELLS)
        below = field.screen.size.height - line - 1
        count = max(1, min(_ROWS, len(items), max(line, below) - _BORDER))
        self._top = min(max(self._top, self._index - count + 1), self._index)
        cells, height = width - _BORDER, count + _BORDER
        rows = [self._paint(index, cells) for index in range(len(items))[self._top : self._top + count]]
        fault = show.fit_to_width(f" {show.sanitize(self._completions.fault)}", cells)
        self.set_content(Content("\n").join(rows) if rows else Content.styled(fault, "$second"))
        self.styles.width, self.styles.height = width, height
        if below > min(line, _ROWS + _BORDER):
            top = line + 1
        else:
            covers_no_text = field.region.y >= height and line - field.region.y <= _ROWS
            top = max(0, (field.region.y if covers_no_text else line) - height)
        self.absolute_offset = Offset(field.region.x, top)
        self.refresh(layout=True)

    def _paint(self, index: int, cells: int) -> Content:
        item, is_selected = self._completions.items[index], index == self._index
        label = show.sanitize(item.label or item.text)
        if len(label) > cells - 2:  # a path's end tells the most
            label = "…" + label[3 - cells :]
        label = f"{'▌' if is_selected else ' '}{label} "
        row = Content(show.fit_to_width(f"{label} {show.sanitize(item.detail)}".rstrip(), cells))
        return row.stylize("b $primary" if is_selected else "", 0, len(label)).stylize("$second", len(label))

    def on_click(self, event: Click) -> None:
        event.stop()
        if self._completions.items and (offset := event.get_content_offset(self)) is not None:
            self._index = self._top + offset.y
            self._accept()
