"""Agents are found, told apart and started on a Mac as they are on Linux."""

import json
import os
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack
from uuid import uuid4

import pytest

from sot_tui.agents import codex
from tests.answers.scripted_claude import ScriptedClaude, ScriptedProcess, wait_for_file_text
from tests.system.macos.test_safety_checks import run, simulated

pytestmark = pytest.mark.e2e

HOLD_THREAD = """
import fcntl, subprocess, sys
lock = open(sys.argv[1], "w")
fcntl.flock(lock, fcntl.LOCK_EX)
print(flush=True)
sys.stdin.read()
"""


@pytest.fixture
def start():
    """Return a function that starts a process, which is killed after the test."""

    def start_process(*argv, **options):
        process = stack.enter_context(subprocess.Popen(argv, **options))
        stack.callback(process.kill)
        return process

    with ExitStack() as stack:
        yield start_process


macos_in_gate = pytest.mark.parametrize(
    "any_system", [pytest.param("native", marks=pytest.mark.stress), "macos"], indirect=True
)


@macos_in_gate
def test_agent_in_a_terminal_of_ours_joins_and_is_listed_once(any_system):
    machine = any_system
    claude = ScriptedClaude(any_system)
    row = machine.start_row("none", *claude.command)
    claude.set_status("waiting")
    code, _, error = claude.start(machine.commands / "sot-tui", "join").result()
    assert code == 0, error
    listed = machine.list_json()
    assert listed["sessions"] == []
    assert [
        (agent["row"], agent["session"]["session_id"]) for agent in listed["agents"] if agent["state"] != "you"
    ] == [(row.id, claude.id)]


def test_agent_that_another_agent_started_is_not_listed_and_cannot_join(any_system, start):
    machine = any_system
    outer = ScriptedClaude(any_system)
    inner = ScriptedClaude(any_system)
    start(*outer.command, cwd=machine.project)
    outer.start(*inner.command)
    outer.set_status("busy")
    inner.set_status("busy")
    assert [session["pid"] for session in machine.list_json()["sessions"]] == [outer.pid]
    assert "started inside claude's session" in inner.start(machine.commands / "sot-tui", "join").result()[2]


def test_session_file_of_a_dead_claude_is_ignored_when_its_pid_is_reused(mac):
    ask = f"from sot_tui.base import darwin; print(darwin.read_process_start_time({os.getpid()}))"
    started = int(run(mac, "python", "-c", ask))
    for written_start, count in ((started, 1), (started - 3600, 0)):
        session = {"sessionId": "s", "status": "waiting", "pidDomain": "darwin"}
        session["procStart"] = time.asctime(time.gmtime(written_start))
        mac.write(f".claude/sessions/{os.getpid()}.json", session)
        assert len(mac.list_json()["sessions"]) == count


def test_codex_thread_is_listed_while_its_process_holds_the_lock(mac, start):
    lock = mac.write(f".codex/{codex.LOCKS}/{uuid4()}.lock", "")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    process = start("codex", "-IS", "-c", HOLD_THREAD, lock, executable=sys.executable, cwd=mac.project, **pipes)
    process.stdout.readline()
    assert [(session["agent"], session["pid"]) for session in mac.list_json()["sessions"]] == [("codex", process.pid)]
    process.communicate()
    assert mac.list_json()["sessions"] == []


@macos_in_gate
def test_second_codex_on_the_shared_server_gets_its_own_address(any_system, start):
    machine = any_system
    server = ScriptedProcess(any_system, "codex")
    start(*server.command, codex.SERVER.command, codex.SERVER.shared, cwd=machine.project)
    for thread in (uuid4(), uuid4()):
        machine.write(f".codex/{codex.LOCKS}/{thread}.lock", "")
        join = server.start("env", f"{codex.TABLE.session_variable}={thread}", machine.commands / "sot-tui", "join")
        assert join.result()[0] == 0, join.result()
    assert len(json.loads((machine.folder / "comm/registry.json").read_text())["agents"]) == 2


@macos_in_gate
def test_joined_codex_reads_ended_while_the_shared_server_has_its_thread_closed(any_system, start, monkeypatch):
    shutil.copy(shutil.which("bash"), any_system.folder)  # macOS hides the environment of its own bash
    monkeypatch.setenv("PATH", str(any_system.folder), prepend=":")
    machine = any_system
    server = ScriptedProcess(any_system, "codex")
    thread = uuid4()
    start(*server.command, codex.SERVER.command, codex.SERVER.shared, cwd=machine.project)
    lock = machine.write(f".codex/{codex.LOCKS}/{thread}.lock", "")
    join = server.start("env", f"{codex.TABLE.session_variable}={thread}", machine.commands / "sot-tui", "join")
    assert join.result()[0] == 0, join.result()
    lock.unlink()
    assert [agent["state"] for agent in machine.list_json()["agents"]] == ["ended"]
    lock.touch()  # resumed
    assert [agent["state"] for agent in machine.list_json()["agents"]] == ["no signal"]


@macos_in_gate
def test_spawned_agent_gets_the_environment_of_the_command_and_not_of_the_daemon(any_system, monkeypatch):
    machine = any_system
    output = any_system.folder / "environment"
    machine.write(".local/bin/claude", f'#!/bin/sh\necho "$FROM_TERMINAL,$__PYVENV_LAUNCHER__" >{output}; cat\n').chmod(
        0o700
    )
    machine.start()
    monkeypatch.setenv("FROM_TERMINAL", "yes")
    machine.run("spawn", str(machine.project), "--agent", "claude")
    assert wait_for_file_text(output) == "yes,\n"


def test_input_that_a_hung_agent_has_not_read_is_counted(any_system):
    program = """
import time
from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
agent = AgentProcess(["/bin/sleep", "600"], {}, 80, 24)
agent.queue_input(b"unread\\n")
deadline = time.monotonic() + 60
while not agent.unread_input_byte_count and time.monotonic() < deadline:
    time.sleep(0.01)
print(agent.unread_input_byte_count)
"""
    assert run(any_system, "python", "-c", program) == "7\n"


@simulated
def test_signal_to_a_group_of_zombies_is_no_error(mac):
    program = """
import os, subprocess
from sot_tui.base import processes, runner
child = subprocess.Popen(["true"], start_new_session=True)
while processes.read_process_status(child.pid):
    os.sched_yield()
runner.signal_process_group(child.pid, 9)
try:
    os.killpg(child.pid, 9)
except PermissionError:
    print("EPERM", child.wait())
"""
    assert run(mac, "python", "-c", program) == "EPERM 0\n"
