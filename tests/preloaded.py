"""Starts the daemon, a command, a worker or a terminal host by forking a process that has already imported them.

Imports take most of the CPU time of these processes in a short test. `popen` and `run` replace their namesakes in
`subprocess`. The fork has its own streams, folder and environment, and /proc shows its own name, arguments and
variables. Its parent is the fork server, a child of the test process.

A test of the start itself (imports, memory use, the direct parent) must use `subprocess`. Whatever a fork cannot
reproduce is started normally: another program, other Python or locale variables, or any system but Linux.
"""

import atexit
import functools
import json
import os
import select
import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests import preloaded_server
from tests.preloaded_server import MAIN_MODULES, MAX_REQUEST_BYTES

_COMMANDS = Path(sys.executable).parent
_SUPPORTED_OPTIONS = {"executable", "cwd", "env", "stdin", "stdout", "stderr", "text", "bufsize", "start_new_session"}


def _select_startup_variables(environ):
    return {name: value for name, value in environ.items() if name.startswith(("PYTHON", "LD_"))}


_STARTUP_VARIABLES = _select_startup_variables(os.environ)
_server_lock = threading.Lock()


def popen(argv, **options):
    """Start a process like `subprocess.Popen`, as a fork if possible."""
    argv = [os.fsdecode(word) for word in argv]
    environ = os.environ if options.get("env") is None else options["env"]
    if options.keys() <= _SUPPORTED_OPTIONS and _can_fork(options.get("executable", argv[0]), argv, environ):
        with _server_lock:
            server = _connect_to_server()
        if server:
            return _ForkedProcess(server, argv, **options)
    return subprocess.Popen(argv, **options)


def fork_into_namespaces(pid, argv, **options):
    """Start a fork in the network, host name, pid and mount namespaces of `pid`. Return None if it cannot be forked."""
    with _server_lock:
        server = _can_fork(argv[0], argv, options["env"]) and _connect_to_server()
    return _ForkedProcess(server, argv, namespaces_of=pid, **options) if server else None


def run(argv, *, input=None, capture_output=False, timeout=None, check=False, **options):  # noqa: A002
    """Run a process to its end like `subprocess.run`, as a fork if possible."""
    if input is not None:
        options["stdin"] = subprocess.PIPE
    if capture_output:
        options |= {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with popen(argv, **options) as process:
        try:
            output = process.communicate(input, timeout)
        except BaseException:
            process.kill()
            raise
    completed = subprocess.CompletedProcess(argv, process.returncode, *output)
    if check:
        completed.check_returncode()
    return completed


@pytest.fixture
def forked_subprocesses(monkeypatch):
    """Fork the workers and terminal hosts that the test process starts, itself or through an engine running in it."""
    replacement = SimpleNamespace(**{**vars(subprocess), "Popen": popen, "run": run})
    for module in (
        "sot_tui.engine.merges.worker_process",
        "sot_tui.engine.rows.capsule_start",
        "tests.capsule.process",
    ):
        monkeypatch.setattr(f"{module}.subprocess", replacement)


def _can_fork(program, argv, environ):
    is_command = program in {f"{_COMMANDS}/sotd", f"{_COMMANDS}/sot-tui"} and len(argv) > 1
    is_module = program == sys.executable and any(argv[1:5] == ["-E", "-P", "-m", name] for name in MAIN_MODULES)
    locale = environ.get("LC_ALL") or environ.get("LC_CTYPE") or environ.get("LANG") or "C.UTF-8"
    return (
        sys.platform == "linux"
        and (is_command or is_module)
        and locale.upper().endswith(("UTF-8", "UTF8"))
        and _select_startup_variables(environ).items() <= _STARTUP_VARIABLES.items()
        and len(json.dumps([argv, dict(environ)], default=os.fsdecode)) < MAX_REQUEST_BYTES // 2
    )


@functools.cache
def _connect_to_server():
    """Start the fork server and return its socket, or None if this kernel lacks what it needs."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        server = subprocess.Popen(
            [sys.executable, "-P", preloaded_server.__file__], cwd="/", env={**_STARTUP_VARIABLES, "LANG": "C.UTF-8"},
            stdin=theirs, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
    atexit.register(server.wait)
    atexit.register(server.kill)
    atexit.register(ours.close)
    return ours if ours.recv(1) else None


class _ForkedProcess(subprocess.Popen):
    """A child of the fork server. Its pid, and later its exit code, arrive on a socket of its own."""

    def __init__(self, server, argv, namespaces_of=None, **options):
        self._namespaces_of = namespaces_of
        self._server, self._options, self._status_lock = server, options, threading.Lock()
        super().__init__(argv, **options)

    def _execute_child(self, argv, *arguments):
        pipe_ends = arguments[9:15]  # the read and write ends for stdin, stdout and stderr; -1 if not redirected
        streams = [number if end == -1 else end for number, end in enumerate(pipe_ends[index] for index in (0, 3, 5))]
        environ = self._options.get("env")
        request = {
            "argv": argv,
            "namespaces_of": self._namespaces_of,
            "cwd": os.path.abspath(self._options.get("cwd") or "."),
            "env": dict(os.environ if environ is None else environ),
            "umask": int(Path("/proc/self/status").read_bytes().split(b"Umask:")[1].split()[0], 8),
            "new_session": self._options.get("start_new_session", False),
        }
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            message = json.dumps(request, default=os.fsdecode).encode()
            socket.send_fds(self._server, [message], [*streams, theirs.fileno()])
        self._close_pipe_fds(*pipe_ends)
        self._status = ours
        kind, number = ours.recv(32).split()
        assert kind == b"pid", f"{argv} could not be started in {request['cwd']}"
        self.pid = int(number)

    def poll(self):
        with self._status_lock:
            if self.returncode is None:
                with suppress(BlockingIOError):
                    self.returncode = int(self._status.recv(32, socket.MSG_DONTWAIT).split()[1])
                    self._status.close()
        return self.returncode

    def wait(self, timeout=None):
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        while self.poll() is None:
            if time.monotonic() >= deadline:
                raise subprocess.TimeoutExpired(self.args, timeout)
            with suppress(ValueError):  # another thread has read the exit code and closed the socket
                readable = select.poll()
                readable.register(self._status, select.POLLIN)
                readable.poll(50)
        return self.returncode

    def __del__(self):
        if hasattr(self, "_status"):
            self._status.close()
