"""Discovers all of this user's agent sessions on this machine, and the terminal in which each runs.

Sessions are read from the agents' config folders, such as `~/.claude`. The scan covers each agent's default folder, and
any folder that is named by this process's environment or by the `agent_folders` setting. It also covers the folders of
the user's additional accounts (logins), and those of running agents that have the same `$HOME`.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog, claude, codex, copilot
from sot_tui.agents.definition import expand_home
from sot_tui.agents.doors import mail_signals
from sot_tui.agents.report import BLOCKED, IDLE
from sot_tui.agents.sessions import claude_files, codex_files, copilot_files, inferred_sessions, seen_turns, tmux_panes
from sot_tui.agents.sessions.claude_files import BackgroundCommandFinder
from sot_tui.agents.sessions.claude_transcripts import ClaudeTranscriptReader
from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.agents.sessions.session import BY_SIGNAL_FILE, MENU, REVIEW_COPIES, CachedFileReader
from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
from sot_tui.agents.transcripts.summaries.wording import unwrap_hand_over_title
from sot_tui.base import paths, processes, user_input
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.agents.sessions.codex_server import CodexClient
    from sot_tui.agents.sessions.session import Session
    from sot_tui.comm.home import CommHome

SCAN_SECS, RESCAN_SECS = 3.5, 120.0
"""Seconds between scans of new processes, and of all processes, since an old one may have exec'd an agent."""

RETRY_SECS = 10.0
"""The delay before reconnecting to a server that timed out."""

THREAD_CLOSE_SECS = 70.0
"""Codex closes a thread this long after its terminal leaves it. Until then it looks like any other thread."""

_SOCKET = "app-server-control/app-server-control.sock"
_TABLES = {table.key: table for table in (claude.TABLE, codex.TABLE, copilot.TABLE)}


class _ProcessTerminalLocation(NamedTuple):
    ancestors: tuple[int, ...]
    """Ancestor processes that may have started this one for their own use."""
    terminal: str
    pane: str
    tmux_socket: str
    row: str


class SessionScanner:
    """Finds the agent sessions on this machine, once or repeatedly. Call `close` to disconnect from Codex servers."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], more_folders: str = "") -> None:
        self._home, self._environ = home, environ
        self._extra_folders = [user_input.resolve_typed_path(folder, environ) for folder in more_folders.split(":")]
        self._files, self._logs = CachedFileReader(home.disk), TranscriptFollower(home.disk)
        self._claude_transcripts = ClaudeTranscriptReader(self._files, self._logs)
        self._commands = BackgroundCommandFinder(home.clock)
        self._running: dict[int, tuple[str, str] | None] = {}
        """The agent key and config folder of each inspected process; None for other programs."""
        self._unannounced: dict[int, inferred_sessions.InteractiveAgentProcess] = {}
        self._reader = inferred_sessions.InferredSessionReader(home, self._files, self._logs)
        self._new_pids: set[int] = set()
        self._scan_at = self._rescan_at = 0.0
        self._folders: list[tuple[str, str]] = []
        self._defaults: set[str] = set()
        self._threads: dict[str, codex_files.CodexThreadReader] = {}
        self.servers: dict[str, CodexClient] = {}
        """Connections to Codex servers, by socket path."""
        self.track_requests = False
        """Whether to also collect the servers' pending requests."""
        self._doubts: dict[tuple[str, str | int], tuple[object, float]] = {}
        self._reached: set[str] = set()
        self._retry_at: dict[str, float] = {}
        self._locations: dict[tuple[str, int], _ProcessTerminalLocation] = {}
        self._worktrees: dict[str, str] = {}
        self._panes: dict[str, dict[str, tmux_panes.TmuxPane]] = {}
        self.watched_folders: set[str] = set()
        """The folders to watch for session changes, as of the last scan."""
        self._missing_folders: set[str] = set()
        """The folders that would be watched if they existed."""
        self.error = ""
        """The last scan's read error, if any."""

    @property
    def server_descriptors(self) -> list[int]:
        """The file descriptors that become readable when a Codex server sends a message."""
        return [server.socket.fileno() for server in self.servers.values()]

    def close(self) -> None:
        """Close the connections to all Codex servers."""
        while self.servers:
            self.servers.popitem()[1].socket.close()

    def request_process_scan(self) -> None:
        """Make the next scan check the process table, so that it finds agents that have just started."""
        self._scan_at = 0.0

    def may_have_new_sessions(self) -> bool:
        """Return whether a new agent session may have started, so that a full scan is needed.

        This is a cheap check for sessions whose start causes no file event.
        """
        known = self._list_agent_processes()
        self._scan_processes()
        is_new = self._list_agent_processes() != known or any(map(os.path.isdir, self._missing_folders))
        return is_new or bool(self._unannounced)  # such an agent's log appears only with its first prompt

    def _list_agent_processes(self) -> tuple[list[int], list[tuple[str, str]]]:
        """Return the pids of the running agents that were last found, and the known config folders.

        Each folder is a pair of the agent's key, such as `claude`, and the folder's path.
        """
        return [pid for pid, identity in self._running.items() if identity], self._folders

    def scan_sessions(self) -> list[Session]:
        """Return this machine's agent sessions, except helper sessions that another agent session started."""
        if self._home.clock.monotonic() >= self._scan_at:
            self._scan_processes()
        self._files.evict_files_unused_in_last_scan()
        self._logs.evict_logs_unused_in_last_scan()
        self._claude_transcripts.evict_searches_unused_in_last_scan()
        self.watched_folders, self._reached, self.error = set(), set(), ""
        sessions: list[Session] = []
        readers = {
            claude.TABLE.key: self._read_claude_sessions,
            codex.TABLE.key: self._read_codex_sessions,
            copilot.TABLE.key: self._read_copilot_sessions,
        }
        for agent, folder in self._folders:
            try:
                account = "" if folder in self._defaults else folder
                sessions += (
                    session._replace(account=account) if account else session for session in readers[agent](folder)
                )
            except OSError as error:
                self.error = f"the sessions in {folder} could not be read: {error.strerror}"
        logged = list(self._reader.read_sessions(self._unannounced.values()))
        self.watched_folders |= {os.path.dirname(session.transcript) for session in logged}
        sessions += logged
        for gone in self.servers.keys() - self._reached:
            self.servers.pop(gone).socket.close()
        self.error = self.error or next(
            (error for server in self.servers.values() for error in server.errors.values()), ""
        )
        self._missing_folders = {folder for folder in self.watched_folders if not os.path.isdir(folder)}
        self.watched_folders -= self._missing_folders
        keys = [(session.id, session.pid) for session in sessions]
        for key in set(keys) - self._locations.keys():
            self._locations[key] = _find_process_terminal(key[1])
            self._panes.pop(self._locations[key].tmux_socket, None)
        self._locations = {key: self._locations[key] for key in keys}
        self._worktrees = {
            folder: self._worktrees[folder] if folder in self._worktrees else find_linked_worktree(folder)
            for folder in {session.folder for session in sessions if not session.elsewhere}
        }
        pids = {session.pid for session in sessions}
        self._commands.forget_sessions_except(pids)
        top_level = [
            self._add_worktree_to_session(self._add_terminal_location_to_session(session))
            for session in sessions
            if pids.isdisjoint(self._locations[session.id, session.pid].ancestors)
            and f"/{REVIEW_COPIES}/" not in session.folder
        ]
        if not any(session.finished for session in top_level):
            return top_level
        seen = seen_turns.read_seen_turns(self._home, self._environ)
        return [session._replace(unseen=True) if seen.has_unseen_turn(session) else session for session in top_level]

    def _add_worktree_to_session(self, session: Session) -> Session:
        worktree = "" if session.elsewhere else self._worktrees[session.folder]
        return session._replace(worktree=worktree) if worktree else session

    def _add_terminal_location_to_session(self, session: Session) -> Session:
        """Add to a session where it runs and how it can be notified of mail.

        It runs in a sot-tui terminal, a tmux pane or some other terminal.
        """
        _, terminal, pane, socket, row = self._locations[session.id, session.pid]
        has_signal_file = (
            not session.door
            and session.pid
            and mail_signals.get_mail_signal_file(self._home, self._environ, session.id).exists
        )
        channel = BY_SIGNAL_FILE if has_signal_file else session.door
        if session.attach:  # its terminal is hidden, and its environment is its parent's
            return session._replace(row=row, door=channel)
        location = "" if row else terminal
        tmux_pane = self._find_tmux_pane(socket, pane) if socket and pane and not row else None
        if tmux_pane is None:
            socket = ""
        elif tmux_pane.terminal == terminal:
            location = f"tmux {tmux_pane.window}"
            if claude_files.DIALOGS.get(session.report.says) == "permission":  # as for a teammate in another pane
                screen = tmux_panes.capture_pane_text(socket, pane, self._environ)
                session = session._replace(report=claude_files.add_command_awaiting_approval(session.report, screen))
        else:  # it runs in another terminal that was launched from that pane
            pane = socket = ""
        return session._replace(row=row, door=channel, terminal=terminal, pane=pane, place=location, tmux_socket=socket)

    def _find_tmux_pane(self, socket: str, pane: str) -> tmux_panes.TmuxPane | None:
        if socket not in self._panes:
            self._panes[socket] = tmux_panes.list_panes(socket, self._environ)
        return self._panes[socket].get(pane)

    # Readers for each agent.

    def _read_claude_sessions(self, folder: str) -> Iterable[Session]:
        self.watched_folders.add(f"{folder}/{claude_files.FOLDER}")
        figures = paths.usage_data_folder(self._environ)
        for session in claude_files.read_sessions(
            self._files, self._claude_transcripts, self._home.procs, folder, figures
        ):
            report = session.report
            may_have_some = report.parts or report.kind == MENU  # the session file cannot report both at once
            commands = (
                self._commands.find_background_commands(session.pid, report.since)
                if may_have_some and session.pid
                else ()
            )
            yield session._replace(report=report._replace(parts=commands)) if commands else session

    def _read_copilot_sessions(self, folder: str) -> Iterable[Session]:
        sessions = list(copilot_files.read_sessions(self._files, self._logs, self._home.procs, folder))
        state_dir = f"{folder}/{copilot_files.FOLDER}"
        self.watched_folders |= {state_dir, *(f"{state_dir}/{session.id}" for session in sessions)}
        return sessions

    def _read_codex_sessions(self, folder: str) -> Iterable[Session]:
        threads = self._threads.setdefault(
            folder, codex_files.CodexThreadReader(self._files, self._logs, self._home.disk, folder)
        )
        if threads.has_new_threads() and not processes.has_procfs():
            self._scan_processes()  # their process may be new too, and only known processes are searched for locks
        running = [pid for pid, identity in self._running.items() if identity == (codex.TABLE.key, folder)]
        by_file = {session.id: session for session in threads.read_sessions(running)}
        self.watched_folders |= {f"{folder}/{codex_files.FOLDER}", *map(os.path.dirname, threads.logs.values())}
        served = [
            _add_details_from_codex_log(session, by_file.pop(session.id, None))
            for session in self._fetch_codex_server_sessions(f"{folder}/{_SOCKET}")
        ]
        holders = {session.pid: processes.read_arguments_or_process_name(session.pid) for session in by_file.values()}
        for socket, pid in _find_private_codex_servers([*running, *holders]).items():
            holders[pid] = processes.read_arguments_or_process_name(pid)
            by_file |= {
                session.id: _add_details_from_codex_log(session, by_file.get(session.id))._replace(pid=pid)
                for session in self._fetch_codex_server_sessions(socket)
            }
        by_pid: dict[int, Session] = {}
        # A client keeps the locks of threads it has left, so use the thread that changed last.
        for session in sorted(by_file.values(), key=lambda session: (session.report.is_blocked, session.report.since)):
            if codex.SERVER.command in holders[session.pid] and not codex.SERVER.find_socket(holders[session.pid]):
                served.append(session)
            else:
                by_pid[session.pid] = session
        for pid, session in by_pid.items():
            thread_ids = [other.id for other in by_file.values() if other.pid == pid]
            by_pid[pid] = session._replace(
                maybe_left=self._has_recent_surplus_of_codex_threads((folder, pid), thread_ids, 1)
            )
        sessions = [
            *by_pid.values(),
            *(self._add_codex_client_pid(folder, session, served, by_pid) for session in served),
        ]
        places = {*by_pid, *(session.folder for session in served)}
        self._doubts = {key: doubt for key, doubt in self._doubts.items() if key[0] != folder or key[1] in places}
        return sessions

    def _has_recent_surplus_of_codex_threads(
        self, key: tuple[str, str | int], threads: list[str], terminals: int
    ) -> bool:
        """Return whether Codex has more open conversations (threads) than terminals, and this changed only recently.

        Codex may then still close the extra threads. "Recently" means that the threads or the number of terminals
        changed in the last `THREAD_CLOSE_SECS`. `key` names the folder or process to which the threads belong.
        """
        now, signature = self._home.clock.monotonic(), (frozenset(threads), terminals)
        if self._doubts.get(key, (None,))[0] != signature:
            self._doubts[key] = (signature, now)
        return len(threads) > terminals and now - self._doubts[key][1] < THREAD_CLOSE_SECS

    def _fetch_codex_server_sessions(self, path: str) -> list[Session]:
        clock = self._home.clock
        self._reached.add(path)
        try:
            if path not in self.servers:
                if clock.monotonic() < self._retry_at.get(path, 0.0) or not os.path.exists(path):
                    return []
                from sot_tui.agents.sessions.codex_server import CodexClient  # noqa: PLC0415  (only needed if a server is running)

                self.servers[path] = CodexClient(clock)
                self.servers[path].connect(path, track_requests=self.track_requests)
            return self.servers[path].list_sessions(track_requests=self.track_requests)
        except OSError as error:  # its threads can still be read from files
            if path in self.servers:
                self.servers.pop(path).socket.close()
            if isinstance(error, TimeoutError):
                self._retry_at[path] = clock.monotonic() + RETRY_SECS
            return []

    def _add_codex_client_pid(
        self, folder: str, session: Session, served: list[Session], known_pids: Iterable[int]
    ) -> Session:
        """Return a Codex session with the pid of the terminal client that displays it, if that can be inferred.

        The Codex server does not report the pid. So the candidates are the Codex clients that run in the session's
        folder, and one is chosen only if there is no ambiguity.
        """
        taken = {"", *map(processes.find_terminal_of_stdin, known_pids)}
        candidates = (pid for pid, identity in self._running.items() if identity == (session.agent, folder))
        clients = {
            processes.find_terminal_of_stdin(pid): pid
            for pid in candidates
            if processes.read_cwd(pid) == session.folder
        }
        free = [pid for terminal, pid in clients.items() if terminal not in taken]
        free = [pid for pid in free if not codex.SERVER.find_socket(processes.read_arguments_or_process_name(pid))]
        threads = [other.id for other in served if other.folder == session.folder]
        newest = max(
            (other for other in served if other.folder == session.folder), key=lambda other: other.report.since
        )
        doubt = self._has_recent_surplus_of_codex_threads((folder, session.folder), threads, len(free))
        is_known = (len(free) == 1 and session is newest) or (
            free and len(threads) == 1 and _are_all_codex_clients_on_thread(free, session.id)
        )
        return session._replace(pid=min(free) if is_known else 0, maybe_left=doubt)

    # Finding config folders.

    def find_config_folders(self) -> list[tuple[str, str]]:
        """Scan the process table, and return every known config folder as (agent key, path)."""
        self._scan_processes()
        return self._folders

    def _scan_processes(self) -> None:
        now = self._home.clock.monotonic()
        known, pids = self._running, processes.list_all_pids() or []
        to_inspect = self._new_pids  # they may have been between fork and exec
        if now >= self._rescan_at:
            to_inspect, self._rescan_at = set(pids), now + RESCAN_SECS
            self._panes.clear()  # windows get renamed and moved
        self._scan_at, self._new_pids = now + SCAN_SECS, set(pids) - known.keys()
        self._running = {
            pid: known[pid] if pid in known and pid not in to_inspect else self._identify_agent(pid) for pid in pids
        }
        self._unannounced = {pid: process for pid, process in self._unannounced.items() if pid in self._running}
        folders = {(key, folder) for key, table in _TABLES.items() for folder in self._list_known_config_folders(table)}
        self._defaults = {os.path.realpath(table.default_folder(self._environ)) for table in _TABLES.values()}
        self._folders = sorted(folders | set(filter(None, self._running.values())))
        for gone in self._threads.keys() - {folder for _, folder in self._folders}:
            del self._threads[gone]

    def _list_known_config_folders(self, table: AgentDefinition) -> set[str]:
        folders = [expand_home(table.folder, self._environ), table.config_folder(self._environ), *self._extra_folders]
        if table.accounts:
            logins = expand_home(table.accounts, self._environ)
            with suppress(OSError):
                folders += [f"{logins}/{name}" for name in self._files.list_folder(logins)]
        return {os.path.realpath(folder) for folder in set(folders) if folder.startswith("/") and folder.isprintable()}

    def _identify_agent(self, pid: int) -> tuple[str, str] | None:
        """Return the agent key and config folder of a process, or None if it is not an agent.

        Gemini CLI, pi and opencode write no session files, so they also give None. Their processes are remembered, and
        their sessions are inferred later.
        """
        program = catalog.program_name_from_argv(processes.read_arguments_or_process_name(pid))
        self._unannounced.pop(pid, None)
        table = catalog.find_agent_by_program(program, inferred_sessions.TABLES)
        if table and (
            process := inferred_sessions.read_interactive_agent_process(self._home, self._environ, table, pid)
        ):
            self._unannounced[pid] = process
        table = catalog.find_agent_by_program(program, _TABLES)
        variables = processes.read_selected_env_vars(pid, ("HOME", table.folder_variable)) if table else {}
        if variables is processes.UNKNOWN:  # its sessions can still be found if it uses the default folder
            variables = {} if processes.is_owned_by_other_os_user(pid) else {"HOME": paths.home_folder(self._environ)}
        if table is None or variables.get("HOME") != paths.home_folder(self._environ):
            return None
        return table.key, os.path.realpath(os.path.join(processes.read_cwd(pid) or "", table.config_folder(variables)))


def _find_private_codex_servers(pids: Iterable[int]) -> dict[str, int]:
    """Return {socket path: pid} for the Codex servers among `pids` that each serve a single agent terminal.

    npm's launcher has the same arguments as the server that it starts. So if two processes name the same socket, the
    child is taken to be the server.
    """
    servers: dict[str, int] = {}
    for pid in pids:
        argv = processes.read_arguments_or_process_name(pid)
        socket = codex.SERVER.find_socket(argv) if codex.SERVER.command in argv else ""
        if socket and (socket not in servers or pid not in processes.iter_ancestors(servers[socket])):
            servers[socket] = pid
    return servers


def _are_all_codex_clients_on_thread(clients: list[int], thread: str) -> bool:
    """Return whether all of these Codex client processes seem to have the same conversation, `thread`, open.

    Each client must have the thread's id on its command line. One exception is allowed, because the client that created
    the thread was started without the id.
    """
    return sum(thread not in processes.read_arguments_or_process_name(pid) for pid in clients) <= 1


def _add_details_from_codex_log(served: Session, logged: Session | None) -> Session:
    """Add usage, title and status text from the session's log to a session that a Codex server reported.

    The server reports a state but no status text. The log's text is used only if the log shows the same state.
    """
    report = served.report
    if logged is None:
        return served
    served = served._replace(
        usage=logged.usage,
        transcript=logged.transcript,
        title=unwrap_hand_over_title(served.name) or logged.title,
        activity="" if report.state == IDLE else logged.activity,
        answer=logged.answer,
        answer_end=logged.answer_end,
        finished=logged.finished if report.state == IDLE else 0.0,
        turn_started=logged.turn_started,
    )
    if report.state == IDLE:
        return served._replace(report=report._replace(kind=logged.report.kind if logged.report.state == IDLE else ""))
    if report.state == BLOCKED and logged.report.unsure:
        return served._replace(report=report._replace(says=f"approve: {logged.report.says}"))
    same = logged.report.state == report.state
    return served._replace(report=report._replace(says=logged.report.says)) if same else served


def _find_process_terminal(pid: int) -> _ProcessTerminalLocation:
    terminal, ancestors, row = processes.find_terminal_of_stdin(pid), [], ""
    for other in processes.iter_ancestors(pid):
        argv = processes.read_arguments_or_process_name(other)
        if processes.is_capsule_command(argv):
            row = next((os.path.basename(arg) for arg in argv[1:] if "/workspaces/" in arg), "")
            break
        if terminal and processes.find_terminal_of_stdin(other) not in {"", terminal}:
            break  # it has a terminal of its own
        ancestors.append(other)
    tmux = processes.read_selected_env_vars(pid, ("TMUX", "TMUX_PANE")) or {}
    return _ProcessTerminalLocation(
        tuple(ancestors), terminal, tmux.get("TMUX_PANE", ""), tmux_panes.parse_tmux_socket(tmux.get("TMUX", "")), row
    )
