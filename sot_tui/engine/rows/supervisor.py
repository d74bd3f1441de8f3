"""The rows of this box: made, looked up, typed into, resumed, ended and removed (docs/wire.md).

`capsule_care` starts, judges and ends each row's process. Every change of a row is made under its own lock, and the
registry's lock is only ever taken inside that, never the other way.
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
"""Seconds between two looks at a row's capsule (docs/wire.md)."""
STEADY_SECS = 6.0
"""The same while the row's capsule has answered and its lane is open: an end or a crash closes the lane at once."""
CRASH_PAUSES = (1.0, 3.0, 7.0, 15.0, 30.0)
"""Seconds before a crashed capsule is started again, the first time, the second, ... (docs/wire.md)."""


@dataclass(frozen=True, slots=True)
class Typed:
    """Bytes were typed into a row."""

    count: int
    enter: str
    """`sent`, `not_sent` or `unknown` (docs/wire.md)."""


@dataclass(frozen=True, slots=True)
class Gone:
    """A row was removed."""

    row: Row


class Rows(CapsuleCare):
    """Every row of this box; alive between `begin` and `close`."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        here: launch.Place,
        *,
        blocking: InThread,
        starting: InThread,
        told: Callable[[str, bool], None],
        crash_pauses: tuple[float, ...] = CRASH_PAUSES,
    ) -> None:
        super().__init__(
            home, environ, here, blocking=blocking, starting=starting, told=told, crash_pauses=crash_pauses
        )
        self._store = Store(home, environ, here.host)
        self._by_slot: dict[str, str] = {}
        self._makes = asyncio.Lock()
        self._loaded = False
        self.began = False
        """Whether every row was looked at once; until then `stopped` may only mean that it was not."""

    # -- life --------------------------------------------------------------------------------------------------------

    async def load(self) -> None:
        """Load every row; from now on it holds its handle, and nothing is said yet of its run."""
        rows, faults = await self._blocking(self._store.load)
        for fault in faults:
            self._told(fault, False)
        bound = await self._blocking(lambda: row_handles.in_registry(self._home, self.here.host, rows))
        for row in one_holder(rows, bound):
            self._rows[row.id] = Kept(row)
        await self._read_slots()
        self._loaded = True

    async def begin(self) -> None:
        """Adopt or resume the capsule of every row, a few at a time."""
        if not self._loaded:
            await self.load()
        gate = asyncio.Semaphore(BOOT_AT_ONCE)

        async def boot(kept: Kept) -> None:
            async with gate:
                await self._boot(kept)

        await asyncio.gather(*(boot(kept) for kept in self._rows.values()))
        for kept in self._rows.values():
            self._watch(kept)
        self.began = True

    async def close(self) -> None:
        """Let go of every capsule; each goes on."""
        await give_up(*(kept.observer for kept in self._rows.values() if kept.observer))
        for kept in self._rows.values():
            await self._let_go(kept)

    def listen(self, changed: Callable[[str, Row], None]) -> Callable[[], None]:
        """Have `changed` called with each action (docs/wire.md) and its row; return what ends that."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    # -- looking -----------------------------------------------------------------------------------------------------

    def listed(self) -> tuple[Row, ...]:
        """Return every row, in the order of their slugs."""
        return tuple(sorted((kept.row for kept in self._rows.values()), key=lambda row: row.slug))

    def find(self, key: str) -> Row | None:
        """Return the row that an id or a slug names."""
        kept = self._kept(key)
        return kept.row if kept else None

    def status(self, key: str) -> LaneStatus | None:
        """Return what the row's capsule said last; None when it did not answer."""
        kept = self._kept(key)
        return kept.status if kept else None

    def lane(self, key: str) -> Lane | None:
        """Return the open lane of a row's capsule."""
        kept = self._kept(key)
        return kept.lane if kept else None

    def handle_of(self, row: Row) -> str:
        """Return the handle a row has: declared, else by its own slot, else the one it was made with."""
        if row.agent_handle:
            return row.agent_handle
        name = self._by_slot.get(row.id, "") or row.agent_name
        others = (kept.row for kept in self._rows.values() if kept.row.id != row.id)
        return "" if any(other.agent_handle == name for other in others) else name

    def holder_of(self, handle: str) -> str:
        """Return the id of the row that holds a handle, "" when none does (docs/wire.md).

        A row that was loaded and not yet looked at holds: nothing says that its session is over.
        """
        for kept in self._rows.values():
            if kept.row.phase not in LATCHED and handle and self.handle_of(kept.row) == handle:
                return kept.row.id
        return ""

    async def live_handles(self) -> tuple[str, ...]:
        """Return the handles of the rows that run, their slots read afresh (docs/wire.md)."""
        await self._read_slots()
        running = [kept.row for kept in self._rows.values() if kept.row.phase in RUNS]
        return tuple(sorted({handle for row in running if (handle := self.handle_of(row))}))

    # -- making and ending -------------------------------------------------------------------------------------------

    async def create(self, wanted: Wanted) -> Row | Refused:
        """Make a row and start its agent; a refusal leaves everything as it was (docs/wire.md)."""
        environ = await self._environment(wanted.asker)
        async with self._makes:
            present = self.listed()
            checked = await self._blocking(lambda: start_checks.check(self._home, environ, self.here, present, wanted))
            if isinstance(checked, Refused):
                return checked
            ended = await self._blocking(lambda: start_checks.ended_row(present, wanted.root))
            if wanted.replaces_ended and ended and (refused := await self._make_room(ended)):
                return refused
            before = self._rows.get(checked.id)
            kept = before or Kept(checked)
            async with kept.lock:
                was = kept.row
                kept.row, kept.environ, kept.size = checked, environ, wanted.size
                self._rows[checked.id] = kept
                refused = await self._saved_and_started(kept)
                if refused is not None:
                    await self._roll_back(kept, was if before else None)
                    return refused
        self._watch(kept)
        self._say("created", kept.row)
        for shell in self.listed():
            if wanted.replaces_ended and ended and shell.beside == ended.cwd:
                await self.refit(shell.id, beside=checked.id)
        return kept.row

    async def _make_room(self, old: Row) -> Refused | None:
        """Remove an ended row. Its side shell may hold work, so that stays, as a shell of the folder."""
        for shell in self.listed():
            if shell.beside == old.id and (refused := await self.refit(shell.id, beside=old.cwd)):
                return refused
        gone = await self.destroy(old.id, only_if_ended=True)
        return gone if isinstance(gone, Refused) else None

    async def destroy(self, key: str, *, only_if_ended: bool = False) -> Gone | Refused:
        """End a row's run, prove that it has ended, and remove the row (docs/wire.md)."""
        if (kept := self._kept(key)) is None:
            return _unknown(key)
        async with kept.lock:
            row = kept.row
            if row.id not in self._rows:  # removed while this call waited for the lock
                return Gone(row)
            if only_if_ended and row.phase not in LATCHED:
                return Refused("duplicate_root", f"row '{row.slug}' has just been started again")
            not_ended = await self._ended(kept, f"workspace '{row.slug}' deleted")
            if not_ended:
                return Refused("capsule_end_not_reached", f"capsule workspace could not be safely deleted: {not_ended}")
            pruned = (
                "" if row.beside else await self._blocking(lambda: row_handles.prune(self._home, self.here.host, row))
            )
            if pruned:
                self._told(f"row {row.id}: its registry entry stays: {pruned}", False)
            try:
                await self._blocking(lambda: self._store.remove(row))
            except OSError as error:
                return Refused("persist_failed", f"the file of row '{row.slug}' could not be removed: {error.strerror}")
            self._rows.pop(row.id, None)
            self._by_slot.pop(row.id, None)
        if kept.observer:
            kept.observer.cancel()
        self._say("destroyed", row)
        await self._close_shells(row.id)
        return Gone(row)

    async def end(self, key: str, reason: str) -> Row | Refused:
        """End a row's run and keep the row."""
        if (kept := self._kept(key)) is None:
            return _unknown(key)
        async with kept.lock:
            not_ended = await self._ended(kept, reason)
            if not_ended:
                return Refused("capsule_end_not_reached", f"row '{kept.row.slug}' has not ended: {not_ended}")
        await self._close_shells(kept.row.id)
        return kept.row

    async def _close_shells(self, beside: str) -> None:
        for shell in self.listed():
            if shell.beside == beside:
                await self.destroy(shell.id)

    async def resume(self, key: str, asker: int = 0, size: tuple[int, int] | None = None) -> Row | Refused:
        """Start a row's agent again, in the conversation it had, with the environment of process `asker`."""
        if (kept := self._kept(key)) is None:
            return _unknown(key)
        async with kept.lock:
            phase = kept.row.phase
            if phase not in LATCHED and phase is not Phase.STOPPED:
                return Refused("capsule_not_ready", f"row '{kept.row.slug}' is not over (phase: {phase.value})")
            kept.crashes.clear()
            kept.environ, kept.size = await self._environment(asker), size or kept.size
            refused = await self._start(kept, resumes=bool(kept.row.run))
        return refused or kept.row

    async def change_account(
        self, key: str, account: str, asker: int, carry: Callable[[Mapping[str, str]], None]
    ) -> Refused | None:
        """End a row's run, have `carry` bring its conversation over, and resume it; as it was, if that fails."""
        kept, refused = self._kept(key), None
        if kept is None:
            return _unknown(key)
        async with kept.lock:
            if kept.row.id not in self._rows:
                return _unknown(key)
            if not_ended := await self._ended(kept, "moved to another account"):
                return Refused("capsule_end_not_reached", f"row '{kept.row.slug}' has not ended: {not_ended}")
            kept.environ = await self._environment(asker)
            try:
                await self._blocking(partial(carry, kept.environ))
                await self._blocking(partial(self._store.save, replace(kept.row, account=account)))
                kept.row = replace(kept.row, account=account)
            except OSError as error:
                refused = Refused("persist_failed", f"{kept.row.label} keeps its account: {error.strerror or error}")
            return await self._start(kept, resumes=True) or refused

    async def refit(self, key: str, **changes: Any) -> Refused | None:
        """Change what a row runs at its next start."""
        if (kept := self._kept(key)) is None:
            return _unknown(key)
        async with kept.lock:
            try:
                await self._rewrite(kept, **changes)
            except OSError as error:
                return Refused("persist_failed", f"row '{kept.row.slug}' could not be saved: {error.strerror}")
        return None

    def resume_line(self, key: str, asker: int = 0) -> Line:
        """Return the command that a resume would run, for a person, or why there is none."""
        if (kept := self._kept(key)) is None:
            return Line("", _unknown(key).sentence)
        try:
            environ = environment_origin.environment(self._home, self._environ, asker)
            planned = launch.plan(self._home, kept.row, environ, self.here, resumes=bool(kept.row.run))
        except launch.NotFound as why:
            return Line("", str(why))
        return Line(planned.shown)

    # -- what sessions and screens ask -------------------------------------------------------------------------------

    async def declare(self, row_id: str, handle: str) -> Refused | None:
        """Give a handle to a row, and to no other (docs/wire.md)."""
        if not names.is_file_safe(handle):
            return Refused("bad_handle", f'invalid handle: "{handle}"')
        kept = self._rows.get(row_id)
        if kept is None:
            return Refused("unknown_workspace", f'unknown workspace: "{row_id}"')
        if kept.row.beside:
            return Refused("bad_handle", NO_HANDLE)
        async with kept.lock:
            if kept.row.agent_handle == handle:
                return None
            try:
                await self._rewrite(kept, agent_handle=handle)
                for other in list(self._rows.values()):
                    # The handle's previous row gets no notice (DEL-07); only its file is updated.
                    if other is not kept and other.row.agent_handle == handle:
                        await self._rewrite(other, agent_handle="")
            except OSError as error:
                return Refused("persist_failed", error.strerror or "the row could not be saved")
        self._say("agent_joined", kept.row)
        return None

    async def viewed(self, key: str) -> str:
        """Clear the `done` of a row that a person looks at (docs/wire.md); return its id, "" when there is none."""
        if (kept := self._kept(key)) is None:
            return ""
        handle, host = self.handle_of(kept.row), self.here.host
        if handle:
            await self._blocking(lambda: registry.clear_done(self._home, handle, host))
        if kept.lane is not None:
            with suppress(LaneGone):
                await kept.lane.viewed()
        return kept.row.id

    async def type(self, key: str, data: bytes, *, enter: bool) -> Typed | Refused:
        """Type bytes into a row, and Enter once its screen has come to rest (docs/wire.md)."""
        if (kept := self._kept(key)) is None:
            return _unknown(key)
        if kept.row.phase is not Phase.READY or kept.lane is None:
            return _not_ready(kept.row)
        lane = kept.lane
        try:
            if data and (refused := await lane.type(data)):
                return Refused("capsule_input_failed", refused)
        except LaneGone as gone:
            phase = (("phase", kept.row.phase.value), ("submitted", False))
            return Refused("capsule_input_unknown", gone.sentence, phase)
        if not enter:
            return Typed(len(data), "not_sent")
        try:
            await until_still(lane, self._home.clock)
            refused = await lane.type(b"\r")
        except LaneGone:
            return Typed(len(data), "unknown")
        return Typed(len(data), "not_sent" if refused else "sent")

    async def screen(self, key: str) -> Snapshot | Refused:
        """Return what a row's terminal shows."""
        if (kept := self._kept(key)) is None:
            return _unknown(key)
        if kept.lane is None:
            return _not_ready(kept.row)
        try:
            return await kept.lane.snapshot()
        except LaneGone as gone:
            return Refused("capsule_screen_failed", gone.sentence)

    async def type_on(self, key: str, data: bytes, seen: Snapshot) -> str | None:
        """Type bytes into a row whose screen is still the one that was seen; return why not, "" when they are typed.

        None: there was no answer, so they may be typed or not.
        """
        kept = self._kept(key)
        if kept is None or kept.row.phase is not Phase.READY or kept.lane is None:
            return "the row is not ready"
        try:
            return await kept.lane.type_on(data, seen)
        except LaneGone:
            return None

    # -- a row's start -----------------------------------------------------------------------------------------------

    async def _saved_and_started(self, kept: Kept) -> Refused | None:
        row = kept.row
        try:
            await self._blocking(lambda: self._store.save(row))
        except OSError as error:
            return Refused("persist_failed", f"row '{row.slug}' could not be saved: {error.strerror}")
        return await self._start(kept, resumes=False)

    async def _roll_back(self, kept: Kept, was: Row | None) -> None:
        row = kept.row
        with suppress(OSError):
            if was is None:
                self._rows.pop(row.id, None)
                await self._blocking(lambda: self._store.remove(row))
                await self._blocking(
                    lambda: capsule_start.unmake(self._home.disk, paths.row_folder(self._environ, row.id))
                )
            else:
                kept.row = was
                await self._blocking(lambda: self._store.save(was))

    # -- a row's capsule, watched ------------------------------------------------------------------------------------

    def _watch(self, kept: Kept) -> None:
        if kept.observer is None or kept.observer.done():
            kept.observer = asyncio.create_task(self._observe(kept), name=f"sot-row-{kept.row.slug}")

    async def _observe(self, kept: Kept) -> None:
        """Look at a row's capsule for as long as the row is there; no fault of one look ends it."""
        while True:
            steady = kept.lane is not None and kept.row.phase is Phase.READY
            await until(kept.poke, STEADY_SECS if steady else OBSERVE_SECS)
            kept.poke.clear()
            try:
                pause = await self._observed(kept)
                if kept.row.is_spent_shell(self._rows):
                    await self.destroy(kept.row.id)
                elif pause is not None:
                    await asyncio.sleep(pause)
                    await self._restart(kept)
            except SotError as fault:
                self._tell_of(kept, fault.sentence)
            except Exception as fault:  # noqa: BLE001  (the top of a row's task: whatever it is, a person is told)
                said = (fault.strerror if isinstance(fault, OSError) else "") or f"{type(fault).__name__}: {fault}"
                self._tell_of(kept, said)

    # -- what is kept ------------------------------------------------------------------------------------------------

    def _kept(self, key: str) -> Kept | None:
        return self._rows.get(key) or next((kept for kept in self._rows.values() if kept.row.slug == key), None)

    async def _rewrite(self, kept: Kept, **changes: Any) -> None:
        """Save a row with these changes, and only then count it as such."""
        after = replace(kept.row, **changes)
        await self._blocking(lambda: self._store.save(after))
        kept.row = replace(kept.row, **changes)

    async def _read_slots(self) -> None:
        ids = tuple(self._rows)
        self._by_slot = await self._blocking(lambda: row_handles.in_slots(self._home, self.here, ids))


def _unknown(key: str) -> Refused:
    return Refused("unknown_workspace", f"unknown workspace: {key}")


def _not_ready(row: Row) -> Refused:
    phase = row.phase.value
    return Refused("capsule_not_ready", f"capsule row not ready (phase: {phase})", (("phase", phase),))
