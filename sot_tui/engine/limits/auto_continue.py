"""Queues "continue" for an agent that a usage limit or a passing error has stopped, if the user chose that.

The prompt waits in the agent's queue, where it is stored, shown, cancelled and sent once like any other.
`tui/continuing.json` only holds who was chosen and how often each was tried.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.engine.client import EventTopic, SendPrompt
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.prompts.delays import RESET_MARGIN_SECS
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import parse_terminal_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import Continuation, State

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.engine.client import SendPromptResult
    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.fleet.agent_view import AgentView

CONTINUE_PROMPT = "continue"
FIRST_RETRY_SECS, MAX_RETRIES = 15.0, 8
"""The wait doubles each time, so the retries span about an hour."""
RECENT_SECS = 86400.0
"""An agent that could have continued this long ago is left alone."""
SCAN_SECS = 0.25


class ContinueRecord(NamedTuple):
    written_at: float = 0.0
    always: bool = False
    """Without it, the record ends when the agent finishes a turn."""
    retries: int = 0
    handled_at: float = 0.0
    """Stops before this time were dealt with, so a "continue" that the user removed stays removed."""


class AutoContinuer:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._clock, self._prompts = core, core.home.clock, core.get(PromptDispatcher)
        self._file = JsonFile(core.home.disk, f"{paths.tui_state_folder(core.environ)}/continuing.json")
        self._records: Mapping[str, ContinueRecord] | None = None
        """By queue key."""
        self._lock, self._changed = asyncio.Lock(), asyncio.Event()

    async def enable(self, agent_id: str) -> None:
        """Continue this agent after every limit and passing error. Raises UnreadableError if that cannot be saved."""
        agent = get_roster(self._core.fleet).find(agent_id)
        key = (agent and agent.queue_key) or agent_id
        async with self._lock:
            await self._save(key, (await self._load()).get(key, ContinueRecord())._replace(always=True))
        self._changed.set()

    async def continue_at_reset(self, agent: AgentView) -> SendPromptResult:
        """Continue a limited agent at the reset, and after further stops until it has finished that turn."""
        async with self._lock:
            record = (await self._load()).get(agent.queue_key, ContinueRecord())
            return await self._queue_continue(agent, record._replace(retries=0))

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        rows = await self._core.get(TerminalServices).wait_for_rows()
        await self._prompts.wait_until_running()
        stop_listening = self._core.subscribe_to_changes(self._changed.set)
        try:
            while True:
                self._changed.clear()
                async with self._lock:
                    await self._forget_removed_agents(rows)
                    await self._review_agents()
                mark_healthy()
                await asyncio.sleep(SCAN_SECS)
                await self._changed.wait()
        finally:
            stop_listening()

    async def _forget_removed_agents(self, rows: RowManager) -> None:
        for key, record in (await self._load()).items():
            if row_id := parse_terminal_id(key):
                row = rows.find_terminal(row_id)
                is_gone = row.created > record.written_at if row else rows.has_finished_startup_checks
            else:
                is_gone = self._clock.now() > record.written_at + 8 * RECENT_SECS  # longer than a weekly limit
            if is_gone:
                await self._save(key, None)

    async def _review_agents(self) -> None:
        records, is_rule = await self._load(), self._core.settings.config.get_bool("auto_continue")
        for agent in get_roster(self._core.fleet) if records or is_rule else ():
            if (key := agent.queue_key) and (is_rule or key in records):
                await self._review(get_roster(self._core.fleet).refresh(agent), records.get(key, ContinueRecord()))

    async def _review(self, agent: AgentView, record: ContinueRecord) -> None:
        now = self._clock.now()
        status = agent.status(now)
        # A turn can fail again so quickly that the state is never seen to change.
        changed_at = max(status.since or 0.0, agent.evidence.session.turn_started)
        is_unreachable = agent.stuck_queue and agent.queue.due_prompts
        if agent.queue.continuation or is_unreachable or changed_at <= record.handled_at:
            return
        if status.state is State.DONE or agent.evidence.session.finished > record.handled_at:
            if record.handled_at:
                await self._save(agent.queue_key, ContinueRecord(always=True) if record.always else None)
        elif status.is_temporary_stop and now < max(changed_at, status.until) + RECENT_SECS:
            if record.retries < MAX_RETRIES or status.until > now:
                outcome = await self._queue_continue(agent, record)
                problem = "" if outcome.good else f"is not continued: {outcome.reason}"
            else:
                await self._save(agent.queue_key, record._replace(handled_at=now))
                problem = f"still fails after {MAX_RETRIES} retries"
            if problem:
                name = labels.display_name(self._core.fleet, agent)
                self._core.apply_event(LogOnlyEvent(EventTopic.NOTICE, f"{name} {problem}", good=False))

    async def _queue_continue(self, agent: AgentView, record: ContinueRecord) -> SendPromptResult:
        now, session = self._clock.now(), agent.evidence.session.id
        status = agent.status(now)
        if status.until > now or (status.until and not record.handled_at):
            continuation = Continuation(status.until + RESET_MARGIN_SECS, session)
        else:
            delay = FIRST_RETRY_SECS * 2**record.retries
            continuation = Continuation(now + delay, session, record.retries + 1, MAX_RETRIES)
        outcome = await self._prompts.send_prompt(
            SendPrompt(agent.id, CONTINUE_PROMPT), wait=False, continuation=continuation
        )
        await self._save(agent.queue_key, record._replace(retries=continuation.retry, handled_at=now))
        return outcome

    async def _load(self) -> Mapping[str, ContinueRecord]:
        def read() -> dict[str, ContinueRecord]:
            return self._file.read_or_default_only_if_missing(
                lambda fields: {key: decode_stored(ContinueRecord, data) for key, data in fields["agents"].items()}, {}
            )

        if self._records is None:
            self._records = await self._core.run_in_thread("prompts", read)
        return self._records

    async def _save(self, key: str, record: ContinueRecord | None) -> None:
        records = {other: kept for other, kept in (await self._load()).items() if other != key}
        if record:
            records[key] = record._replace(written_at=self._clock.now())
        await self._core.run_in_thread(
            "prompts", partial(self._file.write_or_raise_user_error, {"agents": encode_value(records)})
        )
        self._records = records


add_service("continuing", lambda core, healthy: core.get(AutoContinuer).run(healthy))
