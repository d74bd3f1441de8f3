"""Real agents that meet a limit or an outage, or are interrupted, while prompts are queued for them."""

import os
import signal
import time
from contextlib import suppress

import pytest

from tests.support.polling import until
from tests.system.live.fake_api import CUT, FAILING_PROMPT, OVERLOADED, ToolCall
from tests.system.live.prompted_agent import ESC, PromptedAgent
from tests.terminals.capsule.process import alive

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]
QUEUED = ["first", "second", "third"]


def begin_turn(one, *queued):
    """Start a turn whose reply is held back, and queue prompts behind it."""
    one.api.replies_allowed.clear()
    one.prompt("the task")
    one.wait_for_prompt("the task")
    until(lambda: one.line()["state"] == "working", one.describe)
    for text in queued:
        one.prompt(text)


@pytest.mark.parametrize(
    ("agent", "choice"),
    [("claude", "none"), ("claude", "key"), ("claude", "no timer"), ("codex", "key"), ("codex", "setting")],
)
def test_three_queued_prompts_each_arrive_once_after_a_limit_and_a_killed_service(machine, subscribe, agent, choice):
    machine.write("../config/sot/tui.toml", "auto_continue = true" * (choice in {"setting", "no timer"}))
    settings = {"autoContinueAtUsageLimit": False} if choice == "no timer" else {}
    one = PromptedAgent(machine, lambda agent: subscribe(agent, **settings), agent, "row")
    begin_turn(one, *QUEUED)
    one.api.plan.used = 100
    one.api.plan.resets = int(time.time()) + 50
    one.api.replies_allowed.set()
    reset = time.strftime("%FT%TZ", time.gmtime(one.api.plan.resets))
    until(lambda: one.line()["limited_until"] == reset, one.describe)
    until(lambda: agent == "codex" or settings or "then continues" in one.line()["summary"], one.describe)
    if choice == "key":
        assert "will continue" in machine.run_engine_command("continue_limited", at_reset=True)["sentence"]
    one.terminal.wait_for_state("limited", "then continues")
    assert one.prompt("fourth").startswith("Queued")
    one.kill_engine()
    while "first" not in one.api.prompts() and time.time() < one.api.plan.resets + 180:  # Claude Code's timer is slow
        time.sleep(0.5)
    one.wait_for_prompt("fourth")
    one.wait_until_idle()
    told, *rest = one.api.prompts()
    assert "limit has reset" in told if agent == "claude" and not settings else told == "continue"
    assert (rest, one.api.prompts("limit")) == ([*QUEUED, "fourth"], ["the task"])


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_reboot_during_a_limit_loses_neither_the_continue_nor_a_waiting_prompt(machine, subscribe, agent):
    machine.write("../config/sot/tui.toml", "auto_continue = true")
    one = PromptedAgent(machine, subscribe, agent, "row")
    begin_turn(one, "first")
    one.api.plan.used = 100
    one.api.plan.resets = int(time.time()) + 40
    one.api.replies_allowed.set()
    one.terminal.wait_for_state("limited", "then continues", needs_you=None)
    one.prompt("--when", "when the limit resets", "second")
    for pid in (machine.daemon.pid, *set(machine.pids()) - {os.getpid()}):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    one.kill_engine()
    until(lambda: not one.api.plan.is_exhausted())
    one.wait_for_prompt("second")
    one.wait_until_idle()
    assert (one.api.prompts(), one.api.prompts("limit")) == (["continue", "first", "second"], ["the task"])


@pytest.mark.parametrize(("agent", "outage"), [("codex", OVERLOADED), ("codex", CUT), ("claude", OVERLOADED)])
def test_outage_is_retried_visibly_and_another_error_is_not(machine, set_up, monkeypatch, agent, outage):
    monkeypatch.setenv("CLAUDE_CODE_MAX_RETRIES", "1")
    machine.write("../config/sot/tui.toml", "auto_continue = true")
    one = PromptedAgent(machine, set_up, agent, "row")
    begin_turn(one, FAILING_PROMPT, "never")
    one.api.outage = outage
    one.api.replies_allowed.set()
    one.terminal.wait_for_state("error", "retry 1 of 8", needs_you=None)
    one.terminal.wait_for_state("error", "retry 2 of 8")
    one.api.outage = ""
    one.wait_for_prompt(FAILING_PROMPT)
    one.terminal.wait_for_state("error", "refuses", needs_you="error")
    one.wait_until_paused("failed")
    assert (one.api.prompts().count("continue"), one.queue()["count"]) == (1, 1)


@pytest.mark.parametrize("agent", ["claude", "codex"])
@pytest.mark.parametrize("place", ["row", "terminal"])
def test_interrupt_lets_the_correction_through_and_holds_older_prompts(machine, set_up, agent, place):
    one = PromptedAgent(machine, set_up, agent, place)
    begin_turn(one, "older")
    assert one.prompt("--interrupt").startswith("Stopped")
    one.api.replies_allowed.set()
    until(lambda: one.line()["state"] == "idle", one.describe)
    one.prompt("make one")
    one.terminal.wait_for_state("blocked")
    assert one.prompt("--interrupt", "the correction").startswith("Stopped")
    one.wait_for_prompt("the correction")
    one.terminal.wait_for_state("done")
    assert (one.queue()["count"], one.queue()["paused"]) == (1, "you stopped its turn")
    one.prompt("--resume")
    one.wait_for_prompt("older")
    assert one.texts() == ["the task", "make one", "the correction", "older"]
    assert not (machine.project / "one").exists()


def test_interrupt_ends_claude_codes_command_and_a_correction_passes_its_sub_agent(machine, set_up):
    one = PromptedAgent(machine, set_up, "claude", "terminal", "--permission-mode default --allowedTools Bash")
    pid = machine.home / "pid"
    one.api.calls["the job"] = ToolCall("Bash", {"command": f"echo $$ > {pid}; exec sleep 600"})
    one.api.calls["delegate"] = ToolCall(
        "Agent", {"description": "look", "prompt": "the job", "run_in_background": True}
    )

    def start(text):
        pid.write_text("")
        one.prompt(text)
        return int(until(pid.read_text, one.describe))

    command = start("the job")
    time.sleep(3)  # only a command that has run for a while is moved to the background
    assert one.prompt("--interrupt").startswith("Stopped")
    until(lambda: not alive(command), one.describe)
    command = start("delegate")
    one.terminal.wait_for_text("Waiting for 1 background agent")
    one.prompt("--interrupt", "the correction")
    one.wait_for_prompt("the correction")
    os.kill(command, 0)


def test_correction_arrives_when_esc_has_put_the_prompt_back_in_claude_codes_box(machine, set_up):
    one = PromptedAgent(machine, set_up, "claude", "row")
    one.api.replies_allowed.clear()
    one.terminal.submit_prompt("the task")
    one.wait_for_prompt("the task")
    one.terminal.wait_for_state("working")
    one.terminal.type(ESC)
    one.terminal.wait_for_state("idle")
    one.api.replies_allowed.set()
    one.prompt("the correction")
    one.wait_for_prompt("the correction")
    assert [draft["text"] for draft in machine.run_engine_command("load_drafts")["drafts"]] == ["the task"]
