"""Sends prompts to a real agent, and reads which prompts its fake API has received."""

import re
import time

from tests.support.polling import until
from tests.system.live.fake_api import _CONVERSATION_KEYS, FAILING_PROMPT, _latest_user_text

ESC = "\x1b"


class PromptedAgent:
    """A daemon and one agent without our hooks, running in a sot-tui terminal or in plain tmux."""

    def __init__(self, machine, set_up, agent, place, arguments=""):
        self.machine = machine
        self.agent = agent
        self.api = set_up(agent)
        self.ignores_prompts_after_esc = (place, agent) == ("terminal", "claude")
        if (place, agent) == ("terminal", "claude"):
            machine.run("setup", "--yes")
        machine.start()
        self.terminal = machine.start_row(agent) if place == "row" else machine.start_in_tmux(f"{agent} {arguments}")
        self.terminal.wait_for_state("idle")
        until(lambda: (self.line() or {}).get("session"), self.terminal.text)

    def line(self):
        """Return the list entry that has a terminal. A Codex thread that the user left stays listed for a minute."""
        listed = self.machine.ask("tui.fleet")
        lines = [entry for entry in (*listed.get("agents", ()), *listed.get("sessions", ())) if entry["session"]]
        return next((entry for entry in lines if entry["row"] or entry["session"]["pid"]), None)

    @property
    def name(self):
        line = until(self.line, self.terminal.text)
        return line["handle"] or line["session"]["session_id"]

    def prompt(self, *args):
        return self.machine.run("prompt", f"@{self.name}", *args).strip()

    def queue(self):
        return until(self.line, self.terminal.text)["queue"]

    def received(self):
        """Return each prompt that started a turn, with the time of its request."""
        turns = (
            (_latest_user_text(next(body[key] for key in _CONVERSATION_KEYS.values() if key in body)), at)
            for body, at in zip(self.api.requests, self.api.request_times, strict=False)
            if body.get("tools")
        )
        return [(text, at) for text, at in turns if text]

    def texts(self):
        """Return the prompts, without Claude Code's retries of a rejected request."""
        texts = [text for text, _ in self.received()]
        return [text for text, before in zip(texts, ["", *texts], strict=False) if not text == before == FAILING_PROMPT]

    def wait_for_prompt(self, text):
        until(lambda: text in self.texts(), lambda: f"{text!r} not in {self.texts()}\n{self.describe()}")

    def wait_until_paused(self, pattern):
        until(lambda: re.search(pattern, self.queue()["paused"] or ""), self.describe)

    def wait_until_idle(self):
        """Wait until the queue is empty and the agent is not working."""
        time.sleep(0.5)  # a turn that has just begun is listed a moment later
        until(
            lambda: (line := self.line()) and not line["queue"]["count"] and line["state"] != "working", self.describe
        )

    def interrupt(self):
        """Press Esc while a slow reply is streaming."""
        until(self.api.streaming.is_set, self.describe)
        until(lambda: self.line()["state"] == "working", self.describe)
        time.sleep(2.5 if self.agent == "claude" else 0.5)  # any sooner, Claude Code just un-submits the prompt
        self.terminal.type(ESC)

    def kill_engine(self):
        self.machine.daemon.kill()
        self.machine.daemon.wait()
        self.machine.daemon = None
        self.machine.start()

    def describe(self):
        return f"{self.line()}\n{self.terminal.text()}"
