"""The scrolling page of a thread, on which one message is selected.

Only the messages in sight are laid out. So the position is a message and a row in it, and there is no scrollbar.
"""

from collections.abc import Callable
from typing import ClassVar, NamedTuple

from rich.segment import Segment
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget
lazy from textual import events
lazy from textual.binding import BindingType
lazy from textual.selection import Selection

from sot_tui.engine.client import InboxMessage, ThreadPage, ThreadStart
from sot_tui.screens import actions, show
lazy from sot_tui.screens.mail.message_rows import Row

_WHEEL_ROWS = 3
_OVERLAP_ROWS = 2
_MARGIN_CELLS = 2
_MIN_TEXT_CELLS = 12
_MAX_TEXT_CELLS = 120
_STYLES = (
    "you first-agent second-agent new asks hit bar marked dim second added removed literal keyword strong italic "
    "underlined struck"
)


class _Position(NamedTuple):
    message: int
    """An index into the page's messages."""
    row: int


class ThreadView(Widget, can_focus=True):
    """`lay_out(message, cells)` returns a message's rows, of which the first is its heading."""

    BINDINGS: ClassVar[list[BindingType]] = [*actions.make_key_bindings_for_context(actions.KeyContext.LISTS)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {f"thread--{name}" for name in _STYLES.split()}

    class Moved(Message):
        """Posted when other rows may have come into sight, or another message is selected."""

    class Jumped(Message):
        """Posted for a key that goes to an end of the thread which is not loaded."""

        def __init__(self, start: ThreadStart) -> None:
            super().__init__()
            self.start = start

    def __init__(self, lay_out: Callable[[InboxMessage, int], list[Row]]) -> None:
        super().__init__(id="thread")
        self._lay_out = lay_out
        self.page = ThreadPage()
        self._rows: dict[int, list[Row]] = {}
        self._wanted_top = _Position(0, 0)
        """Near the end, the page begins above this in order to be full. It then stays at the end when it is resized."""
        self._in_sight: list[_Position] = []
        self._chosen: int | None = None
        self._painted: list[tuple[bool, Row]] = []
        """Each row on the screen, and whether its message is the selected one."""

    # -- content -------------------------------------------------------------------------------------------------------

    def show_page(self, page: ThreadPage, top: int = 0, *, is_chosen: bool = False) -> None:
        """Show a page from the message at the index `top`."""
        self.page = page
        self._wanted_top = _Position(top, 0)
        self._chosen = top if is_chosen else None
        self.redraw()

    def update_page(self, page: ThreadPage) -> None:
        """Show a newer page of the same thread at the same place. At the end, go on to the messages that have come."""
        old = self.page.messages
        indexes = {message.key: index for index, message in enumerate(page.messages)}
        if not old or old[self._wanted_top.message].key not in indexes:
            self.show_page(page, max(0, len(page.messages) - 1))
            return
        following = indexes.get(old[-1].key, len(indexes)) + 1
        if self.is_at_end and following < len(indexes):
            self._wanted_top = _Position(following, 0)
        else:
            self._wanted_top = self._wanted_top._replace(message=indexes[old[self._wanted_top.message].key])
        if self._chosen is not None:
            self._chosen = indexes.get(old[self._chosen].key)
        self.page = page
        self.redraw()

    def redraw(self) -> None:
        """Lay out the messages again, because a name, a fate or a text may have changed."""
        self._rows.clear()
        self._place_rows()

    def on_resize(self) -> None:
        self.redraw()

    @property
    def text_cells(self) -> int:
        return min(_MAX_TEXT_CELLS, max(_MIN_TEXT_CELLS, self.size.width - _MARGIN_CELLS))

    @property
    def visible_range(self) -> range:
        """The indexes of the messages of which anything is in sight."""
        if not self._in_sight:
            return range(0)
        top = self._in_sight[0]
        last = self._in_sight[-1].message
        has_scrolled_away = top >= self._find_end_of(top.message) and top.message < last
        return range(top.message + 1 if has_scrolled_away else top.message, last + 1)

    @property
    def is_at_end(self) -> bool:
        return not self.page.later and (not self._in_sight or self._shows_end_of(len(self.page.messages) - 1))

    @property
    def chosen_message(self) -> InboxMessage | None:
        """The message that the user has moved to, while it is in sight."""
        return None if self._chosen is None else self.page.messages[self._chosen]

    @property
    def selected_message(self) -> InboxMessage | None:
        """The chosen message, or else the last one in sight."""
        return self.page.messages[self._selected] if self._in_sight else None

    @property
    def _selected(self) -> int:
        return self._in_sight[-1].message if self._chosen is None else self._chosen

    def list_readable_messages(self) -> list[InboxMessage]:
        """Return the messages that are wholly in sight, or that fill half of the page."""
        readable = []
        for index in self.visible_range:
            rows_in_sight = sum(position.message == index for position in self._in_sight)
            is_whole = _Position(index, 0) in self._in_sight and self._shows_end_of(index)
            if is_whole or 2 * rows_in_sight >= self.size.height:
                readable.append(self.page.messages[index])
        return readable

    def list_messages_ending_in_sight(self) -> list[InboxMessage]:
        """The last row of a message may be cut off, since that of an open question is only a note."""
        return [
            self.page.messages[index]
            for index in self.visible_range
            if self._step(self._find_end_of(index), -1) in self._in_sight[1:]
        ]

    # -- layout --------------------------------------------------------------------------------------------------------

    def _get_rows(self, index: int) -> list[Row]:
        """Return a message's rows, and the empty one that separates it from the next."""
        if index not in self._rows:
            self._rows[index] = [*self._lay_out(self.page.messages[index], self.text_cells), ()]
        return self._rows[index]

    def _find_end_of(self, index: int) -> _Position:
        return _Position(index, len(self._get_rows(index)) - 2)

    def _shows_end_of(self, index: int) -> bool:
        # The top row is covered by a heading.
        return index in self.visible_range and self._find_end_of(index) in self._in_sight[1:]

    def _step(self, start: _Position, rows: int) -> _Position:
        """Return the position `rows` below or above another, but not beyond the loaded messages."""
        index = start.message
        row = start.row + rows
        last = len(self.page.messages) - 1
        while row < 0 < index:
            index -= 1
            row += len(self._get_rows(index))
        while index < last and row >= len(self._get_rows(index)):
            row -= len(self._get_rows(index))
            index += 1
        position = _Position(index, max(0, row))
        return min(position, self._find_end_of(last)) if index == last else position

    def _place_rows(self) -> None:
        if not self.is_attached:  # the dashboard is closing
            return
        height = self.size.height
        self._in_sight = []
        if self.page.messages and height:
            bottom = self._step(self._wanted_top, height - 1)
            self._in_sight = sorted({self._step(bottom, -rows) for rows in range(height)})
            if self._chosen not in self.visible_range:
                self._chosen = None
        rows = [self._get_rows(index)[row] for index, row in self._in_sight]
        if rows:  # a message whose heading has scrolled away keeps it, so that no text is without its sender
            top = self._in_sight[0]
            rows[0] = self._get_rows(top.message)[0] if top.message in self.visible_range else ()
        painted = [
            (at.message == self._selected and bool(row), row) for at, row in zip(self._in_sight, rows, strict=True)
        ]
        if painted != self._painted:
            self._painted = painted
            if self.text_selection is not None:
                self.screen.clear_selection()
            self.refresh()
        self.post_message(self.Moved())

    # -- painting ------------------------------------------------------------------------------------------------------

    @property
    def visible_text(self) -> str:
        return "\n".join("".join(span.text for span in row).rstrip() for _, row in self._painted)

    def render_line(self, y: int) -> Strip:
        is_selected, row = self._painted[y] if y < len(self._painted) else (False, ())
        if not row:
            return Strip.blank(self.size.width, self.rich_style).apply_offsets(0, y)
        text = Strip(self._make_segment(*span) for span in row)
        marked = self.text_selection.get_span(y) if self.text_selection else None
        if marked:
            text = self._mark_characters(text, *marked)
        shows_bar = is_selected and (self.has_focus or self._chosen is not None)
        margin = Strip([self._make_segment("▌" if shows_bar else " ", "bar")])
        return margin + text.adjust_cell_length(self.size.width - 1, self.rich_style).apply_offsets(0, y)

    def _make_segment(self, text: str, styles: str) -> Segment:
        return Segment(text, self.get_visual_style(*(f"thread--{name}" for name in styles.split())).rich_style)

    def _mark_characters(self, strip: Strip, start: int, end: int) -> Strip:
        text = strip.text
        end = len(text) if end == -1 else end
        before = strip.crop(0, show.cell_width(text[:start]))
        after = strip.crop(show.cell_width(text[:end]))
        return Strip([*before, self._make_segment(text[start:end], "marked"), *after])

    def get_selection(self, selection: Selection) -> tuple[str, str] | None:
        return selection.extract(self.visible_text), "\n"

    # -- keys and mouse ------------------------------------------------------------------------------------------------

    def scroll_by_rows(self, rows: int) -> None:
        if self._in_sight:
            self._move_top_to(self._step(self._in_sight[0], rows))

    def _move_top_to(self, top: _Position) -> None:
        self._wanted_top = top
        self._place_rows()
        if self.is_at_end:
            self._wanted_top = self._find_end_of(len(self.page.messages) - 1)

    def choose_message(self, index: int) -> None:
        """Select a message, and scroll just far enough to show it. Of a long one, show the nearer end."""
        self._chosen = index
        start_at_top = _Position(index, 0)
        end_at_bottom = self._step(self._find_end_of(index), 1 - self.size.height)
        highest, lowest = sorted((start_at_top, end_at_bottom))
        self._move_top_to(min(max(self._in_sight[0], highest), lowest))

    def action_up(self) -> None:
        """Show more of the selected message, or else select the one above."""
        if not self._in_sight:
            return
        if _Position(self._selected, 0) in self._in_sight:
            self.choose_message(max(0, self._selected - 1))
        else:
            self.scroll_by_rows(-1)

    def action_down(self) -> None:
        if not self._in_sight:
            return
        if self._find_end_of(self._selected) <= self._in_sight[-1]:
            self.choose_message(min(len(self.page.messages) - 1, self._selected + 1))
        else:
            self.scroll_by_rows(1)

    def action_page_up(self) -> None:
        self.scroll_by_rows(-max(1, self.size.height - _OVERLAP_ROWS))

    def action_page_down(self) -> None:
        self.scroll_by_rows(max(1, self.size.height - _OVERLAP_ROWS))

    def action_first(self) -> None:
        if self.page.earlier:
            self.post_message(self.Jumped(ThreadStart.FIRST))
        elif self._in_sight:
            self._chosen = 0
            self._move_top_to(_Position(0, 0))

    def action_last(self) -> None:
        if self.page.later:
            self.post_message(self.Jumped(ThreadStart.LAST))
        elif self._in_sight:
            self._chosen = None
            self._move_top_to(self._find_end_of(len(self.page.messages) - 1))

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self.scroll_by_rows(-_WHEEL_ROWS)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        event.stop()
        self.scroll_by_rows(_WHEEL_ROWS)

    def on_click(self, event: events.Click) -> None:
        if 0 <= event.y < len(self._in_sight) and self.text_selection is None:
            self._chosen = self._in_sight[event.y].message
            self._place_rows()
