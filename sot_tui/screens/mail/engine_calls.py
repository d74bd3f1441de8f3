"""Asks one machine's engine for its threads, and rejects a reply that the screens could not draw."""

from sot_tui.comm.threads import ThreadKind
lazy from sot_tui.engine.client import ListThreads, ReadThread, ThreadList, ThreadPage, ThreadSummary
lazy from sot_tui.screens.window_state import MachineState

_MALFORMED = "the messages could not be read: the reply is not understood"


async def list_threads(machine: MachineState, command: ListThreads) -> ThreadList:
    listed = await machine.client.run_command(command)
    is_within_bounds = len(listed.threads) <= command.limit and listed.left_out >= 0
    if is_within_bounds and all(map(_is_well_formed, listed.threads)):
        return listed
    return command.build_failure(_MALFORMED)


async def read_thread(machine: MachineState, command: ReadThread) -> ThreadPage:
    page = await machine.client.run_command(command)
    has_duplicates = len({message.key for message in page.messages}) < len(page.messages)
    if has_duplicates or min(page.earlier, page.later) < 0:
        return command.build_failure(_MALFORMED)
    return page


def _is_well_formed(summary: ThreadSummary) -> bool:
    most_parties = 2 if summary.thread.kind is ThreadKind.PAIR else 1
    return 0 < len(summary.thread.parties) <= most_parties and summary.unread >= 0
