"""The files of all conversations on this machine, and their lines.

They are only read, in bounded memory. A line that is broken or half written is passed over; a file or a line that could
not be read is noted, as something may have been said in it.
"""

from __future__ import annotations

import io
import os
import re
import stat
from itertools import compress, filterfalse
from operator import attrgetter, not_

from sot_tui.agents.sessions.codex_files import names_in
from sot_tui.agents.sessions.discovery import Machine
from sot_tui.agents.sessions.session import Files, object_in
from sot_tui.agents.transcripts import claude_records, codex_records
from sot_tui.agents.transcripts.events import SUBAGENT
from sot_tui.base import config
from sot_tui.base.disk import read_head
from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from typing import Self

    from sot_tui.agents.transcripts.events import Format
    from sot_tui.comm.home import Home

FORMATS = {one.table.key: one for one in (claude_records.FORMAT, codex_records.FORMAT)}
LINE_BYTES = 4 << 20
"""The longest line that is read. Parsing one can take fifteen times its size."""
_CHUNK, _SMALL_BYTES = 120 << 10, 1 << 20


class Source(NamedTuple):
    """One folder of one agent."""

    format: Format
    folder: str


class File(NamedTuple):
    """One conversation's file."""

    source: Source
    path: str
    written: float
    size: int
    version: int
    """Changes whenever the file does."""

    @property
    def id(self) -> str:
        """Return the conversation's id; empty for a file of another kind."""
        named = re.fullmatch(self.source.format.file_name, self.path.rpartition("/")[2])
        return named[1] if named else ""


class Said(NamedTuple):
    """An event and its place."""

    kind: str
    text: str
    line: int
    stamp: str


class Archive:
    """One reading of the conversations. Leaving its `with` block stops a thread that is still at it."""

    def __init__(self, home: Home, environ: Mapping[str, str]) -> None:
        self.home, self.environ = home, environ
        self.skipped: dict[str, str] = {}
        """Each path that was not read in full, and why."""
        self.names: dict[str, str] = {}
        """The names that are kept apart from their conversations, by id."""
        self.stopped = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped = True

    def files(self) -> list[File]:
        """Return the files, the one that was written last first."""
        found: list[File] = []
        seen = set()  # accounts may share their conversations by a link
        more = config.read(self.environ, self.home.disk).of("agent_folders")
        for agent, folder in Machine(self.home, self.environ, more).folders():
            if kind := FORMATS.get(agent):
                self.names |= Files(self.home.disk).read(f"{folder}/{kind.names}", names_in, end=True)
                for name, depth in kind.trees:
                    if (real := os.path.realpath(f"{folder}/{name}")) not in seen:
                        seen.add(real)
                        self._collect(found, Source(kind, folder), f"{folder}/{name}", depth)
        return sorted(found, key=attrgetter("written"), reverse=True)

    def _collect(self, found: list[File], source: Source, folder: str, depth: int) -> None:
        try:
            names = os.listdir(folder)
            opened = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)  # saves a walk of the whole path for each file
        except OSError as error:
            self._note(folder, error)
            return
        for name in names:
            try:
                if depth:
                    self._collect(found, source, f"{folder}/{name}", depth - 1)
                elif name.endswith(".jsonl") and stat.S_ISREG((it := os.stat(name, dir_fd=opened)).st_mode):
                    version = hash((it.st_ino, it.st_size, it.st_ctime_ns))
                    found.append(tuple.__new__(File, (source, f"{folder}/{name}", it.st_mtime, it.st_size, version)))
                elif name.endswith(".jsonl.zst"):
                    self.skipped[f"{folder}/{name}"] = "it is compressed"
            except OSError as error:
                self._note(f"{folder}/{name}", error)
        os.close(opened)

    def _note(self, path: str, error: OSError) -> None:
        if not isinstance(error, FileNotFoundError | NotADirectoryError):
            self.skipped[path] = error.strerror or "it cannot be read"

    def may_hold(self, file: File, needle: bytes) -> bool:
        """Rule a small file out in one piece, which is quicker than by its `lines`; in doubt it may hold the bytes."""
        if not needle or file.size > _SMALL_BYTES:
            return True
        try:
            data = read_head(self.home.disk, file.path, file.size)
        except OSError:
            return True
        kind, lines = file.source.format, io.BytesIO(data)
        if kind.header and kind.header in data[:100].partition(b"\n")[0]:
            lines.readline()
        return len(data) < file.size or needle in b"".join(filterfalse(re.compile(kind.noise).match, lines)).lower()

    def is_headless(self, file: File) -> bool:
        """Tell whether a script ran a conversation, as with `claude -p`, and nobody has continued it in a terminal."""
        try:
            descriptor = self.home.disk.open(file.path, os.O_RDONLY)
            try:
                ends = [os.pread(descriptor, _CHUNK, offset) for offset in {0, max(0, file.size - _CHUNK)}]
            finally:
                os.close(descriptor)
        except OSError:
            return False
        origins = [origin for data in ends for origin in re.findall(file.source.format.origin, data)]
        return bool(origins) and all(origins)

    def lines(self, file: File, *, with_work: bool = False) -> Iterator[tuple[int, bytes]]:
        """Yield the lines in which something may be said, numbered; `with_work` also those of edits and ends."""
        is_noise, marks, number = re.compile(file.source.format.noise).match, file.source.format.work, 1
        try:
            for lines in self._batches(file):
                wanted: Iterator[bool] = map(not_, map(is_noise, lines))
                if with_work:
                    wanted = (not is_noise(line) or any(mark in line for mark in marks) for line in lines)
                yield from compress(enumerate(lines, number), wanted)
                number += len(lines)
        except OSError as error:
            self._note(file.path, error)

    def _batches(self, file: File) -> Iterator[list[bytes]]:
        """Yield a file's lines, some at a time; one that is too long is empty."""
        descriptor = self.home.disk.open(file.path, os.O_RDONLY)
        try:
            begun: list[bytes] = []
            while not self.stopped:
                chunk = os.read(descriptor, _CHUNK)
                lines = io.BytesIO(chunk or b"\n").readlines()  # several times quicker than split
                rest = b"" if lines[-1].endswith(b"\n") else lines.pop()
                is_too_long = (len(begun) - 1) * _CHUNK > LINE_BYTES
                if lines and begun:
                    if is_too_long and not re.match(file.source.format.noise, begun[0] + begun[1]):
                        self.skipped[file.path] = f"it has a line of more than {LINE_BYTES >> 20} MB"
                    lines[0], begun = b"" if is_too_long else b"".join([*begun, lines[0]]), []
                elif not chunk:
                    return
                if rest and (lines or not is_too_long):
                    begun.append(rest)
                yield lines
        finally:
            os.close(descriptor)

    def note(self) -> str:
        """Return one sentence on what was skipped; empty if nothing was."""
        for path, why in self.skipped.items():
            more = f" (and {len(self.skipped) - 1:,} more)" if len(self.skipped) > 1 else ""
            return f"Not read in full{more}: {why}: {path}"
        return ""


def said_in(file: File, lines: Iterable[tuple[int, bytes]]) -> Iterator[Said]:
    """Yield the events in some lines of a file; a sub-agent's file has none."""
    for number, line in lines:
        record = object_in(line)
        if not record and not line.isascii():
            record = object_in(line.decode("utf-8", "replace").encode())
        for kind, words in file.source.format.events(record):
            if kind == SUBAGENT:
                return
            yield Said(kind, words, number, text_at(record, "timestamp")[:40])
