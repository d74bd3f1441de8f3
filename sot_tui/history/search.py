"""Finds the conversations in which a single message contains all of the search terms.

Matching ignores case, and a term may be part of a longer word. A line is parsed only if its raw bytes may match.
"""

import re
from collections.abc import Iterable, Iterator

from sot_tui.agents.conversations import is_valid_conversation_id
from sot_tui.agents.sessions.session import parse_timestamp
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.text_search import contains_all_terms, make_excerpt
from sot_tui.base.records import Record
from sot_tui.history import index
from sot_tui.history.files import TranscriptArchive, TranscriptEvent, TranscriptFile, parse_transcript_events

_HEAD_BYTES = 1 << 18
"""How many bytes from the start of a file are kept to find its folder and first prompt."""
_DIRECT_READ_DIVISOR = 500
_DIRECT_READ_BYTES = 5 << 20
"""The newest 1/500 of the files, up to this size, are read directly: querying a large index would delay their hits."""
_NEVER_ESCAPED = re.compile(r"[a-z0-9_.,:;!?()#%*=@-]+")
"""A run of characters that JSON writes unchanged, such as `user_id=7`."""
_SPEAKERS = {events.USER: "You", events.MAIL: "Message", events.NAME: "Name"}


class ConversationHit(Record):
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
    files = archive.list_files()
    seen = set()
    wanted_id = terms[0] if len(terms) == 1 and re.fullmatch(r"[0-9a-f]{8}[0-9a-f-]*", terms[0]) else ""
    matching_names = {key: name for key, name in archive.names.items() if terms and contains_all_terms(name, terms)}
    index_reader = None
    read_bytes = 0
    needle = _find_longest_json_safe_fragment(terms)
    hit: ConversationHit | None = None
    try:
        for number, file in enumerate(files):
            if archive.stopped:
                return
            if not index_reader and (
                number >= len(files) // _DIRECT_READ_DIVISOR or read_bytes + file.size > _DIRECT_READ_BYTES
            ):
                index_reader = index.SearchIndexReader(archive, terms)
            # A file that the index does not have in this version is read directly. Otherwise the index either rules it
            # out or supplies its messages.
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
            # A single term that looks like the start of an id also finds that conversation.
            if not hit and wanted_id and wanted_id in file.path and file.id.startswith(wanted_id):
                hit = _find_first_hit(archive, file, ())
            if not hit and matching_names:
                hit = _find_hit_by_name(archive, file, terms, matching_names)
            # Two accounts may each have a copy of a conversation, and only the newer one is reported.
            if hit and is_valid_conversation_id(file.id) and file.id not in seen:
                seen.add(file.id)
                yield hit
    finally:  # also when the caller stops early
        if index_reader:
            index_reader.close()
        if may_index and terms:
            index.update_index_after_search(archive, files, read_bytes)


def _find_hit_by_name(
    archive: TranscriptArchive, file: TranscriptFile, terms: tuple[str, ...], matching_names: dict[str, str]
) -> ConversationHit | None:
    """Return a hit for a conversation whose name matches, where that name is stored outside its transcript."""
    name = matching_names.get(file.id)
    if not name:
        return None
    hit = _find_first_hit(archive, file, ())
    return hit.replace(role=events.NAME, text=make_excerpt(name, terms)) if hit else None


def _find_first_hit(
    archive: TranscriptArchive,
    file: TranscriptFile,
    terms: tuple[str, ...],
    stored: list[TranscriptEvent] | None = None,
) -> ConversationHit | None:
    """Return a conversation's first message that contains all terms, or None.

    `stored` holds its messages from the index. Without them, the file is read. A conversation that has neither a folder
    nor a prompt is never a hit.
    """
    head: list[tuple[int, bytes]] = []
    for event in (
        parse_transcript_events(file, _filter_lines_that_may_match(archive.read_lines(file), terms, head))
        if stored is None
        else stored
    ):
        if event.kind in events.SEARCHABLE_KINDS and contains_all_terms(event.text, terms):
            folder, title = _find_folder_and_first_prompt(stored or parse_transcript_events(file, head))
            if not stored and not (folder and title):  # they may come after the part that was kept
                folder, title = _find_folder_and_first_prompt(parse_transcript_events(file, archive.read_lines(file)))
            if not (folder or title):
                return None
            excerpt = make_excerpt(event.text, terms)
            return ConversationHit(
                file, folder, title, event.kind, excerpt, event.line, parse_timestamp(event.timestamp)
            )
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
    head_bytes_left = _HEAD_BYTES
    is_non_ascii = not needle and not "".join(terms).isascii()
    for numbered in lines:
        line = numbered[1]
        if head_bytes_left > 0:
            head.append(numbered)
            head_bytes_left -= len(line)
        if is_non_ascii:  # JSON stores such text either as it is or as \u escapes
            if not line.isascii() or b"\\u" in line:
                yield numbered
        elif needle in line.lower():
            yield numbered


def _find_folder_and_first_prompt(all_events: Iterable[TranscriptEvent]) -> tuple[str, str]:
    """Return a conversation's folder and first prompt. A command such as `/clear`, which gets no answer, is skipped."""
    folder = ""
    command = ""
    for event in all_events:
        if event.kind == events.FOLDER:
            folder = folder or event.text[:4096]
        elif event.kind == events.USER and re.match(r"/\S+$|!", event.text):
            command = event.text
        elif event.kind in {events.USER, events.MAIL}:
            return folder, make_excerpt(event.text)
        elif event.kind == events.ASSISTANT and command:
            return folder, make_excerpt(command)
    return folder, ""


def get_message_author_name(hit: ConversationHit, role: str) -> str:
    """Return the name to show for who wrote a line of a conversation: `You` or the agent's name.

    Mail and conversation titles are shown as `Message` and `Name`.
    """
    return _SPEAKERS.get(role, hit.file.source.format.table.name)


def serialize_search_hit_location(hit: ConversationHit) -> dict[str, object]:
    """Return the JSON fields that identify a conversation and a line in it."""
    file = hit.file
    agent = hit.file.source.format.table.key
    return {"session_id": file.id, "agent": agent, "cwd": hit.folder or None, "file": file.path, "line": hit.line}
