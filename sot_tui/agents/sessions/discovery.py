"""Every session of this account on this machine: where the agents' folders are, what stands there, where each runs.

Looked at are each agent's default folder, the one that our own environment names, those of further logins, those that
running agents of the same home were started with, and those of the setting `agent_folders`.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog, claude, codex, copilot
from sot_tui.agents.doors import bell_files
from sot_tui.agents.report import BLOCKED, IDLE
from sot_tui.agents.sessions import claude_files, codex_files, copilot_files, seen_turns, tmux_panes, unannounced
from sot_tui.agents.sessions.background_commands import BackgroundCommands
from sot_tui.agents.sessions.session import BY_BELL, MENU, Files
from sot_tui.agents.table import expanded
from sot_tui.agents.transcripts.summaries.follower import Follower
from sot_tui.base import paths, processes, typed_values
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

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

LEFT_SECS = 70.0
"""Seconds after which Codex has closed a thread that no terminal shows; until then nothing tells it from the others."""

_SOCKET = "app-server-control/app-server-control.sock"
_TABLES = {table.key: table for table in (claude.TABLE, codex.TABLE, copilot.TABLE)}


class _Place(NamedTuple):
    above: tuple[int, ...]
    """The processes that may have started it for work of their own."""
    terminal: str
    pane: str
    tmux_socket: str
    row: str


class Machine:
    """Looks for sessions, once or again and again; `close` lets go of the servers."""

    def __init__(self, home: Home, environ: Mapping[str, str], more_folders: str = "") -> None:
        self._home, self._environ = home, environ
        self._more = [typed_values.path(folder, environ) for folder in more_folders.split(":")]
        self._files, self._logs = Files(home.disk), Follower(home.disk)
        self._commands = BackgroundCommands(home.clock)
        self._running: dict[int, tuple[str, str] | None] = {}
        """For each process that was looked at: the agent that it is, and that agent's folder."""
        self._unannounced: dict[int, unannounced.Process] = {}
        self._reader = unannounced.Reader(home, self._files, self._logs)
        self._young: set[int] = set()
        self._scan_at = self._rescan_at = 0.0
        self._folders: list[tuple[str, str]] = []
        self._defaults: set[str] = set()
        self._threads: dict[str, codex_files.Threads] = {}
        self.servers: dict[str, Server] = {}
        """The servers of Codex, by their sockets."""
        self.attends = False
        """Whether what they ask is wanted too."""
        self._doubts: dict[tuple[str, str | int], tuple[object, float]] = {}
        self._reached: set[str] = set()
        self._retry_at: dict[str, float] = {}
        self._places: dict[tuple[str, int], _Place] = {}
        self._panes: dict[str, dict[str, tmux_panes.Pane]] = {}
        self.watched: set[str] = set()
        """The folders in which a change may be one of a session, by the last look."""
        self.fault = ""
        """What the last look could not read."""

    @property
    def descriptors(self) -> list[int]:
        """Return what becomes readable when a server has news."""
        return [server.socket.fileno() for server in self.servers.values()]

    def close(self) -> None:
        """Let go of the servers."""
        while self.servers:
            self.servers.popitem()[1].socket.close()

    def scan_next_time(self) -> None:
        """Have the next look find the agents that have just started."""
        self._scan_at = 0.0

    def look(self) -> list[Session]:
        """Return the sessions there are; one that another session has started is that one's business."""
        if self._home.clock.monotonic() >= self._scan_at:
            self._scan()
        self._files.next_look()
        self._logs.next_look()
        self.watched, self._reached, self.fault = set(), set(), ""
        found: list[Session] = []
        readers = {claude.TABLE.key: self._claude, codex.TABLE.key: self._codex, copilot.TABLE.key: self._copilot}
        for agent, folder in self._folders:
            try:
                account = "" if folder in self._defaults else folder
                found += (one._replace(account=account) if account else one for one in readers[agent](folder))
            except OSError as error:
                self.fault = f"the sessions in {folder} could not be read: {error.strerror}"
        logged = list(self._reader.sessions(self._unannounced.values()))
        self.watched |= {os.path.dirname(one.transcript) for one in logged}
        found += logged
        for gone in self.servers.keys() - self._reached:
            self.servers.pop(gone).socket.close()
        self.watched = set(filter(os.path.isdir, self.watched))
        keys = [(one.id, one.pid) for one in found]
        for key in set(keys) - self._places.keys():
            self._places[key] = _place(key[1])
            self._panes.pop(self._places[key].tmux_socket, None)
        self._places = {key: self._places[key] for key in keys}
        pids = {one.pid for one in found}
        self._commands.keep_only(pids)
        own = [self._located(one) for one in found if pids.isdisjoint(self._places[one.id, one.pid].above)]
        if not any(one.finished for one in own):
            return own
        seen = seen_turns.read(self._home, self._environ)
        return [one._replace(unseen=True) if seen.is_news(one) else one for one in own]

    def _located(self, session: Session) -> Session:
        """Return a session with where it runs, and how it can be reached."""
        _, terminal, pane, socket, row = self._places[session.id, session.pid]
        has_bell = not session.door and session.pid and bell_files.of(self._home, self._environ, session.id).hangs
        door = BY_BELL if has_bell else session.door
        if session.attach:  # its terminal is hidden, and its variables are those of whoever started it
            return session._replace(row=row, door=door)
        place, shown_in = "" if row else terminal, self._pane(socket, pane) if socket and pane and not row else None
        if shown_in is None:
            socket = ""
        elif shown_in.terminal == terminal:
            place = f"tmux {shown_in.window}"
            if claude_files.DIALOGS.get(session.report.says) == "permission":  # as for a teammate in another pane
                screen = tmux_panes.screen(socket, pane, self._environ)
                session = session._replace(report=claude_files.with_command_on_screen(session.report, screen))
        else:  # another terminal program was started from that pane
            pane = socket = ""
        return session._replace(row=row, door=door, terminal=terminal, pane=pane, place=place, tmux_socket=socket)

    def _pane(self, socket: str, pane: str) -> tmux_panes.Pane | None:
        if socket not in self._panes:
            self._panes[socket] = tmux_panes.panes(socket, self._environ)
        return self._panes[socket].get(pane)

    # -- each agent --------------------------------------------------------------------------------------------------

    def _claude(self, folder: str) -> Iterable[Session]:
        self.watched.add(f"{folder}/{claude_files.FOLDER}")
        figures = claude_files.usage_folder(self._environ)
        for session in claude_files.sessions(self._files, self._logs, self._home.procs, folder, figures):
            report = session.report
            may_have_some = report.parts or report.kind == MENU  # its file names only one of the two
            commands = self._commands.of(session.pid, report.since) if may_have_some and session.pid else ()
            yield session._replace(report=report._replace(parts=commands)) if commands else session

    def _copilot(self, folder: str) -> Iterable[Session]:
        found = list(copilot_files.sessions(self._files, self._logs, self._home.procs, folder))
        above = f"{folder}/{copilot_files.FOLDER}"
        self.watched |= {above, *(f"{above}/{one.id}" for one in found)}
        return found

    def _codex(self, folder: str) -> Iterable[Session]:
        threads = self._threads.setdefault(
            folder, codex_files.Threads(self._files, self._logs, self._home.disk, folder)
        )
        by_file = {one.id: one for one in threads.sessions()}
        self.watched |= {f"{folder}/{codex_files.FOLDER}", *map(os.path.dirname, threads.logs.values())}
        served = [_with_words(one, by_file.pop(one.id, None)) for one in self._served(f"{folder}/{_SOCKET}")]
        holders = {one.pid: processes.words_of(one.pid) for one in by_file.values()}
        for pid, words in holders.items():
            if socket := codex.own_socket(words):
                by_file |= {
                    one.id: _with_words(one, by_file.get(one.id))._replace(pid=pid) for one in self._served(socket)
                }
        own: dict[int, Session] = {}
        # A terminal keeps the locks of the threads that it has left: the one that counts is the one that changed last.
        for one in sorted(by_file.values(), key=lambda one: (one.report.asks, one.report.since)):
            if codex.SERVER in holders[one.pid] and not codex.own_socket(holders[one.pid]):
                served.append(one)
            else:
                own[one.pid] = one
        for pid, one in own.items():
            its = [other.id for other in by_file.values() if other.pid == pid]
            own[pid] = one._replace(maybe_left=self._is_in_doubt((folder, pid), its, 1))
        found = [*own.values(), *(self._with_client(folder, one, served, own) for one in served)]
        places = {*own, *(one.folder for one in served)}
        self._doubts = {key: doubt for key, doubt in self._doubts.items() if key[0] != folder or key[1] in places}
        return found

    def _is_in_doubt(self, place: tuple[str, str | int], threads: list[str], terminals: int) -> bool:
        """Tell whether a place has lately come to have more threads than terminals."""
        now, stands = self._home.clock.monotonic(), (frozenset(threads), terminals)
        if self._doubts.get(place, (None,))[0] != stands:
            self._doubts[place] = (stands, now)
        return len(threads) > terminals and now - self._doubts[place][1] < LEFT_SECS

    def _served(self, path: str) -> list[Session]:
        clock = self._home.clock
        self._reached.add(path)
        try:
            if path not in self.servers:
                if clock.monotonic() < self._retry_at.get(path, 0.0) or not os.path.exists(path):
                    return []
                from sot_tui.agents.sessions.codex_server import Server  # noqa: PLC0415  (only where one listens)

                self.servers[path] = Server(clock)
                self.servers[path].connect(path, attends=self.attends)
            return self.servers[path].sessions(attends=self.attends)
        except OSError as error:  # its threads are still known by their files
            if path in self.servers:
                self.servers.pop(path).socket.close()
            if isinstance(error, TimeoutError):
                self._retry_at[path] = clock.monotonic() + RETRY_SECS
            return []

    def _with_client(self, folder: str, one: Session, served: list[Session], own: Iterable[int]) -> Session:
        """Return a thread with the process that shows it, which the server does not say: the only one in its folder."""
        taken = {"", *map(processes.terminal_of, own)}
        there = (pid for pid, what in self._running.items() if what == (one.agent, folder))
        clients = {processes.terminal_of(pid): pid for pid in there if processes.folder_of(pid) == one.folder}
        free = [pid for terminal, pid in clients.items() if terminal not in taken]
        free = [pid for pid in free if not codex.own_socket(processes.words_of(pid))]
        threads = [other.id for other in served if other.folder == one.folder]
        newest = max((other for other in served if other.folder == one.folder), key=lambda other: other.report.since)
        doubt = self._is_in_doubt((folder, one.folder), threads, len(free))
        is_known = (len(free) == 1 and one is newest) or (free and len(threads) == 1 and _resumes(free, one.id))
        return one._replace(pid=min(free) if is_known else 0, maybe_left=doubt)

    # -- the folders -------------------------------------------------------------------------------------------------

    def folders(self) -> list[tuple[str, str]]:
        """Return each agent's folders."""
        self._scan()
        return self._folders

    def _scan(self) -> None:
        now = self._home.clock.monotonic()
        known, pids = self._running, processes.all_pids()
        again = self._young  # they may have been between their fork and their program
        if now >= self._rescan_at:
            again, self._rescan_at = set(pids), now + RESCAN_SECS
            self._panes.clear()  # windows get renamed and moved
        self._scan_at, self._young = now + SCAN_SECS, set(pids) - known.keys()
        self._running = {pid: known[pid] if pid in known and pid not in again else self._agent(pid) for pid in pids}
        self._unannounced = {pid: one for pid, one in self._unannounced.items() if pid in self._running}
        folders = {(key, folder) for key, table in _TABLES.items() for folder in self._named(table)}
        self._defaults = {os.path.realpath(table.folder_in(self._environ)) for table in _TABLES.values()}
        self._folders = sorted(folders | set(filter(None, self._running.values())))
        for gone in self._threads.keys() - {folder for _, folder in self._folders}:
            del self._threads[gone]

    def _named(self, table: Table) -> set[str]:
        found = [expanded(table.folder, self._environ), table.folder_in(self._environ), *self._more]
        if table.accounts:
            logins = expanded(table.accounts, self._environ)
            with suppress(OSError):
                found += [f"{logins}/{name}" for name in self._files.names(logins)]
        return {os.path.realpath(folder) for folder in set(found) if folder.startswith("/") and folder.isprintable()}

    def _agent(self, pid: int) -> tuple[str, str] | None:
        """Return the agent that a process is, and its folder; one that announces no sessions is noted instead."""
        program = catalog.program_in(processes.words_of(pid))
        self._unannounced.pop(pid, None)
        table = catalog.running(program, unannounced.TABLES)
        if table and (process := unannounced.process(self._home, self._environ, table, pid)):
            self._unannounced[pid] = process
        table = catalog.running(program, _TABLES)
        said = processes.variables_of(pid, ("HOME", table.folder_variable)) if table else {}
        if table is None or said.get("HOME") != paths.home_folder(self._environ):
            return None
        return table.key, os.path.realpath(os.path.join(processes.folder_of(pid), table.folder_in(said)))


def _resumes(clients: list[int], thread: str) -> bool:
    """Tell whether all clients, or all but the one that began it, were started to show this thread."""
    return sum(thread not in processes.words_of(pid) for pid in clients) <= 1


def _with_words(served: Session, logged: Session | None) -> Session:
    """Return a session of the server, which says no words, with those of its log where they are of the same thing."""
    report = served.report
    if logged is None:
        return served
    served = served._replace(
        usage=logged.usage,
        transcript=logged.transcript,
        title=served.name or logged.title,
        activity="" if report.state == IDLE else logged.activity,
        answer=logged.answer,
        finished=logged.finished if report.state == IDLE else 0.0,
    )
    if report.state == IDLE:
        return served._replace(report=report._replace(kind=logged.report.kind if logged.report.state == IDLE else ""))
    if report.state == BLOCKED and logged.report.unsure:
        return served._replace(report=report._replace(says=f"approve: {logged.report.says}"))
    same = logged.report.state == report.state
    return served._replace(report=report._replace(says=logged.report.says)) if same else served


def _place(pid: int) -> _Place:
    terminal, above, row = processes.terminal_of(pid), [], ""
    for other in processes.above(pid):
        words = processes.words_of(other)
        if catalog.program_in(words) == "sot-capsule":
            row = next((os.path.basename(word) for word in words[1:] if "/workspaces/" in word), "")
            break
        if terminal and processes.terminal_of(other) not in {"", terminal}:
            break  # it has a terminal of its own
        above.append(other)
    tmux = processes.variables_of(pid, ("TMUX", "TMUX_PANE"))
    return _Place(tuple(above), terminal, tmux.get("TMUX_PANE", ""), tmux_panes.socket_in(tmux.get("TMUX", "")), row)
