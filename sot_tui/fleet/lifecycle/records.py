"""What the engine stores about a task for its life cycle, as the fleet carries it."""

from msgspec import field

from sot_tui.base.records import Record
lazy from sot_tui.fleet.planned.values import PlannedTask


def identify_list(task: PlannedTask) -> str:
    """Return an id that is shared by the tasks that were planned together."""
    return f"{task.planned_at!r}:{task.project}"


class StartedTask(Record):
    """The planned task that an agent was started for. It is a part of `tui/tasks.json`."""

    id: str
    list_id: str = ""
    is_looked_after: bool = False
    """The task has had no result yet, so the engine gets it going again after a reboot or a kill."""
    run_started_at: float | None = field(default=None, name="run_started")
    """The start time of the agent process that was last given the work."""
    prompt_id: str = ""
    """The ids of the prompts that the engine sends for it begin with this."""
    planned_at: float | None = None
    ended_exchanges: tuple[str, ...] = ()
    """The addresses to which the agent may not write until its next prompt."""
    weaker_guards: tuple[str, ...] = ()
    """What has guarded its agent less than usual, as sentences."""

    NONE_AS_ZERO = ("run_started_at", "planned_at")


class MissingFolder(Record):
    """What the repository's record says of a listed task whose worktree is gone."""

    has_landed: bool = False
    can_be_restored: bool = False
    since: float | None = None
    """When its work or its outcome last changed."""
