"""Commands that set up the engine's machine: agents' hooks, push notifications, and a project's worktrees."""

from sot_tui.client.command import READS, USER_ONLY, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.terminals import UsesCallerEnvironment
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe


class HookSetupPreview(ResultWithErrorField):
    """A summary of the changes that `sot-tui setup` would make, for the user to confirm."""

    summary: tuple[tuple[str, str], ...] = ()
    """Labelled lines for the user to confirm; empty if there is nothing to do."""
    has_agents: bool = False
    """Whether any agent has settings on the machine."""
    notes: tuple[str, ...] = ()
    error: str = ""


class PreviewHookSetup(UsesCallerEnvironment, Command[HookSetupPreview], name="preview_hook_setup", access=READS):
    """Return what `sot-tui setup` would change."""


class ApplyHookSetup(UsesCallerEnvironment, Command[CommandOutcome], name="apply_hook_setup", access=USER_ONLY):
    """Install hooks as `sot-tui setup` does. Refused if the changes differ from the summary that the user confirmed."""

    confirmed: tuple[tuple[str, str], ...]


class PushSetupPreview(ResultWithErrorField):
    """The current push notification settings, and the changes that saving a push address would make."""

    saved_address: str = ""
    address_file: str = ""
    agents_without_hooks: str = ""
    """The names of the agents that would also get hooks."""
    unavailable: str = ""
    """Why pushes are not set up this way here, such as an environment variable that overrides the address."""
    error: str = ""


class PreviewPushSetup(UsesCallerEnvironment, Command[PushSetupPreview], name="preview_push_setup", access=READS):
    """Return the push notification address that is saved now, and the changes that `ApplyPushSetup` would make."""


class ApplyPushSetup(UsesCallerEnvironment, Command[CommandOutcome], name="apply_push_setup", access=USER_ONLY):
    """Save the address for push notifications, install the agent hooks that they need, and send a test notification."""

    address: str
    confirmed_agents: str
    """`agents_without_hooks` as the user saw it. If that has changed, nothing is done."""


class ProjectQuestionResult(ResultWithErrorField):
    """A project's settings and proposals for the user to confirm, and the state of its check's first trial."""

    question: ProjectQuestion | None = None
    error: str = ""
    is_on_trial: bool = False
    """Whether the project's check is being tried on the base right now. Afterwards, `trial` has the result."""
    trial: CommandOutcome | None = None


class ReadProjectQuestion(Command[ProjectQuestionResult], name="read_project_settings", access=READS):
    """Return what a project copies into its worktrees and its commands, with proposals for what is not set."""

    folder: str
    only_if_due: bool = False
    """Propose nothing if the user has answered before."""


class AnswerProjectQuestion(Command[CommandOutcome], name="save_project_settings", if_refused="nothing was saved"):
    """Store a project's settings and approve its commands. Without an answer, store that the user declined."""

    folder: str
    answer: ProjectRecipe | None = None
    check_turns: bool | None = None
    """Whether the check runs at each turn's end. None leaves that as it is."""
    find_untested: bool | None = None
    """Whether passes are searched for untested changes. None leaves that as it is."""
    try_base: bool = True
    """Run a new check on the base. A plan does that itself, with the rights of its mode."""
