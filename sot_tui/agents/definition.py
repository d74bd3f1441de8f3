"""The schema of an agent definition. Each built-in agent is one `AgentDefinition` (docs/reference/agents.md)."""

from collections.abc import Mapping, Sequence

from sot_tui.base.paths import home_folder
from sot_tui.base.records import Record

HOOK = "hook"
NOTIFY = "notify"
"""The two verbs that hooks run. One tracks the session's state, and the other notifies a user who is away."""

DAY_S = 86400
"""How long a hook may wait for the user."""


Argv = tuple[str, ...]
Pairs = tuple[tuple[str, str], ...]


class HookSpec(Record):
    """A hook to install in an agent's settings."""

    event: str
    """The agent's name for the event."""
    words: str
    """The arguments after the verb."""
    matcher: str = ""
    """The tools that trigger the hook; empty for all tools, or for an event without one."""
    timeout_s: int = 15
    """Seconds after which the agent kills the hook: its longest wait, plus a margin."""
    verb: str = HOOK
    """The `sot-tui` subcommand to run."""
    wakes: bool = False
    """The hook runs in the background, and starts a turn by exiting with code 2."""


class AgentCliOptionKinds(Record):
    """Classifies an agent's command-line options. Each string is a space-separated list of names."""

    switches: str = ""
    """Options without a value."""
    lists: str = ""
    """Options with any number of values."""
    prompts: str = "--prompt"
    """Options whose value is a prompt."""
    selectors: str = "--continue --resume"
    """Options and subcommands that pick a conversation."""
    once: str = ""
    """Other options that must not be repeated on resume."""
    modes: str = ""
    """Options that set the permission mode. The first takes a mode from `AgentDefinition.modes`."""
    unchecked: str = ""
    """The mode options that disable all permission checks."""
    model: str = ""
    """Options that set the model. The first takes its name."""
    unrepeatable: str = ""
    """Those of them that the agent refuses to get twice."""
    effort: str = ""
    """Settings, such as `-c=KEY`, for the reasoning effort that is chosen with the model."""
    provider: str = ""
    """Other options that keep the agent from restoring a conversation's model by itself."""
    batch: str = ""
    """Options and subcommands that make the agent non-interactive."""
    local: str = ""
    """Options that do not work with a row's private server."""
    long_short_options: bool = False
    """Whether `-nt` is one option, and not `-n` with the value `t`."""
    takes_prompt: bool = True


class ServerArguments(Record):
    """How to recognise an agent's server among processes."""

    command: str
    """The subcommand that starts a server."""
    shared: str
    """The option that marks the server which all ordinary sessions share."""
    settings: Argv
    """Options that take a value and may precede the subcommand."""

    def extract_settings(self, arguments: Argv) -> list[str]:
        """Return a client's options that override settings. Its server needs them, since it loads hooks and models."""
        overrides: list[str] = []
        remaining = iter(arguments)
        for arg in remaining:
            if arg == "--":
                break
            if arg in self.settings:
                overrides += (arg, next(remaining, ""))
            elif arg.partition("=")[0] in self.settings:
                overrides.append(arg)
        return overrides

    def find_socket(self, argv: Sequence[str]) -> str:
        """Return the socket that a server's or client's command line names. The shared server names none."""
        return next((arg.removeprefix("unix://") for arg in argv if arg.startswith("unix:///")), "")

    def is_one_session(self, server: Argv, client: Argv, *, is_parent: bool) -> bool:
        """Return whether two of the agent's processes, given by their arguments, are a server and its own client."""
        if self.command not in server or self.command in client:
            return False
        socket = self.find_socket(server)
        if socket and socket == self.find_socket(client):
            return True
        # Skip the leading options and their values, to reach the subcommand.
        while server and server[0] in self.settings:
            server = server[2:]
        return is_parent and (server[:1] == (self.command,) or self.shared in server)


class AgentDefinition(Record):
    """Describes how to start one kind of agent, read its state and install its hooks.

    In arguments, `{id}` is replaced by a conversation id and `{path}` by the terminal's PATH. Patterns are regexes.
    """

    key: str
    """The identifier used by `--agent` and in a row's file."""
    name: str
    """The display name."""
    program: str = ""
    """The program to run; empty for the user's shell."""
    search: Argv = ("~/.local/bin",)
    """Folders to search for the program after PATH."""
    start: Argv = ()
    """Arguments for every start. They are followed by `new`, `resume` or `fork`, and then by the first prompt."""
    new: Argv = ()
    """Arguments that start a conversation with an id that we choose."""
    resume: Argv = ()
    """Arguments that continue the conversation `{id}`."""
    fork: Argv = ()
    """Arguments that start a new conversation from a copy of `{id}`."""
    first_prompt: str = ""
    environment: Pairs = ()
    folder: str = ""
    """The config folder, which holds settings and conversations."""
    folder_variable: str = ""
    """The environment variable that overrides the config folder."""
    conversation: str = ""
    """A glob, relative to that folder, for the transcript of a non-empty conversation. `{short}` is the id's prefix."""
    titles: Pairs = ()
    """States, each with a pattern for the window titles that indicate it."""
    progress: Pairs = ()
    """Like `titles`, for the state in a progress report (OSC 9;4)."""
    screen: Pairs = ()
    """Like `titles`, for the last lines of the screen. The first match wins."""
    input: Pairs = ()
    """Patterns for its input box: the `mark`, `hint` and `hint_color` of `InputBoxStyle`."""
    task: Argv = ()
    """Arguments that pass its first `{task}`, if its input box is unknown."""
    endings: Pairs = ()
    """Patterns for a turn that was `stopped` or has `failed`, and for a failure that is `passing`."""
    allow_poll: Argv = ()
    """Arguments that let it run `{command}` unasked. They are repeated for each safe way to write `sot-tui poll`."""

    # The user's definition files cannot set the remaining fields.
    vendor: str = "its model's vendor"
    """Who gets what the agent reads, unless the user has configured another provider."""
    app: str = ""
    """The `app` name in the agent's status reports (OSC 7501)."""
    zero_width_marks: str = ""
    """The spacing marks for which the agent counts no column when it lays out its screen."""
    turn_over: str = ""
    """Matches the text of a `working` report when only background commands are still running."""
    command_part: str = ""
    """Matches the ids of background tasks that are commands rather than sub-agents."""
    vague: str = ""
    """The text that the agent reports for a dialog without a description."""
    vague_dialogs: Pairs = ()
    """Texts in the agent's session file that give only a dialog's kind, each with that kind."""
    question_tool: str = ""
    """The tool that the agent calls to ask the user a question."""
    generic: Argv = ()
    """Messages reported for any dialog. They are dropped so that the text on screen is shown instead."""
    headings: Pairs = ()
    """Dialog kinds, each with a pattern for its opening lines."""
    phrases: Pairs = ()
    """Like `headings`, but matched anywhere in the dialog."""
    retry_notices: Pairs = ()
    """`NO_NETWORK` and `RETRYING`, each with a pattern for the screen that shows it. The first match wins."""
    package: str = ""
    """The npm package name."""
    older_packages: Argv = ()
    """The names under which the agent was formerly published."""
    unattended_mode: str = ""
    """The one of `start_modes` that asks the user least. A plan offers it where the sandbox would not work."""
    bundled_bubblewrap: Argv = ()
    """Patterns for the `bwrap` that comes with it, relative to the real folder of its program."""
    options: AgentCliOptionKinds = AgentCliOptionKinds()
    modes: Pairs = ()
    """If we must restore the permission mode: the modes, strictest first, each with a pattern for its footer."""
    start_modes: tuple[tuple[str, str], ...] = ()
    """The name and the arguments of each permission mode that the start form offers. The first suits planned tasks."""
    mode_key: str = ""
    """The key under which the transcript records the permission mode."""
    model_notice: str = ""
    """Matches the line on its screen that confirms a choice of model, and captures the model and the effort."""
    allow_unchecked: str = ""
    """The option that makes the least strict mode available without entering it."""
    allow_reading: Argv = ()
    """Arguments that let the agent read the files in `{folder}` without asking, if it would otherwise ask."""
    farewell: str = ""
    """For agents that never report their conversation: a pattern that captures the id printed on exit."""
    private_server: str = ""
    """The option that keeps the agent's work inside the row. Passed only if `--help` lists it."""
    marks: Argv = ()
    """Environment variables that the agent sets for its children. Rows must not inherit them."""
    telltales: Argv = ()
    """Variables that, like `session_variable`, show that a process was started by the agent rather than the user."""
    session_variable: str = ""
    """The environment variable that holds the conversation id."""
    joins_as: str = ""
    """If set, the agent is joined before it starts, by default as `<repo>-<this>-<host>`. Otherwise a hook may join it.
    """
    accounts: str = ""
    """The folder with one subfolder per additional account."""
    status_line: str = ""
    """The option for per-run settings, if the agent passes usage figures to a status line command."""
    hooks_file: str = ""
    """The settings file, relative to the config folder, into which hooks are installed."""
    hooks: tuple[HookSpec, ...] = ()
    push_hooks: tuple[HookSpec, ...] = ()
    """Extra hooks, installed if the user enables push notifications."""
    settings: Argv = ()
    """Files in the config folder that can disable hooks."""
    project_settings: Argv = ()
    """Like `settings`, relative to a project."""
    project_files: Argv = ()
    """Globs for the names of further files that it loads from a project. See `list_project_names`."""
    instruction_files: Argv = ()
    """Its own instructions at the top of a project, which may import other files with `@`."""
    managed_settings: Argv = ()
    """Globs for administrator-managed settings files."""
    hooks_off: tuple[tuple[str, object], ...] = ()
    """Dotted keys, each with the value that switches hooks off."""
    managed_hooks_off: tuple[tuple[str, object], ...] = ()
    """Like `hooks_off`, but only effective in managed settings."""
    managed_rules_only: str = ""
    """The managed setting that forbids the user's own permission rules."""
    restart_advice: str = ""
    """What works without a restart in a session that ran before the setup. Empty if nothing does."""
    untrusted_exit_text: str = ""
    """Part of what the agent prints when it exits with an error because the user does not trust the folder."""
    after_install: str = ""
    """Instructions shown to the user after hooks are installed."""
    timeouts_per_second: int = 1
    """The unit of a hook's timeout in the agent's settings: 1 for seconds, 1000 for milliseconds."""
    extension: str = ""
    """The install path, in the config folder, of a script from `files/` that watches the signal file."""
    hook_hides_dialog: bool = False
    """The agent shows no dialog while a hook waits, so the hook may only wait in away mode."""
    shows_blocked_stop: bool = False
    """The agent shows "Blocked by hook" when a hook keeps its turn from ending, so a queued notice is preferred."""
    server_arguments: ServerArguments | None = None
    server: Argv = ()
    """Arguments that start a row's private server at `{socket}`."""
    client: Argv = ()
    """Arguments that connect the terminal client to that server, in the folder `{root}`."""
    serverless: Argv = ()
    """Arguments used instead of `client` if the server does not start. The user's `start` may also contain them."""
    abilities: str = ""
    abilities_without_hooks: str = ""
    """What `doctor` says about answers and other terminals, with its hooks installed and without them."""
    without_hooks: str = "it may show no state"
    """What the user loses in other terminals if the hooks are not installed, as shown by `doctor`."""
    trial: Argv = ()
    """Arguments that `doctor --try` uses to trigger a permission request."""
    no_update_variables: tuple[tuple[str, str], ...] = ()
    no_update_arguments: Argv = ()
    """These two keep an offer to update from stopping a planned task."""
    prompts_by: str = "keys"
    """How prompts are delivered: by our `plugin`, by the agent's `server`, or as `keys` in one of our terminals."""
    has_protocol_screen: bool = False
    """The protocol itself defines this agent's free prompt, and has the daemon record its dialogs."""
    loads_conversation_late: bool = False
    """When it is resumed, it takes prompts before it has its conversation. It writes to its log once it has."""
    saves_fork_late: bool = False
    """It saves a fork only at its first prompt. `fork` also takes a transcript's path, and `new` names the fork."""
    reports_done: bool = False
    """The agent's status reports distinguish a finished turn from an idle prompt."""

    @property
    def is_answered_by_hook(self) -> bool:
        """Whether a hook can answer a dialog while the agent shows it, in any terminal."""
        return not self.hook_hides_dialog and any(hook.words.split()[0] == "ask" for hook in self.hooks)

    @property
    def own_names(self) -> set[str]:
        """The names that its folders may have, without the dot: its key, and that of its config folder."""
        parts = self.folder.removeprefix("~/").removeprefix(".config/").split("/")
        folder = parts[0] if self.folder.startswith("~/") else parts[-1]
        return {self.key, folder.lstrip(".")} - {""}

    def list_project_names(self) -> list[str]:
        """Return globs for the names of the files and folders in a project that can instruct it or make it run code.

        By convention, the agent `robin` has `.robin`, `ROBIN.md` and `ROBIN.local.md`.
        """
        names = [name for own in sorted(self.own_names) for name in (f".{own}", f"{own}.md", f"{own}.*.md")]
        names += [*self.instruction_files, *self.project_files]
        if self.folder and not self.folder.startswith("~/."):  # a folder without a dot may have none in a project
            names += sorted(self.own_names)
        return names

    def config_folder(self, environ: Mapping[str, str]) -> str:
        """Return the agent's config folder for a process with this environment."""
        return environ.get(self.folder_variable) or expand_home(self.folder, environ)

    def default_folder(self, environ: Mapping[str, str]) -> str:
        """Return the config folder of a session that names no account.

        For an agent with named accounts, this ignores the folder variable, so the result is the same in every shell.
        """
        return expand_home(self.folder, environ) if self.accounts else self.config_folder(environ)


def expand_home(path: str, environ: Mapping[str, str]) -> str:
    """Expand a leading `~` to the home folder given by `environ`."""
    return home_folder(environ) + path[1:] if path == "~" or path.startswith("~/") else path
