"""An engine's merge queue whose worker process is a function of the test."""

import asyncio
import os
from copy import replace

import pytest

from sot_tui.engine.client import (
    ConfirmedMergeRequest,
    MarkTurnSeen,
    SendPrompt,
    SendPromptResult,
    UserConfirmedMergePlan,
    UserMergeOptions,
)
from sot_tui.engine.commands import HANDLERS, CommandHandler
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.store import MergeJob, MergeJobFile
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from tests.merges.prepared import raising
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene
from tests.support.simulated_engine import simulate

WAITING, RUNNING, MERGED, FAILED, HANDED_BACK, CANCELLED, UNDONE = MergeState


def build_request(name, **facts):
    shown = UserConfirmedMergePlan(f"row:{name}", name, f"/src/{name}", "/src/shop", f"wt/{name}", "head", "main")
    return ConfirmedMergeRequest(replace(shown, **facts), UserMergeOptions("merge"))


def build_job(name, state=WAITING, job=None, **facts):
    progress = MergeQueueEntry(name, f"row:{name}", name, f"wt/{name}", "main", "/src/shop", "batch", state)
    return MergeJob(progress.replace(**facts), build_request(name), "you", NOW).replace(**job or {})


class QueueWithoutWorker:
    """An engine's merge queue. `work` stands in for the worker process, and `sent` has the commands for agents."""

    def __init__(self, simulation, monkeypatch):
        self.scene = Scene({"a": "+ Done", "b": "+ Done", "c": "o"})
        self.core = simulation.make_core(self.scene.fleet)
        self.queue = self.core.get(MergeQueue)
        self.file = MergeJobFile(self.core.home.disk, os.environ)
        self.queue.workers = self
        self.run_command = self.core.context.run_command
        self.tasks = []
        self.callers = []
        self.sent = []
        self.work = None
        self.delivers = True
        for command in (MarkTurnSeen, SendPrompt):
            monkeypatch.setitem(HANDLERS, command, CommandHandler(self._send, None, rescan=False))

    async def _send(self, _, command):
        self.sent.append(command)
        return SendPromptResult(succeeded=self.delivers)

    async def read_environment(self, pid):
        return {"CALLER": str(pid)}

    async def run(self, _, environ, task, **handlers):
        self.tasks.append(task)
        self.callers.append(environ["CALLER"])
        assert len(self.tasks) < 9, "it runs again and again"
        return await self.work(task, **handlers)

    def answer(self, *results):
        """Have the worker return these results in turn, or raise them, and then repeat the last."""
        left = list(results)

        async def work(*_, **__):
            result = left.pop(0) if left[1:] else left[0]
            return raising(result)() if isinstance(result, Exception) else result

        self.work = work

    async def load(self, *jobs):
        self.file.save(jobs)
        await self.queue.load_and_requeue_interrupted()

    def read_states(self):
        """Return the stored states, which must be those that are shown."""
        stored = {job.id: job.progress.state for job in self.file.load()}
        assert stored == {key: merge.state for key, merge in self.core.fleet.merges.items()}
        return stored

    async def serve(self, then=None):
        """Run the service until nothing is pending or running."""
        idle = asyncio.Event()
        rounds = []
        others = asyncio.all_tasks()

        def note_round():
            rounds.append(None)
            assert len(rounds) < 30, "it never rests"
            idle.set()

        service = asyncio.create_task(self.queue.run(note_round))
        service.add_done_callback(lambda _: idle.set())
        try:
            await idle.wait()
            if then:
                await then()
            while not service.done() and (self._is_pending() or asyncio.all_tasks() - {service, *others}):
                idle.clear()
                await idle.wait()
            if service.done():
                service.result()
        finally:
            service.cancel()
            await asyncio.gather(service, return_exceptions=True)

    def _is_pending(self):
        return any(merge.is_pending for merge in self.core.fleet.merges.values())


@pytest.fixture
async def engine(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    async with simulate(NOW) as simulation:
        yield QueueWithoutWorker(simulation, monkeypatch)
