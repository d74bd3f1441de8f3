"""Lets an agent read its own mail, and a planned task also talk (`task_permission.py`), without a permission prompt.

The hook rewrites the command to use sot-tui's full path, so that another program of that name on the agent's PATH is
never run. Claude Code still applies the user's deny and ask rules.
"""

from __future__ import annotations

from sot_tui.agents import poll_command
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import refusals

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.hooks.hook_input import HookInput


def build_auto_approval(event: HookInput, environ: Mapping[str, str]) -> dict[str, object] | None:
    """Return hook output that approves a shell command without asking, or None if it is not one of ours.

    Where nobody can be asked, a message command that is not approved is denied with its cause.
    """
    is_copilot_form = event.has_str("toolName")
    tool_input = event.get_object_field("toolArgs" if is_copilot_form else "tool_input")
    tool = event.get_str("toolName") or event.get_str("tool_name")
    if tool.lower() != "bash" or event.get_str("agent_id") or event.get_str("agentId"):
        return None
    # Leaving the sandbox is for the user to allow.
    if tool_input.is_field_true("dangerouslyDisableSandbox"):
        return None
    line = tool_input.get_str("command")
    try:
        approved = _approve_command(line, environ)
    except RefusedError as refused:
        return refusals.deny_message(event, environ, line, refused.message)
    if not approved:
        return None
    updated_input = {**tool_input.fields, "command": approved}
    if is_copilot_form:
        return {"permissionDecision": "allow", "modifiedArgs": updated_input}
    return {
        "hookSpecificOutput": {
            "hookEventName": "PreToolUse",
            "permissionDecision": "allow",
            "updatedInput": updated_input,
        }
    }


def _approve_command(line: str, environ: Mapping[str, str]) -> str:
    """Return the command to run in place of `line`, or "" to leave the decision to the agent. Raises RefusedError."""
    if poll_command.is_poll_command(line, environ):
        return poll_command.build_absolute_poll_command(environ)
    if not environ.get("SOT_WORKSPACE_ID"):
        return ""
    from sot_tui.hooks import task_permission  # noqa: PLC0415  (slow to import)

    return task_permission.approve_task_command(get_current_comm_home(), environ, line, can_rewrite=True)
