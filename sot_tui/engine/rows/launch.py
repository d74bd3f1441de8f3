"""Builds the command line and environment for a terminal's agent, and selects the conversation to resume.

An agent inherits what the user's shell has, minus the variables that identify another agent or terminal, a service's
sockets and secrets, and sot-tui's per-process variables. A missing program is reported before the start, with the
folders that were searched.
"""

from __future__ import annotations

import os
import shlex
import stat
import uuid
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from sot_tui.agents import arguments, catalog, conversations, custom_agents, permission_modes, program_help
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.definition import AgentDefinition, Argv, expand_home
from sot_tui.agents.doors import own_server
from sot_tui.base import paths, user_input
from sot_tui.base.errors import SotError
from sot_tui.base.program import install_folder as commands_folder
from sot_tui.comm import names
from sot_tui.engine.rows.resume import resuming
from sot_tui.hooks import install_targets, row_setup
from sot_tui.setup import scripts
from sot_tui.work import earlier_changes, project_environment, worktrees
from sot_tui.work.shell.running import COMMANDS_VARIABLE
from sot_tui.work.working_copy import setup_command
from sot_tui.work.working_copy.environment import WORKTREE_VARIABLES, count_own_path_entries, find_working_copy

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.rows.agent_shell import AgentShell
    from sot_tui.engine.rows.row import Row

DEFAULT_ACCOUNT = "default"
"""The account that an agent uses when nothing is set. An empty name leaves the choice to the user's shell."""
_NEVER_INHERITED = frozenset(
    {
        *(
            mark
            for table in catalog.BUILT_IN.values()
            for mark in (*table.marks, *table.telltales, table.session_variable)
        ),
        "NO_COLOR",
        # Set by a service manager for the daemon only.
        "NOTIFY_SOCKET",
        "WATCHDOG_USEC",
        "WATCHDOG_PID",
        "MAINPID",
        "INVOCATION_ID",
        "JOURNAL_STREAM",
        "SYSTEMD_EXEC_PID",
        # These identify another terminal, whose specific escape sequences the agent would then use.
        "TERM_PROGRAM",
        "TERM_PROGRAM_VERSION",
        "TERM_SESSION_ID",
        "TMUX",
        "TMUX_PANE",
        "STY",
        "WINDOW",
        "WINDOWID",
        "VTE_VERSION",
        "WT_SESSION",
        "COLORFGBG",
        "COLUMNS",
        "LINES",
        "PYTHONHOME",  # it would break our hooks
        COMMANDS_VARIABLE,
    }
)
_NEVER_INHERITED_PREFIXES = ("STEWARD_", "LISTEN_", "TEXTUAL", "KITTY_", "ITERM_", "WEZTERM_", "GHOSTTY_", "ALACRITTY_")
_SHARED_SOT_VARIABLES = frozenset(
    {
        "SOT_SELF_HOST",
        "SOT_HOSTS",
        "SOT_RELAY_ENDPOINT",
        "SOT_BACKEND_LABEL",
        "SOT_LOCK_WAIT_SECS",
        "SOT_INBOX_LOCK_WAIT_SECS",
        "SOT_INBOX_READ_WAIT_SECS",
        "SOT_SEND_TIMEOUT",
        "SOT_COMM_TEST_HOST",
        "SOT_COMM_HOOKS",
        "SOT_TUI_BIN",
    }
)
"""The `SOT_*` variables shared by all sessions on this machine. All others are specific to one process."""
_TERMINAL = {"TERM": "xterm-256color", "COLORTERM": "truecolor"}
"""The terminal type that a capsule emulates."""
_JOIN_FIRST = 'bin=$1 name=$2; shift 2; "$bin" join --name "$name"; exec "$@"'
"""Wrapper for an agent without a join hook: joins under the row's handle, then replaces itself with the agent."""


class AgentUnavailable(Exception):
    """The agent's definition, program or conversation is not available on this machine."""

    def __init__(self, message: str, missing_program: str = "") -> None:
        super().__init__(message)
        self.missing_program = missing_program


@dataclass(frozen=True, slots=True)
class EngineLocations:
    """The engine's paths and host name, which are passed to every agent that it starts."""

    home: str
    """The comm home."""
    host: str
    """The declared host name."""
    socket: str
    """The control socket; empty when there is none."""
    program: str
    """The folder that contains `sotd` and `sot-tui`."""
    path: str = ""
    """The daemon's own PATH, searched last for an agent's program."""


def make_engine_paths(home: str, host: str, socket: str) -> EngineLocations:
    return EngineLocations(home, host, socket, commands_folder())


@dataclass(frozen=True, slots=True)
class LaunchPlan:
    """The command line, environment and conversation for one start of an agent."""

    argv: tuple[str, ...]
    """The command line, with an absolute path to the program."""
    environ: dict[str, str]
    conversation: str = ""
    """The conversation id; empty if the agent chooses it."""
    agent_argv: tuple[str, ...] = ()
    """The agent's own command line, without the wrappers and setup arguments that we add."""

    @property
    def display_command(self) -> str:
        """The command line that starts the agent, shell-quoted for display, with PATH's value shown as `$PATH`."""
        return shlex.join(self.agent_argv or self.argv).replace(self.environ["PATH"], "$PATH")


def plan_launch(
    home: CommHome,
    row: Row,
    shell: AgentShell,
    engine_info: EngineLocations,
    *,
    resumes: bool,
    project_env: Mapping[str, str] | None = None,
) -> LaunchPlan:
    """Work out how to start an agent, without writing anything. Raises AgentUnavailable.

    With `resumes`, the agent continues the terminal's previous conversation, unless that conversation is empty.
    `project_env` is the environment of its worktree, if it has one.
    """
    environ = shell.call.environ
    known = custom_agents.load_agent_definitions(home.disk, environ)
    table = known.tables.get(row.agent)
    if table is None or (row.agent in known.errors and table is not catalog.SHELL):
        raise AgentUnavailable(
            known.errors.get(row.agent) or f"there is no {catalog.custom_agents_folder(environ)}/{row.agent}.toml"
        )
    agent_env = build_environment(row, table, environ, engine_info, project_env)
    own_env = project_environment.strip_other_project_variables(environ, row.root)
    searched = (own_env.get("PATH", ""), environ.get("PATH", os.defpath), shell.caller_path, engine_info.path)
    environ = {**environ, "PATH": ":".join(searched)}
    if not table.program and row.command:
        return LaunchPlan((_find_program(row.command[0], environ, *table.search), *row.command[1:]), agent_env)
    if not table.program:
        return LaunchPlan((environ["SHELL"] if _is_executable(environ.get("SHELL", "")) else "/bin/sh",), agent_env)
    row_folder = paths.row_folder(environ, row.id)
    old_conversation = (
        _select_conversation_to_resume(home, row, table, agent_env, row_folder) if resumes or row.past else ""
    )
    forks = bool(row.past and row.past.fork)
    extra = arguments.select_arguments_for_restart(table, row.arguments) if resumes or row.past else row.arguments
    added = _select_arguments_of_alias(table, shell.call.arguments, extra, is_first=not (resumes or row.past))
    script = _choose_shell_script(table, shell, agent_env, row.account)
    extra = extra if script else (*added, *extra)
    selector = _build_conversation_arguments(table, extra, is_old=bool(old_conversation), resumes=resumes, forks=forks)
    conversation = old_conversation or (
        str(uuid.uuid4()) if any("{id}" in word for word in (*table.start, *selector)) else ""
    )

    def fill_argv_placeholders(argv: Argv) -> Argv:
        return tuple(word.replace("{id}", conversation).replace("{path}", agent_env["PATH"]) for word in argv)

    extra, positional = arguments.split_at_double_dash(extra)
    options = (*fill_argv_placeholders(table.start), *extra)
    if old_conversation:
        mode = resuming.find_last_permission_mode(
            home, table, agent_env, old_conversation, "" if row.past else row_folder
        )
        options = permission_modes.build_resume_arguments(table, options, mode)
    program = script or _find_program(shell.call.program or row.program or table.program, environ, *table.search)
    head = (
        program,
        *_get_dedicated_server_flag(table, program, options, agent_env),
        *options,
        *fill_argv_placeholders(selector),
    )
    tail = (*filter(None, [table.first_prompt]), *positional)
    agent_env |= row_setup.build_launch_env_variables(home, table, agent_env)
    setup = row_setup.build_launch_arguments(
        home, table._replace(start=(*added, *options)), agent_env, row.cwd, conversation
    )
    agent_argv, argv = (*head, *tail), (*head, *setup, *_pass_on_trust(row, agent_env), *tail)
    if table.server and not arguments.has_option_or_subcommand(
        table, agent_argv[1:], " ".join((*table.serverless, table.client[0]))
    ):
        if _must_run_without_agent_server(table, agent_argv[1:]):
            argv = (program, *table.serverless, *argv[1:])
        else:
            argv = (
                *own_server.build_private_server_argv_prefix(table.key, paths.answer_socket_path(row_folder)),
                *argv,
            )
    if table.joins_as:
        name = row.agent_name or generate_default_agent_address(row, table.joins_as, engine_info)
        argv = ("/bin/sh", "-c", _JOIN_FIRST, "sh", f"{engine_info.program}/sot-tui", name, *argv)
    return LaunchPlan(argv, agent_env, "" if forks else conversation, agent_argv)


def _select_arguments_of_alias(table: AgentDefinition, added: Argv, own: Argv, *, is_first: bool) -> Argv:
    """A permission mode that the user chose for this start replaces the one in their alias."""
    if arguments.has_option_or_subcommand(table, own, table.options.modes):
        added = arguments.strip_permission_mode(table, added)
    return added if is_first else arguments.select_arguments_for_restart(table, added)


def _choose_shell_script(table: AgentDefinition, shell: AgentShell, agent_env: Mapping[str, str], account: str) -> str:
    """Return the program that runs the user's function for an agent, unless it would change the chosen account."""
    name, call = table.folder_variable, shell.call
    is_chosen = account or agent_env.get(name) != call.environ.get(name)
    if not (name and is_chosen and name in shell.variables.definition):
        return call.script
    if call.is_wrapped:
        raise AgentUnavailable(f"your shell's {table.program} sets {name} itself, so it cannot use another account")
    return ""


def _pass_on_trust(row: Row, agent_env: Mapping[str, str]) -> Argv:
    """Return the arguments with which an agent trusts a worktree that we made, if it trusts the repository."""
    root = os.path.realpath(row.root)
    repository = paths.split_worktree_path(root)[1]
    # Any folder can have such a name, so the repository itself must list it.
    if not repository or root not in map(os.path.realpath, worktrees.list_created_worktrees(repository)):
        return ()
    return get_adapter(row.agent).pass_on_trust(agent_env, repository, (root, os.path.realpath(row.cwd)))


def _build_conversation_arguments(
    table: AgentDefinition, extra: Argv, *, is_old: bool, resumes: bool, forks: bool
) -> Argv:
    """Return the command-line arguments that make an agent start, resume or fork a conversation.

    For a new conversation, the result is empty if the user's own arguments (`extra`) already choose a conversation or
    batch mode.
    """
    needs_no_id = resumes and table.resume and not any("{id}" in word for word in (*table.start, *table.resume))
    if is_old or needs_no_id:
        return table.fork if forks else table.resume
    return (
        ()
        if arguments.has_option_or_subcommand(table, extra, f"{table.options.selectors} {table.options.batch}")
        else table.new
    )


def _must_run_without_agent_server(table: AgentDefinition, argv: Argv) -> bool:
    """Return whether these arguments require the agent to run without its background server.

    When it runs as a client of that server, it rejects some arguments, and it cannot resume a conversation in a
    different permission mode.
    """
    options = table.options
    changes_mode = arguments.has_option_or_subcommand(
        table, argv, options.selectors
    ) and arguments.has_option_or_subcommand(table, argv, options.modes)
    return changes_mode or arguments.has_option_or_subcommand(table, argv, options.local)


def _get_dedicated_server_flag(table: AgentDefinition, program: str, options: Argv, environ: Mapping[str, str]) -> Argv:
    """Return the command-line option that makes the agent run its own server instead of a shared one.

    The option is `private_server` in the agent's definition. The result is empty if the installed version lacks it, or
    if the user has chosen a server.
    """
    option = table.private_server
    if not option or arguments.has_option_or_subcommand(table, options, f"{option} {table.options.local}"):
        return ()
    return (option,) if program_help.program_supports_option(program, option, environ) else ()


def generate_default_agent_address(row: Row, joins_as: str, engine_info: EngineLocations) -> str:
    """Return the mail address (handle) to give an agent that will not get one in any other way (NAM-09).

    It is for an agent that was started without an address and has no hook to register one.
    """
    return (
        f"{names.sanitize_name_for_handle(os.path.basename(row.root), names.BASE_LIMIT)}-"
        f"{joins_as}-{names.build_handle_host_suffix(engine_info.host)}"
    )


def prepare_launch(
    home: CommHome, row: Row, shell: AgentShell, engine_info: EngineLocations, *, resumes: bool
) -> LaunchPlan:
    """Plan a launch and write the files that it needs. Raises AgentUnavailable and OSError."""
    environ = shell.call.environ
    project_env, prefix = _prepare_checkout(row, environ, resumes=resumes)
    launch = plan_launch(home, row, shell, engine_info, resumes=resumes, project_env=project_env)
    scripts.write_scripts_to_private_folder(home, _get_helper_scripts_folder(environ))
    row_setup.write_agent_launch_files(home, catalog.get_agent_definition(row.agent), launch.environ)
    if row.account:
        install_targets.install_hooks_for_new_account(
            home, catalog.get_agent_definition(row.agent), environ, row.account
        )
    if row.agent != catalog.SHELL.key:
        extra = arguments.select_arguments_for_restart(catalog.get_agent_definition(row.agent), row.arguments)
        conversations.store_extra_arguments(
            home, paths.row_folder(environ, row.id), row.agent, launch.conversation, extra
        )
        conversations.store_conversation_id(home, paths.row_folder(environ, row.id), row.agent, launch.conversation)
    if row.past:
        conversations.store_reported_conversation_id(
            home, paths.row_folder(environ, row.id), row.agent, launch.conversation, row.past.folder
        )
    for_setup = {COMMANDS_VARIABLE: environ.get(COMMANDS_VARIABLE, "")} if prefix else {}
    return replace(launch, argv=(*prefix, *launch.argv), environ=launch.environ | for_setup)


def _prepare_checkout(row: Row, environ: Mapping[str, str], *, resumes: bool) -> tuple[dict[str, str] | None, Argv]:
    """Return the environment of a terminal's worktree, if it is in one, and the wrapper that runs its set-up."""
    with suppress(SotError):  # where git fails, the user needs a terminal all the more
        if copy := find_working_copy(row.cwd):
            return copy.adapt_environment(environ), () if row.beside else setup_command.build_command_prefix(row.root)
        if row.agent != catalog.SHELL.key and not (resumes or row.past or row.run):  # a successor inherits the work
            earlier_changes.record_earlier_changes(row.root)
    return None, ()


def list_available_agents(
    known: custom_agents.LoadedAgentDefinitions, environ: Mapping[str, str]
) -> tuple[tuple[str, str], ...]:
    """Return the key and name of each agent that is installed or defined by the user."""
    agents = {key: key for key in known.errors if names.is_file_safe_handle(key)}
    for key, table in known.tables.items():
        if key not in catalog.BUILT_IN or find_installed_program(table, environ):
            agents[key] = table.name
    return tuple(agents.items())


def find_installed_program(table: AgentDefinition, environ: Mapping[str, str]) -> str:
    """Return the path of an agent's program, or "" if it is not installed."""
    try:
        return _find_program(table.program, environ, *table.search)
    except AgentUnavailable:
        return ""


def _select_conversation_to_resume(
    home: CommHome, row: Row, table: AgentDefinition, agent_env: dict[str, str], row_folder: str
) -> str:
    """Return the id of the conversation to resume, or "" if there is none.

    Also changes `agent_env` to point at the folder that stores the conversation.
    """
    if row.past:
        if not any("{id}" in word for word in (table.fork if row.past.fork else table.resume)):
            raise AgentUnavailable(f"your {table.key}.toml has no {{id}} in {'fork' if row.past.fork else 'resume'}")
        conversations.set_config_folder_variable(table, agent_env, row.past.folder)
        return row.past.id
    try:
        return resuming.find_latest_conversation_id(home, row, table, agent_env, row_folder)
    except OSError as error:
        raise AgentUnavailable(
            f"which conversation it had could not be read in {row_folder}: {error.strerror}"
        ) from error


def _get_helper_scripts_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/bin"


def build_environment(
    row: Row,
    table: AgentDefinition,
    environ: Mapping[str, str],
    engine_info: EngineLocations,
    project_env: Mapping[str, str] | None = None,
) -> dict[str, str]:
    source = project_env or project_environment.strip_other_project_variables(environ, row.root)
    own = WORKTREE_VARIABLES if project_env else ()
    inherited = {name: value for name, value in source.items() if name in own or is_inherited_variable(name)}
    # The user may start Claude Code manually in any row.
    inherited |= {
        name: expand_home(value, environ) for name, value in (*catalog.DEFAULT.environment, *table.environment)
    }
    row_variables = {
        "SOT_SESSION": "1",
        "SOT_WORKSPACE": row.slug,
        "SOT_WORKSPACE_ID": row.id,
        "SOT_WORKSPACE_ROOT": row.root,
        "SOT_COMM_HOME": engine_info.home,
        "SOT_COMM_SELF_FILE": get_address_file_path(engine_info, row.id),
        "SOTD_BIN": f"{engine_info.program}/sotd",
        **({"SOT_SOCKET": engine_info.socket} if engine_info.socket else {}),
        **({"SOT_COMM_NAME": row.agent_name} if row.agent_name else {}),
        **_TERMINAL,
    }
    inherited = choose_account(table, inherited, row.account)
    local = f"{paths.home_folder(environ)}/.local/bin"
    searched = inherited.get("PATH", os.defpath)
    # Our own folders go last, as a fallback for rows with no other `sot-tui` or `comm-poll.sh`.
    ours = [
        folder
        for folder in (_get_helper_scripts_folder(environ), engine_info.program)
        if folder not in searched.split(":")
    ]
    folders = searched.split(":")
    if local not in folders:  # after a worktree's own tools
        folders.insert(count_own_path_entries(project_env) if project_env else 0, local)
    return inherited | row_variables | {"PATH": ":".join([*folders, *ours]), "PWD": row.cwd}


def get_address_file_path(engine_info: EngineLocations, row_id: str) -> str:
    """Return the path of the file that stores an agent's mail address (the identity file)."""
    return f"{engine_info.home}/self/{engine_info.host}__{row_id}.txt"


def get_account_config_folder(environ: Mapping[str, str], account: str) -> str:
    """Return the config folder of a Claude Code account."""
    if account == DEFAULT_ACCOUNT:
        return catalog.DEFAULT.default_folder(environ)
    return f"{expand_home(catalog.DEFAULT.accounts, environ)}/{account}"


def choose_account(table: AgentDefinition, environ: Mapping[str, str], account: str) -> dict[str, str]:
    """Return an environment in which an agent uses the named account."""
    chosen = dict(environ)
    if account == DEFAULT_ACCOUNT and table.accounts:
        chosen.pop(table.folder_variable, None)  # even the default path would move its login
    elif account and table.accounts:
        chosen[table.folder_variable] = get_account_config_folder(environ, account)
    return chosen


def list_accounts(environ: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the name and folder of each Claude Code account on this machine, the default account first."""
    return [
        (DEFAULT_ACCOUNT, catalog.DEFAULT.default_folder(environ)),
        *catalog.list_account_folders(catalog.DEFAULT, environ).items(),
    ]


def is_inherited_variable(name: str) -> bool:
    if name.startswith("SOT_"):
        return name in _SHARED_SOT_VARIABLES
    return name not in _NEVER_INHERITED and not name.startswith(_NEVER_INHERITED_PREFIXES)


def _find_program(program: str, environ: Mapping[str, str], *extra_folders: str) -> str:
    if "/" in program:
        path = user_input.resolve_typed_path(program, environ)
        if not _is_executable(path):
            raise AgentUnavailable(f"{program} is no program")
        return path
    folders = [folder for folder in environ.get("PATH", os.defpath).split(":") if folder.startswith("/")]
    folders += [user_input.resolve_typed_path(folder, environ) for folder in extra_folders]
    for folder in folders:
        if _is_executable(f"{folder}/{program}"):
            return f"{folder}/{program}"
    raise AgentUnavailable(f"{program} not found (searched: {', '.join(dict.fromkeys(folders))})", program)


def _is_executable(path: str) -> bool:
    """Return whether a path is absolute and refers to a regular file that this user may execute."""
    try:
        return path.startswith("/") and stat.S_ISREG(os.stat(path).st_mode) and os.access(path, os.X_OK)
    except (OSError, ValueError):
        return False
