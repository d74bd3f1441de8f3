"""Creates, finds, types into, resumes, stops and removes this machine's rows (docs/reference/socket.md).

`capsule_manager` handles each row's process. Every change to a row is made under that row's lock. The registry lock is
only taken inside a row's lock, never the other way round.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.engine.client import Line
from sot_tui.engine.duties import give_up, until
from sot_tui.engine.rows import capsule_start, environment_origin, launch, row_handles, start_checks
from sot_tui.engine.rows.capsule_care import CapsuleCare, Kept
from sot_tui.engine.rows.lane_client import Lane, LaneGone, until_still
from sot_tui.engine.rows.row import BOOT_AT_ONCE, LATCHED, RUNS, Phase, Refused, Row, Wanted
from sot_tui.engine.rows.store import Store, one_holder
from sot_tui.session.rows import NO_HANDLE

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.lane_client import LaneStatus
    from sot_tui.engine.rows.terminal_values import Snapshot

OBSERVE_SECS = 2.0
"""Interval between polls of a row's capsule (docs/reference/socket.md)."""
STEADY_SECS = 6.0
"""The longer poll interval for a healthy, connected capsule. An exit or crash closes the socket immediately."""
CRASH_PAUSES = (1.0, 3.0, 7.0, 15.0, 30.0)
"""Seconds before each successive restart of a crashed capsule (docs/reference/socket.md)."""


@dataclass(frozen=True, slots=True)
class Typed:
    """The result of typing into a row: the number of bytes, and whether Enter was sent."""

    count: int
    enter: str
    """`sent`, `not_sent` or `unknown` (docs/reference/socket.md)."""


@dataclass(frozen=True, slots=True)
class Gone:
    """The result of removing a row."""

    row: Row


class Rows(CapsuleCare):
    """Manages all rows on this machine. Usable between `begin` and `close`."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        engine_info: launch.Place,
        *,
        blocking: InThread,
        starting: InThread,
        told: Callable[[str, bool], None],
        crash_pauses: tuple[float, ...] = CRASH_PAUSES,
    ) -> None:
        super().__init__(
            home, environ, engine_info, blocking=blocking, starting=starting, told=told, crash_pauses=crash_pauses
        )
        self._store = Store(home, environ, engine_info.host)
        self._by_slot: dict[str, str] = {}
        self._makes = asyncio.Lock()
        self._loaded = False
        self.began = False
        """Whether every row has been polled once. Until then, the phase `stopped` may just mean "not polled yet"."""

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def load(self) -> None:
        """Load the saved rows. They hold their handles from now on, although their runs have not been polled yet."""
        rows, errors = await self._blocking(self._store.load)
        for error in errors:
            self._told(error, False)
        registered = await self._blocking(lambda: row_handles.in_registry(self._home, self.here.host, rows))
        for row in one_holder(rows, registered):
            self._rows[row.id] = Kept(row)
        await self._read_slots()
        self._loaded = True

    async def begin(self) -> None:
        """Adopt or resume the capsule of every row, a few at a time."""
        if not self._loaded:
            await self.load()
        semaphore = asyncio.Semaphore(BOOT_AT_ONCE)

        async def boot(managed: Kept) -> None:
            async with semaphore:
                await self._boot(managed)

        await asyncio.gather(*(boot(managed) for managed in self._rows.values()))
        for managed in self._rows.values():
            self._watch(managed)
        self.began = True

    async def close(self) -> None:
        """Stop monitoring and disconnect from all capsules. They keep running."""
        await give_up(*(managed.observer for managed in self._rows.values() if managed.observer))
        for managed in self._rows.values():
            await self._let_go(managed)

    def listen(self, callback: Callable[[str, Row], None]) -> Callable[[], None]:
        """Register a callback that gets each row action and its row. Return an unsubscribe function.

        See docs/reference/socket.md.
        """
        self._listeners.append(callback)
        return lambda: self._listeners.remove(callback)

    # -- queries -------------------------------------------------------------------------------------------------------

    def listed(self) -> tuple[Row, ...]:
        """Return all rows, sorted by slug."""
        return tuple(sorted((managed.row for managed in self._rows.values()), key=lambda row: row.slug))

    def find(self, key: str) -> Row | None:
        """Return the row with this id or slug."""
        managed = self._kept(key)
        return managed.row if managed else None

    def status(self, key: str) -> LaneStatus | None:
        """Return the last status of a row's capsule, or None if it did not respond."""
        managed = self._kept(key)
        return managed.status if managed else None

    def lane(self, key: str) -> Lane | None:
        managed = self._kept(key)
        return managed.lane if managed else None

    def handle_of(self, row: Row) -> str:
        """Return a row's handle: the declared one, else the one in its self file, else the one assigned at creation."""
        if row.agent_handle:
            return row.agent_handle
        name = self._by_slot.get(row.id, "") or row.agent_name
        others = (managed.row for managed in self._rows.values() if managed.row.id != row.id)
        return "" if any(other.agent_handle == name for other in others) else name

    def holder_of(self, handle: str) -> str:
        """Return the id of the row that holds a handle, or "" (docs/reference/socket.md).

        A loaded row that has not been polled yet counts as a holder, because its session may still be running.
        """
        for managed in self._rows.values():
            if managed.row.phase not in LATCHED and handle and self.handle_of(managed.row) == handle:
                return managed.row.id
        return ""

    async def live_handles(self) -> tuple[str, ...]:
        """Return the handles of the running rows, after rereading their self files (docs/reference/socket.md)."""
        await self._read_slots()
        running = [managed.row for managed in self._rows.values() if managed.row.phase in RUNS]
        return tuple(sorted({handle for row in running if (handle := self.handle_of(row))}))

    # -- creating and stopping -----------------------------------------------------------------------------------------

    async def create(self, spec: Wanted) -> Row | Refused:
        """Create a row and start its agent. A refusal changes nothing (docs/reference/socket.md)."""
        environ = await self._environment(spec.asker)
        async with self._makes:
            present = self.listed()
            checked = await self._blocking(lambda: start_checks.check(self._home, environ, self.here, present, spec))
            if isinstance(checked, Refused):
                return checked
            ended = await self._blocking(lambda: start_checks.ended_row(present, spec.root))
            if spec.replaces_ended and ended and (refused := await self._make_room(ended)):
                return refused
            before = self._rows.get(checked.id)
            managed = before or Kept(checked)
            async with managed.lock:
                previous = managed.row
                managed.row, managed.environ, managed.size = checked, environ, spec.size
                self._rows[checked.id] = managed
                refused = await self._saved_and_started(managed)
                if refused is not None:
                    await self._roll_back(managed, previous if before else None)
                    return refused
        self._watch(managed)
        self._say("created", managed.row)
        for shell in self.listed():
            if spec.replaces_ended and ended and shell.beside == ended.cwd:
                await self.refit(shell.id, beside=checked.id)
        return managed.row

    async def _make_room(self, old: Row) -> Refused | None:
        """Remove an ended row. Its side shell may hold unsaved work, so that is kept and attached to the folder."""
        for shell in self.listed():
            if shell.beside == old.id and (refused := await self.refit(shell.id, beside=old.cwd)):
                return refused
        result = await self.destroy(old.id, only_if_ended=True)
        return result if isinstance(result, Refused) else None

    async def destroy(self, key: str, *, only_if_ended: bool = False) -> Gone | Refused:
        """Stop a row's run, verify that it has ended, and remove the row (docs/reference/socket.md)."""
        if (managed := self._kept(key)) is None:
            return _unknown(key)
        async with managed.lock:
            row = managed.row
            if row.id not in self._rows:  # removed while this call waited for the lock
                return Gone(row)
            if only_if_ended and row.phase not in LATCHED:
                return Refused("duplicate_root", f"agent '{row.slug}' has just been started again")
            stop_error = await self._ended(managed, f"workspace '{row.slug}' deleted")
            if stop_error:
                return Refused(
                    "capsule_end_not_reached", f"capsule workspace could not be safely deleted: {stop_error}"
                )
            registry_error = (
                "" if row.beside else await self._blocking(lambda: row_handles.prune(self._home, self.here.host, row))
            )
            if registry_error:
                self._told(f"row {row.id}: its registry entry stays: {registry_error}", False)
            try:
                await self._blocking(lambda: self._store.remove(row))
            except OSError as error:
                return Refused(
                    "persist_failed", f"the file of agent '{row.slug}' could not be removed: {error.strerror}"
                )
            self._rows.pop(row.id, None)
            self._by_slot.pop(row.id, None)
        if managed.observer:
            managed.observer.cancel()
        self._say("destroyed", row)
        await self._close_shells(row.id)
        return Gone(row)

    async def end(self, key: str, reason: str) -> Row | Refused:
        """Stop a row's run but keep the row."""
        if (managed := self._kept(key)) is None:
            return _unknown(key)
        async with managed.lock:
            stop_error = await self._ended(managed, reason)
            if stop_error:
                return Refused("capsule_end_not_reached", f"agent '{managed.row.slug}' has not ended: {stop_error}")
        await self._close_shells(managed.row.id)
        return managed.row

    async def _close_shells(self, beside: str) -> None:
        for shell in self.listed():
            if shell.beside == beside:
                await self.destroy(shell.id)

    async def resume(self, key: str, caller_pid: int = 0, size: tuple[int, int] | None = None) -> Row | Refused:
        """Restart a row's agent in its previous conversation, with the environment of process `caller_pid`."""
        if (managed := self._kept(key)) is None:
            return _unknown(key)
        async with managed.lock:
            phase = managed.row.phase
            if phase not in LATCHED and phase is not Phase.STOPPED:
                return Refused("capsule_not_ready", f"agent '{managed.row.slug}' has not ended (phase: {phase.value})")
            managed.crashes.clear()
            managed.environ, managed.size = await self._environment(caller_pid), size or managed.size
            refused = await self._start(managed, resumes=bool(managed.row.run))
        return refused or managed.row

    async def change_account(
        self, key: str, account: str, caller_pid: int, copy_conversation: Callable[[Mapping[str, str]], None]
    ) -> Refused | None:
        """Stop a row, copy its conversation to another account, and resume it there.

        If copying or saving fails, the row is resumed under its old account.
        """
        managed, refused = self._kept(key), None
        if managed is None:
            return _unknown(key)
        async with managed.lock:
            if managed.row.id not in self._rows:
                return _unknown(key)
            if stop_error := await self._ended(managed, "moved to another account"):
                return Refused("capsule_end_not_reached", f"agent '{managed.row.slug}' has not ended: {stop_error}")
            managed.environ = await self._environment(caller_pid)
            try:
                await self._blocking(partial(copy_conversation, managed.environ))
                await self._blocking(partial(self._store.save, replace(managed.row, account=account)))
                managed.row = replace(managed.row, account=account)
            except OSError as error:
                refused = Refused("persist_failed", f"{managed.row.label} keeps its account: {error.strerror or error}")
            return await self._start(managed, resumes=True) or refused

    async def refit(self, key: str, **changes: Any) -> Refused | None:
        """Change and save the settings that a row uses at its next start."""
        if (managed := self._kept(key)) is None:
            return _unknown(key)
        async with managed.lock:
            try:
                await self._rewrite(managed, **changes)
            except OSError as error:
                return Refused("persist_failed", f"agent '{managed.row.slug}' could not be saved: {error.strerror}")
        return None

    def resume_line(self, key: str, caller_pid: int = 0) -> Line:
        """Return the command that resuming a row would run, for display, or an error message."""
        if (managed := self._kept(key)) is None:
            return Line("", _unknown(key).sentence)
        try:
            environ = environment_origin.environment(self._home, self._environ, caller_pid)
            planned = launch.plan(self._home, managed.row, environ, self.here, resumes=bool(managed.row.run))
        except launch.NotFound as error:
            return Line("", str(error))
        return Line(planned.shown)

    # -- requests from sessions and screens ----------------------------------------------------------------------------

    async def declare(self, row_id: str, handle: str) -> Refused | None:
        """Assign a handle to a row, and remove it from any other row (docs/reference/socket.md)."""
        if not names.is_file_safe(handle):
            return Refused("bad_handle", f'invalid handle: "{handle}"')
        managed = self._rows.get(row_id)
        if managed is None:
            return Refused("unknown_workspace", f'unknown workspace: "{row_id}"')
        if managed.row.beside:
            return Refused("bad_handle", NO_HANDLE)
        async with managed.lock:
            if managed.row.agent_handle == handle:
                return None
            try:
                await self._rewrite(managed, agent_handle=handle)
                for other in list(self._rows.values()):
                    # The handle's previous row gets no notice (DEL-07); only its file is updated.
                    if other is not managed and other.row.agent_handle == handle:
                        await self._rewrite(other, agent_handle="")
            except OSError as error:
                return Refused("persist_failed", error.strerror or "the row could not be saved")
        self._say("agent_joined", managed.row)
        return None

    async def viewed(self, key: str) -> str:
        """Clear the `done` state of a row that the user is viewing. Return its id, or "" if unknown.

        See docs/reference/socket.md.
        """
        if (managed := self._kept(key)) is None:
            return ""
        handle, host = self.handle_of(managed.row), self.here.host
        if handle:
            await self._blocking(lambda: registry.clear_done(self._home, handle, host))
        if managed.lane is not None:
            with suppress(LaneGone):
                await managed.lane.viewed()
        return managed.row.id

    async def type(self, key: str, data: bytes, *, enter: bool) -> Typed | Refused:
        """Type bytes into a row. With `enter`, press Enter once the screen has stopped changing.

        See docs/reference/socket.md.
        """
        if (managed := self._kept(key)) is None:
            return _unknown(key)
        if managed.row.phase is not Phase.READY or managed.lane is None:
            return _not_ready(managed.row)
        client = managed.lane
        try:
            if data and (refused := await client.type(data)):
                return Refused("capsule_input_failed", refused)
        except LaneGone as error:
            phase = (("phase", managed.row.phase.value), ("submitted", False))
            return Refused("capsule_input_unknown", error.sentence, phase)
        if not enter:
            return Typed(len(data), "not_sent")
        try:
            await until_still(client, self._home.clock)
            refused = await client.type(b"\r")
        except LaneGone:
            return Typed(len(data), "unknown")
        return Typed(len(data), "not_sent" if refused else "sent")

    async def screen(self, key: str) -> Snapshot | Refused:
        if (managed := self._kept(key)) is None:
            return _unknown(key)
        if managed.lane is None:
            return _not_ready(managed.row)
        try:
            return await managed.lane.snapshot()
        except LaneGone as error:
            return Refused("capsule_screen_failed", error.sentence)

    async def type_on(self, key: str, data: bytes, snapshot: Snapshot) -> str | None:
        """Type bytes into a row only if its screen still matches a snapshot.

        Returns "" on success, an error message on refusal, or None if the capsule did not respond and the outcome is
        unknown.
        """
        managed = self._kept(key)
        if managed is None or managed.row.phase is not Phase.READY or managed.lane is None:
            return "the row is not ready"
        try:
            return await managed.lane.type_on(data, snapshot)
        except LaneGone:
            return None

    # -- starting ------------------------------------------------------------------------------------------------------

    async def _saved_and_started(self, managed: Kept) -> Refused | None:
        row = managed.row
        try:
            await self._blocking(lambda: self._store.save(row))
        except OSError as error:
            return Refused("persist_failed", f"agent '{row.slug}' could not be saved: {error.strerror}")
        return await self._start(managed, resumes=False)

    async def _roll_back(self, managed: Kept, previous: Row | None) -> None:
        row = managed.row
        with suppress(OSError):
            if previous is None:
                self._rows.pop(row.id, None)
                await self._blocking(lambda: self._store.remove(row))
                await self._blocking(
                    lambda: capsule_start.unmake(self._home.disk, paths.row_folder(self._environ, row.id))
                )
            else:
                managed.row = previous
                await self._blocking(lambda: self._store.save(previous))

    # -- monitoring ----------------------------------------------------------------------------------------------------

    def _watch(self, managed: Kept) -> None:
        if managed.observer is None or managed.observer.done():
            managed.observer = asyncio.create_task(self._observe(managed), name=f"sot-row-{managed.row.slug}")

    async def _observe(self, managed: Kept) -> None:
        """Poll a row's capsule for as long as the row exists. Errors are reported and polling continues."""
        while True:
            steady = managed.lane is not None and managed.row.phase is Phase.READY
            await until(managed.poke, STEADY_SECS if steady else OBSERVE_SECS)
            managed.poke.clear()
            try:
                pause = await self._observed(managed)
                if managed.row.is_spent_shell(self._rows):
                    await self.destroy(managed.row.id)
                elif pause is not None:
                    await asyncio.sleep(pause)
                    await self._restart(managed)
            except SotError as error:
                self._tell_of(managed, error.sentence)
            except Exception as error:  # noqa: BLE001  (top level of the row's task: report any error to the user)
                message = (error.strerror if isinstance(error, OSError) else "") or f"{type(error).__name__}: {error}"
                self._tell_of(managed, message)

    # -- row state -----------------------------------------------------------------------------------------------------

    def _kept(self, key: str) -> Kept | None:
        return self._rows.get(key) or next(
            (managed for managed in self._rows.values() if managed.row.slug == key), None
        )

    async def _rewrite(self, managed: Kept, **changes: Any) -> None:
        """Save a row with these changes, and apply them in memory only if that succeeds."""
        updated = replace(managed.row, **changes)
        await self._blocking(lambda: self._store.save(updated))
        managed.row = replace(managed.row, **changes)

    async def _read_slots(self) -> None:
        ids = tuple(self._rows)
        self._by_slot = await self._blocking(lambda: row_handles.in_slots(self._home, self.here, ids))


def _unknown(key: str) -> Refused:
    return Refused("unknown_workspace", f"unknown workspace: {key}")


def _not_ready(row: Row) -> Refused:
    phase = row.phase.value
    return Refused("capsule_not_ready", f"capsule row not ready (phase: {phase})", (("phase", phase),))
