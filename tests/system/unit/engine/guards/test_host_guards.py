"""Which process may host the engine, stop another, hand over to a window, or answer through it."""

import asyncio
import os
import signal
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base import machine_name, paths, processes
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import CommHome
from sot_tui.engine import daemon, hosting, socket_client
from sot_tui.engine.client import ReadConversationPage, SearchConversations, SendPrompt, SetAwayMode
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.core import EngineCore
from sot_tui.engine.history import service as history
from sot_tui.engine.window import connection, host_or_client
from sot_tui.fleet.values import EngineRole, Fleet
from sot_tui.session import user_check
from sot_tui.wire import daemon_lock, versions
from sot_tui.wire.daemon_lock import DaemonLockHolder
from tests.support.fake_session import MachineWithAncestors
from tests.support.fake_system import JumpingClock, MountedDisk
from tests.support.in_process_daemon import FakeEngine, daemon as serve

pytestmark = pytest.mark.guard

OLD = DaemonLockHolder("4242", "", "daemon", "0.0.1", "1")
NEW = OLD._replace(version="999.0.0")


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
        ([OLD._replace(process_kind="dashboard")] * 3, []),
        ([NEW] * 3, []),
    ],
)
def test_upgrade_when_the_holder_is_a_dashboard_newer_or_gone_then_it_is_not_killed(
    home, monkeypatch, holders, signals
):
    sent, upcoming = [], iter(holders)
    monkeypatch.setattr(versions.about, "read_commit_time", lambda: "2")
    monkeypatch.setattr(daemon_lock, "find_current_lock_holder", lambda *_: next(upcoming))
    monkeypatch.setattr(daemon, "os", SimpleNamespace(environ=os.environ, kill=lambda _, number: sent.append(number)))
    daemon._replace_older_daemon(home, stand_in_lock(EngineRole.HOST))
    assert sent == signals
    assert not versions.is_engine_older_than_client(OLD._replace(process_kind="something else"))


def test_daemon_when_another_listens_on_its_socket_then_it_refuses_to_start(home):
    lock = stand_in_lock(EngineRole.VIEWER, is_other_daemon_listening=True, path="/sot.sock")
    assert "already listening" in daemon._acquire_daemon_lock(home, lock)


async def test_daemon_when_its_lock_file_is_removed_then_it_stops(home):
    lock, stop = hosting.EngineWriteLock(home, os.environ, ""), asyncio.Event()
    assert lock.try_lock_and_decide_role().role is EngineRole.HOST
    os.unlink(paths.daemon_lock_path(os.environ))
    await daemon._stop_when_lock_lost(lock, stop)
    lock.release()
    assert stop.is_set()


@pytest.mark.parametrize(("windows", "away", "stops"), [(0, False, True), (1, False, False), (0, True, False)])
async def test_idle_daemon_when_a_window_or_the_absent_user_needs_it_then_it_stays(
    home, monkeypatch, windows, away, stops
):
    async def sleep(seconds):
        home.clock.sleep(seconds)
        if len(home.clock.slept) > 20:
            raise asyncio.CancelledError

    loop = SimpleNamespace(time=home.clock.monotonic)
    monkeypatch.setattr(daemon, "asyncio", SimpleNamespace(sleep=sleep, get_running_loop=lambda: loop))
    engine, stop = SimpleNamespace(windows=windows, fleet=Fleet(away=away), core=FakeEngine(home)), asyncio.Event()
    await asyncio.gather(daemon.stop_when_idle(engine, stop), return_exceptions=True)
    assert stop.is_set() == stops


def test_dashboard_when_it_runs_in_a_terminal_that_we_started_then_it_is_read_only(home):
    home.procs.ancestors = (["bash"], ["sot-capsule", "/s/workspaces/api"])
    assert "read-only" in hosting.get_read_only_reason(home, requested=False)


def test_state_when_a_newer_version_wrote_it_then_this_one_leaves_it_and_the_lock_alone(home):
    paths.make_tui_state_folder(home.disk, os.environ)
    Path(machine_name.machine_name_file_path(os.environ)).write_text('{"format": 2}')
    assert hosting.EngineWriteLock(home, os.environ, "").try_lock_and_decide_role().role is EngineRole.READ_ONLY
    assert not daemon_lock.is_daemon_lock_held(home, os.environ)


@pytest.mark.parametrize(("remote", "is_stopped"), [(False, False), (True, False), (False, True)])
def test_hand_over_when_the_other_window_is_remote_or_suspended_then_it_cannot_take_over(
    monkeypatch, remote, is_stopped
):
    monkeypatch.setattr(processes, "is_stopped_by_signal", lambda _: is_stopped)
    peer = SimpleNamespace(window=True, pid=1, hello=SimpleNamespace(remote=remote))
    engine = SimpleNamespace(server=SimpleNamespace(list_clients=lambda: [peer]))
    assert host_or_client._can_other_dashboard_take_over(engine) == (not remote and not is_stopped)


async def test_window_when_an_agent_runs_it_or_its_engine_is_gone_then_it_sends_no_prompt(home, monkeypatch):
    monkeypatch.setattr(connection, "TAKEOVER_SECS", 0)
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "it runs below Aider")
    window, engine = connection.EngineConnection(home, os.environ), FakeEngine(home)
    try:
        window._set_transport(engine)
        assert "Aider" in (await window._send_command(SendPrompt("api", "go on"))).sentence
        monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "")
        window._set_transport(None)
        assert "no engine" in (await window._send_command(SendPrompt("api", "go on"))).sentence
    finally:
        await window.close()
    assert not engine.commands


@pytest.mark.shorten(socket_client, HANDSHAKE_SECS=600)
async def test_window_when_the_engine_serves_another_message_folder_then_it_does_not_connect(home):
    async with serve(home._replace(path="/elsewhere"), why_not_user=lambda *_: "") as served:
        environ = {**os.environ, "SOT_SELF_HOST": "renamed"}
        result = await socket_client.connect_to_engine(home, environ, served.path, asyncio.to_thread)
        if isinstance(result, socket_client.EngineSocketClient):
            await result.close()
    assert result.reason == "it serves the message folder /elsewhere"


async def test_window_when_its_engine_is_stopped_or_silent_then_it_says_so_and_sends_nothing(home, monkeypatch):
    async def time_out(*_):
        assert len(warnings) < 100

    monkeypatch.setattr(socket_client, "wait_for_event", time_out)
    written, warnings = [], []
    writer = SimpleNamespace(write=written.append, transport=SimpleNamespace(abort=int), wait_closed=time_out)
    client = socket_client.EngineSocketClient(home, os.environ, asyncio.StreamReader(), writer, asyncio.to_thread)
    client.why_stopped = lambda: "it is stopped"
    assert "it is stopped" in (await client.run_command(SetAwayMode(True))).sentence
    client.why_stopped = lambda: warnings.append(client.fleet.stance_why)
    await client._warn_while_engine_is_silent()
    await client.close()
    assert not written
    assert "may be old" in warnings[-1]
    assert "did not answer" in client.fleet.stance_why


async def test_registry_writes_when_two_dialogs_paused_them_then_they_wait_for_both(core):
    for paused in (True, True, False):
        core.set_writes_paused(paused=paused)
    assert not core.may_write.is_set()
    core.set_writes_paused(paused=False)
    assert core.may_write.is_set()


async def test_conversation_when_its_path_is_not_listed_or_its_position_impossible_then_it_is_not_read(core):
    service = core.get(history.HistoryService)
    request = ReadConversationPage("claude", "/nonexistent/log.jsonl", "1")
    with pytest.raises(RefusedError, match="not a listed"):
        await service.read_page(Fleet(), request)
    fleet = Fleet(sessions={"1": Session("claude", "1", transcript=request.path)})
    with pytest.raises(RefusedError, match="no such position"):
        await service.read_page(fleet, replace(request, position=-1))


async def search(core):
    request = SearchConversations("1", ("tax",), may_index=True)
    while (results := await CommandContext(core).run_command(request)).has_more:
        pass
    return results


@pytest.mark.parametrize("stance", [EngineRole.HOST, EngineRole.READ_ONLY])
async def test_search_when_it_is_stopped_then_it_is_not_complete_and_read_only_it_writes_no_index(
    core, monkeypatch, stance
):
    indexed = []

    def stop(archive, _terms, *, may_index):
        indexed.append(may_index)
        archive.stopped = True
        return ()

    monkeypatch.setattr(history.search, "search_conversations", stop)
    core.update_fleet(stance=stance)
    assert "interrupted" in (await search(core)).fault
    assert indexed == [stance is EngineRole.HOST]


async def test_search_when_it_crashes_then_it_does_not_end_as_if_nothing_was_found(core, monkeypatch):
    monkeypatch.setattr(history.search, "search_conversations", None)
    with pytest.raises(TypeError):
        await search(core)
