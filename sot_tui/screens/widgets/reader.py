"""A scrollable viewer for long untrusted text. It wraps the text and paints only the visible lines.

A message can have millions of characters, so it is wrapped in chunks, one per event loop iteration, to keep the UI
responsive. Quoted lines are dimmed and search terms are highlighted. All text is sanitized through `show`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar

from rich.segment import Segment
from textual.geometry import Size
from textual.scroll_view import ScrollView
from textual.strip import Strip

from sot_tui.screens import actions, show
from sot_tui.screens.widgets.step_keys import StepKeys

if TYPE_CHECKING:
    from collections.abc import Iterator

    from rich.style import Style
    from textual.binding import BindingType
    from textual.selection import Selection

PART_CHARS = 8000
"""Characters wrapped per event loop iteration; this takes a few milliseconds."""


class Reader(StepKeys, ScrollView, can_focus=True):
    """A read-only text view that scrolls with the list keys while it has focus."""

    BINDINGS: ClassVar[list[BindingType]] = [*actions.bindings(actions.Where.LINES)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {"reader--quote", "reader--hit", "reader--note", "reader--selected"}
    DEFAULT_CSS = """
    Reader {
        overflow-x: hidden; overflow-y: auto; scrollbar-size-vertical: 1; scrollbar-gutter: stable;
        background: transparent;
    }
    Reader > .reader--quote { color: $faint; text-style: italic; }
    Reader > .reader--hit { background: $accent 35%; text-style: bold; }
    Reader > .reader--note { color: $faint; }
    Reader > .reader--selected { background: $primary 40%; }
    """

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self._text = self._note = ""
        self._words: tuple[str, ...] = ()
        self._lines: list[tuple[str, str]] = []
        """Each wrapped line with the name of its component class."""
        self._left: Iterator[list[tuple[str, str]]] = iter(())
        self._turn = 0

    def read(self, text: str, *, note: str = "", words: tuple[str, ...] = ()) -> None:
        """Show untrusted text from the top, with an optional note below it and search terms highlighted."""
        if (text, note, words) != (self._text, self._note, self._words):
            self._text, self._note, self._words = text, note, tuple(word.lower() for word in words if word)
            self.scroll_to(y=0, animate=False, immediate=True)
            self._wrap()

    @property
    def shown(self) -> str:
        """The text that has been wrapped so far."""
        return "\n".join(line for line, _ in self._lines)

    @property
    def room(self) -> int:
        """The line width in cells. Space for the scrollbar is always reserved."""
        return self.scrollable_content_region.width

    def on_resize(self) -> None:
        self._wrap()

    # -- wrapping ----------------------------------------------------------------------------------------------------

    def _wrap(self) -> None:
        self._turn += 1
        self._lines = []
        self._left = _wrapped(self._text, self._note, self.room)
        self._go_on(self._turn)

    def _go_on(self, generation: int) -> None:
        """Wrap the next chunk, unless the text or width has changed since this run started."""
        if generation != self._turn:
            return
        chunk = next(self._left, None)
        if chunk is not None:
            self._lines += chunk
            self.call_later(self._go_on, generation)
        self.virtual_size = Size(self.room, len(self._lines))
        self.refresh()

    # -- painting ----------------------------------------------------------------------------------------------------

    def render_line(self, y: int) -> Strip:
        width, index = self.room, y + self.scroll_offset.y
        if index >= len(self._lines):
            return Strip.blank(width, self.rich_style)
        line, part = self._lines[index]
        base = self._style(part) if part else self.rich_style
        strip = Strip(self._segments(line, base, index), show.width(line)).adjust_cell_length(width, self.rich_style)
        return strip.apply_offsets(0, index)

    def _segments(self, line: str, base: Style, index: int) -> list[Segment]:
        """Split a line into segments, highlighting the mouse selection or, without one, the search matches."""
        selection = self.text_selection
        span = selection.get_span(index) if selection is not None else None
        if span is not None:
            start, end = span[0], len(line) if span[1] == -1 else span[1]
            spans, style = [(start, end)], base + self._style("selected")
        else:
            spans, style = _hits(line, self._words), base + self._style("hit")
        pieces: list[Segment] = []
        done = 0
        for start, end in spans:
            pieces += [Segment(line[done:start], base), Segment(line[start:end], style)]
            done = end
        return [*pieces, Segment(line[done:], base)]

    def _style(self, part: str) -> Style:
        return self.get_visual_style(f"reader--{part}").rich_style

    def get_selection(self, selection: Selection) -> tuple[str, str] | None:
        return selection.extract(self.shown), "\n"

    def selection_updated(self, selection: Selection | None) -> None:
        del selection
        self.refresh()

    # -- actions -------------------------------------------------------------------------------------------------------

    def action_first(self) -> None:
        self.step(-len(self._lines))

    def action_last(self) -> None:
        self.step(len(self._lines))

    def step(self, lines: int) -> None:
        """Scroll down, or up for a negative number."""
        self.scroll_to(y=self.scroll_offset.y + lines, animate=False, immediate=True)


def _wrapped(text: str, note: str, width: int) -> Iterator[list[tuple[str, str]]]:
    """Yield the wrapped lines of the text in chunks, followed by those of the note."""
    if not width:
        return
    chunk: list[tuple[str, str]] = []
    chars = 0
    for paragraph in text.replace("\r\n", "\n").split("\n"):
        part = "quote" if paragraph.startswith(">") else ""
        carried = ""
        for start in range(0, max(1, len(paragraph)), PART_CHARS):
            piece = carried + show.paragraph(paragraph[start : start + PART_CHARS])
            lines = list(show.folded(piece, width))
            # Carry an incomplete last line over to the paragraph's next chunk.
            carried = lines.pop() if start + PART_CHARS < len(paragraph) else ""
            chunk += [(line, part) for line in lines]
            chars += len(piece)
            if chars > PART_CHARS:
                yield chunk
                chunk, chars = [], 0
    if note:
        chunk += [("", ""), *((line, "note") for line in show.folded(show.plain(note), width))]
    yield chunk


def _hits(line: str, words: tuple[str, ...]) -> list[tuple[int, int]]:
    """Return the non-overlapping spans where the search terms occur in a line, from left to right."""
    lowered = line.lower()
    if not words or len(lowered) != len(line):
        return []
    matches: list[tuple[int, int]] = []
    for word in words:
        at = lowered.find(word)
        while at >= 0:
            matches.append((at, at + len(word)))
            at = lowered.find(word, at + len(word))
    spans: list[tuple[int, int]] = []
    for start, end in sorted(matches):
        if not spans or start >= spans[-1][1]:
            spans.append((start, end))
    return spans
