"""The dialogs for planned tasks, checks and reviewers act only when confirmed, and on what they have shown."""

import asyncio
from copy import replace
from types import SimpleNamespace

import pytest

from sot_tui.engine.client import (
    CancelReview,
    CancelTask,
    ChangeTask,
    CheckOutput,
    CommandOutcome,
    CompleteWord,
    Completion,
    Completions,
    CreateRow,
    FolderSuggestions,
    ListFolders,
    PlanTasks,
    ReadCheckOutput,
    RequestReview,
    SendPrompt,
    SendPromptResult,
    StartRowResult,
    StopAgentTerminal,
    TaskPlan,
)
from sot_tui.fleet.planned.conditions import AFTER, StartCondition
from sot_tui.fleet.planned.task_list import ListedTask, ListLine, ListReport, TaskList
from sot_tui.fleet.planned.warnings.agents import ISSUE, TRUST
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.fleet.status.reviews import RUNNING, AgentReview
from sot_tui.git.checks.results import CheckState
from sot_tui.screens.checks.dialog import CheckDialog
from sot_tui.screens.planned import from_form, settling, task_actions, trust
from sot_tui.screens.planned.edit_dialog import EditTaskDialog
from sot_tui.screens.planned.plan_dialog import PlanDialog, Unplanned
from sot_tui.screens.reviews.review_request import request_or_cancel_review
from sot_tui.screens.window_state import DashboardState
from tests.planned.stand_ins import NOW, make_task
from tests.support.screens.night import Night, find_folder
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import open_scene

__all__ = ["patient_pilot"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(trust, _POLL_SECS=0, _POLLS=2)]

AGENT = "row:shop-wt-tax"
FIRST = make_task("a", base="main")
SECOND = make_task("b", when=StartCondition(AFTER, NOW, "shop/a", FIRST.folder), base="main")
REQUEST = PlanTasks("/src/shop", (ListedTask("Round tax"),))
PLAN = TaskPlan(True, "Nothing is merged.", (FIRST,), time_limit=0)
UNTRUSTED = replace(PLAN, warnings=(PlanWarning(TRUST.topic, "It will ask"),))


def make_scene(activity="! Done"):
    scene = Night([("tax", "Round tax", activity, "")])
    scene.show(scene.fleet.replace(planned_tasks={task.id: task for task in (FIRST, SECOND)}))
    scene.answers |= {PlanTasks: PLAN, CreateRow: StartRowResult(True, "", "shop-wt-tax")}
    return scene


class Screen:
    """Stands for a screen whose dialogs get these answers."""

    def __init__(self, *answers, activity="! Done"):
        self.scene = make_scene(activity)
        self.answers = list(answers)
        self.dialogs = []
        self.is_open = True
        self.machine_state = DashboardState(self.scene).local

    async def push_screen_and_await_result(self, dialog):
        self.dialogs.append(dialog)
        return self.answers.pop(0)


@pytest.mark.parametrize("choice", [0, 1])
@pytest.mark.parametrize(
    ("action", "task", "command", "fact"),
    [("end", FIRST, CancelTask, "shop/b"), ("run_again", SECOND, ChangeTask, "without any unmerged work of shop/a")],
)
async def test_task_is_removed_or_started_only_after_its_cost_was_confirmed(action, task, command, fact, choice):
    screen = Screen(choice)
    await task_actions.run_action(screen, action, [screen.machine_state.find_agent_list_entry(task.id)])
    assert (len(screen.scene.commands_of_type(command)), fact in screen.dialogs[0]._lines[-1][1]) == (choice, True)
    assert screen.dialogs[0]._focus_confirm is (action != "end")


@pytest.mark.parametrize(
    ("is_running", "agents", "answers", "commands"),
    [
        (True, (), [0], []),
        (True, (), [1], [CancelReview]),
        (False, (), [], []),
        (False, (("codex", "Codex"),), [0], []),
        (False, (("codex", "Codex"),), [1], [RequestReview]),
    ],
)
async def test_review_is_requested_or_stopped_only_when_confirmed(is_running, agents, answers, commands):
    screen = Screen(*answers)
    scene = screen.scene
    state = screen.machine_state
    scene.answers[ListFolders] = replace(FolderSuggestions(), agents=agents)
    scene.show(scene.fleet.replace(reviews={find_folder("tax"): AgentReview(state=RUNNING * is_running)}))
    await request_or_cancel_review(screen, state, state.find_agent_list_entry(AGENT))
    assert [type(one) for one in scene.commands if not isinstance(one, ListFolders)] == commands


LIST = {"tasks": (ListedTask("- Round tax\n- Add coupons"),)}
WAITS = {"when": FIRST.when}


@pytest.mark.parametrize(
    ("fields", "obstacle", "answers", "outcome"),
    [
        ({}, "", [], Unplanned.ONE_TASK),
        (WAITS, "", ["task:a"], "task:a"),
        ({"tasks": (ListedTask("Round the tax\nAdd some coupons"),)}, "", [0], Unplanned.CANCELLED),
        (LIST, "refused", [0], Unplanned.CANCELLED),
        (LIST, "project declined", [], Unplanned.CANCELLED),
        (WAITS, "form closed", [], Unplanned.CANCELLED),
    ],
)
async def test_form_starts_nothing_that_should_wait_or_was_cancelled(monkeypatch, fields, obstacle, answers, outcome):
    screen = Screen(*answers)
    screen.is_open = obstacle != "form closed"
    screen.scene.answers[PlanTasks] = replace(PLAN, succeeded=obstacle != "refused")
    monkeypatch.setattr(from_form, "ask_if_due", lambda *_, **__: asyncio.sleep(0, obstacle != "project declined"))
    assert await from_form.plan_from_form(screen, replace(REQUEST, **fields)) == outcome
    assert all(command.preview for command in screen.scene.commands_of_type(PlanTasks))


@pytest.mark.parametrize(("key", "is_left_open"), [("", False), ("9", True)])
async def test_trust_question_is_answered_only_with_an_option_that_the_user_chose(monkeypatch, key, is_left_open):
    screen = Screen(key, activity="? trust")
    sent = []
    question = SimpleNamespace(answer_for_key=lambda _: None)
    monkeypatch.setattr(trust.sending, "fetch_question", lambda *_, **__: asyncio.sleep(0, question))
    monkeypatch.setattr(trust.sending, "send_answer", lambda *args: sent.append(args))
    monkeypatch.setattr(trust, "FullScreenQuestionScreen", lambda *_: None)
    assert (await trust.ask_for_trust(screen, REQUEST, "/src/shop"), sent) == (AGENT * is_left_open, [])
    assert len(screen.scene.commands_of_type(StopAgentTerminal)) == (not is_left_open)


async def test_second_agent_that_is_started_for_its_question_does_not_become_the_default():
    screen = Screen(activity="o Idle")
    screen.scene.answers |= {PlanTasks: UNTRUSTED, ListFolders: SimpleNamespace(arguments=())}
    await trust.ask_for_trust(screen, REQUEST, "/src/shop", "codex")
    assert [(start.agent, start.is_remembered) for start in screen.scene.commands_of_type(CreateRow)] == [
        ("codex", False)
    ]


async def test_trust_is_not_assumed_before_the_agent_has_asked():
    screen = Screen(activity="o Idle")
    screen.scene.answers[PlanTasks] = UNTRUSTED
    assert await trust.ask_for_trust(screen, REQUEST, "/src/shop") == AGENT


async def test_plan_is_stored_as_it_was_shown_and_only_after_the_agents_question(monkeypatch):
    async def confirm():
        dialog.action_confirm()
        await opened.pilot.pause()
        return [command for command in scene.commands_of_type(PlanTasks) if not command.preview]

    scene = make_scene()
    lines = (ListLine(1, "Round\x1b"), ListLine(2, "Add", "already planned as \x1b"))
    reading = ListReport(TaskList("- Round tax", "TODO.md"), lines, "Left out\x1b")
    plan = replace(UNTRUSTED, message="Hm\x1b", reading=reading, warnings=(PlanWarning(TRUST.topic, "It asks\x1b"),))
    monkeypatch.setattr(settling, "ask_for_trust", lambda *_: asyncio.sleep(0, ""))
    async with open_scene(scene, (60, 20)) as opened:
        state = opened.app.machine_state
        request = replace(REQUEST, source=TaskList(path="TODO.md"))
        await opened.app.push_screen(dialog := PlanDialog(state, request, plan, may_be_one=True))
        await opened.pilot.pause()
        drawn = [span.text for key in "123" for span in dialog._paint(key, 60, False)]
        assert "\x1b" not in "".join(drawn) + opened.widget_text("#plan-notes")
        scene.answers[PlanTasks] = TaskPlan(False, "no answer")
        assert await confirm() == []
        assert "Plan 1 task" in opened.widget_text("#plan-head")
        (stored,) = await confirm()
        assert (stored.source.text, stored.time_limit) == ("- Round tax", 3600)
        assert "Not planned: no answer" in opened.widget_text("#plan-notes")
        scene.answers[PlanTasks] = PLAN
        await confirm()
        assert not dialog.is_open


@pytest.mark.parametrize(("is_set", "limit"), [(True, 0), (False, 3600)])
async def test_plan_proposes_a_time_limit_only_if_the_user_has_set_none(is_set, limit):
    async with open_scene(make_scene()) as opened:
        dialog = PlanDialog(opened.app.machine_state, REQUEST, replace(PLAN, is_time_limit_set=is_set), may_be_one=True)
        await opened.app.push_screen(dialog)
        await opened.pilot.pause()
        assert dialog.request.time_limit == limit


async def test_plan_keeps_its_buttons_in_sight_when_the_window_shrinks():
    reading = ListReport(TaskList(), tuple(ListLine(number, "Round") for number in range(1, 21)))
    async with open_scene(make_scene(), (120, 40)) as opened:
        plan = replace(PLAN, reading=reading)
        await opened.app.push_screen(PlanDialog(opened.app.machine_state, REQUEST, plan, may_be_one=False))
        await opened.pilot.pause()
        await opened.pilot.resize_terminal(80, 24)
        button = opened.app.screen.query_one("#plan-confirm")
        await opened.until(lambda: 0 < button.region.bottom < opened.app.screen.region.bottom == 24)


async def test_edit_is_a_draft_until_the_engine_has_stored_it():
    async def refuse(_command):
        drafts.extend(draft.text for draft in scene.drafts.values())
        return CommandOutcome(False, "no answer")

    async def save(when):
        dialog._when.field.value = when
        await dialog.action_act("send")
        await opened.pilot.pause()
        return [command.when for command in scene.commands_of_type(ChangeTask)]

    scene = make_scene()
    drafts = []
    scene.answers[ChangeTask] = refuse
    async with open_scene(scene, (60, 20)) as opened:
        await opened.app.push_screen(dialog := EditTaskDialog(opened.app.machine_state, SECOND.replace(text="b\x1b")))
        dialog._box.field.insert("!", dialog._box.field.document.end)
        assert (await save("after shop/a"), drafts, dialog.is_open) == ([None], ["b␛!"], True)
        assert (await save("soon"), "Not saved" in opened.screen_text()) == ([None], True)
        dialog._box.field.insert("?", dialog._box.field.document.end)
        await opened.pilot.pause()
        dialog.dismiss()
        await opened.until(lambda: not dialog.is_attached)
        await opened.until(lambda: "b␛!?" in [draft.text for draft in scene.drafts.values()])
        del scene.answers[ChangeTask]
        await opened.app.push_screen(dialog := EditTaskDialog(opened.app.machine_state, SECOND))
        await save("now")
        assert (scene.drafts, dialog.is_open) == ({}, False)


async def test_failure_goes_to_its_agent_only_while_it_is_current_and_no_try_is_on_its_way():
    def show(**changes):
        scene.show(scene.fleet.replace(checks={AGENT: check.replace(**changes)}))
        dialog.refresh_from_agent_snapshot()

    scene = make_scene()
    check = scene.fleet.checks[AGENT]
    scene.answers[ReadCheckOutput] = CheckOutput("make test", "The check failed", ("FAILED",), "Fix it")
    scene.answers[SendPrompt] = SendPromptResult(False, "no answer")
    async with open_scene(scene, (60, 20)) as opened:
        await opened.app.push_screen(dialog := CheckDialog(opened.app.machine_state, AGENT))
        await opened.pilot.pause()
        await dialog.action_act("reply")
        await opened.pilot.pause()
        assert ([command.text for command in scene.commands_of_type(SendPrompt)], dialog.is_open) == (["Fix it"], True)
        assert dialog.explain_why_action_unavailable("end") == "It has no tries left"
        show(state=CheckState.PASSED, summary="")
        assert (bool(dialog.explain_why_action_unavailable("reply")), opened.widget_text("#check-facts")) == (True, "")
        await opened.pilot.pause()
        scene.answers[ReadCheckOutput] = CheckOutput(error="no answer")
        show(updated_at=NOW)
        await opened.until(lambda: opened.widget_text("#check-facts") == "no answer")
        scene.answers[ReadCheckOutput] = CheckOutput(message="It failed")
        show(updated_at=NOW)
        await opened.until(lambda: opened.widget_text("#check-facts") == "It failed")
        show(will_retry=True)
        assert "on its way" in dialog.explain_why_action_unavailable("reload")


async def test_issue_is_added_to_the_plan_only_after_it_was_shown():
    async def press(key, text):
        await opened.pilot.press(key)
        await opened.until(lambda: text in opened.screen_text())

    scene = make_scene()
    quotation = "#12\n> Tax is wrong\n"
    scene.answers[CompleteWord] = Completions((Completion(quotation),))
    plan = replace(PLAN, warnings=(PlanWarning(ISSUE.topic, "A task names #12", issue=12),))
    async with open_scene(scene, (80, 24)) as opened:
        await opened.app.push_screen(PlanDialog(opened.app.machine_state, REQUEST, plan, may_be_one=False))
        await press("s", "> Tax is wrong")
        await press("escape", "Press s to read it")
        await press("s", "> Tax is wrong")
        assert not scene.commands_of_type(PlanTasks)
        await opened.pilot.press("s")
        await opened.until(lambda: scene.commands_of_type(PlanTasks))
        assert scene.commands_of_type(PlanTasks)[0].issues == ((12, quotation),)
