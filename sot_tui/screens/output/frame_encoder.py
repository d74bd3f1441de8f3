"""Keeps a copy of what the user's terminal shows, and encodes each Textual update as the changes to that copy.

The copy is only correct if every encoded frame reaches the terminal. Call `forget_screen_contents` if a frame may have
been lost, or if anything else may have drawn on the terminal.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import compress, count
from operator import is_not

lazy from rich.color import ColorSystem

from sot_tui.screens.internals.compositor import ScreenUpdate, get_screen_size, iter_strips_with_positions
from sot_tui.screens.output import scrolling
from sot_tui.screens.output.escape_writer import EscapeWriter
from sot_tui.screens.output.screen_cells import UNKNOWN_CELL, OuterTerminalCell, make_cell, split_into_cells

_MAX_REDRAWN_GAP = 4
"""Redrawing this many unchanged cells is no longer than moving the cursor past them."""
_MIN_SCROLLED_LINES = 3


def has_background_colour_erase(environ: Mapping[str, str]) -> bool:
    """Return whether the terminal fills erased cells with the current background colour.

    GNU Screen does not by default.
    """
    return "STY" not in environ and ("TMUX" in environ or not environ.get("TERM", "").startswith("screen"))


class FrameEncoder:
    """Encodes screen updates for one terminal: it scrolls content that moved, then draws the cells that differ."""

    def __init__(self, *, erases_in_colour: bool = True) -> None:
        self.has_side_margins = False
        """Whether the terminal can scroll a range of columns (DECSLRM). Otherwise only whole lines are scrolled."""
        self._writer = EscapeWriter(erases_in_colour=erases_in_colour)
        self._size = (0, 0)
        # Lines are replaced, never changed in place, so these two can share them.
        self._wanted: list[list[OuterTerminalCell]] = []
        self._shown: list[list[OuterTerminalCell]] = []
        self._cursor: tuple[int, int] | None = None

    def forget_screen_contents(self) -> None:
        """Make the next frame draw every cell."""
        width, height = self._size
        self._shown = [[UNKNOWN_CELL] * width] * height
        self._cursor = None
        self._writer.forget_current_style()

    def encode_frame(self, update: ScreenUpdate, cursor: tuple[int, int], color_system: ColorSystem) -> str:
        """Return the output that applies an update and places the cursor. It is empty if nothing changed."""
        size = get_screen_size(update)
        if size != self._size:
            self._size = size
            self.forget_screen_contents()
            self._wanted = list(self._shown)
        changed_lines = self._apply_compositor_update(update, color_system)
        if changed_lines:
            # Only the widget with the most changed lines is tested for scrolling.
            (left, right), lines = max(changed_lines.items(), key=lambda item: len(item[1]))
            if len(lines) >= _MIN_SCROLLED_LINES:
                self._scroll_if_it_saves_bytes(range(min(lines), max(lines) + 1), left, right)
        for y, (old, new) in enumerate(zip(self._shown, self._wanted, strict=True)):
            if old is not new and old != new:
                for start, end in _find_changed_spans(old, new):
                    self._writer.draw_cells(new, y, start, end)
        self._shown = list(self._wanted)
        if cursor != self._cursor or not self._writer.is_empty:
            self._writer.move_cursor_to(*cursor)
            self._cursor = cursor
        return self._writer.take_buffered_output()

    def _apply_compositor_update(
        self, update: ScreenUpdate, color_system: ColorSystem
    ) -> dict[tuple[int, int], list[int]]:
        """Store an update's cells for the next frame, and return which lines changed.

        Each key of the result is the (start, end) column range of a widget. Its value lists the numbers of the lines
        that changed in that range.
        """
        changed_lines = defaultdict(list)
        for x, y, strip in iter_strips_with_positions(update):
            line = self._wanted[y]
            cells = split_into_cells(strip, color_system)[: max(0, len(line) - x)]
            if cells != line[x : x + len(cells)]:
                self._wanted[y] = _overwrite_cells(line, x, cells)
                changed_lines[x, x + len(cells)].append(y)
        return changed_lines

    def _scroll_if_it_saves_bytes(self, lines: range, left: int, right: int) -> None:
        region = scrolling.find_moved_region(self._shown, self._wanted, lines, left, right)
        if region is None:
            return
        width = self._size[0]
        # Terminals ignore margins around a single column.
        if not self.has_side_margins or right - left < 2 or scrolling.splits_wide_character(self._shown, region):
            region = region._replace(left=0, right=width)
        scrolled = scrolling.simulate_scroll(self._shown, region)
        affected = slice(region.top, region.bottom)
        if scrolling.does_scrolling_save_bytes(self._shown[affected], scrolled, self._wanted[affected]):
            self._writer.scroll(region, width)
            self._shown[affected] = scrolled


def _overwrite_cells(line: list[OuterTerminalCell], x: int, cells: list[OuterTerminalCell]) -> list[OuterTerminalCell]:
    """Return a line with `cells` written at column `x`. A half-overwritten wide character becomes a space."""
    before = line[:x]
    after = line[x + len(cells) :]
    if before and not line[x].text:
        before[-1] = make_cell(" ", before[-1].style)
    if after and not after[0].text:
        after[0] = make_cell(" ", after[0].style)
    return before + cells + after


def _find_changed_spans(
    old: Sequence[OuterTerminalCell], new: Sequence[OuterTerminalCell]
) -> Iterator[tuple[int, int]]:
    """Yield the column ranges of a line that must be redrawn. A range never splits a wide character."""
    # The terminal may have drawn such a line shifted, so a column in it cannot be addressed reliably.
    if scrolling.has_uncertain_width_character(old) or scrolling.has_uncertain_width_character(new):
        yield 0, len(new)
        return
    changed = compress(count(), map(is_not, old, new, strict=False))
    start = last = next(changed)
    for x in changed:
        if x - last > _MAX_REDRAWN_GAP + 1:
            yield _widen_to_whole_characters(new, start, last + 1)
            start = x
        last = x
    yield _widen_to_whole_characters(new, start, last + 1)


def _widen_to_whole_characters(line: Sequence[OuterTerminalCell], start: int, end: int) -> tuple[int, int]:
    # The right half of a wide character has no text.
    if not line[start].text:
        start -= 1
    if end != len(line) and not line[end].text:
        end += 1
    return start, end
