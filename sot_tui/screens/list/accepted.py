"""Passes the user's decisions about tasks to their engines. A task's phase says if it is accepted.

An acceptance is first stored among this dashboard's `UserMarks`, so that it shows at once and outlasts a quit. That
mark is cleared once the engine has stored the acceptance. It has nothing to do with the marks that `+` sets.

Only merging acts on accepted tasks. A prompt or an ending must not reach tasks that were accepted hours ago.
"""

import asyncio
from collections.abc import Coroutine
from itertools import takewhile

from sot_tui.engine.client import AcceptTask, CommandOutcome, RejectTask, ReopenTask
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.machine_keys import split_machine_and_key
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.queries.accepted_tasks import select_accepted_work
from sot_tui.git.checks.results import CheckState
from sot_tui.screens.merges import obstacle_text
from sot_tui.screens.reviews.status_text import does_merge_key_commit, find_git_status
lazy from sot_tui.git.status import GitStatus
lazy from sot_tui.screens.window_state import DashboardState, MachineState


def is_accepted(line: AgentListEntry) -> bool:
    return line.task_status is not None and line.task_status.phase is Phase.ACCEPTED


def is_rejected(line: AgentListEntry | None) -> bool:
    return line is not None and line.task_status is not None and line.task_status.phase is Phase.REJECTED


def has_nothing_to_merge(line: AgentListEntry) -> bool:
    return line.check is not None and line.check.state is CheckState.NO_CHANGES


def list_accepted(dashboard: DashboardState) -> list[AgentListEntry]:
    """Return the accepted tasks of all machines that have work to merge, in list order and one for each folder."""
    lines = takewhile(
        lambda line: line.sort_key.section <= AgentListSection.ACCEPTED, dashboard.all_agents.entries.values()
    )
    return select_accepted_work(lines, lambda line: find_git_status(dashboard.get_machine(line).fleet, line))


def list_tasks_for_merge_key(dashboard: DashboardState, current: AgentListEntry | None) -> list[AgentListEntry]:
    """Return the accepted tasks, or none if the key is to commit the `current` agent's files in the main checkout."""
    git = find_git_status(dashboard.get_machine(current).fleet, current)
    has_work = git is not None and git.can_merge and git.has_files_to_commit
    if current and has_work and does_merge_key_commit(git, current) and not is_accepted(current):
        return []
    return list_accepted(dashboard)


def accept(state: MachineState, line: AgentListEntry, git: GitStatus) -> None:
    """Accept the version of a task's work that the user has seen."""
    for key in state.dashboard.marks.by_key:
        is_stored = (
            state.dashboard.marks.get_agent_annotations(key).accepted and split_machine_and_key(key)[0] == line.machine
        )
        if is_stored and not state.find_agent_list_entry(key):  # it was merged and removed
            state.update_agent_marks(key, accepted="")
    state.update_agent_marks(line.identity, accepted=git.work_version)
    send_accepted_marks(state)


async def reject(state: MachineState, line: AgentListEntry) -> bool:
    """Reject a task, and return whether that worked. If it did not, say why."""
    _clear_mark(state, line)
    outcome = await state.dashboard.get_machine(line).client.run_command(RejectTask(line.agent.id))
    if not outcome.succeeded:
        state.show_error(f"{line.caption} is not rejected. {outcome.message}")
        return False
    return True


def describe_rejection(state: MachineState, line: AgentListEntry, usual: str) -> str:
    """Report that a task has just been rejected. What that leaves to do takes the place of the `usual` advice."""
    machine = state.dashboard.get_machine(line)
    current = state.find_agent_list_entry(line.identity) or line
    advice = obstacle_text.describe_rejected_work_in_request(machine.fleet, current, machine.now())
    return f"Rejected {line.caption}. {advice or usual}"


async def reopen(state: MachineState, line: AgentListEntry) -> CommandOutcome:
    """Take back a decision that the engine has stored. `withdraw` also covers an acceptance that is still a mark."""
    return await state.dashboard.get_machine(line).client.run_command(ReopenTask(line.agent.id))


async def take_back(state: MachineState, line: AgentListEntry) -> bool:
    """Take back a task's acceptance or rejection, say so, and return whether that worked."""
    was_rejected = is_rejected(line)
    if was_rejected:
        outcome = await reopen(state, line)
        if not outcome.succeeded:
            state.show_error(f"{line.caption} is still rejected. {outcome.message}")
            return False
    else:
        withdraw(state, line)
        if sending := state.dashboard.decisions_being_sent.get(line.identity):
            await asyncio.wait([sending])
        current = state.find_agent_list_entry(line.identity)
        if current and is_accepted(current):
            return False
    state.show_success(f"{line.caption} is no longer {'rejected' if was_rejected else 'accepted'}")
    return True


def withdraw(state: MachineState, line: AgentListEntry) -> None:
    """Take back a task's acceptance. That of an earlier version stays, since it keeps the changed work from landing."""
    _clear_mark(state, line)
    decision = line.agent.decision
    is_stored = decision is not None and bool(decision.accepted_version) and not decision.is_acceptance_outdated
    if is_stored or line.identity in state.dashboard.decisions_being_sent:
        _send(state, line, _take_back(state, line, state.dashboard.decisions_being_sent.get(line.identity)))


def _clear_mark(state: MachineState, line: AgentListEntry) -> None:
    if line.mark.accepted:
        state.update_agent_marks(line.identity, accepted="")


def send_accepted_marks(state: MachineState) -> None:
    """Send each acceptance that is still only a mark to its engine, if that engine can store it now."""
    dashboard = state.dashboard
    if not any("accepted" in fields for fields in dashboard.marks.by_key.values()):
        return
    for line in dashboard.all_agents.entries.values():
        if line.mark.accepted and line.identity not in dashboard.decisions_being_sent:
            machine = dashboard.get_machine(line)
            is_ready = machine.fleet.is_host and not machine.outage
            if is_ready and line.has_result and find_git_status(machine.fleet, line):
                _send(state, line, _send_accepted_mark(state, line))


async def _send_accepted_mark(state: MachineState, line: AgentListEntry) -> None:
    """Ask the engine to store one acceptance, and then clear the mark.

    After an outage the mark stays, so that it is sent again. It also stays if the user has meanwhile accepted another
    version.
    """
    machine = state.dashboard.get_machine(line)
    outcome = await machine.client.run_command(AcceptTask(line.agent.id, line.mark.accepted))
    if not outcome.succeeded:
        if machine.outage:
            return
        machine.show_error(f"{line.caption} is not accepted. {outcome.message}")
    current = state.find_agent_list_entry(line.identity)
    if current and current.mark.accepted == line.mark.accepted:
        state.update_agent_marks(line.identity, accepted="")


async def _take_back(state: MachineState, line: AgentListEntry, earlier: asyncio.Task[None] | None) -> None:
    """Reopen a task, after the `earlier` decision that is still being sent, so that the two arrive in order."""
    if earlier:
        await earlier
    outcome = await reopen(state, line)
    if not outcome.succeeded:
        state.dashboard.get_machine(line).show_error(f"{line.caption} is still accepted. {outcome.message}")


def _send(state: MachineState, line: AgentListEntry, work: Coroutine[None, None, None]) -> None:
    """Run `work` in the background, and list it in `decisions_being_sent` until it ends or a later one replaces it."""
    sending = state.dashboard.decisions_being_sent

    def forget(task: asyncio.Task[None]) -> None:
        if sending.get(line.identity) is task:
            del sending[line.identity]

    sending[line.identity] = asyncio.create_task(work)
    sending[line.identity].add_done_callback(forget)
