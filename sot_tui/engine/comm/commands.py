"""Handlers of the commands for locks, stale registry entries and the event log."""

from sot_tui.base import paths
from sot_tui.command_types import locks
from sot_tui.engine.client import CommandOutcome, EventLogPage, EventTopic, ReadEventLog, RemoveStaleAddress
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.fleet_events import RegistryLockInspected
from sot_tui.engine.mail import operator
from sot_tui.engine.mail.mail_service import create_mail_service
lazy from sot_tui.fleet.values.registry_lock import RegistryLockState


@command_handler(locks.InspectRegistryLock)
async def _inspect_registry_lock(context: CommandContext, _command: locks.InspectRegistryLock) -> RegistryLockState:
    context.core.apply_event(
        await context.core.run_in_thread("look", context.get(MessageFolderScanner).observer.inspect_registry_lock)
    )
    return context.core.fleet.lock


@command_handler(locks.InspectAllLocks)
async def _inspect_registry_and_inbox_locks(
    context: CommandContext, _command: locks.InspectAllLocks
) -> locks.RegistryAndInboxLockStates:
    state = await context.core.run_in_thread("look", context.get(MessageFolderScanner).observer.inspect_all_locks)
    context.core.apply_event(RegistryLockInspected(state.registry, context.home.clock.monotonic()))
    return state.replace(registry=context.core.fleet.lock)


@command_handler(locks.PauseRegistryWrites)
async def _pause_registry_writes(context: CommandContext, command: locks.PauseRegistryWrites) -> CommandOutcome:
    context.core.set_writes_paused(paused=command.paused)
    return CommandOutcome(succeeded=True)


@command_handler(locks.ClearStaleRegistryLock, log=EventTopic.LOCK)
async def _recover_registry_lock(
    context: CommandContext, command: locks.ClearStaleRegistryLock
) -> locks.LockRecoveryResult:
    return await context.core.run_in_thread(
        "registry", context.get(MessageFolderScanner).observer.clear_lock_of_dead_holder, command.record
    )


@command_handler(RemoveStaleAddress, log=EventTopic.REGISTRY)
async def _remove_stale_registry_entry(context: CommandContext, command: RemoveStaleAddress) -> CommandOutcome:
    await context.core.wait_for_user_registration()
    user = context.get(create_mail_service).user
    if user is None:
        return CommandOutcome.failure("you are not joined; nothing was removed")
    return await context.core.run_registry_write(
        "our own write (leave)",
        lambda: operator.remove_offline_address(context.home, context.environ, user, command.handle),
    )


@command_handler(ReadEventLog, rescan=False)
async def _read_event_log(context: CommandContext, command: ReadEventLog) -> EventLogPage:
    file = paths.events_log_path(context.environ) if context.core.fleet.is_host else ""
    return EventLogPage(context.core.event_buffer.get_lines_after(command.after), file)
