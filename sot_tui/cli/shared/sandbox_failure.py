"""Stops a command that cannot work in an agent's sandbox, so that the sandbox is the one cause that the agent reads.

Left to run, it would blame its address or a read-only file, and name a remedy that does not help.
"""

from collections.abc import Mapping, Sequence

from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk.tools import SERVER, TOOLS, TOOLS_VARIABLE
from sot_tui.client import endpoints
from sot_tui.identity import session_identity
lazy from sot_tui.comm.home import CommHome

_SENDING_COMMANDS = ("send", "ask")


def explain_failure_in_sandbox(home: CommHome, environ: Mapping[str, str], arguments: Sequence[str]) -> str | None:
    """Return the error for an agent's command that cannot write to the message folder, or None if it may work."""
    command, *words = arguments
    if not _is_sure_to_fail(home, environ, command):
        return None
    cause = (
        f"nothing was done, because the message folder is read-only inside your sandbox. {_advise(environ, command)}"
    )
    if command in _SENDING_COMMANDS and words and words[0].startswith("@"):
        return f"FAILED -> {words[0]}: {cause}"
    return f"sot-tui: {cause}"


def _is_sure_to_fail(home: CommHome, environ: Mapping[str, str], command: str) -> bool:
    if command not in (*_SENDING_COMMANDS, "context", "show"):
        return True
    # A sandbox that hides the agent's terminal from its commands leaves them without an address.
    if (
        command != "show"
        and session_identity.resolve_identity(home, environ, session_identity.get_working_folder()).refusal
    ):
        return True
    # The engine can file a message, and knows what to show, if the sandbox lets us reach it.
    return command != "context" and not endpoints.is_engine_listening(home, environ)


def _advise(environ: Mapping[str, str], command: str) -> str:
    otherwise = "tell your user"
    if not environ.get(SANDBOX_VARIABLE):  # in a plan's sandbox, nobody is there to let it out
        otherwise = f"run it again outside the sandbox, or {otherwise} if you may not"
    if command in TOOLS and environ.get(TOOLS_VARIABLE):
        return f"Call the {SERVER} tool {command} instead. If you lack it or it has refused, {otherwise}"
    return otherwise.capitalize()
