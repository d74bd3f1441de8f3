"""Finds content that moved up or down between two frames, so that the terminal can scroll it instead of redrawing it.

A wrong guess only costs bytes: whatever still differs after the scroll is drawn as usual.
"""

from collections import Counter
from collections.abc import Sequence
from itertools import compress
from operator import attrgetter, is_not
from typing import NamedTuple

from sot_tui.screens.output.screen_cells import UNKNOWN_CELL, OuterTerminalCell

type Lines = Sequence[list[OuterTerminalCell]]

_SCROLL_BYTES = 40
_MOVE_BYTES = 8
_STYLE_BYTES = 20
"""Typical lengths of the escape sequences, for estimates."""
_IS_BLANK = attrgetter("is_blank")
_STYLE = attrgetter("style")
_HAS_UNCERTAIN_WIDTH = attrgetter("has_uncertain_width")


class ScrollRegion(NamedTuple):
    """A rectangle whose content moves up by `distance` lines, or down if negative. Bottom and right are exclusive."""

    top: int
    bottom: int
    left: int
    right: int
    distance: int


def has_uncertain_width_character(line: Sequence[OuterTerminalCell]) -> bool:
    """Return whether the terminal may disagree about this line's character widths, and so draw it shifted."""
    return any(map(_HAS_UNCERTAIN_WIDTH, line))


def find_moved_region(old: Lines, new: Lines, lines: range, left: int, right: int) -> ScrollRegion | None:
    """Return the part of a rectangle that moved up or down.

    If lines moved by different distances, the most common distance is used.
    """
    before = {y: tuple(old[y][left:right]) for y in lines}
    after = {y: tuple(new[y][left:right]) for y in lines}
    old_position = {cells: y for y, cells in before.items()}
    occurrences = Counter(before.values())  # a repeated line, such as a blank one, could have come from anywhere
    distances = Counter(old_position[cells] - y for y, cells in after.items() if occurrences[cells] == 1)
    del distances[0]
    if not distances:
        return None
    distance, _ = distances.most_common(1)[0]
    moved = [y for y in lines if after[y] == before.get(y + distance)]
    return ScrollRegion(moved[0] + min(distance, 0), moved[-1] + 1 + max(distance, 0), left, right, distance)


def splits_wide_character(screen: Lines, region: ScrollRegion) -> bool:
    """Return whether a wide character lies across the region's left or right edge."""
    edges = [x for x in (region.left, region.right) if x < len(screen[0])]
    return any(not line[x].text for line in screen[region.top : region.bottom] for x in edges)


def simulate_scroll(screen: Lines, region: ScrollRegion) -> list[list[OuterTerminalCell]]:
    """Return the region's lines after a scroll. Vacated cells are unknown, since terminals fill them differently."""
    top, bottom, left, right, distance = region
    unknown = [UNKNOWN_CELL] * len(screen[0])
    lines = list(screen[top:bottom])
    if right - left < len(unknown):
        # Such a line may be drawn shifted, so the margins may cut it at other characters than expected.
        lines = [unknown if has_uncertain_width_character(line) else line for line in lines]
    sources = [lines[y + distance] if 0 <= y + distance < len(lines) else unknown for y in range(len(lines))]
    return [line[:left] + source[left:right] + line[right:] for line, source in zip(lines, sources, strict=True)]


def does_scrolling_save_bytes(unscrolled: Lines, scrolled: Lines, wanted: Lines) -> bool:
    """Estimate whether scrolling the terminal before drawing the `wanted` lines would send fewer bytes."""
    return _SCROLL_BYTES + _estimate_redraw_bytes(scrolled, wanted) < _estimate_redraw_bytes(unscrolled, wanted)


def _estimate_redraw_bytes(old: Lines, new: Lines) -> int:
    total = 0
    for old_line, new_line in zip(old, new, strict=True):
        if old_line != new_line:
            changed = list(compress(new_line, map(is_not, old_line, new_line, strict=False)))
            style_changes = len(set(map(_STYLE, changed))) - 1
            total += _MOVE_BYTES + len(changed) - sum(map(_IS_BLANK, changed)) + _STYLE_BYTES * style_changes
    return total
