"""Commands that inspect the registry and inbox locks, and clear a lock whose holder has died."""

from enum import Enum
from typing import Self

from msgspec import field

from sot_tui.base.errors import RefusedError
from sot_tui.client.command import READS, WRITES, Command, CommandOutcome, CommandResult
from sot_tui.comm.lock_inspection import RegistryLockReclaimMarkers
from sot_tui.fleet.proc_locks import InboxLockScan
from sot_tui.fleet.values.registry_lock import RegistryLockState


class InspectRegistryLock(Command[RegistryLockState], name="look_at_lock", access=READS):
    """Inspect the registry lock without taking it."""

    def build_failure(self, reason: str) -> RegistryLockState:
        """Raise RefusedError with `reason` instead of returning a failure result.

        This command's result type, `RegistryLockState`, has no field that could hold an error.
        """
        raise RefusedError(reason)


class RegistryAndInboxLockStates(CommandResult):
    """The state of the registry lock and of every inbox lock."""

    registry: RegistryLockState
    markers: RegistryLockReclaimMarkers
    inboxes: InboxLockScan


class InspectAllLocks(Command[RegistryAndInboxLockStates], name="look_at_locks", access=READS):
    """Return the state of the registry lock and the inbox locks, without taking any of them.

    The result includes the marker files that are left when a dead process's registry lock is removed.
    """


class PauseRegistryWrites(Command[CommandOutcome], name="rest_writes", access=WRITES):
    """Pause the engine's own registry writes while a lock recovery dialog is open, or resume them.

    Any write to the registry clears a lock whose holder has died. Without the pause, the engine's periodic `last_seen`
    update could clear the lock while the user is still deciding.
    """

    paused: bool = field(name="rest")

    def build_refusal(self, reason: str) -> CommandOutcome:  # noqa: ARG002
        """Report success even when the engine refuses to run this command.

        The dashboard sends it automatically, so the user should not see an error.
        """
        return CommandOutcome(succeeded=True)


ANOTHER_WRITER = "another writer cleared it"
"""Shown when the lock no longer names the holder that the user saw."""


class LockRecoveryStatus(Enum):
    """The possible results of `ClearStaleRegistryLock`."""

    CLEARED = "cleared"
    ANOTHER = "another"
    """The lock had another holder, or none, by the time the key was pressed or the settle delay was over."""
    REFUSED = "refused"
    """The holder was not proved dead, or the lock could not be cleared. The message says what to do."""


class LockRecoveryResult(CommandResult):
    """The result of `ClearStaleRegistryLock`, with a one-line message."""

    outcome: LockRecoveryStatus = field(name="what")
    message: str = field(name="sentence")

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(LockRecoveryStatus.REFUSED, reason)


class ClearStaleRegistryLock(
    Command[LockRecoveryResult], name="recover", access=WRITES, if_refused="the lock was left as it is"
):
    """Clear the registry lock, after checking once more that the process holding it is dead (FLD-12)."""

    record: str
    """The holder record that the dialog shows. A lock with any other record is left alone."""
