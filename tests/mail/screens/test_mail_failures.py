"""The screens for mail and drafts send, delete and mark only what the user asked for, and show failures."""

import asyncio
from copy import replace

import pytest

from sot_tui.engine.client import (
    CreateTempFileForEditor,
    EditorTempFile,
    ListThreads,
    MailSearchPosition,
    MailSearchResult,
    MarkMessagesShown,
    MessageBody,
    ReadAndDeleteEditorFile,
    ReadMessage,
    ReadThread,
    SearchMail,
    SendBroadcast,
    SendMessage,
    ThreadList,
    ThreadPage,
    ThreadSummary,
)
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.machines.status import MachineOutage
from sot_tui.screens.mail import compose, editor, listings
from sot_tui.screens.mail.drafts import Draft
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.mail.unsent import AgentPicker, DraftsScreen
from sot_tui.screens.text_box import sanitized
from tests.mail.unit.test_sending_drafts import FAILURE, A, Engine, write_message, write_prompt
from tests.support.screens.fleets import NOW, agents, entry, inbox_message
from tests.support.screens.mail_fixtures import body, compose_area, index, page_texts, visible_index_lines
from tests.support.screens.scenes import open_scene, press

pytestmark = [pytest.mark.guard, pytest.mark.shorten(compose, AUTOSAVE_SECS=600)]

SIZE = (70, 24)
CLEAR = "\x1b[2J"


async def show(one, screen):
    await one.app.push_screen(screen)
    await press(one)
    return screen


async def test_composed_message_goes_to_the_typed_address_and_is_kept_until_sent(monkeypatch):
    async def send():
        screen.action_send()
        await press(one)
        return one.widget_text("#compose-result")

    async def address(handle):
        screen.query_one("#compose-to").value = handle
        await press(one)
        return one.widget_text("#compose-live")

    engine = Engine()
    others = agents({"old": entry(seen=9000), "a": entry(seen=9000)})
    engine.show(engine.fleet.replace(registry_entries={**engine.fleet.registry_entries, **others}))
    monkeypatch.setattr(sanitized, "PASTE_LIMIT", 4)
    async with open_scene(engine, SIZE) as one:
        window = one.app.machine_state
        screen = await show(one, compose.compose_new_message(window))
        assert "choose a recipient" in await send()
        await address("a")
        await press(one, "enter")
        assert "offline" in one.widget_text("#compose-live")
        assert "not known here" in await address("nobody")
        window.outage = MachineOutage("box", "offline", "", NOW, NOW)
        assert "keeps the draft" in await address("a-box")
        window.outage = None
        assert "is empty" in await send()

        await compose_area(one).paste("too long")
        compose_area(one).set_text("mine")
        await press(one)
        assert "Only the first" in one.widget_text("#compose-result")
        screen.action_back()
        await press(one)
        assert (engine.stored, engine.commands_of_type(SendMessage)) == (["mine"], [])

        screen = await show(one, compose.compose_new_message(window))
        monkeypatch.setattr(compose, "AUTOSAVE_SECS", 0.001)
        await press(one, "1")
        await one.until(lambda: engine.stored == ["mine1"])
        engine.refusing = {SendMessage}
        assert "it broke" in await send()
        engine.refusing = set()
        release = asyncio.Event()
        engine.held[SendMessage] = release
        await send()
        await press(one, "2")
        release.set()
        await press(one)
        assert (one.app.screen, engine.commands_of_type(SendMessage)) == (screen, [SendMessage("a-box", "mine1")])


async def test_unfinished_unconfirmed_or_orphaned_draft_is_not_sent_or_deleted():
    async def select(draft):
        screen.on_screen_resume()
        index(one).select_key(f"s{draft.slot}")
        await press(one)
        return screen.explain_why_action_unavailable("send")

    async def cancel(answer):
        await press(one)
        assert one.app.screen is not screen
        one.app.screen.dismiss(answer)
        await press(one)

    engine = Engine()
    async with open_scene(engine, SIZE) as one:
        window = one.app.machine_state
        screen = await show(one, DraftsScreen(window))
        assert "no drafts" in screen.explain_why_action_unavailable("delete")

        message = write_message(window, f"mine{CLEAR}")
        assert "Open this draft" in await select(message)
        message.send_error = CLEAR
        message.sending = True
        assert "being sent" in await select(message)
        screen._show_preview()
        assert "\x1b" not in one.widget_text("#letter-head") + "".join(visible_index_lines(one))
        message.sending = False
        message.to = ""
        message.text = "mine"
        screen.action_delete()
        await cancel(0)
        screen.action_send()
        await cancel(None)

        orphan = write_prompt(window, "row:gone")
        orphan.send_error = "Not sent"
        assert "agent is gone" in await select(orphan)
        screen.action_open_draft()
        await press(one)
        assert isinstance(one.app.screen, AgentPicker)
        await cancel("")

        broadcast = window.dashboard.drafts.get_or_add_draft(
            Draft("all", text="to all", send_error="Not sent", to_all=True)
        )
        await select(broadcast)
        screen.action_send()
        await press(one)
        screen = one.app.screen
        screen.action_send()
        await cancel(0)
        engine.show(engine.fleet.replace(registry_entries={}))
        screen.action_send()
        await press(one)
        assert "nobody to write to" in one.widget_text("#compose-result")
        assert engine.commands_of_type(SendMessage) == engine.commands_of_type(SendBroadcast) == []
        assert [window.dashboard.drafts.get(draft.slot) for draft in (message, orphan)] == [message, orphan]
        assert A not in orphan.recipients


def offer_threads(engine, *messages):
    """Give the engine one thread for each message."""
    pages = {message.thread: ThreadPage((message,)) for message in messages}
    engine.answers[ListThreads] = ThreadList(tuple(ThreadSummary(message.thread, message) for message in messages))
    engine.answers[ReadThread] = lambda command: asyncio.sleep(0, pages[command.thread])


async def test_unreadable_mail_is_not_shown_as_empty(monkeypatch):
    engine = Engine()
    first = inbox_message(1, "anna", "hello", 0)
    engine.answers[ListThreads] = ThreadList(error="it is unreadable")
    async with open_scene(engine, SIZE) as one:
        screen = await show(one, MessagesScreen(one.app.machine_state))
        await one.until(lambda: one.widget_text("#mail-problems") == "it is unreadable")
        assert "No message is selected" in screen.explain_why_action_unavailable("copy")
        assert "No messages" not in one.screen_text()

        offer_threads(engine, first)
        screen.action_reload()
        await one.until(lambda: page_texts(one) == ["hello"] and not one.widget_text("#mail-problems"))
        engine.answers |= {ListThreads: ThreadList(error="it broke"), ReadThread: ThreadPage(error="so did this")}
        screen.action_reload()
        await one.until(lambda: one.widget_text("#thread-notice") == "so did this")
        assert (page_texts(one), len(index(one).line_keys)) == (["hello"], 1)

        monkeypatch.setattr(listings, "MAX_RESULTS", 1)
        engine.answers[SearchMail] = MailSearchResult((first,), MailSearchPosition(("a",)), ("a is unreadable",))
        screen.action_sent()
        await one.until(lambda: one.widget_text("#mail-problems").startswith("stopped at 1;"))
        assert one.widget_text("#mail-problems").endswith("a is unreadable")


async def test_reading_or_copying_gives_the_selected_message_escaped_and_reports_any_cut(monkeypatch):
    async def select(position, words):
        index(one).select_key(index(one).line_keys[position])
        await one.until(lambda: words in body(one))

    async def act(name):
        await screen.action_act(name)
        await press(one)
        return one.app.dashboard.last_outcome

    async def read_slowly(_command):
        await release.wait()
        return MessageBody("all of 2", 100)

    engine = Engine()
    release = asyncio.Event()
    long = [replace(inbox_message(line, f"agent{line}", f"start {line}", line), chars=100) for line in (2, 3)]
    offer_threads(engine, inbox_message(1, "../x", f"text{CLEAR}", 0), *long)
    monkeypatch.setattr(editor, "edit_file", lambda *_: asyncio.sleep(0, ""))
    async with open_scene(engine, SIZE) as one:
        screen = await show(one, MessagesScreen(one.app.machine_state))
        await one.until(lambda: "text" in body(one))
        assert "nobody here to reply to" in screen.explain_why_action_unavailable("reply")
        await act("copy")
        assert "\x1b" not in one.app.clipboard + body(one) + "".join(visible_index_lines(one))

        engine.answers[ReadMessage] = read_slowly
        await select(1, "Loading the rest")
        await select(0, "text")
        release.set()
        await press(one)
        assert "all of 2" not in body(one)
        engine.answers[ReadMessage] = MessageBody(error="it is gone")
        await select(2, "it is gone")
        assert "start 3" in body(one)
        assert (await act("copy")).message == "it is gone"
        engine.answers[ReadMessage] = MessageBody("a part", 100)
        assert not (await act("copy")).succeeded

        engine.answers[CreateTempFileForEditor] = EditorTempFile(error=FAILURE.message)
        assert await act("open_editor") == FAILURE
        file = engine.answers[CreateTempFileForEditor] = EditorTempFile("/message.txt")
        await act("open_editor")
        assert engine.commands_of_type(ReadAndDeleteEditorFile) == [ReadAndDeleteEditorFile(file)]


@pytest.mark.parametrize("obstacle", ["none", "covered", "read-only"])
async def test_message_is_not_marked_under_another_screen_or_in_a_read_only_window(obstacle):
    engine = Engine()
    offer_threads(engine, inbox_message(1, "anna", "hello", 0))
    async with open_scene(engine, SIZE) as one:
        screen = await show(one, MessagesScreen(one.app.machine_state))
        await one.until(lambda: "hello" in body(one))
        if obstacle == "covered":
            await show(one, DraftsScreen(one.app.machine_state))
        elif obstacle == "read-only":
            engine.fleet = engine.fleet.replace(role=EngineRole.VIEWER)
        engine.moment += 60
        screen.pane.note_shown_messages()
        await screen.pane.shown.wait_until_stored()
        assert bool(engine.commands_of_type(MarkMessagesShown)) == (obstacle == "none")
