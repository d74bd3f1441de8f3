"""A dialog acts only on what the user has read and confirmed, and only once."""

import asyncio
import math
from contextlib import asynccontextmanager

import pytest
from textual.content import Content
from textual.events import Key

from sot_tui.engine import client as commands
from sot_tui.fleet.values import EngineRole, RegistryLockState
from sot_tui.screens import actions
from sot_tui.screens.dialogs import full_screen_question, palette, set_up
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.dialogs.hand_over import HandOverDialog
from sot_tui.screens.dialogs.name_and_note import NameAndNoteDialog
from sot_tui.screens.dialogs.own_words import TextAnswerDialog
from sot_tui.screens.dialogs.project import ProjectDialog
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.dialogs.yes_no import ConfirmationButton
from sot_tui.screens.locks import LocksScreen
from sot_tui.screens.requests import guards, questions, sending
from sot_tui.screens.terminal import remote_row
from sot_tui.work.working_copy.values import ProjectQuestion, ProjectRecipe
from tests.answers.screens.test_requests import ASKED, asking
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, FREE_LOCK, INBOXES, MARKERS, OTHER_MACHINE_LOCK
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import Scene, open_scene

__all__ = ["patient_pilot"]
pytestmark = pytest.mark.guard

SIZE = (80, 24)


@asynccontextmanager
async def showing(one, screen):
    """Open a screen, and yield the list that receives its result."""
    results = []
    await one.app.push_screen(screen, results.append)
    await one.pilot.pause()
    yield results
    if screen.is_open:
        await one.app.pop_screen()
    await one.pilot.pause()


def hold_replies(one, kind, reply):
    """Make commands of this kind wait until the returned event is set."""
    released = asyncio.Event()

    async def answer(_command):
        await released.wait()
        return reply

    one.engine.answers[kind] = answer
    return released


async def test_yes_when_it_may_be_part_of_stray_text_then_it_confirms_nothing(monkeypatch):
    async with open_scene({}, SIZE) as one:
        state, confirmed, timers = one.app.window_state, [], []
        dialog = ConfirmDialog(state, "End it?", (("Ends", "The agent"),), Dangerous("End"))
        other = ConfirmationButton("Yield", "confirm_alternative", id="other")
        with monkeypatch.context() as patch:
            patch.setattr(actions, "find_action_name_for_character", lambda key, _: "back" if key == "Y" else None)
            other.choose_key(dialog.WHERE, [])
        assert other.key == "I", "a button does not take the key of another action"
        async with showing(one, dialog):
            button = dialog.query_one("#confirm-yes")
            assert (dialog.focused.id, button.variant) == ("confirm-no", "error")
            dialog.action_confirm = lambda: confirmed.append(True)
            set_timer = dialog.set_timer
            dialog.set_timer = lambda _, callback: (timers.append(callback), set_timer(600))[1]

            async def type_at(seconds, text, *, wait=True):
                for character in text:
                    event = Key(character, character)
                    state.typed_at = event.time = button.shown_at + seconds
                    dialog.observe_key_before_dispatch(event)
                    if character == "y":
                        await dialog.action_act("confirm")
                while wait and timers:
                    await timers.pop()()
                await one.pilot.pause()

            await type_at(-5, "y")
            assert not confirmed, "it was typed before the question appeared"
            await type_at(0.1, "ye")
            assert not confirmed, "it began a word"
            await type_at(10, "ay")
            assert not confirmed, "it ended a word"
            await type_at(20, "y")
            assert confirmed.pop()
            await type_at(0.1, "y", wait=False)
            async with showing(one, ConfirmDialog(state, "Other?", (("a", "b"),), "Go")):
                await type_at(0, "")
            assert not confirmed, "another dialog covered it"


async def test_long_question_when_answered_unread_or_by_a_held_key_then_nothing_is_chosen(monkeypatch):
    async with open_scene({"api": "o"}, SIZE) as one:
        state = one.app.window_state
        line = state.find_agent_list_entry("api-box")
        question = questions.question_from_request(ASKED._replace(lines=tuple(map(str, range(60)))))
        screen = full_screen_question.FullScreenQuestionScreen(state, line, question)
        monkeypatch.setattr(full_screen_question, "monotonic", lambda: state.typed_at)
        one.app.notify("It would cover a line", timeout=600)
        await one.pilot.pause()
        async with showing(one, screen):
            assert not one.app._notifications
            chosen, view = [], screen.query_one("#whole-text")
            screen.dismiss, state.typed_at = chosen.append, view.seen_at
            for _ in range(4):
                screen.action_answer("2")
                state.typed_at += 0.4
            state.typed_at = math.inf
            screen.action_answer("1")
            assert not chosen
            many = ASKED._replace(options=("No, " + "really " * 40,) * 8)
            for request in (many, many._replace(several=True)):
                screen._question = questions.question_from_request(request)
                screen.on_resize()
                screen.action_answer("8")
                assert (chosen, state.ticks.list_ticked_option_keys(screen._question)) == ([], ())
            screen._question = questions.question_from_request(ASKED._replace(several=True))
            screen.on_resize()
            screen.action_answer(questions.SUBMIT_KEY)
            assert (chosen, state.last_outcome.sentence) == ([], guards.NOTHING_TICKED)
        one.engine.answers[commands.ReadTerminalDialog] = commands.TerminalDialogContent(fault="no dialog is open")
        assert "no dialog is open" in (await sending.fetch_question(state, line, None, whole=False)).sentence


async def test_answer_in_words_when_it_is_a_digit_then_it_is_sent_once_as_a_refusal():
    scene = Scene({})
    scene.show(asking())
    async with open_scene(scene, SIZE) as one:
        state = one.app.window_state
        line = state.find_agent_list_entry("session:claude:s")
        dialog = TextAnswerDialog(state, line, questions.question_from_request(ASKED))
        released = hold_replies(one, commands.AnswerAgentRequest, commands.CommandOutcome(good=True))
        async with showing(one, dialog):
            await dialog._save_draft("an earlier try")
            for text in ("", "1", "1"):
                dialog.query_one("#own-text").value = text
                dialog.action_send()
            await one.until(lambda: state.unsent_answers.get(ASKED.id) == "1")
            dialog.action_back()
            await one.pilot.pause()
            assert [draft.text for draft in scene.drafts.values()] == ["an earlier try"]
            released.set()
            await one.until(lambda: not scene.drafts)
        assert "Too late" in (await sending.fetch_question(state, line, None, whole=False)).sentence
        assert scene.commands_of_type(commands.AnswerAgentRequest) == [commands.AnswerAgentRequest(ASKED.id, (), "1")]


async def test_hand_over_when_chosen_too_soon_empty_or_twice_then_it_happens_once():
    async with open_scene({"api": "o"}, SIZE) as one:
        state, plan = one.app.window_state, commands.HandOverPlan(("codex",), "Go\x1b on", "/notes.md")
        dialog = HandOverDialog(state, state.find_agent_list_entry("api-box"), plan, ("default", "work"))
        released = hold_replies(one, commands.HandOverWork, commands.CommandOutcome(good=True))
        async with showing(one, dialog):
            field = dialog.query_one("#hand-over-prompt")
            assert field.text.isprintable()
            dialog.action_accept()
            assert "only just appeared" in one.widget_text("#hand-over-error")
            dialog.query_one("#accounts").select_key("2")
            for text in (" ", "Go on", "Go on"):
                field.set_text(text)
                dialog.action_send()
            await one.until(lambda: one.engine.commands_of_type(commands.HandOverWork))
            field.set_text("Typed too late")
            dialog.action_back()
            await one.pilot.pause()
            assert [draft.text for draft in one.engine.drafts.values()] == ["Go on"]
            released.set()
            await one.until(lambda: not one.engine.drafts)
        sent = one.engine.commands_of_type(commands.HandOverWork)
        assert sent == [commands.HandOverWork("api", "codex", "Go on", "/notes.md")]


async def test_project_commands_when_not_wholly_on_screen_or_not_saved_then_they_are_not_approved():
    async with open_scene({}, SIZE) as one:
        question = ProjectQuestion("/src/shop", ProjectRecipe(), ProjectRecipe(setup="make\x1b[2K\n" * 30))
        dialog = ProjectDialog(one.app.window_state, question)
        one.engine.answers[commands.AnswerProjectQuestion] = commands.CommandOutcome.failure("the disk is full")
        async with showing(one, dialog) as results:
            assert dialog.focused.id == "project-back"
            assert "\x1b" not in dialog.query_one("#project-setup").text
            dialog.action_confirm()
            await one.pilot.pause()
            assert not one.engine.commands_of_type(commands.AnswerProjectQuestion)
            dialog.action_confirm_alternative()
            await one.until(lambda: results or "disk is full" in one.widget_text("#project-note"))
            assert not results


async def test_set_up_when_cancelled_or_unavailable_then_nothing_is_written_or_sent():
    async with open_scene({}, SIZE) as one:
        state, answers = one.app.window_state, one.engine.answers
        answers[commands.PreviewPushSetup] = commands.PushSetupPreview(unavailable="The address is set elsewhere")
        await set_up.confirm_push_setup(one.app, state)
        assert one.app.screen is one.nav
        answers[commands.PreviewPushSetup] = commands.PushSetupPreview("no\x1b address")
        answers[commands.PreviewHookSetup] = commands.HookSetupPreview((("Adds", "hooks"),))
        answers[commands.ApplyHookSetup] = commands.CommandOutcome(good=True)
        await set_up.confirm_push_setup(one.app, state)
        await one.until(lambda: one.app.screen.query("#address"))
        assert one.app.screen.address.isprintable()
        assert one.app.screen.query_one("#confirm-yes").disabled
        one.app.screen.action_back()
        await set_up.confirm_hook_setup(one.app, state)
        await one.pilot.pause()
        one.app.screen.action_back()
        await one.pilot.pause()
        assert not one.engine.commands_of_type((commands.ApplyHookSetup, commands.ApplyPushSetup))


async def test_lock_when_the_second_check_fails_then_it_is_not_offered_again_and_writes_resume():
    async with open_scene({}, SIZE) as one:
        scene, refusal = one.engine, commands.LockRecoveryResult(commands.LockRecoveryStatus.REFUSED, "it is alive")
        scene.show(scene.fleet._replace(lock=DEAD_HOLDER_LOCK))
        released = hold_replies(one, commands.ClearStaleRegistryLock, refusal)
        async with showing(one, dialog := LockRecoveryDialog(one.app.window_state, DEAD_HOLDER_LOCK)):
            dialog.action_confirm()
            dialog.action_confirm()
            released.set()
            await one.pilot.pause()
            dialog.action_confirm()
        await one.until(lambda: not dialog.is_attached)
        assert len(scene.commands_of_type(commands.ClearStaleRegistryLock)) == 1
        assert [command.rest for command in scene.commands_of_type(commands.PauseRegistryWrites)] == [True, False]


async def test_lock_when_the_window_is_read_only_or_the_holder_changes_then_clearing_is_not_offered():
    async with open_scene({}, SIZE) as one:
        scene = one.engine
        scene.show(locked := scene.fleet._replace(lock=DEAD_HOLDER_LOCK))
        async with showing(one, dialog := LockRecoveryDialog(one.app.window_state, DEAD_HOLDER_LOCK)):
            assert dialog.focused.id == "recover-cancel"
            for change, is_offered in (
                ({"stance": EngineRole.READ_ONLY}, False),
                ({"lock": RegistryLockState()}, True),
                ({"lock": OTHER_MACHINE_LOCK._replace(dead=True)}, False),
            ):
                scene.fleet = locked._replace(**change)
                dialog.refresh_from_agent_snapshot()
                dialog.refresh_on_clock_tick()
                assert dialog.query_one("#recover-go").display == is_offered, change
            scene.fleet = locked._replace(lock=FREE_LOCK)
            dialog.refresh_from_agent_snapshot()
            assert "no longer locked" in one.widget_text("#recover-what")


async def test_locks_when_they_cannot_be_inspected_then_they_are_not_shown_as_free():
    async with open_scene({}, SIZE) as one:
        scene = one.engine
        scene.show(scene.fleet._replace(lock=RegistryLockState()))
        inboxes, markers = INBOXES._replace(unknown="no /proc"), MARKERS._replace(others=None)
        scene.locks = commands.RegistryAndInboxLockStates(scene.fleet.lock, markers, inboxes)
        async with showing(one, screen := LocksScreen(one.app.window_state)):
            assert "Cannot tell who holds" in one.widget_text("#locks-note")
            assert "could not be counted" in one.widget_text("#locks-note")
            assert "not looked at yet" in one.widget_text("#locks-detail-body")
            screen.query_one("#locks").select_key("inbox Docs-box")
            assert "needs no clearing" in screen.explain_why_action_unavailable("clear_lock")
            screen._rows["hostile"] = screen._rows["registry"]._replace(holder="a\x1bb", waits="c\x1bd")
            assert all(span[0].isprintable() for span in screen._paint_lock("hostile", 80, False))


async def test_outside_text_when_it_is_old_or_hostile_then_it_is_labelled_and_inert(monkeypatch):
    monkeypatch.setattr(remote_row, "POLL_SECS", 0)
    replies = [commands.RemoteAgentScreen(("last words",)), commands.RemoteAgentScreen((), "atlas is offline")]

    async def read_screen(_command):
        return replies.pop(0) if replies else await asyncio.Event().wait()

    async with open_scene({"api": "o"}, SIZE) as one:
        state, one.engine.answers[commands.ReadRemoteScreen] = one.app.window_state, read_screen
        async with showing(one, remote_row.RemoteTerminalScreen(state, "api-box")):
            await one.until(lambda: "as of" in one.widget_text("#far-head"))
            assert "last words" in one.screen_text()
        first, second, *_ = one.engine.commands_of_type(commands.ReadRemoteScreen)
        assert (first.viewed, second.viewed) == (True, False)
        state.update_agent_marks("api-box", name="a\x1bb", note="c\x1bd")
        async with showing(one, dialog := NameAndNoteDialog(state, "api-box", "api")):
            assert all(field.value.isprintable() for field in dialog.query("TextField"))
        assert all(entry.name.isprintable() for entry in palette.ActionAndAgentProvider(one.nav)._iter_entries(None))
    assert palette._format_palette_entry(Content(""), "[b]a\x1b").plain[1:].isprintable()
