"""Recognizes a shell command that does nothing but talk: one `sot-tui` verb with plain text. No I/O.

The grammar is narrower than any shell's. What it accepts means the same words in sh, bash, zsh and fish, and it has no
variable, substitution, glob, redirection or second command.
"""

from __future__ import annotations

import re
import shlex

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm.questions import ID_PATTERN

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

TASK_VERBS = ("list", "status", "send", "ask", "answer")
_CONTROL = r"\x00-\x08\x0b-\x1f\x7f"
# fish reads a backslash as an escape even between single quotes.
_WORD = rf"""(?:[A-Za-z0-9@_./:,+-]|\\'|'[^'\\{_CONTROL}]*'|"[^"\\$`{_CONTROL}]*")+"""
_LINE = re.compile(rf"{_WORD}(?: +{_WORD})*")
"""A command made only of literal shell words, such as `sot-tui send @api 'tests pass'`."""
_STATES = frozenset({"working", "waiting", "blocked", "done", "idle"})


class MessageCommand(NamedTuple):
    arguments: tuple[str, ...]
    """The verb and all that follows it."""
    recipient: str = ""
    """As typed, for `send` and `ask`."""
    question_id: str = ""
    """For `answer`."""


def parse_message_command(line: str, programs: Container[str]) -> MessageCommand | None:
    """Return None unless the line runs one of `programs` to list agents, set a status, or send, ask or answer text.

    The result names the recipient of a `send` or `ask`, or the question of an `answer`, so that the caller can decide
    whether to allow the command.
    """
    line = line.strip(" \n")
    if not _LINE.fullmatch(line):
        return None
    program, *arguments = shlex.split(line)
    if program not in programs or not arguments or arguments[0] not in TASK_VERBS:
        return None
    command = MessageCommand(tuple(arguments))
    match arguments:
        case ["list"]:
            return command
        case ["status", state, *text] if state in _STATES and _is_plain_text(text):
            return command
        case ["send", recipient, *text] if recipient.startswith("@") and _is_plain_text(text):
            return command._replace(recipient=recipient)
        case ["ask", recipient, *text] if recipient.startswith("@") and _is_plain_text(text, "--choice"):
            return command._replace(recipient=recipient)
        case ["answer", question_id, *text] if re.fullmatch(ID_PATTERN, question_id) and _is_plain_text(text, "--text"):
            return command._replace(question_id=question_id)
        case _:
            return None


def _is_plain_text(words: Sequence[str], allowed_option: str = "") -> bool:
    return all(word == allowed_option or not word.startswith("-") for word in words)
