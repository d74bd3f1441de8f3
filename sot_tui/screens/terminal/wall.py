"""The wall: up to nine terminals or conversations side by side. It is read-only, so no terminal is resized.

It shows the marked agents and, if there are fewer than two, also those that need the user or are working. A tile keeps
its position until a more important agent needs the space.
"""

from __future__ import annotations

import math
from time import monotonic
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content

from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.glance import Section
from sot_tui.fleet.state import Why
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Place
from sot_tui.screens.conversation.values import transcript_of
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.requests import questions, rows
from sot_tui.screens.requests.questions import Question
from sot_tui.screens.terminal.live import LiveTerminal
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import ComposeResult
    from textual.events import Click

    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.actions import Action
    from sot_tui.screens.desk import Desk

MOST, LEAST = 9, 2
BEAT_SECS = 0.5
"""All terminals are polled at the same instants, so that the wall is painted once for all of them."""
_TILE_COLUMNS, _TILE_ROWS, _SIDE = 38, 7, 3
_HEADING_CELLS = 40


def _has_tile(fleet: Fleet, line: Line) -> bool:
    """Return whether an agent has a running terminal in this dashboard, or else an ongoing conversation."""
    row = rules.row_of(fleet, line.one)
    return not rules.end_of(row) if row else line.state is not State.ENDED and bool(transcript_of(fleet, line))


def chosen(desk: Desk, previous: Sequence[str], capacity: int, selected: str) -> list[str]:
    """Return the identities of the agents to show on the wall, in tile order. `selected` keeps its tile."""
    fleet = desk.fleet
    lines = (line for line in desk.glance.lines.values() if _has_tile(fleet, line))
    sections = {glance.identity(fleet, line.one): line.place[0] for line in lines}
    wanted = [key for key in sections if key in desk.marked]
    if len(wanted) < LEAST:
        ranked = sorted(
            (key for key in sections if key not in wanted),
            key=lambda key: (not (key == selected and key in previous), sections[key], key not in previous),
        )
        wanted += [key for key in ranked if sections[key] is not Section.QUIET or key in previous]
        wanted += [key for key in ranked if key not in wanted] if len(wanted) < LEAST else []
    wanted = wanted[:capacity]
    new = (key for key in wanted if key not in previous)
    return [*filter(None, [key if key in wanted else next(new, "") for key in previous]), *new]


class _Glimpse(LiveTerminal, can_focus=False):
    def _pause(self, spent: float) -> float:
        del spent
        return BEAT_SECS - monotonic() % BEAT_SECS

    @on(LiveTerminal.Changed)
    def _concerns_nobody(self, event: LiveTerminal.Changed) -> None:
        event.stop()


class _ConversationTile(ConversationView, can_focus=False):
    ALLOW_SELECT = False


class WallScreen(Place[tuple[str, list[str]]]):
    """A grid of agent terminals. It is dismissed with the agent to enter, and the list of all agents shown."""

    WHERE = Where.WALL
    OFFERS = BLANK = True
    DEFAULT_CSS = """
    WallScreen #tiles { layout: grid; }
    WallScreen .tile { border: round $foreground 25%; border-title-color: $foreground; }
    WallScreen .tile.asks { border: round $state-blocked; }
    WallScreen .tile.here { border: heavy $primary; }
    WallScreen .question { height: auto; text-wrap: nowrap; }
    WallScreen #none { padding: 1 2; }
    """

    def __init__(self, desk: Desk, selected: str, previous: Sequence[str]) -> None:
        super().__init__(desk)
        self.here, self.shown = selected, list(previous)
        self._views = [_Glimpse(desk.client) for _ in range(MOST)]
        self._conversations = [_ConversationTile() for _ in range(MOST)]
        self._questions = [show.Words(classes="question") for _ in range(MOST)]
        parts = zip(self._views, self._conversations, self._questions, strict=True)
        self._tiles = [Vertical(*children, classes="tile") for children in parts]
        self._titles = [Content("")] * MOST
        self._across = 1

    def compose(self) -> ComposeResult:
        yield LockBanner(self.desk)
        yield show.Words(Content("No terminals are running here. Press esc, then n to start an agent."), id="none")
        yield show.Covered(*self._tiles, id="tiles")
        yield MessageLine(self.desk)
        yield KeyLine(Where.WALL)

    def time_passed(self) -> None:
        """Choose the agents to show, and update their tiles."""
        (width, height), fleet = self.app.size, self.desk.fleet
        across, down = (max(1, min(_SIDE, fit)) for fit in (width // _TILE_COLUMNS, (height - 3) // _TILE_ROWS))
        shown = self.shown = chosen(self.desk, self.shown, max(LEAST, across * down), self.here)
        self.here = self.here if self.here in shown else next(iter(shown), "")
        self._across = max(1, min(across, math.ceil(math.sqrt(len(shown)))))
        if (grid := self.piece("tiles", show.Covered).styles).grid_size_columns != self._across:
            grid.grid_size_columns = self._across  # assigning even the same number would repaint everything
        self.piece("none", show.Words).display = not shown
        for at, (tile, view, conversation) in enumerate(
            zip(self._tiles, self._views, self._conversations, strict=True)
        ):
            line = self.desk.line(shown[at]) if at < len(shown) else None
            tile.display = line is not None
            row = line and rules.row_of(fleet, line.one)
            view.display, conversation.display = row is not None, row is None
            view.follow(row)
            is_growing = line is not None and line.state is State.WORKING
            conversation.show(None if row else transcript_of(fleet, line), is_growing=is_growing)
            if line is not None:
                tile_rows = (height - 3) // math.ceil(len(shown) / self._across) - 2
                question = self._question(line, width // self._across - 2, tile_rows)
                self._questions[at].display = bool(question)
                self._questions[at].say(question)
                tile.set_class(line.why is Why.BLOCKED, "asks").set_class(shown[at] == self.here, "here")
                shape, part = wording.sign(line)
                heading = show.fit(show.plain(line.label.heading), _HEADING_CELLS).rstrip()
                name = show.words(f"{shape} {heading}  ", f"b $state-{part}")
                title = name + show.words(wording.summary(fleet, line, self.desk.now()), "$second")
                if title != self._titles[at]:
                    self._titles[at] = tile.border_title = title

    on_resize = fleet_changed = time_passed

    def _question(self, line: Line, width: int, height: int) -> Content:
        """Return the start of an agent's question.

        Its terminal may show only the options, and its conversation nothing.
        """
        fleet, now = self.desk.fleet, self.desk.now()
        if line.state is not State.BLOCKED:
            return Content("")
        waiting = rules.answerable(fleet, line.one, now)
        asked = questions.of_request(waiting[0]) if waiting else Question((wording.summary(fleet, line, now),), ())
        text = rows.text_rows(asked, width, tinted=not self.app.native_ansi_color)
        shown = text[: max(1, height * 2 // 3 - 1)]
        hidden = show.counted(len(text) - len(shown), "more line") if len(text) > len(shown) else ""
        return Content("\n").join(row.content for row in (rows.rule(hidden, width, "$second"), *shown))

    def on_mount(self) -> None:
        """Show the tiles, and report any marked agents that did not get one."""
        self.time_passed()
        if names := self.desk.names(self.desk.marked.difference(self.shown)):
            self.call_later(self.desk.tell, f"No room or no terminal here for {names}")

    def why_not(self, name: str) -> str:
        if name == "next_need":
            return "" if self.desk.glance.needs else glance.needs_words(0)
        return super().why_not(name) if self.shown or name in {"back", "recover"} else "No terminals are running here"

    def label_of(self, action: Action) -> str:
        """Label Enter as "read" on a conversation tile."""
        line = self.desk.line(self.here)
        return (
            "read" if action.name == "open" and line and not rules.row_of(self.desk.fleet, line.one) else action.label
        )

    def on_click(self, event: Click) -> None:
        """Enter the terminal that was clicked."""
        for key, tile in zip(self.shown, self._tiles, strict=False):
            if self.is_active and tile.region.contains_point(event.screen_offset):
                self.dismiss((key, self.shown))

    def action_open(self) -> None:
        self.dismiss((self.here, self.shown))

    async def action_next_need(self) -> None:
        await self.app.run_action("next_need")

    def _step(self, offset: int) -> None:
        self.here = self.shown[(self.shown.index(self.here) + offset) % len(self.shown)]
        self.time_passed()
        self.show_keys()

    def action_left(self) -> None:
        self._step(-1)

    def action_right(self) -> None:
        self._step(1)

    def action_up(self) -> None:
        self._step(-self._across)

    def action_down(self) -> None:
        self._step(self._across)
