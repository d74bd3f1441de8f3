"""The engine: it starts the duties in order and says what each of them needs; what they share is `core`.

The comm home is looked at by the 2 s tick, which is the truth, and at once after a hint of the watch. Every read and
every write is a function of `comm` in a named thread; the loop touches no disk. An engine that does not host looks and
counts, and writes nothing at all.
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
"""Seconds between two looks when nothing hints at a change; a held lock's banner is due after two."""
HELD_TICK_SECS = 0.5
"""The same while the registry lock is held, so that a banner comes soon after the two seconds."""
STAMP_SECS = 60.0
"""Seconds between two stamps of the operator's `last_seen` (as for rows, LIV-04)."""
HEAD_START_SECS = 0.05
"""Seconds between the first look and whatever else takes the interpreter: what was read is to be drawn first."""
ROW_THREADS = 8
"""Threads for what the rows do on the disk: a wait for the registry lock in one of them delays no other row."""
_LISTED = ("revision", "operator", "agents", "mail", "registry", "rows", "aside", "sessions", "links", "queues")
"""What an engine takes from the one before it."""
WAKE_THREADS = 4
"""Threads in which mail is counted for the wake: a busy inbox delays no other row."""


class Engine:
    """The duties of one comm home, in this process; an asynchronous context that is alive while it is entered."""

    def __init__(  # noqa: PLR0913  (where it runs, and what a test sets)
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
        """`hosting` is a claim on the duties that was made before; without any window nobody is the operator.

        `last` is the fleet of the engine whose place this one takes: what it listed stays until it is looked at anew,
        so that a person who chose a line still has it under their keys.
        """
        self._home, self._environ = home, environ
        self._tick_s = tick_s
        self.config = config.read(environ)
        doubt_secs = self.config.seconds("doubt_secs")
        begun = Fleet(home=home.path, host=_host(home, environ), doubt_secs=doubt_secs)
        begun = begun._replace(stance=Stance.VIEWER, stance_why="the engine has not begun yet")
        if last is not None:
            begun = begun._replace(**{name: getattr(last, name) for name in _LISTED})
        self.core = Core(home, environ, begun)
        """What the duties share."""
        self._starts, self._row_work = Pool("start", BOOT_AT_ONCE), Pool("rows", ROW_THREADS)
        self._sees_rows = False
        self._wake_work, self._wake_hint = Pool("wake", WAKE_THREADS), asyncio.Event()
        self._wakes: Wakes | None = None
        self.rows: Rows | None = None
        """The rows of this box, while their duty runs."""
        self._rows_are = asyncio.Event()
        self.server: Server | None = None
        """The control socket, while its duty runs."""
        self.serving = asyncio.Event()
        """Set while it can be asked there."""
        self._link: Link | None = None
        self._window, self._no_person = window, no_person
        self.windows = 0
        """The windows of persons in other processes."""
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

    # -- life --------------------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        """Start every duty, in the order in which one needs another."""
        await self._group.__aenter__()
        registry_lock.reclaimed()  # what this process cleared before is no news of this engine's
        for number, warning in enumerate(warnings := self.config.warnings, 1):
            # Each is a fault of its own: none of them is mended by another.
            which = "settings" if len(warnings) == 1 else f"settings, {number} of {len(warnings)}"
            self.core.tell(Faulted(which, warning, self._home.clock.now()))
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
        self, kind: type[BaseException] | None, fault: BaseException | None, trace: TracebackType | None
    ) -> None:
        """End every duty, and let a write under way come to its end."""
        try:
            if self.server is not None:
                await self.server.drain()
            self._duties.stop()
            await self._group.__aexit__(None, None, None)
            if self.fleet.stance is Stance.HOST:
                self.core.tell(Happened(What.ENGINE, "stopped"))
                with suppress(SotError):  # nobody is left to tell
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

    # -- the engine in this process, as a screen knows it (engine.client.Client) ---------------------------------------

    @property
    def fleet(self) -> Fleet:
        """Return the newest fleet."""
        return self.core.fleet

    def now(self) -> float:
        """Return the moment that ages are taken against."""
        return self._home.clock.now()

    def listen(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Have `changed` called after each visible change; return what ends that."""
        return self.core.listen(changed)

    async def do(self, command: Command[T], origin: Origin = IN_PROCESS) -> T:
        """Run a command for a caller whose right to send it has been checked."""
        return await self._commands.with_origin(origin).do(command)

    def log_refusal(self, action: str, origin: Origin, why: str) -> None:
        """Log that a caller was turned away. `action` is a command's name, or says what it tried."""
        if line := self._refusals.line(action, origin, why, self._home.clock.monotonic()):
            self.core.tell(Happened(*line))

    async def viewer(self, row: str) -> Viewer | NotLive:
        """Open the live terminal of a row: its capsule's own lane, so that nothing of it passes through here."""
        from sot_tui.engine.rows.open_terminal import viewer_of  # noqa: PLC0415  (behind the first handles on the screen)

        return await viewer_of(self._home.disk, self._environ, row, self._row_work.run)

    # -- hosting -----------------------------------------------------------------------------------------------------

    async def _settle_stance(self) -> None:
        """Try to host; start the duties that write, or look without making anything."""
        await away.load(self.core)
        settled = await self.core.run("registry", self._hosting.settle)
        if settled.stance is Stance.HOST:  # before a window hears of it, and loads the drafts
            for event in await self.core.run("desk", self._keeper.after_a_move):
                self.core.tell(event)
        self.core.tell(settled)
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

    def _windows_are(self, elsewhere: int) -> None:
        """Take note of the windows in other processes: the person is here as long as any window is open."""
        self.windows = elsewhere
        self._stamps.by_window(bool(self._window or elsewhere))

    async def _see_rows(self, well: Callable[[], None]) -> None:
        """Show the rows that this box's daemon runs, where this engine only looks."""
        while not self._hosts():
            found = await self._row_work.run(lambda: look.rows(self._home, self._environ, self.fleet.host))
            if found is not None and not self._hosts() and found != tuple(self.fleet.rows.values()):
                self._show_rows(found)
            well()
            await asyncio.sleep(self._tick_s)
        await asyncio.Event().wait()

    def _show_rows(self, rows: tuple[RowSeen, ...]) -> None:
        self.core.update(rows={row.id: row for row in rows})

    def _hosts(self) -> bool:
        return self.fleet.stance is Stance.HOST

    async def _wait_to_host(self, well: Callable[[], None]) -> None:
        """Take the duties over when the dashboard that hosts them ends."""
        while self.fleet.stance is Stance.VIEWER:
            await asyncio.sleep(HOST_TRY_SECS)
            await self._settle_stance()
            well()
        await asyncio.Event().wait()

    async def _log(self, well: Callable[[], None]) -> None:
        """Write the event log's new lines to its file; those that could not be written wait for the next try."""
        self.core.log_hint.set()
        while True:
            await self.core.log_hint.wait()
            self.core.log_hint.clear()
            await self._write_log()
            well()

    async def _write_log(self) -> None:
        lines = self.core.journal.unwritten()
        if lines:
            await self.core.run("log", lambda: event_log.append(self._home, self._environ, lines))
            self.core.journal.written(lines[-1].number)

    # -- duties ------------------------------------------------------------------------------------------------------

    async def _look(self, well: Callable[[], None]) -> None:
        """Read the registry and look at its lock, each tick and after each hint."""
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
            well()
            free = self.fleet.lock.phase is LockPhase.FREE
            await until(self.core.look_hint, self._tick_s if free else HELD_TICK_SECS)

    async def _count_mail(self, well: Callable[[], None]) -> None:
        """Count the unread mail of every handle whose inbox or cursor is another than it was."""
        while True:
            await self._mail_hint.wait()
            self._mail_hint.clear()
            handles, person = self.fleet.agents, self.fleet.operator
            count = partial(self._mailroom.counted, handles, self._boxes.due(handles), person)
            counted = await self.core.run("count", count)
            if counted:
                self.core.tell(MailCounted(counted))
                self._wake_hint.set()
            well()

    async def _watch(self, well: Callable[[], None]) -> None:
        """Give a hint after each change; when a folder is another one, watch that."""
        await self._looked.wait()
        while True:
            if self.fleet.stance is not Stance.HOST:
                await self._wait_for_home(well)
            await watch(self._home, self.core.executor("watch"), self.core.look_hint.set, well, self._boxes)
            self.core.tell(
                Happened(What.DUTY, "watch: a watched folder is another one than it was; it is watched anew")
            )

    async def _wait_for_home(self, well: Callable[[], None]) -> None:
        """Wait until somebody else has made the comm home: where nothing is made, that it is missing is no fault."""
        while not await self.core.run("watch", lambda: os.path.isdir(self._home.inboxes)):
            well()
            await asyncio.sleep(self._tick_s)

    async def _keep_rows(self, well: Callable[[], None]) -> None:
        """Run the rows of this box, and keep their handles live; the capsules outlive this duty."""
        if not self.fleet.host:
            raise Unreadable("this machine has no host name, so no rows; set SOT_SELF_HOST")
        await self._made.wait()
        await until(self._looked, self._tick_s)  # the rows wait for the first picture, but not for a look that fails
        from sot_tui.engine.row_evidence import RowEvidence  # noqa: PLC0415  (as below)
        from sot_tui.engine.rows import launch  # noqa: PLC0415  (as below)
        from sot_tui.engine.rows.supervisor import Rows  # noqa: PLC0415  (behind the first handles on the screen)

        rows = Rows(
            self._home,
            self._environ,
            launch.place(self._home.path, self.fleet.host, self._hosting.path),
            blocking=self._row_work.run,
            starting=self._starts.run,
            told=lambda words, good: self.core.tell(Happened(What.ROW, words, good)),
        )
        taken_over = bool(self.fleet.rows)

        def changed(*_: object) -> None:
            # Until each was looked at once, "stopped" may only mean that it was not: the last engine knew better.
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
            await self._stamps.stamp_rows(rows, well)
        finally:
            self.rows = None
            await rows.close()
            await evidence.close()

    async def _wake(self, well: Callable[[], None]) -> None:
        """Wake the rows with unread mail; say why the others are not (WAK-01)."""
        await self._rows_are.wait()
        from sot_tui.engine.waking import Wakes  # noqa: PLC0415  (behind the first handles on the screen)

        if self.rows is None:
            raise Unreadable("the rows are not known yet")
        self._wakes = Wakes(
            self._home,
            self._environ,
            self.rows,
            blocking=self._wake_work.run,
            told=lambda words, good: self.core.tell(Happened(What.WAKE, words, good)),
            seen=lambda unwoken: self.core.update(unwoken=unwoken),
            with_door=lambda: notice_policy.reachable(self.fleet),
        )
        try:
            await self._wakes.run(self._wake_hint, well)
        finally:
            self._wakes = None

    async def _stamp_dialogs(self, well: Callable[[], None]) -> None:
        """Stamp the dialogs, and their ends, that no hook tells of."""
        await self._rows_are.wait()
        from sot_tui.engine import dialog_stamps  # noqa: PLC0415  (as above)

        await dialog_stamps.keep(self.core, well)

    async def _follow_containers(self, well: Callable[[], None]) -> None:
        await self._rows_are.wait()
        from sot_tui.engine.upkeep import container_conversations  # noqa: PLC0415  (as above)

        await container_conversations.follow(self.core, well)

    async def _run_on_change(self, well: Callable[[], None]) -> None:
        """Run the person's own commands."""
        await self._rows_are.wait()
        from sot_tui.engine.upkeep import on_change  # noqa: PLC0415  (as above)

        await on_change.keep(self.core, self.config, [row.id for row in self.rows.listed()] if self.rows else (), well)

    async def _see_sessions(self, well: Callable[[], None]) -> None:
        """Show the sessions of this machine, in whatever terminal they run."""
        await until(self._looked, self._tick_s)
        await self._sessions.run(well)

    async def _hear_hooks(self, well: Callable[[], None]) -> None:
        """Take the requests of hooks."""
        await self._rows_are.wait()
        from sot_tui.engine.doors.hook_door import HookDoor  # noqa: PLC0415  (behind the first handles on the screen)
        from sot_tui.engine.doors.hook_requests import HookRequests  # noqa: PLC0415  (as above)

        requests = HookRequests(self.core, self._requests, self._sessions, lambda: self.rows)
        await HookDoor(self.core, requests, self._dispatcher().plugins).run(well)

    def _dispatcher(self) -> Dispatcher:
        if self._prompts is None:
            from sot_tui.engine.prompts.dispatcher import Dispatcher  # noqa: PLC0415  (as above)

            self._prompts = Dispatcher(self.core, self._sessions, self._store, self._row_work.run, self._forget_turn)
        return self._prompts

    async def _deliver_prompts(self, well: Callable[[], None]) -> None:
        """Hand the user's prompts to their agents."""
        await self._rows_are.wait()
        if self.rows is None:
            raise Unreadable("the rows are not known yet")
        await self._dispatcher().run(self.rows, well)

    def _forget_turn(self, row: str) -> None:
        if self._evidence is not None:
            self._evidence.turns.forget_cut_off(self.rows.find(row) if self.rows else None)
            self._show_rows(self._evidence.seen())

    async def _tell_of_mail(self, well: Callable[[], None]) -> None:
        """Tell the sessions that nobody types into."""
        await self._rows_are.wait()
        from sot_tui.engine.doors.notices import Notices  # noqa: PLC0415  (as above)

        await Notices(self.core, self._sessions, self._wake_work.run).run(well)

    async def _serve(self, well: Callable[[], None]) -> None:
        """Let this daemon be asked, once it knows its rows: from then on it rules on handles."""
        await self._rows_are.wait()
        from sot_tui.engine.control.server import Server, Site  # noqa: PLC0415  (as above; nobody asks before)

        if self.rows is None:
            raise Unreadable("the rows are not known yet")
        site = Site(self._home, self._environ, self.fleet.host, self._hosting.path, about.version())
        server = Server(
            site,
            self.rows,
            self,
            lambda words, good: self.core.tell(Happened(What.WIRE, words, good)),
            no_person=self._no_person,
            windows=self._windows_are,
            link=lambda: LinkStanding() if self._link is None else self._link.standing(),
            own_window=about.window_name(self._home.procs.pid()) if self._window else "",
            noticed=lambda words: self.core.tell(Happened(What.NOTICE, words)),
        )
        self.server = server

        def begun() -> None:
            self.serving.set()
            well()

        try:
            await server.serve(begun)
        finally:
            self._windows_are(0)
            self.serving.clear()
            self.server = None
            server.close()

    async def _hold_link(self, well: Callable[[], None]) -> None:
        """Hold this box's link to its hub, where it has to have one, and file what is offered over it."""
        await self._made.wait()
        await until(self._looked, self._tick_s)
        from sot_tui.engine.mail.links import Link  # noqa: PLC0415  (behind the first handles on the screen)

        if self._link is None:
            self._link = Link(
                self._home,
                self._environ,
                self.fleet.host,
                lambda words, good: self.core.tell(Happened(What.WIRE, words, good)),
                lambda words: self.core.tell(Faulted("link", words, self._home.clock.now())),
            )
        await self._link.keep(well)


def _host(home: Home, environ: Mapping[str, str]) -> str:
    try:
        return names.declared_host(environ, home.procs)
    except SotError:
        return ""  # the operator's duty says what is wrong with it
