"""Commands that read and answer the question about a project's worktrees."""

from __future__ import annotations

from sot_tui.engine.command_types.command import READS, Command, CommandOutcome, ResultWithErrorField
from sot_tui.engine.command_types.frozen_dataclass import frozen
from sot_tui.work.working_copy.values import ProjectQuestion, ProjectRecipe  # noqa: TC001  (decoding uses them)


@frozen
class ProjectQuestionResult(ResultWithErrorField):
    question: ProjectQuestion | None = None
    fault: str = ""


@frozen
class ReadProjectQuestion(Command[ProjectQuestionResult], name="read_project_settings", access=READS):
    """Return what a project copies into its worktrees and its commands, with proposals for what is not set."""

    folder: str
    only_if_due: bool = False
    """Propose nothing if the user has answered before."""


@frozen
class AnswerProjectQuestion(Command[CommandOutcome], name="save_project_settings", if_refused="nothing was saved"):
    """Store a project's settings and approve its commands. Without an answer, store that the user declined."""

    folder: str
    answer: ProjectRecipe | None = None
    check_turns: bool | None = None
    """Whether the check runs at each turn's end. None leaves that as it is."""
