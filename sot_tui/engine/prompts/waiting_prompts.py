"""Gives prompts their start conditions, and releases each one to its queue's worker when its condition is met."""

import asyncio
from collections.abc import Callable

from sot_tui.engine.client import CommandOutcome, EventTopic, ReschedulePrompt
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.features import add_service
from sot_tui.engine.planned.judge import POLL_SECS, ConditionJudge
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.fleet.planned.conditions import IN_TURN, StartCondition
from sot_tui.fleet.planned.readiness import can_take_prompt
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import find_usage_plan
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.prompts.queues import PromptQueueStore
lazy from sot_tui.fleet.agent_view import AgentView

START_SECS = 3.0
"""How long a new engine takes to learn which agents are working."""


@command_handler(ReschedulePrompt, log=EventTopic.ROW)
async def _reschedule_prompt(context: CommandContext, command: ReschedulePrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        agent = queues.find_recipient(command.id)
        await queues.reschedule_prompt(command.id, await resolve_condition(context.core, command.when, agent))
    return CommandOutcome(succeeded=True, message="Changed when it is sent" if command.when.kind else "It is sent next")


async def resolve_condition(core: EngineCore, when: StartCondition, agent: AgentView) -> StartCondition:
    return await core.get(ConditionJudge).resolve(when, agent.work_folder, find_usage_plan(agent))


async def release_waiting_prompts(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    queues = await core.get(PromptDispatcher).wait_until_running()
    mark_healthy()
    await asyncio.sleep(START_SECS)
    while True:
        queues.changed.clear()
        if not await _judge_waiting_prompts(core, queues):
            await queues.changed.wait()
        await asyncio.sleep(POLL_SECS / 2)


async def _judge_waiting_prompts(core: EngineCore, queues: PromptQueueStore) -> bool:
    """Judge every waiting prompt, and return whether there were any. The longest wait gets a free place first."""
    if not any(prompt.when.kind for queue in core.fleet.queues.values() for prompt in queue.prompts):
        return False
    waiting = {
        agent: prompts
        for agent in get_roster(core.fleet)
        if (prompts := [prompt for prompt in agent.queue.prompts if prompt.when.kind])
    }
    for listed in sorted(waiting, key=lambda agent: waiting[agent][0].queued_at):
        has_released = False
        for prompt in waiting[listed]:
            agent = get_roster(core.fleet).refresh(listed)  # the fleet may have changed during an await
            # Judging this condition reserves a place, so it is judged only if the prompt could be sent at once.
            if prompt.when.kind == IN_TURN and (has_released or not can_take_prompt(agent, core.home.clock.now())):
                continue
            verdict = await core.get(ConditionJudge).judge(prompt.when, agent)
            if verdict.is_met:
                has_released = True
            await queues.record_verdict(prompt.id, prompt.when, verdict)
    return True


add_service("waiting prompts", release_waiting_prompts)
