"""Tracks the selection in the agent list, and applies the filter to the list."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from sot_tui.fleet import filters, glance, state as rules
from sot_tui.fleet.values import Stance
from sot_tui.screens import show
from sot_tui.screens.list import layout
from sot_tui.screens.list.agent_list import AgentList
from sot_tui.screens.widgets.filter import FilterLine

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk

_FOLLOW_TOP_SECS = 3.0
"""How long the selection follows the top entry at startup, while terminals, sessions and mail are still being read."""


class Selection:
    """Tracks the selected agent. `on_move` is called when the user selects another one.

    `in_use` returns the agent that the user is typing to or reading, which no filter may hide.
    """

    def __init__(self, desk: Desk, *, on_move: Callable[[], None], in_use: Callable[[], Line | None]) -> None:
        self._desk, self._on_move, self._in_use = desk, on_move, in_use
        self.lines = AgentList(desk)
        self.filter = FilterLine("fleet", id="filter")
        self.identity = ""
        """A stable id for the selected agent. It survives a change of key, as when a session joins in its terminal."""
        self.by_user = False
        """Whether the user chose this entry, as opposed to the selection moving by itself."""
        self._follows_top_until = float("inf")

    @property
    def key(self) -> str | None:
        """The key of the entry under the list's cursor."""
        return self.lines.selected

    @property
    def line(self) -> Line | None:
        return self._desk.line(self.key) or self._desk.line(self.identity)

    def require(self) -> Line:
        """Return the selected entry. Raises LookupError if nothing is selected."""
        if self.line is None:
            raise LookupError("nothing is selected")
        return self.line

    @property
    def outside_session(self) -> Session | None:
        """The selected agent's session, if it runs in a terminal outside the dashboard."""
        fleet, line = self._desk.fleet, self.line
        return rules.session_of(fleet, line.one) if line and not rules.row_of(fleet, line.one) else None

    def can_type(self) -> bool:
        """Return whether the selected agent has a terminal that this window may type into."""
        row = self.line and rules.row_of(self._desk.fleet, self.line.one)
        return row is not None and not rules.end_of(row) and self._desk.fleet.stance is Stance.HOST

    @property
    def marked(self) -> list[Line]:
        """The entries that the user has marked with `+`."""
        return [line for line in map(self._desk.line, self._desk.marked) if line]

    def toggle_mark(self) -> None:
        self._desk.marked ^= {self.identity}
        self.lines.repaint()
        count = len(self._desk.marked)
        self._desk.tell(
            f"{count} marked: r writes to them, w shows them, esc unmarks" if count else "Nothing is marked"
        )

    def clear_filter_or_marks(self) -> None:
        if self.filter.display:
            self.filter.clear()
        else:
            self._desk.marked.clear()
            self.lines.repaint()

    def sync(self) -> Line | None:
        """Update `identity` from the entry under the cursor, and return that entry."""
        line = self._desk.line(self.key)
        self.identity = glance.identity(self._desk.fleet, line.one) if line else ""
        return line

    def stop_following_top(self) -> None:
        """Keep the selection where it is when another entry moves to the top."""
        self._follows_top_until = 0.0

    def refresh(self) -> None:
        """Fill the list with the entries that match the filter."""
        fleet, everyone, in_use = self._desk.fleet, self._desk.glance.lines, self._in_use()
        previous = in_use or self.line
        shown = filters.filtered(fleet, everyone.values(), self.filter.text, self._desk.now())
        if in_use is not None and in_use not in shown:
            shown.append(in_use)
        self.lines.place(shown, previous.one.handle if previous else "")
        if shown and monotonic() < self._follows_top_until:
            self.lines.select(shown[0].one.handle)
            if shown[0].one.handle != fleet.operator:
                self._follows_top_until = min(self._follows_top_until, monotonic() + _FOLLOW_TOP_SECS)
        if previous is None or previous.one.handle != self.key:
            self.by_user = False
        if self.filter.display:
            self._show_match_count(shown, len(everyone))

    def _show_match_count(self, shown: list[Line], total: int) -> None:
        hidden = self._desk.glance.needs - glance.in_need(shown)
        text = f"{len(shown)} of {total}" + (f" · {show.counted(hidden, 'need')} hidden" if hidden else "")
        error = filters.no_fields(self.filter.text)
        if self.lines.screen.size.width >= layout.BELOW_FROM:
            text = error or f"{text} · esc shows all"
        self.filter.say(show.words(text, "$error" if error else "$state-blocked" if hidden else "$second"))

    def cursor_moved(self) -> None:
        """Update the selection after the list's cursor has moved."""
        line = self._desk.line(self.key)
        if line is not None and glance.identity(self._desk.fleet, line.one) != self.identity:
            self.by_user = True
            self.stop_following_top()
            if self.lines.is_held:
                self.refresh()
            self._on_move()

    def select(self, key: str) -> None:
        """Select an entry by its key or identity, and clear a filter that hides it."""
        if line := self._desk.line(key):
            self.stop_following_top()
            self.refresh()
            if line.one.handle not in self.lines.keys:
                self.filter.clear()
                self.refresh()
            self.lines.select(line.one.handle)
            self.cursor_moved()

    def select_exact_match(self) -> None:
        """Select the entry whose full name equals the filter text, if there is one."""
        lines = self._desk.glance.lines
        if named := [key for key in self.lines.keys if key in lines and lines[key].name == self.filter.text]:
            self.select(named[0])

    def next_need(self, *, shown_only: bool, after_this: bool = True) -> str:
        """Return the key of the next agent that needs the user, wrapping around. Empty if there is none."""
        lines = self._desk.glance.lines
        keys = [key for key in (self.lines.keys if shown_only else lines) if key in lines]
        start = keys.index(self.key) + 1 if after_this and self.key in keys else 0
        return next((key for key in keys[start:] + keys[:start] if lines[key].why), "")
