"""Chooses the sign and the word of a line in the list. No I/O.

The list, the pane's header and the top bar all take them from here, so they cannot contradict each other.
"""

from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.overview import AgentListEntry


class Sign(Record):
    state: State
    """The state whose symbol the line gets. It need not be the agent's own."""
    word: str


FINISHED = Sign(State.DONE, "finished")
WAITING = Sign(State.WAITING, "waiting")
CHECKING = Sign(State.WAITING, "checking")
_ASKS = Sign(State.BLOCKED, "asks")
_FAILED = Sign(State.ERROR, "failed")
_STOPPED = Sign(State.INTERRUPTED, "stopped")
_RETRYING = Sign(State.INTERRUPTED, "retrying")
_FEEDBACK = Sign(State.ERROR, "feedback")
_NOT_MERGED = Sign(State.ERROR, "not merged")
_CANNOT_LAND = Sign(State.ERROR, "cannot land")

_SIGN_OF_NEED = {
    AttentionReason.BLOCKED: _ASKS,
    AttentionReason.PROPOSAL: Sign(State.BLOCKED, "proposes"),
    AttentionReason.ERROR: _FAILED,
    AttentionReason.CRASHED: Sign(State.ERROR, "crashed"),
    AttentionReason.UNDELIVERED: Sign(State.ERROR, "not sent"),
    AttentionReason.UNTOLD: Sign(State.INTERRUPTED, "not reached"),
    AttentionReason.FEEDBACK: _FEEDBACK,
    AttentionReason.LIMITED: Sign(State.LIMITED, "limited"),
    AttentionReason.INTERRUPTED: _STOPPED,
    AttentionReason.STALLED: _STOPPED,
    AttentionReason.HELD: Sign(State.INTERRUPTED, "held"),
    AttentionReason.MAIL: Sign(State.YOU, "unread"),
}
_SIGN_OF_CAUSE = {
    Cause.CHECK: CHECKING,
    Cause.QUESTION: _ASKS,
    Cause.CHECK_FAILED: _FAILED,
    Cause.BASE_FAILS: Sign(State.ERROR, "base fails"),
    Cause.LOST_TESTS: Sign(State.INTERRUPTED, "removed tests"),
    Cause.HANGING_COMMAND: Sign(State.INTERRUPTED, "unfinished"),
    Cause.NO_REPORT: Sign(State.INTERRUPTED, "no report"),
    Cause.FEEDBACK: _FEEDBACK,
    Cause.DID_NOT_LAND: _NOT_MERGED,
    Cause.RETURNED: _NOT_MERGED,
    Cause.CONFLICT: Sign(State.ERROR, "conflicts"),
    Cause.FOLLOWS_REJECTED: _CANNOT_LAND,
    Cause.UNFINISHED_MERGE: _CANNOT_LAND,
    Cause.NO_BRANCH: _CANNOT_LAND,
    Cause.NO_FOLDER: Sign(State.ERROR, "no folder"),
    Cause.MERGED: Sign(State.DONE, "merged"),
    Cause.REJECTED: Sign(State.IDLE, "rejected"),
}


def choose_sign(entry: AgentListEntry) -> Sign:
    """Return a line's sign. What it needs from the user decides, then its task's phase, and last its agent's state."""
    if entry.is_stuck_retrying:
        return _RETRYING
    if entry.why in _SIGN_OF_NEED:
        return _SIGN_OF_NEED[entry.why]
    if entry.why is AttentionReason.DEAF:
        return Sign(entry.state, "offline")
    if entry.is_starting and not entry.why:
        return Sign(State.WAITING, entry.state_label.lower())
    is_at_rest = entry.has_result or entry.why is AttentionReason.DONE or entry.state in {State.DONE, State.IDLE}
    if entry.task_status and is_at_rest and not entry.agent.planned_task:
        return _choose_sign_of_task(entry, entry.task_status)
    if entry.why is AttentionReason.DONE:
        return FINISHED
    return Sign(entry.state, entry.state_label.lower())


def _choose_sign_of_task(entry: AgentListEntry, task: TaskStatus) -> Sign:
    if task.cause in _SIGN_OF_CAUSE:
        return _SIGN_OF_CAUSE[task.cause]
    if task.phase is Phase.NEEDS_YOU:
        return _STOPPED
    if task.is_under_way:
        return WAITING
    # The user may have accepted work whose check failed.
    return _FAILED if entry.check and entry.check.state is CheckState.FAILED else FINISHED


def name_state(entry: AgentListEntry) -> str:
    """Return the state's name for a header or a sentence. It is the agent's own, unless the sign says otherwise."""
    sign = choose_sign(entry)
    return entry.state_label if sign.state is entry.state and not entry.has_result else sign.word.capitalize()
