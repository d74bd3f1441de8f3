"""Most tests fork their workers (`tests/support/forking`). These check the real start, and that forking is in use."""

import json
import socket
import subprocess
import sys

import pytest

from sot_tui.base import about, processes
from tests.support.forking.server import MAIN_MODULES
from tests.support.machine import machine
from tests.support.polling import DEADLINE_SECS, until

__all__ = ["machine"]
pytestmark = pytest.mark.slow


@pytest.mark.parametrize("module", [name for name in MAIN_MODULES if name.endswith("worker")])
def test_worker_starts_in_a_new_python_and_reports_a_task_that_it_cannot_read(module):
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.sendall(json.dumps({"build": about.get_package_version()}).encode() + b"\n")
        subprocess.run([sys.executable, "-E", "-P", "-m", module], stdin=theirs, check=True, timeout=DEADLINE_SECS)
        assert "error" in json.loads(ours.recv(4096, socket.MSG_DONTWAIT))


def test_forked_daemon_forks_its_terminal_hosts(machine):
    machine.start()
    if type(machine.daemon) is subprocess.Popen:
        pytest.skip("this system cannot fork the daemon")
    machine.start_row("none", "sh", "-c", "echo $PPID >host; exec cat")
    file = machine.project / "host"
    host = int(until(lambda: file.exists() and file.read_text()))
    # Only the daemon imports this library, so a terminal host has it only from the fork server.
    with open(f"/proc/{host}/maps") as maps:
        assert "watchfiles" in maps.read()
    assert processes.is_capsule_command(processes.read_arguments(host))
