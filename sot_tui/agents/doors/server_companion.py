"""A helper process for the Codex server of one terminal.

It registers sot-tui's skills, which Codex's command line cannot do. In a plan's sandbox it declines every request to
leave that sandbox, since nobody is there to be asked. It answers nothing else.

The helper also keeps the server alive. The server is killed when a certain pipe closes (see `own_server`), and npm's
launcher closes the copy that Codex's terminal client holds. So the helper holds the pipe until that client exits.

Usage: `python -m sot_tui.agents.doors.server_companion SOCKET PARENT`, where PARENT is the client's pid.
"""

import os
import select
import sys
import threading
import time
from contextlib import suppress
from typing import Any
lazy import subprocess

from sot_tui.agents import codex, start_options
from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.channels.server_forms import COMMAND, EDIT, RIGHTS
from sot_tui.agents.sandboxes.git_guard import remove_stale_cherry_pick
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.agents.talk import trusted_program
from sot_tui.base.clock import SystemClock

_YEAR_SECS = 365 * 86400.0
_REFUSALS: dict[str, dict[str, object]] = {
    COMMAND: {"decision": "decline"},
    EDIT: {"decision": "decline"},
    RIGHTS: {"permissions": {}},
}


def start_codex_server_helper(socket: str, pipe: int) -> None:
    """Start the background process that serves the Codex server at `socket`.

    The server is killed when the descriptor `pipe` closes. The new process inherits it, and keeps it open until the
    calling process exits.
    """
    argv = (*trusted_program.ISOLATED_PYTHON, "-m", __name__, socket, str(os.getpid()))
    devnull = subprocess.DEVNULL
    subprocess.Popen(argv, stdin=devnull, stdout=devnull, stderr=devnull, start_new_session=True, pass_fds=[pipe])


class _CodexHelperClient:
    """This helper process's connection to a Codex server. Methods raise OSError if the server is gone."""

    def __init__(self, socket: str) -> None:
        self._server = WebSocket(SystemClock())
        self._last_id = 0
        self._subscribed: set[str] = set()
        self._workspace = os.getcwd()
        self._server.set_deadline(_YEAR_SECS)
        self._server.connect(socket)

    def run(self) -> None:
        client = {"name": "sot-tui", "version": "1"}
        self._send_request("initialize", clientInfo=client, capabilities={"experimentalApi": True})
        self._server.receive()
        self._server.send(method="initialized")
        # A user who has installed the skills needs no second copy.
        if not os.path.exists(f"{codex.TABLE.config_folder(os.environ)}/skills/sot-comm"):
            self._send_request("skills/extraRoots/set", extraRoots=[start_options.skills_folder(os.environ)])
        # Outside a plan's sandbox, the server's notifications are only drained.
        while True:
            message = self._server.receive()
            if not os.environ.get(SANDBOX_VARIABLE):
                continue
            method = get_nested_text(message, "method")
            params = message.get("params")
            if method == "thread/status/changed":
                self._update_thread_subscription(
                    get_nested_text(params, "threadId"),
                    list_or_empty(get_nested_value(params, "status", "activeFlags")),
                )
                if get_nested_text(params, "status", "type") == "idle":
                    remove_stale_cherry_pick(os.environ.get("SOT_WORKSPACE_ROOT", self._workspace))
            elif method in _REFUSALS:
                self._server.send(id=message.get("id"), result=_REFUSALS[method])

    def _update_thread_subscription(self, thread: str, flags: list[Any]) -> None:
        """Subscribe to a Codex thread while it awaits approval, and unsubscribe afterwards.

        Staying subscribed would keep the thread open forever, because Codex never closes one that has a subscriber.
        """
        waits = "waitingOnApproval" in flags
        if waits and thread not in self._subscribed:
            self._subscribed.add(thread)
            self._send_request("thread/resume", threadId=thread, excludeTurns=True)
        elif not waits and thread in self._subscribed:
            self._subscribed.remove(thread)
            self._send_request("thread/unsubscribe", threadId=thread)

    def _send_request(self, method: str, **params: object) -> None:
        self._last_id += 1
        self._server.send(id=self._last_id, method=method, params=params)


def _run_codex_server_helper(socket: str) -> None:
    with suppress(OSError):
        _CodexHelperClient(socket).run()


def _wait_for_parent_exit(parent: int) -> None:
    if sys.platform == "linux":  # elsewhere, poll
        with suppress(AttributeError, OSError):
            handle = os.pidfd_open(parent)
            # If the parent had already exited, the pid could belong to another process by now.
            if os.getppid() == parent:
                select.select([handle], [], [])
    while os.getppid() == parent:
        time.sleep(0.2)


if __name__ == "__main__":
    threading.Thread(target=_run_codex_server_helper, args=[sys.argv[1]], daemon=True).start()
    _wait_for_parent_exit(int(sys.argv[2]))
