"""Builds the hook output that lets an agent read its mail, or run what `approval/` allows, without a question.

The hook rewrites the command to use sot-tui's full path, so that another program of that name on the agent's PATH is
never run. Claude Code still applies the user's deny and ask rules.
"""

from __future__ import annotations

import os
import shlex

from sot_tui.agents import catalog
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk import poll_command, trusted_program
from sot_tui.base import program
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import refusals
from sot_tui.hooks.approval.request import CommandRequest

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.hooks.hook_input import HookInput


def build_auto_approval(
    event: HookInput, environ: Mapping[str, str], agent: str = catalog.DEFAULT.key
) -> dict[str, object] | None:
    """Return hook output that approves a shell command without asking, or None if it is not one of ours.

    Where nobody can be asked, a message command that is not approved is denied with its cause.
    """
    request = _read_request(event, environ, agent)
    if request is None:
        return None
    try:
        approved = _approve_command(request, environ)
    except RefusedError as refused:
        return refusals.deny_message(event, environ, request.line, refused.message)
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


def build_dialog_approval(event: HookInput, environ: Mapping[str, str], agent: str) -> dict[str, object] | None:
    """Return hook output that answers a permission request with Yes, or None to leave it to the user.

    Claude Code asks in spite of `build_auto_approval` in its plan mode, and before a command leaves its sandbox.
    """
    request = _read_request(event, environ, agent)
    if request is None or not (request.is_planning or request.leaves_sandbox) or not environ.get("SOT_WORKSPACE_ID"):
        return None
    from sot_tui.hooks.approval import decision  # noqa: PLC0415  (slow to import)

    try:
        command = decision.approve_command(get_current_comm_home(), environ, request)
    except RefusedError:
        return None
    # It will run as it stands, so it must be what the hook before the call has made of it.
    if request.line != command.format_line(_choose_program(environ)):
        return None
    return {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": {"behavior": "allow"}}}


def _get_tool_input(event: HookInput) -> HookInput:
    return event.get_object_field("toolArgs" if event.has_str("toolName") else "tool_input")


def _read_request(event: HookInput, environ: Mapping[str, str], agent: str) -> CommandRequest | None:
    """Return None unless the event is about a shell command of the main agent's that we may approve."""
    tool = event.get_str("toolName") or event.get_str("tool_name")
    if tool.lower() != "bash" or event.get_str("agent_id") or event.get_str("agentId"):
        return None
    tool_input = _get_tool_input(event)
    leaves_sandbox = tool_input.is_field_true("dangerouslyDisableSandbox")
    if leaves_sandbox and environ.get(SANDBOX_VARIABLE):
        return None  # a plan's sandbox has its own way out for messages, and no other
    return CommandRequest(
        agent=agent,
        line=tool_input.get_str("command"),
        folder=event.get_str("cwd"),
        is_planning=event.get_str("permission_mode") == "plan",
        leaves_sandbox=leaves_sandbox,
    )


def _approve_command(request: CommandRequest, environ: Mapping[str, str]) -> str:
    """Return the command to run in its place, or "" to leave the decision to the agent. Raises RefusedError."""
    if poll_command.is_poll_command(request.line, environ):
        if not request.leaves_sandbox:
            return shlex.join((_choose_program(environ), "poll"))
        request = request._replace(line=f"{program.NAME} poll")
    if not environ.get("SOT_WORKSPACE_ID"):
        return ""
    from sot_tui.agents.talk.message_commands import encode_arguments  # noqa: PLC0415  (slow to import)
    from sot_tui.hooks.approval import decision  # noqa: PLC0415  (as above)

    home = get_current_comm_home()
    if decision.is_allowed_check(home, environ, request):
        # Under the shell's name it matches none of the commands that the user's settings let out of the sandbox.
        return shlex.join(("/bin/sh", "-c", request.line)) if environ.get(SANDBOX_VARIABLE) else request.line
    command = decision.approve_command(home, environ, request)
    if environ.get(SANDBOX_VARIABLE):
        command = command._replace(arguments=tuple(encode_arguments(command.arguments)))
    return command.format_line(_choose_program(environ))


def _choose_program(environ: Mapping[str, str]) -> str:
    """Return the program's full path, or the launcher's if a variable could load the agent's code into the program."""
    workspace = environ.get("SOT_WORKSPACE_ROOT")
    if workspace:
        writable = trusted_program.find_writable_folders(environ, workspace)
        launcher = trusted_program.get_launcher_path(environ)
        is_launcher_sound = os.path.exists(launcher) and not writable.holds(launcher)
        if is_launcher_sound and trusted_program.find_variable_that_loads_code(environ, writable):
            return launcher
    return program.stable_executable_path(environ)
