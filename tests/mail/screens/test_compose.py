"""Writing on a real comm home: what is said before, the one result line, and a draft that nothing loses."""

import asyncio
from pathlib import Path

import pytest
from textual.events import Key, Paste
from textual.widgets import Button, Input

from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import (
    BroadcastResult,
    Command,
    CommandOutcome,
    LoadDrafts,
    SavedDraft,
    SavedDraftList,
    SaveDraft,
    SendBroadcast,
    SendMessage,
)
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.mail.compose import ComposeScreen, make_compose_dialog_for_address
from sot_tui.screens.mail.drafts import Draft, DraftStore
from sot_tui.screens.mail.recipients import suggest_recipient_handles
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.mail.unsent import DraftsScreen
from sot_tui.screens.widgets.lines import LineList
from tests.support.screens.fleets import NOW, ROWS, FakeClient, fleet
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    STALE,
    compose_area,
    index,
    mail_to,
    open_mail,
    read_inbox,
    wait_for_screen,
)
from tests.support.screens.real_engine import OpenDashboard, dashboard, joined_dashboard, put_entries


def receiver(opened: OpenDashboard) -> Input:
    return opened.app.screen.query_one("#compose-to", Input)


def known(opened: OpenDashboard) -> LineList:
    return opened.app.screen.query_one("#compose-known", LineList)


def flat(opened: OpenDashboard) -> str:
    return " ".join(opened.screen_text().replace("│", " ").split())


# -- before it is sent


@pytest.mark.stress
async def test_refused_message_shows_the_reason_and_keeps_the_draft(comm_home: Path) -> None:
    put_entries(comm_home, anna=STALE, bea=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await opened.until(lambda: "@anna is offline and cannot get messages" in opened.screen_text())
        compose_area(opened).text = "are you there?"
        await opened.pilot.click("#compose-send")
        await opened.until(lambda: "FAILED -> @anna: no live session holds @anna" in opened.screen_text())
        assert isinstance(opened.app.screen, ComposeScreen)
        await opened.pilot.press("escape", "r")
        await wait_for_screen(opened, ComposeScreen)
        assert compose_area(opened).text == "are you there?"
        assert "FAILED -> @anna" in opened.screen_text()
        put_entries(comm_home, anna=IDLE)
        await opened.until(lambda: "@anna is online" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert [line["msg"] for line in read_inbox(comm_home, "anna")] == ["are you there?"]


async def test_compose_says_whether_the_typed_recipient_is_known_and_sends(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE, bea=STALE)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("c")
        await wait_for_screen(opened, ComposeScreen)
        assert receiver(opened).has_focus
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "Not sent: choose a recipient first" in opened.screen_text())
        for typed, said in (
            ("@nobody", "@nobody is not known here"),
            ("bea", "@bea is offline and cannot get messages"),
            (ME, "This is your own address"),
            ("@anna", "@anna is online"),
        ):
            receiver(opened).value = typed
            await opened.until(lambda said=said: said in opened.screen_text())  # type: ignore[misc]
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "Not sent: the message is empty" in opened.screen_text())
        await opened.pilot.press("enter", "h", "i", "q")
        assert compose_area(opened).text == "hiq"
        await opened.pilot.press("ctrl+s", "ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert [line["msg"] for line in read_inbox(comm_home, "anna")] == ["hiq"]


# -- completion


def test_completions_list_live_handles_with_prefix_matches_first() -> None:
    assert suggest_recipient_handles(fleet(), "b", NOW) == [
        "Backend-box",
        "Analysis-wt-rot-box",
        "Docs-box",
        "Fresh-box",
        "MyRepo-box",
        "Notes-box",
        "Slow-box",
    ]
    assert suggest_recipient_handles(fleet(), "REPO", NOW) == ["MyRepo-box"]
    assert suggest_recipient_handles(fleet(), "laptop", NOW) == ["Paper-laptop"], "Old-laptop is stale"
    assert "operator-box" not in suggest_recipient_handles(fleet(), "", NOW)


async def test_keyboard_completion_takes_the_highlighted_handle(comm_home: Path) -> None:
    """Handles stand under the field, the state beside each; arrows mark one, tab or enter takes it."""
    put_entries(comm_home, anna=IDLE, ann=IDLE, bob=IDLE, annex=STALE)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("c")
        await wait_for_screen(opened, ComposeScreen)
        await opened.until(lambda: list(known(opened).line_keys) == ["ann", "anna", "bob"])
        await opened.pilot.press("a", "n")
        await opened.until(lambda: list(known(opened).line_keys) == ["ann", "anna"])
        assert "Press tab to accept the selected address" in opened.screen_text()
        await opened.pilot.press("down", "tab")
        assert receiver(opened).value == "anna"
        await opened.until(lambda: "@anna is online" in opened.screen_text())
        assert not known(opened).display
        await opened.pilot.press("tab")
        assert compose_area(opened).has_focus
        await opened.pilot.press("tab", "up")
        assert opened.app.screen.focused is not None
        receiver(opened).focus()
        receiver(opened).value = "bo"
        await opened.until(lambda: list(known(opened).line_keys) == ["bob"])
        await opened.pilot.press("enter")
        assert receiver(opened).value == "bob"
        assert compose_area(opened).has_focus


# -- sending


async def test_recipient_whose_agent_was_just_stopped_is_not_shown_as_online():
    row = ROWS["ws-myrepo-9f31"].replace(phase="stopped", last_session=Session("claude", "s"))
    app = SotApp(FakeClient(fleet(rows={row.id: row})))
    async with app.run_test(size=(80, 24)):
        await app.push_screen(dialog := make_compose_dialog_for_address(app.machine_state, "MyRepo-box"))
        assert "your message resumes it" in dialog._format_recipient_status().plain


async def test_message_is_sent_once_if_send_is_pressed_twice() -> None:
    client = FakeClient(fleet())
    app = SotApp(client)
    answered = asyncio.Event()
    do = client.run_command

    async def slow(command: Command[CommandOutcome]) -> CommandOutcome:
        outcome = await do(command)
        if isinstance(command, SendMessage):
            await answered.wait()
        return outcome

    client.run_command = slow  # type: ignore[assignment, method-assign]  # an answer that takes its time
    async with app.run_test(size=(80, 24)) as pilot:
        app.nav.select("Docs-box")
        await pilot.press("r", "h", "i", "ctrl+s", "ctrl+s")
        assert client.commands_of_type(SendMessage) == [SendMessage("Docs-box", "hi")]
        # Closing the window loses neither the answer nor, when it is a refusal, the draft.
        await pilot.press("escape")
        answered.set()
        await pilot.pause()
        await pilot.pause()
        assert app.dashboard.last_outcome == CommandOutcome(succeeded=True, message="Delivered to @Docs-box")
        assert app.dashboard.drafts.list_unsent() == []


async def test_dialog_of_a_message_sent_under_another_dialog_closes_after_that_one():
    client = FakeClient(fleet())
    app = SotApp(client)
    do = client.run_command

    async def covered_meanwhile(command):
        if isinstance(command, SendMessage):
            await app.push_screen(ConfirmDialog(app.machine_state, "Quit?", (("Agents", "keep running"),), "Quit"))
        return await do(command)

    client.run_command = covered_meanwhile
    async with app.run_test(size=(80, 24)) as pilot:
        app.nav.select("Docs-box")
        await pilot.press("r", "h", "i", "ctrl+s")
        await app.workers.wait_for_complete([worker for worker in app.workers if worker.group == "send"])
        assert [type(screen) for screen in app.screen_stack[-2:]] == [ComposeScreen, ConfirmDialog]
        await pilot.press("escape")
        await pilot.pause()
        assert not isinstance(app.screen, ComposeScreen), "the sent text could be sent again"


async def test_text_written_while_a_message_is_being_sent_stays_a_draft() -> None:
    client = FakeClient(fleet())
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        app.nav.select("Docs-box")
        await pilot.press("r", "h", "i")
        draft = app.dashboard.drafts.get("to:Docs-box")
        assert draft is not None
        assert app.dashboard.drafts.list_unsent() == [], "what is being written is not yet among what is not sent"
        do = client.run_command

        async def written_meanwhile(command: Command[CommandOutcome]) -> CommandOutcome:
            if isinstance(command, SendMessage):
                draft.text += " and more"
            return await do(command)

        client.run_command = written_meanwhile  # type: ignore[assignment, method-assign]
        await pilot.press("ctrl+s")
        await pilot.pause()
        assert app.dashboard.last_outcome == CommandOutcome(succeeded=True, message="Delivered to @Docs-box")
        await pilot.press("escape")
        assert [one.text for one in app.dashboard.drafts.list_unsent()] == ["hi and more"]


async def test_nothing_is_sent_if_the_registry_cannot_be_read(comm_home: Path) -> None:
    """WRI-16: an unreadable registry cannot confirm who the sender is, so the send fails."""
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        compose_area(opened).text = "x"
        (comm_home / "registry.json").write_bytes(b"")
        await opened.pilot.press("ctrl+s")
        wanted = (
            "FAILED -> @anna: the registry could not be read, so identity @operator-box is unverified; nothing was sent"
        )
        await opened.until(lambda: wanted in flat(opened))
        assert not (comm_home / "inbox" / "anna.jsonl").exists()


async def test_control_bytes_in_a_paste_are_made_visible(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        text = compose_area(opened)
        text.post_message(Paste("one\x1b]0;pwned\x07\ntwo"))
        await opened.until(lambda: text.text)
        assert text.text == "one␛]0;pwned␇\ntwo"


@pytest.mark.parametrize(
    "long", ["x" * 100_001, pytest.param("\t\n" * 20_001, marks=pytest.mark.stress)], ids=["line", "tabs"]
)
async def test_overlong_paste_says_that_its_end_is_missing(comm_home: Path, long: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        compose_area(opened).post_message(Paste("short"))
        await opened.until(lambda: compose_area(opened).text)
        assert not opened.widget_text("#compose-result")
        compose_area(opened).post_message(Paste(long))
        await opened.until(
            lambda: opened.widget_text("#compose-result").startswith("Only the first 100,000 characters")
        )


@pytest.mark.parametrize("key", ["r", "c", "b"])
async def test_read_only_dashboard_refuses_to_write_and_says_why(key: str) -> None:
    looks = fleet(role=EngineRole.READ_ONLY, read_only_reason="this dashboard was opened read-only (--readonly)")
    client = FakeClient(looks)
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        app.nav.select("Docs-box")
        await pilot.press(key)
        await pilot.pause()
        assert not isinstance(app.screen, ComposeScreen)
        assert app.dashboard.last_outcome == CommandOutcome(
            succeeded=False, message="this dashboard was opened read-only (--readonly)"
        )
        await pilot.press("m")
        await pilot.pause()
        assert isinstance(app.screen, MessagesScreen)
        await pilot.press(key)
        await pilot.pause()
        assert isinstance(app.screen, MessagesScreen)


# -- to all


async def test_confirmed_broadcast_gives_every_other_handle_a_copy(comm_home: Path) -> None:
    """Asked first, with the number of receivers; Cancel has the focus."""
    put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("b")
        await wait_for_screen(opened, ComposeScreen)
        assert "To 2 agents, all online" in opened.screen_text()
        await opened.pilot.press(*"green", "ctrl+s")
        await wait_for_screen(opened, ConfirmDialog)
        assert "Send this to 2 agents?" in opened.screen_text()
        assert "This wakes nobody" in opened.screen_text()
        assert opened.app.screen.query_one("#confirm-no", Button).has_focus
        await opened.pilot.press("enter")
        await wait_for_screen(opened, ComposeScreen)
        assert read_inbox(comm_home, "anna") == []
        await opened.pilot.press("ctrl+s")
        await wait_for_screen(opened, ConfirmDialog)
        await opened.pilot.press("right", "enter")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.widget_text("#message") == "Delivered to 2 of 2 agents."
        for handle in ("anna", "bob"):
            (line,) = read_inbox(comm_home, handle)
            assert (line["from"], line["to"], line["msg"]) == (ME, "", "green")
        assert read_inbox(comm_home, ME) == []


async def test_resending_a_broadcast_goes_only_to_those_that_refused_it(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE, bob=STALE)
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("b")
        await wait_for_screen(opened, ComposeScreen)
        assert "To 2 agents · 1 is offline and will not get it" in opened.screen_text()
        compose_area(opened).text = "green"
        await opened.pilot.press("ctrl+s")
        await wait_for_screen(opened, ConfirmDialog)
        assert "Offline  1 will not (bob)" in opened.screen_text()
        await opened.pilot.click("#confirm-yes")
        await wait_for_screen(opened, ComposeScreen)
        await opened.until(lambda: "FAILED -> @bob: no live session holds @bob" in opened.screen_text())
        assert "Delivered to 1 of 2 agents." in opened.screen_text()
        assert "To 1 remaining agent" in opened.screen_text()
        put_entries(comm_home, bob=IDLE)
        await opened.until(lambda: "To 1 remaining agent, all online" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await wait_for_screen(opened, ConfirmDialog)
        await opened.pilot.click("#confirm-yes")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert [len(read_inbox(comm_home, handle)) for handle in ("anna", "bob")] == [1, 1]


async def test_broadcast_that_was_never_attempted_goes_to_everyone_next_time() -> None:
    client = FakeClient(fleet())
    refused = "FAILED -> --broadcast: you are not joined; nothing was sent"
    client.answers[SendBroadcast] = BroadcastResult(succeeded=False, message=refused)
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("b", "x", "ctrl+s")
        await pilot.pause()
        await pilot.click("#confirm-yes")
        await pilot.pause()
        assert [draft.send_error for draft in app.dashboard.drafts.list_unsent()] == [refused]
        await pilot.press("ctrl+s")
        await pilot.pause()
        await pilot.click("#confirm-yes")
        await pilot.pause()
        assert client.commands_of_type(SendBroadcast) == [SendBroadcast("x"), SendBroadcast("x")]


# -- drafts


async def test_draft_is_restored_if_the_dashboard_is_closed_while_it_is_written(comm_home: Path) -> None:
    """The header says how much is not sent; the draft comes back with its receiver, its text and its refusal."""
    put_entries(comm_home, anna=STALE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"half a mess", "ctrl+s")
        await opened.until(lambda: "FAILED -> @anna" in opened.screen_text())
        await opened.pilot.press("a", "g", "e")  # and out, before any pause
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: "1 not sent (u)" in opened.widget_text("#top"))
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        assert compose_area(opened).text == "half a message"
        assert "FAILED -> @anna: no live session holds @anna" in opened.screen_text()
        put_entries(comm_home, anna=IDLE)
        await opened.until(lambda: "@anna is online" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav)
        await opened.until(lambda: opened.widget_text("#top").strip() == "Nobody needs you")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: opened.app.machine_state.client is not None)
        assert opened.app.dashboard.drafts.list_unsent() == []
    assert [line["msg"] for line in read_inbox(comm_home, "anna")] == ["half a message"]


async def test_edited_draft_is_saved_soon_without_being_closed(comm_home: Path) -> None:
    """What a crash may cost is half a second."""
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"draft")
        state = comm_home.parent / "state"
        await opened.until(lambda: any('"text": "draft"' in path.read_text() for path in state.rglob("drafts/*.json")))


async def test_all_unsaved_drafts_are_saved_when_the_dashboard_exits() -> None:
    client = FakeClient(fleet())
    box = DraftStore(client, lambda _: None)
    written = box.get_or_add_draft(Draft("to:a", "a", "text"))
    begun = box.get_or_add_draft(Draft("to:b", "b", "> quote", prefill="> quote"))
    await box.save_all()
    await box.save_all()
    assert client.commands == [SaveDraft(written.to_saved_draft())]
    written.text = "more"
    await box.save_all()
    assert client.commands[1:] == [SaveDraft(written.to_saved_draft())]
    assert begun.is_empty


async def test_window_sends_only_its_own_draft_when_two_write_to_one_handle() -> None:
    client = FakeClient(fleet())
    one, two = (DraftStore(client, lambda _: None) for _ in range(2))
    await one.save(one.get_or_add_draft(Draft("to:a", "a", "a long text")))
    short = two.get_or_add_draft(Draft("to:a", "a", "short"))
    await two.save(short)
    await one.load_stored_drafts(reload=True)
    assert {draft.text for draft in one.list_unsent()} == {"short", "a long text"}
    assert await two.send_draft(short)
    assert [kept.text for kept in client.drafts.values()] == ["a long text"]
    await one.load_stored_drafts(reload=True)
    assert [draft.text for draft in one.list_unsent()] == ["a long text"]


async def test_draft_saved_by_an_older_version_is_kept_beside_the_current_one() -> None:
    client = FakeClient(fleet())
    client.answers[LoadDrafts] = SavedDraftList((SavedDraft("to:a", "a", "kept long ago"),))
    box = DraftStore(client, lambda _: None)
    new = box.get_or_add_draft(Draft("to:a", "a", "new"))
    await box.load_stored_drafts()
    assert box.get("to:a") is new
    assert {draft.text for draft in box.list_unsent()} == {"new", "kept long ago"}


async def test_draft_continued_in_two_windows_keeps_both_texts_and_sends_one() -> None:
    client = FakeClient(fleet())
    one, two = (DraftStore(client, lambda _: None) for _ in range(2))
    draft = one.get_or_add_draft(Draft("to:a", "a", "one"))
    await one.save(draft)
    await two.load_stored_drafts()
    (taken,) = two.list_unsent()
    taken.text = "one, edited by two"
    await two.save(taken)
    assert [kept.text for kept in client.drafts.values()] == ["one, edited by two"]
    draft.text = "one, and more"
    await one.save(draft)
    assert await one.send_draft(draft)
    await two.load_stored_drafts(reload=True)
    assert [draft.text for draft in two.list_unsent()] == ["one, edited by two"]


@pytest.mark.guard
async def test_draft_sent_by_another_window_is_not_resent_unless_asked_twice() -> None:
    client = FakeClient(fleet())
    said: list[CommandOutcome] = []
    one, two = (DraftStore(client, said.append) for _ in range(2))
    draft = one.get_or_add_draft(Draft("to:a", "a", "text"))
    await one.save(draft)
    await two.load_stored_drafts()
    (same,) = two.list_unsent()
    assert await one.send_draft(draft)
    assert not await two.send_draft(same)
    assert "another window has already sent or deleted it" in said[-1].message
    assert client.commands_of_type(SendMessage) == [SendMessage("a", "text")]
    assert await two.send_draft(same)
    assert client.commands_of_type(SendMessage) == [SendMessage("a", "text")] * 2


async def test_draft_that_cannot_be_saved_is_reported_and_retried() -> None:
    client = FakeClient(fleet())
    client.answers[SaveDraft] = CommandOutcome(
        succeeded=False, message="this draft could not be kept (No space left on device)"
    )
    said: list[CommandOutcome] = []
    box = DraftStore(client, said.append)
    draft = box.get_or_add_draft(Draft("to:a", "a", "text"))
    await box.save(draft)
    await box.save(draft)
    assert len(client.commands) == 2
    assert [outcome.message for outcome in said] == ["this draft could not be kept (No space left on device)"] * 2


# -- what is not sent


async def test_refused_message_is_listed_as_not_sent_and_a_key_resends_it(comm_home: Path) -> None:
    """A cross, the receiver, the sentence in red; the header of the nav counts it."""
    put_entries(comm_home, anna=STALE, bob=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press("h", "i", "ctrl+s")
        await opened.until(lambda: "FAILED" in opened.screen_text())
        await opened.pilot.press("escape")
        opened.nav.select("bob")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press("b", "e", "g", "u", "n", "escape")
        await opened.until(lambda: "2 not sent" in opened.widget_text("#top"))
        await opened.click_top_bar("not sent")
        await wait_for_screen(opened, DraftsScreen)
        text = opened.screen_text()
        assert "1 failed · 1 unfinished" in text
        assert "FAILED -> @anna: no live session holds @anna" in text
        assert index(opened).line_keys == ("sto:anna", "sto:bob")
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.widget_text("#message") == "FAILED -> @anna: no live session holds @anna")
        put_entries(comm_home, anna=IDLE)
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.widget_text("#message") == "Delivered to @anna")
        await opened.until(lambda: index(opened).line_keys == ("sto:bob",))
        await opened.pilot.press("enter")
        await wait_for_screen(opened, ComposeScreen)
        assert compose_area(opened).text == "begun"
        await opened.pilot.press("ctrl+s")
        await wait_for_screen(opened, DraftsScreen)
        await opened.until(lambda: "No drafts" in opened.screen_text())
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.widget_text("#message") == "There are no drafts")


async def test_deleting_an_unsent_message_asks_first(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press("x", "y", "escape", "u")
        await wait_for_screen(opened, DraftsScreen)
        state = comm_home.parent / "state"
        await opened.until(lambda: len(list(state.rglob("drafts/*.json"))) == 1)
        await opened.pilot.press("delete")
        await wait_for_screen(opened, ConfirmDialog)
        assert "“xy”" in opened.screen_text()
        await opened.pilot.press("enter")
        await wait_for_screen(opened, DraftsScreen)
        assert len(opened.app.dashboard.drafts.list_unsent()) == 1
        await opened.pilot.press("D")
        await wait_for_screen(opened, ConfirmDialog)
        await opened.pilot.click("#confirm-yes")
        await opened.until(lambda: "No drafts" in opened.screen_text())
        assert list(state.rglob("drafts/*.json")) == []


# -- keys that come faster than they are answered


@pytest.mark.stress
async def test_fast_keys_each_reach_the_field_they_are_meant_for(comm_home: Path) -> None:
    """`c`, two letters, tab twice and the text, all before the first of them is answered."""
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        for key in ("c", "a", "n", "tab", "tab", "h", "i"):
            opened.app.post_message(Key(key, key if len(key) == 1 else None))
        await opened.until(lambda: isinstance(opened.app.screen, ComposeScreen) and compose_area(opened).text == "hi")
        assert receiver(opened).value == "anna"


async def test_keys_stay_in_order_while_the_focus_moves(comm_home):
    put_entries(comm_home, anna=IDLE)
    text = "abcdefghijklmnopqrstuvwxyz"
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("c")
        for keys in (("a", "n", "tab", "tab", *text[:9]), *text[9:]):
            for key in keys:
                opened.app.post_message(Key(key, key if len(key) == 1 else None))
            await asyncio.sleep(0)
        await opened.until(lambda: len(compose_area(opened).text) == len(text))
        assert compose_area(opened).text == text


async def test_fast_keys_after_a_slash_go_to_the_search(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, "anna", "first hit", "second hit", sender="bob")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "anna")
        for key in ("slash", "h", "i", "t", "enter", "j"):
            opened.app.post_message(Key(key, key if len(key) == 1 else "/" if key == "slash" else None))
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        await opened.until(lambda: index(opened).has_focus)
        assert opened.app.screen.query_one("#search-words", Input).value == "hit"


@pytest.mark.parametrize(("inbox", "recipient"), [("anna", "anna"), (ME, "")])
async def test_new_message_is_addressed_to_the_agent_whose_inbox_is_open(comm_home, inbox, recipient):
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, inbox)
        await opened.pilot.press("c")
        await wait_for_screen(opened, ComposeScreen)
        assert opened.app.screen.query_one("#compose-to").value == recipient
        assert compose_area(opened).has_focus == bool(recipient)
