"""`spawn` plans nothing that was not shown and agreed to, and `despawn` cancels only the task that it names."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.base import options
from sot_tui.base.errors import RefusedError, SotError, UsageError
from sot_tui.base.json_values import encode_value
from sot_tui.cli.commands import despawn, spawn
from sot_tui.cli.shared import engine_start
from sot_tui.cli.shared.planned import command as planning, question as asking
from sot_tui.client.blocking import BlockingClient
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import TaskPlan
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.conditions import AFTER, StartCondition
from sot_tui.fleet.planned.task_list import ListLine, ListReport, TaskList
from sot_tui.fleet.planned.warnings.agents import TRUST
from sot_tui.fleet.planned.warnings.lists import NESTING
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
from sot_tui.setup import services
from sot_tui.spawn.spawning import SpawnRequest
from tests.planned.stand_ins import make_task
from tests.support.in_process_commands import engine, run

__all__ = ["engine", "run"]
pytestmark = pytest.mark.guard

TASKS = (make_task("a"), make_task("b\x1b\nforged"))
READING = ListReport(TaskList(), (ListLine(1, "a"), ListLine(2, "b")), "Left out\x1b\nforged")


class Engine(BlockingClient):
    """Stands for the daemon, and for a user at a terminal who gives `answers`."""

    def __init__(self):
        self.name = "the daemon"
        self.endpoint = "socket"
        self.writes = []
        self.answers = []
        self.plan = {"tasks": TASKS, "warnings": (PlanWarning(TRUST.topic, "It asks\x1b\nforged"),), "reading": READING}

    def _send_command(self, name, fields):
        self.writes += [(name, fields)] * (not fields.get("preview"))
        return encode_value(TaskPlan(True, "Fine\x1b\nforged", shown_text="Text\x1b", **self.plan))

    def send_request(self, *_, **__):
        recipe = ProjectRecipe(check="make\x1b\nforged")
        question = ProjectQuestion("/src/shop", ProjectRecipe(), recipe, is_new=True, notes=("Note\x1b\nforged",))
        return {"outcome": {"question": encode_value(question)}}

    def spawn(self, *words, machine=None, **request):
        args = options.parse_args(list(words), spawn.USAGE)
        planning.plan_tasks(
            get_current_comm_home(), args, SpawnRequest(**{"folder": "", "task": "a"} | request), machine
        )
        return [name for name, _ in self.writes]


@pytest.fixture
def daemon(monkeypatch):
    made = Engine()
    monkeypatch.setattr(engine_start, "LocalEngineClient", lambda *_: made)
    monkeypatch.setattr(despawn, "LocalEngineClient", lambda *_: made)
    monkeypatch.setattr(asking, "_read_answer", lambda: "y" if made.answers.pop(0) else "n")
    monkeypatch.setattr(os, "isatty", lambda number: number == 0)
    return made


@pytest.mark.parametrize(
    ("words", "answers", "writes"),
    [
        (["--dry-run"], [], []),
        (["--show", "2"], [], []),
        (["--yes"], [], ["plan_tasks"]),
        ([], [False, True], ["plan_tasks"]),
        ([], [True, True], ["save_project_settings", "plan_tasks"]),
    ],
)
def test_spawn_stores_only_what_was_agreed_to_and_prints_no_control_characters(daemon, capfd, words, answers, writes):
    daemon.answers += answers
    assert daemon.spawn(*words) == writes
    printed = "".join(capfd.readouterr())
    assert ("␛" in printed, "\x1b" in printed, "\nforged" in printed) == (True, False, False)


def test_spawn_without_a_terminal_asks_and_approves_nothing(daemon, monkeypatch):
    monkeypatch.setattr(os, "isatty", lambda _: False)
    assert daemon.spawn() == ["plan_tasks"]


def test_spawn_plans_nothing_if_the_user_declines_the_list(daemon):
    daemon.answers += [False, False]
    with pytest.raises(RefusedError, match="nothing was planned"):
        daemon.spawn()
    assert daemon.writes == []


@pytest.mark.parametrize(
    ("words", "fields", "plan", "error"),
    [
        ([], {"endpoint": "unix:/other"}, {}, "takes no"),
        (["--tasks", os.devnull], {}, {}, "either"),
        (["--tasks", os.devnull, "--run", "backwards"], {"task": ""}, {}, "--run takes"),
        (["--show", "3"], {}, {}, "no task of the plan"),
        ([], {}, {"tasks": ()}, "Fine"),
        ([], {}, {"warnings": (PlanWarning(NESTING.topic, "It may be a detail"),)}, "--nested"),
    ],
)
def test_spawn_plans_nothing_for_an_unclear_request(daemon, words, fields, plan, error):
    daemon.plan |= plan
    with pytest.raises(UsageError, match=error):
        daemon.spawn("--yes", *words, **fields)
    assert daemon.writes == []


def test_spawn_fails_if_the_plan_cannot_be_read(daemon):
    daemon._send_command = lambda *_, **__: {"sentence": 1}
    with pytest.raises(SotError, match="not understood"):
        daemon.spawn("--yes")


def test_spawn_plans_nothing_if_the_daemon_cannot_start(daemon, monkeypatch):
    daemon.endpoint = ""
    monkeypatch.setattr(services, "find_sotd_executable", lambda: "false")
    with pytest.raises(RefusedError):
        daemon.spawn("--yes")
    assert daemon.writes == []


def test_despawn_cancels_only_the_named_task_and_never_takes_an_agent_for_a_list(daemon):
    tasks = tuple(task_file.StoredTask(make_task(name)) for name in "ab")
    task_file.TASK_FILE.save(get_current_comm_home().disk, os.environ, task_file.TaskFileContents(tasks))
    despawn.main(["shop/b"])
    assert daemon.writes == [("cancel_task", {"id": "task:b"})]
    with pytest.raises(RefusedError, match="no planned task"):
        despawn.main(["shop/c", "--list"])


def test_despawn_stops_only_what_has_exactly_that_name(run, engine, monkeypatch):
    planned = SimpleNamespace(planned={"t": SimpleNamespace(id="t", listed_as="shop/tax", title="Round tax")})
    monkeypatch.setattr(task_file, "TASK_FILE", SimpleNamespace(load=lambda *_: planned))
    assert "no planned task is called shop/t" in run("despawn", "shop/t", "--list")[2]
    assert engine.commands == []


def test_plan_names_only_what_a_task_waits_for_besides_a_place_as_the_dashboard_does(daemon, capfd):
    daemon.plan["tasks"] = (make_task("a"), make_task("b", when=StartCondition(AFTER, name="shop/a")))
    daemon.spawn("--dry-run")
    assert capfd.readouterr().out.splitlines()[:2] == ["line 1    shop/a: a", "line 2    shop/b, after shop/a: b"]
