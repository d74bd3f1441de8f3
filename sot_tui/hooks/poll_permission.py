"""Lets an agent read its own mail without a permission prompt.

The command is replaced by this program's full path, so a file of the same name on the agent's PATH gains nothing.
Claude Code still applies the user's deny and ask rules.
"""

from __future__ import annotations

from sot_tui.agents import poll_command
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.hooks.hook_input import Input


def decision(event: Input, environ: Mapping[str, str]) -> dict[str, object] | None:
    """Return the hook's answer if the tool call is the poll alone, else None."""
    is_copilot_form = event.has_text("toolName")
    given = event.below("toolArgs" if is_copilot_form else "tool_input")
    tool = event.text("toolName") or event.text("tool_name")
    if tool.lower() != "bash" or event.text("agent_id") or event.text("agentId"):
        return None
    if given.is_true("dangerouslyDisableSandbox") or not poll_command.is_poll(given.text("command"), environ):
        return None
    changed = {**given.fields, "command": poll_command.by_path(environ)}
    if is_copilot_form:
        return {"permissionDecision": "allow", "modifiedArgs": changed}
    return {
        "hookSpecificOutput": {"hookEventName": "PreToolUse", "permissionDecision": "allow", "updatedInput": changed}
    }
