"""Agent-independent events that are extracted from transcript records. All text is untrusted."""

import re
from collections.abc import Callable, Iterator
from typing import Any

from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.agents.transcripts import senders, tags
from sot_tui.base.records import Record
from sot_tui.base.task_text import BRIEFING_START
lazy from sot_tui.agents.definition import AgentDefinition

USER = "user"
ASSISTANT = "assistant"
MAIL = "message"
NAME = "name"
SEARCHABLE_KINDS = (USER, ASSISTANT, MAIL, NAME)
"""Mail is included because tasks from other agents arrive as mail."""
WOKEN = "woken"
"""A turn started without a prompt from the user."""
CHANGED = "changed"
"""A file was edited."""
ENDED = "ended"
"""A turn ended with an answer."""
LOCAL = "local"
"""The previous prompt was a command like `/model`, and started no turn."""
COPIED = "copied"
"""This turn was copied by a fork."""
FOLDER = "folder"
BRANCH = "branch"
SUBAGENT = "subagent"

Event = tuple[str, str]
"""The event's kind and text."""

NO_MAIL = rb"(?![^\]]{0,600}+\] \[)"
"""A regex fragment that rejects tool results that start like the output of a mail poll."""
_MAIL = re.compile(r"\[\d{4}-[\d:T-]{14}Z\] \[[^\]\n]{1,200}\] ")
"""The time and sender before a message, as in `[2026-01-31T09:30:00Z] [api] hello`."""
MAIL_NOTICE_TAG = "[sot-comm] "
HELD_FOR_MAIL = re.compile(r"New sot-comm mail for @| is waiting for your answer to question ")
"""The notices with which `hooks/turn_end.py` makes a turn go on."""
_NOT_TYPED = re.compile(
    r"\[Request interrupted|/sot-session-start$|# AGENTS\.md instructions"
    r"|<(?:local-command-|bash-std|system-reminder|ide_|environment_context|user_instructions"
    r"|turn_aborted|user_shell_command|hook_prompt|skill>|codex_internal_context)"
)
"""The start of text that is logged as a prompt although the user did not type it, such as `<system-reminder>`."""


class TranscriptFormat(Record):
    """Describes where one agent stores its transcripts and how to parse them."""

    table: AgentDefinition
    """The definition of the agent that writes these transcripts."""
    trees: tuple[tuple[str, int], ...]
    """Subfolders of the config folder, each with the depth at which transcripts are stored."""
    file_name: str
    """A pattern whose group is the conversation's id."""
    noise: bytes
    """Matches the start of lines that can be skipped. This is only an optimisation; `events` decides."""
    work: tuple[bytes, ...]
    """Substrings that show that a `noise` line may still record an edit or the end of a turn."""
    events: Callable[[dict[str, Any]], Iterator[Event]]
    origin: bytes
    """Matches the field that records how the agent was started. Its group matches for a headless run."""
    header: bytes = b""
    """A substring near the start of a long first line that contains no messages."""


def extract_message_texts(content: object) -> list[str]:
    """Return the non-blank strings in a message's content, which may be a string or a list of blocks."""
    values = [get_nested_value(block, "text") for block in content] if isinstance(content, list) else [content]
    return [text.strip() for text in values if isinstance(text, str) and text and not text.isspace()]


def event_from_prompt(parts: list[str]) -> Event:
    """Return a USER event that holds the parts of a prompt that the user typed.

    If the whole prompt came from software, such as a mail notification, return a WOKEN event with no text.
    """
    texts = (tags.restore_typed_command(tags.strip_tags(part)) for part in parts)
    typed = "\n".join([text for text in texts if _is_typed(text)]).partition(BRIEFING_START)[0]
    return (USER if typed else WOKEN), typed


def _is_typed(text: str) -> bool:
    return bool(text) and not _NOT_TYPED.match(text) and not senders.is_from_machine(text)


def is_mail(parts: list[str]) -> bool:
    """Return whether a prompt is only another agent's message, or our notice of one, typed or wrapped by the agent."""
    has_mail = any(MAIL_NOTICE_TAG in part or senders.is_agent_message(part) for part in parts)
    return has_mail and event_from_prompt(parts)[0] == WOKEN


def mail_events_from_tool_output(output: str) -> list[Event]:
    """Return a MAIL event if a tool's output comes from `sot-tui poll`, otherwise no events."""
    return [(MAIL, _MAIL.sub("", output))] if _MAIL.match(output) else []
