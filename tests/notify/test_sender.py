"""The sender: a real server, real requests, and the decision log."""

import json
import os
import socket
import threading
from pathlib import Path
from threading import Thread

import pytest

from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import decision_log, delivery, hook, sender as senders, settings
from sot_tui.notify.decide import GeneratedPushText, PushNotification
from sot_tui.notify.decision_log import DecisionLogEntry
from sot_tui.notify.delivery import PushDeliveryContext
from sot_tui.notify.event import NotifyEvent
from sot_tui.notify.rate_limit import RateLimitFile, RateLimitPause
from sot_tui.notify.sender import PushSender, PushSendResult
from sot_tui.notify.settings import PushTarget
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import PERMISSION_REQUEST, PI_TURN, SESSION_END, STOP
from tests.notify.stand_ins import home
from tests.support.fake_system import JumpingClock

__all__ = ["home"]

NOTICE = PushNotification("project · earth:3", "Fertig – 完", "done")


def sender(topic: ScriptedNtfy, clock: JumpingClock | None = None, token: str = "") -> PushSender:
    return PushSender(PushTarget(topic.url, token), "earth", clock or JumpingClock())


def channel(base: Path, **more: object) -> PushDeliveryContext:
    said: dict[str, object] = {
        "home": get_current_comm_home(),
        "state_dir": str(base),
        "host": "earth",
        "send": lambda _: PushSendResult(delivered=True),
        "say": str,
        "warn": str,
    }
    return PushDeliveryContext(**{**said, **more})  # type: ignore[arg-type]


def logged(base: Path) -> list[dict[str, str]]:
    return [json.loads(line) for line in (base / decision_log.FILE_NAME).read_text(encoding="utf-8").splitlines()]


def test_delivered_push_has_its_text_in_the_body_and_headers(topic: ScriptedNtfy) -> None:
    assert sender(topic).send(NOTICE) == PushSendResult(delivered=True, status=200)
    (got,) = topic.requests
    assert (got.path, got.body) == ("/topic", "Fertig – 完")
    assert got.headers["title"] == "project · earth:3"
    assert (got.headers["priority"], got.headers["tags"]) == ("4", "white_check_mark,earth")
    sender(topic).send(NOTICE.replace(urgency="blocked"))
    assert (topic.requests[1].headers["priority"], topic.requests[1].headers["tags"]) == ("5", "question,earth")


@pytest.mark.parametrize(
    ("event", "title", "body", "priority", "tags"),
    [
        (PI_TURN, "project · earth:3", "assistant", "4", "white_check_mark,earth"),
        (PERMISSION_REQUEST.replace(message=""), "project · earth:3", "needs permission", "5", "question,earth"),
        (
            PERMISSION_REQUEST.replace(message="", notification_type="agent_needs_input"),
            "project · earth",
            "needs input",
            "5",
            "question,earth",
        ),
    ],
)
def test_text_and_urgency_of_an_event_reach_the_topic(
    topic: ScriptedNtfy, tmp_path: Path, event: NotifyEvent, title: str, body: str, priority: str, tags: str
) -> None:
    sends = sender(topic)
    over = channel(tmp_path, send=sends.send)
    assert delivery.push_and_log_event(over, NotifyRequestFrame(event.replace(cwd="/home/user/project"), "earth:3"))
    (got,) = topic.requests
    assert (got.headers["title"], got.body) == (title, body)
    assert (got.headers["priority"], got.headers["tags"]) == (priority, tags)


def test_long_composed_body_of_a_push_fits_and_ends_in_an_ellipsis(topic: ScriptedNtfy, tmp_path: Path) -> None:
    sends = sender(topic)
    over = channel(tmp_path, send=sends.send, generate_text=lambda _: GeneratedPushText(body="完" * 100))
    assert delivery.push_and_log_event(over, NotifyRequestFrame(PI_TURN, ""))
    assert topic.bodies == ["完" * 65 + "…"]
    assert len(topic.bodies[0].encode()) <= 200


def test_connection_that_breaks_twice_gives_two_attempts_and_logs_no_secret(
    topic: ScriptedNtfy, tmp_path: Path
) -> None:
    """NFA-09: the log is free of payloads, prompts, secrets and unfiltered error text."""
    topic.script = [0, 0]
    url = topic.url.replace("//", "//SECRETUSER:SECRETWORD@").replace("/topic", "/SECRETTOPIC")
    sends = PushSender(PushTarget(url, "SECRETTOKEN"), "earth", JumpingClock())
    delivered = delivery.push_and_log_event(channel(tmp_path, send=sends.send), NotifyRequestFrame(PI_TURN, ""))
    assert not delivered
    assert len(topic.requests) == 2
    (line,) = logged(tmp_path)
    assert line["outcome"] == "send"
    assert line["reason"].endswith(" (send failed)")
    assert "SECRET" not in (tmp_path / decision_log.FILE_NAME).read_text(encoding="utf-8")


@pytest.mark.parametrize(
    ("script", "status", "requests"),
    [
        ([500, 200], 200, 2),
        ([0, 200], 200, 2),
        ([503, 500], 500, 2),
        ([403], 403, 1),
        ([400], 400, 1),
        ([404], 404, 1),
        ([204], 204, 1),
        ([302], 302, 1),
        ([429], 429, 1),
    ],
)
def test_only_server_errors_are_retried_once(
    topic: ScriptedNtfy, script: list[int], status: int, requests: int
) -> None:
    """NFA-08: a failed HTTP request is retried a limited number of times."""
    topic.script = list(script)
    topic.headers = {"Location": topic.url + "/else"}
    clock = JumpingClock()
    assert sender(topic, clock).send(NOTICE) == PushSendResult(delivered=status < 300, status=status)
    assert len(topic.requests) == requests
    assert clock.slept == [1.0] * (requests - 1)
    assert {got.path for got in topic.requests} == {"/topic"}


def test_bearer_header_is_sent_only_if_a_token_is_set(topic: ScriptedNtfy) -> None:
    sender(topic, token="tk_1").send(NOTICE)
    sender(topic).send(NOTICE)
    PushSender(PushTarget(topic.url.replace("//", "//us%40er:pw@"), ""), "", JumpingClock()).send(NOTICE)
    assert [got.headers.get("authorization") for got in topic.requests] == ["Bearer tk_1", None, "Basic dXNAZXI6cHc="]
    assert topic.requests[2].headers["tags"] == "white_check_mark"


def test_rate_limit_delays_the_next_push_and_none_is_repeated(
    topic: ScriptedNtfy,
) -> None:
    topic.script = [429]
    topic.headers = {"Retry-After": "7"}
    clock = JumpingClock()
    sends = sender(topic, clock)
    assert sends.send(NOTICE) == PushSendResult(delivered=False, status=429)
    assert sends.send(NOTICE.replace(body="next")).delivered
    assert clock.slept == [7.0]
    assert topic.bodies == [NOTICE.body, "next"]


@pytest.mark.parametrize("said", ["30", "Thu, 28 May 2026 20:27:20 GMT", "999999999999"])
def test_nothing_is_tried_if_the_rate_limit_outlasts_the_delivery_deadline(topic: ScriptedNtfy, said: str) -> None:
    topic.script = [429]
    topic.headers = {"Retry-After": said}
    clock = JumpingClock()
    sends = sender(topic, clock)
    sends.send(NOTICE)
    assert sends.send(NOTICE) == PushSendResult(delivered=False, status=429, held=True)
    assert len(topic.requests) == 1
    clock.advance(3601)
    assert sends.send(NOTICE).delivered


@pytest.mark.parametrize(
    "url", ["http://127.0.0.1:{port}/x", "ftp://h/x", "nonsense", "http://", "http://h:x/", "http://a b/"]
)
def test_push_to_an_unreachable_address_is_not_delivered(url: str) -> None:
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        url = url.format(port=deaf.getsockname()[1])
        assert PushSender(PushTarget(url, ""), "", JumpingClock()).send(NOTICE) == PushSendResult(delivered=False)


@pytest.mark.slow
def test_each_attempt_times_out_if_the_server_is_silent(topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(senders, "ATTEMPT_SECS", 4.0)
    topic.script = [-1, 200]
    assert sender(topic).send(NOTICE) == PushSendResult(delivered=True, status=200)
    assert len(topic.requests) == 2


def test_attempt_times_out_even_if_the_server_trickles_its_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(senders, "ATTEMPT_SECS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        over = threading.Event()

        def drip() -> None:
            for _ in range(2):
                peer, _ = listener.accept()
                with peer:
                    try:
                        while not over.wait(0.01):  # the pace of the drip
                            peer.sendall(b"H")
                    except OSError:
                        continue

        thread = Thread(target=drip)
        thread.start()
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/"
        assert PushSender(PushTarget(url, ""), "", JumpingClock()).send(NOTICE) == PushSendResult(delivered=False)
        thread.join(60)
        assert not thread.is_alive()


def test_address_from_a_file_is_trimmed_and_disabled_overrides_it(tmp_path: Path) -> None:
    (tmp_path / "url").write_text(" https://h/t\n")
    (tmp_path / "token").write_text("tk\n")
    files = {"STEWARD_NTFY_URL_FILE": f"{tmp_path}/url", "STEWARD_NTFY_TOKEN_FILE": f"{tmp_path}/token"}
    home = get_current_comm_home()
    assert settings.read_push_target(home, files) == PushTarget("https://h/t", "tk")
    assert settings.read_push_target(home, {**files, "STEWARD_NTFY_URL": " direct "}) == PushTarget("direct", "tk")
    assert settings.read_push_target(home, {"STEWARD_NTFY_URL_FILE": f"{tmp_path}/absent"}) is None
    assert settings.read_push_target(home, {**files, "STEWARD_NTFY_DISABLED": "true"}) is None
    assert settings.read_push_target(home, {**files, "STEWARD_NTFY_DISABLED": "0"}) is not None
    assert settings.read_push_target(home, {"CC_TOOLS_NTFY_URL": "x", "STEWARD_NTFY_URL": ""}) is None


def test_state_folder_is_under_the_state_home_if_that_is_set() -> None:
    assert settings.notify_state_dir({"XDG_STATE_HOME": "/state", "HOME": "/h"}) == "/state/steward/notify"
    assert settings.notify_state_dir({"HOME": "/h"}) == "/h/.local/state/steward/notify"
    assert settings.notify_state_dir({}).endswith("/steward/notify")


def test_socket_path_follows_the_shared_rule_with_or_without_a_runtime_folder() -> None:
    assert (
        settings.get_notify_socket_path({"XDG_RUNTIME_DIR": "/run/user/1000"}) == "/run/user/1000/steward/notifyd.sock"
    )
    for environ in ({"XDG_RUNTIME_DIR": ""}, {}):
        assert settings.get_notify_socket_path(environ) == f"/tmp/steward-{os.getuid()}/notifyd.sock"


def test_workspace_is_the_name_from_the_multiplexer_or_empty(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert settings.tmux_window_name({}) == ""
    tmux = tmp_path / "tmux"
    monkeypatch.setenv("PATH", str(tmp_path))
    assert settings.tmux_window_name({"TMUX_PANE": "%1", "PATH": str(tmp_path)}) == ""
    tmux.write_text(
        "#!/bin/sh\n[ \"$*\" = 'display-message -pt %1 #{session_name}:#{window_index}' ] && echo earth:3\n"
    )
    tmux.chmod(0o755)
    assert settings.tmux_window_name({"TMUX_PANE": "%1", "PATH": str(tmp_path)}) == "earth:3"


def test_log_omits_the_completion_keys_for_other_events(tmp_path: Path) -> None:
    delivery.push_and_log_event(channel(tmp_path), NotifyRequestFrame(PERMISSION_REQUEST, ""))
    delivery.push_and_log_event(channel(tmp_path), NotifyRequestFrame(SESSION_END, ""))
    asked, ended = logged(tmp_path)
    assert list(asked) == ["time", "session_id", "event", "harness", "outcome", "reason", "urgency", "title", "body"]
    assert list(ended) == ["time", "session_id", "event", "harness", "outcome", "reason"]
    assert (asked["reason"], ended["reason"], ended["outcome"]) == ("permission prompt", "session end", "silent")


@pytest.mark.parametrize(
    ("event", "words", "reason", "outcome", "error"),
    [
        (PI_TURN, None, " (enrichment disabled: composer unavailable)", "fallback", "composer unavailable"),
        (PI_TURN, GeneratedPushText(body="x"), " (enriched)", "composed", None),
        (
            PI_TURN,
            GeneratedPushText("l", "x", "", True),
            " (labels unavailable) (enriched)",
            "composed",
            "labels unavailable",
        ),
        (
            PI_TURN,
            GeneratedPushText(error="helper timed out"),
            " (enrichment failed: helper timed out)",
            "fallback",
            "helper timed out",
        ),
        (
            PI_TURN.replace(completion_id=""),
            GeneratedPushText(body="never"),
            " (enrichment skipped: completion identity unavailable)",
            "fallback",
            "completion identity unavailable",
        ),
    ],
)
def test_log_records_how_a_sent_completion_was_composed(
    tmp_path: Path, event: NotifyEvent, words: GeneratedPushText | None, reason: str, outcome: str, error: str | None
) -> None:
    delivery.push_and_log_event(
        channel(tmp_path, generate_text=words and (lambda _: words)), NotifyRequestFrame(event, "")
    )
    (line,) = logged(tmp_path)
    assert line["reason"] == f"root completion{reason}"
    assert (line["composition_outcome"], line.get("composition_error")) == (outcome, error)


def test_event_with_an_active_goal_is_logged_as_silent_without_an_id(tmp_path: Path) -> None:
    sent: list[PushNotification] = []
    event = STOP.replace(goal_active=True, completion_id="")
    assert delivery.push_and_log_event(channel(tmp_path, send=sent.append), NotifyRequestFrame(event, ""))
    (line,) = logged(tmp_path)
    assert "goal active" in line["reason"]
    assert "completion_id" not in line
    assert not sent


def test_stop_with_an_active_goal_is_silent_and_drops_the_hooks_stale_id(tmp_path: Path) -> None:
    goal = {"type": "attachment", "attachment": {"type": "goal_status", "sentinel": True}}
    (tmp_path / "transcript").write_text(json.dumps(goal) + "\n{")
    said = {"hook_event_name": "Stop", "session_id": "s", "completion_id": "stale", "last_assistant_message": "x"}
    payload = hook.parse_notify_hook_payload(
        json.dumps({**said, "transcript_path": str(tmp_path / "transcript")}).encode()
    )
    sent: list[PushNotification] = []
    assert delivery.push_and_log_event(
        channel(tmp_path, send=sent.append),
        NotifyRequestFrame(hook.build_event_from_hook_payload(get_current_comm_home(), payload), ""),
    )
    (line,) = logged(tmp_path)
    assert (line["outcome"], line["reason"]) == ("silent", "goal active: deferring to built-in /goal")
    assert "completion_id" not in line
    assert not sent


def test_dry_run_set_by_the_frame_or_process_prints_one_line_and_pushes_nothing(tmp_path: Path) -> None:
    for changed, frame in (
        ({"send": None}, NotifyRequestFrame(PI_TURN, "earth:3")),
        ({}, NotifyRequestFrame(PI_TURN, "earth:3", True)),
    ):
        sent: list[PushNotification] = []
        said: list[str] = []
        over = channel(
            tmp_path, **{"send": sent.append, "say": said.append, "generate_text": lambda _: 1 / 0, **changed}
        )
        assert delivery.push_and_log_event(over, frame)
        assert said == ["DRY RUN: [done] project · earth:3 — assistant\n"]
        assert not sent
    assert logged(tmp_path)[1]["composition_error"] == "dry run"


def test_unwritable_log_is_reported_in_one_line_and_the_push_is_sent(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    warned: list[str] = []
    assert delivery.push_and_log_event(
        channel(tmp_path / "file" / "base", warn=warned.append), NotifyRequestFrame(PI_TURN, "")
    )
    assert warned == ["steward: decision log append failed"]


def test_growing_log_is_rotated_once_and_concurrent_writers_tear_no_line(tmp_path: Path) -> None:
    home = get_current_comm_home()
    for _ in range(5):
        assert decision_log.append_decision_log_entry(
            home, str(tmp_path), PI_TURN, DecisionLogEntry("send", "r", body="b" * 1_500_000)
        )
    path = tmp_path / decision_log.FILE_NAME
    assert (tmp_path / f"{decision_log.FILE_NAME}.1").stat().st_size > path.stat().st_size
    base = tmp_path / "many"

    def write() -> None:
        for _ in range(20):
            decision_log.append_decision_log_entry(home, str(base), PI_TURN, DecisionLogEntry("send", "r"))

    threads = [Thread(target=write) for _ in range(10)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(logged(base)) == 200
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.guard
def test_running_pause_removes_nothing_and_is_not_ended_by_a_late_success(home, monkeypatch):
    target = PushTarget("https://ntfy.invalid/topic", "")
    RateLimitFile(home, home.path, target).write(RateLimitPause(home.clock.now() + 60, 1))
    pusher = senders.PushSender.with_shared_rate_limit(home, home.path, target, "box")
    monkeypatch.setattr(senders, "_HttpRequestThread", lambda *_: pytest.fail("the server was contacted"))
    assert not pusher.remove_push_from_phones("sequence")
    pusher._update_rate_limit_from_response(200, "")
    pusher.switch_push_topic(home, f"{home.path}/unused", target)
    assert pusher.current_rate_limit_pause().seconds_left(home.clock.now()) == 60


@pytest.mark.guard
def test_request_that_timed_out_while_connecting_is_not_sent_late():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        target = PushTarget(f"http://127.0.0.1:{listener.getsockname()[1]}/topic", "")
        attempt = senders._HttpRequestThread(target, senders._HttpRequest("POST", [], b"text"))
        attempt.cancel()
        attempt.start()
        with listener.accept()[0] as peer:
            received = peer.recv(100)
        attempt.join()
    assert received == b""


@pytest.mark.guard
def test_saved_topic_is_readable_only_by_the_user(home):
    settings.save_topic(home, os.environ, "https://ntfy.invalid/secret")
    assert Path(paths.ntfy_url_file_path(os.environ)).stat().st_mode & 0o077 == 0
