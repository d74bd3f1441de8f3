"""Decides which dialog the merge key (`M`) opens for the accepted tasks or the selected agent."""

from collections.abc import Callable, Sequence

lazy from textual.app import App

from sot_tui.fleet.lifecycle.facts import is_landing_from_shell
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.git.merges.plan import MERGE
from sot_tui.git.pulls.values import CLOSED
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.merges.commit_dialog import CommitDialog
from sot_tui.screens.merges.other_tasks import OtherTasks
from sot_tui.screens.merges.plan_dialog import MergeDialog, open_commit_dialog, open_fetch_dialog
from sot_tui.screens.merges.queue_dialog import MergeQueueDialog
from sot_tui.screens.pulls.dialog import PullRequestDialog
from sot_tui.screens.reviews.status_text import does_merge_key_commit, find_git_status, would_merge_only_commit
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState


def _has_next_step_on_github(entry: AgentListEntry) -> bool:
    """Return whether the merge key leads to the agent's pull request instead of a new merge plan."""
    decision = entry.agent.decision
    if entry.is_blocked or (decision and decision.is_acceptance_outdated):
        return False  # the plan has the key that leads on
    status = entry.agent.pull_request
    if status.pull is None or status.part is None:
        return status.pull is not None and status.pull.state != CLOSED
    # The task is one part of a combined request. Unless that can be merged as it is, the plan opens, to update it.
    is_as_sent = entry.task_status is not None and entry.task_status.phase is Phase.LANDING
    return is_as_sent and status.pull.is_ready_to_merge


def _is_one_commit(machine: MachineState, entries: Sequence[AgentListEntry]) -> bool:
    """Return whether these agents all work in one main checkout that has no branch to merge into."""
    statuses = [find_git_status(machine.fleet, entry) for entry in entries]
    return all(map(would_merge_only_commit, statuses)) and len({git.top for git in statuses if git}) == 1


def _open_pull_request(app: App[None], machine: MachineState, entry: AgentListEntry) -> None:
    # From a combined request's merge, the way back leads to its update.
    method = "" if entry.agent.pull_request.part else MERGE

    def open_plan() -> None:
        app.push_screen(MergeDialog(machine, entry.identity, method=method))

    app.push_screen(PullRequestDialog(machine, entry.identity, "", open_plan, was_chosen=False))


def _open_commit_or_merge(
    app: App[None], machine: MachineState, entry: AgentListEntry, after_merge: Callable[[bool | None], None]
) -> None:
    """Open the dialog for one agent that the user started by hand. In a main checkout, committing comes first.

    The list's git status may be old, so the commit and merge dialogs each give way if their plan disagrees with it.
    """

    def open_merge(agents: Sequence[str], target: str) -> None:
        if len(agents) == 1 and not target and _has_next_step_on_github(entry):
            _open_pull_request(app, machine, entry)
        else:
            app.push_screen(MergeDialog(machine, *agents, into=target, follow=len(agents) == 1), after_merge)

    def open_commit(branch: str) -> None:
        app.push_screen(CommitDialog(machine, entry.identity, open_merge, branch, is_tentative=True))

    git = find_git_status(machine.fleet, entry)
    if _has_next_step_on_github(entry) and not (git and git.has_files_to_commit):
        _open_pull_request(app, machine, entry)
    elif git and does_merge_key_commit(git, entry):
        open_commit("" if would_merge_only_commit(git) else git.branch)
    else:
        app.push_screen(MergeDialog(machine, entry.identity, open_commit=open_commit), after_merge)


def open_merge_dialog(
    app: App[None], machine_state: MachineState, entries: Sequence[AgentListEntry], started: Sequence[str] = ()
) -> None:
    """Show the merge plan for these agents, one machine at a time. If all are already queued, show the queue.

    For a single agent whose pull request is open or merged, show the pull request dialog instead. `started` are the
    agents of the machines whose plans the user has already confirmed.
    """
    dashboard = machine_state.dashboard
    by_machine: dict[str, list[AgentListEntry]] = {}
    already_queued = []
    for entry in entries:
        fleet = dashboard.get_machine(entry).fleet
        if is_landing_from_shell(fleet, entry.agent):
            machine_state.show_error(f"{entry.caption} is being merged from the command line")
            return
        merge = find_unresolved_merge(fleet.merges, entry.agent.id)
        if merge and merge.is_pending and merge.is_commit and len(entries) == 1:
            machine_state.show_error(f"Its files are being committed. {key_label_for('merge_queue')} shows the queue")
            return
        if merge and merge.is_pending:
            already_queued.append(entry)
        else:
            by_machine.setdefault(entry.machine, []).append(entry)
    if not by_machine:
        app.push_screen(MergeQueueDialog(machine_state, started))
        return
    first, *others = by_machine.values()
    identities = [entry.identity for entry in first]

    machine = dashboard.get_machine(first[0])
    # A copy offers one landing at a time, so the one that waits comes first.
    if any(open_fetch_dialog(app, machine, entry.agent.work_folder) for entry in first):
        return

    def continue_with_next_machine(was_queued: bool | None) -> None:
        if was_queued:
            dashboard.last_outcome = None  # it would hide the progress of the landing
            open_merge_dialog(
                app, machine_state, [entry for group in others for entry in group], [*started, *identities]
            )

    if len(entries) == 1 and not started and first[0].agent.task is None:
        _open_commit_or_merge(app, machine, first[0], continue_with_next_machine)
        return
    if len(entries) == 1 and _has_next_step_on_github(first[0]):
        _open_pull_request(app, machine, first[0])
        return
    if _is_one_commit(machine, first):
        is_only_dialog = not (others or started)
        open_commit_dialog(app, machine, identities[0], then=None if is_only_dialog else continue_with_next_machine)
        return
    dialog = MergeDialog(
        machine,
        *identities,
        follow=len(entries) == 1,
        other_tasks=OtherTasks(others, already_queued),
    )
    app.push_screen(dialog, continue_with_next_machine)
