"""In each mode, the first request for a prompt of ours is compared with the one for the same prompt, typed."""

import json
import re
import subprocess

import pytest

from sot_tui.agents import catalog
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.system.live.prompted_agent import PromptedAgent

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

PROMPT = "Add coupons"
MODES = [
    pytest.param(agent, arguments.split(), id=f"{agent}-{name}")
    for agent in ("claude", "codex")
    for name, arguments in (("usual", ""), *catalog.get_agent_definition(agent).start_modes)
]
_VARYING = re.compile(
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|\b[0-9a-f]{32}\b|\b\d{13}\b|\b\d{10}\.\d+"  # ids and times
    r"|(?<=/plans/)[\w-]+|(?<=cc_version=)[\w.]+"
)


class FirstRequests:
    """Starts an agent afresh for each way to prompt it, and returns its first request as text."""

    def __init__(self, machine, api, agent, arguments):
        self.machine = machine
        self.api = api
        self.agent = agent
        self.arguments = arguments
        identity = ["-c", "user.name=Ann", "-c", "user.email=ann@example.org"]
        for command in (["add", "."], ["commit", "-qm", "First", "--allow-empty"]):
            subprocess.run(["git", *identity, *command], cwd=machine.project, check=True)
        machine.start()

    def typed(self, command=""):
        terminal = self._start_idle(command)
        terminal.submit_prompt(PROMPT)
        return self._read_and_end(terminal)

    def from_prompt_box(self, command=""):
        terminal = self._start_idle(command)
        assert self.machine.run_engine_command("send_prompt", to=f"row:{terminal.id}", text=PROMPT)["good"]
        return self._read_and_end(terminal)

    def from_start_form(self):
        return self._read_and_end(self.machine.start_row(self.agent, arguments=self.arguments, task=PROMPT))

    def from_plan(self):
        self.machine.run("plan", "-", "--agent", self.agent, "--yes", "--", *self.arguments, stdin_text=f"- {PROMPT}")
        rows = until(lambda: [line["row"] for line in self.machine.list_json()["agents"] if line["row"]])
        return self._read_and_end(AgentInRow(self.machine, rows[0]))

    def _start_idle(self, command):
        terminal = self.machine.start_row(self.agent, arguments=self.arguments)
        terminal.wait_for_state("idle")
        until(lambda: terminal.line()["session"], terminal.text)
        if command:
            terminal.submit_prompt(command)
            until(lambda: re.search("plan mode on|Plan mode", terminal.text()), terminal.text)
        return terminal

    def _read_and_end(self, terminal):
        request = until(lambda: [body for body in list(self.api.requests) if body.get("tools")], terminal.text)[0]
        terminal.wait_for_state("done")
        assert self.machine.run_engine_command("end_row", row=terminal.id, remove=True)["good"]
        self.api.requests.clear()
        return _VARYING.sub("", json.dumps(request, indent=0, sort_keys=True).replace("\\n", "\n"))


def without_what_a_plan_changes(request):
    """A planned task runs in a worktree, and gets a briefing for unattended work in place of the usual one."""
    request = request.replace("worktrees/Api-wt-add-coupons", "Api")
    request = re.sub(
        r'(?m)^(?: - This is a git worktree| - The git stash stack|"branch": |Current branch: ).*\n', "", request
    )
    return re.sub(r"(?:You are @Api-box|You work on the task).*(?:\n- .*)+", "", request)


@pytest.mark.parametrize(("agent", "arguments"), MODES)
def test_prompt_task_and_plan_make_the_request_of_a_typed_prompt(machine, set_up, agent, arguments):
    requests = FirstRequests(machine, set_up(agent), agent, arguments)
    typed = requests.typed()
    assert requests.from_prompt_box() == typed
    assert requests.from_start_form() == typed
    assert without_what_a_plan_changes(requests.from_plan()) == without_what_a_plan_changes(typed)


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_plan_mode_that_was_entered_in_the_terminal_applies_to_our_prompt(machine, set_up, agent):
    requests = FirstRequests(machine, set_up(agent), agent, [])
    typed = requests.typed("/plan")
    assert re.search("Plan mode is active|# Plan Mode", typed)
    assert requests.from_prompt_box("/plan") == typed


@pytest.mark.parametrize("mode", ["plan", "default"])
def test_prompt_through_the_plugin_is_told_of_plan_mode(machine, set_up, mode):
    claude = PromptedAgent(machine, set_up, "claude", "terminal", f"--permission-mode {mode}")
    claude.prompt(PROMPT)
    claude.wait_for_prompt(PROMPT)
    assert claude.api.count_in_last_turn("has turned plan mode on") == (mode == "plan")
