"""Chooses what the merge dialog offers for a task that will not land, if no agent has anything to fix. No I/O."""

from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.queries.branch_titles import find_agent_on_branch
from sot_tui.screens.merges import obstacle_text
lazy from sot_tui.engine.client import MergePreview
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.merges.model import MergeDialogModel
lazy from sot_tui.screens.window_state import MachineState


class WayOn(Record):
    """The task that the dialog's button unblocks or else opens in the review, and the button's label."""

    line: AgentListEntry
    label: str
    unblocks: bool = False
    rivals: tuple[str, ...] = ()
    """The ids of the tasks that it conflicts with, if the button lets it go on from those."""


def find_way_past_rivals(machine: MachineState, model: MergeDialogModel) -> WayOn | None:
    """Return the offer for the first task that is left out because it conflicts with others of the landing."""
    for agent, rivals in model.rivals.items():
        line = machine.find_agent_list_entry(agent)
        if line:
            return WayOn(line, "Resolve first", rivals=rivals)
    return None


def find_way_on(machine: MachineState, model: MergeDialogModel) -> WayOn | None:
    for preview in model.previews:
        line = machine.find_agent_list_entry(preview.agent)
        if line is None:
            continue
        if line.is_blocked:
            return WayOn(line, obstacle_text.label_key(line).capitalize(), unblocks=True)
        if preview.needs_review or model.explain_unseen_work(preview):
            return WayOn(line, "Read its changes")
        predecessor = _find_undecided_predecessor(machine, line, preview)
        if predecessor:
            return WayOn(predecessor, "Read the task before it")
    return None


def _find_undecided_predecessor(
    machine: MachineState, line: AgentListEntry, preview: MergePreview
) -> AgentListEntry | None:
    agent = find_agent_on_branch(machine.fleet, line.agent, preview.follows) if preview.follows else None
    predecessor = machine.find_agent_list_entry(agent.id) if agent else None
    if predecessor is None or predecessor.task_status is None or predecessor.task_status.phase is Phase.ACCEPTED:
        return None
    return predecessor
