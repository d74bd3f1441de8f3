"""Sends the user's text to agents: as a prompt, or as a message if the agent only has an inbox."""

import asyncio
from collections.abc import Coroutine

from sot_tui.agents.prompts import syntax
from sot_tui.base.errors import SotError
from sot_tui.base.plurals import pluralize
from sot_tui.base.text import short_hash
from sot_tui.engine.client import (
    CommandOutcome,
    PromptTarget,
    SendMessage,
    SendPrompt,
    SendPromptResult,
    format_command_failure,
)
from sot_tui.fleet.machine_keys import split_machine_and_key
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.prompts.recipients import find_recipient_entry, is_mail_recipient, recipient_for_agent
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.recall import remember_prompt
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.mail.drafts import Draft, DraftStore
lazy from sot_tui.screens.window_state import MachineState

AGENT_REMOVED_MESSAGE = "it is no longer in the list"
_QUEUE_POLL_SECS = 0.02


async def send_to_agent(machine_state: MachineState, line: AgentListEntry, text: str, source: str) -> SendPromptResult:
    """Like `send_prompt_or_message`, for a text that is not a draft."""
    return await send_prompt_or_message(machine_state, recipient_for_agent(line), text, source)


async def send_prompt_or_message(
    machine_state: MachineState,
    recipient: str,
    text: str,
    source: str,
    *,
    attach: bool = False,
    when: StartCondition = NOW,
) -> SendPromptResult:
    """Send text to one recipient. The outcome has an id only if the text was sent as a prompt.

    `source` identifies the text's origin, such as a draft. The same text from the same source reaches an agent only
    once, so it is safe to retry after a lost reply. Set `attach` only if the user wrote all of the text.
    """
    state, key = machine_state.resolve_key(recipient)
    if state is None:
        return SendPromptResult(succeeded=False, message=AGENT_REMOVED_MESSAGE)
    try:
        if is_mail_recipient(recipient):
            if attach and syntax.list_attachments(text):
                return SendPromptResult(succeeded=False, message="it takes only messages, which have no attachments")
            if when.kind:
                return SendPromptResult(succeeded=False, message="it takes only messages, which cannot wait")
            mailed = await state.client.run_command(SendMessage(key, text))
            return SendPromptResult(mailed.succeeded, mailed.message, code=mailed.code)
        line = find_recipient_entry(machine_state, recipient)
        if line is None:
            return SendPromptResult(succeeded=False, message=AGENT_REMOVED_MESSAGE)
        prompt_id = _hash_prompt_into_id(source, recipient, text)
        if not state.find_agent_list_entry(key):
            key = line.agent.id
        if attach:
            attach = await Destination(state.client, PromptTarget(key)).upload(text)
        outcome = await state.client.run_command(SendPrompt(key, text, prompt_id, attach=attach, when=when))
    except SotError as error:
        return SendPromptResult(succeeded=False, message=error.message)
    if outcome.succeeded:
        return SendPromptResult(succeeded=True, id=outcome.id or prompt_id, delivered=outcome.delivered)
    return SendPromptResult(succeeded=False, message=outcome.reason, code=outcome.code)


def _hash_prompt_into_id(source: str, recipient: str, text: str) -> str:
    return short_hash(ascii((source, recipient, text)))


def describe_successful_send(outcome: SendPromptResult, subject: str, name: str) -> str:
    """Describe a successful send, for example "Queued 2 comments for api"."""
    if not outcome.id:
        return f"Sent {subject} to {name} as a message"
    return f"Sent {subject} to {name}" if outcome.delivered else f"Queued {subject} for {name}"


def start_sending_draft(machine_state: MachineState, draft: Draft) -> asyncio.Task[bool]:
    """Send a draft, which stays on disk until every recipient has it. The task's result is whether they all do."""
    draft.sending = True
    return start_sending(machine_state, _send_draft_in_order(machine_state, draft))


def start_sending(machine_state: MachineState, send: Coroutine[None, None, bool]) -> asyncio.Task[bool]:
    """Run `send` in a task that outlives the screen. The dashboard waits for it before it exits."""
    task = asyncio.create_task(send)
    machine_state.dashboard.drafts.send_tasks.add(task)
    task.add_done_callback(machine_state.dashboard.drafts.send_tasks.discard)
    return task


async def wait_until_queued(machine_state: MachineState, line: AgentListEntry, sending: asyncio.Task[bool]) -> bool:
    """Return True once a prompt is in the agent's queue or delivered, and False if it is refused.

    `line` is the agent's entry from before the send. The engine replies only after the delivery, which can take
    seconds. A queued prompt is safe, so the user need not wait for that.
    """
    earlier = {prompt.id for prompt in line.agent.queue.prompts}
    earlier_outcome = machine_state.dashboard.last_outcome
    while not sending.done():
        current = machine_state.find_agent_list_entry(line.identity)
        if current and any(prompt.id not in earlier for prompt in current.agent.queue.prompts):
            if machine_state.dashboard.last_outcome is earlier_outcome:  # otherwise the send has just reported its own
                machine_state.show_success(f"Sending to {line.caption} …")
            return True
        await asyncio.wait([sending], timeout=_QUEUE_POLL_SECS)
    return sending.result()


async def update_drafts_after_late_success(drafts: DraftStore, machine: str, command: object) -> None:
    """Update an unsent draft after learning that its prompt did reach an agent, although sending seemed to fail.

    That agent is removed from the draft's recipients. The draft is deleted if none are left.
    """
    if not isinstance(command, SendPrompt):
        return
    for draft in drafts.list_unsent():
        arrived = {
            key
            for key in draft.recipients
            if split_machine_and_key(key)[0] == machine
            and _hash_prompt_into_id(draft.id_shared_across_dashboards, key, draft.text) == command.id
        }
        if arrived and draft.close_box:
            draft.close_box()
        if arrived and not draft.is_editing:
            draft.recipients = tuple(key for key in draft.recipients if key not in arrived)
            if draft.recipients:
                await drafts.save(draft)
            else:
                await drafts.delete(draft)


async def _send_draft_in_order(machine_state: MachineState, draft: Draft) -> bool:
    text = draft.text
    try:
        async with machine_state.dashboard.drafts.send_locks[draft.recipients]:
            outcome = await _send_draft(machine_state, draft)
    except SotError as error:
        draft.send_error = f"Not sent: {error.message}"
        outcome = CommandOutcome(succeeded=False, message=draft.send_error)
    finally:
        draft.sending = False
    machine_state.show_command_result(outcome)
    if outcome.succeeded:
        await remember_prompt(text)
    return outcome.succeeded


async def _send_draft(machine_state: MachineState, draft: Draft) -> CommandOutcome:
    dashboard = machine_state.dashboard
    if await dashboard.drafts.was_sent_or_deleted_elsewhere(draft):
        return CommandOutcome(succeeded=False, message=draft.send_error)
    draft.send_error = ""
    # Save before sending, so that a crash during the send loses no text.
    await dashboard.drafts.save(draft)
    names = {}
    for key in draft.recipients:
        line = find_recipient_entry(machine_state, key)
        names[key] = line.caption if line else "an agent"
    sent = await asyncio.gather(
        *(
            send_prompt_or_message(
                machine_state, key, draft.text, draft.id_shared_across_dashboards, attach=True, when=draft.when
            )
            for key in draft.recipients
        )
    )
    outcomes = dict(zip(draft.recipients, sent, strict=True))
    failed = {key: outcome for key, outcome in outcomes.items() if not outcome.succeeded}
    if failed:
        # A retry goes only to the recipients that did not get it.
        draft.recipients = tuple(failed)
        draft.send_error = "\n".join(
            format_command_failure(f"sent to {names[key]}", outcome.message, outcome.code)
            for key, outcome in failed.items()
        )
        await dashboard.drafts.save(draft)
        summary = draft.send_error if len(sent) == 1 else f"Not sent to {len(failed)} of {len(sent)} agents"
        return CommandOutcome(
            succeeded=False,
            message=f"{summary.rstrip('.')}. Your text is kept in the drafts ({key_label_for('drafts')})",
        )
    await dashboard.drafts.delete(draft)
    if len(sent) == 1:
        return CommandOutcome(
            succeeded=True, message=describe_successful_send(sent[0], "your prompt", names[draft.recipients[0]])
        )
    return CommandOutcome(succeeded=True, message=_summarize_send_results(sent))


def _summarize_send_results(outcomes: list[SendPromptResult]) -> str:
    queued = sum(bool(outcome.id) and not outcome.delivered for outcome in outcomes)
    mailed = sum(not outcome.id for outcome in outcomes)
    details = []
    if queued:
        details.append(f"{queued} queued")
    if mailed:
        details.append(f"{mailed} as a message")
    summary = f"Sent your prompt to {pluralize(len(outcomes), 'agent')}"
    return f"{summary} ({', '.join(details)})" if details else summary
