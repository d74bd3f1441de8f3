"""Actions after a merge, shared by the merge and queue dialogs: ask the agent to fix a failure, or undo a success."""

from collections.abc import Callable
from typing import Any

from sot_tui.engine.client import (
    CommandOutcome,
    DismissFinishedMerge,
    PlanMergeUndo,
    ReadMergeOutput,
    SendBackTasks,
    TaskToSendBack,
    UndoMerge,
    format_command_failure,
)
from sot_tui.fleet.merges import MergeQueueEntry, MergeState, find_unresolved_merge
from sot_tui.fleet.queries.branch_titles import omit_own_title
from sot_tui.git.merges.pending.offers import find_offer_of_project
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.prompts.recipients import can_write_to
from sot_tui.screens.prompts.sending import AGENT_REMOVED_MESSAGE, describe_successful_send, send_to_agent
from sot_tui.screens.servers.sending import find_sent_project
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState

NOTHING_TO_FIX = "There is no failed check, conflict or uncommitted work to ask the agent about"


def explain_why_fix_cannot_be_requested(machine: MachineState, agent: str, *, has_prompt: bool) -> str:
    """Return why an agent cannot be asked to fix its branch, or "" if it can."""
    if not has_prompt:
        return NOTHING_TO_FIX
    line = machine.find_agent_list_entry(agent)
    return "" if line and can_write_to(line) else "This agent can no longer be prompted"


async def send_fix_prompt(
    machine: MachineState, agent: str, prompt: str, source: str, subject: str = "the task", *, from_merge: bool = True
) -> CommandOutcome:
    """Send an agent the prompt that asks it to fix its branch. Calls with the same `source` id send it only once."""
    line = machine.find_agent_list_entry(agent)
    if line is None:
        return CommandOutcome.failure(f"Not sent: {AGENT_REMOVED_MESSAGE}")
    await machine.mark_turn_seen(line.agent)  # before sending, because the agent may finish again immediately
    sent = await send_to_agent(machine, line, prompt, source)
    if not sent.succeeded:
        return CommandOutcome.failure(format_command_failure("sent", sent.message, sent.code))
    failure = find_unresolved_merge(machine.fleet.merges, line.agent.id)
    if failure and not failure.is_pending:
        await machine.client.run_command(DismissFinishedMerge(failure.id, handed_back=True))
    message = describe_successful_send(sent, subject, line.caption)
    if from_merge and line.agent.decision:
        message += ". Review it again when it has finished"
    elif from_merge:
        message += f". Press {key_label_for('merge')} again when it has finished"
    return CommandOutcome(succeeded=True, message=message)


def list_tasks_to_send_back(machine: MachineState, failed: MergeQueueEntry) -> list[MergeQueueEntry]:
    """Return the failed merges of the same batch whose agents can be prompted, including `failed` itself.

    These are the tasks that "stayed" behind: each failed for a reason of its own or was held back. The result is empty
    if `failed` is not among them, or none of them has anything to fix.
    """

    def can_be_prompted(merge: MergeQueueEntry) -> bool:
        line = machine.find_agent_list_entry(merge.agent_id)
        return line is not None and line.agent.accepts_prompts

    staying = [
        merge
        for merge in machine.fleet.merges.values()
        if merge.batch == failed.batch and merge.state is MergeState.FAILED and (merge.has_fix_prompt or merge.is_held)
        if can_be_prompted(merge)
    ]
    return staying if failed in staying and any(merge.has_fix_prompt for merge in staying) else []


async def send_back(screen: BaseScreen[Any], machine: MachineState, failed: MergeQueueEntry) -> CommandOutcome | None:
    """Send a failed merge back to its agent, and after confirmation all that stayed with it. None if declined."""
    staying = list_tasks_to_send_back(machine, failed)
    outputs = {merge: await machine.client.run_command(ReadMergeOutput(merge.id)) for merge in staying or [failed]}
    fault = next((output.error for output in outputs.values() if output.error), "")
    if fault:
        return CommandOutcome.failure(fault)
    if not staying:
        return await send_fix_prompt(machine, failed.agent_id, outputs[failed].fix_prompt, failed.id)
    lines = ((machine.find_agent_list_entry(merge.agent_id), merge) for merge in staying)
    reasons = (f"{line.caption if line else merge.name}: {omit_own_title(merge)}" for line, merge in lines)
    facts = (
        *((str(number), reason) for number, reason in enumerate(reasons, 1)),
        ("", "Those that change the same files go on top of one another, failed ones last. They return checked."),
    )
    question = machine.prefix_title_with_machine(f"Send {len(staying)} tasks back to their agents?")
    if len(staying) > 1:
        dialog = ConfirmDialog(machine, question, facts, "Send back", focus_confirm=True)
        if not await screen.push_screen_and_await_result(dialog):
            return None
    tasks = (TaskToSendBack(merge.agent_id, item.fix_prompt, item.is_conflict) for merge, item in outputs.items())
    return await machine.client.run_command(SendBackTasks(staying[0].id, tuple(tasks)))


async def confirm_and_undo_last_merge(
    screen: BaseScreen[Any],
    machine: MachineState,
    folder: str,
    commit: str = "",
    on_confirmed: Callable[[], None] = lambda: None,
) -> CommandOutcome | None:
    """Undo the last merge in a folder's repository, after confirmation. Call it in a worker.

    If `commit` is given, fail unless the last merge produced that commit. Return the outcome, or None if the user
    declines.
    """
    # What a server still offers is withdrawn there. What has landed here is undone here, which tells the server.
    project = await find_sent_project(machine, folder)
    if project and not find_offer_of_project(machine.fleet.offers, folder):
        machine = machine.dashboard.local
        folder = project
    plan = await machine.client.run_command(PlanMergeUndo(folder))
    if plan.error:
        return CommandOutcome.failure(plan.error)
    if commit and commit != plan.commit:
        return CommandOutcome.failure("Only the last merge in a project can be undone")
    if not await screen.push_screen_and_await_result(
        ConfirmDialog(machine, machine.prefix_title_with_machine(plan.title), plan.facts, plan.button)
    ):
        return None
    on_confirmed()
    return await machine.client.run_command(UndoMerge(plan.repository, plan.commit))
