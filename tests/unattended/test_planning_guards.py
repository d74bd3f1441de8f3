"""What is refused or warned of when tasks are planned, changed and cancelled, and what is stored."""

import asyncio
import os
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.git.check import CheckState
from sot_tui.engine.client import CancelTask, ChangeTask, CommandOutcome, EnterTask, PlanTasks
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.planned import commands, obstacles, planning
from sot_tui.engine.planned.earlier import EarlierTasks
from sot_tui.engine.planned.lacking_files import LackingFiles
from sot_tui.engine.planned.lists.reading import EarlierTask, ListReading
from sot_tui.engine.planned.store import TaskStore
from sot_tui.fleet.planned import task_file, values
from sot_tui.fleet.planned.conditions import AFTER, AT, IN_TURN, StartCondition, parse_condition
from sot_tui.fleet.planned.task_file import FAILED, RUNNING, STARTING, WAITING, StoredTask, TaskFileContents
from sot_tui.fleet.planned.task_list import ListedTask, TaskList
from sot_tui.fleet.values import RegistryReadResult, RegistryReadStatus, ServiceFailure
from sot_tui.setup import services
from sot_tui.work.working_copy.values import ProjectQuestion, ProjectRecipe
from tests.unattended.stand_ins import (
    AGENT,
    NOW,
    ROW,
    engine,
    git,
    make_repository,
    make_task,
    record_merge,
    settle,
)

__all__ = ["engine"]
pytestmark = pytest.mark.guard

ONE = (ListedTask("Round tax"),)
TWO = (*ONE, ListedTask("Add coupons"))


@pytest.fixture
def plan(engine, tmp_path, monkeypatch):
    """Return a function that plans tasks in `shop`. No shell is asked, and Claude Code is an empty file."""

    async def read_shell(*_, **__):
        return SimpleNamespace(call=SimpleNamespace(environ=os.environ), notes=(), variables=None)

    (tmp_path / "claude").touch(0o755)
    (tmp_path / "plain").mkdir()
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    engine.use(CallerEnvironmentResolver, SimpleNamespace(read_shell=read_shell))
    monkeypatch.setattr(commands.planned_environment, "keep_environment", lambda *args: nullcontext(args[2]))
    monkeypatch.setattr(commands.stay_awake, "can_prevent_sleep", lambda _: True)
    monkeypatch.setattr(obstacles, "list_obstacles", lambda *_: ())
    return lambda root="shop", tasks=ONE, **fields: engine.handle(PlanTasks(f"{tmp_path}/{root}", tasks, **fields))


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
async def test_plan_when_it_is_bad_then_it_is_refused_whole(engine, plan, fields, error):
    with pytest.raises(SotError, match=error):
        await plan(**{"root": "plain"} | fields)
    assert engine.on_disk.tasks == ()


async def test_plan_is_stored_once_and_never_by_a_preview(engine, plan):
    await plan("plain", id="1", preview=True)
    assert engine.on_disk.tasks == ()
    await plan("plain", id="1")
    await plan("plain", id="1")
    assert len(engine.on_disk.tasks) == 1


async def test_plan_when_too_many_tasks_would_wait_then_it_is_refused(engine, plan, monkeypatch):
    monkeypatch.setattr(values, "MAX_TASKS", 1)
    await plan("plain")
    with pytest.raises(RefusedError, match="at most 1 tasks"):
        await plan("plain")
    assert len(engine.on_disk.tasks) == 1


async def test_plan_when_it_names_no_time_limit_then_it_has_that_of_the_settings(engine, plan):
    engine.core.settings = SimpleNamespace(config=SimpleNamespace(get_seconds={"time_limit": 60}.get, values={}))
    engine.core.settings.config.values["max_working"] = 1
    assert (await plan("plain")).tasks[0].time_limit == 60


@pytest.mark.parametrize("text", ["- [x] Round tax", "- Round tax\n```\n- Add coupons"])
async def test_list_when_it_has_no_open_task_or_cannot_be_read_then_nothing_is_planned(engine, plan, text):
    assert not (await plan("plain", source=TaskList(text))).good
    assert engine.on_disk.tasks == ()


def test_list_when_it_holds_control_characters_then_its_titles_and_warnings_do_not():
    reading = ListReading(TaskList("- Then git push\x07"), lambda _: None)
    assert "\x07" not in reading.tasks[0].title + reading.warnings[0].problem


@pytest.mark.parametrize(
    "text",
    [
        "- [ ] Round tax\n- [ ] Add coupons (later)",
        "- Round tax\n\n<!-- Add coupons -->",
        "- [ ] Round tax\n  - [x] Add coupons\n  - [ ] Round up",
    ],
)
def test_work_that_the_list_leaves_out_reaches_no_agent(text):
    (task,) = ListReading(TaskList(text, nested="details"), lambda _: None).tasks
    assert "coupons" not in task.text


def test_choices_name_lines_that_exist_and_can_repeat_a_task_and_a_red_test_is_warned_of():
    with pytest.raises(SotError, match="line 9"):
        ListReading(TaskList("- Round tax", skip=(9,)), lambda _: None)
    again = ListReading(
        TaskList("- Add failing tests", run="in-order", keep=(1,)), lambda _: EarlierTask("merged", "a")
    )
    assert (len(again.tasks), [warning.topic for warning in again.warnings]) == (1, [values.RED_TEST])


async def test_list_when_its_shape_does_not_decide_then_it_is_not_planned_unasked(engine, plan):
    with pytest.raises(RefusedError, match="may be a detail"):
        await plan("plain", source=TaskList("- Round tax\n  - half up\n  - per line\n  - in cents"))
    assert engine.on_disk.tasks == ()


@pytest.mark.parametrize(("is_confirmed", "text"), [(False, "`/clear` all"), (True, "/clear all")])
async def test_task_is_a_command_only_if_it_was_confirmed_as_one(engine, plan, is_confirmed, text):
    (task,) = (await plan("plain", (ListedTask("/clear now"),), commands=is_confirmed)).tasks
    assert engine.on_disk.tasks[0].task.text == text.replace("all", "now")
    await engine.handle(ChangeTask(task.id, "/clear all"))
    assert engine.on_disk.tasks[0].task.text == text


async def test_tasks_when_their_names_collide_then_each_gets_a_free_folder_and_waits_its_turn(plan, shop, tmp_path):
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


async def test_task_when_it_is_to_work_in_place_then_it_does_with_the_users_usual_arguments(plan, shop, monkeypatch):
    usual = SimpleNamespace(arguments={"claude": ("--model", "opus")})
    monkeypatch.setattr(planning.start_defaults, "read_start_defaults", lambda *_: usual)
    (task,) = (await plan(in_place=True)).tasks
    assert (task.folder, task.arguments) == (str(shop), ("--model", "opus"))


async def test_plan_when_the_repository_has_no_commit_then_it_is_refused(plan, tmp_path):
    git(tmp_path / "plain", "init", "-q", "--template=")
    with pytest.raises(RefusedError, match="no commit"):
        await plan("plain")


async def test_list_when_it_is_planned_again_then_only_its_new_task_is_and_follows_the_earlier(engine, plan, shop):
    (first,) = (await plan(source=TaskList("- Round tax"))).tasks
    (shop / "notes.md").write_text("Secret\n")
    again = await plan(source=TaskList("- Round tax\n- Do as notes.md says", run="in-order"))
    assert [stored.task.text for stored in engine.on_disk.tasks] == ["Round tax", "Do as notes.md says"]
    assert (again.tasks[0].when.kind, again.tasks[0].when.folder) == (AFTER, first.folder)
    assert [warning.topic for warning in again.warnings] == [values.FILES]


def test_files_are_attached_only_from_the_project_and_only_if_they_can_be_copied(shop, tmp_path):
    def refuse(_text):
        raise RefusedError("it is too large")

    def add_file(path):
        added.append(path)
        return SimpleNamespace(tag="[File]")

    added, task = [], make_task(text="See notes.md and ../secret.txt", root=str(shop), project=str(shop), base="main")
    (shop / "notes.md").touch()
    (tmp_path / "secret.txt").touch()
    with pytest.raises(RefusedError, match="too large"):
        LackingFiles(str(shop), "", [task]).attach(task, SimpleNamespace(add_file=add_file, require_copies=refuse))
    assert added == [f"{shop}/notes.md"]


def test_earlier_task_counts_as_done_only_by_its_own_merge_or_worktree(engine, shop, tmp_path):
    def find(*later, **changes):
        contents = TaskFileContents((), finished=(stored._replace(**changes), *later))
        earlier = EarlierTasks(engine.core.home, str(shop), contents).find("key")
        return earlier and earlier.state

    folder, merged = tmp_path / "tax", git(shop, "rev-parse", "HEAD")
    stored = StoredTask(make_task(project=str(shop), folder=str(folder), base="main", planned_at=NOW), keys=("key",))
    own = {"folder": str(folder), "at": format_timestamp(NOW), "new": merged}
    for other in ({"folder": "/other"}, {"at": format_timestamp(NOW - 60)}, {"new": "1" * 40}):
        record_merge(engine.core.home, shop / ".git", **own | other)
    assert (find(), find(commit=merged)) == (None, "merged")
    folder.mkdir()
    assert (find(), find(stored._replace(keys=("later",)))) == ("started", None)
    assert find(task=stored.task._replace(project=f"{shop}/api")) is None
    record_merge(engine.core.home, shop / ".git", **own)
    assert find() == "merged"


@pytest.mark.parametrize(("stage", "error"), [(STARTING, "already started"), (RUNNING, "already"), ("", "no longer")])
@pytest.mark.parametrize("command", [CancelTask("task:tax"), ChangeTask("task:tax", "New")])
async def test_task_when_it_has_started_or_is_gone_then_it_cannot_be_changed(engine, command, stage, error):
    tasks = (StoredTask(make_task(), stage),) * bool(stage)
    await engine.plan(*tasks)
    with pytest.raises(RefusedError, match=error):
        await engine.handle(command)
    assert engine.on_disk.tasks == tasks


@pytest.mark.parametrize(("whole_list", "left"), [(False, "bcd"), (True, "cd")])
async def test_cancel_spares_running_tasks_and_other_lists(engine, whole_list, left):
    tasks = [StoredTask(make_task(name)) for name in "ab"] + [StoredTask(make_task("c"), RUNNING)]
    await engine.plan(*tasks, StoredTask(make_task("d", planned_at=1)))
    await engine.handle(CancelTask("task:a", whole_list))
    assert ("".join(stored.task.text for stored in engine.on_disk.tasks), engine.on_disk.finished) == (left, ())
    assert "task:c" not in engine.core.fleet.planned


async def test_failed_task_waits_again_after_an_edit_but_not_after_a_move_or_a_refusal(engine):
    await engine.plan(failed := StoredTask(make_task(held_since=NOW), FAILED))
    await engine.handle(ChangeTask("task:tax", step=1))
    with pytest.raises(RefusedError, match="at most"):
        await engine.handle(ChangeTask("task:tax", "x" * 100_001))
    assert engine.on_disk.tasks == (failed,)
    await engine.handle(ChangeTask("task:tax", "New", when := StartCondition(AT, NOW + 60)))
    assert engine.on_disk.tasks == (StoredTask(make_task(text="New", when=when), WAITING),)


@pytest.mark.parametrize("is_resumed", [True, False])
async def test_resting_task_counts_as_entered_only_once_it_is_resumed(engine, is_resumed):
    engine.show()
    engine.show(row={"last_session": engine.core.fleet.sessions[AGENT]})
    await engine.plan(StoredTask(make_task(), RUNNING, row=ROW))
    engine.outcome = CommandOutcome(is_resumed)
    assert (await engine.handle(EnterTask(ROW))).good is engine.on_disk.tasks[0].was_entered is is_resumed


async def test_task_file_when_it_is_damaged_then_commands_are_refused_and_it_is_kept(engine):
    file = Path(task_file.task_file_path(os.environ))
    file.parent.mkdir(parents=True)
    file.write_text("{")
    for _ in range(2):
        with pytest.raises(RefusedError, match=r"tasks\.json"):
            await engine.handle(CancelTask("task:tax"))
    assert file.read_text() == "{"


async def test_store_when_a_write_fails_after_it_took_effect_then_the_file_decides(engine, monkeypatch):
    def write_and_fail(*args):
        write(*args)
        raise OSError(5, "Input/output error")

    write = task_file.write_task_file
    await engine.plan(StoredTask(make_task()))
    monkeypatch.setattr(task_file, "write_task_file", write_and_fail)
    with pytest.raises(RefusedError, match="Input/output"):
        await engine.handle(CancelTask("task:tax"))
    await engine.plan()
    assert engine.core.fleet.planned == {}


async def test_store_when_it_is_open_then_another_writer_waits_and_its_task_wakes_the_services(engine):
    async with (store := engine.core.get(TaskStore)):
        other = asyncio.create_task(engine.plan(StoredTask(make_task())))
        await settle()
        assert not store.tasks
    await other
    assert store.has_had_tasks.is_set()


@pytest.mark.parametrize(("state", "remembered"), [(CheckState.PASSED, "c1"), (CheckState.NO_CHANGES, "")])
async def test_finished_task_when_it_changed_nothing_then_no_commit_can_pass_for_its_merge(engine, state, remembered):
    engine.show(check={"state": state})
    await engine.plan(StoredTask(make_task(), RUNNING, row=ROW), removed=["task:tax"])
    assert engine.on_disk.finished[0].commit == remembered


@pytest.mark.parametrize(
    ("text", "error"),
    [("at 13pm", "not a valid"), ("at 2027-02-30 02:00", "not a valid"), ("at 2020-01-01 02:00", "in the past")],
)
def test_time_when_it_cannot_come_then_it_is_refused(text, error):
    with pytest.raises(SotError, match=error):
        parse_condition(text, NOW)


def test_time_when_it_has_passed_today_then_it_means_tomorrow():
    assert all(parse_condition(f"at {hour}:00", NOW).at > NOW - 60 for hour in range(24))


RECIPE = ProjectRecipe(check="make test")
SYSTEMD = services.ServiceManager.SYSTEMD
UNREADABLE = RegistryReadResult(RegistryReadStatus.UNREADABLE)


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"trusts": False}, "whether you trust"),
        ({"trusts": None}, "not known whether"),
        ({"asks": "for a theme"}, "may first ask"),
        ({"stops": "will ask before edits"}, "will ask before edits"),
        ({"stops": None}, "not known whether"),
        ({"task": {"folder": "/src/shop"}}, "not checked"),
        ({"project": {"is_setup_approved": False}}, "set-up command is not approved"),
        ({"project": {"proposed": RECIPE._replace(setup="npm ci")}}, "will lack"),
        ({"project": {"is_check_approved": False}}, "check is not approved"),
        ({"project": {"current": ProjectRecipe()}}, "has no check"),
        ({"on_leave": "never"}, "once you quit"),
        ({"service": {"state": services.ServiceFileState.MISSING}}, "service install"),
        ({"service": {"enabled": False}}, "enable it"),
        ({"lingers": False}, "until you log in"),
        ({"fleet": {"row": {"root": make_task("a").folder}}}, "in use"),
        ({"state_home": make_task("a").folder}, "own files"),
        ({"fleet": {"registry": UNREADABLE}}, "unreadable"),
        ({"fleet": {"faults": (ServiceFailure("checks", "it broke", NOW),)}}, "it broke"),
    ],
)
def test_plan_names_what_would_stop_the_night(engine, monkeypatch, changes, problem):
    adapter = SimpleNamespace(
        trusts_folder=lambda *_: changes.get("trusts", True),
        find_first_question=lambda *_: changes.get("asks", ""),
        describe_stops=lambda *_: changes.get("stops", ""),
    )
    asked = ProjectQuestion("", RECIPE, RECIPE)._replace(**changes.get("project", {}))
    status = SimpleNamespace(**{"state": None, "enabled": True} | changes.get("service", {}))
    monkeypatch.setattr(obstacles, "get_adapter", lambda _: adapter)
    monkeypatch.setattr(obstacles.question, "read_question", lambda *_, **__: asked)
    monkeypatch.setattr(services, "build_service_file", lambda *_: SimpleNamespace(manager=SYSTEMD))
    monkeypatch.setattr(services, "inspect_service_file", lambda *_: status)
    monkeypatch.setattr(services, "format_start_command", lambda _: "enable it")
    monkeypatch.setattr(services, "is_linger_enabled", lambda _: changes.get("lingers", True))
    monkeypatch.setenv("XDG_STATE_HOME", changes.get("state_home", os.environ["XDG_STATE_HOME"]))
    engine.core.settings = SimpleNamespace(config=SimpleNamespace(get_str=changes.get))
    engine.show(**changes.get("fleet", {}))
    warnings = obstacles.list_obstacles(engine.core, {}, make_task("a", **changes.get("task", {})))
    assert [problem in f"{one.problem} {one.remedy}" for one in warnings] == [True] * bool(problem)
