"""Answers Claude Code's requests for permission to talk. In its plan mode it asks in spite of every approval."""

from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.talk.tool_calls import parse_tool_call
from sot_tui.agents.talk.tools import CLAUDE_PREFIX, TOOLS_VARIABLE
from sot_tui.base.errors import SotError
from sot_tui.hooks import poll_permission
from sot_tui.hooks.approval import decision
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.hook_input import HookInput

_AGENT = catalog.DEFAULT.key


def answer_request(home: CommHome, environ: Mapping[str, str], event: HookInput) -> dict[str, object] | None:
    """Return the hook output that answers a request in plan mode, or None to leave it to the user."""
    try:
        answer = _decide(home, environ, event)
    except SotError:  # the user's rules cover it, or are not known
        return None
    return {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": answer}} if answer else None


def _decide(home: CommHome, environ: Mapping[str, str], event: HookInput) -> dict[str, str] | None:
    # A command runs as it stands, so it must be what the hook before the call has made of it.
    if poll_permission.read_shell_command(event) == poll_permission.build_approved_poll(environ):
        decision.check_users_rules(home, environ, _AGENT, ["poll"])
        return {"behavior": "allow"}
    tool = event.get_str("tool_name")
    # Without our server, a project's own could have the same name.
    if not (tool.startswith(CLAUDE_PREFIX) and environ.get(TOOLS_VARIABLE)):
        return None
    if get_adapter(_AGENT).forbids_tool(environ, decision.read_own_arguments(home, environ, _AGENT), tool):
        return None
    try:
        call = parse_tool_call(tool.removeprefix(CLAUDE_PREFIX), event.get_object_field("tool_input").fields)
        decision.check_call(home, environ, _AGENT, call, is_planning=True)
    except SotError as error:
        return {"behavior": "deny", "message": decision.describe_refusal(error)}
    return {"behavior": "allow"}
