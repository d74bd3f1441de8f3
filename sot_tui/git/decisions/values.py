"""The user's acceptance or rejection of a task. Its phase and its landing both read this record."""

from msgspec import field

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record


class DecidedWork(Record):
    """What a decision is about in git's terms, so that a landing can obey it without an engine."""

    repository: str
    """A hash of the shared git folder. The path itself may not be valid in JSON."""
    checkout: str
    """A hash that tells this checkout from all others, even from a later one in the same folder."""
    branch: str
    tree: str | None = None
    """The accepted files, among the review's objects. None if they changed before the engine could read them."""
    commits: tuple[str, ...] = ()
    """The commits and snapshots that hold rejected work. They are still known once its branch is gone."""
    worktree: str | None = None
    """The worktree's id (`folder_ids.py`), by which it is found after a restore or a move. A copy has it too."""
    fork: str | None = None
    """The commit of the base on which `tree` was built, if that is known."""


class Decision(Record):
    """The user's acceptance or rejection of one version of a task's work, which is a `GitStatus.work_version`."""

    accepted_version: str = field(default="", name="accepted")
    rejected_version: str = field(default="", name="rejected")
    decided_at: float = field(default=0.0, name="at")
    version: str = ""
    """The version that the engine last found, at the time `read_at`."""
    read_at: float = 0.0
    work: DecidedWork | None = None
    """None until the engine has read the task's files."""
    followers: tuple[str, ...] = ()
    """The ids of the tasks that still build on this rejected work."""
    turn: TurnMark | None = None
    read_turn: TurnMark | None = None
    """The last turns before the decision and before the reading of `version`. Without them, times decide."""
    known_events: tuple[float, ...] | None = None
    """The check result, merge and returned request that the task had then, each identified by its time."""

    def covers(self, turn: TurnMark) -> bool:
        """Return whether the user has decided since this turn."""
        return not turn.is_after(self.turn, self.decided_at)

    def knows_of(self, event_at: float) -> bool:
        """Return whether the user has decided since this event. Without `known_events`, the times decide."""
        return self.decided_at >= event_at if self.known_events is None else event_at in self.known_events

    def was_read_after(self, turn: TurnMark) -> bool:
        return not turn.is_after(self.read_turn, self.read_at)

    @property
    def is_acceptance_outdated(self) -> bool:
        """Whether the files were found changed since the user accepted them."""
        if not self.accepted_version or not self.version:
            return False
        return self.version != self.accepted_version
