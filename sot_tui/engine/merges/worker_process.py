"""Starts a merge worker process (`worker.py`) and answers the requests that it sends back to the engine.

Git and the project's commands run in a separate process for two reasons. They get the environment of the dashboard that
requested the merge, and stopping or killing the engine never interrupts them halfway. The engine and the worker
exchange JSON lines over a socket pair. The engine never signals a worker; it only closes that socket.
"""

from __future__ import annotations

import asyncio
import json
import socket
import subprocess
import sys
import threading
from typing import TYPE_CHECKING, Any

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.ops.json_values import encode_value

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from sot_tui.engine.executors import ThreadRunner

_MAX_LINE_BYTES = 1 << 26


class WorkerDiedError(RefusedError):
    """The merge worker exited without a result."""


async def run_worker(
    in_thread: ThreadRunner,
    environ: Mapping[str, str],
    request: Mapping[str, object],
    handlers: Mapping[str, Callable[[Any], Awaitable[object]]],
    module: str = "sot_tui.engine.merges.worker",
) -> Any:
    """Run one request in a new worker process and return its result as JSON data. Raises RefusedError.

    `handlers` maps the name of each call that the worker can make to a function. If a handler raises SotError, the
    error is raised again in the worker.
    """
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            await in_thread(lambda: _start_worker_process(theirs, environ, module))
        reader, writer = await asyncio.open_unix_connection(sock=ours, limit=_MAX_LINE_BYTES)
        try:
            reply: Mapping[str, object] = request
            while True:
                writer.write(f"{json.dumps(encode_value(reply))}\n".encode())
                message = json.loads(await reader.readuntil())
                if "error" in message:
                    raise RefusedError(message["error"])
                if "call" not in message:
                    return message["value"]
                try:
                    reply = {"value": await handlers[message["call"]](message["value"])}
                except SotError as error:
                    reply = {"error": error.message}
        except (asyncio.IncompleteReadError, ConnectionError) as error:
            raise WorkerDiedError("The process that runs git was killed") from error
        finally:
            writer.transport.abort()


def _start_worker_process(connection: socket.socket, environ: Mapping[str, str], module: str) -> None:
    # -E and -P keep the user's environment and folder from influencing what the worker imports.
    command = [sys.executable, "-E", "-P", "-m", module]
    try:
        process = subprocess.Popen(
            command, cwd="/", env=dict(environ), start_new_session=True,
            stdin=connection.fileno(), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
    except OSError as error:
        raise RefusedError(f"The process that runs git could not be started: {describe_error(error)}") from error
    threading.Thread(target=process.wait, name="sot-merge-reaper", daemon=True).start()
