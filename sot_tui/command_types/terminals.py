"""Commands that start, end and inspect terminals."""

from typing import Self

from msgspec import field

from sot_tui.agents import catalog
from sot_tui.agents.conversations import PastConversation
from sot_tui.base.records import Record
from sot_tui.client.command import READS, WRITES, Command, CommandOutcome, CommandResult, ResultWithErrorField

NAME_TAKEN = "name_taken"
NO_BASE = "no_base"
"""Values of `StartRowResult.cause`."""


class StartRowResult(CommandResult):
    """The result of starting a terminal: whether that worked (`succeeded`), a message for the user, and the details."""

    succeeded: bool = field(name="good")
    message: str = field(name="sentence")
    row: str = ""
    """The id of the new row."""
    code: str = ""
    """The protocol's error code for a refusal (docs/reference/socket.md)."""
    worktree: str = ""
    """The folder inside the new worktree. The worktree is kept even if the row was refused."""
    base: str = ""
    """What the new worktree was started from, such as `origin/main`."""
    warnings: tuple[str, ...] = ()
    """What the user should know about the new worktree, such as a failed fetch."""
    cause: str = ""
    """Narrows `code`: `name_taken` or `no_base` for a worktree, and the name of a program that is not on the PATH."""

    OMITTED_IF_EMPTY = ("cause",)

    @property
    def is_name_taken(self) -> bool:
        """Whether no worktree was created because its branch or folder exists already."""
        return self.code == "no_worktree" and self.cause == NAME_TAKEN

    @property
    def is_base_missing(self) -> bool:
        return self.code == "no_worktree" and self.cause == NO_BASE

    @property
    def missing_program(self) -> str:
        return self.cause if self.code == "unsupported_agent_on_this_host" else ""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(succeeded=False, message=reason)


class UsesCallerEnvironment(Record, kw_only=True):
    """Mixin for commands whose result depends on the environment of the dashboard that sends them."""

    caller_pid: int = field(default=0, name="asker")
    """That dashboard's pid, filled in by the control socket; 0 if it hosts the engine itself."""


class CreateRow(
    UsesCallerEnvironment, Command[StartRowResult], name="create_row", access=WRITES, if_refused="nothing was started"
):
    """Create a terminal for the project in a folder, and start an agent in it."""

    label: str
    """Defaults to the repository's name if empty."""
    root: str
    agent: str = catalog.DEFAULT.key
    """The key of an agent, or `none` to run a shell or `command`."""
    agent_name: str = ""
    """The row's handle. If empty, an agent gets a derived handle, and other programs get none."""
    task: str = ""
    account: str = ""
    command: tuple[str, ...] = ()
    size: tuple[int, int] | None = None
    """The terminal's initial columns and lines."""
    worktree: str = ""
    """The short name of a worktree to create first and start in."""
    past: PastConversation | None = None
    """A conversation to resume or to fork."""
    instead_of: str = ""
    """With `past`: the folder's existing row, which is ended and restarted in that conversation."""
    arguments: tuple[str, ...] = ()
    """Extra arguments for the agent. They are remembered for the project."""
    base: str = ""
    """With `worktree`: the local or remote branch to start from. Defaults to the main checkout's branch."""
    mode: str = ""
    """One of the agent's `start_modes`; empty for the user's own. It is not remembered."""
    title: str = ""
    """The title that the task has in the user's list."""
    is_remembered: bool = True
    """Whether this start gives the project its default agent and arguments."""
    shares_folder: bool = False
    """Whether to start beside the agents that already work in the folder. A worktree is never shared."""

    def is_user_only(self) -> bool:
        """Only the user may give an agent its first task, or let it share a folder."""
        return bool(self.task.strip()) or self.shares_folder


class OpenShell(
    UsesCallerEnvironment, Command[StartRowResult], name="open_shell", access=WRITES, if_refused="nothing was started"
):
    """Start a shell in an agent's folder, or return one that is at its prompt there."""

    beside: str
    """The id of the agent's row; for a session without a row, its absolute folder."""
    size: tuple[int, int] | None = None


class StopAgentTerminal(Command[CommandOutcome], name="end_row", access=WRITES, if_refused="nothing was changed"):
    """Stop the process in an agent's terminal. With `remove`, also remove the terminal from the list."""

    row: str
    remove: bool


class ResumeRow(
    UsesCallerEnvironment, Command[CommandOutcome], name="resume_row", access=WRITES, if_refused="nothing was changed"
):
    """Restart a stopped agent in its terminal, in the same conversation."""

    row: str
    size: tuple[int, int] | None = None
    accepted: str | None = None
    """The `ResumeCommandLine.obstacle` that the user has seen, if they ask for this. Any other holds the agent."""


class ResumeCommandLine(CommandResult):
    """The command line that would restart a stopped agent, for display to the user."""

    text: str
    error: str = field(default="", name="fault")
    """Why the command cannot be run; empty if it can."""
    obstacle: str = ""
    """How the agent's environment would differ from the one that it had."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls("", reason)


class GetResumeCommand(UsesCallerEnvironment, Command[ResumeCommandLine], name="resume_line", access=READS):
    """Return the command line with which `ResumeRow` would restart a stopped agent."""

    row: str


class FolderSuggestions(ResultWithErrorField):
    """The folders and accounts to suggest in the form that starts an agent."""

    names: tuple[str, ...] = ()
    """Absolute paths that begin with the typed prefix, sorted; at most `FOLDERS_LIMIT`."""
    recent: tuple[str, ...] = ()
    """Folders without a running agent: this machine's projects, newest first, then the typed project's worktrees."""
    accounts: tuple[str, ...] = ()
    """The accounts that a row may use, `default` first."""
    error: str = ""
    """Why the folders could not be listed; empty on success."""
    agents: tuple[tuple[str, str], ...] = ()
    """Key and name of each agent that is installed here or defined by the user."""
    project: str = ""
    """The project root, if the typed prefix is a folder."""
    in_git: bool = False
    last_agent: str = ""
    """The agent that the user last started in that project."""
    arguments: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """The extra arguments that are remembered for that project, by agent."""
    prefers_worktree: bool = False
    """Whether that project's last agent got a new worktree."""
    can_share: bool = False
    """Whether several agents may work in that project's folder."""
    prefers_sandbox: bool = False
    """Whether that project's last plan used the agents' sandboxes, which its next one then does too."""


class ListFolders(UsesCallerEnvironment, Command[FolderSuggestions], name="list_folders", access=READS):
    """Return suggestions for starting an agent: the folders whose path begins with `prefix`, and the agent accounts.

    A `~` in `prefix` is expanded.
    """

    prefix: str


class BranchSuggestions(ResultWithErrorField):
    """The branches that a new worktree can start from."""

    default: str = ""
    names: tuple[str, ...] = ()
    """Local branches, then remote ones as last fetched; each group newest first."""
    error: str = ""
    """The error message; empty on success."""


class ListBranches(Command[BranchSuggestions], name="list_branches", access=READS):
    """Return the branches of the repository that contains a folder, without fetching."""

    folder: str


class ListShellWarnings(UsesCallerEnvironment, Command[CommandOutcome], name="list_shell_warnings"):
    """Say what an agent in a folder would not get from the user's shell. The sentence is empty if it would get all."""

    folder: str


FOLDERS_LIMIT = 50
"""The most folders in one result; the user types more to narrow them down."""


class RemoteAgentScreen(ResultWithErrorField):
    """The screen of an agent on another machine, as that machine's daemon reports it."""

    lines: tuple[str, ...] = ()
    """Untrusted text."""
    error: str = ""
    """The error message; empty on success."""


class ReadRemoteScreen(Command[RemoteAgentScreen], name="look_elsewhere", access=READS):
    """Fetch an agent's screen from another machine."""

    handle: str
    viewed: bool
    """Whether the user opened the row deliberately, which marks its finished turn as seen."""


class SetTerminalColours(Command[CommandOutcome], name="set_terminal_colours", access=WRITES):
    """Set the colours that terminals report to their programs. Each is six lower-case hexadecimal digits."""

    text: str
    background: str
