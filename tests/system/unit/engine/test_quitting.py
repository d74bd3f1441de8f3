"""A dashboard that quits leaves the work with a daemon within a bound, whatever its engine is doing."""

import asyncio
import os

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome
from sot_tui.engine import service_supervisor
from sot_tui.engine.daemon import foreground, takeover
from sot_tui.engine.daemon.hosting import EngineWriteLock
from sot_tui.engine.service import Engine
from sot_tui.engine.window import connection, host_or_client
from tests.support.mailbox import mail_home
from tests.support.polling import eventually
from tests.system.unit.engine.test_host_or_client import connect

pytestmark = pytest.mark.guard


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home)


@pytest.fixture
def daemons(monkeypatch):
    """Record the starts of a daemon instead of making them."""
    started = []
    monkeypatch.setattr(takeover.DaemonTakeover, "_start_daemon", lambda _self, arguments: started.append(arguments))
    return started


@pytest.mark.shorten(service_supervisor, CANCEL_AGAIN_SECS=0.01)
async def test_service_that_loses_its_cancellation_is_stopped_all_the_same():
    async def lose_first_cancellation(_mark_healthy):
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            await asyncio.Event().wait()

    async with asyncio.timeout(30), asyncio.TaskGroup() as group:
        services = service_supervisor.ServiceSupervisor(group, SystemClock(), print)
        services.start("stubborn", lose_first_cancellation)
        await asyncio.sleep(0)
        await services.stop_all()
        assert [task.get_name() for task in asyncio.all_tasks() if task.get_name() == "sot-stubborn"] == []


@pytest.mark.shorten(connection, CLOSE_SECS=0.2)
async def test_dashboard_whose_engine_hangs_closes_and_says_so(home, monkeypatch):
    stop_engine = Engine.__aexit__
    may_stop = []

    async def hang(engine, *error):
        await eventually(lambda: may_stop, "the end of the test")
        await stop_engine(engine, *error)

    monkeypatch.setattr(Engine, "__aexit__", hang)
    async with connect(home) as window:
        pass
    assert "did not close in time" in window.parting_message
    assert daemon_lock.is_daemon_lock_held(home, os.environ)  # until the process exits, so that no two engines write
    may_stop.append(True)
    await window.ended
    window._loop.call_soon_threadsafe(window._released.set)
    await asyncio.to_thread(window._thread.join)


async def test_work_that_arrives_while_the_engine_stops_gets_a_daemon(home, monkeypatch, daemons):
    stop_engine = Engine.__aexit__

    async def take_last_request(engine, *error):
        engine.core.update_fleet(is_away=True)
        await stop_engine(engine, *error)

    monkeypatch.setattr(Engine, "__aexit__", take_last_request)
    async with connect(home):
        pass
    assert daemons == [("--while-rows",)]


@pytest.mark.shorten(takeover, TAKE_OVER_SECS=0.1)
async def test_daemon_is_started_if_the_other_dashboard_does_not_take_over(home, monkeypatch, daemons):
    monkeypatch.setattr(host_or_client, "_can_other_dashboard_take_over", lambda _engine: True)
    monkeypatch.setattr(takeover, "is_daemon_needed_after_exit", lambda *_: True)
    async with connect(home):
        pass
    assert daemons == [("--while-rows",)]


@pytest.mark.parametrize("is_parent", [True, False])
def test_daemon_outwaits_only_the_dashboard_that_started_it(comm_home, monkeypatch, is_parent):
    class Clock(SystemClock):
        elapsed = 0.0

        def monotonic(self):
            return self.elapsed

        def sleep(self, secs):
            self.elapsed += secs
            if self.elapsed > 3 * foreground.PREDECESSOR_SECS:
                dashboard.release()

    home = CommHome(str(comm_home), clock=Clock())
    dashboard = EngineWriteLock(home, os.environ, "")
    dashboard.try_lock_and_decide_role()
    if is_parent:
        monkeypatch.setattr(os, "getppid", os.getpid)
    waiting = EngineWriteLock(home, os.environ, "", process_kind="daemon")
    error = foreground._acquire_daemon_lock(home, waiting)
    dashboard.release()
    waiting.release()
    assert (error == "") is is_parent
