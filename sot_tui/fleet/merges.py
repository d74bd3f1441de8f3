"""The state of queued, running and finished merges, as dashboards see it. No I/O."""

from collections.abc import Iterable, Mapping
from enum import Enum

from msgspec import field

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record
from sot_tui.git.checks.results import WorkCheck

UNDOING = "Undoing"
"""Begins the text of a merge while it is being undone. That is only published, and never stored."""


class MergeState(Enum):
    """The stage that a queued merge has reached."""

    WAITING = "waiting"
    RUNNING = "running"
    MERGED = "merged"
    FAILED = "failed"
    HANDED_BACK = "handed_back"
    """The merge failed, and the user has asked the agent to fix that."""
    CANCELLED = "cancelled"
    UNDONE = "undone"


class MergeQueueEntry(Record):
    """One entry of the merge queue. Its names and text are untrusted."""

    id: str
    agent_id: str = field(name="agent")
    """The agent's id. The agent may be gone, so `name` is kept too."""
    name: str
    branch: str
    target: str
    repository: str = ""
    """The project's main folder. A repository has one landing at a time."""
    batch: str = ""
    """Shared by the merges that the user confirmed together, which land together."""
    state: MergeState = MergeState.WAITING
    text: str = ""
    """The current step of a running merge, or the result of a finished one."""
    since: float = 0.0
    """When the merge entered this state."""
    has_fix_prompt: bool = False
    """The merge failed for a reason that the agent can fix."""
    commit: str = ""
    """The commit that the merge moved the target to."""
    is_held: bool = False
    """The merge failed only because it follows a task that did not land."""
    title: str = ""
    request_branch: str = ""
    """The branch of the combined pull request that has the work and is still under way. The state is then `MERGED`."""
    is_for_request: bool = False
    turn: TurnMark | None = None
    """The last turn before the merge got its result."""
    is_offered: bool = False
    """The project's own machine has yet to fetch the work from this server. The state is then `MERGED`."""

    @property
    def is_commit(self) -> bool:
        """Whether it only commits files of a main checkout. The user then reads nothing of a merge."""
        return self.branch == self.target

    @property
    def is_pending(self) -> bool:
        return self.state in {MergeState.WAITING, MergeState.RUNNING}

    @property
    def is_being_undone(self) -> bool:
        return self.state is MergeState.MERGED and self.text.startswith(UNDOING)

    @property
    def is_unresolved(self) -> bool:
        """Whether the merge is waiting or running, or has failed and the user has not dealt with the failure yet."""
        return self.is_pending or self.state is MergeState.FAILED


class MergedTask(Record):
    """A checked agent that was removed after its work was merged. Its text is untrusted."""

    name: str
    kind: str
    folder: str
    check: WorkCheck
    started_at: float | None = field(name="started")
    """When its terminal started; None if it had none."""
    commit: str = ""
    """The commit that the merge moved its target to."""
    title: str = ""
    conversation: str = ""
    account: str = ""
    """`conversation` and `account` are as in `Session`. They let the agent be resumed if the merge is undone."""
    task_id: str = ""

    NONE_AS_ZERO = ("started_at",)


def is_below_later_landing(merge: MergeQueueEntry, merges: Iterable[MergeQueueEntry]) -> bool:
    """Return whether a later merge or commit has moved the same target on. Only the last landing can be undone."""
    if merge.is_for_request:
        return False
    landed = (other for other in merges if other.state is MergeState.MERGED and not other.is_for_request)
    on_target = (other for other in landed if (other.repository, other.target) == (merge.repository, merge.target))
    return any(other.since > merge.since and other.commit not in {"", merge.commit} for other in on_target)


def count_pending_merges(merges: Mapping[str, MergeQueueEntry]) -> int:
    return sum(merge.is_pending for merge in merges.values())


def find_last_merge(merges: Mapping[str, MergeQueueEntry], agent: str) -> MergeQueueEntry | None:
    return next((merge for merge in reversed([*merges.values()]) if merge.agent_id == agent), None)


def find_unresolved_merge(merges: Mapping[str, MergeQueueEntry], agent: str) -> MergeQueueEntry | None:
    """Return an agent's merge if it is waiting, running, or has failed and not been dealt with."""
    return next((merge for merge in merges.values() if merge.agent_id == agent and merge.is_unresolved), None)
