"""The text box's completions, recall and attachments, in the prompt box, the start form and a message."""

import re
from pathlib import Path

import pytest
from textual.events import Paste

from sot_tui.agents.prompts.syntax import list_attachments
from sot_tui.engine.client import (
    AttachmentReport,
    CheckAttachments,
    CompleteWord,
    Completion,
    Completions,
    CreateRow,
    SendPrompt,
)
from sot_tui.screens.text_box.attaching import open_local_store
from tests.prompts.images import write_png
from tests.prompts.screens.test_prompt_box import IDLE, burst, prompts, typed
from tests.support.screens.scenes import open_scene, press
from tests.support.sweeps import sweep

OFFERS = {
    "@": (Completion("@src/cart.py"), Completion("@[b]cars.md")),
    "/": (Completion("/compact", "Summarize"),),
    "#": (Completion("#12\n> Tax is wrong\n", "Tax is wrong", "#12"),),
}


async def offer(command):
    return Completions(OFFERS[command.word[0]])


async def sees(one, text):
    await one.until(lambda: text in one.screen_text(), text)


async def paste(one, text):
    one.app.post_message(Paste(str(text)))
    await press(one)


OPENING_KEYS = {"prompt": ["r"], "task": ["n"], "message": ["c", *"a-box", "enter"]}


@sweep(
    kind=OPENING_KEYS,
    size=[(50, 20), (120, 40)],
    in_gate=[("prompt", (120, 40)), ("task", (50, 20)), ("message", (50, 20))],
)
async def test_each_box_completes_by_key_and_by_click_and_has_the_same_new_line(kind, size):
    async with open_scene(IDLE, size) as one:
        one.engine.answers[CompleteWord] = offer
        await press(one, *OPENING_KEYS[kind])
        box = one.app.focused
        await burst(one, *"@c", "tab", "ctrl+j", "@")
        await sees(one, "@[b]cars.md")
        await press(one, "down", "enter", *"#12")
        await sees(one, "#12  Tax is wrong")
        await one.pilot.click(box.menu, offset=(3, 1))
        await press(one, "@")
        await sees(one, "tab completes")
        await press(one, "escape")
        assert (box.text, one.app.focused) == ("@src/cart.py \n@[b]cars.md #12\n> Tax is wrong\n@", box)
        assert "tab completes" not in one.screen_text()


async def test_enter_sends_what_was_typed_although_a_completion_is_offered():
    async with open_scene(IDLE) as one:
        one.engine.answers[CompleteWord] = offer
        await press(one, "r", *"/co")
        await sees(one, "/compact  Summarize")
        await press(one, "enter")
        await sees(one, "Sent your prompt")
        assert (prompts(one.engine), "Summarize" in one.screen_text()) == ([("row:a", "/co")], False)


async def test_up_recalls_prompts_of_an_earlier_dashboard_and_never_replaces_an_edit():
    for text in ("one", "two"):
        async with open_scene(IDLE) as one:
            await press(one, "r", *text, "enter")
            await sees(one, "Sent your prompt")
    async with open_scene(IDLE) as one:
        await press(one, "r")
        for keys, text in [("up", "two"), ("up up", "one"), ("down down", ""), ("up s up up", "twos")]:
            await press(one, *keys.split())
            assert typed(one) == text


async def test_dropped_files_become_attachments_and_a_missing_one_stays_text(tmp_path):
    shot = write_png(tmp_path / "my shot.png")
    log = tmp_path / "run.log"
    log.write_text("failed")
    async with open_scene(IDLE) as one:
        await press(one, "r")
        await paste(one, shot)
        await sees(one, "[Image my-shot.png ")
        await press(one, "backspace", "backspace", "@")
        await paste(one, log)
        await paste(one, log)
        await paste(one, " /gone.png")
        await sees(one, "Not attached: /gone.png could not be read")
        assert re.fullmatch(rf"\[File run.log \w+\] {log} /gone.png", typed(one))
        await press(one, "enter")
        await sees(one, "Sent your prompt")
        assert [command.attach for command in one.engine.commands_of_type(SendPrompt)] == [True]


async def test_clipboard_image_becomes_part_of_a_task(tmp_path, monkeypatch):
    shot = write_png(tmp_path / "shot.png")
    reader = Path.home() / "wl-paste"
    reader.write_text(f"#!/bin/sh\ncat {shot}")
    reader.chmod(0o700)
    monkeypatch.setenv("PATH", str(reader.parent), prepend=":")
    monkeypatch.setenv("SSH_TTY", "/dev/pts/1")
    for name in ("DISPLAY", "WAYLAND_DISPLAY"):
        monkeypatch.delenv(name, raising=False)
    async with open_scene(IDLE) as one:
        await press(one, "n", "ctrl+v")
        await sees(one, "your clipboard cannot be read from here")
        monkeypatch.setenv("WAYLAND_DISPLAY", "none")
        await press(one, "ctrl+v", "ctrl+s")
        await one.until(lambda: one.engine.commands_of_type(CreateRow))
        (image,) = list_attachments(one.engine.commands_of_type(CreateRow)[0].task)
    assert image.digest == open_local_store().add_file(str(shot)).digest


@pytest.mark.parametrize(("key", "command"), [("r", SendPrompt), ("n", CreateRow)])
async def test_text_is_held_back_once_if_its_warning_was_not_on_the_screen(key, command):
    async with open_scene(IDLE) as one:
        one.engine.answers[CheckAttachments] = AttachmentReport(succeeded=True, message="It gets only the path")
        await burst(one, key, *"@a.py", "ctrl+s")
        await sees(one, "It gets only the path")
        assert not one.engine.commands_of_type(command)
        await press(one, "ctrl+s")
        await one.until(lambda: one.engine.commands_of_type(command))


async def test_prompt_is_not_sent_if_its_files_cannot_be_checked():
    async with open_scene(IDLE) as one:
        one.engine.answers[CheckAttachments] = AttachmentReport.failure("atlas is offline")
        await press(one, "r", *"@a.py", "space")
        await sees(one, "Files cannot be attached: atlas is offline")
        await press(one, "enter")
        await sees(one, "Not sent to Claude Code in a: atlas is offline")
        assert not one.engine.commands_of_type(SendPrompt)
