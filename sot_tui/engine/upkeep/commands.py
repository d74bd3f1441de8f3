"""Handlers of the commands for locks, stale registry entries and the event log."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.engine import operator
from sot_tui.engine.asks import locks
from sot_tui.engine.client import Events, Leave, Outcome, ReadEvents, What
from sot_tui.engine.commands import Context, handles
from sot_tui.engine.next_fleet import LockLooked
from sot_tui.fleet.values import Stance

if TYPE_CHECKING:
    from sot_tui.fleet.values import LockState


@handles(locks.LookAtLock)
async def _inspect_registry_lock(context: Context, _command: locks.LookAtLock) -> LockState:
    context.core.tell(await context.core.run("look", context.observer.lock))
    return context.core.fleet.lock


@handles(locks.LookAtLocks)
async def _inspect_locks(context: Context, _command: locks.LookAtLocks) -> locks.Locks:
    state = await context.core.run("look", context.observer.locks)
    context.core.tell(LockLooked(state.registry, context.home.clock.monotonic()))
    return replace(state, registry=context.core.fleet.lock)


@handles(locks.RestWrites)
async def _pause_writes(context: Context, command: locks.RestWrites) -> Outcome:
    context.core.rest(rest=command.rest)
    return Outcome(good=True)


@handles(locks.Recover, log=What.LOCK)
async def _recover_lock(context: Context, command: locks.Recover) -> locks.Recovered:
    return await context.core.run("registry", lambda: context.observer.recover(command.record))


@handles(Leave, log=What.REGISTRY)
async def _remove_stale_entry(context: Context, command: Leave) -> Outcome:
    await context.core.wait_for_join()
    if (user := context.mailroom.person) is None:
        return Outcome.failure("you are not joined; nothing was removed")
    return await context.core.written(
        "our own write (leave)", lambda: operator.remove_stale(context.home, context.environ, user, command.handle)
    )


@handles(ReadEvents, rescan=False)
async def _read_events(context: Context, command: ReadEvents) -> Events:
    file = paths.events_log(context.environ) if context.core.fleet.stance is Stance.HOST else ""
    return Events(context.core.journal.after(command.after), file)
