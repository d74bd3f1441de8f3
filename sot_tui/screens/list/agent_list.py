"""The agent list widget: agents that need the user come first, then working ones, then quiet ones.

Entries do not move while the user is aiming at them. An entry whose need was handled keeps its position until the
cursor leaves it. Any other entry keeps it briefly after being selected, and all do while the pointer moves over them.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from textual import events, on
from textual.message import Message

from sot_tui.fleet import glance, state as rules, usage
from sot_tui.fleet.glance import Section
from sot_tui.fleet.prompts import queue_of
from sot_tui.fleet.values import MailCount, Reading, State
from sot_tui.screens import show
from sot_tui.screens.list import columns, layout, wording
from sot_tui.screens.list.columns import Heading, Height
from sot_tui.screens.list.layout import Kind, Slot
from sot_tui.screens.prompts.wording import queue_count
from sot_tui.screens.widgets.lines import Lines, Piece

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from sot_tui.fleet.glance import Line, Place
    from sot_tui.screens.desk import Desk

STILL_SECS = 3.0
"""How long entries keep their positions after the cursor or pointer has moved."""
_FULL_PLACE_FROM = 100
"""From this width on, a single-row entry shows its location in full."""
_LEAST_LAST_WORDS = 10
_AT_REST = frozenset({State.IDLE, State.ENDED})
_LONG_SECS = 3600
_LINES = frozenset({Kind.LINE, Kind.FIRST, Kind.SECOND})


def _cells(pieces: Sequence[Piece]) -> int:
    return sum(len(piece.text) for piece in pieces)


def _title_style(line: Line) -> str:
    return "dim" if line.place[0] is Section.QUIET else ""


def _words_style(line: Line) -> str:
    return "" if line.why else _title_style(line) or "second"


def _heading_pieces(line: Line, heading: Heading, cells: int) -> list[Piece]:
    name, title = heading.fit(cells)
    name_style = ("blocked" if line.state is State.BLOCKED else "strong") if line.why else _title_style(line)
    return [Piece(name, name_style), Piece(title, _title_style(line))]


class AgentList(Lines):
    """The list of agents, filled by `set_entries`. It collapses entries that do not fit, and has no scrollbar."""

    class Counted(Message):
        """Posted when the user clicks a section heading."""

        def __init__(self, section: Section) -> None:
            super().__init__()
            self.section = section

    def __init__(self, desk: Desk) -> None:
        super().__init__(lambda *_: (), id="fleet")
        self._desk = desk
        self._lines: dict[str, Line] = {}
        self._places: dict[str, Place] = {}
        self._ordered: list[Slot] = []
        self._slots: list[Slot] = []
        self._arranger = layout.Rows()
        self._heights: dict[str, Height] = {}
        """The desired height of each entry that needs more than one row."""
        self._longest, self._any_title = 0, False
        self._stepped_at = self._pointed_at = float("-inf")

    def place(self, lines: Sequence[Line], first: str = "") -> None:
        """Show these entries. If the selected one is gone, select `first`."""
        self._lines = {line.one.handle: line for line in lines}
        previous, self._places = self._places, {key: line.place for key, line in self._lines.items()}
        self._places |= {key: previous[key] for key in self._held(previous) if key in self._places}
        if previous != self._places:
            order = sorted(self._places, key=self._places.__getitem__)
            self._ordered = [Slot(Kind.LINE, self._places[key][0], key) for key in order]
        self._longest = max((show.width(line.label.heading) for line in lines), default=0)
        self._any_title = any(line.label.title for line in lines)
        self._arranger.uncounted = self._desk.fleet.operator
        old_positions = self._stands
        self.show([slot.key for slot in self._ordered], first)
        if previous != self._places or self._wanted_heights() != self._heights:
            self._keep_in_sight()
            self._have_moved(old_positions)
            self.repaint()

    def _held(self, previous: dict[str, Place]) -> list[str]:
        key = self.selected
        if monotonic() - self._pointed_at < STILL_SECS:
            return list(previous)
        if key is None or key not in previous:
            return []
        return [key] if previous[key][0] is Section.NEEDS or monotonic() - self._stepped_at < STILL_SECS else []

    @property
    def is_held(self) -> bool:
        """Whether any entry is being held away from its sorted position."""
        return any(line.place != self._places[key] for key, line in self._lines.items())

    def let_go(self) -> None:
        """Let held entries move to their sorted positions, after the user has asked for a reorder."""
        self._stepped_at = self._pointed_at = float("-inf")

    # -- rows ----------------------------------------------------------------------------------------------------------

    @property
    def _rows(self) -> Sequence[str | None]:
        return [slot.key if slot.kind in _LINES else None for slot in self._slots]

    def _measure(self) -> None:
        """Do nothing: this list is never taller than its area."""

    def _keep_in_sight(self) -> None:
        narrow = self.size.width < layout.BELOW_FROM
        heights = self._heights = self._wanted_heights()
        lines = [slot._replace(rows=sum(heights[slot.key])) if slot.key in heights else slot for slot in self._ordered]
        self._slots = self._arranger.arrange(lines, self.size.height, self.selected, narrow=narrow)
        self._stands = self._stand()

    def _wanted_heights(self) -> dict[str, Height]:
        """Return the heights of the entries that need more than one row."""
        if len(self._lines) >= self.size.height:
            return {}
        if monotonic() - self._pointed_at < STILL_SECS:
            return self._heights
        return {key: height for key, line in self._lines.items() if (height := self._height_of(line))}

    def _height_of(self, line: Line) -> Height | None:
        """Return an entry's height, or None for one row. Only a need's summary counts: others change too often."""
        label, room = line.label, self.size.width - 4
        if not label.title and not line.why:
            return None
        text, first_room = self._words(line) if line.why else "", room - _cells(self._tail(line))
        if not label.title and show.width(f"{label.name}  {text}") <= first_room:
            return None
        is_wide = self.size.width >= layout.BELOW_FROM
        wraps = is_wide and bool(label.title) and show.width(f"{label.heading}  {label.runs}") > first_room
        if line.mark.name:  # the user chose this name, so it gets a row of its own rather than be cut
            pin, place = " *" * line.mark.pinned, label.runs if is_wide else label.agent
            wraps = show.width(f"{label.heading}{pin}  {place}".rstrip()) > first_room
        word_rows = len(list(show.folded(text, room - _cells(self._size_of(line))))) if text else 1
        return Height(1 + wraps, min(word_rows, layout.MOST_WORD_ROWS))

    def _slot(self, row: int) -> Slot:
        return self._slots[row] if 0 <= row < len(self._slots) else layout.EMPTY

    def _pieces_at(self, row: int, width: int) -> tuple[str | None, tuple[Piece, ...]]:
        slot = self._slot(row)
        if slot.kind not in _LINES or slot.key not in self._lines:
            text = show.fit(f"{'   ' if slot.kind is Kind.FOLD else ' '}{slot.words}", width)
            return None, (Piece(text, "blocked" if slot.section is Section.NEEDS else "dim"),)
        pieces = self._drawn(row, slot, width - 1)
        if self._desk.fleet.registry.reading is Reading.UNREADABLE:  # showing the last good list
            pieces = [Piece(piece.text, "dim") for piece in pieces]
        return slot.key, tuple(pieces)

    def _drawn(self, row: int, slot: Slot, width: int) -> list[Piece]:
        """Render one row of an entry in exactly `width` cells, whatever untrusted text it contains."""
        line, wanted = self._lines[slot.key], self._heights.get(slot.key)
        bar = Piece("▌" if slot.key == self.selected and self.has_focus else " ", "bar")
        heading_rows = wanted.heading if wanted and sum(wanted) == slot.rows else 1
        if slot.part >= heading_rows:
            size, rows = self._size_of(line), slot.rows - heading_rows
            room = width - 3 - _cells(size)
            summary = columns.wrapped(self._words(line), room, rows)[slot.part - heading_rows]
            last = size if slot.part == slot.rows - 1 else [Piece(" " * _cells(size))]
            return [bar, Piece(f"  {show.fit(summary, room)}", _words_style(line)), *last]
        name = show.plain(self._called(row - slot.part, line))
        title, pin = show.plain(line.label.title), " *" * line.mark.pinned
        heading = Heading(name, title + pin) if title else Heading(name + pin, "")
        tail, narrow = self._tail(line), self.size.width < layout.BELOW_FROM
        tail[-1:-1] = self._size_of(line) if slot.kind is Kind.LINE and not narrow else []
        room = width - 3 - _cells(tail)
        if slot.kind is Kind.LINE:
            middle = self._one_row(line, heading, room, width)
        elif heading_rows > 1 and not slot.part:
            middle = _heading_pieces(line, columns.split_title(heading, room, keep_whole=bool(line.mark.name))[0], room)
        elif heading_rows > 1:
            rest = columns.split_title(heading, room, keep_whole=bool(line.mark.name))[1]
            location = columns.place_beside_heading(line.label, Heading(rest, ""), width - 3, narrow=narrow)
            text = show.fit(rest, width - 3 - show.width(location))
            return [bar, Piece(f"  {text}", _title_style(line)), Piece(location, "dim")]
        else:
            location = columns.place_beside_heading(line.label, heading, room, narrow=narrow)
            middle = [*_heading_pieces(line, heading, room - show.width(location)), Piece(location, "dim")]
        marked = Piece("+" if glance.identity(self._desk.fleet, line.one) in self._desk.marked else " ", "count")
        return [bar, Piece(*wording.sign(line)), marked, *middle, *tail]

    def _one_row(self, line: Line, heading: Heading, room: int, width: int) -> list[Piece]:
        """Render heading, summary and location side by side, in `room` of the row's `width` cells."""
        summary, location, narrow = self._words(line), "", self.size.width < layout.BELOW_FROM
        column = columns.common_column(self._longest, width, titled=self._any_title)
        if not narrow:
            briefly, asks = width < _FULL_PLACE_FROM, line.state is State.BLOCKED
            beside = room - (min(column, heading.width + 1) if asks else column)
            location = columns.place_beside_words(line.label, summary, beside, briefly=briefly, asks=asks)
            room -= show.width(location)
        elif heading.title and not line.why and line.state in _AT_REST:  # the title is more useful than an old summary
            summary = summary if heading.width + _LEAST_LAST_WORDS <= room else ""
            column = max(column, heading.width + 1)
        cells = min(room, columns.heading_cells(heading, summary, column, room, narrow=narrow))
        shown = Piece(show.fit(f" {summary}", room - cells), _words_style(line))
        return [*_heading_pieces(line, heading, cells), shown, Piece(location, "dim")]

    def _words(self, line: Line) -> str:
        answered = self._desk.answered_at(line.one.handle) is not None
        return show.plain(wording.summary(self._desk.fleet, line, self._desk.now(), answered=answered))

    def _size_of(self, line: Line) -> list[Piece]:
        """Render the number of lines that an agent has added and removed."""
        return self._desk.git.tail(line) if self._desk.git and line.state is not State.BLOCKED else []

    def _tail(self, line: Line) -> list[Piece]:
        """Render the end of an entry: queued prompts, unread messages and age, as far as they fit."""
        narrow = self.size.width < layout.BELOW_FROM
        fleet, now = self._desk.fleet, self._desk.now()
        mail, since = fleet.mail_of(line.one.handle), rules.derive(fleet, line.one, now).since
        context = usage.full_context(rules.session_of(fleet, line.one), short=narrow)
        tail = [Piece(context, "strong")] if context else []
        if (queue := queue_of(fleet, line.one)).prompts:
            tail.append(Piece(f" {queue_count(queue, narrow=narrow)}", "strong" if queue.paused else "second"))
        if mail.trust is MailCount.FAULT:
            tail.append(Piece(" !" if narrow else " inbox unreadable", "warn"))
        elif mail.unread and not narrow and line.state not in {State.YOU, State.STALE}:
            tail.append(Piece(f" {mail.unread:,}{'?' * (mail.trust is MailCount.BUSY)} unread", "dim"))
        long = since is not None and line.place[0] is Section.WORKING and now - since >= _LONG_SECS
        if since is not None and (line.why or long or not narrow):
            tail.append(Piece(f" {show.age(since, now):>3}", "dim"))
        return tail

    def _called(self, row: int, line: Line) -> str:
        """Return an entry's name. A worktree listed directly below its repository is drawn as a tree branch."""
        project, _, branch = line.name.partition("/")
        if not branch or not project or self._slot(row).section is Section.NEEDS:
            return line.name

        def names(rows: range) -> Iterator[str]:
            """Yield the name of each entry in these rows, and an empty string for any other row."""
            for slot in map(self._slot, rows):
                if slot.kind is not Kind.SECOND:
                    yield self._lines[slot.key].name if slot.kind in _LINES and slot.key in self._lines else ""

        if next(name for name in names(range(row - 1, -2, -1)) if not name.startswith(f"{project}/")) != project:
            return line.name
        below = next(names(range(row + 1, len(self._slots) + 1)))
        return f"{'├' if below.startswith(f'{project}/') else '└'} {branch}"

    # -- keyboard and mouse --------------------------------------------------------------------------------------------

    def step(self, lines: int) -> None:
        """Move the selection down, or up for a negative number."""
        self._stepped_at = monotonic()
        super().step(lines)

    @on(events.MouseMove)
    @on(events.MouseDown)
    def _pointed(self) -> None:
        self._pointed_at = monotonic()

    def on_leave(self) -> None:
        """Stop holding entries in place for the pointer."""
        self._pointed_at = float("-inf")

    on_key = on_leave

    def on_mouse_scroll_down(self) -> None:
        self.step(1)

    def on_mouse_scroll_up(self) -> None:
        self.step(-1)

    def on_click(self, event: events.Click) -> None:
        """Filter by the clicked section heading, or expand the clicked group of hidden entries."""
        slot = self._slot(event.y)
        if slot.kind in {Kind.HEADING, Kind.FOLD}:
            event.prevent_default()
            self._first_hit = None
            self.select(slot.key)
        if slot.kind is Kind.HEADING:
            self.post_message(self.Counted(slot.section))
