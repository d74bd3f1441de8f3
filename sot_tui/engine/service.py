"""The engine: starts the services in order and wires up their dependencies. Shared state is in `core`.

The comm home is polled every 2 s, and immediately after a file event. Events can be lost, so the poll is authoritative.
Every read and write is a `comm` function that runs in a named thread; the event loop does no disk I/O. An engine that
does not host only reads, and writes nothing at all.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Self, TypeVar

from sot_tui.base import about, config, paths
from sot_tui.base.errors import SotError, Unreadable
from sot_tui.comm import names, registry, registry_lock
from sot_tui.engine import event_log, row_commands
from sot_tui.engine.client import IN_PROCESS, Command, Origin, Via, What
from sot_tui.engine.commands import Context, Running
from sot_tui.engine.core import Core
from sot_tui.engine.desk_store import DeskStore
from sot_tui.engine.doors import away, commands as door_commands
from sot_tui.engine.doors.requests import Requests
from sot_tui.engine.duties import Duties, until
from sot_tui.engine.executors import Pool
from sot_tui.engine.home_watch import Mailboxes, watch
from sot_tui.engine.hosting import HOST_TRY_SECS, Hosting
from sot_tui.engine.limits import commands as limit_commands
from sot_tui.engine.mail import commands as mail_commands
from sot_tui.engine.mail.mailroom import Mailroom
from sot_tui.engine.next_fleet import Faulted, Happened, MailCounted
from sot_tui.engine.prompts import commands as prompt_commands
from sot_tui.engine.refusal_log import RefusalLog
from sot_tui.engine.registry_observer import Observer
from sot_tui.engine.rows.dialogs import Dialogs
from sot_tui.engine.rows.row import BOOT_AT_ONCE
from sot_tui.engine.session_watch import SessionWatch
from sot_tui.engine.upkeep import commands as upkeep_commands, free_memory
from sot_tui.engine.upkeep.comm_home import HomeKeeper
from sot_tui.engine.upkeep.live_stamps import Stamps
from sot_tui.engine.upkeep.notifying import Notifying
from sot_tui.fleet import look, notice_policy, set_aside
from sot_tui.fleet.values import Fleet, LockPhase, RowSeen, Stance
from sot_tui.session import ancestry
from sot_tui.wire.links import LinkStanding

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import TracebackType

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import NotLive, Viewer
    from sot_tui.engine.control.server import Server
    from sot_tui.engine.mail.links import Link
    from sot_tui.engine.prompts.dispatcher import Dispatcher
    from sot_tui.engine.row_evidence import RowEvidence
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.waking import Wakes

T = TypeVar("T")

HANDLER_MODULES = (door_commands, limit_commands, mail_commands, prompt_commands, row_commands, upkeep_commands)
"""Importing them registers the handler of every command."""
TICK_SECS = 2.0
"""The polling interval when there is no file event. The banner for a held lock is due after two seconds."""
HELD_TICK_SECS = 0.5
"""The polling interval while the registry lock is held, so that the banner appears promptly."""
STAMP_SECS = 60.0
"""How often the operator's `last_seen` is updated (as for rows, LIV-04)."""
HEAD_START_SECS = 0.05
"""The pause after the first scan, so that the UI can draw it before other services compete for the interpreter."""
ROW_THREADS = 8
"""Threads for the rows' disk work, so that one row waiting for the registry lock delays no other."""
_LISTED = ("revision", "operator", "agents", "mail", "registry", "rows", "aside", "sessions", "links", "queues")
"""The fleet fields that a new engine copies from the previous one."""
WAKE_THREADS = 4
"""Threads that count unread mail for the wake, so that a busy inbox delays no other row."""


class Engine:
    """Runs the services for one comm home in this process. Use it as an async context manager."""

    def __init__(  # noqa: PLR0913  (dependencies, and overrides for tests)
        self,
        home: Home,
        environ: Mapping[str, str],
        *,
        only_look: str = "",
        hosting: Hosting | None = None,
        last: Fleet | None = None,
        window: bool = True,
        tick_s: float = TICK_SECS,
        stamp_s: float = STAMP_SECS,
        no_person: Callable[[Home, int], str] = ancestry.not_a_person,
    ) -> None:
        """Set up the engine without starting its services.

        `hosting` is an existing claim on the daemon lock. While no window is open, there is no operator. `last` is the
        fleet of the engine that this one replaces: its entries stay listed until they are read again, so that the
        user's selection does not move.
        """
        self._home, self._environ = home, environ
        self._tick_s = tick_s
        self.config = config.read(environ)
        doubt_secs = self.config.seconds("doubt_secs")
        initial = Fleet(home=home.path, host=_host(home, environ), doubt_secs=doubt_secs)
        initial = initial._replace(stance=Stance.VIEWER, stance_why="the engine has not begun yet")
        if last is not None:
            initial = initial._replace(**{name: getattr(last, name) for name in _LISTED})
        self.core = Core(home, environ, initial)
        self._starts, self._row_work = Pool("start", BOOT_AT_ONCE), Pool("rows", ROW_THREADS)
        self._sees_rows = False
        self._wake_work, self._wake_hint = Pool("wake", WAKE_THREADS), asyncio.Event()
        self._wakes: Wakes | None = None
        self.rows: Rows | None = None
        """The row supervisor, while its service runs."""
        self._rows_are = asyncio.Event()
        self.server: Server | None = None
        """The control socket server, while its service runs."""
        self.serving = asyncio.Event()
        """Set while the control socket accepts requests."""
        self._link: Link | None = None
        self._window, self._no_person = window, no_person
        self.windows = 0
        """The number of the user's windows in other processes."""
        self._group = asyncio.TaskGroup()
        self._duties = Duties(self._group, home.clock, self.core.tell)
        self._mail_hint, self._boxes = asyncio.Event(), Mailboxes()
        self._made, self._looked = asyncio.Event(), asyncio.Event()
        self._hosting = hosting or Hosting(home, environ, only_look)
        self._observer = Observer(home)
        self._store = DeskStore(home, paths.own_state(environ))
        self._mailroom = Mailroom(home, environ, self._store)
        self._requests = Requests(self.core)
        dialogs = Dialogs(home.clock)
        self._sessions = SessionWatch(
            self.core, self._requests, self.config.of("agent_folders"), tick_s, dialogs, lambda: self.rows
        )
        self._prompts: Dispatcher | None = None
        self._evidence: RowEvidence | None = None
        running = Running(
            lambda: self.rows, lambda: self._wakes, self._requests, self._dispatcher, self._forget_turn, dialogs
        )
        self._commands = Context(self.core, self._observer, self._mailroom, self._store, running, self._row_work.run)
        self._refusals = RefusalLog()
        self._keeper = HomeKeeper(self.core, self._store, self._made, tick_s)
        self._stamps = Stamps(self.core, self.config, self._mailroom, self._made, stamp_s)
        from_phone = partial(self.do, origin=Origin(Via.PHONE))
        self._notifying = Notifying(self.core, self._looked, from_phone, self._stamps.by_phone, window=window)
        self.decisions = self._notifying.decisions

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        """Start all services, in dependency order."""
        await self._group.__aenter__()
        registry_lock.reclaimed()  # discard locks that this process reclaimed before this engine started
        for number, warning in enumerate(warnings := self.config.warnings, 1):
            # Each warning gets its own name, so that one does not replace another.
            name = "settings" if len(warnings) == 1 else f"settings, {number} of {len(warnings)}"
            self.core.tell(Faulted(name, warning, self._home.clock.now()))
        marks = await self.core.run("desk", lambda: set_aside.read(self._home, self._environ))
        self.core.update(aside=marks.by_handle)
        if marks.fault:
            self.core.tell(Faulted("aside", marks.fault, self._home.clock.now()))
        await self._settle_stance()
        if self.fleet.stance is Stance.VIEWER:
            self._duties.start("host", self._wait_to_host)
        self._duties.start("look", self._look)
        self._duties.start("mail", self._count_mail)
        self._duties.start("watch", self._watch)
        self._duties.start("sessions", self._see_sessions)
        self._duties.start("decisions", self._notifying.follow)
        self._duties.start("memory", free_memory.keep)
        return self

    async def __aexit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        """Stop all services, and let a write in progress finish."""
        try:
            if self.server is not None:
                await self.server.drain()
            self._duties.stop()
            await self._group.__aexit__(None, None, None)
            if self.fleet.stance is Stance.HOST:
                self.core.tell(Happened(What.ENGINE, "stopped"))
                with suppress(SotError):  # there is nowhere left to report it
                    await self._write_log()
            await self.core.close()
            await self._notifying.close()
            self._starts.close()
            self._row_work.close()
            self._wake_work.close()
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
        """Return the current time, for computing ages."""
        return self._home.clock.now()

    def listen(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change; return a function that unsubscribes."""
        return self.core.listen(changed)

    async def do(self, command: Command[T], origin: Origin = IN_PROCESS) -> T:
        """Run a command. The caller's permission to send it must already have been checked."""
        return await self._commands.with_origin(origin).do(command)

    def log_refusal(self, action: str, origin: Origin, reason: str) -> None:
        """Log that a caller was refused. `action` is a command name, or describes what the caller tried."""
        if line := self._refusals.line(action, origin, reason, self._home.clock.monotonic()):
            self.core.tell(Happened(*line))

    async def viewer(self, row: str) -> Viewer | NotLive:
        """Open a row's live terminal. The viewer connects directly to the capsule, bypassing the engine."""
        from sot_tui.engine.rows.open_terminal import viewer_of  # noqa: PLC0415  (not needed to draw the first list)

        return await viewer_of(self._home.disk, self._environ, row, self._row_work.run)

    # -- hosting -----------------------------------------------------------------------------------------------------

    async def _settle_stance(self) -> None:
        """Try to become the host. If that succeeds, start the services that write; otherwise run read-only."""
        await away.load(self.core)
        role = await self.core.run("registry", self._hosting.settle)
        if role.stance is Stance.HOST:  # before a window learns of the role and loads the drafts
            for event in await self.core.run("desk", self._keeper.after_a_move):
                self.core.tell(event)
        self.core.tell(role)
        hosts = self.fleet.stance is Stance.HOST
        self._mailroom.only_looks = self._store.only_looks = not hosts
        if hosts:
            self._duties.start("home", self._keeper.keep)
            self._duties.start("log", self._log)
            self._duties.start("rows", self._keep_rows)
            self._duties.start("wake", self._wake)
            self._duties.start("dialogs", self._stamp_dialogs)
            self._duties.start("containers", self._follow_containers)
            self._duties.start("doors", self._hear_hooks)
            self._duties.start("prompts", self._deliver_prompts)
            self._duties.start("notices", self._tell_of_mail)
            if any(map(self.config.of, config.ON_CHANGE)):
                self._duties.start("your commands", self._run_on_change)
            self._duties.start("socket", self._serve)
            self._duties.start("link", self._hold_link)
            self._duties.start("notify", self._notifying.notify)
            self._duties.start("push", self._notifying.push)
            self._duties.start("answers", self._notifying.answers)
            self._windows_are(0)
            self._duties.start("operator", self._stamps.be_operator)
        if not (hosts and self._window):
            self._stamps.nobody_is_here()
        if not hosts:
            self._made.set()
        if not hosts and not self._sees_rows:
            self._sees_rows = True
            self._duties.start("rows elsewhere", self._see_rows)

    def _windows_are(self, count: int) -> None:
        """Record the number of windows in other processes. The user counts as present while any window is open."""
        self.windows = count
        self._stamps.by_window(bool(self._window or count))

    async def _see_rows(self, mark_healthy: Callable[[], None]) -> None:
        """While this engine is read-only, poll the rows that this machine's daemon runs."""
        while not self._hosts():
            rows = await self._row_work.run(lambda: look.rows(self._home, self._environ, self.fleet.host))
            if rows is not None and not self._hosts() and rows != tuple(self.fleet.rows.values()):
                self._show_rows(rows)
            mark_healthy()
            await asyncio.sleep(self._tick_s)
        await asyncio.Event().wait()

    def _show_rows(self, rows: tuple[RowSeen, ...]) -> None:
        self.core.update(rows={row.id: row for row in rows})

    def _hosts(self) -> bool:
        return self.fleet.stance is Stance.HOST

    async def _wait_to_host(self, mark_healthy: Callable[[], None]) -> None:
        """Take over the services when the hosting dashboard exits."""
        while self.fleet.stance is Stance.VIEWER:
            await asyncio.sleep(HOST_TRY_SECS)
            await self._settle_stance()
            mark_healthy()
        await asyncio.Event().wait()

    async def _log(self, mark_healthy: Callable[[], None]) -> None:
        """Write new event log lines to the file. Lines that could not be written are retried."""
        self.core.log_hint.set()
        while True:
            await self.core.log_hint.wait()
            self.core.log_hint.clear()
            await self._write_log()
            mark_healthy()

    async def _write_log(self) -> None:
        lines = self.core.journal.unwritten()
        if lines:
            await self.core.run("log", lambda: event_log.append(self._home, self._environ, lines))
            self.core.journal.written(lines[-1].number)

    # -- services ------------------------------------------------------------------------------------------------------

    async def _look(self, mark_healthy: Callable[[], None]) -> None:
        """Read the registry and inspect its lock, on every tick and after every file event."""
        await self._made.wait()
        self.core.update(live_secs=registry.live_secs())
        while True:
            self.core.look_hint.clear()
            self.core.tell(await self.core.run("look", self._observer.registry))
            self.core.tell_other_clearings()
            self.core.tell(await self.core.run("look", self._observer.lock))
            if not self._looked.is_set():
                await asyncio.sleep(HEAD_START_SECS)
                self._looked.set()
            self._stamps.notice_registry()
            self._mail_hint.set()
            mark_healthy()
            free = self.fleet.lock.phase is LockPhase.FREE
            await until(self.core.look_hint, self._tick_s if free else HELD_TICK_SECS)

    async def _count_mail(self, mark_healthy: Callable[[], None]) -> None:
        """Count the unread mail of every handle whose inbox or cursor has changed."""
        while True:
            await self._mail_hint.wait()
            self._mail_hint.clear()
            handles, operator = self.fleet.agents, self.fleet.operator
            count = partial(self._mailroom.counted, handles, self._boxes.due(handles), operator)
            counted = await self.core.run("count", count)
            if counted:
                self.core.tell(MailCounted(counted))
                self._wake_hint.set()
            mark_healthy()

    async def _watch(self, mark_healthy: Callable[[], None]) -> None:
        """Request a scan after each file change. If a watched folder is replaced, watch the new one."""
        await self._looked.wait()
        while True:
            if self.fleet.stance is not Stance.HOST:
                await self._wait_for_home(mark_healthy)
            await watch(self._home, self.core.executor("watch"), self.core.look_hint.set, mark_healthy, self._boxes)
            self.core.tell(
                Happened(What.DUTY, "watch: a watched folder is another one than it was; it is watched anew")
            )

    async def _wait_for_home(self, mark_healthy: Callable[[], None]) -> None:
        """Wait until another process has created the comm home. A missing one is no error for a read-only engine."""
        while not await self.core.run("watch", lambda: os.path.isdir(self._home.inboxes)):
            mark_healthy()
            await asyncio.sleep(self._tick_s)

    async def _keep_rows(self, mark_healthy: Callable[[], None]) -> None:
        """Supervise this machine's rows and keep their handles live. The capsules outlive this service."""
        if not self.fleet.host:
            raise Unreadable("this machine has no host name, so it cannot run agents; set SOT_SELF_HOST")
        await self._made.wait()
        await until(self._looked, self._tick_s)  # wait for the first scan, but not forever if it fails
        from sot_tui.engine.row_evidence import RowEvidence  # noqa: PLC0415  (as below)
        from sot_tui.engine.rows import launch  # noqa: PLC0415  (as below)
        from sot_tui.engine.rows.supervisor import Rows  # noqa: PLC0415  (not needed to draw the first list)

        rows = Rows(
            self._home,
            self._environ,
            launch.place(self._home.path, self.fleet.host, self._hosting.path),
            blocking=self._row_work.run,
            starting=self._starts.run,
            told=lambda message, good: self.core.tell(Happened(What.ROW, message, good)),
        )
        taken_over = bool(self.fleet.rows)

        def changed(*_: object) -> None:
            # Until every row has been checked, "stopped" may only mean unchecked, so keep the previous engine's states.
            if rows.began or not taken_over:
                self._show_rows(evidence.seen())

        rows.listen(changed)
        evidence = self._evidence = RowEvidence(self._home, self._environ, rows, self._row_work.run, changed)
        try:
            await evidence.turns.load()
            await rows.load()
            self.rows = rows
            self._rows_are.set()
            if self.server is not None:
                self.server.use(rows)
            await rows.begin()
            self._show_rows(evidence.seen())
            await self._stamps.stamp_rows(rows, mark_healthy)
        finally:
            self.rows = None
            await rows.close()
            await evidence.close()

    async def _wake(self, mark_healthy: Callable[[], None]) -> None:
        """Wake the rows that have unread mail, and record why any could not be woken (WAK-01)."""
        await self._rows_are.wait()
        from sot_tui.engine.waking import Wakes  # noqa: PLC0415  (not needed to draw the first list)

        if self.rows is None:
            raise Unreadable("the agents are not known yet")
        self._wakes = Wakes(
            self._home,
            self._environ,
            self.rows,
            blocking=self._wake_work.run,
            told=lambda message, good: self.core.tell(Happened(What.WAKE, message, good)),
            seen=lambda unwoken: self.core.update(unwoken=unwoken),
            with_door=lambda: notice_policy.reachable(self.fleet),
        )
        try:
            await self._wakes.run(self._wake_hint, mark_healthy)
        finally:
            self._wakes = None

    async def _stamp_dialogs(self, mark_healthy: Callable[[], None]) -> None:
        """Record in the registry the dialogs, and their ends, that no hook reports."""
        await self._rows_are.wait()
        from sot_tui.engine import dialog_stamps  # noqa: PLC0415  (as above)

        await dialog_stamps.keep(self.core, mark_healthy)

    async def _follow_containers(self, mark_healthy: Callable[[], None]) -> None:
        await self._rows_are.wait()
        from sot_tui.engine.upkeep import container_conversations  # noqa: PLC0415  (as above)

        await container_conversations.follow(self.core, mark_healthy)

    async def _run_on_change(self, mark_healthy: Callable[[], None]) -> None:
        """Run the user's configured commands when an agent's state changes."""
        await self._rows_are.wait()
        from sot_tui.engine.upkeep import on_change  # noqa: PLC0415  (as above)

        await on_change.keep(
            self.core, self.config, [row.id for row in self.rows.listed()] if self.rows else (), mark_healthy
        )

    async def _see_sessions(self, mark_healthy: Callable[[], None]) -> None:
        """Keep the fleet's list of agent sessions on this machine up to date, whichever terminal they run in."""
        await until(self._looked, self._tick_s)
        await self._sessions.run(mark_healthy)

    async def _hear_hooks(self, mark_healthy: Callable[[], None]) -> None:
        """Accept requests from agents' hooks."""
        await self._rows_are.wait()
        from sot_tui.engine.doors.hook_door import HookDoor  # noqa: PLC0415  (not needed to draw the first list)
        from sot_tui.engine.doors.hook_requests import HookRequests  # noqa: PLC0415  (as above)

        requests = HookRequests(self.core, self._requests, self._sessions, lambda: self.rows)
        await HookDoor(self.core, requests, self._dispatcher().plugins).run(mark_healthy)

    def _dispatcher(self) -> Dispatcher:
        if self._prompts is None:
            from sot_tui.engine.prompts.dispatcher import Dispatcher  # noqa: PLC0415  (as above)

            self._prompts = Dispatcher(self.core, self._sessions, self._store, self._row_work.run, self._forget_turn)
        return self._prompts

    async def _deliver_prompts(self, mark_healthy: Callable[[], None]) -> None:
        """Deliver the user's queued prompts to their agents."""
        await self._rows_are.wait()
        if self.rows is None:
            raise Unreadable("the agents are not known yet")
        await self._dispatcher().run(self.rows, mark_healthy)

    def _forget_turn(self, row: str) -> None:
        if self._evidence is not None:
            self._evidence.turns.forget_cut_off(self.rows.find(row) if self.rows else None)
            self._show_rows(self._evidence.seen())

    async def _tell_of_mail(self, mark_healthy: Callable[[], None]) -> None:
        """Announce new mail to the sessions that cannot be woken by typing."""
        await self._rows_are.wait()
        from sot_tui.engine.doors.notices import Notices  # noqa: PLC0415  (as above)

        await Notices(self.core, self._sessions, self._wake_work.run).run(mark_healthy)

    async def _serve(self, mark_healthy: Callable[[], None]) -> None:
        """Serve the control socket once the rows are loaded, since requests about handles depend on them."""
        await self._rows_are.wait()
        from sot_tui.engine.control.server import Server, Site  # noqa: PLC0415  (as above; no client connects earlier)

        if self.rows is None:
            raise Unreadable("the agents are not known yet")
        site = Site(self._home, self._environ, self.fleet.host, self._hosting.path, about.version())
        server = Server(
            site,
            self.rows,
            self,
            lambda message, good: self.core.tell(Happened(What.WIRE, message, good)),
            no_person=self._no_person,
            windows=self._windows_are,
            link=lambda: LinkStanding() if self._link is None else self._link.standing(),
            own_window=about.window_name(self._home.procs.pid()) if self._window else "",
            noticed=lambda message: self.core.tell(Happened(What.NOTICE, message)),
        )
        self.server = server

        def on_listening() -> None:
            self.serving.set()
            mark_healthy()

        try:
            await server.serve(on_listening)
        finally:
            self._windows_are(0)
            self.serving.clear()
            self.server = None
            server.close()

    async def _hold_link(self, mark_healthy: Callable[[], None]) -> None:
        """Maintain this machine's link to its hub, if it needs one, and deliver the messages that arrive over it."""
        await self._made.wait()
        await until(self._looked, self._tick_s)
        from sot_tui.engine.mail.links import Link  # noqa: PLC0415  (not needed to draw the first list)

        if self._link is None:
            self._link = Link(
                self._home,
                self._environ,
                self.fleet.host,
                lambda message, good: self.core.tell(Happened(What.WIRE, message, good)),
                lambda message: self.core.tell(Faulted("link", message, self._home.clock.now())),
            )
        await self._link.keep(mark_healthy)


def _host(home: Home, environ: Mapping[str, str]) -> str:
    try:
        return names.declared_host(environ, home.procs)
    except SotError:
        return ""  # the operator service reports the error
