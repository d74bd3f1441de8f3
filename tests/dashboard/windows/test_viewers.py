"""A window that shows a busy row and stops reading delays neither the row nor other windows, and catches up."""

import os
import signal
from contextlib import contextmanager

import pytest

from tests.dashboard.windows.conftest import blocked
from tests.support.e2e.fixtures import machine, open_dashboard
from tests.support.polling import until

__all__ = ["machine", "open_dashboard"]
pytestmark = pytest.mark.e2e

FLOOD = "echo wait''ing; read x; seq $((29999 + 1)); cat"


@contextmanager
def stopped(terminal):
    os.kill(terminal.dashboard_pid(), signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(terminal.dashboard_pid(), signal.SIGCONT)


@pytest.mark.parametrize("stall", [pytest.param(blocked, marks=pytest.mark.stress), stopped])
def test_stalled_viewer_delays_neither_the_terminal_nor_another_viewer(machine, open_dashboard, stall):
    row = machine.start_row("none", "sh", "-c", FLOOD)
    until(lambda: "waiting" in row.text())
    stalled = open_dashboard()
    other = open_dashboard()
    for terminal in (stalled, other):
        terminal.press("g")
        terminal.wait_for_text("waiting")
    with stall(stalled):
        row.type("\r")
        other.wait_for_text("30000 ")
    stalled.wait_for_text("30000 ")
