"""Checks of the person's terminal: colours, signs, clipboard and size."""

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
"""Columns and lines below which the dashboard has no room, and from which it has all of it."""


class Terminal(NamedTuple):
    """The terminal that the dashboard would draw on, by what the environment says."""

    there: bool
    """Whether one of the three streams is a terminal."""
    term: str = ""
    true_colour: bool = False
    no_colour: bool = False
    utf8: bool = False
    size: tuple[int, int] | None = None
    """Columns and lines; None when it could not be asked."""
    clipboard: str = ""
    """What the tmux around it says of `set-clipboard`; empty without one, or where it says nothing."""


def check(subject: Subject) -> list[Finding]:
    """Check the terminal that this command runs in."""
    return list(of_terminal(_terminal(), ascii_signs=subject.settings.switch("ascii")))


def of_terminal(seen: Terminal, *, ascii_signs: bool) -> tuple[Finding, ...]:
    """Judge the terminal: that there is one, its colours, its signs, whether tmux lets a copy out, its size."""
    if not seen.there:
        return (Finding(Level.OK, "terminal", "none here, so colours, symbols and size were not checked", quiet=True),)
    if seen.term in {"", "dumb", "unknown"}:
        fact = f"TERM is {seen.term!r}, so nothing can be drawn"
        return (Finding(Level.FAULT, "terminal", fact, "export TERM=xterm-256color"),)
    return (
        Finding(Level.OK, "terminal", seen.term),
        Finding(Level.OK, "colours", _colours(seen)),
        _signs(seen, ascii_signs=ascii_signs),
        *_clipboard(seen),
        _size(seen),
    )


def _colours(seen: Terminal) -> str:
    if seen.no_colour:
        return "none, as NO_COLOR asks: each state also has a shape and a word"
    if seen.true_colour:
        return "16 million"
    if "256" in seen.term:
        return "256"
    return "16: each state also has a shape and a word"


def _signs(seen: Terminal, *, ascii_signs: bool) -> Finding:
    if ascii_signs:
        return Finding(Level.OK, "signs", "ASCII, as the settings ask")
    if seen.utf8:
        return Finding(Level.OK, "signs", "UTF-8")
    fact = "the locale is not UTF-8, so symbols and lines may look wrong"
    return Finding(Level.WARN, "signs", fact, "export LC_ALL=C.UTF-8")


def _clipboard(seen: Terminal) -> tuple[Finding, ...]:
    if seen.clipboard in {"external", "off"}:
        fact = f"tmux has set-clipboard {seen.clipboard}, so it drops what is copied in the dashboard"
        return (Finding(Level.WARN, "clipboard", fact, "tmux set -s set-clipboard on"),)
    return (Finding(Level.OK, "clipboard", "tmux passes on what is copied"),) if seen.clipboard == "on" else ()


def _size(seen: Terminal) -> Finding:
    if seen.size is None:
        return Finding(Level.WARN, "size", "could not be read", "stty size")
    told = f"{seen.size[0]}x{seen.size[1]}"
    if seen.size[0] < SMALLEST[0] or seen.size[1] < SMALLEST[1]:
        fact = f"{told} is too small: the dashboard needs {SMALLEST[0]}x{SMALLEST[1]}"
        return Finding(Level.WARN, "size", fact, "stty size")
    if seen.size[0] < SMALL[0] or seen.size[1] < SMALL[1]:
        return Finding(Level.OK, "size", f"{told}: narrow layout; the full one needs {SMALL[0]}x{SMALL[1]}")
    return Finding(Level.OK, "size", told)


def _terminal() -> Terminal:
    """Return what the environment and the kernel say of the terminal."""
    open_on = [descriptor for descriptor in (1, 2, 0) if os.isatty(descriptor)]
    term = os.environ.get("TERM", "")
    size: tuple[int, int] | None = None
    if open_on:
        with suppress(OSError):
            size = (*os.get_terminal_size(open_on[0]),)
    return Terminal(
        bool(open_on),
        term,
        true_colour=os.environ.get("COLORTERM", "") in {"truecolor", "24bit"} or term.endswith("-direct"),
        no_colour=bool(os.environ.get("NO_COLOR")),
        utf8=speaks_utf8(os.environ),
        size=size,
        clipboard=runner.output_of(_ASK_TMUX, 2.0) if open_on and os.environ.get("TMUX") else "",
    )
