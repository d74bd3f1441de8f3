"""Starts an agent's server for one row, and then becomes the agent's terminal program.

`python -m sot_tui.agents.doors.own_server AGENT SOCKET PROGRAM ARGUMENTS...`.

Told to end, Codex' server would finish its turns first, and a row can be killed. So a shell beside it waits on a pipe
that stays open as long as the terminal program runs, and ends the server when that closes.
A server that crashes takes the terminal program along, which would otherwise try to reconnect for ever.
Where no server comes up, the agent runs without one.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
import time

from sot_tui.agents import catalog, codex
from sot_tui.agents.doors import server_companion

START_SECS, LEAVE_SECS = 10.0, 3.0
_KEEPER = """
trap 'kill -KILL ${row:+$row -$row} 0' USR1
("$@" </dev/null; kill -USR1 $$) &
read -r row && read -r _
trap '' TERM USR1; kill 0; sleep 0.2; kill 0; sleep 1; kill -KILL 0
"""


def launcher(agent: str, path: str) -> tuple[str, ...]:
    """Return what stands before an agent's command line, so that it gets a server at `path`."""
    return (sys.executable, "-P", "-m", __name__, agent, path)


def main(agent: str, path: str, program: str, *arguments: str) -> None:
    """Never return."""
    import subprocess  # noqa: PLC0415  (whoever only names this program needs none)

    table = catalog.SHIPPED[agent]
    deadline = time.monotonic() + LEAVE_SECS
    while _listens(path) and time.monotonic() < deadline:  # that of the row's last run
        time.sleep(0.05)
    theirs, ours = os.pipe()
    server = [program, *(word.format(socket=path) for word in table.server), *_settings(arguments)]
    words = ["/bin/sh", "-c", _KEEPER, "sh", *server]
    keeper = subprocess.Popen(
        words, stdin=theirs, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
    )
    deadline = time.monotonic() + START_SECS
    while not (is_up := _listens(path)) and keeper.poll() is None and time.monotonic() < deadline:
        time.sleep(0.05)
    if is_up:
        os.write(ours, b"%d\n" % os.getpid())
        os.set_inheritable(ours, True)
        server_companion.start(path, ours)
    first = [word.format(socket=path, root=os.getcwd()) for word in (table.client if is_up else table.serverless)]
    if is_up and any(word.startswith(("-C", "--cd")) for word in arguments):  # Codex refuses a second one
        del first[first.index("-C") :]
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execvp(program, [program, *first, *arguments])  # noqa: S606  (the row's own program)


def _settings(arguments: tuple[str, ...]) -> list[str]:
    """Return the options that override settings. The server needs them too: it loads hooks and providers itself."""
    found: list[str] = []
    words = iter(arguments)
    for word in words:
        if word == "--":
            break
        if word in codex.SETTINGS:
            found += (word, next(words, ""))
        elif word.partition("=")[0] in codex.SETTINGS:
            found.append(word)
    return found


def _listens(path: str) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(1.0)
        return probe.connect_ex(path) == 0


if __name__ == "__main__":
    main(*sys.argv[1:])
