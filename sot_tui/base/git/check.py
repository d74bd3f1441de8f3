"""The result of a project's check on an agent's work, shared by the code that runs it and the display code."""

from __future__ import annotations

from enum import Enum

from sot_tui.base.light_typing import NamedTuple

MAX_TRIES = 10


class CheckState(Enum):
    """The values are those of `list --json`."""

    AFTER_TURN = "after_turn"
    """The check will run when the agent has finished a turn."""
    CHECKING = "checking"
    """It runs, or waits for other checks or a merge."""
    PASSED = "passed"
    FAILED = "failed"
    """The work fails the set-up or the check, or exceeds the time limit. Work that conflicts is checked alone."""
    BASE_FAILS = "base_fails"
    """The base fails without the agent's work too."""
    NO_CHANGES = "no_changes"
    """The agent changed nothing, or its work has been merged."""
    NOT_RUN = "not_run"


class Hunk(NamedTuple):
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
        """In the new file, or in the old one if it only removes."""
        return range(self.old_start + 1, self.old_end + 1) if self.only_removes else range(self.start + 1, self.end + 1)


class UntestedSearch(NamedTuple):
    """The search for changes that can be undone without any test noticing."""

    is_running: bool = True
    changes: tuple[Hunk, ...] = ()
    unreached: tuple[str, ...] = ()
    """The first few files with changes that it did not get to, and in `reason` why."""
    reason: str = ""
    runs: int = 0
    secs: float = 0.0


class BaseTestResult(NamedTuple):
    """What the base's tests, with the base's settings, say about the new code."""

    failure: str = ""
    """One line of their output; empty if they pass."""
    names: tuple[str, ...] = ()
    """The first few that fail, of `total`. Unknown runners give none."""
    total: int = 0


class PassEvidence(NamedTuple):
    """What is known about a pass beyond its exit code. All text is untrusted."""

    first_failure: str = ""
    """What failed at the first run, if it passed only at the second."""
    warning: str = ""
    skipped: int = 0
    """How many tests the check's output says were skipped."""
    base_tests: BaseTestResult | None = None
    """None unless the work changed tests, and the base's tests could tell what that hides."""
    search: UntestedSearch | None = None

    @property
    def untested(self) -> tuple[Hunk, ...]:
        return self.search.changes if self.search else ()


class TurnEnd(NamedTuple):
    """How the checked turn ended. All text is untrusted."""

    began: float = 0.0
    answer_end: str = ""
    asks: bool = False
    hanging_command: str = ""


class WorkDoubts(NamedTuple):
    """What git shows beside the check's result."""

    is_untouched: bool = False
    """A task has changed nothing, now or earlier."""
    lost_tests: tuple[str, ...] = ()
    """The first few files whose tests were deleted or switched off."""
    main_checkout_changes: tuple[str, ...] = ()


class WorkCheck(NamedTuple):
    """The check of one agent's work. All text is untrusted."""

    state: CheckState = CheckState.AFTER_TURN
    summary: str = ""
    """One line: what failed, or why the check did not run."""
    at: float = 0.0
    turn: float = 0.0
    """Identifies the turn whose work was checked; 0 if unknown."""
    branch: str = ""
    base: str = ""
    commit: str = ""
    """The work with its uncommitted files, before merging. The same work always has the same commit."""
    repository: str = ""
    """The git folder that the project's worktrees share."""
    changed_tests: tuple[str, ...] = ()
    """The first few tests and files of the check itself that were changed or deleted on the way to a pass."""
    attempt: int = 1
    tries: int = 0
    """How many attempts the user allowed, counting the first."""
    will_retry: bool = False
    """The failure is on its way to the agent."""
    has_tries_left: bool = False
    """The tries have not yet ended with a pass, with their last failure or by the user's wish."""
    finished_at: float = 0.0
    """When the turn ended. It stays if the same turn is checked again."""
    merge_order: float = 0.0
    """Like `finished_at`, but later than that of the work that it is stacked on."""
    cost: float | None = None
    """The most that the agent has reported for its conversation, in dollars."""
    conflicts: tuple[str, ...] | None = None
    """The first few files in which the work conflicts with its base; None if that is not known."""
    project_has_none: bool = False
    """It was not run because the project has no check."""
    evidence: PassEvidence = PassEvidence()
    turn_end: TurnEnd = TurnEnd()
    doubts: WorkDoubts = WorkDoubts()

    def without_result(self, state: CheckState) -> WorkCheck:
        cleared = self._replace(summary="", commit="", changed_tests=(), conflicts=None)
        return cleared._replace(state=state, evidence=PassEvidence(), doubts=WorkDoubts())

    @property
    def held(self) -> str:
        """Why work that failed no check is not a finished task, or "". Its followers then wait for the user."""
        if self.state not in {CheckState.PASSED, CheckState.NOT_RUN} and not self.doubts.is_untouched:
            return ""
        reasons = {
            "asks a question": self.turn_end.asks,
            "left a command running": self.turn_end.hanging_command,
            "removed tests": self.doubts.lost_tests,
            "changed nothing": self.doubts.is_untouched,
        }
        return next(filter(reasons.get, reasons), "")

    @property
    def has_passed(self) -> bool:
        return self.state is CheckState.PASSED and not self.held

    @property
    def has_doubtful_tests(self) -> bool:
        base = self.evidence.base_tests
        return bool(self.changed_tests) and (base is None or bool(base.failure))

    @property
    def needs_a_look(self) -> bool:
        is_in_doubt = any((self.has_doubtful_tests, self.evidence.first_failure, self.held, *self.doubts))
        return self.is_final and (is_in_doubt or self.state not in {CheckState.PASSED, CheckState.NO_CHANGES})

    @property
    def is_final(self) -> bool:
        return self.state not in {CheckState.AFTER_TURN, CheckState.CHECKING} and not self.will_retry


def describe_skipped_tests(count: int) -> str:
    return f"{count:,} test{'s' * (count > 1)} skipped" if count else ""
