"""An upgrade in the middle of a night: a daemon of b0aee30 or later is replaced, or goes on with today's files."""

import os
import subprocess

import pytest

import sot_tui
from sot_tui.base import about
from tests.compat.packed_home import read_fleet_field, wait_for_agent
from tests.compat.release import install
from tests.compat.release_b0aee30 import COUPONS, VAT, git, install_scripted_claude, read_prompts, wait_for_merges
from tests.support.polling import until

pytestmark = pytest.mark.e2e


@pytest.fixture(params=["b0aee30", "049137a", "2d6cb4a", "473d09c", "d538620"])
def release(request):
    return request.param


@pytest.fixture
def released_commands(release, tmp_path):
    return install(release, tmp_path)


def read_daemon_version(machine):
    return machine.ask("version.query")["daemon"]["app_version"]


def read_waiting_work(machine):
    """Return the texts and conditions of the planned tasks and the queued prompts, by id."""
    prompts = [prompt for queue in read_fleet_field(machine, "queues").values() for prompt in queue["prompts"]]
    return {
        item["id"]: [item["text"], item["when"]["kind"], item["when"]["at"], item["when"]["name"]]
        for item in (*read_fleet_field(machine, "planned").values(), *prompts)
    }


def test_replacing_the_daemon_during_overnight_work_loses_and_repeats_nothing(night, release, released_commands):
    new_commands = night.commands
    night.commands = released_commands
    night.start()
    turn = "run: until [ -e ~/go ]; do sleep 0.1; done; echo x >>a"
    wait_for_agent(night, VAT, lambda agent: agent["session"])
    night.run("prompt", f"@{VAT}", turn)
    pid = wait_for_agent(night, VAT, lambda agent: agent["state"] == "working")["session"]["pid"]
    night.run("prompt", f"@{VAT}", "next")
    night.run("spawn", "--task", "Stock", "--when", "after @shop/vat")
    wait_for_merges(night, cart="running", ship="waiting")
    until(lambda: len(read_waiting_work(night)) == 10, lambda: read_waiting_work(night))
    waiting = read_waiting_work(night)
    (before,) = git(night.project, "rev-parse", "main")
    assert release in read_daemon_version(night)

    night.commands = new_commands
    night.run("list")
    assert (night.daemon.wait(), read_daemon_version(night)) == (0, about.get_package_version())
    until(lambda: read_waiting_work(night) == waiting, lambda: (read_waiting_work(night), waiting))
    wait_for_merges(night, tax="failed", login="merged", cart="running", ship="waiting")
    wait_for_agent(night, VAT, lambda agent: agent["state"] == "working" and (agent["session"] or {}).get("pid") == pid)

    night.write(".config/sot/tui.toml", "max_working = 9\n")
    night.write("go", "")
    (night.home / "hold").unlink()
    wait_for_merges(night, cart="merged", ship="merged")
    assert len(git(night.project, "rev-list", "--first-parent", f"{before}..")) == 2
    for folder in ("coupons-run-echo", "refunds", "labels", "stock"):
        assert len(until(lambda folder=folder: read_prompts(night, f"shop-wt-{folder}"))) == 1
    assert (night.home / "src/worktrees/shop-wt-stock/a").read_text() == "x\n"
    until(lambda: read_prompts(night, "shop-wt-vat") == [turn, "next"], (night.home / "heard").read_text)
    wait_for_agent(night, COUPONS, lambda agent: len(agent["waiting_prompts"]) == 2)


def test_daemon_starts_checks_and_merges_with_its_upgraded_files(machine, release, released_commands):
    install_scripted_claude(machine)
    machine.write(".gitconfig", "[user]\nname = Ann\nemail = ann@example.org\n")
    (machine.project / ".gitignore").write_text("installed\n")
    subprocess.run("git add . && git commit -qm first", shell=True, cwd=machine.project, check=True)
    machine.commands = released_commands
    machine.start()
    recipe = {"setup": "touch installed", "check": "test -e installed && ! grep -h FAILED work"}
    assert machine.run_engine_command("save_project_settings", folder=str(machine.project), answer=recipe)["good"]
    package = released_commands.parent / "source/sot_tui"
    package.rename(package.with_name("~ot_tui"))  # as pip does; the daemon may be writing its bytecode there
    package.symlink_to(sot_tui.__path__[0])

    for name, word in (("bad", "FAILED"), ("good", "fine")):
        task = {"text": f"run: echo {word} >work; git add .; git commit -m work"}
        fields = {"root": str(machine.project), "tasks": [task], "worktree": name, "when": {"kind": "turn"}}
        assert machine.run_engine_command("plan_tasks", **fields)["good"]
    keys = []
    for name, state in (("bad", "failed"), ("good", "passed")):
        agent = wait_for_agent(
            machine, f"Api-wt-{name}-box", lambda agent, state=state: (agent["check"] or {}).get("state") == state
        )
        keys.append(f"row:{agent['row']}")
    assert machine.run_engine_command("read_check", agent=keys[0])["lines"] == ["FAILED"]

    previews = [machine.run_engine_command("plan_merges", agents=[key])["previews"][0] for key in keys]
    choices = {"method": "squash", "removal_shown": True}
    requests = [{"shown": preview["shown"], "choices": choices} for preview in previews]
    assert machine.run_engine_command("queue_merges", batch="night", requests=requests)["good"]
    merges = wait_for_merges(machine, bad="failed", good="merged")
    assert "FAILED" in machine.run_engine_command("read_merge_output", id=merges["bad"]["id"])["fix_prompt"]
    assert (machine.project / "work").read_text() == "fine\n"
    assert os.listdir(machine.folder / "worktrees") == ["Api-wt-bad"]
    assert release in read_daemon_version(machine)
