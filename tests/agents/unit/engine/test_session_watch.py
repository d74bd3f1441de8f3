"""The service that follows sessions: their requests, conversations, results and exits."""

import asyncio
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.adapters.server import ServerRequest
from sot_tui.agents.channels import server_forms
from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions import seen_turns
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base import paths
from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.sessions import process_exits, session_watch
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.engine import EngineRole
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row, running, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


IDLE = Session("codex", "s", "/p", report=StatusReport("idle", "", FILE, NOW), channel=BY_SERVER)


@pytest.fixture
def scanner(monkeypatch):
    """Stand in for the scan: it finds `scanner.sessions`, and reports `scanner.error`."""
    fake = SimpleNamespace(sessions=[], error="", watched_folders=set(), servers={}, server_descriptors=[])
    fake.scan_sessions = lambda: fake.sessions
    fake.close = fake.servers.clear
    fake.request_process_scan = lambda: None
    monkeypatch.setattr(session_watch, "SessionScanner", lambda *_: fake)
    monkeypatch.delattr(os, "pidfd_open", raising=False)  # the pids are made up
    return fake


def watch(core):
    return session_watch.SessionWatcher(core, core.get(PendingRequests), "", 2.0, None, lambda: None)


async def test_top_bar_reports_unreadable_sessions_until_they_can_be_read(scene, scanner):
    core = scene.make_core(make_fleet())
    scanner.error = "unreadable"
    watcher = watch(core)
    async with running(watcher.run):
        await watcher.rescan_and_wait()
        await asyncio.sleep(0.01)
        assert [fault.message for fault in core.fleet.service_failures] == ["unreadable"]
        scanner.error = ""
        scanner.sessions = [IDLE]
        await asyncio.wait_for(watcher.rescan_and_wait(), 1)
        assert (core.fleet.service_failures, list(core.fleet.sessions.values())) == ((), [IDLE])


async def test_open_server_request_is_listed_and_the_connection_ends_with_the_service(scene, scanner):
    form = server_forms.form_from_codex_request(server_forms.COMMAND, {"command": "ls"})
    scanner.servers["socket"] = SimpleNamespace(requests={1: ServerRequest(1, "s", "u", "i", NOW, form, "s", "")})
    core = scene.make_core(make_fleet())
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
        assert [request.command for request in core.fleet.requests.values()] == ["ls"]
    assert scanner.servers == {}


@pytest.mark.parametrize(("role", "count"), [(EngineRole.HOST, 1), (EngineRole.READ_ONLY, 0)])
async def test_only_the_main_engine_lists_a_plan_that_awaits_approval(scene, scanner, role, count):
    log = scene.write("log", {"payload": {"type": "item_completed", "item": {"type": "Plan", "text": "Step 1"}}})
    core = scene.make_core(make_fleet(role=role))
    scanner.sessions = [IDLE.replace(finished=NOW, transcript=str(log))]
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
    assert len(core.fleet.requests) == count


@pytest.mark.parametrize(
    ("agent", "stored", "seen", "role", "result"),
    [
        ("codex", "old", [("codex", "new", 5)], EngineRole.HOST, "new"),
        ("codex", "old", [("codex", "new", 5)], EngineRole.READ_ONLY, "old"),
        ("claude", "old", [("codex", "helper", 5)], EngineRole.HOST, "old"),
        ("pi", "old", [("pi", "guessed", 5)], EngineRole.HOST, "old"),
        ("wrapper", "old", [("codex", "helper", 5)], EngineRole.HOST, "old"),
        ("wrapper", "old", [("codex", "old", 5), ("codex", "new", 5), ("codex", "helper", 6)], EngineRole.HOST, "new"),
    ],
)
async def test_conversation_is_not_stored_for_a_terminal_that_does_not_own_it(
    scene, scanner, agent, stored, seen, role, result
):
    folder = paths.row_folder(scene.environ, "r")
    conversations.store_conversation_id(scene.home, folder, agent, stored)
    watcher = watch(scene.make_core(make_fleet(make_row(agent=agent), role=role)))
    async with running(watcher.run):
        for kind, name, pid in seen:
            scanner.sessions = [Session(kind, name, pid=pid, row="r")]
            await watcher.rescan_and_wait()
    assert conversations.read_conversation_id(scene.home, folder, agent) == result


@pytest.mark.parametrize(("ended", "stored"), [(-101, "inferred"), (-40, "old"), (-160, "old")])
async def test_inferred_conversation_is_stored_only_if_the_terminal_showed_its_turn(scene, scanner, ended, stored):
    folder = paths.row_folder(scene.environ, "r")
    conversations.store_conversation_id(scene.home, folder, "pi", "old")
    watcher = watch(scene.make_core(make_fleet(make_row(agent="pi", since=-100), role=EngineRole.HOST)))
    async with running(watcher.run):
        report = StatusReport("idle", "", FILE, NOW + ended)
        scanner.sessions = [Session("pi", "inferred", pid=5, row="r", report=report)]
        await watcher.rescan_and_wait()
    assert conversations.read_conversation_id(scene.home, folder, "pi") == stored


async def test_scan_continues_if_the_stored_conversation_is_unreadable(scene, scanner):
    Path(paths.row_folder(scene.environ, "r"), "conversation.wrapper").mkdir(parents=True)
    core = scene.make_core(make_fleet(make_row(agent="wrapper")))
    scanner.sessions = [IDLE.replace(row="r")]
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
    assert list(core.fleet.sessions) == ["row:r"]


@pytest.mark.parametrize(
    ("fields", "fleet", "is_seen"),
    [
        ({}, {}, True),
        ({"pane": "%2"}, {}, False),
        ({"finished": NOW - 60}, {}, False),
        ({}, {"is_away": True}, False),
        ({}, {"role": EngineRole.READ_ONLY}, False),
    ],
)
async def test_result_stays_unseen_if_the_user_did_not_watch_it_arrive(scene, scanner, fields, fleet, is_seen):
    scene.write_program("tmux", "echo '%1 focused'")
    scene.write_registry(h={"done": True, "state": "done"})
    session = IDLE.replace(agent="claude", unseen=True, finished=NOW, tmux_socket=f"{scene.folder}/tmux", pane="%1")
    scanner.sessions = [session.replace(**fields)]
    core = scene.make_core(make_fleet(make_entry(), **fleet))
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
    assert core.fleet.sessions["h"].unseen != is_seen
    assert seen_turns.read_seen_turns(scene.home, scene.environ).has_unseen_turn(scanner.sessions[0]) != is_seen
    assert bool(scene.read_registry()["h"].get("done")) != is_seen


def test_result_stays_unseen_if_its_pane_gets_focus_only_later(scene):
    tracker = session_watch.FocusedPaneTurnTracker(scene.home, scene.environ)
    session = IDLE.replace(unseen=True, finished=NOW, tmux_socket=f"{scene.folder}/tmux", pane="%1")
    assert tracker.mark_focused_turns_seen([session], away=False) == []
    scene.write_program("tmux", "echo '%1 focused'")
    assert tracker.mark_focused_turns_seen([session], away=False) == []


@pytest.mark.shorten(process_exits, MAX_WATCHED=1)
async def test_exit_watcher_reports_each_exit_once_and_limits_its_descriptors(scene, monkeypatch):
    def open_exited_process(_pid):
        reader, writer = os.pipe()
        os.write(writer, b"x")
        writers.append(writer)
        return reader

    writers = []
    exits = []
    monkeypatch.setattr(os, "pidfd_open", open_exited_process, raising=False)
    watcher = process_exits.ProcessExitWatcher(lambda: exits.append(scene.clock.now()))
    for _ in range(2):
        watcher.set_watched_pids({5})
        await asyncio.sleep(1)
    assert len(exits) == 1
    with pytest.raises(BrokenPipeError):
        os.write(writers[0], b"x")  # its other end was closed
    assert not watcher.set_watched_pids({6, 7}), "the caller must poll"
    watcher.close()
    for writer in writers:
        os.close(writer)


async def test_engine_knows_at_once_that_a_turn_has_begun(scene):
    core = scene.make_core(make_fleet(make_row()))
    assert not core.turns.is_in_turn(get_roster(core.fleet).find("row:r"))
    core.update_fleet(rows={"r": make_row("working", since=0)})
    assert core.turns.is_in_turn(get_roster(core.fleet).find("row:r"))
