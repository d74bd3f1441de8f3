"""The services that follow sessions, tell them of mail, and run the user's commands on a change."""

import asyncio
import os
import signal
import subprocess
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.adapters.server import ServerRequest
from sot_tui.agents.doors import mail_signals, server_forms
from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions import seen_turns
from sot_tui.agents.sessions.session import BY_SERVER, BY_SIGNAL_FILE, Session
from sot_tui.base import paths
from sot_tui.comm import inbox
from sot_tui.engine import on_change
from sot_tui.engine.requests.pending import PendingRequests
from sot_tui.engine.sessions import mail_notices, process_exits, session_watch
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import EngineRole, InboxSummary
from sot_tui.session import announced_mail
from tests.support.state_scene import (
    NOW,
    InlineExecutor,
    StateScene,
    in_fake_time,
    make_entry,
    make_fleet,
    make_row,
    read_log,
    running,
)

IDLE = Session("codex", "s", "/p", report=StatusReport("idle", "", FILE, NOW), door=BY_SERVER)
WORKING = IDLE._replace(report=StatusReport("working", "", FILE, NOW))

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


# -- mail notices -----------------------------------------------------------------------------------------------------


class Notices:
    """The notice service, with one unread message for @h. It also stands in for the session watcher and a server."""

    def __init__(self, scene, session=IDLE, *rows):
        scene.write_inbox("h", "hi")
        entry, key = (make_entry(workspace_id="r"), "row:r") if rows else (make_entry(), "h")
        mail = {"h": InboxSummary(unread=1, total=1)}
        self.core = scene.make_core(make_fleet(entry, *rows, sessions={key: session}, mail=mail))
        self.calls, self.reply, self.on_rescan, self._rescans = [], True, lambda: None, 0
        self.run_in_server_thread = InlineExecutor().run
        self.service = mail_notices.MailNoticeService(self.core, self, InlineExecutor().run)

    async def run_for(self, secs):
        async with running(self.service.run):
            await asyncio.sleep(secs)

    async def rescan_and_wait(self):
        self._rescans += 1
        if self._rescans > 1:
            self.on_rescan()

    def list_servers(self):
        return [SimpleNamespace(has_thread=lambda _: False), self]

    def has_thread(self, _thread):
        return True

    def queue_message(self, thread, _text):
        self.calls.append(thread)
        if isinstance(self.reply, Exception):
            raise self.reply
        return self.reply


@pytest.mark.parametrize(("reply", "calls"), [(True, 1), (TimeoutError(), 1), (False, 2)])
@in_fake_time
async def test_notice_when_surely_refused_then_and_only_then_it_is_repeated_after_a_pause(scene, reply, calls):
    notices = Notices(scene)
    notices.reply = reply
    await notices.run_for(mail_notices.FIRST_RETRY_SECS * 2)
    assert len(notices.calls) == calls
    assert ("not told" in read_log(notices.core)) == (reply is False)


@pytest.mark.parametrize("obstacle", ["working", "starts to work", "a hook told it", "unreadable", "told by typing"])
@in_fake_time
async def test_notice_when_the_session_is_busy_or_told_otherwise_then_none_is_sent(scene, obstacle):
    notices = Notices(scene, WORKING if obstacle == "working" else IDLE, *[make_row()] * (obstacle == "told by typing"))
    if obstacle == "starts to work":
        notices.on_rescan = lambda: notices.core.update_fleet(sessions={"h": WORKING})
    elif obstacle == "a hook told it":
        count = inbox.count_unread(scene.home, "h")
        notices.on_rescan = lambda: announced_mail.try_claim_unread_mail_notice(scene.home, "s", count)
    elif obstacle == "unreadable":
        Path(scene.home.inbox_path("h")).unlink()
        Path(scene.home.inbox_path("h")).mkdir()
    await notices.run_for(3)
    assert notices.calls == []


@pytest.mark.parametrize("is_announced", [True, False])
@in_fake_time
async def test_signal_file_when_the_mail_was_announced_then_it_is_not_touched(scene, is_announced):
    notices = Notices(scene, IDLE._replace(door=BY_SIGNAL_FILE))
    path = scene.write(mail_signals.get_mail_signal_file(scene.home, scene.environ, "s").path)
    before = path.stat().st_mtime_ns
    if is_announced:
        announced_mail.try_claim_unread_mail_notice(scene.home, "s", inbox.count_unread(scene.home, "h"))
    await notices.run_for(1)
    assert (path.stat().st_mtime_ns == before) == is_announced


@in_fake_time
async def test_notice_when_another_session_takes_the_address_then_it_inherits_no_backoff(scene):
    notices = Notices(scene)
    notices.reply = False
    async with running(notices.service.run):
        await asyncio.sleep(0.5)
        notices.core.update_fleet(sessions={"h": IDLE._replace(id="new")})
        await asyncio.sleep(1)
    assert notices.calls == ["s", "new"]


@in_fake_time
async def test_notice_when_the_service_stops_meanwhile_then_it_is_not_sent(scene):
    notices = Notices(scene)
    notices.rescan_and_wait = lambda: asyncio.sleep(1)
    await notices.run_for(1.5)
    await asyncio.sleep(5)
    assert notices.calls == []


@in_fake_time
async def test_notice_when_the_address_has_just_left_then_it_is_not_sent(scene):
    notices = Notices(scene)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(notices.service.run(lambda: notices.core.update_fleet(agents={})), 3)
    assert notices.calls == []


# -- the session watcher ----------------------------------------------------------------------------------------------


@pytest.fixture
def scanner(monkeypatch):
    """Stand in for the scan: it finds `scanner.sessions`, and reports `scanner.error`."""
    fake = SimpleNamespace(sessions=[], error="", watched_folders=set(), servers={}, server_descriptors=[])
    fake.scan_sessions = lambda: fake.sessions
    fake.close, fake.request_process_scan = fake.servers.clear, lambda: None
    monkeypatch.setattr(session_watch, "SessionScanner", lambda *_: fake)
    monkeypatch.delattr(os, "pidfd_open", raising=False)  # the pids are made up
    return fake


def watch(core):
    return session_watch.SessionWatcher(core, core.get(PendingRequests), "", 2.0, None, lambda: None)


@in_fake_time
async def test_sessions_when_unreadable_then_the_top_bar_says_so_until_they_are_read(scene, scanner):
    core, scanner.error = scene.make_core(make_fleet()), "unreadable"
    watcher = watch(core)
    async with running(watcher.run):
        await watcher.rescan_and_wait()
        await asyncio.sleep(0.01)
        assert [fault.sentence for fault in core.fleet.faults] == ["unreadable"]
        scanner.error, scanner.sessions = "", [IDLE]
        await asyncio.wait_for(watcher.rescan_and_wait(), 1)
        assert (core.fleet.faults, list(core.fleet.sessions.values())) == ((), [IDLE])


@in_fake_time
async def test_servers_request_when_open_then_it_is_listed_and_the_connection_ends_with_the_service(scene, scanner):
    form = server_forms.form_from_codex_request(server_forms.COMMAND, {"command": "ls"})
    scanner.servers["socket"] = SimpleNamespace(requests={1: ServerRequest(1, "s", "u", "i", NOW, form, "s", "")})
    core = scene.make_core(make_fleet())
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
        assert [request.command for request in core.fleet.requests.values()] == ["ls"]
    assert scanner.servers == {}


@pytest.mark.parametrize(("role", "count"), [(EngineRole.HOST, 1), (EngineRole.READ_ONLY, 0)])
@in_fake_time
async def test_plan_when_it_awaits_approval_then_only_the_main_engine_lists_it(scene, scanner, role, count):
    log = scene.write("log", {"payload": {"type": "item_completed", "item": {"type": "Plan", "text": "Step 1"}}})
    core, scanner.sessions = (
        scene.make_core(make_fleet(stance=role)),
        [IDLE._replace(finished=NOW, transcript=str(log))],
    )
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
@in_fake_time
async def test_conversation_when_not_the_terminals_own_then_it_is_not_stored(
    scene, scanner, agent, stored, seen, role, result
):
    folder = paths.row_folder(scene.environ, "r")
    conversations.store_conversation_id(scene.home, folder, agent, stored)
    watcher = watch(scene.make_core(make_fleet(make_row(agent=agent), stance=role)))
    async with running(watcher.run):
        for kind, name, pid in seen:
            scanner.sessions = [Session(kind, name, pid=pid, row="r")]
            await watcher.rescan_and_wait()
    assert conversations.read_conversation_id(scene.home, folder, agent) == result


@in_fake_time
async def test_conversation_when_the_stored_one_is_unreadable_then_the_scan_goes_on(scene, scanner):
    Path(paths.row_folder(scene.environ, "r"), "conversation.wrapper").mkdir(parents=True)
    core, scanner.sessions = scene.make_core(make_fleet(make_row(agent="wrapper"))), [IDLE._replace(row="r")]
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
    assert list(core.fleet.sessions) == ["row:r"]


@pytest.mark.parametrize(
    ("fields", "fleet", "is_seen"),
    [
        ({}, {}, True),
        ({"pane": "%2"}, {}, False),
        ({"finished": NOW - 60}, {}, False),
        ({}, {"away": True}, False),
        ({}, {"stance": EngineRole.READ_ONLY}, False),
    ],
)
@in_fake_time
async def test_result_when_the_user_did_not_watch_it_come_then_it_stays_unseen(scene, scanner, fields, fleet, is_seen):
    scene.write_program("tmux", "echo '%1 focused'")
    scene.write_registry(h={"done": True, "state": "done"})
    session = IDLE._replace(agent="claude", unseen=True, finished=NOW, tmux_socket=f"{scene.folder}/tmux", pane="%1")
    scanner.sessions = [session._replace(**fields)]
    core = scene.make_core(make_fleet(make_entry(), **fleet))
    async with running(watch(core).run):
        await asyncio.sleep(0.05)
    assert core.fleet.sessions["h"].unseen != is_seen
    assert seen_turns.read_seen_turns(scene.home, scene.environ).has_unseen_turn(scanner.sessions[0]) != is_seen
    assert bool(scene.read_registry()["h"].get("done")) != is_seen


def test_result_when_its_pane_gets_focus_only_later_then_it_stays_unseen(scene):
    tracker = session_watch.FocusedPaneTurnTracker(scene.home, scene.environ)
    session = IDLE._replace(unseen=True, finished=NOW, tmux_socket=f"{scene.folder}/tmux", pane="%1")
    assert tracker.mark_focused_turns_seen([session], away=False) == []
    scene.write_program("tmux", "echo '%1 focused'")
    assert tracker.mark_focused_turns_seen([session], away=False) == []


@pytest.mark.shorten(process_exits, MAX_WATCHED=1)
@in_fake_time
async def test_exits_when_watched_then_each_is_reported_once_and_descriptors_are_limited(scene, monkeypatch):
    def open_exited_process(_pid):
        reader, writer = os.pipe()
        os.write(writer, b"x")
        writers.append(writer)
        return reader

    writers, exits = [], []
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


@in_fake_time
async def test_turn_when_it_has_just_begun_then_the_engine_knows_at_once(scene):
    core = scene.make_core(make_fleet(make_row()))
    assert not core.turns.is_in_turn(get_roster(core.fleet).find("row:r"))
    core.update_fleet(rows={"r": make_row("working", since=0)})
    assert core.turns.is_in_turn(get_roster(core.fleet).find("row:r"))


# -- the user's commands ----------------------------------------------------------------------------------------------


class SlowPool(InlineExecutor):
    async def run(self, function):
        await asyncio.sleep(10)
        return function()


async def fail_turns(scene, monkeypatch, command, *, agents=1, secs=15, **settings):
    """Let agents fail, with `command` as `on_error`, stop the service after `secs`, and return the log."""
    monkeypatch.setattr(on_change, "GrowingThreadPool", SlowPool)
    loaded = asyncio.Event()
    loaded.set()
    core = scene.make_core(
        make_fleet(), {TerminalServices: SimpleNamespace(loaded=loaded)}, on_error=command, **settings
    )
    async with running(core.turns.run), running(on_change.run_state_change_commands, core):
        await asyncio.sleep(1)
        core.update_fleet(rows={f"r{n}": make_row("error", f"r{n}", "boom\x1b[2J\nreboot", 1) for n in range(agents)})
        await asyncio.sleep(secs)
    return read_log(core)


@pytest.mark.shorten(on_change, MAX_WAITING=1)
@in_fake_time
async def test_command_when_run_then_it_gets_clean_text_and_its_failure_is_logged(scene, monkeypatch):
    log = await fail_turns(scene, monkeypatch, 'printf %s "$SOT_SUMMARY" >> summary; exit 3', agents=2)
    assert (scene.user_home / "summary").read_text().isprintable()
    assert (log.count("failed (exit 3)"), log.count("commands are waiting")) == (1, 1)


@pytest.mark.parametrize(("command", "secs", "line"), [(": > ran", 1, "was skipped"), ("a\0b", 15, "could not start")])
@in_fake_time
async def test_command_when_invalid_or_the_engine_is_ending_then_it_does_not_start(
    scene, monkeypatch, command, secs, line
):
    assert line in await fail_turns(scene, monkeypatch, command, secs=secs)
    assert not (scene.user_home / "ran").exists()


@pytest.mark.parametrize("is_ending", [True, False])
def test_command_when_out_of_time_or_the_engine_ends_then_it_is_killed(scene, monkeypatch, is_ending):
    stopping, started, popen = threading.Event(), [], subprocess.Popen

    def start(argv, **options):
        started.append(popen(argv, **options | {"stdin": subprocess.PIPE}))
        if is_ending:
            stopping.set()
        return started[0]

    monkeypatch.setattr(subprocess, "Popen", start)
    try:
        result = on_change._run_command(scene.make_core(make_fleet()), "read line", {}, 60 * is_ending, stopping)
    finally:
        started[0].communicate()
    assert result.startswith("was stopped")
    assert started[0].returncode == -signal.SIGKILL
