"""Converts between agents in the list and recipients, the strings that say whom a draft is for.

A recipient has one of two forms. For an agent that takes prompts, it is the key of its prompt queue
(`AgentView.queue_key`). For an agent that only has an inbox, it is its address. A queue key belongs to
one agent, whereas an address passes on to the next agent in the same folder.

If a queue key names a process, a space and the conversation's key are appended, so that a draft still finds the agent
after a restart. If the agent is on another machine, that machine's name comes first (`fleet/machine_keys.py`).
"""

from collections.abc import Iterable
from functools import partial

from sot_tui.comm.names import is_valid_handle
from sot_tui.engine.client import PromptTarget
from sot_tui.fleet.agent_keys import is_queue_tied_to_process
from sot_tui.fleet.machine_keys import prefix_key_with_machine, split_machine_and_key
from sot_tui.screens.mail.drafts import Draft
from sot_tui.screens.text_box.attaching import Destination
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState


def can_write_to(line: AgentListEntry) -> bool:
    """Return whether an agent accepts prompts or mail."""
    return line.agent.accepts_prompts or line.agent.is_registered


def explain_why_cannot_write_to(line: AgentListEntry) -> str:
    """Return why an entry accepts neither prompts nor messages, or "" if it accepts either."""
    if can_write_to(line):
        return ""
    if not line.program_is_agent:
        return f"{line.caption} is not an agent, so it cannot get messages or prompts"
    return f"{line.caption} cannot get messages, as it has no address. Ask it to run sot-tui join"


def recipient_for_agent(line: AgentListEntry) -> str:
    """Return the recipient id for writing to an agent: its prompt queue's key or, without a queue, its mail address.

    Return "" if the agent accepts neither prompts nor mail.
    """
    key = line.agent.queue_key
    if is_queue_tied_to_process(key):
        key = f"{key} {line.agent.conversation_key}"
    return prefix_key_with_machine(line.machine, key or line.agent.address)


def get_prompt_draft(machine_state: MachineState, lines: Iterable[AgentListEntry]) -> Draft:
    """Return the unsent prompt for exactly these agents, or a new one."""
    recipients = tuple(sorted(map(recipient_for_agent, lines)))
    return machine_state.dashboard.drafts.get_or_create_prompt_draft(
        recipients, partial(_resolve_current_recipient, machine_state)
    )


def make_draft_for_agent(line: AgentListEntry, slot: str, about: str) -> Draft:
    """Return an empty draft for an agent. It has no recipient if the agent accepts neither prompts nor mail."""
    return Draft(slot, about=about, recipients=(recipient_for_agent(line),) if can_write_to(line) else ())


def _resolve_current_recipient(machine_state: MachineState, recipient: str) -> str:
    """Return an up-to-date recipient id for a draft's stored `recipient`, since the id can change on a restart.

    A mail address is returned unchanged, and so is the id of an agent that is no longer listed.
    """
    line = None if is_mail_recipient(recipient) else find_recipient_entry(machine_state, recipient)
    return recipient_for_agent(line) if line else recipient


def is_mail_recipient(recipient: str) -> bool:
    """Return whether a draft's recipient is a mail address, as opposed to the key of an agent's prompt queue.

    A queue key always contains a colon.
    """
    return is_valid_handle(split_machine_and_key(recipient)[1])


def find_recipient_entry(machine_state: MachineState, recipient: str) -> AgentListEntry | None:
    """Return a recipient's entry in the agent list, or None if it has been removed."""
    state, key = machine_state.resolve_key(recipient)
    if state is None:
        return None
    queue = key
    conversation = ""
    if is_queue_tied_to_process(key):
        queue, _, conversation = key.partition(" ")
    owners = (line for line in state.agents_on_this_machine.entries.values() if line.agent.queue_key == queue)
    return state.find_agent_list_entry(queue) or next(owners, None) or state.find_agent_list_entry(conversation)


def find_destination(machine_state: MachineState, recipient: str) -> Destination | None:
    """Return where a prompt's attachments go. None for a mail address, or an agent that has been removed."""
    line = None if is_mail_recipient(recipient) else find_recipient_entry(machine_state, recipient)
    if line is None:
        return None
    return Destination(machine_state.dashboard.get_machine(line).client, PromptTarget(line.agent.id))


def format_recipient_names(machine_state: MachineState, recipients: Iterable[str]) -> str:
    """Return the comma-separated names of the recipients that are still in the agent list."""
    return ", ".join(
        sorted(line.caption for recipient in recipients if (line := find_recipient_entry(machine_state, recipient)))
    )
