"""The notifier inside the engine: who serves the hooks, what the engine pushes by itself, and what a restart keeps."""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import cursor, frames, inbox
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import EventTopic, ReadEventLog
from sot_tui.engine.notify import pushing, services as notifications
from sot_tui.engine.notify.pushing import PushService
from sot_tui.engine.notify.services import NotificationServices
from sot_tui.engine.service import Engine
from sot_tui.fleet import opened_mail
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.notify import (
    decision_feed,
    decision_log,
    engine_pushes,
    event as events,
    listening_socket,
    quiet,
    settings,
)
from sot_tui.notify.decide import PushNotification
from sot_tui.notify.decision_log import PushSendResult
from tests.notify.notifyd_process import ACCEPTED, DUPLICATE, LONG_TIMEOUT_COMMAND, Notifyd
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import PI_TURN, fields, line
from tests.notify.test_quiet import around_now, settings as set_up
from tests.support.polling import eventually, read_json_lines
from tests.support.process_resources import list_open_files_below
from tests.support.screens.real_engine import put_entries

SOTD = str(Path(sys.executable).with_name("sotd"))
DEADLINE_SECS = 60.0
OPERATOR = "operator-box"


def environ(topic: ScriptedNtfy | None, **more: str) -> dict[str, str]:
    url = {} if topic is None else {"STEWARD_NTFY_URL": topic.url}
    return {**os.environ, "SOT_SELF_HOST": "box", "SOT_COMM_TEST_HOST": "box", "STEWARD_HELPER_BIN": "", **url, **more}


def engine(home: CommHome, topic: ScriptedNtfy | None) -> Engine:
    return Engine(home, environ(topic), tick_s=0.1)


async def said(one: Engine, words: str) -> bool:
    """Tell whether a line about pushes, or about who takes them, says so."""
    lines = (await one.run_command(ReadEventLog())).lines
    return any(words in each.text for each in lines if each.topic in {EventTopic.PUSH, EventTopic.ENGINE})


async def until_said(one: Engine, words: str) -> None:
    await eventually(lambda: said(one, words), f"it says {words}")


def path() -> str:
    return settings.get_notify_socket_path(os.environ)


def dials() -> bool:
    with socket.socket(socket.AF_UNIX) as peer:
        return peer.connect_ex(path()) == 0


def answer(data: bytes) -> bytes:
    """Return the answer to a frame, without waiting for what becomes of it."""
    with socket.socket(socket.AF_UNIX) as peer:
        peer.settimeout(DEADLINE_SECS)
        peer.connect(path())
        peer.sendall(data)
        heard = b""
        while not heard.endswith(b"\n") and (part := peer.recv(4096)):
            heard += part
        return heard


async def asked(data: bytes) -> bytes:
    return await asyncio.to_thread(answer, data)


def mail(home: CommHome, text: str, to: str = OPERATOR) -> None:
    one = frames.encode_frame("anna", to, "r", text, format_timestamp(home.clock.now()))
    assert isinstance(inbox.append_lines(home, OPERATOR, one), inbox.MessagesAppended)


def book(home: CommHome) -> dict[str, Any]:
    """Return what is kept of our own pushes; nothing while there is none."""
    kept = Path(os.environ["XDG_STATE_HOME"], "sot", "tui", pushing.RECORD_FILE)
    if not kept.exists():
        return {}
    found: dict[str, Any] = json.loads(kept.read_text())[home.disk.real_path(home.path)]
    return found


def is_begun(home: CommHome) -> bool:
    """Tell whether the operator's inbox was looked at once: from then on its mail is news."""
    there = book(home).get("mail")
    return isinstance(there, dict) and OPERATOR in there


def log() -> list[Mapping[str, str]]:
    return read_json_lines(Path(settings.notify_state_dir(os.environ), decision_log.FILE_NAME))


# -- who serves -------------------------------------------------------------------------------------------------------


async def test_engine_does_not_listen_if_no_sender_is_configured(comm_home: Path) -> None:
    """An `accepted` must never swallow an event."""
    async with engine(put_entries(comm_home), None) as one:
        await eventually(lambda: OPERATOR in one.fleet.registry_entries, "the join")
        await eventually(one.serving.is_set, "the control socket, whose duty began before")
        assert not os.path.exists(path())
        assert not dials()


async def test_hook_event_is_sent_once_by_the_serving_engine_and_not_by_the_hook(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    async with engine(put_entries(comm_home), topic) as one:
        await until_said(one, "the hooks' pushes are taken at")
        payload = {"session_id": "s", "hook_event_name": "Stop", "last_assistant_message": "built", "cwd": "/work/a"}
        hook = await asyncio.create_subprocess_exec(
            *LONG_TIMEOUT_COMMAND, "notify", "--harness", "claude-code", stdin=subprocess.PIPE, env=environ(topic)
        )
        await hook.communicate(json.dumps(payload).encode())
        await eventually(log, "the decision")
        assert topic.bodies == ["built"]
        assert len(log()) == 1
        record = listening_socket.read_socket_owner(CommHome(str(comm_home)), path())
        assert record == listening_socket.NotifySocketOwner(os.getpid(), "dashboard")
    assert not os.path.exists(path())
    assert listening_socket.read_socket_owner(CommHome(str(comm_home)), path()) is None


async def test_each_new_hook_decision_is_an_event_line_and_earlier_ones_are_not(
    comm_home: Path,
) -> None:
    """The notifier's decisions also appear on the events screen."""
    home = put_entries(comm_home)
    base = settings.notify_state_dir(os.environ)
    event = events.NotifyEvent(
        1, "claude-code", "s", events.IGNORED, "Stop", "", "c", "", "", "", "", "", "", goal_active=False
    )

    def decided(outcome: str, reason: str, title: str = "") -> None:
        assert decision_log.append_decision_log_entry(
            home, base, event, decision_log.DecisionLogEntry(outcome, reason, title=title)
        )

    decided("send", "long ago", "old")
    async with engine(home, None) as one:
        await eventually(one.core.get(NotificationServices).following_decisions.is_set, "the first look at the log")
        decided("silent", "continuation")
        decided("send", "root completion", "Api\x1b[2J")
        decided("send", "root completion (send failed)", "Docs")
        await until_said(one, "“Docs” was not delivered (turn finished)")
        lines = [
            each
            for each in (await one.run_command(ReadEventLog())).lines
            if each.topic in {EventTopic.PUSH, EventTopic.UNPUSHED}
        ]
        # At the moment of the decision, by which it is the same line in the log of every engine.
        moments = [decision_feed.parse_timestamp(each["time"]) for each in log()[1:]]
        assert [each.at for each in lines] == moments
        kept = os.path.realpath(f"{base}/{decision_log.FILE_NAME}")
        assert list_open_files_below(kept)
        assert [(each.topic, each.succeeded, each.text) for each in lines] == [
            (EventTopic.UNPUSHED, True, "claude-code Stop: no push (continuation)"),
            (EventTopic.PUSH, True, "“Api␛[2J” was sent to your phone (turn finished)"),
            (EventTopic.PUSH, False, "“Docs” was not delivered (turn finished)"),
        ]
    assert not list_open_files_below(kept)


@pytest.mark.slow
async def test_engine_reports_a_running_notifyd_and_takes_over_when_it_ends(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    daemon = await asyncio.to_thread(Notifyd, topic.url)
    try:
        async with engine(put_entries(comm_home), topic) as one:
            await until_said(one, "another notifyd is running: this engine serves no hooks until it ends")
            assert not one.fleet.service_failures
            assert listening_socket.read_socket_owner(
                CommHome(str(comm_home)), path()
            ) == listening_socket.NotifySocketOwner(daemon.process.pid, "notifyd")
            assert await asked(line(fields(PI_TURN))) == ACCEPTED
            assert await asyncio.to_thread(daemon.end) == 0
            await until_said(one, "the hooks' pushes are taken at")
            assert await asked(line(fields(PI_TURN.replace(completion_id="c2")))) == ACCEPTED
            assert await asked(line(fields(PI_TURN.replace(completion_id="c2")))) == DUPLICATE
            await eventually(lambda: len(log()) > 1, "both decisions")
            assert len(topic.requests) == 2
    finally:
        daemon.kill()


@pytest.mark.slow
async def test_exiting_engine_delivers_what_it_accepted_and_lets_a_notifyd_start(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    async with engine(put_entries(comm_home), topic) as one:
        await until_said(one, "the hooks' pushes are taken at")
        topic.lock.acquire()  # the topic answers nobody
        for number in range(20):
            assert await asked(line(fields(PI_TURN.replace(completion_id=f"c{number}")))) == ACCEPTED
        asyncio.get_running_loop().call_later(0.3, topic.lock.release)
    assert len(topic.requests) == 20
    assert len(log()) == 20
    daemon = await asyncio.to_thread(Notifyd, topic.url)
    assert await asyncio.to_thread(daemon.end) == 0


@pytest.mark.slow
async def test_service_fails_while_its_folder_is_open_to_all_and_then_recovers(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    folder = Path(path()).parent
    folder.mkdir(mode=0o777)
    folder.chmod(0o777)
    async with engine(put_entries(comm_home), topic) as one:
        await eventually(lambda: [each for each in one.fleet.service_failures if each.service == "notify"], "the fault")
        (fault,) = one.fleet.service_failures
        assert "is no private folder" in fault.message
        folder.chmod(0o700)
        await eventually(dials, "it serves")
        await eventually(lambda: not one.fleet.service_failures, "it is mended")


async def test_removed_socket_is_recreated(
    comm_home: Path, topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pushing, "SOCKET_CHECK_SECS", 0.05)
    async with engine(put_entries(comm_home), topic) as one:
        await until_said(one, "the hooks' pushes are taken at")
        os.unlink(path())
        await eventually(dials, "it listens again")


async def test_hooks_are_served_once_a_sender_is_configured_later(
    comm_home: Path, topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifications, "SENDER_SECS", 0.05)
    secret = comm_home.parent / "topic"
    home = put_entries(comm_home)
    async with Engine(home, environ(None, STEWARD_NTFY_URL_FILE=str(secret)), tick_s=0.1) as one:
        await eventually(one.serving.is_set, "the control socket, whose duty began before")
        assert not dials()
        secret.write_text(f"{topic.url}\n")
        await eventually(dials, "it serves")
        assert await asked(line(fields(PI_TURN))) == ACCEPTED
        await eventually(lambda: topic.bodies == ["assistant"], "the push")


# -- mail -------------------------------------------------------------------------------------------------------------


async def test_new_mail_is_pushed_once_and_existing_mail_is_not_even_after_a_restart(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    home = put_entries(comm_home)
    async with engine(home, None) as one:
        await eventually(lambda: OPERATOR in one.fleet.registry_entries, "the join")
        for number in range(20):
            mail(home, f"old {number}")
    async with engine(home, topic):
        await eventually(lambda: is_begun(home), "the first look")
        mail(home, "please look")
        await eventually(lambda: topic.requests, "the push")
        await eventually(lambda: book(home)["waiting"] == [], "it is settled")
    assert topic.bodies == ["please look"]
    assert topic.requests[0].headers["title"].startswith("message from @anna · ")
    assert topic.requests[0].headers["priority"] == "3"
    mail(home, "while nobody was there")
    mail(home, "to all", to="")
    async with engine(home, topic):
        await eventually(lambda: len(topic.requests) > 1, "the push of what came meanwhile")
        await eventually(lambda: book(home)["waiting"] == [], "it is settled")
    async with engine(home, topic) as one:
        await eventually(lambda: one.fleet.get_mail(OPERATOR).count_status is MailCountStatus.COUNTED, "a look")
        mail(home, "the last")
        await eventually(lambda: len(topic.requests) > 2, "the last push")
    assert topic.bodies == ["please look", "while nobody was there", "the last"]
    assert [(each["harness"], each["event"], each["reason"]) for each in log()] == [
        ("sot-tui", "Mail", "mail to the operator")
    ] * 3


async def test_mail_that_was_read_ahead_of_the_cursor_is_not_pushed(comm_home: Path, topic: ScriptedNtfy) -> None:
    home = put_entries(comm_home)
    async with engine(home, topic):
        await eventually(lambda: is_begun(home), "the first look")
    mail(home, "to all", to="")
    mail(home, "read")
    _, read = Path(home.inbox_path(OPERATOR)).read_bytes().splitlines()
    folder = Path(opened_mail.user_mail_folder(home, f"{os.environ['XDG_STATE_HOME']}/sot/tui"))
    folder.mkdir(exist_ok=True)
    (folder / "opened").write_text(opened_mail.OpenedMark(OPERATOR, 2, cursor.compute_line_checksum(read)).format())
    mail(home, "new")
    async with engine(home, topic):
        await eventually(lambda: "new" in topic.bodies, "the push")
    assert topic.bodies == ["new"]


async def test_mail_push_is_not_sent_twice_if_the_engine_is_killed_while_sending(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    home = put_entries(comm_home)
    async with engine(home, topic):
        await eventually(lambda: is_begun(home), "the first look")
    topic.lock.acquire()
    daemon = await asyncio.create_subprocess_exec(SOTD, "run", env=environ(topic), stderr=subprocess.DEVNULL)
    try:
        mail(home, "please look")
        await eventually(lambda: [one for one in book(home)["waiting"] if one["begun"]], "it is being sent")
    finally:
        daemon.send_signal(signal.SIGKILL)
        await daemon.wait()
        topic.lock.release()
    async with engine(home, topic) as one:
        await until_said(one, "1 of our own pushes were under way when the engine ended; none is sent twice")
        mail(home, "another")
        await eventually(lambda: "another" in topic.bodies, "the next push")
    assert topic.bodies.count("please look") <= 1


async def test_mail_push_waits_while_the_topic_fails_and_survives_a_restart(
    comm_home: Path, topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch
) -> None:
    home = put_entries(comm_home)
    topic.script = [403]
    async with engine(home, topic) as one:
        await eventually(lambda: is_begun(home), "the first look")
        mail(home, "please look")
        await until_said(one, "was not delivered (mail to the operator; cause: not authorised); it is tried again")
    (waits,) = book(home)["waiting"]
    assert (waits["tries"], waits["begun"]) == (1, False)
    monkeypatch.setattr(
        engine_pushes, "find_next_due_push", lambda book, _now: next(iter(book.waiting), None)
    )  # its pause is over
    async with engine(home, topic):
        await eventually(lambda: book(home)["waiting"] == [], "it is sent")
    assert topic.bodies == ["please look"] * 2
    assert [each["reason"] for each in log()] == [
        "mail to the operator; cause: not authorised (send failed)",
        "mail to the operator",
    ]


async def test_mail_push_also_waits_after_the_topic_rate_limits_a_hooks_push(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    """A 429 fails immediately, and its Retry-After delays the next push."""
    home = put_entries(comm_home)
    topic.script = [429]
    topic.headers = {"Retry-After": "3600"}
    async with engine(home, topic) as one:
        await eventually(lambda: is_begun(home), "the first look")
        await until_said(one, "the hooks' pushes are taken at")
        assert await asked(line(fields(PI_TURN))) == ACCEPTED
        await eventually(log, "the hook's push has failed")
        mail(home, "please look")
        await until_said(one, "was not delivered (mail to the operator); it is tried again")
    assert topic.bodies == ["assistant"]
    assert [each["tries"] for each in book(home)["waiting"]] == [1]


async def test_all_mail_of_a_replaced_inbox_is_checked(comm_home: Path, topic: ScriptedNtfy) -> None:
    home = put_entries(comm_home)
    async with engine(home, topic) as one:
        await eventually(lambda: OPERATOR in one.fleet.registry_entries, "the join")
        for number in range(40):
            mail(home, f"old {number}")
        await eventually(lambda: one.fleet.get_mail(OPERATOR).total == 40, "all are counted")
        await eventually(lambda: (book(home).get("mail", {}).get(OPERATOR) or [[0]])[-1][0] == 40, "a look")
        await eventually(lambda: book(home)["waiting"] == [], "all are settled")
    told = len(topic.requests)
    os.unlink(home.inbox_path(OPERATOR))
    for number in range(45):
        mail(home, f"new {number}")
    async with engine(home, topic):
        await eventually(lambda: len(topic.requests) > told, "the push")
    assert topic.requests[-1].headers["title"].startswith("45 messages · ")


@pytest.mark.local_disk
async def test_unusable_push_record_is_an_error_that_sends_nothing_and_keeps_the_file(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    home = put_entries(comm_home)
    kept = Path(os.environ["XDG_STATE_HOME"], "sot", "tui", pushing.RECORD_FILE)
    kept.parent.mkdir(parents=True, mode=0o700)
    kept.write_text("{")
    async with engine(home, topic) as one:
        await eventually(lambda: [each for each in one.fleet.service_failures if each.service == "push"], "the fault")
        assert "move it aside" in one.fleet.service_failures[0].message
        await eventually(lambda: OPERATOR in one.fleet.registry_entries, "the join")
        mail(home, "please look")
        await eventually(lambda: one.fleet.get_mail(OPERATOR).unread, "it is counted")
        assert kept.read_text() == "{"
    assert topic.requests == []


@pytest.mark.slow
async def test_mail_during_quiet_hours_is_sent_as_one_digest_afterwards(comm_home: Path, topic: ScriptedNtfy) -> None:
    home = put_entries(comm_home)
    set_up(f'quiet_hours = "{around_now(quiet_now=True)}"\n')
    async with engine(home, topic) as one:
        await eventually(lambda: is_begun(home), "the first look")
        await until_said(one, "the hooks' pushes are taken at")
        mail(home, "please look")
        assert await asked(line(fields(PI_TURN))) == ACCEPTED
        await eventually(
            lambda: (
                quiet.open_held_push_queue(home, os.environ, settings.notify_state_dir(os.environ)).count_held_pushes()
                == 2
            ),
            "both held",
        )
        await eventually(lambda: book(home)["waiting"] == [], "it is settled")
    assert topic.requests == []
    set_up("")
    async with engine(home, topic) as one:
        await eventually(lambda: topic.requests, "the digest")
        await until_said(one, "“2 notifications held back in quiet hours · ")
    (digest,) = topic.requests
    assert digest.headers["title"].startswith("2 notifications held back in quiet hours · ")
    assert "please look" in digest.body
    assert log()[-1]["reason"] == "quiet hours are over"


async def test_changed_quiet_hours_apply_without_a_restart(
    comm_home: Path, topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quiet, "RELEASE_SECS", 0.05)
    home = put_entries(comm_home)
    async with engine(home, topic) as one:
        await until_said(one, "the hooks' pushes are taken at")
        set_up(f'quiet_hours = "{around_now(quiet_now=True)}"\n')
        assert await asked(line(fields(PI_TURN))) == ACCEPTED
        await until_said(one, "is held back until the quiet hours are over")
        set_up("quiet_hours = ")  # half of a file says nothing of the hours
        assert await asked(line(fields(PI_TURN.replace(completion_id="c2")))) == ACCEPTED
        await eventually(lambda: len(log()) > 1, "the second decision")
        assert log()[-1]["reason"].endswith("(held back: quiet hours)")
        assert topic.requests == []
        set_up("")
        await eventually(lambda: topic.requests, "the digest")
        await until_said(one, "was sent to your phone (quiet hours are over)")
    assert [each.headers["title"].partition(" · ")[0] for each in topic.requests] == [
        "2 notifications held back in quiet hours"
    ]


async def test_unwritable_decision_log_is_reported_and_pushes_are_still_sent(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    home = put_entries(comm_home)
    Path(settings.notify_state_dir(os.environ), decision_log.FILE_NAME).mkdir(parents=True)
    async with engine(home, topic) as one:
        await eventually(lambda: is_begun(home), "the first look")
        mail(home, "please look")
        await eventually(lambda: topic.bodies == ["please look"], "the push")
        await until_said(one, "mail to the operator: the decision log could not be written")


async def test_read_only_engine_also_shows_the_decisions(comm_home: Path) -> None:
    """A window that may not write is one that a person reads, too; the log is a file of this box."""
    home = put_entries(comm_home)
    base = settings.notify_state_dir(os.environ)
    async with Engine(home, environ(None), read_only_reason="it may not", tick_s=0.1) as one:
        await eventually(one.core.get(NotificationServices).following_decisions.is_set, "the first look at the log")
        assert one.fleet.role is not EngineRole.HOST
        notice = PushNotification("T", "b", "info")
        assert decision_log.log_engine_push_result(
            home, base, engine_pushes.MAIL, notice, PushSendResult(delivered=True)
        )
        await until_said(one, "“T” was sent to your phone (mail to the operator)")


@pytest.mark.slow
async def test_daemon_serves_after_taking_over_from_the_engine_and_repeats_no_push(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    home = put_entries(comm_home)
    async with engine(home, topic):
        await eventually(lambda: is_begun(home), "the first look")
        mail(home, "first")
        await eventually(lambda: topic.requests, "the push")
        daemon = await asyncio.create_subprocess_exec(SOTD, "run", env=environ(topic), stderr=subprocess.DEVNULL)
    try:
        mail(home, "second")
        await eventually(
            lambda: (
                listening_socket.read_socket_owner(home, path())
                == listening_socket.NotifySocketOwner(daemon.pid, "daemon")
            ),
            "the daemon serves",
        )
        await eventually(lambda: len(topic.requests) > 1, "the second push")
        assert await asked(line(fields(PI_TURN))) == ACCEPTED
        await eventually(lambda: len(topic.requests) > 2, "the turn's push")
    finally:
        daemon.send_signal(signal.SIGTERM)
        assert await daemon.wait() == 0
    assert sorted(topic.bodies) == ["assistant", "first", "second"]
    assert not os.path.exists(path())


async def test_service_that_ends_while_binding_leaves_no_socket(
    comm_home: Path, topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch
) -> None:
    binds = threading.Event()
    listen = listening_socket.open_notify_socket

    def slow(*given: Any) -> listening_socket.NotifySocket:
        bound = listen(*given)
        binds.set()
        loop.call_soon_threadsafe(duty.cancel)
        time.sleep(0.1)  # the end comes while this thread has not told anybody
        return bound

    monkeypatch.setattr(listening_socket, "open_notify_socket", slow)
    home = put_entries(comm_home)
    loop = asyncio.get_running_loop()
    pusher = _pusher(home, topic, Fleet())
    duty = asyncio.create_task(pusher.serve_hook_push_requests(lambda: None))
    await asyncio.wait({duty})
    assert binds.is_set()
    assert duty.cancelled()
    assert not os.path.exists(path())
    assert listening_socket.read_socket_owner(home, path()) is None
    await pusher.close(1.0)


# -- the registry lock ------------------------------------------------------------------------------------------------


def _pusher(home: CommHome, topic: ScriptedNtfy, fleet: Fleet) -> PushService:
    return PushService(
        home,
        environ(topic),
        settings.PushTarget(topic.url, ""),
        what="daemon",
        fleet=lambda: fleet,
        log_push=lambda *_: None,
        log_status=lambda _: None,
    )


async def two_rounds(home: CommHome, topic: ScriptedNtfy, fleet: Fleet) -> None:
    """Have a notifier look at a fleet twice, as between a start and an end of the engine."""
    pusher = _pusher(home, topic, fleet)
    changed = asyncio.Event()
    rounds = 0

    def well() -> None:
        nonlocal rounds
        rounds += 1

    duty = asyncio.create_task(pusher.send_pushes_for_engine_events(changed, well))
    await eventually(lambda: rounds, "a round")
    changed.set()
    await eventually(lambda: rounds > 1, "another round")
    duty.cancel()
    await asyncio.wait({duty})
    await pusher.close(1.0)


async def test_stuck_lock_is_pushed_once_even_across_a_restart(comm_home: Path, topic: ScriptedNtfy) -> None:
    home = put_entries(comm_home)
    now = home.clock.now()
    wedged = RegistryLockState(
        RegistryLockPhase.HELD, "r", "lab pid 7 start 9", 200, verdict="not here", inspection_count=3, inspected_at=now
    )
    fleet = Fleet(home=home.path, host="box", lock=wedged, mail={OPERATOR: InboxSummary(MailCountStatus.COUNTED)})
    for _ in range(2):
        await two_rounds(home, topic, fleet)
    assert [one.body for one in topic.requests] == ["Held by lab pid 7 start 9 for 3m: not here"]
