"""An idle agent that does not get its mail needs the user within a minute. Terminal and time are simulated."""

import asyncio
import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import BY_SERVER, BY_SIGNAL_FILE, INTERRUPTED, Session
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import inbox, notice_claims
from sot_tui.engine.wake import stalls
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
        (None, box(), stalls.LEFT_UNREAD),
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
    notice_claims.try_claim(scene.core.home, "one", inbox.count_unread(scene.core.home, "api"))
    assert await scene.find_stall_after(5) == ""


def claude_call(tool, arguments, output, *, failed=True):
    call = {"type": "tool_use", "id": "one", "name": tool, "input": arguments}
    result = {"type": "tool_result", "tool_use_id": "one", "content": output, "is_error": failed}
    return [{"type": "assistant", "message": {"content": [call]}}, {"type": "user", "message": {"content": [result]}}]


def codex_record(**payload):
    return [{"type": "response_item", "payload": payload}]


def show_told_agent(scene, agent, records, at=EPOCH):
    """Show an idle agent that has had its notice, and whose log has these records."""
    log = Path(scene.core.home.path, "log.jsonl")
    log.write_text("".join(json.dumps(record | {"timestamp": format_timestamp(at)}) + "\n" for record in records))
    scene.show(agent=agent, session=Session(agent, "one", channel=BY_SERVER, transcript=str(log)))
    scene.core.update_fleet(mail={"api": InboxSummary(unread=1, oldest=format_timestamp(EPOCH))})
    notice_claims.try_claim(scene.core.home, "one", inbox.count_unread(scene.core.home, "api"))


POLL = {"command": "sot-tui poll"}
MCP_POLL = {"type": "McpToolCall", "id": "exec-1", "server": "sot", "tool": "poll", "status": "failed"}


@pytest.mark.parametrize(
    ("agent", "records", "error"),
    [
        ("claude", claude_call("Bash", POLL, "Exit code 1\nno socket\nin a sandbox"), "no socket in a sandbox"),
        ("claude", claude_call("mcp__sot__poll", {}, "No such tool\x1b[2J"), "No such tool␛[2J"),
        ("claude", claude_call("Bash", {"command": "make test"}, "2 failed"), None),
        ("claude", claude_call("Bash", POLL, "a page of mail", failed=False), None),
        ("codex", codex_record(type="item_completed", item=MCP_POLL | {"error": {"message": "closed"}}), "closed"),
        (
            "codex",
            codex_record(type="custom_tool_call_output", output="Script failed\nOutput:\n`sot-tui poll` rejected"),
            "`sot-tui poll` rejected",
        ),
        (
            "codex",
            codex_record(type="function_call", name="exec_command", arguments='{"cmd": "sot-tui poll"}', call_id="c")
            + codex_record(type="function_call_output", output="approval policy is Never; reject command", call_id="c"),
            "approval policy is Never; reject command",
        ),
        ("codex", [], None),
    ],
)
async def test_agent_that_was_told_and_has_not_read_needs_the_user_until_it_has(scene, agent, records, error):
    show_told_agent(scene, agent, records)
    assert await scene.find_stall_after(20) == ""
    assert await scene.find_stall_after(20) == (f"it could not read it: {error}" if error else stalls.LEFT_UNREAD)
    scene.core.update_fleet(mail={"api": InboxSummary()})
    assert await scene.find_stall_after(0) == ""


async def test_poll_that_failed_before_the_mail_came_is_not_the_cause(scene):
    show_told_agent(scene, "claude", claude_call("Bash", POLL, "no socket"), at=EPOCH - 60)
    assert await scene.find_stall_after(40) == stalls.LEFT_UNREAD


async def test_mail_that_came_late_in_a_turn_is_no_need_while_its_notice_takes_effect(scene):
    scene.show(session=Session("claude", "one", channel=BY_SIGNAL_FILE))
    scene.refuse_wake(policy.VIM, box())
    assert await scene.find_stall_after(60) == ""
    notice_claims.try_claim(scene.core.home, "one", inbox.count_unread(scene.core.home, "api"))
    scene.refuse_wake(None, box())
    assert await scene.find_stall_after(20) == ""


async def test_need_keeps_its_time_over_a_failed_reminder_so_that_it_is_pushed_once(scene):
    await asyncio.sleep(40)
    first = scene.core.fleet.stalled_mail["api"]
    scene.show(WORKING)
    assert await scene.find_stall_after(5) == ""
    scene.show()
    await asyncio.sleep(40)
    assert scene.core.fleet.stalled_mail["api"] == first
