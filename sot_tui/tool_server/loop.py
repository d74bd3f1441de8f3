"""Speaks MCP with one agent, as one line of JSON for each message on stdin and stdout.

Usage: `python -m sot_tui.tool_server.loop AGENT [ADDRESS]`.

Neither agent restarts a server that has died, and every agent has one. So this process stays small, and runs each call
in a child. A crash then loses one call, and an upgrade applies to the next.
"""

import json
import signal
import subprocess
import sys
from typing import Any

from sot_tui.agents.talk import tools
from sot_tui.agents.talk.trusted_program import ISOLATED_PYTHON

_CALL_MODULE = "sot_tui.tool_server.call"
_PROTOCOL_VERSIONS = ("2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25")
"""What this server uses is the same in all of them."""
_PARSE_ERROR = {"code": -32700, "message": "Parse error"}
_METHOD_NOT_FOUND = {"code": -32601, "message": "Method not found"}


def main(agent: str, address: str = "") -> None:
    # Ctrl+C in the agent's terminal may reach its children too. The server ends when its input does.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for line in sys.stdin.buffer:
        if line.strip() and (reply := _reply(line, agent, address)):
            sys.stdout.write(json.dumps({"jsonrpc": "2.0", **reply}) + "\n")
            sys.stdout.flush()


def _reply(line: bytes, agent: str, address: str) -> dict[str, object] | None:
    """Return the reply to a message, or None if it is no request."""
    try:
        request = dict(json.loads(line))
        params = dict(request.get("params") or {})
    except ValueError, TypeError, RecursionError:
        return {"id": None, "error": _PARSE_ERROR}
    if not {"id", "method"} <= request.keys():
        return None
    match request["method"]:
        case "initialize":
            result = _initialize(params, address)
        case "ping":
            result = {}
        case "tools/list":
            result = {"tools": tools.describe_tools()}
        case "tools/call":
            result = _run_call(params, agent)
        case _:  # after this answer to `server/discover`, a newer client goes on with `initialize`
            return {"id": request["id"], "error": _METHOD_NOT_FOUND}
    return {"id": request["id"], "result": result}


def _initialize(params: dict[str, Any], address: str) -> dict[str, object]:
    wanted = params.get("protocolVersion")
    return {
        "protocolVersion": wanted if wanted in _PROTOCOL_VERSIONS else _PROTOCOL_VERSIONS[-1],
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "sot-tui", "version": "1"},
        "instructions": tools.build_instructions(address),
    }


def _run_call(params: dict[str, Any], agent: str) -> dict[str, object]:
    argv = (*ISOLATED_PYTHON, "-m", _CALL_MODULE, agent)
    try:
        child = subprocess.run(
            argv, input=json.dumps(params).encode(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
        )
    except OSError as error:
        return _build_result(
            f"Nothing was done, because sot-tui could not be started: {error.strerror}.", is_error=True
        )
    text = child.stdout.decode(errors="replace").strip()
    return _build_result(text or f"sot-tui ended with exit code {child.returncode}.", is_error=child.returncode != 0)


def _build_result(text: str, *, is_error: bool) -> dict[str, object]:
    return {"content": [{"type": "text", "text": text}], "isError": is_error}


if __name__ == "__main__":
    main(*sys.argv[1:])
