"""The grid: up to nine agents side by side, or an agent and its shell. The user can type in any tile.

A terminal takes its tile's size once the user types there. The others are wrapped. While the user types, no tile
moves or changes its agent.
"""

from __future__ import annotations

import math
from functools import partial
from typing import TYPE_CHECKING, Protocol

from textual import on
from textual.content import Content

from sot_tui.engine.client import CommandOutcome, TerminalUnavailable
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.list.layout import limit_terminal_size
from sot_tui.screens.machines.outage import format_no_waiting_agents_text
from sot_tui.screens.terminals.grid_agents import MIN_TILES, choose_agents_for_tiles
from sot_tui.screens.terminals.tile import GridTile
from sot_tui.screens.terminals.typing_session import TerminalVisit, TypingPlace, can_type_to
from sot_tui.screens.terminals.view import TerminalView
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import ComposeResult
    from textual.events import Click

    from sot_tui.screens.actions import UserAction
    from sot_tui.screens.terminals.typing_session import TypingSession
    from sot_tui.screens.window_state import MachineState

MAX_TILES = 9
_TILE_COLUMNS = 38
_TILE_ROWS = 7
_SIDE = 3
_FRAME_CELLS = 2
_BAR_ROWS = 3


class GridHost(Protocol):
    """What the grid needs from the main screen."""

    typing: TypingSession

    def enter_from_grid(self, agent: str, shown: Sequence[str], *, full_screen: bool) -> None: ...
    def return_to_visit(self, visit: TerminalVisit, *, is_switch: bool = True) -> None: ...
    def leave_for_entry(self, key: str) -> None: ...
    def get_new_terminal_size(self) -> tuple[int, int]: ...


class TerminalGridScreen(BaseScreen[None]):
    """A grid of agents' terminals. `previous` lists the agents that it showed when it was last open."""

    KEY_CONTEXT = KeyContext.WALL
    HIDES_UNAVAILABLE_KEYS = True
    BLANK = True
    TILE_COUNT = MAX_TILES
    DEFAULT_CSS = """
    TerminalGridScreen #tiles { layout: grid; }
    TerminalGridScreen #none { padding: 1 2; }
    """

    def __init__(self, machine_state: MachineState, host: GridHost, selected: str, previous: Sequence[str]) -> None:
        super().__init__(machine_state)
        self._host = host
        self._typing = host.typing
        self.selected = selected
        self.shown = list(previous)
        self._tiles = [GridTile(self.dashboard) for _ in range(self.TILE_COUNT)]
        self._grid_columns = 1
        self._resized: dict[str, tuple[int, int]] = {}
        """The size of each agent's terminal that has taken its tile's."""

    def compose(self) -> ComposeResult:
        yield StuckLockBanner(self.machine_state)
        yield show.SanitizedTextWidget(
            Content(
                f"No terminals are running here. Press {key_label_for('back', KeyContext.WALL)}, then "
                f"{key_label_for('new_agent')} to start an agent."
            ),
            id="none",
        )
        yield show.NonPaintingContainer(*self._tiles, id="tiles")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.WALL)

    @property
    def _is_typing(self) -> bool:
        return self._typing.place is not None and self._typing.place.screen is self

    @property
    def selected_tile(self) -> GridTile:
        return self._tiles[self.shown.index(self.selected)]

    def refresh_on_clock_tick(self) -> None:
        """Choose which agents the grid shows, and update the tile of each."""
        width, height = self.app.size
        height -= _BAR_ROWS
        across, down = (max(1, min(_SIDE, fit)) for fit in (width // _TILE_COLUMNS, height // _TILE_ROWS))
        if not self._is_typing:
            self._choose_agents(max(MIN_TILES, across * down))
        shown = self.shown
        self._grid_columns = max(1, min(across, math.ceil(math.sqrt(len(shown)))))
        grid_rows = max(1, math.ceil(len(shown) / self._grid_columns))
        grid = self.get_cached_child("tiles", show.NonPaintingContainer).styles
        if grid.grid_size_columns != self._grid_columns:
            grid.grid_size_columns = self._grid_columns  # assigning even the same number would repaint everything
        self.get_cached_child("none", show.SanitizedTextWidget).display = not shown
        self.get_cached_child("message", StatusMessageLine).set_class(self._is_typing, "one-line")
        size = (width // self._grid_columns - _FRAME_CELLS, height // grid_rows - _FRAME_CELLS)
        for at, tile in enumerate(self._tiles):
            key = shown[at] if at < len(shown) else ""
            tile.display = bool(key)
            # The last tile takes what is left of its row.
            span = self._grid_columns * grid_rows - at if at == len(shown) - 1 else 1
            if tile.styles.column_span != span:
                tile.styles.column_span = span
            tile.show_agent(self.machine_state.find_agent_list_entry(key), size, is_selected=key == self.selected)
        self._follow_typed_terminal()

    on_resize = refresh_from_agent_snapshot = refresh_on_clock_tick

    def _choose_agents(self, capacity: int) -> None:
        self.shown = choose_agents_for_tiles(self.dashboard, self.shown, capacity, self.selected)
        if self.selected not in self.shown:
            self.selected = self.shown[0] if self.shown else ""

    def on_mount(self) -> None:
        self.refresh_on_clock_tick()
        self._finish_opening()

    def _finish_opening(self) -> None:
        """Report any marked agents that did not get a tile."""
        names = self.machine_state.format_agent_names(self.dashboard.marked.difference(self.shown))
        if names:
            self.call_later(self.machine_state.show_success, f"No room or no terminal here for {names}")

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "next_waiting":
            return "" if self.dashboard.all_agents.needs else format_no_waiting_agents_text(self.machine_state)
        return (
            super().explain_why_action_unavailable(name)
            if self.shown or name in {"back", "clear_lock"}
            else "No terminals are running here"
        )

    def get_key_hint_label(self, action: UserAction) -> str:
        """Return a key hint's label. Enter is labelled "read" if the selected tile shows a conversation."""
        line = self.machine_state.find_agent_list_entry(self.selected)
        return "read" if action.name == "open" and line and not line.agent.row else action.label

    def update_key_hint_line(self) -> None:
        if self._is_typing:
            self.get_cached_child("keys", KeyHintLine).show_hints((), self._build_typing_hints())
        else:
            super().update_key_hint_line()

    def _build_typing_hints(self) -> list[tuple[Content, str]]:
        return self._typing.build_key_hints("grid", KeyContext.WALL)

    def show_push_notification_inline(self, words: str, *, succeeded: bool) -> bool:
        """Use the status line while the user types, since a pop-up could cover their text."""
        if self._is_typing:
            self.machine_state.show_command_result(CommandOutcome(succeeded, words))
        return self._is_typing

    # -- typing --------------------------------------------------------------------------------------------------------

    def _type_in_tile(self, agent: str, *, is_switch: bool = False) -> None:
        if agent not in self.shown:
            return
        self._unfocus_tiles()
        self.selected = agent
        view = self.selected_tile.view
        visit = self._describe_visit()
        place = TypingPlace(self, view, self.action_leave, partial(self._return_to_visit, visit, is_switch=False))
        self._typing.begin(place, visit, is_switch=is_switch)
        view.can_focus = True
        self.set_focus(view)
        self.refresh_on_clock_tick()
        self._typing.send_first_key()

    def _describe_visit(self) -> TerminalVisit:
        return TerminalVisit(self.selected)

    def _return_to_visit(self, visit: TerminalVisit, *, is_switch: bool) -> None:
        if self.is_open and visit.agent in self.shown:
            self._type_in_tile(visit.agent, is_switch=is_switch)
        else:
            self._host.return_to_visit(visit, is_switch=is_switch)

    def _unfocus_tiles(self) -> None:
        self.set_focus(None)
        for tile in self._tiles:
            tile.view.can_focus = False

    @on(TerminalView.Changed)
    @on(TerminalView.Resized)
    def _follow_typed_terminal(self) -> None:
        """Stop typing if the terminal has closed. Otherwise give it the size of its tile."""
        if not self._is_typing or self._typing.leave_if_terminal_closed():
            return
        tile = self.selected_tile
        if tile.view.is_typing and tile.size.area:
            size = limit_terminal_size(*tile.size)
            self._resized[self.selected] = size
            tile.view.queue_resize_to_dashboard_size(size, self._typing.window_name)
        entry = self.machine_state.find_agent_list_entry(self.selected)
        if entry:
            self._typing.mark_watched_turn_seen(entry, self)
        self.update_key_hint_line()

    def on_unmount(self) -> None:
        """Give terminals their room back. An agent cannot draw a whole dialog in a small tile."""
        columns, rows = self._host.get_new_terminal_size()
        for agent, (tile_columns, tile_rows) in self._resized.items():
            is_cramped = tile_columns < columns - _FRAME_CELLS or tile_rows < rows - _FRAME_CELLS
            if is_cramped and self.app.is_running:
                self.app.run_worker(self._restore_size(agent, (columns, rows)), exit_on_error=False)

    async def _restore_size(self, agent: str, size: tuple[int, int]) -> None:
        entry = self.machine_state.find_agent_list_entry(agent)
        if entry is None or entry.agent.row is None:
            return
        viewer = await self.dashboard.get_machine(entry).client.open_viewer(entry.agent.row.id)
        if isinstance(viewer, TerminalUnavailable):
            return
        try:
            status = await viewer.fetch_terminal_status()
            is_typed_here = self._typing.place is not None and self._typing.visit.agent == agent
            # If someone has typed in it elsewhere since, the size is theirs.
            if status.sized_by == self._typing.window_name and not is_typed_here:
                await viewer.resize(*size, status.sized_by)
        finally:
            await viewer.close()

    # -- the mouse and the keys ----------------------------------------------------------------------------------------

    def on_click(self, event: Click) -> None:
        """Type in the tile that was clicked."""
        tiles = zip(self.shown, self._tiles, strict=False)
        agent = next((key for key, tile in tiles if tile.region.contains_point(event.screen_offset)), "")
        if not agent or not self.is_active:
            return
        if not self._is_typing:
            self.selected = agent
            self.action_open()
        elif agent == self.selected:
            self._typing.release_held_keys()
        else:
            self._type_in_tile(agent, is_switch=True)

    @on(TerminalView.Refused)
    def _show_terminal_input_error(self, event: TerminalView.Refused) -> None:
        self.machine_state.show_error(event.why)

    @on(TerminalView.Marked)
    def _copy_selected_terminal_text(self, event: TerminalView.Marked) -> None:
        self.copy_with_notice(event.text)

    def action_open(self) -> None:
        if can_type_to(self.dashboard, self.machine_state.find_agent_list_entry(self.selected)):
            self._type_in_tile(self.selected)
        else:
            self._host.enter_from_grid(self.selected, self.shown, full_screen=False)

    def action_zoom(self) -> None:
        self._host.enter_from_grid(self.selected, self.shown, full_screen=True)

    def action_leave(self) -> None:
        self._typing.end()
        self._unfocus_tiles()
        self.refresh_on_clock_tick()
        self.update_key_hint_line()

    def action_previous_terminal(self) -> None:
        visit = self._typing.choose_visit_to_return_to(is_at_last=self.selected == self._typing.visit.agent)
        if visit:
            self._return_to_visit(visit, is_switch=True)

    async def action_next_waiting(self) -> None:
        await self.app.run_action("next_waiting")

    def _move_selection(self, offset: int) -> None:
        self.selected = self.shown[(self.shown.index(self.selected) + offset) % len(self.shown)]
        self.refresh_on_clock_tick()
        self.update_key_hint_line()

    def action_left(self) -> None:
        self._move_selection(-1)

    def action_right(self) -> None:
        self._move_selection(1)

    def action_up(self) -> None:
        self._move_selection(-self._grid_columns)

    def action_down(self) -> None:
        self._move_selection(self._grid_columns)


class AgentAndShellScreen(TerminalGridScreen):
    """The grid with only an agent and its shell. It is open for as long as the user types in one of the two."""

    TILE_COUNT = 2

    def __init__(self, machine_state: MachineState, host: GridHost, visit: TerminalVisit, *, is_switch: bool) -> None:
        super().__init__(machine_state, host, visit.agent, visit.pair)
        self._is_switch = is_switch

    def _choose_agents(self, capacity: int) -> None:
        """Keep the two."""

    def _finish_opening(self) -> None:
        self._type_in_tile(self.selected, is_switch=self._is_switch)

    def _describe_visit(self) -> TerminalVisit:
        return TerminalVisit(self.selected, pair=tuple(self.shown))

    def _build_typing_hints(self) -> list[tuple[Content, str]]:
        return self._typing.build_key_hints("list", KeyContext.AGENTS)

    def action_leave(self) -> None:
        self._host.leave_for_entry(self.shown[0])
