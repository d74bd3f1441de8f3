"""A real comm home, a real engine, and facts to wait for: what the behaviour of the screens is tested on."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import time
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, NamedTuple

from textual.css.query import NoMatches

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import RegistryLockTimeout, RegistryWriteFailed
from sot_tui.engine.rows.row import Row
from sot_tui.engine.rows.store import TerminalRecordStore
from sot_tui.engine.service import LAST_SEEN_SECS, TICK_SECS, Engine
from sot_tui.screens.actions import format_key
from sot_tui.screens.app import SotApp
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.widgets import lines as the_lines
from sot_tui.screens.widgets.lines import LineList
from tests.screens.pilot import render_screen_lines

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Mapping
    from pathlib import Path

    from textual.pilot import Pilot

    from sot_tui.fleet.values import Fleet

HOST = "box"
DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "60"))
"""How long a fact is waited for; it comes in a fraction of that."""
_LOCK_HOLDER_PROGRAM = (
    "import sys, time; from sot_tui.comm import registry_lock; from sot_tui.comm.home import CommHome; "
    "held = registry_lock.acquire_registry_lock(CommHome(sys.argv[1]), registry_lock.RegistryLockTimeout.RULED); "
    "print(type(held).__name__, flush=True); time.sleep(600)"
)


def _evaluate(condition: Callable[[], object]) -> object:
    try:
        return condition()
    except NoMatches:  # a screen is there before its pieces are
        return False


def is_layout_stable(lines):
    """Tell whether a click is meant for the line that it hits."""
    return not lines._recent_layouts or time.monotonic() - lines._recent_layouts[-1][0] >= the_lines.CLICK_GRACE_SECS


class OpenDashboard(NamedTuple):
    """A dashboard on a real comm home."""

    home: CommHome
    engine: Engine
    app: SotApp
    pilot: Pilot[None]

    @property
    def fleet(self) -> Fleet:
        return self.engine.fleet

    @property
    def nav(self) -> AgentListScreen:
        screen = self.app.screen_stack[0]
        assert isinstance(screen, AgentListScreen)
        return screen

    @property
    def lines(self) -> LineList:
        return self.nav.query_one("#fleet", LineList)

    def widget_text(self, selector: str) -> str:
        """Return what a piece of the screen says; empty when it is not displayed."""
        widget = self.app.screen.query_one(selector, SanitizedTextWidget)
        return str(widget.content) if widget.display else ""

    def screen_text(self) -> str:
        """Return the whole screen as text."""
        return "\n".join(line.text for line in render_screen_lines(self.app))

    def line_of(self, handle: str) -> str:
        """Return the line of a handle as it is painted."""
        y = self.lines.get_visible_row_of_line_key(handle)
        return self.lines.render_line(y).text

    async def until(self, condition: Callable[[], object], description: str = "") -> None:
        """Wait until a fact holds; say what the screen shows when it never does."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + DEADLINE_SECS
        while not _evaluate(condition):
            if loop.time() > deadline:
                raise AssertionError(f"it never came: {description or condition}\n{self.screen_text()}\n{self.fleet}")
            await asyncio.sleep(0.03)
        await self.pilot.pause()

    async def click_line(self, handle: str, times: int = 1) -> None:
        """Click the line of a handle in the nav."""
        await self.click_list_line(self.lines, handle, times=times)

    async def click_list_line(self, lines: LineList, key: str, x: int = 10, times: int = 1) -> None:
        """Click a line, once it has stood where it stands for as long as a hand needs."""
        await self.until(lambda: is_layout_stable(lines), "the lines rest")
        await self.pilot.click(lines, offset=(x, lines.get_visible_row_of_line_key(key)), times=times)

    async def click_key(self, label: str) -> None:
        """Click a key of the key line, by its label."""
        line = self.app.screen.query_one("#keys", SanitizedTextWidget)
        at = f"{line.content}  ".index(f" {label}  ")
        await self.pilot.click(line, offset=(at + 2, 0))

    async def click_top_bar(self, text):
        """Click words of the top bar."""
        await self.until(lambda: text in self.widget_text("#top"), text)
        await self.pilot.click("#top", offset=(self.widget_text("#top").index(text), 0))

    async def act(self, way, key, label=""):
        """Press a key, or click it: by its label in the key line, else in the help."""
        if way == "keys":
            await self.pilot.press(key)
        elif label:
            await self.click_key(label)
        else:
            await self.click_key("help")
            await self.until(lambda: self.widget_text("#help-text"), "the help")
            y = [line[:16].strip() for line in self.widget_text("#help-text").split("\n")].index(format_key(key))
            self.app.screen.query_one("#help").scroll_to(y=y, animate=False)
            await self.pilot.pause()
            await self.pilot.click("#help-text", offset=(3, y))


@asynccontextmanager
async def dashboard(
    path: Path,
    size: tuple[int, int] = (100, 30),
    *,
    tick_s: float = TICK_SECS,
    stamp_s: float = LAST_SEEN_SECS,
    reads_git: bool = False,
) -> AsyncIterator[OpenDashboard]:
    """Open a dashboard on the comm home at `path`."""
    home = CommHome(str(path))
    async with Engine(
        home, {**os.environ, "SOT_SELF_HOST": HOST}, tick_s=tick_s, stamp_s=stamp_s, reads_git=reads_git
    ) as engine:
        app = SotApp(engine)
        async with app.run_test(size=size, notifications=True) as pilot:
            opened = OpenDashboard(home, engine, app, pilot)
            await opened.until(lambda: engine.fleet.registry.reading.value != "not read yet", "a first look")
            yield opened


@asynccontextmanager
async def joined_dashboard(
    path: Path,
    size: tuple[int, int] = (100, 30),
    *,
    tick_s: float = TICK_SECS,
    stamp_s: float = LAST_SEEN_SECS,
    reads_git: bool = False,
) -> AsyncIterator[OpenDashboard]:
    """Open a dashboard, and wait until its operator has joined and every inbox is counted."""
    async with dashboard(path, size, tick_s=tick_s, stamp_s=stamp_s, reads_git=reads_git) as opened:
        await opened.until(lambda: opened.fleet.operator in opened.fleet.agents and opened.fleet.operator, "the join")
        await opened.until(lambda: set(opened.fleet.mail) == set(opened.fleet.agents), "the counts")
        yield opened


def put_row(path: Path, row_id: str, handle: str) -> None:
    """Write the file of a row that holds a handle although it has never run."""
    row = Row(row_id, "row", "row", str(path.parent), 1, agent_handle=handle)
    TerminalRecordStore(CommHome(str(path)), os.environ, HOST).save(row)


def put_entries(path: Path, **entries: Mapping[str, object] | None) -> CommHome:
    """Put live entries of this box into the registry; a `_` stands for `-`, and None takes an entry out."""
    home = CommHome(str(path))
    ensure_comm_home(home)
    now = format_timestamp(home.clock.now())

    def change(current: registry.Registry) -> bool:
        for name, fields in entries.items():
            handle = name.replace("_", "-")
            if fields is None:
                current.entries_by_handle.pop(handle, None)
            else:
                defaults: dict[str, object] = {"host": HOST, "workspace_id": "", "last_seen": now, "status_at": now}
                current.entries_by_handle[handle] = defaults | dict(fields)
        return True

    written = registry.update_registry(home, change, RegistryLockTimeout.RULED)
    assert not isinstance(written, RegistryWriteFailed), written
    return home


def entry(home: CommHome, handle: str) -> dict[str, object]:
    """Return an entry as it stands on the disk."""
    current = registry.read_registry(home)
    assert not isinstance(current, registry.RegistryReadFailed), current
    fields = current.entry(handle)
    assert fields is not None, handle
    return fields


def hold_lock(home: CommHome) -> subprocess.Popen[str]:
    """Start a process that takes the registry lock and keeps it."""
    holder = subprocess.Popen(
        [sys.executable, "-c", _LOCK_HOLDER_PROGRAM, home.path], stdout=subprocess.PIPE, text=True
    )
    assert holder.stdout is not None
    assert holder.stdout.readline().strip() == "HeldRegistryLock"
    return holder


def kill(holder: subprocess.Popen[str]) -> None:
    """Kill a process as a crash would, and see it gone."""
    holder.kill()
    holder.wait()
    if holder.stdout is not None:
        holder.stdout.close()
