"""The engine's services that run this machine's terminals and follow their state.

They also record which conversation an agent in a container is in, to resume it. Our hooks do not run there.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from sot_tui.agents import conversations
from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import EventTopic
from sot_tui.engine.comm.heartbeats import RegistryHeartbeatSender
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.commands import EngineUnavailable
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import ServiceFailed, ServiceRecovered
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.dialogs import TerminalDialogController
from sot_tui.engine.terminals.row import STARTUP_CONCURRENCY
from sot_tui.engine.wake.admission import admit_mail
from sot_tui.fleet import notice_policy
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals import dialog_facts
lazy from sot_tui.engine.terminals.environment import agent_environment
lazy from sot_tui.engine.terminals.row_evidence import TerminalStateTracker
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.engine.wake.typed_notices import WakeService
lazy from sot_tui.fleet.values.terminals import RowSnapshot

WAKE_THREADS = 4
"""Threads that count unread mail for the wake, so that a busy inbox delays no other row."""

_TASK_FIELDS = ("turns", "planned_tasks", "started_tasks", "decisions", "checks", "reviews", "merges")
_LOAD_SECS = 5.0


class TerminalServices:
    """Runs the supervisor of this machine's agent terminals, and dependent services such as waking agents for mail."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._home = core.home
        self._environ = core.environ
        self._scanner = core.get(MessageFolderScanner)
        self._stamps = core.get(RegistryHeartbeatSender)
        self.on_loaded: list[Callable[[RowManager], None]] = []
        """Each is called once the terminals are loaded, and again after each restart of their service."""
        self.dialogs = TerminalDialogController(core.home.clock)
        self.opening_shell = asyncio.Lock()
        self.wake_pool = GrowingThreadPool("wake", WAKE_THREADS)
        self._start_pool = GrowingThreadPool("start", STARTUP_CONCURRENCY)
        self.rows: RowManager | None = None
        """The manager of the terminals, while its service runs."""
        self.wakes: WakeService | None = None
        self._evidence: TerminalStateTracker | None = None
        self.loaded = asyncio.Event()
        """Set once the stored terminals have been read from disk."""
        self.checked = asyncio.Event()
        """Set once it is known which of them still run."""

    def close(self) -> None:
        """Let the worker threads exit once their current work is done."""
        for pool in (self._start_pool, self.wake_pool):
            pool.close()

    async def wait_for_rows(self) -> RowManager:
        """Wait until the terminals are loaded, and return their manager. Raises UnreadableError while it restarts."""
        await self.loaded.wait()
        if self.rows is None:
            raise UnreadableError("the agents are not known yet")
        return self.rows

    async def wait_until_read(self) -> None:
        """Wait until the fleet shows what each running terminal reports."""
        await self.checked.wait()
        if self._evidence is not None:
            await self._evidence.wait_until_read()

    async def apply_edited_definitions(self) -> None:
        if self.rows is not None and self._evidence is not None:
            await self._evidence.apply_edited_definitions()

    def require_rows(self) -> RowManager:
        """Return the manager of the terminals, for a command. Raises EngineUnavailable if it is not running."""
        if self.rows is None:
            raise EngineUnavailable(self._core.fleet.read_only_reason or "the agents on this machine are not known yet")
        return self.rows

    async def require_rows_once_loaded(self) -> RowManager:
        """Like `require_rows`, for a command that the user can give in the dashboard's very first frame."""
        if self._core.fleet.is_host:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.loaded.wait(), _LOAD_SECS)
        return self.require_rows()

    async def supervise(self, mark_healthy: Callable[[], None]) -> None:
        """Supervise this machine's terminals, and keep their agents marked as alive in the registry.

        The terminals keep running when this service stops.
        """
        if not self._core.fleet.host:
            raise UnreadableError("this machine has no host name, so it cannot run agents; set SOT_SELF_HOST")
        await self._scanner.wait_briefly_for_first_scan()
        rows = RowManager(
            self._home,
            self._environ,
            agent_environment.make_engine_paths(self._home.path, self._core.fleet.host, self._core.options.socket_path),
            blocking=self._core.pool.run,
            starting=self._start_pool.run,
            log=lambda message, succeeded: self._core.log_event(EventTopic.ROW, message, succeeded),
        )
        taken_over = bool(self._core.fleet.rows)

        def publish_terminal_states(*_: object) -> None:
            # Until every row has been checked, "stopped" may only mean unchecked, so keep the previous engine's states.
            if rows.has_finished_startup_checks or not taken_over:
                self._publish_terminal_states(evidence.get_terminal_states())

        rows.subscribe_to_changes(publish_terminal_states)
        evidence = self._evidence = TerminalStateTracker(
            self._home, self._environ, rows, self._core.pool.run, publish_terminal_states
        )
        try:
            await evidence.turns.load()
            await rows.load_saved_terminals()
            if rows.hidden_ids:
                self._core.update_fleet(hidden_rows=tuple(sorted(rows.hidden_ids)))
            self.rows = rows
            self._core.turns.take_over_terminals([row.id for row in rows.list_rows()])
            self.loaded.set()
            for callback in self.on_loaded:
                callback(rows)
            await rows.start_monitoring()
            self._publish_terminal_states(evidence.get_terminal_states())
            self.checked.set()
            await self._stamps.send_agent_heartbeats(rows, mark_healthy)
        finally:
            self.rows = None
            await rows.close()
            await evidence.close()

    async def poll_daemon_terminals(self, mark_healthy: Callable[[], None]) -> None:
        """While this engine is read-only, poll this machine's daemon for its terminals, and read its tasks."""
        while not self._is_main_engine():
            await self.read_daemon_tasks()
            rows = await self._core.pool.run(
                lambda: scan.fetch_terminals_from_daemon(self._home, self._environ, self._core.fleet.host)
            )
            if self._is_main_engine():
                break
            if rows is None:
                self._report_unlisted_terminals()
            else:
                self._core.apply_event(ServiceRecovered("rows"))
                if rows != tuple(self._core.fleet.rows.values()):
                    self._publish_terminal_states(rows)
            mark_healthy()
            await wait_for_next_poll(self._core.options.tick_s)
        await asyncio.Event().wait()

    async def read_daemon_tasks(self) -> None:
        """Take the tasks' records from the daemon's files. Without them, a task that has failed would look finished."""
        stored, _ = await self._core.pool.run(scan.with_task_files, self._home, self._environ, Fleet())
        if not self._is_main_engine():
            self._core.update_fleet(**{name: getattr(stored, name) for name in _TASK_FIELDS})

    def _report_unlisted_terminals(self) -> None:
        if not self._core.fleet.are_terminals_unknown:
            message = "the background service does not list its agents, so what is shown may be old"
            self._core.apply_event(ServiceFailed("rows", message, self._home.clock.now()))

    async def wake_agents_with_mail(self, mark_healthy: Callable[[], None]) -> None:
        """Wake the agents that have unread mail, and record why any could not be woken (WAK-01)."""
        rows = await self.wait_for_rows()
        self.wakes = WakeService(
            self._home,
            self._environ,
            rows,
            blocking=self.wake_pool.run,
            log=lambda message, succeeded: self._core.log_event(EventTopic.WAKE, message, succeeded),
            on_reasons=lambda notice_failures: self._core.update_fleet(mail_notice_failures=notice_failures),
            get_sessions_with_channel=lambda: notice_policy.find_sessions_with_channel(self._core.fleet),
            explain_hold=lambda address: admit_mail(self._core, address),
            on_woken=lambda row: self._evidence.expect_mail_turn(row) if self._evidence else None,
        )
        try:
            await self.wakes.run(self._scanner.mail_changed, mark_healthy)
        finally:
            self.wakes = None

    async def is_wake_blocked_in_users_absence(self, address: str) -> bool:
        return self.wakes is not None and await self.wakes.is_blocked_in_users_absence(address)

    async def record_open_dialogs_in_registry(self, mark_healthy: Callable[[], None]) -> None:
        """Record in the registry when a dialog opens or closes, for agents whose hooks do not report that."""
        await self.loaded.wait()
        await dialog_facts.record_dialog_changes_forever(self._core, mark_healthy)

    async def track_container_conversations(self, mark_healthy: Callable[[], None]) -> None:
        await self.loaded.wait()

        await record_conversation_switches(self._core, mark_healthy)

    def mark_stopped(self, row: str, reason: str) -> None:
        if self._evidence is not None:
            self._evidence.turns.mark_stopped(row, reason)
            self._publish_terminal_states(self._evidence.get_terminal_states())

    def forget_interrupted_turn(self, row: str) -> None:
        if self._evidence is not None:
            self._evidence.forget_unseen_turn(row)
            self._evidence.turns.forget_interrupted_turn(self.rows.find_terminal(row) if self.rows else None)
            self._publish_terminal_states(self._evidence.get_terminal_states())

    def _publish_terminal_states(self, rows: tuple[RowSnapshot, ...]) -> None:
        self._core.update_fleet(rows={row.id: row for row in rows})

    def _is_main_engine(self) -> bool:
        return self._core.fleet.is_host


add_service("rows", lambda core, healthy: core.get(TerminalServices).supervise(healthy))
add_service("wake", lambda core, healthy: core.get(TerminalServices).wake_agents_with_mail(healthy))
add_service("dialogs", lambda core, healthy: core.get(TerminalServices).record_open_dialogs_in_registry(healthy))
add_service("containers", lambda core, healthy: core.get(TerminalServices).track_container_conversations(healthy))
add_service(
    "rows elsewhere",
    lambda core, healthy: core.get(TerminalServices).poll_daemon_terminals(healthy),
    writes=False,
    only_if=lambda core: not core.fleet.is_host,
)


async def record_conversation_switches(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Until cancelled, save the new conversation id whenever an agent in a container switches conversations.

    `/clear` causes such a switch. The first id seen for an agent may be a guess, so it is not saved.
    """
    changed = asyncio.Event()
    last_ids: dict[str, str] = {}
    with core.listening(changed.set):
        while True:
            changed.clear()
            rows = core.fleet.rows
            last_ids = {row: conversation for row, conversation in last_ids.items() if row in rows}
            for session in core.fleet.sessions.values():
                row = rows.get(session.row)
                if session.elsewhere and row and row.is_agent and last_ids.setdefault(row.id, session.id) != session.id:
                    last_ids[row.id] = session.id
                    folder = paths.row_folder(core.environ, row.id)
                    await core.run_in_thread(
                        "sessions",
                        conversations.store_reported_conversation_id,
                        core.home,
                        folder,
                        row.agent,
                        session.id,
                    )
            mark_healthy()
            await changed.wait()
