"""Tells a shell that is in use from one that can be reused, or closed with its agent."""

from sot_tui.engine.terminals.row import FINAL_PHASES, Row, TerminalPhase, TerminalRequestRefused
lazy from sot_tui.agents.terminal_status import TerminalStatus
lazy from sot_tui.engine.terminals.row_screens import RowScreens


def name_running_command(signs: TerminalStatus) -> str:
    """Return what a shell runs, or "" if it is idle. After `exec`, that is only a name."""
    if signs.command or signs.at_prompt:
        return signs.command
    return signs.program


async def can_take_command(screens: RowScreens, shell: Row) -> bool:
    """Return whether a shell is at its prompt, or on its way there."""
    if shell.phase in {*FINAL_PHASES, TerminalPhase.ENDING}:
        return False
    snapshot = await screens.read_screen(shell.id)
    if isinstance(snapshot, TerminalRequestRefused):
        return shell.phase is TerminalPhase.STARTING
    # Until somebody types, only its start-up files can be running.
    return snapshot.signs.at_prompt or not snapshot.inputs


async def may_be_busy(screens: RowScreens, shell: Row) -> bool:
    """Return whether closing a shell could end a command. That includes a shell that does not answer."""
    if shell.phase in FINAL_PHASES:
        return False
    snapshot = await screens.read_screen(shell.id)
    if isinstance(snapshot, TerminalRequestRefused):
        return True
    return bool(name_running_command(snapshot.signs))
