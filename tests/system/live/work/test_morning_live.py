"""Twenty tasks of real Claude Code and Codex land in two rounds, although the engine is killed three times."""

import json
import time

import pytest

from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.merges import queue_driver
from tests.planned.night import Night, git
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(1800)]

JOB = """name=${PWD##*-wt-}; echo work >$name; sed -i "s/^- Start/- Add $name\\n&/" CHANGELOG.md
case $name in rate*) sed -i "s/$/ $name/" rates ;; top*) cp low${name#top} copy-$name ;; esac
"""
RESOLVE = """name=${PWD##*-wt-}; git merge $1
git show $1:CHANGELOG.md | sed "s/^- Start/- Add $name\\n&/" >CHANGELOG.md
case $name in rate*) echo "$(git show $1:rates) $name" >rates ;; pair*) git mv $name $name-mended ;; esac
git commit -qam Resolve
"""
FOLLOWERS = ("topa", "topb")
NAMES = ["ratea", "paira", "lowa", "topa", "rateb", "lowb", "topb", "pairb", "ratec", *(f"p{n}x" for n in range(11))]


def wait_for(condition, describe):
    return until(condition, describe, 900, max_pause=0.05)


def prepare(night, subscribe):
    machine = night.machine
    project = night.project
    claude = subscribe("claude", permissions={"defaultMode": "default", "allow": ["Bash(sh *)"]})
    commands = {f"git merge {name}`": f"sh resolve {name}" for name in ("main", "wt/ratea", "wt/rateb", "wt/ratec")}
    commands["Do it for us"] = "sh job"
    claude.calls = {text: ToolCall("Bash", {"command": command}) for text, command in commands.items()}
    subscribe("codex").calls = {
        text: ToolCall("exec_command", {"cmd": command, "yield_time_ms": 30000}) for text, command in commands.items()
    }
    known = json.loads((machine.home / ".claude.json").read_text()) | {"hasSeenAutoDefaultNudge": True}
    machine.write(".claude.json", known | {"projects": {str(project): {"hasTrustDialogAccepted": True}}})
    settings = (machine.home / ".codex/config.toml").read_text().replace("workspace-write", "danger-full-access")
    machine.write(".codex/config.toml", f'{settings}[projects."{project}"]\ntrust_level = "trusted"\n')
    files = {"job": JOB, "resolve": RESOLVE, "rates": "rates:\n", "CHANGELOG.md": "## Unreleased\n\n- Start\n"}
    for name, text in files.items():
        (project / name).write_text(text)
    git(project, "add", ".")
    git(project, "commit", "-qm", "Add the scripts")
    question.save_answer(str(project), ProjectRecipe(check="sleep 2; test ! -e paira -o ! -e pairb"))


def test_twenty_tasks_land_in_two_rounds(machine, subscribe):
    night = Night(machine)
    prepare(night, subscribe)
    machine.start()
    for agent, names in (("claude", NAMES[:5] + NAMES[14:]), ("codex", NAMES[5:14])):
        indents = ("  " * (name in FOLLOWERS) for name in names)
        items = (f"{indent}- {name}\n{indent}  Do it for us.\n" for indent, name in zip(indents, names, strict=True))
        night.plan_list("".join(items), "--agent", agent)
    wait_for(lambda: time.sleep(2) or night.states() == dict.fromkeys(NAMES, "passed"), night.describe)

    def land(names, batch, kills=()):
        start = git(night.project, "rev-parse", "main")
        keys = [f"row:{night.lines()[f'shop/{name}']['row']}" for name in names]
        requests = [
            {
                "shown": item["shown"],
                "choices": {"method": "merge", "removal_shown": True, "commit_message": item["commit_message"]},
            }
            for item in machine.run_engine_command("plan_merges", agents=keys)["previews"]
        ]
        assert machine.run_engine_command("queue_merges", batch=batch, requests=requests)["good"]

        def read():
            return {
                merge["branch"][3:]: merge for merge in queue_driver.read_merges(machine) if merge["batch"] == batch
            }

        def has_reached(step):
            if step == "main has moved":
                return git(night.project, "rev-parse", "main") != start
            merges = read().values()
            assert any(map(queue_driver.is_pending, merges)), f"it ended before: {step}"
            return any(merge["text"].startswith(step) for merge in merges)

        for step in kills:
            wait_for(lambda step=step: has_reached(step), read)
            night.kill_service()
            machine.start()
        wait_for(lambda: read() and not any(map(queue_driver.is_pending, read().values())), read)
        return {name: merge for name, merge in read().items() if merge["state"] != "merged"}

    staying = land(NAMES, "first", ["Merging", "Failed; finding", "main has moved"])
    assert list(staying) == ["rateb", "pairb", "ratec"], staying
    outputs = {
        merge["agent"]: machine.run_engine_command("read_merge_output", id=merge["id"]) for merge in staying.values()
    }
    tasks = [
        {"agent": key, "prompt": out["fix_prompt"], "is_conflict": out["is_conflict"]} for key, out in outputs.items()
    ]
    assert machine.run_engine_command("send_back", id="back", tasks=tasks)["good"]

    def have_returned():
        time.sleep(1)
        subjects = {git(night.tree(name), "log", "-1", "--format=%s") for name in staying}
        return subjects == {"Resolve\n"} and {night.states()[name] for name in staying} == {"passed"}

    wait_for(have_returned, night.describe)
    assert land(staying, "second") == {}

    assert (night.project / "rates").read_text() == "rates: ratea rateb ratec\n"
    entries = (night.project / "CHANGELOG.md").read_text().splitlines()[2:-1]
    assert sorted(entries) == sorted(f"- Add {name}" for name in NAMES)
    messages = git(night.project, "log", "--first-parent", "--format=%B%x00", "-20").split("\0")[:-1]
    subjects = [message.strip().partition("\n")[0].lower() for message in messages]
    assert sorted(subject.removeprefix("merge ").strip('"') for subject in subjects) == sorted(NAMES)
    assert not any("Do it for us." in message for message in messages)
    assert len(git(night.project, "reflog", "main").splitlines()) == 4
    assert list(night.tree("").parent.iterdir()) == []
