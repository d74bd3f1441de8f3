"""What a record of a conversation can tell, whichever agent wrote it. All texts are foreign."""

from __future__ import annotations

import re

from sot_tui.agents.sessions.session import at
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Any

    from sot_tui.agents.table import Table

USER, ASSISTANT, MAIL, NAME = SAID = ("user", "assistant", "message", "name")
"""The kinds that are searched. A task from another agent arrives as mail, so mail counts as said."""
WOKEN, CHANGED, ENDED = "woken", "changed", "ended"
"""A turn begins without a person's words; a file was edited; a turn ends with an answer."""
LOCAL, COPIED = "local", "copied"
"""The prompt before this was a command like `/model`, and began no turn; this turn is a fork's copy."""
FOLDER, BRANCH, SUBAGENT = "folder", "branch", "subagent"

Event = tuple[str, str]
"""A kind and its text."""

NO_MAIL = rb"(?![^\]]{0,600}+\] \[)"
"""The part of a pattern by which a tool's result does not begin like the output of a poll."""
_MAIL = re.compile(r"\[\d{4}-[\d:T-]{14}Z\] \[[^\]\n]{1,200}\] ")
_NOT_TYPED = re.compile(
    r"\[sot-comm\] |\[Request interrupted|/sot-session-start$|# AGENTS\.md instructions"
    r"|<(?:local-command-|bash-std|system-reminder|task-notification|ide_|environment_context|user_instructions"
    r"|turn_aborted|user_shell_command|subagent_notification|hook_prompt|skill>)"
)


class Format(NamedTuple):
    """One agent's files."""

    table: Table
    trees: tuple[tuple[str, int], ...]
    """Folders below the agent's own, each with the depth at which the files lie."""
    file_name: str
    """A pattern whose group is the conversation's id."""
    noise: bytes
    """A pattern of the beginnings of lines that say nothing. It only saves time: `events` decides."""
    work: tuple[bytes, ...]
    """Words by which such a line may still tell of an edit or of a turn's end."""
    events: Callable[[dict[str, Any]], Iterator[Event]]
    origin: bytes
    """A pattern of the field that says how the agent was started. Its group is set for a run without a terminal."""
    names: str = ""
    """The file that holds the names of all its conversations."""
    header: bytes = b""
    """A word near the beginning of a first line that is long, and in which nothing is said."""


def texts(content: object) -> list[str]:
    """Return the texts in a message's content."""
    found = [at(block, "text") for block in content] if isinstance(content, list) else [content]
    return [text.strip() for text in found if isinstance(text, str) and text and not text.isspace()]


def prompt(parts: list[str]) -> Event:
    """Return what a person typed, without what the agent or the wake put there in their name."""
    typed = "\n".join([part for part in parts if not _NOT_TYPED.match(part)])
    return (USER if typed else WOKEN), typed


def mail(output: str) -> list[Event]:
    """Return the messages in a tool's result, if it is the output of a poll."""
    return [(MAIL, _MAIL.sub("", output))] if _MAIL.match(output) else []
