"""The dashboard sends only what changed, so its copy of the screen must stay right whatever happens to the terminal."""

import os
import re
import signal
import sys
from pathlib import Path

import pytest

from tests.dashboard.windows.conftest import blocked, keep_drawing
from tests.support.e2e.terminal import Terminal
from tests.terminals.e2e.test_row_terminal import with_row

__all__ = ["with_row"]
pytestmark = pytest.mark.e2e

LOGS = r"""
import itertools, os, time, tty
tty.setraw(0)
numbers = itertools.count()
while True:
    for number in itertools.islice(numbers, 40):
        text = ("漢字 ", "cafe\u0301 ", "passed ", "retry ", "ok ")[number % 5] * (1 + number % 7)
        os.write(1, f"\x1b[3{number % 8}mline {number}\x1b[m {text}\r\n".encode())
        time.sleep(0.02)
    os.read(0, 1)
"""
"""Prints 40 lines at the start and after each key, slowly enough for the dashboard to scroll."""


def log_line(number):
    return (
        f"line {number} "
        + (("漢字 ", "cafe\u0301 ", "passed ", "retry ", "ok ")[number % 5] * (1 + number % 7)).strip()
    )


def wait_for_exact_log(terminal, end):
    def is_exact():
        screen = terminal.text()
        found = list(re.finditer(r"^(.*?)(line \d+ .*?) *$", screen, re.MULTILINE))
        return (
            len(found) > 10
            and [match[2] for match in found] == [log_line(number) for number in range(end - len(found), end)]
            and len({len(match[1]) for match in found}) == 1
            and len(re.findall(r"^[^│\n]*api[^│\n]*│", screen, re.MULTILINE)) == 1
            and "scribble" not in screen
        )

    terminal.until(is_exact, f"the log up to line {end - 1}, beside the rail")


def scribble(terminal):
    Path(terminal.tmux_variable("pane_tty")).write_text("\x1b[7;41m\x1b[12;2Hscribble\x1b[14;90Hscribble")
    terminal.wait_for_text("scribble")


def test_tmux_shows_the_log_exactly_after_the_terminal_is_resized_stalled_or_drawn_on(comm_home, with_row):
    with_row(sys.executable, "-I", "-c", LOGS)
    terminal = Terminal(comm_home.parent, 140, 30, fork=True)
    try:
        terminal.wait_for_text("api")
        terminal.wait_until_joined()
        terminal.press("g")
        terminal.wait_for_text("line 39")
        terminal.press("Enter")
        terminal.wait_for_text("every other key")
        terminal.press("x")
        wait_for_exact_log(terminal, 80)

        dashboard = terminal.dashboard_pid()
        scribble(terminal)
        os.kill(dashboard, signal.SIGWINCH)  # as after shrinking and growing back
        wait_for_exact_log(terminal, 80)

        os.kill(dashboard, signal.SIGSTOP)
        scribble(terminal)
        os.kill(dashboard, signal.SIGCONT)
        wait_for_exact_log(terminal, 80)

        with blocked(terminal):
            terminal.press("x")
            keep_drawing(terminal, 140)
        wait_for_exact_log(terminal, 120)
    finally:
        terminal.close()
