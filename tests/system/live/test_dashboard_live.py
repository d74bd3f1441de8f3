"""Real agents and the dashboard in a real terminal: everything is done by a person's keys."""

import json
import time

import pytest

from tests.support.polling import until
from tests.system.live.fake_api import REPLY

pytestmark = [pytest.mark.live, pytest.mark.timeout(240)]


def say(terminal, words):
    terminal.type(words)
    terminal.wait_for_text(words)
    time.sleep(0.3)  # to Codex an Enter right behind a text is a line of a paste
    terminal.press("Enter")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_agent_when_started_answered_watched_ended_and_run_again_by_keys(machine, set_up, open_dashboard, agent):
    api = set_up(agent, trusted=False, hooks=True)
    terminal = open_dashboard(120, 40)
    terminal.press("n")
    terminal.wait_for_text("^s start")
    terminal.press("BTab")
    terminal.type(str(machine.project))
    terminal.wait_for_text(str(machine.project))
    if agent == "codex":
        terminal.press("Tab", "Tab", "Right")
        terminal.wait_for_text("● Codex")
    terminal.press("C-s")
    terminal.wait_for_text("1 asks")
    terminal.answer("Trust this folder?", "2" if agent == "claude" else "1")
    if agent == "codex":
        terminal.answer("Trust all and continue", "2")
    terminal.wait_for_text(f"○ {'Codex' if agent == 'codex' else 'Claude Code'}")
    terminal.wait_for_text("Idle")

    terminal.press("Enter")
    terminal.wait_for_text("back to the list")
    say(terminal, "watch this turn")
    until(lambda: "watch this turn" in json.dumps(api.requests))
    until(lambda: machine.entry().get("state") == "idle", terminal.text)
    assert machine.list_json()["counts"]["needs_you"] == 0, "a turn that was watched to its end is seen"

    say(terminal, "please make one")
    terminal.press("C-]")
    terminal.answer("touch one", "1")
    terminal.wait_for_text("✓ watch this turn")
    terminal.wait_for_text("Finished")
    assert (machine.project / "one").exists()

    terminal.press("Enter")
    terminal.wait_for_text("back to the list")
    terminal.tmux("resize-window", "-x", "80", "-y", "24")
    until(lambda: machine.ask("pty.screen", workspace_id=machine.entry()["workspace_id"]).get("rows") == 20)
    say(terminal, "/exit")
    terminal.wait_for_text("a runs it again")
    terminal.press("F12", "a")  # until a pause or a leave key, keys count as meant for the closed terminal
    terminal.wait_for_text("enter type")
    terminal.press("Enter")
    terminal.wait_for_text(REPLY)


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_first_dashboard_lists_a_running_session_and_enter_says_where_it_is(machine, set_up, open_dashboard, agent):
    set_up(agent)
    machine.start_in_tmux(f"{agent} 'please make one'").wait_for_text("1. Yes")
    terminal = open_dashboard()
    terminal.wait_for_text("1 asks")
    terminal.press("Space", "Enter")
    terminal.wait_for_text("runs in tmux 0:0. To attach: tmux -S")  # the dashboard is in another tmux server
