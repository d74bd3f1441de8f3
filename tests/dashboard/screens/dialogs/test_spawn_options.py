"""The start form asks little, hides nothing that is in effect, and names the mode that its plan will use."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.agents import catalog
from sot_tui.engine.client import (
    BranchSuggestions,
    CreateRow,
    FolderSuggestions,
    ListBranches,
    ListFolders,
    OpenShell,
    PlanTasks,
    StartRowResult,
    TaskPlan,
)
from sot_tui.engine.planned.usual_way import wants_sandbox
from sot_tui.screens.start_form.form import HERE, WORKTREE, StartAgentForm
from tests.support.screens.scenes import open_scene, press

IN_GIT = FolderSuggestions(project="/src/a", in_git=True, can_share=True)
AFTER_SANDBOX = FolderSuggestions(project="/src/a", in_git=True, prefers_sandbox=True)
LIST = "- tax\n- coupons"


async def open_form(opened, folders, **values):
    opened.engine.answers[ListFolders] = folders
    opened.engine.answers[CreateRow] = StartRowResult(succeeded=False, message="no")
    opened.engine.answers[PlanTasks] = TaskPlan(succeeded=False, message="no")
    opened.app.dashboard.form = StartAgentForm("/src/a", **values)
    await press(opened, "n")
    await opened.until(lambda: opened.app.screen._suggestions.project, "the folder")


def list_fields(opened):
    rows = opened.app.screen.query(".spawn-line")
    return [row.id.split("-")[1] for row in rows if row.display]


@pytest.mark.parametrize("way", ["enter", pytest.param("click", marks=pytest.mark.stress)])
async def test_further_options_are_one_step_away(way):
    async with open_scene({}, (80, 24)) as opened:
        await open_form(opened, IN_GIT, agent="codex", where=WORKTREE)
        await press(opened, *["tab"] * 5)
        assert list_fields(opened) == ["agent", "folder", "where", "branch"]
        await (press(opened, "enter") if way == "enter" else opened.pilot.click("#spawn-more"))
        assert opened.app.focused.id == "spawn-base"
        assert list_fields(opened)[-6:] == ["arguments", "name", "mode", "when", "tries", "review"]


async def test_folded_values_are_named_and_an_error_unfolds_its_field():
    async with open_scene({}, (120, 40)) as opened:
        values = {"name": "Tax", "when": "soon", "tries": "3", "review": True, "base": "v2", "where": WORKTREE}
        await open_form(opened, IN_GIT, task="x", modes={"claude": "plan"}, typed_arguments={"claude": "-d"}, **values)
        words = ("named Tax", "soon", "3 tries", "a review", "from v2", "plan mode", "-d")
        assert all(word in opened.widget_text("#spawn-summary") for word in words)
        await press(opened, "tab")
        assert all(word in opened.widget_text("#spawn-more") for word in words)
        await press(opened, "ctrl+s")
        await opened.until(lambda: opened.app.focused.id == "spawn-when", "the field with the error")
        assert "when" in list_fields(opened)


async def test_shell_outside_git_is_asked_for_no_task_and_no_worktree():
    async with open_scene({}, (80, 24)) as opened:
        await open_form(opened, FolderSuggestions(project="/src/a"), agent="none")
        await press(opened, "tab")
        assert list_fields(opened) == ["agent", "folder"]
        assert not opened.app.screen.query_one("#spawn-task").display
        await press(opened, "left")
        assert opened.app.screen.query_one("#spawn-task").display


@pytest.mark.parametrize(
    ("command", "can_share", "place"),
    [("npm run dev", True, HERE), ("npm run dev", False, WORKTREE), ("claude --model opus", True, WORKTREE)],
)
def test_only_an_agent_leaves_a_folder_that_could_be_shared(command, can_share, place):
    form = StartAgentForm(agent="command", command=command)
    assert form.choose_folder_or_worktree(is_in_git=True, is_in_use=True, can_share=can_share) == place
    assert form.agrees_to_share == (place == HERE)


@pytest.mark.parametrize(
    ("values", "is_sandbox"),
    [
        ({}, True),
        pytest.param({"modes": {"claude": ""}}, False, marks=pytest.mark.stress),
        pytest.param({"modes": {"claude": "auto"}}, False, marks=pytest.mark.stress),
        ({"typed_arguments": {"claude": "--permission-mode plan"}}, False),
    ],
)
async def test_form_names_the_mode_of_its_plan(values, is_sandbox):
    async with open_scene({}, (120, 40)) as opened:
        await open_form(opened, AFTER_SANDBOX, task=LIST, **values)
        assert ("sandbox" in opened.widget_text("#spawn-summary")) == is_sandbox
        await press(opened, "ctrl+s")
        await opened.until(lambda: opened.engine.commands_of_type(PlanTasks), "the preview")
        request = opened.engine.commands_of_type(PlanTasks)[0]
        assert wants_sandbox(request, SimpleNamespace(sandbox=True, arguments={}), catalog.DEFAULT) == is_sandbox


async def test_list_that_becomes_one_task_keeps_the_sandbox_that_the_form_named():
    async with open_scene({}, (120, 40)) as opened:
        await open_form(opened, AFTER_SANDBOX, task=LIST)
        await press(opened, "ctrl+s")
        await opened.until(lambda: "Make it one task?" in opened.screen_text(), "the question")
        await press(opened, "y")
        await opened.until(lambda: len(opened.engine.commands_of_type(PlanTasks)) == 2, "the plan of one task")
        assert not opened.engine.commands_of_type(CreateRow)


def test_ordinary_start_does_not_take_over_the_last_plans_sandbox():
    assert StartAgentForm(task="Fix it").choose_mode(AFTER_SANDBOX) == ""


async def test_shell_opens_in_the_project_while_the_list_is_empty():
    async with open_scene({}, (80, 24)) as opened:
        opened.engine.answers[OpenShell] = StartRowResult(succeeded=False, message="no")
        await press(opened, "exclamation_mark")
        await opened.until(lambda: opened.engine.commands_of_type(OpenShell), "the request")
        assert opened.engine.commands_of_type(OpenShell)[0].beside == os.getcwd()


@pytest.mark.parametrize(("base", "warns"), [("", True), ("colleague", False)])
async def test_worktree_named_after_an_existing_branch_says_that_it_lacks_its_work(base, warns):
    async with open_scene({}) as opened:
        opened.engine.answers[ListBranches] = BranchSuggestions(names=("main", "colleague"), default="main")
        await open_form(opened, IN_GIT, where=WORKTREE, branch="colleague", base=base)
        await opened.until(lambda: opened.app.screen.query_one("#spawn-base").placeholder == "main")
        assert ("To build on colleague" in opened.screen_text()) is warns


async def test_agent_that_the_user_puts_beside_another_is_said_to_share_its_files():
    async with open_scene({"a": "o"}) as opened:
        await open_form(opened, IN_GIT, where=HERE)
        await opened.until(lambda: "they work on the same files" in opened.widget_text("#spawn-result"))
