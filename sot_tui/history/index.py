"""A full-text index of transcripts, so that a search need not read every file (docs/internals/agent-integration.md).

It stores the words that occur in each conversation and, for short conversations, the messages themselves. A file that
has changed since it was indexed is read directly. A missing, stale, busy or corrupt index therefore only makes a search
slower.

What is dropped leaves no bytes behind: the full-text segments are merged, and the file is written anew.
"""

import fcntl
import json
import os
import re
import sys
from collections.abc import Container, Iterable, Mapping
from contextlib import closing, suppress
lazy import sqlite3
lazy import subprocess
lazy from sqlite3 import Connection

from sot_tui.agents.transcripts.events import FOLDER, SEARCHABLE_KINDS
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.history.files import TranscriptArchive, TranscriptEvent, TranscriptFile, parse_transcript_events

UPDATE_THRESHOLD_BYTES = 200 << 20
"""A search that had to read more than this many bytes triggers an index update."""
_SHORT_CONVERSATION_CHARS = 1 << 15
_MAX_WORD_CHARS = 1 << 20
"""A conversation whose distinct words total more characters than this is always read in full."""
_ALWAYS_READ = "***"
"""Stored in place of the words of a file that must always be read."""
_WORD = re.compile(r"\w{3,}")
_SCRUBBED = 1
"""The `user_version` of an index that holds no remains of dropped rows."""
_BACKGROUND_SCRUB_BYTES = 16 << 20
"""Nobody waits for a larger index to be written anew."""
_DROP_ONLY = "--drop-only"
_SCHEMA = """
pragma temp_store = memory;
pragma cache_size = -16000;
create table if not exists files (id integer primary key, version integer, messages text);
create index if not exists versions on files (version);
create virtual table if not exists said using fts5(words, tokenize = 'trigram case_sensitive 1', columnsize = 0);
"""


def index_path(environ: Mapping[str, str]) -> str:
    """Return the path of the search index file.

    Increase the number in its name whenever the transcript parsers start to extract more, to force a rebuild.
    """
    return f"{paths.tui_state_folder(environ)}/conversations-1.sqlite"


class SearchIndexReader:
    """Reads the full-text index of transcripts for the duration of one search."""

    def __init__(self, archive: TranscriptArchive, terms: tuple[str, ...]) -> None:
        self.row_ids: dict[int, int] = {}
        """Maps each indexed file version to its row id."""
        self.ruled_out: set[int] = set()
        self._page: dict[int, str | None] = {}
        self._db: Connection | None = None
        path = index_path(archive.environ)
        if os.path.isfile(path):
            with suppress(sqlite3.Error), sqlite3.connect(path, timeout=0.2, check_same_thread=False) as self._db:
                self._db.execute("begin")
                known = dict(self._db.execute("select version, id from files"))
                # The index holds trigrams, so only words of three or more characters can rule a file out.
                query = " ".join(f'"{part}"' for part in _WORD.findall(" ".join(terms)))
                if query:
                    matches = self._db.execute("select rowid from said(?)", [f'({query}) OR "{_ALWAYS_READ}"'])
                    rows = {row for (row,) in matches}
                    self.ruled_out = {version for version, row in known.items() if row not in rows}
                self.row_ids = known

    def read_indexed_messages(self, file: TranscriptFile) -> list[TranscriptEvent] | None:
        """Return a conversation's working folder and messages from the search index, as transcript events.

        Returns None if the transcript file has to be read instead. The index stores them only for short conversations.
        """
        if self._db and file.version in self.row_ids:
            try:
                if file.version not in self._page:  # prefetch the following rows, which are usually needed next
                    query = "select version, messages from files where id >= ? limit 16"
                    self._page = dict(self._db.execute(query, [self.row_ids[file.version]]))
                stored = self._page.get(file.version)
                return [tuple.__new__(TranscriptEvent, fields) for fields in json.loads(stored)] if stored else None
            except self._db.Error, ValueError, TypeError:
                self.row_ids = {}
        return None

    def close(self) -> None:
        if self._db:
            self._db.close()


def update_index_after_search(archive: TranscriptArchive, files: list[TranscriptFile], unindexed_bytes: int) -> None:
    """Update the index in the background if the search had to read a lot. Otherwise only drop what has gone."""
    if unindexed_bytes > UPDATE_THRESHOLD_BYTES:
        _run_in_background(archive)
    else:
        drop_gone_conversations(archive, files)


def _run_in_background(archive: TranscriptArchive, *options: str) -> None:
    command = ["/bin/sh", "-c", 'nice "$0" -P -m "$@" >/dev/null 2>&1 &', sys.executable, __name__, *options]
    with suppress(OSError):
        subprocess.run(command, env=archive.environ, check=False)


def drop_gone_conversations(archive: TranscriptArchive, files: Iterable[TranscriptFile] | None = None) -> None:
    """Take the files that have gone or changed out of the index, if there is one. A busy one is left for next time.

    `files` saves listing the archive again.
    """
    path = index_path(archive.environ)
    if not os.path.isfile(path):
        return
    versions = {file.version for file in (archive.list_files() if files is None else files)}
    with suppress(sqlite3.Error), closing(sqlite3.connect(path, timeout=0.2)) as db:
        if _is_scrubbed(db) and not _list_stale_rows(db, versions):
            return
    with suppress(OSError, RefusedError):
        if os.path.getsize(path) > _BACKGROUND_SCRUB_BYTES:
            _run_in_background(archive, _DROP_ONLY)
        else:
            update_index(archive, wait=False, adds_files=False)


def update_index(archive: TranscriptArchive, *, wait: bool = True, adds_files: bool = True) -> int:
    """Update the index and return the number of files in it. Raises RefusedError or OSError on failure."""
    disk = archive.home.disk
    path = index_path(archive.environ)
    reason = ""
    paths.make_tui_state_folder(disk, archive.environ)
    with open(disk.open(f"{path}.lock", os.O_RDWR | os.O_CREAT), "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        # If the first attempt fails, the index may be damaged, so the second starts from an empty file.
        for truncate_flag in (0, os.O_TRUNC):
            os.close(disk.open(path, os.O_RDWR | os.O_CREAT | truncate_flag))  # SQLite would make it readable by all
            try:
                with closing(sqlite3.connect(path, timeout=60 if adds_files else 0.2)) as db:
                    return _sync_index(archive, db, adds_files=adds_files)
            except sqlite3.Error as error:
                reason = str(error)
                if not adds_files and getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_BUSY:
                    break
    raise RefusedError(f"the index could not be written ({reason}); searches work without it")


def _sync_index(archive: TranscriptArchive, db: Connection, *, adds_files: bool) -> int:
    db.executescript(_SCHEMA)
    if db.execute("pragma quick_check").fetchone() != ("ok",):
        raise db.DatabaseError("it is damaged")
    files = {file.version: file for file in archive.list_files()}
    _drop_rows(db, _list_stale_rows(db, files))
    known = dict(db.execute("select version, id from files"))
    if not adds_files:
        return len(known)
    for count, file in enumerate(file for file in files.values() if file.version not in known):
        words, messages = _extract_words_and_messages(archive, file)
        row = db.execute("insert into files values (null, ?, ?)", [file.version, messages]).lastrowid
        db.execute("insert into said (rowid, words) values (?, ?)", [row, words])
        if count % 200 == 0:
            db.commit()
    db.commit()
    return len(files)


def _list_stale_rows(db: Connection, versions: Container[int]) -> list[tuple[int]]:
    return [(row,) for version, row in db.execute("select version, id from files") if version not in versions]


def _is_scrubbed(db: Connection) -> bool:
    return bool(db.execute("pragma user_version").fetchone() == (_SCRUBBED,))


def _drop_rows(db: Connection, rows: list[tuple[int]]) -> None:
    if rows:
        db.execute("pragma user_version = 0")  # first, so that an interrupted scrub is taken up again
        db.executemany("delete from files where id = ?", rows)
        db.executemany("delete from said where rowid = ?", rows)
    if not _is_scrubbed(db):
        db.execute("insert into said (said) values ('optimize')")  # until then, a deletion only adds a tombstone
        db.commit()
        db.executescript(f"pragma temp_store = file; vacuum; pragma user_version = {_SCRUBBED}")


def _extract_words_and_messages(archive: TranscriptArchive, file: TranscriptFile) -> tuple[str, str | None]:
    """Return what the search index stores for a transcript: its distinct words, and its messages as JSON.

    The messages are None unless the conversation is short.
    """
    words: set[str] = set()
    messages: list[TranscriptEvent] = []
    word_chars = 0
    chars = 0
    kinds = {FOLDER, *SEARCHABLE_KINDS}
    for event in parse_transcript_events(file, archive.read_lines(file)):
        if event.kind in kinds:
            if word_chars + len(event.text) > _MAX_WORD_CHARS:
                return _ALWAYS_READ, None
            if event.kind == FOLDER:
                kinds.discard(FOLDER)  # the first one is enough
            new = set(_WORD.findall(event.text.lower())) - words
            words |= new
            word_chars += sum(map(len, new))
            chars += len(event.text) + 50
            if chars <= _SHORT_CONVERSATION_CHARS:
                messages.append(event)
    if file.path in archive.skipped:
        return _ALWAYS_READ, None
    return " ".join(words), json.dumps(messages) if chars <= _SHORT_CONVERSATION_CHARS else None


if __name__ == "__main__":
    update_index(
        TranscriptArchive(get_current_comm_home(), os.environ), wait=False, adds_files=_DROP_ONLY not in sys.argv
    )
