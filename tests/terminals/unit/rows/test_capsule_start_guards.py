"""No agent runs unrecorded or twice in one row, and a start that fails says why and leaves nothing."""

import fcntl
import os
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.engine.rows import agent_process, capsule, capsule_protocol, capsule_start, run_folder
from sot_tui.engine.rows.agent_process import AgentProcess, find_program
from tests.terminals.rows.fake_capsules import BreakableDisk

pytestmark = [pytest.mark.guard, pytest.mark.shorten(capsule, LOCK_PAUSE_SECS=0)]

RUN = "01900000-0000-7000-8000-000000000001"
WORDS = f"/row --run {RUN} --cols 80 --lines 24 -- sh"
NO_PID = 5_000_001  # above any real pid


@pytest.mark.parametrize(("old", "new"), [("/row", "row"), (RUN, "../x"), ("80", "0"), ("24", "501"), (" sh", "")])
def test_command_line_when_a_part_is_invalid_then_it_is_refused(old, new):
    assert capsule.parse_args(WORDS.split()).argv == ("sh",)
    assert capsule.parse_args(WORDS.replace(old, new).split()).code == capsule.EXIT_REFUSED


def test_program_when_not_executable_or_only_in_the_project_then_it_is_not_found(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "folder").mkdir()
    (tmp_path / "text").touch(0o600)
    (tmp_path / "tool").touch(0o700)
    assert [find_program(name, str(tmp_path)) for name in ("folder", "text", "tool")] == [
        None,
        None,
        f"{tmp_path}/tool",
    ]
    assert find_program("tool", ".:") is None


class Start:
    """The start of a terminal process, without its fork, its agent and its main loop."""

    def __init__(self, folder, monkeypatch, stack):
        self.disk, self.stack, self.signals, self.recorded_first = BreakableDisk(), stack, [], None
        self.args, self.error = capsule.parse_args(WORDS.split())._replace(row=str(folder)), None
        self.socket = Path(paths.capsule_socket_path(str(folder)))
        create_socket, writer_type = capsule.capsule_server.create_listening_socket, run_folder.RunFolderWriter

        def listen(*args):
            opened = create_socket(*args)
            if not isinstance(opened, capsule.capsule_server.CapsuleListenFailure):
                stack.enter_context(opened[0])
            return opened

        def create_writer(*args, **options):
            stack.callback((writer := writer_type(*args, **options)).close)
            return writer

        monkeypatch.setattr(capsule.capsule_server, "create_listening_socket", listen)
        monkeypatch.setattr(run_folder, "RunFolderWriter", create_writer)
        monkeypatch.setattr(capsule.lean_imports, "run_predicate_in_child_process", lambda _: False)
        monkeypatch.setattr(capsule, "AgentProcess", self._start_agent)
        monkeypatch.setattr(capsule, "AgentRun", lambda *_: None)
        monkeypatch.setattr(capsule, "CapsuleLoop", lambda *_: SimpleNamespace(serve_until_exit=int))
        monkeypatch.setattr(os, "killpg", lambda *args: self.signals.append(args))
        monkeypatch.chdir(folder)

    def _start_agent(self, *_):
        self.recorded_first = self.record is not None
        if self.error:
            raise self.error
        return SimpleNamespace(pid=NO_PID)

    @property
    def record(self):
        return run_folder.read_run_record(Disk(), self.args.row, RUN)

    def run(self):
        reader, writer = os.pipe()
        self.stack.callback(os.close, reader)
        capsule._run_agent(self.disk, self.args, ["sh"], {}, "/", writer)
        return capsule._read_start_report_from_child(reader)


@pytest.fixture
def start(tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield Start(tmp_path, monkeypatch, stack)


def test_agent_when_started_then_it_is_recorded_first_and_old_runs_are_pruned(start, tmp_path):
    for number in range(7):
        (tmp_path / f"voyages/0000000{number}{RUN[8:]}").mkdir(parents=True)
    assert (start.run().code, start.recorded_first, start.record.agent) == (0, True, NO_PID)
    assert run_folder.read_current_run_id(Disk(), str(tmp_path)) == RUN
    assert (len(os.listdir(tmp_path / "voyages")), start.socket.exists()) == (run_folder.RUNS_KEPT, False)
    assert os.getcwd() == "/"


@pytest.mark.parametrize("cause", ["socket", "program", "pointer"])
def test_start_when_a_step_fails_then_no_run_and_no_agent_is_left(start, tmp_path, monkeypatch, cause):
    if cause == "socket":
        failure = capsule.capsule_server.CapsuleListenFailure("no socket")
        monkeypatch.setattr(capsule.capsule_server, "create_listening_socket", lambda *_: failure)
    start.error = OSError(8, "") if cause == "program" else None
    start.disk.broken["replace"] = "drawer.voyage"
    assert (start.run().code, os.listdir(tmp_path / "voyages")) == (capsule.EXIT_REFUSED, [])
    assert start.signals == [(NO_PID, signal.SIGKILL)] * (cause == "pointer")


def test_start_when_the_last_agent_or_another_writer_remains_then_no_agent_starts(start, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(capsule, "stop_orphaned_agent", lambda *_: "it does not end")
        assert start.run() == (capsule.EXIT_ROW_LOCKED, "refused: it does not end")
    run_folder.RunFolderWriter(Disk(), str(tmp_path), RUN, recorded=False).open()
    assert (start.run().code, start.recorded_first) == (capsule.EXIT_ROW_LOCKED, None)


def test_start_when_the_row_is_locked_or_the_program_missing_then_nothing_is_forked(start, tmp_path, monkeypatch):
    def open_file(*args):
        start.stack.callback(os.close, descriptor := Disk().open(*args))
        return descriptor

    start.disk.open = open_file
    monkeypatch.setattr(capsule, "Disk", lambda: start.disk)
    monkeypatch.setattr(os, "fork", lambda: pytest.fail("forked"))
    assert "no program" in capsule.start_capsule(start.args._replace(argv=("/no/such",))).line
    with open(tmp_path / "supervisor.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert capsule.start_capsule(start.args._replace(argv=("/bin/sh",))).code == capsule.EXIT_ROW_LOCKED


def test_terminal_process_when_forked_then_it_leaves_the_users_terminal_and_scope(start, monkeypatch):
    def open_file(*args):
        start.stack.callback(os.close, descriptor := Disk().open(*args))
        return descriptor

    calls, start.disk.open = [], open_file
    monkeypatch.setattr(capsule, "Disk", lambda: start.disk)
    monkeypatch.setattr(capsule, "_run_agent", lambda *args: os.close(args[-1]))
    monkeypatch.setattr(capsule.systemd_scope, "enter_systemd_scope", lambda *_: calls.append("scope"))
    with monkeypatch.context() as patch:
        patch.setattr(os, "fork", int)
        patch.setattr(os, "_exit", int)
        patch.setattr(os, "setsid", lambda: calls.append("session"))
        patch.setattr(os, "dup2", lambda _, target: calls.append(target))
        patch.setattr(signal, "signal", lambda *args: calls.append(args))
        capsule.start_capsule(start.args._replace(argv=("/bin/sh",)))
    assert {"session", "scope", 0, 1, 2, (signal.SIGHUP, signal.SIG_IGN), (signal.SIGINT, signal.SIG_IGN)} <= set(calls)


def test_start_when_a_folder_is_unusable_or_the_child_dies_then_it_is_refused(start, tmp_path, monkeypatch):
    start.disk.broken["replace"] = "run.json"
    assert ("cannot be recorded" in start.run().line, start.recorded_first) == (True, None)
    with open(os.devnull, "rb") as silence:
        assert capsule._read_start_report_from_child(silence.fileno()).code == capsule.EXIT_REFUSED
    assert "cannot be used" in capsule.start_capsule(start.args._replace(row="/dev/null/row", argv=("/bin/sh",))).line
    (gone := tmp_path / "gone").mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    assert "folder is gone" in capsule.start_capsule(start.args).line


@pytest.fixture
def launch_script(tmp_path, monkeypatch):
    """Start a terminal process that is a shell script instead of Python."""

    def launch(script, root=tmp_path):
        (program := tmp_path / "python").write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o700)
        request = capsule_start.CapsuleStartRequest(f"{tmp_path}/row", RUN, str(root), ("sh",), {}, 80, 24, False)
        with monkeypatch.context() as patch:
            patch.setattr(sys, "executable", str(program))
            return capsule_start.start_capsule_process(Disk(), request)

    return launch


def test_launch_when_the_terminal_process_fails_then_it_is_not_taken_for_started(launch_script, tmp_path):
    assert launch_script("""[ "$1 $2" = "-E -P" ] && kill -0 -$$ && echo '{"pid": 7}'""").pid == 7
    assert not launch_script("""echo '{"pid": 7}'; exit 1""").row_locked
    failure = launch_script(r"printf 'refused: \033[2Jheld'; exit 70")
    assert (failure.row_locked, "\x1b" in failure.reason) == (True, False)
    assert "No such file" in launch_script("", tmp_path / "gone").reason


@pytest.mark.shorten(capsule_start, START_SECS=0)
def test_launch_when_the_terminal_process_hangs_then_it_is_killed(launch_script, tmp_path):
    os.mkfifo(tmp_path / "never")
    assert "was not up" in launch_script("read _ < never").reason


def test_terminal_size_when_no_layout_exists_yet_then_it_is_the_default():
    sizes = map(capsule_start.choose_initial_terminal_size, [(0, 0), (5000, 5000)])
    assert list(sizes) == [(120, 40), (1000, 500)]


@pytest.fixture
def agent(monkeypatch):
    """An agent whose terminal is a pipe that nobody reads. Its `signals` are those sent to its process group."""
    reader, writer = os.pipe()
    process, steps = SimpleNamespace(pid=NO_PID, fd=writer), []
    monkeypatch.setattr(agent_process.PtyProcess, "spawn", lambda *_, **__: process)
    monkeypatch.setattr(agent_process, "_become_subreaper", lambda: steps.append("subreaper"))
    monkeypatch.setattr(agent_process.procfs, "set_own_process_name", lambda _: None)
    monkeypatch.setattr(os, "killpg", lambda _, number: agent.signals.append(number))
    agent = AgentProcess(["sh"], {}, 80, 24)
    agent.signals = []
    try:
        assert (steps, os.get_blocking(writer)) == (["subreaper"], False)
        yield agent
    finally:
        os.close(reader)
        os.close(writer)


def test_input_when_the_agent_does_not_read_then_it_is_refused_whole(agent):
    while not agent.pending_input:
        assert agent.queue_input(bytes(8192))
    agent.queue_input(bytes(8192))
    waiting = len(agent.pending_input)
    agent.send_terminal_query_reply(b"\x1b[1;1R")
    assert (agent.queue_input(bytes(capsule_protocol.QUEUE_LIMIT)), len(agent.pending_input)) == (False, waiting)


def test_stop_when_requested_then_signals_escalate_in_time_and_end_with_the_agent(agent, monkeypatch):
    exits = iter([(NO_PID + 1, 0), (0, 0), (NO_PID, 3 << 8), (0, 0)])
    monkeypatch.setattr(os, "waitpid", lambda *_: next(exits))
    assert (agent.send_due_stop_signals(0), agent.signals) == (5, [signal.SIGHUP, signal.SIGCONT])
    assert (agent.reap_children(), agent.reap_children()) == (None, (3, None))
    assert (agent.send_due_stop_signals(60), len(agent.signals), agent.queue_input(b"x")) == (None, 2, False)


def test_agent_when_its_parent_ignores_or_blocks_signals_then_it_does_not():
    def prepare():
        signal.signal(signal.SIGUSR1, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
        agent_process._reset_terminal_and_signals()
        os.kill(os.getpid(), signal.SIGUSR1)

    result = subprocess.run(["/bin/sh", "-c", ""], stdin=subprocess.DEVNULL, preexec_fn=prepare, check=False)
    assert result.returncode == -signal.SIGUSR1


def test_agent_when_its_terminal_or_status_is_lost_then_it_counts_as_gone(agent, monkeypatch):
    def find_no_child(*_):
        raise ChildProcessError

    monkeypatch.setattr(os, "waitpid", find_no_child)
    agent.fd = -1
    assert (agent.queue_input(b"x"), agent.pending_input, agent.read_available_output()) == (True, b"", None)
    assert agent.reap_children() == (None, None)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has subreapers")
def test_terminal_process_when_started_then_it_adopts_the_agents_orphans(monkeypatch):
    calls = []
    monkeypatch.setattr(
        "ctypes.CDLL", lambda _: SimpleNamespace(prctl=lambda *args: calls.append((args[0], args[1].value)))
    )
    agent_process._become_subreaper()
    assert calls == [(36, 1)]


def test_stop_when_the_agent_ignores_it_then_it_is_terminated_and_finally_killed(agent):
    assert agent.send_due_stop_signals(10) is None
    assert agent.signals[::2] == [signal.SIGHUP, signal.SIGTERM, signal.SIGKILL]
