"""Connects an agent's waiting hook process to the engine that may answer its request.

Whoever listens on the hook socket can approve the agent's permission requests. So no sot-tui environment variable can
redirect the socket, and nothing is sent until the kernel confirms that the listener runs as the same user and holds the
daemon lock. See docs/internals/agent-integration.md.
"""

from collections.abc import Mapping
lazy from _socket import socket

from sot_tui.base import paths, peers, processes
lazy from sot_tui.client import daemon_lock, rpc
lazy from sot_tui.comm.home import CommHome

LINE_BYTES = 1 << 21
"""The size limit for the single line that each side sends: the request, and the hook's output."""
ANSWER_CONFIRMED = b"taken\n"
"""The hook's confirmation that its dialog was still open and that it printed the answer."""
PROMPT_CHANNEL = b'{"channel":"prompts"}\n'
"""The first line sent by a connection that waits for the user's prompts instead of making a request."""
CONNECT_SECS = 2.0


def find_engine_environ_for_process(pid: int, environ: Mapping[str, str]) -> Mapping[str, str]:
    """Return the environment variables that locate the state directory of the engine that manages process `pid`.

    If the process runs in an agent terminal, that is just `XDG_STATE_HOME`, derived from the command line of the
    terminal's host process. Otherwise `environ` is returned unchanged.
    """
    for ancestor in processes.iter_ancestors(pid):
        argv = processes.read_arguments_or_process_name(ancestor)
        if processes.is_capsule_command(argv):
            row = next((argument for argument in argv[1:] if "/sot/workspaces/" in argument), "")
            return {"XDG_STATE_HOME": row.rpartition("/sot/workspaces/")[0] + "/"}
    return environ


def connect_to_engine(home: CommHome, environ: Mapping[str, str]) -> socket | None:
    """Connect to the engine's hook socket. Return None unless the listener is verified to be the engine."""
    path = paths.answer_socket_path(paths.tui_state_folder(environ))
    connection = rpc.connect_unix_socket(home.clock, path, home.clock.monotonic() + CONNECT_SECS)
    if isinstance(connection, rpc.NoResponse):
        return None
    try:
        if daemon_lock.is_daemon_lock_held_by_process(home, environ, peers.get_peer_pid(connection)):
            return connection
    except OSError:
        pass
    connection.close()
    return None
