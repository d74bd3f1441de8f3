"""Moves the running daemon to a newly installed build: when that happens, and what the new build inherits.

The daemon stops its engine as on SIGTERM and calls `exec`, so that a supervisor or a container sees one process
throughout. Its locks stay open across the call. No dashboard can take over meanwhile, and commands wait for it.
"""

import os
from collections.abc import Mapping, MutableMapping

from sot_tui.base.process_backends import posix_lock
from sot_tui.base.records import Record
from sot_tui.client.daemon_lock import HeldDaemonLock
from sot_tui.engine.daemon import installed_build
from sot_tui.engine.jobs.worker_process import BusyWorkers
from sot_tui.fleet.merges import MergeState
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.service import Engine

CHECK_WAIT_SECS = 600.0
"""How long checks and reviews may delay the switch. They can be repeated, and all later jobs wait for them."""
_LOCKS_VARIABLE = "SOT_TUI_KEPT_LOCKS"
"""The daemon's pid and three descriptors, -1 for a missing one. Builds pass it to each other, so its form is fixed."""


class KeptLocks(Record):
    """The locks that a daemon holds from the end of one build to the start of the next."""

    daemon: HeldDaemonLock
    start: int | None
    """The descriptor of the start lock (`client/start_lock.py`)."""

    def list_descriptors(self) -> list[int | None]:
        return [self.daemon.descriptor, self.daemon.proof, self.start]

    def set_inheritable(self, *, inheritable: bool) -> None:
        for descriptor in self.list_descriptors():
            if descriptor is not None:
                os.set_inheritable(descriptor, inheritable)


class SwitchRule:
    """Decides whether stopping an engine would cut work short. It also applies to the engine inside a dashboard."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._deadline: float | None = None
        """When checks and reviews stop counting. The first call of `allows_switch` sets it."""

    def allows_switch(self, engine: Engine) -> bool:
        self._deadline = self._deadline or self._clock.monotonic() + CHECK_WAIT_SECS
        # A job that began after the upgrade is shown as running, but only waits for the next engine.
        if not engine.core.get(BusyWorkers):
            return True
        is_landing = any(merge.state is MergeState.RUNNING for merge in engine.fleet.merges.values())
        return not is_landing and self._clock.monotonic() >= self._deadline


async def wait_for_moment_to_switch(engine: Engine) -> str:
    """Return the version of a newly installed build, once stopping the engine would cut no work short."""
    rule = SwitchRule(engine.core.home.clock)
    return await installed_build.wait_for_new_build(lambda: rule.allows_switch(engine))


def exec_with_locks(locks: KeptLocks, environ: Mapping[str, str]) -> None:
    """Become the installed build. Raises OSError if it cannot be started, and the locks are then still held."""
    numbers = [os.getpid(), *(-1 if descriptor is None else descriptor for descriptor in locks.list_descriptors())]
    locks.set_inheritable(inheritable=True)
    try:
        installed_build.exec_installed_build({**environ, _LOCKS_VARIABLE: " ".join(map(str, numbers))})
    finally:
        locks.set_inheritable(inheritable=False)


def take_kept_locks(environ: MutableMapping[str, str]) -> KeptLocks | None:
    """Return the locks that the previous build has left to this process; None after an ordinary start."""
    numbers = environ.pop(_LOCKS_VARIABLE, "").split()
    # A daemon that replaces another one copies its environment, so the variable may be that one's.
    if numbers[:1] != [str(os.getpid())]:
        return None
    try:
        descriptor, proof, start = map(int, numbers[1:])
        locks = KeptLocks(HeldDaemonLock(descriptor, proof if proof >= 0 else None), start if start >= 0 else None)
        locks.set_inheritable(inheritable=False)
        if proof >= 0:
            posix_lock.adopt_lock(proof)
    except ValueError, OSError:
        return None
    return locks
