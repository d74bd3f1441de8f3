"""`sot-tui hook serve` answers many tool events in one process, exactly as one process per event would."""

import json
import os
import subprocess
import sys

import pytest

from sot_tui.comm.notice_claims import NOTICE
from sot_tui.hooks import hook_server
from tests.support.e2e.cli_sandbox import COMMAND

pytestmark = pytest.mark.e2e
SUBAGENT_POLL = {"tool_name": "Bash", "agent_id": "a1", "tool_input": {"command": "sot-tui poll"}}


def encode_request(event, fields, **environ):
    hook_input = fields if isinstance(fields, str) else json.dumps(fields)
    return f"{json.dumps({'event': event, 'env': environ})}\n{hook_input}\n"


@pytest.fixture
def ask(machine):
    """Return a function that sends one request to a running server, and returns what the hook printed."""
    machine.run("join")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([COMMAND, "hook", "serve"], cwd=machine.project, **pipes) as server:

        def send(event, fields, **environ):
            server.stdin.write(encode_request(event, fields, **environ))
            server.stdin.flush()
            lines = []
            while (line := server.stdout.readline()) != "\n":
                assert line, "the server has exited"
                lines.append(line)
            return "".join(lines)

        yield send
    assert server.returncode == 0


def test_server_answers_a_subagent_poll_as_the_command_does(machine, ask):
    assert ask("subagent", "not json") == ask("no-such-event", {"hook_event_name": "Stop"}) == ""
    refusal = machine.run("hook", "subagent", stdin_text=json.dumps(SUBAGENT_POLL))
    assert '"deny"' in refusal
    assert ask("subagent", SUBAGENT_POLL) == refusal
    assert ask("subagent", SUBAGENT_POLL, SOT_COMM_HOOKS="off") == ""
    assert ask("subagent", SUBAGENT_POLL, SOT_COMM_HOOKS="") == refusal


def test_server_closes_dialogs_and_announces_mail_when_files_change_between_requests(machine, ask, comm_home):
    call = {"session_id": "0f8fad5b-d9cb-469f-a165-70867728950e", "tool_name": "Bash"}
    machine.run("hook", "prompt", stdin_text=json.dumps({**call, "prompt": "go"}))
    assert ask("after-tool", call) == ""
    machine.run("hook", "permission", stdin_text=json.dumps(call))
    assert machine.entry().get("dialog")
    (comm_home / "inbox/Api-box.jsonl").write_text('{"from":"other-box","to":"Api-box","msg":"x"}\n')
    assert [NOTICE in ask("after-tool", call) for _ in range(2)] == [True, False]
    assert not machine.entry().get("dialog")


def test_server_exits_without_answering_after_its_code_is_replaced(monkeypatch, tmp_path):
    installed = tmp_path / "hook_server.py"
    requests = tmp_path / "requests"
    served = []
    installed.touch()
    requests.write_text(encode_request("after-tool", {}) + encode_request("tool-failed", {}))
    monkeypatch.setattr(hook_server, "__file__", str(installed))
    with requests.open() as stdin, open(os.devnull, "w") as stdout, monkeypatch.context() as patch:
        patch.setattr(sys, "stdin", stdin)
        patch.setattr(sys, "stdout", stdout)
        hook_server.serve_requests(lambda event, _: (served.append(event), installed.unlink()))
    assert served == ["after-tool"]
