"""Decides whether a failed check goes back to its agent, and sends it exactly once."""

import os

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.planned.places import Places
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.fleet.planned.conditions import IN_TURN, NOW, StartCondition
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

PATIENCE_SECS = 60.0
"""How long an agent is given to come back after a reboot, or to begin the turn of a prompt that has left its queue."""


def decide_next_try(record: CheckRecord) -> CheckRecord:
    """Return a record that has a new result, with its next try or the end of its tries."""
    check = record.check
    tree = record.details.work_tree
    if not check.has_tries_left or check.state not in {CheckState.PASSED, CheckState.FAILED}:
        return record
    if check.state is CheckState.PASSED or check.attempt >= check.max_tries:
        return end_tries(record)
    if endings.is_reported_question(check.turn_end.answer_end):
        return record  # our prompt would take the place of the user's answer
    if tree in record.tried:
        return end_tries(record, "the same files have failed before")
    return record.replace(
        check=check.replace(will_retry=True),
        tried=(*record.tried, tree),
        prompt_id=f"check-{os.urandom(8).hex()}",
        is_prompt_queued=False,
    )


def end_tries(record: CheckRecord, reason: str = "") -> CheckRecord:
    details = record.details
    if reason:
        details = details.replace(message=f"{details.message}. No more tries: {reason}")
    check = record.check.replace(will_retry=False, has_tries_left=False)
    return record.replace(check=check, details=details)


def is_try_undelivered(record: CheckRecord, agent: AgentView) -> bool:
    is_in_queue = any(prompt.id == record.prompt_id for prompt in agent.queue.prompts)
    return record.check.will_retry and (is_in_queue or not record.is_prompt_queued)


class TrySender:
    """Queues the prompt that asks an agent to fix a failed check, and gives up after `PATIENCE_SECS`."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(CheckStore)
        self._waiting_since: dict[str, tuple[str, float]] = {}
        """By agent id: the id of the try's prompt, and since when it has made no progress (monotonic time)."""

    async def advance(self, agent: AgentView) -> None:
        """Send the try that is due for an agent, or stop waiting for one that has led to no turn."""
        records = self._store.records
        now = self._core.home.clock.monotonic()
        record = records[agent.id]
        prompt_id, since = self._waiting_since.get(agent.id, ("", now))
        if prompt_id != record.prompt_id or (record.is_prompt_queued and is_try_undelivered(record, agent)):
            since = now
        self._waiting_since[agent.id] = (record.prompt_id, since)
        is_overdue = now - since > PATIENCE_SECS
        if record.is_prompt_queued:
            if is_overdue:  # the prompt was removed, or its turn ran while no engine did: the files tell which
                records[agent.id] = record.restart(CheckState.CHECKING)
            return
        # The prompt's id must be on disk before the prompt is queued. After each await, the record may be another.
        await self._store.save()
        if records.get(agent.id) is not record:
            return
        refusal = "its queue is paused"
        if not agent.queue.pause_reason:
            # It gave up its place for the check. A prompt that waits for one goes before any task that has not started.
            when = NOW if self._core.get(Places).claim_place(agent.id) else StartCondition(IN_TURN)
            prompts = self._core.get(PromptDispatcher)
            result = await prompts.send_prompt(agent.id, record.details.fix_prompt, record.prompt_id, when=when)
            refusal = "" if result.succeeded else result.reason
        if records.get(agent.id) is record and (is_overdue or not refusal):
            records[agent.id] = end_tries(record, refusal) if refusal else record.replace(is_prompt_queued=True)
