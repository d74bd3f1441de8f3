"""Quiet hours: which pushes they hold back, and the one digest after them, whoever held them back and whoever tells."""

import fcntl
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import cast

import pytest

from sot_tui.cli.commands import notifyd
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import decision_log, delivery, quiet
from sot_tui.notify.decide import BLOCKED, DONE, INFO, PushNotification
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.quiet import QuietHours
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.notify.notifyd_process import ACCEPTED, Notifyd
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import PERMISSION_REQUEST, PI_TURN, STOP, fields, line
from tests.notify.stand_ins import home
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.fake_system import JumpingClock
from tests.support.polling import read_json_lines, until

__all__ = ["home"]

NIGHT = QuietHours(22 * 60, 7 * 60, blocked_passes=False)
NOON = QuietHours(12 * 60, 13 * 60, blocked_passes=True)
TURN = PushNotification("a · box", "built", DONE)
NEED = PushNotification("b · box", "Allow it?", BLOCKED)
DEADLINE_SECS = 60
NOTICE = PushNotification("api", "done", DONE)


def settings(text: str) -> None:
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir(exist_ok=True)
    folder.joinpath("tui.toml").write_text(text)


def taking(sent: list[PushNotification]) -> Callable[[PushNotification], PushSendResult]:
    """Return a topic that takes everything, into a list."""

    def send(notice: PushNotification) -> PushSendResult:
        sent.append(notice)
        return PushSendResult(delivered=True)

    return send


def around_now(*, quiet_now: bool) -> str:
    """Return hours that this moment lies in, or does not, for as long as a test takes."""
    minute = quiet.to_minutes_since_local_midnight(time.time())
    start, end = (minute - 60, minute + 60) if quiet_now else (minute + 60, minute + 120)
    return "-".join(f"{one % 1440 // 60:02}:{one % 60:02}" for one in (start, end))


def base() -> str:
    return f"{os.environ['XDG_STATE_HOME']}/steward/notify"


@pytest.mark.parametrize(
    ("hours", "minute", "is_quiet"),
    [
        (None, 0, False),
        (NIGHT, 21 * 60 + 59, False),
        (NIGHT, 22 * 60, True),
        (NIGHT, 0, True),
        (NIGHT, 6 * 60 + 59, True),
        (NIGHT, 7 * 60, False),
        (NOON, 11 * 60 + 59, False),
        (NOON, 12 * 60, True),
        (NOON, 12 * 60 + 59, True),
        (NOON, 13 * 60, False),
    ],
)
def test_quiet_hours_include_their_start_and_exclude_their_end(
    hours: QuietHours | None, minute: int, is_quiet: bool
) -> None:
    assert quiet.is_quiet_time(hours, minute) is is_quiet


def test_only_blocked_pushes_pass_quiet_hours_if_the_settings_allow_it() -> None:
    assert not quiet.should_hold_for_quiet_hours(NOON, BLOCKED, 12 * 60)
    assert quiet.should_hold_for_quiet_hours(NOON, DONE, 12 * 60)
    assert quiet.should_hold_for_quiet_hours(NOON, INFO, 12 * 60)
    assert quiet.should_hold_for_quiet_hours(NIGHT, BLOCKED, 0)
    assert not quiet.should_hold_for_quiet_hours(NIGHT, BLOCKED, 12 * 60)


def test_digest_lists_the_newest_pushes_counts_the_rest_and_takes_the_top_urgency() -> None:
    many = [PushNotification(f"t{number} · box", "xy " * 200, DONE) for number in range(40)]
    told = quiet.build_digest_of_held_pushes([*many, NEED], "box")
    assert told.title == "41 notifications held back in quiet hours · box"
    assert told.urgency == BLOCKED
    assert told.body.startswith("and 29 before these\nt29 · box: xy xy")
    assert told.body.endswith("\nb · box: Allow it?")
    assert len(told.body.encode()) < 4096
    assert quiet.build_digest_of_held_pushes([TURN], "box") == PushNotification(
        "1 notification held back in quiet hours · box", "a · box: built", DONE
    )


def test_held_pushes_are_sent_as_one_digest_after_quiet_hours(short_tmp_path: Path) -> None:
    clock = JumpingClock()
    home = CommHome(str(short_tmp_path / "comm"), clock=clock)
    minute = quiet.to_minutes_since_local_midnight(clock.now())
    hours = QuietHours(minute, (minute + 10) % 1440, blocked_passes=False)
    gate = quiet.HeldPushQueue(home, str(short_tmp_path / "base"), hours)
    sent: list[PushNotification] = []
    assert gate.send_or_hold_push(taking([]), TURN).postponed
    assert gate.send_or_hold_push(taking([]), NEED).postponed
    assert gate.send_digest("box", taking(sent)) is None
    again = quiet.HeldPushQueue(home, str(short_tmp_path / "base"), hours)  # as after a restart
    assert again.count_held_pushes() == 2
    clock.sleep(600)
    assert not again.send_or_hold_push(taking([]), TURN).postponed
    released = again.send_digest("box", taking(sent))
    assert released is not None
    assert (released.push_count, released.delivered) == (2, True)
    assert sent == [quiet.build_digest_of_held_pushes([TURN, NEED], "box")]
    assert again.send_digest("box", taking(sent)) is None
    assert again.count_held_pushes() == 0


def test_held_pushes_stay_if_the_digest_fails_and_a_torn_line_does_no_harm(
    short_tmp_path: Path,
) -> None:
    home = CommHome(str(short_tmp_path / "comm"))
    minute = quiet.to_minutes_since_local_midnight(time.time())
    folder = str(short_tmp_path / "base")
    keeping = quiet.HeldPushQueue(
        home, folder, QuietHours((minute - 60) % 1440, (minute + 60) % 1440, blocked_passes=False)
    )
    assert keeping.send_or_hold_push(taking([]), TURN).postponed
    with open(keeping.path, "ab") as file:
        file.write(b'{"title":"torn')
    assert keeping.send_or_hold_push(taking([]), NEED).postponed
    telling = quiet.HeldPushQueue(home, folder, None)
    refused = telling.send_digest("box", lambda _notice: PushSendResult(delivered=False))
    assert refused is not None
    assert not refused.delivered
    assert telling.count_held_pushes() == 2
    told = telling.send_digest("box", lambda _notice: PushSendResult(delivered=True))
    assert told is not None
    assert told.notice == quiet.build_digest_of_held_pushes([TURN, NEED], "box")


def test_only_one_of_two_concurrent_senders_sends_the_digest(short_tmp_path: Path) -> None:
    home = CommHome(str(short_tmp_path / "comm"))
    folder = str(short_tmp_path / "base")
    minute = quiet.to_minutes_since_local_midnight(time.time())
    assert (
        quiet.HeldPushQueue(home, folder, QuietHours((minute - 60) % 1440, (minute + 60) % 1440, blocked_passes=False))
        .send_or_hold_push(taking([]), TURN)
        .postponed
    )
    sending = threading.Event()
    may_end = threading.Event()

    def slow(_notice: PushNotification) -> PushSendResult:
        sending.set()
        return PushSendResult(may_end.wait(DEADLINE_SECS))

    first = threading.Thread(target=quiet.HeldPushQueue(home, folder, None).send_digest, args=("box", slow))
    first.start()
    assert sending.wait(DEADLINE_SECS)
    assert (
        quiet.HeldPushQueue(home, folder, None).send_digest("box", lambda _notice: PushSendResult(delivered=True))
        is None
    )
    may_end.set()
    first.join()
    assert quiet.HeldPushQueue(home, folder, None).count_held_pushes() == 0


def test_push_that_cannot_be_held_is_sent(short_tmp_path: Path) -> None:
    """Louder than asked is better than lost."""
    home = CommHome(str(short_tmp_path / "comm"))
    minute = quiet.to_minutes_since_local_midnight(time.time())
    (short_tmp_path / "base").write_text("no folder")
    gate = quiet.HeldPushQueue(
        home, str(short_tmp_path / "base"), QuietHours((minute - 60) % 1440, (minute + 60) % 1440, blocked_passes=False)
    )
    sent: list[PushNotification] = []
    channel = delivery.PushDeliveryContext(
        home, str(short_tmp_path / "state"), "box", lambda it: gate.send_or_hold_push(taking(sent), it), print, print
    )
    assert delivery.push_and_log_event(channel, NotifyRequestFrame(PI_TURN, "earth:3", False))
    assert [one.urgency for one in sent] == [DONE]


def hook(topic: ScriptedNtfy) -> None:
    payload = {"session_id": "s", "hook_event_name": "Stop", "last_assistant_message": "built", "cwd": "/work/a"}
    subprocess.run(
        [COMMAND, "notify", "--harness", "claude-code"],
        input=json.dumps(payload).encode(),
        env={**os.environ, "STEWARD_NTFY_URL": topic.url},
        check=True,
        timeout=DEADLINE_SECS,
    )


@pytest.mark.slow
def test_hook_without_a_daemon_holds_its_push_and_the_next_one_sends_the_digest(
    topic: ScriptedNtfy,
) -> None:
    settings(f'quiet_hours = "{around_now(quiet_now=True)}"\n')
    hook(topic)
    assert topic.requests == []
    log = Path(base(), decision_log.FILE_NAME).read_text().splitlines()
    assert json.loads(log[-1])["reason"].endswith("(held back: quiet hours)")
    settings(f'quiet_hours = "{around_now(quiet_now=False)}"\n')
    hook(topic)
    assert [one.body.rpartition(": ")[2] for one in topic.requests] == ["built", "built"]
    assert topic.requests[1].headers["title"].startswith("1 notification held back in quiet hours")


@pytest.mark.slow
def test_notifyd_holds_pushes_in_quiet_hours_and_the_next_one_sends_one_digest(topic: ScriptedNtfy) -> None:
    settings(f'quiet_hours = "{around_now(quiet_now=True)}"\nquiet_blocked = true\n')
    daemon = Notifyd(topic.url)
    try:
        for number in range(3):
            turn = PI_TURN.replace(completion_id=f"c{number}")
            assert daemon.answer(line(fields(turn))) == ACCEPTED
        assert daemon.answer(line(fields(PERMISSION_REQUEST))) == ACCEPTED
        assert topic.bodies == ["Allow it?"]
    finally:
        assert daemon.end() == 0
    settings("")
    daemon = Notifyd(topic.url)
    try:
        until(lambda: len(topic.requests) > 1, "the digest")
        assert daemon.answer(line(fields(STOP))) == ACCEPTED
        assert [one.headers["title"].partition(" · ")[0] for one in topic.requests[1:]] == [
            "3 notifications held back in quiet hours",
            "project",
        ]
        log = Path(base(), decision_log.FILE_NAME)
        until(
            lambda: "quiet hours are over" in [entry["reason"] for entry in read_json_lines(log)],
            "the digest is logged, which follows its sending",
        )
        settings(f'quiet_hours = "{around_now(quiet_now=True)}"\n')  # a change counts at once
        assert daemon.answer(line(fields(PI_TURN.replace(completion_id="later")))) == ACCEPTED
        assert len(topic.requests) == 3
    finally:
        daemon.end()


class Waits:
    """The end of a daemon, which comes after so many waits."""

    def __init__(self, rounds: int) -> None:
        self.pauses: list[float] = []
        self.rounds = rounds

    def wait(self, seconds: float) -> bool:
        self.pauses.append(seconds)
        return len(self.pauses) > self.rounds


def test_daemon_retries_a_refused_digest_with_backoff_until_it_is_accepted(
    short_tmp_path: Path,
) -> None:
    home = get_current_comm_home()
    folder = str(short_tmp_path / "base")
    minute = quiet.to_minutes_since_local_midnight(get_current_comm_home().clock.now())
    hours = QuietHours((minute - 60) % 1440, (minute + 60) % 1440, blocked_passes=False)
    answers = [False, False, False, True]
    assert quiet.HeldPushQueue(home, folder, hours).send_or_hold_push(taking([]), TURN).postponed
    over = Waits(6)
    notifyd._send_quiet_hours_digests(
        quiet.HeldPushQueue(home, folder, None),
        "box",
        lambda _: PushSendResult(answers.pop(0)),
        cast("Event", over),
    )
    assert over.pauses == [0.0, 30.0, 60.0, 120.0, *[quiet.RELEASE_SECS] * 3]
    assert answers == []


def test_held_count_is_zero_without_a_held_file() -> None:
    assert quiet.open_held_push_queue(get_current_comm_home(), os.environ, base()).count_held_pushes() == 0


@contextmanager
def locked(path):
    with open(path, "a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@pytest.mark.guard
def test_push_is_left_to_be_sent_if_the_hold_queue_is_locked_or_full(home, monkeypatch):
    held = quiet.HeldPushQueue(home, home.path, None)
    with locked(f"{held.path}.lock"):
        assert not held.queue_for_digest(NOTICE)
    flushed = []
    monkeypatch.setattr(type(home.disk), "flush", lambda _, descriptor: flushed.append(descriptor))
    monkeypatch.setattr(quiet, "FILE_BYTES", 80)
    assert [held.queue_for_digest(NOTICE) for _ in range(2)] == [True, False]
    assert flushed
