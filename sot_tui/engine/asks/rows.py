"""Commands that start, end and look at rows."""

from __future__ import annotations

from dataclasses import field
from typing import Self

from sot_tui.agents import catalog
from sot_tui.agents.conversations import Past  # noqa: TC001  (the socket reads a command by its types)
from sot_tui.engine.asks.command import READS, WRITES, Command, FaultResult, Outcome, Result
from sot_tui.engine.asks.frozen_dataclass import frozen


@frozen
class RowDone(Result):
    """What came of a wish for a row."""

    good: bool
    sentence: str
    row: str = ""
    """The id of the row that was made."""
    code: str = ""
    """What kind of refusal it was, as the wire calls it (docs/wire.md)."""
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
    """A handle to give it; empty: the derived one for an agent, none for what is no agent."""
    task: str = ""
    account: str = ""
    command: tuple[str, ...] = ()
    size: tuple[int, int] | None = None
    """Columns and lines that its terminal starts with."""
    worktree: str = ""
    """The short name of a worktree to make first, and to start in."""
    past: Past | None = None
    """A conversation to take up or to fork."""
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
    """Start the agent of a row that is over again, in the conversation it had."""

    row: str
    size: tuple[int, int] | None = None


@frozen
class Line(Result):
    """A command line, for a person to read."""

    text: str
    fault: str = ""
    """Why it cannot be run; empty when it can."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return no command line, with the reason."""
        return cls("", why)


@frozen
class ResumeLine(FromProcess, Command[Line], name="resume_line", access=READS):
    """Bring the command that `ResumeRow` would run."""

    row: str


@frozen
class Folders(FaultResult):
    """Folders that a person may mean."""

    names: tuple[str, ...] = ()
    """Those that begin with what was typed, whole paths in the order of their names; at most `FOLDERS_LIMIT`."""
    recent: tuple[str, ...] = ()
    """Projects of this box that sessions have joined from, the newest first, without those that have a row."""
    accounts: tuple[str, ...] = ()
    """The logins of this box that a row may have, `default` first."""
    fault: str = ""
    """Why there is no folder; empty when there is."""
    agents: tuple[tuple[str, str], ...] = ()
    """Key and name of the agents that are installed here, or described by the person."""
    project: str = ""
    """The root of the project, if what was typed is a folder."""
    in_git: bool = False
    last_agent: str = ""
    """The agent that the user last started in that project."""
    arguments: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """The extra arguments that are remembered for that project, by agent."""


@frozen
class ListFolders(FromProcess, Command[Folders], name="list_folders", access=READS):
    """Bring the folders whose path begins with what was typed, and the accounts; a `~` is the person's own folder."""

    prefix: str


FOLDERS_LIMIT = 50
"""Folders that are brought at once; who wants another one types on."""


@frozen
class FarScreen(FaultResult):
    """What the terminal of a row on another box shows, as that box's daemon says."""

    lines: tuple[str, ...] = ()
    """Its rows, as text. Foreign."""
    fault: str = ""
    """Why nothing is shown; empty when it was answered."""


@frozen
class LookElsewhere(Command[FarScreen], name="look_elsewhere", access=READS):
    """Ask another box what the terminal of a handle's row shows."""

    handle: str
    viewed: bool
    """Whether a person has moved the view there, so that its box clears a done."""
