"""A real agent's question is pushed and answered while the hosting dashboard's terminal is blocked.

`BLOCK_SECS=120 pytest -s` shows the times for a longer block.
"""

import os
import time

import pytest

from tests.answers.questions.conftest import phone, server
from tests.dashboard.windows.conftest import blocked, keep_drawing
from tests.support.polling import until
from tests.system.live.agent_setup import COLOURS
from tests.system.live.fake_api import ToolCall

__all__ = ["phone", "server"]
BLOCK_SECS = float(os.environ.get("BLOCK_SECS", "5"))
pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]


def test_question_is_pushed_and_answered_elsewhere_while_the_hosts_terminal_is_blocked(
    machine, phone, set_up, open_dashboard, monkeypatch
):
    api = set_up("claude", hooks=True)
    machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
    host = open_dashboard(120, 40)
    until(lambda: machine.ask("ping"))
    monkeypatch.setattr(machine, "start", lambda: None)  # the dashboard hosts, and no daemon
    agent = machine.start_row("claude")
    agent.wait_for_state("idle")
    second = open_dashboard(120, 40)

    def ask_and_answer(word):
        question = {**COLOURS, "question": f"Colour of {word}?", "multiSelect": False}
        api.calls[f"paint {word}"] = ToolCall("AskUserQuestion", {"questions": [question]})
        agent.submit_prompt(f"paint {word}")
        prompted = time.monotonic()
        phone.wait_for_push(f"Colour of {word}?")
        pushed = time.monotonic()
        second.wait_for_text("1 asks")
        second.press("Space")
        second.answer(f"Colour of {word}?", "1")
        answered = time.monotonic()
        until(lambda: api.count_in_last_turn(f'{word}?\\"=\\"Red'), agent.text)
        heard = time.monotonic()
        print(f"{word}: pushed after {pushed - prompted:.2f} s, answer arrived after {heard - answered:.2f} s")  # noqa: T201
        until(lambda: agent.line()["state"] in {"done", "idle"})

    ask_and_answer("warmup")
    ask_and_answer("unblocked")
    with blocked(host):
        keep_drawing(host)
        time.sleep(BLOCK_SECS)
        ask_and_answer("blocked")
    host.press("?")
    host.wait_for_text("Keys in")
