"""Finds the addresses that a command would write to, as the command itself will resolve them."""

from __future__ import annotations

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import questions, registry
from sot_tui.fleet.queries import recipients

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.talk.message_commands import MessageCommand
    from sot_tui.comm.home import CommHome


def read_address_book(home: CommHome) -> registry.Registry:
    """Raises RefusedError."""
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError("the address book could not be read")
    return snapshot


def list_addresses_in_terminal(snapshot: registry.Registry, row: str) -> list[str]:
    entries = snapshot.entries_by_handle
    return [address for address in entries if (snapshot.entry(address) or {}).get("workspace_id") == row]


def find_agents_written_to(
    home: CommHome, environ: Mapping[str, str], snapshot: registry.Registry, command: MessageCommand
) -> set[str]:
    """Return the addresses that a `send`, `ask` or `answer` reaches, without the user's. Raises SotError."""
    if command.recipient:
        addresses = {recipients.resolve_recipient(home, environ, snapshot, command.recipient)}
    else:
        own_addresses = list_addresses_in_terminal(snapshot, environ["SOT_WORKSPACE_ID"])
        asked = [questions.read_questions(home, address).get(command.question_id) for address in own_addresses]
        if not (asked and all(asked)):
            raise RefusedError(f"nobody has asked you a question with the id {command.question_id}")
        addresses = {question.asker for question in asked if question}
    return addresses - {recipients.read_user_address(home, environ)}
