"""The start form starts one agent, where and how it showed, and keeps what the user typed."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.command_types import terminals
from sot_tui.engine.client import (
    REPLY_LOST,
    BranchSuggestions,
    CreateRow,
    FolderSuggestions,
    ListBranches,
    ListFolders,
    ProjectQuestionResult,
    ReadProjectQuestion,
    StartRowResult,
)
from sot_tui.fleet.planned.values import PROMPT_CHARS
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
from sot_tui.screens.dialogs import project
from sot_tui.screens.start_form import dialog as form_dialog, starter, suggestions as form_suggestions
from sot_tui.screens.start_form.dialog import StartAgentDialog
from sot_tui.screens.start_form.form import HERE, WORKTREE, FormError, StartAgentForm
from sot_tui.screens.window_state import DashboardState
from tests.answers.request_scene import returning
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import Scene, open_scene

__all__ = ["patient_pilot"]

pytestmark = pytest.mark.guard


SHOP = FolderSuggestions(project="/src/shop", in_git=True)
QUESTION = ProjectQuestion("/src/shop", ProjectRecipe(), ProjectRecipe())
FAILED = StartRowResult(succeeded=False, message="it did not start")
NAME_TAKEN = StartRowResult(succeeded=False, message="taken", code="no_worktree", cause=terminals.NAME_TAKEN)


@pytest.mark.parametrize(
    ("values", "field", "message"),
    [
        ({"folder": " "}, "folder", "Choose a folder first"),
        ({"agent": "command"}, "command", "Type the command to run"),
        ({"agent": "command", "command": "a 'b"}, "command", "Check the command: No closing quotation"),
        (
            {"agent": "command", "command": "make", "task": "Fix it"},
            "task",
            "This command is not a known agent, so it cannot take a task. Leave it empty",
        ),
        ({"agent": "none", "task": "Fix it"}, "task", "A shell cannot take a task. Leave it empty, or choose an agent"),
    ],
)
def test_form_is_refused_if_it_is_incomplete_or_its_task_has_no_agent(values, field, message):
    assert StartAgentForm(**{"folder": "/src/shop", **values}).build_request(SHOP) == FormError(field, message)


def test_no_proposal_replaces_a_folder_that_the_user_has_typed():
    form = StartAgentForm(folder="/src/typed")
    form.prefill_folder("/src/selected")
    form.select_machine("atlas")
    assert form.folder == "/src/typed"
    fresh = StartAgentForm()
    fresh.prefill_folder("/src/a\x1b[2J")
    assert fresh.folder == ""


def test_worktree_is_proposed_for_a_folder_in_use_if_git_allows():
    places = [StartAgentForm().choose_folder_or_worktree(is_in_git=in_git, is_in_use=True) for in_git in (True, False)]
    assert places == [WORKTREE, HERE]


def test_suggestions_from_another_machine_are_inert_and_use_none_of_our_variables():
    assert all(span[0].isprintable() for span in form_suggestions.paint_suggestion("a\x1b[2J", 40, False))
    atlas = DashboardState(Scene({})).add_machine("atlas", Scene({}))
    assert not form_suggestions.get_known_env_vars_of_machine(atlas)


def create_screen(question=None):
    """Return a stand-in for a screen on which the user cancels every further dialog."""
    scene = Scene({})
    scene.answers[ReadProjectQuestion] = ProjectQuestionResult(question=question)
    return SimpleNamespace(
        machine_state=DashboardState(scene).local, is_open=True, push_screen_and_await_result=returning(False)
    )


@pytest.fixture
def _without_dialogs(monkeypatch):
    monkeypatch.setattr(project, "ProjectDialog", lambda *_, **__: None)
    monkeypatch.setattr(starter, "ChoiceDialog", lambda *_, **__: None)


@pytest.mark.usefixtures("_without_dialogs")
@pytest.mark.parametrize("reason", ["", "is_new", "is_setup_approved", "is_check_approved", "is_teardown_approved"])
async def test_user_is_asked_about_a_new_project_or_an_unapproved_command(reason):
    screen = create_screen(QUESTION.replace(**{reason: reason == "is_new"}) if reason else QUESTION)
    answer = await project.ask_if_due(screen, screen.machine_state, "/src", for_new_worktree=True, needs_check=True)
    assert answer is (False if reason else None)


async def submit(form, result=FAILED, question=None):
    """Submit a form for a new worktree. Return what the form gets back, and how often a start was requested."""
    screen = create_screen(question)
    scene = screen.machine_state.client
    names = iter(range(100))
    scene.answers[CreateRow] = result
    suggestions = SimpleNamespace(
        folders=SHOP, find_agent_working_in_folder=str, suggest_branch_name=lambda _: f"fix-{next(names)}"
    )
    request = CreateRow("", "/src/shop", "claude", task=form.task, worktree="fix")
    outcome = await starter.AgentStarter(screen, form, suggestions).start_or_plan(request)
    return FormError if isinstance(outcome, FormError) else outcome, len(scene.commands_of_type(CreateRow))


@pytest.mark.usefixtures("_without_dialogs")
async def test_nothing_starts_if_the_task_is_too_long_or_a_question_is_cancelled():
    assert await submit(StartAgentForm(agent="command", task="x" * (PROMPT_CHARS + 1))) == (FormError, 0)
    assert await submit(StartAgentForm(task="/review the cart")) == (None, 0)
    assert await submit(StartAgentForm(), question=QUESTION.replace(is_new=True)) == (None, 0)


async def test_retry_of_a_failed_start_makes_no_second_agent_worktree_or_branch_name():
    assert await submit(StartAgentForm(), StartRowResult(succeeded=False, message="lost", code=REPLY_LOST)) == ("", 1)
    assert await submit(StartAgentForm(branch="fix"), NAME_TAKEN) == (FormError, 1)
    assert await submit(StartAgentForm(), NAME_TAKEN) == (FormError, starter._MAX_TRIES)
    form = StartAgentForm(where=WORKTREE)
    await submit(form, StartRowResult(succeeded=False, message="failed", worktree="/src/shop-wt-fix"))
    assert (form.folder, form.where) == ("/src/shop-wt-fix", "")


async def open_form(one, folders):
    one.engine.answers[ListFolders] = folders
    await one.app.push_screen(dialog := StartAgentDialog(one.app.machine_state, "/src/shop", (80, 24)))
    await one.pilot.pause()
    return dialog


async def test_form_submitted_before_its_folder_is_known_starts_one_agent_as_shown():
    listed = asyncio.Event()
    started = asyncio.Event()

    async def list_folders(_command):
        await listed.wait()
        return SHOP

    async def start(_command):
        await started.wait()
        return FAILED

    async with open_scene({}, (80, 24)) as one:
        scene = one.engine
        state = one.app.machine_state
        atlas = DashboardState(Scene({})).local
        scene.answers[CreateRow] = start
        dialog = await open_form(one, list_folders)
        folder = dialog.query_one("#spawn-folder")

        async def submit_while(change):
            listed.clear()
            dialog._suggestions.listed_path = None
            dialog.action_start()
            await one.pilot.pause()
            change()
            listed.set()
            await one.pilot.pause()

        await submit_while(lambda: setattr(dialog, "machine_state", atlas))
        dialog.machine_state = state
        assert dialog._suggestions.listed_path is None
        await submit_while(lambda: folder.set_reactive(type(folder).value, "/src/other"))
        folder.set_reactive(type(folder).value, "/src/shop")
        assert not scene.commands_of_type(CreateRow)

        await submit_while(dialog.action_start)
        dialog.action_start()
        dialog._suggestions.find_agent_working_in_folder = lambda: "the new agent"
        dialog._fields.show_applicable()
        dialog._fields._machines["atlas"] = atlas
        dialog._fields._choose_machine("atlas")
        assert (dialog.machine_state, state.dashboard.form.shown_location) == (state, HERE)
        started.set()
        await one.pilot.pause()
        assert [request.worktree for request in scene.commands_of_type(CreateRow)] == [""]
        state.dashboard.form.folder = "/src/other"
        assert not dialog._suggestions.project


async def test_form_starts_nothing_if_it_cannot_do_what_it_shows_and_outside_text_is_inert(monkeypatch):
    async with open_scene({}, (80, 24)) as one:
        one.engine.answers[ListBranches] = BranchSuggestions("ma\x1bin")
        dialog = await open_form(one, FolderSuggestions(project="/src/shop", agents=(("x'); quit('", "X"),)))
        form = one.app.dashboard.form
        task = dialog.query_one("#spawn-task")
        assert not dialog._suggestions.folders.agents
        await dialog._suggestions._load_branches("/src/shop")
        assert dialog.query_one("#spawn-base").placeholder.isprintable()
        form.where = WORKTREE
        dialog.action_start()
        assert "needs a git repository" in one.widget_text("#spawn-result")
        form.where = HERE
        task.upload = returning(False)
        dialog.action_start()
        await one.pilot.pause()
        assert not one.engine.commands_of_type(CreateRow)

        monkeypatch.setattr(form_dialog, "PROMPT_CHARS", 2)
        monkeypatch.setattr(form_dialog, "_LIST_CHARS", 8)
        await task.paste("a list that is too long")
        assert task.text == ""
        await task.paste("a\x1bb\rc")
        assert "\x1b" not in task.text
        assert task.text.endswith("b\nc")


@pytest.mark.parametrize("change", [StartAgentForm.change_folder, StartAgentForm.select_machine])
def test_choice_of_this_folder_carries_over_to_a_free_folder_only(change):
    form = StartAgentForm("/src/a", where=HERE)
    change(form, "other")
    assert not form.agrees_to_share
    assert form.choose_folder_or_worktree(is_in_git=True, is_in_use=True) == WORKTREE
    assert form.choose_folder_or_worktree(is_in_git=True, is_in_use=False, was_last_choice=True) == HERE
