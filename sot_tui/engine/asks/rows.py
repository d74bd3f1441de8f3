"""Commands that start, end and inspect rows."""

from __future__ import annotations

from dataclasses import field
from typing import Self

from sot_tui.agents import catalog
from sot_tui.agents.conversations import Past  # noqa: TC001  (the socket reads a command by its types)
from sot_tui.engine.asks.command import READS, WRITES, Command, FaultResult, Outcome, Result
from sot_tui.engine.asks.frozen_dataclass import frozen


@frozen
class RowDone(Result):
    """The result of starting a row."""

    good: bool
    sentence: str
    row: str = ""
    """The id of the row that was made."""
    code: str = ""
    """The wire's code for the refusal (docs/wire.md)."""
    worktree: str = ""
    """The folder in the worktree that was made; it stays even if the row was refused."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return a failed outcome."""
        return cls(good=False, sentence=why)


@frozen
class FromProcess:
    """A command whose result depends on the environment of the dashboard that gives it."""

    asker: int = field(default=0, kw_only=True)
    """That dashboard's pid, filled in by the control socket; 0 if it hosts the engine itself."""


@frozen
class CreateRow(FromProcess, Command[RowDone], name="create_row", access=WRITES, if_refused="nothing was started"):
    """Make a row for the project in a folder, and start its agent."""

    label: str
    """Empty: the repository's name."""
    root: str
    agent: str = catalog.DEFAULT.key
    """The key of an agent, or `none`: a shell, or `command`."""
    agent_name: str = ""
    """Its handle. If empty, an agent gets the derived one, and anything else gets none."""
    task: str = ""
    account: str = ""
    command: tuple[str, ...] = ()
    size: tuple[int, int] | None = None
    """Columns and lines that its terminal starts with."""
    worktree: str = ""
    """The short name of a worktree to make first, and to start in."""
    past: Past | None = None
    """A conversation to resume or to fork."""
    instead_of: str = ""
    """With `past`: the row that the folder has already, which is ended and started in that conversation."""
    arguments: tuple[str, ...] = ()
    """Extra arguments for the agent. They are remembered for the project."""

    def is_user_only(self) -> bool:
        """Tell whether it has a first task, which is a prompt."""
        return bool(self.task.strip())


@frozen
class OpenShell(FromProcess, Command[RowDone], name="open_shell", access=WRITES, if_refused="nothing was started"):
    """Start a shell in an agent's folder, or return the one that is there already."""

    beside: str
    """The id of the agent's row; for a session without a row, its absolute folder."""
    size: tuple[int, int] | None = None


@frozen
class EndRow(Command[Outcome], name="end_row", access=WRITES, if_refused="nothing was changed"):
    """End a row's run, and keep the row or remove it."""

    row: str
    remove: bool


@frozen
class ResumeRow(FromProcess, Command[Outcome], name="resume_row", access=WRITES, if_refused="nothing was changed"):
    """Restart the agent of an ended row, in the same conversation."""

    row: str
    size: tuple[int, int] | None = None


@frozen
class Line(Result):
    """A command line to show to the user."""

    text: str
    fault: str = ""
    """Why it cannot be run; empty when it can."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return no command line, with the reason."""
        return cls("", why)


@frozen
class ResumeLine(FromProcess, Command[Line], name="resume_line", access=READS):
    """Return the command line that `ResumeRow` would run."""

    row: str


@frozen
class Folders(FaultResult):
    """Suggestions for the form that starts an agent."""

    names: tuple[str, ...] = ()
    """Absolute paths that begin with the typed prefix, sorted; at most `FOLDERS_LIMIT`."""
    recent: tuple[str, ...] = ()
    """This machine's projects that sessions have joined from, newest first, except those that have a row."""
    accounts: tuple[str, ...] = ()
    """The accounts that a row may use, `default` first."""
    fault: str = ""
    """Why the folders could not be listed; empty on success."""
    agents: tuple[tuple[str, str], ...] = ()
    """Key and name of each agent that is installed here or defined by the user."""
    project: str = ""
    """The root of the project, if what was typed is a folder."""
    in_git: bool = False
    last_agent: str = ""
    """The agent that the user last started in that project."""
    arguments: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """The extra arguments that are remembered for that project, by agent."""


@frozen
class ListFolders(FromProcess, Command[Folders], name="list_folders", access=READS):
    """Return the folders whose path begins with a prefix, and the accounts. `~` is the user's home."""

    prefix: str


FOLDERS_LIMIT = 50
"""The most folders in one result; the user types more to narrow them down."""


@frozen
class FarScreen(FaultResult):
    """The screen of a row on another machine, as that machine's daemon reports it."""

    lines: tuple[str, ...] = ()
    """Its lines, as untrusted text."""
    fault: str = ""
    """Why it could not be fetched; empty on success."""


@frozen
class LookElsewhere(Command[FarScreen], name="look_elsewhere", access=READS):
    """Fetch the screen of a handle's row from another machine."""

    handle: str
    viewed: bool
    """Whether the user opened it on purpose, which marks a finished turn there as seen."""
