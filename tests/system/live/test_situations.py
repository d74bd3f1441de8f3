"""Each situation of a turn, for Claude Code and Codex, in our terminals and in plain tmux, with and without set-up."""

import os
import time

import pytest

from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.system.live.fake_api import FAILING_PROMPT, REFUSAL, REPLY, SLOW_PROMPT, ToolCall

pytestmark = [
    pytest.mark.live,
    pytest.mark.timeout(400),
    pytest.mark.parametrize("setup", ["bare", "set-up"]),
    pytest.mark.parametrize("place", ["row", "tmux"]),
]


@pytest.fixture
def start(machine, set_up, monkeypatch, place, setup):
    """Return a function that starts an agent and waits for its free prompt. The stand-in is the result's `api`."""
    monkeypatch.setenv("PATH", os.path.dirname(COMMAND), prepend=":")

    def start_agent(agent, mode="default"):
        api = set_up(agent)
        if setup == "set-up":
            machine.run("setup", "--yes")
        machine.write("../config/sot/agents/claude.toml", f'start = ["--permission-mode", "{mode}"]')
        machine.start()
        command = f"claude --permission-mode {mode}" if agent == "claude" else agent
        session = machine.start_row(agent) if place == "row" else machine.start_in_tmux(command)
        session.api = api
        until(lambda: "Hooks need review" in session.text() or (session.line() or {}).get("session"), session.text)
        if "Hooks need review" in session.text():
            until(lambda: session.type("2") or time.sleep(0.5) or "› 2." in session.text())
            session.type("\r")
        session.wait_for_state("idle", needs_you=None)
        return session

    return start_agent


def escape(session):
    time.sleep(0.6)  # agents drop the keys of a dialog's first moment
    session.type("\x1b")


def mark_as_seen(machine, session):
    line = session.line()
    key = line["handle"] or (f"row:{line['row']}" if line["row"] else f"session:{line['agent']}:{line['session_id']}")
    assert machine.run_engine_command("clear_done", handle=key)["good"]


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_list_shows_whether_a_turn_finishes_asks_is_stopped_or_fails(machine, topic, start, agent):
    session = start(agent)
    session.submit_prompt("tidy the parser")
    assert "tidy the parser" in session.wait_for_state("done", REPLY, needs_you="done")["title"]
    until(lambda: any(REPLY in body for body in topic.bodies), lambda: topic.bodies)
    machine.stop()
    machine.start()
    session.wait_for_state("done", REPLY)
    mark_as_seen(machine, session)
    session.wait_for_state("idle", REPLY, needs_you=None)
    machine.stop()
    machine.start()
    session.wait_for_state("idle", REPLY, needs_you=None)

    session.submit_prompt("/rename parser work")
    session.wait_for_state("idle", title="parser work")
    session.submit_prompt("please make one")
    assert "bash -lc" not in session.wait_for_state("blocked", "touch one", needs_you="blocked")["summary"]
    session.wait_for_text("1. Yes")
    escape(session)
    session.wait_for_state("idle", needs_you=None)

    if agent == "claude":  # Codex's question does not stop its turn
        session.submit_prompt("please ask me")
        session.wait_for_state("blocked", "Which colour shall it be?", needs_you="blocked")
        escape(session)
        session.wait_for_state("idle", needs_you=None)

    session.submit_prompt(SLOW_PROMPT)
    until(session.api.streaming.is_set)
    session.wait_for_state("working")
    escape(session)
    session.wait_for_state("idle", needs_you=None)

    session.submit_prompt(FAILING_PROMPT)
    session.wait_for_state("error", REFUSAL, needs_you="error")
    until(lambda: any(REFUSAL in body for body in topic.bodies), lambda: topic.bodies)
    assert [sum(words in body for body in topic.bodies) for words in (REPLY, REFUSAL)] == [1, 1], topic.bodies


def test_claude_counts_as_working_for_a_helper_but_not_for_a_server_or_a_menu(machine, start):
    server = "python3 -u -m http.server --bind 127.0.0.1 0 >served"
    session = start("claude")
    session.submit_prompt("please get a helper")
    session.wait_for_text("background agent")
    session.wait_for_state("working")
    (machine.project / "go").touch()
    session.wait_for_state("done", REPLY)

    session.api.calls["serve it"] = ToolCall("Bash", {"command": "sh wait", "run_in_background": True})
    (machine.project / "wait").write_text(server)
    session.submit_prompt("please serve it")
    line = session.wait_for_state("done", "serving on port", needs_you="done")
    assert f"port {line['summary'].split()[-1]} " in (machine.project / "served").read_text()

    mark_as_seen(machine, session)
    session.submit_prompt("/model")
    session.wait_for_text("Sonnet")
    until(lambda: any('"dialog open"' in path.read_text() for path in machine.home.glob(".claude/sessions/*.json")))
    listed = machine.list_json()
    (line,) = (line for line in (*listed["agents"], *listed["sessions"]) if line["session"])
    assert line["state"] == "idle", line


def test_claude_needs_the_user_if_auto_mode_cannot_check(start):
    session = start("claude", "auto")
    session.submit_prompt("please run the tests")
    session.wait_for_text("Auto mode can't check")
    session.wait_for_state("blocked", needs_you="blocked")
