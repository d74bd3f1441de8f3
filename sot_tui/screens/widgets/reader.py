"""A scrollable viewer for long untrusted text. It wraps the text and paints only the visible lines.

A message can have millions of characters, so it is wrapped in chunks, one per event loop iteration, to keep the UI
responsive. Quoted lines are dimmed. All text is sanitized through `show`.
"""

from collections.abc import Iterator
from typing import ClassVar

from rich.segment import Segment
from textual.geometry import Size
from textual.scroll_view import ScrollView
from textual.strip import Strip
lazy from rich.style import Style
lazy from textual.binding import BindingType
lazy from textual.selection import Selection

from sot_tui.screens import actions, show
from sot_tui.screens.widgets.step_keys import ScrollKeysMixin

CHUNK_CHARS = 8000
"""Characters wrapped per event loop iteration; this takes a few milliseconds."""


class TextViewer(ScrollKeysMixin, ScrollView, can_focus=True):
    """A read-only text view that scrolls with the list keys while it has focus."""

    BINDINGS: ClassVar[list[BindingType]] = [*actions.make_key_bindings_for_context(actions.KeyContext.LISTS)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {"reader--quote", "reader--note", "reader--selected"}
    DEFAULT_CSS = """
    TextViewer {
        overflow-x: hidden; overflow-y: auto; scrollbar-size-vertical: 1; scrollbar-gutter: stable;
        background: transparent;
    }
    TextViewer > .reader--quote { color: $faint; text-style: italic; }
    TextViewer > .reader--note { color: $faint; }
    TextViewer > .reader--selected { background: $primary 40%; }
    """

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self._text = self._note = ""
        self._lines: list[tuple[str, str]] = []
        """Each wrapped line with the name of its component class."""
        self._pending_chunks: Iterator[list[tuple[str, str]]] = iter(())
        self._generation = 0

    def show_text(self, text: str, *, note: str = "") -> None:
        """Show untrusted text from the top, with an optional note below it."""
        if (text, note) != (self._text, self._note):
            self._text = text
            self._note = note
            self.scroll_to(y=0, animate=False, immediate=True)
            self._start_wrapping()

    @property
    def text_wrapped_so_far(self) -> str:
        """The text that has been wrapped so far."""
        return "\n".join(line for line, _ in self._lines)

    @property
    def line_width_in_cells(self) -> int:
        """The line width in cells. Space for the scrollbar is always reserved."""
        return self.scrollable_content_region.width

    def on_resize(self) -> None:
        self._start_wrapping()

    # -- wrapping ----------------------------------------------------------------------------------------------------

    def _start_wrapping(self) -> None:
        self._generation += 1
        self._lines = []
        self._pending_chunks = _wrap_in_chunks(self._text, self._note, self.line_width_in_cells)
        self._wrap_next_chunk(self._generation)

    def _wrap_next_chunk(self, generation: int) -> None:
        """Wrap the next chunk of text, unless the text or width has changed since wrapping started."""
        if generation != self._generation:
            return
        chunk = next(self._pending_chunks, None)
        if chunk is not None:
            self._lines += chunk
            self.call_later(self._wrap_next_chunk, generation)
        self.virtual_size = Size(self.line_width_in_cells, len(self._lines))
        self.refresh()

    # -- painting ----------------------------------------------------------------------------------------------------

    def render_line(self, y: int) -> Strip:
        width = self.line_width_in_cells
        index = y + self.scroll_offset.y
        if index >= len(self._lines):
            return Strip.blank(width, self.rich_style)
        line, part = self._lines[index]
        base = self._get_component_rich_style(part) if part else self.rich_style
        strip = Strip(self._highlight_line(line, base, index), show.cell_width(line))
        return strip.adjust_cell_length(width, self.rich_style).apply_offsets(0, index)

    def _highlight_line(self, line: str, base: Style, index: int) -> list[Segment]:
        """Split a line into segments, highlighting the mouse selection."""
        selection = self.text_selection
        span = selection.get_span(index) if selection is not None else None
        if span is None:
            return [Segment(line, base)]
        start = span[0]
        end = len(line) if span[1] == -1 else span[1]
        style = base + self._get_component_rich_style("selected")
        return [Segment(line[:start], base), Segment(line[start:end], style), Segment(line[end:], base)]

    def _get_component_rich_style(self, part: str) -> Style:
        return self.get_visual_style(f"reader--{part}").rich_style

    def get_selection(self, selection: Selection) -> tuple[str, str] | None:
        return selection.extract(self.text_wrapped_so_far), "\n"

    def selection_updated(self, selection: Selection | None) -> None:
        del selection
        self.refresh()

    # -- actions -------------------------------------------------------------------------------------------------------

    def action_first(self) -> None:
        self.move_by_lines(-len(self._lines))

    def action_last(self) -> None:
        self.move_by_lines(len(self._lines))

    def move_by_lines(self, lines: int) -> None:
        """Scroll down, or up for a negative number."""
        self.scroll_to(y=self.scroll_offset.y + lines, animate=False, immediate=True)


def _wrap_in_chunks(text: str, note: str, width: int) -> Iterator[list[tuple[str, str]]]:
    """Wrap `text`, followed by the footnote `note`, to `width` cells. Yield batches of (line, style name) pairs."""
    if not width:
        return
    chunk: list[tuple[str, str]] = []
    chars = 0
    for paragraph in text.replace("\r\n", "\n").split("\n"):
        part = "quote" if paragraph.startswith(">") else ""
        carried = ""
        for start in range(0, max(1, len(paragraph)), CHUNK_CHARS):
            piece = carried + show.sanitize_long_line(paragraph[start : start + CHUNK_CHARS])
            lines = list(show.wrap_text(piece, width))
            # Carry an incomplete last line over to the paragraph's next chunk.
            carried = lines.pop() if start + CHUNK_CHARS < len(paragraph) else ""
            chunk += [(line, part) for line in lines]
            chars += len(piece)
            if chars > CHUNK_CHARS:
                yield chunk
                chunk = []
                chars = 0
    if note:
        chunk += [("", ""), *((line, "note") for line in show.wrap_text(show.sanitize(note), width))]
    yield chunk
