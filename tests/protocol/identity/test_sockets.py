"""Another account's socket gets no byte, and `doctor` advises to end nobody but who holds the lock."""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.client import daemon_lock, endpoints
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import settings
from tests.notify import ntfy

NOBODY = 65534


def ran(*words: str, given: str = "", **more: str) -> str:
    return subprocess.run(
        ["sot-tui", *words], input=given, env=os.environ | more, capture_output=True, text=True, check=False
    ).stdout


def findings(what: str, **more: str) -> list[dict[str, str]]:
    return [one for one in json.loads(ran("doctor", "--json", **more))["findings"] if one["what"] == what]


@contextmanager
def listening(path: str, account: int) -> Iterator[socket.socket]:
    """Yield a socket of an account: the kernel names whoever called listen(2)."""
    paths.make_folder(get_current_comm_home().disk, os.path.dirname(path))
    with socket.socket(socket.AF_UNIX) as one:
        one.bind(path)
        os.chown(path, account, -1)
        code = f"import os, socket; os.setuid({account}); socket.socket(fileno=0).listen()"
        subprocess.run([sys.executable, "-ISc", code], stdin=one.fileno(), check=True)
        one.setblocking(False)
        yield one


def heard(listener: socket.socket) -> bytes:
    data = b""
    with suppress(BlockingIOError):
        while True:
            with listener.accept()[0] as peer:
                data += peer.recv(4096)
    return data


@pytest.mark.root
def test_hook_pushes_by_itself_if_another_account_has_the_socket_and_doctor_says_why() -> None:
    turn = {"hook_event_name": "Stop", "session_id": "s", "cwd": "/", "last_assistant_message": "private"}
    with listening(settings.get_notify_socket_path(os.environ), NOBODY) as other, ntfy.serving() as topic:
        ran("notify", given=json.dumps(turn), STEWARD_NTFY_URL=f"{topic.url}/t")
        said = findings("pushes", STEWARD_NTFY_URL=f"{topic.url}/t")
        assert heard(other) == b""
        assert len(topic.requests) == 1
    assert [one["level"] for one in said if "another account" in one["fact"]] == ["warn"]


@pytest.mark.root
def test_doctor_advises_no_kill_if_another_account_has_the_control_socket() -> None:
    home = get_current_comm_home()
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    with listening(endpoints.local_socket_path(home, os.environ), NOBODY) as other:
        (said,) = findings("daemon")
        daemon_lock.release_daemon_lock(home, held)
        assert heard(other) == b""
    assert "another OS account" in said["fact"]
    assert "kill" not in said["step"]


@pytest.mark.slow
def test_doctor_does_not_name_a_process_that_reuses_the_last_holders_pid() -> None:
    home = get_current_comm_home()
    paths.make_daemon_state_folder(home.disk, os.environ)
    Path(paths.daemon_lock_path(os.environ)).write_text(f"{os.getpid()}\n{home.path}\ndaemon\n")
    with listening(endpoints.local_socket_path(home, os.environ), os.geteuid()):
        (said,) = findings("daemon")
    assert "kill" not in said["step"]
    assert "the background service is not running" in ran("service", "status")
