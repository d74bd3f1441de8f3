"""A dashboard's connection: it hosts, is a client, or looks and says why; and takes over when the engine is gone."""

import asyncio
import os
import signal
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack
from copy import replace
from pathlib import Path

import pytest

from sot_tui.base import about, paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome
from sot_tui.engine import fleet_events
from sot_tui.engine.client import (
    CommandOutcome,
    EventTopic,
    LoadDrafts,
    MarkTurnSeen,
    ReadEventLog,
    SavedDraft,
    SaveDraft,
    SnoozeWaitingAgent,
)
from sot_tui.engine.daemon.foreground import stop_when_idle
from sot_tui.engine.daemon.hosting import READ_ONLY_REQUESTED, TAKE_OVER_RETRY_SECS
from sot_tui.engine.daemon.takeover import DaemonTakeover
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.service import Engine
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.engine.window.host_or_client import RACE_SECS, RECONNECT_SECS
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.identity import ancestry
from tests.support.polling import eventually
from tests.support.screens.real_engine import DEADLINE_SECS, entry, put_entries
from tests.system.unit.engine.test_clients import DONE, engine_at, environ

TAKEN_OVER_SECS = 3.0
"""Another dashboard takes over the duties within three seconds."""


def connect(home: CommHome) -> EngineConnection:
    # The test itself may run below an agent; who is a person is tested by processes of their own.
    return EngineConnection(home, environ(), why_not_user=lambda _home, _pid: "")


@pytest.mark.slow
async def test_user_is_joined_once_if_a_scan_read_the_registry_just_before_the_join(comm_home, monkeypatch):
    finish_scan = Engine._check_settings_and_user_address
    scans = []

    async def finish_late_and_scan_again(engine):
        await asyncio.sleep(0.2)
        await finish_scan(engine)
        scans.append(engine.core.fleet.operator in engine.core.fleet.registry_entries)
        engine.core.rescan_requested.set()

    monkeypatch.setattr(Engine, "_check_settings_and_user_address", finish_late_and_scan_again)
    async with connect(put_entries(comm_home, anna=DONE)) as window:
        await eventually(lambda: sum(scans) >= 2, "two scans that list the user")
        lines = (await window.run_command(ReadEventLog())).lines
        assert sum(line.topic is EventTopic.OPERATOR for line in lines) == 1


@pytest.mark.slow
async def test_first_connection_hosts_and_the_second_is_a_full_client(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with connect(home) as first, connect(home) as second:
        assert (first.fleet.role, second.fleet.role) == (EngineRole.HOST, EngineRole.HOST)
        await eventually(lambda: second.fleet.operator in second.fleet.registry_entries, "the join")
        assert (await second.run_command(MarkTurnSeen("anna"))).succeeded
        assert "done" not in entry(home, "anna")
        await eventually(
            lambda: (
                fleet_events._strip_fields_changing_every_poll(first.fleet)
                == fleet_events._strip_fields_changing_every_poll(second.fleet)
            ),
            "the very same fleet",
        )
        lines = (await second.run_command(ReadEventLog())).lines
        assert sum(line.topic is EventTopic.OPERATOR for line in lines) == 1
        told: list[None] = []
        second.subscribe_to_changes(lambda: told.append(None))()
        put_entries(comm_home, bob=DONE)
        await eventually(lambda: "bob" in second.fleet.registry_entries, "it is live")
        assert (await second.run_command(SnoozeWaitingAgent("bob"))).succeeded
        await eventually(lambda: "bob" in first.fleet.snoozes, "one engine")
        assert not told


class Broken(Disk):
    """A disk that fails as nobody expects."""

    def open(self, path: str, flags: int) -> int:
        raise LookupError(f"nobody expects this of {os.path.basename(path)}, opened with {flags}")


async def test_commands_fail_and_close_raises_the_cause_if_the_engine_cannot_start(comm_home: Path) -> None:
    connection = connect(CommHome(str(comm_home), disk=Broken()))
    with pytest.raises(LookupError, match="nobody expects this of "):
        async with connection:
            assert await connection.run_command(MarkTurnSeen("anna")) == MarkTurnSeen("anna").build_refusal(
                "no background service runs"
            )
    assert not connection._thread.is_alive()


async def test_command_sent_before_the_start_waits_for_the_engine(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    connection = connect(home)
    sent = asyncio.create_task(connection.run_command(MarkTurnSeen("anna")))
    await asyncio.sleep(0)
    assert not sent.done()
    async with connection:
        assert (await sent).succeeded
    assert "done" not in entry(home, "anna")
    with pytest.raises(RefusedError, match="closing"):
        await connection.run_command(MarkTurnSeen("anna"))


async def test_engine_keeps_working_and_notifies_once_while_the_ui_loop_is_blocked(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with connect(home) as connection:
        await eventually(lambda: "anna" in connection.fleet.registry_entries, "the list")
        shown = connection.fleet
        notified = []
        connection.subscribe_to_changes(lambda: notified.append(connection.fleet))
        deadline = time.monotonic() + DEADLINE_SECS
        for name in ("bob", "cleo", "dan"):
            put_entries(comm_home, **{name: DONE})
            while name not in connection._transport.fleet.registry_entries:
                assert time.monotonic() < deadline
                time.sleep(0.01)  # noqa: ASYNC251  (this is the blocked UI loop)
        assert connection.fleet is shown, "a handler sees one fleet from its start to its end"
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert "dan" in notified[0].registry_entries
        assert len(notified) <= 2


@pytest.mark.slow
async def test_connection_takes_over_when_its_host_leaves_and_runs_pending_commands(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with AsyncExitStack() as stack:
        first = await stack.enter_async_context(connect(home))
        async with connect(home) as second, connect(home) as third:
            await eventually(lambda: third.fleet.operator in third.fleet.registry_entries, "the join")
            leaving = asyncio.create_task(stack.aclose())
            await eventually(lambda: not (second._is_connected and third._is_connected), "they notice")
            noticed = third if second._is_connected else second
            assert (await noticed.run_command(MarkTurnSeen("anna"))).succeeded
            await leaving
            for one in (second, third):
                await eventually(lambda one=one: one.fleet.role is EngineRole.HOST, "it goes on")  # type: ignore[misc]
            await eventually(lambda: not third.fleet.registry_entries["anna"].is_done, "one engine for both")
            assert not first.parting_message


@pytest.mark.parametrize(
    ("installation", "advice"),
    [("/elsewhere", "it runs another version, so run `sotd restart`"), (about.INSTALLATION, "is about to restart")],
)
async def test_window_of_an_older_engine_is_read_only_and_says_what_ends_that(comm_home, installation, advice):
    home = put_entries(comm_home, anna=DONE)
    async with engine_at(home, window=False) as engine:
        await eventually(engine.serving.is_set, "the socket")
        pretend_other_build(engine, "0.8.0", installation)
        async with connect(home) as window:
            await eventually(lambda: advice in window.fleet.read_only_reason, "its reason")
            assert not (await window.run_command(MarkTurnSeen("anna"))).succeeded


async def test_window_whose_engine_has_moved_on_only_stores_the_users_text(comm_home):
    home = put_entries(comm_home, anna=DONE)
    async with engine_at(home, window=False) as engine, connect(home) as window:
        await eventually(lambda: engine.windows == 1 and window.fleet.is_host, "the connection")
        pretend_other_build(engine, "99.0.0", about.INSTALLATION)
        window._loop.call_soon_threadsafe(window._transport._disconnect, "the engine restarts")
        await eventually(lambda: "out of date" in str(window.fleet.service_failures), "the notice")

        assert window.fleet.is_host  # or the user would be put out of an agent's terminal
        assert not (await window.run_command(MarkTurnSeen("anna"))).succeeded
        assert entry(home, "anna")["done"]
        assert (await window.run_command(SaveDraft(SavedDraft("to:anna", "anna", "half a thought")))).succeeded
        assert [draft.text for draft in (await engine.run_command(LoadDrafts())).drafts] == ["half a thought"]


def pretend_other_build(engine, version, installation):
    engine.server.config = replace(engine.server.config, version=version)
    record = (os.getpid(), engine.core.home.path, "daemon", version, "1", installation)
    Path(paths.daemon_lock_path(os.environ)).write_text("".join(f"{field}\n" for field in record))


async def test_connection_to_an_incompatible_engine_is_read_only_and_says_why(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    other = put_entries(comm_home.parent / "other", bob=DONE)
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(connect(home))
        async with connect(other) as second:
            await eventually(lambda: second.fleet.read_only_reason, "its reason")
            assert second.fleet.role is EngineRole.VIEWER
            why = second.fleet.read_only_reason
            assert why.startswith(f"the dashboard of pid {os.getpid()} hosts {home.path} and serves no window here: ")
            assert "XDG_STATE_HOME" in why
            await eventually(lambda: "bob" in second.fleet.registry_entries, "it looks at its own")
            refused = await second.run_command(MarkTurnSeen("bob"))
            assert refused == CommandOutcome(succeeded=False, message=f"{why}; nothing was written")
            await stack.aclose()
            await eventually(lambda: second.fleet.role is EngineRole.HOST, "it takes over")
            assert (await second.run_command(MarkTurnSeen("bob"))).succeeded


@pytest.mark.slow
async def test_connection_is_read_only_until_somebody_serves_the_held_lock(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=DONE)
    held = daemon_lock.try_acquire_daemon_lock(home, environ(), "daemon")
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    async with connect(home) as one:
        await eventually(lambda: one.fleet.read_only_reason, "its reason")
        assert f"the daemon of pid {os.getpid()} hosts and serves no window here: nobody answers at " in (
            one.fleet.read_only_reason
        )
        daemon_lock.release_daemon_lock(home, held)
        await eventually(lambda: one.fleet.role is EngineRole.HOST, "it takes over")


async def test_read_only_connection_asks_for_no_lock_and_no_engine(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with EngineConnection(home, environ(), readonly=True) as one:
        assert (one.fleet.role, one.fleet.read_only_reason) == (EngineRole.READ_ONLY, READ_ONLY_REQUESTED)
        assert not os.path.exists(paths.daemon_lock_path(environ()))


# -- leaving ----------------------------------------------------------------------------------------------------------

ROW = RowSnapshot("ws-a-1", "a", "a", "/a", "claude", "ready")


@pytest.fixture(autouse=True)
def _patient_takeover(monkeypatch):
    monkeypatch.setattr("sot_tui.engine.daemon.takeover.DAEMON_START_SECS", DEADLINE_SECS)


@pytest.fixture
def _daemons_end() -> Iterator[None]:
    """End the daemon that a takeover has started, and see it gone."""
    yield
    said = daemon_lock.read_last_lock_holder(CommHome("/"), os.environ)
    assert said.process_kind == "daemon"
    os.kill(int(said.pid), signal.SIGTERM)
    deadline = time.monotonic() + DEADLINE_SECS
    while os.waitpid(int(said.pid), os.WNOHANG) == (0, 0):
        assert time.monotonic() < deadline, f"sotd, pid {said.pid}, goes on"
        time.sleep(0.02)


async def left(home: CommHome, on_leave: str, rows: int) -> tuple[str, str]:
    """Begin and settle a takeover with so many rows; return the sentence, and who has the lock."""
    pool = GrowingThreadPool("test", 2)
    leaving = DaemonTakeover(home, environ(), pool.run)
    async with connect(home) as one:
        fleet = one.fleet.replace(rows={str(number): ROW for number in range(rows)})
        await leaving.start_daemon_if_needed(fleet, on_leave)
    await leaving.wait_for_daemon()
    pool.close()
    return leaving.exit_message, daemon_lock.read_last_lock_holder(home, environ()).process_kind


@pytest.mark.usefixtures("_daemons_end")
@pytest.mark.slow
async def test_daemon_takes_over_running_rows_before_the_exit_message_says_so(comm_home: Path) -> None:
    home = put_entries(comm_home)
    sentence, what = await left(home, "rows", 2)
    pid = daemon_lock.read_last_lock_holder(home, environ()).pid
    assert (sentence, what) == ("Your 2 agents keep running. Run sot-tui to come back", "daemon")
    assert os.getsid(int(pid)) == int(pid)
    if not ancestry.explain_why_process_is_not_user(home, os.getpid()):  # the daemon asks who this test is
        async with connect(home) as again:
            await eventually(lambda: again.fleet.role is EngineRole.HOST, "a window of the daemon's")
            await eventually(lambda: again.fleet.operator in again.fleet.registry_entries, "the person is back")


async def test_another_open_window_takes_over_on_exit_and_no_daemon_starts(comm_home: Path, monkeypatch) -> None:
    home = put_entries(comm_home)
    settings = Path(paths.settings_file(os.environ))
    settings.parent.mkdir()
    settings.write_text('on_leave = "always"\n')
    async with AsyncExitStack() as stack:
        first = await stack.enter_async_context(connect(home))
        second = connect(home)
        async with second:
            await eventually(lambda: second.fleet.operator in second.fleet.registry_entries, "the join")
            await stack.aclose()
            assert not first.parting_message
            await eventually(lambda: second.fleet.role is EngineRole.HOST, "it takes over")
            assert daemon_lock.read_last_lock_holder(home, environ()).process_kind == "dashboard"
            monkeypatch.setattr(DaemonTakeover, "start_daemon_if_needed", _nothing)  # its own end is another test's


async def _nothing(*_: object, **__: object) -> None:
    """Start no daemon."""


@pytest.mark.parametrize(
    ("on_leave", "rows", "said"), [("rows", 0, ""), ("never", 0, ""), ("never", 1, "Your agent keeps running, but")]
)
async def test_exit_starts_no_daemon_if_none_is_wanted(comm_home: Path, on_leave: str, rows: int, said: str) -> None:
    sentence, what = await left(put_entries(comm_home), on_leave, rows)
    assert sentence.startswith(said)
    assert bool(sentence) is bool(said)
    assert what == "dashboard"


@pytest.mark.slow
async def test_exit_says_where_to_find_out_why_the_daemon_cannot_run(comm_home: Path) -> None:
    home = put_entries(comm_home)
    pool = GrowingThreadPool("test", 2)
    os.makedirs(paths.daemon_lock_path(environ()))
    leaving = DaemonTakeover(home, environ(), pool.run)
    await leaving.start_daemon_if_needed(Fleet(rows={"a": ROW}), "always")
    await leaving.wait_for_daemon()
    pool.close()
    log = Path(paths.daemon_log_path(environ()))
    assert leaving.exit_message.startswith(
        "Your agent keeps running, but without the background service: sotd run ended with 1; why: "
    )
    assert "daemon.lock could not be opened: Is a directory" in log.read_text()


@pytest.mark.slow
async def test_daemon_started_for_the_rows_ends_a_while_after_the_last_one(comm_home: Path) -> None:
    async with engine_at(put_entries(comm_home), window=False) as engine:
        await eventually(lambda: engine.rows is not None, "its own rows: none")
        engine.core.fleet = engine.fleet.replace(rows={"a": ROW})
        told = asyncio.Event()
        waiting = asyncio.create_task(stop_when_idle(engine, told, 0.3))
        await asyncio.sleep(0.6)
        assert not told.is_set()
        engine.core.fleet = engine.fleet.replace(rows={"a": ROW.replace(phase="ended_no_respawn")}, is_away=True)
        await asyncio.sleep(0.6)
        assert not told.is_set()
        engine.core.fleet = engine.fleet.replace(is_away=False)
        await eventually(told.is_set, "nobody needs it")
        await waiting


def test_takeover_is_within_three_seconds_even_if_every_pause_runs_in_full() -> None:
    assert RACE_SECS + RECONNECT_SECS + TAKE_OVER_RETRY_SECS < TAKEN_OVER_SECS


async def test_exit_message_does_not_count_a_shell_as_an_agent(comm_home: Path) -> None:
    rows = {"a": ROW, "b": ROW.replace(agent="none", foreground_agent="codex"), "c": ROW.replace(agent="none")}
    home = put_entries(comm_home)
    leaving = DaemonTakeover(home, environ(), asyncio.to_thread)
    async with connect(home) as client:
        await leaving.start_daemon_if_needed(client.fleet.replace(rows=rows), "never")
    assert leaving.exit_message.startswith("Your 2 agents and 1 shell keep running")
