"""Opens the dashboard on a real engine and comm home, for the tests of the screens' behaviour."""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from textual.css.query import NoMatches
from textual.pilot import Pilot

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import RegistryLockTimeout, RegistryWriteFailed
from sot_tui.engine.core import LAST_SEEN_SECS, TICK_SECS
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import Row
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.actions import format_key
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs import yes_no
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.widgets import lines as the_lines
from sot_tui.screens.widgets.lines import LineList
from tests.support.polling import eventually
from tests.support.screens.pilot import render_screen_lines

HOST = "box"
DEADLINE_SECS = float(os.environ.get("TEST_DEADLINE_SECS", "60"))
"""How long to wait for a condition. This only ends a hung test."""
USES_SOCKET = False
"""Whether dashboards reach their engine over its socket. `transports.py` sets it."""
_LOCK_HOLDER_PROGRAM = (
    "import sys, time; from sot_tui.comm import registry_lock; from sot_tui.comm.home import CommHome; "
    "held = registry_lock.acquire_registry_lock(CommHome(sys.argv[1]), registry_lock.RegistryLockTimeout.RULED); "
    "print(type(held).__name__, flush=True); time.sleep(600)"
)


def _evaluate(condition: Callable[[], object]) -> object:
    try:
        return condition()
    except NoMatches:  # a screen exists before its widgets are mounted
        return False


def find_visible_row(lines: LineList, key: str) -> int:
    """Return the row on which the line with this key appears, counted from the top of the list."""
    return lines._row_keys.index(key) - lines.scroll_offset.y


def is_layout_stable(lines):
    """Return whether a list's lines have stayed in place long enough to accept a click."""
    return not lines._recent_layouts or time.monotonic() - lines._recent_layouts[-1][0] >= the_lines.CLICK_GRACE_SECS


class OpenDashboard(NamedTuple):
    """A running dashboard with its engine, and helpers to read and click it."""

    home: CommHome
    engine: Engine
    app: SotApp
    pilot: Pilot[None]

    @property
    def fleet(self) -> Fleet:
        return self.app.machine_state.fleet

    @property
    def nav(self) -> AgentListScreen:
        screen = self.app.screen_stack[0]
        assert isinstance(screen, AgentListScreen)
        return screen

    @property
    def lines(self) -> LineList:
        return self.nav.query_one("#fleet", LineList)

    def widget_text(self, selector: str) -> str:
        """Return a widget's text, or "" if it is hidden."""
        widget = self.app.screen.query_one(selector, SanitizedTextWidget)
        return str(widget.content) if widget.display else ""

    def screen_text(self) -> str:
        return "\n".join(line.text for line in render_screen_lines(self.app))

    def id_of(self, handle: str) -> str:
        """Return the id of a listed agent, given its address or id."""
        return self.app.machine_state.find_agent_list_entry(handle).identity

    def line_of(self, handle: str) -> str:
        """Return the rendered text of all the rows of an agent's entry in the list."""
        key = self.id_of(handle)
        top = find_visible_row(self.lines, key)
        return "".join(self.lines.render_line(top + row).text for row in range(self.lines._row_keys.count(key)))

    async def until(self, condition: Callable[[], object], description: str = "") -> None:
        """Poll `condition` until it is true. On timeout, fail with the screen's contents."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + DEADLINE_SECS
        while not _evaluate(condition):
            if loop.time() > deadline:
                raise AssertionError(
                    f"timed out waiting for: {description or condition}\n{self.screen_text()}\n{self.fleet}"
                )
            await asyncio.sleep(0.03)
        await self.pilot.pause()

    async def click_line(self, handle: str, times: int = 1) -> None:
        """Click an agent's line in the main list."""
        await self.click_list_line(self.lines, self.id_of(handle), times=times)

    async def click_list_line(self, lines: LineList, key: str, x: int = 10, times: int = 1) -> None:
        """Click a line of any list, once its lines have stopped moving."""
        await self.until(lambda: is_layout_stable(lines), "the lines to stop moving")
        await self.pilot.click(lines, offset=(x, find_visible_row(lines, key)), times=times)

    async def click_key(self, label: str) -> None:
        """Click the key hint with this label at the bottom of the screen."""
        line = self.app.screen.query_one("#keys", SanitizedTextWidget)
        at = f"{line.content}  ".index(f" {label}  ")
        await self.pilot.click(line, offset=(at + 2, 0))

    async def click_top_bar(self, text):
        await self.until(lambda: text in self.widget_text("#top"), text)
        await self.pilot.click("#top", offset=(self.widget_text("#top").index(text), 0))

    async def trigger_action(self, way, key, label=""):
        """Trigger an action by key or by mouse. The mouse clicks the hint `label`, or else the key in the help."""
        if way == "keys":
            await self.pilot.press(key)
        elif label:
            await self.click_key(label)
        else:
            await self.click_key("help")
            await self.until(lambda: self.widget_text("#help-text"), "the help")
            if "Show all keys" in (text := self.widget_text("#help-text")):
                self.app.screen.query_one("#help").scroll_end(animate=False)
                await self.pilot.pause()
                await self.pilot.click("#help-text", offset=(3, text.count("\n")))
                await self.until(lambda: self.widget_text("#help-text") != text, "all keys")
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
    environ = {**os.environ, "SOT_SELF_HOST": HOST}
    async with (
        Engine(home, environ, tick_s=tick_s, stamp_s=stamp_s, reads_git=reads_git) as engine,
        _connect(engine, home, environ) if USES_SOCKET else nullcontext(engine) as client,
    ):
        app = SotApp(client)
        async with app.run_test(size=size, notifications=True) as pilot:
            opened = OpenDashboard(home, engine, app, pilot)
            await opened.until(lambda: client.fleet.registry.status.value != "not_yet", "the first registry read")
            with patch.object(yes_no, "REACTION_SECS", 0.0):  # a pilot sees a question at once
                yield opened


@asynccontextmanager
async def _connect(engine: Engine, home: CommHome, environ: Mapping[str, str]) -> AsyncIterator[EngineConnection]:
    """Connect as the second dashboard of a machine does."""
    async with asyncio.timeout(DEADLINE_SECS):
        await engine.serving.wait()
    async with EngineConnection(home, environ) as connection:
        await eventually(lambda: engine.windows and connection.fleet.revision, "the fleet over the socket")
        yield connection


@asynccontextmanager
async def joined_dashboard(
    path: Path,
    size: tuple[int, int] = (100, 30),
    *,
    tick_s: float = TICK_SECS,
    stamp_s: float = LAST_SEEN_SECS,
    reads_git: bool = False,
) -> AsyncIterator[OpenDashboard]:
    """Open a dashboard, and wait until the user is registered and every inbox has been counted."""
    async with dashboard(path, size, tick_s=tick_s, stamp_s=stamp_s, reads_git=reads_git) as opened:
        await opened.until(
            lambda: opened.fleet.operator in opened.fleet.registry_entries and opened.fleet.operator, "the join"
        )
        await opened.until(lambda: set(opened.fleet.mail) == set(opened.fleet.registry_entries), "the counts")
        yield opened


def put_row(path: Path, row_id: str, handle: str) -> None:
    """Store a terminal that owns `handle` but has never been started."""
    row = Row(row_id, "row", "row", str(path.parent), 1, agent_handle=handle)
    TerminalRecordStore(CommHome(str(path)), os.environ, HOST).save(row)


def put_entries(path: Path, **entries: Mapping[str, object] | None) -> CommHome:
    """Write live registry entries for this machine. `_` in a name becomes `-`, and None removes the entry."""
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
    """Read a handle's registry entry from disk."""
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
    """SIGKILL and reap a process that `hold_lock` started."""
    holder.kill()
    holder.wait()
    if holder.stdout is not None:
        holder.stdout.close()
