"""Presses Esc in an agent's terminal, to stop its turn or to close the dialog of a usage limit."""

from sot_tui.engine.prompts.typing_obstacles import is_user_typing
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteUnanswered, Written
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.wake import dialog
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot

CLOSE_SECS = 10.0
"""How long a dialog may take to close."""
SECOND_ESC_SECS = 2.0
"""How long an agent may take to ask for a second Esc."""

_ASKS_FOR_SECOND_ESC = "esc again to interrupt"
_ESC = b"\x1b"


async def close_usage_limit_dialog(rows: RowManager, row_id: str) -> None:
    """Press Esc once if the screen shows the usage limit dialog, and wait until it has closed."""
    typist = rows.screens.get_typist(row_id)
    pressed = False
    async for snapshot in typist.watch_screen(CLOSE_SECS, CLOSE_SECS):
        shown_dialog = dialog.detect_dialog(snapshot.screen)
        if shown_dialog is None or shown_dialog.kind is not dialog.DialogKind.LIMIT:
            return
        if not pressed and not is_user_typing(snapshot) and snapshot.intake.is_shown:
            async with typist.turn:
                result = await typist.write(_ESC, snapshot)
            match result:
                case Written() | WriteUnanswered():
                    pressed = True
                case WriteRefused():
                    continue


async def press_escape(rows: RowManager, row_id: str) -> bool:
    """Press Esc, twice if the agent asks for that, and return whether it was pressed. It never waits for the typist."""
    typist = rows.screens.get_typist(row_id)
    pressed = False
    if typist.turn.locked():  # as a key of the user's, it also ends what the typist is doing
        result = await rows.screens.type_input(row_id, _ESC, enter=False)
        pressed = not isinstance(result, TerminalRequestRefused)
    async for snapshot in typist.watch_screen(SECOND_ESC_SECS / 2, SECOND_ESC_SECS):
        if pressed and not _asks_for_second_escape(snapshot):
            continue
        match await rows.screens.type_if_screen_unchanged(row_id, _ESC, snapshot):
            case Written() | WriteUnanswered():
                if pressed:  # that was the second Esc
                    break
                pressed = True
            case WriteRefused():
                continue
    return pressed


def _asks_for_second_escape(snapshot: TerminalSnapshot) -> bool:
    return any(_ASKS_FOR_SECOND_ESC in line for line in read_screen_lines(snapshot.screen))
