"""Foreign text made fit to be shown.

Any file, socket, screen or variable can hold control bytes, direction overrides and ten thousand characters. Whatever a
person is shown passes through here first: nothing in it can act on a terminal, and its length has a bound. Output to a
pipe or a file keeps the protocol's exact bytes, but for a line of a message that looks like the head of another.
"""

from __future__ import annotations

import sys

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

_SIGNS: dict[int, int] = {code: 0x2400 + code for code in range(0x20)}
_SIGNS[0x7F] = 0x2421
_SIGNS.update(dict.fromkeys(range(0x80, 0xA0), 0xFFFD))
# Direction marks, embeddings, overrides and isolates, and the separators that some terminals take for a line end.
_SIGNS.update(
    dict.fromkeys(
        (0x061C, 0x200E, 0x200F, 0x2028, 0x2029, *range(0x202A, 0x202F), *range(0x2066, 0x206A), 0xFEFF), 0xFFFD
    )
)
# Tag characters and interlinear marks are drawn by nobody and can hide text.
_SIGNS.update(dict.fromkeys((*range(0xFFF9, 0xFFFC), *range(0xE0000, 0xE0080)), 0xFFFD))
_SIGNS.update(dict.fromkeys(range(0xD800, 0xE000), 0xFFFD))

INDENT = "    "
"""What stands before each further line of an entry on a terminal; an entry's first line has none."""

ACTING = _SIGNS.keys()
"""The code points that may act on a terminal, or hide or turn text: none of them is ever shown as it is."""
LINE_LIMIT = 2000
"""Characters of one foreign line that are ever shown; no screen is wider and no summary needs more."""


def visible(text: str, limit: int = LINE_LIMIT) -> str:
    """Return `text` as one line in which every control, surrogate and direction override is a visible, inert sign.

    Newlines and tabs become signs too. More than `limit` characters are cut and end in an ellipsis.
    """
    cut = text if len(text) <= limit else text[: max(0, limit - 1)] + "…"
    return cut.translate(_SIGNS)


def visible_lines(text: str, limit: int = LINE_LIMIT) -> str:
    """Return `text` with its line breaks kept, tabs as blanks, and every line as `visible` would show it."""
    lines = text.replace("\r\n", "\n").split("\n")
    return "\n".join(visible(line.replace("\t", "    "), limit) for line in lines)


def speaks_utf8(environ: Mapping[str, str]) -> bool:
    """Tell whether the locale that the variables name is UTF-8, so that a terminal shows more signs than ASCII's.

    An interpreter that finds no locale but C reads UTF-8 all the same, and puts that into LC_CTYPE itself: what stands
    there then is not what the terminal was told.
    """
    own = bool(sys.flags.utf8_mode)
    said = environ.get("LC_ALL") or ("" if own else environ.get("LC_CTYPE")) or environ.get("LANG", "")
    return "utf8" in said.lower().replace("-", "")


def printable(text: str) -> str:
    """Return what a command writes to stdout: `text` as it is for a pipe, made visible for a terminal.

    Programs get the exact bytes; a person's terminal never gets a foreign control byte.
    """
    return "\n".join(map(_line, text.split("\n"))) if _is_terminal(1) else text


def printable_line(text: str) -> str:
    """Return one line of stdout by the rule of `printable`; on a terminal it stays one, whatever the text holds."""
    return _line(text) if _is_terminal(1) else text


def printable_entry(text: str) -> str:
    """Return one entry of stdout, with its newline, by the rule of `printable`.

    On a terminal its further lines are indented: none of them can be taken for the head of another entry. In a pipe
    only those that look like a head are, and quoted (decision 0041).
    """
    if not _is_terminal(1):
        lines = enumerate(text.splitlines(keepends=True))
        return "".join(f"{INDENT}> {line}" if place and _is_like_a_head(line) else line for place, line in lines)
    return f"\n{INDENT}".join(map(_line, text.removesuffix("\n").split("\n"))) + "\n"


def _line(text: str) -> str:
    return text.replace("\t", " ").translate(_SIGNS)


def _is_like_a_head(line: str) -> bool:
    """Tell whether a line begins `[…] [`, but for blanks and whatever is no ASCII: some of that is never drawn."""
    before, _, rest = line.partition("[")
    between, second, _ = rest.partition("]")[2].partition("[")
    return bool(second) and not any("!" <= sign <= "~" for sign in before + between)


def printable_error(text: str) -> str:
    """Return what a command writes to stderr, by the rule of `printable`."""
    return "\n".join(map(_line, text.split("\n"))) if _is_terminal(2) else text


def _is_terminal(descriptor: int) -> bool:
    stream = sys.stdout if descriptor == 1 else sys.stderr
    try:
        return stream is not None and stream.isatty()
    except (OSError, ValueError):
        return False
