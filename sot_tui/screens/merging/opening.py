"""Decides which dialog the merge key (`M`) opens for the selected or marked agents."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.github.values import CLOSED
from sot_tui.screens.merging.other_marked import OtherMarkedAgents
from sot_tui.screens.merging.plan_dialog import MergeDialog
from sot_tui.screens.merging.queue_dialog import MergeQueueDialog
from sot_tui.screens.pulls.dialog import PullRequestDialog

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import App

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState


def open_merge_dialog(app: App[None], window_state: WindowState, entries: Sequence[AgentListEntry]) -> None:
    """Show the merge plan for these agents, one machine at a time. If all are already queued, show the queue.

    For a single agent whose pull request is open or merged, show the pull request dialog instead.
    """
    by_machine: dict[str, list[AgentListEntry]] = {}
    already_queued = []
    for entry in entries:
        fleet = window_state.machine_state_for_entry(entry).fleet
        merge = find_unresolved_merge(fleet.merges, entry.agent.id)
        if merge and merge.is_pending:
            already_queued.append(entry)
        else:
            by_machine.setdefault(entry.machine, []).append(entry)
    if not by_machine:
        app.push_screen(MergeQueueDialog(window_state))
        return
    first, *others = by_machine.values()
    identities = [entry.identity for entry in first]

    machine = window_state.machine_state_for_entry(first[0])
    pull = first[0].agent.pull_request.pull
    if len(entries) == 1 and pull and pull.state != CLOSED:
        key = identities[0]
        app.push_screen(
            PullRequestDialog(
                machine,
                key,
                "",
                lambda: app.push_screen(MergeDialog(machine, key, prefers_local=True)),
                was_chosen=False,
            )
        )
        return

    def continue_with_next_machine(was_queued: bool | None) -> None:
        if was_queued:
            window_state.marked.difference_update(identities)
            window_state.last_outcome = None  # it still explains the marks
            open_merge_dialog(app, window_state, [entry for group in others for entry in group])

    dialog = MergeDialog(
        machine,
        *identities,
        follow=len(entries) == 1,
        prefers_local=bool(others),  # going straight to a pull request would drop the other machines without a word
        other_marked=OtherMarkedAgents(others, already_queued),
    )
    app.push_screen(dialog, continue_with_next_machine)
