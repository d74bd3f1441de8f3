"""The jobs of the merge worker (`worker.py`). A command is its own job if the worker needs nothing more."""

from sot_tui.base.records import Record
from sot_tui.command_types.merges import DiscardWorktree, PlanMergeUndo, PreviewMerges, UndoMerge
from sot_tui.engine.merges.store import MergeJob
from sot_tui.git.merges.pending.offers import Offer
from sot_tui.git.pulls.values import CombinedRequest


class AgentToMerge(Record):
    """An agent to plan a merge for. Its folder is empty if it has none on this machine."""

    key: str
    name: str
    folder: str
    topics: tuple[str, ...] = ()
    """The agent's titles and the first line of its task. They may be private, so they are only suggested."""
    task_subject: str = ""
    report: str = ""
    """What the agent has reported as done. It is as private as `topics`."""


class PlanMerges(Record):
    command: PreviewMerges
    agents: tuple[AgentToMerge, ...]
    task_titles: dict[str, str] | None


class LandMerges(Record):
    jobs: tuple[MergeJob, ...]


class RestoreFolder(Record):
    folder: str


class RemoveObstacle(Record):
    folder: str


class GoOnFrom(Record):
    folder: str
    other_folders: tuple[str, ...]
    unwanted_folders: tuple[str, ...]


class FollowRequest(Record):
    common: str
    request: CombinedRequest


class WithdrawRequest(Record):
    request: CombinedRequest


class WithdrawOffer(Record):
    offer: Offer


MergeWorkerJob = (
    PlanMerges
    | LandMerges
    | PlanMergeUndo
    | UndoMerge
    | DiscardWorktree
    | RestoreFolder
    | RemoveObstacle
    | GoOnFrom
    | FollowRequest
    | WithdrawRequest
    | WithdrawOffer
)
