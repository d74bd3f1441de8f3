"""The result of a project's check on an agent's work, shared by the code that runs it and the display code."""

from enum import Enum

from msgspec import field

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record

MAX_TRIES = 10
FOLDER_GONE = "Its folder is gone"
"""The summary of a check that has not run for that reason."""
NO_TESTS = "The check ran no tests"


class CheckState(Enum):
    """How far the check of an agent's work has come, or its result. The values are those of `list --json`."""

    AFTER_TURN = "after_turn"
    """The check will run when the agent has finished a turn."""
    CHECKING = "checking"
    """The check runs, or waits for other checks or a merge."""
    PASSED = "passed"
    FAILED = "failed"
    """The work fails the set-up or the check, or exceeds the time limit. Work that conflicts is checked alone."""
    BASE_FAILS = "base_fails"
    """The base fails without the agent's work too."""
    NO_CHANGES = "no_changes"
    """The agent changed nothing, or its work has been merged."""
    NOT_RUN = "not_run"


class CheckStep(Enum):
    """What a check in the state `CHECKING` is doing."""

    WAITING = "waiting"
    """It waits for other checks or a merge."""
    SETUP = "setup"
    CHECK = "check"
    BASE = "base"
    """It has failed, and is run on the base alone."""
    BASE_TESTS = "base_tests"
    """It has passed, and the base's version of the changed tests is run."""


class Hunk(Record, order=True):
    """Adjacent changed lines, as slices of the old and the new file."""

    path: str
    old_start: int
    old_end: int
    start: int
    end: int

    @property
    def only_removes(self) -> bool:
        return self.start == self.end

    @property
    def line_numbers(self) -> range:
        """The hunk's line numbers in the new file, or in the old one if it only removes lines."""
        return range(self.old_start + 1, self.old_end + 1) if self.only_removes else range(self.start + 1, self.end + 1)


class UntestedSearch(Record):
    """The search for changes that can be undone without any test noticing."""

    is_running: bool = True
    changes: tuple[Hunk, ...] = ()
    unreached: tuple[str, ...] = ()
    """The first few files with changes that the search did not get to. `reason` says why."""
    reason: str = ""
    runs: int = 0
    secs: float = 0.0


class BaseTestResult(Record):
    """What the base's tests, with the base's settings, say about the new code."""

    failure: str = ""
    """One line of their output; empty if they pass."""
    names: tuple[str, ...] = ()
    """The first few of the `total` tests that fail. Empty if the runner's output is not understood."""
    total: int = 0


class PassEvidence(Record):
    """What is known about a pass beyond its exit code. All text is untrusted."""

    first_failure: str = ""
    """What failed at the first run, if it passed only at the second."""
    warning: str = ""
    skipped: int = 0
    """How many tests the check's output says were skipped."""
    base_tests: BaseTestResult | None = None
    """None unless the work changed tests or their settings."""
    search: UntestedSearch | None = None
    has_no_tests: bool = False
    """The runner has found no test, as on the base. Nothing has failed, but that is not shown or stored as a pass."""

    @property
    def untested(self) -> tuple[Hunk, ...]:
        return self.search.changes if self.search else ()


class TurnEnd(Record):
    """How the checked turn ended. All text is untrusted."""

    began_at: float | None = field(default=None, name="began")
    answer_end: str = ""
    has_question: bool = field(default=False, name="asks")
    hanging_command: str = ""
    answer: str = ""
    """The start of the agent's answer, as in `Session.answer`."""
    prompted_at: float | None = None
    """Identifies the last prompt, as in `Session.prompted_at`."""

    NONE_AS_ZERO = ("began_at",)


class WorkDoubts(Record):
    """What is known beside the check's result."""

    is_untouched: bool = False
    """A task has changed nothing, now or earlier."""
    lost_tests: tuple[str, ...] = ()
    """The first few files whose tests were deleted or switched off."""
    main_checkout_changes: tuple[str, ...] = ()
    stray_work: tuple[str, ...] = ()
    """What the agent has left where no landing takes it, such as `2 commits on try-redis`."""
    unfinished_merge: str | None = None
    """Names the git operation that is under way in a worktree, or the conflict markers that one has left."""
    unlanded_senders: tuple[str, ...] = ()
    """After a failure: the names of the agents that have written to this one, and whose work the check lacked."""
    weakened_files: tuple[str, ...] = ()
    """The first few of the check's scripts and settings from which the work has taken something away."""


class WorkCheck(Record):
    """The check of one agent's work. All text is untrusted."""

    state: CheckState = CheckState.AFTER_TURN
    summary: str = ""
    """One line: what failed, or why the check did not run."""
    updated_at: float | None = field(default=None, name="at")
    turn_stamp: float = field(default=0.0, name="turn")
    """The stamp of the turn whose work was checked; 0 if unknown."""
    branch: str = ""
    base: str = ""
    commit: str = ""
    """The work with its uncommitted files, before merging. The same work always has the same commit."""
    repository: str = ""
    """The git folder that the project's worktrees share."""
    changed_tests: tuple[str, ...] = ()
    """The first few of the base's tests, and files of the check itself, that the work changes or deletes."""
    attempt: int = 1
    max_tries: int = field(default=0, name="tries")
    """How many attempts the user allowed, counting the first."""
    will_retry: bool = False
    """The failure is on its way to the agent."""
    has_tries_left: bool = False
    """The tries have not yet ended with a pass, with their last failure or by the user's wish."""
    turn_ended_at: float | None = field(default=None, name="finished_at")
    """When the turn ended. It stays if the same turn is checked again."""
    merge_order: float = 0.0
    """Like `turn_ended_at`, but later than that of the work that it is stacked on."""
    cost: float | None = None
    """The most that the agent has reported for its conversation, in dollars."""
    conflicts: tuple[str, ...] | None = None
    """The first few files in which the work conflicts with its base; None if that is not known."""
    project_has_no_check: bool = field(default=False, name="project_has_none")
    """The state is `NOT_RUN` because the project has no check, or one that runs no tests."""
    evidence: PassEvidence = PassEvidence()
    turn_end: TurnEnd = TurnEnd()
    doubts: WorkDoubts = WorkDoubts()
    is_merged: bool = False
    """The state is `NO_CHANGES` because the base already holds all of the work."""
    has_base_moved: bool = False
    """The result is from before its base moved. The work's own landing checks it on the new base."""
    is_kept: bool = False
    """Mail has started the turn at `turn_stamp`, which changed no file. The rest is about that at `turn_ended_at`."""
    step: CheckStep = CheckStep.CHECK
    """Filled in for `Fleet.checks`. A stored record always has the default."""
    turn_number: int | None = None
    answer_turn_number: int | None = None
    """The numbers of the turns at `turn_stamp` and at `turn_ended_at`. They differ only if `is_kept`."""

    NONE_AS_ZERO = ("updated_at", "turn_ended_at")

    @property
    def turn_mark(self) -> TurnMark:
        return TurnMark(self.turn_number or 0, self.turn_stamp)

    @property
    def answer_mark(self) -> TurnMark:
        return TurnMark(self.answer_turn_number or 0, self.turn_ended_at or 0.0)

    @property
    def result_stamp(self) -> float:
        """Tells this result from the same agent's earlier ones."""
        return self.updated_at or 0.0

    @property
    def summary_with_senders(self) -> str:
        senders = " and ".join(self.doubts.unlanded_senders)
        if not senders:
            return self.summary
        return f"It may pass if merged together with {senders}, which wrote to it. Alone: {self.summary}"

    def without_result(self, state: CheckState) -> WorkCheck:
        """Return a copy in another state, without the last result but with the tries, the turn and the branch."""
        cleared = self.replace(summary="", commit="", changed_tests=(), conflicts=None, is_merged=False)
        return cleared.replace(state=state, evidence=PassEvidence(), doubts=WorkDoubts(), has_base_moved=False)

    @property
    def has_doubtful_tests(self) -> bool:
        """Whether the work has passed a changed check that is weaker, or whose original it is not known to pass."""
        base = self.evidence.base_tests
        passes_original = base is not None and not base.failure
        return bool(self.changed_tests) and (bool(self.doubts.weakened_files) or not passes_original)

    @property
    def is_final(self) -> bool:
        """Whether the check has a result that no retry is about to replace."""
        return self.state not in {CheckState.AFTER_TURN, CheckState.CHECKING} and not self.will_retry


def describe_skipped_tests(count: int) -> str:
    return f"{pluralize(count, 'test')} skipped" if count else ""
