"""The engine's merge queue, with a real daemon and real git: exactness, cancelling, and being killed at any step."""

import os
import subprocess
from itertools import count

import pytest

from sot_tui.base import paths
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.git.runner import GitReader
from tests.merges.queue_driver import (
    KillSwitch,
    build_requests,
    enqueue,
    read_merges,
    restart_after_kill,
    states,
    wait_for_batch,
)
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until


@pytest.fixture
def gate(project, tmp_path):
    """Make the project's check wait until the returned file exists. Each run adds its pid to `gate.pids`."""
    path = tmp_path / "gate"
    project.git("config", "sot-tui.check", f"echo $$ >>{path}.pids; until [ -e {path} ]; do sleep 0.05; done")
    return path


def wait_for_check(gate, number=1):
    pids = gate.with_suffix(".pids")
    return int(until(lambda: pids.exists() and pids.read_text().split()[number - 1 :])[0])


def wait_until_gone(pid):
    until(lambda: SystemProcessInfo().read_process_start_time(pid) is None)


def logged_merges():
    with open(paths.events_log_path(os.environ)) as log:
        return [line for line in log if line.split()[1] == "merge"]


def test_only_what_was_shown_lands_if_things_change_after_the_plan(project, machine, gate):
    for name in ("first", "moved", "edited", "cancelled", "last"):
        project.agent(name)
    project.write(project.tree("edited"), {"note": "shown\n"})
    project.write(project.tree("last"), {"forgotten": "x\n"})
    machine.start()
    requests = build_requests(machine, "first", "moved", "edited", "cancelled", "last")
    for request in requests:
        request["choices"] = request["choices"] | {"commit_message": "Add the rest"}
    for _ in range(2):  # a lost reply makes the dashboard repeat its command
        assert machine.run_engine_command("queue_merges", batch="b", requests=requests)["good"]
    assert (
        "already in the merge queue"
        in machine.run_engine_command("queue_merges", batch="c", requests=requests)["sentence"]
    )

    wait_for_check(gate)
    project.commit("pulled")
    project.save(project.tree("moved"), {"unseen": "x\n"})
    project.write(project.tree("edited"), {"note": "not shown\n"})
    assert machine.run_engine_command("cancel_merges", ids=["b-4"])["good"]
    gate.touch()
    merges = wait_for_batch(machine, "b")

    expected = {"first": "merged", "moved": "failed", "edited": "merged", "cancelled": "cancelled", "last": "merged"}
    assert states(merges) == expected
    assert project.git("ls-tree", "--name-only", "main").split() == [
        ".gitignore",
        "edited",
        "first",
        "forgotten",
        "last",
        "note",
        "one",
        "pulled",
    ]
    assert (project.work / "note").read_text() == "shown\n"
    assert "Add the rest" in project.git("log", "--format=%s", "main")
    assert project.git("status", "-s", at=project.tree("edited")) == " M note\n"
    line = until(lambda: [line for line in logged_merges() if "Merged wt/last into main" in line])[0]
    assert f"by a command (pid {os.getpid()}" in line


def test_check_that_was_replaced_after_the_plan_does_not_run(project, machine, tmp_path):
    project.agent("a")
    machine.start()
    requests = build_requests(machine, "a")
    project.git("config", "sot-tui.check", f"touch {tmp_path}/ran")
    machine.run_engine_command("queue_merges", batch="b", requests=requests)
    assert states(wait_for_batch(machine, "b")) == {"a": "failed"}
    assert not (tmp_path / "ran").exists()


def test_check_stops_when_the_daemon_is_killed_and_the_next_daemon_finishes_the_merge(project, machine, gate):
    project.agent("a")
    project.agent("b")
    project.agent("clash", {"one": "theirs\n"})
    project.save(project.work, {"one": "ours\n"})
    machine.start()
    batch = enqueue(machine, "clash", "a", "b", method="squash")
    first_check = wait_for_check(gate)
    restart_after_kill(machine)
    wait_until_gone(first_check)
    wait_for_check(gate, 2)
    gate.touch()
    merges = wait_for_batch(machine, batch)
    assert states(merges) == {"clash": "failed", "a": "merged", "b": "merged"}
    assert (
        "conflicts with main"
        in machine.run_engine_command("read_merge_output", id=merges["wt/clash"]["id"])["fix_prompt"]
    )
    assert project.git("rev-list", "--count", "main") == "4\n"


def has_moved(project, branch):
    read_tip = f"real_git --git-dir={project.work}/.git rev-parse refs/heads/{branch}"
    return f'[ "$({read_tip})" != {project.tip(branch)} ]'


def assert_landed_once(project, machine, batch, name, before):
    assert states(wait_for_batch(machine, batch)) == {name: "merged"}
    assert project.git("rev-list", "--first-parent", f"{before}..main").count("\n") == 1
    assert project.git("show", f"main:{name}", f"main:{name}-rest") == f"{name}\nrest\n"
    assert project.git("status", "-s") == ""
    assert not project.tree(name).exists()


def queue_with_leftovers(project, machine, name, method):
    project.write(project.agent(name), {f"{name}-rest": "rest\n"})
    project.commit(f"main-{name}")
    return build_requests(machine, name, method=method, commit_message="Add the rest"), project.tip("main")


@pytest.mark.parametrize(
    ("step", "worker"),
    [
        pytest.param("commit", True, marks=pytest.mark.stress),
        ("land", False),
        pytest.param("remove", True, marks=pytest.mark.stress),
    ],
)
def test_branch_lands_once_if_the_queue_is_killed_after_a_step(project, machine, monkeypatch, step, worker):
    switch = KillSwitch(project, machine, monkeypatch)
    requests, before = queue_with_leftovers(project, machine, "a", "squash")
    conditions = {
        "commit": has_moved(project, "wt/a"),
        "land": has_moved(project, "main"),
        "remove": f"[ ! -e {project.tree('a')} ]",
    }
    switch.arm(conditions[step], worker=worker)
    assert switch.run_batch("b", requests)
    restart_after_kill(machine)
    assert_landed_once(project, machine, "b", "a", before)


@pytest.mark.torture
@pytest.mark.disk
@pytest.mark.parametrize("method", ["merge", "squash"])
def test_branch_lands_once_if_the_queue_is_killed_after_any_git_call(project, machine, monkeypatch, method):
    switch = KillSwitch(project, machine, monkeypatch)
    for number in count(1, int(os.environ.get("KILL_STRIDE", "1"))):
        name = f"a{number}"
        requests, before = queue_with_leftovers(project, machine, name, method)
        switch.arm(f"[ $count -ge {number} ]", worker=number % 3 > 0)
        was_killed = switch.run_batch(name, requests)
        restart_after_kill(machine)
        assert_landed_once(project, machine, name, name, before)
        if not was_killed:
            break


def test_merge_that_was_reset_while_the_daemon_was_down_is_not_merged_again(project, machine, monkeypatch):
    switch = KillSwitch(project, machine, monkeypatch)
    project.agent("a")
    requests = build_requests(machine, "a")
    before = project.tip("main")
    switch.arm(has_moved(project, "main"), worker=True)
    assert switch.run_batch("b", requests)
    project.git("reset", "--hard", before)
    restart_after_kill(machine)
    assert "moved back since" in wait_for_batch(machine, "b")["wt/a"]["text"]
    assert (project.tip("main"), project.tree("a").exists()) == (before, True)


@pytest.mark.stress
def test_stacked_branch_lands_after_its_parent_even_if_it_is_marked_first(project, machine):
    project.agent("parent")
    project.run("worktree-new", "child", "--base", "wt/parent", "--no-row")
    project.register_agent("child", last_seen="2001-01-01T00:00:00Z")
    project.save(project.tree("child"), {"child": "x\n"})
    machine.start()
    merges = wait_for_batch(machine, enqueue(machine, "child", "parent", method="squash"))
    assert list(states(merges).items()) == [("parent", "merged"), ("child", "merged")]
    assert project.git("log", "--format=%s", "main").splitlines() == ["Write child", "Write parent", "one"]


def test_check_gets_the_environment_of_the_process_that_asked_for_the_merge(project, machine):
    project.agent("a")
    project.git("config", "sot-tui.check", "only-on-the-callers-path")
    machine.start()
    send = "from tests.support.machine import Machine; from tests.merges.queue_driver import enqueue; "
    send += "enqueue(Machine.__new__(Machine), 'a')"
    environ = os.environ | {"PATH": project.write_program("only-on-the-callers-path", "true")}
    subprocess.run([os.path.dirname(COMMAND) + "/python", "-c", send], env=environ, check=True)
    assert states(wait_for_batch(machine, read_merges(machine)[0]["batch"])) == {"a": "merged"}


def test_damaged_queue_file_is_reported_and_kept(project, machine):
    project.agent("a")
    os.makedirs(folder := paths.tui_state_folder(os.environ))
    machine.write(f"{folder}/merges.json", "{")
    machine.start()
    refusal = machine.run_engine_command("queue_merges", batch="b", requests=build_requests(machine, "a"))
    assert "merges.json could not be read" in refusal["sentence"]
    assert (machine.home / folder / "merges.json").read_text() == "{"


@pytest.mark.e2e
def test_daemon_finishes_the_queue_after_the_hosting_dashboard_closes(project, machine, open_dashboard, gate):
    project.agent("a")
    project.agent("b")
    terminal = open_dashboard(80, 24)
    until(lambda: machine.ask("ping"))
    batch = enqueue(machine, "a", "b")
    first_check = wait_for_check(gate)
    terminal.wait_for_text("Merging into main · L shows the queue")
    terminal.press("q")
    terminal.wait_for_text("The merge queue continues")
    wait_until_gone(first_check)
    gate.touch()
    assert states(wait_for_batch(machine, batch)) == {"a": "merged", "b": "merged"}


def test_status_read_holds_no_worktree_before_it_has_become_git(project, monkeypatch, tmp_path):
    """A landing makes the engine read every worktree, just as the merge asks whether a process uses one."""
    monkeypatch.setenv("PATH", project.wrap_git(f"pwd -P >{tmp_path}/cwd"))
    assert GitReader(str(project.work)).read_output_text("rev-parse", "HEAD") == project.tip("main")
    assert (tmp_path / "cwd").read_text() == "/\n"
