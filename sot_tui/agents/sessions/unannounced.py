"""Sessions of Gemini CLI, pi and opencode, which keep no file that ties a conversation to a process.

A conversation belongs to the process that runs in its folder. Where several do, it belongs to the one that names it on
its command line, or to the only one that ran when it was written or created. In doubt, it has no session.
"""

from __future__ import annotations

import os
import re
import time
from contextlib import closing, suppress

from sot_tui.agents import arguments, conversations, gemini, opencode, pi
from sot_tui.agents.report import DONE, WORKING
from sot_tui.agents.sessions.session import Session, moment, object_in, text
from sot_tui.agents.transcripts.summaries import gemini_log, opencode_log, pi_log
from sot_tui.base import paths, processes
from sot_tui.base.disk import read_head
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from sot_tui.agents.sessions.session import Files
    from sot_tui.agents.table import Table
    from sot_tui.agents.transcripts.summaries.follower import Follower
    from sot_tui.agents.transcripts.summaries.summary import Summary
    from sot_tui.comm.home import Home

TABLES = {table.key: table for table in (gemini.TABLE, pi.TABLE, opencode.TABLE)}

_VARIABLES = ("HOME", "XDG_DATA_HOME", "OPENCODE_DB", "PI_CODING_AGENT_DIR", "PI_CODING_AGENT_SESSION_DIR")
_START_SECS = 60.0
"""A conversation that is created this soon after a process started is that process's first."""
_GEMINI_CALLS_SECS = 1.0
"""Gemini CLI adds a message's tool calls a moment after the message, which looks like an answer until then."""
_SESSIONS = """SELECT id, time_created, max(time_updated, ifnull(time_busy, 0), ifnull(time_idle, 0)) AS written, title
FROM session_v2 WHERE directory = ? AND parent_id IS NULL ORDER BY written DESC LIMIT 16"""


class Process(NamedTuple):
    """An interactive agent."""

    pid: int
    agent: str
    folder: str
    store: str
    """The folder of its logs, the folder that leads to it, or its database."""
    began: float
    words: tuple[str, ...]


class Conversation(NamedTuple):
    """A conversation of some process."""

    id: str
    created: float
    written: float
    log: str = ""
    """Its file, or the database that holds it."""
    summary: Summary | None = None


def process(home: Home, environ: Mapping[str, str], table: Table, pid: int) -> Process | None:
    """Return a process of an agent; None if it is another home's, headless, or the agent's own child."""
    words, variables = processes.words_of(pid), processes.variables_of(pid, _VARIABLES)
    ticks, parent = home.procs.start_of(pid) or "", next(processes.above(pid), 0)
    if variables.get("HOME") != paths.home_folder(environ) or not processes.terminal_of(pid) or not ticks.isdecimal():
        return None
    programs = [place for place, word in enumerate(words) if os.path.basename(word).split(".")[0] == table.program]
    if not programs or arguments.has_any(table, words[programs[0] + 1 :], table.options.batch):
        return None
    if words[programs[0]] in processes.words_of(parent)[:3]:  # it has started itself again, with more memory
        return None
    folder = processes.folder_of(pid)
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - int(ticks) / os.sysconf("SC_CLK_TCK")
    return Process(pid, table.key, folder, _store(table, variables, folder), home.clock.now() - age, tuple(words))


def _store(table: Table, variables: Mapping[str, str], folder: str) -> str:
    if table is opencode.TABLE:
        data = variables.get("XDG_DATA_HOME") or f"{variables['HOME']}/.local/share"
        return os.path.join(data, "opencode", variables.get("OPENCODE_DB", "opencode.db"))
    if table is pi.TABLE:
        name = re.sub(r"[/\\:]", "-", folder.removeprefix("/"))
        return variables.get("PI_CODING_AGENT_SESSION_DIR") or f"{table.folder_in(variables)}/sessions/--{name}--"
    return table.folder_in(variables)


def owners(running: Sequence[Process], stored: Iterable[Conversation]) -> dict[Process, Conversation]:
    """Return the current conversation of each process of one folder, as far as that is certain."""
    owned: dict[Process, Conversation] = {}
    for conversation in sorted(stored, key=lambda conversation: conversation.written):
        alive = [one for one in running if one.began <= conversation.written]
        named = [one for one in alive if conversation.id in one.words]
        just_started = [one for one in alive if 0 <= conversation.created - one.began < _START_SECS]
        candidates = named or (alive if len(alive) == 1 else [one for one in just_started if one not in owned])
        if len(candidates) == 1:
            owned[candidates[0]] = conversation
        else:  # any of them may have moved on to it
            owned = {one: its for one, its in owned.items() if one not in alive}
    return owned


class Reader:
    """Finds and summarises their conversations."""

    def __init__(self, home: Home, files: Files, logs: Follower) -> None:
        self._home, self._files, self._logs = home, files, logs
        self._headers: dict[str, tuple[str, float, str]] = {}
        self._databases: dict[tuple[str, str], tuple[object, list[Conversation]]] = {}

    def sessions(self, running: Iterable[Process]) -> Iterator[Session]:
        """Yield the sessions in which something has been said."""
        groups: dict[tuple[str, str, str], list[Process]] = {}
        for one in running:
            if os.path.exists(f"/proc/{one.pid}"):
                groups.setdefault((one.agent, one.store, one.folder), []).append(one)
        if not groups:
            self._headers, self._databases = {}, {}
        for (agent, store, folder), group in groups.items():
            began = min(one.began for one in group)
            if agent == opencode.TABLE.key:
                stored = self._in_database(store, folder)
            else:
                stored = []
                with suppress(OSError):
                    stored = list(self._in_logs(self._log_folder(agent, store, folder), folder, began))
            if agent == gemini.TABLE.key:
                stored = [conversation for conversation in stored if not self._is_only_tidied(conversation, group)]
            for one, conversation in owners(group, stored).items():
                if session := self._session(one, conversation):
                    yield session

    def _is_only_tidied(self, conversation: Conversation, running: Sequence[Process]) -> bool:
        """Tell whether nobody has taken an old conversation up: at its start, Gemini CLI adds notes to earlier logs."""
        began = min(one.began for one in running)
        if conversation.created >= began or any({conversation.id, "--resume", "-r"} & {*one.words} for one in running):
            return False
        summary = self._logs.summary(conversation.log, gemini_log.FORMAT)
        return summary is None or summary.since < began

    def _session(self, one: Process, conversation: Conversation) -> Session | None:
        is_gemini = one.agent == gemini.TABLE.key
        log_format = gemini_log.FORMAT if is_gemini else pi_log.FORMAT
        summary = conversation.summary or self._logs.summary(conversation.log, log_format)
        if summary is None or not summary.turn or not conversations.is_id(conversation.id):
            return None
        if is_gemini and summary.turn == DONE and self._home.clock.now() - summary.since < _GEMINI_CALLS_SECS:
            summary = summary._replace(turn=WORKING)
        if summary.turn != DONE and 0 < summary.since < one.began:  # an earlier process left it so
            summary = summary.interrupted(one.began)
        report = summary.report(hides_approvals=one.agent != pi.TABLE.key)  # pi asks for no permissions
        session = Session(one.agent, conversation.id, one.folder, "", report, one.pid, transcript=conversation.log)
        return summary.describe(session, one.began)

    def _log_folder(self, agent: str, store: str, folder: str) -> str:
        if agent != gemini.TABLE.key:
            return store
        project = text(self._files.read(f"{store}/projects.json", object_in), "projects", folder)
        return os.path.join(store, "tmp", project, "chats") if project else ""

    def _in_logs(self, logs: str, folder: str, began: float) -> Iterator[Conversation]:
        for path in (f"{logs}/{name}" for name in self._files.names(logs) if name.endswith(".jsonl")):
            with suppress(OSError):
                written = self._home.disk.target_stat(path).st_mtime
                if written < began:
                    continue
                if not self._headers.get(path, ("",))[0]:
                    self._headers[path] = _header(read_head(self._home.disk, path, 1 << 14))
                name, created, its_folder = self._headers[path]
                if name and its_folder in {"", folder}:
                    yield Conversation(name, created, written, path)

    def _in_database(self, path: str, folder: str) -> list[Conversation]:
        stamp = [(stat.st_size, stat.st_mtime_ns) for stat in map(_stat, (path, f"{path}-wal")) if stat]
        known_stamp, known = self._databases.get((path, folder), ([], []))
        if stamp == known_stamp:
            return known
        import sqlite3  # noqa: PLC0415  (only this agent needs it)
        from urllib.parse import quote  # noqa: PLC0415  (as above)

        try:
            with closing(sqlite3.connect(f"file:{quote(path)}?mode=ro", 0.2, uri=True)) as database:
                known = [
                    Conversation(
                        str(name),
                        moment(created, 1000),
                        moment(written, 1000),
                        path,
                        opencode_log.summarise(database, name, text(title)),
                    )
                    for name, created, written, title in database.execute(_SESSIONS, (folder,)).fetchall()
                ]
        except sqlite3.Error:  # busy, or the tables of opencode 1
            return known
        self._databases[path, folder] = (stamp, known)
        return known


def _header(data: bytes) -> tuple[str, float, str]:
    """Return the id, the creation time and the folder in a log's first line; no id for a sub-agent's."""
    header = object_in(data.partition(b"\n")[0])
    name = text(header, "sessionId") or text(header, "id")
    created = moment(header.get("startTime") or header.get("timestamp")) + 1  # it has lost its milliseconds
    return name if text(header, "kind") in {"main", ""} else "", created, text(header, "cwd")


def _stat(path: str) -> os.stat_result | None:
    try:
        return os.stat(path)
    except OSError:
        return None
