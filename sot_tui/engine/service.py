"""The engine: takes its role, serves its socket and starts the features' services. Shared state is in `core`.

Every read and write runs in a named thread; the event loop does no disk I/O. An engine without the daemon lock only
reads, and writes nothing at all.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial
from typing import Self
lazy from types import TracebackType

from msgspec.structs import astuple

from sot_tui.base import about, config, paths
from sot_tui.base.errors import SotError
from sot_tui.client import start_lock
from sot_tui.client.links import LinkStatus
from sot_tui.comm import names, registry_lock
from sot_tui.engine import event_log, refreshing
from sot_tui.engine.answers import away, commands as answer_commands, identical, services as answer_services
from sot_tui.engine.checks import commands as check_commands
from sot_tui.engine.checks.absence import AbsenceTracker
from sot_tui.engine.client import IN_PROCESS, Command, CommandOrigin, EventTopic, TerminalUnavailable, TerminalViewer
from sot_tui.engine.comm import commands as home_commands
from sot_tui.engine.comm.heartbeats import RegistryHeartbeatSender
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.comm.initializer import MailFolderInitializer
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.core import LAST_SEEN_SECS, TICK_SECS, EngineCore, EngineOptions
from sot_tui.engine.daemon.hosting import TAKE_OVER_RETRY_SECS, EngineWriteLock
from sot_tui.engine.features import SERVICES
from sot_tui.engine.fleet_events import ServiceFailed, ServiceRecovered
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.history import index_upkeep, service as history_commands
from sot_tui.engine.lifecycle import commands as lifecycle_commands, task_mail
from sot_tui.engine.limits import continuing as limit_commands
from sot_tui.engine.mail import commands as mail_commands
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.merges import commands as merge_commands, send_back, unblocking
from sot_tui.engine.notify import services as notifications
from sot_tui.engine.planned import commands as planned_commands, proposals, stay_awake
from sot_tui.engine.prompts import (
    attaching,
    commands as prompt_commands,
    completions as prompt_completions,
    prompt_intake,
    waiting_prompts,
)
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.pulls import commands as pull_request_commands
from sot_tui.engine.reviews import commands as git_commands
from sot_tui.engine.servers import receiving as server_receiving, sending as server_sending
from sot_tui.engine.service_supervisor import ServiceSupervisor, wait_for_event
from sot_tui.engine.system import free_memory, machine_setup, priority
from sot_tui.engine.terminals import commands as row_commands
from sot_tui.engine.terminals.colours import commands as colour_commands
from sot_tui.engine.terminals.recognition import service as recognition
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.turns import on_change, turn_numbers
from sot_tui.fleet import snoozes
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.identity import ancestry
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.control_socket.server import ControlServer, ControlServerConfig
lazy from sot_tui.engine.mail.hub_link import HubLink
lazy from sot_tui.engine.terminals.open_terminal import open_terminal_viewer
lazy from sot_tui.engine.terminals.row_manager import RowManager

FEATURES = (
    attaching,
    check_commands,
    answer_commands,
    answer_services,
    free_memory,
    priority,
    git_commands,
    history_commands,
    index_upkeep,
    home_commands,
    identical,
    lifecycle_commands,
    unblocking,
    limit_commands,
    machine_setup,
    mail_commands,
    merge_commands,
    send_back,
    notifications,
    on_change,
    planned_commands,
    prompt_commands,
    prompt_completions,
    prompt_intake,
    proposals,
    pull_request_commands,
    recognition,
    row_commands,
    server_receiving,
    server_sending,
    colour_commands,
    stay_awake,
    task_mail,
    turn_numbers,
    waiting_prompts,
)
"""Importing them registers every command's handler and every service."""
_INHERITED_FIELDS = (
    "revision",
    "operator",
    "registry_entries",
    "mail",
    "registry",
    "rows",
    "snoozes",
    "sessions",
    "session_links",
    "queues",
    "pull_requests",
    "merges",
    "planned_tasks",
    "checks",
    "started_tasks",
    "decisions",
    "reviews",
    "shell_landings",
    "offers",
    "missing_folders",
    "turns",
    "last_turn_number",
)
"""The fleet fields that a new engine copies from the previous one."""


class Engine:
    """Runs the background services in this process, for one message folder. Use it as an async context manager.

    On entry the engine tries to take the daemon lock. With the lock it is the host, and starts every service, the
    control socket and the link to the hub. Without it, only services that do not write are started. If another process
    holds the lock, the engine keeps trying, and starts the rest once it succeeds.
    """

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
        self._home = home
        self._environ = environ
        self._hosting = hosting or EngineWriteLock(home, environ, read_only_reason)
        initial = Fleet(
            home=home.path,
            host=_get_host_name(home, environ),
            user_home=paths.home_folder(environ),
            address_host=names.get_case_preserved_host_name(environ, home.procs),
        )
        initial = initial.replace(role=EngineRole.VIEWER, read_only_reason="the engine has not begun yet")
        if last is not None:
            initial = initial.replace(**{name: getattr(last, name) for name in _INHERITED_FIELDS})
        options = EngineOptions(self._hosting.path, window, reads_git, tick_s, stamp_s)
        core = self.core = EngineCore(home, environ, initial, options)
        core.update_fleet(doubt_secs=self.config.get_seconds("doubt_secs"))
        self.server: ControlServer | None = None
        """The control socket server, while its service runs."""
        self.serving = asyncio.Event()
        """Set while the control socket accepts requests."""
        self._link: HubLink | None = None
        self._window = window
        self._why_not_user = why_not_user
        self.windows = 0
        """The number of the user's windows in other processes."""
        self._group = asyncio.TaskGroup()
        self._services = ServiceSupervisor(self._group, home.clock, self.core.apply_event)
        self._refusals = event_log.RefusalLogRateLimiter()
        self._scanner = core.get(MessageFolderScanner)
        self._stamps = core.get(RegistryHeartbeatSender)
        self._scanner.after_scan.append(self._check_settings_and_user_address)
        self._terminals = core.get(TerminalServices)
        self._terminals.on_loaded.append(self._register_terminals_with_server)
        core.get(GitStatusService).set_dashboard_open(watched=window)

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        """Take a role, and start its services."""
        await self._group.__aenter__()
        registry_lock.pop_holders_of_removed_stale_locks()  # discard those from before this engine started
        self._report_settings_warnings()
        marks = await self.core.run_in_thread("storage", lambda: snoozes.read_snoozes(self._home, self._environ))
        self.core.update_fleet(snoozes=marks.by_handle)
        if marks.error:
            self.core.apply_event(ServiceFailed("aside", marks.error, self._home.clock.now()))
        await self._try_to_become_main_engine()
        if self.fleet.role is EngineRole.VIEWER:
            self._services.start("host", self._wait_to_become_main_engine)
        self._services.start("turns", self.core.turns.run)
        return self

    async def __aexit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        """Stop all services, and let a write in progress finish."""
        try:
            await self.core.get(PromptDispatcher).finish_deliveries()
            if self.server is not None:
                await self.server.drain()
            await self._services.stop_all()
            await self._group.__aexit__(None, None, None)
            if self.fleet.is_host:
                self.core.log_event(EventTopic.ENGINE, "stopped")
                with suppress(SotError):  # there is nowhere left to report it
                    await self._write_event_log()
            await self.core.close()
            if self._link is not None:
                self._link.close()
        finally:
            self._hosting.release()

    async def wait_until_loaded(self, secs: float) -> bool:
        """Wait until the fleet of a hosting engine holds the stored terminals, and return whether it does.

        Tasks, queues and merges are single files, whose reading begins at the same moment and ends earlier.
        """
        return await wait_for_event(self._terminals.loaded, secs)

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

    async def run_command[T](self, command: Command[T], origin: CommandOrigin = IN_PROCESS) -> T:
        """Run a command. The caller's permission to send it must already have been checked."""
        return await CommandContext(self.core, origin).run_command(command)

    async def refresh_fleet(self, changed_folders: Collection[str]) -> None:
        await refreshing.refresh_fleet(self.core, changed_folders)

    def keep_user_reachable(self) -> None:
        self._stamps.keep_user_reachable()

    def log_refused_caller(self, action: str, origin: CommandOrigin, reason: str) -> None:
        """Log that a caller was refused. `action` is a command name, or describes what the caller tried."""
        if line := self._refusals.build_refusal_log_line(action, origin, reason, self._home.clock.monotonic()):
            self.core.log_event(*astuple(line))

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Open a live view of a terminal. It connects to the terminal's process, bypassing the engine."""
        return await open_terminal_viewer(self._home.disk, self._environ, row, self.core.pool.run)

    # -- hosting -----------------------------------------------------------------------------------------------------

    async def _try_to_become_main_engine(self) -> None:
        """Try to take the daemon lock. On success, start the services that change files; otherwise run read-only."""
        await away.load_away_mode(self.core)
        role = await self.core.run_in_thread("registry", self._hosting.try_lock_and_decide_role)
        if role.role is EngineRole.HOST:  # before a window learns of the role and loads the drafts
            recover = self.core.get(MailFolderInitializer).recover_after_folder_move
            for event in await self.core.run_in_thread("storage", recover):
                self.core.apply_event(event)
        self.core.apply_event(role)
        hosts = self.fleet.is_host
        self.core.get(create_mail_service).read_only = self.core.get(open_user_store).read_only = not hosts
        self._start_due_services()
        if hosts:
            self._services.start("log", self._write_event_log_forever)
            self._services.start("socket", self._serve_control_socket)
            self._services.start("link", self._maintain_hub_link)
            self._set_open_dashboard_count(0)
        if not (hosts and self._window):
            self._stamps.publish_configured_user_address()
        if not hosts:
            if not self.core.home_ready.is_set():  # the first list must not show a task without its records
                await self._terminals.read_daemon_tasks()
            self.core.home_ready.set()
            start_lock.release()

    def _start_due_services(self) -> None:
        """Start the features' services that the engine's role and the settings call for, unless they run already."""
        may_write = self.fleet.is_host
        for name, service in sorted(SERVICES.items()):
            is_allowed = may_write or not service.writes
            if is_allowed and service.only_if(self.core) and not self._services.is_started(name):
                self._services.start(name, partial(service.run, self.core))

    def _set_open_dashboard_count(self, count: int) -> None:
        """Record how many dashboards other processes have open. The user is present while any dashboard is open."""
        self.windows = count
        self._stamps.set_dashboard_open(bool(self._window or count))
        self.core.get(AbsenceTracker).set_dashboard_open(is_open=bool(self._window or count))
        self.core.get(GitStatusService).set_dashboard_open(watched=bool(self._window or count))

    async def _wait_to_become_main_engine(self, mark_healthy: Callable[[], None]) -> None:
        """While this engine is read-only, keep trying to take the daemon lock from the process that holds it.

        Once that succeeds, the services that write are started in this process.
        """
        while self.fleet.role is EngineRole.VIEWER:
            await asyncio.sleep(TAKE_OVER_RETRY_SECS)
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
            await self.core.run_in_thread("log", event_log.append_to_event_log, self._home, self._environ, lines)
            self.core.event_buffer.mark_lines_written_to_file(lines[-1].number)

    # -- services ------------------------------------------------------------------------------------------------------

    @property
    def config(self) -> config.Config:
        """The user's current settings."""
        return self.core.settings.config

    @property
    def rows(self) -> RowManager | None:
        """The manager of this machine's agent terminals, or None while their supervising service is not running."""
        return self._terminals.rows

    def _register_terminals_with_server(self, rows: RowManager) -> None:
        if self.server is not None:
            self.server.switch_to_new_terminal_manager(rows)

    async def _check_settings_and_user_address(self) -> None:
        if await self.core.run_in_thread("look", self.core.settings.reload_if_changed):
            self._apply_changed_settings()
        self._stamps.on_registry_scanned()

    def get_last_service_error(self, name: str) -> str:
        return self._services.last_errors.get(name, "")

    def _apply_changed_settings(self) -> None:
        self.core.update_fleet(doubt_secs=self.config.get_seconds("doubt_secs"))
        self._report_settings_warnings()
        self._start_due_services()

    def _report_settings_warnings(self) -> None:
        """Replace the warnings shown about the user's settings with the current ones."""
        for failure in self.fleet.service_failures:
            if failure.service.partition(",")[0] == "settings":
                self.core.apply_event(ServiceRecovered(failure.service))
        warnings = self.config.warnings
        for number, warning in enumerate(warnings, 1):
            # Each warning gets its own name, so that one does not replace another.
            name = "settings" if len(warnings) == 1 else f"settings, {number} of {len(warnings)}"
            self.core.apply_event(ServiceFailed(name, warning, self._home.clock.now()))

    async def _serve_control_socket(self, mark_healthy: Callable[[], None]) -> None:
        """Accept requests on the control socket.

        It first waits for the agent terminals to load, because requests about mail addresses depend on them.
        """
        rows = await self._terminals.wait_for_rows()
        site = ControlServerConfig(
            self._home, self._environ, self.fleet.host, self._hosting.path, about.get_package_version()
        )
        server = ControlServer(
            site,
            rows,
            self,
            lambda message, succeeded: self.core.log_event(EventTopic.WIRE, message, succeeded),
            why_not_user=self._why_not_user,
            on_window_count=self._set_open_dashboard_count,
            link=lambda: LinkStatus() if self._link is None else self._link.status(),
            own_window=about.format_dashboard_client_name(self._home.procs.pid()) if self._window else "",
            show_notice=lambda message: self.core.log_event(EventTopic.NOTICE, message),
        )
        self.server = server

        def on_listening() -> None:
            self.serving.set()
            start_lock.release()
            mark_healthy()

        try:
            await server.serve(on_listening)
        finally:
            start_lock.release()  # also if it could not listen
            self._set_open_dashboard_count(0)
            self.serving.clear()
            self.server = None
            server.close()

    async def _maintain_hub_link(self, mark_healthy: Callable[[], None]) -> None:
        """Stay connected to the hub, and deliver the mail that arrives from it.

        The connection is made only if this machine needs one.
        """
        await self._scanner.wait_briefly_for_first_scan()
        if self._link is None:
            self._link = HubLink(
                self._home,
                self._environ,
                self.fleet.host,
                lambda message, succeeded: self.core.log_event(EventTopic.WIRE, message, succeeded),
                lambda message: self.core.apply_event(ServiceFailed("link", message, self._home.clock.now())),
            )
        await self._link.maintain_link(mark_healthy)


def _get_host_name(home: CommHome, environ: Mapping[str, str]) -> str:
    try:
        return names.get_configured_host_name(environ, home.procs)
    except SotError:
        return ""  # the operator service reports the error
