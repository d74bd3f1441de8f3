"""A question counts as read only if all of it was on the screen, and only a click on an option answers it."""

from types import SimpleNamespace

import pytest
from textual.content import Content

from sot_tui.base.git.check import CheckState, WorkCheck, WorkDoubts
from sot_tui.fleet.checks.current import identify_last_turn
from sot_tui.fleet.values import State
from sot_tui.screens.machines.status import MachineOutage
from sot_tui.screens.requests import questions
from sot_tui.screens.terminal.heading import format_pane_header
from sot_tui.screens.terminal.view import TerminalView
from sot_tui.screens.window_state import WindowState
from tests.answers.screens.test_requests import ASKED, asking
from tests.support.screens.fleets import NOW, sample_messages
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import Scene, open_scene, permission_dialog, terminal

__all__ = ["patient_pilot"]
pytestmark = pytest.mark.guard

SIZE = (120, 30)


def redraw(one, key, *, watched=True):
    """Draw the pane at once, and return what it says about its question."""
    one.nav.pane.show_agent(one.app.window_state.find_agent_list_entry(key), Content(""), watched=watched)
    return one.nav.pane.shown_question


def record_actions(one):
    actions = []

    async def run_action(action, *_):
        actions.append(action)

    one.app.run_action = run_action
    return actions


async def test_dialog_when_its_agent_or_terminal_may_have_moved_on_then_it_cannot_be_answered():
    async with open_scene({"api": "? make"}, SIZE) as one:
        pane, state, blocked = one.nav.pane, one.app.window_state, one.engine.fleet
        await one.until(lambda: pane.shown_question.fully_visible)
        actions, row = record_actions(one), max(pane._keys_by_row)
        for on_text, is_typing in ((False, False), (True, True), (True, False)):
            pane.view.is_typing = is_typing
            pane._answer_by_click(TerminalView.Clicked(row, on_text=on_text))
        await one.pilot.pause()
        assert actions == ["act('answer', '3')"]

        pane._keys_by_row, pane.request_view.moved_at = {row - 1: "3"}, 0.0
        assert redraw(one, "api-box").fully_visible
        assert pane.request_view.moved_at, "a click must wait after the options have moved"
        pane.display = False
        assert not redraw(one, "api-box").fully_visible
        pane.display = True

        state.outage = MachineOutage("atlas", "offline", "", NOW, NOW)
        pane._redraw_pane()
        state.outage, during_outage = None, pane.shown_question
        assert during_outage.question is None
        one.engine.fleet = Scene({"api": "* Going on"}).fleet._replace(revision=99)
        assert redraw(one, "api-box").question is None
        one.engine.fleet = blocked
        assert redraw(one, "api-box").question
        pane.view.detach_viewer()
        assert redraw(one, "api-box").question is None

        pane._recent_messages = ("another agent", sample_messages())
        assert "numbers please" not in pane._format_recent_messages(state.find_agent_list_entry("api-box"), 80).plain


@pytest.mark.parametrize("command", ["make" + " target" * 14, "make\n   " * 30], ids=["too wide", "too long"])
async def test_dialog_when_part_of_it_is_cut_off_then_it_does_not_count_as_read(command):
    scene = Scene({"api": "? make"})
    scene.viewers["api"] = terminal(permission_dialog(command, 120), (120, 12))
    async with open_scene(scene, SIZE) as one:
        pane = one.nav.pane
        await one.until(lambda: pane.shown_question.question)
        pane.is_entered = True
        redraw(one, "api-box")
        await one.pilot.pause()
        assert pane.shown_question.question
        assert not pane.shown_question.fully_visible


async def test_request_when_drawn_out_of_sight_then_it_does_not_count_as_read(monkeypatch):
    scene, key = Scene({}), "session:claude:s"
    scene.show(asking())
    async with open_scene(scene, SIZE) as one:
        pane, view = one.nav.pane, one.nav.pane.request_view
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
        scene.fleet = asking(lines=("Allow Bash?", "command: git push"))._replace(revision=99)
        redraw(one, key)
        pane.display = True
        redraw(one, key, watched=False)
        with monkeypatch.context() as patch:
            patch.setattr(type(one.nav), "is_active", False)
            redraw(one, key)
        assert not view.all_seen
        assert redraw(one, key).fully_visible

        mailed = ASKED._replace(door="mail")
        line = SimpleNamespace(state=State.BLOCKED, agent=SimpleNamespace(answerable_requests=lambda _: [mailed]))
        line.agent.work_folder, pane.is_entered = "", True
        assert pane._find_open_request_and_dialog(line) == (None, None), "a digit there is meant for the terminal"

        view.show_question(questions.question_from_request(ASKED._replace(lines=("Allow?", "other"))), view._width, 20)
        view.top = 1
        view.mark_visible_rows_seen()
        assert not view.all_seen, "its first row was skipped"
        view.show_question(questions.question_from_request(ASKED), 60, 3)
        assert not view.are_all_answers_visible


async def test_heading_when_a_finished_task_changed_nothing_then_it_says_unfinished():
    state = WindowState(Scene({"api": "+ Done"}))
    line = state.find_agent_list_entry("api-box")
    check = WorkCheck(CheckState.PASSED, turn=identify_last_turn(line.agent, NOW), doubts=WorkDoubts(is_untouched=True))
    state.client.show(state.fleet._replace(checks={line.agent.id: check}))
    assert "Unfinished" in format_pane_header(state.fleet, state.find_agent_list_entry("api-box"), NOW, "", 200).plain
