"""Builds the command line of a terminal's agent, selects the conversation to resume, and prepares the agent's files.

A missing program is reported before the start, with the folders that were searched.
"""

import os
import shlex
import uuid
from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from msgspec import field

from sot_tui.agents import arguments, catalog, chosen_model, conversations, custom_agents, permission_modes
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.doors import own_server
from sot_tui.agents.installed import AgentUnavailable, find_installed_program, find_program, is_executable
from sot_tui.agents.releases import program_help
from sot_tui.agents.sandboxes import caches
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE, AgentSandbox, SandboxSite
from sot_tui.agents.talk import poll_command
from sot_tui.agents.talk.row_briefing import (
    AgentLaunch,
    LaunchBriefing,
    drop_inherited_briefing,
    plan_briefing,
    write_briefing,
)
from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.comm import names
from sot_tui.engine.terminals import sandboxing
from sot_tui.engine.terminals.environment import deny_rules
from sot_tui.engine.terminals.environment.agent_environment import (
    EngineLocations,
    build_environment,
    get_helper_scripts_folder,
)
from sot_tui.engine.terminals.resume import forks, resuming
from sot_tui.git import earlier_changes, project_environment
from sot_tui.git.confinement import marks
from sot_tui.git.shell.running import COMMANDS_VARIABLE
from sot_tui.git.working_copy import setup_command
from sot_tui.git.working_copy.environment import find_working_copy
from sot_tui.hooks import install_targets, row_setup, task_briefing
from sot_tui.setup import scripts
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.environment.agent_shell import AgentShell
lazy from sot_tui.engine.terminals.row import Row

_JOIN_FIRST = 'bin=$1 name=$2; shift 2; "$bin" join --name "$name"; exec "$@"'
"""Wrapper for an agent without a join hook: joins under the row's handle, then replaces itself with the agent."""


class LaunchPlan(Record):
    """The command line, environment and conversation for one start of an agent."""

    argv: tuple[str, ...]
    """The command line, with an absolute path to the program."""
    environ: dict[str, str]
    conversation: str = ""
    """The conversation id; empty if the agent chooses it."""
    agent_argv: tuple[str, ...] = ()
    """The agent's own command line, without the wrappers and setup arguments that we add."""
    loads_conversation: bool = False
    """As in `Row`."""
    model: chosen_model.ModelChoice | None = None
    """The model that replaces the one in the terminal's arguments."""
    briefing: LaunchBriefing = field(default_factory=LaunchBriefing)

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
    definition = _load_agent_definition(home, environ, row.agent)
    agent_env = drop_inherited_briefing(build_environment(row, definition, environ, engine_info, project_env))
    own_env = project_environment.strip_other_project_variables(environ, row.root)
    # The program is looked for on more paths than the agent inherits.
    searched = (own_env.get("PATH", ""), environ.get("PATH", os.defpath), shell.caller_path, engine_info.path)
    environ = {**environ, "PATH": ":".join(searched)}
    if not definition.program:
        return LaunchPlan(_build_command_or_shell_argv(row, definition, environ), agent_env)

    # Choose the conversation, and the arguments that select it.
    row_folder = paths.row_folder(environ, row.id)
    continues = resumes or row.past is not None
    old_conversation = _select_conversation_to_resume(home, row, definition, agent_env, row_folder) if continues else ""
    extra = arguments.select_arguments_for_restart(definition, row.arguments) if continues else row.arguments
    added = _select_arguments_of_alias(definition, shell.call.arguments, extra, is_first=not continues)
    script = _choose_shell_script(definition, shell, agent_env, row.account)
    if not script:  # the script runs the user's function, which adds these arguments itself
        extra = (*added, *extra)
    model = None
    passes_own_model = bool(script) and arguments.has_option_or_subcommand(
        definition, added, definition.options.unrepeatable
    )
    if continues and not passes_own_model:  # the agent would refuse a second model
        model = resuming.find_chosen_model(home, row, definition, agent_env, old_conversation, row_folder, extra)
        extra = chosen_model.replace_model(definition, extra, model)
    conversation, selector = _choose_conversation_and_arguments(
        row, definition, agent_env, old_conversation, row_folder, extra, resumes=resumes
    )

    def fill_argv_placeholders(argv: Argv) -> Argv:
        return tuple(word.replace("{id}", conversation).replace("{path}", agent_env["PATH"]) for word in argv)

    # Build the agent's own command line, which may hold its PATH.
    agent_env["PATH"] = row_setup.put_launcher_first(definition, agent_env)
    extra, positional = arguments.split_at_double_dash(extra)
    options = (*fill_argv_placeholders(definition.start), *extra)
    if old_conversation:
        mode = resuming.find_last_permission_mode(
            home, definition, agent_env, old_conversation, "" if row.past else row_folder
        )
        options = permission_modes.build_resume_arguments(definition, options, mode)
    program = script or find_program(
        shell.call.program or row.program or definition.program, environ, *definition.search
    )
    server_flag = _get_dedicated_server_flag(definition, program, options, agent_env)
    head = (program, *server_flag, *options, *fill_argv_placeholders(selector))
    tail = (*_build_prompt_arguments(definition, row.task_argument), *positional)

    # Add the variables and arguments that connect the agent to sot-tui.
    agent_env |= _build_setup_variables(home, row, definition, agent_env, has_server_flag=bool(server_flag))
    address = _choose_address_to_join(row, definition, engine_info)
    setup = _build_setup_arguments(
        home, row, definition.replace(start=(*added, *options)), agent_env, conversation, address
    )
    function = " ".join((shell.variables.definition, *added)) if script else ""
    briefing = plan_briefing(
        AgentLaunch(definition, row_folder, agent_env, program, head[1:], function),
        partial(task_briefing.build_own_briefing, home, agent_env, definition.key, address),
    )
    agent_env |= briefing.variables
    agent_argv = (*head, *tail)
    argv = (
        *briefing.strip_replaced_options(definition, head),
        *setup,
        *briefing.arguments,
        *_pass_on_trust(row, agent_env),
        *tail,
    )
    if definition.server:
        argv = _add_server_arguments(row, definition, argv, agent_argv[1:], agent_env, row_folder)
    if address:
        argv = ("/bin/sh", "-c", _JOIN_FIRST, "sh", f"{engine_info.program}/sot-tui", address, *argv)
    loads_conversation = bool(old_conversation) and definition.loads_conversation_late
    if row.past and row.past.fork and conversation == row.past.id:
        conversation = ""  # the agent chooses the id of its fork
    return LaunchPlan(argv, agent_env, conversation, agent_argv, loads_conversation, model, briefing)


def _choose_address_to_join(row: Row, definition: AgentDefinition, engine_info: EngineLocations) -> str:
    """Return the address under which we join an agent before it starts, or "" if a hook joins it."""
    if not definition.joins_as:
        return ""
    return row.agent_name or generate_default_agent_address(row, definition.joins_as, engine_info)


def _build_prompt_arguments(definition: AgentDefinition, task: str | None) -> Argv:
    if task is None:
        return (definition.first_prompt,) if definition.first_prompt else ()
    if task.startswith("-"):  # it would be taken for an option
        task = f" {task}"
    return tuple(word.replace("{task}", task) for word in definition.task)


def _load_agent_definition(home: CommHome, environ: Mapping[str, str], name: str) -> AgentDefinition:
    """Return a built-in or custom agent's definition. Raises AgentUnavailable if it is missing or has an error."""
    known = custom_agents.load_agent_definitions(home.disk, environ)
    definition = known.tables.get(name)
    if definition is None or (name in known.errors and definition is not catalog.SHELL):
        error = known.errors.get(name)
        raise AgentUnavailable(error or f"there is no {catalog.custom_agents_folder(environ)}/{name}.toml")
    return definition


def _build_command_or_shell_argv(row: Row, definition: AgentDefinition, environ: Mapping[str, str]) -> Argv:
    """Return what a terminal without an agent runs: the user's command if it has one, or else a shell."""
    if row.command:
        program, *rest = row.command
        return (find_program(program, environ, *definition.search), *rest)
    user_shell = environ.get("SHELL", "")
    return (user_shell if is_executable(user_shell) else "/bin/sh",)


def _build_setup_variables(
    home: CommHome, row: Row, definition: AgentDefinition, agent_env: Mapping[str, str], *, has_server_flag: bool
) -> dict[str, str]:
    # Only the opencode that has this flag is known to add our rule to the user's, and not to replace one of theirs.
    allowed = row_setup.list_allowed_poll_commands(agent_env, row.cwd) if has_server_flag else []
    allows_poll = poll_command.SCRIPT in allowed
    variables = row_setup.build_launch_env_variables(home, definition, agent_env, row.cwd, allows_poll=allows_poll)
    if _find_sandbox(row):
        variables[SANDBOX_VARIABLE] = "1"
    return variables


def _build_setup_arguments(
    home: CommHome,
    row: Row,
    definition: AgentDefinition,
    agent_env: Mapping[str, str],
    conversation: str,
    address: str,
) -> Argv:
    """Return the arguments for our hooks, the deny rules and the sandbox. `definition.start` has the agent's own."""
    sandbox = _find_sandbox(row)
    # The sandbox's settings would be taken for the user's own, which leave no room for ours.
    own = definition.replace(start=sandbox.remove_settings(definition.start)) if sandbox else definition
    setup = row_setup.build_launch_arguments(home, own, agent_env, row.cwd, conversation, address)
    setup = deny_rules.add_deny_rules(setup, row, own.start, agent_env)
    return sandbox.complete(setup, _find_sandbox_site(row), agent_env) if sandbox else setup


def _find_sandbox(row: Row) -> AgentSandbox | None:
    return get_adapter(row.agent).find_sandbox(row.arguments)


def _find_sandbox_site(row: Row) -> SandboxSite:
    try:
        return sandboxing.find_sandbox_site(row)
    except SotError as error:
        raise AgentUnavailable(f"its sandbox could not be set up: {error.message}") from error


def _add_server_arguments(
    row: Row,
    definition: AgentDefinition,
    argv: Argv,
    agent_arguments: Argv,
    environ: Mapping[str, str],
    row_folder: str,
) -> Argv:
    """Return the command line that gives the agent its own server, or that runs it without one."""
    if arguments.has_option_or_subcommand(
        definition, agent_arguments, " ".join((*definition.serverless, definition.client[0]))
    ):
        return argv  # the user has already chosen
    # Our sandbox takes the place of the user's rules anyway, and needs the server.
    loses_rules = not _find_sandbox(row) and deny_rules.are_lost_with_server(row, agent_arguments, environ)
    if loses_rules or _must_run_without_agent_server(definition, agent_arguments):
        return (argv[0], *definition.serverless, *argv[1:])
    return (*own_server.build_private_server_argv_prefix(definition.key, paths.answer_socket_path(row_folder)), *argv)


def _select_arguments_of_alias(definition: AgentDefinition, added: Argv, own: Argv, *, is_first: bool) -> Argv:
    """Return the arguments from the user's alias that apply. A mode chosen for this start replaces the alias's."""
    if arguments.has_option_or_subcommand(definition, own, definition.options.modes):
        added = arguments.strip_permission_mode(definition, added)
    return added if is_first else arguments.select_arguments_for_restart(definition, added)


def _choose_shell_script(
    definition: AgentDefinition, shell: AgentShell, agent_env: Mapping[str, str], account: str
) -> str:
    """Return the program that runs the user's function for an agent, unless it would change the chosen account."""
    name = definition.folder_variable
    call = shell.call
    is_account_chosen = bool(account) or agent_env.get(name) != call.environ.get(name)
    if not (name and is_account_chosen and name in shell.variables.definition):
        return call.script
    if call.is_wrapped:
        raise AgentUnavailable(
            f"your shell's {definition.program} sets {name} itself, so it cannot use another account"
        )
    return ""


def _pass_on_trust(row: Row, agent_env: Mapping[str, str]) -> Argv:
    """Return the arguments with which an agent trusts a worktree that we made, if it trusts the repository."""
    root = os.path.realpath(row.root)
    repository = sandboxing.find_repository_of_own_worktree(root)
    if not repository:
        return ()
    return get_adapter(row.agent).pass_on_trust(agent_env, repository, (root, os.path.realpath(row.cwd)))


def _choose_conversation_and_arguments(
    row: Row,
    definition: AgentDefinition,
    agent_env: Mapping[str, str],
    old_id: str,
    row_folder: str,
    extra: Argv,
    *,
    resumes: bool,
) -> tuple[str, Argv]:
    """Return the id that `{id}` stands for, and the arguments that start, resume or fork a conversation."""
    if row.past and row.past.fork:
        if definition.saves_fork_late:
            return str(uuid.uuid4()), forks.build_fork_arguments(definition, old_id)
        return old_id, definition.fork
    if old_id:
        snapshot = forks.find_snapshot(definition, definition.config_folder(agent_env), row_folder, old_id)
        return old_id, forks.build_fork_arguments(definition, snapshot) if snapshot else definition.resume
    selector = _build_arguments_without_old_id(definition, extra, resumes=resumes)
    takes_id = any("{id}" in word for word in (*definition.start, *selector))
    return str(uuid.uuid4()) if takes_id else "", selector


def _build_arguments_without_old_id(definition: AgentDefinition, extra: Argv, *, resumes: bool) -> Argv:
    """The result is empty if the user's own arguments (`extra`) already choose a conversation or batch mode."""
    # A custom agent may resume without an id, as with `--continue`.
    needs_no_id = (
        resumes and definition.resume and not any("{id}" in word for word in (*definition.start, *definition.resume))
    )
    if needs_no_id:
        return definition.resume
    if arguments.has_option_or_subcommand(
        definition, extra, f"{definition.options.selectors} {definition.options.batch}"
    ):
        return ()
    return definition.new


def _must_run_without_agent_server(definition: AgentDefinition, argv: Argv) -> bool:
    """Return whether these arguments require the agent to run without its background server.

    When it runs as a client of that server, it rejects some arguments, and it cannot resume a conversation in a
    different permission mode.
    """
    options = definition.options
    selects_conversation = arguments.has_option_or_subcommand(definition, argv, options.selectors)
    if selects_conversation and arguments.has_option_or_subcommand(definition, argv, options.modes):
        return True
    return arguments.has_option_or_subcommand(definition, argv, options.local)


def _get_dedicated_server_flag(
    definition: AgentDefinition, program: str, options: Argv, environ: Mapping[str, str]
) -> Argv:
    """Return the command-line option that makes the agent run its own server instead of a shared one.

    The option is `private_server` in the agent's definition. The result is empty if the installed version lacks it, or
    if the user has chosen a server.
    """
    option = definition.private_server
    if not option or arguments.has_option_or_subcommand(definition, options, f"{option} {definition.options.local}"):
        return ()
    return (option,) if program_help.program_supports_option(program, option, environ) else ()


def generate_default_agent_address(row: Row, joins_as: str, engine_info: EngineLocations) -> str:
    """Return the mail address to give an agent that will not get one in any other way (NAM-09).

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
    scripts.write_scripts_to_private_folder(home, get_helper_scripts_folder(environ))
    row_setup.write_agent_launch_files(home, catalog.get_agent_definition(row.agent), launch.environ)
    write_briefing(home, paths.row_folder(environ, row.id), launch.briefing)
    sandbox = _find_sandbox(row)
    marks.record_terminal(row.id, is_sandboxed=sandbox is not None)
    if sandbox:
        site = _find_sandbox_site(row)
        sandboxing.create_writable_folders(site)
        if site.cache:  # it is in a worktree of ours
            marks.mark(site.root)
            caches.lend_downloads(site.cache, launch.environ)
        sandbox.prepare(site, launch.environ)
    if row.account:
        install_targets.install_hooks_for_new_account(
            home, catalog.get_agent_definition(row.agent), environ, row.account
        )
    if row.agent != catalog.SHELL.key:
        launch = _prepare_fork(home, row, launch, paths.row_folder(environ, row.id))
        _store_start(home, row, launch, paths.row_folder(environ, row.id))
    if row.past:
        conversations.store_reported_conversation_id(
            home, paths.row_folder(environ, row.id), row.agent, launch.conversation, row.past.folder
        )
    for_setup = {COMMANDS_VARIABLE: environ.get(COMMANDS_VARIABLE, "")} if prefix else {}
    return launch.replace(argv=(*prefix, *launch.argv), environ=launch.environ | for_setup)


def _prepare_fork(home: CommHome, row: Row, launch: LaunchPlan, row_folder: str) -> LaunchPlan:
    """Give a new fork what it needs to be run again, and drop what an earlier one no longer needs."""
    definition = catalog.get_agent_definition(row.agent)
    if not forks.find_snapshot(definition, definition.config_folder(launch.environ), row_folder, launch.conversation):
        forks.discard_snapshots(home.disk, row_folder, row.agent)
    if not (row.past and row.past.fork):
        return launch
    if definition.saves_fork_late:
        paths.make_folder(home.disk, row_folder)
        forks.save_snapshot(home.disk, definition, row.past, row_folder, launch.conversation)
        return launch
    unwrapped = launch.argv[launch.argv.index(launch.agent_argv[0]) :]
    fork = get_adapter(row.agent).create_fork(unwrapped, launch.environ, row.cwd, row.past.id)
    if not fork:
        return launch
    argv = forks.resume_instead_of_forking(definition, launch.argv, row.past.id, fork)
    return launch.replace(argv=argv, conversation=fork)


def _store_start(home: CommHome, row: Row, launch: LaunchPlan, row_folder: str) -> None:
    """Store the conversation and the arguments of this start, for later ones."""
    definition = catalog.get_agent_definition(row.agent)
    extra = arguments.select_arguments_for_restart(definition, row.arguments)
    extra = chosen_model.replace_model(definition, extra, launch.model)
    conversations.store_extra_arguments(home, row_folder, row.agent, launch.conversation, extra)
    conversations.store_conversation_id(home, row_folder, row.agent, launch.conversation)
    if launch.model is None:
        chosen_model.forget_choice(home.disk, row_folder, row.agent)


def _prepare_checkout(row: Row, environ: Mapping[str, str], *, resumes: bool) -> tuple[dict[str, str] | None, Argv]:
    """Return the environment of a terminal's worktree, if it is in one, and the wrapper that runs its set-up."""
    with suppress(SotError):  # where git fails, the user needs a terminal all the more
        copy = find_working_copy(row.cwd)
        if copy:
            project_env = copy.adapt_environment(environ)
            # A side shell leaves the set-up to its agent's terminal.
            return project_env, (() if row.beside else setup_command.build_command_prefix(row.root))
        # A successor inherits the work, and an agent that shares the folder joins it.
        if row.agent != catalog.SHELL.key and not (resumes or row.past or row.run or row.is_shared):
            earlier_changes.record_earlier_changes(row.root)
    return None, ()


def list_available_agents(
    known: custom_agents.LoadedAgentDefinitions, environ: Mapping[str, str]
) -> tuple[tuple[str, str], ...]:
    """Return the key and name of each agent that is installed or defined by the user."""
    agents = {key: key for key in known.errors if names.is_file_safe_handle(key)}
    for key, definition in known.tables.items():
        is_ours = key in catalog.BUILT_IN or key in catalog.SHIPPED_FILES
        if not is_ours or find_installed_program(definition, environ):
            agents[key] = definition.name
    return tuple(agents.items())


def _select_conversation_to_resume(
    home: CommHome, row: Row, definition: AgentDefinition, agent_env: dict[str, str], row_folder: str
) -> str:
    """Return the id of the conversation to resume, or "" if there is none.

    Also changes `agent_env` to point at the folder that stores the conversation.
    """
    if row.past:
        if not any("{id}" in word for word in (definition.fork if row.past.fork else definition.resume)):
            raise AgentUnavailable(
                f"your {definition.key}.toml has no {{id}} in {'fork' if row.past.fork else 'resume'}"
            )
        conversations.set_config_folder_variable(definition, agent_env, row.past.folder)
        return row.past.id
    try:
        return resuming.find_latest_conversation_id(home, row, definition, agent_env, row_folder)
    except OSError as error:
        raise AgentUnavailable(
            f"which conversation it had could not be read in {row_folder}: {error.strerror}"
        ) from error
