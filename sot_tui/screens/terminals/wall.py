"""The wall: a read-only grid of up to nine agents' terminals or conversations. It never resizes a terminal.

It shows the agents that the user has marked. If fewer than two are marked, it adds those that need the user or are
working. A tile keeps its position until a more important agent needs the space.
"""

from __future__ import annotations

import math
from time import monotonic
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers import questions, rows
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.machines.outage import format_no_waiting_agents_text
from sot_tui.screens.terminals.live import AutoConnectingTerminalView
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import ComposeResult
    from textual.events import Click

    from sot_tui.screens.actions import UserAction
    from sot_tui.screens.window_state import DashboardState, MachineState

MAX_TILES = 9
MIN_TILES = 2
POLL_SECS = 0.5
"""All terminals are polled at the same instants, so that the wall is painted once for all of them."""
_TILE_COLUMNS = 38
_TILE_ROWS = 7
_SIDE = 3
_ACTIVE = (AgentListSection.NEEDS, AgentListSection.WORKING)
_HEADING_CELLS = 40


def _can_show_agent_as_tile(machine: MachineState, line: AgentListEntry) -> bool:
    """Return whether an agent can get a tile in the grid.

    Its machine must be reachable and its terminal running. An agent without a terminal needs an ongoing conversation.
    """
    if machine.outage:
        return False
    if line.agent.row:
        return not (line.agent.end_reason or line.agent.is_resting)
    return line.state is not State.ENDED and bool(transcript_for_agent(machine.dashboard, line))


def choose_agents_for_tiles(
    dashboard: DashboardState, previous: Sequence[str], capacity: int, selected: str
) -> list[str]:
    """Return the ids of the agents to show in the terminal grid, one for each tile, in order.

    `previous` lists the agents shown now. Those that stay keep their position, and `selected` is preferred.
    """
    lines = (
        line
        for line in dashboard.all_agents.entries.values()
        if _can_show_agent_as_tile(dashboard.get_machine(line), line)
    )
    sections = {line.identity: line.sort_key.section for line in lines}
    wanted = [key for key in sections if key in dashboard.marked]
    if len(wanted) < MIN_TILES:
        # The tile under the cursor comes first, then the list's sections in order. Within a section, the agents that
        # have a tile already come first.
        ranked = sorted(
            (key for key in sections if key not in wanted),
            key=lambda key: (not (key == selected and key in previous), sections[key], key not in previous),
        )
        wanted += [key for key in ranked if sections[key] in _ACTIVE or key in previous]
        if len(wanted) < MIN_TILES:
            wanted += [key for key in ranked if key not in wanted]
    wanted = wanted[:capacity]
    new = (key for key in wanted if key not in previous)
    # A new agent takes the place of one that has left, so that the others do not move.
    return [*filter(None, [key if key in wanted else next(new, "") for key in previous]), *new]


class _TerminalTile(AutoConnectingTerminalView, can_focus=False):
    """A read-only terminal that polls on the wall's shared schedule, every `POLL_SECS`."""

    def _next_poll_delay(self, spent: float) -> float:
        del spent
        return POLL_SECS - monotonic() % POLL_SECS

    @on(AutoConnectingTerminalView.Changed)
    def _stop_change_event_bubbling(self, event: AutoConnectingTerminalView.Changed) -> None:
        event.stop()


class _ConversationTile(ConversationView, can_focus=False):
    ALLOW_SELECT = False


class TerminalGridScreen(BaseScreen[tuple[str, list[str]]]):
    """A grid of agent terminals. It returns the agent that the user picked, and all agents that it showed."""

    KEY_CONTEXT = KeyContext.WALL
    HIDES_UNAVAILABLE_KEYS = True
    BLANK = True
    DEFAULT_CSS = """
    TerminalGridScreen #tiles { layout: grid; }
    TerminalGridScreen .tile { border: round $foreground 25%; border-title-color: $foreground; }
    TerminalGridScreen .tile.asks { border: round $state-blocked; }
    TerminalGridScreen .tile.here { border: heavy $primary; }
    TerminalGridScreen .question { height: auto; text-wrap: nowrap; }
    TerminalGridScreen #none { padding: 1 2; }
    """

    def __init__(self, machine_state: MachineState, selected: str, previous: Sequence[str]) -> None:
        super().__init__(machine_state)
        self.selected = selected
        self.shown = list(previous)
        self._views = [_TerminalTile(machine_state.client) for _ in range(MAX_TILES)]
        self._conversations = [_ConversationTile() for _ in range(MAX_TILES)]
        self._questions = [show.SanitizedTextWidget(classes="question") for _ in range(MAX_TILES)]
        parts = zip(self._views, self._conversations, self._questions, strict=True)
        self._tiles = [Vertical(*children, classes="tile") for children in parts]
        self._titles = [Content("")] * MAX_TILES
        self._grid_columns = 1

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

    def refresh_on_clock_tick(self) -> None:
        """Choose which agents the grid shows, and update the tile of each."""
        width, height = self.app.size
        across, down = (max(1, min(_SIDE, fit)) for fit in (width // _TILE_COLUMNS, (height - 3) // _TILE_ROWS))
        shown = choose_agents_for_tiles(
            self.machine_state.dashboard, self.shown, max(MIN_TILES, across * down), self.selected
        )
        self.shown = shown
        if self.selected not in shown:
            self.selected = shown[0] if shown else ""
        self._grid_columns = max(1, min(across, math.ceil(math.sqrt(len(shown)))))
        grid = self.get_cached_child("tiles", show.NonPaintingContainer).styles
        if grid.grid_size_columns != self._grid_columns:
            grid.grid_size_columns = self._grid_columns  # assigning even the same number would repaint everything
        self.get_cached_child("none", show.SanitizedTextWidget).display = not shown
        for at, (tile, view, conversation) in enumerate(
            zip(self._tiles, self._views, self._conversations, strict=True)
        ):
            line = self.machine_state.find_agent_list_entry(shown[at]) if at < len(shown) else None
            tile.display = line is not None
            machine = self.dashboard.get_machine(line)
            fleet = machine.fleet
            row = line.agent.row if line else None
            view.display = row is not None
            conversation.display = row is None
            view.switch_to_agent_terminal(row, machine.client)
            is_growing = line is not None and line.state is State.WORKING
            conversation.show_transcript(
                None if row else transcript_for_agent(machine.dashboard, line), is_growing=is_growing
            )
            if line is not None:
                tile_rows = (height - 3) // math.ceil(len(shown) / self._grid_columns) - 2
                question = self._render_question_preview_for_tile(line, width // self._grid_columns - 2, tile_rows)
                self._questions[at].display = bool(question)
                self._questions[at].set_content(question)
                tile.set_class(line.why is AttentionReason.BLOCKED, "asks")
                tile.set_class(shown[at] == self.selected, "here")
                shape, part = wording.get_state_symbol_and_colour(line)
                heading = show.fit_to_width(show.sanitize(line.label.title or line.caption), _HEADING_CELLS).rstrip()
                name = show.make_sanitized_content(f"{shape} {heading}  ", f"b $state-{part}")
                title = name + show.make_sanitized_content(
                    wording.format_agent_summary(fleet, line, machine.now()), "$second"
                )
                if title != self._titles[at]:
                    self._titles[at] = title
                    tile.border_title = title

    on_resize = refresh_from_agent_snapshot = refresh_on_clock_tick

    def _render_question_preview_for_tile(self, line: AgentListEntry, width: int, height: int) -> Content:
        """Return the first lines of the question that an agent is waiting on, to show in its tile of the grid.

        The tile's own content is not enough: a terminal may show only the answer options, and a conversation may not
        show the question at all.
        """
        machine = self.dashboard.get_machine(line)
        fleet = machine.fleet
        now = machine.now()
        if line.state is not State.BLOCKED:
            return Content("")
        asked = questions.find_reported_question(line.agent, now) or questions.question_from_summary(
            wording.format_agent_summary(fleet, line, now)
        )
        text = rows.render_question_text(asked, width, tinted=not self.app.native_ansi_color)
        shown = text[: max(1, height * 2 // 3 - 1)]
        hidden = pluralize(len(text) - len(shown), "more line") if len(text) > len(shown) else ""
        return Content("\n").join(row.content for row in (rows.render_divider_line(hidden, width, "$second"), *shown))

    def on_mount(self) -> None:
        """Show the tiles, and report any marked agents that did not get one."""
        self.refresh_on_clock_tick()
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

    def on_click(self, event: Click) -> None:
        """Enter the terminal that was clicked."""
        for key, tile in zip(self.shown, self._tiles, strict=False):
            if self.is_active and tile.region.contains_point(event.screen_offset):
                self.dismiss((key, self.shown))

    def action_open(self) -> None:
        self.dismiss((self.selected, self.shown))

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
