"""The agent list widget: agents that need the user come first, then working ones, then quiet ones.

Entries do not move while the user may be about to pick one. An agent that no longer needs the user keeps its position
until the cursor leaves it. Any other entry keeps its position briefly after being selected. No entry moves while the
mouse pointer moves over the list, or while the user is marking agents.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from textual import events, on
from textual.message import Message

from sot_tui.fleet import state as rules, usage
from sot_tui.fleet.overview import ListSection
from sot_tui.fleet.prompts import get_prompt_queue
from sot_tui.fleet.values import MailCountStatus, RegistryReadStatus, State
from sot_tui.screens import show
from sot_tui.screens.changes import status_text
from sot_tui.screens.list import columns, layout, wording
from sot_tui.screens.list.columns import EntryHeight, ListEntryHeading
from sot_tui.screens.list.layout import ListRow, ListRowKind
from sot_tui.screens.merging import progress_text
from sot_tui.screens.prompts.wording import format_queue_count
from sot_tui.screens.widgets.lines import LineList, LineSpan

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from sot_tui.fleet.overview import AgentListEntry, SortKey
    from sot_tui.screens.window_state import WindowState

HOLD_SECS = 3.0
"""How long entries keep their positions after the cursor or pointer has moved."""
MARKING_HOLD_SECS = 60.0
"""The same while the user is marking agents. It is limited so that forgotten marks cannot keep a question down."""
_FULL_LOCATION_FROM = 100
"""From this width on, a single-row entry shows its location in full."""
_MIN_SUMMARY_CELLS = 10
_AT_REST = frozenset({State.IDLE, State.ENDED})
_LONG_SECS = 3600
_LINES = frozenset({ListRowKind.LINE, ListRowKind.FIRST, ListRowKind.SECOND})


def _sum_span_widths(pieces: Sequence[LineSpan]) -> int:
    return sum(len(piece.text) for piece in pieces)


def _title_style(line: AgentListEntry) -> str:
    return "dim" if line.sort_key[0] is ListSection.QUIET else ""


def _summary_style(line: AgentListEntry) -> str:
    return "" if line.why else _title_style(line) or "second"


def _build_heading_spans(line: AgentListEntry, heading: ListEntryHeading, cells: int) -> list[LineSpan]:
    name, title = heading.fit_to_width(cells)
    name_style = ("blocked" if line.state is State.BLOCKED else "strong") if line.why else _title_style(line)
    return [LineSpan(name, name_style), LineSpan(title, _title_style(line))]


class AgentList(LineList):
    """The list of agents, filled by `set_entries`. It collapses entries that do not fit, and has no scrollbar."""

    class Counted(Message):
        """Posted when the user clicks a section heading."""

        def __init__(self, section: ListSection) -> None:
            super().__init__()
            self.section = section

    def __init__(self, window_state: WindowState) -> None:
        super().__init__(lambda *_: (), id="fleet")
        self._window_state = window_state
        self._lines: dict[str, AgentListEntry] = {}
        self._sort_keys: dict[str, SortKey] = {}
        self._ordered: list[ListRow] = []
        self._slots: list[ListRow] = []
        self._arranger = layout.RowArranger()
        self._heights: dict[str, EntryHeight] = {}
        """The desired height of each entry that needs more than one row."""
        self._longest, self._any_title = 0, False
        self._stepped_at = self._pointed_at = self._marking_at = float("-inf")

    def set_entries(self, lines: Sequence[AgentListEntry], first: str = "") -> None:
        """Show these entries. If the selected entry is gone, select the one whose key is `first`."""
        self._lines = {line.key: line for line in lines}
        previous, self._sort_keys = self._sort_keys, {key: line.sort_key for key, line in self._lines.items()}
        self._sort_keys |= {
            key: previous[key] for key in self._list_entries_exempt_from_reorder(previous) if key in self._sort_keys
        }
        if previous != self._sort_keys:
            order = sorted(self._sort_keys, key=self._sort_keys.__getitem__)
            self._ordered = [ListRow(ListRowKind.LINE, self._sort_keys[key][0], key) for key in order]
        self._longest = max((show.cell_width(line.label.heading) for line in lines), default=0)
        self._any_title = any(line.label.title for line in lines)
        self._arranger.uncounted = self._window_state.fleet.operator
        old_positions = self._layout_snapshot
        self.show([slot.key for slot in self._ordered], first)
        if previous != self._sort_keys or self._measure_multi_row_entries() != self._heights:
            self._scroll_to_selection()
            self._record_layout_change(old_positions)
            self.repaint()

    def _list_entries_exempt_from_reorder(self, previous: dict[str, SortKey]) -> list[str]:
        key = self.selected
        if monotonic() - self._pointed_at < HOLD_SECS or self._is_marking:
            return list(previous)
        if key is None or key not in previous:
            return []
        return [key] if previous[key][0] is ListSection.NEEDS or monotonic() - self._stepped_at < HOLD_SECS else []

    @property
    def _is_marking(self) -> bool:
        return bool(self._window_state.marked) and monotonic() - self._marking_at < MARKING_HOLD_SECS

    def hold_order_for_marking(self, *, hold: bool) -> None:
        """Start or stop keeping every entry in place while the user marks agents."""
        self._marking_at = monotonic() if hold else float("-inf")

    @property
    def has_postponed_reordering(self) -> bool:
        """Whether any entry is temporarily kept in place instead of moving to its sorted position."""
        return any(line.sort_key != self._sort_keys[key] for key, line in self._lines.items())

    def allow_immediate_reordering(self) -> None:
        """Let the list re-sort at once. Normally, entries stay in place briefly while the user may be picking one."""
        self._stepped_at = self._pointed_at = self._marking_at = float("-inf")

    # -- rows ----------------------------------------------------------------------------------------------------------

    @property
    def _row_keys(self) -> Sequence[str | None]:
        return [slot.key if slot.kind in _LINES else None for slot in self._slots]

    def _update_virtual_size(self) -> None:
        """Do nothing: this list is never taller than its area."""

    def _scroll_to_selection(self) -> None:
        narrow = self.size.width < layout.BELOW_FROM
        heights = self._heights = self._measure_multi_row_entries()
        lines = [slot._replace(rows=sum(heights[slot.key])) if slot.key in heights else slot for slot in self._ordered]
        self._slots = self._arranger.arrange(lines, self.size.height, self.selected, narrow=narrow)
        self._layout_snapshot = self._snapshot_layout()

    def _measure_multi_row_entries(self) -> dict[str, EntryHeight]:
        """Return the heights of the entries that need more than one row."""
        if len(self._lines) >= self.size.height:
            return {}
        if monotonic() - self._pointed_at < HOLD_SECS:
            return self._heights
        return {key: height for key, line in self._lines.items() if (height := self._entry_height(line))}

    def _entry_height(self, line: AgentListEntry) -> EntryHeight | None:
        """Return how many rows an entry's heading and summary need, or None if it fits in one row.

        Only an agent that needs the user gets extra rows for its summary, because other summaries change too often.
        """
        label, room = line.label, self.size.width - 4
        if not label.title and not line.why:
            return None
        text, first_room = (
            self._format_entry_summary(line) if line.why else "",
            room - _sum_span_widths(self._render_message_counts_and_age(line)),
        )
        if not label.title and show.cell_width(f"{label.name}  {text}") <= first_room:
            return None
        is_wide = self.size.width >= layout.BELOW_FROM
        wraps = (
            is_wide
            and bool(label.title)
            and show.cell_width(f"{label.heading}  {label.kind_and_location}") > first_room
        )
        if line.mark.name:  # the user chose this name, so it gets a row of its own rather than be cut
            pin, place = " *" * line.mark.pinned, label.kind_and_location if is_wide else label.agent
            wraps = show.cell_width(f"{label.heading}{pin}  {place}".rstrip()) > first_room
        word_rows = (
            len(list(show.wrap_text(text, room - _sum_span_widths(self._render_diff_stat(line))))) if text else 1
        )
        return EntryHeight(1 + wraps, min(word_rows, layout.MAX_SUMMARY_ROWS))

    def _list_row_at(self, row: int) -> ListRow:
        return self._slots[row] if 0 <= row < len(self._slots) else layout.EMPTY

    def _key_and_spans_at(self, row: int, width: int) -> tuple[str | None, tuple[LineSpan, ...]]:
        slot = self._list_row_at(row)
        if slot.kind not in _LINES or slot.key not in self._lines:
            text = show.fit_to_width(f"{'   ' if slot.kind is ListRowKind.FOLD else ' '}{slot.text}", width)
            return None, (LineSpan(text, "blocked" if slot.section is ListSection.NEEDS else "dim"),)
        pieces = self._render_entry_row(row, slot, width - 1)
        machine = self._window_state.machine_state_for_entry(self._lines[slot.key])
        if machine.outage or machine.fleet.registry.reading is RegistryReadStatus.UNREADABLE:  # the last known state
            pieces = [LineSpan(piece.text, "dim") for piece in pieces]
        return slot.key, tuple(pieces)

    def _render_entry_row(self, row: int, slot: ListRow, width: int) -> list[LineSpan]:
        """Render one row of an entry in exactly `width` cells, whatever untrusted text it contains."""
        line, wanted = self._lines[slot.key], self._heights.get(slot.key)
        bar = LineSpan("▌" if slot.key == self.selected and self.has_focus else " ", "bar")
        heading_rows = wanted.heading if wanted and sum(wanted) == slot.rows else 1
        if slot.part >= heading_rows:
            size, rows = self._render_diff_stat(line), slot.rows - heading_rows
            room = width - 3 - _sum_span_widths(size)
            summary = columns.wrap_into_rows(self._format_entry_summary(line), room, rows)[slot.part - heading_rows]
            last = size if slot.part == slot.rows - 1 else [LineSpan(" " * _sum_span_widths(size))]
            return [bar, LineSpan(f"  {show.fit_to_width(summary, room)}", _summary_style(line)), *last]
        name = show.sanitize(self._format_entry_name(row - slot.part, line))
        title, pin = show.sanitize(line.label.title), " *" * line.mark.pinned
        heading = ListEntryHeading(name, title + pin) if title else ListEntryHeading(name + pin, "")
        tail, narrow = self._render_message_counts_and_age(line), self.size.width < layout.BELOW_FROM
        tail[-1:-1] = self._render_diff_stat(line) if slot.kind is ListRowKind.LINE and not narrow else []
        room = width - 3 - _sum_span_widths(tail)
        if slot.kind is ListRowKind.LINE:
            middle = self._render_single_row(line, heading, room, width)
        elif heading_rows > 1 and not slot.part:
            middle = _build_heading_spans(
                line, columns.split_heading_over_two_rows(heading, room, keep_whole=bool(line.mark.name))[0], room
            )
        elif heading_rows > 1:
            rest = columns.split_heading_over_two_rows(heading, room, keep_whole=bool(line.mark.name))[1]
            location = columns.format_location_for_heading_row(
                line.label, ListEntryHeading(rest, ""), width - 3, narrow=narrow
            )
            text = show.fit_to_width(rest, width - 3 - show.cell_width(location))
            return [bar, LineSpan(f"  {text}", _title_style(line)), LineSpan(location, "dim")]
        else:
            location = columns.format_location_for_heading_row(line.label, heading, room, narrow=narrow)
            middle = [*_build_heading_spans(line, heading, room - show.cell_width(location)), LineSpan(location, "dim")]
        marked = LineSpan(
            "+" if line.identity in self._window_state.marked else " ",
            "count",
        )
        return [bar, LineSpan(*wording.get_state_symbol_and_colour(line)), marked, *middle, *tail]

    def _render_single_row(
        self, line: AgentListEntry, heading: ListEntryHeading, room: int, width: int
    ) -> list[LineSpan]:
        """Render an entry's heading, summary and location side by side.

        `room` is the number of cells available for these three, and `width` is the width of the whole row.
        """
        summary, location, narrow = self._format_entry_summary(line), "", self.size.width < layout.BELOW_FROM
        column = columns.compute_shared_heading_width(self._longest, width, titled=self._any_title)
        if not narrow:
            briefly, asks = width < _FULL_LOCATION_FROM, line.state is State.BLOCKED
            beside = room - (min(column, heading.width + 1) if asks else column)
            location = columns.format_location_for_summary_row(line.label, summary, beside, briefly=briefly, asks=asks)
            room -= show.cell_width(location)
        elif heading.title and not line.why and line.state in _AT_REST:  # the title is more useful than an old summary
            summary = summary if heading.width + _MIN_SUMMARY_CELLS <= room else ""
            column = max(column, heading.width + 1)
        cells = min(room, columns.choose_heading_width(heading, summary, column, room, narrow=narrow))
        shown = LineSpan(show.fit_to_width(f" {summary}", room - cells), _summary_style(line))
        return [*_build_heading_spans(line, heading, cells), shown, LineSpan(location, "dim")]

    def _format_entry_summary(self, line: AgentListEntry) -> str:
        machine = self._window_state.machine_state_for_entry(line)
        answered = machine.answered_at(line.agent.handle) is not None
        merge = progress_text.format_merge_summary_for_agent_list(machine.fleet, line, machine.now())
        return show.sanitize(
            merge or wording.format_agent_summary(machine.fleet, line, machine.now(), answered=answered)
        )

    def _render_diff_stat(self, line: AgentListEntry) -> list[LineSpan]:
        """Render the number of lines that an agent has added and removed."""
        fleet = self._window_state.machine_state_for_entry(line).fleet
        return [] if line.state is State.BLOCKED else status_text.format_pr_number_and_line_counts(fleet, line)

    def _render_message_counts_and_age(self, line: AgentListEntry) -> list[LineSpan]:
        """Render the end of an entry: queued prompts, unread messages and age, as far as they fit."""
        narrow = self.size.width < layout.BELOW_FROM
        machine = self._window_state.machine_state_for_entry(line)
        if machine.outage:
            return [
                LineSpan(f" as of {show.format_age(machine.outage.since, machine.local_machine_time())} ago", "dim")
            ]
        fleet, now = machine.fleet, machine.now()
        mail, since = fleet.get_mail(line.agent.handle), rules.display_status(fleet, line.agent, now).since
        context = usage.format_context_usage_if_high(rules.find_session(fleet, line.agent), short=narrow)
        tail = [LineSpan(context, "strong")] if context else []
        badge = progress_text.format_merge_badge_for_agent_list(fleet, line)
        tail += [LineSpan(*badge)] if badge else status_text.format_conflict_warning(fleet, line, self.size.width)
        if (queue := get_prompt_queue(fleet, line.agent)).prompts:
            tail.append(
                LineSpan(f" {format_queue_count(queue, narrow=narrow)}", "strong" if queue.paused else "second")
            )
        if mail.trust is MailCountStatus.FAULT:
            tail.append(LineSpan(" !" if narrow else " inbox unreadable", "warn"))
        elif mail.unread and not narrow and line.state not in {State.YOU, State.STALE}:
            tail.append(LineSpan(f" {mail.unread:,}{'?' * (mail.trust is MailCountStatus.BUSY)} unread", "dim"))
        long = since is not None and line.sort_key[0] is ListSection.WORKING and now - since >= _LONG_SECS
        if since is not None and (line.why or long or not narrow):
            tail.append(LineSpan(f" {show.format_age(since, now):>3}", "dim"))
        return tail

    def _format_entry_name(self, row: int, line: AgentListEntry) -> str:
        """Return the name to show for an entry. An unmarked worktree below its repository reads `├ branch`."""
        branch = line.name.partition("/")[2]
        if not branch or self._list_row_at(row).section is ListSection.NEEDS:
            return line.name

        def iter_entries(rows: range) -> Iterator[AgentListEntry | None]:
            """Yield each entry in these rows, and None for any other row."""
            for slot in map(self._list_row_at, rows):
                if slot.kind is not ListRowKind.SECOND:
                    yield self._lines.get(slot.key) if slot.kind in _LINES else None

        def is_branch_entry_in_same_repo(other: AgentListEntry | None) -> bool:
            return other is not None and "/" in other.name and other.repository == line.repository

        parent = next(
            other for other in iter_entries(range(row - 1, -2, -1)) if not is_branch_entry_in_same_repo(other)
        )
        if parent is None or not line.is_listed_under(parent) or line.identity in self._window_state.marked:
            return line.name
        below = next(iter_entries(range(row + 1, len(self._slots) + 1)))
        return f"{'├' if is_branch_entry_in_same_repo(below) else '└'} {branch}"

    # -- keyboard and mouse --------------------------------------------------------------------------------------------

    def move_by_lines(self, lines: int) -> None:
        """Move the selection down, or up for a negative number."""
        self._stepped_at = monotonic()
        self.hold_order_for_marking(hold=self._is_marking)
        super().move_by_lines(lines)

    @on(events.MouseMove)
    @on(events.MouseDown)
    def _freeze_order_on_hover(self) -> None:
        self._pointed_at = monotonic()

    def on_leave(self) -> None:
        """Let entries move again once the mouse pointer has left the list."""
        self._pointed_at = float("-inf")

    on_key = on_leave

    def on_mouse_scroll_down(self) -> None:
        self.move_by_lines(1)

    def on_mouse_scroll_up(self) -> None:
        self.move_by_lines(-1)

    def on_click(self, event: events.Click) -> None:
        """Filter by the clicked section heading, or expand the clicked group of hidden entries."""
        slot = self._list_row_at(event.y)
        if slot.kind in {ListRowKind.HEADING, ListRowKind.FOLD}:
            event.prevent_default()
            self._first_click_key = None
            self.select(slot.key)
        if slot.kind is ListRowKind.HEADING:
            self.post_message(self.Counted(slot.section))
