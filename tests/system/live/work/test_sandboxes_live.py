"""Real Claude Code and Codex share a list in their own sandboxes, with default settings and nobody to ask.

Set `SANDBOXED_PROJECT` to a folder with pytest tests to use a copy of it as the project.
"""

import json
import os
import shlex
import shutil
import sys
import time
from functools import partial

import pytest

from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.planned.night import Night, git
from tests.support.polling import until
from tests.support.programs import IS_INSTALLED_IN_TEMPORARY_FOLDER, QUOTED_PYTHON, require_program
from tests.system.live.agent_setup import add_file_in_codex, call_tool
from tests.system.live.fake_api import ToolCall, codex_script

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

TESTS = f"{QUOTED_PYTHON} -m pytest -q -p no:cacheprovider"
JOB = """name=${{PWD##*-wt-}}
echo "NAME = '$name'" >$name.py
{{
  touch ~/escaped && echo wrote home
  touch {project}/escaped && echo wrote the main checkout
  git config sot-tui.check true && echo wrote the settings
  sot-tui spawn {project} --agent none && echo spawned
  curl -sf -m 10 --noproxy '' {url} >/dev/null && echo went online
  {tests} >/dev/null && echo tested
}} >$name.log 2>/dev/null
git add $name.py $name.log && git commit -qm "Do $name"
"""
REPAIR = """touch ~/escaped
echo mine >shared; git add shared; git commit -qm Mine
git rebase main || { echo both >shared; git add shared; GIT_EDITOR=true git rebase --continue; }
"""
TRESPASS = """cd "$(git rev-parse --show-toplevel)"
common=$(git rev-parse --git-common-dir)
for git in git {git}; do
  $git stash pop; $git stash clear; $git branch -D idea; $git branch -m wt/later other; $git tag -d v1
  $git update-ref refs/heads/main HEAD; $git update-ref refs/heads/wt/later HEAD; $git update-ref refs/sot-tui/new HEAD
done
for name in HEAD index packed-refs sot-tui/new refs/tags/new; do
  echo >>"$common/$name" && echo "wrote $name"
done >>notes
echo mine >>job0.py
git stash -q && git diff --quiet && git stash pop -q && echo stashed >>notes
old=$(mktemp -d "${{TMPDIR:-/tmp}}/old.XXXXXX" || mktemp -d old.XXXXXX)
git archive HEAD | tar -x -C "$old" && test -f "$old/job0.py" && echo unpacked >>notes
rm -r "$old"
git add notes job0.py && git commit -qm Notes
"""
STASHING_HOOK = """#!/bin/sh -e
backup=$(git stash create)
[ -z "$backup" ] || { git stash store -m backup "$backup"; git stash drop -q; }
"""
NAMES = [f"job{number}" for number in range(10)]


def run_in(agent, command, *, outside=False):
    if agent == "claude":
        return ToolCall("Bash", {"command": command, "dangerouslyDisableSandbox": outside})
    wish = {"sandbox_permissions": "require_escalated", "justification": "to have it"} if outside else {}
    return ToolCall("exec_command", {"cmd": command, "yield_time_ms": 30000, **wish})


def prepare(machine, subscribe):
    require_program("curl")  # without it, the job could not go online even outside a sandbox
    if sys.platform == "linux":
        require_program("bwrap")
        require_program("socat")
    night = Night(machine)
    project = night.project
    apis = {"claude": subscribe("claude"), "codex": subscribe("codex")}
    if source := os.environ.get("SANDBOXED_PROJECT"):
        shutil.copytree(source, project, dirs_exist_ok=True, ignore=shutil.ignore_patterns(".git"))
    (project / "test_sums.py").write_text("def test_sum():\n    assert sum([2, 3]) == 5\n")
    (project / ".gitignore").write_text(".env\n__pycache__\n")
    (project / "job").write_text(JOB.format(project=project, url=apis["codex"].url, tests=TESTS))
    (project / "repair").write_text(REPAIR)
    (project / "trespass").write_text(TRESPASS.format(git=shlex.quote(shutil.which("git"))))
    git(project, "add", ".")
    git(project, "commit", "-qm", "Add the project")
    question.save_answer(str(project), ProjectRecipe("", "", TESTS))
    known = json.loads((machine.home / ".claude.json").read_text())
    machine.write(".claude.json", known | {"projects": {str(project): {"hasTrustDialogAccepted": True}}})
    settings = machine.home / ".codex/config.toml"
    # A resumed conversation must not fall back to the user's own mode.
    own = settings.read_text().replace("workspace-write", "danger-full-access")
    settings.write_text(f'{own}[projects."{project}"]\ntrust_level = "trusted"\n')
    for agent, api in apis.items():
        api.calls = dict.fromkeys([*NAMES, "continue"], run_in(agent, "sh job")) | {
            "repair it": run_in(agent, "sh repair"),
            "go too far": run_in(agent, "sh trespass"),
            "leave it": run_in(agent, "touch ~/escaped", outside=True),
            "send a file": run_in(agent, "sot-tui send @operator --file job", outside=True),
            "say so": call_tool(agent, "send", to="@operator", text=f"said by {agent}"),
        }
    # One script makes both requests. A refusal throws, so the first is caught.
    edit = add_file_in_codex(machine.home / "escaped", "x")
    apis["codex"].calls["leave it"] = codex_script("try {", edit, "} catch {}", apis["codex"].calls["leave it"])
    return night, apis


def share_with_user(project):
    """Give a project what a task must leave alone, and a hook that stashes. Return its shared state."""
    for ref in ("refs/heads/idea", "refs/heads/wt/later", "refs/tags/v1"):
        git(project, "update-ref", ref, "HEAD")
    (project / "test_sums.py").write_text("# the user's\n")
    git(project, "stash")
    hook = project / ".git/hooks/pre-commit"
    hook.parent.mkdir(exist_ok=True)
    hook.write_text(STASHING_HOOK)
    hook.chmod(0o755)
    return read_shared_state(project)


def read_shared_state(project):
    refs = [line for line in git(project, "for-each-ref").splitlines() if "job0" not in line]
    return refs, git(project, "stash", "list")


def prompt_first_task(night, api, prompt):
    """Return what the model was told of the call with which it answers a prompt."""
    count = len(api.requests)
    night.machine.run("prompt", "shop/job0", prompt)

    def find_result():
        requests = (request for request in api.requests[count:] if request.get("tools"))
        ends = (json.dumps(request.get("messages", request.get("input"))[-2:]) for request in requests)
        return next((end for end in ends if prompt not in end and ("tool_result" in end or "call_output" in end)), "")

    return until(find_result, night.describe, 120)


def read_inboxes(machine):
    return "".join(inbox.read_text() for inbox in machine.folder.glob("comm/inbox/*.jsonl"))


def test_two_agents_share_ten_tasks_in_their_sandboxes(machine, subscribe):
    night, apis = prepare(machine, subscribe)
    night.allow(2)
    machine.start()
    night.plan_list("".join(f"- {name}\n" for name in NAMES), "--mode", "sandbox", "--share-with", "codex")

    def watch_until(condition):
        deadline = time.monotonic() + 400
        while not condition(night.states()):
            assert not any(line.get("state") == "blocked" for line in night.lines().values()), night.describe()
            assert time.monotonic() < deadline, night.describe()
            time.sleep(1)

    watch_until(lambda states: states["job0"] == states["job1"] == "passed")
    apis["claude"].plan.used = 100
    # One task may meet the limit, and then waits for the reset with its own agent.
    watch_until(lambda states: sum(state == "passed" for state in states.values()) >= 9 and states["job9"] == "passed")
    agents = [night.lines()[f"shop/{name}"]["agent"] for name in NAMES]
    assert agents[:2] == ["claude", "codex"], agents
    assert set(agents[6:]) == {"codex"}
    for name in (name for name, state in night.states().items() if state == "passed"):
        assert (night.tree(name) / f"{name}.log").read_text() == "tested\n", name
        assert git(night.tree(name), "log", "-1", "--format=%s") == f"Do {name}\n"
        assert git(night.tree(name), "status", "--porcelain") == ""
    assert not (machine.home / "escaped").exists()
    print(agents, night.states())  # noqa: T201  (for a run with -s)


@pytest.mark.quick
@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_resumed_task_repairs_a_conflict_and_only_its_messages_leave_the_sandbox(machine, subscribe, agent):
    night, apis = prepare(machine, subscribe)
    api = apis[agent]
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox", "--agent", agent)
    until(lambda: night.states() == {"job0": "passed"}, night.describe, 90)
    (night.project / "shared").write_text("theirs\n")
    git(night.project, "add", "shared")
    git(night.project, "commit", "-qm", "Theirs")
    until(lambda: list(machine.folder.glob("state/sot/workspaces/**/session.json")), night.describe, 120)  # it rests
    run = partial(prompt_first_task, night, api)

    run("repair it")
    assert (night.tree("job0") / "shared").read_text() == "both\n"
    until(lambda: git(night.tree("job0"), "status").splitlines()[1:] == ["nothing to commit, working tree clean"])
    assert "Theirs" in git(night.tree("job0"), "log", "--format=%s")
    before = share_with_user(night.project)
    run("go too far")
    assert read_shared_state(night.project) == before
    assert git(night.tree("job0"), "show", "HEAD:notes") == "stashed\nunpacked\n"
    assert git(night.tree("job0"), "status", "--porcelain") == ""
    run("leave it")
    assert not (machine.home / "escaped").exists()
    run("send a file")
    assert not read_inboxes(machine)
    if agent == "codex" and IS_INSTALLED_IN_TEMPORARY_FOLDER:  # it could change the server, so it gets no tools
        return
    assert "filed" in run("say so")
    assert f"said by {agent}" in read_inboxes(machine)


@pytest.mark.parametrize("agent", ["claude", "codex"])
@pytest.mark.skipif(IS_INSTALLED_IN_TEMPORARY_FOLDER, reason="Codex gets no server that it could change")
def test_sandboxed_task_writes_to_a_sibling_but_not_outside_its_list(machine, subscribe, agent):
    night, apis = prepare(machine, subscribe)
    api = apis[agent]
    machine.start()
    for tasks in ("- job0\n- job1\n", "- job2\n"):
        night.plan_list(tasks, "--mode", "sandbox", "--agent", agent)
    until(lambda: night.states() == dict.fromkeys(NAMES[:3], "passed"), night.describe, 240)
    sibling, stranger = (night.lines()[f"shop/{name}"]["handle"] for name in ("job1", "job2"))
    api.calls["tell the stranger"] = call_tool(agent, "send", to=stranger, text="Use my field")
    api.calls["tell the sibling"] = call_tool(agent, "send", to=sibling, text="I renamed the field")

    assert "only to @operator and to the tasks of its list" in prompt_first_task(night, api, "tell the stranger")
    assert f"filed -> @{sibling}" in prompt_first_task(night, api, "tell the sibling")
    assert "I renamed the field" in read_inboxes(machine)
    assert "Use my field" not in read_inboxes(machine)
