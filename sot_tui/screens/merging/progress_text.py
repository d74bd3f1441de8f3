"""Pure functions that describe the merge queue in the agent list, on the message line and in its dialog."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.merges import MergeState, find_unresolved_merge
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.values import State
from sot_tui.screens.actions import key_label_for

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.fleet.merges import MergeQueueEntry
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.fleet.values import Fleet

_RESULT_SECS = 15.0
"""How long the message line reports a queue that has finished without a failure."""
_COUNT_LABELS = {
    MergeState.MERGED: "merged",
    MergeState.FAILED: "not merged",
    MergeState.HANDED_BACK: "asked to fix",
    MergeState.RUNNING: "running",
    MergeState.WAITING: "waiting",
    MergeState.CANCELLED: "cancelled",
    MergeState.UNDONE: "undone",
}
_LIST_BADGES = {
    MergeState.WAITING: (" to merge", "second"),
    MergeState.RUNNING: (" merging", "strong"),
    MergeState.FAILED: (" not merged", "warn"),
}


def _find_unresolved_merge_of_agent(fleet: Fleet, line: AgentListEntry) -> MergeQueueEntry | None:
    return find_unresolved_merge(fleet.merges, line.agent.id) if fleet.merges else None


def format_merge_badge_for_agent_list(fleet: Fleet, line: AgentListEntry) -> tuple[str, str] | None:
    """Return the text and style that mark an agent whose merge is waiting, running or has failed."""
    merge = _find_unresolved_merge_of_agent(fleet, line)
    return _LIST_BADGES[merge.state] if merge else None


def format_merge_summary_for_agent_list(fleet: Fleet, line: AgentListEntry, now: float) -> str:
    """Return the current step or the failure of an agent's merge, to show as the agent's summary in the list.

    Return "" if the agent has no merge, or if its own status matters more: it is working, it has a question or problem
    for the user, or its status has changed since the merge ended.
    """
    merge = _find_unresolved_merge_of_agent(fleet, line)
    if merge is None or line.why not in {None, AttentionReason.DONE} or line.state in {State.WORKING, State.BLOCKED}:
        return ""
    has_moved_on = (build_display_status(fleet, line.agent, now).since or 0.0) > merge.since
    return "" if has_moved_on and not merge.is_pending else merge.text


def format_merge_counts_by_state(merges: Iterable[MergeQueueEntry]) -> str:
    """Return the number of merges in each state, such as "7 merged, 3 not merged"."""
    counts = Counter(merge.state for merge in merges)
    return ", ".join(f"{counts[state]} {label}" for state, label in _COUNT_LABELS.items() if counts[state])


def format_merge_queue_status(fleet: Fleet, now: float) -> CommandOutcome | None:
    """Return a status message about running merges, recent results or unresolved failures; None if there are none."""
    merges = list(fleet.merges.values())
    batches = {merge.batch for merge in merges if merge.is_unresolved or 0 <= now - merge.since < _RESULT_SECS}
    current = [merge for merge in merges if merge.batch in batches]
    failed = sum(merge.state is MergeState.FAILED for merge in current)
    if pending := [merge for merge in current if merge.is_pending]:
        parts = (
            f"Merging {f'{len(pending)} tasks' if pending[1:] else pending[0].name}",
            f"{failed} not merged" * bool(failed),
            f"{key_label_for('merge_queue')} shows the queue",
        )
        return CommandOutcome(good=True, sentence=" · ".join(filter(None, parts)))
    if failed:
        return CommandOutcome(
            good=False,
            sentence=f"{format_merge_counts_by_state(current)} · {key_label_for('merge_queue')} shows why",
        )
    if not any(merge.state is MergeState.MERGED for merge in current):
        return None
    return CommandOutcome(good=True, sentence=format_merge_counts_by_state(current) if current[1:] else current[0].text)
