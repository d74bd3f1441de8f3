"""Every session of this account on this machine: where the agents' folders are, what stands there, where each runs.

Looked at are each agent's default folder, the one that our own environment names, those of further logins, those that
running agents of the same home were started with, and those of the setting `agent_folders`.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog, claude, codex, copilot
from sot_tui.agents.report import BLOCKED, IDLE
from sot_tui.agents.sessions import claude_files, codex_files, copilot_files
from sot_tui.agents.sessions.session import Files
from sot_tui.agents.table import expanded
from sot_tui.base import paths, processes
from sot_tui.base.light import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.agents.sessions.codex_server import Server
    from sot_tui.agents.sessions.session import Session
    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

SCAN_SECS, RESCAN_SECS = 3.5, 120.0
"""Seconds between two looks at the new processes, and at all of them: an old one may have become an agent."""

RETRY_SECS = 10.0
"""Seconds for which a server that does not answer is left alone."""

_SOCKET = "app-server-control/app-server-control.sock"
_TABLES = {table.key: table for table in (claude.TABLE, codex.TABLE, copilot.TABLE)}


class Machine:
    """Looks for sessions, once or again and again; `close` lets go of the servers."""

    def __init__(self, home: Home, environ: Mapping[str, str], more_folders: str = "") -> None:
        self._home, self._environ = home, environ
        self._more = [expanded(folder.strip(), environ) for folder in more_folders.split(":")]
        self._files = Files(home.disk)
        self._running: dict[int, tuple[str, str] | None] = {}
        """For each process that was looked at: the agent that it is, and that agent's folder."""
        self._young: set[int] = set()
        self._scan_at = self._rescan_at = 0.0
        self._folders: list[tuple[str, str]] = []
        self._threads: dict[str, codex_files.Threads] = {}
        self._servers: dict[str, Server] = {}
        self._retry_at: dict[str, float] = {}
        self._places: dict[tuple[str, int], tuple[tuple[int, ...], str, str, str]] = {}
        self.watched: set[str] = set()
        """The folders in which a change may be one of a session, by the last look."""
        self.fault = ""
        """What the last look could not read."""

    @property
    def descriptors(self) -> list[int]:
        """Return what becomes readable when a server has news."""
        return [server.socket.fileno() for server in self._servers.values()]

    def close(self) -> None:
        """Let go of the servers."""
        while self._servers:
            self._servers.popitem()[1].socket.close()

    def look(self) -> list[Session]:
        """Return the sessions there are; one that another session has started is that one's business."""
        if self._home.clock.monotonic() >= self._scan_at:
            self._scan()
        self._files.next_look()
        self.watched, self.fault = set(), ""
        found: list[Session] = []
        readers = {claude.TABLE.key: self._claude, codex.TABLE.key: self._codex, copilot.TABLE.key: self._copilot}
        for agent, folder in self._folders:
            try:
                found += readers[agent](folder)
            except OSError as error:
                self.fault = f"the sessions in {folder} could not be read: {error.strerror}"
        self.watched = set(filter(os.path.isdir, self.watched))
        keys = [(one.id, one.pid) for one in found]
        self._places = {key: self._places.get(key) or _place(key[1]) for key in keys}
        pids, placed = {one.pid for one in found}, []
        for one in found:
            above, terminal, pane, row = self._places[one.id, one.pid]
            if pids.isdisjoint(above):
                placed.append(one._replace(terminal=terminal, pane=pane, row=row))
        return placed

    # -- each agent --------------------------------------------------------------------------------------------------

    def _claude(self, folder: str) -> Iterable[Session]:
        self.watched.add(f"{folder}/{claude_files.FOLDER}")
        return claude_files.sessions(self._files, self._home.procs, folder)

    def _copilot(self, folder: str) -> Iterable[Session]:
        found = list(copilot_files.sessions(self._files, self._home.procs, folder))
        above = f"{folder}/{copilot_files.FOLDER}"
        self.watched |= {above, *(f"{above}/{one.id}" for one in found)}
        return found

    def _codex(self, folder: str) -> Iterable[Session]:
        threads = self._threads.setdefault(folder, codex_files.Threads(self._files, self._home.disk, folder))
        by_file = {one.id: one for one in threads.sessions()}
        self.watched |= {f"{folder}/{codex_files.FOLDER}", *map(os.path.dirname, threads.logs.values())}
        served = [_with_words(one, by_file.pop(one.id, None)) for one in self._served(folder)]
        own: dict[int, Session] = {}
        # A terminal keeps the locks of the threads that it has left: the one that counts is the one that changed last.
        for one in sorted(by_file.values(), key=lambda one: one.report.since):
            if "app-server" in processes.words_of(one.pid):
                served.append(one)
            else:
                own[one.pid] = one
        return [*own.values(), *(one._replace(pid=self._client(folder, one, served, own)) for one in served)]

    def _served(self, folder: str) -> list[Session]:
        clock, path = self._home.clock, f"{folder}/{_SOCKET}"
        try:
            if folder not in self._servers:
                if clock.monotonic() < self._retry_at.get(folder, 0.0) or not os.path.exists(path):
                    return []
                from sot_tui.agents.sessions.codex_server import Server  # noqa: PLC0415  (only where one listens)

                self._servers[folder] = Server(clock)
                self._servers[folder].connect(path)
            return self._servers[folder].sessions()
        except OSError as error:  # its threads are still known by their files
            if folder in self._servers:
                self._servers.pop(folder).socket.close()
            if isinstance(error, TimeoutError):
                self._retry_at[folder] = clock.monotonic() + RETRY_SECS
            return []

    def _client(self, folder: str, one: Session, served: list[Session], own: Iterable[int]) -> int:
        """Return the process that shows a thread of the server, which does not say: the only one in its folder."""
        taken = {"", *map(processes.terminal_of, own)}
        there = (pid for pid, what in self._running.items() if what == (one.agent, folder))
        clients = {processes.terminal_of(pid): pid for pid in there if processes.folder_of(pid) == one.folder}
        free = [pid for terminal, pid in clients.items() if terminal not in taken]
        newest = max((other for other in served if other.folder == one.folder), key=lambda other: other.report.since)
        return free[0] if len(free) == 1 and one is newest else 0

    # -- the folders -------------------------------------------------------------------------------------------------

    def _scan(self) -> None:
        now = self._home.clock.monotonic()
        known, pids = self._running, processes.all_pids()
        again = self._young  # they may have been between their fork and their program
        if now >= self._rescan_at:
            again, self._rescan_at = set(pids), now + RESCAN_SECS
        self._scan_at, self._young = now + SCAN_SECS, set(pids) - known.keys()
        self._running = {pid: known[pid] if pid in known and pid not in again else self._agent(pid) for pid in pids}
        folders = {(key, folder) for key, table in _TABLES.items() for folder in self._named(table)}
        self._folders = sorted(folders | set(filter(None, self._running.values())))
        for gone in self._threads.keys() - {folder for _, folder in self._folders}:
            del self._threads[gone]
            if gone in self._servers:
                self._servers.pop(gone).socket.close()

    def _named(self, table: Table) -> set[str]:
        found = [expanded(table.folder, self._environ), table.folder_in(self._environ), *self._more]
        if table.accounts:
            logins = expanded(table.accounts, self._environ)
            with suppress(OSError):
                found += [f"{logins}/{name}" for name in self._files.names(logins)]
        return {os.path.realpath(folder) for folder in set(found) if folder.startswith("/") and folder.isprintable()}

    def _agent(self, pid: int) -> tuple[str, str] | None:
        table = catalog.running(catalog.program_in(processes.words_of(pid)), _TABLES)
        said = processes.variables_of(pid, ("HOME", table.folder_variable)) if table else {}
        if table is None or said.get("HOME") != paths.home_folder(self._environ):
            return None
        return table.key, os.path.realpath(os.path.join(processes.folder_of(pid), table.folder_in(said)))


def _with_words(served: Session, logged: Session | None) -> Session:
    """Return a session of the server, which says no words, with those of its log where they are of the same thing."""
    report = served.report
    if logged is None or report.state == IDLE:
        return served
    if report.state == BLOCKED and logged.report.unsure:
        return served._replace(report=report._replace(says=f"approve: {logged.report.says}"))
    same = logged.report.state == report.state
    return served._replace(report=report._replace(says=logged.report.says)) if same else served


def _place(pid: int) -> tuple[tuple[int, ...], str, str, str]:
    """Return who may have started a process for work of their own, and its terminal, its pane of tmux and its row."""
    terminal, above, row = processes.terminal_of(pid), [], ""
    for other in processes.above(pid):
        words = processes.words_of(other)
        if catalog.program_in(words) == "sot-capsule":
            row = next((os.path.basename(word) for word in words[1:] if "/workspaces/" in word), "")
            break
        if terminal and processes.terminal_of(other) not in {"", terminal}:
            break  # it has a terminal of its own
        above.append(other)
    return tuple(above), terminal, processes.variables_of(pid, ("TMUX_PANE",)).get("TMUX_PANE", ""), row
