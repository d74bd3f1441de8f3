"""Value types for an agent's terminal: input events, input modes, screen snapshots and scrollback.

Keys, mouse events and pastes are encoded in the capsule, because only it knows the terminal's modes. That
process imports this module, which therefore avoids third-party packages and dataclasses. The dashboard's screens import
it too, so it must not import the terminal emulator.
"""

from sot_tui.agents.terminal_status import NO_TERMINAL_STATUS, TerminalStatus
from sot_tui.base.records import Record
from sot_tui.wake.intake import TAKEN_IN, InputIntake
lazy from sot_tui.wake.cells import Cell
lazy from sot_tui.wake.terminal import ScreenSnapshot


class KeyPress(Record):
    name: str
    """A name in `keys.NAMED_KEYS` (`enter`, `up`, `f5`, `space`), or the text that the key produces (`a`, `A`, `é`)."""
    ctrl: bool = False
    alt: bool = False
    shift: bool = False
    """Only for named keys. For other keys, Shift is already reflected in the text."""


class MouseInput(Record):
    what: str
    """`press`, `release` or `move`."""
    column: int
    """Zero-based."""
    line: int
    """Zero-based."""
    button: str = "left"
    """`left`, `middle`, `right`, `none` (move only), or for the wheel `up`, `down`, `wheel-left`, `wheel-right`."""
    ctrl: bool = False
    alt: bool = False
    shift: bool = False


class TerminalInputModes(Record):
    """The terminal modes, set by the running program, that affect how keys, mouse events and pastes are encoded."""

    application_cursor: bool = False
    """DECCKM: the arrow keys are sent as SS3."""
    newline: bool = False
    """LNM: Enter is sent with a line feed."""
    bracketed_paste: bool = False
    """Mode 2004: pastes are wrapped in start and end markers."""
    mouse: int = 0
    """0 (none), 9 (presses), 1000 (releases too), 1002 (moves with a button held too), 1003 (all moves)."""
    mouse_format: int = 0
    """0 (bytes), 1005 (UTF-8), 1006 (SGR), 1015 (decimal)."""
    alternate: bool = False
    """Whether the alternate screen is active. There, wheel events become arrow keys if mouse reporting is off."""


class TerminalSnapshot(Record):
    """A terminal's screen, with the state needed to judge whether it is up to date."""

    screen: ScreenSnapshot
    phase: str
    """`starting`, `ready`, `ending` or `ended`."""
    lag: int
    """Bytes of agent output not yet shown on the screen. While this is non-zero, the screen is not stable."""
    synchronizing: bool
    """Whether the agent is in the middle of a synchronized update, which the screen does not show yet."""
    queued: int = 0
    """Bytes of input that the agent has not read."""
    inputs: int = 0
    """The number of inputs so far, excluding the typist's."""
    person_s: float | None = None
    """Seconds since the last such input; None if there was none."""
    signs: TerminalStatus = NO_TERMINAL_STATUS
    intake: InputIntake = TAKEN_IN
    quiet_s: float = 0.0
    """For how long there has been neither output nor a resize."""
    has_focus: bool = False
    """Whether the user is in this terminal in some window."""


class ScrollbackPage(Record):
    """A page of a terminal's scrollback."""

    first: int
    """The index of the oldest stored row, counted from the start of the run."""
    total: int
    """One more than the index of the newest row."""
    start: int
    """The index of the first row in this page."""
    rows: tuple[tuple[Cell, ...], ...]
    wrapped: tuple[int, ...]
    """Soft-wrap information for each row, as in `ScreenSnapshot.wrapped`."""
