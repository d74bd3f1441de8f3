"""A key that is pressed at a frozen picture must not answer a question that came later."""

import time

import pytest

from sot_tui.screens.terminals.question import READ_SECS
from tests.answers.conftest import claude, machine
from tests.answers.scripted_claude import answer_socket_path
from tests.dashboard.windows.conftest import blocked, keep_drawing
from tests.support.e2e.fixtures import open_dashboard
from tests.support.polling import until, until_listening

__all__ = ["claude", "machine", "open_dashboard"]
pytestmark = pytest.mark.e2e


def test_number_is_refused_for_a_question_that_came_while_the_terminal_was_blocked(machine, claude, open_dashboard):
    terminal = open_dashboard(120, 40)
    until_listening(answer_socket_path(machine))
    with blocked(terminal):
        keep_drawing(terminal)
        hook = claude.ask()
        until(machine.answerable_requests)
        time.sleep(2)  # for the list to show it
        terminal.press("Space")
        time.sleep(2 + READ_SECS)
        terminal.press("1")
        time.sleep(2)  # for a wrong answer to arrive
        assert not hook.has_finished()
    terminal.wait_for_text("make clean")
    time.sleep(1)
    terminal.answer("make clean", "1")
    assert hook.decision()["behavior"] == "allow"
