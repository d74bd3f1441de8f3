"""Recognizes a shell command that does nothing but talk: one `sot-tui` verb with literal text. No I/O."""

from __future__ import annotations

import os
import re
import shlex
from contextlib import suppress

from sot_tui.agents.shell_words import split_here_document, split_literal_words
from sot_tui.agents.talk.message_verbs import ALONE_IN_CALL, TASK_VERBS
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.options import looks_like_option
from sot_tui.base.text import sanitize_line
from sot_tui.comm.questions import ID_PATTERN

if TYPE_CHECKING:
    from collections.abc import Sequence

NOT_FOR_TASKS = "a task may run only list, poll, status STATE, send @NAME, ask @NAME and answer ID"
_ENCODED = "--encoded"
_STATES = frozenset({"working", "waiting", "blocked", "done", "idle"})
_PLAN_OPTIONS = frozenset({"--agent", "--run"})


class MessageCommand(NamedTuple):
    arguments: tuple[str, ...]
    """The verb and all that follows it."""
    recipient: str = ""
    """As typed, for `send` and `ask`."""
    question_id: str = ""
    """For `answer`."""
    shown_agent: str = ""
    """As typed, for `show`."""
    list_file: str = ""
    """As typed, for a `plan` that reads a file."""
    here_document: str = ""
    """For a `plan` that reads its input: the shell's text from `<<` to the end."""

    @property
    def is_for_tasks(self) -> bool:
        """Whether it is one of the commands that a planned task may run."""
        verb, *words = self.arguments
        return verb in TASK_VERBS and words != ["--help"]

    def format_line(self, program: str) -> str:
        """Return a shell command that runs it with this program."""
        line = shlex.join((program, *self.arguments))
        return f"{line} {self.here_document}" if self.here_document else line


def parse_message_command(line: str, programs: Sequence[str]) -> MessageCommand:
    """Read a line that runs one of `programs` to talk. Raises RefusedError with the cause for any other line."""
    head, here_document = split_here_document(line)
    words = split_literal_words(head)
    if words is None:
        raise RefusedError(f"it has shell syntax. Run it {ALONE_IN_CALL}")
    program, *arguments = words
    if program not in programs:
        raise RefusedError(f"the program must be named {programs[0]}")
    command = parse_message_arguments(arguments)
    reads_input = arguments[0] == "plan" and "-" in arguments
    if reads_input != bool(here_document):
        raise RefusedError(f"it has shell syntax. Run it {ALONE_IN_CALL}")
    return command._replace(here_document=here_document)


def parse_message_arguments(arguments: Sequence[str]) -> MessageCommand:
    command = MessageCommand(tuple(arguments))
    match arguments:
        case ["poll" | "list" | "context" | "--help"]:
            return command
        case [verb, "--help"] if re.fullmatch(r"[a-z][a-z-]*", verb):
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
        case ["show", name] if name and not name.startswith("-"):
            return command._replace(shown_agent=name)
        case ["plan", *words]:
            return command._replace(list_file=_find_list_file(words))
        case _:
            raise RefusedError(NOT_FOR_TASKS)


def _find_list_file(words: Sequence[str]) -> str:
    """Return the file that a proposal is read from, or "" for standard input."""
    operands = []
    remaining = iter(words)
    for word in remaining:
        if word not in _PLAN_OPTIONS:
            operands.append(word)
        elif next(remaining, "-").startswith("-"):
            raise RefusedError(NOT_FOR_TASKS)
    match operands:
        case ["-"]:
            return ""
        case [path] if path and not path.startswith("-"):
            return path
        case _:
            raise RefusedError(NOT_FOR_TASKS)


def _refuse_options(words: Sequence[str], allowed: str | None = None) -> None:
    previous = ""
    for word in words:
        if word == "--" and previous != allowed:  # after that option it would be its value, and end nothing
            return
        name = word.partition("=")[0]
        if name != allowed and looks_like_option(name):
            raise RefusedError(f"it may not have the option {sanitize_line(name, 40)}. If it is text, put -- first")
        previous = word


def encode_arguments(arguments: Sequence[str]) -> list[str]:
    """Return a verb and its arguments in a form that has no character which a shell cares about.

    Claude Code keeps a command in its sandbox if it has a backtick or a backslash, even between single quotes.
    """
    verb, *words = arguments
    return [verb, _ENCODED, *(os.fsencode(word).hex() for word in words)] if words else [verb]


def decode_arguments(arguments: list[str]) -> list[str]:
    """Undo `encode_arguments`. Anything else is returned as it is, for the verb itself to judge."""
    match arguments:
        case [verb, marker, *words] if verb in TASK_VERBS and marker == _ENCODED:
            with suppress(ValueError):
                return [verb, *(os.fsdecode(bytes.fromhex(word)) for word in words)]
    return arguments
