"""Sessions outside rows, by files like those their agents write and by real processes behind them."""

from __future__ import annotations

import fcntl
import json
import os
import socket
import subprocess
import time

import pytest

from sot_tui.base.clock import stamp
from sot_tui.base.process_proof import SystemProcs
from tests.machine import until

pytestmark = pytest.mark.e2e
PROCS = SystemProcs()


@pytest.fixture
def process():
    """Return what starts a process of any name."""
    begun = []

    def start(name="sleep", **environ):
        begun.append(subprocess.Popen([name, "300"], executable="sleep", env={**os.environ, **environ}))
        return begun[-1]

    yield start
    for one in begun:
        one.kill()
        one.wait()


def claude(machine, pid, folder=".claude", **more):
    domain = f"linux:{PROCS.machine_id()}:pid:[{PROCS.pid_namespace()}]"
    said = {"sessionId": f"s{pid}", "cwd": str(machine.project), "procStart": PROCS.start_of(pid), "pidDomain": domain}
    machine.write(
        f"{folder}/sessions/{pid}.json", {**said, "status": "busy", "statusUpdatedAt": time.time() * 1e3, **more}
    )


def states(listed):
    return sorted(one["state"] for one in listed["sessions"])


def test_session_when_gone_reused_or_of_another_machine_then_it_is_not_shown_at_work(machine, process):
    killed = process()
    claude(machine, killed.pid)
    claude(machine, process().pid, procStart="1")
    claude(machine, process().pid, status="waiting", pidDomain="linux:other:pid:[1]", statusUpdatedAt=1000)
    machine.start()
    until(lambda: states(machine.ask("tui.fleet")) == ["elsewhere", "working"])
    killed.kill()
    killed.wait()
    until(lambda: states(machine.ask("tui.fleet")) == ["elsewhere"])
    (line,) = machine.listed()["sessions"]
    assert (line["since"], line["needs_you"], line["pid"]) == ("1970-01-01T00:00:01Z", None, None)


def test_folders_when_named_by_a_login_a_running_agent_or_the_settings_then_they_are_looked_at(machine, process):
    claude(machine, process().pid, ".claude-auth/work")
    claude(machine, process("claude", CLAUDE_CONFIG_DIR=f"{machine.home}/moved").pid, "moved")
    claude(machine, process().pid, "named")
    assert len(states(machine.listed())) == 2
    machine.write("../config/sot/tui.toml", 'agent_folders = "~/named:~/moved/"')
    assert len(states(machine.listed())) == 3


def test_session_when_joined_then_one_line_and_its_dialog_is_resumed_once_its_file_stops_waiting(machine, process):
    pid = process().pid
    claude(machine, process().pid, status="idle")
    claude(machine, pid, status="waiting", waitingFor="permission prompt")
    machine.run("join")
    machine.run("hook", "permission", given=json.dumps({"session_id": f"s{pid}", "tool_name": "Bash"}))
    machine.start()
    until(lambda: states(machine.ask("tui.fleet")) == ["idle"])
    (line,) = machine.listed()["agents"]
    assert (line["state"], line["summary"], line["session"]["pid"]) == ("blocked", "Allow Bash?", pid)
    claude(machine, pid, status="idle")
    until(lambda: "dialog" not in machine.entry())


def test_files_when_damaged_or_hostile_then_the_others_are_listed_and_nothing_is_claimed(machine, process):
    for text in ("", "[" * 100_000, '{"sessionId": 3}'):
        machine.write(f".claude/sessions/{process().pid}.json", text)
    os.mkfifo(machine.home / ".claude/sessions/1.json")
    claude(machine, process().pid, status=["new"], name="\x1b[2J\n@x \ud800" * 9999, statusUpdatedAt=1e300, cwd=None)
    assert states(machine.listed()) == ["no signal"]
    assert "\x1b" not in machine.run("list")


@pytest.mark.parametrize("picture_bytes", [1, 1 << 21])
def test_codex_when_its_server_hangs_then_its_files_tell_and_only_while_the_lock_is_held(machine, picture_bytes):
    events = [{"cwd": "/src/api"}, {"type": "task_started"}, {"image": "x" * picture_bytes}]
    log = "".join(json.dumps({"timestamp": stamp(time.time() + 9), "payload": one}) + "\n" for one in events)
    machine.write(".codex/sessions/2026/12/24/rollout-x-t1.jsonl", log + '{"half a li')
    (machine.home / ".codex/app-server-control").mkdir()
    with socket.socket(socket.AF_UNIX) as mute, machine.write(".codex/thread-writer-locks/t1.lock", "").open() as lock:
        mute.bind(f"{machine.home}/.codex/app-server-control/app-server-control.sock")
        mute.listen()
        fcntl.flock(lock, fcntl.LOCK_EX)
        (line,) = machine.listed()["sessions"]
    assert (line["state"], line["cwd"], line["pid"]) == ("working", "/src/api", os.getpid())
    assert states(machine.listed()) == []
