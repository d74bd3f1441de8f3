"""Finds the conversations in which one message holds all of some words.

Case is ignored, and a word may be part of a longer one. A line is parsed only if its bytes may hold the words.
"""

from __future__ import annotations

import re

from sot_tui.agents.conversations import is_id
from sot_tui.agents.sessions.session import moment
from sot_tui.agents.transcripts import events
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.history import index
from sot_tui.history.files import Said, said_in

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from sot_tui.history.files import Archive, File

EXCERPT_CHARS = 200
_HEAD_BYTES = 1 << 18
"""Bytes at a file's beginning that are kept for its folder and its first prompt."""
_AHEAD_SHARE, _AHEAD_BYTES = 500, 5 << 20
"""The newest 1/500 of the files, up to this size, are read first: asking a large index would delay their hits."""
_NEVER_ESCAPED = re.compile(r"[a-z0-9_.,:;!?()#%*=@-]+")


class Hit(NamedTuple):
    """A conversation, and a place in it."""

    file: File
    folder: str
    title: str
    """Its first prompt."""
    role: str
    text: str
    line: int
    at: float


def words_in(typed: str) -> tuple[str, ...]:
    """Return the words of a search; what stands in double quotes is one."""
    found = re.findall(r'"([^"]+)"(?!\S)|(\S+)', typed.lower())
    return tuple(dict.fromkeys(quoted or word for quoted, word in found))


def hits(archive: Archive, words: tuple[str, ...], *, may_index: bool = False) -> Iterator[Hit]:
    """Yield the first place in each conversation, the newest first. Without words, every conversation is a hit."""
    files, seen = archive.files(), set()
    wanted_id = words[0] if len(words) == 1 and re.fullmatch(r"[0-9a-f]{8}[0-9a-f-]*", words[0]) else ""
    named = {key: name for key, name in archive.names.items() if words and holds(name, words)}
    indexed, read_bytes, needle = None, 0, _needle(words)
    hit: Hit | None = None
    try:
        for number, file in enumerate(files):
            if archive.stopped:
                return
            if not indexed and (number >= len(files) // _AHEAD_SHARE or read_bytes + file.size > _AHEAD_BYTES):
                indexed = index.Reader(archive, words)
            if not indexed or file.version not in indexed.known:
                read_bytes += file.size
                # After a hit the next one is likely, and the quick look would be wasted.
                hit = _first(archive, file, words) if hit or archive.may_hold(file, needle) else None
            elif file.version in indexed.ruled_out:
                hit = None
            else:
                hit = _first(archive, file, words, indexed.messages(file))
            if not hit and wanted_id and wanted_id in file.path and file.id.startswith(wanted_id):
                hit = _first(archive, file, ())
            if not hit and named and (name := named.get(file.id)) and (hit := _first(archive, file, ())):
                hit = hit._replace(role=events.NAME, text=excerpt(name, words))
            if hit and is_id(conversation := file.id) and conversation not in seen:  # two accounts may have a copy
                seen.add(conversation)
                yield hit
    finally:  # also where the caller has had enough
        if indexed:
            indexed.close()
        if may_index and words:
            index.catch_up(archive, read_bytes)


def holds(text: str, words: tuple[str, ...]) -> bool:
    """Tell whether a text has all the words."""
    text = text.lower()
    return bool(text) and all(word in text or _place(text, word) >= 0 for word in words)


def _place(text: str, word: str) -> int:
    """Return where a word stands in a text, else -1. A blank in a phrase also stands for a line break."""
    if " " not in word.strip():
        return text.find(word)
    found = re.search(r"\s+".join(map(re.escape, re.split(r"(?<=\S) +(?=\S)", word))), text)
    return found.start() if found else -1


def _first(archive: Archive, file: File, words: tuple[str, ...], known: list[Said] | None = None) -> Hit | None:
    head: list[tuple[int, bytes]] = []
    for said in said_in(file, _likely(archive.lines(file), words, head)) if known is None else known:
        if said.kind in events.SAID and holds(said.text, words):
            about = _about(known or said_in(file, head))
            if not known and not all(about):
                about = _about(said_in(file, archive.lines(file)))
            place = (said.kind, excerpt(said.text, words), said.line, moment(said.stamp))
            return Hit(file, about[0], about[1], *place) if any(about) else None
    return None


def _needle(words: tuple[str, ...]) -> bytes:
    """Return the longest part of the words that JSON writes as it is."""
    parts: list[str] = _NEVER_ESCAPED.findall(" ".join(words))
    return max(parts, key=len, default="").encode()


def _likely(
    lines: Iterable[tuple[int, bytes]], words: tuple[str, ...], head: list[tuple[int, bytes]]
) -> Iterator[tuple[int, bytes]]:
    """Yield the lines that may hold the words, and put the first few of all lines into `head`."""
    needle = _needle(words)
    room, is_foreign = _HEAD_BYTES, not needle and not "".join(words).isascii()
    for numbered in lines:
        line = numbered[1]
        if room > 0:
            head.append(numbered)
            room -= len(line)
        if (not line.isascii() or b"\\u" in line) if is_foreign else needle in line.lower():
            yield numbered


def _about(all_said: Iterable[Said]) -> tuple[str, str]:
    """Return a conversation's folder and its first prompt, but for a bare command like `/clear`."""
    folder = ""
    for said in all_said:
        if said.kind == events.FOLDER:
            folder = folder or said.text[:4096]
        elif said.kind in {events.USER, events.MAIL} and not re.fullmatch(r"/\S+", said.text):
            return folder, excerpt(said.text)
    return folder, ""


def cut(text: str, words: tuple[str, ...], chars: int, lead: int) -> str:
    """Return so many characters of a text, from at most `lead` before the first word on."""
    place = _place(text.lower(), words[0]) if words else 0
    start = 0 if place <= lead else text.find(" ", place - lead, place) + 1 or place - lead
    return "…" * (start > 0) + text[start : start + chars] + "…" * (start + chars < len(text))


def excerpt(text: str, words: tuple[str, ...] = ()) -> str:
    """Return one line of a text, with the first word in it."""
    return " ".join(cut(text, words if len(text) > EXCERPT_CHARS else (), EXCERPT_CHARS, 40).split())
