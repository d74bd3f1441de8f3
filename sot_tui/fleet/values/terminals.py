"""What is known of a terminal and of the program in it."""

from msgspec import field

from sot_tui.agents.report import NO_REPORT, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.base.records import Record


class RowSnapshot(Record):
    """A snapshot of one row (a terminal managed by the local daemon), for display."""

    id: str
    slug: str
    label: str
    root: str
    agent: str
    """The agent's key, `none` for a shell, or the name of the row's command."""
    phase: str
    """The run's lifecycle phase, as named in the wire protocol."""
    handle: str = ""
    """Empty if the row has no handle."""
    end_reason: str = field(default="", name="ended")
    """How the last run ended; empty while running."""
    start_error: str = field(default="", name="error")
    """Why the last start failed."""
    has_crashed: bool = field(default=False, name="crashed")
    """The run failed without having been asked to stop."""
    since: float | None = None
    """When the run ended, or when the `foreground_program` program started; None if unknown."""
    foreground_program: str | None = field(default=None, name="running")
    """The foreground program's name if it is not an agent; empty for a shell at its prompt."""
    report: StatusReport = NO_REPORT
    """The status that the program has reported to the terminal."""
    screen_report: StatusReport = field(default=NO_REPORT, name="screen")
    """The status read from the screen: a dialog, or hints from an agent that sends no reports.

    Has no source until read.
    """
    folder: str = ""
    """The agent's working directory, if it is a subfolder of the root."""
    beside: str = ""
    """For a side shell, the id of its agent's row, or the folder of a session that has no row."""
    is_agent: bool = False
    """The row was started as an agent, not as a shell or command."""
    foreground_agent: str = field(default="", name="runs")
    """The key of the foreground agent, even if the user started it from a shell; empty if there is none."""
    interrupted_at: float | None = field(default=None, name="interrupted")
    """The start time of a turn that was interrupted when the run ended; None if there is none."""
    started_at: float | None = field(default=None, name="started")
    """When the program in the terminal was last started; None if unknown."""
    task_first_line: str = field(default="", name="task")
    """The first line of the task that it was started with."""
    title: str = ""
    """The user's own title for that task, if it came from a list."""
    stop_reason: str = ""
    """Why we stopped the agent's turn, at `interrupted_at`; empty if we did not."""
    last_session: Session | None = None
    """The agent's session as it was, if we stopped the agent because its task is finished."""
    is_unchecked: bool = False
    """A new engine has yet to learn whether its program runs. Until then its phase is `stopped`."""
    takes_task: bool = False
    is_woken: bool = False
    """These two follow from the agent's definition, which only its own machine has (`agents/abilities.py`)."""
    loads_conversation: bool = False
    """As in `Row`."""
    answer_end: str = ""
    """As in `Session`, but read from the screen of an agent that is defined by a file."""
    was_prompted: bool = False
    """Such an agent was seen in a turn that mail did not begin, so no earlier ending counts."""
    is_shared: bool = False
    """As in `Row`."""
    shell_command: str = ""
    """What a shell runs, also in its background, such as `npm run dev`. It may hold secrets, so it is never pushed."""
    created_at: float | None = None
    is_held: bool = False
    """The agent waits for the user, because it would not get its environment back. `start_error` says why."""

    NONE_AS_ZERO = ("since", "interrupted_at", "started_at")

    @property
    def run_stamp(self) -> float:
        """Tells this run of the program from the others. Runs whose start is unknown share one stamp."""
        return self.started_at or 0.0

    def was_started_after(self, moment: float) -> bool:
        return self.started_at is not None and self.started_at > moment


class FormatWarning(Record):
    """Tells the user that we do not understand an agent's screen or log, with its version and the tested one."""

    text: str
    is_about_log: bool = False
