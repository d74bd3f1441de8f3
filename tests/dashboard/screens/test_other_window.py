"""A dashboard whose engine is in another process: no screen knows, until that engine is gone."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from sot_tui.client import endpoints
from sot_tui.engine.client import CreateRow, StopAgentTerminal
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import describe_how_program_ended
from sot_tui.fleet.values.registry_lock import RegistryLockPhase
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from tests.support.screens.real_engine import OpenDashboard, entry, hold_lock, kill, put_entries
from tests.system.unit.engine.test_clients import DONE, engine_at, environ

BLOCKED: dict[str, object] = {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"}


@asynccontextmanager
async def other_window(path: Path) -> AsyncIterator[OpenDashboard]:
    """Open a dashboard on a client of an engine that nothing but the socket leads to."""
    home = put_entries(path)
    async with engine_at(home, window=False) as engine:
        await engine.serving.wait()
        async with EngineConnection(home, environ(), why_not_user=lambda _home, _pid: "") as connection:
            app = SotApp(connection)
            async with app.run_test(size=(120, 30)) as pilot:
                opened = OpenDashboard(home, engine, app, pilot)
                await opened.until(lambda: connection.fleet.operator in connection.fleet.registry_entries, "the join")
                yield opened


async def test_window_with_its_engine_in_another_process_clears_writes_reads_and_recovers(comm_home: Path) -> None:
    home = put_entries(comm_home, asks=BLOCKED, ready=DONE)
    async with other_window(comm_home) as opened:
        await opened.until(lambda: "ready" in opened.lines.line_keys, "the fleet")
        assert not opened.widget_text("#role-banner")
        await opened.click_line("ready")
        await opened.until(lambda: "done" not in entry(home, "ready"), "a click clears a done")
        opened.nav.select("asks")
        await opened.pilot.press("r")
        await opened.until(lambda: opened.app.screen is not opened.nav, "a letter")
        await opened.pilot.press(*"yes", "ctrl+s")
        inbox = comm_home / "inbox" / "asks.jsonl"
        await opened.until(lambda: inbox.exists() and b'yes"' in inbox.read_bytes(), "it is filed")
        await opened.until(lambda: opened.app.screen is opened.nav, "it is closed")
        await opened.pilot.press("e")
        await opened.until(lambda: "filed -> @asks" in opened.screen_text(), "the engine's own log")
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen is opened.nav, "back")
        kill(hold_lock(home))
        await opened.until(lambda: "^r" in opened.widget_text("#lock-banner"), "the banner")
        await opened.pilot.press("ctrl+r")
        await opened.until(lambda: isinstance(opened.app.screen, LockRecoveryDialog), "the proof")


async def test_window_takes_over_as_host_when_its_engine_ends(comm_home: Path) -> None:
    home = put_entries(comm_home, ready=DONE)
    first = EngineConnection(home, environ(), why_not_user=lambda _home, _pid: "")
    async with first:
        second = EngineConnection(home, environ(), why_not_user=lambda _home, _pid: "")
        async with second:
            app = SotApp(second)
            async with app.run_test(size=(120, 30)) as pilot:
                opened = OpenDashboard(home, engine_at(home), app, pilot)
                await opened.until(lambda: "ready" in opened.lines.line_keys, "the fleet")
                await first.close()
                await opened.until(lambda: endpoints.is_engine_listening(home, environ()), "it hosts")
                await opened.until(lambda: second.fleet.is_host and not opened.widget_text("#role-banner"), "no banner")
                await opened.click_line("ready")
                await opened.until(lambda: "done" not in entry(home, "ready"), "and writes")


async def test_selection_stays_when_the_engine_of_the_window_ends(comm_home: Path) -> None:
    """A row that nobody has joined from was gone for a moment, and the next key went to another line."""
    home = put_entries(comm_home, asks=BLOCKED)
    first = EngineConnection(home, environ(), why_not_user=lambda _home, _pid: "")
    async with first:
        wish = CreateRow("", str(comm_home), "none", command=("/bin/sh", "-c", "read x"))
        while not (done := await first.run_command(wish)).succeeded:
            assert "not known yet" in done.message
            await asyncio.sleep(0.02)
        second = EngineConnection(home, environ(), why_not_user=lambda _home, _pid: "")
        async with second:
            app = SotApp(second)
            async with app.run_test(size=(120, 30)) as pilot:
                opened = OpenDashboard(home, engine_at(home), app, pilot)
                key = make_terminal_agent_id(done.row)
                await opened.until(lambda: key in opened.lines.line_keys, "the row")
                opened.nav.go_to(key)
                seen: list[tuple[bool, str]] = []

                def look() -> None:
                    there = any(agent.wire_key == key for agent in get_roster(second.fleet))
                    seen.append((there, describe_how_program_ended(second.fleet.rows.get(done.row))))

                unheard = second.subscribe_to_changes(look)
                await first.close()
                await opened.until(lambda: getattr(second._transport, "rows", None), "it hosts")
                await opened.until(
                    lambda: second._transport.rows.has_finished_startup_checks, "it has looked at its rows"
                )
                await opened.until(lambda: second.fleet.lock.phase is RegistryLockPhase.FREE, "it has looked")
                unheard()
                assert (await second.run_command(StopAgentTerminal(done.row, remove=False))).succeeded
                await opened.until(lambda: describe_how_program_ended(second.fleet.rows[done.row]), "the row's end")
                assert set(seen) == {(True, "")}
                assert opened.lines.selected_key == key
                assert app.dashboard.last_outcome is None
