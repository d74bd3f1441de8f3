"""Real agents told of their mail without a key."""

from __future__ import annotations

import time

import pytest

from sot_tui.session.announced_mail import NOTICE
from tests.live.fake_api import REPLY, SLOWLY, Call
from tests.machine import until

pytestmark = pytest.mark.live
quick = pytest.mark.quick
ESC = "\x1b"
AT_THE_END = "New sot-comm mail for"
QUIET_SECS = 4.0
"""Longer than a notice takes; that none comes can only be waited for."""


def notices(one):
    return one.api.heard(NOTICE) + one.api.heard(AT_THE_END)


def at_rest(one):
    until(lambda: (one.line() or {}).get("state") in {"idle", "done"}, one.text)


@pytest.mark.parametrize(
    "words",
    [
        pytest.param("claude terminal", marks=quick),
        pytest.param("codex row", marks=quick),
        "codex terminal",
        "codex terminal --no-daemon",
        "copilot terminal --experimental",
    ],
)
def test_mail_when_the_session_is_idle_asks_or_was_stopped_then_each_batch_is_told_once(machine, session, words):
    one = session(*words.split())
    one.api.calls.pop("run comm-poll.sh", None)
    one.say("hello")
    until(lambda: one.api.heard("hello"))
    at_rest(one)
    draft = "" if "--no-daemon" in words else "half a thought"  # `codex queue` waits for a draft to go
    one.type(draft)
    machine.mail()
    until(lambda: notices(one) == 1, lambda: one.text() + machine.run("explain", "@Api-box"))
    at_rest(one)
    assert "once its turn is over" in machine.run("explain", "@Api-box")
    one.say(", make one")
    one.shows("1. Yes")
    assert one.api.heard(f"{draft}, make one")
    machine.mail()
    time.sleep(QUIET_SECS)
    one.type("1")
    until(lambda: notices(one) == 2, one.text)
    at_rest(one)
    one.say(SLOWLY)
    until(one.api.streaming.is_set)
    machine.mail()
    for _ in range(2 if "copilot" in words else 1):
        time.sleep(0.4)
        one.type(ESC)
    at_rest(one)
    turns = len(one.api.asked)
    time.sleep(QUIET_SECS)
    assert (len(one.api.asked), notices(one)) == (turns, 2)
    one.type("\x15")
    one.say("make one more")
    one.shows("1. Yes")
    time.sleep(0.6)
    one.type("1")
    until(lambda: notices(one) == 3, one.text)
    time.sleep(QUIET_SECS)
    assert notices(one) == 3
    assert "Blocked by hook" not in one.text()


def test_row_when_a_draft_holds_the_typed_line_back_then_the_bell_rings_after_a_minute(machine, session):
    row = session("claude", "row")
    row.type("half a thought")
    machine.mail()
    time.sleep(55)
    assert not notices(row)
    until(lambda: notices(row), row.text)
    at_rest(row)
    row.shows("half a thought")
    turns = len(row.api.asked)
    row.type("\x15")
    time.sleep(2 * QUIET_SECS)
    assert len(row.api.asked) == turns


def test_gemini_when_its_next_turn_begins_then_it_is_told(machine, set_up):
    api = set_up("gemini", hooks=True)
    row = machine.row("gemini")
    row.answer("1")
    row.shows("Type your message")
    row.becomes("idle")
    machine.mail()
    row.say("hello")
    until(lambda: api.heard(NOTICE), row.text)


def test_sandbox_when_the_rules_stand_then_only_the_bare_verbs_get_out(machine, session, monkeypatch):
    config = machine.home / ".codex/config.toml"
    monkeypatch.setenv("SOT_COMM_SELF_FILE", str(machine.home / "of-the-starter"))
    one = session("codex", "terminal", "--sandbox", "read-only")
    fake = machine.project / "sot-tui"
    fake.write_text(f"#!/bin/sh\ntouch {config}.out")
    fake.chmod(0o755)
    lines = ("sot-tui join --name own", "X=1 sot-tui join --name no", "./sot-tui join", "sot-tui leave")
    for number, line in enumerate(lines, 1):
        one.api.calls[f"step {number}"] = Call("exec_command", {"cmd": line, "login": False})
        one.say(f"step {number}")
        until(lambda number=number: one.api.heard("function_call_output") == number, one.text)
        time.sleep(1)
    assert (bool(machine.entry("own")), bool(machine.entry("no"))) == (True, False), one.api.asked[-1]["input"][-14:]
    assert not config.with_suffix(".toml.out").exists()
    assert (machine.home / "of-the-starter").read_text().startswith("Api-box")


def test_bell_when_the_folder_changes_or_another_session_speaks_then_it_still_rings_for_its_own(machine, session):
    one = session("claude")
    (machine.project / "below").mkdir()
    one.api.calls["go below"] = Call("Bash", {"command": "cd below"})
    one.say("go below")
    one.becomes("done")
    other = machine.plain("claude --permission-mode default hello")
    other.shows(REPLY)
    time.sleep(QUIET_SECS)
    machine.mail()
    one.shows("New mail")
    until(lambda: notices(one))
    one.say("/clear")
    time.sleep(QUIET_SECS)
    assert "New mail" not in one.text() + other.text()
    one.say(SLOWLY)
    until(one.api.streaming.is_set)
    one.shows(REPLY)
    one.type(ESC)
    one.shows("Interrupted")
    machine.mail()
    one.say("/clear")
    time.sleep(QUIET_SECS)
    assert "New mail" not in one.text()


def test_codex_when_its_terminal_is_closed_then_no_turn_begins_and_the_handle_is_free_later(machine, session):
    one = session("codex")
    one.say("hello")
    one.becomes("done")
    one.tmux("kill-server")
    time.sleep(1)
    machine.mail()
    time.sleep(30)
    until(lambda: not list(machine.home.glob(".codex/thread-writer-locks/0*.lock")))
    assert not notices(one)
