"""Idle sessions are scanned rarely, and their exits and new sessions are still noticed."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path

import pytest

from sot_tui.agents.sessions import handle_links
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.comm.home import CommHome
from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.core import EngineCore
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.sessions import session_watch
from sot_tui.engine.sessions.process_exits import ProcessExitWatcher
from sot_tui.engine.terminals.dialogs import TerminalDialogController
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from tests.support.polling import eventually

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="pidfd and inotify")
with_pidfd = pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="this Python was built without pidfd_open")


@pytest.fixture
def start_session():
    """Return a function that starts a process with an idle Claude Code session file."""

    def start():
        process = stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
        folder = Path.home() / ".claude/sessions"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{process.pid}.json").write_text(json.dumps({"sessionId": str(process.pid), "status": "idle"}))
        return process

    with ExitStack() as stack:
        yield start


@asynccontextmanager
async def watching(comm_home, tick_s):
    """Yield a running session watcher and its engine core."""
    core = EngineCore(CommHome(str(comm_home)), os.environ, Fleet(role=EngineRole.VIEWER))
    dialogs = TerminalDialogController(core.home.clock)
    watcher = session_watch.SessionWatcher(core, PendingRequests(core), "", tick_s, dialogs, lambda: None)
    task = asyncio.create_task(watcher.run(lambda: None))
    try:
        yield watcher, core
    finally:
        await cancel_and_wait(task)
        await core.close()


@with_pidfd
async def test_killed_session_disappears_without_a_poll(comm_home, start_session, monkeypatch):
    monkeypatch.setattr(session_watch, "FOLLOW_UP_SECS", 900)
    process = start_session()
    async with watching(comm_home, tick_s=900) as (watcher, core):
        await eventually(lambda: core.fleet.sessions, "the session")
        await watcher.rescan_and_wait()
        await watcher.rescan_and_wait()
        process.kill()
        process.wait()
        await eventually(lambda: not core.fleet.sessions, "its exit")


@with_pidfd
async def test_most_scans_only_look_for_new_sessions_while_many_are_idle(comm_home, start_session, monkeypatch):
    monkeypatch.setattr(session_watch, "IDLE_SESSIONS_PER_PAUSE", 1)
    calls = []
    scan = SessionScanner.scan_sessions
    monkeypatch.setattr(SessionScanner, "scan_sessions", lambda scanner: calls.append("S") or scan(scanner))
    monkeypatch.setattr(SessionScanner, "may_have_new_sessions", lambda _: calls.append("."))
    for _ in range(4):
        start_session()
    async with watching(comm_home, tick_s=0.01):
        await eventually(lambda: "S...S...S" in "".join(calls), "one scan in four pauses")


def test_scanner_expects_new_sessions_once_a_sessions_folder_appears(comm_home, start_session):
    scanner = SessionScanner(CommHome(str(comm_home)), os.environ)
    assert scanner.scan_sessions() == []
    assert not scanner.may_have_new_sessions()
    start_session()
    assert scanner.may_have_new_sessions()


@with_pidfd
async def test_exit_of_an_unreaped_process_is_reported_once_and_must_be_polled(start_session):
    process = start_session()
    exits = []
    watcher = ProcessExitWatcher(lambda: exits.append(1))
    assert watcher.set_watched_pids({process.pid})
    process.kill()
    await eventually(lambda: exits, "the exit")
    assert not watcher.set_watched_pids({process.pid})
    for _ in range(10):
        await asyncio.sleep(0)
    assert exits == [1]


async def test_session_files_are_watched_if_addresses_are_linked_without_a_links_folder(
    comm_home, start_session, monkeypatch
):
    """A link can come from a terminal's stored conversation, before any hook has created that folder."""
    monkeypatch.setattr(session_watch, "FOLLOW_UP_SECS", 900)
    monkeypatch.setattr(
        handle_links, "read_address_to_session_links", lambda *_: {"api": handle_links.HandleSessionLink("other")}
    )
    start_session()
    async with watching(comm_home, tick_s=900) as (watcher, core):
        await watcher.rescan_and_wait()
        await watcher.rescan_and_wait()
        await watcher.rescan_and_wait()
        process = start_session()
        file = Path.home() / f".claude/sessions/{process.pid}.json"
        # Touched repeatedly, because the watch may begin after the first write.
        await eventually(lambda: file.touch() or len(core.fleet.sessions) == 2, "the second session")
