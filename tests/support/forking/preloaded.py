"""Starts the daemon, a command, a worker or a terminal host by forking a process that has already imported them.

Imports take most of the CPU time of these processes in a short test. `popen` and `run` replace their namesakes in
`subprocess`. The fork has its own streams, folder and environment, and /proc shows its own name, arguments and
variables. Its parent is the fork server, a child of the test process. A forked daemon has the same server
fork its workers and terminal hosts.

A test of the start itself (imports, memory use, the direct parent) must use `subprocess`. Whatever a fork cannot
reproduce is started normally: another program, other Python or locale variables, or any system but Linux.
"""

import os
import subprocess
import tempfile

import pytest

from tests.support.forking.process import (
    CAPSULE_STARTER,
    COMMANDS,
    ForkedProcess,
    build_forking_subprocess,
    find_server,
    popen,
)

DEADLINE_SECS = 60
_PIPE_BYTES = 4096


def fork_into_namespaces(pid, argv, **options):
    """Start a fork in the network, host name, pid and mount namespaces of `pid`. Return None if it cannot be forked."""
    server = find_server(argv, {"env": options["env"]})
    return ForkedProcess(server, argv, {"namespaces_of": pid}, **options) if server else None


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
            [f"{COMMANDS}/sot-tui", *words], cwd=cwd, env=env, stdin=stdin, redirections=redirections,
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
    """Fork the terminal hosts that the test process starts, itself or through an engine running in it."""
    for module in (CAPSULE_STARTER, "tests.terminals.capsule.process"):
        monkeypatch.setattr(f"{module}.subprocess", build_forking_subprocess(run=run))
