"""Asks one machine's engine for its threads, and rejects a reply that the screens could not draw.

The current command is always tried first, because an old engine can be upgraded at any moment.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.comm.threads import ThreadKind
from sot_tui.engine.client import ENGINE_TOO_OLD, MarkMessagesShown
from sot_tui.screens.mail import old_engines

if TYPE_CHECKING:
    from sot_tui.engine.client import (
        CommandOutcome,
        InboxMessage,
        ListThreads,
        ReadThread,
        ThreadList,
        ThreadPage,
        ThreadSummary,
    )
    from sot_tui.screens.window_state import MachineState

_MALFORMED = "the messages could not be read: the reply is not understood"


async def list_threads(machine: MachineState, command: ListThreads) -> ThreadList:
    listed = await machine.client.run_command(command)
    if listed.code == ENGINE_TOO_OLD:
        return await old_engines.list_threads(machine, command)
    is_within_bounds = len(listed.threads) <= command.limit and listed.left_out >= 0
    if is_within_bounds and all(map(_is_well_formed, listed.threads)):
        return listed
    return command.build_failure(_MALFORMED)


async def read_thread(machine: MachineState, command: ReadThread) -> ThreadPage:
    page = await machine.client.run_command(command)
    if page.code == ENGINE_TOO_OLD:
        return await old_engines.read_thread(machine, command)
    has_duplicates = len({message.key for message in page.messages}) < len(page.messages)
    if has_duplicates or min(page.earlier, page.later) < 0:
        return command.build_failure(_MALFORMED)
    return page


async def mark_shown(machine: MachineState, messages: tuple[InboxMessage, ...]) -> CommandOutcome:
    outcome = await machine.client.run_command(MarkMessagesShown(messages))
    if outcome.code == ENGINE_TOO_OLD:
        return await old_engines.mark_shown(machine, messages)
    return outcome


def _is_well_formed(summary: ThreadSummary) -> bool:
    most_parties = 2 if summary.thread.kind is ThreadKind.PAIR else 1
    return 0 < len(summary.thread.parties) <= most_parties and summary.unread >= 0
