"""Opens the real dashboard on sample data, presses its keys and captures its screen."""

import asyncio
import os
import shutil
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Any, cast
from unittest.mock import patch

from textual.pilot import Pilot

from sot_tui.engine.client import (
    AcceptTask,
    Command,
    LoadReview,
    PreviewMerges,
    ReadConversationPage,
    ReadDiff,
    TerminalUnavailable,
    TerminalViewer,
)
from sot_tui.engine.service import Engine
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.app import SotApp
from sot_tui.screens.terminals.view import TerminalView
from sot_tui.screens.widgets.lines import LineList
from tests.support.screens.night import Night
from tests.support.screens.pilot import render_screen_lines
from tools.pictures.day_data import HOST, USER_ADDRESS, SampleData
from tools.pictures.svg import Frame
from tools.pictures.terminals import SimulatedTerminal

SIZE = (120, 30)
"""Columns and lines: the narrowest window with the terminal beside the list."""
NEVER_SECS = 1e6
"""The engine's polling and `last_seen` intervals, so long that no timer fires while a picture is taken."""
DEADLINE_SECS = 120.0
"""The time limit for each wait. A wait normally needs far less."""
_SIMULATED_COMMANDS = (ReadConversationPage, ReadDiff, LoadReview, AcceptTask, PreviewMerges)
_REMOVED_ENV_PREFIXES = ("SOT_", "COMM_", "CLAUDE", "CODEX", "COPILOT", "STEWARD_", "XDG_", "TEXTUAL", "GIT_")
"""Variables that would bring the user's own sessions, folders or preferences into a picture."""


class SampleDataEngine(Engine):
    """A real engine whose terminals and sessions are replaced by simulated ones."""

    def __init__(self, sample_data: SampleData) -> None:
        self._scene = sample_data.scene
        super().__init__(sample_data.home, os.environ, tick_s=NEVER_SECS, stamp_s=NEVER_SECS)

    @property
    def fleet(self) -> Fleet:
        simulated = self._scene.fleet
        if isinstance(self._scene, Night):  # the morning has no mail and none of the day's agents
            return simulated.replace(revision=super().fleet.revision)
        return super().fleet.replace(rows=simulated.rows, sessions=simulated.sessions)

    async def run_command[T](self, command: Command[T], *args: Any, **options: Any) -> T:
        if isinstance(command, _SIMULATED_COMMANDS):
            return cast("T", await self._scene.run_command(command))
        return await super().run_command(command, *args, **options)

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        return cast("TerminalViewer | TerminalUnavailable", self._scene.viewers[row])


class DashboardDriver:
    """Drives an open dashboard to the state that a picture shows."""

    def __init__(self, sample_data: SampleData, engine: Engine, pilot: Pilot[None]) -> None:
        self.sample_data = sample_data
        self.engine = engine
        self.pilot = pilot

    @property
    def text(self) -> str:
        """The whole screen as text."""
        return "\n".join(strip.text.rstrip() for strip in render_screen_lines(self.pilot.app)) + "\n"

    def shows(self, text: str) -> bool:
        return text in self.text

    def capture(self, caption: str = "", secs: float = 0) -> Frame:
        return Frame(render_screen_lines(self.pilot.app), caption, secs)

    async def click_text(self, text: str) -> None:
        row, line = next((row, line) for row, line in enumerate(self.text.splitlines()) if text in line)
        await self.pilot.click(offset=(line.index(text), row))

    async def wait_until(self, condition: Callable[[], object], description: str) -> None:
        """Wait until a condition is true, terminals have their size, and the screen has been repainted."""
        deadline = time.monotonic() + DEADLINE_SECS
        while not (condition() and self._do_terminals_fit()):
            if time.monotonic() > deadline:
                raise SystemExit(f"timed out waiting for {description}\n{self.text}")
            await self.pilot.pause(0.02)
        await self.pilot.pause()

    def _do_terminals_fit(self) -> bool:
        viewers = self.sample_data.scene.viewers
        for view in self.pilot.app.screen.query(TerminalView):
            is_simulated = view.row is not None and isinstance(viewers.get(view.row.id), SimulatedTerminal)
            if is_simulated and view.size and view.snapshot and view.snapshot.screen.columns != view.size.width:
                return False
        return True

    async def wait_for_text(self, *texts: str) -> None:
        """Wait until the screen shows all of these at once."""
        await self.wait_until(lambda: all(map(self.shows, texts)), " and ".join(map(repr, texts)))

    async def select_agent(self, handle: str) -> None:
        """Move the selection to an agent with the keyboard."""
        lines = self.pilot.app.screen.query_one("#fleet", LineList)
        await self.pilot.press("home")
        for _ in lines.line_keys:
            if lines.selected_key == handle:
                return
            await self.pilot.press("j")
        raise SystemExit(f"{handle} is not listed\n{self.text}")


@asynccontextmanager
async def open_dashboard(
    prepare: Callable[[SampleData], None] | None = None, size: tuple[int, int] = SIZE
) -> AsyncIterator[DashboardDriver]:
    """Open the dashboard on sample data in a temporary folder."""
    with ExitStack() as exit_stack:
        folder = Path(tempfile.mkdtemp(prefix="sot-pictures-"))
        exit_stack.callback(shutil.rmtree, folder, ignore_errors=True)
        exit_stack.enter_context(patch.dict(os.environ))
        _isolate_environment(folder)
        sample_data = SampleData(folder, exit_stack)
        if prepare:
            prepare(sample_data)
        async with SampleDataEngine(sample_data) as engine:
            async with asyncio.timeout(DEADLINE_SECS):  # load everything before the first frame, so no line moves
                while (  # noqa: ASYNC110
                    USER_ADDRESS not in engine.fleet.registry_entries
                    or engine.fleet.mail.keys() != engine.fleet.registry_entries.keys()
                ):
                    await asyncio.sleep(0.02)
            app = SotApp(engine, theme="sot-dark")
            app.animation_level = "none"
            async with app.run_test(size=size) as pilot:
                yield DashboardDriver(sample_data, engine, pilot)


def _isolate_environment(folder: Path) -> None:
    """Point the environment at `folder`, and remove the user's own settings from it."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(_REMOVED_ENV_PREFIXES)}
    kept.pop("NO_COLOR", None)
    os.environ.clear()
    os.environ.update(kept, SOT_COMM_HOME=f"{folder}/comm", SOT_SELF_HOST=HOST, TZ="UTC")
    time.tzset()
    for name, subfolder in (
        ("HOME", "home"),
        ("XDG_CONFIG_HOME", "config"),
        ("XDG_STATE_HOME", "state"),
        ("XDG_RUNTIME_DIR", "run"),
    ):
        (folder / subfolder).mkdir(mode=0o700)
        os.environ[name] = str(folder / subfolder)
