"""What real Claude Code and Codex are told as planned tasks, and what gets out of their sandboxes."""

import json
import re
import shlex
from pathlib import Path

import pytest

from sot_tui.engine.planned import resting
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.support.polling import until
from tests.support.programs import IS_INSTALLED_IN_TEMPORARY_FOLDER, QUOTED_PYTHON
from tests.system.live.agent_setup import call_tool
from tests.system.live.fake_api import ToolCall
from tests.system.live.work.test_sandboxes_live import TESTS, prepare, run_in

pytestmark = [pytest.mark.live, pytest.mark.timeout(600), pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1)]
both_agents = pytest.mark.parametrize("agent", ["claude", "codex"])

OPENING = "You work on the task shop/job0."
REPORT = {"job0": "SITREP: nothing had to change"}
"""A task that changes nothing needs the user unless it gives a report."""
MESSAGES = [
    "It is now `net_price`",
    "Match \\d+ in C:\\temp\\",
    """It's "gross", $5! $(cat job)""",
    "- first\n# second\n\n    third → 3",
    "--dry-run is gone",
    "--file",
]


def wait_for_phase(night, phase):
    def find_line():
        line = night.lines().get("shop/job0", {})
        return line.get("phase") == phase and line["run"]["phase"] == "ended_no_respawn" and line

    return until(find_line, night.describe, 180)


@both_agents
@pytest.mark.skipif(IS_INSTALLED_IN_TEMPORARY_FOLDER, reason="Codex gets no server that it could change")
def test_messages_about_code_leave_the_sandbox_unchanged(machine, subscribe, agent):
    night, apis = prepare(machine, subscribe)
    api = apis[agent]
    api.script = [call_tool(agent, "send", to="@operator", text=text) for text in MESSAGES]
    api.replies = REPORT
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox", "--agent", agent)
    wait_for_phase(night, "to_review")
    (inbox,) = machine.folder.glob("comm/inbox/operator*.jsonl")
    assert [json.loads(line)["msg"] for line in inbox.read_text().splitlines()] == MESSAGES


@both_agents
def test_briefing_is_there_once_after_a_resume_and_a_compaction(machine, subscribe, agent):
    night, apis = prepare(machine, subscribe)
    api = apis[agent]
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox", "--agent", agent)
    line = wait_for_phase(night, "to_review")
    assert api.count_in_last_turn(f"checked with `{TESTS}`") == 1
    assert api.count_in_last_turn("SITREP-QUESTION") == 1

    def count_after(prompt):
        machine.run("prompt", "shop/job0", prompt)
        until(lambda: api.count_in_last_turn(prompt), night.describe, 120)
        return api.count_in_last_turn(OPENING)

    assert machine.run_engine_command("enter_task", row=line["row"])["good"]
    assert count_after("after the resume") == 1
    machine.run("prompt", "shop/job0", "/compact")
    log = Path(line["session"]["transcript"])
    until(lambda: re.search('"compact_boundary"|"compacted"', log.read_text()), night.describe, 120)
    assert count_after("after the compaction") == 1


@both_agents
@pytest.mark.parametrize("is_in_turn", [False, True])
def test_mail_does_not_clear_a_reported_question(machine, subscribe, agent, is_in_turn):
    night, apis = prepare(machine, subscribe)
    api = apis[agent]

    def send_mail():
        address = night.lines()["shop/job0"]["handle"]
        assert machine.ask("comm.file", to=address, text="For your information", **{"from": "other-box"})["ok"]

    def play():
        yield run_in(agent, "echo stub > rates.py")
        if is_in_turn:
            send_mail()
        yield None
        yield call_tool(agent, "poll")

    steps = play()
    api.choose_call = lambda _: next(steps, None)
    api.replies = {"For your information": "SITREP: noted", "rates.py": "A stub.\n`SITREP-QUESTION: I need the key`"}
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox", "--agent", agent)
    if not is_in_turn:
        wait_for_phase(night, "needs_you")
        send_mail()
    until(lambda: api.count_in_last_turn("For your information"), night.describe, 120)
    line = wait_for_phase(night, "needs_you")
    assert (line["phase_reason"], line["check"]["state"]) == ("it asks a question: I need the key", "passed")


def test_refused_question_tool_says_how_to_ask(machine, subscribe):
    night, apis = prepare(machine, subscribe)
    api = apis["claude"]
    options = [{"label": label, "description": label} for label in ("Red", "Blue")]
    colour = {"question": "Which colour?", "header": "Colour", "options": options, "multiSelect": False}
    api.script = [ToolCall("AskUserQuestion", {"questions": [colour]})]
    api.replies = REPORT
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox")
    wait_for_phase(night, "to_review")
    assert api.count_in_last_turn("SITREP-QUESTION: your question") == 1


@pytest.mark.parametrize("shape", ["{}", "(cd . && CI=1 {} *.py) && {} | cat"])
def test_task_that_may_only_edit_runs_exactly_the_check(machine, subscribe, shape):
    night, apis = prepare(machine, subscribe)
    script = machine.write("count.py", "print(6 * 7 * 1001)\n")
    check = shape.replace("{}", f"{QUOTED_PYTHON} {shlex.quote(str(script))}")
    question.save_answer(str(night.project), ProjectRecipe("", "", check))
    api = apis["claude"]
    api.script = [run_in("claude", check), run_in("claude", check.replace("count.py", "count.py --more"))]
    machine.start()
    night.plan_list("- job0", "--mode", "edits and check")
    until(lambda: night.lines()["shop/job0"].get("state") == "blocked", night.describe, 120)
    assert api.count_in_last_turn("42042")
    assert not api.script


@pytest.mark.parametrize("check", ["PYTHONPATH=src python3 count.py", "python3 count.py"])
def test_sandboxed_task_runs_its_check_whatever_the_syntax_and_stays_inside(machine, subscribe, check):
    night, apis = prepare(machine, subscribe)
    question.save_answer(str(night.project), ProjectRecipe("", "", check))
    settings = json.loads((machine.home / ".claude/settings.json").read_text())
    machine.write(".claude/settings.json", settings | {"sandbox": {"excludedCommands": ["python3 *"]}})
    script = f"import os; print(6 * 7 * 1001, os.access({str(night.project)!r}, os.W_OK))"
    api = apis["claude"]
    api.script = [ToolCall("Write", {"file_path": "count.py", "content": script}), run_in("claude", check)]
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox")
    wait_for_phase(night, "to_review")
    assert api.count_in_last_turn("42042 False") == 1
