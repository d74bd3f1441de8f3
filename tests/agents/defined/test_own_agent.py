"""An agent that is only a file gets what that file makes possible, and is promised no more."""

import pytest

from sot_tui.agents import abilities, custom_agents
from sot_tui.base.disk import Disk
from sot_tui.engine.limits import auto_continue
from sot_tui.engine.planned import resting
from sot_tui.engine.prompts import typing_attempt
from sot_tui.setup.doctor.agent_files import check_agent_files
from sot_tui.wake.prompt import WAKE_LINE
from tests.planned.night import Night
from tests.support.forking import preloaded
from tests.support.machine import machine
from tests.support.polling import until
from tests.support.programs import build_shebang

__all__ = ["machine"]

STARTS_AT_ONCE = pytest.mark.shorten(typing_attempt, START_SECS=0.5)
"""The script takes input as soon as it shows its prompt."""
pytestmark = STARTS_AT_ONCE

ROBIN = r"""
import os, re, sys, time, tty

def show(text):
    os.write(1, text.replace("\n", "\r\n").encode())

def work(prompt):
    show("\n\033]0;busy\a")
    with open(os.path.expanduser("~/heard"), "a") as heard:
        print(prompt.splitlines()[0], file=heard)
    time.sleep(0.5)
    show(os.popen(prompt.splitlines()[0].partition("run ")[2] + " 2>&1").read())

tty.setraw(0)
for task in sys.argv[1:]:
    work(task)
while True:
    show("\033[?2004h> \033]0;ready\a")
    line = ""
    while (keys := os.read(0, 99999).decode()) != "\r":
        text = re.sub("\033.20.~", "", keys).replace("\r", "\n")
        line += text
        show(text)
    work(line)
"""
TITLES = "titles = { working = 'busy', idle = 'ready' }\n"
WHOLE = TITLES + "input.mark = '> '\nendings = { failed = '^Oops', passing = 'crowded' }"


def define(machine, text):
    machine.write(".local/bin/robin", f"{build_shebang()}{ROBIN}").chmod(0o755)
    machine.write("../config/sot/agents/robin.toml", text)
    machine.write("heard", "")
    return Night(machine)


def wake(night, row):
    night.machine.send_mail()
    until(lambda: night.heard()[-1] == WAKE_LINE and not row.line()["mail"]["unread"], row.text)


@pytest.mark.e2e
def test_result_outlasts_mail_and_a_restart_and_mail_alone_gives_none(machine):
    night = define(machine, WHOLE)
    row = machine.start_row("robin", task="hello")
    row.wait_for_state("done")
    wake(night, row)
    row.wait_for_state("done")
    machine.stop()
    machine.start()
    row.wait_for_state("done")
    machine.run_engine_command("clear_done", handle="Api-box")
    wake(night, row)
    row.wait_for_state("idle")
    assert night.heard() == ["hello", WAKE_LINE, WAKE_LINE]


@pytest.mark.e2e
@pytest.mark.shorten(auto_continue, FIRST_RETRY_SECS=1)
def test_passing_error_is_tried_again_and_another_needs_the_user(machine):
    night = define(machine, WHOLE)
    machine.start()
    tasks = "- tax run touch tax; echo Oops crowded\n- vat run echo Oops wrong"
    night.plan_list(tasks, "--agent", "robin")
    until(lambda: sorted(night.states().values()) == ["error", "passed"], night.describe)
    assert night.heard().count("continue") == 1
    assert any("Oops wrong" in line["phase_reason"] for line in night.lines().values() if line["phase"] == "needs_you")


@pytest.mark.e2e
def test_task_as_an_argument_arrives_once_and_its_agent_learns_that_no_answer_wakes_it(machine):
    night = define(machine, TITLES + "task = ['{task}']")
    machine.start()
    assert "robin.toml has no [input]" in str(night.preview(agent="robin")["warnings"])
    night.plan_list("- run touch tax", "--agent", "robin")
    until(lambda: list(night.states().values()) == ["passed"], night.describe)
    row = machine.start_row("robin", task="run sot-tui ask @operator which")
    until(lambda: "the answer will not wake you" in row.text(), lambda: f"{night.describe()}\n{row.text()}")
    row.restart()
    row.wait_for_text(">")
    assert night.heard() == ["run touch tax", "run sot-tui ask @operator which"]


@pytest.mark.e2e
def test_task_that_cannot_be_delivered_is_refused_with_the_missing_field(machine):
    night = define(machine, TITLES)
    machine.start()
    for command, fields in (("plan_tasks", {"tasks": [{"text": "tax"}]}), ("create_row", {"task": "tax", "label": ""})):
        outcome = machine.run_engine_command(command, root=str(night.project), agent="robin", **fields)
        assert (outcome["good"], "robin.toml has neither [input] nor task" in outcome["sentence"]) == (False, True)
    assert not machine.ask("workspace.list")["workspaces"]


@pytest.mark.e2e
def test_spawn_accepts_such_a_task_as_the_protocol_does_but_warns(machine):
    define(machine, TITLES)
    machine.start()
    argv = [machine.commands / "sot-tui", "spawn", machine.project, "--agent", "robin", "--task", "count the tax"]
    spawned = preloaded.run(argv, capture_output=True, text=True, check=True)
    assert "robin.toml has neither [input] nor task" in spawned.stderr


@pytest.mark.stress
@pytest.mark.e2e
def test_question_on_the_screen_holds_a_task_until_a_prompt_answers_it(machine):
    night = define(machine, WHOLE)
    machine.write("asks", "\n● SITREP-QUESTION: half done,\n  which rate\n")
    machine.start()
    night.plan_list("- run touch tax; cat ~/asks", "--agent", "robin")

    def find_task(phase):
        return next((line for line in night.lines().values() if line["phase"] == phase), None)

    task = until(lambda: find_task("needs_you"), night.describe)
    assert "half done, which rate" in task["phase_reason"]
    machine.send_mail(task["handle"])
    until(lambda: WAKE_LINE in night.heard() and find_task("needs_you"), night.describe)
    machine.run("prompt", f"@{task['handle']}", "run echo SITREP: taxed")
    until(lambda: find_task("to_review"), night.describe)


@pytest.mark.stress
@pytest.mark.e2e
@pytest.mark.shorten(resting, GRACE_SECS=0.5)
def test_report_outlasts_the_stop_of_a_finished_agent(machine):
    night = define(machine, f"resume = ['again']\n{WHOLE}")
    machine.write("report", "\nSITREP: taxed\n")
    machine.start()
    night.plan_list("- run touch tax; cat ~/report", "--agent", "robin")
    stopped = until(lambda: [line for line in night.lines().values() if line.get("session")], night.describe)
    assert stopped[0]["summary"] == "taxed"


@pytest.mark.stress
@pytest.mark.e2e
def test_asker_is_told_that_an_agent_without_hooks_has_not_answered(machine):
    define(machine, WHOLE)
    machine.start_row("robin", task="hello").wait_for_state("done")
    machine.run("join", "--name", "asker")
    question = machine.run("ask", "@Api-box", "Which rate?").strip()
    until(lambda: f"[unanswered {question}" in machine.run("poll"))


def load(tmp_path, name, text):
    path = tmp_path / f"sot/agents/{name}.toml"
    path.parent.mkdir(parents=True)
    path.write_text(text)
    return custom_agents.load_agent_definitions(Disk(), {"XDG_CONFIG_HOME": str(tmp_path)})


def test_script_around_a_built_in_agent_still_takes_a_task(tmp_path):
    (tmp_path / "boxed").write_text('#!/bin/sh\nexec docker run -it box /usr/bin/claude "$@"')
    (tmp_path / "boxed").chmod(0o755)
    definition = load(tmp_path, "boxed", f"program = '{tmp_path}/boxed'").tables["boxed"]
    assert abilities.explain_why_task_is_refused(definition, {}) is None


def test_users_file_replaces_the_shipped_one(tmp_path):
    definition = load(tmp_path, "qwen", "program = 'ollama'").tables["qwen"]
    assert (definition.program, definition.new, definition.allow_poll) == ("ollama", (), ())


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("task = ['-i']", "must contain {task}"),
        ("input.hint = 'Type'", "needs a mark"),
        ("input = { mark = '>', hint = '.*' }", "even where there is no text"),
        ("input.prompt = '>'", "the keys are mark, margin, hint, hint_color"),
        ("[titles]\ntask = ['{task}']", "task, which must stand above the first table"),
        ("input = { mark = '>', hint_color = '#6c7086' }", "without the #"),
        ("endings.passing = '529'", "needs failed"),
    ],
)
def test_file_that_could_not_work_is_rejected_alone(tmp_path, text, error):
    loaded = load(tmp_path, "robin", text)
    assert error in loaded.errors["robin"]
    assert ("robin" in loaded.tables, "qwen" in loaded.tables) == (False, True)


@pytest.mark.parametrize(
    ("text", "fact"),
    [
        ("input.mrak = '>'", "names the key 'mrak'"),
        ("program = '/bin/hs'", "/bin/hs was not found"),
        (f"program = '/bin/sh'\n{WHOLE}", "is woken by messages; without a pattern for blocked"),
    ],
)
def test_doctor_says_what_a_file_lacks(tmp_path, text, fact):
    load(tmp_path, "robin", text)
    (finding,) = check_agent_files(Disk(), {"XDG_CONFIG_HOME": str(tmp_path), "HOME": str(tmp_path)})
    assert fact in finding.fact
