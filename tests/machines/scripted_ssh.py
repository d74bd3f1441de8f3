"""An ssh that prints what the test has scripted, and the frames of a daemon's replies."""

import subprocess

import pytest

from sot_tui.base import about
from sot_tui.client import rpc
from sot_tui.client.machines import daemon_connection, ssh
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm.home import CommHome
from tests.support.fake_system import JumpingClock

ATLAS = RemoteMachine("atlas", "atlas")
TIMEOUTS = ssh.SshTimeouts()


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home), clock=JumpingClock())


def reply(number, **payload):
    return rpc.encode_frame(number, "res", "any", payload)


def welcome(number=1, session="first"):
    return reply(number, app_version=about.RELEASE, session_id=session)


@pytest.fixture
def play(monkeypatch, tmp_path):
    """Replace ssh by a shell that prints the next script and ends. Starting one more fails the test."""
    scripts = []

    def start_ssh(*_args, **_options):
        path = tmp_path / str(len(scripts))
        path.write_bytes(scripts.pop(0))
        pipe = subprocess.PIPE
        return subprocess.Popen(["sh", "-c", 'exec cat "$0"', path], stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0)

    monkeypatch.setattr(ssh, "start_ssh", start_ssh)
    monkeypatch.setattr(daemon_connection, "read_ssh_timeouts", lambda *_: TIMEOUTS)
    return lambda *more: scripts.extend(more)
