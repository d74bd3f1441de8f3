"""The rows of this box's daemon, as an engine that only looks asks for them: what is not said is not none."""

import os
import socket
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.fleet.reading import scan


def test_there_are_no_terminals_if_there_is_no_daemon(comm_home: Path) -> None:
    assert scan.fetch_terminals_from_daemon(CommHome(str(comm_home)), os.environ, "box") == ()


def test_terminals_are_unknown_if_the_daemon_does_not_answer(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scan, "ROWS_TIMEOUT_SECS", 0.1)
    path = str(comm_home.parent / "mute.sock")
    with socket.socket(socket.AF_UNIX) as mute:
        mute.bind(path)
        mute.listen()
        assert (
            scan.fetch_terminals_from_daemon(CommHome(str(comm_home)), {**os.environ, "SOT_SOCKET": path}, "box")
            is None
        )
