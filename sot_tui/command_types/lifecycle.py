"""Commands with which the user decides about a task. `Fleet.decisions` has the results."""

from msgspec import field

from sot_tui.client.command import USER_ONLY, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.merges import TaskToSendBack
from sot_tui.command_types.terminals import UsesCallerEnvironment


class AcceptTask(Command[CommandOutcome], name="accept_task"):
    """Accept one version of a task's work. It merges nothing."""

    agent: str
    version: str
    """The `GitStatus.work_version` of what the user has seen."""


class RejectTask(Command[CommandOutcome], name="reject_task"):
    """Reject a task's work, and end its agent if that has not finished. It deletes nothing."""

    agent: str


class ReopenTask(Command[CommandOutcome], name="reopen_task"):
    """Take back the acceptance or the rejection of a task."""

    agent: str


class UnblockResult(ResultWithErrorField):
    """What was done for a task that could not land, or else the prompt that the caller is to send."""

    message: str = field(default="", name="sentence")
    send_back: TaskToSendBack | None = None
    error: str = ""


class UnblockTask(UsesCallerEnvironment, Command[UnblockResult], name="unblock_task", access=USER_ONLY, if_refused=""):
    """Move a task off rejected work, bring its folder back, or work out what its agent must do before it can land."""

    agent: str


class FollowTasks(UsesCallerEnvironment, Command[UnblockResult], name="follow_tasks", access=USER_ONLY, if_refused=""):
    """Let a task go on from the work of others. The result has the prompt that tells its agent."""

    agent: str
    predecessors: tuple[str, ...]
    """They are chained in this order, unless one already follows another."""
    without: tuple[str, ...] = ()
    """The tasks whose work it has, and is to give up. If that is all, its agent is not told."""
