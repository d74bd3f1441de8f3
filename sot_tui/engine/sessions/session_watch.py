"""Keeps the list of this machine's agent sessions up to date.

It polls, and also rescans when a file changes, an agent's server sends an event or a process exits. For agents whose
hooks do not report the current conversation, it tracks which one each terminal is in.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import aclosing, suppress
from functools import partial

from sot_tui.agents import catalog, conversations
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.report import IDLE
from sot_tui.agents.sessions import handle_links, inferred_sessions, seen_turns, tmux_panes
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.agents.sessions.session import INTERRUPTED, CachedFileReader, Session
from sot_tui.base import paths, processes
from sot_tui.comm import registry
from sot_tui.engine import folder_changes
from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.answers.plan_requests import PlanApprovalTracker
from sot_tui.engine.answers.server_requests import ServerRequestTracker, SubagentDialogCloser
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import ServiceFailed, ServiceRecovered
from sot_tui.engine.service_supervisor import wait_for_event, wait_for_next_poll
from sot_tui.engine.sessions.process_exits import ProcessExitWatcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import session_matching
from sot_tui.fleet.turns.events import SESSION_FILES_SERVICE
from sot_tui.setup import missing_steps
lazy from sot_tui.agents.adapters.interface import ProposedPlan
lazy from sot_tui.agents.adapters.server import AgentServer, ServerRequest
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.dialogs import TerminalDialogController
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.values.fleet import Fleet

STEP_MS = 150
"""The polling step where inotify is unavailable. Each step uses CPU even while nothing happens."""

PAUSE_SECS = 0.1
"""The minimum pause between two scans, because a session's log grows by many lines a second."""

FOLLOW_UP_SECS = 0.5
"""The delay of the extra scan after a change, because an agent writes its transcript shortly after its state."""

IDLE_SESSIONS_PER_PAUSE = 8
"""While all sessions are idle, each group of this many adds one pause between scans."""
JUST_ENDED_SECS = 15.0
"""For a turn that ended longer ago, the current focus does not show whether the user saw it."""


class SessionWatcher:
    """The service that discovers agent sessions on this machine and publishes them to the dashboard."""

    def __init__(
        self,
        core: EngineCore,
        requests: PendingRequests,
        more_folders: str,
        tick_s: float,
        dialogs: TerminalDialogController,
        rows: Callable[[], RowManager | None],
    ) -> None:
        self._core = core
        self._tick_s = tick_s
        self._scanner = SessionScanner(core.home, core.environ, more_folders)
        self._hint = asyncio.Event()
        """Set when something may have changed, which starts the next scan early."""
        self._exits = ProcessExitWatcher(self._hint.set)
        self._idle_pauses = 1
        """How many pauses the last wait for a change in idle sessions could take."""
        self._row_conversations: dict[str, tuple[int, str]] = {}
        """The pid and conversation id last seen in each row."""
        self._fleet_summary: tuple[int, list[tuple[str, str]]] = (0, [])
        self._missing: set[tuple[str, str]] = set()
        """The id and the state of each terminal whose agent's session has not been found."""
        self._turns = FocusedPaneTurnTracker(core.home, core.environ)
        self._watched: list[Session] = []
        """The sessions whose turn, according to the last scan, ended while the user was watching."""
        self._server_channel = ServerRequestTracker(
            requests, self.run_in_server_thread, SubagentDialogCloser(core, dialogs, rows)
        )
        self._plan_channel = PlanApprovalTracker(requests, dialogs, rows)
        self._plan_files = CachedFileReader(core.home.disk)
        self._next_scan = asyncio.Event()
        self._is_awaited = asyncio.Event()
        """Set while somebody waits for the next scan, which then begins without a pause."""
        self.answered_questions: dict[tuple[str, str], float] = {}
        """When the user answered each question that is still open in its log, by its session's id and its own."""

    async def rescan_and_wait(self) -> None:
        """Request a scan for agent sessions, and wait for one that began after this call."""
        self._scanner.request_process_scan()
        self._hint.set()
        self._is_awaited.set()
        await self._next_scan.wait()

    async def run_in_server_thread[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a function in the thread that owns the connections to agents' servers.

        Sessions are rescanned afterwards, since the function may have consumed server events.
        """
        try:
            return await self._core.run_in_thread("sessions", function, *args, **kwargs)
        finally:
            self._hint.set()

    def list_servers(self) -> list[AgentServer]:
        """Return the connected servers of agents.

        Use them only through the thread that scans for sessions, which owns them.
        """
        return list(self._scanner.servers.values())

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Scan for sessions until cancelled."""
        core = self._core
        watched = set[str]()
        watcher: asyncio.Task[bool] | None = None
        unsubscribe = core.subscribe_to_changes(self._rescan_if_fleet_changed)
        try:
            while True:
                self._hint.clear()
                self._is_awaited.clear()
                # A caller of `rescan_and_wait` from now on waits for the scan after this one.
                scan_done = self._next_scan
                self._next_scan = asyncio.Event()
                try:
                    sessions, linked, requests = await core.run_in_thread("sessions", self._scan_sessions, core.fleet)
                finally:
                    scan_done.set()
                sessions = self._hide_answered_questions(sessions)
                by_line = session_matching.match_sessions_to_agents(core.fleet, sessions, linked, core.home.clock.now())
                has_changed = by_line != core.fleet.sessions
                if has_changed or linked != core.fleet.session_links:
                    core.update_fleet(sessions=by_line, session_links=linked)
                self._server_channel.sync_with_open_requests(requests)
                await self._sync_plans(sessions)
                if self._scanner.error:
                    core.apply_event(ServiceFailed(SESSION_FILES_SERVICE, self._scanner.error, core.home.clock.now()))
                elif core.fleet.service_failures:
                    core.apply_event(ServiceRecovered(SESSION_FILES_SERVICE))
                await self._mark_turns_seen_if_user_watched()
                mark_healthy()
                folders = set(self._scanner.watched_folders)
                if folders != watched or (watcher and watcher.done() and watcher.result()):
                    await _cancel_folder_watcher(watcher)
                    watched = folders
                    watcher = asyncio.create_task(self._watch_folders(folders)) if folders else None
                    self._hint.set()  # catch changes made before the watcher starts
                is_watching = watcher is not None and not watcher.done()
                await self._wait_for_next_scan(sessions, has_changed=has_changed, is_watching_files=is_watching)
        finally:
            unsubscribe()
            self._exits.close()
            await _cancel_folder_watcher(watcher)
            self._scanner.close()

    def _hide_answered_questions(self, sessions: list[Session]) -> list[Session]:
        """Leave out the questions whose answer the agent has yet to log, as it does only when it reads that."""
        answered = self.answered_questions
        if not answered:
            return sessions
        self.answered_questions = {}
        shown = []
        for session in sessions:
            # An interruption can drop an answer that was not read.
            interrupted_at = session.report.since if session.report.kind == INTERRUPTED else 0.0
            questions = []
            for question in session.questions:
                key = (session.id, question.id)
                if answered.get(key, 0.0) > interrupted_at:
                    self.answered_questions[key] = answered[key]
                else:
                    questions.append(question)
            shown.append(session.replace(questions=tuple(questions)))
        return shown

    async def _sync_plans(self, sessions: list[Session]) -> None:
        core = self._core
        may_have_one = core.fleet.is_host and any(session.finished for session in sessions)
        plans = await core.run_in_thread("sessions", self._find_plans, sessions) if may_have_one else []
        await self._plan_channel.sync_with_proposed_plans(plans, core.fleet)

    def _find_plans(self, sessions: list[Session]) -> list[ProposedPlan]:
        files = self._plan_files
        environ = self._core.environ
        files.evict_files_unused_in_last_scan()
        plans = (get_adapter(session.agent).find_pending_plan(files, session, environ) for session in sessions)
        return [plan for plan in plans if plan]

    async def _mark_turns_seen_if_user_watched(self) -> None:
        """Clear the registry's `done` flag for turns that ended while the user was watching."""
        core = self._core
        ids = {session.id for session in self._watched}
        for handle, session in core.fleet.sessions.items():
            if session.id in ids and handle in core.fleet.registry_entries:
                clear = partial(registry.clear_done_flag, core.home, handle, core.fleet.host)
                await core.run_registry_write("our own write (clear done)", clear)
                core.rescan_requested.set()

    def _rescan_if_fleet_changed(self) -> None:
        """Request a session scan if an agent or terminal was added or removed, or a terminal's state has changed."""
        fleet = self._core.fleet
        summary = (
            len(fleet.registry_entries),
            [(row.report.state, row.screen_report.kind) for row in fleet.rows.values()],
        )
        if summary != self._fleet_summary:
            self._fleet_summary = summary
            self._look_for_missing_sessions(fleet)
            self._hint.set()

    def _look_for_missing_sessions(self, fleet: Fleet) -> None:
        """Find an agent that is known only by its process before its turn is judged, so that its report is read.

        That process may have run the worktree's set-up when it was last looked at.
        """
        found = {session.row for session in fleet.sessions.values()}
        rows = (row for row in fleet.rows.values() if row.agent in inferred_sessions.TABLES and row.id not in found)
        missing = {(row.id, row.report.state) for row in rows}
        if missing - self._missing:
            self._scanner.request_full_scan()
        self._missing = missing

    def _scan_sessions(
        self, fleet: Fleet
    ) -> tuple[list[Session], dict[str, handle_links.HandleSessionLink], list[tuple[AgentServer, ServerRequest]]]:
        """Return the sessions, the session that each address is linked to, and the open requests of agents' servers.

        A hosting engine also records each terminal's current conversation, so that it can be resumed. Blocks.
        """
        home = self._core.home
        environ = self._core.environ
        self._scanner.track_requests = fleet.is_host
        sessions = [
            missing_steps.annotate_with_missing_setup_step(home, environ, session)
            for session in self._scanner.scan_sessions()
        ]
        self._watched = self._turns.mark_focused_turns_seen(sessions, away=fleet.is_away) if fleet.is_host else []
        sessions = [session.replace(unseen=False) if session in self._watched else session for session in sessions]
        if fleet.is_host:
            by_row = {
                session.row: session
                for session in sessions
                if session.row in fleet.rows and self._is_main_agent_of_terminal(session, fleet)
            }
            for row, session in by_row.items():
                if self._row_conversations.get(row) != (session.pid, session.id):
                    agent = fleet.rows[row].agent
                    conversations.store_reported_conversation_id(
                        home, paths.row_folder(environ, row), agent, session.id, _get_conversation_folder(session)
                    )
            self._row_conversations = {row: (session.pid, session.id) for row, session in by_row.items()}
        requests = [(server, request) for server in self.list_servers() for request in server.requests.values()]
        links = handle_links.read_address_to_session_links(home, environ, fleet.registry_entries)
        links_folder = handle_links.handle_session_links_folder(environ)
        # One missing folder would make the watch of all of them fail.
        if links and os.path.isdir(links_folder):
            self._scanner.watched_folders.add(links_folder)
        return sessions, links, requests

    def _is_main_agent_of_terminal(self, session: Session, fleet: Fleet) -> bool:
        """Return whether a session is its terminal's own agent, rather than a second agent that the first one launched.

        The terminal's agent may be a user's wrapper script around a known agent. The wrapped session is then recognised
        by the conversation id that was chosen for the terminal.
        """
        agent = fleet.rows[session.row].agent
        core = self._core
        if session.agent in inferred_sessions.TABLES:
            return agent == session.agent and inferred_sessions.is_shown_by_terminal(
                session, fleet.rows[session.row].report
            )
        if agent in catalog.BUILT_IN:
            return agent == session.agent
        if session.row in self._row_conversations:
            pid, _ = self._row_conversations[session.row]
            return pid == session.pid
        try:
            stored_id = conversations.read_conversation_id(
                core.home, paths.row_folder(core.environ, session.row), agent
            )
        except OSError:
            return False
        return stored_id in {"", session.id}

    async def _wait_for_next_scan(self, sessions: list[Session], *, has_changed: bool, is_watching_files: bool) -> None:
        """Wait until a change is reported or the next periodic scan is due.

        The interval grows while all sessions are idle and unchanged. The more sessions there are, the longer it may
        get.
        """
        pids = {session.pid for session in sessions}
        pids |= {link.pid for link in self._core.fleet.session_links.values() if not link.gone}
        is_watching_exits = self._exits.set_watched_pids(pids - {0})
        previous_pauses = self._idle_pauses
        self._idle_pauses = 1
        all_idle = all(session.report.state == IDLE for session in sessions)
        # The interval may only grow if every change would be reported as an event.
        if has_changed or not (all_idle and is_watching_files and folder_changes.REPORTS_OPEN_FILES):
            await self._wait_for_change(min(self._tick_s, FOLLOW_UP_SECS) if has_changed else self._tick_s)
            return
        if is_watching_exits:
            self._idle_pauses = max(1, min(2 * previous_pauses, len(sessions) // IDLE_SESSIONS_PER_PAUSE))
        for pauses_left in reversed(range(self._idle_pauses)):
            await self._wait_for_change(2 * self._tick_s)
            if self._hint.is_set() or not pauses_left:
                return
            if await self._core.run_in_thread("sessions", self._scanner.may_have_new_sessions):
                return

    async def _wait_for_change(self, secs: float) -> None:
        loop = asyncio.get_running_loop()
        servers = self._scanner.server_descriptors
        began = loop.time()
        for descriptor in servers:
            loop.add_reader(descriptor, self._hint.set)
        try:
            await wait_for_next_poll(secs, self._hint)
        finally:
            for descriptor in servers:
                loop.remove_reader(descriptor)
        await wait_for_event(self._is_awaited, max(0.0, began + PAUSE_SECS - loop.time()))

    async def _watch_folders(self, folders: set[str]) -> bool:
        """Watch folders, and request a rescan of sessions whenever a file in them changes.

        Returns True if the watch has to be restarted, as when a folder itself changed. Returns False if watching
        failed.
        """
        # A folder may vanish, or the system may run out of watches. Polling is authoritative.
        with suppress(OSError, RuntimeError, ExceptionGroup):
            async with aclosing(
                folder_changes.watch_folders(folders, None, secs=60, step_ms=STEP_MS, debounce_ms=1)
            ) as batches:
                async for changed in batches:
                    if changed & folders:
                        break
                    if changed:
                        self._hint.set()
            self._hint.set()
            return True
        return False


def _get_conversation_folder(session: Session) -> str:
    """Return the folder in which a session's process stores its conversations; empty if unknown."""
    definition = catalog.get_agent_definition(session.agent)
    variables = processes.read_selected_env_vars(session.pid, ("HOME", definition.folder_variable))
    return os.path.join(session.folder, definition.config_folder(variables)) if variables else ""


async def _cancel_folder_watcher(watcher: asyncio.Task[bool] | None) -> None:
    if watcher is not None:
        watcher.cancel()
        await asyncio.wait({watcher})


def create_session_watcher(core: EngineCore) -> SessionWatcher:
    terminals = core.get(TerminalServices)
    folders = core.settings.config.get_str("agent_folders")
    requests = core.get(PendingRequests)
    return SessionWatcher(core, requests, folders, core.options.tick_s, terminals.dialogs, lambda: terminals.rows)


async def _watch_sessions(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    await wait_for_event(core.get(MessageFolderScanner).first_scan_done, core.options.tick_s)
    await core.get(create_session_watcher).run(mark_healthy)


add_service("sessions", _watch_sessions, writes=False)


class FocusedPaneTurnTracker:
    """Marks just-finished turns as seen if their tmux pane has focus. It queries tmux once per turn."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self._home = home
        self._environ = environ
        self._checked: set[tuple[str, float]] = set()
        self._has_stored = False

    def mark_focused_turns_seen(self, sessions: list[Session], *, away: bool) -> list[Session]:
        """Mark the turns that ended in a focused pane as seen, and return their sessions."""
        unseen = {
            (session.id, session.finished): session for session in sessions if session.unseen and session.tmux_socket
        }
        now = self._home.clock.now()
        new = [
            session
            for key, session in unseen.items()
            if key not in self._checked and now - session.finished < JUST_ENDED_SECS
        ]
        self._checked = set(unseen)
        sockets = set() if away else {session.tmux_socket for session in new}
        focused = {(socket, pane) for socket in sockets for pane in tmux_panes.focused_pane_ids(socket, self._environ)}
        watched = [session for session in new if (session.tmux_socket, session.pane) in focused]
        # The first write sets the time from which finished turns count as unseen.
        is_first = False
        if sessions and not self._has_stored:
            is_first = not seen_turns.read_seen_turns(self._home, self._environ).is_stored
            self._has_stored = True
        with suppress(OSError):  # on failure the turns stay unseen
            if watched or is_first:
                seen_turns.mark_last_turns_seen(self._home, self._environ, watched)
            return watched
        return []
