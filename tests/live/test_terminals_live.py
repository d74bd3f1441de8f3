"""Real agents in plain terminals: in the list with no set-up, and true to the others once they have joined."""

from __future__ import annotations

import os
import signal
import time

import pytest

from tests.live.fake_api import BADLY, REFUSAL, REPLY, SLOWLY
from tests.machine import until

pytestmark = [pytest.mark.live, pytest.mark.timeout(240)]
quick = pytest.mark.quick
ESC = "\x1b"


CLAUDE = "claude --permission-mode default"


def escape(session):
    time.sleep(0.6)  # agents drop the keys of a dialog's first moment
    session.type(ESC)


@quick
@pytest.mark.parametrize("command", [CLAUDE, "codex", "codex --no-daemon"])
def test_session_when_it_never_joined_then_the_list_is_true_of_it(machine, set_up, command):
    api = set_up(command.split()[0])
    session = machine.plain(command)
    line = session.becomes("idle", handle=None, cwd=str(machine.project), tmux_pane="%0")
    machine.start()
    session.say("please make one")
    if "--no-daemon" in command:  # its log does not say that it asks
        session.becomes("working", "touch one", word="working?", needs_you=None)
    else:
        session.becomes("blocked", needs_you="blocked")
    session.shows("1. Yes")
    escape(session)
    session.becomes("idle")
    session.say("please ask me")
    session.becomes("blocked", needs_you="blocked")
    escape(session)
    session.becomes("idle")
    session.say(BADLY)
    session.shows(REFUSAL)
    session.becomes("error", REFUSAL)
    session.say(SLOWLY)
    until(api.streaming.is_set)
    session.becomes("working")
    escape(session)
    session.becomes("idle")
    if command != "codex":  # the shared server keeps a thread for a while
        os.kill(line["pid"], signal.SIGKILL)
        until(lambda: not machine.ask("tui.fleet")["sessions"])


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_trust_when_asked_in_a_plain_terminal_then_the_list_claims_nothing(machine, set_up, agent):
    set_up(agent, trusted=False)
    machine.plain(agent).shows("Trust this folder?")
    assert machine.listed()["sessions"] == []


@pytest.mark.parametrize("prompt", ["build it", "get a helper"])
def test_claude_when_work_goes_on_behind_its_turn_then_it_works(machine, set_up, prompt):
    set_up("claude")
    session = machine.plain(f"{CLAUDE} 'please {prompt}'")
    session.shows("still running" if prompt == "build it" else "background agent")
    session.becomes("working")
    (machine.project / "go").touch()
    session.becomes("done")


def test_claude_when_auto_mode_cannot_check_in_a_named_session_then_it_needs_you(machine, set_up):
    set_up("claude")
    session = machine.plain("claude --permission-mode auto --name parser 'please run the tests'")
    session.shows("Auto mode can't check")
    session.becomes("blocked", name="parser", needs_you="blocked")


@quick
def test_claude_when_joined_then_it_is_one_line_and_the_others_learn_of_its_dialog_and_its_error(machine, set_up):
    set_up("claude", hooks=True)
    machine.start()
    session = machine.plain(f"{CLAUDE} 'please join them'")
    session.becomes("done", handle="Api-box", evidence="session file")
    session.say("please make one")
    until(lambda: machine.entry().get("dialog") == "Allow Bash?")
    escape(session)
    until(lambda: "dialog" not in machine.entry())
    session.becomes("idle")
    session.say("please ask me")
    session.becomes("blocked", "Which colour")
    escape(session)
    session.becomes("idle")
    session.say(BADLY)
    session.becomes("error", REFUSAL, done=False, turn_by=None)
    session.say(SLOWLY)
    os.kill(session.becomes("working", turn_by="user")["session"]["pid"], signal.SIGKILL)
    session.becomes("ended")


def test_codex_when_joined_and_refused_then_its_hooks_alone_tell_the_others(machine, set_up):
    set_up("codex", hooks=True)
    session = machine.plain("sot-tui join; codex --no-daemon")
    session.shows("Hooks need review")
    assert machine.listed()["counts"]["needs_you"] == 0
    until(lambda: session.type("2") or "› 2." in session.text())
    session.type("\r")
    session.becomes("idle", handle="Api-box")
    session.say("please make one")
    session.becomes("blocked", "Allow Bash?")
    session.shows("1. Yes")
    escape(session)
    until(lambda: machine.entry()["state"] == "idle")


def test_copilot_when_it_never_joined_then_the_list_is_true_of_it(machine, set_up):
    set_up("copilot")
    session = machine.plain("copilot")
    session.shows("Do you trust")
    session.type("\r")
    session.shows("/ commands")
    session.becomes("idle")
    session.say("please make one")
    session.becomes("blocked", "touch one")
    session.shows("1. Yes")
    session.type("1")
    session.becomes("done", REPLY)
    session.say(BADLY)
    session.becomes("error", REFUSAL)


@pytest.mark.parametrize(
    ("command", "ready"),
    [("gemini --skip-trust", "Type your message"), ("pi", "128k"), ("opencode --standalone", "Sonnet")],
)
def test_agent_when_it_only_keeps_a_log_then_it_is_listed_from_its_first_prompt(machine, set_up, command, ready):
    set_up(command.split()[0])
    machine.start()
    session = machine.plain(command)
    session.shows(ready)
    session.say("tidy the parser")
    assert session.becomes("done", REPLY, needs_you="done")["title"]
    session.say(BADLY)
    session.becomes("error", REFUSAL)
