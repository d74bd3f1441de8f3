"""A night with real Claude Code and Codex and no dashboard, and the morning after it."""

import json
import os
import re
import time
from pathlib import Path

import pytest

from sot_tui.fleet.queue_file import QUEUE_FILE
from tests.planned.night import Night, git
from tests.support.polling import until
from tests.system.live.fake_api import OVERLOADED, ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(1500)]

JOB = """name=${PWD##*-wt-}
case $name in
  mended) if [ -e broken ]; then rm broken; else echo once >broken; fi ;;
  stays) echo again >>broken ;;
  slow*) touch began-$name; sh ~/gate ;;
  second*) cp first* copied || exit ;;
  third*) cp copied again || exit ;;
esac
echo work >$name
"""
SHORT = ("- slowa\n- mended", "- firstb\n  - secondb\n- stays")
FULL = (
    "- slowa\n- mended\n- firsta\n  - seconda\n    - thirda\n- a1\n- a2\n- a3\n- a4",
    "- firstb\n  - secondb\n- slowb\n- stays\n- b1\n- b2\n- b3\n- b4\n- b5",
)


def list_tasks(text):
    return [line.lstrip(" -") for line in text.splitlines()]


def prepare(night, subscribe, lists):
    machine = night.machine
    projects = {"claude": night.project, "codex": night.add_project("blog")}
    permissions = {"defaultMode": "default", "allow": ["Bash(sh job)"]}
    apis = [subscribe("claude", autoContinueAtUsageLimit=False, permissions=permissions), subscribe("codex")]
    calls = (
        ToolCall("Bash", {"command": "sh job"}),
        ToolCall("exec_command", {"cmd": "sh job", "yield_time_ms": 30000}),
    )
    for api, call, text, project in zip(apis, calls, lists, projects.values(), strict=True):
        api.calls = dict.fromkeys([*list_tasks(text), "continue", "FAILED"], call) | api.calls
        (project / "job").write_text(JOB)
        git(project, "add", "job")
        git(project, "commit", "-qm", "Add the job")
    known = json.loads((machine.home / ".claude.json").read_text()) | {"hasSeenAutoDefaultNudge": True}
    machine.write(".claude.json", known | {"projects": {str(night.project): {"hasTrustDialogAccepted": True}}})
    with (machine.home / ".codex/config.toml").open("a") as settings:
        settings.write(f'[projects."{projects["codex"]}"]\ntrust_level = "trusted"\n')
    return projects, apis


@pytest.mark.parametrize("lists", [SHORT, FULL], ids=["short", "twenty"])
def test_every_task_runs_once_through_a_night_of_trouble(machine, subscribe, open_dashboard, lists):
    night = Night(machine)
    working = []
    projects, (claude, codex) = prepare(night, subscribe, lists)

    def watch_until(condition):
        deadline = time.monotonic() + 300
        while not condition(states := night.states()):
            working.append([name for name, state in states.items() if state == "working"])
            assert time.monotonic() < deadline, night.describe()
            time.sleep(0.5)

    machine.start()
    machine.run("away", "on")
    codex.outage = OVERLOADED
    claude.plan.used = 100
    claude.plan.resets = int(time.time()) + 45
    for (agent, project), text in zip(projects.items(), lists, strict=True):
        night.plan_list(text, "--agent", agent, "--tries", "2", project=project)
    watch_until(lambda states: states["firstb"] == "error")
    codex.outage = ""
    night.kill_service()
    machine.start()
    watch_until(lambda states: (night.tree("slowa") / "began-slowa").exists() and states.get("slowa") == "working")
    night.cut_power()
    machine.write("go", "")
    machine.start()
    night.plan_list("- ask me\n  - never", "--nested", "followers")

    expected = {name: "passed" for text in lists for name in list_tasks(text)}
    expected |= {"ask": "blocked", "stays": "failed", "never": "held: shop/ask waits for your answer"}
    watch_until(lambda states: states == expected and night.lines()["blog/stays"]["check"]["attempt"] == 2)
    assert claude.prompts("limit")
    for api, text in zip((claude, codex), lists, strict=True):
        conversations = {json.dumps(one.get("messages", one.get("input"))) for one in api.requests if one.get("tools")}
        for name in list_tasks(text):
            assert max(sent.count(f'"{name}"') + sent.count(f'"{name}\\n"') for sent in conversations) == 1, name
    assert [name for name, line in night.lines().items() if "/" in name and not line["needs_you"]] == ["shop/never"]
    passed = [name for name, state in expected.items() if state == "passed"]
    merge_in_the_morning(open_dashboard(120, 50), len(passed))
    watch_until(lambda states: states.keys() == {"ask", "stays", "never"})
    landed = [name for project in projects.values() for name in git(project, "ls-files").split()]
    assert {*landed} & {*expected, "broken"} == {*passed}
    if lists is FULL:  # the short night has too few tasks to tell
        assert [names for names in working if len(names) > 4] == []


def merge_in_the_morning(window, count):
    window.wait_for_text(f"{count} to review")
    window.press("/")
    window.type("is:passed")
    window.wait_for_text_gone("stays")
    window.press("Enter", "Home", "f")
    for number in range(1, count + 1):
        window.wait_for_text(f"{number} of {count}")
        window.wait_for_text("a accept")
        window.press("a")
    window.wait_for_text(f"{count} tasks to merge")
    window.press("M")
    window.wait_for_text(f"Merge {count} tasks")
    window.confirm_merge()


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_power_that_fails_while_the_task_is_delivered_loses_nothing(machine, subscribe, agent):
    night = Night(machine)
    queues = Path(QUEUE_FILE.get_path(os.environ))
    projects, _ = prepare(night, subscribe, ("- once", "- once"))
    machine.start()
    night.plan_list("- once", "--agent", agent, project=projects[agent])
    while not (queues.exists() and re.search(r'"attempt": ?"[^"]|"delivered": ?\[\s*"', queues.read_text())):
        time.sleep(0.002)
    night.cut_power()
    machine.start()
    until(lambda: night.states() == {"once": "passed"}, night.describe)


@pytest.mark.parametrize("by_user", [False, True])
def test_continue_that_is_lost_is_repeated_unless_the_user_removed_it(machine, subscribe, by_user):
    night = Night(machine)
    queues = Path(QUEUE_FILE.get_path(os.environ))
    _, (claude, _) = prepare(night, subscribe, ("- once", "- once"))
    machine.start()
    claude.plan.used = 100
    claude.plan.resets = int(time.time()) + 40
    night.plan_list("- once")
    records = queues.with_name("continuing.json")
    until(lambda: records.exists() and re.search(r'"handled_at": ?[1-9]', records.read_text()), night.describe)
    if by_user:
        (queue,) = json.loads(queues.read_text())["queues"].values()
        assert machine.run_engine_command("remove_prompt", id=queue["prompts"][-1]["id"])["good"]
        until(lambda: not json.loads(queues.with_name("tasks.json").read_text())["tasks"])
        assert not claude.prompts()
        return
    night.kill_service()
    queues.unlink()
    machine.start()
    until(lambda: time.time() > claude.plan.resets)
    night.wait_for(once="passed")
    assert claude.prompts() == ["continue"]
