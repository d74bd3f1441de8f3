"""Stops a command that cannot work in an agent's sandbox, so that the sandbox is the one cause that the agent reads.

Left to run, it would blame its address or a read-only file, and name a remedy that does not help.
"""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk import message_verbs, trusted_program
from sot_tui.agents.talk.message_commands import NOT_FOR_TASKS, parse_message_arguments
from sot_tui.base import program
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.caller import identity, server_thread
from sot_tui.hooks import briefing
from sot_tui.wire import endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.comm.home import CommHome

_SENDING_VERBS = ("send", "ask")
_READING_VERBS = ("context", "show")


def explain_failure_in_sandbox(home: CommHome, environ: Mapping[str, str], arguments: Sequence[str]) -> str | None:
    """Return the error for an agent's command that cannot write to the message folder, or None if it may work."""
    verb, *words = arguments
    if not _is_sure_to_fail(home, environ, verb):
        return None
    advice = _build_advice(environ, arguments)
    if verb in _SENDING_VERBS and words and words[0].startswith("@"):
        return f"FAILED -> {words[0]}: {advice}"
    return f"sot-tui: {advice}"


def _is_sure_to_fail(home: CommHome, environ: Mapping[str, str], verb: str) -> bool:
    if verb not in (*_SENDING_VERBS, *_READING_VERBS):
        return verb in message_verbs.WRITING_VERBS
    # A sandbox that hides the agent's terminal from its commands leaves them without an address.
    if verb != "show" and identity.resolve_identity(home, environ, identity.get_working_folder()).refusal:
        return True
    # The engine can file a message, and knows what to show, if the sandbox lets us reach it.
    return verb != "context" and not endpoints.is_engine_listening(home, environ)


def _build_advice(environ: Mapping[str, str], arguments: Sequence[str]) -> str:
    definition = _find_calling_agent(environ)
    if environ.get(SANDBOX_VARIABLE) and (cause := _explain_why_task_cannot_leave(definition, environ, arguments)):
        return message_verbs.describe_refusal(cause)
    verb = arguments[0]
    command = briefing.name_program(definition, environ) + f" {verb}" + (" …" if arguments[1:] else "")
    advice = f"nothing was done, because the message folder is read-only inside your sandbox. Run `{command}` again"
    if environ.get(SANDBOX_VARIABLE) and not get_adapter(definition.key).escalates_commands:
        return f"{advice}, {message_verbs.ALONE_IN_CALL}"  # our hook then lets it out
    if server_thread.is_let_out_by_rules(definition, environ, verb):
        return f"{advice}, {message_verbs.ALONE_IN_CALL}. If it was so already, request escalated permissions"
    way_out = "with escalated permissions" if get_adapter(definition.key).escalates_commands else "outside the sandbox"
    return f"{advice} {way_out}, {message_verbs.ALONE_IN_CALL}. If you may not, tell your user"


def _find_calling_agent(environ: Mapping[str, str]) -> AgentDefinition:
    return server_thread.find_calling_agent(environ) or catalog.DEFAULT


def _explain_why_task_cannot_leave(
    definition: AgentDefinition, environ: Mapping[str, str], arguments: Sequence[str]
) -> str:
    """Return why a plan's sandbox would keep the command in, however it is run. Nobody is there to be asked."""
    writable = trusted_program.find_writable_folders(environ, environ.get("SOT_WORKSPACE_ROOT", ""))
    if cause := trusted_program.explain_why_nothing_is_trusted(environ, writable):
        return cause
    try:
        if not parse_message_arguments(arguments).is_for_tasks:
            return NOT_FOR_TASKS
    except RefusedError as refused:
        return refused.message
    own_path = program.stable_executable_path(environ)
    if program.shell_quote(own_path) != own_path and not get_adapter(definition.key).escalates_commands:
        return "the path at which sot-tui is installed needs quotes"
    return ""
