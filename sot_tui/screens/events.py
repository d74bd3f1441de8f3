"""The event log screen: everything the engine did and decided, newest last, with a filter.

Only new events are fetched from the engine. While the newest event is selected the list follows the log; otherwise it
stays where the user is reading.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from textual import on, work
from textual.content import Content

from sot_tui.engine.client import Outcome
from sot_tui.fleet import filters
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import MEDIUM_FROM, Place
from sot_tui.screens.event_reader import EventLog
from sot_tui.screens.widgets.filter import FilterLine
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.engine.client import Happening
    from sot_tui.screens.desk import Desk

_TIME_CELLS, _KIND_CELLS = 8, 9
_DETAIL_LINES = 3
_FIELDS = frozenset({"kind"})


class EventsScreen(Place[None]):
    """Shows the engine's event log."""

    WHERE = Where.EVENTS
    OFFERS = True
    AUTO_FOCUS = "#events"

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._all: dict[str, Happening] = {}
        self._read_log = EventLog(desk.client)
        self._count = 0
        self._file = ""

    def compose(self) -> ComposeResult:
        yield show.Words(id="events-title")
        yield LockBanner(self.desk)
        yield FilterLine("events", id="filter")
        yield Lines(self._paint, id="events")
        yield show.Words(id="events-detail")
        yield MessageLine(self.desk)
        yield KeyLine(Where.EVENTS)

    # -- showing -----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self._show()
        self._read()

    def on_resize(self) -> None:
        self._show()

    def fleet_changed(self) -> None:
        if self.is_open and self.desk.fleet.events != self._count:
            self._read()

    @work(group="read", exclusive=True, exit_on_error=False)
    async def _read(self) -> None:
        self._count = self.desk.fleet.events
        batch = await self._read_log.new()
        if not self.is_open:
            return
        self._file = batch.file
        if batch.anew:
            self._all.clear()  # a different engine has its own log; the file has both
        for event in batch.lines:
            self._all[str(event.number)] = event
        for key in list(self._all)[: max(0, len(self._all) - LINES_LIMIT)]:
            del self._all[key]
        self._show()

    @on(FilterLine.Changed)
    def _show(self) -> None:
        lines, at_end = self.piece("events", Lines), self._is_at_end()
        terms = filters.terms(self._filter.text, _FIELDS)
        shown = tuple(key for key, event in self._all.items() if all(_fits(event, term) for term in terms))
        lines.show(shown)
        if at_end and shown:
            lines.select(shown[-1])
            lines.repaint()
        filter_error = filters.no_fields(self._filter.text, _FIELDS)
        count = Content.styled(f"{len(shown)} of {len(self._all)} · esc shows all", "$second")
        self._filter.say(show.words(filter_error, "$error") if filter_error else count)
        where = f"also in {self._file}" if self._file else "not saved, because this dashboard is read-only"
        subtitle = f"{len(self._all)} line{'' if len(self._all) == 1 else 's'} · {where}"
        title = show.ours(" [b]Events[/]  [$faint]$told[/]", told=subtitle)
        self.put("events-title", title)
        self._show_detail()

    @on(Lines.Moved, "#events")
    def _show_detail(self) -> None:
        event = self._line()
        no_matches = "Nothing matches. Try any text, kind:mail or !not. Press esc to show all"
        if event is None and self._all and self._filter.text:
            self.put("events-detail", show.hang("  ", no_matches, self.size.width - 1, 2, _DETAIL_LINES))
            return
        detail = Content("") if event is None else show.hang("  ", event.text, self.size.width - 1, 2, _DETAIL_LINES)
        self.put("events-detail", detail)

    def _line(self) -> Happening | None:
        selected = self.piece("events", Lines).selected
        return self._all.get(selected) if selected is not None else None

    def _is_at_end(self) -> bool:
        lines = self.piece("events", Lines)
        return lines.selected is None or lines.selected == (lines.keys[-1] if lines.keys else None)

    def tells_push(self, words: str, *, good: bool) -> bool:
        """Use the message line, unless the push is already the selected event. A toast would hide the log."""
        if not self._is_at_end() or self._filter.text:
            self.desk.say(Outcome(good, words))
        return True

    def _paint(self, key: str, width: int, is_selected: bool) -> tuple[Piece, ...]:
        event = self._all.get(key)
        if event is None:
            return ()
        today = time.strftime("%F", time.localtime(self.desk.now())) == time.strftime("%F", time.localtime(event.at))
        at = time.strftime("%H:%M:%S" if today else "%b %d", time.localtime(event.at))
        kind = _KIND_CELLS if width >= MEDIUM_FROM else 0
        pieces = [
            Piece("▌ " if is_selected else "  ", "bar"),
            Piece("  " if event.good else "! ", "warn"),
            Piece(show.fit(at, _TIME_CELLS) + "  ", "dim"),
        ]
        if kind:
            pieces.append(Piece(show.fit(event.what.value, kind) + " ", "count" if not event.good else "dim"))
        room = max(0, width - 4 - _TIME_CELLS - 2 - (kind + 1 if kind else 0) - 1)
        pieces.append(Piece(show.fit(show.plain(event.text), room), "" if event.good else "strong"))
        return tuple(pieces)

    # -- user actions --------------------------------------------------------------------------------------------------

    @property
    def _filter(self) -> FilterLine:
        return self.piece("filter", FilterLine)

    def why_not(self, name: str) -> str:
        nothing = name == "copy" and self._line() is None
        return super().why_not(name) or ("No line is selected" if nothing else "")

    def action_filter(self) -> None:
        self._filter.open()
        self._show()

    def action_copy(self) -> None:
        event = self._line()
        if event is not None:
            self.app.copy_to_clipboard(show.plain(event.text))
            self.desk.say(Outcome(good=True, sentence=show.copied("the line")))

    def signs(self) -> tuple[tuple[str, str], ...]:
        return (("!", "Something failed or was refused."),)

    def action_back(self) -> None:
        """Clear the filter if there is one, else close the screen."""
        if self._filter.display:
            self._filter.clear()
        else:
            self.dismiss()


LINES_LIMIT = 2000
"""The maximum number of events shown. The engine keeps the same number."""


def _fits(event: Happening, term: filters.Term) -> bool:
    if term.field == "kind":
        is_match = event.what.value.startswith(term.text)
    else:
        is_match = term.text in event.text.casefold() or term.text in event.what.value
    return is_match is not term.negated
