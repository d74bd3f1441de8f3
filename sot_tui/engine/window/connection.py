"""Connects a dashboard window to an engine, across the boundary between the UI thread and the engine thread.

The engine thread has its own event loop. It runs either the engine itself or the client of another process's engine
(`host_or_client.py`), and it never waits for the UI thread. Only immutable values pass between the threads: commands,
results and fleets. Use an `EngineConnection` from the UI loop only.
"""

import asyncio
import os
import threading
from collections.abc import Callable, Coroutine, Mapping
from contextlib import closing, suppress
from importlib import import_module
from typing import NoReturn, Self

from sot_tui.base import about, config
from sot_tui.base.errors import RefusedError
from sot_tui.client import start_lock, waiting
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.steady_loop import SteadyEventLoop
from sot_tui.fleet import from_registry
from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import Command, TerminalUnavailable, TerminalViewer
lazy from sot_tui.engine.daemon import build_switch, installed_build, restart
lazy from sot_tui.engine.service import Engine
lazy from sot_tui.engine.terminals.open_terminal import open_terminal_viewer
lazy from sot_tui.engine.window.host_or_client import EngineProvider, Transport
lazy from sot_tui.engine.window.socket_client import EngineSocketClient
lazy from sot_tui.fleet.reading import scan
lazy from sot_tui.identity import user_check

CLOSE_SECS = 25.0
"""How long a closing dashboard waits for its engine. The bounded steps of a normal stop add up to less."""
_JOIN_SECS = 5.0
REFRESH_SECS = 1.0
"""The fleet is also copied this often, because its "last read" times change without a notification."""

_NO_ENGINE = "no background service runs"
_START_LOCK_VARIABLE = "SOT_TUI_START_LOCK"
"""The descriptor of the start lock, which a restarting dashboard holds so that commands wait for its engine."""


def take_over_from_previous_build() -> None:
    """In a dashboard that has restarted, adopt what the process still has. Call it before starting any program."""
    installed_build.reap_inherited_children()
    with suppress(KeyError, ValueError, OSError):
        descriptor = int(os.environ.pop(_START_LOCK_VARIABLE))
        os.set_inheritable(descriptor, False)
        start_lock.adopt(descriptor)


def restart_after_early_upgrade() -> None:
    """After a crash during the start, become the new build if an upgrade was the cause. Otherwise return."""
    installed_build.restart_if_replaced()


class EngineConnection:
    """A dashboard's connection to the engine; implements `engine.client.EngineClient`.

    It can be used before an engine is available. Commands wait for one, and are held back while it does not answer.
    No deadline ends that wait, but the user can.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        *,
        readonly: bool = False,
        why_not_user: Callable[[CommHome, int], str] | None = None,
    ) -> None:
        """Set up the connection without starting it.

        Tests can pass `why_not_user` to replace the check that the user, not an agent, started a dashboard.
        """
        self._home = home
        self._environ = environ
        self._readonly = readonly
        self._why_not_user = why_not_user
        self.fleet = Fleet(home=home.path)
        """The newest fleet. It is replaced only between callbacks of the UI loop, never during one."""
        self.parting_message = ""
        """The message to print after `close`, such as whether the user's agents keep running."""
        self.upgrade_news: str | None = None
        """After `wait_ready`: what was done about an older daemon, if there was one."""
        self.is_restarting = False
        """Set this before `close` if `exec_new_build` follows. No daemon is then started in this engine's place."""
        self._start_lock: int | None = None
        self.ended: asyncio.Future[None] | None = None
        """After `start`: done when the connection was closed, or its engine has crashed."""
        self._ui_loop = asyncio.get_running_loop()
        self._listeners: list[Callable[[], None]] = []
        self._pool = GrowingThreadPool("window", 4)
        self._refresh_timer: asyncio.TimerHandle | None = None
        self._closed = False
        self._preview: Fleet | None = None
        # Written by the engine thread, read by both.
        self._transport: Transport | None = None
        """The current engine, or the client of another process's. The UI thread may use only its `fleet`."""
        self._provider: EngineProvider | None = None
        self._waiting_for = ""
        """What this window waits for while it has no transport, once that has taken a while."""
        self._notified = False
        # Used on the engine thread only.
        self._loop = SteadyEventLoop()
        self._settled = asyncio.Event()
        """Set once the first engine is available, or it is clear that none will be."""
        self._is_connected = False
        self._held: list[asyncio.Future[str]] = []
        """One for each command that is held back. Its result is why the command is refused, or "" to send it."""
        self._may_wait = True
        """False once the dashboard must exit, whether or not its engine answers."""
        self._closing = asyncio.Event()
        self._released = asyncio.Event()
        """Set by `close` once the engine has stopped, which ends the thread's event loop."""
        self._finished = False
        self._unsubscribe: Callable[[], None] = lambda: None
        self._thread = threading.Thread(target=self._run_engine_event_loop, name="sot-engine", daemon=True)

    # -- the UI thread -----------------------------------------------------------------------------------------------

    async def preload_agents_from_registry(self) -> bool:
        """Read the agents from the registry, so that the dashboard can list them while the engine is still starting.

        Return whether they were loaded.
        """
        if not self._readonly:
            home = self._home
            environ = self._environ
            self._preview = await self._pool.run(
                lambda: from_registry.build_startup_agent_snapshot(home, environ, config.load_config(environ))
            )
        if self._preview is not None:
            self.fleet = self._preview
            self._call_listeners()
        return self._preview is not None

    async def preload_external_agent_sessions(self) -> bool:
        """Add the agents that run outside sot-tui to the list shown during startup. Return whether any were found."""

        def read_sessions() -> Fleet | None:
            return scan.add_external_agents_to_startup_snapshot(self._home, self._environ, self._preview)

        if self._readonly:
            return False
        preview = await self._pool.run(read_sessions)
        if preview is None:
            return False
        self.fleet = self._preview = preview
        self._call_listeners()
        return True

    def start(self) -> asyncio.Future[None]:
        """Start the engine thread if it is not running yet. Return a future that completes when the engine stops."""
        if self.ended is None:
            self._thread.start()
            self.ended = self._submit_to_engine_thread(self._run_engine())
            self._refresh_fleet_periodically()
        return self.ended

    async def wait_ready(self) -> None:
        """Wait until an engine is available, or it is clear that none will be."""
        await self._submit_to_engine_thread(self._settled.wait())

    async def close(self) -> None:
        """Disconnect from the engine. If it runs in this process, stop it and let another process take over.

        If the engine crashed, raises the error that caused it. If it does not stop in time, it is left running, and the
        process must exit: that frees the lock, and every stored step survives a kill.
        """
        if self._closed:
            return
        self._closed = True
        if self.ended is None:
            self._loop.close()
            self._pool.close()
            return
        if self.is_restarting and self._provider:
            self._provider.is_restarting = True
            self._start_lock = None if self._readonly else start_lock.try_acquire(self._environ)
        self._loop.call_soon_threadsafe(self._closing.set)
        if self._refresh_timer is not None:
            self._refresh_timer.cancel()
        with closing(self._pool):
            await asyncio.wait([self.ended], timeout=CLOSE_SECS)
            if not self.ended.done():
                self.parting_message = self._provider.describe_unfinished_exit() if self._provider else ""
                return
            self._loop.call_soon_threadsafe(self._released.set)
            await self._pool.run(lambda: self._thread.join(_JOIN_SECS))
            self.ended.result()

    async def wait_for_new_build(self, can_close: Callable[[], bool]) -> None:
        """Return once a new build is installed, the engine lets this dashboard move to it, and `can_close()`."""
        rule = build_switch.SwitchRule(self._home.clock)

        def can_restart() -> bool:
            transport = self._find_answering_transport()
            if transport is None or self._is_window_of_engine_that_moves_first(transport):
                return False
            if isinstance(transport, Engine) and transport.fleet.is_host and not rule.allows_switch(transport):
                return False
            return can_close()

        await installed_build.wait_for_new_build(can_restart)

    def _is_window_of_engine_that_moves_first(self, transport: Transport) -> bool:
        """A window that moved before its engine would be read-only until that follows, which can take minutes."""
        return isinstance(transport, EngineSocketClient) and transport.engine_installation == about.INSTALLATION

    def exec_new_build(self, variables: Mapping[str, str]) -> NoReturn:
        """After `close`, replace this process with the installed build, adding to its environment. Raises OSError."""
        environ = {**self._environ, **variables}
        if self._start_lock is not None:
            os.set_inheritable(self._start_lock, True)
            environ[_START_LOCK_VARIABLE] = str(self._start_lock)
        installed_build.exec_installed_build(environ)

    async def __aenter__(self) -> Self:
        """Start the engine thread, and wait until an engine is available."""
        self.start()
        await self.wait_ready()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def now(self) -> float:
        """Return the engine's current time. Use it to compute the age of timestamps in the engine's state."""
        return self._home.clock.now()

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` when the agents' state visibly changes. Return a function that unsubscribes.

        Several changes may result in one call.
        """
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    async def run_command[T](self, command: Command[T]) -> T:
        """Run a command and return its result."""
        return await self._submit_to_engine_thread(self._send_command(command))

    def cancel_waiting(self, *, for_good: bool = False) -> None:
        """End the commands that wait for an engine which does not answer. With `for_good`, later ones too."""
        with suppress(RuntimeError):  # the engine has stopped
            self._loop.call_soon_threadsafe(self._cancel_waiting_commands, for_good)

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Open a live view of a terminal. It talks to the terminal's own process, not to the engine."""
        await self.wait_ready()
        return await open_terminal_viewer(self._home.disk, self._environ, row, self._pool.run)

    def _submit_to_engine_thread[T](self, work: Coroutine[object, object, T]) -> asyncio.Future[T]:
        try:
            return asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self._loop))
        except RuntimeError:
            work.close()
            raise RefusedError("this dashboard is closing") from None

    def _refresh_fleet_snapshot(self) -> None:
        fleet = self._transport.fleet if self._transport else self.fleet
        waiting_for = self._waiting_for
        self.fleet = fleet.replace(waiting_for=waiting_for) if waiting_for else fleet

    def _refresh_fleet_periodically(self) -> None:
        self._refresh_fleet_snapshot()
        self._refresh_timer = self._ui_loop.call_later(REFRESH_SECS, self._refresh_fleet_periodically)

    def _call_listeners(self) -> None:
        self._notified = False  # before the copy, so that no later change is missed
        self._refresh_fleet_snapshot()
        for changed in tuple(self._listeners):
            changed()

    # -- the engine thread -------------------------------------------------------------------------------------------

    def _run_engine_event_loop(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            asyncio.set_event_loop(self._loop)
            runner.run(self._released.wait())

    async def _run_engine(self) -> None:
        try:
            import_module("sot_tui.engine.daemon.installed_build")  # first, in case an upgrade interrupts the rest
            home = self._home
            environ = self._environ
            if not self._readonly:
                self.upgrade_news = await asyncio.to_thread(restart.upgrade_daemon, home, environ)
            self._provider = EngineProvider(
                home,
                environ,
                self._set_transport,
                self._closing,
                show_wait=self._show_wait,
                readonly=self._readonly,
                why_not_user=self._why_not_user,
            )
            self.parting_message = await self._provider.run(self._preview)
        finally:
            self._set_transport(None)
            self._finished = True
            self._release_held_commands(_NO_ENGINE)
            self._settled.set()

    def _set_transport(self, transport: Transport | None) -> None:
        """Switch to another engine connection, `transport`, for all further commands.

        With None, commands wait for the next connection, and the last known state stays on screen.
        """
        self._unsubscribe()
        self._is_connected = transport is not None
        if transport is None:
            self._unsubscribe = lambda: None
            return
        self._transport = transport
        self._waiting_for = ""
        self._unsubscribe = transport.subscribe_to_changes(self._on_change)
        self._on_change()
        self._settled.set()

    def _show_wait(self, waiting_for: str) -> None:
        self._waiting_for = waiting_for
        self._on_change()

    def _on_change(self) -> None:
        self._notify_ui()
        if self._find_answering_transport():
            self._release_held_commands("")
        elif not self._may_wait:
            self._cancel_waiting_commands(for_good=True)

    def _find_answering_transport(self) -> Transport | None:
        transport = self._transport
        return transport if transport and self._is_connected and not transport.fleet.waiting_for else None

    def _is_engine_late(self) -> bool:
        return bool(self._waiting_for or (self._transport and self._transport.fleet.waiting_for))

    def _release_held_commands(self, refusal: str) -> None:
        for held in self._held:
            if not held.done():
                held.set_result(refusal)
        self._held.clear()

    def _cancel_waiting_commands(self, for_good: bool) -> None:
        if for_good:
            self._may_wait = False
        if self._is_engine_late():
            self._release_held_commands(waiting.CANCELLED)
            if isinstance(self._transport, EngineSocketClient):
                self._transport.give_up_on_replies()

    def _notify_ui(self) -> None:
        """Tell the UI loop that the state changed. At most one call is queued, so none pile up while it is blocked."""
        if not self._notified:
            self._notified = True
            with suppress(RuntimeError):  # the UI loop is closed
                self._ui_loop.call_soon_threadsafe(self._call_listeners)

    async def _send_command[T](self, command: Command[T]) -> T:
        if refusal := await self._hold_until_engine_answers():
            return command.build_refusal(refusal)
        if command.is_user_only() and (
            reason := await asyncio.to_thread(
                user_check.explain_why_caller_is_not_user, self._home, self._environ, self._home.procs.pid()
            )
        ):
            return command.build_failure(f"this dashboard cannot answer: {reason}")
        while not (transport := self._find_answering_transport()):
            if refusal := await self._hold_until_engine_answers():
                return command.build_refusal(refusal)
        return await transport.run_command(command)

    async def _hold_until_engine_answers(self) -> str:
        """Return why a command is refused instead, or ""."""
        if self._find_answering_transport():
            return ""
        if self._finished:
            return _NO_ENGINE
        if self._is_engine_late() and not self._may_wait:
            return waiting.CANCELLED
        self._held.append(self._loop.create_future())
        return await self._held[-1]
