"""The jobs of the check worker (`worker.py`)."""

from sot_tui.base.records import Record
from sot_tui.git.checks.values import CheckDetails


class CheckWork(Record):
    """Check the work in `folder`. `TurnCheck.run` explains the options."""

    folder: str
    earlier: CheckDetails
    time_limit: float
    reuse_pass: bool
    keep_result: bool
    find_untested: bool
    task_period: tuple[float, float] | None


class SearchUntested(Record):
    """Take the next step of a search for changes that no test covers."""

    earlier: CheckDetails
    time_limit: float


class TryBase(Record):
    project: str
    branch: str | None
    is_confined: bool


CheckWorkerJob = CheckWork | SearchUntested | TryBase
