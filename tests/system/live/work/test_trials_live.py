"""Real agents on trial, with a toolchain's cache, from a package's folder, and at their first screens."""

import subprocess
import sys
from pathlib import Path

import pytest

from sot_tui.engine.planned.trials import script
from tests.planned.night import GATE, find_trial_warning, git
from tests.support.polling import until
from tests.support.programs import QUOTED_PYTHON
from tests.system.live.agent_setup import tell_codex_of_version
from tests.system.live.fake_api import ToolCall
from tests.system.live.work.test_sandboxes_live import prepare, run_in

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]
both_agents = pytest.mark.parametrize("agent", ["claude", "codex"])


def wait_for_review(night, *names):
    def is_over():
        return all(night.lines().get(f"shop/{name}", {}).get("phase") == "to_review" for name in names)

    until(is_over, night.describe, 180)


@both_agents
@pytest.mark.parametrize("address", ['("127.0.0.1", 0)', '"own.sock", family=socket.AF_UNIX'], ids=["port", "unix"])
def test_trial_shows_whether_a_test_can_open_a_socket(machine, subscribe, agent, address):
    night, apis = prepare(machine, subscribe)
    night.set_check(f"{QUOTED_PYTHON} -c 'import socket; socket.create_server({address})'")
    apis[agent].script = [run_in(agent, script.COMMAND)]
    machine.start()
    warning = find_trial_warning(night.try_plan(try_agent=agent, agent=agent, mode="sandbox"))
    if agent == "claude" and sys.platform == "linux" and "UNIX" not in address:
        assert warning is None
    else:
        assert "PermissionError" in warning["problem"]
    assert list(machine.folder.glob("worktrees/*")) == []


@both_agents
def test_task_in_a_package_commits_and_has_a_cache_that_goes_with_it(machine, subscribe, agent):
    night, apis = prepare(machine, subscribe)
    package = night.project / "api"
    package.mkdir()
    (package / "job").write_text('mkdir "$GOCACHE" && printf %s "$GOCACHE" > ../used\ntouch "$GOCACHE/../../escaped"')
    git(package, "add", ".")
    git(package, "commit", "-qm", "Add a package")
    night.set_check('test ! -e used || test "$GOCACHE" != "$(cat used)"')  # the check has another cache
    apis[agent].script = [run_in(agent, line) for line in ("sh job", "git add ../used", "git commit -m Mine")]
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox", "--agent", agent, project=package)
    wait_for_review(night, "job0")
    cache = Path(git(night.project, "show", "wt/job0:used"))
    assert (cache.exists(), (cache / "../../escaped").exists()) == (True, False)
    machine.run("merge", "@shop/job0", "--yes")
    assert not cache.parent.exists()


def test_other_tasks_start_and_check_do_not_alarm_claudes_sandbox(machine, subscribe, monkeypatch):
    night, apis = prepare(machine, subscribe)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", night.project / ".venv"], check=True)
    monkeypatch.setenv("VIRTUAL_ENV", str(night.project / ".venv"))
    api = apis["claude"]
    waiting = machine.write("waiting", f"touch begun; {GATE}")
    api.script = [run_in("claude", f"sh {waiting}"), ToolCall("EnterPlanMode", {}), ToolCall("ExitPlanMode", {})]
    apis["codex"].script = [run_in("codex", "touch other")]
    machine.start()
    night.plan_list("- job0", "--mode", "sandbox")
    until((night.tree("job0") / "begun").exists, night.describe, 120)
    night.plan_list("- job1", "--agent", "codex")
    wait_for_review(night, "job1")
    machine.write("go", "")
    wait_for_review(night, "job0")
    assert list(night.project.glob(".git/worktrees/*job1/sot-tui-python-*/bin/python"))
    assert not api.count_in_last_turn("quarantine")


def test_offer_to_update_stops_no_task(machine, subscribe):
    night, _ = prepare(machine, subscribe)
    tell_codex_of_version(machine, "99.0.0")
    machine.start()
    night.plan_list("- job0", "--agent", "codex")
    wait_for_review(night, "job0")


def test_signed_out_agent_keeps_one_task_and_shows_its_menu(machine, subscribe):
    night, _ = prepare(machine, subscribe)
    settings = machine.home / ".codex/config.toml"
    settings.write_text(settings.read_text().replace("wire_api", "requires_openai_auth = true\nwire_api"))
    machine.start()
    night.plan_list("- job0\n- job1\n- job2\n- job3", "--share-with", "codex", "--mode", "sandbox")
    wait_for_review(night, "job0", "job2", "job3")
    assert "paid plan" in night.lines()["shop/job1"]["phase_reason"]
    (need,) = [need for need in machine.ask("tui.needs")["needs"] if need["answers"]]
    assert "Sign in" in need["answers"][0]["label"]
    machine.run("answer", need["id"], "3")
    until(lambda: "paid plan" not in night.lines()["shop/job1"]["phase_reason"], night.describe)
