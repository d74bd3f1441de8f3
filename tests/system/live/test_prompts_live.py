"""Prompts and their queue, with real Claude Code and Codex."""

import json
import os
import random
import signal
import statistics
import subprocess
import threading
import time

import pytest

from sot_tui.base import processes
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.system.live.fake_api import FAILING_PROMPT, SLOW_PROMPT, ToolCall
from tests.system.live.prompted_agent import ESC, PromptedAgent

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]
both = pytest.mark.parametrize("agent", ["claude", "codex"])
everywhere = pytest.mark.parametrize("place", ["row", "terminal"])


@both
@everywhere
def test_prompts_arrive_in_order_and_wait_for_a_dialog_an_esc_and_an_error(machine, set_up, agent, place):
    one = PromptedAgent(machine, set_up, agent, place)
    one.terminal.type("half a thought")
    one.terminal.wait_for_text("half a thought")
    one.prompt("two lines,\nthe second with ünïcode")
    one.wait_for_prompt("two lines,\nthe second with ünïcode")
    one.wait_until_idle()
    assert "half a thought" in one.terminal.text()
    one.terminal.type("\x15")

    one.prompt("make one")
    one.terminal.wait_for_state("blocked")
    assert one.prompt(SLOW_PROMPT).startswith("Queued")
    one.prompt("after the esc")
    one.terminal.answer_request("touch one", "Yes")
    one.wait_for_prompt(SLOW_PROMPT)
    one.interrupt()
    one.wait_until_paused("you stopped")
    if one.ignores_prompts_after_esc:
        assert "only in its own terminal" in one.prompt("waits for a typed one")
        one.terminal.submit_prompt("typed")
        one.wait_until_paused("you typed in its terminal")
        one.prompt("--resume")
        one.wait_for_prompt("after the esc")
        assert one.texts()[3:] == ["typed", "waits for a typed one", "after the esc"]
        return

    one.prompt(FAILING_PROMPT)  # an idle agent gets a new prompt ahead of the paused ones
    one.terminal.wait_for_state("error")
    until(lambda: one.queue()["count"] == 1, one.describe)
    one.kill_engine()
    one.wait_until_paused("you stopped")
    assert one.api.count_in_last_turn(FAILING_PROMPT) == 1
    assert one.texts() == ["two lines,\nthe second with ünïcode", "make one", SLOW_PROMPT, FAILING_PROMPT]
    one.prompt("--resume")
    one.wait_for_prompt("after the esc")
    one.wait_until_idle()
    assert one.texts()[4:] == ["after the esc"]


@both
def test_queued_clear_starts_a_new_conversation_for_the_next_prompt(machine, set_up, agent):
    one = PromptedAgent(machine, set_up, agent, "row")
    for text in ("the old topic", "/clear", "the new topic"):
        one.prompt(text)
    one.wait_for_prompt("the new topic")
    assert one.texts() == ["the old topic", "the new topic"]
    assert not one.api.count_in_last_turn("the old topic")


@both
def test_unknown_slash_command_is_refused_and_not_queued(machine, set_up, agent):
    one = PromptedAgent(machine, set_up, agent, "terminal")
    one.prompt("hello")
    one.wait_for_prompt("hello")
    one.wait_until_idle()
    done = subprocess.run([COMMAND, "prompt", one.name, "/nosuch"], capture_output=True, text=True, check=False)
    assert (done.returncode, "/nosuch" in done.stderr, one.queue()["count"]) == (1, True, 0)


def test_command_that_opens_a_menu_is_delivered_and_the_next_prompt_says_what_it_waits_for(machine, set_up):
    one = PromptedAgent(machine, set_up, "claude", "row")
    one.prompt("/model")
    until(lambda: not one.queue()["count"], one.describe)
    one.terminal.wait_for_text("Select model")
    assert "is open" in one.prompt("after the menu")
    one.terminal.type(ESC)
    one.wait_for_prompt("after the menu")


def test_codex_in_a_plain_terminal_takes_the_commands_that_its_server_has(machine, set_up):
    one = PromptedAgent(machine, set_up, "codex", "terminal")
    one.prompt("hello")
    one.wait_for_prompt("hello")
    one.prompt("/rename Pelican")
    one.terminal.wait_for_text("Pelican")
    one.prompt("/compact")
    one.terminal.wait_for_text("ompacted")
    one.prompt("/review look at the locks")
    until(lambda: one.api.count_in_last_turn("look at the locks"), one.describe)


def test_codex_without_a_server_takes_prompts_in_a_plain_terminal(machine, set_up):
    one = PromptedAgent(machine, set_up, "codex", "terminal", "--no-daemon")
    one.terminal.submit_prompt("typed")
    one.wait_for_prompt("typed")
    for text in ("first", "second"):
        one.prompt(text)
    one.wait_for_prompt("second")
    assert one.texts() == ["typed", "first", "second"]


def test_prompt_for_codex_keeps_its_plan_mode(machine, set_up):
    one = PromptedAgent(machine, set_up, "codex", "row")
    one.terminal.submit_prompt("/plan")
    one.terminal.wait_for_text("Plan mode")
    one.prompt("think it over")
    one.wait_for_prompt("think it over")
    assert one.api.count_in_last_turn("Plan Mode")


@both
def test_turn_cut_off_by_a_kill_needs_the_user_and_continues_in_its_conversation(machine, set_up, agent):
    one = PromptedAgent(machine, set_up, agent, "row")
    one.prompt("remember the pelican")
    one.wait_for_prompt("remember the pelican")
    one.wait_until_idle()
    one.api.replies_allowed.clear()
    one.prompt("a long task")
    one.prompt("the next task")
    one.terminal.wait_for_state("working")
    until(lambda: list(machine.folder.rglob("turns.json")) and one.api.count_in_last_turn("a long task"))
    until(lambda: any(b"a long task" in log.read_bytes() for log in machine.home.rglob("*-*.jsonl")))
    for pid in (machine.daemon.pid, *machine.pids()):
        if pid != os.getpid() and processes.read_arguments_or_process_name(pid):
            os.kill(pid, signal.SIGKILL)
    one.api.replies_allowed.set()
    one.kill_engine()
    one.terminal.wait_for_state("interrupted", needs_you="interrupted")
    one.wait_until_paused("cut off")
    assert machine.run_engine_command("continue_limited")["good"]
    one.wait_for_prompt("the next task")
    assert one.texts()[2:] == ["continue", "the next task"]
    assert one.api.count_in_last_turn("remember the pelican")


@pytest.mark.parametrize("place", ["row", "terminal"])
def test_agent_cannot_prompt_itself_by_the_command_or_the_plugins_channel(machine, set_up, place):
    one = PromptedAgent(machine, set_up, "claude", place)
    forged = json.dumps({"type": "prompt", "id": "x", "text": "forged"})
    (machine.project / "wait").write_text(
        f"sot-tui prompt {one.name} forged 2> refusal\n"
        f"env -i HOME=$HOME PATH=$PATH XDG_RUNTIME_DIR=$XDG_RUNTIME_DIR sot-tui prompt {one.name} forged\n"
        f"(echo '{forged}'; until test -e go; do sleep 0.1; done) | sot-tui prompt-channel > stolen &\n"
        "touch tried\n"
    )
    one.api.calls["try it"] = ToolCall("Bash", {"command": "sh wait"})
    one.prompt("try it")
    until((machine.project / "tried").exists, one.describe)
    one.prompt("the user's own")
    one.wait_for_prompt("the user's own")
    (machine.project / "go").touch()
    assert "only a person" in (machine.project / "refusal").read_text()
    assert (one.texts(), (machine.project / "stolen").read_text()) == (["try it", "the user's own"], "")


class Day:
    """Sends numbered prompts while other things happen to the agent. Each step ends with the agent at rest."""

    def __init__(self, one):
        self.one = one
        self.sent = []
        self.waits = []
        self.chance = random.Random(one.agent)
        self.unsure = []

    def send(self, words="prompt"):
        self.sent.append(f"{words} number {len(self.sent)}")
        self.one.prompt(self.sent[-1])

    def idle(self):
        time.sleep(1)
        name = self.one.name
        self.sent.append(f"prompt number {len(self.sent)}")
        began = time.monotonic()
        self.one.machine.run("prompt", name, self.sent[-1])
        self.one.wait_for_prompt(self.sent[-1])
        self.waits.append(dict(self.one.received())[self.sent[-1]] - began)

    def burst(self):
        for _ in range(3):
            self.send()

    def draft(self):
        self.one.terminal.type("half a thought")
        self.one.terminal.wait_for_text("half a thought")
        self.send()
        until(lambda: self.sent[-1] in self.one.texts() or "draft" in str(self.waiting()), self.one.describe)
        assert "half a thought" in self.one.terminal.text()
        self.one.terminal.type("\x15")

    def waiting(self):
        return self.one.machine.ask("tui.state").get("json")

    def dialog(self):
        self.send("make one")
        self.one.terminal.wait_for_state("blocked")
        self.send()
        self.one.terminal.answer_request("touch one", "Yes")

    def esc(self):
        self.send(SLOW_PROMPT)
        self.one.wait_for_prompt(self.sent[-1])
        self.send()
        self.one.interrupt()
        self.one.wait_until_paused("you stopped")
        assert self.sent[-1] not in self.one.texts()
        if self.one.ignores_prompts_after_esc:
            self.sent.insert(-1, f"typed before number {len(self.sent)}")
            self.one.terminal.submit_prompt(self.sent[-2])
            self.one.wait_for_prompt(self.sent[-2])
        self.one.prompt("--resume")
        until(lambda: not self.one.api.streaming.is_set())

    def clear(self):
        self.one.prompt("/clear")
        self.send()

    def kill(self):
        """Kill the engine at a random moment while it works through three prompts."""
        self.one.api.replies_allowed.clear()
        self.burst()
        self.one.api.replies_allowed.set()
        timer = threading.Timer(self.chance.uniform(0.3, 1.2), self.one.kill_engine)
        timer.start()
        timer.join()
        until(lambda: (queue := self.one.queue())["paused"] or not queue["count"], self.one.describe)
        if paused := self.one.queue()["paused"]:  # a typed prompt whose fate is unknown is left to the user
            assert "may or may not" in paused
            self.decide()

    def decide(self):
        (stored,) = self.one.machine.folder.rglob("prompts.json")
        (queue,) = json.loads(stored.read_text())["queues"].values()
        first = queue["prompts"][0]
        self.unsure.append(first["text"])
        self.one.terminal.type("\x15")
        if first["text"] in self.one.texts():
            assert self.one.machine.run_engine_command("remove_prompt", id=first["id"])["good"]
        if self.one.queue()["count"]:
            self.one.prompt("--resume")


@both
@everywhere
@pytest.mark.timeout(3600)
def test_hundred_prompts_amid_drafts_dialogs_esc_clear_and_kills_each_arrive_once(machine, set_up, agent, place):
    """The time to an idle agent is printed (-rP), from the start of the command to the request at the API."""
    day = Day(PromptedAgent(machine, set_up, agent, place))
    steps = [day.idle, day.idle, day.idle, day.burst, day.draft, day.dialog, day.esc, day.kill, day.kill]
    steps += [day.clear] * (agent == "claude" or place == "row")
    while len(day.sent) < 100:
        for step in day.chance.sample(steps, len(steps)):
            step()
            day.one.wait_for_prompt(day.sent[-1])
            day.one.wait_until_idle()
    assert day.one.texts() == day.sent
    median = statistics.median(day.waits)
    print(f"{len(day.sent)} prompts, {len(day.unsure)} left to the user; median {median:.2f} s of {len(day.waits)}")  # noqa: T201
