"""The watcher rests while nothing happens, and misses nothing for it."""

import asyncio
import os
import sys
import threading
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine import folder_changes
from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.core import EngineCore
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.sessions.session_watch import SessionWatcher
from sot_tui.engine.terminals.dialogs import TerminalDialogController
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from tests.support.polling import eventually

linux = pytest.mark.skipif(sys.platform != "linux", reason="inotify")


def following(folder):
    """Return a task that watches, with a rest that outlasts the test, and the names it has been told."""
    told = set()

    async def follow():
        async for paths in folder_changes.watch_folders([str(folder)], None, secs=900, step_ms=10, debounce_ms=50):
            told.update(map(os.path.basename, paths))

    return asyncio.create_task(follow()), told


@pytest.fixture
def steps(monkeypatch):
    """Return a list that grows with each step of the watcher."""
    steps = []
    is_set = folder_changes._BlockingStopEvent.is_set
    monkeypatch.setattr(folder_changes._BlockingStopEvent, "is_set", lambda stop: steps.append(stop) or is_set(stop))
    return steps


@linux
async def test_idle_watcher_does_no_work_and_each_kind_of_write_wakes_it(tmp_path, steps):
    for name in ("grown", "moved", "gone"):
        (tmp_path / name).touch()
    task, told = following(tmp_path)
    await eventually(lambda: steps, "it watches")
    await asyncio.sleep(0.2)
    assert len(steps) == 1
    for name, write in (
        ("made", lambda path: path.touch()),
        ("grown", lambda path: path.write_text("more")),
        ("moved", lambda path: path.rename(tmp_path / "elsewhere")),
        ("gone", lambda path: path.unlink()),
    ):
        write(tmp_path / name)
        await eventually(lambda name=name: name in told, name)
        await eventually(lambda: steps[0]._awake <= 0, "it rests again")
    await cancel_and_wait(task)
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(steps[0].events)


async def test_cancelled_watcher_ends_its_resting_thread(tmp_path, steps):
    before = set(threading.enumerate())
    task, _ = following(tmp_path)
    await eventually(lambda: steps, "it watches")
    (thread,) = set(threading.enumerate()) - before
    task.cancel()
    await eventually(task.done, "the watcher ends")
    await eventually(lambda: not thread.is_alive(), "its thread ends")


@linux
async def test_watcher_does_not_sleep_forever_if_watchfiles_reports_a_change_late(tmp_path):
    """On a busy machine its other thread can stand still for longer than the steps that follow an event at once."""
    stop = folder_changes._BlockingStopEvent([str(tmp_path)], 900)
    (tmp_path / "made").touch()
    try:
        await asyncio.wait_for(asyncio.to_thread(lambda: [stop.is_set() for _ in range(8)]), 60)
    finally:
        stop.set()


async def test_watcher_never_sleeps_if_watchfiles_polls(tmp_path, steps, monkeypatch):
    monkeypatch.setenv("WATCHFILES_FORCE_POLLING", "1")
    task, told = following(tmp_path)
    await eventually(lambda: len(steps) > 2, "it goes on")
    (tmp_path / "made").touch()
    await eventually(lambda: "made" in told, "the change")
    await cancel_and_wait(task)


@linux
async def test_recreated_sessions_folder_is_watched_again(comm_home, steps):
    folder = Path.home() / ".claude/sessions"
    folder.mkdir(parents=True)
    core = EngineCore(CommHome(str(comm_home)), os.environ, Fleet(role=EngineRole.VIEWER))
    task = asyncio.create_task(
        SessionWatcher(
            core, PendingRequests(core), "", 900, TerminalDialogController(core.home.clock), lambda: None
        ).run(lambda: None)
    )
    try:
        await eventually(lambda: steps, "it watches")
        folder.rmdir()
        folder.mkdir()
        await eventually(lambda: len(set(steps)) > 1, "another watch")
    finally:
        await cancel_and_wait(task)
        await core.close()
