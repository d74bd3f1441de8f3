"""Dashboards that only look, in real terminals: read-only, the second one, one below an agent; and how each ends."""

import os
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome
from tests.support.e2e.terminal import Terminal, list_user_inboxes
from tests.support.screens.real_engine import put_entries
from tests.system.unit.engine.test_hosting import everything

pytestmark = [pytest.mark.daemon, pytest.mark.e2e]

DONE: dict[str, object] = {"state": "done", "done": True, "summary": "built"}


@pytest.fixture
def terminals(comm_home: Path) -> Iterator[Callable[..., Terminal]]:
    """Return what opens a terminal with a dashboard in it, of any kind."""
    opened: list[Terminal] = []

    def start(program: str = "-m sot_tui", env: str = "") -> Terminal:
        fork = program.startswith("-m sot_tui")
        terminal = Terminal(comm_home.parent, 110, program=program, name=f"tmux{len(opened)}", env=env, fork=fork)
        opened.append(terminal)
        return terminal

    yield start
    for terminal in opened:
        terminal.close()


def test_read_only_dashboard_shows_the_comm_home_and_changes_no_byte(
    comm_home: Path, terminals: Callable[..., Terminal]
) -> None:
    """`sot-tui --readonly` hosts nothing, joins nobody, writes nothing."""
    put_entries(comm_home, ready=DONE)
    folders = (comm_home, comm_home.parent / "state", comm_home.parent / "config", comm_home.parent / "home")
    before = everything(*folders)
    terminal = terminals("-m sot_tui --readonly")
    terminal.until(lambda: terminal.has_text("this dashboard was opened read-only (--readonly)"), "it says so")
    terminal.until(lambda: terminal.has_text("✓ ready finished"), "the fleet")
    terminal.press("d", "z", "Enter")
    terminal.until(lambda: terminal.has_text("Messages of ready"), "its mail")
    terminal.press("Escape")
    terminal.until(lambda: terminal.has_text("✓ ready finished"), "back in the nav")
    terminal.press("l")
    terminal.until(lambda: terminal.has_text("address book nobody"), "the locks")
    terminal.press("Escape")
    terminal.until(lambda: terminal.has_text("✓ ready finished"), "back in the nav")
    terminal.press("e")
    terminal.until(lambda: terminal.has_text("not saved, because this dashboard is read-only"), "the events")
    terminal.press("Escape")
    terminal.until(lambda: terminal.has_text("✓ ready finished"), "back in the nav")
    terminal.press("q")
    terminal.until(lambda: terminal.has_text("ended with 0"), "a clean end")
    assert everything(*folders) == before


def test_read_only_dashboard_reports_a_missing_comm_home_and_creates_none(
    comm_home: Path, terminals: Callable[..., Terminal]
) -> None:
    terminal = terminals("-m sot_tui --readonly")
    terminal.until(lambda: terminal.has_text(f"there is no message folder at {comm_home}"), "it says so")
    terminal.press("q")
    terminal.until(lambda: terminal.has_text("ended with 0"), "a clean end")
    assert not comm_home.exists()
    assert list((comm_home.parent / "state").iterdir()) == []


def test_unknown_arguments_print_the_usage(terminals: Callable[..., Terminal]) -> None:
    terminal = terminals("-m sot_tui --readonly now")
    terminal.until(lambda: terminal.has_text("ended with 2"), "refused")
    terminal.wait_for_text("sot-tui: --readonly opens the dashboard and takes no arguments")


def test_dashboard_started_below_an_agent_is_read_only_and_says_so(
    comm_home: Path, terminals: Callable[..., Terminal]
) -> None:
    """An agent must not act as the operator, so a dashboard with one among its ancestors is read-only."""
    put_entries(comm_home, ready=DONE)
    agent = comm_home.parent / "claude"
    agent.symlink_to(sys.executable)
    start = comm_home.parent / "start.py"
    start.write_text(f"import subprocess; subprocess.run([{sys.executable!r}, '-m', 'sot_tui'])\n")
    run = comm_home.parent / "run.py"
    run.write_text(f"import subprocess; subprocess.run([{str(agent)!r}, {str(start)!r}])\n")
    terminal = terminals(str(run))
    terminal.until(lambda: terminal.has_text("this dashboard was started by claude, an agent"), "it says so")
    terminal.until(lambda: terminal.has_text("ready"), "the fleet")
    assert not list_user_inboxes()


# -- how it ends ------------------------------------------------------------------------------------------------------


def endings():
    """Return each signal with each open screen. The hunt takes each screen once, and the gate each signal."""
    for turn, number in enumerate((signal.SIGTERM, signal.SIGHUP)):
        for at, keys in enumerate((["?"], ["c"], ["C-p"], ["/", "a"])):
            if at == turn:
                marks = ()
            elif (at + turn) % 2:
                marks = pytest.mark.torture
            else:
                marks = pytest.mark.stress
            yield pytest.param(number, keys, id=f"{number.name}-{keys[0]}", marks=marks)


@pytest.mark.parametrize(("number", "keys"), list(endings()))
def test_dashboard_restores_the_terminal_if_told_to_end_while_something_is_open(
    comm_home: Path, open_dashboard: Callable[[], Terminal], number: signal.Signals, keys: list[str]
) -> None:
    terminal = open_dashboard()
    assert (terminal.tmux_variable("alternate_on"), terminal.tmux_variable("mouse_any_flag")) == ("1", "1")
    before = terminal.text()
    terminal.press(*keys)
    terminal.until(lambda: terminal.text() != before, "it is open")
    os.kill(terminal.dashboard_pid(), number)
    terminal.until(lambda: terminal.has_text("ended with 0"), "a clean end")
    assert (
        terminal.tmux_variable("alternate_on"),
        terminal.tmux_variable("mouse_any_flag"),
        terminal.tmux_variable("cursor_flag"),
    ) == (
        "0",
        "0",
        "1",
    )
    held = daemon_lock.try_acquire_daemon_lock(CommHome(str(comm_home)), os.environ)
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    daemon_lock.release_daemon_lock(CommHome(str(comm_home)), held)


@pytest.mark.parametrize(
    "keys",
    [pytest.param([], marks=pytest.mark.stress), pytest.param(["?"], marks=pytest.mark.torture), ["j", "j", "k", "l"]],
    ids=["still", "help", "busy"],
)
def test_dashboard_ends_and_leaves_no_lock_when_its_window_is_closed(
    comm_home: Path, open_dashboard: Callable[[], Terminal], keys: list[str]
) -> None:
    terminal = open_dashboard()
    pid = terminal.dashboard_pid()
    for key in keys:
        terminal.press(key)
    terminal.close()
    terminal.wait_for_process_exit(pid)
    held = daemon_lock.try_acquire_daemon_lock(CommHome(str(comm_home)), os.environ)
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    daemon_lock.release_daemon_lock(CommHome(str(comm_home)), held)
    events = comm_home.parent / "state" / "sot" / "tui" / "events.log"
    assert events.read_text(encoding="utf-8").splitlines()[-1].endswith("engine stopped")
