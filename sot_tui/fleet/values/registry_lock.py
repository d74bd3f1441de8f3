"""The state of the registry lock, as inspections have found it."""

from enum import Enum

from msgspec import field

from sot_tui.base.records import Record

STUCK_LOCK_SECS = 2.0
"""A registry lock held for longer than this is reported to the user."""


class RegistryLockPhase(Enum):
    """The condition of the registry lock file."""

    UNKNOWN = "unknown"
    FREE = "free"
    HELD = "held"
    """The lock file identifies its holder."""
    OLDER_VERSION = "older_version"
    UNPARSABLE = "unparsable"
    UNREADABLE = "unreadable"

    @property
    def description(self) -> str:
        return _REGISTRY_LOCK_PHASE_WORDS.get(self, self.value)


_REGISTRY_LOCK_PHASE_WORDS = {
    RegistryLockPhase.UNKNOWN: "not looked at yet",
    RegistryLockPhase.OLDER_VERSION: "held by an older version",
    RegistryLockPhase.UNPARSABLE: "a record that names no holder",
    RegistryLockPhase.UNREADABLE: "could not be read",
}


class RegistryLockState(Record):
    """The registry lock as last inspected. Inspecting neither takes the lock nor writes anything."""

    phase: RegistryLockPhase = RegistryLockPhase.UNKNOWN
    record: str = ""
    """The lock file's single line, verbatim."""
    holder: str = ""
    """`<host> pid <pid> start <tick>`; empty when no record names one."""
    age_s: float = 0.0
    """Seconds held at `inspected_at`: the larger of the file's age and the time we have observed it."""
    dead: bool = False
    """This machine has proved the holder dead. Recover is only offered in that case."""
    verdict: str = ""
    """A description of the evidence that the holder is alive or dead."""
    recovery: str = ""
    """The next step, word for word as the FAILED line gives it; empty when the lock is free."""
    inspection_count: int = field(default=0, name="looks")
    """The number of consecutive inspections that found this same record."""
    first_mono: float = 0.0
    """The monotonic time of the first of those inspections."""
    inspected_at: float = field(default=0.0, name="looked_at")

    def held_seconds(self, now: float) -> float:
        return max(self.age_s, self.age_s + now - self.inspected_at)

    @property
    def status_label(self) -> str:
        """The word to display for a registry lock that exists: "held", or "unreadable" if its file cannot be read."""
        return "unreadable" if self.phase is RegistryLockPhase.UNREADABLE else "held"

    @property
    def is_stuck(self) -> bool:
        """Whether the lock has been held for two seconds or more.

        False until it has been inspected twice, because a single inspection may coincide with a brief write.
        """
        return (
            self.phase not in {RegistryLockPhase.UNKNOWN, RegistryLockPhase.FREE}
            and self.inspection_count > 1
            and self.age_s >= STUCK_LOCK_SECS
        )


def update_lock_state_from_inspection(
    previous: RegistryLockState, current: RegistryLockState, mono: float
) -> RegistryLockState:
    """Return the registry lock's state after a new inspection, with its age and inspection count updated.

    `current` is the new inspection, made at monotonic time `mono`. The count restarts if the lock has changed.
    """
    if current.phase is RegistryLockPhase.FREE:
        return current
    if (current.phase, current.record) != (previous.phase, previous.record):
        return current.replace(inspection_count=1, first_mono=mono)
    # The file's age depends on the file server's clock, while the observed time uses our own.
    age = max(current.age_s, mono - previous.first_mono)
    return current.replace(inspection_count=previous.inspection_count + 1, first_mono=previous.first_mono, age_s=age)


class RegistryLockRemoval(Record):
    """Records that the registry lock of a dead process was removed, and by whom."""

    record: str
    """The removed lock's `RegistryLockState.record`."""
    by: str
    """The text after "cleared by": you, sot-tui, another process (HOST pid N), or hand."""
    at: float
