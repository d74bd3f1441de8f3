"""Real agents, started as "a command": Ctrl+Z, and what a resume after a killed terminal restores."""

import json
import os
import signal
import time
from contextlib import suppress

import pytest

from sot_tui.base import processes
from tests.support.polling import until

pytestmark = [pytest.mark.live, pytest.mark.timeout(300)]

SHIFT_TAB = "\x1b[Z"
AGENTS = {
    # The arguments, the command for a new conversation, and what shows that it is in plan mode.
    "claude": ("--model haiku --permission-mode acceptEdits", "/clear", "plan mode on"),
    "codex": ("-m other -s read-only", "/new", "Plan mode"),
    "gemini": ("-m pro --approval-mode auto_edit", "/clear", "plan Shift+Tab"),
    "copilot": ("--no-mouse --mode interactive", "/clear", "Plan"),
    "opencode": ("--auto", "/new", "Plan"),
    "pi": ("--thinking off", "/new", ""),
}


def at_rest(row):
    until(lambda: row.line()["state"] in {"idle", "done"}, lambda: f"{row.line()}\n{row.text()}")


def prompt(row, api, text):
    row.submit_prompt(text)
    # An agent that is still starting ignores Enter.
    until(lambda: time.sleep(1) or text in json.dumps(api.requests) or row.type("\r"), row.text)
    at_rest(row)


@pytest.mark.parametrize("agent", AGENTS)
def test_killed_agent_resumes_with_its_mode_arguments_and_newest_conversation(machine, set_up, agent):
    words, clear, plan_mode = AGENTS[agent]
    api = set_up(agent)
    machine.write(".gemini/trustedFolders.json", {str(machine.project): "TRUST_FOLDER"})
    row = machine.start_row("none", agent, *words.split())
    if agent == "copilot":
        row.wait_for_state("blocked", "trust")
        row.answer("2")
    row.wait_for_text({"gemini": "Type your message", "copilot": "/ commands", "opencode": "ctrl+p"}.get(agent, ""))
    at_rest(row)
    prompt(row, api, "first talk")
    row.type("\x1a")
    time.sleep(2)  # an agent drops what is typed while it hands the terminal back
    row.type("\x15")  # for Gemini CLI it means undo, which brings the prompt back
    row.submit_prompt(clear)
    until(lambda: "first talk" not in row.text(), row.text)
    time.sleep(1)
    if plan_mode:
        row.type(SHIFT_TAB)
        row.wait_for_text(plan_mode)
    prompt(row, api, "second talk")
    time.sleep(2)  # the agents write their files a moment after a turn

    killed = [
        pid
        for pid in machine.pids()
        if processes.find_row_id_of_process(pid) == row.id
        or row.id in str(processes.read_arguments_or_process_name(pid))
    ]
    machine.stop()
    for pid in killed:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    machine.start()

    row.wait_for_text("second talk")
    row.wait_for_text(plan_mode)
    assert "first talk" not in row.text()
    assert words.split()[0] in machine.run_engine_command("resume_line", row=row.id)["text"].split()
