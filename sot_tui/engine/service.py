"""The engine: starts the services in order and wires up their dependencies. Shared state is in `core`.

Every read and write runs in a named thread; the event loop does no disk I/O. An engine without the daemon lock only
reads, and writes nothing at all.
"""

from __future__ import annotations

import asyncio
import sys
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Self, TypeVar

from sot_tui.base import about, config, paths
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry_lock
from sot_tui.engine import event_log, mail_commands, row_commands
from sot_tui.engine.answers import away, commands as door_commands
from sot_tui.engine.client import IN_PROCESS, Command, CommandOrigin, CommandOriginChannel, EventTopic
from sot_tui.engine.commands import CommandContext, RunningServices
from sot_tui.engine.core import EngineCore
from sot_tui.engine.fleet_events import LogOnlyEvent, ServiceFailed, ServiceRecovered
from sot_tui.engine.git import commands as git_commands
from sot_tui.engine.git.reviews import ReviewService
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.history import commands as history_commands
from sot_tui.engine.home import commands as upkeep_commands
from sot_tui.engine.home.heartbeats import RegistryHeartbeatSender
from sot_tui.engine.home.home_scan import MessageFolderScanner
from sot_tui.engine.home.initializer import MailFolderInitializer
from sot_tui.engine.home.registry_observer import RegistryAndLockReader
from sot_tui.engine.hosting import HOST_TRY_SECS, EngineWriteLock
from sot_tui.engine.limits import commands as limit_commands
from sot_tui.engine.mail.mail_service import MailService
from sot_tui.engine.merges import commands as merge_commands
from sot_tui.engine.notifications import NotificationServices
from sot_tui.engine.prompts import commands as prompt_commands
from sot_tui.engine.pulls import commands as pull_request_commands
from sot_tui.engine.pulls.polling import PullRequestPoller
from sot_tui.engine.refusal_log import RefusalLogRateLimiter
from sot_tui.engine.requests.pending import PendingRequests
from sot_tui.engine.rows.dialogs import TerminalDialogController
from sot_tui.engine.service_supervisor import ServiceSupervisor, wait_for_event
from sot_tui.engine.sessions.session_watch import SessionWatcher
from sot_tui.engine.system import free_memory, machine_setup, stay_awake
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.window_state_store import WindowStateStore
from sot_tui.fleet import snoozes
from sot_tui.fleet.merges import count_pending_merges
from sot_tui.fleet.values import EngineRole, Fleet
from sot_tui.session import ancestry
from sot_tui.wire.links import LinkStatus

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import TracebackType

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import TerminalUnavailable, TerminalViewer
    from sot_tui.engine.control.links import HubLink
    from sot_tui.engine.control.server import ControlServer
    from sot_tui.engine.prompts.dispatcher import PromptDispatcher
    from sot_tui.engine.rows.row_manager import RowManager

T = TypeVar("T")

HANDLER_MODULES = (
    door_commands,
    git_commands,
    history_commands,
    limit_commands,
    machine_setup,
    mail_commands,
    merge_commands,
    prompt_commands,
    pull_request_commands,
    row_commands,
    upkeep_commands,
)
"""Importing them registers the handler of every command."""
TICK_SECS = 2.0
"""The polling interval when there is no file event. The banner for a held lock is due after two seconds."""
LAST_SEEN_SECS = 60.0
"""How often the operator's `last_seen` is updated (as for rows, LIV-04)."""
_INHERITED_FIELDS = (
    "revision",
    "operator",
    "agents",
    "mail",
    "registry",
    "rows",
    "aside",
    "sessions",
    "links",
    "queues",
    "pull_requests",
    "merges",
)
"""The fleet fields that a new engine copies from the previous one."""


class Engine:
    """Runs the background services in this process, for one message folder. Use it as an async context manager."""

    def __init__(  # noqa: PLR0913  (dependencies, and overrides for tests)
        self,
        home: CommHome,
        environ: Mapping[str, str],
        *,
        read_only_reason: str = "",
        hosting: EngineWriteLock | None = None,
        last: Fleet | None = None,
        window: bool = True,
        reads_git: bool = False,
        tick_s: float = TICK_SECS,
        stamp_s: float = LAST_SEEN_SECS,
        why_not_user: Callable[[CommHome, int], str] = ancestry.explain_why_process_is_not_user,
    ) -> None:
        """Set up the engine without starting its services.

        `hosting` is the daemon lock, if the caller already has one. `window` says whether this process shows a
        dashboard; the user has a mail address only while some dashboard is open. With `reads_git`, the engine tracks
        the agents' git status for open dashboards.

        `last` is the final state of the previous engine, if this one replaces it. Those agents stay listed until the
        first scan, so that the selection in the dashboard does not move.
        """
        self._home, self._environ = home, environ
        self._tick_s = tick_s
        self._settings = config.SettingsFile(environ)
        doubt_secs = self.config.get_seconds("doubt_secs")
        initial = Fleet(
            home=home.path,
            host=_get_host_name(home, environ),
            doubt_secs=doubt_secs,
            user_home=paths.home_folder(environ),
            address_host=names.get_case_preserved_host_name(environ, home.procs),
        )
        initial = initial._replace(stance=EngineRole.VIEWER, stance_why="the engine has not begun yet")
        if last is not None:
            initial = initial._replace(**{name: getattr(last, name) for name in _INHERITED_FIELDS})
        self.core = EngineCore(home, environ, initial)
        self._polls_daemon_rows = False
        self.server: ControlServer | None = None
        """The control socket server, while its service runs."""
        self.serving = asyncio.Event()
        """Set while the control socket accepts requests."""
        self._link: HubLink | None = None
        self._window, self._why_not_user = window, why_not_user
        self.windows = 0
        """The number of the user's windows in other processes."""
        self._group = asyncio.TaskGroup()
        self._services = ServiceSupervisor(self._group, home.clock, self.core.apply_event)
        self._home_ready = asyncio.Event()
        self._hosting = hosting or EngineWriteLock(home, environ, read_only_reason)
        self._observer = RegistryAndLockReader(home)
        self._store = WindowStateStore(home, paths.tui_state_folder(environ))
        self._mailroom = MailService(home, environ, self._store)
        self._keeper = MailFolderInitializer(self.core, self._store, self._home_ready, tick_s)
        self._stamps = RegistryHeartbeatSender(self.core, self.config, self._mailroom, self._home_ready, stamp_s)
        self._scanner = MessageFolderScanner(
            self.core, self._observer, self._mailroom, self._home_ready, tick_s, self._check_settings_and_user_address
        )
        self._terminals = TerminalServices(
            self.core, self._scanner, self._stamps, self._hosting, self._register_terminals_with_server
        )
        self._requests = PendingRequests(self.core)
        dialogs = TerminalDialogController(home.clock)
        self._sessions = SessionWatcher(
            self.core, self._requests, self.config.get_str("agent_folders"), tick_s, dialogs, lambda: self.rows
        )
        self._prompts: PromptDispatcher | None = None
        self._reads_git, self.git = reads_git, GitStatusService(self.core)
        self.git.set_dashboard_open(watched=window)
        self._reviews = ReviewService(self.core, self.git, self._store)
        self._pull_requests = PullRequestPoller(self.core, self.git)
        running = RunningServices(
            lambda: self.rows,
            lambda: self._terminals.wakes,
            self._requests,
            self._get_prompt_dispatcher,
            self._terminals.forget_interrupted_turn,
            dialogs,
            self.git,
            self._reviews,
            self._pull_requests,
        )
        self._commands = CommandContext(
            self.core, self._observer, self._mailroom, self._store, running, self._terminals.pool.run
        )
        self._refusals = RefusalLogRateLimiter()
        from_phone = partial(self.run_command, origin=CommandOrigin(CommandOriginChannel.PHONE))
        self._notifying = NotificationServices(
            self.core, self._scanner.first_scan_done, from_phone, self._stamps.set_phone_answers_enabled, window=window
        )
        self.decisions = self._notifying.following_decisions

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        """Start all services, in dependency order."""
        await self._group.__aenter__()
        registry_lock.pop_holders_of_removed_stale_locks()  # discard those from before this engine started
        self._report_settings_warnings()
        marks = await self.core.run_in_thread("desk", lambda: snoozes.read_snoozes(self._home, self._environ))
        self.core.update_fleet(aside=marks.by_handle)
        if marks.error:
            self.core.apply_event(ServiceFailed("aside", marks.error, self._home.clock.now()))
        await self._try_to_become_main_engine()
        if self.fleet.stance is EngineRole.VIEWER:
            self._services.start("host", self._wait_to_become_main_engine)
        self._services.start("look", self._scanner.poll_registry)
        self._services.start("mail", self._scanner.count_unread_mail)
        self._services.start("watch", self._scanner.watch_for_file_changes)
        self._services.start("sessions", self._watch_agent_sessions)
        self._services.start("turns", self.core.turns.run)
        self._services.start("decisions", self._notifying.log_push_decisions)
        self._services.start("memory", free_memory.trim_heaps_periodically)
        if self._reads_git:
            self._services.start("git", self._track_git_status)
            self._services.start("pull requests", self._track_pull_requests)
        return self

    async def __aexit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        """Stop all services, and let a write in progress finish."""
        try:
            if self.server is not None:
                await self.server.drain()
            self._services.stop_all()
            await self._group.__aexit__(None, None, None)
            if self.fleet.stance is EngineRole.HOST:
                self.core.apply_event(LogOnlyEvent(EventTopic.ENGINE, "stopped"))
                with suppress(SotError):  # there is nowhere left to report it
                    await self._write_event_log()
            await self._reviews.close()
            self.git.pool.close()
            await self.core.close()
            await self._notifying.close()
            self._terminals.close()
            self._commands.close()
            if self._link is not None:
                self._link.close()
        finally:
            self._hosting.release()

    # -- the `engine.client.EngineClient` interface --------------------------------------------------------------------

    @property
    def fleet(self) -> Fleet:
        return self.core.fleet

    def now(self) -> float:
        """Return the engine's current time. Use it to compute the age of timestamps in the engine's state."""
        return self._home.clock.now()

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change to the agents' state; return a function that unsubscribes."""
        return self.core.subscribe_to_changes(changed)

    async def run_command(self, command: Command[T], origin: CommandOrigin = IN_PROCESS) -> T:
        """Run a command. The caller's permission to send it must already have been checked."""
        return await self._commands.copy_for_caller(origin).run_command(command)

    def log_refused_caller(self, action: str, origin: CommandOrigin, reason: str) -> None:
        """Log that a caller was refused. `action` is a command name, or describes what the caller tried."""
        if line := self._refusals.build_refusal_log_line(action, origin, reason, self._home.clock.monotonic()):
            self.core.apply_event(LogOnlyEvent(*line))

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Open a live view of an agent terminal (row). It connects to the terminal's process, bypassing the engine."""
        from sot_tui.engine.open_terminal import open_terminal_viewer  # noqa: PLC0415  (not needed to draw the first list)

        return await open_terminal_viewer(self._home.disk, self._environ, row, self._terminals.pool.run)

    # -- hosting -----------------------------------------------------------------------------------------------------

    async def _try_to_become_main_engine(self) -> None:
        """Try to take the daemon lock. On success, start the services that change files; otherwise run read-only."""
        await away.load_away_mode(self.core)
        role = await self.core.run_in_thread("registry", self._hosting.try_lock_and_decide_role)
        if role.role is EngineRole.HOST:  # before a window learns of the role and loads the drafts
            for event in await self.core.run_in_thread("desk", self._keeper.recover_after_folder_move):
                self.core.apply_event(event)
        self.core.apply_event(role)
        hosts = self.fleet.stance is EngineRole.HOST
        self._mailroom.read_only = self._store.read_only = not hosts
        if hosts:
            self._services.start("home", self._keeper.keep_mail_folder_initialized)
            self._services.start("log", self._write_event_log_forever)
            self._services.start("rows", self._terminals.supervise)
            self._services.start("wake", self._terminals.wake_agents_with_mail)
            self._services.start("dialogs", self._terminals.record_open_dialogs_in_registry)
            self._services.start("containers", self._terminals.track_container_conversations)
            self._services.start("doors", self._serve_hook_requests)
            self._services.start("prompts", self._deliver_prompts)
            self._services.start("merges", self._run_merge_queue)
            self._services.start("notices", self._notify_agents_of_new_mail)
            self._start_user_commands_if_configured()
            if sys.platform == "darwin":
                self._services.start("stay awake", partial(stay_awake.prevent_sleep_while_away, self.core))
            self._services.start("socket", self._serve_control_socket)
            self._services.start("link", self._maintain_hub_link)
            self._services.start("notify", self._notifying.receive_agent_hook_events)
            self._services.start("push", self._notifying.send_pushes_for_engine_events)
            self._services.start("answers", self._notifying.receive_phone_answers)
            if self._reads_git:
                self._services.start("reviews", self._reviews.end_reviews_of_removed_worktrees)
            self._set_open_dashboard_count(0)
            self._services.start("operator", self._stamps.send_user_heartbeats)
        if not (hosts and self._window):
            self._stamps.publish_configured_user_address()
        if not hosts:
            self._home_ready.set()
        if not hosts and not self._polls_daemon_rows:
            self._polls_daemon_rows = True
            self._services.start("rows elsewhere", partial(self._terminals.poll_daemon_terminals, self._tick_s))

    def _set_open_dashboard_count(self, count: int) -> None:
        """Record how many dashboards other processes have open. The user is present while any dashboard is open."""
        self.windows = count
        self._stamps.set_dashboard_open(bool(self._window or count))
        self.git.set_dashboard_open(watched=bool(self._window or count))

    async def _wait_to_become_main_engine(self, mark_healthy: Callable[[], None]) -> None:
        """While this engine is read-only, keep trying to take the daemon lock from the process that holds it.

        Once that succeeds, the services that write are started in this process.
        """
        while self.fleet.stance is EngineRole.VIEWER:
            await asyncio.sleep(HOST_TRY_SECS)
            await self._try_to_become_main_engine()
            mark_healthy()
        await asyncio.Event().wait()

    async def _write_event_log_forever(self, mark_healthy: Callable[[], None]) -> None:
        """Write new event log lines to the file. Lines that could not be written are retried."""
        self.core.log_pending.set()
        while True:
            await self.core.log_pending.wait()
            self.core.log_pending.clear()
            await self._write_event_log()
            mark_healthy()

    async def _write_event_log(self) -> None:
        lines = self.core.event_buffer.get_unwritten_lines()
        if lines:
            await self.core.run_in_thread(
                "log", lambda: event_log.append_to_event_log(self._home, self._environ, lines)
            )
            self.core.event_buffer.mark_lines_written_to_file(lines[-1].number)

    # -- services ------------------------------------------------------------------------------------------------------

    @property
    def config(self) -> config.Config:
        """The user's current settings."""
        return self._settings.config

    @property
    def rows(self) -> RowManager | None:
        """The manager of this machine's agent terminals, or None while their supervising service is not running."""
        return self._terminals.rows

    def _register_terminals_with_server(self, rows: RowManager) -> None:
        if self.server is not None:
            self.server.switch_to_new_terminal_manager(rows)

    async def _check_settings_and_user_address(self) -> None:
        if await self.core.run_in_thread("look", self._settings.reload_if_changed):
            self._apply_changed_settings()
        self._stamps.on_registry_scanned()

    def _apply_changed_settings(self) -> None:
        self.core.update_fleet(doubt_secs=self.config.get_seconds("doubt_secs"))
        self._report_settings_warnings()
        if self.fleet.stance is EngineRole.HOST:
            self._start_user_commands_if_configured()

    def _report_settings_warnings(self) -> None:
        """Replace the warnings shown about the user's settings with the current ones."""
        for failure in self.fleet.faults:
            if failure.duty.partition(",")[0] == "settings":
                self.core.apply_event(ServiceRecovered(failure.duty))
        for number, warning in enumerate(warnings := self.config.warnings, 1):
            # Each warning gets its own name, so that one does not replace another.
            name = "settings" if len(warnings) == 1 else f"settings, {number} of {len(warnings)}"
            self.core.apply_event(ServiceFailed(name, warning, self._home.clock.now()))

    def _start_user_commands_if_configured(self) -> None:
        if not self._services.is_started("your commands") and any(map(self.config.get_str, config.ON_CHANGE)):
            self._services.start("your commands", partial(self._terminals.run_on_change_commands, self._settings))

    async def _watch_agent_sessions(self, mark_healthy: Callable[[], None]) -> None:
        """Keep the list of agent sessions on this machine up to date, whichever terminal they run in."""
        await wait_for_event(self._scanner.first_scan_done, self._tick_s)
        await self._sessions.run(mark_healthy)

    async def _track_git_status(self, mark_healthy: Callable[[], None]) -> None:
        await self._scanner.first_scan_done.wait()
        await self.git.run(mark_healthy)

    async def _track_pull_requests(self, mark_healthy: Callable[[], None]) -> None:
        await self._scanner.first_scan_done.wait()
        await self._pull_requests.run(mark_healthy)

    async def _serve_hook_requests(self, mark_healthy: Callable[[], None]) -> None:
        """Accept requests from agents' hooks."""
        await self._terminals.loaded.wait()
        from sot_tui.engine.answers.hook_requests import HookRequestHandler  # noqa: PLC0415  (as above)
        from sot_tui.engine.answers.hook_socket import HookSocketServer  # noqa: PLC0415  (not needed to draw the first list)

        requests = HookRequestHandler(self.core, self._requests, self._sessions, lambda: self.rows)
        await HookSocketServer(self.core, requests, self._get_prompt_dispatcher().plugins).run(mark_healthy)

    def _get_prompt_dispatcher(self) -> PromptDispatcher:
        if self._prompts is None:
            from sot_tui.engine.prompts.dispatcher import PromptDispatcher  # noqa: PLC0415  (as above)

            self._prompts = PromptDispatcher(
                self.core,
                self._sessions,
                self._store,
                self._terminals.pool.run,
                self._terminals.forget_interrupted_turn,
            )
        return self._prompts

    async def _deliver_prompts(self, mark_healthy: Callable[[], None]) -> None:
        """Deliver the user's queued prompts to their agents."""
        rows = await self._terminals.wait_for_rows()
        await self._get_prompt_dispatcher().run(rows, mark_healthy)

    async def _run_merge_queue(self, mark_healthy: Callable[[], None]) -> None:
        """Run the queued git merges.

        Merging starts only after it is known which agents are working, so that it does not disturb them.
        """
        await self._commands.merges.load_and_requeue_interrupted()
        await self._terminals.checked.wait()
        if count_pending_merges(self.fleet.merges):
            await self._sessions.rescan_and_wait()
        await self._commands.merges.run(mark_healthy)

    async def _notify_agents_of_new_mail(self, mark_healthy: Callable[[], None]) -> None:
        """Announce new mail to the agents that cannot be woken by typing into their terminal."""
        await self._terminals.loaded.wait()
        from sot_tui.engine.sessions.mail_notices import MailNoticeService  # noqa: PLC0415  (as above)

        await MailNoticeService(self.core, self._sessions, self._terminals.wake_pool.run).run(mark_healthy)

    async def _serve_control_socket(self, mark_healthy: Callable[[], None]) -> None:
        """Accept requests on the control socket.

        It first waits for the agent terminals to load, because requests about mail addresses depend on them.
        """
        rows = await self._terminals.wait_for_rows()
        from sot_tui.engine.control.server import ControlServer, ControlServerConfig  # noqa: PLC0415  (as above; no client connects earlier)

        site = ControlServerConfig(
            self._home, self._environ, self.fleet.host, self._hosting.path, about.get_package_version()
        )
        server = ControlServer(
            site,
            rows,
            self,
            lambda message, good: self.core.apply_event(LogOnlyEvent(EventTopic.WIRE, message, good)),
            why_not_user=self._why_not_user,
            on_window_count=self._set_open_dashboard_count,
            link=lambda: LinkStatus() if self._link is None else self._link.status(),
            own_window=about.format_dashboard_client_name(self._home.procs.pid()) if self._window else "",
            show_notice=lambda message: self.core.apply_event(LogOnlyEvent(EventTopic.NOTICE, message)),
        )
        self.server = server

        def on_listening() -> None:
            self.serving.set()
            mark_healthy()

        try:
            await server.serve(on_listening)
        finally:
            self._set_open_dashboard_count(0)
            self.serving.clear()
            self.server = None
            server.close()

    async def _maintain_hub_link(self, mark_healthy: Callable[[], None]) -> None:
        """Stay connected to the machine that relays mail (the hub), and deliver the mail that arrives from it.

        The connection is made only if this machine needs one.
        """
        await self._scanner.wait_briefly_for_first_scan()
        from sot_tui.engine.control.links import HubLink  # noqa: PLC0415  (not needed to draw the first list)

        if self._link is None:
            self._link = HubLink(
                self._home,
                self._environ,
                self.fleet.host,
                lambda message, good: self.core.apply_event(LogOnlyEvent(EventTopic.WIRE, message, good)),
                lambda message: self.core.apply_event(ServiceFailed("link", message, self._home.clock.now())),
            )
        await self._link.maintain_link(mark_healthy)


def _get_host_name(home: CommHome, environ: Mapping[str, str]) -> str:
    try:
        return names.get_configured_host_name(environ, home.procs)
    except SotError:
        return ""  # the operator service reports the error
