"""An idle agent whose mail cannot be announced needs the user within a minute. Terminal and time are simulated."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import BY_SERVER, BY_SIGNAL_FILE, INTERRUPTED, Session
from sot_tui.base.clock import format_timestamp
from sot_tui.caller import announced_mail
from sot_tui.comm import inbox
from sot_tui.engine.mail import stalls
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.needs import list_items_needing_user
from sot_tui.fleet.values.mail import InboxSummary, MailNoticeFailure
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.wake import policy, prompt
from sot_tui.wake.intake import NOT_READING, InputIntake
from tests.prompts.delivery.test_typing import Terminal, box
from tests.prompts.prompt_scene import PromptScene
from tests.support.fake_system import EPOCH

pytestmark = pytest.mark.guard

AWAY = {"intake": InputIntake(is_reading=False)}


class Scene(PromptScene):
    def refuse_wake(self, reason, screen):
        terminal = Terminal(screen)
        terminal.fetch_terminal_status = lambda: asyncio.sleep(0, SimpleNamespace(pid=1 << 30))
        self.terminals.get_capsule_client = terminal.get_capsule_client
        self.core.update_fleet(mail_notice_failures={"api": MailNoticeFailure(reason, EPOCH)} if reason else {})

    async def find_stall_after(self, secs):
        await asyncio.sleep(secs)
        needs = list_items_needing_user(self.core.fleet, {}, self.clock.now())
        titles = (need["title"] for need in needs if need["kind"] == "untold")
        return next(titles, "").removeprefix("a message waits: ")


@pytest.fixture
async def scene(simulation, mail):
    scene = Scene(simulation.make_core(home=mail.home))
    mail.deliver("api")
    entry = RegistryEntry("api", host="box", workspace_id="api", last_seen=format_timestamp(EPOCH))
    scene.core.update_fleet(registry_entries={"api": entry}, mail={"api": InboxSummary(unread=1)})
    scene.refuse_wake(None, box())
    scene.core.start_service(stalls.StalledMailWatch(scene.core, scene.services))
    return scene


@pytest.mark.parametrize(
    ("reason", "screen", "stall"),
    [
        (prompt.NO_BOX, {"screen": "Settings"}, stalls.BOX_HIDDEN),
        (prompt.NO_BOX, {"screen": "Settings", "person_s": 3}, ""),
        (prompt.DRAFT, box("mine"), ""),
        (prompt.DRAFT, box(f"{prompt.WAKE_LINE}mine"), stalls.NOTICE_IN_BOX),
        (prompt.DRAFT, box("a new hint") | {"inputs": 0}, stalls.FOREIGN_TEXT),
        (prompt.DRAFT, box("a new hint") | {"intake": InputIntake(is_ours=True)}, stalls.FOREIGN_TEXT),
        (NOT_READING, box() | AWAY, NOT_READING),
        (f"{policy.WORKING} (title)", box(), ""),
        (None, box(), ""),
        (None, box(f"{prompt.WAKE_LINE}\r\n  "), stalls.NOTICE_IN_BOX),
        (NO_PLACE, box(), ""),
        ("its wake failed", box(), "its wake failed"),
    ],
)
async def test_lasting_obstacle_needs_the_user_unless_it_is_their_own_writing(scene, reason, screen, stall):
    scene.refuse_wake(reason, screen)
    assert await scene.find_stall_after(20) == ""
    assert await scene.find_stall_after(20) == stall
    scene.show(WORKING)
    assert await scene.find_stall_after(0) == ""


async def test_open_editor_is_a_draft(scene, monkeypatch):
    monkeypatch.setattr(stalls, "has_editor_open", lambda _: True)
    scene.refuse_wake(NOT_READING, box() | AWAY)
    assert await scene.find_stall_after(200) == ""


async def test_change_of_obstacle_does_not_restart_the_minute(scene):
    scene.refuse_wake(policy.SCREEN_CHANGING, box())
    await asyncio.sleep(20)
    scene.refuse_wake(NOT_READING, box() | AWAY)
    assert await scene.find_stall_after(20) == NOT_READING


async def test_direct_notice_gets_its_chance_first(scene):
    scene.show(session=Session("claude", "one", channel=BY_SIGNAL_FILE))
    scene.refuse_wake(policy.VIM, box())
    assert await scene.find_stall_after(70) == ""
    assert "vim mode" in await scene.find_stall_after(30)


@pytest.mark.parametrize(
    ("channel", "kind", "stall"),
    [
        (BY_SERVER, "", stalls.NOTICE_IGNORED),
        (BY_SERVER, INTERRUPTED, stalls.AFTER_INTERRUPT),
        ("", "", stalls.NO_CHANNEL),
    ],
)
async def test_agent_that_is_not_typed_into_needs_the_user_until_it_was_told(scene, channel, kind, stall):
    scene.show(agent="codex", session=Session("codex", "one", channel=channel, report=StatusReport(IDLE, kind=kind)))
    assert await scene.find_stall_after(40) == stall
    announced_mail.try_claim_unread_mail_notice(scene.core.home, "one", inbox.count_unread(scene.core.home, "api"))
    assert await scene.find_stall_after(5) == ""
