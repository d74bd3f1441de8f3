"""Puts each terminal in its own systemd scope, because systemd-oomd kills whole cgroups.

The capsule moves itself before it starts the agent, so all of the row's processes are in the scope. If
there is no user manager, or it refuses or does not respond, the row stays in the cgroup where it was started.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import runner
from sot_tui.base.clock import wait_until
from sot_tui.base.process_backends import procfs
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.base.disk import Disk

CALL_SECS = 4.0
MOVE_SECS = 2.0
_CALL = ("--user", "call", "org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager")


def enter_systemd_scope(disk: Disk, clock: Clock, environ: Mapping[str, str], row_id: str) -> None:
    """Move this process into a new systemd scope (its own cgroup), if the user has a systemd user manager."""
    runtime = environ.get("XDG_RUNTIME_DIR", "")
    if not runtime or not os.path.exists(f"{runtime}/bus"):
        return
    name = f"sot-row-{re.sub(r'[^A-Za-z0-9_.-]', '_', row_id)}-{os.getpid()}.scope"
    # An inherited bus address may be that of an earlier login.
    bus_env = {key: value for key, value in environ.items() if key != "DBUS_SESSION_BUS_ADDRESS"}
    with suppress(OSError):
        if "/session-" in _read_cgroup(disk):
            _keep_login_session_open()
        if _request_systemd_scope(name, os.getpid(), bus_env):
            # The reply only says that the job is queued.
            wait_until(clock, lambda: name in _read_cgroup(disk), MOVE_SECS, 0.01)


def _request_systemd_scope(name: str, pid: int, environ: Mapping[str, str]) -> bool:
    basic = [f"PIDs au 1 {pid}", "CollectMode s inactive-or-failed"]
    # Newer systemd stops a scope when the kernel kills one process in it; older versions reject the setting.
    with suppress(TimeoutError):
        for properties in ([*basic, "OOMPolicy s continue"], basic):
            call = f"StartTransientUnit ssa(sv)a(sa(sv)) {name} fail {len(properties)} {' '.join(properties)} 0"
            argv = ["busctl", *_CALL, *call.split()]
            if runner.run_program(argv, CALL_SECS, env=environ).code == 0:
                return True
    return False


def _keep_login_session_open() -> None:
    """Keep the login session from becoming empty, by running an idle `cat` in it until this process ends.

    Without lingering, logind stops the user manager and all its scopes once the last session is empty.
    """
    reader, _kept_open = os.pipe()
    os.posix_spawnp("cat", ["cat"], {}, file_actions=[(os.POSIX_SPAWN_DUP2, reader, 0)])
    os.close(reader)


def _read_cgroup(disk: Disk) -> str:
    return os.fsdecode(disk.read(procfs.OWN_CGROUP))
