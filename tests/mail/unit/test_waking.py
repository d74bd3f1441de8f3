"""An agent with new mail is woken once, and only if typing is safe. The terminal and the time are simulated."""

import asyncio
import os
from copy import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import conversations
from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import inbox, notice_claims
from sot_tui.engine.client import YesNoUnknown
from sot_tui.engine.terminals.row import Row, TerminalPhase
from sot_tui.engine.wake import typed_notices
from sot_tui.wake.intake import NOT_SHOWN, InputIntake
from sot_tui.wake.prompt import WAKE_LINE
from tests.prompts.delivery.test_typing import CLOSED, ENTER, MOVED, SHOWN, UNSHOWN, Terminal, box, gemini
from tests.prompts.prompt_scene import SESSION
from tests.support.definitions import KnowsBuiltInAgents
from tests.support.fake_system import EPOCH
from tests.support.screens.fleets import inbox_message
from tests.support.simulated_engine import run_inline

pytestmark = [pytest.mark.guard, pytest.mark.shorten(typed_notices, SCREEN_POLL_SECS=0.8)]

ROW = Row("api", "api", "api", "/src/api", 1, "claude", phase=TerminalPhase.READY, run="first")
WOKEN = [WAKE_LINE, ENTER]
VIM = '{"editorMode": "vim"}'


class Agent(KnowsBuiltInAgents):
    """An idle agent with one unread message, and the service that wakes it."""

    def __init__(self, mail, clock):
        self.mail = mail
        self.home = mail.home.replace(clock=clock)
        self.rows = [ROW]
        self.log = []
        self.sessions = {}
        self.reasons = {}
        self.screens = Terminal(box(), *[box(WAKE_LINE), box()] * 2)
        self.addresses = SimpleNamespace(get_mail_address=lambda _: "api")
        self.service = typed_notices.WakeService(
            self.home,
            os.environ,
            self,
            blocking=run_inline,
            log=lambda line, _good: self.log.append(line),
            on_reasons=lambda reasons: setattr(self, "reasons", reasons),
            get_sessions_with_channel=lambda: self.sessions,
        )
        mail.deliver("api")

    def list_rows(self):
        return self.rows

    @property
    def reason(self):
        return self.reasons["api"].reason if self.reasons else ""

    def read_mail(self):
        inbox.save_read_position(self.home, "api", inbox.read_unread_batch(self.home, "api"))

    def announce_by_hook(self):
        return notice_claims.try_claim(self.home, SESSION.id, inbox.count_unread(self.home, "api"))

    async def check(self, meanwhile=None):
        """Check for mail, call `meanwhile` while the screen is being watched, and return all that was typed so far."""
        signatures = self.service._read_mailbox_fingerprints(("api",))
        self.service.check_all_terminals_for_mail(signatures)
        await asyncio.sleep(1)
        if meanwhile:
            meanwhile()
        self.service.check_all_terminals_for_mail(signatures)
        await asyncio.sleep(11)
        return self.screens.typed


@pytest.fixture
async def agent(mail, simulation):
    agent = Agent(mail, simulation.clock)
    yield agent
    await agent.service.close()


async def test_agent_is_woken_once_for_new_mail(agent):
    agent.rows = [replace(ROW, phase=TerminalPhase.ENDED), ROW]
    assert await agent.check() == await agent.check() == WOKEN
    agent.read_mail()
    await agent.check()
    agent.mail.deliver("api")
    assert await agent.check() == WOKEN * 2


@pytest.mark.parametrize(
    ("rows", "reason"),
    [
        ([ROW, ROW], typed_notices.HANDLE_CONFLICT),
        ([replace(ROW, phase=TerminalPhase.STARTING)], typed_notices.NOT_READY),
        ([replace(ROW, agent="none")], "shell: never typed into"),
    ],
)
async def test_no_key_is_pressed_unless_the_terminal_holds_the_one_ready_agent(agent, rows, reason):
    agent.rows = rows
    agent.screens = Terminal(box(WAKE_LINE))
    assert (await agent.check(), reason in agent.reason) == ([], True)
    agent.read_mail()
    agent.service._first_check_deadlines.clear()
    assert await agent.check() == []


CHANGES = {
    "read": (Agent.read_mail, ""),
    "unreadable registry": (lambda agent: agent.mail.registry.write_text("{"), "registry could not be read"),
    "left": (
        lambda agent: agent.mail.registry.write_text('{"protocol_version": 1, "agents": {}}'),
        typed_notices.NO_ENTRY,
    ),
    "stop hook": (lambda agent: agent.mail.register("api", stop_at=format_timestamp(EPOCH)), "stop hook"),
    "uncounted": (lambda agent: agent.mail.inbox("api").unlink() or agent.mail.inbox("api").mkdir(), "not counted"),
    "closed": (lambda agent: agent.screens.change(CLOSED), "it has ended"),
    "announced": (Agent.announce_by_hook, ""),
}


@pytest.mark.parametrize("name", CHANGES)
async def test_wake_types_nothing_if_an_obstacle_appears_just_before_typing(agent, name):
    (change, reason) = CHANGES[name]
    agent.sessions = {"api": SESSION} if name == "announced" else {}
    assert await agent.check(lambda: change(agent)) == []
    assert "failed" not in agent.reason
    assert await agent.check() == []
    assert reason in agent.reason if reason else not agent.reason


async def test_wake_types_nothing_if_a_turn_has_just_sent_a_heartbeat(agent):
    agent.mail.register("api", floor="user", status_at=format_timestamp(EPOCH))
    assert (await agent.check(), "heartbeat" in agent.reason) == ([], True)


@pytest.mark.parametrize("source", ["screen", "settings", "the terminal's own settings"])
async def test_wake_types_nothing_if_vim_mode_was_seen_or_is_set(agent, tmp_path, source):
    settings = Path(os.environ["HOME"], ".claude.json")
    settings.write_text("{}")
    agent.screens.change(box(below="-- INSERT --") if source == "screen" else box("draft"))
    await agent.check()
    if source == "settings":
        settings.write_text(VIM)
    elif source != "screen":
        os.makedirs(folder := paths.row_folder(os.environ, "api"))
        conversations.store_reported_conversation_id(agent.home, folder, "claude", "0" * 36, str(tmp_path))
        (tmp_path / "settings.json").write_text(VIM)
    agent.screens.change(box())
    assert (await agent.check(), "vim" in agent.reason) == ([], True)


@pytest.mark.parametrize("has_hook", [False, True])
@pytest.mark.parametrize("write", [1, 2, 3])
async def test_wake_still_happens_once_if_the_terminal_refuses_a_write(agent, write, has_hook):
    agent.sessions = {"api": SESSION} if has_hook else {}
    agent.screens._refusals = {write: MOVED}
    assert await agent.check() == WOKEN
    agent.mail.deliver("api")
    assert (await agent.check(), len(agent.log), agent.reason) == (WOKEN * 2, 2, "")


async def test_line_refused_for_newer_mail_is_typed_at_a_later_check(agent):
    await agent.check()
    agent.mail.deliver("api")
    write = agent.screens.type_if_screen_unchanged

    async def refuse(*_, **__):
        agent.screens.change(box("draft"))
        return MOVED

    agent.screens.type_if_screen_unchanged = refuse
    await agent.check()
    agent.screens.type_if_screen_unchanged = write
    agent.screens.change(box())
    assert await agent.check() == WOKEN * 2


@pytest.mark.parametrize("changes", [[box("draft")], [box(WAKE_LINE), {}]], ids=["not alone", "Enter is ignored"])
async def test_line_that_was_not_submitted_is_followed_only_by_enter(agent, changes):
    agent.screens = Terminal(box(), *changes, box())
    typed = list(await agent.check())
    agent.screens.change(box(WAKE_LINE))
    assert (await agent.check(), agent.reason) == ([*typed, ENTER], "")
    agent.mail.deliver("api")
    assert (await agent.check())[len(typed) + 1 :] == [WAKE_LINE]


async def test_enter_still_follows_a_failed_attempt_after_a_hook_announces_newer_mail(agent):
    agent.screens = Terminal(box(), box(WAKE_LINE) | {"no such field": 1}, box())
    assert await agent.check() == [WAKE_LINE]
    del agent.screens._state["no such field"]
    agent.mail.deliver("api")
    agent.sessions = {"api": SESSION}
    agent.announce_by_hook()
    assert await agent.check() == WOKEN


async def test_line_removed_by_the_user_is_not_typed_again_for_the_same_mail(agent):
    agent.screens = Terminal(box(), {})
    assert await agent.check() == await agent.check() == [WAKE_LINE]
    agent.mail.deliver("api")
    assert await agent.check() == [WAKE_LINE] * 2


async def test_enter_on_a_line_left_by_an_earlier_daemon_counts_as_the_wake(agent):
    agent.screens = Terminal(box(WAKE_LINE), box())
    assert await agent.check() == await agent.check() == [ENTER]


async def test_nothing_is_typed_for_an_agent_without_mail(agent):
    agent.read_mail()
    assert (await agent.check(), agent.reason) == ([], "")


async def test_reason_for_a_failed_wake_is_shown_and_logged(agent, monkeypatch):
    message = inbox_message(1, "anna", "hello", 0, inbox="api")
    assert agent.service.was_woken_for_message(message) is YesNoUnknown.UNKNOWN
    agent.screens.read_screen = None
    await agent.check()
    assert agent.service.was_woken_for_message(message) is YesNoUnknown.NO
    monkeypatch.setattr(typed_notices, "SPANS_KEPT", 1)
    agent.service._spans["api"] = [typed_notices.WokenInboxRange(5, 5)]
    assert agent.service.was_woken_for_message(message) is YesNoUnknown.UNKNOWN
    agent.home.clock.advance(typed_notices.LOG_AFTER_SECS)
    await agent.check()
    Path(paths.tui_state_folder(os.environ)).parent.touch()
    await agent.service._save_reasons_for_not_waking()
    assert ("its wake failed" in agent.log[0], len(agent.log)) == (True, 2)


async def test_notice_waits_for_the_typists_turn_and_for_the_last_input_to_be_shown(agent):
    async with agent.screens.typist.turn:
        assert (await agent.check(), agent.reason) == ([], typed_notices.TYPIST_BUSY)
    agent.screens.change(UNSHOWN)
    assert (await agent.check(), agent.reason) == ([], NOT_SHOWN)
    agent.screens.change(SHOWN)
    assert await agent.check() == WOKEN


@pytest.mark.parametrize(("is_ours", "typed"), [(True, [ENTER]), (False, [])])
async def test_notice_with_a_line_break_is_sent_only_if_that_came_from_our_enter(agent, is_ours, typed):
    agent.rows = [replace(ROW, agent="gemini")]
    agent.screens = Terminal(gemini(f"{WAKE_LINE}\r\n   ") | {"intake": InputIntake(is_ours=is_ours)}, gemini())
    assert await agent.check() == typed


@pytest.mark.parametrize(
    "changes",
    [[{}], [box(WAKE_LINE), box() | {"person_s": 0, "later": {"person_s": 3}}]],
    ids=["never shown", "deleted after our Enter"],
)
async def test_notice_that_vanished_unsent_stays_a_reason(agent, changes):
    agent.screens = Terminal(box(), *changes)
    for _ in range(3):
        await agent.check()
    assert agent.reason == typed_notices.NOTICE_GONE


async def test_new_agent_at_an_address_is_told_of_mail_that_the_last_one_left_unread(agent):
    assert await agent.check() == WOKEN
    agent.rows = [replace(ROW, id="another", run="second")]
    assert await agent.check() == WOKEN * 2


@pytest.mark.parametrize(
    ("screen", "is_blocked"),
    [
        (box("half a thought") | {"has_focus": False}, True),
        (box("half a thought") | {"has_focus": True}, False),
        (box("half a thought") | {"has_focus": False, "person_s": 1.0}, False),
        (box(below="esc to interrupt") | {"has_focus": False}, False),
    ],
    ids=["elsewhere", "in the terminal", "typing through the socket", "a turn"],
)
async def test_wake_gives_way_to_the_hook_only_behind_the_draft_of_a_user_who_is_elsewhere(agent, screen, is_blocked):
    agent.screens = Terminal(screen)
    assert await agent.check() == []
    assert await agent.service.is_blocked_in_users_absence("api") == is_blocked
