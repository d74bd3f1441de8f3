"""What a planned task may say without approval, and what it is told about its list."""

import json
import os
import tomllib
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.base import paths
from sot_tui.comm import names
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask, TaskFileContents
from sot_tui.hooks import poll_permission, row_setup
from sot_tui.hooks.hook_input import ALLOWED_CHECK_VARIABLE, parse_hook_input
from tests.planned.stand_ins import make_task
from tests.team.day import day

__all__ = ["day"]


@pytest.fixture
def home(day, tmp_path, monkeypatch):
    """The caller is the task `tax`. The finished task of `bob` is in its list, and that of `eve` in another."""
    monkeypatch.setenv("CODEX_HOME", str(tmp_path / "codex"))
    day.add_agent("eve", day.shop)
    running = (
        StoredTask(make_task("tax"), RUNNING, row="ws-ann"),
        StoredTask(make_task("stranger", planned_at=1.0), RUNNING, row="ws-eve"),
    )
    finished = (StoredTask(make_task("vat"), RUNNING, row="ws-bob"),)
    task_file.TASK_FILE.save(day.home.disk, os.environ, TaskFileContents(running, finished=finished))
    return day.home


def approve(line, **options):
    event = parse_hook_input(json.dumps({"tool_name": "Bash", "tool_input": {"command": line, **options}}).encode())
    output = (poll_permission.build_auto_approval(event, os.environ) or {}).get("hookSpecificOutput", {})
    return output.get("updatedInput", {}).get("command", "")


@pytest.mark.guard
@pytest.mark.usefixtures("home")
def test_task_may_talk_only_to_the_user_and_its_own_list(day):
    assert [to for to in ("@bob", "@operator", "@eve", "@far", "@nobody") if day.may_write(to)] == ["@bob", "@operator"]
    assert (day.refusal("list"), day.refusal("poll"), day.refusal("status", state="working")) == ("", "", "")
    for tool, values in {"show": {"name": "@bob"}, "plan": {"tasks": "- More"}, "review": {}}.items():
        assert "a planned task may call only" in day.refusal(tool, **values)


@pytest.mark.usefixtures("home")
def test_refusal_names_no_command_where_nobody_can_be_asked(day, monkeypatch):
    assert "`sot-tui send @eve" in day.refusal("send", to="@eve", text="hi")
    monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    refusal = day.refusal("send", to="@eve", text="hi")
    assert ("tasks of its list" in refusal, "sot-tui send" in refusal) == (True, False)


@pytest.mark.guard
@pytest.mark.parametrize("line", ["sot-tui list", "sot-tui send @bob hi", "sot-tui poll --all", "sot-tui poll; id"])
@pytest.mark.usefixtures("home")
def test_no_command_but_the_poll_is_approved(line):
    assert approve("sot-tui poll").endswith(" poll")
    assert (approve(line), approve("sot-tui poll", dangerouslyDisableSandbox=True)) == ("", "")


@pytest.mark.parametrize(
    ("agent", "line", "is_allowed"),
    [
        ("claude", "make *", True),
        ("claude", "make all", False),
        ("claude", "make *; id", False),
        ("codex", "make *", False),
    ],
)
def test_plan_allows_exactly_the_check(home, monkeypatch, agent, line, is_allowed):
    monkeypatch.setenv(ALLOWED_CHECK_VARIABLE, line)
    assert approve(line) == ""
    task = StoredTask(make_task(agent=agent, allowed_check="make *"), RUNNING, row="ws-ann")
    task_file.TASK_FILE.save(home.disk, os.environ, TaskFileContents((task,)))
    assert approve(line) == (line if is_allowed else "")


def test_check_of_a_sandboxed_task_runs_under_the_name_of_a_shell(home, monkeypatch):
    monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    monkeypatch.setenv(ALLOWED_CHECK_VARIABLE, "CI=1 make")
    task = StoredTask(make_task(allowed_check="CI=1 make"), RUNNING, row="ws-ann")
    task_file.TASK_FILE.save(home.disk, os.environ, TaskFileContents((task,)))
    assert approve("CI=1 make") == "/bin/sh -c 'CI=1 make'"


@pytest.mark.parametrize(("asker", "is_allowed"), [("bob", True), ("eve", False)])
@pytest.mark.usefixtures("home")
def test_task_may_answer_only_its_own_list(day, asker, is_allowed):
    day.get_question(asker)
    assert (day.refusal("answer", id="3fa9c210", text="total") == "") is is_allowed


@pytest.mark.guard
@pytest.mark.usefixtures("home")
def test_task_does_not_get_the_wider_limits_if_the_tasks_cannot_be_read(day):
    Path(paths.tui_state_folder(os.environ), "tasks.json").write_text("{damaged")
    assert not day.may_write("@eve")


def test_codex_is_briefed_after_the_users_own_instructions(home, tmp_path):
    (tmp_path / "codex").mkdir()
    (tmp_path / "codex/config.toml").write_text('developer_instructions = "Be brief."')
    arguments = row_setup.build_launch_arguments(home, catalog.BUILT_IN["codex"], os.environ, str(tmp_path))
    assert set(arguments[::2]) == {"-c"}
    text = tomllib.loads("\n".join(arguments[1::2]))["developer_instructions"]
    assert text.startswith("Be brief.\n\nYou work on the task shop/tax")
    assert "status" not in text


@pytest.mark.guard
def test_codex_is_not_briefed_if_the_users_own_instructions_cannot_be_read(home, tmp_path):
    (tmp_path / "codex").mkdir()
    (tmp_path / "codex/config.toml").write_text('developer_instructions = "Be brief."\nnot TOML')
    arguments = row_setup.build_launch_arguments(home, catalog.BUILT_IN["codex"], os.environ, str(tmp_path))
    assert "developer_instructions" not in " ".join(arguments)


@pytest.mark.parametrize("project", ["shop", "customer-portal-api", "a-project-with-a-very-long-name-indeed"])
def test_worktrees_differ_from_their_project_and_from_each_other(project):
    folders = [project, f"{project}-wt-let-coupons-expire", f"{project}-wt-let-coupons-exceed"]
    handles = [names.derive_handle(f"/src/{folder}", "a host with a long name", 1) for folder in folders]
    assert len(set(handles)) == 3
    assert all(map(names.is_valid_handle, handles))
