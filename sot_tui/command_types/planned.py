"""Commands that plan tasks, and change or cancel those that have not started."""

from typing import Self

from msgspec import field

from sot_tui.agents import catalog
from sot_tui.client.command import READS, Command, CommandOutcome, CommandResult
from sot_tui.command_types.terminals import UsesCallerEnvironment
from sot_tui.fleet.planned.agents import TaskAgent
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.fleet.planned.guards import UsualWay
from sot_tui.fleet.planned.task_list import ListedTask, ListReport, TaskList
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.planned.warnings.values import PlanWarning


class TaskPlan(CommandResult):
    """The tasks that were planned or previewed, with any warnings. `succeeded` is False if they were refused."""

    succeeded: bool = field(name="good")
    message: str = field(name="sentence")
    """How the tasks will run, why they were refused, or why a preview has none."""
    tasks: tuple[PlannedTask, ...] = ()
    """The tasks, each with its title in place of its full text."""
    warnings: tuple[PlanWarning, ...] = ()
    reading: ListReport | None = None
    shown_text: str = ""
    time_limit: int | None = None
    """None from an engine that knows no time limits."""
    is_time_limit_set: bool = False
    """Whether the user's settings have a `time_limit`, even one of 0."""
    agents: tuple[TaskAgent, ...] = ()
    """All that may get a task, the list's own first. Empty from an engine that knows only one agent and no sandbox."""
    installed_agents: tuple[str, ...] = ()
    shown_briefing: str | None = None
    """What the agent is told besides `shown_text`."""
    can_allow_check: bool = False
    """Whether the mode `EDITS_AND_CHECK` can be chosen."""
    base: str | None = None
    """Describes what the tasks start from. None without a worktree, and from an engine that tries nothing."""
    running_trials: int = 0
    """Once `CountTrials` gives another number, a new preview has more to say."""
    code: str = ""
    """`REPLY_LOST` if the tasks may have been stored all the same."""
    last_machine: str = ""
    """In the preview of a list: the server that got the project's last one."""
    is_waiting: bool = False
    """Nothing was stored, because of `PlanTasks.awaits_base`. Send the plan again once the trial has ended."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(succeeded=False, message=reason)


class PlanTasks(UsesCallerEnvironment, Command[TaskPlan], name="plan_tasks", if_refused="nothing was planned"):
    """Store tasks that start when a condition holds: all of them, or none. With `preview`, only return the plan."""

    root: str
    tasks: tuple[ListedTask, ...]
    when: StartCondition = NOW
    """For the tasks that have no parent. With several tasks, "now" means "in turn"."""
    id: str = ""
    """Chosen by the sender, so that a repeated command plans nothing twice."""
    preview: bool = False
    agent: str = catalog.DEFAULT.key
    account: str = ""
    arguments: tuple[str, ...] | None = None
    """None for the project's remembered arguments."""
    mode: str = ""
    """One of the agent's `start_modes`, or of a plan's own. Empty for the sandbox only if the last plan had it."""
    tries: int = 0
    review: bool = False
    base: str = ""
    in_place: bool = False
    """Work in the folder itself, as outside git. This and the next two apply only to a single task."""
    worktree: str = ""
    name: str = ""
    size: tuple[int, int] | None = None
    source: TaskList | None = None
    """A list to read, in place of `tasks`."""
    commands: bool = False
    """Send a task that begins with `/` as a command, and not as text."""
    attach_files: bool = False
    """Attach the files that the tasks refer to, where they are not committed."""
    shown: int = 0
    """The task whose whole text to return, counted from 1."""
    time_limit: int | None = None
    """Each task's seconds of work; 0 for no limit, and None for the setting."""
    shared_with: str = ""
    """A second agent, which takes every other task, and any that the first cannot."""
    agent_by_line: tuple[tuple[int, str], ...] = ()
    """The tasks that go to one agent only, by their line in the list."""
    try_base: bool = False
    """Begin the check of the base, although this is a preview."""
    try_agent: str = ""
    """Begin the trial of this agent of the plan, although this is a preview. It costs one short turn."""
    issues: tuple[tuple[int, str], ...] = ()
    """The issues that the user has read, each with its quotation, for the tasks that name them."""
    machine: str = ""
    """Plan in the project's copy on the machine of this name. Unless it is a preview, the base is sent first."""
    earlier_lines: tuple[tuple[str, str, str], ...] = ()
    """For a copy: the key, state and name of each of the list's tasks that has run at home."""
    attachment_notes: tuple[tuple[int, str], ...] = ()
    """For a copy: the text with which home has attached files to a task, by its line or else its position."""
    proposal: str = ""
    """The id of the agent's proposal whose text `source` has."""
    usual_way: UsualWay | None = None
    """For a copy: how the agents would run at home."""
    awaits_base: bool = False
    """Store no sandboxed task until it is known whether its base passes confined."""


class DeclineProposal(Command[CommandOutcome], name="decline_proposal", if_refused=""):
    """Close an agent's open proposal, and tell it."""

    id: str


class TrialCount(CommandResult):
    running: int | None = None
    """None if it is unknown."""
    error: str | None = None

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(error=reason)


class CountTrials(Command[TrialCount], name="count_trials", access=READS):
    """Count the trials of a project's base and agents that have no result yet. It is far cheaper than a preview."""

    project: str


class ChangeTask(Command[CommandOutcome], name="change_task", if_refused="nothing was changed"):
    """Change a planned task's text, condition or place. One that could not start is tried again."""

    id: str
    text: str = ""
    when: StartCondition | None = None
    step: int = 0
    """How many places to move it down the list; negative for up."""


class CancelTask(Command[CommandOutcome], name="cancel_task", if_refused="nothing was cancelled"):
    """Remove a task that has not started. Its followers are held."""

    id: str
    whole_list: bool = False
    """Also remove the other tasks of its list that have not started."""


class EnterTask(Command[CommandOutcome], name="enter_task"):
    """Keep a planned task's agent running, as the user enters its terminal. Resume it if it was stopped as finished."""

    row: str
