"""A script of the user's may merge, but runs no command that is not approved. An agent may do neither."""

import os
import pty
import select
import subprocess
import sys

import pytest

from tests.merges.queue_driver import wait_until_listed

pytestmark = [pytest.mark.e2e, pytest.mark.guard]


def run_in_terminal(project, *args, answer, **environ):
    """Return the exit code and all that the user saw."""
    ours, theirs = pty.openpty()
    os.write(ours, answer)
    env = project.box.env | environ
    code, _, errors = project.box.run(*args, stdin=theirs, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, env=env)
    shown = b""
    while select.select([ours], [], [], 0)[0]:
        shown += os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)
    return code, (shown + errors).decode()


@pytest.mark.parametrize("name", ["check", "setup", "teardown"])
def test_script_stops_at_a_new_command_until_the_user_has_confirmed_it(project, tmp_path, name):
    ran = tmp_path / "ran"
    project.agent("a")
    project.agent("b")
    project.set_command("check", "true")
    project.git("config", f"sot-tui.{name}", f"touch {ran}")
    before = project.snapshot()
    for options in ([], ["--yes"], ["--dry-run", "--check"], ["--dry-run", "--yes"], ["@b"]):
        code, _, errors = project.box.run("merge", "@a", *options)
        assert code == 1
        assert b"is not approved. To approve it, run this in a terminal" in errors
    assert run_in_terminal(project, "merge", "@a", "--yes", answer=b"y\n")[0] == 1
    assert run_in_terminal(project, "merge", "@a", answer=b"n\n")[0] == 1
    assert project.box.run("merge", "@a", "--dry-run")[0] == 0
    assert project.snapshot() == before
    assert not ran.exists()

    code, shown = run_in_terminal(project, "merge", "@a", answer=b"y\n")
    assert code == 0
    assert f"touch {ran}" in shown.partition("[y/N]")[0]
    ran.unlink()
    assert project.box.run("merge", "@b", "--yes")[0] == 0
    assert ran.exists()


def test_script_that_skips_the_check_needs_no_approval_for_it(project):
    project.agent("a")
    project.git("config", "sot-tui.check", "false")
    assert project.box.run("merge", "@a", "--no-check")[0] == 0


def test_script_on_the_socket_cannot_queue_a_new_check(project, machine):
    project.agent("a")
    project.git("config", "sot-tui.check", "true")
    machine.start()
    wait_until_listed(machine, "a")
    (preview,) = machine.run_engine_command("plan_merges", agents=["a"])["previews"]
    requests = [{"shown": preview["shown"], "choices": {"method": "merge"}}]
    outcome = machine.run_engine_command("queue_merges", batch="script", requests=requests)
    assert not outcome["good"]
    assert "not approved" in outcome["sentence"]


def test_new_set_up_runs_neither_for_a_script_nor_for_an_agent_with_a_terminal(project):
    project.git("config", "sot-tui.setup", "touch ran")
    assert "not approved" in project.run("worktree-new", "a", code=1)[1]
    assert "not approved" in run_in_terminal(project, "worktree-new", "b", answer=b"y\n", CLAUDECODE="1")[1]
    assert not (project.tree("a") / "ran").exists()
    assert not (project.tree("b") / "ran").exists()


def test_agent_neither_merges_nor_undoes_a_merge(project):
    project.agent("a")
    project.agent("b")
    project.merge("a")
    before = project.snapshot()
    for args in (["@b", "--yes"], ["--undo", "--yes"]):
        assert "only the user may merge" in project.run("merge", *args, code=1, CLAUDECODE="1")[1]
    assert project.snapshot() == before


@pytest.mark.parametrize("is_in_place", [False, True])
def test_file_that_appears_while_the_question_is_open_is_not_committed(project, is_in_place):
    folder = project.work if is_in_place else project.agent("a")
    project.register_agent("a", root=str(folder))
    project.write(folder, {"shown": "1\n"})
    ours, theirs = pty.openpty()
    argv = [sys.executable, "-m", "sot_tui", "merge", "@a", "--commit"]
    with subprocess.Popen(argv, cwd=project.work, env=project.box.env, stdin=theirs, stdout=theirs) as command:
        os.close(theirs)
        shown = b""
        while b"[y/N]" not in shown:
            shown += os.read(ours, 4096)
        project.write(folder, {"late": "2\n"})
        os.write(ours, b"y\n")
        command.wait()
    os.close(ours)
    assert "late" not in project.git("log", "--branches", "--name-only", "--format=")
