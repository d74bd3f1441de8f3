"""The agent list widget: agents that need the user come first, then tasks by phase, then working and quiet agents.

Entries do not move while the user may be about to pick one. The selected entry keeps its position briefly after it was
selected, or has stopped needing the user. The order is kept while the user is marking agents. While the mouse pointer
is over the list, every row keeps its entry (`rows/held.py`).
"""

from collections.abc import Mapping, Sequence
from itertools import groupby
from operator import attrgetter
from time import monotonic

from textual import events, on
from textual.message import Message

from sot_tui.base.records import Record
from sot_tui.fleet.overview import AgentListEntry, AgentListSection, SortKey
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.screens import show
from sot_tui.screens.list import accepted, arranging, entry_rows, titles
from sot_tui.screens.list.arranging import AgentListRow, ListRowKind
from sot_tui.screens.list.entry_text import EntryTextCache, has_size
from sot_tui.screens.list.rows import table
from sot_tui.screens.list.rows.held import HeldRows
from sot_tui.screens.list.rows.parts import BLURRED_CURSOR, FOCUSED_CURSOR, Columns, EntryAppearance
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
lazy from sot_tui.screens.window_state import MachineState

HOLD_SECS = 3.0
"""How long the selected entry keeps its position after the cursor has moved."""
POINTER_HOLD_SECS = 60.0
"""How long a pointer that does not move holds the rows. Terminals do not report that it has left their window."""
MARKING_HOLD_SECS = 60.0
"""How long entries stay in place while the user marks agents. After that, a new question can rise to the top."""


def _fit_count(text: str, cells: int) -> str:
    """Cut a heading or a count of hidden entries to at most `cells`. It keeps the arrow at its end."""
    if show.cell_width(text) > cells and text.endswith(("↑", "↓")):
        return show.fit_to_width(text[:-2], cells - 2) + text[-2:]
    return show.fit_to_width(text, cells).rstrip()


class _ColumnLayout(Record):
    """The columns of a list of one width, and the names of the projects as they fit in them."""

    by_section: Mapping[AgentListSection, Columns]
    short_projects: Mapping[str, str]
    is_narrow: bool


class AgentList(LineList):
    """The list of agents, filled by `set_entries`. It collapses entries that do not fit, and has no scrollbar."""

    class Counted(Message):
        """Posted when the user clicks a section heading."""

        def __init__(self, section: AgentListSection) -> None:
            super().__init__()
            self.section = section

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(lambda *_: (), id="fleet")
        self._machine_state = machine_state
        self._lines: Mapping[str, AgentListEntry] = {}
        self._sort_keys: dict[str, SortKey] = {}
        self._ordered: list[AgentListRow] = []
        self._slots: list[AgentListRow] = []
        self._arranger = arranging.AgentListRowArranger()
        self._texts = EntryTextCache()
        self._tall_entries: dict[str, AgentListRow] = {}
        """The entries that want more than one row."""
        self._held_rows: HeldRows | None = None
        self._arranged_width = 0
        self._titles: dict[str, titles.LineTitle] = {}
        self._columns_by_width: dict[int, _ColumnLayout] = {}
        self._names: object = None
        self._settled: tuple[str, float] | None = None
        """The selected entry that has stopped needing the user, and when."""
        self._stepped_at = self._pointed_at = self._marking_at = float("-inf")

    def on_mount(self) -> None:
        self.watch(self.app, "app_focus", self._follow_window_focus, init=False)

    def set_entries(self, lines: Mapping[str, AgentListEntry], first: str = "") -> None:
        """Show these entries, given by id. If the selected entry is gone, select the one whose id is `first`."""
        self._texts.advance_to(self._machine_state.dashboard.now())
        was_held_by_pointer = self._held_rows is not None
        if not self._is_under_pointer:
            self._held_rows = None
        held_places = self._follow_changed_ids(lines)
        self._lines = lines
        previous = self._sort_keys
        self._sort_keys = {key: line.sort_key for key, line in self._lines.items()}
        self._sort_keys |= held_places
        # The order and the columns are rebuilt only if a sort key or something that they depend on has changed.
        names = [
            (line.label, line.command_as_title, line.project, line.follows, line.mark.pinned, has_size(line))
            for line in lines.values()
        ]
        has_changed = previous != self._sort_keys or names != self._names
        if has_changed:
            order = sorted(self._sort_keys, key=self._sort_keys.__getitem__)
            if any(line.follows for line in lines.values()):
                order = titles.put_followers_below(order, lines, self._sort_keys)
            self._names = names
            self._ordered = [AgentListRow(ListRowKind.LINE, self._sort_keys[key].section, key) for key in order]
            self._update_titles()
        self._arranger.uncounted = self._machine_state.fleet.operator
        was_held = (self._arranger.held, self._arranger.settled)
        self._arranger.held = self._find_entries_held_in_old_section()
        self._arranger.settled = frozenset(
            key
            for key, place in held_places.items()
            if place.section is AgentListSection.NEEDS and lines[key].sort_key.section is not AgentListSection.NEEDS
        )
        has_changed |= was_held_by_pointer or was_held != (self._arranger.held, self._arranger.settled)
        old_positions = self._layout_snapshot
        keys = [slot.key for slot in self._ordered]
        if self._held_rows:  # new entries are shown last, and the wheel must reach them in that order
            keys.sort(key=lambda key: self._index_by_key.get(key, len(self._index_by_key)))
        self.set_line_keys(keys, first)
        if has_changed or self._find_tall_entries() != self._tall_entries:
            self._scroll_to_selection()
            self._remember_previous_line_positions(old_positions)
            self.repaint()

    def _update_titles(self) -> None:
        everyone = self._machine_state.dashboard.all_agents.entries.values()
        listed = [(slot.section, self._lines[slot.key]) for slot in self._ordered]
        self._titles = titles.build_titles(listed, titles.name_projects(everyone), titles.name_vendors(everyone))
        self._columns_by_width = {}

    def _get_column_layout(self, width: int) -> _ColumnLayout:
        if width not in self._columns_by_width:
            self._columns_by_width[width] = self._choose_column_layout(width)
        return self._columns_by_width[width]

    def _choose_column_layout(self, width: int) -> _ColumnLayout:
        has_sizes = any(map(has_size, self._lines.values()))
        columns = entry_rows.choose_columns(self._titles.values(), width, has_sizes=has_sizes)
        by_section = dict.fromkeys(AgentListSection, columns)
        for section, slots in groupby(self._ordered, attrgetter("section")):
            if section >= AgentListSection.WORKING and not columns.is_narrow:
                longest_title = max(self._titles[slot.key].width for slot in slots)
                by_section[section] = table.make_room_for_summaries(columns, longest_title)
        short_projects = titles.shorten_projects(self._titles.values(), columns.project_name)
        return _ColumnLayout(by_section, short_projects, columns.is_narrow)

    def _describe_entry(self, key: str, width: int) -> EntryAppearance:
        line = self._lines[key]
        title = self._titles[key]
        layout = self._get_column_layout(width)
        return EntryAppearance(
            line,
            self._texts.get(self._machine_state.dashboard.get_machine(line), line),
            title,
            columns=layout.by_section[self._sort_keys[key].section],
            short_project=layout.short_projects[title.project],
        )

    @property
    def entry_under_cursor(self) -> AgentListEntry | None:
        """The current entry of the agent that is shown under the cursor, or None if it is gone."""
        shown = self._lines.get(self.selected_key or "")
        return self._machine_state.refresh_entry(shown) if shown else None

    def _follow_changed_ids(self, lines: Mapping[str, AgentListEntry]) -> dict[str, SortKey]:
        """Keep the cursor on its agent, and return the places of the entries that must not move, by current id."""
        places = {}
        new_keys = {}
        for key in self._list_entries_to_keep_in_place(self._sort_keys):
            shown = self._lines[key]
            entry = shown if lines.get(key) is shown else self._machine_state.refresh_entry(shown)
            if entry and entry.identity in lines:
                places[entry.identity] = self._sort_keys[key]
                if entry.identity != key:
                    new_keys[key] = entry.identity
        if self._held_rows and new_keys:
            self._held_rows.follow_changed_keys(new_keys)
            self._index_by_key = {new_keys.get(key, key): at for key, at in self._index_by_key.items()}
        entry = self.entry_under_cursor
        if entry and entry.identity in lines:
            self._selected = entry.identity  # not reported as a move, since it is the same agent
        return places

    def _list_entries_to_keep_in_place(self, previous: dict[str, SortKey]) -> list[str]:
        """Return the ids of the entries that must not move now, by the rules in the module's docstring."""
        key = self.selected_key
        if self._held_rows or self._is_user_marking_agents:
            return list(previous)
        if key is None or key not in previous:
            return []
        was_just_selected = monotonic() - self._stepped_at < HOLD_SECS
        return [key] if self._hold_among_needs(key, previous[key]) or was_just_selected else []

    def _hold_among_needs(self, key: str, place: SortKey) -> bool:
        """Return whether the selected entry keeps its place among the needs, and note when its need has ended.

        It stays for a moment, so that the next key still goes to the need below.
        """
        settled = self._settled
        self._settled = None
        entry = self.entry_under_cursor
        if entry is None or place.section is not AgentListSection.NEEDS:
            return False
        if accepted.is_accepted(entry) or accepted.is_rejected(entry):
            return False
        if entry.sort_key.section is AgentListSection.NEEDS:
            return True
        settled_at = settled[1] if settled and settled[0] == key else monotonic()
        self._settled = (key, settled_at)
        return monotonic() - settled_at < HOLD_SECS

    def _find_entries_held_in_old_section(self) -> frozenset[str]:
        lines = self._lines if self._is_user_marking_agents else {}
        return frozenset(
            key for key, line in lines.items() if line.sort_key.section is not self._sort_keys[key].section
        )

    @property
    def _is_user_marking_agents(self) -> bool:
        return bool(self._machine_state.dashboard.marked) and monotonic() - self._marking_at < MARKING_HOLD_SECS

    @property
    def _is_under_pointer(self) -> bool:
        """Whether the pointer is over the list, and the user has not pressed a key or clicked elsewhere since."""
        dashboard = self._machine_state.dashboard
        if monotonic() - self._pointed_at >= POINTER_HOLD_SECS:
            return False
        if dashboard.typed_at <= self._pointed_at:
            return True
        return dashboard.was_last_input_a_click and self.region.contains_point(self.app.mouse_position)

    def set_order_frozen_while_marking(self, *, hold: bool) -> None:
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
        return [slot.key if slot.kind is ListRowKind.LINE else None for slot in self._slots]

    def _update_virtual_size(self) -> None:
        """Do nothing. The agent list always fits its area, so it has no scrollable height to update."""

    def _scroll_to_selection(self) -> None:
        self._tall_entries = self._find_tall_entries()
        entries = [self._tall_entries.get(slot.key, slot) for slot in self._ordered]
        width, height = self.size
        rows = self._arrange_held_rows(entries) if width == self._arranged_width else None
        if rows is None:
            is_narrow = self._get_column_layout(width).is_narrow
            rows = self._arranger.arrange_rows(entries, height, self.selected_key, is_narrow=is_narrow)
            self._held_rows = HeldRows(rows, self._arranger) if self._is_under_pointer else None
        self._slots = rows
        self._arranged_width = width
        self._layout_snapshot = self._snapshot_line_positions()

    def _arrange_held_rows(self, entries: Sequence[AgentListRow]) -> list[AgentListRow] | None:
        """Return the rows that the pointer holds. None if it holds none, or if the list must scroll to the cursor."""
        if not (self._held_rows and self._is_under_pointer):
            return None
        current = [entry.replace(section=self._lines[entry.key].sort_key.section) for entry in entries]
        current.sort(key=lambda entry: self._index_by_key.get(entry.key, 0))
        rows = self._held_rows.arrange_rows(current, self.size.height)
        shows_cursor = any(row.kind is ListRowKind.LINE and row.key == self.selected_key for row in rows)
        return rows if shows_cursor else None

    def _find_tall_entries(self) -> dict[str, AgentListRow]:
        """Return the entries that want more than one row, of those that could get it."""
        width, height = self.size
        candidates = self._ordered
        if len(candidates) >= height:
            # Only the needs of a narrow list get a second row at the cost of other entries.
            is_narrow = self._get_column_layout(width).is_narrow
            candidates = [slot for slot in candidates[:height] if is_narrow and slot.section is AgentListSection.NEEDS]
        tall = {}
        for slot in candidates:
            entry = self._describe_entry(slot.key, width)
            rows = entry_rows.count_rows_needed_for_entry(entry)
            if rows > 1:
                tall[slot.key] = slot.replace(rows=rows, has_warning=entry.text.has_warning)
        return tall

    def _list_row_at(self, row: int) -> AgentListRow:
        return self._slots[row] if 0 <= row < len(self._slots) else arranging.EMPTY

    def _get_line_key_and_spans_at_row(self, row: int, width: int) -> tuple[str | None, tuple[StyledTextSpan, ...]]:
        slot = self._list_row_at(row)
        if slot.kind is ListRowKind.HEADING:
            name = f" {_fit_count(slot.text, width - 2)} "
            rule = "─" * (width - show.cell_width(name) - 1)
            return None, (StyledTextSpan(name, "blocked" if slot.hides_need else "second"), StyledTextSpan(rule, "dim"))
        if slot.kind is not ListRowKind.LINE or slot.key not in self._lines:
            text = f"   {_fit_count(slot.text, width - 4)}"
            return None, (StyledTextSpan(text, "blocked" if slot.hides_need else "dim"),)
        appearance = self._describe_entry(slot.key, width)
        if slot.key == self.selected_key:
            appearance = appearance.replace(cursor=FOCUSED_CURSOR if self.has_focus else BLURRED_CURSOR)
        if slot.key in self._machine_state.dashboard.marked:
            appearance = appearance.replace(is_marked=True)
        machine = self._machine_state.dashboard.get_machine(appearance.line)
        pieces = entry_rows.render_entry_row(appearance, slot)
        # Dim an entry that shows only the last known state.
        if machine.outage or machine.fleet.registry.status is RegistryReadStatus.UNREADABLE:
            pieces = tuple(StyledTextSpan(piece.text, "dim") for piece in pieces)
        return slot.key, pieces

    # -- keyboard and mouse --------------------------------------------------------------------------------------------

    def move_by_lines(self, lines: int) -> None:
        """Move the selection down, or up for a negative number."""
        self._stepped_at = monotonic()
        # Moving the cursor renews a hold for marking, but does not start one.
        self.set_order_frozen_while_marking(hold=self._is_user_marking_agents)
        super().move_by_lines(lines)

    def watch_has_focus(self, _has_focus: bool) -> None:
        """Skip Textual's slow restyling. No style rule depends on this widget's focus, and it is repainted anyway."""

    @on(events.MouseMove)
    @on(events.MouseDown)
    def _hold_rows_under_pointer(self) -> None:
        if not (self._held_rows and self._is_under_pointer):
            self._held_rows = HeldRows(self._slots, self._arranger)
        self._pointed_at = monotonic()

    def on_leave(self) -> None:
        """Let entries move again once the mouse pointer has left the list."""
        self._pointed_at = float("-inf")

    def _follow_window_focus(self, has_focus: bool) -> None:
        if not has_focus:
            self.on_leave()

    def on_mouse_scroll_down(self) -> None:
        self._move_by_wheel(1)

    def on_mouse_scroll_up(self) -> None:
        self._move_by_wheel(-1)

    def _move_by_wheel(self, lines: int) -> None:
        if self.can_focus:  # otherwise the user types in the selected agent's terminal
            self.move_by_lines(lines)

    def on_click(self, event: events.Click) -> None:
        """Filter by the clicked section heading, or expand the clicked group of hidden entries."""
        slot = self._list_row_at(event.y)
        if slot.kind in {ListRowKind.HEADING, ListRowKind.FOLD}:
            event.prevent_default()
            self._first_click_key = None
            self.select_key(slot.key)
        if slot.kind is ListRowKind.HEADING:
            self.allow_immediate_reordering()  # the filter must not leave gaps
            self.post_message(self.Counted(slot.section))
