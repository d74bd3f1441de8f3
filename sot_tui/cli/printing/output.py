"""Writes rows of the dashboard's spans to a terminal, in the terminal's own colours."""

import os
import shutil
import signal
import subprocess
from collections.abc import Iterable, Sequence
from contextlib import suppress

from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import write_styled_stdout
lazy from sot_tui.screens.widgets.lines import StyledTextSpan

_SGR_CODES = {
    "strong": "1",
    "dim": "2",
    "stale": "2",
    "ended": "2",
    "italic": "3",
    "underlined": "4",
    "struck": "9",
    "removed": "31",
    "error": "31",
    "warn": "31",
    "added": "32",
    "done": "32",
    "blocked": "33",
    "working": "34",
    "keyword": "35",
    "literal": "36",
}
"""The terminal's attribute for each of the dashboard's styles that has one."""
_LESS_OPTIONS = "FRX"
"""As git sets them: quit if it fits, pass colours on, and leave the text on the screen."""


def measure_terminal() -> os.terminal_size:
    return shutil.get_terminal_size()


def print_rows(rows: Sequence[Iterable[StyledTextSpan]], *, may_page: bool = False) -> None:
    text = "".join(f"{_format_row(row)}\n" for row in rows)
    is_paged = may_page and len(rows) >= measure_terminal().lines and _run_pager(text)
    if not is_paged:
        write_styled_stdout(text)


def _format_row(row: Iterable[StyledTextSpan]) -> str:
    has_colour = not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
    pieces = []
    for span in row:
        text = sanitize_line(span.text, len(span.text) + 1)
        codes = ";".join(_SGR_CODES[name] for name in span.part.split() if name in _SGR_CODES)
        pieces.append(f"\x1b[{codes}m{text}\x1b[0m" if codes and has_colour and text.strip() else text)
    return "".join(pieces).rstrip(" ")


def _run_pager(text: str) -> bool:
    """Show the text in the user's pager. Return False if there is none, or it has failed."""
    pager = os.environ.get("PAGER", "less" if shutil.which("less") else "")
    if not pager.strip():
        return False
    # Ctrl+C belongs to the pager. Leaving before it does would leave the terminal in its modes.
    previous = signal.signal(signal.SIGINT, lambda *_: None)
    try:
        with suppress(OSError):
            environ = {"LESS": _LESS_OPTIONS, **os.environ}
            return not subprocess.run(
                ["/bin/sh", "-c", pager], input=text.encode(), env=environ, check=False
            ).returncode
        return False
    finally:
        signal.signal(signal.SIGINT, previous)
