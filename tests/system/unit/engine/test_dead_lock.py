"""The periodic stamps leave a dead lock to the person who is watching, and the fleet says who cleared it."""

import asyncio
import os
import threading
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.clock import SystemClock
from sot_tui.comm import registry
from sot_tui.engine.client import ClearStaleRegistryLock, MarkTurnSeen
from sot_tui.engine.comm import heartbeats
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.service import Engine
from tests.support.forking import preloaded
from tests.support.polling import eventually
from tests.support.screens.real_engine import hold_lock, kill, put_entries
from tests.system.unit.engine.test_clients import DONE, environ, served


class Ahead(SystemClock):
    wall = mono = 0

    def now(self):
        return super().now() + self.wall

    def monotonic(self):
        return super().monotonic() + self.mono


@asynccontextmanager
async def watching(comm_home, *, remote=False):
    """Yield an engine and its window, once that shows a dead lock and a row's stamp is due."""
    home = put_entries(comm_home, anna=DONE).replace(clock=Ahead())
    kill(hold_lock(home))
    dead = Path(home.registry_lock_path).rename(comm_home.parent / "dead")
    async with AsyncExitStack() as stack:
        window = engine = Engine(home, environ(), window=not remote, tick_s=0.1, why_not_user=lambda *_: "")
        await stack.enter_async_context(engine)
        if remote:
            pool = GrowingThreadPool("test", 2)
            stack.callback(pool.close)
            window = await served(home, engine, pool)
            stack.push_async_callback(window.close)
        await eventually(lambda: window.fleet.operator in window.fleet.registry_entries and engine.rows, "the join")
        await engine.core.run_in_thread("registry", lambda: dead.rename(home.registry_lock_path))
        await eventually(lambda: window.fleet.lock.dead, "the dead lock")
        passes = []

        async def handles():
            passes.append(None)
            return ("anna",)

        engine.rows.addresses.read_running_agent_addresses = handles
        await eventually(lambda: len(passes) > 2, "two whole passes")
        yield engine, window


@pytest.fixture(autouse=True)
def _quick(monkeypatch):
    monkeypatch.setattr(heartbeats, "TICK_SECS", 0.05)


@pytest.mark.parametrize(
    ("then", "by"),
    [
        ("recover", "you"),
        ("command", "sot-tui"),
        ("session", "another process ("),
        ("removed", "hand"),
        ("five minutes", "sot-tui"),
        ("suspend", "sot-tui"),
        ("closed", "sot-tui"),
    ],
)
@pytest.mark.slow
async def test_dead_lock_stays_while_a_window_is_open_until_something_clears_it(comm_home, then, by):
    async with watching(comm_home, remote=then in {"recover", "closed"}) as (engine, window):
        home = engine.core.home
        record = window.fleet.lock.record
        assert os.path.exists(home.registry_lock_path)
        match then:
            case "recover":
                await window.run_command(ClearStaleRegistryLock(record))
            case "command":
                await window.run_command(MarkTurnSeen("anna"))
            case "session":
                await asyncio.to_thread(preloaded.run_sot_tui, ["join"], cwd=comm_home.parent, env=environ())
            case "removed":
                os.unlink(home.registry_lock_path)
            case "five minutes":
                home.clock.mono = 300
            case "suspend":
                home.clock.wall = 3600
            case "closed":
                await window.close()
        await eventually(lambda: engine.fleet.last_lock_removal, "who cleared it")
        assert engine.fleet.last_lock_removal.record == record
        assert engine.fleet.last_lock_removal.by.startswith(by)


@pytest.mark.local_disk
async def test_stamp_clears_a_dead_lock_if_the_setting_is_auto(comm_home):
    Path(paths.config_folder(os.environ)).mkdir()
    Path(paths.settings_file(os.environ)).write_text('clear_dead_locks = "auto"\n')
    async with watching(comm_home) as (engine, _):
        await eventually(lambda: engine.fleet.last_lock_removal, "a stamp")


@pytest.mark.slow
async def test_users_stamp_is_skipped_while_the_lock_is_dead(comm_home):
    home = put_entries(comm_home)
    kill(hold_lock(home))
    dead = Path(home.registry_lock_path).rename(comm_home.parent / "dead")
    async with Engine(home, environ(), stamp_s=0.05) as engine:
        leaves = engine._stamps._should_skip_heartbeat
        asked = []

        async def crash_first(*args):
            if not asked:
                dead.rename(home.registry_lock_path)
            asked.append(args)
            return await leaves(*args)

        engine._stamps._should_skip_heartbeat = crash_first
        await eventually(lambda: len(asked) > 2, "two stamps were due")
        assert not list(comm_home.glob(".registry.lock.reclaim.*"))


@pytest.mark.slow
async def test_write_that_clears_the_lock_is_named_even_if_the_engine_checks_meanwhile(comm_home):
    async with watching(comm_home) as (engine, _):
        looked = threading.Event()

        def write():
            registry.update_last_seen(engine.core.home, "anna")
            looked.wait(60)

        writing = asyncio.create_task(engine.core.run_registry_write("the slow write", write))
        await eventually(lambda: not engine.fleet.lock.dead, "a look")
        await asyncio.sleep(0.3)  # three more of them
        looked.set()
        await writing
        told = [line.text for line in engine.core.event_buffer.get_lines_after(0) if "was cleared by" in line.text]
        assert [text.partition(" was cleared by ")[2] for text in told] == ["the slow write"]
