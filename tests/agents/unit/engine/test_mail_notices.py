"""The service that tells an idle session of its mail."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.channels import signal_files
from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER, BY_SIGNAL_FILE, INTERRUPTED, Session
from sot_tui.comm import inbox, notice_claims
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.wake import channel_notices as mail_notices
from sot_tui.fleet.values.mail import InboxSummary
from tests.support.simulated_engine import run_inline
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row, running, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


IDLE = Session("codex", "s", "/p", report=StatusReport("idle", "", FILE, NOW), channel=BY_SERVER)
WORKING = IDLE.replace(report=StatusReport("working", "", FILE, NOW))
BLOCKED = IDLE.replace(report=StatusReport("blocked", "", FILE, NOW, "permission"))
STOPPED = IDLE.replace(report=StatusReport("idle", "", FILE, NOW, INTERRUPTED))


class Notices:
    """The notice service, with one unread message for @h. It also stands in for the session watcher and a server."""

    def __init__(self, scene, session=IDLE, *rows):
        scene.write_inbox("h", "hi")
        entry, key = (make_entry(workspace_id="r"), "row:r") if rows else (make_entry(), "h")
        mail = {"h": InboxSummary(unread=1, total=1)}
        self.core = scene.make_core(make_fleet(entry, *rows, sessions={key: session}, mail=mail))
        self.calls = []
        self.reply = True
        self.is_user_elsewhere = False
        self.turn = None
        self.added = []
        self.on_rescan = lambda: None
        self._rescans = 0
        self.run_in_server_thread = run_inline
        self.service = mail_notices.ChannelNoticeService(self.core, self, run_inline, self._is_wake_blocked)

    async def _is_wake_blocked(self, _handle):
        return self.is_user_elsewhere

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

    def find_running_turn(self, _session):
        return self.turn

    def add_notice_to_turn(self, _thread, text):
        self.added.append((self.turn, text))
        if isinstance(self.reply, Exception):
            raise self.reply
        return self.reply

    def set_turn(self, turn, session):
        self.turn = turn
        self.core.update_fleet(sessions={"h": session})

    def queue_message(self, thread, _text):
        self.calls.append(thread)
        if isinstance(self.reply, Exception):
            raise self.reply
        return self.reply


@pytest.mark.parametrize(("reply", "calls"), [(True, 1), (TimeoutError(), 1), (False, 2)])
async def test_notice_is_retried_after_a_pause_only_if_it_was_definitely_refused(scene, reply, calls):
    notices = Notices(scene)
    notices.reply = reply
    await notices.run_for(mail_notices.FIRST_RETRY_SECS * 2)
    assert len(notices.calls) == calls
    assert ("not told" in notices.core.log) == (reply is False)


@pytest.mark.parametrize("obstacle", ["working", "starts to work", "a hook told it", "unreadable", "told by typing"])
async def test_no_turn_is_started_in_a_session_that_is_busy_or_notified_another_way(scene, obstacle):
    notices = Notices(scene, WORKING if obstacle == "working" else IDLE, *[make_row()] * (obstacle == "told by typing"))
    if obstacle == "starts to work":
        notices.on_rescan = lambda: notices.core.update_fleet(sessions={"h": WORKING})
    elif obstacle == "a hook told it":
        count = inbox.count_unread(scene.home, "h")
        notices.on_rescan = lambda: notice_claims.try_claim(scene.home, "s", count)
    elif obstacle == "unreadable":
        Path(scene.home.inbox_path("h")).unlink()
        Path(scene.home.inbox_path("h")).mkdir()
    await notices.run_for(3)
    assert notices.calls == []


@pytest.mark.parametrize(("is_taken", "tries"), [(True, 1), (False, 2)])
async def test_codex_without_a_server_or_a_log_gets_the_notice_as_a_prompt(scene, is_taken, tries):
    notices = Notices(scene, IDLE.replace(channel=BY_QUEUE), make_row(agent="codex"))
    prompts = []

    async def send_prompt(_agent, text, _id):
        prompts.append(text)
        return SimpleNamespace(succeeded=is_taken, message="")

    notices.core.provide(PromptDispatcher, SimpleNamespace(send_prompt=send_prompt))
    await notices.run_for(mail_notices.FIRST_RETRY_SECS * 2)
    assert prompts == [notice_claims.NOTICE] * tries


@pytest.mark.parametrize("is_announced", [True, False])
async def test_signal_file_is_not_touched_for_mail_that_was_already_announced(scene, is_announced):
    notices = Notices(scene, IDLE.replace(channel=BY_SIGNAL_FILE))
    path = scene.write(signal_files.get_signal_file(scene.home, scene.environ, "s").path)
    before = path.stat().st_mtime_ns
    if is_announced:
        notice_claims.try_claim(scene.home, "s", inbox.count_unread(scene.home, "h"))
    await notices.run_for(1)
    assert (path.stat().st_mtime_ns == before) == is_announced


async def test_session_that_takes_over_an_address_inherits_no_notice_backoff(scene):
    notices = Notices(scene)
    notices.reply = False
    async with running(notices.service.run):
        await asyncio.sleep(0.5)
        notices.core.update_fleet(sessions={"h": IDLE.replace(id="new")})
        await asyncio.sleep(1)
    assert notices.calls == ["s", "new"]


async def test_notice_is_not_sent_if_the_service_stops_meanwhile(scene):
    notices = Notices(scene)
    notices.rescan_and_wait = lambda: asyncio.sleep(1)
    await notices.run_for(1.5)
    await asyncio.sleep(5)
    assert notices.calls == []


async def test_notice_is_not_sent_to_an_address_that_has_just_left(scene):
    notices = Notices(scene)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(notices.service.run(lambda: notices.core.update_fleet(registry_entries={})), 3)
    assert notices.calls == []


@pytest.mark.parametrize("session", [WORKING, BLOCKED])
async def test_busy_session_is_told_once_within_its_turn_and_no_hook_repeats_that(scene, session):
    notices = Notices(scene, session)
    notices.turn = "u1"
    async with running(notices.service.run):
        await asyncio.sleep(30)
        assert notice_claims.count_unread_if_unclaimed(scene.home, "h", "s") is None
        notices.core.update_fleet(mail={"h": InboxSummary(unread=0, total=1)})
        notices.set_turn(None, IDLE)
        await asyncio.sleep(30)
    assert (notices.added, notices.calls) == ([("u1", notice_claims.NOTICE)], [])


@pytest.mark.parametrize(
    ("turn", "session"),
    [(None, WORKING), ("u1", WORKING.replace(maybe_left=True)), ("u1", WORKING.replace(channel=BY_QUEUE))],
    ids=["a review", "a thread that was left", "no server"],
)
async def test_turn_that_cannot_take_a_notice_gets_none(scene, turn, session):
    notices = Notices(scene, session)
    notices.turn = turn
    await notices.run_for(3)
    assert (notices.added, notices.calls) == ([], [])


@pytest.mark.parametrize("reply", [True, False, TimeoutError()])
async def test_mail_that_a_turn_leaves_unread_starts_one_more_turn(scene, reply):
    notices = Notices(scene, WORKING)
    notices.turn = "u1"
    notices.reply = reply
    async with running(notices.service.run):
        await asyncio.sleep(30)
        notices.reply = True
        notices.set_turn(None, IDLE)
        await asyncio.sleep(1)
        assert notices.calls == ["s"]
        for turn, session in (("u2", WORKING), (None, IDLE)):
            notices.set_turn(turn, session)
            await asyncio.sleep(30)
    assert (len(notices.added), notices.calls) == (1, ["s"])


@pytest.mark.parametrize("is_stop_seen", [True, False])
async def test_notice_that_an_interrupt_drops_comes_with_the_next_prompt(scene, is_stop_seen):
    notices = Notices(scene, WORKING)
    notices.turn = "u1"
    async with running(notices.service.run):
        await asyncio.sleep(3)
        if is_stop_seen:
            notices.set_turn(None, STOPPED)
            await asyncio.sleep(30)
        notices.set_turn("u2", WORKING)
        await asyncio.sleep(3)
    assert ([turn for turn, _ in notices.added], notices.calls) == (["u1", "u2"], [])


@pytest.mark.parametrize(("has_polled", "count"), [(False, 1), (True, 2)])
async def test_more_mail_in_a_turn_gets_its_own_notice_only_after_a_poll(scene, has_polled, count):
    notices = Notices(scene, WORKING)
    notices.turn = "u1"
    async with running(notices.service.run):
        await asyncio.sleep(3)
        scene.write_inbox("h", "hi", "and more")
        if has_polled:
            scene.write(scene.home.cursor_path("h"), "1")
        notices.core.update_fleet(mail={"h": InboxSummary(unread=2 - has_polled, total=2)})
        await asyncio.sleep(3)
    assert len(notices.added) == count


async def test_notice_within_a_turn_expires_while_its_session_is_out_of_sight(scene):
    notices = Notices(scene, WORKING)
    notices.turn = "u1"
    async with running(notices.service.run):
        await asyncio.sleep(3)
        notices.core.update_fleet(sessions={})
        await asyncio.sleep(3)
        notices.set_turn(None, IDLE)
        await asyncio.sleep(3)
    assert notices.calls == ["s"]


async def test_notice_within_a_turn_leaves_no_claim_when_the_engine_stops(scene):
    notices = Notices(scene, WORKING)
    notices.turn = "u1"
    await notices.run_for(3)
    assert notices.added
    assert notice_claims.count_unread_if_unclaimed(scene.home, "h", "s")


@pytest.mark.parametrize(
    ("is_user_elsewhere", "secs", "is_told"), [(True, 1, True), (False, 55, False), (False, 65, True)]
)
async def test_hook_waits_a_minute_behind_a_draft_only_for_a_user_who_is_there(scene, is_user_elsewhere, secs, is_told):
    notices = Notices(scene, IDLE.replace(agent="claude", channel=BY_SIGNAL_FILE), make_row())
    notices.is_user_elsewhere = is_user_elsewhere
    scene.write(signal_files.get_signal_file(scene.home, scene.environ, "s").path)
    await notices.run_for(secs)
    assert ("through its hook" in notices.core.log) == is_told
