"""What runs in every worker process: its end of the socket to the engine, and its progress reports."""

import json
import os
import signal
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, get_args

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base import about
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.base.json_values import decode_value, encode_value
from sot_tui.comm.home import CommHome
from sot_tui.git import project
lazy from sot_tui.git.merges.context import MergeStage

_REPORT_SECS = 0.1
_WAITING_REPORT_SECS = 1.0
_OTHER_BUILD = "The installed sot-tui has changed. To go on, run `sotd restart` or reopen the dashboard"


class WorkerConnection:
    """The worker's end of its socket to the engine. Every call waits for the engine's reply."""

    home: CommHome
    requester: str
    """Who asked for the job, in the words of the event log. Like `home`, it arrives with the job."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._replies = connection.makefile("rb")

    def send(self, message: dict[str, object]) -> None:
        with suppress(OSError):  # the next read finds out that the engine is gone
            self._connection.sendall(f"{json.dumps(encode_value(message))}\n".encode())

    def receive(self) -> Any:
        """Return the engine's next message. Raises RefusedError if the engine is gone."""
        try:
            return json.loads(self._replies.readline())
        except (OSError, ValueError) as error:
            raise RefusedError("the engine has stopped") from error

    def call_engine_function(self, name: str, value: object = None, *, is_idle: bool = False) -> Any:
        """`is_idle` tells the engine that it need not wait for this worker before it moves to a new build."""
        self.send({"call": name, "value": value, "idle": is_idle})
        reply = self.receive()
        if "error" in reply:
            raise RefusedError(reply["error"])
        return reply["value"]

    def list_agents_with_folders(self) -> tuple[AgentOrShellInFolder, ...]:
        return tuple(
            decode_value(AgentOrShellInFolder, item, lenient=True) for item in self.call_engine_function("occupants")
        )

    def disconnect(self, *_: object) -> None:
        """Disconnect from the engine. That stops the merge, unless it is already updating its target branch."""
        with suppress(OSError):
            self._connection.shutdown(socket.SHUT_RDWR)


class ProgressReporter:
    """Reports a merge's current step and output to the engine, and learns from the reply if it was cancelled."""

    def __init__(self, engine: WorkerConnection) -> None:
        self._engine = engine
        self._step = "Starting"
        self._output = b""
        self._is_output_new = False
        self._is_cancelled = False
        self._reported_at = float("-inf")

    def add_output(self, data: bytes) -> None:
        if data:
            self._output = (self._output + data)[-project.KEPT_OUTPUT_BYTES :]
            self._is_output_new = True

    def set_stage(self, stage: MergeStage) -> None:
        self._step = stage.value.capitalize()
        self.send_progress_to_engine()

    def is_cancelled(self) -> bool:
        if time.monotonic() - self._reported_at >= _REPORT_SECS:
            self.send_progress_to_engine()
        return self._is_cancelled

    def send_progress_to_engine(self) -> None:
        lines = None  # tells the engine to keep the output that it has
        if self._is_output_new:
            lines = project.split_output_into_lines(self._output)[-project.KEPT_OUTPUT_LINES :]
        self._is_output_new = False
        self._reported_at = time.monotonic()
        try:
            self._engine.call_engine_function("progress", {"step": self._step, "output": lines})
        except RefusedError:
            self._is_cancelled = True


def _wait_until_cancelled(engine: WorkerConnection, heartbeat: str) -> None:
    with suppress(RefusedError):  # the engine has gone, or the user has cancelled the job
        while True:
            engine.call_engine_function(heartbeat, {"step": _OTHER_BUILD, "output": [_OTHER_BUILD]}, is_idle=True)
            time.sleep(_WAITING_REPORT_SECS)


def _decode_job(job_type: Any, request: dict[str, Any]) -> Any:
    for kind in get_args(job_type) or [job_type]:
        if kind.__name__ == request["task"]:
            return decode_value(kind, request["fields"], lenient=True)
    raise RefusedError(f"{request['task']} is no job for this worker")


def receive_and_run_one_job(
    job_type: object,
    run_job: Callable[[WorkerConnection, Any], object],
    *,
    is_resumed: Callable[[dict[str, Any]], bool] = lambda _: False,
    heartbeat: str = "progress",
) -> None:
    """Receive a job from the engine on standard input, run it, and send back its result or error.

    `job_type` is the record, or the union of records, that `run_job` takes. Any other job is refused.

    Between an upgrade and its restart, an engine starts workers of another build, which never run its jobs. They
    refuse, unless `is_resumed` says that the next engine runs the job again. A refusal would be stored as that job's
    failure, so the worker keeps it pending instead, by calling the engine's function `heartbeat` until the engine goes.
    `is_resumed` gets the request as it was sent, since another build's job cannot be decoded.
    """
    engine = WorkerConnection(socket.socket(fileno=os.dup(0)))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)  # git and the check must not inherit the socket
    # A service manager stops the check together with us, and that must not be reported as the branch's failure.
    signal.signal(signal.SIGTERM, engine.disconnect)
    try:
        request = engine.receive()
        if request.get("build") == about.get_package_version():
            engine.home = CommHome(request["home"])
            engine.requester = request["requester"]
            engine.send({"value": run_job(engine, _decode_job(job_type, request))})
            return
        if is_resumed(request):
            _wait_until_cancelled(engine, heartbeat)
        engine.send({"error": _OTHER_BUILD})
    except Exception as error:  # noqa: BLE001  (any error is shown to the user)
        engine.send({"error": describe_error(error)})
