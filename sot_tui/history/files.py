"""Finds and reads the transcript files of all conversations on this machine.

Files are only read, in bounded memory. A malformed or half-written line is skipped silently. A file or line that could
not be read is reported, since it may have contained a match.
"""

import io
import os
import re
import stat
from collections.abc import Iterable, Iterator, Mapping
from itertools import compress, filterfalse
from operator import attrgetter, not_
from typing import NamedTuple, Self

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.conversations import list_used_config_folders
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.agents.sessions.session import CachedFileReader, parse_json_object
from sot_tui.agents.transcripts.events import SUBAGENT, TranscriptFormat
from sot_tui.base import config
from sot_tui.base.disk import read_first_bytes
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

MAX_LINE_BYTES = 4 << 20
"""The longest line that is read. Parsing one can take fifteen times its size."""
_CHUNK_BYTES = 120 << 10
_SMALL_FILE_BYTES = 1 << 20


class TranscriptSource(Record):
    """One agent's data folder, and the format of the transcripts in it."""

    format: TranscriptFormat
    folder: str


class TranscriptFile(NamedTuple):
    """The transcript file of one conversation."""

    source: TranscriptSource
    path: str
    modified_at: float
    size: int
    version: int
    """A fingerprint that changes whenever the file does."""

    @property
    def id(self) -> str:
        """The conversation's id, or "" if the file is not named like a conversation."""
        match = re.fullmatch(self.source.format.file_name, self.path.rpartition("/")[2])
        return match[1] if match else ""


class TranscriptEvent(NamedTuple):
    """One event in a transcript, such as a prompt or an answer, with its line number and timestamp."""

    kind: str
    text: str
    line: int
    timestamp: str


class TranscriptArchive:
    """Reads the transcripts on this machine for one search or listing.

    Leaving its `with` block stops any thread that is still reading.
    """

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self.home = home
        self.environ = environ
        self.skipped: dict[str, str] = {}
        """The paths that could not be read in full, with the reason for each."""
        self.names: dict[str, str] = {}
        """Conversation names that are stored outside the transcripts, by id."""
        self.stopped = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped = True

    def list_files(self) -> list[TranscriptFile]:
        """Return all transcript files, most recently modified first."""
        files: list[TranscriptFile] = []
        seen = set()  # accounts may share their conversations through a symlink
        extra_folders = config.load_config(self.environ, self.home.disk).get_str("agent_folders")
        known = SessionScanner(self.home, self.environ, extra_folders).find_config_folders()
        for agent, folder in (*known, *sorted(list_used_config_folders(self.home, self.environ).difference(known))):
            adapter = get_adapter(agent)
            transcript_format = adapter.load_transcript_format()
            if transcript_format:
                self.names |= adapter.read_conversation_names(CachedFileReader(self.home.disk), folder)
                for name, depth in transcript_format.trees:
                    real = os.path.realpath(f"{folder}/{name}")
                    if real not in seen:
                        seen.add(real)
                        self._collect_transcript_files(
                            files, TranscriptSource(transcript_format, folder), f"{folder}/{name}", depth
                        )
        return sorted(files, key=attrgetter("modified_at"), reverse=True)

    def _collect_transcript_files(
        self, files: list[TranscriptFile], source: TranscriptSource, folder: str, depth: int
    ) -> None:
        try:
            names = os.listdir(folder)
            folder_fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)  # avoids resolving the full path for each file
        except OSError as error:
            self._record_skipped_file(folder, error)
            return
        for name in names:
            try:
                if depth:
                    self._collect_transcript_files(files, source, f"{folder}/{name}", depth - 1)
                elif name.endswith(".jsonl"):
                    info = os.stat(name, dir_fd=folder_fd)
                    if stat.S_ISREG(info.st_mode):
                        version = hash((info.st_ino, info.st_size, info.st_ctime_ns))
                        fields = (source, f"{folder}/{name}", info.st_mtime, info.st_size, version)
                        files.append(tuple.__new__(TranscriptFile, fields))  # faster than calling the class
                elif name.endswith(".jsonl.zst"):
                    self.skipped[f"{folder}/{name}"] = "it is compressed"
            except OSError as error:
                self._record_skipped_file(f"{folder}/{name}", error)
        os.close(folder_fd)

    def _record_skipped_file(self, path: str, error: OSError) -> None:
        if not isinstance(error, FileNotFoundError | NotADirectoryError):
            self.skipped[path] = error.strerror or "it cannot be read"

    def file_may_contain_bytes(self, file: TranscriptFile, needle: bytes) -> bool:
        """Quickly check whether a transcript could contain `needle`, to avoid searching it line by line.

        False means that it certainly does not. Large files are not checked, and always give True.
        """
        if not needle or file.size > _SMALL_FILE_BYTES:
            return True
        try:
            data = read_first_bytes(self.home.disk, file.path, file.size)
        except OSError:
            return True
        transcript_format = file.source.format
        lines = io.BytesIO(data)
        if transcript_format.header and transcript_format.header in data[:100].partition(b"\n")[0]:
            lines.readline()
        return (
            len(data) < file.size
            or needle in b"".join(filterfalse(re.compile(transcript_format.noise).match, lines)).lower()
        )

    def is_headless_conversation(self, file: TranscriptFile) -> bool:
        """Return whether a script ran the conversation, as with `claude -p`, and nobody continued it in a terminal."""
        try:
            with self.home.disk.opened(file.path, os.O_RDONLY) as descriptor:
                # The start shows who began the conversation, and the end who continued it.
                ends = [os.pread(descriptor, _CHUNK_BYTES, offset) for offset in {0, max(0, file.size - _CHUNK_BYTES)}]
        except OSError:
            return False
        origins = [origin for data in ends for origin in re.findall(file.source.format.origin, data)]
        return bool(origins) and all(origins)

    def read_lines(self, file: TranscriptFile, *, with_work: bool = False) -> Iterator[tuple[int, bytes]]:
        """Yield (line number, line) for each line of a transcript that may contain a message.

        With `with_work`, also yield the lines that record file edits and the ends of turns.
        """
        is_noise = re.compile(file.source.format.noise).match
        marks = file.source.format.work
        number = 1
        try:
            for lines in self._read_line_batches(file):
                wanted: Iterator[bool] = map(not_, map(is_noise, lines))
                if with_work:
                    wanted = (not is_noise(line) or any(mark in line for mark in marks) for line in lines)
                yield from compress(enumerate(lines, number), wanted)
                number += len(lines)
        except OSError as error:
            self._record_skipped_file(file.path, error)

    def _read_line_batches(self, file: TranscriptFile) -> Iterator[list[bytes]]:
        """Yield a file's lines in batches. A line that is too long is replaced by an empty one."""
        with self.home.disk.opened(file.path, os.O_RDONLY) as descriptor:
            partial_line: list[bytes] = []
            while not self.stopped:
                chunk = os.read(descriptor, _CHUNK_BYTES)
                # At the end of the file, a newline completes an unfinished last line.
                lines = io.BytesIO(chunk or b"\n").readlines()  # several times faster than split
                rest = b"" if lines[-1].endswith(b"\n") else lines.pop()
                is_too_long = (len(partial_line) - 1) * _CHUNK_BYTES > MAX_LINE_BYTES
                if lines and partial_line:
                    if is_too_long and not re.match(file.source.format.noise, partial_line[0] + partial_line[1]):
                        self.skipped[file.path] = f"it has a line of more than {MAX_LINE_BYTES >> 20} MB"
                    lines[0] = b"" if is_too_long else b"".join([*partial_line, lines[0]])
                    partial_line = []
                elif not chunk:
                    return
                if rest and (lines or not is_too_long):
                    partial_line.append(rest)
                yield lines

    def describe_skipped_files(self) -> str:
        """Return a message about the files that could not be read in full, or "" if there were none."""
        for path, reason in self.skipped.items():
            more = f" (and {len(self.skipped) - 1:,} more)" if len(self.skipped) > 1 else ""
            return f"Not read in full{more}: {reason}: {path}"
        return ""


def parse_transcript_events(file: TranscriptFile, lines: Iterable[tuple[int, bytes]]) -> Iterator[TranscriptEvent]:
    """Parse the given transcript lines into events. A sub-agent's transcript yields none."""
    for number, line in lines:
        record = parse_json_object(line)
        if not record and not line.isascii():
            # The line may hold invalid UTF-8, so try again with those bytes replaced.
            record = parse_json_object(line.decode("utf-8", "replace").encode())
        for kind, text in file.source.format.events(record):
            if kind == SUBAGENT:
                return
            yield TranscriptEvent(kind, text, number, get_str(record, "timestamp")[:40])
