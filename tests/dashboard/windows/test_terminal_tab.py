"""The title and status (OSC 7501) that the dashboard sends to the terminal around it."""

import base64
import io
import os
import re
import signal
import sys
from pathlib import Path

import pexpect
import pytest

from sot_tui.agents import report
from sot_tui.screens.terminal_tab import NO_STATUS, TabStatusReport, TabTitleAndStatus, TerminalTabUpdater
from tests.support.e2e.terminal import Terminal
from tests.support.polling import until
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e

ASKS = {"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"}
WORKS = {"state": "working", "summary": "building"}
CLEAR = ("clear", "")


class OuterTerminal:
    """A pseudo-terminal that keeps all that a program sends to it."""

    def __init__(self, *argv):
        environ = {**os.environ, "SOT_SELF_HOST": "box", "TERM": "xterm-256color", "LC_ALL": "C.UTF-8"}
        environ.pop("TMUX", None)
        self.child = pexpect.spawn(argv[0], list(argv[1:]), dimensions=(30, 100), env=environ)
        self._log = self.child.logfile_read = io.BytesIO()

    def output(self):
        while self.child.expect([r".+", pexpect.TIMEOUT, pexpect.EOF], timeout=0.05) == 0:
            pass
        return self._log.getvalue().decode(errors="replace")

    def reports(self):
        found = re.findall(r"\x1b\]7501;state=(\w+):app=sot-tui(?::msg=([\w+/=]+))?\x1b\\", self.output())
        return [(state, base64.b64decode(message).decode()) for state, message in found]

    def titles(self):
        return re.findall(r"\x1b\]2;(.*?)\x07", self.output())

    def until_state(self, state):
        until(lambda: [found for found, _ in self.reports()[-1:]] == [state], self.reports)
        return self.reports()[-1][1]


@pytest.fixture
def outer():
    opened = []
    yield lambda *argv: opened.append(OuterTerminal(*argv)) or opened[-1]
    for terminal in opened:
        terminal.child.close(force=True)


def write_settings(text):
    path = Path(os.environ["XDG_CONFIG_HOME"], "sot/tui.toml")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


def test_tab_gets_each_state_once_and_is_cleared_for_an_editor_and_at_exit(comm_home, outer):
    write_settings("""editor = "sh -c 'echo EDITING; read line' sh"\n""")
    put_entries(comm_home, anna=WORKS)
    terminal = outer(sys.executable, "-m", "sot_tui")
    assert terminal.until_state("working") == "1 working"
    put_entries(comm_home, anna={"state": "idle"})
    assert terminal.until_state("idle") == "Nobody needs you"
    put_entries(comm_home, anna={"state": "done", "done": True})
    assert terminal.until_state("done") == "1 needs you · anna: it has finished"
    put_entries(comm_home, **{"bo\x1b]0;evil\x07": ASKS})
    question = terminal.until_state("blocked")
    assert question.startswith("2 need you · bo")
    assert question.isprintable()
    put_entries(comm_home, carl=WORKS)
    until(lambda: terminal.titles()[-1] == "sot box: 2 need you, 1 working", terminal.titles)
    assert [state for state, _ in terminal.reports()] == ["working", "idle", "done", "blocked"]

    terminal.child.send(",")
    until(lambda: "EDITING" in terminal.output())
    assert (terminal.reports()[-1], terminal.titles()[-1]) == (CLEAR, "")
    terminal.child.send("\n")
    assert terminal.until_state("blocked") == question
    assert terminal.titles()[-1] == "sot box: 2 need you, 1 working"

    write_settings("tab_status = false\n")
    terminal.until_state("clear")
    write_settings("")
    terminal.until_state("blocked")

    terminal.child.kill(signal.SIGTERM)
    terminal.child.expect(pexpect.EOF, timeout=60)
    assert terminal.reports()[4:] == [CLEAR, ("blocked", question)] * 2 + [CLEAR]
    assert re.findall(r"\x1b\[(2[23]);0t", terminal.output()) == ["22", "23", "22", "23"], "saved and restored"
    titles = terminal.titles()
    assert all(map(str.__ne__, titles, titles[1:], strict=False))


def test_tab_status_reaches_the_outer_terminal_through_tmux(comm_home, outer):
    put_entries(comm_home, anna=WORKS)
    pane = Terminal(comm_home.parent, fork=True)
    try:
        pane.tmux("set", "-g", "allow-passthrough", "on")
        terminal = outer("tmux", "-S", pane.tmux_variable("socket_path"), "attach")

        def is_passed_on():  # tmux drops a report that meets a redraw, such as the one after attaching
            for state, title in ((WORKS, "nobody needs you, 1 working"), (ASKS, "1 needs you")):
                put_entries(comm_home, anna=state)
                pane.until(lambda title=title: pane.tmux_variable("pane_title") == f"sot box: {title}", title)
            return ("blocked", "1 needs you · anna: it is waiting for your answer") in terminal.reports()

        pane.until(is_passed_on, "a report outside tmux")
    finally:
        pane.close()


@pytest.mark.parametrize(("environ", "count"), [({"TMUX": "/tmp/tmux,1,0"}, 2), ({}, 1)])
def test_status_is_repeated_only_in_tmux_when_the_pane_is_shown_again(environ, count):
    written = []
    tab = TerminalTabUpdater(written.append, environ)
    tab.take_over_title_and_status()
    tab.set_title_and_status(TabTitleAndStatus("sot", NO_STATUS))
    tab.resend_status_in_tmux()
    tab.set_title_and_status(TabTitleAndStatus("sot", TabStatusReport("blocked")))
    tab.resend_status_in_tmux()
    assert re.findall(r"7501;state=(\w+)", "".join(written)) == ["blocked"] * count


def test_report_of_a_dashboard_in_a_listed_terminal_does_not_need_the_user():
    written = []
    tab = TerminalTabUpdater(written.append, {})
    tab.take_over_title_and_status()
    tab.set_title_and_status(TabTitleAndStatus("", TabStatusReport("blocked", "1 needs you")))
    payload = written[-1].removeprefix("\x1b]7501;").removesuffix("\x1b\\")
    assert report.apply_osc_status_report(report.NO_REPORT, payload, 1.0) == report.NO_REPORT
    assert report.apply_osc_status_report(report.NO_REPORT, payload.replace("sot-tui", "codex"), 1.0).is_blocked
