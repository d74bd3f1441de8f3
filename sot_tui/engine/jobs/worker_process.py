"""Starts a worker process and answers the requests that it sends back to the engine.

Git and the project's commands run in a separate process for two reasons. They get the environment of the dashboard that
requested the job, and stopping or killing the engine never interrupts them halfway. The engine and the worker
exchange JSON lines over a socket pair. The engine never signals a worker; it only closes that socket.
"""

import asyncio
import json
import socket
import subprocess
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from sot_tui.base import about
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.json_values import decode_value, encode_value
from sot_tui.engine.client import StopAgentTerminal
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.terminals.environment import environment_origin
from sot_tui.fleet import labels, occupants
from sot_tui.fleet.values.registry import RegistryReadStatus
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.executors import ThreadRunner

_MAX_LINE_BYTES = 1 << 26


class WorkerDiedError(RefusedError):
    """The worker exited without a result."""


class BusyWorkers:
    """An engine's workers that run a job. One of another build only waits for the next engine, and does not count."""

    def __init__(self, _core: EngineCore) -> None:
        self._workers: set[object] = set()

    def __len__(self) -> int:
        return len(self._workers)

    @contextmanager
    def counting_one(self) -> Iterator[Callable[[], None]]:
        """Count a worker until the block ends, or the yielded function is called."""
        worker = object()
        self._workers.add(worker)
        try:
            yield lambda: self._workers.discard(worker)
        finally:
            self._workers.discard(worker)


class WorkerLauncher:
    """Runs jobs in new processes of one module, whose path must stay: an upgrade replaces it under the engine."""

    def __init__(self, core: EngineCore, module: str) -> None:
        self._core = core
        self._module = module

    async def read_environment(self, caller_pid: int) -> Mapping[str, str]:
        """Return the environment for git and the project's commands, taken from the requesting dashboard."""
        core = self._core
        return await core.pool.run(environment_origin.resolve_agent_environment, core.home, core.environ, caller_pid)

    async def run[T](
        self,
        result_type: type[T],
        environ: Mapping[str, str],
        job: object,
        /,
        requester: str = "",
        **handlers: Callable[[Any], Awaitable[object]],
    ) -> T:
        """Run one job, which is a record or a command, and return its result. Raises RefusedError.

        `handlers` are the further calls that the worker can make. If one raises SotError, the error is raised again in
        the worker.
        """
        handlers |= {"occupants": self._list_occupants, "end": self._remove_agent}
        request = {
            "build": about.get_package_version(),
            "home": self._core.home.path,
            "requester": requester,
            "task": type(job).__name__,
            "fields": job,
        }
        with self._core.get(BusyWorkers).counting_one() as mark_idle:
            data = await _talk_to_worker(self._core.pool.run, environ, request, handlers, self._module, mark_idle)
        result: T = decode_value(result_type, data, lenient=True)
        return result

    async def _list_occupants(self, _: object) -> list[AgentOrShellInFolder]:
        fleet = self._core.fleet
        if fleet.registry.status is not RegistryReadStatus.PRESENT:
            raise RefusedError(
                "The address book could not be read, so it is not known who is working. `sot-tui doctor` says why"
            )
        return occupants.list_agent_folders_and_activity(
            fleet, self._core.home.clock.now(), labels.get_display_names_by_key(fleet)
        )

    async def _remove_agent(self, row: str) -> None:
        outcome = await CommandContext(self._core).run_command(StopAgentTerminal(row, remove=True))
        if not outcome.succeeded:
            raise RefusedError(outcome.message)


async def _talk_to_worker(
    in_thread: ThreadRunner,
    environ: Mapping[str, str],
    request: Mapping[str, object],
    handlers: Mapping[str, Callable[[Any], Awaitable[object]]],
    module: str,
    mark_idle: Callable[[], None],
) -> Any:
    """Start a worker, send it `request`, and answer its calls with `handlers` until it sends its result.

    Raises RefusedError if the worker reports an error, and WorkerDiedError if it exits without a result.
    """
    ours, theirs = socket.socketpair()
    with ours:
        await in_thread(_start_worker_process, theirs, environ, module)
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
                if message.get("idle"):
                    mark_idle()
                try:
                    reply = {"value": await handlers[message["call"]](message["value"])}
                except SotError as error:
                    reply = {"error": error.message}
        except (asyncio.IncompleteReadError, ConnectionError) as error:
            raise WorkerDiedError("The process that runs git was killed") from error
        finally:
            writer.transport.abort()


def _start_worker_process(connection: socket.socket, environ: Mapping[str, str], module: str) -> None:
    """Start a worker with `connection` as its standard input, and close that here.

    The caller must not close it. If the caller is cancelled, this thread runs on, and a closed descriptor's number
    could by then belong to another job's socket.
    """
    # -E and -P keep the user's environment and folder from influencing what the worker imports.
    command = [sys.executable, "-E", "-P", "-m", module]
    try:
        process = subprocess.Popen(
            command, cwd="/", env=dict(environ), start_new_session=True,
            stdin=connection.fileno(), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
    except OSError as error:
        raise RefusedError(f"The process that runs git could not be started: {describe_error(error)}") from error
    finally:
        connection.close()
    # Nothing else waits for the worker, which would otherwise remain as a zombie.
    threading.Thread(target=process.wait, name="sot-merge-reaper", daemon=True).start()
