"""Starts real agents in one project, without `setup`, and plays their model."""

import itertools
import json
import re
import shlex
import shutil
import tempfile
from functools import partial

import pytest

from sot_tui.comm.notice_claims import NOTICE
from sot_tui.wake.prompt import WAKE_LINE
from tests.planned.night import git
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.system.live.agent_setup import call_tool
from tests.system.live.work.test_sandboxes_live import run_in

ASKED = "the user was asked"
ANSWER = "The sum is right."
_NOTICES = (NOTICE, WAKE_LINE, "New sot-comm mail for")


class Office:
    """Its model polls after a notice and answers each question. Otherwise it makes only the calls that a test names."""

    def __init__(self, machine, set_up):
        self.machine = machine
        self.apis = {agent: set_up(agent) for agent in ("claude", "codex")}
        for agent, api in self.apis.items():
            api.choose_call = partial(self._choose_call, agent)
        self._calls = {}
        self._step = ""
        self._numbers = itertools.count()
        git(machine.project, "-c", "user.name=A", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", "First")
        self.write_claude_settings()
        # Codex may use a login shell, and then the system's profile resets PATH.
        machine.write(".profile", f"PATH=$PATH:{shlex.quote(str(machine.commands))}\n")

    def write_claude_settings(self, sandbox=None, **permissions):
        settings = {"permissions": {"defaultMode": "default", **permissions}, "skipDangerousModePermissionPrompt": True}
        self.machine.write(".claude/settings.json", settings | ({"sandbox": sandbox} if sandbox else {}))

    def add_worktree(self, name):
        git(self.machine.project, "worktree", "add", "-q", str(self.machine.folder / name))
        return self.machine.folder / name

    def start(self, agent, name, *arguments, folder=None):
        machine = self.machine
        folder = folder or self.add_worktree(name)
        known = json.loads((machine.home / ".claude.json").read_text()) | {"hasSeenAutoDefaultNudge": True}
        known["projects"][str(folder)] = {"hasTrustDialogAccepted": True}
        machine.write(".claude.json", known)
        if folder != machine.project:
            with (machine.home / ".codex/config.toml").open("a") as settings:
                settings.write(f'[projects."{folder}"]\ntrust_level = "trusted"\n')
        machine.start()
        machine.run("spawn", str(folder), "--agent", agent, "--name", name, "--", *arguments)
        return self._wait_for_start(agent, name, folder)

    def fork(self, row):
        past = {"id": row.line()["session"]["session_id"], "folder": f"{self.machine.home}/.{row.agent}", "fork": True}
        fields = {"label": "", "root": str(row.folder), "agent": row.agent, "past": past}
        created = self.machine.run_engine_command("create_row", **fields, shares_folder=True)
        assert created["good"], created
        address = until(lambda: (AgentInRow(self.machine, created["row"]).line() or {}).get("handle"))
        return self._wait_for_start(row.agent, address, row.folder)

    def add_step(self, call):
        """Return a prompt to which the model replies with this call."""
        step = f"step {next(self._numbers)}."
        self._calls[step] = call
        return step

    def call(self, row, tool, /, **values):
        """Return what the model reads after it has called one of our tools, or `ASKED`."""
        return self.take_step(row, call_tool(row.agent, tool, **values))

    def take_step(self, row, call):
        """Return what the model reads after a call, or `ASKED`. The question then stays open."""
        self._step = self.add_step(call)
        self.machine.run("prompt", f"@{row.address}", self._step)
        return until(lambda: self._find_output(row) or (self.machine.answerable_requests() and ASKED), row.text)

    def approve(self, row):
        """Say yes to the open question, and return what the model reads then."""
        row.answer_request("", "Yes")
        return until(lambda: self._find_output(row), row.text)

    def run_named_command(self, row, refusal):
        """Do as a refusal says. Returns like `take_step`."""
        command = re.search("run `(.+?)` in your shell", refusal)
        assert command, refusal
        return self.take_step(row, run_in(row.agent, command[1].replace("TEXT", "approved"), outside=True))

    def wait_until_read(self, row, text):
        """Wait until a model of this agent's kind has been sent `text`."""
        api = self.apis[row.agent]
        until(lambda: any(text in json.dumps(request) for request in api.requests), row.text)

    def read_inbox(self, address):
        inbox = self.machine.folder / f"comm/inbox/{address}.jsonl"
        return inbox.read_text() if inbox.exists() else ""

    def _wait_for_start(self, agent, name, folder):
        row = AgentInRow(self.machine, until(lambda: self.machine.entry(name).get("workspace_id")))
        row.agent = agent
        row.address = name
        row.folder = folder
        until(lambda: (line := row.line()) and line["state"] in {"idle", "done"} and line["session"], row.text)
        return row

    def _choose_call(self, agent, turns):
        news = read_news(turns)
        if step := next((step for step in list(self._calls) if step in news), None):
            return self._calls.pop(step)
        if question := re.search(r"\[question ([0-9a-z]{8})\b", news):
            return call_tool(agent, "answer", id=question[1], text=ANSWER)
        return call_tool(agent, "poll") if any(notice in news for notice in _NOTICES) else None

    def _find_output(self, row):
        for request in self.apis[row.agent].requests:
            turns = request.get("messages") or request.get("input")
            after = json.dumps(turns).partition(self._step)[2]
            if result := re.search('"tool_result"|_call_output"', after):
                return after[result.end() :]
        return ""


def read_news(turns):
    """Return, as JSON, what a conversation has gained since the model last spoke."""
    return json.dumps(list(itertools.takewhile(lambda turn: not _is_models_turn(turn), reversed(turns))))


def _is_models_turn(turn):
    return turn.get("role") == "assistant" or turn.get("type") in {"function_call", "custom_tool_call"}


@pytest.fixture
def office(machine, set_up, monkeypatch):
    """Our folders lie outside /tmp, as a user's do, since an agent can write there."""
    state = tempfile.mkdtemp(prefix="sot-", dir="/var/tmp")
    monkeypatch.setenv("XDG_STATE_HOME", state)
    monkeypatch.setenv("IS_SANDBOX", "1")  # or Claude Code refuses to bypass its permissions as root
    yield Office(machine, set_up)
    machine.stop()
    shutil.rmtree(state, ignore_errors=True)
