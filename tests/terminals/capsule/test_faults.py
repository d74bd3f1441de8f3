"""What goes wrong inside and around a capsule, and what it costs: never the agent."""

import contextlib
import json
import os
import random
import resource
import shutil
import signal
import socket
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import asdict

from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule import capsule_start, run_folder
from sot_tui.engine.terminals.capsule.main import EXIT_ROW_LOCKED
from tests.support.polling import until
from tests.terminals.capsule.process import CapsuleConnection, CapsuleRow, alive, new_run_id

pytestmark = [pytest.mark.e2e, pytest.mark.daemon]

BROKEN_MODEL = """\
import os, signal, sys, time
from sot_tui.base.clock import SystemClock
from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
from sot_tui.engine.terminals.capsule.emulation import QueuedEmulator
from sot_tui.engine.terminals.capsule.agent_run import AgentRun
from sot_tui.engine.terminals.capsule.run_folder import AgentRunRecord, RunFolderWriter
from sot_tui.wake.terminal import TerminalEmulator

class Broken(TerminalEmulator):
    def feed(self, data, now):
        if b"BOOM" in data:
            raise ZeroDivisionError("a hole")
        super().feed(data, now)

row, run_id = sys.argv[1:]
os.mkdir(row, 0o700)
agent = "trap 'echo drawn anew' WINCH; echo BOOM; while :; do sleep 0.02; done"
child = AgentProcess(["/bin/sh", "-c", agent], dict(os.environ), 80, 24)
kept = RunFolderWriter(Disk(), row, run_id)
kept.open()
record = AgentRunRecord(run_id, ("sh",), "/", time.time())
emulation = QueuedEmulator(80, 24, Broken)
run = AgentRun(SystemClock(), child, emulation, kept.create_recorder(SystemClock(), 80, 24), kept, record, (80, 24))
deadline = time.monotonic() + 60
while time.monotonic() < deadline:
    run.read_output()
    run.feed_emulator_and_check_exit()
    rows = ["".join(cell.data for cell in row).rstrip() for row in run.get_screen_snapshot().rows]
    if "drawn anew" in rows:
        break
    time.sleep(0.01)
print(emulation.error_count, run.lifecycle_phase, [row for row in rows if row])
os.killpg(child.pid, signal.SIGKILL)
"""


def test_agent_continues_and_is_asked_to_redraw_if_the_screen_model_fails(row: CapsuleRow) -> None:
    """A fault in the screen model resets it, and the agent's output keeps flowing."""
    row.folder.parent.mkdir(parents=True)
    done = subprocess.run(
        [sys.executable, "-c", BROKEN_MODEL, str(row.folder), new_run_id()], capture_output=True, text=True, check=True
    )
    assert done.stdout == "1 ready ['drawn anew']\n"


def test_project_modules_with_our_names_are_not_loaded(row: CapsuleRow) -> None:
    """The capsule starts in a folder that anybody may have written; its Python must not look there."""
    for name in ("json.py", "selectors.py", "pyte.py"):
        (row.root / name).write_text("open('loaded', 'w'); raise SystemExit('loaded')\n")
    (row.root / "sot_tui").mkdir()
    (row.root / "sot_tui" / "__init__.py").write_text("raise SystemExit('loaded')\n")
    assert row.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")
    assert not (row.root / "loaded").exists()


def test_environment_meant_for_another_python_affects_only_the_agent(row: CapsuleRow) -> None:
    """A project's PYTHONPATH may hold modules of our names, and its PYTHONWARNINGS may end whoever warns."""
    (row.root / "json.py").write_text("raise SystemExit('loaded')\n")
    given = {**os.environ, "PYTHONPATH": str(row.root), "PYTHONWARNINGS": "error", "PYTHONHOME": "/nowhere"}
    wire = row.start_and_connect("sh", "-c", 'echo "$PYTHONPATH $PYTHONWARNINGS $PYTHONHOME"; exec cat', environ=given)
    assert f"{row.root} error /nowhere" in wire.wait_for_text("/nowhere")


LOOP = """\
import os, sys, time
from sot_tui.base.clock import SystemClock
from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule import capsule_server
from sot_tui.engine.terminals.capsule.capsule_requests import CapsuleIdentity
from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
from sot_tui.engine.terminals.capsule.emulation import QueuedEmulator
from sot_tui.engine.terminals.capsule.agent_run import AgentRun
from sot_tui.engine.terminals.capsule.capsule_loop import CapsuleLoop
from sot_tui.engine.terminals.capsule.run_folder import AgentRunRecord, RunFolderWriter

class Faulty(AgentRun):
    def read_output(self, **how):
        if not self.last_error:
            raise KeyError("not foreseen")
        return super().read_output(**how)

row, run_id = sys.argv[1:]
os.mkdir(row, 0o700)
kept = RunFolderWriter(Disk(), row, run_id)
kept.open()
listener, path = capsule_server.create_listening_socket(Disk(), row)
child = AgentProcess(["/bin/sh", "-c", "echo up; sleep 0.3; echo more; exit 9"], dict(os.environ), 80, 24)
record = AgentRunRecord(run_id, ("sh",), "/", time.time())
recording = kept.create_recorder(SystemClock(), 80, 24)
run = Faulty(SystemClock(), child, QueuedEmulator(80, 24), recording, kept, record, (80, 24))
CapsuleLoop(run, listener, CapsuleIdentity(row, os.getpid(), "0")).serve_until_exit()
print(run.last_error, run.record.exit, "more" in open(f"{row}/voyages/{run_id}/run.cast").read())
"""


def test_unexpected_error_is_reported_and_the_run_continues_to_its_end(row: CapsuleRow) -> None:
    row.folder.parent.mkdir(parents=True)
    done = subprocess.run(
        [sys.executable, "-c", LOOP, str(row.folder), new_run_id()], capture_output=True, text=True, check=True
    )
    assert done.stdout == "KeyError: 'not foreseen' 9 True\n"


def test_capsule_out_of_descriptors_waits_and_serves_its_existing_clients(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "stty -echo; echo up; exec cat")
    wire.wait_for_text("up")
    pid = row.pids[0]
    used = {int(name) for name in os.listdir(f"/proc/{pid}/fd")}
    before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(set(range(100)) - used), before[1]))
    waiting = []
    for _ in range(3):
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connection.connect(row.socket_path)
        waiting.append(connection)
    taken = _jiffies(pid)
    for number in range(10):
        wire.type(f"typed {number}\n")
        wire.wait_for_text(f"typed {number}")
    time.sleep(1.5)  # long enough for a loop that spins to show
    assert _jiffies(pid) - taken < 30
    resource.prlimit(pid, resource.RLIMIT_NOFILE, before)
    for connection in waiting:
        connection.close()
    assert until(lambda: row.connect().status()["phase"] == "ready", "it accepts again")


def _jiffies(pid: int) -> int:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) + int(fields[12])


def test_capsule_does_not_spin_while_the_agent_is_not_reading(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "stty raw -echo; echo up; exec sleep 1000")
    wire.wait_for_text("up")
    while wire.type(b"x" * 4000).get("accepted"):
        pass
    taken = _jiffies(row.pids[0])
    time.sleep(1)  # as above
    assert _jiffies(row.pids[0]) - taken < 10


@pytest.mark.guard
def test_capsule_still_ends_with_its_agent_if_its_folder_is_removed(row: CapsuleRow) -> None:
    wire = row.start_and_connect("sh", "-c", "read line; exit 0")
    shutil.rmtree(row.folder)
    wire.type("\n")
    until(lambda: not alive(row.pids[0]), "it has ended")
    assert not row.folder.exists()


def test_start_is_not_refused_while_somebody_only_probes_the_lock(row: CapsuleRow) -> None:
    """A look has the lock for a moment; a capsule that starts just then tries again."""
    row.folder.mkdir(parents=True, mode=0o700)
    looker = subprocess.Popen(
        [sys.executable, "-c", LOOKER, str(row.folder)], stdout=subprocess.PIPE, stdin=subprocess.PIPE
    )
    try:
        assert looker.stdout
        assert looker.stdout.readline() == b"looking\n"
        assert row.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")
    finally:
        looker.communicate()


LOOKER = """\
import fcntl, os, sys, time
lock = os.open(sys.argv[1] + "/supervisor.lock", os.O_RDWR | os.O_CREAT, 0o600)
fcntl.flock(lock, fcntl.LOCK_EX)
print("looking", flush=True)
time.sleep(0.4)
"""


def orphaned(row: CapsuleRow) -> int:
    """Return an agent that ignores whatever can be ignored, and whose capsule was killed."""
    wire = row.start_and_connect("sh", "-c", "trap '' HUP TERM; echo up; while :; do sleep 0.1; done")
    wire.wait_for_text("up")
    agent = wire.agent()
    os.kill(row.pids[0], signal.SIGKILL)
    until(lambda: not alive(row.pids[0]), "the capsule is gone")
    assert alive(agent)
    assert not capsule_start.is_terminal_lock_held(Disk(), str(row.folder)), "the agent holds nothing of the row's"
    return agent


def test_next_capsule_first_ends_an_agent_that_outlived_its_own(row: CapsuleRow) -> None:
    """Two agents in one project and one conversation is what a row never is."""
    agent = orphaned(row)
    look = f"grep State /proc/{agent}/status; echo up; exec cat"
    up = row.start("sh", "-c", look, options=("--resume",))
    assert up.code == 0, up
    assert "sleeping" not in row.connect().wait_for_text("up"), "it had ended before the next one began"
    assert not alive(agent)


@pytest.mark.parametrize("change", [{"agent_start": "1"}, {"boot": "another"}, {"agent_start": "-"}, {"ended": 1.0}])
def test_process_not_known_to_be_the_agent_is_left_alone(row: CapsuleRow, change: dict[str, object]) -> None:
    """A process id comes again: only the very process that the record names may be ended."""
    agent = orphaned(row)
    try:
        record = row.record()
        assert record is not None
        path = Path(run_folder.run_folder_path(str(row.folder), record.run), "run.json")
        path.write_text(json.dumps({**asdict(record), **change}))
        assert row.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")
        assert alive(agent)
    finally:
        os.killpg(agent, signal.SIGKILL)


@pytest.mark.stress
@pytest.mark.parametrize("rounds", [12, pytest.param(160, marks=pytest.mark.torture)])
def test_capsule_killed_at_any_moment_leaves_nothing_and_the_row_can_start(row: CapsuleRow, rounds: int) -> None:
    """`kill -9` while it starts, runs or ends: no agent without a capsule, no damaged file, no row that is stuck."""
    mixer = random.Random(5)
    phases = set()
    for number in range(rounds):
        moment = ("at once", "running", "ended", "any")[number % 4]
        agent = "echo up; exec cat" if moment == "running" else "echo up; sleep 0.1; exit 3"
        run = new_run_id()
        words = ["--run", run, "--cols", "80", "--lines", "24", "--", "sh", "-c", agent]
        program = f"{os.path.dirname(sys.executable)}/sot-capsule"
        started = subprocess.Popen(
            [program, "-E", "-P", "-m", "sot_tui.engine.rows.capsule", str(row.folder), *words],
            executable=sys.executable,
            cwd=row.root,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            start_new_session=True,
        )
        if moment == "at once":
            started.kill()
        elif moment == "any":
            until_moment(mixer.uniform(0, 0.6))
        else:
            until(partial(has_come_to, row, run, moment), f"round {number}: it is {moment}", pause=0.02, max_pause=0.02)
        killed = row.processes()
        for pid in killed:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        started.wait()
        until(lambda: not row.processes(), f"round {number}: nothing of it is left")
        until(lambda: not agents_of(row), f"round {number}: no agent is left")
        until(
            lambda: not capsule_start.is_terminal_lock_held(Disk(), str(row.folder)),
            f"round {number}: nobody holds the row",
        )
        pointer = run_folder.read_current_run_id(Disk(), str(row.folder))
        record = run_folder.read_run_record(Disk(), str(row.folder), run)
        assert pointer != run or record is not None, "a pointer names no run that is not there"
        phases.add((pointer == run, record is not None, record is not None and record.ended is not None))
    assert {(False, False, False), (True, True, False), (True, True, True)} <= phases, "no moment was missed"
    up = row.start("sh", "-c", "echo up; exec cat")
    assert up.code != EXIT_ROW_LOCKED
    assert row.connect().wait_for_text("up")
    assert len(list((row.folder / "voyages").iterdir())) <= run_folder.RUNS_KEPT


def has_come_to(row: CapsuleRow, run: str, moment: str) -> bool:
    record = row.record(run) if run_folder.read_current_run_id(Disk(), str(row.folder)) == run else None
    return record is not None and (moment == "running" or record.ended is not None)


def until_moment(secs: float) -> None:
    """Let some time pass: the moment is the test's parameter, not a wait for anything."""
    time.sleep(secs)


def agents_of(row: CapsuleRow) -> list[int]:
    """Return every process that stands in the row's project."""
    found = []
    for entry in Path("/proc").iterdir():
        with contextlib.suppress(OSError):
            if entry.name.isdecimal() and os.readlink(entry / "cwd") == str(row.root):
                found.append(int(entry.name))
    return [pid for pid in found if alive(pid)]


def test_client_of_a_stopped_capsule_is_not_left_waiting(row: CapsuleRow) -> None:
    """A stopped capsule answers nothing: whoever asks must bound the wait; once it goes on, it answers."""
    row.start_and_connect("cat")
    os.kill(row.pids[0], signal.SIGSTOP)
    wire = CapsuleConnection(row.socket_path)
    row.connections.append(wire)
    wire.socket.settimeout(0.2)
    wire.send_request("status")
    with pytest.raises(TimeoutError):
        wire.socket.recv(1)
    os.kill(row.pids[0], signal.SIGCONT)
    wire.socket.settimeout(60)
    assert wire.socket.recv(1) == b"{"
