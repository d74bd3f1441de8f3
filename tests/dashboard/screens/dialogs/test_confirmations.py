"""Dialogs that ask before they act: they do only what the user has read and confirmed, once."""

import pytest
from textual.events import Key

from sot_tui.engine import client as commands
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
from sot_tui.screens import actions
from sot_tui.screens.dialogs import set_up
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.dialogs.hand_over import HandOverDialog
from sot_tui.screens.dialogs.project import ProjectDialog
from sot_tui.screens.dialogs.yes_no import ConfirmationButton
from tests.answers.screens.opening import hold_replies, showing
from tests.support.screens.scenes import open_scene

pytestmark = pytest.mark.guard


SIZE = (80, 24)


async def test_yes_that_may_be_part_of_stray_text_confirms_nothing(monkeypatch):
    async with open_scene({}, SIZE) as one:
        state = one.app.machine_state
        confirmed = []
        timers = []
        dialog = ConfirmDialog(state, "End it?", (("Ends", "The agent"),), Dangerous("End"))
        other = ConfirmationButton("Yield", "confirm_alternative", id="other")
        with monkeypatch.context() as patch:
            patch.setattr(actions, "find_action_name_for_character", lambda key, _: "back" if key == "Y" else None)
            other.choose_key(dialog.KEY_CONTEXT, [])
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
                    state.dashboard.typed_at = event.time = button.shown_at + seconds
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


async def test_hand_over_happens_once_even_if_chosen_too_soon_empty_or_twice():
    async with open_scene({"api": "o"}, SIZE) as one:
        state = one.app.machine_state
        plan = commands.HandOverPlan(("codex",), "Go\x1b on", "/notes.md")
        dialog = HandOverDialog(state, state.find_agent_list_entry("api-box"), plan, ("default", "work"))
        released = hold_replies(one, commands.HandOverWork, commands.CommandOutcome(succeeded=True))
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
            await one.until(lambda: [draft.text for draft in one.engine.drafts.values()] == ["Typed too late"])
            released.set()
            await one.until(lambda: not one.engine.drafts)
        sent = one.engine.commands_of_type(commands.HandOverWork)
        assert sent == [commands.HandOverWork("api", "codex", "Go on", "/notes.md")]


async def test_project_commands_are_not_approved_unless_fully_visible_and_saved():
    async with open_scene({}, SIZE) as one:
        question = ProjectQuestion("/src/shop", ProjectRecipe(), ProjectRecipe(setup="make\x1b[2K\n" * 30))
        dialog = ProjectDialog(one.app.machine_state, question)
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


async def test_cancelled_or_unavailable_setup_writes_and_sends_nothing():
    async with open_scene({}, SIZE) as one:
        state = one.app.machine_state
        answers = one.engine.answers
        answers[commands.PreviewPushSetup] = commands.PushSetupPreview(unavailable="The address is set elsewhere")
        await set_up.confirm_push_setup(one.app, state)
        assert one.app.screen is one.nav
        answers[commands.PreviewPushSetup] = commands.PushSetupPreview("no\x1b address")
        answers[commands.PreviewHookSetup] = commands.HookSetupPreview((("Adds", "hooks"),))
        answers[commands.ApplyHookSetup] = commands.CommandOutcome(succeeded=True)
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
