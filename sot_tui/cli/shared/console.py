"""Output and error reporting for the subcommands.

stdout carries data and stderr diagnostics (RES-01, RES-02). Both are written straight to their descriptors. A pipe gets
no escape sequence; on a terminal, all control characters in untrusted text are escaped.

The protocol's messages name its `comm-*.sh` scripts. Scripts and pipes get them unchanged. Somebody who has typed a
`sot-tui` command at a terminal gets the names of commands instead.
"""

import os

from sot_tui.base.errors import ExitCode, StdoutWriteError
from sot_tui.base.text import sanitize_for_stderr, sanitize_for_stdout
lazy from sot_tui.base.jsonline import encode_strict_json
lazy from sot_tui.setup.scripts import SCRIPTS

OUT = 1
ERR = 2
_NEWLINE_SYMBOL = "\u240a"
"""Replaces a line break inside a one-line message."""
_UNKNOWN_ADDRESS = "Nobody here has that address; `sot-tui list` shows the addresses."
_ADVICE = {
    "cannot take the inbox lock itself": "Open the dashboard (sot-tui) or start `sotd run`, then try again.",
    "no registry row for this session": "Run `sot-tui join` here first.",
    "gave no endpoint for this box": f"{_UNKNOWN_ADDRESS} To get one yourself, open the dashboard (sot-tui).",
    "nobody is there": "To be reached, open the dashboard (sot-tui) or start `sotd run`.",
    "no box knows that handle": _UNKNOWN_ADDRESS,
    "no live session holds": "It is offline. Send again once it runs; `sot-tui list` shows who is live.",
    "the registry could not be read": "`sot-tui doctor` says why, and how to repair it.",
}
"""Advice to add to error messages whose wording the protocol fixes."""
_typed_command = ""
"""The subcommand that this process runs; empty if it was run through a `comm-*.sh` script."""


def set_typed_command(command: str) -> None:
    global _typed_command  # noqa: PLW0603  (a process runs one command, and every layer prints its errors here)
    _typed_command = command


def is_script() -> bool:
    """Return whether the command was run through a `comm-*.sh` script, whose output is fixed."""
    return not _typed_command


def is_typed_at_terminal() -> bool:
    """Return whether this is a `sot-tui` command, and not a script, whose messages go to a terminal."""
    return bool(_typed_command) and os.isatty(ERR)


def name_typed_commands(message: str) -> str:
    """At a terminal, begin a message with the command that was typed, and put commands in place of scripts."""
    if not is_typed_at_terminal():
        return message
    speaker, colon, rest = message.partition(": ")
    if "comm-" not in message and speaker != "sot-tui":
        return message
    if colon and speaker in {"sot-tui", *SCRIPTS}:
        message = f"sot-tui {_typed_command}: {rest}"
    for script, command in SCRIPTS.items():
        # After a slash, the name is part of a file's path.
        message = message.replace(f" {script}", f" sot-tui {command}").replace(f"({script}", f"(sot-tui {command}")
    return message


def write_stdout(text: str | bytes) -> None:
    """Write text to stdout. Raises StdoutWriteError if it cannot be written in full.

    Bytes are mail, which the protocol passes to a pipe unchanged.
    """
    decoded = text if isinstance(text, str) else text.decode("utf-8", "surrogateescape")
    is_exact = isinstance(text, bytes) and not os.isatty(OUT)
    write_styled_stdout(decoded if is_exact else sanitize_for_stdout(decoded))


def write_styled_stdout(text: str) -> None:
    """Write text that has escape sequences of our own. The caller must have sanitized all that is untrusted."""
    try:
        _write_text_to_descriptor(OUT, text)
    except OSError as error:
        pipe_closed = isinstance(error, BrokenPipeError)
        raise StdoutWriteError(f"the output could not be written: {error.strerror}", quiet=pipe_closed) from error


def print_result(line: str) -> None:
    """Print an action's result to stdout. Write errors are ignored, because the action has already happened."""
    try:
        write_stdout(line + "\n")
    except StdoutWriteError:
        return


def print_json(value: object) -> None:
    """Print a value as one strict JSON document. Raises StdoutWriteError if it cannot be written in full."""
    write_stdout(encode_strict_json(value))


def print_stderr(*lines: str) -> None:
    """Print messages to stderr, ignoring write errors."""
    quote_on_stderr(*map(name_typed_commands, lines))


def quote_on_stderr(*lines: str) -> None:
    """Print lines to stderr without rewording them, as for the user's own text.

    Embedded line breaks are replaced, so untrusted text cannot pose as another message from this program.
    """
    try:
        for line in lines:
            _write_text_to_descriptor(ERR, sanitize_for_stderr(line).replace("\n", _NEWLINE_SYMBOL) + "\n")
    except OSError:
        return


def is_stderr_visible() -> bool:
    """Return whether stderr is a terminal, or is merged with stdout as in an agent's tool call."""
    try:
        return os.isatty(ERR) or os.path.sameopenfile(OUT, ERR)
    except OSError:
        return False


def report_failure(message: str, *, advise: bool = False) -> ExitCode:
    """Print an error and return the failure exit code.

    For a known error, a hint on how to fix it is printed too if stderr is visible or `advise` is set.
    """
    print_stderr(
        message,
        *(advice for phrase, advice in _ADVICE.items() if phrase in message and (advise or is_stderr_visible())),
    )
    return ExitCode.FAILED


def report_usage_error(usage: str, message: str) -> ExitCode:
    """Print an error and the usage text, and return the usage exit code.

    At a terminal, the whole help would push the error off the screen, so only its `Usage:` lines follow.
    """
    _, heading, rest = usage.partition("Usage:")
    if heading and is_typed_at_terminal():
        forms, _, _ = rest.rstrip("\n").partition("\n\n")
        usage = f"{heading}{forms}\nFor examples: sot-tui {_typed_command} --help"
    print_stderr(message, *usage.rstrip("\n").split("\n"))
    return ExitCode.USAGE


def _write_text_to_descriptor(descriptor: int, text: str) -> None:
    remaining = memoryview(_encode_utf8(text))
    while remaining:
        remaining = remaining[os.write(descriptor, remaining) :]


def _encode_utf8(text: str) -> bytes:
    """Encode as UTF-8, restoring surrogate-escaped bytes. Other lone surrogates become U+FFFD."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        surrogates = dict.fromkeys((*range(0xD800, 0xDC80), *range(0xDD00, 0xE000)), 0xFFFD)
        return text.translate(surrogates).encode("utf-8", "surrogateescape")
