"""One day's work, the same for every real agent."""

import json
import shutil
import time
from tempfile import TemporaryDirectory

import pytest

from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from sot_tui.wake.prompt import WAKE_LINE
from tests.planned.night import Night, git
from tests.support.polling import until
from tests.system.live.agent_setup import CALLS, call_tool
from tests.system.live.fake_api import FAILING_PROMPT, OVERLOADED, REFUSAL, ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(1500)]

WAIT_SECS = 240
ASKING_MODES = {"claude": ["--permission-mode", "default"], "qwen": ["--approval-mode", "default"]}
HAS_TOOLS = {"claude", "codex"}
NEVER_ASKS = {"pi"}
RETRIES_FOR_LONG = {"gemini", "qwen"}


class Day:
    def __init__(self, machine, api, agent):
        self.machine = machine
        self.api = api
        self.agent = agent
        self.night = Night(machine)
        self.row = None
        self.handle = None

    def describe(self):
        return f"{self.api.prompts()[-3:]}\n{self.row.line()}\n{self.row.text()}"

    def wait(self, condition):
        return until(condition, self.describe)

    def reply_with(self, prompt, command):
        usual = CALLS[self.agent]["make one"]
        arguments = usual.arguments | {"cmd" if self.agent == "codex" else "command": command}
        self.api.calls[prompt] = ToolCall(usual.tool, arguments)

    def poll_after_notices(self):
        if self.agent in HAS_TOOLS:
            self.api.calls["[sot-comm]"] = call_tool(self.agent, "poll")
        else:
            self.reply_with("[sot-comm]", "comm-poll.sh")

    def prompt(self, text):
        self.machine.run("prompt", f"@{self.handle}", text)

    def has_heard(self, text):
        return any(text in json.dumps(request) for request in self.api.requests if request.get("tools"))

    def allow_until(self, condition):
        """Say yes to each dialog, and return how many there were."""
        answered = set()

        def answer_and_check():
            for need in self.machine.ask("tui.needs")["needs"]:
                if need["answers"] and need["id"] not in answered:
                    time.sleep(1)  # agents ignore keys just after a dialog opens
                    if need["id"] not in str(self.machine.ask("tui.needs")):  # it was still being drawn
                        break
                    yes = next((one for one in need["answers"] if one["label"].startswith("Yes")), need["answers"][0])
                    self.machine.run("answer", need["id"], str(yes["number"]))
                    answered.add(need["id"])
            return condition()

        self.wait(answer_and_check)
        return len(answered)

    def read_result(self):
        def is_seen():
            self.machine.run_engine_command("clear_done", handle=self.handle)
            time.sleep(2)  # its log may lag behind its terminal
            return self.row.line()["state"] == "idle"

        self.row.wait_for_state("done")
        self.wait(is_seen)

    def first_task(self):
        self.row = self.machine.start_row(self.agent, task="stock apples", arguments=ASKING_MODES.get(self.agent, []))
        self.allow_until(lambda: self.has_heard("stock apples"))
        self.handle = self.row.line()["handle"]
        self.read_result()

    def next_prompt(self):
        self.prompt("count the pears,\nand then the plums")
        self.wait(lambda: self.has_heard(r"count the pears,\nand then the plums"))
        self.read_result()

    def permission(self):
        # The permission to poll must not cover what follows on its line.
        self.reply_with("make two", "comm-poll.sh && touch two")
        self.prompt("make two")
        assert self.allow_until((self.machine.project / "two").exists) == (self.agent not in NEVER_ASKS)
        self.read_result()

    def mail_out(self):
        if self.agent in HAS_TOOLS:
            self.api.calls["tell me"] = call_tool(self.agent, "send", to="@operator", text="ripe")
        else:
            self.reply_with("tell me", "sot-tui send @operator ripe")
        self.prompt("tell me")
        self.allow_until(lambda: any("ripe" in path.read_text() for path in self.machine.folder.glob("comm/inbox/*")))
        self.read_result()

    def mail_in(self):
        self.poll_after_notices()
        self.machine.send_mail(self.handle)
        self.wait(lambda: self.has_heard("numbers please"))
        time.sleep(5)
        self.row.wait_for_state("idle")

    def draft(self):
        self.row.type("half a thought")
        self.row.wait_for_text("half a thought")
        if self.agent == "claude":  # its hook brings the notice at once, in a message that matches no prompt
            self.api.script.append(self.api.calls["[sot-comm]"])
        self.machine.send_mail(self.handle)
        time.sleep(10)
        assert "half a thought" in self.row.text()
        assert WAKE_LINE[:10] not in self.row.text().partition("half a thought")[2]
        self.row.type("\x15")
        self.wait(lambda: self.row.line()["mail"]["unread"] == 0 and self.row.line()["state"] != "working")
        assert not self.has_heard("half a thought")

    def refused_request(self):
        self.prompt(FAILING_PROMPT)
        self.row.wait_for_state("error", REFUSAL, needs_you="error")

    def overload(self):
        self.api.outage = OVERLOADED
        self.prompt("weigh the melons")
        if self.agent in RETRIES_FOR_LONG:
            self.wait(lambda: len(self.api.prompts(OVERLOADED)) > 1)
        else:
            self.row.wait_for_state("error", "retry 1 of 8", needs_you=None)
        self.api.outage = ""
        self.read_result()

    def slow_resume(self):
        if self.agent == "gemini":  # it then waits for git, with its input box open
            settings = json.loads((self.machine.home / ".gemini/settings.json").read_text())
            settings["general"]["checkpointing"] = {"enabled": True}
            self.machine.write(".gemini/settings.json", settings)
        delay = 'if [ "$SOT_WORKSPACE_ID" ] && { [ "$*" = --version ] || mkdir ~/slept 2>/dev/null; }; then sleep 8; fi'
        slow_git = self.machine.write(".local/bin/git", f'#!/bin/sh\n{delay}\nexec {shutil.which("git")} "$@"')
        slow_git.chmod(0o755)
        self.row.restart()
        self.prompt("add quinces")
        self.allow_until(lambda: self.has_heard("add quinces"))
        slow_git.unlink()
        turns = (json.dumps(request) for request in self.api.requests if request.get("tools"))
        assert "count the pears" in next(turn for turn in turns if "add quinces" in turn)

    def planned_task(self):
        self.reply_with("Pick figs", "touch figs")
        self.api.replies["Pick figs"] = "SITREP: Basket filled"
        # The agent takes over the process of its set-up, which is long known by then.
        question.save_answer(str(self.night.project), ProjectRecipe("", "sleep 10", "true"))
        self.night.plan_list("- Pick figs", "--agent", self.agent, "--", *ASKING_MODES.get(self.agent, []))
        self.row.id = until(lambda: self.night.lines().get("shop/pick-figs", {}).get("row"), self.night.describe)
        self.allow_until(lambda: self.row.line().items() >= {("phase", "to_review"), ("summary", "Basket filled")})
        assert self.night.states()["pick-figs"] == "passed"
        self.machine.run("merge", "@shop/pick-figs", "--commit", "--yes")
        assert "figs" in git(self.night.project, "ls-files").split()


@pytest.fixture
def safe_state(comm_home, monkeypatch):  # noqa: ARG001
    """No script under /tmp is approved, since an agent could replace it."""
    with TemporaryDirectory(dir="/var/tmp", ignore_cleanup_errors=True) as folder:
        monkeypatch.setenv("XDG_STATE_HOME", folder)
        yield


@pytest.mark.usefixtures("safe_state")
@pytest.mark.parametrize("agent", CALLS)
def test_agent_gets_through_a_day(machine, set_up, monkeypatch, agent):
    monkeypatch.setattr("tests.support.polling.DEADLINE_SECS", WAIT_SECS)
    monkeypatch.setenv("CLAUDE_CODE_MAX_RETRIES", "1")
    machine.write("../config/sot/tui.toml", "auto_continue = true")
    day = Day(machine, set_up(agent), agent)
    day.first_task()
    day.next_prompt()
    day.permission()
    day.mail_out()
    day.mail_in()
    day.draft()
    day.refused_request()
    day.overload()
    day.slow_resume()
    day.planned_task()
