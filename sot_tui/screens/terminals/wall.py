"""The grid: several agents side by side, or an agent and its shell. The user can type or answer in any tile.

Each terminal has the size of its tile. While the grid is open, a tile changes only when its agent has gone, and never
while the user types.
"""

import math
from functools import partial
from typing import Protocol

from textual import on
from textual.content import Content
lazy from textual.app import ComposeResult
lazy from textual.events import Click

from sot_tui.engine.client import CommandOutcome
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.list.answering import QuestionAnswerer
from sot_tui.screens.list.layout import BAR_ROWS
from sot_tui.screens.machines.outage import format_no_waiting_agents_text
from sot_tui.screens.terminals.grid_agents import choose_agents_for_tiles, count_candidates, list_agents_left_out
from sot_tui.screens.terminals.grid_layout import MAX_TILES, MIN_TILES, GridArea
from sot_tui.screens.terminals.tile import GridTile
from sot_tui.screens.terminals.typing_session import TerminalVisit, TypingArea, TypingSession, can_type_to
from sot_tui.screens.terminals.view import TerminalView
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

_MAX_NAMED_AGENTS = 2


class GridHost(Protocol):
    """What the grid needs from the main screen."""

    typing: TypingSession
    tiles: list[str]
    """The agents that the grid shows, or showed when it was last open."""

    def enter_from_grid(self, agent: str, *, full_screen: bool) -> None: ...
    def return_to_visit(self, visit: TerminalVisit, *, is_switch: bool = True) -> None: ...
    def leave_for_entry(self, key: str) -> None: ...


class _TileSelection:
    """The grid's selection, as `QuestionAnswerer` reads it."""

    by_user = False
    """A question can appear in the selected tile at any time, so each one must have been in sight for a moment."""

    def __init__(self, grid: TerminalGridScreen) -> None:
        self._grid = grid

    @property
    def identity(self) -> str:
        return self._grid.selected

    @property
    def selected_entry(self) -> AgentListEntry | None:
        return self._grid.machine_state.find_agent_list_entry(self._grid.selected)

    def select_next_agent_after_answer(self) -> None:
        """Stay on the tile."""


class TerminalGridScreen(BaseScreen[None]):
    """A grid of agents' terminals. It opens with the tile of `visit` selected or, with `types`, typing in it."""

    KEY_CONTEXT = KeyContext.WALL
    HIDES_UNAVAILABLE_KEYS = True
    BLANK = True
    TILE_COUNT = MAX_TILES
    DEFAULT_CSS = """
    TerminalGridScreen #tiles { layout: grid; }
    TerminalGridScreen #none { padding: 1 2; }
    """

    def __init__(
        self,
        machine_state: MachineState,
        host: GridHost,
        visit: TerminalVisit,
        *,
        types: bool = False,
        is_switch: bool = False,
    ) -> None:
        super().__init__(machine_state)
        self._host = host
        self._typing = host.typing
        self._first_visit = visit
        self._opens_typing = types
        self._is_switch = is_switch
        self.selected = visit.agent
        self.shown = list(visit.pair or host.tiles)
        self._tiles = [GridTile(self.dashboard) for _ in range(self.TILE_COUNT)]
        self._answerers = [
            QuestionAnswerer(self, _TileSelection(self), tile, lambda: self._is_typing) for tile in self._tiles
        ]
        self._grid_columns = 1
        self._capacity = 0
        """How many tiles there was room for when the agents were last chosen."""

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
        return self._typing.area is not None and self._typing.area.screen is self

    @property
    def selected_tile(self) -> GridTile:
        return self._tiles[self.shown.index(self.selected)]

    @property
    def _answerer(self) -> QuestionAnswerer:
        return self._answerers[self.shown.index(self.selected)]

    @property
    def _area(self) -> GridArea:
        return GridArea(self.app.size.width, self.app.size.height - BAR_ROWS)

    def refresh_on_clock_tick(self) -> None:
        """Choose which agents the grid shows, and update the tile of each."""
        if not self._is_typing:
            self._choose_agents()
        shown = self.shown
        self._grid_columns = self._area.count_columns(len(shown))
        grid_rows = max(1, math.ceil(len(shown) / self._grid_columns))
        grid = self.get_cached_child("tiles", show.NonPaintingContainer).styles
        if grid.grid_size_columns != self._grid_columns:
            grid.grid_size_columns = self._grid_columns  # assigning even the same number would repaint everything
        self.get_cached_child("none", show.SanitizedTextWidget).display = not shown
        self.get_cached_child("message", StatusMessageLine).set_class(self._is_typing, "one-line")
        for at, tile in enumerate(self._tiles):
            key = shown[at] if at < len(shown) else ""
            tile.display = bool(key)
            # The last tile takes what is left of its row.
            span = self._grid_columns * grid_rows - at if at == len(shown) - 1 else 1
            if tile.styles.column_span != span:
                tile.styles.column_span = span
            tile.show_agent(self.machine_state.find_agent_list_entry(key), is_selected=key == self.selected)
        self._follow_terminals()

    on_resize = refresh_from_agent_snapshot = refresh_on_clock_tick

    def _choose_agents(self) -> None:
        capacity = self._area.count_tiles(len(self.dashboard.marked))
        # One more tile would move and resize all the others, so there are more only on opening or with more room.
        count = capacity if capacity != self._capacity else max(MIN_TILES, len(self.shown))
        self._capacity = capacity
        self.shown = choose_agents_for_tiles(self.dashboard, self.shown, count, self.selected)
        self._host.tiles = self.shown
        if self.selected not in self.shown:
            self.selected = self.shown[0] if self.shown else ""

    def on_mount(self) -> None:
        self.refresh_on_clock_tick()
        if not self._opens_typing:
            self._report_agents_left_out()
        elif self._first_visit.agent in self.shown:
            self._type_in_tile(self._first_visit.agent, is_switch=self._is_switch)
        else:
            self._host.return_to_visit(TerminalVisit(self._first_visit.agent))

    def _report_agents_left_out(self) -> None:
        left_out = list_agents_left_out(self.dashboard, self.shown, self._first_visit.agent)
        how_to_choose = f"To choose the tiles, mark agents in the list with {key_label_for('mark')}"
        total = count_candidates(self.dashboard)
        is_short = len(left_out) <= _MAX_NAMED_AGENTS
        names = self.machine_state.format_agent_names(left_out) if is_short else f"{len(left_out)} agents"
        if left_out and self.dashboard.marked:
            message = f"No room or no terminal here for {names}"
        elif left_out:
            message = f"No room for {names}. {how_to_choose}"
        elif total > len(self.shown) and not self.dashboard.marked:
            message = f"{len(self.shown)} of {total} agents are shown. {how_to_choose}"
        else:
            return
        self.call_later(self.machine_state.show_success, message)

    @on(TerminalView.Changed)
    @on(TerminalView.Resized)
    def _follow_terminals(self) -> None:
        """Give each terminal the size of its tile, and stop typing if that terminal has closed."""
        if self._is_typing and self._typing.leave_if_terminal_closed():
            return
        # A banner or a long message takes rows only for a while, and resizes nothing.
        if self.get_cached_child("tiles", show.NonPaintingContainer).size.height == self._area.height:
            for tile in self._tiles[: len(self.shown)]:
                tile.fit_terminal()
        if self._is_typing:
            entry = self.machine_state.find_agent_list_entry(self.selected)
            if entry:
                self._typing.mark_watched_turn_seen(entry, self)
            self.update_key_hint_line()

    # -- the key line --------------------------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        if name == "next_waiting":
            return "" if self.dashboard.all_agents.needs else format_no_waiting_agents_text(self.machine_state)
        if not self.shown and name not in {"back", "clear_lock"}:
            return "No terminals are running here"
        reason = super().explain_why_action_unavailable(name)
        if name == "answer" and not reason:
            entry = self.machine_state.find_agent_list_entry(self.selected)
            return self._answerer.explain_why_cannot_answer(entry) if entry else "That agent has gone"
        return reason

    def get_key_hint_label(self, action: UserAction) -> str:
        """Return a key hint's label. Enter is labelled "read" if the selected tile shows a conversation."""
        line = self.machine_state.find_agent_list_entry(self.selected)
        return "read" if action.name == "open" and line and not line.agent.row else action.label

    def get_key_hints_to_show_first(self) -> list[tuple[Content, str]]:
        return self._answerer.build_answer_key_hints() if self.shown else []

    def update_key_hint_line(self) -> None:
        if self._is_typing:
            hints = self._build_typing_hints()
        elif self._typing.is_interrupted:
            hints = self._typing.build_interruption_hints(KeyContext.WALL, self.get_key_hints_to_show_first())
        else:
            super().update_key_hint_line()
            return
        self.get_cached_child("keys", KeyHintLine).show_hints((), hints)

    @on(GridTile.QuestionChanged)
    def _update_answer_hints(self) -> None:
        self.update_key_hint_line()

    def _build_typing_hints(self) -> list[tuple[Content, str]]:
        return self._typing.build_key_hints("grid", KeyContext.WALL)

    def show_push_notification_inline(self, words: str, *, succeeded: bool) -> bool:
        """Use the status line if a pop-up could cover a question or what the user types."""
        would_hide = self._is_typing or any(tile.shown_question.question for tile in self._tiles)
        if would_hide:
            self.machine_state.show_command_result(CommandOutcome(succeeded, words))
        return would_hide

    # -- typing --------------------------------------------------------------------------------------------------------

    def _type_in_tile(self, agent: str, *, is_switch: bool = False) -> None:
        if agent not in self.shown:
            return
        self._unfocus_tiles()
        self.selected = agent
        view = self.selected_tile.view
        visit = self._describe_visit()
        area = TypingArea(self, view, self.action_leave, partial(self._return_to_visit, visit, is_switch=False))
        self._typing.begin(area, visit, is_switch=is_switch)
        view.can_focus = True
        self.refresh_on_clock_tick()
        self.set_focus(view)
        self._typing.send_first_key()

    def _describe_visit(self) -> TerminalVisit:
        return TerminalVisit(self.selected, in_grid=True)

    def _return_to_visit(self, visit: TerminalVisit, *, is_switch: bool) -> None:
        if self.is_open and visit.agent in self.shown:
            self._type_in_tile(visit.agent, is_switch=is_switch)
        else:
            self._host.return_to_visit(visit, is_switch=is_switch)

    def _unfocus_tiles(self) -> None:
        self.set_focus(None)
        for tile in self._tiles:
            tile.view.can_focus = False

    def _stop_typing(self) -> None:
        self._typing.end()
        self._unfocus_tiles()
        self.refresh_on_clock_tick()
        self.update_key_hint_line()

    def select_tile_of(self, agent: str) -> bool:
        """Stop typing and select this agent's tile. Return False, and do nothing, if it has none."""
        if agent not in self.shown:
            return False
        self.selected = agent
        self._stop_typing()
        return True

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

    def action_answer(self, key: str = "") -> None:
        self._answerer.handle_answer_key(key)

    def action_open(self) -> None:
        if can_type_to(self.dashboard, self.machine_state.find_agent_list_entry(self.selected)):
            self._type_in_tile(self.selected)
        else:
            self._host.enter_from_grid(self.selected, full_screen=False)

    def action_zoom(self) -> None:
        self._host.enter_from_grid(self.selected, full_screen=True)

    def action_leave(self) -> None:
        self._stop_typing()

    def action_back(self) -> None:
        if self._typing.is_interrupted:
            self._typing.end_interruption()
        else:
            self.dismiss()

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

    def _choose_agents(self) -> None:
        """Keep the two."""

    def select_tile_of(self, agent: str) -> bool:  # noqa: ARG002  (overrides)
        """Return False, since this screen closes when the typing stops."""
        return False

    def _describe_visit(self) -> TerminalVisit:
        return TerminalVisit(self.selected, pair=tuple(self.shown))

    def _build_typing_hints(self) -> list[tuple[Content, str]]:
        return self._typing.build_key_hints("list", KeyContext.AGENTS)

    def action_leave(self) -> None:
        self._host.leave_for_entry(self.shown[0])
