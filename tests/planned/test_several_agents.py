"""Which agent and mode each task of a plan gets, and what the plan shows of that."""

import os
from copy import replace

import pytest

from sot_tui.agents.sandboxes.claude import ClaudeSandbox
from sot_tui.agents.sandboxes.codex import CodexSandbox
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import PlanTasks
from sot_tui.engine.planned import agent_choice
from sot_tui.engine.planned.scheduler import TaskScheduler
from sot_tui.engine.planned.store import TaskStore
from sot_tui.fleet.lifecycle.holds import ListHolds
from sot_tui.fleet.planned.agents import TaskAgent, describe_agents
from sot_tui.fleet.planned.task_file import StoredTask
from sot_tui.fleet.planned.task_list import ListLine, ListReport, TaskList
from sot_tui.fleet.planned.warnings.agents import MODE
from sot_tui.fleet.planned.warnings.machine import MACHINE
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.screens.planned.plan_dialog import PlanDialog
from sot_tui.spawn import start_defaults
from tests.planned.stand_ins import NOW, at_limit, engine, make_fleet, make_task
from tests.planned.test_planning import plan, shop
from tests.planned.test_task_dialogs import PLAN, REQUEST, make_scene
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import open_scene

__all__ = ["engine", "patient_pilot", "plan", "shop"]
pytestmark = pytest.mark.guard

LIST = TaskList("- Round tax\n- Add coupons\n- Fix search\n- Send e-mails")


@pytest.fixture
def plan_list(plan, shop, tmp_path, monkeypatch):  # noqa: ARG001
    """Like `plan`, with three agents whose sandboxes pass their trial."""
    for name in ("codex", "gemini"):
        (tmp_path / name).touch(0o755)
    for sandbox in (ClaudeSandbox, CodexSandbox):
        monkeypatch.setattr(sandbox, "try_out", lambda *_: None)
    monkeypatch.setattr(agent_choice, "SystemConfinement", dict)
    agent_choice._try_sandbox.cache_clear()
    agent_choice._try_confinement.cache_clear()
    return lambda **fields: plan(tasks=(), source=LIST, **fields)


async def test_two_agents_take_turns_and_a_task_with_its_own_agent_goes_to_no_other(engine, plan_list):
    await plan_list(shared_with="codex", agent_by_line=((2, "gemini"),), arguments=("--model", "opus"))
    tasks = [stored.task for stored in engine.core.get(TaskStore).tasks.values()]
    assert [(task.agent, task.other_agent, task.arguments) for task in tasks] == [
        ("claude", "codex", ("--model", "opus")),
        ("gemini", "", ()),
        ("codex", "claude", ()),
        ("claude", "codex", ("--model", "opus")),
    ]


@pytest.mark.parametrize(
    ("other", "has_begun", "is_limited", "expected"),
    [
        ("codex", False, True, "codex"),
        ("codex", False, False, "claude"),
        ("codex", True, True, "claude"),
        ("", False, True, "claude"),
    ],
)
async def test_task_leaves_an_agent_at_its_limit_only_if_it_is_shared_and_has_not_begun(
    engine, other, has_begun, is_limited, expected
):
    fleet = make_fleet(**at_limit(NOW + 3600)) if is_limited else make_fleet()
    second = TaskAgent(other, arguments=(other,)) if other else None
    stored = StoredTask(make_task("a"), owns_folder=has_begun).give_to(
        TaskAgent("claude", arguments=("claude",)), second
    )
    chosen = TaskScheduler(engine.core)._choose_agent(stored, ListHolds(fleet, (), NOW)).task
    assert (chosen.agent, chosen.arguments) == (expected, (expected,))


async def test_sandbox_is_never_chosen_for_the_user_but_is_kept_for_the_next_plan(engine, plan_list, plan, shop):
    async def preview_mode(**fields):
        return (await plan(preview=True, **fields)).agents[0].mode

    assert await preview_mode(mode="sandbox") == "sandbox"
    assert await preview_mode() == ""
    planned = await plan_list(mode="sandbox", shared_with="codex")
    assert ClaudeSandbox().is_in(planned.tasks[0].arguments)
    assert CodexSandbox().is_in(planned.tasks[1].arguments)
    assert await preview_mode() == "sandbox"
    assert await preview_mode(arguments=("--permission-mode", "plan")) == ""
    assert not start_defaults.read_start_defaults(engine.core.home, os.environ, str(shop)).arguments
    await plan(mode="usual")
    assert await preview_mode() == ""


async def test_plan_with_a_sandbox_that_does_not_work_is_shown_with_the_cause_and_not_stored(
    engine, plan_list, monkeypatch
):
    def fail(*_):
        raise RefusedError("socat is not installed")

    monkeypatch.setattr(ClaudeSandbox, "try_out", fail)
    warning, _trial = (await plan_list(mode="sandbox", preview=True)).warnings
    assert warning.problem == "Claude Code's sandbox does not work here: socat is not installed"
    with pytest.raises(RefusedError, match="socat"):
        await plan_list(mode="sandbox")
    assert not engine.core.fleet.planned_tasks


async def test_plan_whose_checks_cannot_be_confined_offers_another_mode_and_is_not_stored(
    engine, plan_list, monkeypatch
):
    def fail(_environ):
        raise RefusedError("It cannot be confined")

    monkeypatch.setattr(agent_choice, "SystemConfinement", fail)
    warning, _trial = (await plan_list(mode="sandbox", agent="codex", preview=True)).warnings
    assert (warning.problem, warning.mode) == ("It cannot be confined", "auto review")
    with pytest.raises(RefusedError, match="cannot be confined"):
        await plan_list(mode="sandbox")
    assert not engine.core.fleet.planned_tasks


async def test_plan_says_which_agent_has_no_sandbox(plan_list):
    warning, _first_trial, _second_trial = (
        await plan_list(mode="sandbox", shared_with="gemini", preview=True)
    ).warnings
    assert warning.problem.startswith("Gemini CLI has no sandbox")
    with pytest.raises(RefusedError, match="has no sandbox"):
        await plan_list(mode="sandbox", agent="gemini")


async def test_plan_promises_free_messages_only_for_agents_that_get_them(plan_list):
    assert "Tasks may write to you" in (await plan_list(shared_with="codex", preview=True)).message
    assert "Tasks of Claude Code may write" in (await plan_list(shared_with="gemini", preview=True)).message
    assert "may write" not in (await plan_list(agent="gemini", preview=True)).message


async def test_small_window_shows_the_tasks_first_and_keys_choose_sandbox_and_agents():
    titles = [f"Task number {number}" for number in range(1, 21)]
    reading = ListReport(TaskList(run="side-by-side"), tuple(ListLine(*line) for line in enumerate(titles, 1)))
    warnings = (
        PlanWarning(MACHINE.topic, "After a reboot", "Wait"),
        PlanWarning(MODE.topic, "It asks", agent="claude"),
    )
    shown = replace(PLAN, tasks=tuple(map(make_task, titles)), reading=reading, warnings=warnings)
    shown = replace(shown, agents=(TaskAgent("claude"),), installed_agents=("claude", "codex"))
    scene = make_scene()
    scene.answers[PlanTasks] = shown
    async with open_scene(scene, (80, 24)) as opened:
        request = replace(REQUEST, source=LIST)
        await opened.app.push_screen(dialog := PlanDialog(opened.app.machine_state, request, shown, may_be_one=False))
        await opened.until(lambda: "Task number 8" in opened.screen_text())
        for text in ("Claude Code", "Task number 1 ", "2 warnings", "It asks. Press s to use its sandbox"):
            assert text in opened.screen_text()
        dialog.action_settle()
        await opened.until(lambda: dialog.request.mode == "sandbox")
        dialog.action_agent()
        await opened.until(lambda: dialog.request.agent_by_line == ((1, "codex"),))
        dialog.action_share()
        await opened.until(lambda: dialog.request.shared_with == "codex")


async def test_plan_names_no_wait_for_a_place_and_settles_a_dependency_by_running_in_order(plan, shop):  # noqa: ARG001
    source = TaskList("- [ ] Round tax\n  - by line\n- [ ] Add coupons once the tax is done")
    scene = make_scene()
    scene.answers[PlanTasks] = lambda command: plan(tasks=(), source=command.source, preview=True)
    request = replace(REQUEST, source=source)
    shown = await plan(tasks=(), source=source, preview=True)
    async with open_scene(scene, (120, 40)) as opened:
        await opened.app.push_screen(dialog := PlanDialog(opened.app.machine_state, request, shown, may_be_one=False))
        await opened.until(lambda: "depends on other work" in opened.screen_text())
        assert "in turn" not in opened.widget_text("#plan-head") + "".join(dialog._waits.values())
        await opened.until(lambda: "d nested items" in opened.screen_text())
        await opened.pilot.press("s")
        await opened.until(lambda: "after 1" in opened.screen_text())
        assert "depends on other work" not in opened.screen_text()


def test_plan_names_each_agents_model_and_no_other_argument():
    codex = TaskAgent("codex", arguments=("-c", "hide=1", "-c", "model=mini"))
    claude = TaskAgent("claude", arguments=("--model", "opus", "--permission-mode", "plan"))
    assert describe_agents([codex, claude], "") == "Codex -c model=mini; Claude Code --model opus where marked"
