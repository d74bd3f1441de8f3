"""Keeps the terminal in raw mode while a dashboard restarts with a new build, and restores it if that build fails.

In raw mode keys are not echoed, and a Ctrl+C that was meant for an agent is no signal. *Flags* are the first four of a
terminal's attributes, as they were before the first dashboard took it.
"""

import os
import termios
from contextlib import suppress

_VARIABLE = "SOT_TUI_TERMINAL_FLAGS"
_NOTICE = b"sot-tui: restarting\r"
"""The cursor goes back, so that an error message replaces this one."""
_ERASE_LINE = b"\r\x1b[K"


def leave_raw(flags: list[int]) -> None:
    """Record the flags, if any, for whoever takes the terminal next, and tell the user where the dashboard is."""
    if flags:
        os.environ[_VARIABLE] = " ".join(map(str, flags))
        with suppress(OSError):  # the terminal may be gone
            os.write(1, _NOTICE)


def take_flags() -> list[int]:
    """Return the flags that `leave_raw` has recorded, if any. The caller must then restore them."""
    flags = [int(word) for word in os.environ.pop(_VARIABLE, "").split() if word.isdecimal()]
    if flags:
        with suppress(OSError):
            os.write(1, _ERASE_LINE)
    return flags


def restore() -> None:
    """Take the terminal out of raw mode, unless a dashboard has taken it since."""
    if flags := take_flags():
        with suppress(termios.error):
            attributes = termios.tcgetattr(0)
            attributes[:4] = flags
            termios.tcflush(0, termios.TCIFLUSH)  # or the shell would run what was typed meanwhile
            termios.tcsetattr(0, termios.TCSANOW, attributes)
