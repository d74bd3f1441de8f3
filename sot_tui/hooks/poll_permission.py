"""Lets an agent run `sot-tui poll`, which reads its own mail, without a permission prompt.

The hook rewrites the command to use sot-tui's full path, so that another program of that name on the agent's PATH is
never run. Claude Code still applies the user's deny and ask rules.
"""

from __future__ import annotations

from sot_tui.agents import poll_command
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.hooks.hook_input import HookInput


def build_auto_approval_for_mail_poll(event: HookInput, environ: Mapping[str, str]) -> dict[str, object] | None:
    """Return hook output that approves a shell command without asking, if it only reads the agent's mail.

    Returns None for any command other than `poll`.
    """
    is_copilot_form = event.has_str("toolName")
    tool_input = event.get_object_field("toolArgs" if is_copilot_form else "tool_input")
    tool = event.get_str("toolName") or event.get_str("tool_name")
    if tool.lower() != "bash" or event.get_str("agent_id") or event.get_str("agentId"):
        return None
    if tool_input.is_field_true("dangerouslyDisableSandbox") or not poll_command.is_poll_command(
        tool_input.get_str("command"), environ
    ):
        return None
    updated_input = {**tool_input.fields, "command": poll_command.build_absolute_poll_command(environ)}
    if is_copilot_form:
        return {"permissionDecision": "allow", "modifiedArgs": updated_input}
    return {
        "hookSpecificOutput": {
            "hookEventName": "PreToolUse",
            "permissionDecision": "allow",
            "updatedInput": updated_input,
        }
    }
