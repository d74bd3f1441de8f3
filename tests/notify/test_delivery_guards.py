"""A push is sent once, is not lost, and uses only files and sockets that are the user's own."""

import fcntl
import os
import socket
from contextlib import contextmanager
from pathlib import Path
from threading import Thread
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from sot_tui.agents.report import SCREEN, StatusReport
from sot_tui.base import paths, peers
from sot_tui.base.git.check import WorkCheck
from sot_tui.comm.home import CommHome
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import ServiceFailure
from sot_tui.notify import (
    background_work,
    composer,
    decision_log,
    delivery,
    engine_pushes,
    hook,
    labels,
    quiet,
    sender,
    server,
    settings,
    socket_lines,
    transcript,
    unhooked_needs,
)
from sot_tui.notify.decide import DONE, PushNotification
from sot_tui.notify.rate_limit import RateLimitFile, RateLimitPause
from sot_tui.notify.settings import PushTarget
from tests.answers.inline_engine import SESSION
from tests.notify.sample_events import PERMISSION_REQUEST, STOP
from tests.support.fake_system import JumpingClock
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, NOW, fleet
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard

NOTICE = PushNotification("api", "done", DONE)
PUSH = engine_pushes.QueuedPush("dialog", engine_pushes.NEED, "api", "asks", NOW)
EMPTY = engine_pushes.PushQueueState()


@pytest.fixture
def home(tmp_path):
    return CommHome(str(tmp_path), clock=JumpingClock())


@contextmanager
def locked(path):
    with open(path, "a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def make_channel(home, sent):
    def send(notice):
        sent.append(notice)
        return decision_log.PushSendResult(delivered=True)

    return delivery.PushDeliveryContext(home, home.path, "box", send, print, print)


@pytest.mark.parametrize(("event", "question"), [(PERMISSION_REQUEST, "has_buttons"), (STOP, "is_checked")])
def test_hook_event_when_the_engine_pushes_it_itself_then_it_is_not_pushed_twice(home, event, question):
    sent = []
    for engine_pushes_it in (True, False):
        channel = make_channel(home, sent)._replace(**{question: lambda _, answer=engine_pushes_it: answer})
        delivery.push_and_log_event(channel, socket_lines.NotifyRequestFrame(event, ""))
    assert len(sent) == 1


def test_background_command_when_it_never_ends_then_it_holds_pushes_only_for_a_while(home):
    payload = hook.parse_notify_hook_payload(b'{"session_id": "s", "background_tasks": [{"id": "a", "type": "shell"}]}')
    assert background_work.has_background_work(home, f"{home.path}/tasks", payload)
    home.clock.advance(COMMAND_SECS + 1)
    assert not background_work.has_background_work(home, f"{home.path}/tasks", payload)
    assert not background_work.has_background_work(home, f"{home.path}/tasks/unwritable", payload)


def test_need_when_queued_again_then_it_is_pushed_only_after_its_dialog_has_closed():
    queue = engine_pushes.queue_pushes_for_waiting_agents
    state = queue(queue(EMPTY, [PUSH], set()), [PUSH], set())
    assert len(state.waiting) == 1
    assert len(queue(queue(state, [], {PUSH.key}), [PUSH], set()).waiting) == 2
    with_buttons = engine_pushes.record_pushed_dialogs(EMPTY, [(PUSH.key, "request", True)], has_buttons=True)
    assert not queue(with_buttons, [PUSH], set()).waiting


def test_mail_when_queued_twice_then_it_is_pushed_once_with_a_plain_title():
    data = b'{"from": "a\\nb", "to": "me", "msg": "x"}'
    line = engine_pushes.ScannedInboxLine(engine_pushes.InboxLineFingerprint(1, "mark"), data, read=False)
    state = EMPTY._replace(mail={"me": ()})
    for _ in range(2):
        state = engine_pushes.queue_mail_pushes(state, "me", [line], [], "box", NOW)
    assert [push.title for push in state.waiting] == ["mail from @a b · box"]


@pytest.mark.parametrize("looks", [1, 2])
def test_old_lock_when_seen_only_once_then_it_is_not_pushed(looks):
    lock = DEAD_HOLDER_LOCK._replace(age_s=600.0, looks=looks)
    assert len(engine_pushes.queue_push_if_registry_lock_stuck(EMPTY, lock, "box", NOW).waiting) == looks - 1


def list_pushes(shown, now=NOW, **options):
    return list(unhooked_needs.build_pushes_for_waiting_agents(shown, "box", now, lambda _: False, **options))


def test_dialog_when_it_may_have_been_pushed_already_then_it_is_not_pushed():
    scene = Scene({})
    scene.put("api", "? make", age=60)
    assert len(list_pushes(scene.fleet)) == 1
    assert not list_pushes(scene.fleet, dialogs=False)
    assert not list_pushes(scene.fleet, started=NOW - 1)
    assert not list_pushes(scene.fleet, NOW + unhooked_needs.MAX_NEED_AGE_SECS)
    assert not unhooked_needs.find_dedup_keys_of_closed_dialogs(scene.fleet)
    assert not list_pushes(fleet(sessions={"session:claude:s1": SESSION._replace(row="of another engine")}))


def test_need_when_its_texts_have_markup_then_the_push_is_plain():
    session = SESSION._replace(title="**Fix** it", report=SESSION.report._replace(says="Run `make`?"))
    (push,) = list_pushes(fleet(sessions={"session:claude:s1": session}))
    assert "Fix it" in push.title
    assert "Run make?" in push.body


def test_finished_turn_when_its_check_will_be_pushed_then_it_is_not_pushed_too():
    scene = Scene({})
    scene.put("api", "+ Done", age=60)
    shown = scene.fleet._replace(sessions={"row:api": SESSION._replace(row="api", report=StatusReport())})
    assert len(list_pushes(shown)) == 1
    checked = shown._replace(checks={get_roster(shown).find("api-box").id: WorkCheck()})
    assert not list_pushes(checked)
    assert unhooked_needs.list_checked_sessions(checked) == ["s1"]
    assert not unhooked_needs.list_checked_sessions(checked._replace(faults=(ServiceFailure("checks", "", NOW),)))


def test_passing_error_when_a_retry_may_follow_then_its_push_waits():
    session = SESSION._replace(report=StatusReport("error", "API Error: 529 Overloaded", "session file", NOW - 3))
    shown = fleet(sessions={"session:claude:s1": session})
    assert [len(list_pushes(shown, now)) for now in (NOW, NOW + 10)] == [0, 1]


def test_held_push_when_the_queue_is_locked_or_full_then_it_is_left_to_be_sent(home, monkeypatch):
    held = quiet.HeldPushQueue(home, home.path, None)
    with locked(f"{held.path}.lock"):
        assert not held.queue_for_digest(NOTICE)
    flushed = []
    monkeypatch.setattr(type(home.disk), "flush", lambda _, descriptor: flushed.append(descriptor))
    monkeypatch.setattr(quiet, "FILE_BYTES", 80)
    assert [held.queue_for_digest(NOTICE) for _ in range(2)] == [True, False]
    assert flushed


@pytest.mark.parametrize("other_writer", ["holds the lock", "has just rotated"])
def test_log_when_another_writer_rotates_it_then_the_old_log_is_not_overwritten(home, monkeypatch, other_writer):
    log, old = Path(home.path, decision_log.FILE_NAME), Path(home.path, f"{decision_log.FILE_NAME}.1")
    log.write_text("full\n")
    old.write_text("full\n")

    def try_lock(_disk, _descriptor):
        if other_writer == "holds the lock":
            log.write_text("changed\n")
            return False
        log.rename(old)
        log.touch()
        return True

    monkeypatch.setattr(decision_log, "ROTATE_BYTES", 1)
    monkeypatch.setattr(type(home.disk), "try_lock", try_lock)
    assert decision_log.append_decision_log_entry(home, home.path, STOP, decision_log.DecisionLogEntry("send", ""))
    assert old.read_text() == "full\n"
    assert not log.read_text().startswith("full")


@pytest.mark.parametrize("owners", [(1,), (0, 1)], ids=["folder", "file"])
def test_label_when_its_folder_or_file_is_another_users_then_it_is_not_read(home, monkeypatch, owners):
    store, uid = labels.SessionLabelStore(home, home.path), os.getuid()
    store.count_turn_and_plan_label_update(STOP)
    offsets = iter(owners)
    monkeypatch.setattr(os, "getuid", lambda: uid + next(offsets, 0))
    with pytest.raises(labels.SessionLabelStoreError):
        store.get_label(STOP)


def test_transcript_when_it_is_a_link_out_of_its_folder_then_it_is_not_read(home, tmp_path):
    (tmp_path / "other").write_text('{"uuid": "a", "message": {"role": "assistant"}}\n')
    (tmp_path / "link").symlink_to(tmp_path / "other")
    assert [transcript.scan_transcript(home, f"{tmp_path}/{name}").completion_id for name in ("other", "link")] == [
        "a",
        "",
    ]


def test_pause_when_it_runs_then_nothing_is_removed_and_a_late_success_does_not_end_it(home, monkeypatch):
    target = PushTarget("https://ntfy.invalid/topic", "")
    RateLimitFile(home, home.path, target).write(RateLimitPause(home.clock.now() + 60, 1))
    pusher = sender.PushSender.with_shared_rate_limit(home, home.path, target, "box")
    monkeypatch.setattr(sender, "_HttpRequestThread", lambda *_: pytest.fail("the server was contacted"))
    assert not pusher.remove_push_from_phones("sequence")
    pusher._update_rate_limit_from_response(200, "")
    pusher.switch_push_topic(home, f"{home.path}/unused", target)
    assert pusher.current_rate_limit_pause().seconds_left(home.clock.now()) == 60


def test_request_when_it_timed_out_while_connecting_then_it_is_not_sent_late():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        target = PushTarget(f"http://127.0.0.1:{listener.getsockname()[1]}/topic", "")
        attempt = sender._HttpRequestThread(target, sender._HttpRequest("POST", [], b"text"))
        attempt.cancel()
        attempt.start()
        with listener.accept()[0] as peer:
            received = peer.recv(100)
        attempt.join()
    assert received == b""


def test_socket_when_its_folder_is_another_users_then_it_is_not_opened(home, private_folder, monkeypatch):
    uid = os.getuid()
    monkeypatch.setattr(os, "getuid", lambda: uid + 1)
    with pytest.raises(server.NotifySocketOpenError, match="no private folder"):
        server.close_notify_socket(home, server.open_notify_socket(home, {}, f"{private_folder}/run/n.sock"))


def test_activation_when_it_is_meant_for_another_process_then_it_is_ignored(home):
    is_activated = [
        server._is_systemd_socket_activated(home, {"LISTEN_FDS": "1", "LISTEN_PID": str(os.getpid() + offset)})
        for offset in (0, 1)
    ]
    assert is_activated == [True, False]


@contextmanager
def serving(home, path, log):
    listening = server.open_notify_socket(home, {}, path)
    daemon = server.NotifyServer(make_channel(home, []), log, drain_secs=0)
    thread = Thread(target=daemon.serve, args=[listening.listener])
    thread.start()
    try:
        yield
    finally:
        daemon.stop()
        thread.join()
        server.close_notify_socket(home, listening)


def send_line(path, line=b"not json\n"):
    with socket.socket(socket.AF_UNIX) as peer:
        peer.settimeout(60)
        peer.connect(path)
        try:
            peer.sendall(line)
            return peer.recv(100)
        except ConnectionError:
            return b""


def test_server_when_a_client_is_another_user_then_it_is_not_served(home, private_folder, monkeypatch):
    monkeypatch.setattr(peers, "get_peer_uid", lambda _: os.geteuid() + 1)
    with serving(home, path := f"{private_folder}/run/n.sock", print):
        assert send_line(path) == b""


def test_server_when_one_request_fails_then_it_logs_no_text_and_serves_the_next(home, private_folder):
    lines = []

    def log(line):
        lines.append(line)
        if len(lines) == 1:
            raise ValueError("secret")

    with serving(home, path := f"{private_folder}/run/n.sock", log):
        assert send_line(path) == send_line(path) == socket_lines.encode_ack(socket_lines.REJECTED)
    assert lines[1] == 'msg="notify handler failed" kind=ValueError'


def test_topic_when_saved_then_only_the_user_can_read_it(home):
    settings.save_topic(home, os.environ, "https://ntfy.invalid/secret")
    assert Path(paths.ntfy_url_file_path(os.environ)).stat().st_mode & 0o077 == 0


def test_dialog_on_a_screen_when_it_is_seen_anew_or_its_agent_has_ended_then_it_is_no_new_need():
    shown, keys = Scene({"api": "o"}).fleet, set()
    for age in (60, 30):
        row = shown.rows["api"]._replace(report=StatusReport(), screen=StatusReport("blocked", "?", SCREEN, NOW - age))
        keys |= {push.key for push in list_pushes(shown._replace(rows={"api": row}))}
    assert len(keys) == 1
    ended = shown._replace(rows={"api": row._replace(phase="ended_no_respawn", ended="exit 1")})
    assert not unhooked_needs.is_showing_dialog(get_roster(ended).find_in_terminal("api"))


def test_lock_holder_when_its_name_has_control_characters_then_the_push_has_none():
    lock = DEAD_HOLDER_LOCK._replace(age_s=600.0, holder="a\x1bb")
    state = engine_pushes.queue_push_if_registry_lock_stuck(EMPTY, lock, "box", NOW)
    assert state.waiting[0].body.isprintable()


def test_outside_input_when_it_is_unusable_then_it_is_refused_without_a_crash(home, tmp_path):
    (tmp_path / "turn").write_bytes(b'{"uuid": "a", "message": {"role": "assistant"}}\n{"type": "\xff"}\n')
    assert transcript.scan_transcript(home, f"{tmp_path}/turn").completion_id == ""
    assert sender.find_proxy_for_url(urlsplit("https://ntfy.invalid"), {"all_proxy": "socks5://proxy"}) is None


def test_summary_program_when_it_cannot_run_or_is_cancelled_then_that_is_the_error(home):
    runner = composer.SummaryCommandRunner(composer.SummaryCommandConfig(home.path, "p", "m", "low"), {}, home.clock)
    try:
        assert runner.compose(STOP).error == composer.FAILED
    finally:
        runner.cancel()
        os.close(runner._canceled)
    assert runner.compose(STOP).error == composer.CANCELED


def test_socket_when_it_cannot_be_bound_or_was_replaced_then_that_is_noticed_and_the_lock_is_free(home, private_folder):
    (path := private_folder / "run/n.sock").mkdir()
    with pytest.raises(server.NotifySocketOpenError):
        server.open_notify_socket(home, {}, str(path))
    path.rmdir()
    listening = server.open_notify_socket(home, {}, str(path))
    try:
        path.rename(path.with_name("moved"))
        path.touch()
        assert not server.is_socket_file_unchanged(home, listening)
    finally:
        server.close_notify_socket(home, listening)


def test_server_when_it_has_its_most_connections_then_it_accepts_no_more(home, private_folder, monkeypatch):
    listening = server.open_notify_socket(home, {}, path := f"{private_folder}/run/n.sock")
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 1)
    daemon = server.NotifyServer(make_channel(home, []), print, drain_secs=0)
    with socket.socket(socket.AF_UNIX) as first, socket.socket(socket.AF_UNIX) as second:
        try:
            first.connect(path)
            second.connect(path)
            daemon._accept_connections(listening.listener)
            listening.listener.accept()[0].close()
        finally:
            daemon.stop()
            daemon.serve(listening.listener)
            server.close_notify_socket(home, listening)


def test_inherited_socket_when_it_does_not_listen_then_it_is_refused(home, monkeypatch):
    with socket.socket(socket.AF_UNIX) as idle:
        monkeypatch.setattr(server, "socket", SimpleNamespace(**{**vars(socket), "socket": lambda **_: idle}))
        with pytest.raises(server.NotifySocketOpenError, match="does not listen"):
            server.open_notify_socket(home, {"LISTEN_FDS": "1"}, "")
