"""Real agents told of their mail without a key."""

import json
import time

import pytest

from sot_tui.comm.notice_claims import NOTICE
from tests.support.polling import until
from tests.system.live.agent_setup import call_tool
from tests.system.live.fake_api import REPLY, SLOW_PROMPT, ToolCall

pytestmark = pytest.mark.live
ESC = "\x1b"
AT_THE_END = "New sot-comm mail for"
QUIET_SECS = 4.0
"""Longer than a notice takes; that none comes can only be waited for."""


def notices(one):
    return one.api.count_in_last_turn(NOTICE) + one.api.count_in_last_turn(AT_THE_END)


def at_rest(one):
    until(lambda: (one.line() or {}).get("state") in {"idle", "done"}, one.text)


@pytest.mark.parametrize(
    "words",
    [
        "claude terminal",
        "codex row",
        "codex terminal",
        "codex terminal --no-daemon",
        "copilot terminal --experimental",
    ],
)
def test_each_mail_batch_is_announced_once_to_an_idle_asking_or_stopped_session(machine, session, words):
    one = session(*words.split())
    one.api.calls.pop("run comm-poll.sh", None)
    one.submit_prompt("hello")
    until(lambda: one.api.count_in_last_turn("hello"))
    at_rest(one)
    draft = "" if "--no-daemon" in words else "half a thought"  # `codex queue` waits for a draft to go
    one.type(draft)
    machine.send_mail()
    until(lambda: notices(one) == 1, lambda: one.text() + machine.run("explain", "@Api-box"))
    at_rest(one)
    has_server = words in {"codex row", "codex terminal"}
    assert ("also during a turn" if has_server else "once its turn is over") in machine.run("explain", "@Api-box")
    # This model never polls, so a server follows each notice within a turn by one after it.
    per_batch = 2 if has_server else 1
    one.submit_prompt(", make one")
    one.wait_for_text("1. Yes")
    assert one.api.count_in_last_turn(f"{draft}, make one")
    machine.send_mail()
    time.sleep(QUIET_SECS)
    one.type("1")
    until(lambda: notices(one) == 1 + per_batch, one.text)
    at_rest(one)
    one.submit_prompt(SLOW_PROMPT)
    until(one.api.streaming.is_set)
    machine.send_mail()
    for _ in range(2 if "copilot" in words else 1):
        time.sleep(0.4)
        one.type(ESC)
    at_rest(one)
    turns = len(one.api.requests)
    time.sleep(QUIET_SECS)
    assert (len(one.api.requests), notices(one)) == (turns, 1 + per_batch)
    one.type("\x15")
    one.submit_prompt("make one more")
    one.wait_for_text("1. Yes")
    time.sleep(0.6)
    one.type("1")
    until(lambda: notices(one) == 1 + 2 * per_batch, one.text)
    time.sleep(QUIET_SECS)
    assert notices(one) == 1 + 2 * per_batch
    assert "Blocked by hook" not in one.text()


def test_mail_is_announced_by_hook_if_a_draft_blocks_the_typed_line(machine, session):
    row = session("claude", "row")
    row.type("half a thought")
    row.wait_for_text("half a thought")
    machine.send_mail()
    until(lambda: notices(row), row.text)
    at_rest(row)
    row.wait_for_text("half a thought")
    turns = len(row.api.requests)
    row.type("\x15")
    time.sleep(2 * QUIET_SECS)
    assert len(row.api.requests) == turns


def start_codex_without_hooks(machine, set_up):
    api = set_up("codex")
    row = machine.start_row("codex", task="hello")
    row.api = api
    row.wait_for_state("done")
    return row


def test_busy_codex_reads_its_mail_within_the_users_turn_without_hooks(machine, set_up):
    row = start_codex_without_hooks(machine, set_up)
    poll = call_tool("codex", "poll")
    step = ToolCall("exec_command", {"cmd": "sleep 0.3"})

    def work_until_mail_is_read(turns):
        if "numbers please" in json.dumps(turns):
            return None
        return poll if notices(row) else step

    row.api.choose_call = work_until_mail_is_read
    row.submit_prompt("keep working")
    row.wait_for_state("working")
    machine.send_mail()
    row.wait_for_state("done", title="hello")
    assert (row.api.count_in_last_turn("numbers please"), notices(row)) == (1, 1)
    assert "[sot-comm]" not in row.text()


def test_codex_is_told_in_its_new_conversation_while_the_old_one_is_still_open(machine, set_up):
    row = start_codex_without_hooks(machine, set_up)
    row.submit_prompt("/new")
    until(lambda: REPLY not in row.text(), row.text)
    machine.send_mail()
    row.wait_for_text("[sot-comm]")
    assert len(list(machine.home.glob(".codex/thread-writer-locks/0*.lock"))) >= 2


def test_gemini_is_told_of_mail_when_its_next_turn_begins(machine, set_up):
    api = set_up("gemini", hooks=True)
    row = machine.start_row("gemini")
    row.answer("1")
    row.wait_for_text("Type your message")
    row.wait_for_state("idle")
    machine.send_mail()
    row.submit_prompt("hello")
    until(lambda: api.count_in_last_turn(NOTICE), row.text)


def test_mail_notice_reaches_its_own_session_despite_a_new_folder_or_another_session(machine, session):
    one = session("claude")
    (machine.project / "below").mkdir()
    one.api.calls["go below"] = ToolCall("Bash", {"command": "cd below"})
    one.submit_prompt("go below")
    one.wait_for_state("done")
    other = machine.start_in_tmux("claude --permission-mode default hello")
    other.wait_for_text(REPLY)
    time.sleep(QUIET_SECS)
    machine.send_mail()
    one.wait_for_text("New mail")
    until(lambda: notices(one))
    one.submit_prompt("/clear")
    time.sleep(QUIET_SECS)
    assert "New mail" not in one.text() + other.text()
    one.submit_prompt(SLOW_PROMPT)
    until(one.api.streaming.is_set)
    one.wait_for_text(REPLY)
    one.type(ESC)
    one.wait_for_text("Interrupted")
    machine.send_mail()
    one.submit_prompt("/clear")
    time.sleep(QUIET_SECS)
    assert "New mail" not in one.text()


def test_closed_codex_terminal_starts_no_turn_and_its_handle_is_freed_later(machine, session):
    one = session("codex")
    one.submit_prompt("hello")
    one.wait_for_state("done")
    one.tmux("kill-server")
    time.sleep(1)
    machine.send_mail()
    time.sleep(30)
    until(lambda: not list(machine.home.glob(".codex/thread-writer-locks/0*.lock")))
    assert not notices(one)
