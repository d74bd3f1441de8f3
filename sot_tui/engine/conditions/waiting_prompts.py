"""Gives prompts their start conditions, and releases each one to its queue's worker when its condition is met."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import CommandOutcome, EventTopic, ReschedulePrompt, SendPrompt, SendPromptResult
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.conditions.judge import POLL_SECS, ConditionJudge
from sot_tui.engine.features import add_service
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.prompts.first_task import FirstTaskSender
from sot_tui.fleet.planned.conditions import IN_TURN, NOW
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import find_usage_plan
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.prompts.queues import PromptQueueStore
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.planned.conditions import ConditionVerdict, StartCondition
    from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue

START_SECS = 3.0
"""How long a new engine takes to learn which agents are working."""


@command_handler(SendPrompt, log=EventTopic.ROW)
async def _send_prompt(context: CommandContext, command: SendPrompt) -> SendPromptResult:
    dispatcher = context.get(PromptDispatcher)
    if not command.when.kind:
        return await (context.get(FirstTaskSender).send_task if command.first_task else dispatcher.send_prompt)(command)
    try:
        when = await _resolve(context.core, command.when, await dispatcher.find_agent(command.to))
    except RefusedError as refused:
        return command.build_refusal(refused.message)
    return await dispatcher.send_prompt(replace(command, when=when), wait=False)


@command_handler(ReschedulePrompt, log=EventTopic.ROW)
async def _reschedule_prompt(context: CommandContext, command: ReschedulePrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        key = queues.find_queue_key_for_prompt(command.id)
        agent = next((agent for agent in get_roster(context.core.fleet) if key and agent.queue_key == key), None)
        if agent is None or agent.ended:
            raise RefusedError("its agent has ended" if key else "that prompt is no longer queued")
        await queues.reschedule_prompt(command.id, await _resolve(context.core, command.when, agent))
    return CommandOutcome(good=True, sentence="Changed when it is sent" if command.when.kind else "It is sent next")


async def _resolve(core: EngineCore, when: StartCondition, agent: AgentView) -> StartCondition:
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
    waiting = {
        key: prompts
        for key, queue in queues.queues.items()
        if (prompts := [prompt for prompt in queue.prompts if prompt.when.kind])
    }
    agents = [agent for agent in get_roster(core.fleet) if agent.queue_key in waiting] if waiting else []
    for listed in sorted(agents, key=lambda agent: waiting[agent.queue_key][0].queued_at):
        has_released = False
        for prompt in waiting[listed.queue_key]:
            agent = get_roster(core.fleet).refresh(listed)
            if prompt.when.kind == IN_TURN and (has_released or not _can_start_now(agent, core.home.clock.now())):
                continue
            verdict = await core.get(ConditionJudge).judge(prompt.when, agent)
            has_released |= verdict.is_met
            if verdict.is_met or (verdict.obstacle, verdict.needs_user) != (prompt.obstacle, prompt.needs_user):
                await queues.update_queue(listed.queue_key, partial(_apply_verdict, prompt, verdict))
    return bool(waiting)


def _can_start_now(agent: AgentView, now: float) -> bool:
    status, queue = agent.status(now), agent.queue
    is_limited = status.state is State.LIMITED and now < status.until
    return not (status.is_mid_turn or is_limited or queue.paused or queue.due_prompts)


def _apply_verdict(judged: StoredPrompt, verdict: ConditionVerdict, queue: StoredPromptQueue) -> StoredPromptQueue:
    changed = judged._replace(obstacle=verdict.obstacle, needs_user=verdict.needs_user)
    if verdict.is_met:
        changed = changed._replace(when=NOW, skips_pause=queue.paused == route.LIMIT and not queue.continuation)
    prompts = [changed if prompt == judged else prompt for prompt in queue.prompts]
    return queue._replace(prompts=tuple(sorted(prompts, key=lambda prompt: not (prompt.attempt or prompt.skips_pause))))


add_service("waiting prompts", release_waiting_prompts)
