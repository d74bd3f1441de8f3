#!/usr/bin/env python3
"""The demo's dead lock: a real process takes the registry's lock and exits.

    tools/demo_lock.py COMM_HOME HOST

Any write to the registry clears such a lock, and a click on a finished agent is one. So that the user finds the dialog
whatever they try first, another process dies each time, until they have cleared the lock themselves.
"""

import asyncio
import os
import sys
import time
from contextlib import suppress
from pathlib import Path

from sot_tui.base import paths
from sot_tui.base.process_proof import SystemProcessInfo, build_record_for_this_process
from sot_tui.comm import mounts, registry_lock
from sot_tui.comm.home import CommHome

POLL_SECS = 0.2
RECOVERY_LOG_TEXT = "cleared registry lock "
"""What the engine logs after `y` in the dialog. It describes a lock that a write has cleared in other words."""


class NamedProcessInfo(SystemProcessInfo):
    """Real process information, with another host name."""

    def __init__(self, host: str) -> None:
        super().__init__()
        self._host = host

    def host_name(self) -> str:
        return self._host


async def keep_dead_lock_until_recovered(home: CommHome, host: str, quiet_secs: float) -> None:
    """Leave a dead lock whenever the registry has been unlocked and unchanged for `quiet_secs`."""
    if not _can_prove_death(home):
        return  # nobody could clear it
    busy_at = time.time()
    while not _has_user_recovered():
        if _is_locked(home):
            busy_at = time.time()
        elif time.time() - max(busy_at, _read_registry_time(home)) >= quiet_secs:
            holder = await asyncio.create_subprocess_exec(sys.executable, __file__, home.path, host)
            try:
                await holder.wait()
            except asyncio.CancelledError:
                await holder.wait()  # it must not write into the folder after that is removed
                raise
        await asyncio.sleep(POLL_SECS)


def _can_prove_death(home: CommHome) -> bool:
    fresh_reads = mounts.comm_home_guarantees_fresh_reads(home)
    return build_record_for_this_process(home.procs, fresh_reads=fresh_reads).has_all_identity_fields


def _is_locked(home: CommHome) -> bool:
    return os.path.lexists(home.registry_lock_path)


def _read_registry_time(home: CommHome) -> float:
    with suppress(FileNotFoundError):
        return os.stat(home.registry_path).st_mtime
    return time.time()


def _has_user_recovered() -> bool:
    with suppress(FileNotFoundError):
        return RECOVERY_LOG_TEXT in Path(paths.events_log_path(os.environ)).read_text("utf-8", "replace")
    return False


if __name__ == "__main__":
    registry_lock.acquire_registry_lock(
        CommHome(sys.argv[1], procs=NamedProcessInfo(sys.argv[2])), registry_lock.RegistryLockTimeout.RULED
    )
    os._exit(0)
