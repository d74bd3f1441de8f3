"""`sotd restart`: replace the running daemon with the installed version. Rows keep running and are adopted.

A daemon that systemd started is restarted by systemd, so that it stays supervised.
"""

from __future__ import annotations

import os
import subprocess
from typing import TYPE_CHECKING

from sot_tui.base import paths, processes
from sot_tui.base.errors import Refused
from sot_tui.setup import services
from sot_tui.wire import client as wire, daemon_lock, endpoints

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from sot_tui.comm.home import Home

_START_SECS, _POLL_SECS = 60.0, 0.05
_BY_SYSTEMD = ("systemctl", "--user", "restart", "sotd.service")


def start(home: Home, environ: Mapping[str, str], command: str, words: Sequence[str]) -> subprocess.Popen[bytes]:
    """Start a detached daemon that writes its errors to its log; raises OSError."""
    paths.make_state_root(home.disk, environ)
    log = home.disk.open(paths.daemon_log(environ), os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    try:
        return subprocess.Popen(
            [command, "run", *words],
            env=dict(environ),
            cwd="/",
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=log,
            start_new_session=True,
        )
    finally:
        home.disk.close(log)


def restart(home: Home, environ: Mapping[str, str], stop: Callable[[], object]) -> str:
    """End the daemon with `stop` if one runs, start another and return what to say; raises SotError and OSError."""
    command, socket = services.daemon_command(), endpoints.own_socket(home, environ)
    if not command:
        raise Refused("there is no `sotd` beside this program or on the search path; nothing was stopped")
    words, old = ["--socket", socket], daemon_lock.holder(home, environ)
    if old.pid:
        if os.path.isdir(old.home) and os.path.realpath(old.home) != os.path.realpath(home.path):
            raise Refused(f"the daemon serves {old.home}: set SOT_COMM_HOME to that, or run `sotd stop` first")
        if old.what == "daemon" and old.pid in processes.variables_of(int(old.pid), ["SYSTEMD_EXEC_PID"]).values():
            if subprocess.run(_BY_SYSTEMD, check=False).returncode:
                raise Refused(f"systemd runs the daemon, and `{' '.join(_BY_SYSTEMD)}` failed")
            return "systemd has restarted sotd; agents keep running"
        words += {"--while-rows"}.intersection(processes.words_of(int(old.pid)))
        stop()
    daemon = start(home, {**environ, "SOT_COMM_HOME": home.path}, command, words)
    deadline = home.clock.monotonic() + _START_SECS
    while isinstance(connection := wire.connected(home.clock, socket, deadline), str):
        if daemon.poll() is not None or home.clock.monotonic() >= deadline:
            raise Refused(f"the new daemon did not start; see {paths.daemon_log(environ)}")
        home.clock.sleep(_POLL_SECS)
    connection.close()
    new = daemon_lock.last_holder(home, environ)
    if new.pid == str(daemon.pid):
        daemon.returncode = 0  # it outlives this process, so nobody waits for it
        return f"sotd is running as pid {daemon.pid}; agents keep running"
    daemon.terminate()
    daemon.wait()
    if new.what != "dashboard":
        raise Refused(f"another daemon serves {socket}, so none was started")
    return f"the open dashboard (pid {new.pid}) has taken over; if you opened it before an upgrade, reopen it"
