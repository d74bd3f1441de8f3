"""The keys that describe an agent. Each agent that ships is one `Table` of plain values; see docs/agents.md."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.paths import home_folder

if TYPE_CHECKING:
    from collections.abc import Mapping

HOOK, NOTIFY = "hook", "notify"
"""The two verbs that an agent runs: what keeps the session's state, and what tells a person who is away."""

DAY_S = 86400
"""How long a hook may wait for a person."""

Words = tuple[str, ...]
Pairs = tuple[tuple[str, str], ...]


class Entry(NamedTuple):
    """One hook that an agent is to run."""

    event: str
    """The agent's name of the event."""
    words: str
    """What follows the verb."""
    matcher: str = ""
    """The tools at which it runs; empty for all of them, or for an event that has none."""
    timeout_s: int = 15
    """Seconds after which the agent ends it: the longest of its waits, and some."""
    verb: str = HOOK
    """What follows `sot-tui`."""
    wakes: bool = False
    """It runs beside the session, and begins a turn by its exit code 2."""


class Options(NamedTuple):
    """What we need to know about an agent's command line. Each string is a list of names, separated by spaces."""

    switches: str = ""
    """Options without a value."""
    lists: str = ""
    """Options with any number of values."""
    prompts: str = "--prompt"
    """Options whose value is a prompt."""
    selectors: str = "--continue --resume"
    """Options and subcommands that pick a conversation."""
    once: str = ""
    """Other options that must not be repeated when it is resumed."""
    modes: str = ""
    """Options that set the permission mode. The first one takes a mode of `Table.modes`."""
    unchecked: str = ""
    """Those of them that switch all permission checks off."""
    batch: str = ""
    """Options and subcommands with which it is not an interactive agent."""
    local: str = ""
    """Options that do not work with a server of the row's own."""
    long_short_options: bool = False
    """Whether `-nt` is one option, and not `-n` with the value `t`."""
    takes_prompt: bool = True
    """Whether a positional argument is a prompt."""


class Table(NamedTuple):
    """One agent. In its words `{id}` is a conversation's id and `{path}` the row's PATH; patterns are regexes."""

    key: str
    """What `--agent` and a row's file call it."""
    name: str
    """What a person calls it."""
    program: str = ""
    """Empty: the person's shell."""
    search: Words = ("~/.local/bin",)
    """Where the program is looked for after PATH."""
    start: Words = ()
    """Arguments of every start. One of the next three follows them, and then the first prompt."""
    new: Words = ()
    """Begin a conversation with an id of our choice."""
    resume: Words = ()
    fork: Words = ()
    first_prompt: str = ""
    environment: Pairs = ()
    folder: str = ""
    """Where it keeps its settings and conversations."""
    folder_variable: str = ""
    """The variable that moves that folder."""
    conversation: str = ""
    """A glob below that folder: the file that exists once something was said. `{short}` is the id's first part."""
    titles: Pairs = ()
    """States, each with a pattern of the window titles that mean it."""
    progress: Pairs = ()
    """The same for the state of a progress report (OSC 9;4)."""
    screen: Pairs = ()
    """The same for the last lines of its screen; the first that fits decides."""

    # A person's file sets nothing from here on.
    app: str = ""
    """What it calls itself in its reports (OSC 7501)."""
    format_1_prompt: str = ""
    """The first prompt that rows of stored format 1 gave it, by which their conversations are found."""
    turn_over: str = ""
    """A pattern of the words with which it reports `working` although only background commands still run."""
    command_part: str = ""
    """A pattern of the ids of those parts that are background commands and no sub-agents."""
    vague: str = ""
    """What it says of a dialog for which it has no words."""
    generic: Words = ()
    """Messages that it reports for any dialog. They are dropped, so that the words on its screen are shown."""
    headings: Pairs = ()
    """Kinds of dialog, each with a pattern of its opening lines."""
    phrases: Pairs = ()
    """The same, wherever in the dialog the words stand."""
    package: str = ""
    """Its npm package."""
    older_packages: Words = ()
    """The names under which earlier versions were published."""
    options: Options = Options()
    modes: Pairs = ()
    """If we have to restore its permission mode: the modes, strictest first, each with a pattern of its footer."""
    mode_key: str = ""
    """The key under which its transcript records the mode."""
    allow_unchecked: str = ""
    """The option that makes the last of those modes available without entering it."""
    farewell: str = ""
    """If it never reports its conversation: a pattern whose group is the id that it prints when it exits."""
    private_server: str = ""
    """The option that keeps its work inside the row. It is passed to the versions whose `--help` lists it."""
    marks: Words = ()
    """Variables that it sets for its children, which no row inherits."""
    telltales: Words = ()
    """Variables that only its commands have, beside the next one: a process with one of them is not the person's."""
    session_variable: str = ""
    """The one that holds the id of the conversation."""
    joins_as: str = ""
    """It is joined before it starts, by default as `<repo>-<this>-<host>`; empty where a hook joins it, or nothing."""
    accounts: str = ""
    """The folder that holds a folder for each further login."""
    status_line: str = ""
    """The option that takes settings for one run, if it hands its figures to a status line."""
    hooks_file: str = ""
    hooks: tuple[Entry, ...] = ()
    push_hooks: tuple[Entry, ...] = ()
    """Those that are added for a person who wants pushes."""
    optional_hooks: tuple[str, ...] = ()
    """The words of hooks that an install adds, but without which an earlier install still counts as complete."""
    newer_hooks: Pairs = ()
    """The words of entries that stored format 1 did not have, each with what it had in their place, if anything."""
    settings: Words = ()
    """The files below its folder that can switch hooks off."""
    project_settings: Words = ()
    """The same below a project."""
    managed_settings: Words = ()
    """The same for an administrator, as globs."""
    hooks_off: tuple[tuple[str, object], ...] = ()
    """Dotted keys, each with the value that switches hooks off."""
    managed_hooks_off: tuple[tuple[str, object], ...] = ()
    """Those that count only in an administrator's file."""
    after_install: str = ""
    """What is left for the person to do when hooks were added."""
    timeouts_per_second: int = 1
    extension: str = ""
    """A file that an install puts below its folder, from `files/`, to watch the bell."""
    sandbox_rules: str = ""
    """The same, with the person's consent, to let the mail's verbs out of its sandbox."""
    hook_hides_dialog: bool = False
    """It shows no dialog while a hook waits, so the hook may wait only when the person is away."""
    server: Words = ()
    """Arguments that start a row's own server at `{socket}`."""
    client: Words = ()
    """Those that make its terminal a client of that server, in the folder `{root}`."""
    serverless: Words = ()
    """Those that stand in their place where the server does not start; a person's `start` may have them too."""
    doors: str = "answers by keys, in rows; it is not told of mail"
    """What `doctor` says is open once its hooks stand."""
    closed_doors: str = "answers by keys, in rows; it is not told of mail"
    """The same without hooks."""
    trial: Words = ()
    """Arguments with which `doctor --try` makes it ask for a permission."""
    prompts_by: str = "keys"
    """How the user's prompts reach it: by our `plugin`, by its `server`, or as `keys` in a terminal of ours."""
    woken: bool = False
    """The contract lets the daemon type the wake line into it, and has the daemon stamp its dialogs."""
    reports_done: bool = False
    """Its status reports tell a finished turn from an idle prompt."""

    def folder_in(self, environ: Mapping[str, str]) -> str:
        """Return its folder for a process with this environment."""
        return environ.get(self.folder_variable) or expanded(self.folder, environ)


def expanded(path: str, environ: Mapping[str, str]) -> str:
    """Return a path with the `~` at its beginning as the person's own folder."""
    return home_folder(environ) + path[1:] if path == "~" or path.startswith("~/") else path
