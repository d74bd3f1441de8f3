"""Handlers for the commands that start, end, resume and view terminals, and list folders.

A folder has one agent terminal, unless the user shares it. A past conversation is resumed in a new terminal, or an
existing one is switched to it. All possible checks run before a running agent is stopped or a worktree is created.
"""

import asyncio
import os
from collections.abc import Iterable, Mapping
from functools import partial

from sot_tui.agents import abilities, catalog, conversations
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.base import paths, processes
from sot_tui.base.errors import RefusedError
from sot_tui.comm import names, registry
from sot_tui.command_types import terminals as command_types
from sot_tui.engine.client import CommandOutcome, CreateRow, EventTopic, SetPromptQueuePaused, StartRowResult
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.prompts.prompt_intake import send_first_task
from sot_tui.engine.terminals import launch, new_row, sharing, start_checks
from sot_tui.engine.terminals.capsule.side_shells import can_take_command
from sot_tui.engine.terminals.environment import agent_environment, agent_shell, environment_origin
from sot_tui.engine.terminals.remote_screens import RemoteScreenClient
from sot_tui.engine.terminals.row import NewTerminalSpec, Row, TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.terminals.starting import build_refusal_result, log_warnings, start_terminal
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.identity import session_identity
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.spawn import spawning
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row_manager import RowManager


@command_handler(CreateRow, log=EventTopic.ROW)
async def _create_terminal(context: CommandContext, command: CreateRow) -> StartRowResult:
    """Start an agent, and queue its task as the first prompt."""
    rows = context.get(TerminalServices).require_rows()
    if command.task.strip():
        loaded = await rows.reload_definitions()
        refusal = loaded.errors.get(command.agent)
        definition = loaded.tables.get(command.agent)
        if definition and definition.program and not refusal:
            refusal = await context.in_thread(abilities.explain_why_task_is_refused, definition, context.environ)
        if refusal:
            return build_refusal_result(TerminalRequestRefused("bad_agent", refusal))
    result = await _prepare_and_start_terminal(context, rows, command)
    if result.succeeded:
        context.get(TerminalServices).forget_interrupted_turn(result.row)
        key = make_terminal_agent_id(result.row)
        # The queued prompts were written for another conversation.
        if command.instead_of and key in context.core.fleet.queues:
            await context.run_command(SetPromptQueuePaused(key))
        if command.task.strip():
            await send_first_task(context, key, command.task)
    return result


async def _prepare_and_start_terminal(context: CommandContext, rows: RowManager, command: CreateRow) -> StartRowResult:
    """Start a terminal, first finding its past conversation and creating its worktree if requested."""
    home = context.home
    environ = context.environ
    past_env = None
    if command.past:
        complete = partial(
            validate_and_fill_resume_request,
            home,
            environ,
            rows.engine_info,
            command,
            rows.list_rows(),
        )
        completed = await context.in_thread(complete)
        if isinstance(completed, TerminalRequestRefused):
            return build_refusal_result(completed)
        try:
            past_env = await rows.capsules.require_conversation_environment(
                command.agent, command.past.id, completed.root, command.caller_pid
            )
        except RefusedError as error:
            return build_refusal_result(TerminalRequestRefused("capsule_spawn_failed", error.message))
        if completed.instead_of:
            return await switch_conversation(rows, completed, past_env)
        command = completed
        own = await context.in_thread(_find_terminal_to_restart, home, environ, command, rows.list_rows())
        if own:
            row = await rows.restarts.restart_agent(own.id, size=command.size, environ=past_env)
            if isinstance(row, TerminalRequestRefused):
                return build_refusal_result(row)
            return StartRowResult(succeeded=True, message=f"agent '{row.label}' is running again", row=row.id)
    if not command.worktree:
        return await start_terminal(context.core, rows, command, past_env)
    worktree = await context.in_thread(new_row.create_worktree, home, environ, command)
    if isinstance(worktree, TerminalRequestRefused):
        return build_refusal_result(worktree)
    log_warnings(context.core, (f"{worktree.path}: {error}" for error in worktree.errors))
    result = await start_terminal(context.core, rows, command.replace(root=worktree.path), past_env)
    return result.replace(worktree=worktree.path, base=worktree.base, warnings=(*worktree.errors, *result.warnings))


@command_handler(command_types.OpenShell, log=EventTopic.ROW)
async def _open_shell(context: CommandContext, command: command_types.OpenShell) -> StartRowResult:
    """Open a shell beside an agent or in a folder, or return one that is at its prompt there.

    `command.beside` is a terminal's key or an absolute path. If the agent works in a folder below its project's root,
    the shell starts there.
    """
    rows = await context.get(TerminalServices).require_rows_once_loaded()
    async with context.get(TerminalServices).opening_shell:  # or two requests could each open a shell
        row = rows.find_terminal(command.beside)
        if row:
            agent = get_roster(context.core.fleet).find_in_terminal(row.id)
            entered = agent.work_folder if agent else ""
            folder = entered if entered.startswith(f"{row.root}/") else row.folder
            wanted = NewTerminalSpec(row.label, row.root, folder=folder, beside=row.beside or row.id)
        elif command.beside.startswith("/"):
            folder = command.beside.rstrip("/") or "/"
            wanted = NewTerminalSpec(os.path.basename(folder), folder, beside=folder)
        else:
            return StartRowResult(
                succeeded=False, message="that agent is gone; no shell was opened", code="unknown_workspace"
            )
        for existing in rows.list_rows():
            if existing.beside == wanted.beside and await can_take_command(rows.screens, existing):
                return StartRowResult(succeeded=True, message="", row=existing.id)
        shell = await rows.create_terminal(wanted.replace(caller_pid=command.caller_pid, size=command.size))
    if isinstance(shell, TerminalRequestRefused):
        return build_refusal_result(shell)
    return StartRowResult(succeeded=True, message=f"opened a shell in {shell.cwd}", row=shell.id)


@command_handler(command_types.StopAgentTerminal, log=EventTopic.ROW)
async def _stop_agent_or_remove_terminal(
    context: CommandContext, command: command_types.StopAgentTerminal
) -> CommandOutcome:
    rows = context.get(TerminalServices).require_rows()
    row = rows.find_terminal(command.row)
    if row is None:
        return CommandOutcome.failure(f"there is no agent {command.row}; nothing was ended")
    if command.remove:
        ended: object = await rows.stop_and_remove_terminal(row.id)
    else:
        ended = await rows.stop_agent(row.id, ENDED_BY_USER)
    if isinstance(ended, TerminalRequestRefused):
        return CommandOutcome.failure(ended.message)
    context.get(TerminalServices).forget_interrupted_turn(command.row)
    status = "is removed" if command.remove else "has ended; it stays in the list"
    return CommandOutcome(succeeded=True, message=f"agent '{row.label}' {status}")


@command_handler(command_types.ResumeRow, log=EventTopic.ROW)
async def _resume_terminal(context: CommandContext, command: command_types.ResumeRow) -> CommandOutcome:
    rows = context.get(TerminalServices).require_rows()
    row = await rows.restarts.restart_agent(command.row, command.caller_pid, command.size, accepted=command.accepted)
    if isinstance(row, TerminalRequestRefused):
        return CommandOutcome.failure(row.message)
    return CommandOutcome(succeeded=True, message=f"agent '{row.label}' is running again")


@command_handler(command_types.GetResumeCommand, rescan=False)
async def _get_resume_command(
    context: CommandContext, command: command_types.GetResumeCommand
) -> command_types.ResumeCommandLine:
    return (
        await context.get(TerminalServices)
        .require_rows()
        .restarts.build_resume_command(command.row, command.caller_pid)
    )


@command_handler(command_types.ReadRemoteScreen)
async def _read_agent_screen_on_other_machine(
    context: CommandContext, command: command_types.ReadRemoteScreen
) -> command_types.RemoteAgentScreen:
    return await context.get(RemoteScreenClient).fetch_screen(context.core.fleet, command.handle, viewed=command.viewed)


@command_handler(command_types.ListBranches, rescan=False)
async def _list_branches(
    context: CommandContext, command: command_types.ListBranches
) -> command_types.BranchSuggestions:
    return await context.in_thread(new_row.list_branches, context.environ, command.folder)


@command_handler(command_types.ListShellWarnings, rescan=False)
async def _list_shell_warnings(context: CommandContext, command: command_types.ListShellWarnings) -> CommandOutcome:
    read_shell = context.get(CallerEnvironmentResolver).read_shell
    shell = await read_shell(command.caller_pid, command.folder, catalog.SHELL.key, preview=True)
    return CommandOutcome(succeeded=True, message=". ".join(shell.notes))


@command_handler(command_types.ListFolders, rescan=False)
async def _suggest_folders_for_new_agent(
    context: CommandContext, command: command_types.ListFolders
) -> command_types.FolderSuggestions:
    home = context.home
    environ = context.environ
    fleet = context.core.fleet
    login = None
    if context.origin.machine:
        login = await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid)

    def build_folder_suggestions() -> command_types.FolderSuggestions:
        # Some agents may be only on the caller's PATH.
        callers_env = login or processes.read_selected_env_vars(command.caller_pid, ["PATH"]) or {}
        callers_path = callers_env.get("PATH", "")
        path = f"{callers_path}:{environ.get('PATH', os.defpath)}"
        folders = new_row.list_folder_completions({**environ, "PATH": path}, fleet, command.prefix)
        return new_row.suggest_project_and_unused_worktrees(home, environ, fleet, folders, command.prefix)

    try:
        async with asyncio.timeout(new_row.LIST_SECS):
            return await context.in_thread(build_folder_suggestions)
    except TimeoutError:
        return command.build_failure(f"{command.prefix}: it could not be listed within {new_row.LIST_SECS:g} s")


def validate_and_fill_resume_request(
    home: CommHome,
    environ: Mapping[str, str],
    engine_info: agent_environment.EngineLocations,
    request: CreateRow,
    present: Iterable[Row],
) -> CreateRow | TerminalRequestRefused:
    """Validate a request to resume a conversation, and fill in its folder, account, arguments and mail address.

    Nothing is changed here, so that a refusal comes before any running agent is stopped.
    """
    past = request.past
    definition = catalog.get_agent_definition(request.agent)
    if past is None or not conversations.is_valid_conversation_id(past.id) or not past.folder.isprintable():
        return TerminalRequestRefused("no_conversation", "That is no conversation's id")
    if not conversations.can_resume_conversation(definition, past.folder, past.id):
        return TerminalRequestRefused("no_conversation", f"{definition.name} has deleted or archived this conversation")
    refused = start_checks.check_start_folder(request.root)
    if refused:
        return refused
    try:
        # A trial plan for a terminal that does not exist, to learn whether the agent could be started.
        row = Row(id="", slug="", label="", root=request.root, created=0, agent=request.agent, past=past)
        caller_env = environment_origin.resolve_agent_environment(home, environ, request.caller_pid)
        launch.plan_launch(home, row, agent_shell.read_for_terminal(home, caller_env, row), engine_info, resumes=False)
    except AgentUnavailable as unavailable:
        return TerminalRequestRefused("unsupported_agent_on_this_host", str(unavailable))
    accounts = {
        os.path.realpath(folder): name for name, folder in catalog.list_account_folders(definition, environ).items()
    }
    project = session_identity.find_project(home, {}, request.root)
    entries = registry.read_registry(home)
    handle = ""
    if not (request.worktree or request.shares_folder) and not isinstance(entries, registry.RegistryReadFailed):
        ended = start_checks.find_ended_terminal_of_project(present, project.root)
        if ended:  # it is removed in memory only, to free its handle
            registry.remove_row_entries(entries, ended.id, ended.agent_name, engine_info.host)
        # The session that began the conversation may have joined, and keeps its handle.
        handle = AddressOwnerLookup(home, environ, project).first_free_handle(
            entries, names.get_case_preserved_host_name(environ, home.procs), entries.entries_by_handle
        )
    root = spawning.resolve_folder_unless_project_root(project, request.root) or project.root
    rows_folder = os.path.dirname(paths.row_folder(environ, "x"))
    try:
        extra = conversations.read_last_used_extra_arguments(home, rows_folder, request.agent, past.id)
    except OSError as error:
        return TerminalRequestRefused(
            "no_conversation", f"Its arguments could not be read: {error.filename}: {error.strerror}"
        )
    account = accounts.get(past.folder, "")
    return request.replace(root=root, agent_name=handle, account=account, arguments=request.arguments or extra)


def _find_terminal_to_restart(
    home: CommHome, environ: Mapping[str, str], request: CreateRow, present: Iterable[Row]
) -> Row | None:
    """Return the terminal in which a conversation of a shared folder goes on, so that it gets its own inbox back."""
    past = request.past
    if past is None or past.fork or request.worktree:
        return None
    terminals = sharing.list_terminals_in(present, session_identity.find_project(home, {}, request.root).root)
    return sharing.find_ended_terminal_of_conversation(home, environ, terminals, request.agent, past.id)


async def switch_conversation(rows: RowManager, request: CreateRow, environ: Mapping[str, str]) -> StartRowResult:
    """Stop the agent in an existing terminal, and restart it in the past conversation that was requested.

    `request.instead_of` names the terminal.
    """
    row = await rows.stop_agent(request.instead_of, "another conversation was taken up")
    if not isinstance(row, TerminalRequestRefused):
        folder = "" if request.root == row.root else request.root
        changes = {"agent": request.agent, "account": request.account, "folder": folder, "command": (), "task": ""}
        changes |= {"arguments": request.arguments, "program": row.program if row.agent == request.agent else ""}
        refusal = await rows.change_launch_settings(row.id, past=request.past, **changes)
        row = refusal or await rows.restarts.restart_agent(row.id, size=request.size, environ=environ)
    if isinstance(row, TerminalRequestRefused):
        return StartRowResult(succeeded=False, message=row.message, code=row.code)
    return StartRowResult(succeeded=True, message=f"agent '{row.label}' switched to another conversation", row=row.id)
