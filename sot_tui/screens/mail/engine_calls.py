"""Asks one machine's engine for its threads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.engine.client import MarkMessagesShown

if TYPE_CHECKING:
    from sot_tui.engine.client import CommandOutcome, InboxMessage, ListThreads, ReadThread, ThreadList, ThreadPage
    from sot_tui.screens.window_state import MachineState


async def list_threads(machine: MachineState, command: ListThreads) -> ThreadList:
    return await machine.client.run_command(command)


async def read_thread(machine: MachineState, command: ReadThread) -> ThreadPage:
    return await machine.client.run_command(command)


async def mark_shown(machine: MachineState, messages: tuple[InboxMessage, ...]) -> CommandOutcome:
    return await machine.client.run_command(MarkMessagesShown(messages))
