"""A long-lived process that runs the hooks before and after tool calls, for Claude Code's plugin.

A request is two lines on stdin: `{"event": NAME, "env": {...}}`, then the hook's input. The response is the hook's
output, followed by an empty line. Like an ordinary hook, this process is a child of the agent, so it identifies its
session in the same way.
"""

import json
import os
import select
import sys
from collections.abc import Callable

IDLE_SECS = 600.0
"""How long to wait for a request before exiting to free the memory. The plugin starts a new process when needed."""


def serve_requests(run_hook: Callable[[str, bytes], object]) -> None:
    """Call `run_hook(event, input)` for each request on stdin, until stdin closes or has been idle for too long.

    It also stops when sot-tui is upgraded. Hooks import modules on demand, so continuing would mix two versions.
    """
    requests = sys.stdin.buffer
    installed_at = _read_sot_tui_install_time()
    # The plugin waits for each answer, so no request can be hidden in the buffer while `select` waits.
    while select.select([requests], [], [], IDLE_SECS)[0] and (header := requests.readline()):
        request = json.loads(header)
        hook_input = requests.readline()
        if _read_sot_tui_install_time() != installed_at:
            return
        os.environ.update(request["env"])  # the session id changes with /clear
        run_hook(request["event"], hook_input)
        os.write(sys.stdout.fileno(), b"\n")


def _read_sot_tui_install_time() -> int | None:
    """Return when this module's source file was last replaced, as by an upgrade; None if it was removed."""
    try:
        return os.stat(__file__).st_ctime_ns
    except OSError:
        return None
