"""A draft stays stored until every recipient has it, reaches each once, and survives other windows."""

import asyncio
from copy import replace

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import (
    UNSENT_PROMPT,
    AttachmentReport,
    CheckAttachments,
    CommandOutcome,
    DeleteDraft,
    LoadDrafts,
    SavedDraft,
    SavedDraftList,
    SaveDraft,
    SendMessage,
    SendPrompt,
    SendPromptResult,
    UploadAttachment,
)
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.mail import compose, quoting
from sot_tui.screens.mail.drafts import Draft, make_draft_key_for_many_recipients
from sot_tui.screens.prompts import recipients, sending
from sot_tui.screens.text_box import attaching, recall
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import FakeClient, inbox_message
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard

A = "row:a"
B = "row:b"
FAILURE = CommandOutcome(succeeded=False, message="it broke")
FILE = "[File a.txt 0123456789ab]"


class Engine(Scene):
    """A scene that refuses the commands in `refusing`, and holds the replies to those in `held`."""

    def __init__(self):
        super().__init__({"a": "o", "b": "o"})
        self.refusing = set()
        self.held = {}

    async def run_command(self, command):
        if {type(command), getattr(command, "to", None)} & self.refusing:
            return command.build_refusal("it broke")
        result = await super().run_command(command)
        if release := self.held.pop(type(command), None):
            await release.wait()
        return result

    async def hold(self, kind, work):
        """Run `work` until it waits for the reply to a command of this kind. Return a function that lets it finish."""

        async def finish():
            release.set()
            return await task

        release = self.held[kind] = asyncio.Event()
        task = asyncio.ensure_future(work)
        while kind in self.held and not task.done():  # noqa: ASYNC110
            await asyncio.sleep(0)
        return finish

    @property
    def stored(self):
        return sorted(draft.text for draft in self.drafts.values())

    @property
    def prompted(self):
        return [command.to for command in self.commands_of_type(SendPrompt)]


@pytest.fixture
def engine(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return Engine()


@pytest.fixture
def window(engine):
    return DashboardState(engine).local


def write_prompt(window, *keys, text="mine"):
    draft = window.dashboard.drafts.get_or_create_prompt_draft(keys or (A,))
    draft.text = text
    return draft


def write_message(window, text="mine"):
    return window.dashboard.drafts.get_or_add_draft(Draft("to:a-box", "a-box", text))


async def open_window(engine):
    window = DashboardState(engine).local
    await window.dashboard.drafts.load_stored_drafts()
    return window, window.dashboard.drafts.list_unsent()


# -- prompts -----------------------------------------------------------------------------------------------------------


async def test_prompt_is_kept_only_for_the_agent_that_refused_it(engine, window):
    engine.refusing = {B}
    draft = write_prompt(window, A, B)
    finish = await engine.hold(SendPrompt, sending.start_sending_draft(window, draft))
    assert (engine.stored, window.dashboard.drafts.list_unsent()) == (["mine"], [])
    assert not await finish()
    _, (stored,) = await open_window(engine)
    assert (stored.recipients, "it broke" in stored.send_error, window.dashboard.drafts.list_unsent()) == (
        (B,),
        True,
        [draft],
    )
    engine.refusing = set()
    engine.answers[SendPrompt] = SendPromptResult(succeeded=True)
    assert await sending.start_sending_draft(window, draft)
    assert (engine.prompted, engine.stored, window.dashboard.last_outcome.message[:6]) == ([A, B], [], "Queued")
    assert await recall.load_recent_prompts() == ("mine",)


@pytest.mark.parametrize(
    ("recipient", "text", "options", "reason"),
    [
        ("@gone/a-box", "mine", {}, "no longer in the list"),
        ("row:gone", "mine", {}, "no longer in the list"),
        ("a-box", FILE, {"attach": True}, "no attachments"),
        ("a-box", "mine", {"when": StartCondition(AT, 2**32)}, "cannot wait"),
        (A, FILE, {"attach": True}, "it broke"),
    ],
)
async def test_prompt_that_cannot_arrive_as_written_is_not_sent(engine, window, recipient, text, options, reason):
    engine.answers[CheckAttachments] = AttachmentReport(succeeded=False, message="it broke")
    assert reason in (await sending.send_prompt_or_message(window, recipient, text, "id", **options)).message
    assert engine.prompted == engine.commands_of_type(SendMessage) == []


async def test_mention_attaches_a_file_only_in_the_users_own_words(engine, window):
    await sending.start_sending_draft(window, write_prompt(window, text="@a.py"))
    await sending.send_prompt_or_message(window, A, "@a.py", "a comment")
    engine.answers[CheckAttachments] = AttachmentReport(succeeded=False, message="it is offline")
    await sending.start_sending_draft(window, write_prompt(window, text="@a.py"))
    assert [command.attach for command in engine.commands_of_type(SendPrompt)] == [True, False]
    assert "cannot be attached: it is offline" in await recipients.find_destination(window, A).fetch_warning("@a.py")


async def test_prompt_is_not_sent_if_an_attachment_upload_fails(engine, window):
    tag = attaching.open_local_store().add("a.txt", b"text").tag
    engine.answers |= {CheckAttachments: AttachmentReport(succeeded=True, missing=(tag,)), UploadAttachment: FAILURE}
    assert not await sending.start_sending_draft(window, write_prompt(window, text=tag))
    assert engine.prompted == []


async def test_retried_prompt_keeps_its_id_unless_the_text_or_draft_differs(engine, window):
    engine.answers[SendPrompt] = SendPromptResult(succeeded=False)
    draft = write_prompt(window)
    for draft.text in ("mine", "mine", "edited"):
        await sending.start_sending_draft(window, draft)
    await window.dashboard.drafts.delete(draft)
    await sending.start_sending_draft(window, write_prompt(window))
    first, retry, *others = (command.id for command in engine.commands_of_type(SendPrompt))
    assert (first == retry, first in others) == (True, False)


async def test_prompt_does_not_overtake_an_earlier_one_that_is_still_being_sent(engine, window):
    finish = await engine.hold(SaveDraft, sending.start_sending_draft(window, write_prompt(window, text="@a.py")))
    second = sending.start_sending_draft(window, write_prompt(window, text="second"))
    await asyncio.gather(finish(), second)
    assert [command.text for command in engine.commands_of_type(SendPrompt)] == ["@a.py", "second"]


async def test_draft_of_a_prompt_says_that_the_engine_was_lost(engine, window):
    async def fail(_command):
        raise RefusedError("the engine is gone")

    engine.answers[SaveDraft] = fail
    draft = write_prompt(window)
    assert not await sending.start_sending_draft(window, draft)
    assert "the engine is gone" in draft.send_error


async def test_closing_the_window_finishes_sending_and_saves_the_other_drafts(engine, window):
    write_prompt(window, B, text="unfinished")
    sending.start_sending_draft(window, write_prompt(window))
    await window.dashboard.save_before_exit()
    assert (engine.prompted, engine.stored) == ([A], ["unfinished"])


async def test_late_reply_that_confirms_a_prompt_drops_only_that_agent_from_the_draft(engine, window):
    async def learn(command, machine=""):
        await sending.update_drafts_after_late_success(window.dashboard.drafts, machine, command)
        return draft.recipients

    engine.answers[SendPrompt] = SendPromptResult(succeeded=False)
    draft = write_prompt(window, A, B)
    await sending.start_sending_draft(window, draft)
    first, second = engine.commands_of_type(SendPrompt)
    draft.is_editing = True
    assert await learn(first) == (A, B)
    draft.close_box = lambda: setattr(draft, "is_editing", False)
    assert await learn(SendMessage(A, "mine")) == await learn(first, "atlas") == (A, B)
    assert (await learn(first), engine.stored) == ((B,), ["mine"])
    assert (await learn(second), engine.stored) == ((), [])


async def test_prompt_draft_lookup_ignores_other_agents_messages_and_edits(window):
    write_prompt(window, B)
    window.dashboard.drafts.get_or_add_draft(Draft("all", text="a broadcast", to_all=True, recipients=(A,)))
    window.dashboard.drafts.get_or_create_queued_prompt_edit("id", A, "queued").text = "an edit"
    assert window.dashboard.drafts.get_or_create_prompt_draft((A,)).text == ""


async def test_prompt_follows_a_restarted_agent_and_a_message_stays_a_message(engine, window):
    def run_as(pid):
        engine.show(engine.fleet.replace(sessions={"session:claude:one": Session("claude", "one", pid=pid)}))
        return window.find_agent_list_entry("session:claude:one")

    recipients.get_prompt_draft(window, [run_as(7)]).text = "mine"
    assert recipients.get_prompt_draft(window, [run_as(8)]).text == "mine"
    write_prompt(window, "a-box")
    assert recipients.get_prompt_draft(window, [window.find_agent_list_entry(A)]).text == ""
    assert recipients.find_destination(window, "a-box") is None
    engine.make_peers("b")
    engine.show(engine.fleet.replace(registry_entries={}))
    assert recipients.make_draft_for_agent(window.find_agent_list_entry(B), "slot", "").recipients == ()


@pytest.mark.parametrize("refusing", [set(), {SaveDraft}])
async def test_draft_given_to_another_agent_is_removed_only_once_the_new_one_is_saved(engine, window, refusing):
    await window.dashboard.drafts.save(draft := write_message(window))
    engine.refusing = refusing
    assert ((await window.dashboard.drafts.convert_to_prompt(draft, B)).text, engine.stored) == ("mine", ["mine"])


# -- messages ----------------------------------------------------------------------------------------------------------


async def test_failed_message_is_kept_even_if_it_is_only_the_quote(engine, window):
    engine.refusing = {SendMessage}
    draft = write_message(window)
    draft.prefill = draft.text
    assert not await window.dashboard.drafts.send_draft(draft)
    assert (engine.stored, "it broke" in draft.send_error) == (["mine"], True)
    engine.refusing = set()
    assert (await window.dashboard.drafts.send_draft(draft), engine.stored) == (True, [])
    draft.prefill = ""
    await window.dashboard.drafts.save(draft)
    assert engine.stored == []


async def test_message_edited_or_resent_while_sending_goes_once_and_the_edit_is_kept(engine, window):
    finish = await engine.hold(SendMessage, window.dashboard.drafts.send_draft(draft := write_message(window)))
    assert not await window.dashboard.drafts.send_draft(draft)
    draft.text = "more"
    await finish()
    assert (len(engine.commands_of_type(SendMessage)), engine.stored) == (1, ["more"])


async def test_retry_of_a_message_goes_only_to_the_recipients_that_missed_it(engine, window):
    handles = ("a-box", "b-box", "@atlas/c-box")
    draft = Draft(make_draft_key_for_many_recipients(handles), text="mine", to_all=True, recipients=handles)
    engine.refusing = {"b-box"}
    assert not await window.dashboard.drafts.send_draft(window.dashboard.drafts.get_or_add_draft(draft))
    assert (draft.recipients, "not connected" in draft.send_error) == (handles[1:], True)


def test_quote_shows_that_the_original_has_control_characters_or_is_cut(window):
    message = inbox_message(1, "anna", "one\x1b[2J\n" * 40, 0)
    quote = quoting.quote_message(replace(message, at="\x1b[2J"), user="me")
    assert ("\x1b" in quote, "> […]" in quote) == (False, True)
    compose.make_dialog_quoting_agent_question(window, "anna", "Which?\x1b[2J")
    assert "\x1b" not in window.dashboard.drafts.get("to:anna").text


# -- several windows ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_prompt", [False, True])
async def test_draft_sent_by_another_window_is_sent_again_only_on_request(engine, window, is_prompt):
    async def send():
        return await (
            sending.start_sending_draft(window, draft) if is_prompt else window.dashboard.drafts.send_draft(draft)
        )

    await window.dashboard.drafts.save(draft := write_prompt(window) if is_prompt else write_message(window))
    engine.drafts.clear()
    assert (await send(), await send()) == (False, True)


async def test_both_versions_of_a_draft_edited_in_two_windows_are_kept(engine, window):
    await window.dashboard.drafts.save(first := write_message(window))
    other, (second,) = await open_window(engine)
    third = DashboardState(engine).local
    first.text = "first"
    second.text = "second"
    await other.dashboard.drafts.save(second)
    await window.dashboard.drafts.save(first)
    await third.dashboard.drafts.save(write_message(third, "third"))
    assert engine.stored == ["first", "second", "third"]


async def test_failed_draft_save_keeps_the_old_copy_and_is_retried(engine, window):
    await window.dashboard.drafts.save(write_message(window))
    other, (draft,) = await open_window(engine)
    draft.text = "edited"
    engine.refusing = {SaveDraft}
    await other.dashboard.drafts.save(draft)
    assert (engine.stored, other.dashboard.last_outcome.succeeded) == (["mine"], False)
    engine.refusing = set()
    await other.dashboard.drafts.save(draft)
    assert "edited" in engine.stored


@pytest.mark.parametrize("state", ["deleted", "stored", "open", "edited", "unreadable"])
async def test_reload_drops_a_draft_only_if_it_was_certainly_deleted(engine, window, state):
    await window.dashboard.drafts.save(draft := write_message(window))
    draft.is_editing = state == "open"
    draft.text = "edited" if state == "edited" else draft.text
    if state != "stored":
        engine.drafts.clear()
    if state == "unreadable":
        engine.answers[LoadDrafts] = SavedDraftList(errors=("it broke",))
        assert not await window.dashboard.drafts.was_sent_or_deleted_elsewhere(draft)
        assert (await open_window(engine))[0].dashboard.last_outcome.message == "it broke"
    await window.dashboard.drafts.load_stored_drafts(reload=True)
    assert window.dashboard.drafts.list_unsent() == [draft] * (state not in {"deleted", "open"})
    assert (window.dashboard.drafts.get(draft.slot) is None) == (state == "deleted")


async def test_deleted_draft_does_not_return_and_a_newer_one_stays(engine, window):
    await window.dashboard.drafts.save(old := write_message(window))
    engine.answers[LoadDrafts] = SavedDraftList(tuple(engine.drafts.values()))
    finish = await engine.hold(DeleteDraft, window.dashboard.drafts.delete(old))
    await window.dashboard.drafts.load_stored_drafts(reload=True)
    await finish()
    assert window.dashboard.drafts.list_unsent() == []
    await window.dashboard.drafts.save(write_message(window, " "))
    await window.dashboard.drafts.delete(old)
    assert (window.dashboard.drafts.get(old.slot).text, engine.stored) == (" ", [])


async def test_only_unsent_prompts_are_loaded_from_another_machine_and_they_are_escaped(window):
    remote = FakeClient(Fleet(host="atlas"))
    remote.drafts = {slot: SavedDraft(slot, "../x", "text\x1b[2J") for slot in ("to:api", f"{UNSENT_PROMPT}1")}
    window.dashboard.add_machine("atlas", remote)
    await window.dashboard.drafts.load_stored_drafts(machine="atlas")
    assert [
        (draft.is_prompt, draft.to, draft.text.isprintable()) for draft in window.dashboard.drafts.list_unsent()
    ] == [(True, "", True)]


class ThreadedEngine(Engine):
    """Like the real engine, it replies only after other tasks have run."""

    async def run_command(self, command):
        result = await super().run_command(command)
        for _ in range(3):
            await asyncio.sleep(0)
        return result


async def test_saved_message_is_sent_once_if_send_is_pressed_twice_at_once():
    engine = ThreadedEngine()
    window = DashboardState(engine).local
    await window.dashboard.drafts.save(draft := write_message(window))
    await asyncio.gather(window.dashboard.drafts.send_draft(draft), window.dashboard.drafts.send_draft(draft))
    assert len(engine.commands_of_type(SendMessage)) == 1
