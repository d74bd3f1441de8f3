"""An open dashboard and its engine move to a newly installed build by themselves."""

import os
import re
import shlex
import shutil
import termios

import pytest

import sot_tui
from sot_tui.client import daemon_lock
from sot_tui.comm.home import get_current_comm_home
from tests.support.e2e.terminal import Terminal

pytestmark = pytest.mark.e2e


def install(site, build):
    (site / "sot_tui/COMMIT_TIME").write_text(str(build))
    (site / "sot_tui/COMMIT").write_text(f"{build:07x}")


def read_engine():
    return daemon_lock.find_current_lock_holder(get_current_comm_home(), os.environ)


def is_echoing(terminal):
    tty = os.open(terminal.tmux_variable("pane_tty"), os.O_RDONLY | os.O_NOCTTY)
    try:
        return bool(termios.tcgetattr(tty)[3] & termios.ECHO)
    finally:
        os.close(tty)


def test_dashboard_moves_to_a_new_build_with_its_draft_and_its_agent(machine):
    site = machine.folder / "site"
    shutil.copytree(sot_tui.__path__[0], site / "sot_tui")
    with (site / "sot_tui/screens/upgrade/pause.py").open("a") as rule:
        rule.write("WRITING_PAUSE_SECS = PAUSE_SECS\n")  # the test need not wait a minute in the terminal
    install(site, 1)
    terminal = Terminal(machine.folder, program="-P -m sot_tui", env=f"PYTHONPATH={shlex.quote(str(site))}")
    try:
        terminal.until(lambda: machine.ask("ping"), "the engine")
        command = ["sh", "-c", "echo pid$$.; exec cat"]
        machine.run_engine_command("create_row", label="", root=str(machine.project), agent="none", command=command)
        terminal.until(lambda: re.search(r"pid\d+\.", terminal.text()), "the agent")
        agent = re.search(r"pid\d+\.", terminal.text())[0]
        terminal.press("N")
        terminal.wait_for_text("Leave empty")
        terminal.type("half a thought")
        terminal.press("Escape")
        terminal.wait_for_text("1 draft")
        terminal.press("Enter")
        terminal.type("before")
        terminal.wait_for_text("before")
        old = read_engine()

        install(site, 2)
        terminal.wait_for_text("Restarted with sot-tui")

        assert (read_engine().pid, read_engine().built) == (old.pid, "2")
        terminal.type("+after")
        terminal.wait_for_text("before+after")
        assert terminal.has_text(agent)
        terminal.wait_for_text("1 draft")
        terminal.press("F12", "q")
        terminal.wait_for_text("ended with 0")
        assert not terminal.has_text("restarting")
        assert is_echoing(terminal)
    finally:
        terminal.close()
