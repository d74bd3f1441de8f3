"""Finds the conversations in which a single message contains all of the search terms.

Matching ignores case, and a term may be part of a longer word. A line is parsed only if its raw bytes may match.
"""

from __future__ import annotations

import re

from sot_tui.agents.conversations import is_valid_conversation_id
from sot_tui.agents.sessions.session import parse_timestamp
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.text_search import contains_all_terms, make_excerpt
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.history import index
from sot_tui.history.files import TranscriptEvent, parse_transcript_events

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from sot_tui.history.files import TranscriptArchive, TranscriptFile

_HEAD_BYTES = 1 << 18
"""How many bytes from the start of a file are kept to find its folder and first prompt."""
_DIRECT_READ_DIVISOR, _DIRECT_READ_BYTES = 500, 5 << 20
"""The newest 1/500 of the files, up to this size, are read directly: querying a large index would delay their hits."""
_NEVER_ESCAPED = re.compile(r"[a-z0-9_.,:;!?()#%*=@-]+")
_SPEAKERS = {events.USER: "You", events.MAIL: "Message", events.NAME: "Name"}


class ConversationHit(NamedTuple):
    """A matching message, and the conversation that it is in."""

    file: TranscriptFile
    folder: str
    title: str
    """The conversation's first prompt."""
    role: str
    text: str
    line: int
    at: float


def search_conversations(
    archive: TranscriptArchive, terms: tuple[str, ...], *, may_index: bool = False
) -> Iterator[ConversationHit]:
    """Yield the first match in each conversation, newest first. With no terms, every conversation matches."""
    files, seen = archive.list_files(), set()
    wanted_id = terms[0] if len(terms) == 1 and re.fullmatch(r"[0-9a-f]{8}[0-9a-f-]*", terms[0]) else ""
    matching_names = {key: name for key, name in archive.names.items() if terms and contains_all_terms(name, terms)}
    index_reader, read_bytes, needle = None, 0, _find_longest_json_safe_fragment(terms)
    hit: ConversationHit | None = None
    try:
        for number, file in enumerate(files):
            if archive.stopped:
                return
            if not index_reader and (
                number >= len(files) // _DIRECT_READ_DIVISOR or read_bytes + file.size > _DIRECT_READ_BYTES
            ):
                index_reader = index.SearchIndexReader(archive, terms)
            if not index_reader or file.version not in index_reader.row_ids:
                read_bytes += file.size
                # After a hit another is likely, so the quick check would be wasted.
                hit = (
                    _find_first_hit(archive, file, terms)
                    if hit or archive.file_may_contain_bytes(file, needle)
                    else None
                )
            elif file.version in index_reader.ruled_out:
                hit = None
            else:
                hit = _find_first_hit(archive, file, terms, index_reader.read_indexed_messages(file))
            if not hit and wanted_id and wanted_id in file.path and file.id.startswith(wanted_id):
                hit = _find_first_hit(archive, file, ())
            if (
                not hit
                and matching_names
                and (name := matching_names.get(file.id))
                and (hit := _find_first_hit(archive, file, ()))
            ):
                hit = hit._replace(role=events.NAME, text=make_excerpt(name, terms))
            # Two accounts may have a copy.
            if hit and is_valid_conversation_id(conversation := file.id) and conversation not in seen:
                seen.add(conversation)
                yield hit
    finally:  # also when the caller stops early
        if index_reader:
            index_reader.close()
        if may_index and terms:
            index.update_index_in_background(archive, read_bytes)


def _find_first_hit(
    archive: TranscriptArchive,
    file: TranscriptFile,
    terms: tuple[str, ...],
    stored: list[TranscriptEvent] | None = None,
) -> ConversationHit | None:
    head: list[tuple[int, bytes]] = []
    for event in (
        parse_transcript_events(file, _filter_lines_that_may_match(archive.read_lines(file), terms, head))
        if stored is None
        else stored
    ):
        if event.kind in events.SEARCHABLE_KINDS and contains_all_terms(event.text, terms):
            header = _find_folder_and_first_prompt(stored or parse_transcript_events(file, head))
            if not stored and not all(header):
                header = _find_folder_and_first_prompt(parse_transcript_events(file, archive.read_lines(file)))
            details = (event.kind, make_excerpt(event.text, terms), event.line, parse_timestamp(event.timestamp))
            return ConversationHit(file, header[0], header[1], *details) if any(header) else None
    return None


def _find_longest_json_safe_fragment(terms: tuple[str, ...]) -> bytes:
    """Return the longest piece of the search terms that looks the same after JSON encoding.

    Transcripts can be searched for this piece without parsing them.
    """
    parts: list[str] = _NEVER_ESCAPED.findall(" ".join(terms))
    return max(parts, key=len, default="").encode()


def _filter_lines_that_may_match(
    lines: Iterable[tuple[int, bytes]], terms: tuple[str, ...], head: list[tuple[int, bytes]]
) -> Iterator[tuple[int, bytes]]:
    """Yield the transcript lines that may contain the search terms, judging by their raw bytes.

    As a side effect, the file's first lines are appended to `head`, whether they match or not.
    """
    needle = _find_longest_json_safe_fragment(terms)
    head_bytes_left, is_non_ascii = _HEAD_BYTES, not needle and not "".join(terms).isascii()
    for numbered in lines:
        line = numbered[1]
        if head_bytes_left > 0:
            head.append(numbered)
            head_bytes_left -= len(line)
        if (not line.isascii() or b"\\u" in line) if is_non_ascii else needle in line.lower():
            yield numbered


def _find_folder_and_first_prompt(all_events: Iterable[TranscriptEvent]) -> tuple[str, str]:
    """Return a conversation's folder and first prompt, skipping bare commands like `/clear`."""
    folder = ""
    for event in all_events:
        if event.kind == events.FOLDER:
            folder = folder or event.text[:4096]
        elif event.kind in {events.USER, events.MAIL} and not re.fullmatch(r"/\S+", event.text):
            return folder, make_excerpt(event.text)
    return folder, ""


def get_message_author_name(hit: ConversationHit, role: str) -> str:
    """Return the name to show for who wrote a line of a conversation: `You` or the agent's name.

    Mail and conversation titles are shown as `Message` and `Name`.
    """
    return _SPEAKERS.get(role, hit.file.source.format.table.name)


def serialize_search_hit_location(hit: ConversationHit) -> dict[str, object]:
    """Return the JSON fields that identify a conversation and a line in it."""
    file, agent = hit.file, hit.file.source.format.table.key
    return {"session_id": file.id, "agent": agent, "cwd": hit.folder or None, "file": file.path, "line": hit.line}
