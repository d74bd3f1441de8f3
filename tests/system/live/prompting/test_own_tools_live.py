"""The tools with which Copilot CLI, opencode and Qwen Code ask the user or work in the background."""

import json
import time

import pytest

from tests.support.polling import until
from tests.system.live.agent_setup import COLOURS, WAIT
from tests.system.live.fake_api import REPLY, ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(300)]

SHIFT_TAB = "\x1b[Z"
READY = {"copilot": "/ commands", "opencode": "Anthropic", "qwen": "Type your message"}
FORM = {"properties": {"colour": {"type": "string", "title": "Colour", "enum": ["Red", "Blue"]}}}
QUESTIONS = {
    "copilot": ToolCall("ask_user", {"message": COLOURS["question"], "requestedSchema": FORM}),
    "qwen": ToolCall("ask_user_question", {"questions": [{**COLOURS, "multiSelect": False}]}),
}
HELPER = {"description": "Read on", "prompt": "wait for go"}
BUILD = {"command": "sh wait", "description": "Build the site"}


@pytest.fixture
def start(machine, set_up):
    """Return a function that starts an agent, whose `api` answers these prompts with these calls."""

    def start_agent(command, calls, *, in_row=True):
        agent, *arguments = command.split()
        api = set_up(agent)
        api.calls |= calls
        machine.write(".copilot/config.json", {"trustedFolders": [str(machine.project)]})
        (machine.project / "wait").write_text(WAIT)
        machine.start()
        terminal = machine.start_row(agent, arguments=arguments) if in_row else machine.start_in_tmux(command)
        terminal.wait_for_text(READY[agent])
        terminal.api = api
        return terminal

    return start_agent


def wait_until_turn_has_ended(terminal):
    """Wait for the request that the stand-in answers with the turn's last reply."""
    until(lambda: any("tool_result" in json.dumps(body["messages"]) for body in terminal.api.requests), terminal.text)
    time.sleep(3)  # for a wrong state to show


def answer_from_list(machine, row, text, label):
    def find_need():
        return next((need for need in machine.ask("tui.needs")["needs"] if need["answers"]), None)

    until(find_need, row.text)
    time.sleep(1)  # agents ignore keys just after a dialog opens
    need = until(find_need, row.text)
    assert text in need["text"]
    number = next(option["number"] for option in need["answers"] if option["label"].startswith(label))
    machine.run("answer", need["id"], str(number))


@pytest.mark.parametrize("agent", QUESTIONS)
def test_question_is_answered_from_the_list(machine, start, agent):
    row = start(agent, {"ask me": QUESTIONS[agent]})
    row.submit_prompt("please ask me")
    answer_from_list(machine, row, COLOURS["question"], "Blue")
    row.wait_for_text("└ Blue" if agent == "copilot" else ": Blue")
    row.wait_for_state("done")


def test_copilots_plan_needs_the_user_and_is_approved_from_the_list(machine, start):
    row = start("copilot", {"plan it": ToolCall("exit_plan_mode", {"summary": "Paint the shed"})})
    row.type(SHIFT_TAB)
    row.wait_for_text("Plan")
    row.submit_prompt("please plan it")
    row.wait_for_state("blocked", "the plan", needs_you="blocked")
    answer_from_list(machine, row, "Paint the shed", "Accept plan and continue in Interactive")
    row.wait_for_state("done")


@pytest.mark.parametrize("ending", ["go", "esc"])
def test_copilots_background_agent_asks_and_works_after_the_turn(machine, start, ending):
    delegate = ToolCall("task", {**HELPER, "name": "scout", "agent_type": "general-purpose", "mode": "background"})
    terminal = start("copilot", {"get a helper": delegate, "wait for go": ToolCall("bash", BUILD)}, in_row=False)
    terminal.submit_prompt("please get a helper")
    terminal.wait_for_text("1. Yes")
    wait_until_turn_has_ended(terminal)
    terminal.wait_for_state("blocked", "sh wait", needs_you="blocked")
    terminal.type("1")
    terminal.wait_for_text("Waiting for background agents")
    terminal.wait_for_state("working", "Read on")
    if ending == "go":
        (machine.project / "go").touch()
        terminal.wait_for_state("done", REPLY)
    else:
        until(lambda: terminal.type("\x1b") or time.sleep(0.5) or "background agents" not in terminal.text())
        until(lambda: terminal.line()["state"] in {"idle", "done"}, terminal.line)


@pytest.mark.parametrize("way", [{"mode": "async"}, {"initial_wait": 30}], ids=["async", "outlasts-its-wait"])
def test_copilot_works_until_its_background_command_has_ended(machine, start, way):
    row = start("copilot --allow-tool=shell", {"build it": ToolCall("bash", BUILD | way)})
    row.submit_prompt("please build it")
    row.wait_for_text("Waiting for background shells")
    wait_until_turn_has_ended(row)
    row.wait_for_state("working", "sh wait")
    (machine.project / "go").touch()
    assert row.wait_for_state("done")["summary"] == REPLY


def test_opencode_in_another_terminal_works_while_its_background_agent_does(machine, start):
    delegate = ToolCall("subagent", {**HELPER, "agent": "general", "background": True})
    calls = {"get a helper": delegate, "wait for go": ToolCall("shell", {"command": "sh wait"})}
    terminal = start("opencode --standalone --auto", calls, in_row=False)
    terminal.submit_prompt("please get a helper")
    wait_until_turn_has_ended(terminal)
    terminal.wait_for_state("working", "Read on")
    (machine.project / "go").touch()
    terminal.wait_for_state("done", REPLY)
