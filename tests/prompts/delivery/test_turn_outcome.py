"""The next prompt waits for the outcome of a turn, even if its route is ready before that is reported."""

import asyncio

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.engine.prompts.worker import PromptQueueWorker
from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.states import State

FAILED = RegistryEntry("api", state=State.ERROR, status_at="2026-01-01T00:00:00Z")
FLEET = Fleet(registry_entries={FAILED.handle: FAILED})


class Route:
    def __init__(self, attempt, **readiness):
        self.route_id = attempt
        self.readiness = PromptReadiness(**readiness)
        self.delivered = []

    async def check_readiness(self):
        return self.readiness

    async def deliver(self, prompt):
        self.delivered.append(prompt.text)
        return DeliveryResult(DeliveryStatus.DELIVERED)


class ResumedQueue:
    def __init__(self, core):
        self.queues = {"key": StoredPromptQueue(prompts=(StoredPrompt("id", "next", 0.0),), acknowledged=None)}
        self.core = core
        self.worker = PromptQueueWorker(core, self, self, "key", lambda: None, lambda _: asyncio.sleep(0))

    async def update_queue(self, key, change, _delivered=None):
        self.queues[key] = change(self.queues[key])

    def set_waiting_reason(self, *_, **__):
        pass

    def choose_route(self, *_):
        return self.route

    async def step_through(self, *routes):
        for self.route in routes:
            await self.worker.deliver_next_prompt_if_ready(get_roster(FLEET).find(FAILED.handle))
        return self.queues["key"].pause_reason


@pytest.mark.parametrize(
    ("outcome", "later", "delivered"),
    [(State.DONE, 0, True), (State.BLOCKED, 1, False), (State.IDLE, 0, False), (State.WORKING, 1, True)],
)
async def test_next_prompt_waits_for_the_outcome_even_if_the_route_is_ready_first(
    simulation, outcome, later, delivered
):
    queue = ResumedQueue(simulation.make_core(FLEET))
    ready = Route("plugin:1")
    stamp = format_timestamp(simulation.clock.now())

    def report(state):
        entry = RegistryEntry("api", "box", state=state, status_at=stamp, last_seen=stamp)
        queue.core.fleet = Fleet(host="box", registry_entries={"api": entry})

    report(State.WORKING)
    await queue.step_through(Route("plugin:1", busy=True), ready)
    assert not ready.delivered
    report(outcome)
    simulation.clock.advance(later)
    await queue.step_through(ready)
    assert bool(ready.delivered) is delivered
