"""A full-text index that spares a search the reading of files (decision 0052).

It speaks only for files that have not changed since, and all others are read. So an index that is missing, old, busy
or broken costs time and nothing else. It holds the words of each conversation, and the messages of short ones.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import sys
from contextlib import closing, suppress

from sot_tui.agents.transcripts.events import FOLDER, SAID
from sot_tui.base import paths
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import home_here
from sot_tui.history.files import Archive, Said, said_in

if TYPE_CHECKING:
    from collections.abc import Mapping
    from sqlite3 import Connection

    from sot_tui.history.files import File

WORTH_BYTES = 200 << 20
"""A search that had to read more than this has the index brought up to date."""
_SHORT_CHARS = 1 << 15
_MOST_CHARS = 1 << 20
"""A conversation whose different words are longer than this, all together, is always read."""
_ALWAYS = "***"
"""Stands for the words of a file that can never be ruled out."""
_WORD = re.compile(r"\w{3,}")
_SCHEMA = """
pragma temp_store = memory;
pragma cache_size = -16000;
create table if not exists files (id integer primary key, version integer, messages text);
create index if not exists versions on files (version);
create virtual table if not exists said using fts5(words, tokenize = 'trigram case_sensitive 1', columnsize = 0);
"""


def path_of(environ: Mapping[str, str]) -> str:
    """Return the index's file. Raise its number whenever the readers of records find more than before."""
    return f"{paths.own_state(environ)}/conversations-1.sqlite"


class Reader:
    """The index as one search sees it."""

    def __init__(self, archive: Archive, words: tuple[str, ...]) -> None:
        self.known: dict[int, int] = {}
        """The row of each file's version."""
        self.ruled_out: set[int] = set()
        self._page: dict[int, str | None] = {}
        self._db: Connection | None = None
        if os.path.isfile(path := path_of(archive.environ)):
            import sqlite3  # noqa: PLC0415  (most people never need an index)

            with suppress(sqlite3.Error), sqlite3.connect(path, timeout=0.2, check_same_thread=False) as self._db:
                self._db.execute("begin")
                known = dict(self._db.execute("select version, id from files"))
                if query := " ".join(f'"{part}"' for part in _WORD.findall(" ".join(words))):
                    found = self._db.execute("select rowid from said(?)", [f'({query}) OR "{_ALWAYS}"'])
                    rows = {row for (row,) in found}
                    self.ruled_out = {version for version, row in known.items() if row not in rows}
                self.known = known

    def messages(self, file: File) -> list[Said] | None:
        """Return a short conversation's folder and all that was said in it; None if the file has to be read."""
        if self._db and file.version in self.known:
            try:
                if file.version not in self._page:  # the rows behind it are mostly the next to be asked for
                    query = "select version, messages from files where id >= ? limit 16"
                    self._page = dict(self._db.execute(query, [self.known[file.version]]))
                found = self._page.get(file.version)
                return [tuple.__new__(Said, one) for one in json.loads(found)] if found else None
            except (self._db.Error, ValueError, TypeError):
                self.known = {}
        return None

    def close(self) -> None:
        """Let go of it."""
        if self._db:
            self._db.close()


def catch_up(archive: Archive, unknown_bytes: int) -> None:
    """Have a process of its own update the index, if that is worth it."""
    if unknown_bytes > WORTH_BYTES:
        import subprocess  # noqa: PLC0415  (as above)

        command = ["/bin/sh", "-c", 'nice "$0" -P -m "$1" >/dev/null 2>&1 &', sys.executable, __name__]
        with suppress(OSError):
            subprocess.run(command, env=archive.environ, check=False)


def update(archive: Archive, *, wait: bool = True) -> int:
    """Bring the index up to date, and return how many files it knows; raises Refused and OSError."""
    import sqlite3  # noqa: PLC0415  (as above)

    disk, path, why = archive.home.disk, path_of(archive.environ), ""
    paths.make_own_state(disk, archive.environ)
    with open(disk.open(f"{path}.lock", os.O_RDWR | os.O_CREAT), "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        for anew in (0, os.O_TRUNC):
            os.close(disk.open(path, os.O_RDWR | os.O_CREAT | anew))  # SQLite would make it readable by all
            try:
                with closing(sqlite3.connect(path, timeout=60)) as db:
                    return _fill(archive, db)
            except sqlite3.Error as error:
                why = str(error)
    raise Refused(f"the index could not be written ({why}); searches work without it")


def _fill(archive: Archive, db: Connection) -> int:
    db.executescript(_SCHEMA)
    if db.execute("pragma quick_check").fetchone() != ("ok",):
        raise db.DatabaseError("it is damaged")
    files = {file.version: file for file in archive.files()}
    known = dict(db.execute("select version, id from files"))
    gone = [(row,) for version, row in known.items() if version not in files]
    db.executemany("delete from files where id = ?", gone)
    db.executemany("delete from said where rowid = ?", gone)
    for count, file in enumerate(file for file in files.values() if file.version not in known):
        words, messages = _extract(archive, file)
        row = db.execute("insert into files values (null, ?, ?)", [file.version, messages]).lastrowid
        db.execute("insert into said (rowid, words) values (?, ?)", [row, words])
        if count % 200 == 0:
            db.commit()
    db.commit()
    return len(files)


def _extract(archive: Archive, file: File) -> tuple[str, str | None]:
    """Return a file's different words and, if they are short, its messages."""
    words: set[str] = set()
    kept: list[Said] = []
    word_chars, chars, kinds = 0, 0, {FOLDER, *SAID}
    for said in said_in(file, archive.lines(file)):
        if said.kind in kinds:
            if word_chars + len(said.text) > _MOST_CHARS:
                return _ALWAYS, None
            kinds -= {FOLDER} & {said.kind}  # the first one is enough
            new = set(_WORD.findall(said.text.lower())) - words
            words |= new
            word_chars, chars = word_chars + sum(map(len, new)), chars + len(said.text) + 50
            if chars <= _SHORT_CHARS:
                kept.append(said)
    if file.path in archive.skipped:
        return _ALWAYS, None
    return " ".join(words), json.dumps(kept) if chars <= _SHORT_CHARS else None


if __name__ == "__main__":
    update(Archive(home_here(), os.environ), wait=False)
