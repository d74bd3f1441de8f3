"""The jobs of the pull request worker (`worker.py`). `folder` is the agent's."""

from sot_tui.agents.sessions.session import Session
from sot_tui.base.records import Record
from sot_tui.command_types.pulls import RunPlannedPullRequestStep


class PlanStep(Record):
    folder: str
    into: str
    session: Session | None


class RunStep(Record):
    folder: str
    command: RunPlannedPullRequestStep
    is_script: bool


class FetchFeedback(Record):
    folder: str


PullRequestWorkerJob = PlanStep | RunStep | FetchFeedback
