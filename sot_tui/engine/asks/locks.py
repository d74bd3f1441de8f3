"""Commands that inspect the locks, and clear a lock whose holder has died."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Self

from sot_tui.base.errors import Refused
from sot_tui.engine.asks.command import READS, WRITES, Command, Outcome, Result
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.fleet.values import LockState

if TYPE_CHECKING:
    from sot_tui.comm.lock_look import Markers
    from sot_tui.fleet.proc_locks import InboxLocks


@frozen
class LookAtLock(Command[LockState], name="look_at_lock", access=READS):
    """Inspect the registry lock without taking it."""

    def failed(self, reason: str) -> LockState:
        """Raise Refused, because `LockState` has no field for an error."""
        raise Refused(reason)


@frozen
class Locks(Result):
    """The state of every lock in the comm home."""

    registry: LockState
    markers: Markers
    inboxes: InboxLocks


@frozen
class LookAtLocks(Command[Locks], name="look_at_locks", access=READS):
    """Inspect the registry lock, its reclaim markers and the inbox locks without taking any."""


@frozen
class RestWrites(Command[Outcome], name="rest_writes", access=WRITES):
    """Pause the engine's own registry writes while a lock recovery dialog is open, or resume them.

    Every writer reclaims a dead holder's lock. That includes the engine's `last_seen` update, which must not race the
    user.
    """

    rest: bool

    def refused(self, reason: str) -> Outcome:  # noqa: ARG002
        """Report success, because screens send this command automatically and the user should see no error."""
        return Outcome(good=True)


ANOTHER_WRITER = "another writer cleared it"
"""Shown when the lock no longer names the holder that the user saw."""


class Recovery(Enum):
    """The possible results of `RecoverLock`."""

    CLEARED = "cleared"
    ANOTHER = ANOTHER_WRITER
    """The lock had another holder, or none, by the time the key was pressed or the settle delay was over."""
    REFUSED = "refused"
    """The holder was not proved dead, or the lock could not be cleared. The message says what to do."""


@frozen
class Recovered(Result):
    """The result of `RecoverLock`, with a one-line message."""

    what: Recovery
    sentence: str

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(Recovery.REFUSED, reason)


@frozen
class Recover(Command[Recovered], name="recover", access=WRITES, if_refused="the lock was left as it is"):
    """Verify again that the registry lock's holder is dead, then reclaim the lock (FLD-12)."""

    record: str
    """The holder record that the dialog shows. A lock with any other record is left alone."""
