"""`doctor`'s checks of the user's terminal: colours, symbols, clipboard and size."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import runner
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import speaks_utf8
from sot_tui.setup.checks.finding import Finding, Level

if TYPE_CHECKING:
    from sot_tui.setup.checks.finding import Subject

_ASK_TMUX = ("tmux", "show-options", "-sv", "set-clipboard")
SMALLEST, SMALL = (50, 16), (80, 24)
"""In (columns, lines): the dashboard's minimum size, and the size that its full layout needs."""


class Terminal(NamedTuple):
    """The capabilities of the terminal that the dashboard would run in."""

    there: bool
    """Whether stdin, stdout or stderr is a terminal."""
    term: str = ""
    true_colour: bool = False
    no_colour: bool = False
    utf8: bool = False
    size: tuple[int, int] | None = None
    """(columns, lines); None if the size could not be read."""
    clipboard: str = ""
    """The `set-clipboard` option of the enclosing tmux; empty outside tmux or if it cannot be read."""


def check(subject: Subject) -> list[Finding]:
    return list(of_terminal(_terminal(), ascii_signs=subject.settings.switch("ascii")))


def of_terminal(terminal: Terminal, *, ascii_signs: bool) -> tuple[Finding, ...]:
    if not terminal.there:
        return (Finding(Level.OK, "terminal", "none here, so colours, symbols and size were not checked", quiet=True),)
    if terminal.term in {"", "dumb", "unknown"}:
        fact = f"TERM is {terminal.term!r}, so nothing can be drawn"
        return (Finding(Level.FAULT, "terminal", fact, "export TERM=xterm-256color"),)
    return (
        Finding(Level.OK, "terminal", terminal.term),
        Finding(Level.OK, "colours", _colours(terminal)),
        _signs(terminal, ascii_signs=ascii_signs),
        *_clipboard(terminal),
        _size(terminal),
    )


def _colours(terminal: Terminal) -> str:
    if terminal.no_colour:
        return "none, as NO_COLOR asks: each state also has a shape and a word"
    if terminal.true_colour:
        return "16 million"
    if "256" in terminal.term:
        return "256"
    return "16: each state also has a shape and a word"


def _signs(terminal: Terminal, *, ascii_signs: bool) -> Finding:
    if ascii_signs:
        return Finding(Level.OK, "signs", "ASCII, as the settings ask")
    if terminal.utf8:
        return Finding(Level.OK, "signs", "UTF-8")
    fact = "the locale is not UTF-8, so symbols and lines may look wrong"
    return Finding(Level.WARN, "signs", fact, "export LC_ALL=C.UTF-8")


def _clipboard(terminal: Terminal) -> tuple[Finding, ...]:
    if terminal.clipboard in {"external", "off"}:
        fact = f"tmux has set-clipboard {terminal.clipboard}, so it drops what is copied in the dashboard"
        return (Finding(Level.WARN, "clipboard", fact, "tmux set -s set-clipboard on"),)
    return (Finding(Level.OK, "clipboard", "tmux passes on what is copied"),) if terminal.clipboard == "on" else ()


def _size(terminal: Terminal) -> Finding:
    if terminal.size is None:
        return Finding(Level.WARN, "size", "could not be read", "stty size")
    size = f"{terminal.size[0]}x{terminal.size[1]}"
    if terminal.size[0] < SMALLEST[0] or terminal.size[1] < SMALLEST[1]:
        fact = f"{size} is too small: the dashboard needs {SMALLEST[0]}x{SMALLEST[1]}"
        return Finding(Level.WARN, "size", fact, "stty size")
    if terminal.size[0] < SMALL[0] or terminal.size[1] < SMALL[1]:
        return Finding(Level.OK, "size", f"{size}: narrow layout; the full one needs {SMALL[0]}x{SMALL[1]}")
    return Finding(Level.OK, "size", size)


def _terminal() -> Terminal:
    tty_fds = [descriptor for descriptor in (1, 2, 0) if os.isatty(descriptor)]
    term = os.environ.get("TERM", "")
    size: tuple[int, int] | None = None
    if tty_fds:
        with suppress(OSError):
            size = (*os.get_terminal_size(tty_fds[0]),)
    return Terminal(
        bool(tty_fds),
        term,
        true_colour=os.environ.get("COLORTERM", "") in {"truecolor", "24bit"} or term.endswith("-direct"),
        no_colour=bool(os.environ.get("NO_COLOR")),
        utf8=speaks_utf8(os.environ),
        size=size,
        clipboard=runner.output_of(_ASK_TMUX, 2.0) if tty_fds and os.environ.get("TMUX") else "",
    )
