"""Typing a prompt into a real terminal, with a scripted agent that logs every byte it gets."""

import asyncio
import json
import os
import sys
from pathlib import Path

import pytest

from sot_tui.engine.prompts import keyboard, typing_attempt, typing_obstacles
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.engine.terminals.capsule.write_results import Written
from sot_tui.engine.terminals.row import NewTerminalSpec, TerminalPhase
from sot_tui.wake import input_box
from sot_tui.wake.screen_lines import read_screen_lines
from tests.support.forking.preloaded import forked_subprocesses
from tests.support.polling import eventually
from tests.terminals.rows.real_rows import DEADLINE_S, install_scripted_agents, start_row_manager

__all__ = ["forked_subprocesses", "start_row_manager"]
pytestmark = pytest.mark.usefixtures("forked_subprocesses")

RULE = "─" * 120
BOX = f"\x1b[?2004h\x1b[2J\x1b[H{RULE}\r\n❯\u00a0\r\n{RULE}\x1b[2;3H"
LIMIT = (
    f"{RULE}\r\n What do you want to do?\r\n\r\n ❯ 1. Stop and wait for limit to reset\r\n   2. Upgrade\r\n\r\n"
    " Enter to confirm · Esc to cancel"
)
PUPPET = """
import json, os, sys, tty
tty.setraw(0)
for output in sys.argv[1:]:
    os.write(1, output.encode())
    with open("agent.log", "a") as log:
        print(json.dumps({"got": os.read(0, 65536).decode()}), file=log)
"""
"""Prints its next argument whenever it gets input, and ends after the last one."""


class Terminal:
    def __init__(self, rows, folder):
        self.rows = rows
        self.folder = folder
        self.id = ""

    async def start(self, *command, shows="❯"):
        self.id = (await self.rows.create_terminal(NewTerminalSpec("api", str(self.folder), command=command))).id
        await eventually(lambda: self.rows.find_terminal(self.id).phase is TerminalPhase.READY)
        await self.wait_for_text(shows)

    async def start_agent(self):
        os.mkfifo(self.folder / "orders")
        await self.start(str(install_scripted_agents(self.folder / "bin") / "claude"))

    async def start_puppet(self, *outputs, shows="❯"):
        await self.start(sys.executable, "-c", PUPPET, *outputs, shows=shows)

    async def wait_for_text(self, words):
        async with asyncio.timeout(DEADLINE_S):
            while words not in "\n".join(read_screen_lines((await self.rows.screens.read_screen(self.id)).screen)):  # noqa: ASYNC110
                await asyncio.sleep(0.02)

    async def press(self, keys):
        await self.rows.screens.type_input(self.id, keys, enter=False)

    async def prompt(self, text, agent="claude"):
        return await keyboard.type_prompt(self.rows, self.id, agent, text)

    def logged(self, key):
        log = Path(self.folder, "agent.log")
        events = map(json.loads, log.read_text().splitlines() if log.exists() else ())
        return [event[key] for event in events if key in event]


@pytest.fixture
async def terminal(start_row_manager, tmp_path, monkeypatch):
    monkeypatch.setattr(typing_attempt, "START_SECS", 0.0)
    async with start_row_manager() as rows:
        yield Terminal(rows, tmp_path)


@pytest.fixture
def impatient(monkeypatch):
    """For a test in which the agent never reacts."""
    monkeypatch.setattr(typing_attempt, "STALLED_SECS", 3.0)


async def test_prompt_is_submitted_once_and_its_control_characters_press_no_keys(terminal):
    await terminal.start_agent()
    assert await keyboard.explain_why_prompt_must_wait(terminal.rows, terminal.id, "claude") == ""
    assert await terminal.prompt("one\x1b[201~\r\ntwo\x15\x03 \x9b201~é\\\n") == DeliveryResult(
        DeliveryStatus.DELIVERED
    )
    assert terminal.logged("submitted") == ["one\ntwo é\\ "]
    assert not terminal.logged("empty_enter")


@pytest.mark.parametrize(
    ("order", "shown", "reason"), [("dialog", "1. Yes", input_box.DIALOG), ("work 600", "esc to", input_box.WORKING)]
)
@pytest.mark.slow
async def test_nothing_is_typed_into_a_dialog_or_a_turn(terminal, order, shown, reason):
    await terminal.start_agent()
    (terminal.folder / "orders").write_text(f"{order}\n")
    await terminal.wait_for_text(shown)
    assert await terminal.prompt("1") == DeliveryResult(DeliveryStatus.NOT_NOW, reason)
    assert not terminal.logged("got")


async def test_nothing_is_typed_into_a_draft(terminal):
    await terminal.start_agent()
    await terminal.press(b"half a thought\x01")
    await terminal.wait_for_text("half a thought")
    assert await terminal.prompt("hello") == DeliveryResult(DeliveryStatus.NOT_NOW, input_box.DRAFT)
    assert "".join(terminal.logged("got")) == "half a thought\x01"


async def test_nothing_is_typed_while_the_user_presses_keys(terminal, monkeypatch):
    monkeypatch.setattr(typing_obstacles, "USER_TYPING_SECS", 600)
    await terminal.start_agent()
    await terminal.press(b"\x01")
    assert await terminal.prompt("hello") == DeliveryResult(DeliveryStatus.NOT_NOW, typing_obstacles.USER_TYPES)


async def test_nothing_is_typed_into_the_shell_below_a_box_that_an_agent_has_left(terminal, monkeypatch):
    monkeypatch.setattr(typing_obstacles, "USER_TYPING_SECS", 0)
    (terminal.folder / "box").write_text(BOX)
    await terminal.start("sh", "-c", "cat box; PS1= exec sh -i")
    async with asyncio.timeout(DEADLINE_S):
        while not (await terminal.rows.screens.read_screen(terminal.id)).signs.at_prompt:  # noqa: ASYNC110
            await asyncio.sleep(0.02)
    assert await terminal.prompt("touch ran\nnow") == DeliveryResult(
        DeliveryStatus.NOT_NOW, typing_obstacles.NOT_RUNNING
    )


@pytest.mark.parametrize("command", ["", "/clear"])
@pytest.mark.slow
async def test_first_prompt_after_a_start_or_a_command_waits_for_a_dialog_that_replaces_the_box(
    terminal, monkeypatch, command
):
    await terminal.start_agent()
    if command:
        assert await terminal.prompt(command) == DeliveryResult(DeliveryStatus.DELIVERED)
        async with asyncio.timeout(DEADLINE_S):
            while await keyboard.explain_why_prompt_must_wait(terminal.rows, terminal.id, "claude"):  # noqa: ASYNC110
                await asyncio.sleep(0.02)
    typed_before = terminal.logged("got")
    monkeypatch.setattr(typing_attempt, "START_SECS", DEADLINE_S)
    screen = terminal.rows.screens.read_screen
    looks = []

    async def slow_start(key):
        looks.append(key)
        if len(looks) == 20:  # well after an agent that has started would have been typed into
            (terminal.folder / "orders").write_text("dialog\n")
        return await screen(key)

    monkeypatch.setattr(terminal.rows.screens, "read_screen", slow_start)
    assert await terminal.prompt("hello") == DeliveryResult(DeliveryStatus.NOT_NOW, input_box.DIALOG)
    assert terminal.logged("got") == typed_before


async def test_enter_is_not_pressed_once_the_user_has_typed_behind_the_paste(terminal, monkeypatch):
    await terminal.start_agent()
    type_on = terminal.rows.screens.type_if_screen_unchanged

    async def then_a_key(*arguments, **options):
        result = await type_on(*arguments, **options)
        if result == Written():
            await terminal.wait_for_text("hello")
            await terminal.press(b" ")
        return result

    monkeypatch.setattr(terminal.rows.screens, "type_if_screen_unchanged", then_a_key)
    assert (await terminal.prompt("hello")).status is DeliveryStatus.UNKNOWN
    assert "\r" not in "".join(terminal.logged("got"))


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("shown", ["something else", "draft hello", f"\x1b[2J\x1b[H{LIMIT}"])
@pytest.mark.slow
async def test_enter_is_not_pressed_unless_the_box_shows_the_text_alone(terminal, shown):
    await terminal.start_puppet(BOX, shown)
    assert (await terminal.prompt("hello")).status is DeliveryStatus.FAILED
    assert terminal.logged("got") == ["\x1b[200~hello \x1b[201~"]


@pytest.mark.usefixtures("impatient")
@pytest.mark.slow
async def test_enter_that_leaves_the_text_in_the_box_is_not_repeated(terminal):
    await terminal.start_puppet(BOX, "hello ", "\x1b[2;3H")
    assert (await terminal.prompt("hello")).status is DeliveryStatus.UNKNOWN
    assert terminal.logged("got")[1:] == ["\r"]


@pytest.mark.parametrize(("text", "status"), [("/exit", DeliveryStatus.DELIVERED), ("hello", DeliveryStatus.UNKNOWN)])
async def test_agent_that_ends_at_enter_has_taken_only_a_command(terminal, text, status):
    await terminal.start_puppet(BOX, f"{text} ")
    assert (await terminal.prompt(text)).status is status


@pytest.mark.slow
async def test_agent_of_the_users_own_is_typed_into_if_it_runs_a_known_program(terminal, monkeypatch):
    monkeypatch.setattr(typing_attempt, "START_SECS", 1.0)
    (terminal.folder / "claude").write_text(PUPPET)
    await terminal.start(sys.executable, "claude", BOX, "hello ", BOX)
    assert await terminal.prompt("hello", "mine") == DeliveryResult(DeliveryStatus.DELIVERED)
