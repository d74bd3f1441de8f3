"""A `subprocess.Popen` whose process is a fork of the `commands` server.

Forked daemons use it too, so it must not import pytest.
"""

import json
import os
import select
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

from tests.support.forking import client
from tests.support.forking.server import MAIN_MODULES, MAX_REQUEST_BYTES

COMMANDS = Path(sys.executable).parent
WORKER_STARTER = "sot_tui.engine.jobs.worker_process"
CAPSULE_STARTER = "sot_tui.engine.terminals.capsule.capsule_start"
DAEMONS_FORK = True
"""Whether a forked daemon forks its workers and terminal hosts. `tests/conftest.py` turns it off for the hunt."""
_SUPPORTED_OPTIONS = {"executable", "cwd", "env", "stdin", "stdout", "stderr", "text", "bufsize", "start_new_session"}


def popen(argv, *, redirections="", shortened_waits=(), **options):
    """Start a process like `subprocess.Popen`, as a fork if possible. `redirections` are a shell's, such as `<&-`.

    `shortened_waits` holds (module, constant, seconds). A process that is not forked keeps the real waits.
    """
    argv = [os.fsdecode(word) for word in argv]
    if server := find_server(argv, options):
        return ForkedProcess(server, argv, {"redirections": redirections, "waits": shortened_waits}, **options)
    return subprocess.Popen(
        ["/bin/sh", "-c", f'exec "$@" {redirections}', "sh", *argv] if redirections else argv, **options
    )


def build_forking_subprocess(**replacements):
    """Return a stand-in for the module `subprocess`, whose `Popen` forks if it can."""
    return SimpleNamespace(**{**vars(subprocess), "Popen": popen, **replacements})


def find_server(argv, options):
    """Return the socket of the server that can fork what `Popen` would start with these arguments, or None."""
    environ = os.environ if options.get("env") is None else options["env"]
    if not options.keys() <= _SUPPORTED_OPTIONS or not _is_preloaded(options.get("executable", argv[0]), argv):
        return None
    request = json.dumps([argv, dict(environ)], default=os.fsdecode)
    if len(request) >= MAX_REQUEST_BYTES // 2:
        return None
    if "\\u0000" in request or not os.path.isdir(options.get("cwd") or "."):
        return None  # only a real start fails with the real error
    return client.find_server("commands", environ)


def _is_preloaded(program, argv):
    if program == sys.executable:
        return any(argv[1:5] == ["-E", "-P", "-m", name] for name in MAIN_MODULES)
    return program in {f"{COMMANDS}/sotd", f"{COMMANDS}/sot-tui"} and len(argv) > 1


class ForkedProcess(subprocess.Popen):
    """A child of the fork server. Its pid, and later its exit code, arrive on a socket of its own."""

    def __init__(self, server, argv, request, **options):
        self._server = server
        self._status_lock = threading.Lock()
        self._request = request | {
            "program": options.get("executable", argv[0]),
            "cwd": os.path.abspath(options.get("cwd") or "."),
            "env": dict(os.environ if options.get("env") is None else options["env"]),
            "new_session": options.get("start_new_session", False),
            "daemon_forks": DAEMONS_FORK,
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
