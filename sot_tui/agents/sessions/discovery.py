"""Discovers all of this user's agent sessions on this machine, and the terminal in which each runs.

Sessions are read from the agents' config folders, such as `~/.claude`. The scan covers each agent's default folder, and
any folder that is named by this process's environment or by the `agent_folders` setting. It also covers the folders of
the user's additional accounts, and those of running agents that have the same `$HOME`.
"""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from sot_tui.agents import catalog, claude, codex, copilot
from sot_tui.agents.channels import signal_files
from sot_tui.agents.definition import AgentDefinition, expand_home
from sot_tui.agents.sessions import (
    claude_files,
    codex_details,
    codex_files,
    copilot_files,
    inferred_sessions,
    seen_turns,
    tmux_panes,
)
from sot_tui.agents.sessions.claude_files import BackgroundCommandFinder
from sot_tui.agents.sessions.claude_transcripts import ClaudeTranscriptReader
from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.agents.sessions.session import BY_SIGNAL_FILE, MENU, REVIEW_COPIES, CachedFileReader, Session
from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
from sot_tui.base import paths, processes, user_input
from sot_tui.base.records import Record
lazy from sot_tui.agents.sessions.codex_server import CodexClient
lazy from sot_tui.comm.home import CommHome

SCAN_SECS = 3.5
RESCAN_SECS = 120.0
"""Seconds between scans of new processes, and of all processes, since an old one may have exec'd an agent."""

RETRY_SECS = 10.0
"""The delay before reconnecting to a server that timed out."""

THREAD_CLOSE_SECS = 70.0
"""Codex closes a thread this long after its terminal leaves it. Until then it looks like any other thread."""

"""The socket of the server that Codex's terminals share, relative to the config folder."""
_AGENTS_WITH_SESSION_FILES = {definition.key: definition for definition in (claude.TABLE, codex.TABLE, copilot.TABLE)}


class _ProcessTerminalLocation(Record):
    """Where a session's process runs: its terminal device, and its tmux pane or our terminal, if any."""

    ancestors: tuple[int, ...]
    """Ancestor processes that may have started this one for their own use."""
    terminal: str
    pane: str
    tmux_socket: str
    row: str


class _ThreadCount(Record):
    """The open Codex threads of a process or working folder, its number of terminals, and when either last changed."""

    threads: frozenset[str]
    terminals: int
    changed_at: float
    terminals_since: float
    """Unlike `changed_at`, this is wall-clock time."""


class SessionScanner:
    """Finds the agent sessions on this machine, once or repeatedly. Call `close` to disconnect from Codex servers.

    A scan has two steps. The process table shows which agents run and which config folders they use; that step runs at
    most every `SCAN_SECS`. Then each agent's reader lists the sessions in each folder. Parsed files, transcripts and
    terminal locations are cached between scans, and dropped once no session needs them.
    """

    def __init__(self, home: CommHome, environ: Mapping[str, str], more_folders: str = "") -> None:
        self._home = home
        self._environ = environ
        self._extra_folders = [user_input.resolve_typed_path(folder, environ) for folder in more_folders.split(":")]
        self._files = CachedFileReader(home.disk)
        self._logs = TranscriptFollower(home.disk)
        self._claude_transcripts = ClaudeTranscriptReader(self._files, self._logs)
        self._commands = BackgroundCommandFinder(home.clock)
        self._running: dict[int, tuple[str, str] | None] = {}
        """The agent key and config folder of each inspected process; None for other programs."""
        self._inferred_processes: dict[int, inferred_sessions.InteractiveAgentProcess] = {}
        """The processes of agents that write no session file."""
        self._inferred_reader = inferred_sessions.InferredSessionReader(home, self._files, self._logs)
        self._new_pids: set[int] = set()
        """The processes that first appeared in the last scan."""
        self._scan_at = 0.0
        """When the process table is next checked for new processes."""
        self._rescan_at = 0.0
        """When all processes are next inspected again."""
        self._folders: list[tuple[str, str]] = []
        """The config folders to read, each as (agent key, path)."""
        self._default_folders: set[str] = set()
        """The agents' default config folders. A session in any other folder belongs to a separate account."""
        self._codex_readers: dict[str, codex_files.CodexThreadReader] = {}
        self.servers: dict[str, CodexClient] = {}
        """Connections to Codex servers, by socket path."""
        self.track_requests = False
        """Whether to also collect the servers' pending requests."""
        self._thread_counts: dict[tuple[str, str | int], _ThreadCount] = {}
        """Keyed by the config folder and the threads' owner, which is a pid or a working folder."""
        self._wanted_sockets: set[str] = set()
        """The server sockets that this scan asked for. Connections to all others are closed."""
        self._retry_at: dict[str, float] = {}
        """For each server socket that timed out, the time before which it is not tried again."""
        self._locations: dict[tuple[str, int], _ProcessTerminalLocation] = {}
        """Where each session runs, by (session id, pid)."""
        self._worktrees: dict[str, str] = {}
        """For each session's working folder, the linked worktree that contains it, or ""."""
        self._panes: dict[str, dict[str, tmux_panes.TmuxPane]] = {}
        """For each tmux server's socket, its panes by id."""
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
            _, server = self.servers.popitem()
            server.socket.close()

    def request_full_scan(self) -> None:
        """Have the next scan look again at known processes too, since one may have become an agent."""
        self._rescan_at = float("-inf")
        self.request_process_scan()

    def request_process_scan(self) -> None:
        """Make the next scan check the process table, so that it finds agents that have just started."""
        self._scan_at = 0.0

    def may_have_new_sessions(self) -> bool:
        """Return whether a new agent session may have started, so that a full scan is needed.

        This is a cheap check for sessions whose start causes no file event.
        """
        known = self._list_agent_processes()
        self._scan_processes()
        if self._list_agent_processes() != known:
            return True
        if any(map(os.path.isdir, self._missing_folders)):  # a folder that we could not watch has been created
            return True
        # An agent without session files is found by its log, which appears only with its first prompt.
        return bool(self._inferred_processes)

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
        self._logs.needs_turn_starts = self.track_requests  # both are for the engine that runs the tasks
        self._logs.evict_logs_unused_in_last_scan()
        self._claude_transcripts.evict_searches_unused_in_last_scan()
        sessions = self._read_all_sessions()
        self._update_locations_and_worktrees(sessions)
        pids = {session.pid for session in sessions}
        self._commands.forget_sessions_except(pids)
        top_level = [
            self._add_worktree_to_session(self._add_terminal_location_to_session(session))
            for session in sessions
            if not self._is_helper_session(session, pids)
        ]
        if not any(session.finished for session in top_level):
            return top_level
        seen = seen_turns.read_seen_turns(self._home, self._environ)
        return [session.replace(unseen=True) if seen.has_unseen_turn(session) else session for session in top_level]

    def _read_all_sessions(self) -> list[Session]:
        """Read the sessions of all agents. Also update `watched_folders`, `servers` and `error`."""
        # The readers fill these two sets as they go.
        self.watched_folders = set()
        self._wanted_sockets = set()
        self.error = ""
        sessions: list[Session] = []
        readers = {
            claude.TABLE.key: self._read_claude_sessions,
            codex.TABLE.key: self._read_codex_sessions,
            copilot.TABLE.key: self._read_copilot_sessions,
        }
        for agent, folder in self._folders:
            account = "" if folder in self._default_folders else folder
            with self._reporting_errors(folder):
                in_folder = readers[agent](folder)
                sessions += (session.replace(account=account) if account else session for session in in_folder)
        inferred = list(self._inferred_reader.read_sessions(self._inferred_processes.values(), self._reporting_errors))
        self.watched_folders |= {os.path.dirname(session.transcript) for session in inferred}
        sessions += inferred
        for unused_socket in self.servers.keys() - self._wanted_sockets:
            self.servers.pop(unused_socket).socket.close()
        if not self.error:
            server_errors = (error for server in self.servers.values() for error in server.errors.values())
            self.error = next(server_errors, "")
        self._missing_folders = {folder for folder in self.watched_folders if not os.path.isdir(folder)}
        self.watched_folders -= self._missing_folders
        return sessions

    @contextmanager
    def _reporting_errors(self, place: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001  (whatever one agent has stored must not hide the others)
            reason = error.strerror if isinstance(error, OSError) else f"{type(error).__name__}: {error}"
            self.error = f"the sessions in {place} could not be read: {reason}"

    def _update_locations_and_worktrees(self, sessions: list[Session]) -> None:
        """Look up the terminal and worktree of each new session, and forget those of the sessions that are gone."""
        keys = [(session.id, session.pid) for session in sessions]
        for session_id, pid in set(keys) - self._locations.keys():
            location = _find_process_terminal(pid)
            self._locations[session_id, pid] = location
            # A new session may be in a pane that the cached list does not have yet.
            self._panes.pop(location.tmux_socket, None)
        self._locations = {key: self._locations[key] for key in keys}
        local_folders = {session.folder for session in sessions if not session.elsewhere}
        self._worktrees = {
            folder: self._worktrees[folder] if folder in self._worktrees else find_linked_worktree(folder)
            for folder in local_folders
        }

    def _is_helper_session(self, session: Session, session_pids: set[int]) -> bool:
        """Return whether a session was started by another session's process, or is one of sot-tui's review jobs."""
        ancestors = self._locations[session.id, session.pid].ancestors
        runs_below_other_session = not session_pids.isdisjoint(ancestors)
        return runs_below_other_session or f"/{REVIEW_COPIES}/" in session.folder

    def _add_worktree_to_session(self, session: Session) -> Session:
        worktree = "" if session.elsewhere else self._worktrees[session.folder]
        return session.replace(worktree=worktree) if worktree else session

    def _add_terminal_location_to_session(self, session: Session) -> Session:
        """Add to a session where it runs and how it can be notified of mail.

        It runs in a sot-tui terminal, a tmux pane or some other terminal.
        """
        location = self._locations[session.id, session.pid]
        session = session.replace(row=location.row, channel=self._choose_mail_channel(session))
        # A session that must be attached to runs in the background. Its terminal is hidden, and the tmux variables in
        # its environment are those of its parent.
        if session.attach:
            return session
        place = "" if location.row else location.terminal
        session = session.replace(terminal=location.terminal, pane=location.pane, place=place, tmux_socket="")
        has_tmux_variables = bool(location.tmux_socket and location.pane)
        if location.row or not has_tmux_variables:
            return session
        tmux_pane = self._find_tmux_pane(location.tmux_socket, location.pane)
        if tmux_pane is None:
            return session
        if tmux_pane.terminal != location.terminal:  # it runs in another terminal that was launched from that pane
            return session.replace(pane="")
        report = session.report
        if claude_files.DIALOGS.get(report.summary) == "permission":
            # The session file says only that a permission is asked for. The pane's screen shows the command.
            screen = tmux_panes.capture_pane_text(location.tmux_socket, location.pane, self._environ)
            report = claude_files.add_command_awaiting_approval(report, screen)
        return session.replace(report=report, place=f"tmux {tmux_pane.window}", tmux_socket=location.tmux_socket)

    def _choose_mail_channel(self, session: Session) -> str:
        """Return how to notify a session of mail: as its reader found, or else by its signal file if it has one."""
        if session.channel or session.pid == 0:
            return session.channel
        signal_file = signal_files.get_signal_file(self._home, self._environ, session.id)
        return BY_SIGNAL_FILE if signal_file.exists else ""

    def _find_tmux_pane(self, socket: str, pane: str) -> tmux_panes.TmuxPane | None:
        if socket not in self._panes:
            self._panes[socket] = tmux_panes.list_panes(socket, self._environ)
        return self._panes[socket].get(pane)

    # Readers for each agent.

    def _read_claude_sessions(self, folder: str) -> Iterable[Session]:
        self.watched_folders.add(f"{folder}/{claude_files.FOLDER}")
        usage_folder = paths.usage_data_folder(self._environ)
        sessions = claude_files.read_sessions(
            self._files, self._claude_transcripts, self._home.procs, folder, usage_folder, self._home.clock.now()
        )
        for session in sessions:
            yield self._add_background_commands(session)

    def _add_background_commands(self, session: Session) -> Session:
        """Return a Claude Code session with the background commands that run below its process."""
        report = session.report
        # A session file that reports an open menu cannot report background commands too, so there may be some.
        may_have_commands = bool(report.parts) or report.kind == MENU
        if not may_have_commands or not session.pid:
            return session
        commands = self._commands.find_background_commands(session.pid, report.since)
        return session.replace(report=report.replace(parts=commands)) if commands else session

    def _read_copilot_sessions(self, folder: str) -> Iterable[Session]:
        sessions = list(copilot_files.read_sessions(self._files, self._logs, self._home.procs, folder))
        state_dir = f"{folder}/{copilot_files.FOLDER}"
        self.watched_folders |= {state_dir, *(f"{state_dir}/{session.id}" for session in sessions)}
        return sessions

    def _read_codex_sessions(self, folder: str) -> Iterable[Session]:
        """Return the Codex sessions of one config folder, each with the pid that shows where it runs.

        A thread runs in the shared server, in a terminal's private server, or in the client itself. In the last two
        cases the process that holds the thread stands for one terminal, so each process yields one session (`by_pid`).
        The shared server holds the threads of many terminals (`served`), so their clients have to be inferred. Where
        both a server and the files describe a thread, the server gives the state and the files add the details.
        """
        reader = self._codex_readers.setdefault(
            folder, codex_files.CodexThreadReader(self._files, self._logs, self._home.disk, folder)
        )
        # Without /proc, only known processes are searched for a thread's lock, and a new thread may have a new process.
        if reader.has_new_threads() and not processes.has_procfs():
            self._scan_processes()
        running = [pid for pid, identity in self._running.items() if identity == (codex.TABLE.key, folder)]
        held = {session.id: session for session in reader.read_sessions(running, self._home.clock.now())}
        self.watched_folders |= {f"{folder}/{codex_files.FOLDER}", *map(os.path.dirname, reader.logs.values())}

        # The threads that the shared server lists move from `held` to `served`.
        served = self._fetch_codex_server_sessions(f"{folder}/{codex.SHARED_SOCKET}", held)
        for session in served:
            held.pop(session.id, None)

        # The threads that a private server lists are held by that server's process.
        argv_by_pid = {session.pid: processes.read_arguments_or_process_name(session.pid) for session in held.values()}
        private_servers = _find_private_codex_servers([*running, *argv_by_pid])
        for socket, pid in private_servers.items():
            argv_by_pid[pid] = processes.read_arguments_or_process_name(pid)
            private_sessions = self._fetch_codex_server_sessions(socket, held)
            held |= {session.id: session.replace(pid=pid) for session in private_sessions}

        # A client keeps the locks of threads that it has left. So of each process's threads, the last in this order is
        # taken: one that waits for the user, or else the one that was opened or changed last.
        by_pid: dict[int, Session] = {}
        for session in sorted(held.values(), key=self._rank_codex_thread):
            if _is_shared_codex_server(argv_by_pid[session.pid]):  # its pid says nothing about the terminal
                served.append(session)
            else:
                by_pid[session.pid] = session
        for pid, session in by_pid.items():
            thread_ids = [other.id for other in held.values() if other.pid == pid]
            maybe_left = self._may_have_left_codex_thread(session, (folder, pid), thread_ids, terminals=1)
            by_pid[pid] = session.replace(maybe_left=maybe_left)

        with_clients = [self._add_codex_client_pid(folder, session, served, by_pid) for session in served]
        self._forget_unused_thread_counts(folder, owners={*by_pid, *(session.folder for session in served)})
        return [*by_pid.values(), *with_clients]

    def _forget_unused_thread_counts(self, config_folder: str, owners: set[str | int]) -> None:
        """Drop a config folder's thread counts, except for the pids and working folders in `owners`."""
        self._thread_counts = {
            (folder, owner): count
            for (folder, owner), count in self._thread_counts.items()
            if folder != config_folder or owner in owners
        }

    def _may_have_left_codex_thread(
        self, session: Session, key: tuple[str, str | int], threads: list[str], terminals: int
    ) -> bool:
        """Return whether a session may be one of the threads that Codex keeps open after their terminal has left them.

        There are such threads if they outnumber the terminals, and this changed only recently. That means that the
        threads or the number of terminals changed in the last `THREAD_CLOSE_SECS`. `key` names the folder or process
        to which the threads belong. Each call records the current count, for the next one to compare with.
        """
        now = self._home.clock.monotonic()
        thread_ids = frozenset(threads)
        count = self._thread_counts.get(key)
        if count is None or (count.threads, count.terminals) != (thread_ids, terminals):
            terminals_since = self._home.clock.now()
            if count and count.terminals == terminals:
                terminals_since = count.terminals_since
            count = _ThreadCount(thread_ids, terminals, changed_at=now, terminals_since=terminals_since)
            self._thread_counts[key] = count
        has_surplus = len(threads) > terminals and now - count.changed_at < THREAD_CLOSE_SECS
        return has_surplus and session.id != self._find_entered_codex_thread(count)

    def _find_entered_codex_thread(self, count: _ThreadCount) -> str | None:
        """Return the thread that a lone terminal has opened last, as with `/new`, if its server has told of that."""
        openings = [(self._get_codex_thread_opened_at(thread), thread) for thread in count.threads]
        opened_at, thread = max(openings)
        # An earlier one may be that of a terminal which has closed since.
        return thread if count.terminals == 1 and opened_at > count.terminals_since else None

    def _get_codex_thread_opened_at(self, thread: str) -> float:
        return max((server.opened_at.get(thread, 0.0) for server in self.servers.values()), default=0.0)

    def _rank_codex_thread(self, session: Session) -> tuple[bool, float]:
        return session.report.is_blocked, max(session.report.since, self._get_codex_thread_opened_at(session.id))

    def _fetch_codex_server_sessions(self, path: str, logged: Mapping[str, Session]) -> list[Session]:
        """Return the sessions of the Codex server at a socket, connecting if necessary; [] if it cannot be reached.

        `logged` has what the files say about each thread.
        """
        clock = self._home.clock
        self._wanted_sockets.add(path)
        try:
            if path not in self.servers:
                if clock.monotonic() < self._retry_at.get(path, 0.0) or not os.path.exists(path):
                    return []
                self.servers[path] = CodexClient(clock)
                self.servers[path].connect(path, track_requests=self.track_requests)
            server = self.servers[path]
            sessions = server.list_sessions(track_requests=self.track_requests)
            return [codex_details.merge_with_log(server, session, logged.get(session.id)) for session in sessions]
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
        clients = self._find_shared_server_clients(folder, session, known_pids)
        in_same_folder = [other for other in served if other.folder == session.folder]
        thread_ids = [other.id for other in in_same_folder]
        newest = max(in_same_folder, key=lambda other: other.report.since)
        maybe_left = self._may_have_left_codex_thread(session, (folder, session.folder), thread_ids, len(clients))
        # A single client is taken to show the newest thread. Several can be placed only if there is just one thread.
        if len(clients) == 1 and session is newest:
            is_displayed = True
        elif clients and len(thread_ids) == 1:
            is_displayed = _are_all_codex_clients_on_thread(clients, session.id)
        else:
            is_displayed = False
        pid = min(clients) if is_displayed else 0
        return session.replace(pid=pid, maybe_left=maybe_left)

    def _find_shared_server_clients(self, folder: str, session: Session, known_pids: Iterable[int]) -> list[int]:
        """Return a pid for each terminal in which a client of the shared Codex server runs in the session's folder.

        `known_pids` are the processes that already have a session. Their terminals are left out.
        """
        # A launcher and the program that it starts share a terminal, so clients are counted by terminal.
        taken_terminals = {"", *map(processes.find_terminal_of_stdin, known_pids)}  # "" stands for no terminal
        candidates = (pid for pid, identity in self._running.items() if identity == (session.agent, folder))
        pid_by_terminal = {
            processes.find_terminal_of_stdin(pid): pid
            for pid in candidates
            if processes.read_cwd(pid) == session.folder
        }
        free = [pid for terminal, pid in pid_by_terminal.items() if terminal not in taken_terminals]
        return [pid for pid in free if _uses_shared_codex_server(processes.read_arguments_or_process_name(pid))]

    # Finding config folders.

    def find_config_folders(self) -> list[tuple[str, str]]:
        """Scan the process table, and return every known config folder as (agent key, path)."""
        self._scan_processes()
        return self._folders

    def _scan_processes(self) -> None:
        """Update the running agents and the list of config folders.

        A process is inspected when it first appears, once more in the next scan, and then only every `RESCAN_SECS`.
        """
        now = self._home.clock.monotonic()
        known = self._running
        pids = processes.list_all_pids() or []
        # A new process may have been caught between fork and exec, when it still looked like its parent.
        to_inspect = self._new_pids
        if now >= self._rescan_at:
            to_inspect = set(pids)
            self._rescan_at = now + RESCAN_SECS
            self._panes.clear()  # windows get renamed and moved
        self._scan_at = now + SCAN_SECS
        self._new_pids = set(pids) - known.keys()
        settled = known.keys() - to_inspect
        self._running = {pid: known[pid] if pid in settled else self._inspect_process(pid) for pid in pids}
        self._inferred_processes = {
            pid: process for pid, process in self._inferred_processes.items() if pid in self._running
        }
        self._update_config_folders()

    def _update_config_folders(self) -> None:
        """Collect the config folders that are configured or that a running agent uses, and drop unused readers."""
        configured = {
            (key, folder)
            for key, definition in _AGENTS_WITH_SESSION_FILES.items()
            for folder in self._list_known_config_folders(definition)
        }
        self._default_folders = {
            os.path.realpath(definition.default_folder(self._environ))
            for definition in _AGENTS_WITH_SESSION_FILES.values()
        }
        in_use = {identity for identity in self._running.values() if identity}
        self._folders = sorted(configured | in_use)
        for gone in self._codex_readers.keys() - {folder for _, folder in self._folders}:
            del self._codex_readers[gone]

    def _list_known_config_folders(self, definition: AgentDefinition) -> set[str]:
        folders = [
            expand_home(definition.folder, self._environ),
            definition.config_folder(self._environ),
            *self._extra_folders,
        ]
        if definition.accounts:
            logins = expand_home(definition.accounts, self._environ)
            with suppress(OSError):
                folders += [f"{logins}/{name}" for name in self._files.list_folder(logins)]
        return {os.path.realpath(folder) for folder in set(folders) if folder.startswith("/") and folder.isprintable()}

    def _inspect_process(self, pid: int) -> tuple[str, str] | None:
        """Return the agent key and config folder of a process, or None if it is not an agent.

        Gemini CLI, pi and opencode write no session files, so they also give None. Their processes are remembered, and
        their sessions are inferred later.
        """
        program = catalog.program_name_from_argv(processes.read_arguments_or_process_name(pid))
        self._inferred_processes.pop(pid, None)
        definition = catalog.find_agent_by_program(program, inferred_sessions.TABLES)
        if definition:
            process = inferred_sessions.read_interactive_agent_process(self._home, self._environ, definition, pid)
            if process:
                self._inferred_processes[pid] = process
        definition = catalog.find_agent_by_program(program, _AGENTS_WITH_SESSION_FILES)
        if definition is None:
            return None
        variables = processes.read_selected_env_vars(pid, ("HOME", definition.folder_variable))
        if variables is processes.UNKNOWN or variables.get("HOME") != paths.home_folder(self._environ):
            return None
        # The folder variable may hold a path that is relative to the process's working folder.
        working_folder = processes.read_cwd(pid) or ""
        config_folder = os.path.join(working_folder, definition.config_folder(variables))
        return definition.key, os.path.realpath(config_folder)


def _is_shared_codex_server(argv: Sequence[str]) -> bool:
    """Return whether a command line is that of the shared Codex server. Only a private server names a socket."""
    return codex.SERVER.command in argv and not codex.SERVER.find_socket(argv)


def _uses_shared_codex_server(argv: Sequence[str]) -> bool:
    """Return whether a Codex client neither names a private server's socket nor runs without a server."""
    return not codex.SERVER.find_socket(argv) and set(argv).isdisjoint(codex.TABLE.serverless)


def _find_private_codex_servers(pids: Iterable[int]) -> dict[str, int]:
    """Return {socket path: pid} for the Codex servers among `pids` that each serve a single agent terminal.

    npm's launcher has the same arguments as the server that it starts. So if two processes name the same socket, the
    child is taken to be the server.
    """
    servers: dict[str, int] = {}
    for pid in pids:
        argv = processes.read_arguments_or_process_name(pid)
        socket = codex.SERVER.find_socket(argv) if codex.SERVER.command in argv else ""
        if not socket:
            continue
        is_launcher = socket in servers and pid in processes.iter_ancestors(servers[socket])
        if not is_launcher:
            servers[socket] = pid
    return servers


def _are_all_codex_clients_on_thread(clients: list[int], thread_id: str) -> bool:
    """Return whether all of these Codex client processes seem to have the same conversation, `thread_id`, open.

    Each client must have the thread's id on its command line. One exception is allowed, because the client that created
    the thread was started without the id.
    """
    without_id = [pid for pid in clients if thread_id not in processes.read_arguments_or_process_name(pid)]
    return len(without_id) <= 1


def _find_process_terminal(pid: int) -> _ProcessTerminalLocation:
    """Find where a process runs. The walk up its ancestors stops at the edge of its terminal."""
    terminal = processes.find_terminal_of_stdin(pid)
    ancestors = []
    row = ""
    for other in processes.iter_ancestors(pid):
        argv = processes.read_arguments_or_process_name(other)
        if processes.is_capsule_command(argv):
            # A capsule's arguments include its terminal's state folder, `…/workspaces/ID`.
            row = next((os.path.basename(arg) for arg in argv[1:] if "/workspaces/" in arg), "")
            break
        if terminal and processes.find_terminal_of_stdin(other) not in {"", terminal}:
            break  # this ancestor runs in another terminal
        ancestors.append(other)
    tmux = processes.read_selected_env_vars(pid, ("TMUX", "TMUX_PANE")) or {}
    return _ProcessTerminalLocation(
        ancestors=tuple(ancestors),
        terminal=terminal,
        pane=tmux.get("TMUX_PANE", ""),
        tmux_socket=tmux_panes.parse_tmux_socket(tmux.get("TMUX", "")),
        row=row,
    )
