"""Forks a Codex conversation through a server that runs only for that.

`codex fork` refuses to fork into another folder. The server does not, and keeps the conversation's permissions.
"""

import json
import os
import signal
import threading
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
lazy import subprocess
lazy from subprocess import Popen

from sot_tui.agents import codex, conversations
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.agents.sessions.session import get_nested_text, parse_json_object
lazy from sot_tui.agents.definition import Argv

FORK_SECS = 60.0


def fork_thread(argv: Argv, environ: Mapping[str, str], folder: str, thread: str) -> str:
    """Copy `thread` for work in `folder`, and return the copy's id. `argv` is the command line that will resume it.

    Raises AgentUnavailable and OSError.
    """
    command = (argv[0], codex.SERVER.command, *codex.SERVER.extract_settings(argv[1:]))
    pipe = subprocess.PIPE
    server = subprocess.Popen(
        command, cwd=folder, env=environ, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, start_new_session=True
    )
    deadline = threading.Timer(FORK_SECS, _kill_group, [server.pid])
    deadline.start()
    try:
        with server:  # it exits when its input closes, and only then releases the copy
            client = {"name": "sot-tui", "version": "1"}
            _call(server, "initialize", clientInfo=client, capabilities={"experimentalApi": True})
            reply = _call(server, "thread/fork", threadId=thread, cwd=folder, excludeTurns=True)
    except BrokenPipeError:
        reply = {}
    finally:
        deadline.cancel()
    fork = get_nested_text(reply, "result", "thread", "id")
    if not conversations.is_valid_conversation_id(fork):
        reason = get_nested_text(reply, "error", "message") or "its server gave no answer"
        raise AgentUnavailable(f"Codex could not fork the conversation: {reason}")
    return fork


def _call(server: Popen[bytes], method: str, **params: object) -> dict[str, Any]:
    """Return the reply to a request, or {} if the server ends first."""
    if not (server.stdin and server.stdout):
        return {}
    server.stdin.write(json.dumps({"id": method, "method": method, "params": params}).encode() + b"\n")
    server.stdin.flush()
    messages = map(parse_json_object, server.stdout)
    return next((message for message in messages if message.get("id") == method), {})


def _kill_group(leader: int) -> None:
    with suppress(OSError):
        os.killpg(leader, signal.SIGKILL)
