"""Says whether an agent has taken in its input, and so whether its screen can be believed. No I/O."""

from sot_tui.base.records import Record

NOT_READING = "it is not reading its terminal"
NOT_SHOWN = "it has not shown what was last typed"


class InputIntake(Record):
    """What a capsule knows of the last input."""

    is_reading: bool = True
    """False while the agent is suspended, or has given up its terminal, as it does for an editor."""
    is_shown: bool = True
    """False while the screen may not show the input yet. An input box that looks empty may then hold text."""
    silent_secs: float | None = None
    """For how long the agent has printed nothing since it read the input. None once it has."""
    is_ours: bool = False
    """The input was the typist's text or Enter, so nothing in the input box is the user's."""
    is_shortcut: bool = False
    """The input was a key of the user's that edits no text, such as Ctrl+G."""
    was_taken_back: bool = False
    """The typist's latest text was removed from the terminal before the agent read it."""

    @property
    def obstacle(self) -> str:
        """Why typing must not begin, whatever the screen shows. Empty if it may."""
        if not self.is_reading:
            return NOT_READING
        return "" if self.is_shown else NOT_SHOWN


TAKEN_IN = InputIntake()
