"""Commands with which the user decides about a task. `Fleet.decisions` has the results."""

from __future__ import annotations

from sot_tui.engine.command_types.command import Command, CommandOutcome
from sot_tui.engine.command_types.frozen_dataclass import frozen


@frozen
class AcceptTask(Command[CommandOutcome], name="accept_task"):
    """Accept one version of a task's work. It merges nothing."""

    agent: str
    version: str
    """The `GitStatus.work_version` of what the user has seen."""


@frozen
class RejectTask(Command[CommandOutcome], name="reject_task"):
    """Reject a task's work, and end its agent if that has not finished. It deletes nothing."""

    agent: str


@frozen
class ReopenTask(Command[CommandOutcome], name="reopen_task"):
    """Take back the acceptance or the rejection of a task."""

    agent: str
