"""Discovers all of this user's agent sessions on this machine, and the terminal in which each runs.

These config folders are scanned: each agent's default, the one named by our environment, those of additional accounts,
those used by running agents with the same HOME, and those in the `agent_folders` setting.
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
"""Seconds between scans of new processes, and of all processes, since an old one may have exec'd an agent."""

RETRY_SECS = 10.0
"""The delay before reconnecting to a server that timed out."""

LEFT_SECS = 70.0
"""Codex closes a thread this long after its terminal leaves it. Until then it looks like any other thread."""

_SOCKET = "app-server-control/app-server-control.sock"
_TABLES = {table.key: table for table in (claude.TABLE, codex.TABLE, copilot.TABLE)}


class _Place(NamedTuple):
    above: tuple[int, ...]
    """Ancestor processes that may have started this one for their own use."""
    terminal: str
    pane: str
    tmux_socket: str
    row: str


class Machine:
    """Finds the agent sessions on this machine, once or repeatedly. Call `close` to disconnect from Codex servers."""

    def __init__(self, home: Home, environ: Mapping[str, str], more_folders: str = "") -> None:
        self._home, self._environ = home, environ
        self._more = [typed_values.path(folder, environ) for folder in more_folders.split(":")]
        self._files, self._logs = Files(home.disk), Follower(home.disk)
        self._commands = BackgroundCommands(home.clock)
        self._running: dict[int, tuple[str, str] | None] = {}
        """The agent key and config folder of each inspected process; None for other programs."""
        self._unannounced: dict[int, unannounced.Process] = {}
        self._reader = unannounced.Reader(home, self._files, self._logs)
        self._young: set[int] = set()
        self._scan_at = self._rescan_at = 0.0
        self._folders: list[tuple[str, str]] = []
        self._defaults: set[str] = set()
        self._threads: dict[str, codex_files.Threads] = {}
        self.servers: dict[str, Server] = {}
        """Connections to Codex servers, by socket path."""
        self.attends = False
        """Whether to also collect the servers' pending requests."""
        self._doubts: dict[tuple[str, str | int], tuple[object, float]] = {}
        self._reached: set[str] = set()
        self._retry_at: dict[str, float] = {}
        self._places: dict[tuple[str, int], _Place] = {}
        self._panes: dict[str, dict[str, tmux_panes.Pane]] = {}
        self.watched: set[str] = set()
        """The folders to watch for session changes, as of the last scan."""
        self.fault = ""
        """The last scan's read error, if any."""

    @property
    def descriptors(self) -> list[int]:
        """The file descriptors that become readable when a Codex server sends a message."""
        return [server.socket.fileno() for server in self.servers.values()]

    def close(self) -> None:
        """Close the connections to all Codex servers."""
        while self.servers:
            self.servers.popitem()[1].socket.close()

    def scan_next_time(self) -> None:
        """Make the next scan check the process table, so that it finds agents that have just started."""
        self._scan_at = 0.0

    def look(self) -> list[Session]:
        """Return all current sessions, except those that another session started for its own use."""
        if self._home.clock.monotonic() >= self._scan_at:
            self._scan()
        self._files.next_look()
        self._logs.next_look()
        self.watched, self._reached, self.fault = set(), set(), ""
        sessions: list[Session] = []
        readers = {claude.TABLE.key: self._claude, codex.TABLE.key: self._codex, copilot.TABLE.key: self._copilot}
        for agent, folder in self._folders:
            try:
                account = "" if folder in self._defaults else folder
                sessions += (
                    session._replace(account=account) if account else session for session in readers[agent](folder)
                )
            except OSError as error:
                self.fault = f"the sessions in {folder} could not be read: {error.strerror}"
        logged = list(self._reader.sessions(self._unannounced.values()))
        self.watched |= {os.path.dirname(session.transcript) for session in logged}
        sessions += logged
        for gone in self.servers.keys() - self._reached:
            self.servers.pop(gone).socket.close()
        self.watched = set(filter(os.path.isdir, self.watched))
        keys = [(session.id, session.pid) for session in sessions]
        for key in set(keys) - self._places.keys():
            self._places[key] = _place(key[1])
            self._panes.pop(self._places[key].tmux_socket, None)
        self._places = {key: self._places[key] for key in keys}
        pids = {session.pid for session in sessions}
        self._commands.keep_only(pids)
        top_level = [
            self._located(session)
            for session in sessions
            if pids.isdisjoint(self._places[session.id, session.pid].above)
        ]
        if not any(session.finished for session in top_level):
            return top_level
        seen = seen_turns.read(self._home, self._environ)
        return [session._replace(unseen=True) if seen.is_news(session) else session for session in top_level]

    def _located(self, session: Session) -> Session:
        """Add a session's terminal, tmux pane, row and notification channel."""
        _, terminal, pane, socket, row = self._places[session.id, session.pid]
        has_signal_file = (
            not session.door and session.pid and bell_files.of(self._home, self._environ, session.id).hangs
        )
        channel = BY_BELL if has_signal_file else session.door
        if session.attach:  # its terminal is hidden, and its environment is its parent's
            return session._replace(row=row, door=channel)
        location, tmux_pane = "" if row else terminal, self._pane(socket, pane) if socket and pane and not row else None
        if tmux_pane is None:
            socket = ""
        elif tmux_pane.terminal == terminal:
            location = f"tmux {tmux_pane.window}"
            if claude_files.DIALOGS.get(session.report.says) == "permission":  # as for a teammate in another pane
                screen = tmux_panes.screen(socket, pane, self._environ)
                session = session._replace(report=claude_files.with_command_on_screen(session.report, screen))
        else:  # it runs in another terminal that was launched from that pane
            pane = socket = ""
        return session._replace(row=row, door=channel, terminal=terminal, pane=pane, place=location, tmux_socket=socket)

    def _pane(self, socket: str, pane: str) -> tmux_panes.Pane | None:
        if socket not in self._panes:
            self._panes[socket] = tmux_panes.panes(socket, self._environ)
        return self._panes[socket].get(pane)

    # Readers for each agent.

    def _claude(self, folder: str) -> Iterable[Session]:
        self.watched.add(f"{folder}/{claude_files.FOLDER}")
        figures = claude_files.usage_folder(self._environ)
        for session in claude_files.sessions(self._files, self._logs, self._home.procs, folder, figures):
            report = session.report
            may_have_some = report.parts or report.kind == MENU  # the session file cannot report both at once
            commands = self._commands.of(session.pid, report.since) if may_have_some and session.pid else ()
            yield session._replace(report=report._replace(parts=commands)) if commands else session

    def _copilot(self, folder: str) -> Iterable[Session]:
        sessions = list(copilot_files.sessions(self._files, self._logs, self._home.procs, folder))
        state_dir = f"{folder}/{copilot_files.FOLDER}"
        self.watched |= {state_dir, *(f"{state_dir}/{session.id}" for session in sessions)}
        return sessions

    def _codex(self, folder: str) -> Iterable[Session]:
        threads = self._threads.setdefault(
            folder, codex_files.Threads(self._files, self._logs, self._home.disk, folder)
        )
        by_file = {session.id: session for session in threads.sessions()}
        self.watched |= {f"{folder}/{codex_files.FOLDER}", *map(os.path.dirname, threads.logs.values())}
        served = [
            _with_words(session, by_file.pop(session.id, None)) for session in self._served(f"{folder}/{_SOCKET}")
        ]
        holders = {session.pid: processes.words_of(session.pid) for session in by_file.values()}
        for pid, argv in holders.items():
            if socket := codex.own_socket(argv):
                by_file |= {
                    session.id: _with_words(session, by_file.get(session.id))._replace(pid=pid)
                    for session in self._served(socket)
                }
        by_pid: dict[int, Session] = {}
        # A client keeps the locks of threads it has left, so use the thread that changed last.
        for session in sorted(by_file.values(), key=lambda session: (session.report.asks, session.report.since)):
            if codex.SERVER in holders[session.pid] and not codex.own_socket(holders[session.pid]):
                served.append(session)
            else:
                by_pid[session.pid] = session
        for pid, session in by_pid.items():
            thread_ids = [other.id for other in by_file.values() if other.pid == pid]
            by_pid[pid] = session._replace(maybe_left=self._is_in_doubt((folder, pid), thread_ids, 1))
        sessions = [*by_pid.values(), *(self._with_client(folder, session, served, by_pid) for session in served)]
        places = {*by_pid, *(session.folder for session in served)}
        self._doubts = {key: doubt for key, doubt in self._doubts.items() if key[0] != folder or key[1] in places}
        return sessions

    def _is_in_doubt(self, key: tuple[str, str | int], threads: list[str], terminals: int) -> bool:
        """Return whether a folder or process recently came to have more threads than terminals."""
        now, signature = self._home.clock.monotonic(), (frozenset(threads), terminals)
        if self._doubts.get(key, (None,))[0] != signature:
            self._doubts[key] = (signature, now)
        return len(threads) > terminals and now - self._doubts[key][1] < LEFT_SECS

    def _served(self, path: str) -> list[Session]:
        clock = self._home.clock
        self._reached.add(path)
        try:
            if path not in self.servers:
                if clock.monotonic() < self._retry_at.get(path, 0.0) or not os.path.exists(path):
                    return []
                from sot_tui.agents.sessions.codex_server import Server  # noqa: PLC0415  (only needed if a server is running)

                self.servers[path] = Server(clock)
                self.servers[path].connect(path, attends=self.attends)
            return self.servers[path].sessions(attends=self.attends)
        except OSError as error:  # its threads can still be read from files
            if path in self.servers:
                self.servers.pop(path).socket.close()
            if isinstance(error, TimeoutError):
                self._retry_at[path] = clock.monotonic() + RETRY_SECS
            return []

    def _with_client(self, folder: str, session: Session, served: list[Session], known_pids: Iterable[int]) -> Session:
        """Add the pid of the client that shows a server thread.

        The server does not report it, so it is inferred if there is only one candidate in the thread's folder.
        """
        taken = {"", *map(processes.terminal_of, known_pids)}
        candidates = (pid for pid, identity in self._running.items() if identity == (session.agent, folder))
        clients = {processes.terminal_of(pid): pid for pid in candidates if processes.folder_of(pid) == session.folder}
        free = [pid for terminal, pid in clients.items() if terminal not in taken]
        free = [pid for pid in free if not codex.own_socket(processes.words_of(pid))]
        threads = [other.id for other in served if other.folder == session.folder]
        newest = max(
            (other for other in served if other.folder == session.folder), key=lambda other: other.report.since
        )
        doubt = self._is_in_doubt((folder, session.folder), threads, len(free))
        is_known = (len(free) == 1 and session is newest) or (free and len(threads) == 1 and _resumes(free, session.id))
        return session._replace(pid=min(free) if is_known else 0, maybe_left=doubt)

    # Finding config folders.

    def folders(self) -> list[tuple[str, str]]:
        """Scan the process table, and return every known config folder as (agent key, path)."""
        self._scan()
        return self._folders

    def _scan(self) -> None:
        now = self._home.clock.monotonic()
        known, pids = self._running, processes.all_pids()
        to_inspect = self._young  # they may have been between fork and exec
        if now >= self._rescan_at:
            to_inspect, self._rescan_at = set(pids), now + RESCAN_SECS
            self._panes.clear()  # windows get renamed and moved
        self._scan_at, self._young = now + SCAN_SECS, set(pids) - known.keys()
        self._running = {
            pid: known[pid] if pid in known and pid not in to_inspect else self._agent(pid) for pid in pids
        }
        self._unannounced = {pid: process for pid, process in self._unannounced.items() if pid in self._running}
        folders = {(key, folder) for key, table in _TABLES.items() for folder in self._named(table)}
        self._defaults = {os.path.realpath(table.folder_in(self._environ)) for table in _TABLES.values()}
        self._folders = sorted(folders | set(filter(None, self._running.values())))
        for gone in self._threads.keys() - {folder for _, folder in self._folders}:
            del self._threads[gone]

    def _named(self, table: Table) -> set[str]:
        folders = [expanded(table.folder, self._environ), table.folder_in(self._environ), *self._more]
        if table.accounts:
            logins = expanded(table.accounts, self._environ)
            with suppress(OSError):
                folders += [f"{logins}/{name}" for name in self._files.names(logins)]
        return {os.path.realpath(folder) for folder in set(folders) if folder.startswith("/") and folder.isprintable()}

    def _agent(self, pid: int) -> tuple[str, str] | None:
        """Return a process's agent key and config folder, or None.

        Agents without session files (Gemini CLI, pi, opencode) are recorded separately, and also return None.
        """
        program = catalog.program_in(processes.words_of(pid))
        self._unannounced.pop(pid, None)
        table = catalog.running(program, unannounced.TABLES)
        if table and (process := unannounced.process(self._home, self._environ, table, pid)):
            self._unannounced[pid] = process
        table = catalog.running(program, _TABLES)
        variables = processes.variables_of(pid, ("HOME", table.folder_variable)) if table else {}
        if table is None or variables.get("HOME") != paths.home_folder(self._environ):
            return None
        return table.key, os.path.realpath(os.path.join(processes.folder_of(pid), table.folder_in(variables)))


def _resumes(clients: list[int], thread: str) -> bool:
    """Return whether all clients, except at most the thread's creator, have this thread's id on their command line."""
    return sum(thread not in processes.words_of(pid) for pid in clients) <= 1


def _with_words(served: Session, logged: Session | None) -> Session:
    """Add usage, title and text from a thread's log to its session from the server, which reports no text.

    The log's status text is only used if it describes the same state.
    """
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
    terminal, ancestors, row = processes.terminal_of(pid), [], ""
    for other in processes.above(pid):
        argv = processes.words_of(other)
        if catalog.program_in(argv) == "sot-capsule":
            row = next((os.path.basename(arg) for arg in argv[1:] if "/workspaces/" in arg), "")
            break
        if terminal and processes.terminal_of(other) not in {"", terminal}:
            break  # it has a terminal of its own
        ancestors.append(other)
    tmux = processes.variables_of(pid, ("TMUX", "TMUX_PANE"))
    return _Place(
        tuple(ancestors), terminal, tmux.get("TMUX_PANE", ""), tmux_panes.socket_in(tmux.get("TMUX", "")), row
    )
