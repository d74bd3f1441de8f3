"""A command that is run while the engine starts waits for it, and no other command waits."""

import json
import os
import socket
from contextlib import closing
from pathlib import Path

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.cli import dispatch
from sot_tui.client import endpoints, start_lock
from sot_tui.comm.home import get_current_comm_home
from tests.support.e2e.terminal import Terminal
from tests.support.polling import until

pytestmark = [pytest.mark.daemon, pytest.mark.e2e]

SLOW_START = """\
import os, pathlib, sys, time
from sot_tui import cli, sotd
from sot_tui.engine.daemon.hosting import EngineWriteLock

def lock_late(self, lock=EngineWriteLock.try_lock_and_decide_role):
    pathlib.Path({folder!r}, "starting").touch()
    while not os.path.exists({folder!r} + "/go"):
        time.sleep(0.05)
    return lock(self)

EngineWriteLock.try_lock_and_decide_role = lock_late
sys.exit({call})
"""


@pytest.mark.parametrize(
    "call", ["cli.main([])", pytest.param("sotd.main(['run'])", marks=pytest.mark.stress)], ids=["dashboard", "daemon"]
)
def test_command_waits_for_an_engine_that_has_not_even_taken_its_lock(comm_home, monkeypatch, capfd, call):
    folder = comm_home.parent
    script = folder / "slow_start.py"
    script.write_text(SLOW_START.format(folder=str(folder), call=call))
    sleep = SystemClock.sleep

    def let_engine_go_on(clock, secs):
        (folder / "go").touch()
        sleep(clock, secs)

    with closing(Terminal(folder, program=str(script))):
        try:
            until((folder / "starting").exists)
            monkeypatch.setattr(start_lock, "WAIT_SECS", 60)
            monkeypatch.setattr(SystemClock, "sleep", let_engine_go_on)
            assert dispatch.main(["needs", "--json"]) == 0
        finally:
            (folder / "go").touch()
        assert json.loads(capfd.readouterr().out)["away"] is False  # only an engine knows
        until(lambda: not start_lock.is_held(os.environ))


@pytest.mark.usefixtures("comm_home")
def test_command_waits_for_an_engine_whose_socket_does_not_listen_yet(monkeypatch, capfd):
    path = Path(endpoints.local_socket_path(get_current_comm_home(), os.environ))
    path.parent.mkdir(mode=0o700, parents=True)
    monkeypatch.setattr(start_lock, "WAIT_SECS", 0)
    with start_lock.holding(os.environ), socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        assert dispatch.main(["away", "off"]) == 1
    assert "is still starting" in capfd.readouterr().err


@pytest.mark.usefixtures("comm_home")
def test_wait_for_an_engine_has_an_end_and_none_begins_without_one(monkeypatch, capfd):
    monkeypatch.setattr(start_lock, "WAIT_SECS", 0)
    with start_lock.holding(os.environ):
        assert dispatch.main(["away", "off"]) == 1
    assert "is still starting" in capfd.readouterr().err
    assert dispatch.main(["away", "off"]) == 1
    assert "is still starting" not in capfd.readouterr().err
