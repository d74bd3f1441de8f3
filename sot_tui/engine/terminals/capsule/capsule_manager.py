"""Starts, monitors, restarts and stops the capsule that owns each terminal.

Capsules outlive the engine, which reconnects to them at startup. Each is polled over its socket every two seconds, and
immediately when the socket closes. An agent counts as ended only when its `run.json` says so. A capsule that disappears
without recording that has crashed, and is restarted with backoff up to a limit. A live capsule that does not respond is
marked unreachable and never replaced. An agent that a program other than sot-tui started is marked `FOREIGN` and left
alone. See docs/reference/socket.md.
"""

import asyncio
import secrets
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

from sot_tui.agents import catalog
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.base import paths
from sot_tui.base.clock import format_age
from sot_tui.base.errors import RefusedError, UnreadableError, describe_error
from sot_tui.engine.service_supervisor import poll_until
from sot_tui.engine.terminals import last_screen, last_session, launch
from sot_tui.engine.terminals.capsule import capsule_start, orphans, run_folder
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable, CapsuleVersionMismatch
from sot_tui.engine.terminals.environment import agent_environment, agent_shell, environment_origin
from sot_tui.engine.terminals.environment.terminal_environment import TerminalEnvironments, mark_additions
from sot_tui.engine.terminals.row import (
    FINAL_PHASES,
    NewTerminalSpec,
    Row,
    TerminalPhase,
    TerminalRequestRefused,
    generate_run_id,
)
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.environment.kept_environment import RestoredEnvironment
lazy from sot_tui.engine.terminals.row_table import ManagedTerminal, RowTable

RESPONSE_TIMEOUT_SECS = 2.0
"""Timeout for a capsule's response."""
CRASH_PAUSES = (1.0, 3.0, 7.0, 15.0, 30.0)
"""Seconds before each successive restart of a crashed capsule (docs/reference/socket.md)."""
CRASH_WINDOW_SECS = 60.0
"""The period over which crashes are counted against the restart limit."""
STOP_TIMEOUT_SECS = 20.0
"""Timeout for a stopped run's exit to be on disk: the capsule's signal escalation plus a margin."""
_LONG_AGO_SECS = 60.0
"""An exit noticed later than this (for example because no engine was running) is logged with its age."""
EXIT_POLL_SECS = 0.2
"""Poll interval after a capsule's socket has closed. The capsule writes the run's exit to disk before it quits."""
_FAILED_POLLS_LIMIT = 2
"""How many polls in a row must fail before a capsule counts as crashed. One may only mean that it is exiting."""

_PHASES = {
    "starting": TerminalPhase.STARTING,
    "ready": TerminalPhase.READY,
    "ending": TerminalPhase.ENDING,
    "ended": TerminalPhase.ENDING,
}
"""A terminal's phase for each phase that its capsule reports. Only `run.json` can make it `ENDED`."""


class CapsuleManager:
    """Manages the processes that host agent terminals (capsules). It never adds, saves or removes a terminal."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        engine_info: agent_environment.EngineLocations,
        table: RowTable,
        *,
        blocking: ThreadRunner,
        starting: ThreadRunner,
        log: Callable[[str, bool], None],
    ) -> None:
        """`blocking` and `starting` both run a function in a thread.

        `blocking` is for disk operations, and `starting` is for starting a capsule.
        """
        self.crash_pauses: tuple[float, ...] = CRASH_PAUSES
        self.end_secs = STOP_TIMEOUT_SECS
        """Timeout for stopping a run."""
        self.on_connected: Callable[[str, CapsuleClient], None] = lambda _row, _client: None
        """Called with the row id and the client whenever a capsule connection is opened."""
        self._home = home
        self._table = table
        self._environ = dict(environ)
        self._environments = TerminalEnvironments(home, self._environ)
        self.engine_info = engine_info
        self._blocking = blocking
        self._starting = starting
        self._log = log

    # -- starting ------------------------------------------------------------------------------------------------------

    async def resolve_agent_environment(self, caller_pid: int) -> Mapping[str, str]:
        return await self._starting(environment_origin.resolve_agent_environment, self._home, self._environ, caller_pid)

    async def restore_environment(
        self, managed: ManagedTerminal, caller_pid: int = 0, *, by_user: bool = False
    ) -> RestoredEnvironment:
        """Return the environment that a terminal's agent had, with what is missing from it."""
        restore = partial(self._environments.restore, managed.row, managed.environ, caller_pid, by_user=by_user)
        return await self._starting(restore)

    async def require_environment(self, managed: ManagedTerminal, caller_pid: int = 0) -> Mapping[str, str]:
        """Return the environment for a process that works for a terminal's agent. Raises RefusedError."""
        restored = await self.restore_environment(managed, caller_pid)
        if obstacle := restored.describe_obstacle():
            raise RefusedError(f"run {managed.row.label} again first: {obstacle}")
        return restored.environ

    async def require_conversation_environment(
        self, agent: str, conversation: str, folder: str, caller_pid: int
    ) -> Mapping[str, str]:
        """Return the environment in which the user resumes or forks a past conversation. Raises RefusedError."""
        running = [managed.environ for managed in self._table.by_id.values()]
        restore = partial(self._environments.restore_for_conversation, agent, conversation, folder, caller_pid, running)
        try:
            restored = await self._starting(restore)
        except (UnreadableError, OSError) as error:
            raise RefusedError(f"Its account is not known: {describe_error(error)}") from error
        # The user has chosen this conversation from a shell in its project, so that shell's new values are meant.
        if obstacle := restored.replace(replaced=()).describe_obstacle():
            advice = ". Export that in the project's folder, and try again from there" if restored.missing else ""
            raise RefusedError(f"Not resumed: {obstacle}{advice}")
        return restored.environ

    def hold(self, managed: ManagedTerminal, obstacle: str) -> TerminalRequestRefused:
        """Leave an agent to the user, because it could come back with another account."""
        reason = f"held: {obstacle}"
        now = self._home.clock.now()
        self._table.update(
            managed, phase=TerminalPhase.TERMINAL, is_held=True, ended_at=now, crashed=False, last_session=None
        )
        self.record_terminal_error(managed, reason)
        return TerminalRequestRefused("capsule_spawn_failed", f"agent '{managed.row.slug}' is {reason}")

    async def read_shell(self, environ: Mapping[str, str], row: Row | NewTerminalSpec) -> agent_shell.AgentShell:
        return await self._starting(agent_shell.read_for_terminal, self._home, environ, row)

    async def start_capsule(
        self,
        managed: ManagedTerminal,
        *,
        resumes: bool,
        shell: agent_shell.AgentShell | None = None,
        is_chosen: bool = False,
    ) -> TerminalRequestRefused | None:
        """Start the process that owns an agent's terminal, and return the error if that fails.

        The caller holds the terminal's lock. With `is_chosen`, the user has chosen this environment, and later starts
        must match it.
        """
        row = managed.row
        self._table.update(managed, phase=TerminalPhase.STARTING, activation_error="", is_held=False, last_session=None)
        run = generate_run_id(self._home.clock.now(), secrets.token_bytes(10))
        columns, lines = capsule_start.choose_initial_terminal_size(managed.size)
        if not managed.environ:
            restored = await self.restore_environment(managed)
            if obstacle := restored.describe_obstacle():
                return self.hold(managed, obstacle)
            managed.environ = restored.environ
        if shell is None:
            shell = await self.read_shell(managed.environ, row)
        self._table.update(managed, notes=shell.notes)
        for note in shell.notes:
            self._log(f"agent '{row.slug}': {note}", False)
        try:
            prepared = await self._blocking(
                launch.prepare_launch, self._home, row, shell, self.engine_info, resumes=resumes
            )
            self._table.update(managed, loads_conversation=prepared.loads_conversation)
            request = capsule_start.CapsuleStartRequest(
                folder=paths.row_folder(self._environ, row.id),
                run=run,
                root=row.cwd,
                argv=prepared.argv,
                environ=mark_additions(prepared.environ, shell.variables.environ),
                columns=columns,
                lines=lines,
                resumes=resumes,
            )
            started = await self._starting(lambda: capsule_start.start_capsule_process(self._home.disk, request))
        except AgentUnavailable as unavailable:
            started = capsule_start.CapsuleStartFailure(str(unavailable))
        except OSError as error:
            path = error.filename or paths.daemon_state_folder(self._environ)
            started = capsule_start.CapsuleStartFailure(f"{path} cannot be used: {error.strerror}")
        if isinstance(started, capsule_start.CapsuleStartFailure):
            # If another capsule holds the row, an agent may still be running in it.
            phase = TerminalPhase.UNREACHABLE if started.row_locked else TerminalPhase.TERMINAL
            self._table.update(managed, phase=phase, activation_error=started.reason)
            return TerminalRequestRefused(
                "capsule_spawn_failed", f"capsule workspace could not be started: {started.reason}"
            )
        self._table.update(managed, run=run, ended="", ended_at=0.0, crashed=False, past=None)
        managed.failures = 0
        await self._fetch_status_and_update_terminal(managed)
        managed.poll_now.set()
        if is_chosen:  # after the start, which need not wait for the user's shell once more
            await self._record_environment(row, self._environments.record, shell.variables.environ)
        return None

    async def _record_environment(
        self, row: Row, record: Callable[[Row, Mapping[str, str]], None], environ: Mapping[str, str]
    ) -> None:
        try:
            await self._starting(record, row, environ)
        except OSError as error:
            self._log(f"agent '{row.slug}': its account could not be recorded: {describe_error(error)}", False)

    # -- monitoring ----------------------------------------------------------------------------------------------------

    async def reconnect_or_resume_agent(self, managed: ManagedTerminal) -> None:
        """At engine startup, reconnect to an agent that is still running, or restart one that was interrupted.

        An agent that has ended is not restarted.
        """
        async with managed.lock:
            folder = self.get_terminal_state_folder(managed)
            if self._table.by_id.get(managed.row.id) is not managed:
                return  # the row was removed in the meantime
            try:
                run = await self._blocking(lambda: run_folder.read_current_run_id(self._home.disk, folder))
            except UnreadableError as error:
                self._table.update(managed, phase=TerminalPhase.UNREACHABLE)
                self.record_terminal_error(managed, error.message)
                return
            if not run:
                return  # the agent was never started
            self._table.update(managed, run=run)
            if await self._ensure_connected(managed):
                has_responded = await self._fetch_status_and_update_terminal(managed)
                if has_responded and managed.status:
                    # Environments are never stored, so the running capsule is the only source for a restart.
                    managed.environ = await self._blocking(
                        environment_origin.read_capsule_environment, self._environ, managed.status.pid
                    )
                    await self._record_environment(managed.row, self._environments.record_if_unknown, managed.environ)
                return
            must_not_restart = await self._update_phase_from_run_record(managed)
            if must_not_restart:
                return
            # The capsule is gone, and recorded no exit.
            if managed.client is None and managed.row.phase is not TerminalPhase.FOREIGN:
                await self.start_capsule(managed, resumes=True)
                if not managed.row.is_held:
                    self._log(f"agent '{managed.row.slug}' stopped responding and was resumed", True)

    def record_terminal_error(self, managed: ManagedTerminal, message: str) -> None:
        """Store an error on the terminal and log it, unless it repeats the previous error."""
        if managed.row.activation_error != message:
            self._table.update(managed, activation_error=message)
            self._log(f"agent '{managed.row.slug}': {message}", False)

    async def poll_capsule_health(self, managed: ManagedTerminal) -> float | None:
        """Check a capsule once. If it has crashed, return the delay before its restart, else None."""
        async with managed.lock:
            is_over = managed.row.phase in FINAL_PHASES and managed.client is None
            if not managed.row.run or is_over:
                return None
            is_connected = await self._ensure_connected(managed)
            if is_connected and await self._fetch_status_and_update_terminal(managed):
                return None
            must_not_restart = await self._update_phase_from_run_record(managed)
            if must_not_restart:
                return None
            managed.failures += 1
            if managed.failures < _FAILED_POLLS_LIMIT:
                managed.poll_now.set()
                await asyncio.sleep(EXIT_POLL_SECS)
                return None
            folder = self.get_terminal_state_folder(managed)
            # A capsule that holds its lock is alive, and is never replaced.
            if await self._blocking(lambda: capsule_start.is_terminal_lock_held(self._home.disk, folder)):
                self._table.update(managed, phase=TerminalPhase.UNREACHABLE)
                return None
            return await self._handle_capsule_crash(managed)

    async def _handle_capsule_crash(self, managed: ManagedTerminal) -> float | None:
        """Record a crash. Return the delay before the restart, or None if the capsule has crashed too often."""
        now = self._home.clock.monotonic()
        while managed.crashes and now - managed.crashes[0] > CRASH_WINDOW_SECS:
            managed.crashes.popleft()
        if len(managed.crashes) >= len(self.crash_pauses):
            await self._give_up_restarting(managed)
            return None
        pause = self.crash_pauses[len(managed.crashes)]
        managed.crashes.append(now)
        self._table.update(managed, phase=TerminalPhase.UNREACHABLE)
        self._log(f"agent '{managed.row.slug}': its terminal process is gone; restarting in {pause:g} s", False)
        return pause

    async def _give_up_restarting(self, managed: ManagedTerminal) -> None:
        """Mark a terminal as crashed for good.

        That frees its address for another agent. Its own agent may have outlived the capsule, so it is stopped first.
        """
        home = self._home
        folder = self.get_terminal_state_folder(managed)
        orphan_error = await self._starting(
            lambda: orphans.stop_orphaned_agent(home.disk, home.clock, home.procs, folder)
        )
        if orphan_error:
            self._table.update(managed, phase=TerminalPhase.UNREACHABLE)
            self.record_terminal_error(managed, orphan_error)
            return
        reason = f"its terminal process crashed {len(managed.crashes)} times within {CRASH_WINDOW_SECS:g} s"
        self._table.update(
            managed,
            phase=TerminalPhase.TERMINAL,
            activation_error=reason,
            ended_at=self._home.clock.now(),
            crashed=True,
        )
        self._log(f"agent '{managed.row.slug}' will not be restarted: {reason}", False)

    async def restart_capsule(self, managed: ManagedTerminal) -> None:
        """Restart a crashed capsule, unless its terminal was started, ended or removed during the delay."""
        async with managed.lock:
            is_still_down = managed.row.phase is TerminalPhase.UNREACHABLE and managed.row.id in self._table.by_id
            if not is_still_down:
                return
            must_not_restart = await self._update_phase_from_run_record(managed)
            if not must_not_restart:
                await self.start_capsule(managed, resumes=True)

    async def _ensure_connected(self, managed: ManagedTerminal) -> bool:
        """Connect to the capsule unless already connected. Return whether there is a connection.

        If the process uses another protocol version, the terminal's phase is set to `FOREIGN` and it is left alone.
        """
        if managed.client is not None and not managed.client.closed.is_set():
            return True
        await self.disconnect(managed)
        socket_path = paths.capsule_socket_path(self.get_terminal_state_folder(managed))
        try:
            client = await CapsuleClient.open(socket_path, RESPONSE_TIMEOUT_SECS)
        except CapsuleVersionMismatch:
            self._table.update(managed, phase=TerminalPhase.FOREIGN)
            return False
        except CapsuleUnreachable:
            return False
        managed.client = client
        client.on_closed(managed.poll_now.set)
        self.on_connected(managed.row.id, client)
        return True

    async def _fetch_status_and_update_terminal(self, managed: ManagedTerminal) -> bool:
        """Fetch the capsule's status, and update the terminal's lifecycle state from it.

        Return whether the process responded.
        """
        is_connected = await self._ensure_connected(managed)
        if not is_connected or managed.client is None:
            return False
        try:
            status = await managed.client.fetch_terminal_status()
        except CapsuleUnreachable:
            await self.disconnect(managed)
            return False
        managed.status = status
        managed.failures = 0
        self._table.update(managed, phase=_PHASES.get(status.phase, TerminalPhase.UNREACHABLE), run=status.run)
        return True

    async def _update_phase_from_run_record(self, managed: ManagedTerminal) -> bool:
        """Update an agent terminal's state from its `run.json`. Return True if the agent must not be restarted.

        It must not be restarted if it has ended, if a program other than sot-tui started it, or if the file is
        unreadable.
        """
        row = managed.row
        folder = paths.row_folder(self._environ, row.id)
        try:
            record = await self._blocking(lambda: run_folder.read_run_record(self._home.disk, folder, row.run))
        except UnreadableError as error:  # the run may or may not have ended: start and stop nothing on a guess
            self._table.update(managed, phase=TerminalPhase.UNREACHABLE)
            self.record_terminal_error(managed, error.message)
            return True
        if record is None:
            self._table.update(managed, phase=TerminalPhase.FOREIGN)
            return True
        has_unexplained_failure = bool(record.exit) and not record.reason
        if has_unexplained_failure and await self._blocking(lambda: self._was_trust_declined(row, folder)):
            record = record.replace(reason="the folder was not trusted")
        if _has_user_quit_agent(row, record):
            record = record.replace(reason=ENDED_BY_USER)
        if record.ended is None:
            return row.phase is TerminalPhase.FOREIGN
        description = record.exit_description
        if row.phase is not TerminalPhase.ENDED:
            # The mark is on disk, so that an exit is logged once and not again by every later engine.
            mark_reported = partial(run_folder.mark_agent_exit_reported, self._home.disk, folder, record)
            is_first_report = await self._blocking(mark_reported)
            if is_first_report:
                ago = self._home.clock.now() - record.ended
                when = f", {format_age(ago)} ago" if ago >= _LONG_AGO_SECS else ""
                self._log(f"agent '{row.slug}' has ended: {description}{when}", True)
        crashed = _has_crashed(row, record)
        if record.reason == last_session.REASON and not managed.row.last_session:
            session = await self._blocking(lambda: last_session.read(self._home.disk, folder, row.run))
            self._table.update(managed, last_session=session)
        self._table.update(
            managed,
            phase=TerminalPhase.ENDED,
            ended=description,
            activation_error="",
            is_held=False,
            ended_at=record.ended,
            crashed=crashed,
        )
        managed.status = None
        return True

    def _was_trust_declined(self, row: Row, folder: str) -> bool:
        """Return whether an ended agent's last screen says that the user declined to trust its folder. Blocks."""
        message = catalog.get_agent_definition(row.agent).untrusted_exit_text
        if not message:
            return False
        try:
            screen = last_screen.read_last_screen(self._home.disk, run_folder.run_folder_path(folder, row.run))
        except UnreadableError:
            return False
        text = "".join(read_screen_lines(screen)) if screen else ""
        return message.replace(" ", "") in text.replace(" ", "")  # a line may wrap anywhere in the sentence

    # -- stopping ------------------------------------------------------------------------------------------------------

    async def stop_agent_and_verify_exit(self, managed: ManagedTerminal, reason: str) -> str:
        """Stop a terminal's agent and verify that it has exited. Return an error message, or "" on success.

        The caller holds the terminal's lock.
        """
        if not managed.row.run:  # not polled yet, or never started
            try:
                run = await self._blocking(
                    lambda: run_folder.read_current_run_id(self._home.disk, self.get_terminal_state_folder(managed))
                )
            except UnreadableError as unreadable:
                return unreadable.message
            if not run and managed.row.phase is TerminalPhase.STOPPED:
                return ""
            self._table.update(managed, run=run)
        if managed.row.phase is TerminalPhase.FOREIGN:
            return "its run belongs to another implementation"
        deadline = self._home.clock.monotonic() + self.end_secs
        await self._ask_capsule_to_stop(managed, reason)
        secs = deadline - self._home.clock.monotonic()
        try:
            has_exited = await poll_until(
                self._home.clock, lambda: self._check_for_capsule_exit(managed), secs, EXIT_POLL_SECS
            )
        except OSError as error:
            return f"whether its terminal process runs is not known: {error.strerror}"
        if not has_exited:
            managed.poll_now.set()
            has_responded = await self._fetch_status_and_update_terminal(managed)
            status = managed.status if has_responded else None
            if status is not None and status.fault:
                return f"its terminal process does not end: {status.fault}"
            return "its terminal process does not end"
        await self.disconnect(managed)
        if managed.row.phase is TerminalPhase.ENDED:
            return ""
        # The capsule was killed before recording an exit, so the agent may have outlived it.
        return await self._stop_orphaned_agent(managed, reason)

    async def _ask_capsule_to_stop(self, managed: ManagedTerminal, reason: str) -> None:
        """Ask the capsule to stop its agent, and wait for the connection to close. The caller verifies the exit."""
        is_connected = await self._ensure_connected(managed)
        if not is_connected or managed.client is None:
            return
        self._table.update(managed, phase=TerminalPhase.ENDING)
        with suppress(CapsuleUnreachable, TimeoutError):
            await managed.client.request_agent_stop(reason)
            async with asyncio.timeout(self.end_secs):
                await managed.client.closed.wait()

    async def _stop_orphaned_agent(self, managed: ManagedTerminal, reason: str) -> str:
        """Stop an agent whose capsule is gone, and record its exit. Return an error message, or "" on success."""
        home = self._home
        folder = self.get_terminal_state_folder(managed)
        error = await self._starting(
            lambda: orphans.stop_orphan_and_record_exit(home.disk, home.clock, home.procs, folder, reason)
        )
        if error:
            managed.poll_now.set()
            return error
        self._table.update(managed, phase=TerminalPhase.ENDED, ended=reason, activation_error="", is_held=False)
        return ""

    async def _check_for_capsule_exit(self, managed: ManagedTerminal) -> bool:
        """Return whether the capsule has exited. If so, update the terminal's phase from its `run.json`.

        The lock file tells, because a capsule holds the terminal's lock for as long as it lives.
        """
        folder = self.get_terminal_state_folder(managed)
        if await self._blocking(lambda: capsule_start.is_terminal_lock_held(self._home.disk, folder)):
            return False
        await self._update_phase_from_run_record(managed)
        return True

    async def disconnect(self, managed: ManagedTerminal) -> None:
        client = managed.client
        managed.client = None
        managed.status = None
        if client is not None:
            await client.close()

    def get_terminal_state_folder(self, managed: ManagedTerminal) -> str:
        return paths.row_folder(self._environ, managed.row.id)


def _was_interrupted(record: run_folder.AgentRunRecord) -> bool:
    # A program that catches a signal conventionally exits with 128 plus its number.
    return record.signal == signal.SIGINT or record.exit == 128 + signal.SIGINT


def _has_user_quit_agent(row: Row, record: run_folder.AgentRunRecord) -> bool:
    """Return whether the user has ended an agent in its own terminal, as with `/exit`, Ctrl+C or Ctrl+D.

    A clean exit alone does not tell, because some agents also exit with 0 when the machine shuts down.
    """
    if record.reason or not record.ended_after_key or row.agent == catalog.SHELL.key:
        return False
    return record.exit == 0 or _was_interrupted(record)


def _has_crashed(row: Row, record: run_folder.AgentRunRecord) -> bool:
    """Return whether an ended run failed, without having been stopped by us or by Ctrl+C."""
    if record.reason or _was_interrupted(record):
        return False
    if record.signal:
        return True
    # A shell exits with the status of its last command, so a non-zero status is not a crash.
    is_shell = row.agent == catalog.SHELL.key and not row.command
    return bool(record.exit) and not is_shell
