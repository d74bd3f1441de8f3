"""Marks running agents as alive by updating `last_seen` in the registry once a minute (LIV-04).

An agent may be idle for hours and counts as alive while it runs. Only `last_seen` of existing entries is updated: no
entry is created, and status fields and other machines' entries are not touched. If locking, reading or writing the
registry fails, the update is skipped (LIV-05). A warning with the addresses (handles) and the lock's message is then
logged each minute, because messages to an agent start failing once its `last_seen` is ten minutes old.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.clock import Clock, format_timestamp
from sot_tui.comm import registry
from sot_tui.comm.registry_lock import RegistryLockTimeout

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.comm.home import CommHome
    from sot_tui.comm.registry_json import Registry
    from sot_tui.fleet.values import Fleet

TICK_SECS = 2.0
"""How often to check which rows are running (docs/reference/socket.md)."""
PASS_SECS = 60.0
"""How often `last_seen` is updated while the set of handles stays the same (LIV-04)."""
UPDATE_FAILED_WARNING = (
    "row liveness stamp failed: the comm registry could not be locked, read or written; once a row's last stamp is ten "
    "minutes old, sends to it fail as no live session"
)
"""The warning, worded exactly as other daemons log it (LIV-06)."""


class HeartbeatSchedule:
    """Decides when to update agents' `last_seen` times: when the set of agents changes, or after a minute.

    The minute is measured on both the monotonic and the wall clock. The monotonic clock stops while the machine sleeps,
    but `last_seen` keeps ageing.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._handles: tuple[str, ...] = ()
        self._unregistered: frozenset[str] = frozenset()
        self._last_monotonic = self._last_wall_time = float("-inf")

    def is_due(self, handles: tuple[str, ...], unregistered: frozenset[str] = frozenset()) -> bool:
        """Return whether `last_seen` should be updated now for these agent addresses.

        `unregistered` are those without a registry entry. An agent can be running before its entry is written, so the
        update is repeated when the entry appears.
        """
        if not handles and not self._handles:
            return False
        elapsed = max(self._clock.monotonic() - self._last_monotonic, abs(self._clock.now() - self._last_wall_time))
        return handles != self._handles or bool(self._unregistered - unregistered) or elapsed >= PASS_SECS

    def record_heartbeat_round(self, handles: tuple[str, ...], unregistered: frozenset[str] = frozenset()) -> None:
        """Record that an update of these agents' `last_seen` times was just attempted.

        Call this after a failure too, so that the retry waits until the next update is due.
        """
        self._handles, self._last_monotonic, self._last_wall_time = handles, self._clock.monotonic(), self._clock.now()
        self._unregistered = unregistered


def find_agents_awaiting_user_answer(fleet: Fleet) -> list[str]:
    """Return the addresses of running agents that were started outside sot-tui and wait for the user's answer."""
    return sorted({question.session for question in fleet.get_mail(fleet.operator).questions} & fleet.sessions.keys())


def update_agents_last_seen(home: CommHome, handles: Sequence[str], host: str) -> str:
    """Set `last_seen` to now in the registry entries of `handles`, skipping those of other machines.

    Return a warning, or "" on success.
    """

    def set_last_seen_to_now(contents: Registry) -> bool:
        now = format_timestamp(home.clock.now())
        changed = False
        for handle in handles:
            entry = contents.entry(handle)
            if entry is not None and registry.entry_belongs_to_host(entry, host):
                contents.entries_by_handle[handle] = {**entry, "last_seen": now}
                changed = True
        return changed

    if not handles:
        return ""
    result = registry.update_registry(home, set_last_seen_to_now, RegistryLockTimeout.TOUCH)
    if not isinstance(result, registry.RegistryWriteFailed):
        return ""
    return f"{UPDATE_FAILED_WARNING} (handles: {', '.join(handles)}). {result.message}"
