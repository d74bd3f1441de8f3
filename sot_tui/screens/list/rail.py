"""The rail: the narrow form of the list, beside the terminal in which the user types.

Its rows keep their places. A new agent is added at the end, and one that is gone leaves a gap. If some agents are out
of sight, those among them who need the user are repeated at the bottom.
"""

from __future__ import annotations

from collections import defaultdict
from operator import attrgetter
from typing import TYPE_CHECKING

from sot_tui.base.plurals import pluralize
from sot_tui.fleet import overview
from sot_tui.screens import show
from sot_tui.screens.list import entry_rows, titles, wording
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import DashboardState

_CELLS_AROUND_TITLE = 4
_OVERFLOW_ROWS = 5


def _name_agents(entries: Sequence[AgentListEntry]) -> dict[str, str]:
    """Return each agent's title, or its name if only its vendor titles it. Equal ones are followed by what differs."""
    names = {entry.identity: entry.name if entry.title == entry.label.kind else entry.title for entry in entries}
    for get_detail in map(attrgetter, ("project.name", "label.kind", "name")):
        details = defaultdict(set)
        for entry in entries:
            details[names[entry.identity]].add(get_detail(entry))
        for entry in entries:
            if len(details[names[entry.identity]]) > 1 and get_detail(entry):
                names[entry.identity] += f" ({get_detail(entry)})"
    return names


class _RailLines(LineList, can_focus=False):
    """Lines that take clicks, and leave the keyboard to the terminal."""

    def _set_selection(self, key: str | None) -> None:
        """Post no message, since the selection only mirrors that of the list."""
        self._selected = key


class _OverflowLines(_RailLines, can_focus=False):
    def _set_selection(self, key: str | None) -> None:
        """Select nothing. The selected agent is always in sight above."""


class AgentRail(show.NonPaintingContainer):
    """Shows each agent's symbol and title. A click posts `LineList.Clicked`."""

    DEFAULT_CSS = f"""
    AgentRail {{ display: none; }}
    AgentRail LineList {{ height: 1fr; scrollbar-size-vertical: 0; }}
    AgentRail #overflow {{ height: {_OVERFLOW_ROWS - 1}; }}
    AgentRail #overflow-heading {{ height: 1; text-wrap: nowrap; }}
    """

    def __init__(self, dashboard: DashboardState) -> None:
        self.lines = _RailLines(self._paint_line)
        self._overflow_heading = show.SanitizedTextWidget(id="overflow-heading")
        self._overflow = _OverflowLines(self._paint_line, id="overflow")
        super().__init__(self.lines, self._overflow_heading, self._overflow, id="rail")
        self._dashboard = dashboard
        self._places: list[str] = []
        self._titles: dict[str, str] = {}
        self._titled: object = None
        """What `_titles` was made from."""

    def forget_places(self) -> None:
        """Take the list's order the next time."""
        self._places = []

    def show_agents(self, listed: Sequence[str], selected: str, width: int, height: int) -> None:
        """Show the agents of the list, given by id."""
        self.styles.width = width
        self._places = list(dict.fromkeys((*self._places, *listed)))
        self._update_titles(width - _CELLS_AROUND_TITLE)
        self.lines.styles.max_height = len(self._places)  # the empty rest is quicker to paint as one blank
        self.lines.set_line_keys(self._places)
        if selected != self.lines.selected_key:
            self.lines.select_key(selected)
        self._show_overflow(height)

    def _update_titles(self, cells: int) -> None:
        entries = self._dashboard.all_agents.entries
        source = (cells, {key: (entry.title, entry.label, entry.project) for key, entry in entries.items()})
        if source != self._titled:
            self._titled = source
            self._titles = titles.shorten_titles(_name_agents(list(entries.values())), cells)

    def _show_overflow(self, height: int) -> None:
        """List the needs that are scrolled out of sight, or that the list's filter hides."""
        entries = self._dashboard.all_agents.entries
        needs = [key for key, entry in entries.items() if entry.why]
        is_needed = len(self._places) > height or not set(needs).issubset(self._places)
        self._overflow.display = self._overflow_heading.display = is_needed
        if is_needed:
            top = self.lines.scroll_offset.y
            in_sight = set(self._places[top : top + height - _OVERFLOW_ROWS])
            hidden = {*self._places, *needs}.intersection(entries) - in_sight
            hidden_needs = [key for key in needs if key in hidden]
            heading = f" {len(hidden)} more"
            if hidden_needs:
                heading += f", {overview.format_waiting_agent_count(len(hidden_needs))}"
            self._overflow_heading.set_content(show.make_sanitized_content(heading, "$second"))
            self._overflow.set_line_keys(hidden_needs)

    def _paint_line(self, key: str, _width: int, is_selected: bool) -> tuple[StyledTextSpan, ...]:
        entry = self._dashboard.all_agents.entries.get(key)
        if entry is None:
            return ()
        title = self._titles.get(key, "")
        if entry.agent.is_user and entry.agent.mail.unseen_count:  # its name alone looks like an agent's
            title += f": {pluralize(entry.agent.mail.unseen_count, 'message')}"
        return (
            StyledTextSpan("▌" if is_selected else " ", "bar"),
            StyledTextSpan(*wording.get_state_symbol_and_colour(entry)),
            StyledTextSpan(f" {title}", entry_rows.choose_title_style(entry)),
        )
