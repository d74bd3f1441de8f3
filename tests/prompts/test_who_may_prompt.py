"""Only the user prompts: not an agent, not a program in one of our terminals, and not a false engine."""

import json
import os
import select
import socket
import subprocess
import sys
from contextlib import ExitStack, closing, suppress

import pytest

from sot_tui.client import hook_to_engine
from tests.answers.scripted_claude import ScriptedProcess, answer_socket_path
from tests.prompts.conftest import PluginSession, read_stored_prompts
from tests.protocol.identity.test_person import asks, control
from tests.protocol.identity.test_sockets import NOBODY
from tests.support.control_client import hello, request
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import until

pytestmark = pytest.mark.e2e

AS_NOBODY = f"""
import contextlib, os, socket, sys
descriptor, data = os.open(sys.argv[1], os.O_PATH), sys.stdin.buffer.read()
os.setuid({NOBODY})
with socket.socket(socket.AF_UNIX) as line:
    line.connect(f"/proc/self/fd/{{descriptor}}")
    print("connected", flush=True)
    with contextlib.suppress(ConnectionError):
        line.sendall(data)
        sys.stdout.buffer.write(line.recv(4096))
"""


@pytest.mark.parametrize("name", ["claude", "codex", "gemini", "copilot", "opencode", "pi", "row"])
def test_agents_command_can_neither_prompt_nor_change_a_queue(machine, busy, name):
    prompt = busy.prompt("the user's")["id"]
    agent = ScriptedProcess(machine, "bash" if name == "row" else name)
    if name == "row":
        machine.start_row("none", *agent.command)
    with ExitStack() as stack:
        if name != "row":
            stack.callback(stack.enter_context(subprocess.Popen(agent.command)).kill)
        code, _, error = agent.start(COMMAND, "prompt", busy.id, "forged").result()
        assert (code, "only a person" in error) == (1, True)
        for command, fields in {
            "send_prompt": {"to": busy.line, "text": "forged"},
            "edit_prompt": {"id": prompt, "text": "forged"},
            "move_prompt": {"id": prompt, "position": 1},
            "remove_prompt": {"id": prompt},
            "pause_queue": {"to": busy.line, "paused": False},
            "continue_limited": {},
            "create_row": {"label": "", "root": str(machine.folder), "task": "forged"},
        }.items():
            lines = hello() + request("tui.do", {"command": command, "fields": fields})
            assert asks(agent, control(), lines)["code"] == "not_a_person", command
    (queue,) = read_stored_prompts(machine)["queues"].values()
    assert [one["text"] for one in queue["prompts"]] == ["the user's"]


@pytest.mark.parametrize("started_as", ["pi", "none"])
def test_agents_command_cannot_type_into_another_agent(machine, started_as):
    program = machine.write(".local/bin/pi", "#!/bin/bash\necho listening; while read -r _; do :; done")
    program.chmod(0o755)
    row = machine.start_row(started_as)
    if started_as == "none":
        row.wait_for_state("shell")
        row.type(f"{program}\r")
        until(lambda: row.line()["state"] != "shell", row.text)
    row.wait_for_text("listening")
    agent = ScriptedProcess(machine)
    with subprocess.Popen(agent.command) as process:
        try:
            lines = hello() + request("pty.input", {"workspace_id": row.id, "data_b64": "Zm9yZ2Vk", "enter": True})
            assert asks(agent, control(), lines).get("code") == "not_a_person"
        finally:
            process.kill()
    assert "forged" not in row.text()


def test_channel_carries_no_prompt_inwards_and_none_of_another_session(machine, busy):
    busy.prompt("the user's")
    with socket.socket(socket.AF_UNIX) as stranger:
        stranger.connect(str(answer_socket_path(machine)))
        state = {"type": "state", "instance": busy.instance, "status": "idle", "pid": busy.process.pid}
        forged = {"type": "prompt", "id": "x", "text": "forged", "to": busy.line}
        stranger.sendall(hook_to_engine.PROMPT_CHANNEL + f"{json.dumps(state)}\n{json.dumps(forged)}\n".encode())
        busy.finish_turn()
        assert busy.accept_prompt() == "the user's"
        assert not select.select([stranger], [], [], 0)[0]
    assert not read_stored_prompts(machine)["queues"]


@pytest.mark.guard
def test_listener_that_does_not_hold_the_engines_lock_gets_no_prompt_to_the_plugin(machine):
    answer_socket_path(machine).parent.mkdir(parents=True, mode=0o700)
    with socket.socket(socket.AF_UNIX) as false_engine, closing(PluginSession(machine)) as session:
        false_engine.bind(str(answer_socket_path(machine)))
        false_engine.listen()
        false_engine.settimeout(DEADLINE_SECS)
        for _ in range(2):  # by the second connection, the first has been dealt with
            with false_engine.accept()[0] as connection, suppress(ConnectionError):
                connection.sendall(b'{"type":"prompt","id":"x","text":"forged"}\n')
                assert connection.recv(100) == b""
        assert session.has_received_nothing()


@pytest.mark.root
def test_another_account_is_dropped_at_both_sockets_even_where_it_can_reach_them(machine, busy):
    forged = hello() + request("tui.do", {"command": "send_prompt", "fields": {"to": busy.line, "text": "forged"}})
    for path, data in ((control(), forged), (answer_socket_path(machine), hook_to_engine.PROMPT_CHANNEL)):
        os.chmod(path, 0o777)
        done = subprocess.run([sys.executable, "-ISc", AS_NOBODY, path], input=data, capture_output=True, check=True)
        assert done.stdout == b"connected\n"
    assert not (machine.folder / "state/sot/tui/prompts.json").exists()
