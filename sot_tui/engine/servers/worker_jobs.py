"""The jobs of `worker.py` and `copy_check_worker.py`. A command is its own job if the worker needs nothing more."""

from sot_tui.base.records import Record
from sot_tui.command_types.planned import PlanTasks, TaskPlan
from sot_tui.command_types.servers import (
    CompareWithClone,
    FetchOffer,
    LandOffer,
    LocateCopy,
    ReceiveBranch,
    SendBranches,
    SendProject,
    SendSecrets,
    TakeBackSecrets,
)


class ForwardPlan(Record):
    command: PlanTasks
    draft: TaskPlan
    attachment_tags: tuple[str, ...]


class SurveyCopies(Record):
    folder: str
    machines: tuple[str, ...]


CopyJob = SendSecrets | SendBranches | FetchOffer | LandOffer
"""The jobs that need a copy on the server."""
ServerWorkerJob = CopyJob | ForwardPlan | ReceiveBranch | CompareWithClone | TakeBackSecrets | LocateCopy | SendProject
