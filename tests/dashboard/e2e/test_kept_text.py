"""What was typed into a dialog is back after the dashboard has closed, in whichever way."""

import os
import signal

import pytest

from tests.support.screens.mail_fixtures import IDLE
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(
    "way",
    [
        pytest.param("q", marks=pytest.mark.stress),
        "ctrl+q",
        "closed window",
        "SIGTERM",
        pytest.param("SIGHUP", marks=pytest.mark.stress),
    ],
)
def test_unsaved_note_survives_quitting(way, comm_home, open_dashboard):
    def open_note():
        terminal.wait_for_text("anna")
        terminal.press("N")
        terminal.wait_for_text("Leave empty")

    put_entries(comm_home, anna=IDLE)
    terminal = open_dashboard()
    pid = terminal.dashboard_pid()
    open_note()
    terminal.press("Tab")
    terminal.type("half a thought")
    terminal.wait_for_text("half a thought")
    if way == "q":
        terminal.press("Escape")
        terminal.wait_for_text_gone("Leave empty")
        terminal.press("q")
    elif way == "ctrl+q":
        terminal.press("C-q")
    elif way == "closed window":
        terminal.close()
    else:
        os.kill(pid, signal.Signals[way])
    terminal.wait_for_process_exit(pid)

    terminal = open_dashboard()
    terminal.wait_for_text("1 draft")
    open_note()
    terminal.wait_for_text("half a thought")
    terminal.press("Enter")
    terminal.until(lambda: not list(comm_home.parent.rglob("drafts/*.json")), "the used draft to go")
