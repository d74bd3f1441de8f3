"""Dashboards in real terminals that can be blocked, and an agent that reports when it is woken."""

import os
import termios
import time
from contextlib import contextmanager

import pytest

from tests.dashboard.e2e.test_many_windows import Session, windows
from tests.support.polling import until
from tests.terminals.rows.real_rows import install_scripted_agents
lazy from tests.support.e2e.terminal import Terminal

__all__ = ["windows"]


@pytest.fixture(autouse=True)
def _scripted_agent(comm_home, monkeypatch):
    monkeypatch.setenv("PATH", str(install_scripted_agents(comm_home.parent / "bin")), prepend=":")
    monkeypatch.setenv("SHELL", "/bin/sh")


@contextmanager
def blocked(terminal: Terminal):
    """Stop a terminal's output, as Ctrl+S or a dead ssh link does: every write to it blocks."""
    tty = os.open(terminal.tmux_variable("pane_tty"), os.O_RDWR | os.O_NOCTTY)
    try:
        termios.tcflow(tty, termios.TCOOFF)
        yield
    finally:
        termios.tcflow(tty, termios.TCOON)
        os.close(tty)


def keep_drawing(terminal: Terminal, width: int = 111):
    """Make the dashboard write far more frames than any queue holds."""
    for step in range(60):
        terminal.tmux("resize-window", "-x", str(width + step % 2))
        time.sleep(0.03)  # back-to-back resizes would be merged into one frame


def assert_mail_wakes_agent(session: Session):
    """Send the agent a message, and wait until the engine has woken it and it has polled."""
    session.mail()
    until(lambda: session.said("polled")[-1:] == [session.filed], "the wake")
