"""Signals that come while the dashboard starts: the terminal is as it was, the end is clean, and nothing is left.

Each instant of the start is one dashboard of its own: some before the terminal is touched, some while it is changed,
some before the first frame, some before the engine has come.
"""

import io
import os
import re
import signal
import sys
import termios
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pexpect
import pytest

from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.client import daemon_lock
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome
from tests.support.e2e.terminal import list_user_inboxes
from tests.support.oracles import screen_text
from tests.support.polling import until
from tests.support.programs import QUOTED_PYTHON
from tests.support.screens.real_engine import entry, put_entries

pytestmark = [pytest.mark.daemon, pytest.mark.e2e]

DEADLINE_SECS = 60.0
"""How long a fact is waited for; it comes in a fraction of that."""
CHANGED = b"\x1b[?1049h"
"""The first thing that a dashboard says to its terminal: give me your other screen."""
AFTER_SECS = (0.0, 0.002, 0.005, 0.01, 0.02, 0.03, 0.05, 0.08, 0.12, 0.2, 0.3, 0.5, 0.8)
"""Instants after the terminal was touched; the first frame and the engine come among them."""
BEFORE_SECS = (0.0, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.4)
"""Instants after the program was started; at most of them nothing has been said to the terminal."""
TIMES = 10
"""How often it is woken; more than the threads that a start may still begin after its first frame."""
AT_REST = {"1049": "l", "1000": "l", "1003": "l", "1006": "l", "2004": "l", "1004": "l", "25": "h", "7": "h"}
"""How a terminal's private modes stand when nothing runs on it."""


class Start:
    """A dashboard that starts on a terminal, whose bytes and modes are looked at."""

    def __init__(self) -> None:
        self.child = pexpect.spawn(sys.executable, ["-m", "sot_tui"], dimensions=(30, 100), timeout=DEADLINE_SECS)
        self._log = self.child.logfile_read = io.BytesIO()
        assert self.child.pid is not None
        self.pid: int = self.child.pid
        # Read from a fresh terminal: the dashboard may have changed its own already.
        master, slave = os.openpty()
        self.modes = termios.tcgetattr(master)
        os.close(slave)
        os.close(master)

    def modes_now(self) -> list[Any]:
        return termios.tcgetattr(self.child.child_fd)

    @property
    def said(self) -> bytes:
        """Return all that it has said to its terminal and that was read."""
        return self._log.getvalue()

    def until_said(self, words: bytes) -> None:
        self.child.expect_exact(words)

    def until_shown(self, words: str) -> None:
        while words not in screen_text(self.said, 100, 30):
            self.child.read_nonblocking(65536, DEADLINE_SECS)

    def end(self) -> None:
        """Read what it says until it has ended."""
        self.child.expect(pexpect.EOF)
        self.child.wait()

    def left(self) -> dict[str, str]:
        """Return the private modes that it left in another state than it found them in."""
        last = dict(re.findall(r"\x1b\[\?(\d+)([hl])", self.said.decode("utf-8", "replace")))
        left = {mode: to for mode, to in last.items() if AT_REST.get(mode, to) != to}
        if len(re.findall(rb"\x1b\[>\d+u", self.said)) != self.said.count(b"\x1b[<u"):
            left["keys"] = "pushed"
        if self.said.rfind(b"\x1b[>4;1m") > self.said.rfind(b"\x1b[>4m"):
            left["modified keys"] = "on"
        return left


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return put_entries(comm_home, anna={"state": "working", "floor": "user", "summary": "n"})


@pytest.fixture
def start() -> Iterator[type[Start]]:
    made: list[Start] = []

    class Kept(Start):
        def __init__(self) -> None:
            super().__init__()
            made.append(self)

    yield Kept
    for one in made:
        one.child.close(force=True)


@pytest.mark.usefixtures("home")
def test_modified_keys_are_asked_for_whenever_the_terminal_is_taken(start: type[Start]) -> None:
    dashboard = start()
    dashboard.until_said(b"\x1b[>4;1m")
    dashboard.until_shown("anna")
    os.kill(dashboard.pid, signal.SIGCONT)
    dashboard.until_said(b"\x1b[>4m")
    dashboard.until_said(b"\x1b[>4;1m")
    os.kill(dashboard.pid, signal.SIGTERM)
    dashboard.end()
    assert not dashboard.left()


def is_unharmed(home: CommHome, before: dict[str, object]) -> None:
    """See that the others' entries are as they were, and that neither lock is held by anybody."""
    assert entry(home, "anna") == before
    assert not isinstance(registry.read_registry(home), registry.RegistryReadFailed)
    assert not os.path.lexists(home.registry_lock_path)
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    daemon_lock.release_daemon_lock(home, held)


@pytest.mark.parametrize(
    ("number", "early", "late"),
    [
        (signal.SIGTERM, [0.1], [0.0]),
        (signal.SIGHUP, [], [0.2]),
        (signal.SIGINT, [0.3], [0.02]),
        *(
            pytest.param(number, BEFORE_SECS, AFTER_SECS, marks=pytest.mark.torture)
            for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
        ),
    ],
)
def test_termination_at_any_instant_of_the_start_restores_the_terminal_and_leaves_nothing(
    home: CommHome, start: type[Start], number: signal.Signals, early: Sequence[float], late: Sequence[float]
) -> None:
    before = entry(home, "anna")
    for touched, instants in ((False, early), (True, late)):
        for instant in instants:
            one = start()
            if touched:
                one.until_said(CHANGED)
            time.sleep(instant)  # the instant itself, and no wait for anything
            one.child.kill(number)
            one.end()
            if touched or CHANGED in one.said:
                assert one.child.exitstatus == 0, (touched, instant, one.child.signalstatus, one.said[-400:])
                assert b"Traceback" not in one.said
            assert one.left() == {}, (touched, instant, one.said[-400:])
            assert one.modes_now() == one.modes, (touched, instant)
            is_unharmed(home, before)


@pytest.mark.parametrize("instants", [[0.0], pytest.param(AFTER_SECS, marks=pytest.mark.torture)])
def test_start_continues_after_a_stop_signal_at_any_instant(
    home: CommHome, start: type[Start], instants: Sequence[float]
) -> None:
    """A stopped dashboard would be a stopped engine, and a terminal in a state that no shell expects."""
    before = entry(home, "anna")
    for instant in instants:
        one = start()
        one.until_said(CHANGED)
        time.sleep(instant)  # the instant itself, and no wait for anything
        one.child.kill(signal.SIGTSTP)
        one.child.send("?")
        one.until_said(b"Keys in")
        one.child.kill(signal.SIGTERM)
        one.end()
        assert (one.child.exitstatus, one.left()) == (0, {}), (instant, one.said[-400:])
        assert one.modes_now() == one.modes, instant
        is_unharmed(home, before)


def test_dashboard_that_was_stopped_anyway_continues_and_restores_the_terminal(
    home: CommHome, start: type[Start]
) -> None:
    """SIGSTOP is heard by nobody; whoever wakes it may have set the terminal to their own liking meanwhile."""
    before = entry(home, "anna")
    one = start()
    one.until_shown("anna")
    until(list_user_inboxes, "the engine, with its threads")
    modes = one.modes_now()
    threads = threads_of(one.pid)
    one.child.kill(signal.SIGSTOP)
    until(lambda: is_stopped(one.pid), "it is stopped")
    termios.tcsetattr(one.child.child_fd, termios.TCSANOW, one.modes)  # as a shell does
    one.child.kill(signal.SIGCONT)
    one.until_said(CHANGED)
    one.until_said(b"anna")
    until(lambda: one.modes_now() == modes, "keys come one by one again")
    # One thread alone reads what is typed: two would take the bytes of a mouse report from each other.
    for _ in range(TIMES):
        one.child.kill(signal.SIGCONT)
        one.until_said(CHANGED)
    assert threads_of(one.pid) < threads + TIMES
    one.child.send("?")
    one.until_said(b"Keys in")
    one.child.kill(signal.SIGTERM)
    one.end()
    assert (one.child.exitstatus, one.left()) == (0, {}), one.said[-400:]
    assert one.modes_now() == one.modes
    is_unharmed(home, before)


def test_dashboard_ends_when_its_terminal_is_gone_even_if_no_signal_says_so(home: CommHome) -> None:
    """The kernel tells the session's first process alone; `make run` in a window of its own tells nobody."""
    command = f"trap : HUP; {QUOTED_PYTHON} -m sot_tui; :"
    leader = pexpect.spawn("sh", ["-c", command], dimensions=(30, 100), timeout=DEADLINE_SECS)
    output = b""
    while "? help" not in screen_text(output, 100, 30):
        output += leader.read_nonblocking(65536, DEADLINE_SECS)
    until(list_user_inboxes, "the join")
    dashboard = int(daemon_lock.read_last_lock_holder(home, os.environ).pid)
    os.close(leader.child_fd)
    until(lambda: SystemProcessInfo().read_process_start_time(dashboard) is None, "it ends without a terminal")
    leader.wait()


def is_stopped(pid: int) -> bool:
    with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
        return file.read().rpartition(") ")[2].startswith("T")


def threads_of(pid: int) -> int:
    return len(os.listdir(f"/proc/{pid}/task"))
