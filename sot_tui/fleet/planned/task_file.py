"""The planned tasks on disk: `tui/tasks.json`. The engine writes it; commands only read it."""

from msgspec import field

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.lifecycle.records import StartedTask, identify_list
from sot_tui.fleet.planned.agents import TaskAgent
from sot_tui.fleet.planned.conditions import ConditionVerdict
from sot_tui.fleet.planned.values import PlannedTask

WAITING = "waiting"
STARTING = "starting"
FAILED = "failed"
RUNNING = "running"


class KeptEnvironment(Record):
    """How to find the environment in which the user planned a task or started an agent. It has no secret."""

    pid: int = 0
    """The process that holds the variables, if it also has the `token`."""
    token: str = ""
    shell: str = ""
    """Empty if the shell could not be asked."""
    names: tuple[str, ...] = ()
    set_by_hand: tuple[str, ...] = ()
    """The names among `names` to which a new shell gives another value, or none."""
    unset: tuple[str, ...] = ()
    """The variables that a new shell had, but this environment did not."""
    optional: tuple[str, ...] = ()
    """The names that came from the desktop or the terminal emulator. Another terminal may lack them."""
    salt: str = ""
    checksums: tuple[tuple[str, str], ...] = ()
    """For each name, a few digits by which its value is recognized."""


class StoredTask(Record):
    """A planned task, with all that the engine needs to start it, or to pick it up again after a restart."""

    task: PlannedTask
    stage: str = WAITING
    """The stage is saved before it is acted on. A task is `RUNNING` until its agent's work has a result."""
    owns_folder: bool = False
    """The task's folder was free when a start began, so a worktree or an agent that is there now is the task's own."""
    row: str = ""
    verdict: ConditionVerdict = ConditionVerdict()
    """The verdict on the task's start condition at the time when it started."""
    run_started_at: float | None = field(default=None, name="run_started")
    """The start time of the agent process that was last given the work."""
    restarts: int = 0
    keys: tuple[str, ...] = ()
    """The fingerprints of the list's items that it was made of."""
    commit: str = ""
    """The commit with the task's checked work, once it has finished."""
    login: str = ""
    """The account that the task's agent uses, as in `Session.account`."""
    variables: tuple[tuple[str, str], ...] = ()
    """The few variables of the planner's environment that choose programs and accounts. None holds a secret."""
    size: tuple[int, int] | None = None
    environment: KeptEnvironment = KeptEnvironment()
    lacks: str = ""
    """What the task's environment lacked when it was held. If the user starts it all the same, this is no obstacle."""
    worked_secs: float = field(default=0.0, name="worked")
    """The seconds that count towards its time limit."""
    was_entered: bool = False
    """The user has entered its terminal, so its agent is left running."""
    ended_exchanges: tuple[str, ...] = ()
    """The addresses with which it has exchanged messages without any work. It may not write to them any more."""
    exchange_ended_at: float = 0.0
    """Identifies its last prompt before that (`Session.prompted_at`). Another lets it write to them again."""
    other: TaskAgent | None = None
    """How to start `task.other_agent`."""
    planned_after: TurnMark | None = None
    """The last turn on this machine before it was planned."""
    trial: str | None = None
    """The agent and mode that it tries, if it is only a trial (`engine/planned/trials/agents.py`)."""
    weaker_guards: tuple[str, ...] = ()
    """As in `TaskAgent`."""

    NONE_AS_ZERO = ("run_started_at",)

    def give_to(self, agent: TaskAgent, other: TaskAgent | None = None) -> StoredTask:
        task = self.task.replace(
            agent=agent.key, account=agent.account, arguments=agent.arguments, other_agent=other.key if other else ""
        )
        return self.replace(task=task, login=agent.login, other=other, weaker_guards=agent.weaker_guards)

    def swap_agents(self) -> StoredTask | None:
        """Return the task as its other agent would run it; None if it has none, or a start has already begun."""
        if self.other is None or self.owns_folder:
            return None
        task = self.task
        own = TaskAgent(task.agent, task.account, task.arguments, self.login, weaker_guards=self.weaker_guards)
        return self.give_to(self.other, own)


class TaskFileContents(Record):
    """The contents of `tui/tasks.json`. `tasks` are those that wait, start, or run without a result yet."""

    tasks: tuple[StoredTask, ...]
    plans: tuple[str, ...] = ()
    """The ids of the latest plans, so that a repeated command is recognised."""
    finished: tuple[StoredTask, ...] = ()
    """The tasks that ran and are still listed, and the latest others, which an undo can list again."""

    @property
    def planned(self) -> dict[str, PlannedTask]:
        return {stored.task.id: stored.task for stored in self.tasks if stored.stage != RUNNING}

    @property
    def started(self) -> dict[str, StartedTask]:
        """The tasks that have a terminal, by their agent's id."""
        started = {}
        for group, is_looked_after in ((self.finished, False), (self.tasks, True)):
            for stored in group:
                task = stored.task
                if stored.row and stored.stage == RUNNING:
                    started[make_terminal_agent_id(stored.row)] = StartedTask(
                        task.id,
                        identify_list(task),
                        is_looked_after,
                        stored.run_started_at,
                        task.prompt_id,
                        task.planned_at or None,
                        stored.ended_exchanges,
                        stored.weaker_guards,
                    )
        return started


TASK_FILE = StateFile("tasks.json", TaskFileContents, empty=TaskFileContents(()), max_bytes=1 << 26)
