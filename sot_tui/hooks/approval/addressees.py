"""Finds the agents that a call would write to, as its verb will resolve them."""

from collections.abc import Mapping

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.text import sanitize_line
from sot_tui.comm import questions, registry
from sot_tui.fleet.queries import recipients
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.agents.talk.tool_calls import ToolCall
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_NAME_CHARS = 80
_RESTART_SECS = 90.0
"""How long a call waits for an engine, which may be restarting."""
_RETRY_SECS = 0.5


def wait_for_fleet(home: CommHome, environ: Mapping[str, str]) -> Fleet:
    """Return the fleet as the engine knows it. Raises RefusedError.

    Only an engine counts the messages between two agents, and takes one for the user.
    """
    deadline = home.clock.monotonic() + _RESTART_SECS
    while (fleet := read_fleet(home, environ, _read_address_book(home), is_brief=True)).idle_exchanges is None:
        if home.clock.monotonic() > deadline:
            raise RefusedError("neither the dashboard nor the background service is running")
        home.clock.sleep(_RETRY_SECS)
    return fleet


def find_addresses_written_to(home: CommHome, environ: Mapping[str, str], call: ToolCall) -> set[str]:
    """Return the addresses that a message reaches, without the user's. Raises SotError."""
    snapshot = _read_address_book(home)
    if call.verb == "answer":
        addresses = _find_askers(home, snapshot, environ["SOT_WORKSPACE_ID"], call.operands["id"])
    else:
        try:
            addresses = {recipients.resolve_recipient(home, environ, snapshot, call.operands["to"])}
        except RefusedError as refused:
            raise UsageError(refused.message) from refused
    return addresses - {recipients.read_user_address(home, environ)}


def find_caller(fleet: Fleet, environ: Mapping[str, str]) -> AgentView:
    """Return the agent that has this environment. Raises RefusedError."""
    caller = get_roster(fleet).find_in_terminal(environ["SOT_WORKSPACE_ID"])
    if caller is None:
        raise RefusedError("your own terminal is not listed")
    return caller


def find_recipient(fleet: Fleet, address: str) -> AgentView:
    """Raises RefusedError."""
    recipient = get_roster(fleet).find(address)
    if recipient is None or recipient.address != address:
        raise RefusedError(f"@{sanitize_line(address, _NAME_CHARS)} is none of the addresses that list shows here")
    return recipient


def _read_address_book(home: CommHome) -> registry.Registry:
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError("the address book could not be read")
    return snapshot


def _find_askers(home: CommHome, snapshot: registry.Registry, row: str, question_id: str) -> set[str]:
    entries = snapshot.entries_by_handle
    own_addresses = [address for address in entries if (snapshot.entry(address) or {}).get("workspace_id") == row]
    asked = [questions.read_questions(home, address).get(question_id) for address in own_addresses]
    if not (asked and all(asked)):
        raise UsageError(f"nobody has asked you a question with the id {sanitize_line(question_id, _NAME_CHARS)}")
    return {question.asker for question in asked if question}
