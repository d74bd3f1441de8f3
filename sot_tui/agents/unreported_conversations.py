"""Finds the conversation that Gemini CLI, pi or opencode was last in. They do not tell us when they start a new one.

Each names it on screen when it exits. After a crash or a reboot, it is the conversation in the row's folder that was
last written while the agent ran. The agents' files are only read.
"""

from __future__ import annotations

import os
import re
from contextlib import closing, suppress
from glob import escape, glob
from itertools import islice

from sot_tui.agents import conversations, gemini, opencode, pi
from sot_tui.agents.sessions.session import READ_BYTES, moment, object_in, text
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from typing import Any

    from sot_tui.agents.table import Table

_SLACK_SECS = 1.0
"""Some of the agents' times are read in whole seconds."""
_FIRST_RECORDS = 50


class _Stored(NamedTuple):
    id: str
    created: float
    written: float
    is_empty: bool = False


def last_of_run(
    table: Table, environ: Mapping[str, str], folder: str, span: tuple[float, float], screen: Sequence[str]
) -> str | None:
    """Return the last conversation of a run: empty if nothing was said in it, None if there is no sign of one.

    `span` is when the run began and ended, and `screen` is what it showed last.
    """
    began, ended = span[0] - _SLACK_SECS, span[1] + _SLACK_SECS
    stored = list(_READERS[table.key](table, environ, os.path.realpath(folder)))
    named = re.findall(table.farewell, "\n".join(screen))[-1:]
    found = [one for one in stored if one.id in named] or [
        one for one in stored if began <= one.written <= ended or began <= one.created <= ended
    ]
    newest = max(found, key=lambda one: (min(one.written, ended), one.created), default=None)
    if newest is None or not conversations.is_id(newest.id):
        return None
    return "" if newest.is_empty else newest.id


def _logs(pattern: str) -> Iterator[tuple[list[dict[str, Any]], float]]:
    """Yield the first records of each matching log, and when it was last written."""
    for path in filter(os.path.isfile, glob(pattern)):
        with suppress(OSError), open(path, "rb") as file:
            lines = islice(iter(lambda: file.readline(READ_BYTES), b""), _FIRST_RECORDS)
            yield [*map(object_in, lines), {}], os.fstat(file.fileno()).st_mtime


def _gemini(table: Table, environ: Mapping[str, str], folder: str) -> Iterator[_Stored]:
    for marker in filter(os.path.isfile, glob(os.path.join(escape(table.folder_in(environ)), "tmp/*/.project_root"))):
        with suppress(OSError), open(marker, "rb") as file:
            if os.fsdecode(file.read(8192)).strip() != folder:
                continue
            for (head, *records), written in _logs(f"{escape(os.path.dirname(marker))}/chats/session-*.jsonl"):
                if text(head, "kind") in {"main", ""}:
                    is_empty = not any(map(_is_said_to_gemini, records))
                    yield _Stored(text(head, "sessionId"), moment(head.get("startTime")), written, is_empty)


def _is_said_to_gemini(record: dict[str, Any]) -> bool:
    """Tell whether a record is a prompt or an answer. Every log begins with context that looks like a prompt."""
    content = record.get("content")
    words = text(content[0], "text") if isinstance(content, list) and content else text(content)
    kind = text(record, "type")
    return kind == "gemini" or (kind == "user" and not words.startswith(("<session_context>", "/")))


def _pi(table: Table, environ: Mapping[str, str], folder: str) -> Iterator[_Stored]:
    name = re.sub(r"[/\\:]", "-", folder.removeprefix("/"))
    sessions = environ.get("PI_CODING_AGENT_SESSION_DIR") or f"{table.folder_in(environ)}/sessions/--{name}--"
    for (head, *_), written in _logs(f"{escape(sessions)}/*.jsonl"):
        if text(head, "cwd") == folder:
            yield _Stored(text(head, "id"), moment(head.get("timestamp")), written)


def _opencode(_table: Table, environ: Mapping[str, str], folder: str) -> Iterator[_Stored]:
    import sqlite3  # noqa: PLC0415  (only this agent needs it)
    from urllib.parse import quote  # noqa: PLC0415  (as above)

    data = environ.get("XDG_DATA_HOME") or f"{paths.home_folder(environ)}/.local/share"
    path = os.path.join(data, "opencode", environ.get("OPENCODE_DB", "opencode.db"))
    for table in ("session_v2", "session"):  # of opencode 2, and of 1
        query = f"SELECT id, time_created, time_updated FROM {table} WHERE directory = ? AND parent_id IS NULL"  # noqa: S608
        with suppress(sqlite3.Error), closing(sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)) as database:
            for name, created, written in database.execute(query, (folder,)).fetchall():
                yield _Stored(str(name), moment(created, 1000), moment(written, 1000))


_READERS = {gemini.TABLE.key: _gemini, pi.TABLE.key: _pi, opencode.TABLE.key: _opencode}
