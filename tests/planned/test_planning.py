"""What is refused, warned of and stored when tasks are planned."""

import os
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import catalog
from sot_tui.base.config import SettingSource
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import ChangeTask, PlanTasks
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.planned import agent_choice, commands, obstacles
from sot_tui.engine.planned.agent_choice import AgentChoice
from sot_tui.engine.planned.lacking_files import LackingFiles
from sot_tui.fleet.planned import values
from sot_tui.fleet.planned.agents import TaskAgent
from sot_tui.fleet.planned.conditions import AFTER, IN_TURN
from sot_tui.fleet.planned.guards import UsualWay
from sot_tui.fleet.planned.task_list import ListedTask, TaskList
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from sot_tui.git.shell.agent_call import AgentCall
from sot_tui.git.shell.variables import ShellVariables
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
from sot_tui.setup import services
from tests.planned.stand_ins import NOW, engine, git, make_repository, make_task

__all__ = ["engine"]
pytestmark = pytest.mark.guard

ONE = (ListedTask("Round tax"),)
TWO = (*ONE, ListedTask("Add coupons"))


@pytest.fixture
def plan(engine, tmp_path, monkeypatch):
    """Return a function that plans tasks in `shop`. No shell is asked, and Claude Code is an empty file."""

    async def read_shell(*_, **__):
        return SimpleNamespace(call=AgentCall(dict(os.environ)), notes=(), variables=ShellVariables({}))

    (tmp_path / "claude").touch(0o755)
    (tmp_path / "plain").mkdir()
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    engine.core.provide(CallerEnvironmentResolver, SimpleNamespace(read_shell=read_shell))
    monkeypatch.setattr(commands.planned_environment, "keep_environment", lambda *args: nullcontext(args[3]))
    monkeypatch.setattr(commands.kept_environment, "record_environment", lambda *_: None)
    monkeypatch.setattr(commands.stay_awake, "can_prevent_sleep", lambda _: True)
    monkeypatch.setattr(obstacles, "list_obstacles", lambda *_: ())
    monkeypatch.setattr(obstacles, "list_questions", lambda *_: ())
    return lambda root="shop", tasks=ONE, **fields: engine.core.handle(PlanTasks(f"{tmp_path}/{root}", tasks, **fields))


@pytest.fixture
def shop(tmp_path):
    return make_repository(tmp_path / "shop", {"api/cart.py": "vat = 19\n"})


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"root": "missing"}, "does not exist"),
        ({"tries": 11}, "up to 10"),
        ({"tasks": ()}, "needs a text"),
        ({"tasks": (ListedTask(" "),)}, "needs a text"),
        ({"tasks": (ListedTask("x" * 100_001),)}, "at most 100,000"),
        ({"tasks": (ListedTask("x" * 100_000),) * 21}, "all together"),
        ({"tasks": TWO}, "need a new worktree"),
        ({"tries": 2}, "need a new worktree"),
        ({"review": True}, "need a new worktree"),
        ({"tasks": (ListedTask("Round tax", 0),)}, "only an earlier one"),
        ({"worktree": "../up"}, "not valid"),
        ({"agent": "none"}, "only an agent"),
        ({"agent": "unheard-of"}, "not found"),
        ({"account": "other"}, "no account"),
        ({"arguments": ("a\0b",)}, "not valid text"),
        ({"source": TaskList("- a", run="backwards")}, "unknown here"),
        ({"source": TaskList(path="TODO.md")}, "there is no file"),
    ],
)
async def test_bad_plan_is_refused_whole(engine, plan, fields, error):
    with pytest.raises(SotError, match=error):
        await plan(**{"root": "plain"} | fields)
    assert engine.on_disk.tasks == ()


def test_task_with_a_broken_agent_definition_is_refused():
    folder = Path(catalog.custom_agents_folder(os.environ))
    folder.mkdir(parents=True)
    (folder / "claude.toml").write_text("=")
    with pytest.raises(RefusedError, match=r"claude\.toml"):
        AgentChoice(
            get_current_comm_home(), PlanTasks("/src", ()), {"claude": AgentCall(dict(os.environ))}, "/src", UsualWay()
        )


async def test_plan_is_stored_once_and_never_by_a_preview(engine, plan):
    await plan("plain", id="1", preview=True)
    assert engine.on_disk.tasks == ()
    await plan("plain", id="1")
    await plan("plain", id="1")
    assert len(engine.on_disk.tasks) == 1


async def test_plan_is_refused_if_too_many_tasks_would_wait(engine, plan, monkeypatch):
    monkeypatch.setattr(values, "MAX_TASKS", 1)
    await plan("plain")
    with pytest.raises(RefusedError, match="at most 1 tasks"):
        await plan("plain")
    assert len(engine.on_disk.tasks) == 1


async def test_plan_without_a_time_limit_uses_the_one_from_the_settings(engine, plan):
    config = SimpleNamespace(get_seconds={"time_limit": 60}.get, values={}, sources={"time_limit": SettingSource.FILE})
    engine.core.settings = SimpleNamespace(config=config)
    engine.core.settings.config.values["max_working"] = 1
    assert (await plan("plain")).tasks[0].time_limit_secs == 60
    assert (await plan("plain")).is_time_limit_set


@pytest.mark.parametrize("text", ["- [x] Round tax", "- Round tax\n```\n- Add coupons"])
async def test_list_that_is_unreadable_or_has_no_open_task_plans_nothing(engine, plan, text):
    assert not (await plan("plain", source=TaskList(text))).succeeded
    assert engine.on_disk.tasks == ()


async def test_list_with_an_ambiguous_shape_is_not_planned_without_asking(engine, plan):
    with pytest.raises(RefusedError, match="may be a detail"):
        await plan("plain", source=TaskList("- Round tax\n  - half up\n  - per line\n  - in cents"))
    assert engine.on_disk.tasks == ()


@pytest.mark.parametrize(("is_confirmed", "text"), [(False, "`/clear` all"), (True, "/clear all")])
async def test_task_is_a_command_only_if_it_was_confirmed_as_one(engine, plan, is_confirmed, text):
    (task,) = (await plan("plain", (ListedTask("/clear now"),), commands=is_confirmed)).tasks
    assert engine.on_disk.tasks[0].task.text == text.replace("all", "now")
    await engine.core.handle(ChangeTask(task.id, "/clear all"))
    assert engine.on_disk.tasks[0].task.text == text


async def test_tasks_with_colliding_names_each_get_a_free_folder_and_wait_their_turn(plan, shop, tmp_path):
    git(shop, "worktree", "add", "-qb", "wt/round-tax", "../linked")
    (tmp_path / "worktrees/shop-wt-round-tax-2").mkdir(parents=True)
    first, second = (await plan("linked/api", (*ONE, ListedTask("Round tax", 0)))).tasks
    assert (first.short_name, second.short_name, first.root) == ("round-tax-3", "round-tax-4", f"{shop}/api")
    assert (first.when.kind, second.when.kind, second.when.folder) == (IN_TURN, AFTER, first.folder)
    assert first.base == "main"
    with pytest.raises(RefusedError, match="taken"):
        await plan(worktree="round-tax-3")
    with pytest.raises(SotError, match="unheard-of"):
        await plan(base="unheard-of")


async def test_in_place_task_runs_in_place_with_the_users_usual_arguments(plan, shop, monkeypatch):
    usual = SimpleNamespace(arguments={"claude": ("--model", "opus")}, sandbox=False, passed_trials=())
    monkeypatch.setattr(agent_choice.start_defaults, "read_start_defaults", lambda *_: usual)
    (task,) = (await plan(in_place=True)).tasks
    assert (task.folder, task.arguments) == (str(shop), ("--model", "opus"))


async def test_plan_is_refused_if_the_repository_has_no_commit(plan, tmp_path):
    git(tmp_path / "plain", "init", "-q", "--template=")
    with pytest.raises(RefusedError, match="no commit"):
        await plan("plain")


async def test_planning_a_list_again_adds_only_its_new_task_after_the_earlier_ones(engine, plan, shop):
    (first,) = (await plan(source=TaskList("- Round tax"))).tasks
    (shop / "notes.md").write_text("Secret\n")
    again = await plan(source=TaskList("- Round tax\n- Do as notes.md says", run="in-order"))
    assert [stored.task.text for stored in engine.on_disk.tasks] == ["Round tax", "Do as notes.md says"]
    assert (again.tasks[0].when.kind, again.tasks[0].when.folder) == (AFTER, first.folder)
    assert [warning.topic for warning in again.warnings] == ["files", "trial"]


def test_files_are_attached_only_from_the_project_and_only_if_they_may_and_can_be_copied(shop, tmp_path):
    def refuse(_text):
        raise RefusedError("it is too large")

    def add_file(path):
        added.append(path)
        return SimpleNamespace(tag="[File]")

    added = []
    task = make_task(text="See notes.md, keys.txt and ../secret.txt", root=str(shop), project=str(shop), base="main")
    (shop / "notes.md").touch()
    (shop / "keys.txt").touch()
    (shop / ".claude").mkdir()
    (shop / ".claude/settings.json").write_text('{"permissions": {"deny": ["Read(./keys.txt)"]}}')
    (tmp_path / "secret.txt").touch()
    with pytest.raises(RefusedError, match="too large"):
        LackingFiles(str(shop), "", [task], os.environ).attach(
            task, SimpleNamespace(add_file=add_file, require_copies=refuse)
        )
    assert added == [f"{shop}/notes.md"]


RECIPE = ProjectRecipe(check="make test")
SYSTEMD = services.ServiceManager.SYSTEMD
UNREADABLE = RegistryReadResult(RegistryReadStatus.UNREADABLE)


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"trusts": False}, "whether you trust"),
        ({"trusts": None}, ""),  # the trial finds out
        ({"asks": "for a theme"}, "may first ask"),
        ({"stops": "will ask before edits"}, "will ask before edits"),
        ({"stops": None}, ""),
        ({"task": {"folder": "/src/shop"}}, "not checked"),
        ({"project": {"is_setup_approved": False}}, "set-up command is not approved"),
        ({"project": {"proposed": RECIPE.replace(setup="npm ci")}}, "will lack"),
        ({"project": {"is_check_approved": False}}, "check is not approved"),
        ({"project": {"is_teardown_approved": False}}, "every check is refused"),
        ({"project": {"current": ProjectRecipe()}}, "has no check"),
        ({"on_leave": "never"}, "once you quit"),
        ({"service": {"state": services.ServiceFileState.MISSING}}, "service install"),
        ({"service": {"enabled": False}}, "enable it"),
        ({"fleet": {"row": {"root": make_task("a").folder}}}, "in use"),
        ({"state_home": make_task("a").folder}, "own files"),
        ({"fleet": {"registry": UNREADABLE}}, "unreadable"),
        ({"fleet": {"service_failures": (ServiceFailure("checks", "it broke", NOW),)}}, "it broke"),
    ],
)
def test_plan_names_what_would_stop_the_night(engine, monkeypatch, changes, problem):
    adapter = SimpleNamespace(
        trusts_folder=lambda *_: changes.get("trusts", True),
        find_first_question=lambda *_: changes.get("asks", ""),
        describe_stops=lambda *_: changes.get("stops", ""),
        load_sandbox=lambda: None,
        lacks_login=lambda *_: True,  # only a server's copy is warned of that
    )
    asked = ProjectQuestion("", RECIPE, RECIPE).replace(**changes.get("project", {}))
    status = SimpleNamespace(**{"state": None, "enabled": True} | changes.get("service", {}))
    monkeypatch.setattr(obstacles, "get_adapter", lambda _: adapter)
    monkeypatch.setattr(obstacles.question, "read_question", lambda *_, **__: asked)
    monkeypatch.setattr(services, "build_service_file", lambda *_: SimpleNamespace(manager=SYSTEMD))
    monkeypatch.setattr(services, "inspect_service_file", lambda *_: status)
    monkeypatch.setattr(services, "format_start_command", lambda _: "enable it")
    monkeypatch.setenv("XDG_STATE_HOME", changes.get("state_home", os.environ["XDG_STATE_HOME"]))
    engine.core.settings = SimpleNamespace(config=SimpleNamespace(get_str=changes.get))
    engine.show(**changes.get("fleet", {}))
    warnings = [*obstacles.list_questions(TaskAgent("claude"), {}, "/src/shop")]
    warnings += obstacles.list_obstacles(engine.core, make_task("a", **changes.get("task", {})))
    assert [problem in f"{one.problem} {one.remedy}" for one in warnings] == [True] * bool(problem)
