"""Starts the daemon, a command, a worker or a terminal host by forking a process that has already imported them.

Imports take most of the CPU time of these processes in a short test. `popen` and `run` replace their namesakes in
`subprocess`. The fork has its own streams, folder and environment, and /proc shows its own name, arguments and
variables. Its parent is the fork server, a child of the test process.

A test of the start itself (imports, memory use, the direct parent) must use `subprocess`. Whatever a fork cannot
reproduce is started normally: another program, other Python or locale variables, or any system but Linux.
"""

import json
import os
import select
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.support.forking import client
from tests.support.forking.server import MAIN_MODULES, MAX_REQUEST_BYTES

DEADLINE_SECS = 60
_COMMANDS = Path(sys.executable).parent
_SUPPORTED_OPTIONS = {"executable", "cwd", "env", "stdin", "stdout", "stderr", "text", "bufsize", "start_new_session"}
_PIPE_BYTES = 4096


def popen(argv, *, redirections="", shortened_waits=(), **options):
    """Start a process like `subprocess.Popen`, as a fork if possible. `redirections` are a shell's, such as `<&-`.

    `shortened_waits` holds (module, constant, seconds). A process that is not forked keeps the real waits.
    """
    argv = [os.fsdecode(word) for word in argv]
    environ = os.environ if options.get("env") is None else options["env"]
    program = options.get("executable", argv[0])
    if options.keys() <= _SUPPORTED_OPTIONS and (server := _find_server(program, argv, environ)):
        return _ForkedProcess(server, argv, {"redirections": redirections, "waits": shortened_waits}, **options)
    return subprocess.Popen(
        ["/bin/sh", "-c", f'exec "$@" {redirections}', "sh", *argv] if redirections else argv, **options
    )


def fork_into_namespaces(pid, argv, **options):
    """Start a fork in the network, host name, pid and mount namespaces of `pid`. Return None if it cannot be forked."""
    server = _find_server(argv[0], argv, options["env"])
    return _ForkedProcess(server, argv, {"namespaces_of": pid}, **options) if server else None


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


def run_sot_tui(words, *, cwd, env, body=None, redirections=""):
    """Run `sot-tui WORDS` with `body` on its standard input, and return its exit code, stdout and stderr."""
    with open(os.devnull, "rb") if body is None else open_filled_stdin(body) as stdin:
        completed = run(
            [f"{_COMMANDS}/sot-tui", *words], cwd=cwd, env=env, stdin=stdin, redirections=redirections,
            capture_output=True, timeout=DEADLINE_SECS,
        )  # fmt: skip
    return completed.returncode, completed.stdout, completed.stderr


def open_filled_stdin(body):
    """Return a pipe that already holds `body`, or a file if it is long. A hook waits only 3 s for its input."""
    if len(body) > _PIPE_BYTES:
        file = tempfile.TemporaryFile()  # noqa: SIM115  (the caller closes it)
        file.write(body)
        file.seek(0)
        return file
    reader, writer = os.pipe()
    os.write(writer, body)
    os.close(writer)
    return open(reader, "rb")


@pytest.fixture
def forked_subprocesses(monkeypatch):
    """Fork the workers and terminal hosts that the test process starts, itself or through an engine running in it."""
    replacement = SimpleNamespace(**{**vars(subprocess), "Popen": popen, "run": run})
    for module in (
        "sot_tui.engine.jobs.worker_process",
        "sot_tui.engine.terminals.capsule.capsule_start",
        "tests.terminals.capsule.process",
    ):
        monkeypatch.setattr(f"{module}.subprocess", replacement)


def _find_server(program, argv, environ):
    is_command = program in {f"{_COMMANDS}/sotd", f"{_COMMANDS}/sot-tui"} and len(argv) > 1
    is_module = program == sys.executable and any(argv[1:5] == ["-E", "-P", "-m", name] for name in MAIN_MODULES)
    fits = len(json.dumps([argv, dict(environ)], default=os.fsdecode)) < MAX_REQUEST_BYTES // 2
    return client.find_server("commands", environ) if (is_command or is_module) and fits else None


class _ForkedProcess(subprocess.Popen):
    """A child of the fork server. Its pid, and later its exit code, arrive on a socket of its own."""

    def __init__(self, server, argv, request, **options):
        self._server = server
        self._status_lock = threading.Lock()
        self._request = request | {
            "program": options.get("executable", argv[0]),
            "cwd": os.path.abspath(options.get("cwd") or "."),
            "env": dict(os.environ if options.get("env") is None else options["env"]),
            "new_session": options.get("start_new_session", False),
        }
        super().__init__(argv, **options)

    def _execute_child(self, argv, *arguments):
        pipe_ends = arguments[9:15]  # the read and write ends for stdin, stdout and stderr; -1 if not redirected
        streams = [number if end == -1 else end for number, end in enumerate(pipe_ends[index] for index in (0, 3, 5))]
        self._status = client.request_fork(self._server, streams, argv=argv, **self._request)
        self._close_pipe_fds(*pipe_ends)
        kind, number = self._status.recv(32).split()
        assert kind == b"pid", f"{argv} could not be started in {self._request['cwd']}"
        self.pid = int(number)

    def poll(self):
        with self._status_lock:
            # A read that does not wait can report the socket's end while its last message is arriving.
            if self.returncode is None and self._has_status(within_ms=0):
                self.returncode = int(self._status.recv(32).split()[1])
                self._status.close()
        return self.returncode

    def wait(self, timeout=None):
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        while self.poll() is None:
            if time.monotonic() >= deadline:
                raise subprocess.TimeoutExpired(self.args, timeout)
            with suppress(ValueError):  # another thread has read the exit code and closed the socket
                self._has_status(within_ms=50)
        return self.returncode

    def _has_status(self, within_ms):
        readable = select.poll()
        readable.register(self._status, select.POLLIN)
        return bool(readable.poll(within_ms))

    def __del__(self):
        if hasattr(self, "_status"):
            self._status.close()
