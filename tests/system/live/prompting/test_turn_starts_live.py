"""What a real Codex server says about a turn in the moment after it has begun."""

import os
from contextlib import closing

import pytest

from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.comm.home import get_current_comm_home
from tests.support.polling import until
from tests.system.live.prompted_agent import PromptedAgent

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]

TURNS = 40
"""On a busy machine, the server lists about one new turn in three as interrupted for a moment."""


def run_turn(server, thread_id, text):
    """Start a turn, and return the first status other than running that the client reports for a new turn."""
    earlier = {turn.id for turn in server.fetch_latest_turns(thread_id)}
    assert server.start_turn_if_idle(thread_id, text, text)

    def find_new_turn():
        turns = server.fetch_latest_turns(thread_id) or []
        return next((turn for turn in turns if turn.id not in earlier), None)

    return until(find_new_turn, pause=0.001, max_pause=0.01).status


def test_turn_that_has_just_begun_is_not_taken_for_an_interrupted_one(machine, set_up):
    codex = PromptedAgent(machine, set_up, "codex", "row")
    thread_id = codex.line()["session"]["session_id"]
    with closing(SessionScanner(get_current_comm_home(), os.environ, "")) as scanner:
        until(lambda: scanner.scan_sessions() and scanner.servers, codex.describe)
        [server] = scanner.servers.values()
        for number in range(TURNS):
            assert run_turn(server, thread_id, f"prompt-{number}") == "completed"
