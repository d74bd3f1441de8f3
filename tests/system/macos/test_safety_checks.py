"""The safety checks refuse on a Mac as they do on Linux, and also whenever a process cannot be read."""

import fcntl
import json
import os
import shlex
import subprocess
import sys

import pytest

from sot_tui.base import paths
from tests.answers.scripted_claude import (
    SILENT,
    ScriptedClaude,
    ScriptedProcess,
    answer_socket_path,
    wait_for_file_text,
)
from tests.answers.test_answers import DIALOG, is_called, listening
from tests.protocol.identity.test_person import ASK, LANE_HELLO, lane
from tests.support.machine import AgentInRow
from tests.support.polling import until

pytestmark = pytest.mark.e2e
simulated = pytest.mark.skipif(sys.platform == "darwin", reason="it needs the simulation")

DETACH = """
import os, subprocess, sys
how, output, *command = sys.argv[1:]
parent = os.getpid()
if os.fork():
    os._exit(0)
while os.getppid() == parent:
    os.sched_yield()
if how == "new session":
    os.setsid()
result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
with open(output, "w") as file:
    file.write(repr((result.returncode, result.stdout + result.stderr)) + "\\n")
"""
"""Leaves its parent, and only then runs a command."""
TYPE_A_KEY = (LANE_HELLO + b'{"id":2,"op":"type","data_b64":"MQ=="}\n').decode()
REMOVAL_BLOCKER = """
import sys
from sot_tui.git.remove_worktree import find_hidden_reason_to_keep_worktree
print(find_hidden_reason_to_keep_worktree(sys.argv[1], sys.argv[2:]), end="")
"""


def start_shell_row(machine):
    shell = ScriptedProcess(machine, "bash")
    shell.row = machine.start_row("none", *shell.command).id
    return shell


def open_dialog(machine):
    program = str(machine.write("claude", DIALOG))
    row = machine.run_engine_command(
        "create_row", label="", root=str(machine.home), agent="none", command=[sys.executable, program]
    )
    row = AgentInRow(machine, row["row"])
    (need,) = until(lambda: [need for need in machine.ask("tui.needs")["needs"] if need["door"]], row.text)
    return row, need["id"]


def run_detached(shell, how, *command):
    """Run a command in a job that has left an agent's terminal and dropped its variable. Return the output."""
    output = shell.folder / "detached"
    shell.start("env", "-u", "SOT_WORKSPACE_ID", sys.executable, "-S", "-c", DETACH, how, output, *command)
    result = wait_for_file_text(output)
    output.unlink()
    return result


def run(machine, program, *arguments, **variables):
    command = [machine.commands / program, *map(str, arguments)]
    result = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
    return result.stdout + result.stderr


def test_only_the_user_answers_and_types_however_a_job_leaves_its_agent(any_system):
    machine = any_system
    shell = start_shell_row(any_system)
    row, need = open_dialog(machine)
    answer = [machine.commands / "sot-tui", "answer", need, "1"]
    type_a_key = [sys.executable, "-S", "-c", ASK, lane(row.id), TYPE_A_KEY]
    assert "only a person" in shell.start(*answer).result()[2]
    assert "not_a_person" in shell.start(*type_a_key).result()[1]
    for how in ("same session", "new session"):
        assert "only a person" in run_detached(shell, how, *answer), how
        assert "not_a_person" in run_detached(shell, how, *type_a_key), how

    # The user's terminal is younger than the agents, and its tmux server is detached too.
    machine.start_in_tmux(shlex.join([*map(str, answer[:-1]), "2"]))
    row.wait_for_text("got 2")


@simulated
def test_daemon_that_cannot_read_its_caller_refuses_an_answer(mac, monkeypatch):
    with monkeypatch.context() as sandbox:
        sandbox.setenv("SIMULATED_SANDBOX", "1")
        mac.start()
    assert "cannot be read" in run(mac, "sot-tui", "answer", "any", 1)


@simulated
def test_terminal_refuses_keys_from_a_program_with_a_hidden_environment(mac):
    row = mac.start_row("none", "cat")
    # macOS hides the environment of its own programs, which perl is one of.
    client = "use IO::Socket::UNIX; $s = IO::Socket::UNIX->new(shift); print $s shift; <$s>; print scalar <$s>"
    assert b"not_a_person" in subprocess.check_output(["/usr/bin/perl", "-e", client, lane(row.id), TYPE_A_KEY])
    assert json.loads(run(mac, "python", "-c", ASK, lane(row.id), TYPE_A_KEY))["ok"]


def test_command_that_the_daemon_runs_is_not_taken_for_a_detached_job(mac):
    start_shell_row(mac)
    mac.stop()
    program = """
import os, subprocess, sys
from sot_tui.comm.home import get_current_comm_home
from sot_tui.client import daemon_lock
parent = os.getpid()
if os.fork():
    os._exit(0)
while os.getppid() == parent:
    os.sched_yield()
os.setsid()
ask = "import os; from sot_tui.base import processes; print(processes.may_be_orphan_of_agent_terminal(os.getpid()))"
subprocess.run([sys.executable, "-c", ask])
daemon_lock.try_acquire_daemon_lock(get_current_comm_home(), os.environ)
subprocess.run([sys.executable, "-c", ask])
"""
    assert run(mac, "python", "-c", program).split() == ["True", "False"]


def test_worktree_is_kept_while_a_program_works_in_it(any_system):
    machine = any_system
    folder = any_system.project
    # Any process on this machine that changes its account during the scan makes the answer "unknown" for a moment.
    until(lambda: run(machine, "python", "-c", REMOVAL_BLOCKER, folder) == "")
    shell = start_shell_row(machine)
    assert shell.pid
    until(lambda: run(machine, "python", "-c", REMOVAL_BLOCKER, folder) == f"process {shell.pid} works in it")
    until(lambda: run(machine, "python", "-c", REMOVAL_BLOCKER, folder, shell.row) == "")  # its own agent will end


@simulated
def test_worktree_is_kept_if_the_working_folders_are_hidden(mac):
    # In a container, the tests share the session of pid 1. A process in that session counts as a system service.
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=mac.project, start_new_session=True):
        blocker = run(mac, "python", "-c", REMOVAL_BLOCKER, mac.project, SIMULATED_SANDBOX="1")
    assert blocker == "the system does not tell whether a process works in it"


@pytest.fixture
def claude(mac):
    session = ScriptedClaude(mac)
    with subprocess.Popen(session.command, cwd=mac.project) as process:
        session.set_status("idle")
        yield session
        process.kill()


def test_hook_trusts_the_engine_by_its_posix_lock(mac, claude):
    mac.start()
    hook = claude.ask()
    mac.run("answer", until(mac.answerable_requests)[0]["id"], "1")
    assert hook.decision()["behavior"] == "allow"
    ask = (
        "import sys; from sot_tui.base.process_backends.posix_lock import find_lock_holder_pid; "
        "print(find_lock_holder_pid(sys.argv[1]))"
    )
    assert run(mac, "python", "-c", ask, paths.daemon_pid_lock_path(os.environ)) == f"{mac.daemon.pid}\n"


def test_hook_does_not_trust_a_listener_without_the_posix_lock(mac, claude):
    answer_socket_path(mac).parent.mkdir(parents=True)
    with listening(answer_socket_path(mac)) as listener, open(paths.daemon_lock_path(os.environ), "w") as file:
        print(os.getpid(), file=file, flush=True)
        fcntl.flock(file, fcntl.LOCK_EX)
        hook = claude.ask()
        until(lambda: is_called(listener))
        with listener.accept()[0] as connection:
            assert connection.recv(1) == b""
            claude.set_status("busy")
            assert hook.result() == SILENT


@simulated
def test_doctor_states_the_limits_and_warns_if_processes_are_hidden(mac):
    def findings(**variables):
        return {
            item["what"]: item["level"]
            for item in json.loads(run(mac, "sot-tui", "doctor", "--json", **variables))["findings"]
        }

    assert findings().items() >= {"processes": "ok", "detached jobs": "ok", "web accounts": "ok"}.items()
    assert findings(SIMULATED_SANDBOX="1")["processes"] == "warn"
