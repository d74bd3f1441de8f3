"""Output, error reporting and caller identification for the subcommands.

stdout carries data and stderr diagnostics (RES-01, RES-02). Both are written straight to their descriptors. A pipe gets
the bytes unchanged; on a terminal, control characters in untrusted text are escaped. Subcommands make no policy
decisions: they print the messages that lower layers return.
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
"""Replaces a line break inside a one-line message."""
_STEPS = {
    "cannot take the inbox lock itself": "Open the dashboard (sot-tui) or start `sotd run`, then try again.",
    "Join first: comm-join.sh": "Run `sot-tui join NAME` here. For several plain terminals, see `sot-tui join --help`.",
}
"""Advice to add to error messages whose wording the protocol fixes."""


def say(text: str | bytes) -> None:
    """Raises Unheard if the text cannot be written in full."""
    decoded = text if isinstance(text, str) else text.decode("utf-8", "surrogateescape")
    try:
        _write(OUT, printable(decoded))
    except OSError as error:
        pipe_closed = isinstance(error, BrokenPipeError)
        raise Unheard(f"the output could not be written: {error.strerror}", quiet=pipe_closed) from error


def answer(line: str) -> None:
    """Print an action's result to stdout. Write errors are ignored, because the action has already happened."""
    try:
        say(line + "\n")
    except Unheard:
        return


def say_json(value: object) -> None:
    """Print a value as one strict JSON document. Raises Unheard if it cannot be written in full."""
    from sot_tui.base.jsonline import encode  # noqa: PLC0415  (only needed for --json)

    say(encode(value))


def tell(*lines: str) -> None:
    """Print lines to stderr, ignoring write errors.

    Embedded line breaks are replaced, so untrusted text cannot pose as another message from this program.
    """
    try:
        for line in lines:
            _write(ERR, printable_error(line).replace("\n", _BREAK) + "\n")
    except OSError:
        return


def ask(argv: list[str], usage: str, text_after: int | None = None) -> bool:
    """Print `usage` and return True if the arguments include `-h` or `--help`."""
    args = options.read(argv, usage, text_after)
    if args.has("-h", "--help") and not (args.wrong and text_after is not None):  # exit 0 could pass for "sent"
        say(usage)
        return True
    return False


def failed(message: str, *, advise: bool = False) -> Exit:
    """Print an error and return the failure exit code. With `advise`, or on a terminal, also print advice."""
    tell(message, *(advice for phrase, advice in _STEPS.items() if phrase in message and (advise or os.isatty(ERR))))
    return Exit.FAILED


def misused(usage: str, message: str) -> Exit:
    """Print an error and the usage text, and return the usage exit code."""
    tell(message, *usage.rstrip("\n").split("\n"))
    return Exit.USAGE


def who_am_i(home: Home, *, rebind: bool = False) -> Context:
    """Return this process's identity, and print any warnings about it to stderr."""
    caller = identity.who_am_i(home, os.environ, identity.working_folder(), rebind=rebind)
    tell(*caller.notes)
    refusal = operators.refusal(home, caller.name, home.procs.pid())
    return caller._replace(name="", refusal=refusal) if refusal else caller


def _write(descriptor: int, text: str) -> None:
    remaining = memoryview(_bytes_of(text))
    while remaining:
        remaining = remaining[os.write(descriptor, remaining) :]


def _bytes_of(text: str) -> bytes:
    """Encode as UTF-8, restoring surrogate-escaped bytes. Other lone surrogates become U+FFFD."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        surrogates = dict.fromkeys((*range(0xD800, 0xDC80), *range(0xDD00, 0xE000)), 0xFFFD)
        return text.translate(surrogates).encode("utf-8", "surrogateescape")
