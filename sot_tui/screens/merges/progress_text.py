"""Pure functions that describe the merge queue in the agent list, on the message line and in its dialog."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable

from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.lifecycle.facts import is_landing_from_shell
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.merges import MergeQueueEntry, MergeState, find_unresolved_merge
from sot_tui.fleet.overview import AgentListEntry, quote_title
from sot_tui.fleet.queries.branch_titles import omit_own_title
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState
from sot_tui.git.merges.pending.expectation import NO_COMMITS, NOT_PUSHED
from sot_tui.screens.actions import key_label_for
lazy from sot_tui.fleet.values.fleet import Fleet

_RESULT_SECS = 15.0
"""How long the message line reports a queue that has finished without a failure."""
_IN_REQUEST = "in a pull request"
_TO_FETCH = "to fetch"
_BEING_UNDONE = "being undone"
_CLEANED_UP = "cleaned up"
_FIXED = "fixed"
_UNDER_WAY = "landing under way"
_COUNT_LABELS = {
    MergeState.MERGED: "merged",
    MergeState.FAILED: "not merged",
    MergeState.HANDED_BACK: "asked to fix",
    MergeState.RUNNING: _UNDER_WAY,
    MergeState.WAITING: "waiting",
    MergeState.CANCELLED: "cancelled",
    MergeState.UNDONE: "undone",
}
_LIST_BADGES = {
    MergeState.WAITING: (" to merge", "second"),
    MergeState.RUNNING: (" merging", "strong"),
    MergeState.FAILED: (" not merged", "warn"),
}
_COMMIT_LABELS = {
    MergeState.WAITING: "to commit",
    MergeState.RUNNING: "committing",
    MergeState.MERGED: "committed",
    MergeState.FAILED: "not committed",
}


def _find_unresolved_merge_of_agent(fleet: Fleet, line: AgentListEntry) -> MergeQueueEntry | None:
    merge = find_unresolved_merge(fleet.merges, line.agent.id) if fleet.merges else None
    return None if merge is None or _is_dealt_with(merge, line) else merge


def _is_dealt_with(merge: MergeQueueEntry, line: AgentListEntry | None) -> bool:
    """Return whether a merge has failed, and its task has since been removed, decided anew or given another turn."""
    if merge.state is not MergeState.FAILED:
        return False
    if line is None:
        return True
    if line.task_status is None:
        return False
    if merge.has_fix_prompt:
        return line.task_status.phase is not Phase.NEEDS_YOU
    # The task was not the cause, so it has kept its phase, and waits for another try.
    return line.task_status.phase in {Phase.REJECTED, Phase.LANDED}


def format_merge_badge_for_agent_list(fleet: Fleet, line: AgentListEntry) -> tuple[str, str] | None:
    """Return the text and style that mark an agent whose merge is waiting, running or has failed."""
    if is_landing_from_shell(fleet, line.agent):
        return _LIST_BADGES[MergeState.RUNNING]
    if line.is_offered:
        return f" {_TO_FETCH}", "strong"
    merge = _find_unresolved_merge_of_agent(fleet, line)
    if merge and merge.is_for_request and merge.state is MergeState.RUNNING:
        return " sending", "strong"
    if merge and merge.is_commit:
        _, style = _LIST_BADGES[merge.state]
        return f" {_COMMIT_LABELS[merge.state]}", style
    return _LIST_BADGES[merge.state] if merge else None


def format_merge_summary_for_agent_list(fleet: Fleet, line: AgentListEntry, now: float) -> str:
    """Return the current step or the failure of an agent's merge, to show as the agent's summary in the list.

    Return "" if the agent has no merge, or if its own status matters more: it is working, it has a question or problem
    for the user, or its status has changed since the merge ended.
    """
    if is_landing_from_shell(fleet, line.agent):
        return "Being merged from the command line"
    if line.is_offered:
        return f"Its work is still on {line.machine or fleet.host}. Merging fetches it"
    merge = _find_unresolved_merge_of_agent(fleet, line)
    if merge is None or line.why not in {None, AttentionReason.DONE} or line.state in {State.WORKING, State.BLOCKED}:
        return ""
    has_moved_on = (build_display_status(fleet, line.agent, now).since or 0.0) > merge.since
    return "" if has_moved_on and not merge.is_pending else omit_own_title(merge)


def is_fixed(merge: MergeQueueEntry, line: AgentListEntry | None) -> bool:
    """Return whether a task that was sent back has since finished a turn, and neither fails nor conflicts."""
    if merge.state is not MergeState.HANDED_BACK or line is None or line.task_status is None or line.check is None:
        return False
    check = line.check
    is_ready = line.task_status.phase in {Phase.TO_REVIEW, Phase.ACCEPTED} and check.answer_mark.is_after(
        merge.turn, merge.since
    )
    if check.project_has_no_check:  # only a trial merge can speak for the work
        return is_ready and check.conflicts == ()
    return is_ready and check.state is CheckState.PASSED and not check.conflicts


def format_merge_counts_by_state(merges: Iterable[MergeQueueEntry], fixed: Collection[MergeQueueEntry] = ()) -> str:
    """Return the number of merges in each state, such as "7 merged, 3 not merged".

    Running merges get no number: they include the tasks that the plan left out, so it would differ from the plan's.
    """
    counts = Counter(_FIXED if merge in fixed else _choose_count_label(merge) for merge in merges)
    labels = (
        _BEING_UNDONE,
        _IN_REQUEST,
        _TO_FETCH,
        *_COUNT_LABELS.values(),
        *_COMMIT_LABELS.values(),
        _FIXED,
        _CLEANED_UP,
    )
    return ", ".join(label if label == _UNDER_WAY else f"{counts[label]} {label}" for label in labels if counts[label])


def is_only_cleaned_up(merge: MergeQueueEntry) -> bool:
    return merge.state is MergeState.MERGED and NO_COMMITS in merge.text


def _choose_count_label(merge: MergeQueueEntry) -> str:
    if merge.request_branch:
        return _IN_REQUEST
    if merge.is_offered:
        return _TO_FETCH
    if merge.is_being_undone:
        return _BEING_UNDONE
    if is_only_cleaned_up(merge):
        return _CLEANED_UP
    if merge.is_commit and merge.state in _COMMIT_LABELS:
        return _COMMIT_LABELS[merge.state]
    return _COUNT_LABELS[merge.state]


def find_unpushed_note(merges: Iterable[MergeQueueEntry]) -> str:
    """Return what the last of these landings said about its target being ahead of the upstream, or ""."""
    texts = [merge.text for merge in merges if merge.state is MergeState.MERGED and NOT_PUSHED in merge.text]
    return NOT_PUSHED + texts[-1].rpartition(NOT_PUSHED)[2] if texts else ""


def format_merge_queue_status(
    fleet: Fleet, now: float, find_line: Callable[[str], AgentListEntry | None]
) -> CommandOutcome | None:
    """Return a status message about running merges, recent results or unresolved failures; None if there are none.

    `find_line` returns an agent's entry in the list, which tells what has become of a task that did not land.
    """
    merges = [merge for merge in fleet.merges.values() if not _is_dealt_with(merge, find_line(merge.agent_id))]
    undoing = [merge for merge in merges if merge.is_being_undone]
    if undoing:
        return CommandOutcome(succeeded=True, message=undoing[0].text)
    # A batch is reported as a whole, for as long as one of its merges is unresolved or has only just ended.
    batches = {merge.batch for merge in merges if merge.is_unresolved or 0 <= now - merge.since < _RESULT_SECS}
    current = [merge for merge in merges if merge.batch in batches]
    failed = sum(merge.state is MergeState.FAILED for merge in current)
    pending = [merge for merge in current if merge.is_pending]
    if pending:
        subject = quote_title(pending[0].title) if pending[0].title else pending[0].name
        if len(pending) > 1:
            subject = "a pull request" if pending[0].is_for_request else f"into {pending[0].target}"
        parts = [f"{'Sending' if pending[0].is_for_request else 'Merging'} {subject}"]
        if all(merge.is_commit for merge in pending):
            parts = [f"Committing to {pending[0].target}"]
        if failed:
            parts.append(f"{failed} not merged")
        parts.append(f"{key_label_for('merge_queue')} shows the queue")
        return CommandOutcome(succeeded=True, message=" · ".join(parts))
    fixed = [merge for merge in current if is_fixed(merge, find_line(merge.agent_id))]
    counts = format_merge_counts_by_state(current, fixed)
    unpushed = find_unpushed_note(merge for merge in current if now - merge.since < _RESULT_SECS)
    if failed:
        parts = [counts, f"{key_label_for('merge_queue')} shows why", unpushed]
        return CommandOutcome(succeeded=False, message=" · ".join(filter(None, parts)))
    if not any(merge.state is MergeState.MERGED for merge in current):
        return None
    if any(merge.is_offered for merge in current):
        return CommandOutcome(succeeded=True, message=f"{counts} · {key_label_for('merge')} fetches the work")
    sentence = " · ".join(filter(None, (counts, unpushed))) if len(current) > 1 else current[0].text
    return CommandOutcome(succeeded=True, message=sentence)
