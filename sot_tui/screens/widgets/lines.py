"""A virtual list with one line per entry. Only visible lines that have changed are repainted.

Every line has a key. The selection is stored as a key, so it follows its line when the order changes. Keyboard moves,
clicks and double clicks post different messages. A double click opens the line that its first click hit, even if that
line has moved in between.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import groupby
from time import monotonic
from typing import ClassVar, NamedTuple, overload

from rich.segment import Segment
from rich.style import Style
from textual.geometry import Region, Size
from textual.message import Message
from textual.scroll_view import ScrollView
from textual.strip import Strip
lazy from textual import events
lazy from textual.binding import BindingType

from sot_tui.base.records import Record
from sot_tui.screens import actions, show
from sot_tui.screens.show import cell_width as cells
from sot_tui.screens.widgets.step_keys import ScrollKeysMixin

CLICK_GRACE_SECS = 0.4
"""For this long after lines move, a click may still be aimed at the old line (human reaction time)."""
_MAX_CACHED_LINES = 1000
"""Size limit of the cache of painted lines; larger than any screen."""


class StyledTextSpan(NamedTuple):
    """A span of a line: sanitized text and the name of its component class in the style sheet."""

    text: str
    part: str = ""


def fit_span(text: str, cells: int, part: str = "") -> StyledTextSpan:
    """Return untrusted text as a span of exactly `cells` cells."""
    return StyledTextSpan(show.fit_to_width(show.sanitize(text), cells), part)


class LineNumberKeys(Sequence[str]):
    """A lazy sequence of the line keys `"1"` to `str(count)`."""

    def __init__(self, count: int) -> None:
        self._numbers = range(1, count + 1)

    def __len__(self) -> int:
        return len(self._numbers)

    @overload
    def __getitem__(self, at: int) -> str: ...
    @overload
    def __getitem__(self, at: slice) -> list[str]: ...
    def __getitem__(self, at: int | slice) -> str | list[str]:
        return str(self._numbers[at]) if isinstance(at, int) else [str(number) for number in self._numbers[at]]

    def __eq__(self, other: object) -> bool:
        if isinstance(other, LineNumberKeys):
            return self._numbers == other._numbers
        if not isinstance(other, Sequence) or len(other) != len(self):
            return False
        return all(map(str.__eq__, self, other, strict=True))

    def __hash__(self) -> int:
        return hash(self._numbers)


class _LineNumberKeyIndex(Mapping[str, int]):
    """Maps each key of a `LineNumberKeys` to its zero-based index, without building a dict."""

    def __init__(self, keys: LineNumberKeys) -> None:
        self._keys = keys

    def __getitem__(self, key: str) -> int:
        if not key.isdecimal() or not 0 < int(key) <= len(self._keys):
            raise KeyError(key)
        return int(key) - 1

    def __len__(self) -> int:
        return len(self._keys)

    def __iter__(self) -> Iterator[str]:
        return iter(self._keys)


class _LinePositionsSnapshot(Record):
    """A snapshot of which line is on which screen row."""

    top: int
    """Screen row of the first visible line."""
    first: int
    """Index of the first visible line."""
    keys: Sequence[str | None]

    def line_key_at(self, row: int) -> str | None:
        """Return the key of the line on a screen row, or None if the row was empty."""
        line = row - self.top + self.first
        return self.keys[line] if row >= self.top and line < len(self.keys) else None


class _LineSpansAndStyle(Record):
    """Everything that decides how a line looks. `base` is the cursor's or the hover's component class, or ""."""

    spans: tuple[StyledTextSpan, ...]
    base: str
    width: int


class LineList(ScrollKeysMixin, ScrollView, can_focus=True):
    """A scrollable list. The callback `paint(key, width, is_selected)` returns the spans of a line."""

    ALLOW_SELECT = False
    BINDINGS: ClassVar[list[BindingType]] = [*actions.make_key_bindings_for_context(actions.KeyContext.LISTS)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {
        "lines--cursor",
        "lines--cursor-blurred",
        "lines--hover",
        "lines--bar",
        "lines--strong",
        "lines--dim",
        "lines--second",
        "lines--error",
        "lines--count",
        "lines--added",
        "lines--removed",
        "lines--warn",
        "lines--blocked",
        "lines--done",
        "lines--working",
        "lines--waiting",
        "lines--idle",
        "lines--silent",
        "lines--you",
        "lines--ended",
        "lines--stale",
    }
    DEFAULT_CSS = """
    LineList { overflow-x: hidden; overflow-y: auto; scrollbar-size-vertical: 1; background: transparent; }
    LineList > .lines--cursor { background: $primary 17%; }
    LineList > .lines--cursor-blurred { background: $foreground 9%; }
    LineList > .lines--hover { background: $foreground 6%; }
    LineList:ansi > .lines--cursor { background: transparent; text-style: reverse; }
    LineList:ansi > .lines--cursor-blurred { background: transparent; text-style: underline; }
    LineList:ansi > .lines--hover { background: transparent; text-style: underline; }
    LineList > .lines--bar { color: $primary; text-style: bold; }
    LineList > .lines--strong { text-style: bold; }
    LineList > .lines--dim { color: $faint; }
    LineList > .lines--second { color: $second; }
    LineList > .lines--error { color: $state-error; text-style: bold; }
    LineList > .lines--count { color: $accent; text-style: bold; }
    LineList > .lines--added { color: $state-done; }
    LineList > .lines--removed { color: $state-error; }
    LineList > .lines--warn { color: $error; text-style: bold; }
    LineList > .lines--blocked { color: $state-blocked; text-style: bold; }
    LineList > .lines--done { color: $state-done; text-style: bold; }
    LineList > .lines--working { color: $state-working; }
    LineList > .lines--waiting { color: $state-waiting; }
    LineList > .lines--idle { color: $state-idle; }
    LineList > .lines--silent { color: $state-silent; }
    LineList > .lines--you { color: $state-you; }
    LineList > .lines--ended { color: $state-ended; }
    LineList > .lines--stale { color: $state-stale; }
    LineList:ansi > .lines--dim { color: $foreground; text-style: dim; }
    LineList:ansi > .lines--silent { text-style: dim; }
    LineList:ansi > .lines--ended { text-style: dim; }
    LineList:ansi > .lines--stale { text-style: dim; }
    """

    class Moved(Message):
        """Posted when the selection moves to another line."""

        def __init__(self, lines: LineList, key: str) -> None:
            super().__init__()
            self.lines = lines
            self.key = key

        @property
        def control(self) -> LineList:
            return self.lines

    class Clicked(Moved):
        """Posted on every single click on a line, including the first click of a double click."""

    class Opened(Moved):
        """Posted when a line is double-clicked."""

    class Missed(Message):
        """Posted when a click is ignored because the line under the pointer had just changed."""

    def __init__(
        self,
        paint: Callable[[str, int, bool], tuple[StyledTextSpan, ...]],
        *,
        id: str | None = None,  # noqa: A002  (Textual's own name)
    ) -> None:
        super().__init__(id=id)
        self._paint = paint
        self._keys: Sequence[str] = ()
        self._index_by_key: Mapping[str, int] = {}
        self._selected: str | None = None
        self._hover: str | None = None
        self._first_click_key: str | None = None
        self._painted: dict[int, _LineSpansAndStyle] = {}
        self._styles: dict[tuple[str, str], Style] = {}
        self._layout_snapshot = _LinePositionsSnapshot(0, 0, ())
        self._recent_layouts: list[tuple[float, _LinePositionsSnapshot]] = []
        """Recent layouts from before the lines moved without user input, each with the time it was replaced."""

    # -- content -------------------------------------------------------------------------------------------------------

    @property
    def selected_key(self) -> str | None:
        """The key of the selected line, or None if the list is empty."""
        return self._selected

    @property
    def line_keys(self) -> Sequence[str]:
        return self._keys

    def set_line_keys(self, keys: Sequence[str], first: str = "") -> None:
        """Replace the list's lines with those for `keys`. The selected line stays selected if it is still there.

        Otherwise the line with the key `first` is selected or, failing that, the line nearest to the old position.
        """
        new_keys = keys if isinstance(keys, LineNumberKeys) else tuple(keys)
        if new_keys != self._keys:
            old_layout = self._layout_snapshot
            old_index = self._index_by_key.get(self._selected, 0) if self._selected is not None else 0
            self._keys = new_keys
            self._index_by_key = (
                _LineNumberKeyIndex(new_keys)
                if isinstance(new_keys, LineNumberKeys)
                else {key: rank for rank, key in enumerate(new_keys)}
            )
            self._update_virtual_size()
            if self._hover is not None and self._hover not in self._index_by_key:
                self._hover = None
            if self._selected is None or self._selected not in self._index_by_key:
                nearest = self._keys[min(old_index, len(self._keys) - 1)] if self._keys else None
                self._set_selection(first if first in self._index_by_key else nearest)
            self._scroll_to_selection()
            self._remember_previous_line_positions(old_layout)
        self.repaint()

    def select_key(self, key: str) -> None:
        """Select a line and scroll it into view. An unknown key is ignored."""
        if key in self._index_by_key and key != self._selected:
            self._set_selection(key)
        self._scroll_to_selection()
        self.repaint()

    def repaint(self) -> None:
        """Repaint the visible lines whose content has changed."""
        top = self.scroll_offset.y
        width, height = self.size
        full_width = max(self.virtual_size.width, width)
        changed = []
        for y in range(top, top + height):
            if y not in self._painted or self._painted[y] != self._build_spans_and_style_for_line(y, width):
                self._painted.pop(y, None)  # recomputed when the line is painted
                changed.append(Region(0, y - top, full_width, 1))
        if changed:
            self.refresh(*changed)  # in one call, because each one measures the widget again

    def render_line(self, y: int) -> Strip:
        line = y + self.scroll_offset.y
        painted = self._build_spans_and_style_for_line(line, self.size.width)
        if len(self._painted) > _MAX_CACHED_LINES:
            self._painted.clear()
        self._painted[line] = painted
        segments = [
            Segment("".join([piece.text for piece in group]), self._get_cached_style(painted.base, part))
            for part, group in groupby(painted.spans, lambda piece: piece.part)
        ]
        used = sum(cells(segment.text) for segment in segments)
        return Strip(segments, used).adjust_cell_length(painted.width, self._get_cached_style(painted.base, ""))

    def _build_spans_and_style_for_line(self, line: int, width: int) -> _LineSpansAndStyle:
        key, pieces = self._get_line_key_and_spans_at_row(line, width)
        base = ""
        if key is not None and key == self._selected:
            base = "lines--cursor" if self.has_focus else "lines--cursor-blurred"
        elif key is not None and key == self._hover:
            base = "lines--hover"
        return _LineSpansAndStyle(pieces, base, width)

    def _get_line_key_and_spans_at_row(self, row: int, width: int) -> tuple[str | None, tuple[StyledTextSpan, ...]]:
        if not 0 <= row < len(self._keys):
            return None, ()
        key = self._keys[row]
        return key, self._paint(key, width, key == self._selected)

    @property
    def _row_keys(self) -> Sequence[str | None]:
        """The key of the entry on each row of the list, or None for a row that shows no entry."""
        return self._keys

    def _update_virtual_size(self) -> None:
        self.virtual_size = Size(self.size.width, len(self._keys))

    def notify_style_update(self) -> None:
        """Clear the style cache."""
        super().notify_style_update()
        self._styles.clear()

    def _get_cached_style(self, base: str, part: str) -> Style:
        style = self._styles.get((base, part))
        if style is None:
            style = self._styles[base, part] = self._combine_line_and_span_styles(base, part)
        return style

    def _combine_line_and_span_styles(self, base: str, part: str) -> Style:
        if base and self.get_component_styles(base).text_style.reverse:
            # With reversed terminal colours, a span's own colour would become its background, so drop it.
            is_bold = bool(part and self.get_component_styles(f"lines--{part}").text_style.bold)
            return self.get_visual_style(base).rich_style + Style(reverse=True, bold=is_bold)
        # Resolve both as one visual style, so that a translucent colour blends with the line's background.
        names = [base] if base else []
        if part:
            names.append(f"lines--{part}")
        return self.get_visual_style(*names).rich_style

    # -- selection -----------------------------------------------------------------------------------------------------

    def _set_selection(self, key: str | None) -> None:
        self._selected = key
        if key is not None:
            self.post_message(self.Moved(self, key))

    def _scroll_to_selection(self) -> None:
        if self._selected is None or not self.size.height:
            return
        line = self._index_by_key[self._selected]
        top = self.scroll_offset.y
        height = self.size.height
        # Force the scroll: a list that has just grown has no scrollbar yet.
        if line < top:
            self.scroll_to(y=line, animate=False, immediate=True, force=True)
        elif line >= top + height:
            self.scroll_to(y=line - height + 1, animate=False, immediate=True, force=True)

    def move_by_lines(self, lines: int) -> None:
        """Move the selection down, or up for a negative number."""
        if not self._keys:
            return
        index = self._index_by_key.get(self._selected or "", 0)
        self.select_key(self._keys[max(0, min(len(self._keys) - 1, index + lines))])

    def action_first(self) -> None:
        self.move_by_lines(-len(self._keys))

    def action_last(self) -> None:
        self.move_by_lines(len(self._keys))

    # -- events --------------------------------------------------------------------------------------------------------

    def on_resize(self) -> None:
        old_layout = self._layout_snapshot
        self._update_virtual_size()
        self._painted.clear()
        self._scroll_to_selection()
        self._remember_previous_line_positions(old_layout)
        self.refresh()

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        """After a scroll, record the lines' new positions, so that the next click is accepted.

        A click just after lines have moved is normally ignored, but here the user moved them on purpose.
        """
        super().watch_scroll_y(old_value, new_value)
        self._layout_snapshot = self._snapshot_line_positions()

    def _snapshot_line_positions(self) -> _LinePositionsSnapshot:
        # Before the first layout, no line has been visible.
        return _LinePositionsSnapshot(self.region.y, self.scroll_offset.y, self._row_keys if self.region.height else ())

    def _remember_previous_line_positions(self, old_layout: _LinePositionsSnapshot) -> None:
        """Remember briefly which line was on which row, to detect clicks aimed at a line that has just moved."""
        self._layout_snapshot = self._snapshot_line_positions()
        if old_layout.keys and old_layout != self._layout_snapshot:
            now = monotonic()
            self._recent_layouts = [entry for entry in self._recent_layouts if now - entry[0] < CLICK_GRACE_SECS]
            self._recent_layouts.append((now, old_layout))

    def _has_row_changed_recently(self, y: int, key: str) -> bool:
        """Return whether a different line was on this row within the last `CLICK_GRACE_SECS`."""
        row = self.region.y + y
        now = monotonic()
        return any(
            now - until < CLICK_GRACE_SECS and layout.line_key_at(row) not in {key, None}
            for until, layout in self._recent_layouts
        )

    def on_focus(self) -> None:
        self.repaint()

    def on_blur(self) -> None:
        self.repaint()

    def on_mouse_move(self, event: events.MouseMove) -> None:
        """Highlight the line under the pointer."""
        self._hover = self._line_key_at_row(event.y)
        self.repaint()

    def on_leave(self) -> None:
        self._hover = None
        self.repaint()

    def on_click(self, event: events.Click) -> None:
        """Select the clicked line. A double click opens the line that its first click hit."""
        if event.button != 1:
            return
        if event.chain > 1:
            if event.chain == 2 and self._first_click_key is not None:
                self.post_message(self.Opened(self, self._first_click_key))
            return
        key = self._line_key_at_row(event.y)
        if key is not None and self._has_row_changed_recently(event.y, key):
            self._first_click_key = None
            self.post_message(self.Missed())
            return
        self._first_click_key = key
        if key is None:
            return
        self.select_key(key)
        self.post_message(self.Clicked(self, key))

    def _line_key_at_row(self, y: int) -> str | None:
        line = y + self.scroll_offset.y
        return self._row_keys[line] if 0 <= line < len(self._row_keys) else None
