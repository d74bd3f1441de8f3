"""A worker and the engine each learn when the other refuses or is gone, and neither takes that for success."""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
import threading
from types import SimpleNamespace

import pytest

from sot_tui.base import about
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import CommandOutcome
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.jobs import worker_main, worker_process
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.merges.worker_jobs import RestoreFolder
from sot_tui.fleet.values.fleet import Fleet
from tests.support.polling import DEADLINE_SECS, eventually
from tests.support.simulated_engine import settle, simulate

pytestmark = pytest.mark.guard


@pytest.fixture
def pair():
    ours, theirs = socket.socketpair()
    with ours:
        yield ours, theirs
    os.close(theirs.detach())  # `close` would wait for the worker's reader, which lives until its process ends


def encode_request(name, **fields):
    request = {"build": about.get_package_version(), "home": "/none", "requester": "", "task": name, "fields": fields}
    return json.dumps(request).encode() + b"\n"


def test_worker_is_cancelled_if_the_engine_refuses_or_is_gone(pair):
    engine = pair[0]
    worker = worker_main.WorkerConnection(pair[1])
    engine.sendall(b'{"error": "no", "value": 1}\n{"value": null}\n')
    engine.shutdown(socket.SHUT_WR)
    with pytest.raises(RefusedError, match="no"):
        worker.call_engine_function("end")
    assert [worker_main.ProgressReporter(worker).is_cancelled() for _ in range(2)] == [False, True]


def test_terminated_or_failing_worker_disconnects_or_reports_the_error(pair, monkeypatch):
    def fail(connection, _task):
        connections.append(connection)
        raise ValueError("bug")

    engine = pair[0]
    handlers = {}
    replaced = []
    connections = []
    engine.sendall(encode_request("RestoreFolder", folder="/shop"))
    with monkeypatch.context() as patch:
        patch.setattr(socket, "socket", lambda fileno: os.close(fileno) or pair[1])
        patch.setattr(os, "dup2", lambda source, target: os.close(source) or replaced.append(target))
        patch.setattr(signal, "signal", handlers.__setitem__)
        worker_main.receive_and_run_one_job(RestoreFolder, fail)
    assert ("bug" in json.loads(engine.recv(999))["error"], replaced) == (True, [0])
    handlers[signal.SIGTERM]()
    assert engine.recv(1, socket.MSG_DONTWAIT) == b""


@pytest.mark.e2e
@pytest.mark.parametrize(
    ("module", "task", "heartbeat"),
    [
        ("merges.worker", {"task": "LandMerges"}, "progress"),
        ("checks.worker", {"task": "CheckWork"}, "progress"),
        ("checks.worker", {"task": "TryBase"}, None),
        # As an engine of release 0.8 sends them:
        ("merges.worker", {"task": "land"}, "progress"),
        ("checks.worker", {"project": "/shop"}, None),
        ("checks.worker", {"folder": "/shop"}, "progress"),
        ("git.reviewer_worker", {"review": {}}, "ping"),
        ("merges.worker", {"task": "discard"}, None),
    ],
)
def test_task_of_another_build_waits_for_the_next_engine_or_is_refused(module, task, heartbeat):
    engine, theirs = socket.socketpair()
    engine.settimeout(DEADLINE_SECS)
    command = [sys.executable, "-m", f"sot_tui.engine.{module}"]
    with theirs, subprocess.Popen(command, stdin=theirs), engine, engine.makefile() as messages:
        engine.sendall(json.dumps({"build": "another", **task}).encode() + b"\n")
        if heartbeat:
            assert json.loads(messages.readline())["call"] == heartbeat
            engine.sendall(b'{"error": "Cancelled"}\n')
        assert "sotd restart" in json.loads(messages.readline())["error"]


@pytest.mark.e2e
def test_unknown_job_is_refused():
    engine, theirs = socket.socketpair()
    with engine, theirs:
        engine.sendall(encode_request("TryBase"))
        subprocess.run([sys.executable, "-m", "sot_tui.engine.merges.worker"], stdin=theirs, check=True)
        assert json.loads(engine.recv(999)) == {"error": "TryBase is no job for this worker"}


@pytest.fixture
async def core():
    async with simulate() as simulation:
        yield simulation.make_core(Fleet())


class Worker:
    """Stands in for the process: it has said all that it will, and keeps its end of the socket."""

    def __init__(self, monkeypatch, *messages):
        self.messages = messages
        monkeypatch.setattr(subprocess, "Popen", self._start)

    def _start(self, argv, stdin, **options):
        assert (argv[1:3], options["start_new_session"]) == (["-E", "-P"], True)
        self.socket = socket.socket(fileno=os.dup(stdin))
        self.socket.sendall("".join(f"{json.dumps(message)}\n" for message in self.messages).encode())
        self.socket.shutdown(socket.SHUT_WR)
        return SimpleNamespace(wait=int)

    async def run(self, core):
        try:
            return await worker_process.WorkerLauncher(core, "module").run(int, {}, {})
        finally:
            await settle()
            if hasattr(self, "socket"):
                with self.socket, self.socket.makefile() as lines:
                    self.replies = [json.loads(line) for line in lines][1:]


async def test_worker_gets_an_error_if_the_agents_are_unknown_or_do_not_end(core, monkeypatch):
    async def refuse(_command):
        return CommandOutcome.failure("it does not end")

    monkeypatch.setattr(worker_process, "CommandContext", lambda _: SimpleNamespace(run_command=refuse))
    worker = Worker(monkeypatch, {"call": "occupants", "value": None}, {"call": "end", "value": "ws-1"}, {"value": 7})
    assert await worker.run(core) == 7
    assert "not known who is working" in worker.replies[0]["error"]
    assert worker.replies[1] == {"error": "it does not end"}


async def test_task_is_refused_if_its_worker_fails_dies_or_cannot_start(core, monkeypatch):
    def fail(*_, **__):
        raise OSError(12, "No memory")

    with pytest.raises(RefusedError, match="conflict"):
        await Worker(monkeypatch, {"error": "conflict", "value": 1}).run(core)
    with pytest.raises(worker_process.WorkerDiedError):
        await Worker(monkeypatch).run(core)
    worker = Worker(monkeypatch)
    monkeypatch.setattr(subprocess, "Popen", fail)
    with pytest.raises(RefusedError, match="could not be started"):
        await worker.run(core)


async def test_cancelled_start_keeps_the_workers_socket_open_until_the_worker_has_it(monkeypatch):
    def start_slowly(*_, stdin, **__):
        descriptors.append(stdin)
        may_start.wait()
        return SimpleNamespace(wait=int)

    descriptors = []
    may_start = threading.Event()
    monkeypatch.setattr(subprocess, "Popen", start_slowly)
    pool = SingleThreadExecutor("test")  # the race needs a real thread
    core = SimpleNamespace(home=SimpleNamespace(path="/"), pool=pool, get=lambda create: create(None))
    job = asyncio.create_task(worker_process.WorkerLauncher(core, "module").run(int, {}, {}))
    try:
        await eventually(lambda: descriptors)
        socket_id = os.fstat(descriptors[0]).st_ino
        job.cancel()
        await asyncio.wait([job])
        # A closed descriptor's number would go to the next job's socket, and this worker would get that job's task.
        assert os.fstat(descriptors[0]).st_ino == socket_id
    finally:
        may_start.set()
        await pool.close(DEADLINE_SECS)


async def test_later_jobs_still_take_turns_and_can_be_cancelled_after_one_ends():
    async def wait():
        started.append(1)
        await asyncio.Event().wait()

    async def submit_again():
        asyncio.get_running_loop().call_soon(jobs.submit, "a", wait)

    jobs = JobRunner()
    started = []
    jobs.submit("a", submit_again)
    await settle()
    jobs.submit("b", wait)
    await settle()
    assert ("a" in jobs, started) == (True, [1])
    jobs.cancel_all()
    await jobs.wait_for_all()
    assert jobs.count() == 0
