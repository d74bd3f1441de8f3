"""Commands that look at the locks and clear a dead one."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from sot_tui.engine.asks.command import Command, Outcome
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.fleet.values import LockState

if TYPE_CHECKING:
    from sot_tui.comm.lock_look import Markers
    from sot_tui.fleet.proc_locks import InboxLocks


@frozen
class LookAtLock(Command[LockState]):
    """Look at the registry lock now; takes nothing."""


@frozen
class Locks:
    """Every lock of the comm home, as one look found it."""

    registry: LockState
    markers: Markers
    inboxes: InboxLocks


@frozen
class LookAtLocks(Command[Locks]):
    """Look at the registry lock, its reclaim markers and the inbox locks now; takes nothing."""


@frozen
class RestWrites(Command[Outcome]):
    """Let the engine's own registry writes rest, or go on: a recover dialog is open, or closed.

    Every writer reclaims a dead holder's lock by itself, the engine's stamp included; it should not race the person.
    """

    rest: bool


ANOTHER_WRITER = "another writer cleared it"
"""What a person is told when the lock no longer names the holder that was looked at."""


class Recovery(Enum):
    """What came of a recover."""

    CLEARED = "cleared"
    ANOTHER = ANOTHER_WRITER
    """The lock named someone else, or nobody, by the time the key was pressed or the settle was over."""
    REFUSED = "refused"
    """Not proved dead, or it could not be cleared: the sentence says what to do."""


@frozen
class Recovered:
    """The outcome of `Recover`, in one line."""

    what: Recovery
    sentence: str


@frozen
class Recover(Command[Recovered]):
    """Prove again that the holder is dead, then reclaim the lock (FLD-12)."""

    record: str
    """The record that the dialog shows; a lock that names another is left alone."""
