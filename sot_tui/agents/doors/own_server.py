"""Starts a private agent server for one agent terminal, then execs the agent's terminal client.

Usage: `python -m sot_tui.agents.doors.own_server AGENT SOCKET PROGRAM ARGUMENTS...`.

The server must stop with the client, even if the terminal is killed. An ordinary signal is not enough, because Codex's
server would first finish its turns. So a watchdog shell waits on a pipe that stays open while the client runs, and
kills the server when the pipe closes. If the server crashes, the client is killed too, because it would otherwise try
to reconnect forever. If the server ends or hangs before it listens, the agent runs without one.
"""

import os
import signal
import socket
import sys
import time
lazy import subprocess
lazy from subprocess import Popen

from sot_tui.agents import catalog, codex
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.doors import server_companion
from sot_tui.agents.talk import trusted_program
from sot_tui.base import processes
from sot_tui.base.clock import SystemClock, wait_until

START_SECS = 30.0
"""How long the server may rest without listening. Time in which the machine holds it up does not count."""
SHUTDOWN_SECS = 3.0
_POLL_SECS = 0.05
# The script's input is the pipe: first the client's pid, then end of file once the client is gone. If the server exits
# first, USR1 makes the script kill the client and its own process group.
_WATCHDOG_SCRIPT = """
trap 'kill -KILL ${row:+$row -$row} 0' USR1
("$@" </dev/null; kill -USR1 $$) &
read -r row && read -r _
trap '' TERM USR1; kill 0; sleep 0.2; kill 0; sleep 1; kill -KILL 0
"""


def build_private_server_argv_prefix(agent: str, path: str) -> tuple[str, ...]:
    """Return the arguments to put before an agent's command line so that it gets its own server on socket `path`."""
    return (*trusted_program.ISOLATED_PYTHON, "-m", __name__, agent, path)


def main(agent: str, path: str, program: str, *arguments: str) -> None:
    """Start the server, then replace this process with the agent's client. Never returns."""
    table = catalog.BUILT_IN[agent]
    # The server of the row's previous run may still listen.
    wait_until(SystemClock(), lambda: not _is_socket_listening(path), SHUTDOWN_SECS)
    read_end, write_end = os.pipe()
    server = [program, *(arg.format(socket=path) for arg in table.server), *codex.SERVER.extract_settings(arguments)]
    argv = ["/bin/sh", "-c", _WATCHDOG_SCRIPT, "sh", *server]
    watchdog = subprocess.Popen(
        argv, stdin=read_end, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
    )
    is_up = _wait_for_server(path, watchdog)
    if is_up:
        os.write(write_end, b"%d\n" % os.getpid())
        # The pipe must stay open through the exec below, or the watchdog would kill the server at once.
        os.set_inheritable(write_end, True)
        server_companion.start_codex_server_helper(path, write_end)
    templates = table.client if is_up else table.serverless
    client_args = [arg.format(socket=path, root=os.getcwd()) for arg in templates]
    if is_up and get_adapter(agent).has_folder_option(arguments):  # Codex rejects a second -C
        del client_args[client_args.index("-C") :]
    if is_up:
        arguments = _drop_server_only_settings(arguments)
    # An ignored signal would stay ignored in the agent after the exec.
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execvp(program, [program, *client_args, *arguments])  # noqa: S606  (the row's own program)


def _wait_for_server(path: str, watchdog: Popen[bytes]) -> bool:
    """Return whether the server has come to listen. Rounds are counted, since this process may be held up too."""
    quiet_secs = 0.0
    while not _is_socket_listening(path):
        if watchdog.poll() is not None or quiet_secs >= START_SECS:
            return False
        time.sleep(_POLL_SECS)
        if not processes.is_family_held_up(watchdog.pid):
            quiet_secs += _POLL_SECS
    return True


def _drop_server_only_settings(arguments: tuple[str, ...]) -> tuple[str, ...]:
    """Leave the sandbox's details to Codex's server: the client refuses writable folders, or would replace them."""
    prefixes = ["sandbox_workspace_write."]
    if {"resume", "fork"} & set(arguments):  # the client cannot change a conversation's permissions
        prefixes += ("sandbox_mode=", "approvals_reviewer=")
    kept: list[str] = []
    for arg in arguments:
        if kept[-1:] in (["-c"], ["--config"]) and arg.startswith(tuple(prefixes)):
            kept.pop()
        else:
            kept.append(arg)
    return tuple(kept)


def _is_socket_listening(path: str) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(1.0)
        return probe.connect_ex(path) == 0


if __name__ == "__main__":
    main(*sys.argv[1:])
