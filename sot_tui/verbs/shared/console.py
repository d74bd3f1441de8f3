"""What the verbs share: how they speak, what they are asked, and the comm home and identity they act by.

stdout is data and stderr is narration (RES-01, RES-02). Both are written straight to their descriptors; a pipe gets the
bytes as they are, a terminal gets foreign text made visible. A verb decides nothing that a rule decides: it prints the
sentence that the rule gave.
"""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit, Unheard
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import printable, printable_error
from sot_tui.session import identity, operators

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context

OUT, ERR = 1, 2
_BREAK = "\u240a"
"""What stands for a line break inside a sentence."""
_STEPS = {
    "cannot take the inbox lock itself": "Open the dashboard (sot-tui) or start `sotd run`, then try again.",
    "Join first: comm-join.sh": "Run `sot-tui join NAME` here. For several plain terminals, see `sot-tui join --help`.",
}
"""Plain advice for sentences whose words the protocol fixes."""


def say(text: str | bytes) -> None:
    """Write data to stdout; raises Unheard when it cannot all be written."""
    told = text if isinstance(text, str) else text.decode("utf-8", "surrogateescape")
    try:
        _write(OUT, printable(told))
    except OSError as error:
        gone = isinstance(error, BrokenPipeError)
        raise Unheard(f"the output could not be written: {error.strerror}", quiet=gone) from error


def answer(line: str) -> None:
    """Write the line that says how an action ended; the action stands whether or not anybody reads it."""
    try:
        say(line + "\n")
    except Unheard:
        return


def say_json(value: object) -> None:
    """Write a value to stdout as one strict JSON document; raises Unheard when it cannot all be written."""
    from sot_tui.base.jsonline import encode  # noqa: PLC0415  (only what was asked for as JSON needs it)

    say(encode(value))


def tell(*lines: str) -> None:
    """Write lines to stderr; where there is none, nobody wants to know.

    Each stays one line whatever foreign text is in it, so that none can be taken for another sentence of this program.
    """
    try:
        for line in lines:
            _write(ERR, printable_error(line).replace("\n", _BREAK) + "\n")
    except OSError:
        return


def ask(argv: list[str], usage: str, text_after: int | None = None) -> bool:
    """Print `usage` when the words ask for it."""
    given = options.read(argv, usage, text_after)
    if given.has("-h", "--help") and not (given.wrong and text_after is not None):  # exit 0 could pass for "sent"
        say(usage)
        return True
    return False


def failed(why: str, *, advise: bool = False) -> Exit:
    """Say why it was not done; with `advise`, or at a terminal, also the next step."""
    tell(why, *(step for words, step in _STEPS.items() if words in why and (advise or os.isatty(ERR))))
    return Exit.FAILED


def misused(usage: str, why: str) -> Exit:
    """Say what is wrong with the words, and which words would do."""
    tell(why, *usage.rstrip("\n").split("\n"))
    return Exit.USAGE


def who_am_i(home: Home, *, rebind: bool = False) -> Context:
    """Return this process's identity, having said what was found out on the way."""
    here = identity.who_am_i(home, os.environ, identity.working_folder(), rebind=rebind)
    tell(*here.notes)
    refusal = operators.refusal(home, here.name, home.procs.pid())
    return here._replace(name="", refusal=refusal) if refusal else here


def _write(descriptor: int, text: str) -> None:
    left = memoryview(_bytes_of(text))
    while left:
        left = left[os.write(descriptor, left) :]


def _bytes_of(text: str) -> bytes:
    """Return the bytes a text was read from; what stands for no byte (half a pair from JSON) is replaced."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        halves = dict.fromkeys((*range(0xD800, 0xDC80), *range(0xDD00, 0xE000)), 0xFFFD)
        return text.translate(halves).encode("utf-8", "surrogateescape")
