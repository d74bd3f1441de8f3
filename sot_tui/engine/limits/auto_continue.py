"""Queues "continue" for an agent that a usage limit or a passing error has stopped, if the user chose that.

The prompt waits in the agent's queue, where it is stored, shown, cancelled and sent once like any other.
"""

import asyncio
from collections.abc import Callable
from contextlib import ExitStack

from sot_tui.engine.client import EventTopic, SendPromptResult
from sot_tui.engine.features import add_service
from sot_tui.engine.prompts.continue_records import ContinueRecord, ContinueRecords
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.prompts.worker import RESET_MARGIN_SECS
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.lifecycle.facts import identify_stop
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn, has_gone_on, mark_present
from sot_tui.fleet.values.prompts import Continuation
from sot_tui.fleet.values.states import State
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

FIRST_RETRY_SECS = 15.0
MAX_RETRIES = 8
"""The wait doubles each time, so the retries span about an hour."""
RECENT_SECS = 86400.0
"""An agent that could have continued this long ago is left alone."""
SCAN_SECS = 0.25


class AutoContinuer:
    """Watches the agents for temporary stops, and queues one "continue" for each stop.

    It covers every agent if `auto_continue` is set, and otherwise those that have a `ContinueRecord`. The record counts
    the retries and marks the stops that were dealt with, so both survive a restart.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._prompts = core.get(PromptDispatcher)
        self._records = core.get(ContinueRecords)
        self._changed = asyncio.Event()
        self._refused: set[str] = set()
        """The agents whose "continue" could not be queued in the last round."""

    async def enable(self, agent_id: str) -> None:
        """Continue this agent after every limit and passing error. Raises UnreadableError if that cannot be saved."""
        async with self._records.lock:
            await self._records.set_always(agent_id)
        self._changed.set()

    async def continue_at_reset(self, agent: AgentView) -> SendPromptResult:
        """Continue a limited agent at the reset, and after further stops until it has finished that turn."""
        async with self._records.lock:
            record = await self._records.find(agent) or ContinueRecord()
            return await self._queue_continue(agent, record.replace(retries=0))

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        terminals = self._core.get(TerminalServices)
        await terminals.checked.wait()  # until then, an agent in one of them looks like one that runs elsewhere
        rows = await terminals.wait_for_rows()
        await self._prompts.wait_until_running()
        with self._core.listening(self._changed.set), ExitStack() as on_exit:
            # No task may wait for a service that has failed.
            on_exit.callback(self._core.update_fleet, reviewed_stops=None)
            while True:
                self._changed.clear()
                stops = self._list_stops()
                async with self._records.lock:
                    await self._records.forget_removed_agents(rows)
                    await self._review_agents()
                self._core.update_fleet(reviewed_stops=stops)
                mark_healthy()
                await asyncio.sleep(SCAN_SECS)
                await (wait_for_event(self._changed, FIRST_RETRY_SECS) if self._refused else self._changed.wait())

    def _list_stops(self) -> tuple[str, ...]:
        now = self._clock.now()
        agents = (agent for agent in get_roster(self._core.fleet) if agent.row or agent.session)
        return tuple(identify_stop(agent, now) for agent in agents if agent.status(now).is_temporary_stop)

    async def _review_agents(self) -> None:
        is_on_for_all = self._core.settings.config.get_bool("auto_continue")
        already_reported = self._refused
        self._refused = set()
        if not is_on_for_all and await self._records.is_empty():
            return
        for agent in get_roster(self._core.fleet):
            record = await self._records.find(agent)
            if agent.accepts_prompts and (record or is_on_for_all):
                problem = await self._review(get_roster(self._core.fleet).refresh(agent), record)
                if problem and agent.id not in already_reported:
                    name = labels.display_name(self._core.fleet, agent)
                    self._core.log_event(EventTopic.NOTICE, f"{name} {problem}", succeeded=False)

    async def _review(self, agent: AgentView, stored: ContinueRecord | None) -> str:
        """Queue "continue" if it is due. Return what keeps the agent from being continued, or ""."""
        record = stored or ContinueRecord()
        now = self._clock.now()
        status = agent.status(now)
        # A turn can fail again so quickly that the state is never seen to change.
        has_new_turn = has_gone_on(agent, record.handled_turn, record.handled_at, now)
        changed_at = status.since or 0.0
        is_new = has_new_turn or changed_at > record.handled_at
        is_unreachable = bool(agent.stuck_queue and agent.queue.due_prompts)
        if agent.queue.continuation or is_unreachable or not is_new:
            return ""
        # A finished turn ends the series of retries. Only the choice to always continue is kept.
        if status.state is State.DONE or (has_new_turn and get_turn(agent, now).has_finished):
            if stored and (stored.handled_at or stored.retries or not stored.always):
                await self._records.save(agent, ContinueRecord(always=True) if record.always else None)
        elif status.is_temporary_stop and now < max(changed_at, status.until) + RECENT_SECS:
            if record.retries >= MAX_RETRIES and status.until <= now:
                await self._records.save(agent, self._mark_handled(agent, record, now))
                return f"still fails after {MAX_RETRIES} retries"
            outcome = await self._queue_continue(agent, record)
            if not outcome.succeeded:
                self._refused.add(agent.id)
                return f"is not continued: {outcome.reason}"
        return ""

    def _mark_handled(self, agent: AgentView, record: ContinueRecord, now: float) -> ContinueRecord:
        handled_at = max(now, agent.status(now).since or 0.0)  # the clock may have been set back since the stop
        return record.replace(handled_at=handled_at, handled_turn=mark_present(self._core.fleet, agent, now))

    async def _queue_continue(self, agent: AgentView, record: ContinueRecord) -> SendPromptResult:
        """Queue "continue" for the limit's reset or, if none lies ahead, after a delay that doubles with each retry."""
        now = self._clock.now()
        session_id = agent.evidence.session.id
        status = agent.status(now)
        # A reset time that has passed is believed once. If the agent is still limited then, retries take over.
        if status.until > now or (status.until and not record.handled_at):
            continuation = Continuation(status.until + RESET_MARGIN_SECS, session_id)
        else:
            delay = FIRST_RETRY_SECS * 2**record.retries
            continuation = Continuation(now + delay, session_id, record.retries + 1, MAX_RETRIES)
        handled = self._mark_handled(agent, record, now)
        outcome = await self._prompts.send_continue(agent.id, continuation.replace(stopped_turn=handled.handled_turn))
        if outcome.succeeded:
            # While an earlier "continue" is being sent, no other is queued. That one may have led to this stop.
            if (await self._prompts.wait_until_running()).has_accepted(outcome.id):
                record = handled.replace(retries=continuation.retry)
            await self._records.save(agent, record)
        return outcome


add_service("continuing", lambda core, healthy: core.get(AutoContinuer).run(healthy))
