"""The planned tasks on disk: `tui/tasks.json`. The engine writes it; commands only read it."""

from __future__ import annotations

from functools import partial

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.planned.conditions import ConditionVerdict
from sot_tui.fleet.planned.values import PlannedTask  # noqa: TC001  (decoding uses it)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome

WAITING, STARTING, FAILED, RUNNING = "waiting", "starting", "failed", "running"
_FILE_BYTES = 1 << 26


class KeptEnvironment(NamedTuple):
    """How to find the planner's environment again. It has no variable's value."""

    pid: int = 0
    """The process that holds the variables, if it also has the `token`."""
    token: str = ""
    shell: str = ""
    """Empty if the shell could not be asked."""
    names: tuple[str, ...] = ()
    set_by_hand: tuple[str, ...] = ()
    """Those to which a new shell gives another value."""


class StoredTask(NamedTuple):
    task: PlannedTask
    stage: str = WAITING
    """Saved before it is acted on. A task is `RUNNING` until its agent's work has a result, and is then forgotten."""
    owns_folder: bool = False
    """Its folder was free when a start began, so a worktree or an agent that is there now is the task's own."""
    row: str = ""
    verdict: ConditionVerdict = ConditionVerdict()
    """The one on which it started."""
    run_started: float = 0.0
    """When the process started that was last given the work."""
    restarts: int = 0
    keys: tuple[str, ...] = ()
    """The fingerprints of the list's items that it was made of."""
    commit: str = ""
    """Once it is finished, its checked work."""
    login: str = ""
    """Its account, as in `Session.account`."""
    variables: tuple[tuple[str, str], ...] = ()
    """The few variables of the planner's environment that choose programs and accounts. None holds a secret."""
    size: tuple[int, int] | None = None
    environment: KeptEnvironment = KeptEnvironment()
    lacks: str = ""
    """Why it was held for its environment. If the user starts it all the same, this is no obstacle."""
    worked: float = 0.0
    """The seconds that count towards its time limit."""
    was_entered: bool = False
    """The user has entered its terminal, so its agent is left running."""


class TaskFileContents(NamedTuple):
    tasks: tuple[StoredTask, ...]
    plans: tuple[str, ...] = ()
    """The ids of the latest plans, so that a repeated command is recognised."""
    finished: tuple[StoredTask, ...] = ()
    """The latest tasks that ran, without their text, so that a list does not plan them again."""

    @property
    def planned(self) -> dict[str, PlannedTask]:
        return {stored.task.id: stored.task for stored in self.tasks if stored.stage != RUNNING}


def task_file_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/tasks.json"


def _open_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, task_file_path(environ), _FILE_BYTES)


def read_task_file(home: CommHome, environ: Mapping[str, str]) -> TaskFileContents:
    """Raises UnreadableError, also for a damaged file."""
    parse = partial(decode_stored, TaskFileContents)
    return _open_file(home, environ).read_or_default_only_if_missing(parse, TaskFileContents(()))


def write_task_file(home: CommHome, environ: Mapping[str, str], contents: TaskFileContents) -> None:
    _open_file(home, environ).write_or_raise_user_error(encode_value(contents))
