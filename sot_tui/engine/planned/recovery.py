"""Looks after a started task until its work has a result, and gets it going again after a reboot or a kill.

The power can fail before a prompt or its turn is recorded. The resumed conversation then decides: an empty one gets
the task, and any other gets "continue". A task that the user has stopped or ended is theirs, and is forgotten here.
"""

from __future__ import annotations

from contextlib import suppress
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import ResumeRow, SetPromptQueuePaused
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.conditions.judge import ConditionJudge
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.dispatcher import CONTINUE_PROMPT, PromptDispatcher
from sot_tui.engine.rows import planned_environment
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.checks.current import get_current_check, has_finished_turn
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.queue_file import UNDELIVERED, StoredPrompt
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.planned.task_file import StoredTask
    from sot_tui.fleet.values import RowSnapshot

MAX_RESTARTS = 5
SETTLE_SECS = 10.0
"""How long an agent must stay stopped. A resumed one needs that long to show its conversation."""


class _Step(Enum):
    FORGET = auto()
    RESTART = auto()
    PROMPT = auto()


class TaskRecovery:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._store, self._clock = core, core.get(TaskStore), core.home.clock
        self._prompts = core.get(PromptDispatcher)
        self._pending: dict[str, tuple[_Step | None, float]] = {}

    async def look_after(self, stored: StoredTask) -> None:
        """Call it regularly, with the store open."""
        task_id, now, mono = stored.task.id, self._clock.now(), self._clock.monotonic()
        agent = get_roster(self._core.fleet).find_in_terminal(stored.row)
        earlier, since = self._pending.pop(task_id, (None, mono))
        if not (agent and agent.row) or ENDED_BY_USER in agent.row.ended or _has_result(stored, agent, now):
            await self._store.save(removed=[task_id])
            return
        if (await self._prompts.wait_until_running()).has_user_removed_continue(agent):
            await self._store.save(removed=[task_id])
            return
        if agent.status(now).state is State.WORKING and agent.row.started != stored.run_started:
            await self._store.save(stored._replace(run_started=agent.row.started))
        step = None if stored.row in self._core.fleet.hand_overs else _choose_step(stored, agent, agent.row, now)
        is_resuming = agent.row.started != stored.run_started and agent.status(now).is_starting
        if step in {_Step.RESTART, _Step.PROMPT} or is_resuming:
            self._core.get(ConditionJudge).expect_turn(agent.id)
        if step is None or step is not earlier or mono < since + SETTLE_SECS:
            self._pending[task_id] = (step, since if step is earlier else mono)
        elif step is _Step.FORGET or stored.restarts >= MAX_RESTARTS:
            await self._store.save(removed=[task_id])
        elif step is _Step.RESTART:
            await self._store.save(stored._replace(restarts=stored.restarts + 1))
            await CommandContext(self._core).run_command(ResumeRow(stored.row))
        elif lacks := await self._find_what_it_lacks(stored):
            await self._hold(stored, agent, f"held: {lacks}")
        else:
            await self._prompt_again(stored, agent)
            await self._store.save(stored._replace(run_started=agent.row.started, restarts=stored.restarts + 1))

    async def _find_what_it_lacks(self, stored: StoredTask) -> str:
        core = self._core
        environ = core.get(TerminalServices).require_rows().get_start_environment(stored.row) or core.environ
        _, lacks = await core.pool.run(partial(planned_environment.restore_environment, core.home, environ, stored))
        return "" if lacks == stored.lacks else lacks

    async def _hold(self, stored: StoredTask, agent: AgentView, reason: str) -> None:
        """Leave the task to the user, with its next prompt in a paused queue that gives the reason."""
        queues = await self._prompts.wait_until_running()
        prompt = StoredPrompt(f"{stored.task.prompt_id}-held", _choose_prompt(stored, agent), self._clock.now())
        await queues.update_queue(
            agent.id, lambda queue: queue._replace(prompts=queue.prompts or (prompt,)).with_hold(UNDELIVERED, reason)
        )
        await self._store.save(removed=[stored.task.id])

    async def _prompt_again(self, stored: StoredTask, agent: AgentView) -> None:
        run, task = CommandContext(self._core).run_command, stored.task
        if agent.stuck_queue and agent.check and agent.check.will_retry:  # hearing a failure twice does no harm
            await run(SetPromptQueuePaused(agent.id, paused=False))
            return
        if agent.stuck_queue:
            queues = await self._prompts.wait_until_running()
            with suppress(RefusedError):  # the user has just sent or removed it
                await queues.edit_prompt(agent.stuck_queue.prompts[0].id, by_user=False)
        text, prompt_id = _choose_prompt(stored, agent), f"{task.prompt_id}-{stored.restarts}"
        await self._prompts.send_prompt_next(agent.id, text, prompt_id, first_task=text != CONTINUE_PROMPT)


def _choose_prompt(stored: StoredTask, agent: AgentView) -> str:
    has_begun = agent.session and agent.session.transcript and agent.session.title
    return stored.task.text if _has_readable_conversation(agent) and not has_begun else CONTINUE_PROMPT


def _has_readable_conversation(agent: AgentView) -> bool:
    return get_adapter(agent.kind).load_transcript_format() is not None


def _has_result(stored: StoredTask, agent: AgentView, now: float) -> bool:
    if not stored.task.has_worktree:
        return has_finished_turn(agent, now)
    check = get_current_check(agent, now)
    return check is not None and check.is_final and not readiness.has_work_ahead(agent, now)


def _choose_step(stored: StoredTask, agent: AgentView, row: RowSnapshot, now: float) -> _Step | None:
    if row.stop_reason:  # it waits for the user, also after a reboot
        return None
    if agent.ended:
        return _Step.RESTART if row.interrupted else None
    state, is_new_run = agent.status(now).state, row.started != stored.run_started
    if agent.will_continue(now) and not agent.stuck_queue:
        return None
    if state not in {State.IDLE, State.INTERRUPTED, State.DONE}:
        is_overdue = state is State.LIMITED and agent.status(now).has_usage_limit_reset(now - SETTLE_SECS)
        return _Step.PROMPT if is_overdue and not agent.queue.due_prompts else None  # its "continue" was lost
    if queue := agent.stuck_queue:
        is_ours = queue.prompts[0].text in {stored.task.text, CONTINUE_PROMPT} or (
            agent.check and agent.check.will_retry
        )
        return _Step.PROMPT if is_ours and is_new_run and queue.paused and _has_readable_conversation(agent) else None
    if any(prompt.sending for prompt in agent.queue.prompts) or readiness.has_work_ahead(agent, now):
        return None
    if row.interrupted:
        return _Step.PROMPT if is_new_run else None
    if has_finished_turn(agent, now) or get_current_check(agent, now):
        return None
    return _Step.PROMPT if is_new_run and _has_readable_conversation(agent) else _Step.FORGET
