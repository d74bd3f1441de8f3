"""Prompts typed into each real agent: what its API receives, and how its queue behaves."""

import asyncio
import os
import shutil
import subprocess

import pytest

from sot_tui.engine.prompts import keyboard
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.engine.terminals.row import FINAL_PHASES, NewTerminalSpec, TerminalRequestRefused
from sot_tui.wake import dialog, input_box
from sot_tui.wake.screen_lines import read_screen_lines
from tests.support.polling import until
from tests.system.live.fake_api import FAILING_PROMPT, REPLY, SLOW_PROMPT
from tests.system.live.received_prompts import prompts_received
from tests.terminals.rows.real_rows import start_row_manager

__all__ = ["start_row_manager"]

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]
WAIT_SECS = 180
ALWAYS_TYPED = ["gemini", "copilot", "opencode", "pi"]
SOMETIMES_TYPED = ["claude", "codex"]
NEW_CONVERSATION = {"opencode": "/new", "pi": "/new"}
TEXTS = [
    "two lines,\nthe second with 日本語, é and 👩‍👩‍👧",
    "a path that ends in a backslash: C:\\",
    "?",
    "what is in @nts",  # a menu offers notes.md
    "\n".join(f"line {number} of a list" for number in range(40)),
    "one long line " * 700 + "ends here",
]
LONGEST = "".join(f"line {number:5} of the longest prompt, which is one of très many\n" for number in range(1630))


class Typed:
    """A real agent in a terminal of ours, with no engine around it."""

    def __init__(self, rows, row, agent, api):
        self.rows = rows
        self.row = row
        self.agent = agent
        self.api = api

    async def until(self, fact):
        """Wait until a coroutine function returns something true, and return that."""
        try:
            async with asyncio.timeout(WAIT_SECS):
                while not (found := await fact()):
                    assert self.rows.find_terminal(self.row).phase not in FINAL_PHASES, "the agent has ended"
                    await asyncio.sleep(0.2)
        except TimeoutError:
            seen = await self.rows.screens.read_screen(self.row)
            pytest.fail(
                seen.message if isinstance(seen, TerminalRequestRefused) else "\n".join(read_screen_lines(seen.screen))
            )
        return found

    async def prompt(self, text):
        """Try until there is a result, and trust the folder if that is asked."""

        async def attempt():
            if await keyboard.explain_why_prompt_must_wait(self.rows, self.row, self.agent) == input_box.DIALOG:
                seen = await self.rows.screens.read_screen(self.row)
                if dialog.detect_dialog(seen.screen):
                    await self.rows.screens.type_if_screen_unchanged(self.row, b"\r", seen)
                return None
            delivery = await keyboard.type_prompt(self.rows, self.row, self.agent, text)
            return delivery.status is not DeliveryStatus.NOT_NOW and delivery

        return await self.until(attempt)

    async def receives(self, text):
        """Type a prompt, and return what the API gets for it."""
        before = len(prompts_received(self.api))
        assert await self.prompt(text) == DeliveryResult(DeliveryStatus.DELIVERED), text[:40]

        async def received():
            return prompts_received(self.api)[before:]

        (got,) = await self.until(received)
        return got.removesuffix(" ") if self.agent == "opencode" else got  # it adds a space behind a long paste


def without_shared_server(agent):
    usage = subprocess.run([agent, "--help"], capture_output=True, text=True, check=True)
    return [option for option in ("--no-daemon", "--standalone") if option in usage.stdout + usage.stderr]


@pytest.fixture
async def typed(machine, set_up, start_row_manager, agent, look):
    api = set_up(agent)
    (machine.project / "notes.md").touch()
    command = (shutil.which(agent), *without_shared_server(agent))
    size, colours = ((40, 18), {"NO_COLOR": "1"}) if look == "small" else ((110, 35), {})
    async with start_row_manager(environ={**os.environ, **colours}) as rows:
        row = await rows.create_terminal(NewTerminalSpec("api", str(machine.project), command=command, size=size))
        yield Typed(rows, row.id, agent, api)


@pytest.mark.parametrize("look", ["usual", "small"])
@pytest.mark.parametrize("agent", [*SOMETIMES_TYPED, *ALWAYS_TYPED])
async def test_model_gets_the_text_that_was_typed(typed, agent, machine):
    for text in TEXTS:
        assert await typed.receives(text) == text
    tab = "\t" if agent in {"codex", "gemini", "opencode"} else "    "
    assert await typed.receives("a\ttab, and no\x1b[201~\x03 keys") == f"a{tab}tab, and no keys"
    if agent in {"copilot", "pi"}:
        assert (await typed.prompt("!touch ran")).status is DeliveryStatus.FAILED
    else:
        assert (await typed.receives("!touch ran")).lstrip() == "!touch ran"
    assert not (machine.project / "ran").exists()

    assert await typed.prompt(NEW_CONVERSATION.get(agent, "/clear")) == DeliveryResult(DeliveryStatus.DELIVERED)
    assert await typed.receives("a new topic") == "a new topic"
    assert not typed.api.count_in_last_turn("two lines")
    assert len(prompts_received(typed.api)) == len(TEXTS) + 2 + (agent not in {"copilot", "pi"})


@pytest.mark.parametrize("look", ["usual"])
@pytest.mark.parametrize("agent", ["claude", "codex", *ALWAYS_TYPED])
async def test_longest_prompt_arrives_whole(typed, agent):
    got = await typed.receives(LONGEST)
    if agent == "copilot":  # it hands any paste of this size to the model as a file
        with open(got.split('"')[1], encoding="utf-8") as file:  # noqa: ASYNC230
            got = file.read().rstrip()
    assert got == LONGEST.rstrip()


@pytest.mark.parametrize("look", ["usual"])
@pytest.mark.parametrize(("agent", "start"), [("gemini", "/mem"), ("opencode", "/ne")])
async def test_enter_picks_no_other_command_from_a_menu(typed, start):
    delivery = await typed.prompt(start)
    assert delivery.status is DeliveryStatus.FAILED
    assert "its menu offers" in delivery.reason


@pytest.mark.parametrize("agent", ALWAYS_TYPED)
def test_queue_delivers_in_order_and_waits_for_a_draft_an_esc_and_an_error(machine, set_up, monkeypatch, agent):
    # on a busy machine, some need a minute to start
    monkeypatch.setattr("tests.support.machine.DEADLINE_SECS", WAIT_SECS)
    monkeypatch.setattr("tests.support.polling.DEADLINE_SECS", WAIT_SECS)
    api = set_up(agent)
    row = machine.start_row(agent)

    def describe():
        return f"{prompts_received(api)}\n{line()}\n{row.text()}"

    def line():
        return next((one for one in machine.ask("tui.fleet").get("agents", ()) if one["row"] == row.id), {})

    def prompt(*words):
        return machine.run("prompt", f"@{until(lambda: line().get('handle'))}", *words)

    def heard():
        """Return the last line of each, because opencode 1 repeats a prompt that failed before the next one."""
        return [text.splitlines()[-1].removesuffix(" ") for text in prompts_received(api)]

    def pauses(words):
        until(lambda: words in (line()["queue"]["paused"] or ""), describe)

    prompt("the first task")
    if agent in {"gemini", "copilot"}:
        row.wait_for_state("blocked")
        row.answer("1")
    row.wait_for_text(REPLY)

    row.type("half a thought")
    row.wait_for_text("half a thought")
    until(lambda: line()["state"] != "working", describe)
    assert "draft" in prompt(SLOW_PROMPT)
    prompt(FAILING_PROMPT)
    prompt("after the esc")
    row.type("\x15")
    until(lambda: api.streaming.is_set() and row.text().count(REPLY) > 1, describe)
    until(lambda: line()["state"] == "working", describe)
    for _ in range(2 if agent in {"copilot", "opencode"} else 1):
        row.type("\x1b[27u" if agent in {"copilot", "opencode"} else "\x1b")
    pauses("you stopped")
    assert heard() == ["the first task", SLOW_PROMPT]

    prompt("a correction")  # an idle agent gets a new prompt ahead of the paused ones, which stay paused
    until(lambda: "a correction" in heard() and line()["state"] != "working", describe)
    pauses("you stopped")
    prompt("--resume")
    pauses("failed")
    prompt("--resume")
    for text in (NEW_CONVERSATION.get(agent, "/clear"), "a new topic"):
        prompt(text)
    until(lambda: "a new topic" in heard(), describe)
    assert heard() == ["the first task", SLOW_PROMPT, "a correction", FAILING_PROMPT, "after the esc", "a new topic"]
    assert not api.count_in_last_turn("the first task")
