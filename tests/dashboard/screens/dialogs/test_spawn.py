"""A new row: the form is filled by keys and by clicks, refused in plain words, kept, and remembers its choices."""

import asyncio
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from textual.events import Key
from textual.widgets import Input, TextArea

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import (
    BranchSuggestions,
    CommandOutcome,
    CreateRow,
    FolderSuggestions,
    ListBranches,
    ListFolders,
    ListShellWarnings,
    StartRowResult,
)
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import describe_how_program_ended
from sot_tui.git import new_worktree
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.help import HelpScreen
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.start_form.dialog import StartAgentDialog
from sot_tui.screens.start_form.form import StartAgentForm
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.radio_choice import RadioGroup
from tests.support.screens.fleets import FakeClient, fleet_with_rows
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard
from tests.support.screens.scenes import open_scene, press
from tests.terminals.rows.real_rows import find_capsules_under

TO_ARGUMENTS = ("tab", "enter", "enter", "enter", "enter")
"""From the task, past the agent, the folder and the choice of a worktree, and into the further options."""
ROOMY = (120, 40)
SHELL = "/bin/sh -c 'echo up; read x'"


@pytest.fixture(autouse=True)
def opened_outside_projects(monkeypatch: pytest.MonkeyPatch) -> None:
    """Have the form propose the project of the selected agent, even if the user has not selected it."""
    monkeypatch.chdir(os.environ["HOME"])


@pytest.fixture(autouse=True)
def ended_rows(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Have every row ended that a test starts."""
    monkeypatch.setenv("SOT_COMM_TEST_HOST", "box")
    yield
    for pid in find_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/"):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def project(comm_home: Path, name: str = "Api") -> Path:
    folder = comm_home.parent / "src" / name
    (folder / ".git").mkdir(parents=True)
    (folder / ".git/HEAD").write_text("ref: refs/heads/main\n")
    return folder


def form(opened: OpenDashboard) -> StartAgentDialog:
    screen = opened.app.screen
    assert isinstance(screen, StartAgentDialog), opened.screen_text()
    return screen


def left(opened: OpenDashboard) -> StartAgentForm | None:
    return opened.app.dashboard.form


async def until_open(opened: OpenDashboard) -> None:
    await opened.until(lambda: isinstance(opened.app.screen, StartAgentDialog), "the form")


async def until_started(opened: OpenDashboard, label: str = "Api") -> str:
    """Wait until a row is started and selected; return its id."""
    await opened.until(lambda: opened.app.screen is opened.nav and opened.fleet.rows, "a started row")
    row = next(row for row in opened.fleet.rows.values() if row.label == label)
    await opened.until(lambda: selected_row(opened) == row.id, "it is selected")
    return row.id


def selected_row(opened: OpenDashboard) -> str:
    one = get_roster(opened.fleet).find(opened.lines.selected_key or "")
    row = one.row if one else None
    return row.id if row else ""


# -- with rows of this box --------------------------------------------------------------------------------------------


async def test_form_filled_by_keys_starts_a_terminal_and_selects_it(comm_home: Path) -> None:
    folder = project(comm_home)
    project(comm_home, "Web")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.pilot.press("n")
        await until_open(opened)
        await opened.pilot.press("shift+tab", *f"{folder.parent}/")
        known = form(opened).query_one("#spawn-known", LineList)
        await opened.until(
            lambda: list(known.line_keys) == [str(folder), f"{folder.parent}/Web"], "the folders there are"
        )
        await opened.pilot.press("down", "up", "tab")
        assert form(opened).query_one("#spawn-folder", Input).value == f"{folder}/"
        await opened.pilot.press("enter", "tab", "left", "enter")
        await opened.until(lambda: form(opened).focused is form(opened).query_one("#spawn-command"), "the command")
        await opened.pilot.press(*SHELL, "ctrl+s")
        row = await until_started(opened)
        assert opened.fleet.rows[row].root == str(folder)
        await opened.until(lambda: opened.fleet.rows[row].phase == "ready")
        assert opened.app.dashboard.last_outcome.message == f"Started Api in {folder}"


@pytest.mark.stress
async def test_form_filled_by_clicks_starts_a_terminal(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = project(comm_home)
    monkeypatch.setenv("SHELL", "/bin/sh")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.click_key("new agent")
        await until_open(opened)
        await opened.pilot.click("#spawn-summary")
        await opened.pilot.click("#spawn-folder")
        form(opened).query_one("#spawn-folder", Input).value = f"{folder.parent}/A"
        known = form(opened).query_one("#spawn-known", LineList)
        await opened.until(lambda: list(known.line_keys) == [str(folder)] and known.region.height, "the folder")
        while form(opened).query_one("#spawn-folder", Input).value != f"{folder}/":
            await opened.pilot.click(known, offset=(4, 0))  # a list that has just moved ignores clicks
        pick = form(opened).query_one("#spawn-agent", RadioGroup)
        await opened.pilot.click(pick, offset=(f"{pick.content}".index("shell") + 1, 0))
        await opened.until(lambda: pick.selected_key == "none", "the shell")
        await opened.pilot.click("#spawn-start")
        row = await until_started(opened)
        assert opened.fleet.rows[row].agent == "none"


async def test_form_proposes_a_worktree_for_a_folder_in_use_and_stays_open_after_each_refusal(comm_home):
    folder = comm_home.parent / "Api"
    tree = comm_home.parent / "worktrees/Api-wt-fix-login"
    folder.mkdir()
    for words in ("init", "commit --allow-empty -m first", "branch wt/command-2"):
        git = ["git", "-c", "user.name=a", "-c", "user.email=a@b", *words.split()]
        await asyncio.to_thread(subprocess.run, git, cwd=folder, check=True, capture_output=True)
    async with joined_dashboard(comm_home, ROOMY) as opened:

        async def refused(words, field, *keys):
            await opened.pilot.press(*keys, "ctrl+s")
            await opened.until(lambda: words in opened.widget_text("#spawn-result"), words)
            assert opened.app.focused.id == f"spawn-{field}"

        await opened.until(lambda: opened.engine.rows)
        opened.app.dashboard.form = StartAgentForm(str(folder), "command", command=SHELL)
        await opened.pilot.press("n", "ctrl+s")
        await until_started(opened)
        assert left(opened) == StartAgentForm()
        await opened.pilot.press("n")
        await opened.until(lambda: opened.widget_text("#spawn-result").endswith("apart from those of Api"))
        assert "● a new worktree" in opened.widget_text("#spawn-where")
        await opened.pilot.press("tab", "left", "enter", *"nope", "enter", "enter")
        await opened.until(lambda: "It runs beside Api" in opened.widget_text("#spawn-result"))
        await refused("another Branch: there is a branch wt/command-2", "branch", "right", "enter", *"command-2")
        await refused("a branch name has up to", "branch", "ctrl+u", *"../x")
        await refused("there is no branch v9 to start from", "base", "ctrl+u", *"x", "enter", "enter", *"v9")
        assert not tree.parent.exists()
        await opened.pilot.press("ctrl+u", "shift+tab")
        await refused("nope was not found", "command", "ctrl+u", "enter", "enter", *"Fix login")
        await opened.pilot.press("escape", "n")
        await until_open(opened)
        assert form(opened).query_one("#spawn-folder").value == str(tree)
        await opened.pilot.press("tab", "enter", *"cat", "ctrl+s")
        await until_started(opened, tree.name)
        assert opened.app.dashboard.last_outcome.message == f"Started “Fix login” in {tree}"
        assert list(tree.parent.iterdir()) == [tree]
        assert (folder / ".git/worktrees" / tree.name / "sot-tui-worktree").exists()


@pytest.mark.parametrize(
    ("keys", "base"),
    [
        ("enter", ""),
        pytest.param("down enter", "v2", marks=pytest.mark.stress),
        ("n / v tab", "origin/v2"),
        pytest.param("v 2 enter", "v2", marks=pytest.mark.stress),
    ],
)
async def test_worktree_base_is_shown_and_completed_and_its_warnings_appear(keys, base):
    async with open_scene({"a": "o"}, (50, 20)) as opened:
        opened.engine.answers[ListFolders] = FolderSuggestions(project="/src/a", in_git=True)
        opened.engine.answers[CreateRow] = StartRowResult(
            succeeded=True, message="", row="a", base="main", warnings=("could not fetch",)
        )
        opened.app.dashboard.form = StartAgentForm("/src/a", where="worktree", task="x")
        await press(opened, "n")
        await opened.until(lambda: "worktree from main" in opened.screen_text(), "the default base")
        await press(opened, *["tab"] * 5, "enter")
        await opened.until(lambda: "origin/main" in opened.screen_text(), "the branches")
        assert "^s start" in opened.screen_text()
        await press(opened, *keys.split(), "ctrl+s")
        await opened.until(lambda: "from main; could not fetch" in opened.screen_text(), "the warning")
        assert opened.engine.commands_of_type(CreateRow)[0].base == base


async def test_form_opens_with_the_selected_project_above_the_recent_folders():
    async with open_scene({"a": "o", "b": "o"}, (50, 20)) as opened:
        opened.engine.answers[ListFolders] = FolderSuggestions(
            recent=("/old",), agents=(("copilot", "GitHub Copilot CLI"),)
        )
        for keys, folder in (
            ("j k n shift+tab tab", "/src/a"),
            ("j n shift+tab enter", "/src/b"),
            ("slash z z enter n", os.getcwd()),
            ("n shift+tab down enter", "/old/"),
        ):
            await press(opened, *keys.split())
            assert left(opened).folder == folder
            await opened.pilot.click("#spawn-task")
            await press(opened, "tab")
            assert all(name in opened.screen_text() for name in ("○ GitHub Copilot CLI", "○ a command", "^s start"))
            await press(opened, "escape")


@pytest.mark.parametrize(
    ("keys", "folder", "makes_worktree"),
    [
        ("t shift+tab", "/src/free", False),
        pytest.param("tab tab tab shift+tab", "/src/free", False, marks=pytest.mark.stress),
        ("tab tab tab left right shift+tab", "/src/free", True),
        pytest.param("tab tab tab tab b shift+tab shift+tab", "/src/free", True, marks=pytest.mark.stress),
        pytest.param("shift+tab", "/src/free", False, marks=pytest.mark.stress),
        ("t shift+tab", "/plain", False),
    ],
)
async def test_location_follows_the_folder_until_the_user_chooses_one(keys, folder, makes_worktree):
    async def listed(asked):
        is_project = asked.prefix in {"/src/a", folder}
        return FolderSuggestions(project=asked.prefix * is_project, in_git=is_project and "src" in asked.prefix)

    async with open_scene({"a": "o"}) as opened:
        opened.engine.answers[ListFolders] = listed
        opened.engine.answers[CreateRow] = StartRowResult(succeeded=True, message="", row="a")
        opened.nav.select("a-box")
        await press(opened, "n")
        await opened.until(lambda: "● a new worktree" in opened.widget_text("#spawn-where"))
        await press(opened, *keys.split(), "end", "ctrl+u", *folder)
        await opened.until(lambda: ("● a new worktree" in opened.widget_text("#spawn-where")) == makes_worktree)
        await press(opened, "ctrl+s")
        await opened.until(lambda: opened.engine.commands_of_type(CreateRow))
        request = opened.engine.commands_of_type(CreateRow)[0]
        assert (request.root, bool(request.worktree)) == (folder, makes_worktree)


async def test_where_is_unmarked_until_the_folder_is_known_and_a_new_worktree_names_its_repository():
    name = "worktrees/shop-wt-cart"
    go = asyncio.Event()

    async def listed(asked):
        await go.wait()
        return FolderSuggestions(project=asked.prefix, in_git=True)

    async with open_scene({name: "o"}) as opened:
        opened.engine.answers[ListFolders] = listed
        opened.app.dashboard.form = StartAgentForm(f"/src/{name}")
        opened.nav.select(f"{name}-box")
        await opened.pilot.press("n")
        await opened.until(lambda: "Claude Code · now · your usual permissions" in opened.screen_text())
        await opened.pilot.click("#spawn-summary")
        await opened.until(lambda: "○ this folder ○ a new worktree" in " ".join(opened.screen_text().split()))
        go.set()
        await opened.until(lambda: "● a new worktree" in opened.widget_text("#spawn-where"))
        assert opened.widget_text("#spawn-title") == "Start an agent in shop (from your draft)"
        assert "in use" not in opened.screen_text()
        form(opened).query_one("#spawn-where").focus()
        await press(opened, "left")
        assert opened.widget_text("#spawn-title") == "Start an agent in shop-wt-cart (from your draft)"
        await opened.until(lambda: "This folder is in use" in opened.screen_text())


async def test_keys_typed_right_after_the_start_wait_for_the_new_agent(monkeypatch):
    monkeypatch.setattr("sot_tui.screens.key_queue.WAIT_SECS", 600)
    async with open_scene({"a": "o"}) as opened:
        scene = opened.engine
        go = asyncio.Event()

        async def made(_):
            await go.wait()
            scene.put("new", "o")
            return StartRowResult(succeeded=True, message="", row="new")

        scene.answers[CreateRow] = made
        for key in ("n", "t", "ctrl+s", "enter", "x"):
            opened.app.post_message(Key(key, key if len(key) == 1 else None))
        await opened.until(lambda: scene.commands_of_type(CreateRow))
        go.set()
        await opened.until(lambda: "new" in scene.viewers and scene.viewers["new"].typed)
        assert (scene.commands_of_type(CreateRow)[0].task, scene.viewers["a"].typed) == ("t", [])


@pytest.mark.stress
async def test_task_starts_the_same_agent_and_arguments_in_a_folder_whose_agent_has_ended(
    comm_home,
):
    folder = project(comm_home)
    log = comm_home.parent / "starts"
    program = comm_home.parent / "home/.local/bin/pi"
    program.parent.mkdir(parents=True)
    program.write_text(f'#!/bin/sh\nprintf "%s|" "$@" >> {log}; echo >> {log}\n')
    program.chmod(0o755)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.until(lambda: opened.engine.rows)
        opened.app.dashboard.form = StartAgentForm(str(folder), "pi")
        await opened.pilot.press("n", *TO_ARGUMENTS, *"--model 'a b' hello", "ctrl+s")
        first = await until_started(opened)
        await opened.until(lambda: describe_how_program_ended(opened.fleet.rows[first]), "it has ended")
        opened.app.dashboard.form = None  # as in a new window
        await opened.pilot.press("n")
        await opened.until(lambda: "--model 'a b'" in opened.screen_text(), "the remembered arguments")
        assert "● this folder" in opened.widget_text("#spawn-where")
        await opened.pilot.press(*"go on", "ctrl+s")
        await opened.until(lambda: log.exists() and log.read_text().count("\n") == 2, "the second start")
        starts = [line.partition("--skill|")[0] for line in log.read_text().splitlines()]
        assert starts == ["--model|a b|hello|", "--model|a b|"]
        await opened.until(lambda: len(opened.fleet.rows) == 1 and first not in opened.fleet.rows, "a new row")


async def test_typed_arguments_are_not_replaced_by_those_of_another_project() -> None:
    client = FakeClient(fleet_with_rows())
    remembered = (("claude", ("--model", "opus")), ("codex", ("--search",)))
    client.answers[ListFolders] = FolderSuggestions(project="/a", in_git=True, arguments=remembered)
    client.answers[CreateRow] = StartRowResult(succeeded=False, message="no")
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("n", "tab", "right", "ctrl+s", "left", *TO_ARGUMENTS[1:], "ctrl+u", "ctrl+s")
        app.screen.query_one("#spawn-folder", Input).value = "/other"
        await pilot.press("ctrl+s")
        asked = [(one.agent, one.arguments) for one in client.commands_of_type(CreateRow)]
        assert asked == [("codex", ("--search",)), ("claude", ()), ("claude", ())]


# -- with what a client answers ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("filled", "field", "words"),
    [
        (
            StartAgentForm("/a", typed_arguments={"claude": "'"}),
            "arguments",
            "Check the arguments: No closing quotation",
        ),
        (
            StartAgentForm("/a", where="worktree"),
            "where",
            "A worktree needs a git repository, and this folder is not in one",
        ),
    ],
)
async def test_incomplete_form_says_what_is_missing_and_starts_nothing(filled, field, words):
    client = FakeClient(fleet_with_rows())
    client.answers[ListFolders] = FolderSuggestions(project="/a")
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        app.dashboard.form = filled
        await pilot.press("n", "ctrl+s")
        assert (str(app.screen.query_one("#spawn-result").content), app.focused.id) == (words, f"spawn-{field}")
        assert not client.commands_of_type(CreateRow)


@pytest.mark.parametrize(
    ("code", "filled", "field"),
    [
        ("no_such_path", StartAgentForm("/a"), "folder"),
        pytest.param("duplicate_root", StartAgentForm("/a"), "folder", marks=pytest.mark.stress),
        ("unknown_account", StartAgentForm("/a", account="wrok"), "account"),
        pytest.param("unsupported_agent_on_this_host", StartAgentForm("/a"), "agent", marks=pytest.mark.stress),
        ("unsupported_agent_on_this_host", StartAgentForm("/a", "command", command="vmi"), "command"),
        pytest.param("persist_failed", StartAgentForm("/a"), "task", marks=pytest.mark.stress),
    ],
)
async def test_field_that_a_refusal_is_about_gets_focus(code: str, filled: StartAgentForm, field: str) -> None:
    client = FakeClient(fleet_with_rows())
    client.answers[CreateRow] = StartRowResult(succeeded=False, message="no", code=code)
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        app.dashboard.form = filled
        await pilot.press("n")
        app.screen.query_one("#spawn-task").focus()
        await pilot.press("ctrl+s")
        assert app.focused is app.screen.query_one(f"#spawn-{field}")
        assert "no" in str(app.screen.query_one("#spawn-result", SanitizedTextWidget).content)


async def test_f1_shows_the_help_while_a_field_has_focus_and_the_key_line_says_so() -> None:
    app = SotApp(FakeClient(fleet_with_rows()))
    async with app.run_test(size=(50, 20)) as pilot:
        await pilot.pause()
        await pilot.press("n", "question_mark")
        assert isinstance(app.screen, StartAgentDialog)
        assert app.screen.query_one("#spawn-task", TextArea).text == "?"
        assert "F1 help" in str(app.screen.query_one("#keys", SanitizedTextWidget).content)
        await pilot.press("f1")
        await pilot.pause()
        assert isinstance(app.screen, HelpScreen)
        await pilot.press("f1")
        await pilot.pause()
        assert isinstance(app.screen, StartAgentDialog)


@pytest.mark.stress
async def test_next_tab_descends_into_a_completed_folder(comm_home: Path) -> None:
    folder = project(comm_home)
    (folder / "docs").mkdir()
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.pilot.press("n")
        await until_open(opened)
        field = form(opened).query_one("#spawn-folder", Input)
        # As fast as a person may press them: none of them knows yet what there is.
        await opened.pilot.press("shift+tab", *f"{folder.parent}/A", "tab", "tab")
        await opened.until(lambda: field.value == f"{folder}/docs/", "the folder in it")
        await opened.pilot.press("tab")
        await opened.until(lambda: form(opened).focused.id == "spawn-task", "nothing lies in that one")


async def test_outdated_folder_list_that_arrives_after_tab_is_ignored() -> None:
    """Who typed a whole path and pressed Tab at once got another folder now and then, and an agent ran there."""
    client = FakeClient(fleet_with_rows())
    held = asyncio.Event()

    async def listed(asked: ListFolders) -> FolderSuggestions:
        if asked.prefix == "/new":
            return FolderSuggestions()
        await held.wait()
        return FolderSuggestions(("/old",), ("/old",))

    client.answers[ListFolders] = listed
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("n", "shift+tab")
        screen = app.screen
        assert isinstance(screen, StartAgentDialog)
        field = screen.query_one("#spawn-folder", Input)
        held.set()  # it is on its way while these keys are answered
        field.value = "/new"
        screen.action_complete()
        await pilot.pause()
        assert field.value == "/new"
        assert app.focused is screen.query_one("#spawn-task")


async def test_one_of_several_accounts_is_chosen_the_same_way_as_a_folder(comm_home: Path) -> None:
    folder = project(comm_home)
    for name in ("work", "wife"):
        (comm_home.parent / "home" / ".claude-auth" / name).mkdir(parents=True)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.pilot.press("n")
        await until_open(opened)
        account = form(opened).query_one("#spawn-account", Input)
        known = form(opened).query_one("#spawn-accounts", LineList)
        await opened.until(lambda: form(opened)._suggestions.folders.accounts, "the accounts are known")
        await opened.pilot.press("shift+tab", *f"{folder}", "enter", *TO_ARGUMENTS)
        await opened.until(lambda: form(opened).focused is account, "the account")
        await opened.until(lambda: list(known.line_keys) == ["default", "wife", "work"], "all of them")
        await opened.pilot.press("w")
        await opened.until(lambda: list(known.line_keys) == ["wife", "work"], "those that begin so")
        await opened.pilot.press("down", "tab")
        assert account.value == "work"
        form_left = left(opened)
        assert form_left is not None
        assert form_left.account == "work"
        assert not form(opened).query_one("#spawn-accounts-line").display
        await opened.pilot.press("tab")
        assert form(opened).focused is form(opened).query_one("#spawn-arguments")


async def test_form_asks_for_no_account_if_there_is_only_one() -> None:
    client = FakeClient(fleet_with_rows())
    client.answers[ListFolders] = FolderSuggestions(accounts=("default",))
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("n")
        await pilot.press(*TO_ARGUMENTS)
        assert not app.screen.query_one("#spawn-account-line").display
        assert app.focused is app.screen.query_one("#spawn-arguments")


@pytest.mark.parametrize(
    ("filled", "wish"),
    [
        (StartAgentForm("/a/", task="t"), CreateRow("", "/a", "claude", task="t")),
        (StartAgentForm("/", "codex", " api ", "work"), CreateRow("", "/", "codex")),
        (StartAgentForm("/a", "claude", account="work"), CreateRow("", "/a", "claude", account="work")),
        (StartAgentForm("/a", "none", command="vi"), CreateRow("", "/a", "none")),
        (StartAgentForm("/a", "command", command="vi 'a b'"), CreateRow("", "/a", "none", command=("vi", "a b"))),
    ],
)
@pytest.mark.guard
def test_complete_form_builds_a_request_with_the_options_that_its_agent_has(
    filled: StartAgentForm, wish: CreateRow
) -> None:
    assert filled.build_request(FolderSuggestions()) == wish


async def test_form_says_why_its_folder_cannot_be_listed_and_can_still_start() -> None:
    client = FakeClient(fleet_with_rows())
    client.answers[ListFolders] = FolderSuggestions(error="/x: Permission denied")
    client.answers[CreateRow] = StartRowResult(succeeded=True, message="", row=next(iter(client.fleet.rows)))
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("n", "shift+tab", "slash", "x")
        assert str(app.screen.query_one("#spawn-result").content) == "/x: Permission denied"  # type: ignore[attr-defined]
        await pilot.press("ctrl+s")
        assert client.commands_of_type(CreateRow) == [CreateRow("", "/x", "claude", size=app.nav.terminal_size())]
        assert isinstance(app.screen, AgentListScreen)


async def test_task_field_has_focus_when_the_form_opens_and_its_text_is_kept() -> None:
    app = SotApp(FakeClient(fleet_with_rows()))
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("n")
        task = app.screen.query_one("#spawn-task", TextArea)
        assert app.focused is task
        await pilot.press(*"hi")
        assert app.dashboard.form is not None
        assert app.dashboard.form.task == "hi"


@pytest.mark.parametrize("typed", [False, True], ids=["suggested", "typed"])
async def test_only_a_suggested_branch_name_gets_a_number_if_it_is_taken(tmp_path, typed):
    """The form knows the first name. The others are taken by a leftover folder and by a branch that it has not seen."""
    repo = tmp_path / "shop"
    (tmp_path / "worktrees/shop-wt-go-2").mkdir(parents=True)
    script = "git init -q shop; cd shop; git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"
    await asyncio.to_thread(subprocess.check_call, ["sh", "-ec", f"{script}; git branch wt/go-3"], cwd=tmp_path)

    async def create(request):
        try:
            new_worktree.create_worktree(str(repo), request.worktree)
        except RefusedError as error:
            return StartRowResult(succeeded=False, message=error.message, code="no_worktree", cause="name_taken")
        return StartRowResult(succeeded=True, message="", row="a")

    async with open_scene({"a": "o"}, (80, 24)) as opened:
        opened.engine.answers[ListFolders] = FolderSuggestions(project="/src/a", in_git=True)
        opened.engine.answers[ListBranches] = BranchSuggestions("main", ("main", "wt/go"))
        opened.engine.answers[CreateRow] = create
        await press(opened, "n", *"go")
        branch = form(opened).query_one("#spawn-branch", Input)
        await opened.until(lambda: branch.placeholder == "go-2")
        branch.value = "go-3" * typed
        await press(opened)
        await press(opened, "ctrl+s")
        await opened.until(lambda: ("choose another Branch" if typed else "Started ") in opened.screen_text())
        asked = [request.worktree for request in opened.engine.commands_of_type(CreateRow)]
        assert asked == (["go-3"] if typed else ["go-2", "go-3", "go-4"])


@pytest.mark.parametrize(("chars", "kept"), [(150_000, 150_000), (600_000, 0)])
async def test_long_paste_is_taken_whole_or_not_at_all(chars, kept):
    client = FakeClient(fleet_with_rows())
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("n")
        await app.screen.query_one("#spawn-task").paste(("x" * 999 + "\n") * (chars // 1000))
        await pilot.pause()
        assert len(app.dashboard.form.task) == kept
        await pilot.press(*["ctrl+s"] * bool(kept))
        assert ("at most 100,000" if kept else "Not pasted") in str(app.screen.query_one("#spawn-result").content)
        assert not client.commands_of_type(CreateRow)


async def test_form_warns_before_the_start_if_the_shell_choice_cannot_be_honoured():
    async with open_scene({"a": "o"}, (80, 24)) as opened:
        opened.engine.answers[ListFolders] = FolderSuggestions(project="/src/a", in_git=True)
        opened.engine.answers[ListShellWarnings] = CommandOutcome(succeeded=True, message="Run direnv allow")
        await press(opened, "n")
        await opened.until(lambda: "Run direnv allow" in opened.screen_text())
