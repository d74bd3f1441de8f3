"""Builds the hook output that lets an agent read its mail with a command, or run its plan's check, without a question.

The hook rewrites the command to use sot-tui's full path, so that another program of that name on the agent's PATH is
never run. Claude Code still applies the user's deny and ask rules.
"""

import shlex
from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk import poll_command, trusted_program
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks.hook_input import ALLOWED_CHECK_VARIABLE, HookInput
lazy from sot_tui.hooks.approval import decision


def build_auto_approval(
    event: HookInput, environ: Mapping[str, str], agent: str = catalog.DEFAULT.key
) -> dict[str, object] | None:
    """Return hook output that approves a shell command without asking, or None. Raises SotError."""
    approved = _approve_command(read_shell_command(event), environ, agent)
    if not approved:
        return None
    updated_input = {**_get_tool_input(event).fields, "command": approved}
    if event.has_str("toolName"):  # Copilot CLI
        return {"permissionDecision": "allow", "modifiedArgs": updated_input}
    return {
        "hookSpecificOutput": {
            "hookEventName": "PreToolUse",
            "permissionDecision": "allow",
            "updatedInput": updated_input,
        }
    }


def read_shell_command(event: HookInput) -> str:
    """Return the main agent's shell command. Empty for any other call, and for one that asks to leave its sandbox."""
    tool = event.get_str("toolName") or event.get_str("tool_name")
    if tool.lower() != "bash" or event.get_str("agent_id") or event.get_str("agentId"):
        return ""
    tool_input = _get_tool_input(event)
    return "" if tool_input.is_field_true("dangerouslyDisableSandbox") else tool_input.get_str("command")


def build_approved_poll(environ: Mapping[str, str]) -> str:
    """Return the command that runs in place of a poll. It ignores Python's variables, which a hook cannot see."""
    if workspace := environ.get("SOT_WORKSPACE_ROOT"):
        launcher = trusted_program.get_launcher_path(environ)
        if not trusted_program.find_writable_folders(environ, workspace).holds(launcher):
            return shlex.join((launcher, "poll"))
    return shlex.join((*trusted_program.ISOLATED_PYTHON, "-m", "sot_tui", "poll"))


def _get_tool_input(event: HookInput) -> HookInput:
    return event.get_object_field("toolArgs" if event.has_str("toolName") else "tool_input")


def _approve_command(line: str, environ: Mapping[str, str], agent: str) -> str:
    """Return the command to run in its place, or "" to leave the decision to the agent."""
    if poll_command.is_poll_command(line, environ):
        return build_approved_poll(environ)
    if not line or line != environ.get(ALLOWED_CHECK_VARIABLE):
        return ""
    if not decision.is_allowed_check(get_current_comm_home(), environ, agent, line):
        return ""
    # Under the shell's name it matches none of the commands that the user's settings let out of the sandbox.
    return shlex.join(("/bin/sh", "-c", line)) if environ.get(SANDBOX_VARIABLE) else line
