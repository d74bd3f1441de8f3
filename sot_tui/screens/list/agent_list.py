"""The agent list widget: agents that need the user come first, then tasks by phase, then working and quiet agents.

Entries do not move while the user may be about to pick one. The selected entry keeps its position briefly after it was
selected, or has stopped needing the user. No entry moves while the mouse pointer moves over the list, or while the user
is marking agents.
"""

from __future__ import annotations

from itertools import groupby
from operator import attrgetter
from time import monotonic
from typing import TYPE_CHECKING

from textual import events, on
from textual.message import Message

from sot_tui.fleet.overview import AgentListEntry, AgentListSection, SortKey
from sot_tui.fleet.values import RegistryReadStatus
from sot_tui.screens import show
from sot_tui.screens.list import accepted, arranging, entry_rows, titles
from sot_tui.screens.list.arranging import AgentListRow, ListRowKind
from sot_tui.screens.list.entry_text import EntryTextCache, has_size
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.screens.window_state import MachineState

HOLD_SECS = 3.0
"""How long entries keep their positions after the cursor or pointer has moved."""
MARKING_HOLD_SECS = 60.0
"""How long entries stay in place while the user marks agents. After that, a new question can rise to the top."""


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
        self._heights: dict[str, int] = {}
        """The desired height of each entry that needs more than one row."""
        self._titles: dict[str, titles.LineTitle] = {}
        self._columns_by_width: dict[int, dict[AgentListSection, entry_rows.Columns]] = {}
        self._names: object = None
        self._settled: tuple[str, float] | None = None
        """The selected entry that has stopped needing the user, and when."""
        self._stepped_at = self._pointed_at = self._marking_at = float("-inf")

    def set_entries(self, lines: Mapping[str, AgentListEntry], first: str = "") -> None:
        """Show these entries, given by id. If the selected entry is gone, select the one whose id is `first`."""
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
        has_changed |= was_held != (self._arranger.held, self._arranger.settled)
        old_positions = self._layout_snapshot
        self.set_line_keys([slot.key for slot in self._ordered], first)
        if has_changed or self._measure_multi_row_entries() != self._heights:
            self._scroll_to_selection()
            self._remember_previous_line_positions(old_positions)
            self.repaint()

    def _update_titles(self) -> None:
        everyone = self._machine_state.dashboard.all_agents.entries.values()
        listed = [(slot.section, self._lines[slot.key]) for slot in self._ordered]
        self._titles = titles.build_titles(listed, titles.name_projects(everyone), titles.name_vendors(everyone))
        self._columns_by_width = {}

    def _get_columns(self, key: str, width: int) -> entry_rows.Columns:
        if width not in self._columns_by_width:
            self._columns_by_width[width] = self._choose_columns_by_section(width)
        return self._columns_by_width[width][self._sort_keys[key].section]

    def _choose_columns_by_section(self, width: int) -> dict[AgentListSection, entry_rows.Columns]:
        has_sizes = any(map(has_size, self._lines.values()))
        columns = entry_rows.choose_columns(self._titles.values(), width, has_sizes=has_sizes)
        by_section = dict.fromkeys(AgentListSection, columns)
        for section, slots in groupby(self._ordered, attrgetter("section")):
            if section >= AgentListSection.WORKING:
                longest_title = max(self._titles[slot.key].width for slot in slots)
                by_section[section] = columns.with_room_for_summaries(longest_title)
        return by_section

    @property
    def entry_under_cursor(self) -> AgentListEntry | None:
        """The current entry of the agent that is shown under the cursor, or None if it is gone."""
        shown = self._lines.get(self.selected_key or "")
        return self._machine_state.refresh_entry(shown) if shown else None

    def _follow_changed_ids(self, lines: Mapping[str, AgentListEntry]) -> dict[str, SortKey]:
        """Keep the cursor on its agent, and return the places of the entries that must not move, by current id."""
        places = {}
        for key in self._list_entries_to_keep_in_place(self._sort_keys):
            shown = self._lines[key]
            entry = shown if lines.get(key) is shown else self._machine_state.refresh_entry(shown)
            if entry and entry.identity in lines:
                places[entry.identity] = self._sort_keys[key]
        entry = self.entry_under_cursor
        if entry and entry.identity in lines:
            self._selected = entry.identity  # not reported as a move, since it is the same agent
        return places

    def _list_entries_to_keep_in_place(self, previous: dict[str, SortKey]) -> list[str]:
        """Return the ids of the entries that must not move now, by the rules in the module's docstring."""
        key = self.selected_key
        if monotonic() - self._pointed_at < HOLD_SECS or self._is_user_marking_agents:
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
        heights = self._measure_multi_row_entries()
        self._heights = heights
        lines = [slot._replace(rows=heights[slot.key]) if slot.key in heights else slot for slot in self._ordered]
        self._slots = self._arranger.arrange_rows(lines, self.size.height, self.selected_key)
        self._layout_snapshot = self._snapshot_line_positions()

    def _measure_multi_row_entries(self) -> dict[str, int]:
        """Return the heights of the entries that need more than one row."""
        # With as many entries as rows, none can have a second row.
        if len(self._lines) >= self.size.height:
            return {}
        # A change of height would move the entries under the mouse pointer.
        if monotonic() - self._pointed_at < HOLD_SECS:
            return self._heights
        width = self.size.width
        heights = {}
        for key, line in self._lines.items():
            text = self._texts.get(self._machine_state.dashboard.get_machine(line), line)
            entry = entry_rows.EntryAppearance(line, text, self._titles[key], self._get_columns(key, width))
            height = entry_rows.count_rows_needed_for_entry(entry)
            if height > 1:
                heights[key] = height
        return heights

    def _list_row_at(self, row: int) -> AgentListRow:
        return self._slots[row] if 0 <= row < len(self._slots) else arranging.EMPTY

    def _get_line_key_and_spans_at_row(self, row: int, width: int) -> tuple[str | None, tuple[StyledTextSpan, ...]]:
        slot = self._list_row_at(row)
        if slot.kind is ListRowKind.HEADING:
            name = show.fit_to_width(f" {slot.text} ", min(width, len(slot.text) + 2))
            return None, (StyledTextSpan(name, "second"), StyledTextSpan("─" * (width - len(name) - 1), "dim"))
        if slot.kind is not ListRowKind.LINE or slot.key not in self._lines:
            text = show.fit_to_width(f"   {slot.text}", width)
            is_need = slot.kind is ListRowKind.FOLD and slot.section is AgentListSection.NEEDS
            return None, (StyledTextSpan(text, "blocked" if is_need else "dim"),)
        line = self._lines[slot.key]
        machine = self._machine_state.dashboard.get_machine(line)
        appearance = entry_rows.EntryAppearance(
            line,
            self._texts.get(machine, line),
            self._titles[slot.key],
            has_cursor=slot.key == self.selected_key and self.has_focus,
            is_marked=line.identity in self._machine_state.dashboard.marked,
            columns=self._get_columns(slot.key, width),
        )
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
    def _freeze_order_on_hover(self) -> None:
        self._pointed_at = monotonic()

    def on_leave(self) -> None:
        """Let entries move again once the mouse pointer has left the list."""
        self._pointed_at = float("-inf")

    on_key = on_leave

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
            self.post_message(self.Counted(slot.section))
