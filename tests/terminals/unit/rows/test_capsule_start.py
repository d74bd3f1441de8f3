"""No agent runs unrecorded or twice in one row, and a start that fails says why and leaves nothing."""

import fcntl
import os
import signal
import sys
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.capsule import agent_process, capsule_start, main as capsule, run_folder
from sot_tui.engine.terminals.capsule.agent_process import find_program
from sot_tui.engine.terminals.capsule.main import CapsuleStartReport
from tests.terminals.rows.fake_capsules import BreakableDisk

pytestmark = [pytest.mark.guard, pytest.mark.shorten(capsule, LOCK_PAUSE_SECS=0)]


RUN = "01900000-0000-7000-8000-000000000001"
WORDS = f"/row --run {RUN} --cols 80 --lines 24 -- sh"
NO_PID = 5_000_001  # above any real pid


@pytest.mark.parametrize(("old", "new"), [("/row", "row"), (RUN, "../x"), ("80", "0"), ("24", "501"), (" sh", "")])
def test_command_line_with_an_invalid_part_is_refused(old, new):
    assert capsule.parse_args(WORDS.split()).argv == ("sh",)
    assert capsule.parse_args(WORDS.replace(old, new).split()).code == capsule.EXIT_REFUSED


def test_program_is_not_found_if_it_is_not_executable_or_only_in_the_project(tmp_path, monkeypatch):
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
        self.disk = BreakableDisk()
        self.stack = stack
        self.signals = []
        self.recorded_first = None
        self.args = capsule.parse_args(WORDS.split()).replace(row=str(folder))
        self.error = None
        self.socket = Path(paths.capsule_socket_path(str(folder)))
        create_socket = capsule.capsule_server.create_listening_socket
        writer_type = run_folder.RunFolderWriter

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
        monkeypatch.setattr(run_folder, "is_recording_enabled", lambda _: False)
        monkeypatch.setattr(capsule, "AgentProcess", self._start_agent)
        monkeypatch.setattr(capsule, "AgentRun", lambda *_: SimpleNamespace(emulation=SimpleNamespace()))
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


def test_agent_is_recorded_before_it_starts_and_old_runs_are_pruned(start, tmp_path):
    for number in range(7):
        (tmp_path / f"voyages/0000000{number}{RUN[8:]}").mkdir(parents=True)
    assert (start.run().code, start.recorded_first, start.record.agent) == (0, True, NO_PID)
    assert run_folder.read_current_run_id(Disk(), str(tmp_path)) == RUN
    assert (len(os.listdir(tmp_path / "voyages")), start.socket.exists()) == (run_folder.RUNS_KEPT, False)
    assert os.getcwd() == "/"


@pytest.mark.parametrize("cause", ["socket", "program", "pointer"])
def test_failed_start_step_leaves_no_run_and_no_agent(start, tmp_path, monkeypatch, cause):
    if cause == "socket":
        failure = capsule.capsule_server.CapsuleListenFailure("no socket")
        monkeypatch.setattr(capsule.capsule_server, "create_listening_socket", lambda *_: failure)
    start.error = OSError(8, "") if cause == "program" else None
    start.disk.broken["replace"] = "drawer.voyage"
    assert (start.run().code, os.listdir(tmp_path / "voyages")) == (capsule.EXIT_REFUSED, [])
    assert start.signals == [(NO_PID, signal.SIGKILL)] * (cause == "pointer")


def test_no_agent_starts_while_the_last_agent_or_another_writer_remains(start, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(capsule, "stop_orphaned_agent", lambda *_: "it does not end")
        assert start.run() == CapsuleStartReport(capsule.EXIT_ROW_LOCKED, "refused: it does not end")
    run_folder.RunFolderWriter(Disk(), str(tmp_path), RUN, recorded=False).open()
    assert (start.run().code, start.recorded_first) == (capsule.EXIT_ROW_LOCKED, None)


def test_nothing_is_forked_if_the_row_is_locked_or_the_program_is_missing(start, tmp_path, monkeypatch):
    def open_file(*args):
        start.stack.callback(os.close, descriptor := Disk().open(*args))
        return descriptor

    start.disk.open = open_file
    monkeypatch.setattr(capsule, "Disk", lambda: start.disk)
    monkeypatch.setattr(os, "fork", lambda: pytest.fail("forked"))
    assert "no program" in capsule.start_capsule(start.args.replace(argv=("/no/such",))).line
    with open(tmp_path / "supervisor.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert capsule.start_capsule(start.args.replace(argv=("/bin/sh",))).code == capsule.EXIT_ROW_LOCKED


def test_forked_terminal_process_leaves_the_users_terminal_and_scope(start, monkeypatch):
    def open_file(*args):
        start.stack.callback(os.close, descriptor := Disk().open(*args))
        return descriptor

    calls = []
    start.disk.open = open_file
    monkeypatch.setattr(capsule, "Disk", lambda: start.disk)
    monkeypatch.setattr(capsule, "_run_agent", lambda *args: os.close(args[-1]))
    monkeypatch.setattr(capsule.systemd_scope, "enter_systemd_scope", lambda *_: calls.append("scope"))
    with monkeypatch.context() as patch:
        patch.setattr(os, "fork", int)
        patch.setattr(os, "_exit", int)
        patch.setattr(os, "setsid", lambda: calls.append("session"))
        patch.setattr(os, "dup2", lambda _, target: calls.append(target))
        patch.setattr(signal, "signal", lambda *args: calls.append(args))
        capsule.start_capsule(start.args.replace(argv=("/bin/sh",)))
    assert {"session", "scope", 0, 1, 2, (signal.SIGHUP, signal.SIG_IGN), (signal.SIGINT, signal.SIG_IGN)} <= set(calls)


def test_start_is_refused_if_a_folder_is_unusable_or_the_child_dies(start, tmp_path, monkeypatch):
    start.disk.broken["replace"] = "run.json"
    assert ("cannot be recorded" in start.run().line, start.recorded_first) == (True, None)
    with open(os.devnull, "rb") as silence:
        assert capsule._read_start_report_from_child(silence.fileno()).code == capsule.EXIT_REFUSED
    assert "cannot be used" in capsule.start_capsule(start.args.replace(row="/dev/null/row", argv=("/bin/sh",))).line
    gone = tmp_path / "gone"
    gone.mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    assert "folder is gone" in capsule.start_capsule(start.args).line


@pytest.fixture
def launch_script(tmp_path, monkeypatch):
    """Start a terminal process that is a shell script instead of Python."""

    def launch(script, root=tmp_path):
        program = tmp_path / "python"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o700)
        request = capsule_start.CapsuleStartRequest(f"{tmp_path}/row", RUN, str(root), ("sh",), {}, 80, 24, False)
        with monkeypatch.context() as patch:
            patch.setattr(sys, "executable", str(program))
            return capsule_start.start_capsule_process(Disk(), request)

    return launch


def test_failed_terminal_process_is_not_taken_for_started(launch_script, tmp_path):
    assert launch_script("""[ "$1 $2" = "-E -P" ] && kill -0 -$$ && echo '{"pid": 7}'""").pid == 7
    assert not launch_script("""echo '{"pid": 7}'; exit 1""").row_locked
    failure = launch_script(r"printf 'refused: \033[2Jheld'; exit 70")
    assert (failure.row_locked, "\x1b" in failure.reason) == (True, False)
    assert "No such file" in launch_script("", tmp_path / "gone").reason


@pytest.mark.shorten(capsule_start, START_SECS=0)
def test_terminal_process_that_hangs_at_launch_is_killed(launch_script, tmp_path):
    os.mkfifo(tmp_path / "never")
    assert "was not up" in launch_script("read _ < never").reason


def test_terminal_has_the_default_size_before_there_is_a_layout():
    sizes = map(capsule_start.choose_initial_terminal_size, [(0, 0), (5000, 5000)])
    assert list(sizes) == [(120, 40), (1000, 500)]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has subreapers")
def test_terminal_process_adopts_the_agents_orphans(monkeypatch):
    calls = []
    monkeypatch.setattr(
        "ctypes.CDLL", lambda _: SimpleNamespace(prctl=lambda *args: calls.append((args[0], args[1].value)))
    )
    agent_process._become_subreaper()
    assert calls == [(36, 1)]
