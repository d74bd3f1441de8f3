"""Real agents in plain terminals: in the list with no set-up, and true to the others once they have joined."""

import os
import signal
import time

import pytest

from tests.support.polling import until
from tests.system.live.fake_api import FAILING_PROMPT, REFUSAL, REPLY, SLOW_PROMPT

pytestmark = [pytest.mark.live, pytest.mark.timeout(240)]
ESC = "\x1b"


CLAUDE = "claude --permission-mode default"


def escape(session):
    time.sleep(0.6)  # agents drop the keys of a dialog's first moment
    session.type(ESC)


@pytest.mark.parametrize("command", [CLAUDE, "codex", "codex --no-daemon"])
def test_list_is_accurate_for_a_session_that_never_joined(machine, set_up, command):
    api = set_up(command.split()[0])
    session = machine.start_in_tmux(command)
    line = session.wait_for_state("idle", handle=None, cwd=str(machine.project), tmux_pane="%0")
    machine.start()
    session.submit_prompt("please make one")
    if "--no-daemon" in command:  # its log says neither that it asks nor what a script is about to run
        session.wait_for_state("working", "running, or asking to run", word="working?", needs_you=None)
    else:
        session.wait_for_state("blocked", needs_you="blocked")
    session.wait_for_text("1. Yes")
    escape(session)
    session.wait_for_state("idle")
    if command == CLAUDE:  # Codex's question does not stop its turn
        session.submit_prompt("please ask me")
        session.wait_for_state("blocked", needs_you="blocked")
        escape(session)
        session.wait_for_state("idle")
    session.submit_prompt(FAILING_PROMPT)
    session.wait_for_text(REFUSAL)
    session.wait_for_state("error", REFUSAL)
    session.submit_prompt(SLOW_PROMPT)
    until(api.streaming.is_set)
    session.wait_for_state("working")
    escape(session)
    session.wait_for_state("idle")
    if command != "codex":  # the shared server keeps a thread for a while
        os.kill(line["pid"], signal.SIGKILL)
        until(lambda: not machine.ask("tui.fleet")["sessions"])


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_list_claims_nothing_about_a_trust_question_in_a_plain_terminal(machine, set_up, agent):
    set_up(agent, trusted=False)
    machine.start_in_tmux(agent).wait_for_text("Trust this folder?")
    assert machine.list_json()["sessions"] == []


@pytest.mark.parametrize("prompt", ["build it", "get a helper"])
def test_claude_shows_as_working_while_background_work_continues(machine, set_up, prompt):
    set_up("claude")
    session = machine.start_in_tmux(f"{CLAUDE} 'please {prompt}'")
    session.wait_for_text("still running" if prompt == "build it" else "background agent")
    session.wait_for_state("working")
    (machine.project / "go").touch()
    session.wait_for_state("done")


def test_named_claude_session_needs_the_user_if_auto_mode_cannot_check(machine, set_up):
    set_up("claude")
    session = machine.start_in_tmux("claude --permission-mode auto --name parser 'please run the tests'")
    session.wait_for_text("Auto mode can't check")
    session.wait_for_state("blocked", name="parser", needs_you="blocked")


def test_joined_claude_is_one_line_and_others_learn_of_its_dialog_and_its_error(machine, set_up):
    set_up("claude", hooks=True)
    machine.start()
    session = machine.start_in_tmux(f"{CLAUDE} 'please join them'")
    session.wait_for_state("done", handle="Api-box", evidence="session file")
    session.submit_prompt("please make one")
    until(lambda: machine.entry().get("dialog") == "Allow Bash?")
    escape(session)
    until(lambda: "dialog" not in machine.entry())
    session.wait_for_state("idle")
    session.submit_prompt("please ask me")
    session.wait_for_state("blocked", "Which colour")
    escape(session)
    session.wait_for_state("idle")
    session.submit_prompt(FAILING_PROMPT)
    session.wait_for_state("error", REFUSAL, done=False, turn_by=None)
    session.submit_prompt(SLOW_PROMPT)
    os.kill(session.wait_for_state("working", turn_by="user")["session"]["pid"], signal.SIGKILL)
    session.wait_for_state("ended")


def test_hooks_alone_tell_the_others_that_a_joined_codex_was_refused(machine, set_up):
    set_up("codex", hooks=True)
    session = machine.start_in_tmux("sot-tui join; codex --no-daemon")
    session.wait_for_text("Hooks need review")
    assert machine.list_json()["counts"]["needs_you"] == 0
    until(lambda: session.type("2") or "› 2." in session.text())
    session.type("\r")
    session.wait_for_state("idle", handle="Api-box")
    session.submit_prompt("please make one")
    session.wait_for_state("blocked", "Allow Bash?")
    session.wait_for_text("1. Yes")
    escape(session)
    until(lambda: machine.entry()["state"] == "idle")


def test_list_is_accurate_for_a_copilot_that_never_joined(machine, set_up):
    set_up("copilot")
    session = machine.start_in_tmux("copilot")
    session.wait_for_text("Do you trust")
    session.type("\r")
    session.wait_for_text("/ commands")
    session.wait_for_state("idle")
    session.submit_prompt("please make one")
    session.wait_for_state("blocked", "touch one")
    session.wait_for_text("1. Yes")
    session.type("1")
    session.wait_for_state("done", REPLY)
    session.submit_prompt(FAILING_PROMPT)
    session.wait_for_state("error", REFUSAL)


@pytest.mark.parametrize(
    ("command", "ready"),
    [("gemini --skip-trust", "Type your message"), ("pi", "(auto)"), ("opencode --standalone", "Anthropic")],
)
def test_agent_that_only_keeps_a_log_is_listed_from_its_first_prompt(machine, set_up, command, ready):
    set_up(command.split()[0])
    machine.start()
    session = machine.start_in_tmux(command)
    session.wait_for_text(ready)
    session.submit_prompt("tidy the parser")
    assert session.wait_for_state("done", REPLY, needs_you="done")["title"]
    session.submit_prompt(FAILING_PROMPT)
    session.wait_for_state("error", REFUSAL)
