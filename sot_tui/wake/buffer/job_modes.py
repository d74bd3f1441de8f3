"""Takes the modes that a shell's job has left behind off the screen, and puts them back if the job continues."""

import re

from sot_tui.base.records import Record
from sot_tui.wake.buffer.movements import ALTERNATE_MODES, CURSOR, KEYPAD, MOUSE_MODES, WRAP, SavedCursor
lazy from sot_tui.wake.buffer.grid import ScreenGrid
lazy from sot_tui.wake.buffer.screen_rows import GridRow

_DEFAULT_MODES = frozenset({WRAP, CURSOR})
_MODE_SEQUENCE = re.compile(rb"\x1b\[(\??)([0-9;]{1,100})[hl]")
_KEYPAD_SEQUENCE = re.compile(rb"\x1b[=>]")
_MARGINS_SEQUENCE = re.compile(rb"\x1b\[[0-9;]*r")


class ScreenModes(Record):
    modes: frozenset[int]
    cursor_shape: int
    margins: tuple[int, int] | None
    is_alternate: bool


class _AlternateScreen(Record):
    rows: list[GridRow]
    cursor: SavedCursor


class Leftovers(Record):
    """What was taken from a job."""

    switched_modes: frozenset[int]
    """The modes that the job had on, or off, unlike the shell."""
    own: ScreenModes
    screen: _AlternateScreen | None


def read_modes(grid: ScreenGrid) -> ScreenModes:
    return ScreenModes(frozenset(grid.modes), grid.cursor_shape, grid.scroll_region, grid.main_rows is not None)


def take_from_job(grid: ScreenGrid, shell: ScreenModes, pending: bytes) -> Leftovers:
    """Undo what a job has changed since the shell had the modes `shell`.

    `pending` is the output that comes next: the job's last, and then the shell's. What it sets is left to it, since a
    job that cleans up after itself may still be drawing.
    """
    own = read_modes(grid)
    mentioned = _list_mentioned_modes(pending)
    # A mode that is back at its default stays so: a shell turns those of its prompt off before it starts a job.
    switched = (own.modes ^ _DEFAULT_MODES) & (own.modes ^ shell.modes)
    if switched & MOUSE_MODES:  # the job's mouse mode has replaced the shell's
        switched |= shell.modes & MOUSE_MODES
    switched -= mentioned
    screen = None
    if own.is_alternate and not shell.is_alternate and mentioned.isdisjoint(ALTERNATE_MODES):
        screen = _AlternateScreen(grid.rows, grid.snapshot_cursor_state())
        grid.return_to_main_screen()
    _copy_modes(grid, shell, switched)
    if not _MARGINS_SEQUENCE.search(pending):
        grid.scroll_region = shell.margins
    return Leftovers(switched, own, screen)


def return_to_job(grid: ScreenGrid, leftovers: Leftovers) -> None:
    screen = leftovers.screen
    if screen:
        grid.switch_alternate_screen(to_alternate=True, with_cursor=True)
        if (len(screen.rows), len(screen.rows[0].cells)) == (grid.lines, grid.columns):
            grid.rows = screen.rows
        grid.apply_saved_cursor(screen.cursor)
    if leftovers.switched_modes & MOUSE_MODES:
        grid.modes -= MOUSE_MODES
    _copy_modes(grid, leftovers.own, leftovers.switched_modes)
    grid.scroll_region = leftovers.own.margins


def _copy_modes(grid: ScreenGrid, source: ScreenModes, modes: frozenset[int]) -> None:
    grid.modes -= modes
    grid.modes |= modes & source.modes
    grid.cursor_shape = source.cursor_shape


def _list_mentioned_modes(output: bytes) -> set[int]:
    mentioned = {KEYPAD} if _KEYPAD_SEQUENCE.search(output) else set[int]()
    for is_private, numbers in _MODE_SEQUENCE.findall(output):
        sign = 1 if is_private else -1  # as the grid stores them
        mentioned.update(sign * int(number) for number in numbers.split(b";") if number)
    return mentioned
