"""Runs one call of a tool: it checks the limits, and then runs the tool's verb in this process.

Usage: `python -m sot_tui.tool_server.call AGENT`, with the parameters of `tools/call` on stdin. The model gets all that
is printed. A server that was started before an upgrade runs this module too, so its name and usage must stay.
"""

import json
import os
import sys
from typing import Any
lazy from tempfile import TemporaryFile

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions import handle_links
from sot_tui.agents.talk.tool_calls import ToolCall, parse_tool_call
from sot_tui.base.errors import ExitCode, RefusedError, SotError
from sot_tui.cli import dispatch
from sot_tui.cli.shared import agent_command
from sot_tui.cli.shared.console import print_stderr, set_typed_command
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import subagent
from sot_tui.hooks.approval import decision


def main(agent: str) -> int:
    agent_command.drop_writable_folders_from_path()
    try:
        call = _accept_call(agent, json.load(sys.stdin.buffer))
    except SotError as error:
        print_stderr(decision.describe_refusal(error))
        return ExitCode.FAILED
    if call.standard_input:
        _replace_standard_input(call.standard_input)
    set_typed_command(call.verb)
    return dispatch.main(call.arguments)


def _accept_call(agent: str, params: dict[str, Any]) -> ToolCall:
    """Return the call if it may run. Raises SotError."""
    call = parse_tool_call(str(params.get("name")), params.get("arguments") or {})
    pid, _ = handle_links.find_ancestor_agent(os.getpid())
    caller = get_adapter(agent).identify_caller(params.get("_meta"), pid, os.environ)
    if caller.is_subagent:
        raise RefusedError(subagent.NO_TOOLS)
    # The server outlives a conversation, so the id that it has inherited may be that of an earlier one.
    os.environ[catalog.BUILT_IN[agent].session_variable] = caller.conversation
    decision.check_call(get_current_comm_home(), os.environ, agent, call)
    return call


def _replace_standard_input(text: str) -> None:
    with TemporaryFile() as file:
        file.write(text.encode(errors="replace"))
        file.seek(0)
        os.dup2(file.fileno(), 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
