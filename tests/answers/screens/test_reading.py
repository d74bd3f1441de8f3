"""A question can be answered only if all of it was on the screen, and only once."""

import math
from types import SimpleNamespace

import pytest
from textual.content import Content

from sot_tui.engine import client as commands
from sot_tui.fleet.values.states import State
from sot_tui.screens.answers import guards, questions, sending
from sot_tui.screens.dialogs import full_screen_question
from sot_tui.screens.dialogs.own_words import TextAnswerDialog
from sot_tui.screens.machines.status import MachineOutage
from sot_tui.screens.terminals.question_placement import PaneState
from sot_tui.screens.terminals.view import TerminalView
from tests.answers.screens.opening import hold_replies, showing
from tests.answers.screens.test_requests import ASKED, asking
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene, open_scene, permission_dialog, terminal

pytestmark = pytest.mark.guard


SIZE = (80, 24)
WIDE = (120, 30)


async def test_long_question_is_not_answered_while_unread_or_by_a_held_key(monkeypatch):
    async with open_scene({"api": "o"}, SIZE) as one:
        state = one.app.machine_state
        line = state.find_agent_list_entry("api-box")
        question = questions.question_from_request(ASKED.replace(lines=tuple(map(str, range(60)))))
        screen = full_screen_question.FullScreenQuestionScreen(state, line, question)
        monkeypatch.setattr(full_screen_question, "monotonic", lambda: state.dashboard.typed_at)
        one.app.notify("It would cover a line", timeout=600)
        await one.pilot.pause()
        async with showing(one, screen):
            assert not one.app._notifications
            chosen = []
            view = screen.query_one("#whole-text")
            screen.dismiss = chosen.append
            state.dashboard.typed_at = view.seen_at
            for _ in range(4):
                screen.action_answer("2")
                state.dashboard.typed_at += 0.4
            state.dashboard.typed_at = math.inf
            screen.action_answer("1")
            assert not chosen
            many = ASKED.replace(options=("No, " + "really " * 40,) * 8)
            for request in (many, many.replace(is_multi_select=True)):
                screen._question = questions.question_from_request(request)
                screen.on_resize()
                screen.action_answer("8")
                assert (chosen, state.dashboard.ticks.list_ticked_option_keys(screen._question)) == ([], ())
            screen._question = questions.question_from_request(ASKED.replace(is_multi_select=True))
            screen.on_resize()
            screen.action_answer(questions.SUBMIT_KEY)
            assert (chosen, state.dashboard.last_outcome.message) == ([], guards.NOTHING_TICKED)
        one.engine.answers[commands.ReadTerminalDialog] = commands.TerminalDialogContent(error="no dialog is open")
        assert "no dialog is open" in (await sending.fetch_question(state, line, None, whole=False)).message


async def test_digit_typed_as_a_text_answer_is_sent_once_as_a_refusal():
    scene = Scene({})
    scene.show(asking())
    async with open_scene(scene, SIZE) as one:
        state = one.app.machine_state
        line = state.find_agent_list_entry("session:claude:s")
        dialog = TextAnswerDialog(state, line, questions.question_from_request(ASKED))
        released = hold_replies(one, commands.AnswerAgentRequest, commands.CommandOutcome(succeeded=True))
        async with showing(one, dialog):
            for text in ("", "1", "1"):
                dialog.query_one("#own-text").value = text
                dialog.action_send()
            dialog.action_back()
            await one.until(lambda: [draft.text for draft in scene.drafts.values()] == ["1"])
            released.set()
            await one.until(lambda: not scene.drafts)
        assert "Too late" in (await sending.fetch_question(state, line, None, whole=False)).message
        assert scene.commands_of_type(commands.AnswerAgentRequest) == [commands.AnswerAgentRequest(ASKED.id, (), "1")]


def redraw(one, key, *, watched=True):
    """Draw the pane at once, and return what it says about its question."""
    one.nav.pane.show_agent(one.app.machine_state.find_agent_list_entry(key), Content(""), watched=watched)
    return one.nav.pane.shown_question


def record_actions(one):
    actions = []

    async def run_action(action, *_):
        actions.append(action)

    one.app.run_action = run_action
    return actions


async def test_dialog_cannot_be_answered_if_its_agent_or_terminal_may_have_moved_on():
    async with open_scene({"api": "? make"}, WIDE) as one:
        pane = one.nav.pane
        state = one.app.machine_state
        blocked = one.engine.fleet
        await one.until(lambda: pane.shown_question.fully_visible)
        actions = record_actions(one)
        row = max(pane._question_placer.keys_by_row)
        for on_text, is_typing in ((False, False), (True, True), (True, False)):
            pane.view.is_typing = is_typing
            pane._answer_by_click(TerminalView.Clicked(row, on_text=on_text))
        await one.pilot.pause()
        assert actions == ["act('answer', '3')"]

        pane._question_placer.keys_by_row = {row - 1: "3"}
        pane.request_view.moved_at = 0.0
        assert redraw(one, "api-box").fully_visible
        assert pane.request_view.moved_at, "a click must wait after the options have moved"
        pane.display = False
        assert not redraw(one, "api-box").fully_visible
        pane.display = True

        state.outage = MachineOutage("atlas", "offline", "", NOW, NOW)
        pane._redraw_pane()
        state.outage = None
        during_outage = pane.shown_question
        assert during_outage.question is None
        one.engine.fleet = Scene({"api": "* Going on"}).fleet.replace(revision=99)
        assert redraw(one, "api-box").question is None
        one.engine.fleet = blocked
        assert redraw(one, "api-box").question
        pane.view.detach_viewer()
        assert redraw(one, "api-box").question is None


@pytest.mark.parametrize(
    ("command", "is_whole"),
    [("make target", True), ("make" + " target" * 14, False), ("make\n   " * 30, False)],
    ids=["whole", "too wide", "too long"],
)
async def test_dialog_counts_as_read_only_if_none_of_it_is_cut_off(command, is_whole):
    scene = Scene({"api": "? make"})
    scene.viewers["api"] = terminal(permission_dialog(command, 120), (120, 12))
    async with open_scene(scene, WIDE) as one:
        pane = one.nav.pane
        await one.until(lambda: pane.shown_question.question)
        pane.is_entered = True
        redraw(one, "api-box")
        await one.pilot.pause()
        assert pane.shown_question.question
        assert pane.shown_question.fully_visible == is_whole


async def test_request_drawn_out_of_sight_does_not_count_as_read(monkeypatch):
    scene = Scene({})
    key = "session:claude:s"
    scene.show(asking())
    async with open_scene(scene, WIDE) as one:
        pane = one.nav.pane
        view = one.nav.pane.request_view
        await one.until(lambda: pane.shown_question.fully_visible)
        actions = record_actions(one)
        y = next(at for at, row in enumerate(view._visible) if row.key == "1")
        for button, x in ((3, 2), (1, 50), (1, 2)):
            view.on_click(SimpleNamespace(button=button, x=x, y=y))
        await one.pilot.pause()
        assert actions == ["act('answer', '1')"]

        with monkeypatch.context() as patch:
            patch.setattr(type(view), "region", view.region.translate((0, 50)))
            assert not redraw(one, key).fully_visible
        pane.display = False
        assert not redraw(one, key).fully_visible
        scene.fleet = asking(lines=("Allow Bash?", "command: git push")).replace(revision=99)
        redraw(one, key)
        pane.display = True
        redraw(one, key, watched=False)
        with monkeypatch.context() as patch:
            patch.setattr(type(one.nav), "is_active", False)
            redraw(one, key)
        assert not view.all_seen
        assert redraw(one, key).fully_visible

        mailed = ASKED.replace(channel="mail")
        line = SimpleNamespace(state=State.BLOCKED, agent=SimpleNamespace(answerable_requests=lambda _: [mailed]))
        line.agent.work_folder = ""
        pane.is_entered = True
        entered = PaneState(one.app.machine_state, line, 80, shows_conversation=False, is_entered=True, is_watched=True)
        found = pane._question_placer._find_open_question(entered)
        assert (found.request, found.dialog) == (None, None), "a digit there is meant for the terminal"

        view.show_question(questions.question_from_request(ASKED.replace(lines=("Allow?", "other"))), view._width, 20)
        view.top = 1
        view.mark_visible_rows_seen()
        assert not view.all_seen, "its first row was skipped"
        view.show_question(questions.question_from_request(ASKED), 60, 3)
        assert not view.are_all_answers_visible
