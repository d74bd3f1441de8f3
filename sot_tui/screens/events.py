"""The event log screen: everything the engine did and decided, newest last, with a filter.

Only new events are fetched from the engine. While the newest event is selected the list follows the log; otherwise it
stays where the user is reading.
"""

import time

from textual import on, work
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.base.plurals import pluralize
from sot_tui.base.text import compose
from sot_tui.engine.client import CommandOutcome, EventLogEntry
from sot_tui.fleet.queries import filters
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import MEDIUM_FROM, BaseScreen
from sot_tui.screens.event_reader import EventLogReader
from sot_tui.screens.widgets.filter import FilterLine
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.screens.window_state import MachineState

_TIME_CELLS = 8
_KIND_CELLS = 9
_DETAIL_LINES = 3
_FIELDS = frozenset({"kind"})


class EventsScreen(BaseScreen[None]):
    """Shows the engine's event log."""

    KEY_CONTEXT = KeyContext.EVENTS
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#events"

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self._events: dict[str, EventLogEntry] = {}
        self._event_reader = EventLogReader(machine_state.client)
        # The engine's event count at the last fetch. A snapshot with another count causes the next fetch.
        self._count = 0
        self._file = ""

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="events-title")
        yield StuckLockBanner(self.machine_state)
        yield FilterLine("events")
        yield LineList(self._paint_event, id="events")
        yield show.SanitizedTextWidget(id="events-detail")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.EVENTS)

    # -- showing -----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self._show_events()
        self._fetch_events()

    def on_resize(self) -> None:
        self._show_events()

    def refresh_from_agent_snapshot(self) -> None:
        if self.is_open and self.machine_state.fleet.event_count != self._count:
            self._fetch_events()

    @work(group="read", exclusive=True, exit_on_error=False)
    async def _fetch_events(self) -> None:
        self._count = self.machine_state.fleet.event_count
        batch = await self._event_reader.read_new_events()
        if not self.is_open:
            return
        self._file = batch.file
        if batch.is_reset:
            self._events.clear()  # a different engine has its own log; the file has both
        for event in batch.lines:
            self._events[str(event.number)] = event
        for key in list(self._events)[: max(0, len(self._events) - MAX_EVENTS)]:
            del self._events[key]
        self._show_events()

    @on(FilterLine.Changed)
    def _show_events(self) -> None:
        """Filter the events and redraw the list, the match count, the title and the details."""
        lines = self.get_cached_child("events", LineList)
        # This must be read before the new events are added, while the previous newest is still the last line.
        at_end = self._is_last_event_selected()
        terms = filters.parse_filter(self._filter_input_widget.text, _FIELDS)
        shown = tuple(
            key for key, event in self._events.items() if all(_event_matches_filter_term(event, term) for term in terms)
        )
        lines.set_line_keys(shown)
        if at_end and shown:
            lines.select_key(shown[-1])
            lines.repaint()
        filter_error = filters.describe_unknown_filter_field(self._filter_input_widget.text, _FIELDS)
        count = Content.styled(
            f"{len(shown)} of {len(self._events)} · {key_label_for('back', KeyContext.EVENTS)} shows all",
            "$second",
        )
        self._filter_input_widget.show_match_count(
            show.make_sanitized_content(filter_error, "$error") if filter_error else count
        )
        where = f"also in {self._file}" if self._file else "not saved, because this dashboard is read-only"
        subtitle = f"{pluralize(len(self._events), 'line')} · {where}"
        title = show.fill_markup_template(" [b]Events[/]  [$faint]$subtitle[/]", subtitle=subtitle)
        self.set_widget_text("events-title", title)
        self._show_selected_event_details()

    @on(LineList.Moved, "#events")
    def _show_selected_event_details(self) -> None:
        """Show the selected event's text below the list, or advice on the filter if nothing matches."""
        event = self._selected_event()
        text = event.text if event else ""
        if event is None and self._events and self._filter_input_widget.text:
            back = key_label_for("back", KeyContext.EVENTS)
            text = f"Nothing matches. Try any text, kind:mail or !word to exclude. Press {back} to show all"
        detail = show.format_with_hanging_indent("  ", text, self.size.width - 1, 2, _DETAIL_LINES)
        self.set_widget_text("events-detail", detail if event or text else Content(""))

    def _selected_event(self) -> EventLogEntry | None:
        selected = self.get_cached_child("events", LineList).selected_key
        return self._events.get(selected) if selected is not None else None

    def _is_last_event_selected(self) -> bool:
        lines = self.get_cached_child("events", LineList)
        return lines.selected_key is None or lines.selected_key == (lines.line_keys[-1] if lines.line_keys else None)

    def show_push_notification_inline(self, words: str, *, succeeded: bool) -> bool:
        """Show a push notification on the status line, because a toast would cover the log.

        It is not shown if the unfiltered log is following the newest event, since it appears in the log anyway.
        """
        if not self._is_last_event_selected() or self._filter_input_widget.text:
            self.machine_state.show_command_result(CommandOutcome(succeeded, words))
        return True

    def _paint_event(self, key: str, width: int, is_selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return an event's row: a failure mark, the time or date, the kind if there is room, and the text."""
        event = self._events.get(key)
        if event is None:
            return ()
        event_time = time.localtime(event.at)
        is_today = time.strftime("%F", event_time) == time.strftime("%F", time.localtime(self.machine_state.now()))
        at = time.strftime("%H:%M:%S" if is_today else "%b %d", event_time)
        kind = _KIND_CELLS if width >= MEDIUM_FROM else 0
        pieces = [
            StyledTextSpan("▌ " if is_selected else "  ", "bar"),
            StyledTextSpan("  " if event.succeeded else "! ", "warn"),
            StyledTextSpan(show.fit_to_width(at, _TIME_CELLS) + "  ", "dim"),
        ]
        if kind:
            pieces.append(
                StyledTextSpan(
                    show.fit_to_width(event.topic.value, kind) + " ", "count" if not event.succeeded else "dim"
                )
            )
        room = max(0, width - 4 - _TIME_CELLS - 2 - (kind + 1 if kind else 0) - 1)
        pieces.append(fit_span(event.text, room, "" if event.succeeded else "strong"))
        return tuple(pieces)

    # -- user actions --------------------------------------------------------------------------------------------------

    @property
    def _filter_input_widget(self) -> FilterLine:
        return self.get_cached_child("filter", FilterLine)

    def explain_why_action_unavailable(self, name: str) -> str:
        reason = super().explain_why_action_unavailable(name)
        if not reason and name == "copy" and self._selected_event() is None:
            return "No line is selected"
        return reason

    def action_filter(self) -> None:
        self._filter_input_widget.open()
        self._show_events()

    def action_copy(self) -> None:
        event = self._selected_event()
        if event is not None:
            self.copy_with_notice(show.sanitize(event.text), "the line")

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return (("!", "Something failed or was refused."),)

    def action_back(self) -> None:
        """Clear the filter if there is one, else close the screen."""
        if self._filter_input_widget.display:
            self._filter_input_widget.clear()
        else:
            self.dismiss()


MAX_EVENTS = 2000
"""The maximum number of events shown. The engine keeps the same number."""


def _event_matches_filter_term(event: EventLogEntry, term: filters.FilterTerm) -> bool:
    if term.field == "kind":
        is_match = event.topic.value.startswith(term.text)
    else:
        is_match = term.text in compose(event.text).casefold() or term.text in event.topic.value
    return is_match is not term.negated
