"""Both process backends give the same answers about real processes, and never take unreadable for absent."""

import fcntl
import os
import pty
import signal
import subprocess
import sys
from contextlib import ExitStack

import psutil
import pytest

from sot_tui.base import processes
from sot_tui.base.process_backends import posix_lock, procfs, psutil_backend
from sot_tui.base.processes import UNKNOWN
from tests.support.polling import until
from tools import platform_paths

PROGRAM = """
import fcntl, os, socket, subprocess, sys, termios
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
lock = open("held.lock", "w")
fcntl.flock(lock, fcntl.LOCK_EX)
server = socket.create_server(("127.0.0.1", 0))
child = subprocess.Popen(["sleep", "600"])
print(server.getsockname()[1], child.pid, flush=True)
child.wait()
"""
ODD_ARGUMENTS = ["two  words", "", "line\nbreak", "é", "last"]
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")


@pytest.fixture(params=[pytest.param(procfs, marks=linux_only, id="procfs"), pytest.param(psutil_backend, id="psutil")])
def backend(request, monkeypatch):
    monkeypatch.setattr(processes, "has_procfs", lambda: request.param is procfs)
    return request.param


@pytest.fixture
def start(tmp_path):
    """Return a function that starts a process with a new terminal, a lock, a listening port and a child."""

    def start_process():
        master, terminal = pty.openpty()
        for descriptor in (master, terminal):
            stack.callback(os.close, descriptor)
        folder = tmp_path / f"a folder {master}"
        folder.mkdir()
        argv = [sys.executable, "-IS", "-c", PROGRAM, *ODD_ARGUMENTS]
        environ = {"PATH": os.environ["PATH"], "ODD": "a=b c\nd"}
        options = {"stdin": terminal, "stdout": subprocess.PIPE, "start_new_session": True}
        process = stack.enter_context(subprocess.Popen(argv, cwd=folder, env=environ, **options))
        stack.callback(os.killpg, process.pid, signal.SIGKILL)
        process.port, process.child = map(int, process.stdout.readline().split())
        process.folder = folder
        process.terminal = os.ttyname(terminal).removeprefix("/dev/")
        return process

    with ExitStack() as stack:
        yield start_process


@pytest.mark.usefixtures("backend")
def test_running_process_is_described_exactly(start, monkeypatch):
    process = start()
    pid = process.pid
    lock = str(process.folder / "held.lock")
    assert pid in processes.list_all_pids()
    assert processes.read_process_status(pid).parent == os.getpid()
    assert list(processes.iter_ancestors(process.child))[:3] == [pid, os.getpid(), os.getppid()]
    assert processes.read_arguments(pid)[-5:] == ODD_ARGUMENTS
    assert processes.read_selected_env_vars(pid, ["ODD", "MISSING"]) == {"ODD": "a=b c\nd"}
    assert processes.read_cwd(pid) == str(process.folder)
    assert processes.read_controlling_terminal(pid) == processes.find_terminal_of_stdin(pid) == process.terminal
    assert processes.list_children(pid) == [process.child]
    assert processes.list_listening_ports(pid) == [process.port]
    assert processes.find_lock_holders({lock: os.stat(lock), __file__: os.stat(__file__)}, [pid]) == {lock: pid}
    assert not processes.is_owned_by_other_os_user(pid)
    monkeypatch.setattr(processes, "list_all_pids", lambda: [os.getpid(), pid, process.child])  # others may be hidden
    assert sorted(processes.find_processes_in_folder(str(process.folder.parent))) == sorted([pid, process.child])
    assert processes.find_processes_in_folder(str(process.folder)[:-1]) == []
    assert not processes.is_stopped_by_signal(pid)
    process.send_signal(signal.SIGSTOP)
    until(lambda: processes.is_stopped_by_signal(pid))


@linux_only
def test_backends_agree_on_what_the_test_cannot_predict(start):
    process = start()
    for pid in (process.pid, process.child, os.getpid()):
        until(lambda pid=pid: procfs.read_environment(pid))  # empty until its exec is complete
        for name in ("read_owner_uid", "read_arguments", "read_environment", "read_executable", "read_cwd"):
            assert getattr(procfs, name)(pid) == getattr(psutil_backend, name)(pid), name
        assert procfs.read_process_status(pid).parent == psutil_backend.read_process_status(pid).parent
        # psutil knows the boot time only to the second.
        assert (
            procfs.read_process_age_secs(pid) - 2
            < psutil_backend.read_process_age_secs(pid)
            < procfs.read_process_age_secs(pid) + 2
        )


@pytest.mark.usefixtures("backend")
@pytest.mark.slow
def test_terminal_opened_after_the_first_question_is_found(start):
    processes.read_controlling_terminal(os.getpid())
    for process in (start() for _ in range(3)):
        assert processes.read_controlling_terminal(process.pid) == process.terminal


@pytest.mark.usefixtures("backend")
def test_exited_process_gives_empty_answers_even_as_a_zombie():
    with subprocess.Popen(["true"]) as process:
        until(lambda: processes.read_process_status(process.pid) is None)
        assert (processes.read_arguments_or_process_name(process.pid), processes.read_cwd(process.pid)) == ([], "")
    assert processes.read_environment(process.pid) == {}
    assert processes.read_process_status(process.pid) is None


@linux_only
def test_missing_proc_makes_a_running_process_unknown(monkeypatch, tmp_path):
    monkeypatch.setattr(procfs, "ROOT", str(tmp_path))
    questions = (
        processes.read_process_status,
        processes.read_arguments,
        processes.read_environment,
        processes.find_row_id_of_process,
    )
    assert {question(os.getpid()) for question in questions} == {UNKNOWN}
    assert processes.list_all_pids() is processes.find_processes_in_folder(str(tmp_path)) is UNKNOWN


def test_missing_psutil_makes_every_answer_unknown(monkeypatch):
    monkeypatch.setattr(processes, "has_procfs", lambda: False)
    monkeypatch.setitem(sys.modules, psutil_backend.__name__, None)
    assert (
        processes.read_process_status(os.getpid())
        is processes.find_row_id_of_process(os.getpid())
        is processes.list_all_pids()
        is UNKNOWN
    )


def test_environment_that_macos_withholds_is_unknown_and_not_empty(monkeypatch):
    monkeypatch.setattr(processes, "has_procfs", lambda: False)
    monkeypatch.setattr(psutil.Process, "environ", lambda _: {})
    assert (
        processes.read_selected_env_vars(os.getpid(), ["HOME"])
        is processes.find_row_id_of_process(os.getpid())
        is UNKNOWN
    )


def test_hidden_working_folder_of_our_own_process_makes_a_folders_users_unknown(start, monkeypatch):
    process = start()
    read_cwd = psutil.Process.cwd

    def hide_cwd(self):
        if self.pid == process.pid:
            raise psutil.AccessDenied(self.pid)
        return read_cwd(self)

    monkeypatch.setattr(processes, "has_procfs", lambda: False)
    monkeypatch.setattr(processes, "list_all_pids", lambda: [process.pid])
    monkeypatch.setattr(psutil.Process, "cwd", hide_cwd)
    if os.getpid() != 1:  # a child of pid 1 with a session of its own counts as a system service
        assert processes.find_processes_in_folder("/anywhere") is UNKNOWN
    monkeypatch.setattr(os, "geteuid", lambda: 54321)
    assert processes.find_processes_in_folder("/anywhere") == []


def test_posix_lock_names_its_holder_also_after_the_holder_has_asked(tmp_path):
    path = str(tmp_path / "owner.lock")
    script = f"import {posix_lock.__name__} as lock; print(lock.find_lock_holder_pid({path!r}))"
    ask = [sys.executable, "-c", script]
    assert posix_lock.find_lock_holder_pid(path) is None
    descriptor = posix_lock.recreate_and_lock_file(path)
    assert posix_lock.find_lock_holder_pid(path) == os.getpid()
    assert subprocess.check_output(ask, text=True) == f"{os.getpid()}\n"
    posix_lock.release_lock(descriptor)
    with open(path) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert subprocess.check_output(ask, text=True) == "None\n"


@pytest.mark.parametrize(
    ("source", "is_forbidden"),
    [
        ('open(f"/proc/{pid}/stat")', True),
        ('os.listdir("/proc")', True),
        ('os.readlink(b"/proc/%d/cwd" % pid)', True),
        ('run(["/bin/ps"])', True),
        ('run(["ps", "-o", "ppid="])', True),
        ('"""Reads /proc/locks."""', False),
        ('print("/proc does not identify this process", "/processes")', False),
    ],
)
def test_portability_check_finds_proc_paths_and_ps(source, is_forbidden):
    assert bool(platform_paths.find_violations(source)) is is_forbidden
