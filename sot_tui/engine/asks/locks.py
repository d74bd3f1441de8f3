"""Commands that inspect the locks and clear a dead one."""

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

    def failed(self, why: str) -> LockState:
        """Raise Refused: a lock's state has no field for a failure."""
        raise Refused(why)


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
    """Pause the engine's own registry writes while a recover dialog is open, or resume them.

    Every writer reclaims a dead holder's lock, including the engine's stamp, which must not race the user.
    """

    rest: bool

    def refused(self, why: str) -> Outcome:  # noqa: ARG002
        """Report no error: a screen sends this by itself, not because the user asked."""
        return Outcome(good=True)


ANOTHER_WRITER = "another writer cleared it"
"""Shown when the lock no longer names the holder that the user saw."""


class Recovery(Enum):
    """The kinds of result of `Recover`."""

    CLEARED = "cleared"
    ANOTHER = ANOTHER_WRITER
    """The lock named someone else, or nobody, by the time the key was pressed or the settle was over."""
    REFUSED = "refused"
    """The holder was not proved dead, or the lock could not be cleared. The sentence says what to do."""


@frozen
class Recovered(Result):
    """The outcome of `Recover`, in one line."""

    what: Recovery
    sentence: str

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return a refused recovery."""
        return cls(Recovery.REFUSED, why)


@frozen
class Recover(Command[Recovered], name="recover", access=WRITES, if_refused="the lock was left as it is"):
    """Prove again that the holder is dead, then reclaim the lock (FLD-12)."""

    record: str
    """The record that the dialog shows; a lock that names another is left alone."""
