"""Recognizes a shell command that does nothing but talk: one `sot-tui` verb with literal text. No I/O."""

from __future__ import annotations

import os
import re
from contextlib import suppress

from sot_tui.agents.message_verbs import MISNAMED, TASK_VERBS
from sot_tui.agents.shell_words import split_literal_words
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.options import looks_like_option
from sot_tui.base.text import sanitize_line
from sot_tui.comm.questions import ID_PATTERN

if TYPE_CHECKING:
    from collections.abc import Sequence

ALONE_IN_CALL = "alone in its own call (no `cd`, `&&`, pipe, `$(…)` or script), with its text in single quotes"
_ENCODED = "--encoded"
_STATES = frozenset({"working", "waiting", "blocked", "done", "idle"})


class MessageCommand(NamedTuple):
    arguments: tuple[str, ...]
    """The verb and all that follows it."""
    recipient: str = ""
    """As typed, for `send` and `ask`."""
    question_id: str = ""
    """For `answer`."""


def parse_message_command(line: str, programs: Sequence[str]) -> MessageCommand:
    """Read a line that runs one of `programs` to list agents, set a status, or send, ask or answer text.

    Raises RefusedError with the cause for any other line.
    """
    words = split_literal_words(line)
    if words is None:
        raise RefusedError(f"it has shell syntax. Run it {ALONE_IN_CALL}")
    program, *arguments = words
    if program not in programs:
        raise RefusedError(f"{MISNAMED} {programs[0]}")
    return parse_message_arguments(arguments)


def parse_message_arguments(arguments: Sequence[str]) -> MessageCommand:
    command = MessageCommand(tuple(arguments))
    match arguments:
        case ["list"]:
            return command
        case ["status", state, *text] if state in _STATES:
            _refuse_options(text)
            return command
        case ["send" | "ask" as verb, recipient, *text] if recipient.startswith("@"):
            _refuse_options(text, "--choice" if verb == "ask" else None)
            return command._replace(recipient=recipient)
        case ["answer", question_id, *text] if re.fullmatch(ID_PATTERN, question_id):
            _refuse_options(text, "--text")
            return command._replace(question_id=question_id)
        case _:
            raise RefusedError("a task may run only list, poll, status STATE, send @NAME, ask @NAME and answer ID")


def _refuse_options(words: Sequence[str], allowed: str | None = None) -> None:
    previous = ""
    for word in words:
        if word == "--" and previous != allowed:  # after that option it would be its value, and end nothing
            return
        name = word.partition("=")[0]
        if name != allowed and looks_like_option(name):
            raise RefusedError(f"a task may not use the option {sanitize_line(name, 40)}. If it is text, put -- first")
        previous = word


def encode_arguments(arguments: Sequence[str]) -> list[str]:
    """Return a verb and its arguments in a form that has no character which a shell cares about.

    Claude Code keeps a command in its sandbox if it has a backtick or a backslash, even between single quotes.
    """
    verb, *words = arguments
    return [verb, _ENCODED, *(os.fsencode(word).hex() for word in words)]


def decode_arguments(arguments: list[str]) -> list[str]:
    """Undo `encode_arguments`. Anything else is returned as it is, for the verb itself to judge."""
    match arguments:
        case [verb, marker, *words] if verb in TASK_VERBS and marker == _ENCODED:
            with suppress(ValueError):
                return [verb, *(os.fsdecode(bytes.fromhex(word)) for word in words)]
    return arguments
