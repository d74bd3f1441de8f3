"""The colours in which this window draws terminals. Each machine's engine is told of them, and tells its agents."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from time import monotonic
from typing import Any

from textual.color import Color
lazy from textual.app import App

from sot_tui.base.errors import SotError
from sot_tui.engine.client import SetTerminalColours
from sot_tui.screens import themes
from sot_tui.screens.internals.app import get_terminal_driver
from sot_tui.screens.terminals.colours import OuterPalette, TerminalPalette
from sot_tui.wake.default_colours import DefaultColours
lazy from sot_tui.screens.window_state import MachineState

POLL_SECS = 0.5
RETRY_SECS = 10.0


def get_window_palette(app: App[Any]) -> TerminalPalette | OuterPalette:
    palette = None if app.native_ansi_color else themes.get_terminal_palette_for_theme(app.current_theme)
    if palette is not None:
        return palette
    outer = _get_outer_colours(app)
    return OuterPalette(Color.parse(f"#{outer.background}") if outer else None)


def _get_outer_colours(app: App[Any]) -> DefaultColours | None:
    driver = get_terminal_driver(app)
    return driver.outer_colours.known if driver else None


class ColourReporter:
    """Reports the colours when they change, a machine connects, or the user comes back from another window."""

    def __init__(self, app: App[Any], machines: Mapping[str, MachineState]) -> None:
        self._app = app
        self._machines = machines
        self._has_asked_terminal = False
        self._reported: dict[str, DefaultColours] = {}
        self._retry_at: dict[str, float] = {}

    async def run(self, after: asyncio.Event) -> None:
        await after.wait()
        had_focus = True
        while True:
            if self._app.app_focus and not had_focus:
                self._has_asked_terminal = False
                self._reported.clear()
            had_focus = self._app.app_focus
            if colours := self._find_colours():
                due = [machine for machine in self._machines.values() if self._is_due(machine, colours)]
                await asyncio.gather(*(self._report(machine, colours) for machine in due))
            await asyncio.sleep(POLL_SECS)

    def _find_colours(self) -> DefaultColours | None:
        palette = get_window_palette(self._app)
        if isinstance(palette, TerminalPalette):
            return DefaultColours(bytes(palette.text.rgb).hex(), bytes(palette.background.rgb).hex())
        driver = get_terminal_driver(self._app)
        if driver and not self._has_asked_terminal:
            self._has_asked_terminal = True
            driver.ask_for_colours()
            return None
        return _get_outer_colours(self._app)

    def _is_due(self, machine: MachineState, colours: DefaultColours) -> bool:
        name = machine.name
        return not machine.outage and self._reported.get(name) != colours and monotonic() >= self._retry_at.get(name, 0)

    async def _report(self, machine: MachineState, colours: DefaultColours) -> None:
        name = machine.name
        with suppress(SotError):
            outcome = await machine.client.run_command(SetTerminalColours(colours.text, colours.background))
            if outcome.succeeded:
                self._reported[name] = colours
                return
        # The user is not told: the engine may be starting or older, and text stays readable in any case.
        self._retry_at[name] = monotonic() + RETRY_SECS
