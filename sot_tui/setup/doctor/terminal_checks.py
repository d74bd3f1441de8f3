"""`doctor`'s checks of the user's terminal: colours, symbols, clipboard and size."""

import os
from contextlib import suppress

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, fault, ok, warn
from sot_tui.setup.terminal_locale import is_utf8_locale
from sot_tui.setup.tmux_clipboard import EnclosingTmux, query_tmux

MINIMUM_SIZE = (50, 16)
FULL_LAYOUT_SIZE = (80, 24)
"""In (columns, lines): the dashboard's minimum size, and the size that its full layout needs."""


class TerminalCapabilities(Record):
    """The capabilities of the terminal that the dashboard would run in."""

    is_tty: bool
    """Whether stdin, stdout or stderr is a terminal."""
    term: str = ""
    true_colour: bool = False
    no_colour: bool = False
    utf8: bool = False
    size: tuple[int, int] | None = None
    """(columns, lines); None if the size could not be read."""
    tmux: EnclosingTmux | None = None
    """None outside tmux, or if it does not answer."""


def check_terminal(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    return list(assess_terminal(_detect_terminal_capabilities(), ascii_signs=subject.settings.get_bool("ascii")))


def assess_terminal(terminal: TerminalCapabilities, *, ascii_signs: bool) -> tuple[DoctorFinding, ...]:
    if not terminal.is_tty:
        return (ok("terminal", "none here, so colours, symbols and size were not checked", quiet=True),)
    if terminal.term in {"", "dumb", "unknown"}:
        fact = f"TERM is {terminal.term!r}, so nothing can be drawn"
        return (fault("terminal", fact, "export TERM=xterm-256color"),)
    return (
        ok("terminal", terminal.term),
        ok("colours", _describe_colour_support(terminal)),
        _assess_unicode_support(terminal, ascii_signs=ascii_signs),
        *_assess_clipboard_support(terminal),
        _assess_terminal_size(terminal),
    )


def _describe_colour_support(terminal: TerminalCapabilities) -> str:
    if terminal.no_colour:
        return "none, as NO_COLOR asks: each state also has a shape and a word"
    if terminal.true_colour:
        return "16 million"
    if "256" in terminal.term:
        return "256"
    return "16: each state also has a shape and a word"


def _assess_unicode_support(terminal: TerminalCapabilities, *, ascii_signs: bool) -> DoctorFinding:
    if ascii_signs:
        return ok("signs", "ASCII, as the settings ask")
    if terminal.utf8:
        return ok("signs", "UTF-8")
    fact = "the locale is not UTF-8, so symbols and lines may look wrong"
    return warn("signs", fact, "export LC_ALL=C.UTF-8")


def _assess_clipboard_support(terminal: TerminalCapabilities) -> tuple[DoctorFinding, ...]:
    tmux = terminal.tmux
    if tmux is None:
        return ()
    if tmux.reaches_terminal:
        return (ok("clipboard", "tmux passes on what is copied"),)
    fact = f"tmux {tmux.version} has set-clipboard {tmux.set_clipboard}, so it passes no copy on to your terminal"
    return (warn("clipboard", fact, "tmux set -s set-clipboard on"),)


def _assess_terminal_size(terminal: TerminalCapabilities) -> DoctorFinding:
    if terminal.size is None:
        return warn("size", "could not be read", "stty size")
    size = f"{terminal.size[0]}x{terminal.size[1]}"
    if terminal.size[0] < MINIMUM_SIZE[0] or terminal.size[1] < MINIMUM_SIZE[1]:
        fact = f"{size} is too small: the dashboard needs {MINIMUM_SIZE[0]}x{MINIMUM_SIZE[1]}"
        return warn("size", fact, "stty size")
    if terminal.size[0] < FULL_LAYOUT_SIZE[0] or terminal.size[1] < FULL_LAYOUT_SIZE[1]:
        return ok("size", f"{size}: narrow layout; the full one needs {FULL_LAYOUT_SIZE[0]}x{FULL_LAYOUT_SIZE[1]}")
    return ok("size", size)


def _detect_terminal_capabilities() -> TerminalCapabilities:
    tty_fds = [descriptor for descriptor in (1, 2, 0) if os.isatty(descriptor)]
    term = os.environ.get("TERM", "")
    size: tuple[int, int] | None = None
    tmux = None
    if tty_fds and os.environ.get("TMUX"):
        with suppress(RefusedError):
            tmux = query_tmux(os.environ)
    if tty_fds:
        with suppress(OSError):
            size = (*os.get_terminal_size(tty_fds[0]),)
    return TerminalCapabilities(
        bool(tty_fds),
        term,
        true_colour=os.environ.get("COLORTERM", "") in {"truecolor", "24bit"} or term.endswith("-direct"),
        no_colour=bool(os.environ.get("NO_COLOR")),
        utf8=is_utf8_locale(),
        size=size,
        tmux=tmux,
    )
