"""Quiet hours: which pushes they hold back, and the one digest after them, whoever held them back and whoever tells."""

from __future__ import annotations

import json
import os
import subprocess
import threading
import time
from pathlib import Path
from typing import TYPE_CHECKING, cast

import pytest

from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import decision_log, delivery, quiet
from sot_tui.notify.decide import BLOCKED, DONE, INFO, PushNotification
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.quiet import QuietHours
from sot_tui.notify.socket_lines import NotifyRequestFrame
from sot_tui.verbs import notifyd
from tests.notify.notifyd_process import ACCEPTED, Notifyd
from tests.notify.sample_events import PERMISSION_REQUEST, PI_TURN, STOP, fields, line
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.fake_system import JumpingClock

if TYPE_CHECKING:
    from collections.abc import Callable
    from threading import Event

    from tests.notify.ntfy import ScriptedNtfy

NIGHT = QuietHours(22 * 60, 7 * 60, blocked_passes=False)
NOON = QuietHours(12 * 60, 13 * 60, blocked_passes=True)
TURN = PushNotification("a · box", "built", DONE)
NEED = PushNotification("b · box", "Allow it?", BLOCKED)
DEADLINE_SECS = 60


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


def until(fact: Callable[[], object], what: str) -> None:
    end = time.monotonic() + DEADLINE_SECS
    while not fact():
        assert time.monotonic() < end, f"it never came: {what}"
        time.sleep(0.02)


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
def test_hours_when_asked_of_a_minute_then_quiet_from_their_start_to_before_their_end(
    hours: QuietHours | None, minute: int, is_quiet: bool
) -> None:
    assert quiet.is_quiet_time(hours, minute) is is_quiet


def test_blocked_when_the_settings_let_it_pass_then_only_it_does() -> None:
    assert not quiet.should_hold_for_quiet_hours(NOON, BLOCKED, 12 * 60)
    assert quiet.should_hold_for_quiet_hours(NOON, DONE, 12 * 60)
    assert quiet.should_hold_for_quiet_hours(NOON, INFO, 12 * 60)
    assert quiet.should_hold_for_quiet_hours(NIGHT, BLOCKED, 0)
    assert not quiet.should_hold_for_quiet_hours(NIGHT, BLOCKED, 12 * 60)


def test_digest_when_many_were_held_then_the_newest_are_told_the_others_counted_and_the_most_urgent_rules() -> None:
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


def test_kept_when_the_hours_end_then_one_digest_tells_all_and_nothing_is_left(short_tmp_path: Path) -> None:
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


def test_kept_when_the_digest_is_not_delivered_then_it_stays_and_a_torn_line_spoils_nothing(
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


def test_digest_when_two_tell_at_once_then_one_does(short_tmp_path: Path) -> None:
    home, folder = CommHome(str(short_tmp_path / "comm")), str(short_tmp_path / "base")
    minute = quiet.to_minutes_since_local_midnight(time.time())
    assert (
        quiet.HeldPushQueue(home, folder, QuietHours((minute - 60) % 1440, (minute + 60) % 1440, blocked_passes=False))
        .send_or_hold_push(taking([]), TURN)
        .postponed
    )
    sending, may_end = threading.Event(), threading.Event()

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


def test_push_when_it_cannot_be_kept_then_it_is_sent(short_tmp_path: Path) -> None:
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
def test_hook_when_it_delivers_by_itself_in_quiet_hours_then_held_and_the_next_one_after_them_tells(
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


def test_notifyd_when_quiet_then_accepted_and_held_and_the_next_one_sends_one_digest(topic: ScriptedNtfy) -> None:
    settings(f'quiet_hours = "{around_now(quiet_now=True)}"\nquiet_blocked = true\n')
    daemon = Notifyd(topic.url)
    try:
        for number in range(3):
            turn = PI_TURN._replace(completion_id=f"c{number}")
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
        until(lambda: '"quiet hours are over"' in log.read_text(), "the digest is logged, which follows its sending")
        assert "quiet hours are over" in [json.loads(each)["reason"] for each in log.read_text().split("\n")[:-1]]
        settings(f'quiet_hours = "{around_now(quiet_now=True)}"\n')  # a change counts at once
        assert daemon.answer(line(fields(PI_TURN._replace(completion_id="later")))) == ACCEPTED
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


def test_digest_when_the_topic_refuses_it_then_a_daemon_asks_ever_more_rarely_until_it_is_taken(
    short_tmp_path: Path,
) -> None:
    home, folder, minute = (
        get_current_comm_home(),
        str(short_tmp_path / "base"),
        quiet.to_minutes_since_local_midnight(get_current_comm_home().clock.now()),
    )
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


def test_home_when_it_has_no_held_file_then_count_is_nothing() -> None:
    assert quiet.open_held_push_queue(get_current_comm_home(), os.environ, base()).count_held_pushes() == 0
