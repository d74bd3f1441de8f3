"""Passes a dashboard's colours on to the running terminals, and stores them for those that start later."""

import asyncio

from sot_tui.client.command import CommandOutcome
from sot_tui.command_types.terminals import SetTerminalColours
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.terminals.colours import stored_colours
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.wake.default_colours import DefaultColours


@command_handler(SetTerminalColours)
async def _set_colours(context: CommandContext, command: SetTerminalColours) -> CommandOutcome:
    colours = DefaultColours(command.text, command.background)
    if not colours.is_valid:
        return command.build_refusal("a colour must be six lower-case hexadecimal digits")
    try:
        await context.in_thread(stored_colours.store_colours, context.home.disk, context.environ, colours)
    except OSError as error:
        return command.build_failure(f"the colours could not be saved: {error.strerror}")
    rows = context.get(TerminalServices).require_rows()
    await asyncio.gather(*(rows.screens.set_colours(row.id, colours) for row in rows.list_rows()))
    return CommandOutcome(succeeded=True)
