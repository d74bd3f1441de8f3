"""Real agents and the dashboard in a real terminal: everything is done by a person's keys."""

from __future__ import annotations

import json
import time

import pytest

from tests.live.stand_in import REPLY
from tests.machine import until

pytestmark = [pytest.mark.live, pytest.mark.timeout(240)]
quick = pytest.mark.quick
ESC = "\x1b"


def shown(terminal, words):
    until(lambda: terminal.says(words), lambda: f"it never showed {words!r}\n{terminal.text()}")


def answer(terminal, words, key):
    shown(terminal, words)
    shown(terminal, "type the number")
    time.sleep(0.7)  # neither the dashboard nor an agent takes a key in a dialog's first moment
    terminal.press(key)


def say(terminal, words):
    terminal.type(words)
    shown(terminal, words)
    time.sleep(0.3)  # to Codex an Enter right behind a text is a line of a paste
    terminal.press("Enter")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_agent_when_started_answered_watched_ended_and_run_again_by_keys(machine, set_up, open_dashboard, agent):
    api = set_up(agent, trusted=False, hooks=True)
    terminal = open_dashboard()
    terminal.press("n")
    shown(terminal, "start a row")
    terminal.type(str(machine.project))
    shown(terminal, f"folder {machine.project}")
    if agent == "codex":
        terminal.press("Tab", "Right")
        shown(terminal, "● Codex")
    terminal.press("C-s")
    shown(terminal, "1 needs you")
    answer(terminal, "Trust this folder?", "2" if agent == "claude" else "1")
    if agent == "codex":
        answer(terminal, "Trust all and continue", "2")
    shown(terminal, "done Api-box" if agent == "claude" else "idle Api-box")

    terminal.press("Enter")
    shown(terminal, "^] leave")
    say(terminal, "watch this turn")
    until(lambda: "watch this turn" in json.dumps(api.asked))
    until(lambda: machine.entry().get("state") == "idle", terminal.text)
    assert machine.listed()["counts"]["needs_you"] == 0, "a turn that was watched to its end is seen"

    say(terminal, "please make one")
    terminal.press("C-]")
    answer(terminal, "touch one", "1")
    shown(terminal, "done Api-box")
    assert (machine.project / "one").exists()

    terminal.press("Enter")
    shown(terminal, "^] leave")
    terminal.tmux("resize-window", "-x", "80", "-y", "24")
    shown(terminal, "ready · 80x")
    say(terminal, "/exit")
    shown(terminal, "it exited with 0")
    terminal.press("a")
    shown(terminal, "Run row 'Api' again?")
    terminal.press("Enter")
    shown(terminal, "ready · ")
    terminal.press("Enter")
    shown(terminal, REPLY)


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_first_dashboard_when_a_session_runs_already_then_it_is_there_and_enter_says_where(
    machine, set_up, open_dashboard, agent
):
    set_up(agent)
    machine.plain(f"{agent} 'please make one'").shows("1. Yes")
    terminal = open_dashboard()
    shown(terminal, "1 needs you")
    terminal.press("Space", "Enter")
    shown(terminal, "type to it where it runs:")
    shown(terminal, "in tmux pane %0, terminal pts/")
