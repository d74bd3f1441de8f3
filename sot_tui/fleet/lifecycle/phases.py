"""The phases of a task, the causes that put it there, and the steps that take it further."""

from enum import Enum, auto

from sot_tui.base.records import Record

UNKNOWN_PHASE = "unknown, since no background service answers"


class Phase(Enum):
    """Where a task is in its life cycle, which says whose move it is. The values are those of `list --json`."""

    PLANNED = "planned"
    WORKING = "working"
    CHECKING = "checking"
    NEEDS_YOU = "needs_you"
    TO_REVIEW = "to_review"
    ACCEPTED = "accepted"
    LANDING = "landing"
    LANDED = "landed"
    REJECTED = "rejected"

    @property
    def label(self) -> str:
        return self.value.replace("_", " ")


class Cause(Enum):
    """Why a task is in its phase. Each value follows the task's name in a sentence."""

    # planned, or held before its start
    NOT_STARTED = "has not started"
    CANNOT_START = "cannot start"

    # working
    STARTING = "is starting"
    TURN = "is working"
    NO_STATUS = "reports no status"
    PROMPT = "has a prompt on its way"
    RETRY = "gets another try"
    CONTINUES = "will continue by itself"
    RESUMING = "is being resumed"
    WAKE_UP = "waits for its own wake-up"
    MAIL = "is about to read its messages"
    ANSWER = "waits for another agent's answer"
    WAIT = "is waiting"

    CHECK = "is being checked"

    # needs you, before it has finished
    DIALOG = "waits for your answer"
    ERROR = "has failed"
    LIMIT = "is at its usage limit"
    CUT_OFF = "was interrupted"
    TIME_LIMIT = "was stopped at its time limit"
    STOPPED_BY_USER = "was stopped by you"
    UNDELIVERED = "has a prompt that was not delivered"
    PAUSED_PROMPTS = "has prompts that are not sent"
    NO_TURN = "has not finished a turn"
    DEAD_END = "waits for something that cannot come"

    # needs you, about its result
    QUESTION = "asks a question"
    CHECK_FAILED = "failed its check"
    BASE_FAILS = "has a base that fails the check"
    LOST_TESTS = "removed tests"
    HANGING_COMMAND = "left a command running"
    NO_REPORT = "changed nothing and gave no report"
    DID_NOT_LAND = "could not be merged"
    FEEDBACK = "has feedback on its pull request"
    RETURNED = "has come back from its pull request"

    # needs you, since it cannot land
    FOLLOWS_REJECTED = "builds on rejected work"
    UNFINISHED_MERGE = "cannot be merged yet"
    CONFLICT = "has a conflict"
    NO_BRANCH = "is on no branch"
    NO_FOLDER = "has lost its folder"

    # to review
    PASSED = "passed its check"
    NO_CHANGES = "changed nothing"
    NO_CHECK = "has not been tested"
    """The project has no check, its check runs no tests, or the check was not run on this agent's work."""
    NOT_CHECKED = "could not be checked"

    ACCEPTED = "was accepted"
    MERGE = "is being merged"
    PULL_REQUEST = "has an open pull request"
    OFFERED = "waits to be fetched"
    MERGED = "was merged"
    REJECTED = "was rejected"
    NO_WORK = "has no work to land"


class Step(Enum):
    """What takes a task further."""

    NONE = auto()
    """No step is needed: the task goes on by itself, or it is over."""

    # the engine's steps
    CHECK = auto()
    RESTART = auto()
    """Start the task's agent again, after a reboot or a kill."""
    REPEAT_PROMPT = auto()
    """Send the task, or a "continue", that was lost."""
    LEAVE_TO_USER = auto()
    """If the task stays like this, stop trying to recover it, so that it needs the user."""

    # the user's steps
    START = auto()
    ANSWER = auto()
    CONTINUE = auto()
    SEND_BACK = auto()
    MOVE = auto()
    RESTORE = auto()
    REVIEW = auto()
    LAND = auto()


_ADVICE = {
    Step.START: "start it now, edit it or cancel it",
    Step.ANSWER: "answer it",
    Step.CONTINUE: "prompt it to go on, or reject it",
    Step.SEND_BACK: "send it back to its agent, or reject it",
    Step.MOVE: "move it off that work, or reject it",
    Step.RESTORE: "bring its folder back, or discard it",
    Step.REVIEW: "read it, then accept or reject it",
    Step.LAND: "merge it",
}
_LEFT_OPEN = frozenset({Cause.QUESTION, Cause.HANGING_COMMAND, Cause.LOST_TESTS, Cause.NO_REPORT})
RESULT_PROBLEMS = _LEFT_OPEN | {Cause.CHECK_FAILED, Cause.BASE_FAILS}
"""The causes that are found in what a finished turn has left: its answer, its processes and its check."""
_OBSTACLES = frozenset(
    {Cause.FOLLOWS_REJECTED, Cause.UNFINISHED_MERGE, Cause.CONFLICT, Cause.NO_BRANCH, Cause.NO_FOLDER}
)
_WAITS = frozenset({Cause.RETRY, Cause.CONTINUES, Cause.WAKE_UP, Cause.MAIL, Cause.ANSWER, Cause.WAIT})
_CAME_BACK = frozenset({Cause.DID_NOT_LAND, Cause.FEEDBACK, Cause.RETURNED})
_UNSOUND = RESULT_PROBLEMS | {
    Cause.REJECTED,
    Cause.FOLLOWS_REJECTED,
    Cause.UNFINISHED_MERGE,
    Cause.RETURNED,
    Cause.NO_FOLDER,
}


class TaskStatus(Record):
    """A task's phase, with its reason and the next step."""

    phase: Phase
    cause: Cause
    step: Step = Step.NONE
    detail: str = ""
    """Untrusted text that adds to the cause, such as the question or the failing test."""
    since: float | None = None
    """When the cause arose; None if unknown."""
    is_being_checked: bool = False
    """The check of its finished turn is due or runs. The phase may be another, as for a question or accepted work."""
    is_users_doing: bool = False
    """It needs the user only because they stopped it. They know that, so nothing calls them to it."""

    @property
    def reason(self) -> str:
        if self.cause is Cause.CONFLICT and self.detail:
            return f"it conflicts with {self.detail}"
        return f"it {self.cause.value}: {self.detail}" if self.detail else f"it {self.cause.value}"

    @property
    def advice(self) -> str:
        """The next step in words, if it is the user's."""
        return _ADVICE.get(self.step, "")

    @property
    def is_under_way(self) -> bool:
        """Whether it is the agent's move or ours, so that a result is still to come without the user."""
        return self.phase in {Phase.PLANNED, Phase.WORKING, Phase.CHECKING}

    @property
    def is_waiting(self) -> bool:
        """Whether its phase is "working" although its agent has no turn now."""
        return self.phase is Phase.WORKING and self.cause in _WAITS

    @property
    def is_finished(self) -> bool:
        """Whether the task's agent has nothing more to do until the user decides about the result."""
        if self.phase is Phase.NEEDS_YOU:
            return self.cause in RESULT_PROBLEMS or self.cause in _CAME_BACK or self.is_blocked
        return not self.is_under_way

    @property
    def is_blocked(self) -> bool:
        """Whether the work cannot land as it is. Accepting it does not change that."""
        return self.cause in _OBSTACLES

    @property
    def is_unfinished_result(self) -> bool:
        """Whether the task's turn has ended with something left open, although no check has failed."""
        return self.cause in _LEFT_OPEN

    @property
    def is_sound(self) -> bool:
        """Whether other work may build on the task: it has finished without a problem, and was not rejected."""
        return self.is_finished and self.cause not in _UNSOUND
