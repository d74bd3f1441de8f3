"""Looks after a started task until its work has a result, and gets it going again after a reboot or a kill.

The power can fail before a prompt or its turn is recorded. The resumed conversation then decides: an empty one gets
the task, and any other gets "continue". A task that the user has stopped or ended is theirs, and is forgotten here.
"""

from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import ResumeRow, SetPromptQueuePaused
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.planned.places import Places
from sot_tui.engine.planned.starting import build_first_prompt
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.terminals.agent_processes import is_start_held_up
from sot_tui.engine.terminals.capsule.capsule_manager import CRASH_PAUSES
from sot_tui.engine.terminals.row import TerminalPhase
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.lifecycle.facts import has_readable_conversation
from sot_tui.fleet.lifecycle.phases import Cause, Step
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.fleet.values.prompts import CONTINUE_PROMPT
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.task_file import StoredTask
lazy from sot_tui.fleet.values.terminals import RowSnapshot

MAX_RESTARTS = 5
SETTLE_SECS = 10.0
"""How long an agent must stay stopped. A resumed one needs that long to show its conversation."""
_OUR_STEPS = frozenset({Step.RESTART, Step.REPEAT_PROMPT, Step.LEAVE_TO_USER})


class TaskRecovery:
    """Restarts or prompts the agents of running tasks that have stopped without a result.

    A step is taken only once the task's phase has called for it for `SETTLE_SECS`, and not while the machine holds
    up its agent's start. After `MAX_RESTARTS`, the task is left to the user.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._clock = core.home.clock
        self._prompts = core.get(PromptDispatcher)
        self._pending: dict[str, tuple[Step, float]] = {}
        """By task id, the step that its phase last called for, and since when (monotonic time)."""
        self._runs_with_conversation: dict[str, float] = {}
        """By task id, the start time of the last agent process whose conversation was seen not to be empty."""
        self._unreachable_since: dict[str, float] = {}
        """By terminal, in monotonic time."""

    async def look_after(self, stored: StoredTask) -> None:
        """Take the step that a task's phase calls for. Call it regularly, with the store open."""
        task_id = stored.task.id
        queues = await self._prompts.wait_until_running()
        now = self._clock.now()
        mono = self._clock.monotonic()
        agent = get_roster(self._core.fleet).find_in_terminal(stored.row)
        earlier_step, since = self._pending.pop(task_id, (Step.NONE, mono))
        if not (agent and agent.row):
            if stored.row not in self._core.fleet.hidden_rows:
                await self._store.save(removed=[task_id])
            return
        if agent.session and agent.session.transcript and agent.session.title:
            self._runs_with_conversation[task_id] = agent.row.run_stamp
        status = decide_agent_phase(self._core.fleet, agent, now)
        has_result = status.is_finished and not status.is_being_checked
        if has_result or ENDED_BY_USER in agent.row.end_reason or queues.has_user_removed_continue(agent):
            await self._store.save(removed=[task_id])
            return
        # A new process is working on the task, so it does not need to be prompted again.
        if status.cause is Cause.TURN and agent.row.started_at != stored.run_started_at:
            await self._store.save(stored.replace(run_started_at=agent.row.started_at))
        step = Step.LEAVE_TO_USER if status.cause is Cause.STOPPED_BY_USER else status.step
        is_resuming = agent.row.started_at != stored.run_started_at and agent.status(now).is_starting
        if self._may_terminal_return(agent.row) or status.cause is Cause.RESUMING or is_resuming:
            self._core.get(Places).expect_turn(agent.id)
        if step in _OUR_STEPS - {Step.RESTART} and await is_start_held_up(self._core, stored.row):
            self._pending[task_id] = (step, mono)
        elif step not in _OUR_STEPS or step is not earlier_step or mono < since + SETTLE_SECS:
            self._pending[task_id] = (step, since if step is earlier_step else mono)
        elif step is Step.LEAVE_TO_USER or stored.restarts >= MAX_RESTARTS:
            await self._store.save(removed=[task_id])
        elif step is Step.RESTART:
            # The restart is counted first, so that it counts even if the engine is killed during it.
            await self._store.save(stored.replace(restarts=stored.restarts + 1))
            await CommandContext(self._core).run_command(ResumeRow(stored.row))
        else:
            await self._prompt_again(stored, agent)
            await self._store.save(stored.replace(run_started_at=agent.row.started_at, restarts=stored.restarts + 1))

    def _may_terminal_return(self, row: RowSnapshot) -> bool:
        """A terminal that has crashed is restarted after a pause. One that stays unreachable for longer hangs."""
        if row.phase != TerminalPhase.UNREACHABLE.value:
            self._unreachable_since.pop(row.id, None)
            return False
        mono = self._clock.monotonic()
        return mono - self._unreachable_since.setdefault(row.id, mono) <= max(CRASH_PAUSES)

    async def _prompt_again(self, stored: StoredTask, agent: AgentView) -> None:
        """Send the task or "continue" again, in place of any prompt that is stuck in the agent's queue."""
        run = CommandContext(self._core).run_command
        task = stored.task
        if agent.stuck_queue and agent.check and agent.check.will_retry:  # hearing a failure twice does no harm
            await run(SetPromptQueuePaused(agent.id, paused=False))
            return
        if agent.stuck_queue:
            queues = await self._prompts.wait_until_running()
            with suppress(RefusedError):  # the user has just sent or removed it
                await queues.edit_prompt(agent.stuck_queue.prompts[0].id, by_user=False)
        text = await self._choose_prompt(stored, agent)
        prompt_id = f"{task.prompt_id}-{stored.restarts}"
        await self._prompts.send_prompt_next(agent.id, text, prompt_id, first_task=text != CONTINUE_PROMPT)

    async def _choose_prompt(self, stored: StoredTask, agent: AgentView) -> str:
        """Return the task's text if its conversation is known to be empty, and otherwise "continue".

        What was seen earlier in this run counts, since a killed agent loses its session before its terminal has ended.
        """
        has_begun = agent.row is not None and self._runs_with_conversation.get(stored.task.id) == agent.row.run_stamp
        if has_begun or not has_readable_conversation(agent):
            return CONTINUE_PROMPT
        return await build_first_prompt(self._core, stored.task, stored.row, self._get_environment(stored))

    def _get_environment(self, stored: StoredTask) -> Mapping[str, str]:
        return self._core.get(TerminalServices).require_rows().get_start_environment(stored.row) or self._core.environ
