"""Recovery in a real terminal: a quiet home, a holder that is killed, a banner, a dialog, one key."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from sot_tui.comm import registry
from sot_tui.comm.home import CommHome
from tests.dashboard.old_lock import hold_old_lock
from tests.support.e2e.terminal import Terminal
from tests.support.screens.real_engine import kill, put_entries

pytestmark = pytest.mark.e2e


def killed_holder(home: CommHome) -> int:
    holder = hold_old_lock(home)
    kill(holder)
    return holder.pid


def test_one_key_recovers_a_lock_whose_holder_was_killed(
    comm_home: Path, open_dashboard: Callable[[], Terminal]
) -> None:
    home = put_entries(comm_home, anna={"state": "idle"})
    terminal = open_dashboard()
    pid = killed_holder(home)
    terminal.until(lambda: terminal.has_text("Status updates wait for"), "the banner")
    terminal.wait_for_text("a dead process's lock. Nothing is lost. ^r clears it")
    terminal.press("C-r")
    terminal.until(lambda: terminal.has_text("Clear the dead lock on the address book?"), "the dialog")
    terminal.wait_for_text(f"pid {pid} is gone")
    terminal.wait_for_text("No data is touched.")
    terminal.press("C-r")
    terminal.until(
        lambda: terminal.has_text(f"cleared registry lock {home.registry_lock_path}, held by"),
        "the outcome, in one line",
    )
    wrote = subprocess.run(
        [sys.executable, "-m", "sot_tui", "join", "--name", "bob"], capture_output=True, text=True, check=False
    )
    assert wrote.returncode == 0, wrote.stderr
    terminal.until(lambda: terminal.has_text("bob"), "the next write")
    terminal.until(lambda: not terminal.has_text("Status updates wait for"), "it is gone")


@pytest.mark.stress
def test_dialog_says_that_another_writer_cleared_the_lock_if_a_heartbeat_was_first(
    comm_home: Path, open_dashboard: Callable[[], Terminal]
) -> None:
    """Every writer reclaims by itself, so a person may come second, and is told so."""
    home = put_entries(comm_home, anna={"state": "idle"})
    terminal = open_dashboard()
    killed_holder(home)
    terminal.until(lambda: terminal.has_text("Status updates wait for"), "the banner")
    terminal.press("C-r")
    terminal.until(lambda: terminal.has_text("Clear the dead lock on the address book?"), "the dialog")
    terminal.until(
        lambda: isinstance(
            registry.update_last_seen(home, "anna", registry.RegistryLockTimeout.HEARTBEAT),
            registry.RegistryWriteSucceeded,
        ),
        "a heartbeat",
    )
    terminal.until(lambda: terminal.has_text("another writer cleared it"), "the dialog says who was first")
    terminal.until(lambda: not terminal.has_text("Yes, clear lock (y)"), "it is gone")
    terminal.press("Enter")
    terminal.until(lambda: not terminal.has_text("another writer cleared it"), "the dialog is closed")


def test_no_key_clears_a_lock_whose_holder_is_alive(comm_home: Path, open_dashboard: Callable[[], Terminal]) -> None:
    home = put_entries(comm_home, anna={"state": "idle"})
    terminal = open_dashboard()
    holder = hold_old_lock(home)
    try:
        record = (comm_home / ".registry.lock").read_text()
        terminal.until(lambda: terminal.has_text("Status updates wait for"), "the banner")
        terminal.press("C-r")
        terminal.until(lambda: terminal.has_text("It cannot be cleared from here."), "the dialog")
        name = record.split(":")[0]
        terminal.wait_for_text(f"If it is dead, run any comm command on {name}.")
        terminal.press("C-r", "r", "y", "Tab", "Enter")
        terminal.until(lambda: not terminal.has_text("It cannot be cleared from here."), "the last key pressed Close")
        assert (comm_home / ".registry.lock").read_text() == record
    finally:
        kill(holder)
