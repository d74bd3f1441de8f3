"""Editing in the prompt box and the queue's dialog: only what the user confirmed is sent, and the rest is kept."""

import asyncio

import pytest
from textual.events import Paste

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import (
    AttachmentReport,
    CheckAttachments,
    CompleteWord,
    Completion,
    Completions,
    EditPrompt,
    RemovePrompt,
    ReschedulePrompt,
    SendPrompt,
    SendPromptResult,
    UploadAttachment,
)
from sot_tui.fleet.planned.conditions import NOW
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.screens import clipboard
from sot_tui.screens.mail import editor
from sot_tui.screens.prompts import box as prompt_box
from sot_tui.screens.prompts.queue_dialog import PromptQueueDialog
from sot_tui.screens.text_box import attaching, box as text_box, prompt_field, recall, sanitized
from tests.mail.unit.test_sending_drafts import FAILURE, FILE, A, B, Engine, write_prompt
from tests.prompts.prompt_scene import LATER
from tests.support.screens.scenes import open_scene, press

pytestmark = [
    pytest.mark.guard,
    pytest.mark.shorten(prompt_box, AUTOSAVE_SECS=600),
    pytest.mark.shorten(text_box, TYPING_SECS=0, ACCEPT_SECS=600),
]

SIZE = (70, 24)
CLEAR = "\x1b[2J"
WARNING = AttachmentReport(succeeded=True, message="There is no such file")


async def open_box(one, text="", key=A):
    await one.nav.prompt_bar.open(write_prompt(one.app.machine_state, key, text=text))
    await press(one)
    return one.nav.query_one(prompt_box.PromptBox)


async def test_text_is_kept_when_the_box_closes_or_shows_another_draft(monkeypatch):
    async def edit_text(*_):
        await editor_closed.wait()
        return "edited", ""

    engine = Engine()
    editor_closed = asyncio.Event()
    monkeypatch.setattr(editor, "edit_text", edit_text)
    monkeypatch.setattr(sanitized, "PASTE_LIMIT", 8)
    async with open_scene(engine, SIZE) as one:
        box = await open_box(one)
        await press(one, "enter", "shift+tab")
        assert (bool(box.draft), box.field.has_focus) == (True, True)

        one.app.post_message(Paste(f"a{CLEAR}bcdefgh"))
        await press(one)
        assert (box.draft.text, "Only the first" in one.widget_text("#prompt-note")) == ("a␛[2Jbc…", True)
        box.show_error(CLEAR)
        box.set_border_title_and_hint(CLEAR)
        assert "\x1b" not in one.widget_text("#prompt-note") + str(box.field.border_title)

        box.run_edit_or_submit_action("open_editor")
        await press(one)
        await open_box(one, "other", B)
        assert engine.stored == ["a␛[2Jbc…"]
        editor_closed.set()
        await press(one)
        assert (box.field.text, engine.stored) == ("other", ["edited"])

        monkeypatch.setattr(prompt_box, "AUTOSAVE_SECS", 0.001)
        await press(one, "s")
        await one.until(lambda: engine.stored == ["edited", "others"])

        await press(one, "ctrl+t", "x", "enter", "escape")
        assert (box.draft.when, one.app.screen) == (NOW, one.nav)
        await press(one, "ctrl+t")
        one.app.screen.dismiss(LATER)
        await press(one)
        assert (box.draft.when, engine.prompted) == (LATER, [])


async def test_prompt_warning_or_failure_is_shown_and_keeps_what_the_user_typed():
    async def send(text, meanwhile=None):
        await open_box(one, text)
        release = engine.held[SendPrompt] = asyncio.Event()
        box.run_edit_or_submit_action("send")
        await press(one)
        if meanwhile:
            await meanwhile()
        release.set()
        await one.until(lambda: not one.app.dashboard.drafts.send_tasks)
        return box.draft and box.draft.text

    engine = Engine()
    engine.put("a", "? make")
    async with open_scene(engine, SIZE) as one:
        box = await open_box(one, "@a.py")
        assert "will not answer" in one.widget_text("#prompt-note")
        engine.answers[CheckAttachments] = WARNING
        await press(one, "enter")
        assert (engine.prompted, box.field.warning) == ([], f"{WARNING.message}.")

        engine.answers[CheckAttachments] = AttachmentReport(succeeded=True)
        release = engine.held[CheckAttachments] = asyncio.Event()
        box.run_edit_or_submit_action("send")
        await one.pilot.pause()
        box.open(write_prompt(one.app.machine_state, B, text="unfinished"))
        assert box.field.warning == ""
        release.set()
        await press(one)
        assert engine.prompted == []

        await open_box(one, "a message", "b-box")
        assert "Message to" in str(box.field.border_title)
        engine.put("b", "-")
        await open_box(one, key=B)
        assert "it has ended" in str(box.field.border_subtitle)

        assert await send("sent") is None
        engine.answers[SendPrompt] = SendPromptResult(succeeded=False)
        assert await send("reopened") == "reopened"
        assert await send("typed since", lambda: press(one, "j")) is None
        assert await send("covered", lambda: one.app.machine_state.open("drafts")) is None


async def test_recall_and_completion_insert_only_what_the_user_picks():
    engine = Engine()
    await recall.remember_prompt("older")
    engine.answers[CompleteWord] = Completions((Completion(f"@a{CLEAR}", CLEAR),), CLEAR)
    async with open_scene(engine, SIZE) as one:
        box = await open_box(one, "mine")
        field = box.field
        await field.run_own_action("suggestion_up")
        assert field.text == "mine"
        field.set_text("")
        await field.run_own_action("suggestion_up")
        field.type_text(" and mine")
        await field.run_own_action("suggestion_down")
        assert field.text == "older and mine"

        field.type_text(" @")
        await one.until(lambda: field.menu.selected)
        assert "\x1b" not in str(field.menu.content)
        release = engine.held[CompleteWord] = asyncio.Event()
        field.type_text("b")
        await one.until(lambda: not engine.held)
        assert not field._accept_completion()
        field.on_blur()
        release.set()
        await press(one)
        assert not field.menu.selected

        field.set_text("")
        field.type_text("@")
        await one.until(lambda: field.menu.selected)
        field.type_text("x")  # the menu has not followed yet
        assert not await field._complete()
        await press(one, "tab")
        assert field.text == "@a␛[2J "
        field.menu.offer(Completions(error=CLEAR))
        assert "\x1b" not in str(field.menu.content)

        field.set_text("")
        field.type_text("@")
        await one.until(lambda: field.menu.selected)
        await press(one, "enter")
        await one.until(lambda: engine.prompted)
        assert engine.commands_of_type(SendPrompt)[0].text == "@"


async def test_user_is_told_if_an_attachment_cannot_be_created_or_uploaded(tmp_path, monkeypatch):
    async def note():
        await press(one)
        return one.widget_text("#prompt-note")

    def refuse():
        raise RefusedError("the clipboard is locked")

    engine = Engine()
    monkeypatch.setattr(clipboard, "read_image", refuse)
    async with open_scene(engine, SIZE) as one:
        field = (await open_box(one)).field
        await field.paste(f"{tmp_path}/missing.png")
        assert ("could not be read" in await note(), field.text) == (True, f"{tmp_path}/missing.png")
        await field.run_own_action("paste_image")
        assert "is locked" in await note()

        engine.answers[CheckAttachments] = WARNING
        for _ in range(2):  # the same text may be for another agent
            field.set_text(f"{FILE} ")
            assert WARNING.message in await note()
        field.set_text("@a.py")
        assert (await field.upload(), await field.upload()) == (False, True)
        engine.answers[CheckAttachments] = AttachmentReport(succeeded=True, missing=(FILE,))
        field.set_text(FILE)
        assert (await field.upload(), "attach it again" in await note()) == (False, True)


def test_paste_that_is_not_a_dropped_image_attaches_nothing(tmp_path):
    (tmp_path / "key").touch()
    (tmp_path / "folder.png").mkdir()
    for pasted in (f"{tmp_path}/key", f"{tmp_path}/folder.png", "file:///a%00.png", "it's /a.png", "b.png /a.png"):
        assert prompt_field._copy_dropped_files(pasted, any_file=False) == []
    assert prompt_field._copy_dropped_files(f"{tmp_path}/key", any_file=True)


async def test_changing_a_queued_prompt_in_the_dialog_loses_nothing_and_does_nothing_unasked():
    def show(*prompts):
        engine.show(engine.fleet.replace(queues={A: PromptQueue(prompts)} if prompts else {}))
        return press(one)

    async def edit(text):
        await dialog.action_act("edit")
        box.field.set_text(text)
        await press(one)

    engine = Engine()
    async with open_scene(engine, SIZE) as one:
        window = one.app.machine_state
        await one.app.push_screen(dialog := PromptQueueDialog(window, window.find_agent_list_entry(A)))
        box = dialog.query_one(prompt_box.PromptBox)
        assert "Nothing is queued" in dialog.explain_why_action_unavailable("edit")
        await show(QueuedPrompt("1", "first", is_sending=True))
        assert "being sent" in dialog.explain_why_action_unavailable("delete")

        await show(QueuedPrompt("1", f"first{CLEAR}"))
        await press(one, "y", "ctrl+t", "escape", "delete")
        one.app.screen.dismiss(0)
        await press(one, "enter")
        assert one.app.dashboard.last_outcome.succeeded
        assert one.app.clipboard == box.field.text == "first␛[2J"
        await press(one, "enter")
        assert [engine.commands_of_type(kind) for kind in (RemovePrompt, ReschedulePrompt, EditPrompt)] == [[]] * 3

        tag = attaching.open_local_store().add("a.txt", b"text").tag
        engine.answers |= {
            CheckAttachments: AttachmentReport(succeeded=True, missing=(tag,)),
            UploadAttachment: FAILURE,
        }
        await edit(tag)
        release = engine.held[UploadAttachment] = asyncio.Event()
        box.run_edit_or_submit_action("send")
        await one.until(lambda: not engine.held)
        assert engine.stored == [tag]
        release.set()
        await press(one)
        assert ([draft.refused for draft in engine.drafts.values()], engine.commands_of_type(EditPrompt)) == (
            ["Your edit was not saved: it broke"],
            [],
        )

        await edit("clicked away")
        dialog.set_focus(dialog.query_one("#queued"))
        await press(one)
        assert engine.stored == ["clicked away"]
        await edit("closed")
        await show()
        assert "left the queue" in str(box.field.border_subtitle)
        await dialog.dismiss()
        await press(one)
        assert engine.stored == ["closed"]
