"""The callbacks that a merge gets from its caller, and the results that it returns."""

from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import project
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome

_TAIL_BYTES = 8000
_TAIL_LINES = 40


class MergeStage(Enum):
    """What a running merge is doing. The value is shown to the user."""

    WAITING = "waiting for another merge"
    COMMITTING = "committing"
    BUILDING = "merging"
    SETUP = "setting up"
    HOOKS = "running your git hooks"
    CHECK = "checking"
    RERUN = "failed; running it once more"
    BASE = "failed; trying the base alone"
    BASE_TESTS = "passed; trying the base's tests"
    HALVING = "failed; finding the task at fault"
    LANDING = "landing"
    PUSHING = "pushing"
    CLEANUP = "cleaning up"


class MergeFailureReason(Enum):
    """Why a merge did not happen."""

    CONFLICT = "conflict"
    UNFIT = "unfit"
    """The result has conflict markers, a private file, or a submodule commit that nobody else can get."""
    REJECTED = "rejected"
    """Git refused to make the commit, for example because of a hook or a missing signature."""
    SETUP = "setup"
    CHECK = "check"
    PROJECT = "project"
    """The set-up or check fails without the agent's work too, or would reach into another checkout."""
    BRANCH_CHANGED = "branch_changed"
    """The branch, its uncommitted files or the project's commands are no longer those in the plan."""
    TARGET_MOVED = "target_moved"
    """The target got other commits during the check. Executing the same plan again is safe."""
    BLOCKED = "blocked"
    CANCELLED = "cancelled"
    ERROR = "error"


class MergeResult(Record):
    """The result of a merge, with a message for the user."""

    ok: bool
    message: str
    fix_prompt: str = ""
    """A prompt that asks the agent to fix the failure. Empty if the agent cannot help."""
    failure: MergeFailureReason | None = None
    output: tuple[str, ...] = ()
    """The last lines that the failed command or hook printed. They are untrusted."""
    commit: str = ""
    """The target's new commit, if it moved."""
    previous_commit: str = ""
    ran_without_files: bool = False
    """The set-up or check failed, and there are uncommitted files that it did not see."""
    follows: str = ""
    """The branch that the task builds on, if the task stayed only because that branch did not land."""
    request_branch: str = ""
    """The branch of the combined pull request that the work was pushed to."""
    is_offered: bool = False
    """The work is in a server's copy, and lands once the project's own machine has fetched `commit`."""


class MergeStoppedError(RefusedError):
    """Raised to abort a merge before its target branch has moved."""

    def __init__(
        self, failure: MergeFailureReason, message: str, fix_prompt: str = "", output: Sequence[str] = ()
    ) -> None:
        super().__init__(message)
        self.result = MergeResult(
            ok=False, message=message, fix_prompt=fix_prompt, failure=failure, output=tuple(output)
        )


class MergeContext(Record):
    """What a merge needs from its caller (the engine or the CLI): the messaging folder and callbacks.

    The callbacks may raise SotError.
    """

    home: CommHome
    list_occupants: Callable[[], Sequence[AgentOrShellInFolder]]
    end_row: Callable[[str], None]
    """Stops an agent's terminal and removes it, given its id."""
    on_output: Callable[[bytes], None]
    """Receives the output of hooks, the set-up and the check, as in `project.run_program`."""
    requester: str = "the user"
    """Who asked for the merge, as it is written in the event log."""
    on_stage: Callable[[MergeStage], None] = lambda _: None
    is_cancelled: Callable[[], bool] = lambda: False
    """Polled ten times a second until the target starts to move."""
    log: Callable[[str, bool], None] | None = None
    """Receives the log line and whether it reports a success. By default it is appended to the event log file."""
    on_staying: Callable[[Mapping[str, MergeResult]], None] = lambda _: None
    """Receives the failure of each task that stays, by its folder, before the others of its landing move on."""
    time_limit: float = 0.0
    """Seconds for one run of the set-up or the check. By default, the setting `check_secs`."""

    def raise_if_cancelled(self) -> None:
        if self.is_cancelled():
            raise MergeStoppedError(MergeFailureReason.CANCELLED, "Cancelled. Nothing was merged")

    def begin_stage(self, stage: MergeStage) -> None:
        """Report that the merge has reached `stage`. Raises MergeStoppedError instead if it has been cancelled."""
        self.raise_if_cancelled()
        self.on_stage(stage)


class OutputTail:
    """A bounded buffer for the end of a command's output."""

    def __init__(self) -> None:
        self._data = b""

    def append_output(self, data: bytes) -> None:
        self._data = (self._data + data)[-_TAIL_BYTES:]

    def get_last_lines(self) -> list[str]:
        """Return the last lines of output, without colour codes. They are untrusted."""
        return project.split_output_into_lines(self._data)[-_TAIL_LINES:]


class CommandExitAndOutput(NamedTuple):
    """A finished command's exit code and last lines of output."""

    code: int
    output: list[str]


def run_cancellable_command(
    context: MergeContext,
    argv: Sequence[str],
    folder: str,
    environ: dict[str, str],
    *,
    show_output: bool = True,
    stop_children: bool = True,
) -> CommandExitAndOutput:
    """Run a program until it ends or the merge is cancelled. By default, what it leaves running is stopped."""
    tail = OutputTail()

    def on_output(data: bytes) -> None:
        context.raise_if_cancelled()
        tail.append_output(data)
        context.on_output(data if show_output else b"")

    return CommandExitAndOutput(
        project.run_program(argv, folder, environ, on_output, stop_children=stop_children), tail.get_last_lines()
    )
