"""The daemon keeps the handles of running rows live by stamping them once a minute (LIV-04).

A row's session may be idle for hours and stays live while it runs. Only an entry that is there is stamped, and only
`last_seen`: no entry is made, no work-state fact is touched, no other box's entry is. If locking, reading or writing
the registry fails, the pass is skipped (LIV-05). A warning then gives the handles and the lock's own message each
minute, because sends to a row start failing once its stamp is ten minutes old.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.clock import stamp
from sot_tui.comm import registry
from sot_tui.comm.registry_lock import Wait

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.base.clock import Clock
    from sot_tui.comm.home import Home
    from sot_tui.comm.registry_text import Registry
    from sot_tui.fleet.values import Fleet

TICK_SECS = 2.0
"""Seconds between two looks at which rows run (docs/wire.md)."""
PASS_SECS = 60.0
"""Seconds after which the same handles are stamped again (LIV-04)."""
FAILED = (
    "row liveness stamp failed: the comm registry could not be locked, read or written; once a row's last stamp is ten "
    "minutes old, sends to it fail as no live session"
)
"""The warning, worded exactly as other daemons log it (LIV-06)."""


class Passes:
    """When a pass is due: the handles are others than at the last one, or a minute has gone by; none for no handle.

    Either clock may say so: the monotonic one stands still while the machine sleeps, and ages are read on the other.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._handles: tuple[str, ...] = ()
        self._at = self._stamped = float("-inf")

    def is_due(self, handles: tuple[str, ...]) -> bool:
        """Tell whether these handles are to be stamped now."""
        if not handles and not self._handles:
            return False
        gone = max(self._clock.monotonic() - self._at, abs(self._clock.now() - self._stamped))
        return handles != self._handles or gone >= PASS_SECS

    def done(self, handles: tuple[str, ...]) -> None:
        """Note a pass; one that failed counts too, and is tried again when the next is due."""
        self._handles, self._at, self._stamped = handles, self._clock.monotonic(), self._clock.now()


def askers(fleet: Fleet) -> list[str]:
    """Return the running sessions outside rows that wait for the person's answer, however long that takes."""
    return sorted({one.session for one in fleet.mail_of(fleet.operator).questions} & fleet.sessions.keys())


def stamp_rows(home: Home, handles: Sequence[str], host: str) -> str:
    """Stamp the entries of these handles that are of this box; return the warning, "" when all went well."""

    def change(book: Registry) -> bool:
        now = stamp(home.clock.now())
        found = False
        for handle in handles:
            entry = book.entry(handle)
            if entry is not None and registry.is_of_host(entry, host):
                book.agents[handle] = {**entry, "last_seen": now}
                found = True
        return found

    if not handles:
        return ""
    written = registry.replace(home, change, Wait.TOUCH)
    if not isinstance(written, registry.NotWritten):
        return ""
    return f"{FAILED} (handles: {', '.join(handles)}). {written.sentence}"
