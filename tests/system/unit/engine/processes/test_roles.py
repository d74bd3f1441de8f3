"""Which process may host the engine, stop another, hand over to a window, or answer through it."""

import asyncio
import os
import signal
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import about, machine_name, paths, processes
from sot_tui.client import daemon_lock, versions
from sot_tui.client.daemon_lock import DaemonLockHolder
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import DeleteDraft, SendPrompt
from sot_tui.engine.core import EngineCore
from sot_tui.engine.daemon import foreground, hosting
from sot_tui.engine.window import connection, host_or_client, socket_client
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.identity import user_check
from tests.support.fake_session import MachineWithAncestors
from tests.support.fake_system import JumpingClock, MountedDisk
from tests.support.in_process_daemon import FakeEngine, daemon as serve
from tests.support.polling import eventually

pytestmark = pytest.mark.guard


OLD = DaemonLockHolder("4242", "", "daemon", "0.0.1", "1")
NEW = OLD.replace(version="999.0.0")


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home), MountedDisk(), JumpingClock(), MachineWithAncestors())


@pytest.fixture
async def core(home):
    core = EngineCore(home, os.environ, Fleet())
    yield core
    await core.close()


def stand_in_lock(role, **fields):
    return SimpleNamespace(try_lock_and_decide_role=lambda: SimpleNamespace(role=role, reason=""), **fields)


@pytest.mark.parametrize(
    ("holders", "signals"),
    [
        ([OLD, OLD, DaemonLockHolder("")], [signal.SIGTERM]),
        ([OLD.replace(process_kind="dashboard")] * 3, []),
        ([NEW] * 3, []),
    ],
)
def test_upgrade_does_not_kill_a_holder_that_is_a_dashboard_newer_or_gone(home, monkeypatch, holders, signals):
    sent = []
    upcoming = iter(holders)
    monkeypatch.setattr(about, "read_commit_time", lambda: "2")
    monkeypatch.setattr(daemon_lock, "find_current_lock_holder", lambda *_: next(upcoming))
    monkeypatch.setattr(
        foreground, "os", SimpleNamespace(environ=os.environ, kill=lambda _, number: sent.append(number))
    )
    foreground._replace_older_daemon(home, stand_in_lock(EngineRole.HOST))
    assert sent == signals
    assert not versions.is_left_behind(OLD.replace(process_kind="something else"))


def test_daemon_refuses_to_start_if_another_listens_on_its_socket(home):
    lock = stand_in_lock(EngineRole.VIEWER, is_other_daemon_listening=True, path="/sot.sock")
    assert "already listening" in foreground._acquire_daemon_lock(home, lock)


async def test_daemon_stops_if_its_lock_file_is_removed(home):
    lock = hosting.EngineWriteLock(home, os.environ, "")
    stop = asyncio.Event()
    assert lock.try_lock_and_decide_role().role is EngineRole.HOST
    os.unlink(paths.daemon_lock_path(os.environ))
    await foreground._stop_when_lock_lost(lock, stop)
    lock.release()
    assert stop.is_set()


@pytest.mark.parametrize("need", [None, "window", "away", "base check"])
async def test_idle_daemon_stays_while_it_is_needed(home, monkeypatch, need):
    async def sleep(seconds):
        home.clock.sleep(seconds)
        if len(home.clock.slept) > 20:
            raise asyncio.CancelledError

    loop = SimpleNamespace(time=home.clock.monotonic)
    monkeypatch.setattr(foreground, "asyncio", SimpleNamespace(sleep=sleep, get_running_loop=lambda: loop))
    core = SimpleNamespace(home=home, get=lambda _: SimpleNamespace(is_running=need == "base check"))
    engine = SimpleNamespace(windows=int(need == "window"), fleet=Fleet(is_away=need == "away"), core=core)
    stop = asyncio.Event()
    await asyncio.gather(foreground.stop_when_idle(engine, stop), return_exceptions=True)
    assert stop.is_set() == (need is None)


def test_dashboard_in_a_terminal_that_we_started_is_read_only(home):
    home.procs.ancestors = (["bash"], ["sot-capsule", "/s/workspaces/api"])
    assert "read-only" in hosting.get_read_only_reason(home, requested=False)


def test_state_from_a_newer_version_and_its_lock_are_left_alone(home):
    paths.make_tui_state_folder(home.disk, os.environ)
    Path(machine_name.machine_name_file_path(os.environ)).write_text('{"format": 999}')
    assert hosting.EngineWriteLock(home, os.environ, "").try_lock_and_decide_role().role is EngineRole.READ_ONLY
    assert not daemon_lock.is_daemon_lock_held(home, os.environ)


@pytest.mark.parametrize(("remote", "is_stopped"), [(False, False), (True, False), (False, True)])
def test_remote_or_suspended_window_cannot_take_over(monkeypatch, remote, is_stopped):
    monkeypatch.setattr(processes, "is_stopped_by_signal", lambda _: is_stopped)
    peer = SimpleNamespace(window=True, pid=1, hello=SimpleNamespace(remote=remote))
    engine = SimpleNamespace(server=SimpleNamespace(roster=SimpleNamespace(list_clients=lambda: [peer])))
    assert host_or_client._can_other_dashboard_take_over(engine) == (not remote and not is_stopped)


async def test_window_sends_no_prompt_if_an_agent_runs_it_or_its_engine_is_gone(home, monkeypatch):
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "it runs below Aider")
    window = connection.EngineConnection(home, os.environ)
    engine = FakeEngine(home)
    try:
        window._set_transport(engine)
        assert "Aider" in (await window._send_command(SendPrompt("api", "go on"))).message
        monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "")
        window._set_transport(None)
        window._finished = True
        assert "no background service" in (await window._send_command(SendPrompt("api", "go on"))).message
    finally:
        await window.close()
    assert not engine.commands


async def test_window_does_not_connect_to_an_engine_that_serves_another_message_folder(home, monkeypatch):
    async with serve(home.replace(path="/elsewhere"), why_not_user=lambda *_: "") as served:
        monkeypatch.setattr(socket_client.about, "get_package_version", lambda: served.server.config.version)
        environ = {**os.environ, "SOT_SELF_HOST": "renamed"}
        result = await socket_client.connect_to_engine(home, environ, served.path, asyncio.to_thread)
        if isinstance(result, socket_client.EngineSocketClient):
            await result.close()
    assert result.reason == "it serves the message folder /elsewhere"


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_command_is_held_back_from_a_silent_engine_until_it_answers_or_the_user_cancels(home, is_cancelled):
    window = connection.EngineConnection(home, os.environ)
    window._loop.close()
    window._loop = asyncio.get_running_loop()
    engine = FakeEngine(home)
    answering = engine.fleet
    engine.fleet = answering.replace(waiting_for="Waiting")
    window._set_transport(engine)
    sending = asyncio.create_task(window._send_command(DeleteDraft("slot")))
    await eventually(lambda: window._held)
    assert not engine.commands
    if is_cancelled:
        window.cancel_waiting()
        assert (await sending).message.startswith("you stopped waiting")
    engine.fleet = answering
    window._on_change()
    await sending
    window._pool.close()
    assert len(engine.commands) == (0 if is_cancelled else 1)


async def test_registry_writes_paused_by_two_dialogs_wait_for_both(core):
    for paused in (True, True, False):
        core.set_writes_paused(paused=paused)
    assert not core.may_write.is_set()
    core.set_writes_paused(paused=False)
    assert core.may_write.is_set()
