"""Reads a bounded part of a conversation, to pass it to another agent: the first prompt and the newest entries."""

from __future__ import annotations

from sot_tui.agents.transcripts.reading.entries import PROMPT, RESULT, label_tool_call_with_outcome, truncate_middle
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection

    from sot_tui.agents.transcripts.reading.entries import TranscriptEntry, TranscriptReader

_MAX_PAGES = 200
_ENTRY_OVERHEAD_CHARS = 20


class ConversationExcerpt(NamedTuple):
    first_prompt: str = ""
    newest: tuple[TranscriptEntry, ...] = ()
    """Entries after the first prompt, oldest first. A tool call says how it ended, but has no output."""
    has_gap: bool = False
    """Whether entries between the two may have been left out."""


def read_excerpt(log: TranscriptReader, kinds: Collection[str], max_chars: int) -> ConversationExcerpt:
    """Return the first prompt, and as many of the newest entries of these kinds as fit. Raises OSError."""
    first = _find_first_prompt(log)
    first_text = truncate_middle(first.text, max_chars // 2) if first else ""
    room, position, has_more = max_chars - len(first_text), None, True
    newest: dict[object, TranscriptEntry] = {}
    results: dict[str, TranscriptEntry] = {}
    for _ in range(_MAX_PAGES):
        page = log.read_page_before(position)
        for entry in reversed(page.entries):
            identity = (entry.kind, entry.id or entry.key)
            if entry.kind == RESULT:
                results.setdefault(entry.id, entry._replace(text=""))
            elif entry.kind in kinds and identity not in newest and (first is None or entry.key > first.key):
                text = truncate_middle(entry.text, max_chars // 4)
                if (room := room - len(text) - _ENTRY_OVERHEAD_CHARS) < 0:
                    break
                labelled = label_tool_call_with_outcome(entry, results.get(entry.id)) if entry.verb else entry
                newest[identity] = labelled._replace(text=text)
        position, has_more = page.start, page.has_more
        if room < 0 or not has_more:
            break
    return ConversationExcerpt(first_text, tuple(reversed(newest.values())), room < 0 or has_more)


def _find_first_prompt(log: TranscriptReader) -> TranscriptEntry | None:
    position = 0
    for _ in range(_MAX_PAGES):
        page = log.read_page_after(position)
        for entry in page.entries:
            is_bare_command = entry.text.startswith("/") and len(entry.text.split()) == 1  # such as /clear
            if entry.kind == PROMPT and not is_bare_command:
                return entry
        if not page.has_more:
            break
        position = page.end
    return None
