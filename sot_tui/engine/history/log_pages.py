"""Reads pages of a conversation log for a dashboard on another machine, where each request costs a round trip."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import LogReplacedError, entry_matches_query
from sot_tui.engine.client import ConversationPage, ReadConversationPage

if TYPE_CHECKING:
    from sot_tui.agents.transcripts.reading.entries import TranscriptEntry, TranscriptReader

ENOUGH_ENTRIES, ENOUGH_CHARS = 100, 64_000
"""A reply grows until it has this many entries or characters, since much of a log is never displayed."""
READ_SECS, SEARCH_SECS = 0.05, 0.4
"""After this time, a reply is sent with whatever it has."""


def read_conversation_page(request: ReadConversationPage) -> ConversationPage:
    """Read the requested part of a log. The caller must have checked that the path is a conversation's."""
    log = logs.open_transcript(request.agent, request.path, request.conversation)
    log.file_identity = request.file_identity
    try:
        return _read_until_page_is_full(log, request)
    except LogReplacedError:
        return ConversationPage(was_replaced=True)
    except OSError as error:
        return ConversationPage(is_missing=isinstance(error, FileNotFoundError), fault=error.strerror or str(error))


def _read_until_page_is_full(log: TranscriptReader, request: ReadConversationPage) -> ConversationPage:
    position = log.find_line_offset(request.line) if request.line else request.position
    is_forward = request.forward and position is not None
    deadline = monotonic() + (SEARCH_SECS if request.query else READ_SECS)
    entries: list[TranscriptEntry] = []
    first = None
    while True:
        page = log.read_page_after(position or 0) if is_forward else log.read_page_before(position)
        first, position = first or page, page.end if is_forward else page.start
        wanted = [entry for entry in page.entries if not request.query or entry_matches_query(entry, request.query)]
        entries = entries + wanted if is_forward else wanted + entries
        is_full = len(entries) >= ENOUGH_ENTRIES or sum(len(entry.text) for entry in entries) >= ENOUGH_CHARS
        if is_full or (request.query and entries) or not page.has_more or monotonic() > deadline:
            start, end = (first.start, page.end) if is_forward else (page.start, first.end)
            return ConversationPage(tuple(entries), start, end, page.has_more, log.file_identity)
