"""Plans a new terminal: names it after its project and picks a free mail address.

The naming rules are in `spawn.spawning` (NAM-02, NAM-17). A label that reads like a task is refused, and so is an
address that is already in the registry. A shell or a plain command gets no address and is not announced, because it
counts as an agent session only once a program in it registers. These functions read the disk and the registry, so call
them in a thread.
"""

import os
import time
from collections.abc import Iterable, Mapping, Sequence

from sot_tui.agents import arguments, catalog, custom_agents, permission_modes
from sot_tui.agents.definition import expand_home
from sot_tui.base import real_paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import SotError
from sot_tui.base.paths import split_worktree_path
from sot_tui.comm import names, registry
from sot_tui.command_types.terminals import (
    FOLDERS_LIMIT,
    NAME_TAKEN,
    NO_BASE,
    BranchSuggestions,
    CreateRow,
    FolderSuggestions,
)
from sot_tui.engine.terminals import launch, sharing, start_checks
from sot_tui.engine.terminals.environment import agent_accounts
from sot_tui.engine.terminals.row import NewTerminalSpec, Row, TerminalRequestRefused
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import describe_how_program_ended
from sot_tui.git import new_worktree, worktrees
from sot_tui.git.branches import start_point
from sot_tui.identity import session_identity
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.spawn import spawning, start_defaults
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet

MAX_RECENT_PROJECTS = 12
LIST_SECS = 2.0
"""Timeout for listing a folder, so that a hanging file server does not block the user's typing."""
TASK_CHARS = 200
"""Maximum length of the task summary stored with the row. The full text is sent as a prompt."""


def convert_command_to_agent_request(
    home: CommHome, environ: Mapping[str, str], request: CreateRow
) -> tuple[CreateRow, str]:
    """Convert a request to run a command such as `claude --model opus` into a request to start that agent.

    Returns the new request and the program as typed. For any other command, returns the original request and "".
    """
    if request.agent != catalog.SHELL.key or not request.command:
        return request, ""
    tables = custom_agents.load_agent_definitions(home.disk, environ).tables
    definition = arguments.find_interactive_agent_in_command(request.command, tables)
    if definition is None:
        return request, ""
    return request.replace(agent=definition.key, command=(), arguments=request.command[1:]), request.command[0]


def plan_new_terminal(
    home: CommHome, environ: Mapping[str, str], request: CreateRow, present: Sequence[Row] = ()
) -> spawning.SpawnPlan | TerminalRequestRefused:
    """Choose the project, label and mail address for a new agent terminal, or return the first reason to refuse it."""
    folder = expand_home(request.root.strip(), environ)
    refused = start_checks.check_start_folder(folder)
    if refused:
        return refused
    project = session_identity.find_project(home, {}, folder)
    error = spawning.explain_invalid_terminal_label(request.label, project.repo)
    if error:
        return TerminalRequestRefused("task_named_label", f"{error}; say the task as the first task")
    label = request.label or project.repo
    host = names.get_configured_host_name(environ, home.procs)
    subfolder = spawning.resolve_folder_unless_project_root(project, folder)
    shares_folder = request.shares_folder and sharing.can_be_shared(project.folder)
    # A shell gets no address. In a shared folder it does, or an agent started in it would take the first agent's.
    if request.agent == "none" and not (request.agent_name or shares_folder):
        return spawning.SpawnPlan(project, host, label, "", subfolder)
    entries = registry.read_registry(home)
    if isinstance(entries, registry.RegistryReadFailed):
        return TerminalRequestRefused("registry_unread", "FAILED: the registry could not be read; nothing was spawned")
    ended = start_checks.find_ended_terminal_of_project(present, project.root)
    if ended:
        # That row will be removed, so its address counts as free. This changes only our copy of the registry.
        registry.remove_row_entries(entries, ended.id, ended.agent_name, host)
    owners = AddressOwnerLookup(home, environ, project)
    raw_host = names.get_case_preserved_host_name(environ, home.procs)
    if shares_folder:
        label, free_handle = sharing.choose_label_and_address(home, owners, entries, present, raw_host)
    else:
        ended_handles = spawning.addresses_of_ended_agents(home, environ, entries, project)
        free_handle = owners.first_free_handle(entries, raw_host, ended_handles)
    handle = request.agent_name or free_handle
    error = spawning.explain_unavailable_handle(entries, owners, handle)
    if error:
        return TerminalRequestRefused("handle_in_use", f"{error}. If it is an orphan: remove it in the dashboard")
    return spawning.SpawnPlan(project, host, label, handle, subfolder, shares_folder=shares_folder)


def create_worktree(
    home: CommHome, environ: Mapping[str, str], request: CreateRow, stack_on: str = ""
) -> new_worktree.NewWorktree | TerminalRequestRefused:
    """Create the requested git worktree. The returned path includes the requested subfolder, if it exists there."""
    folder = expand_home(request.root.strip(), environ)
    refused = start_checks.check_folder_path_valid(folder)
    if refused:
        return refused
    subfolder = real_paths.realpath_with_on_disk_case(folder).removeprefix(
        session_identity.find_project(home, {}, folder).folder
    )
    try:
        added = new_worktree.create_worktree(folder, request.worktree, request.base, stack_on=stack_on)
    except SotError as error:
        causes = {new_worktree.NameTakenError: NAME_TAKEN, start_point.NoBaseError: NO_BASE}
        cause = next((cause for kind, cause in causes.items() if isinstance(error, kind)), "")
        return TerminalRequestRefused("no_worktree", error.message, cause=cause)
    return added._replace(path=added.path + subfolder) if os.path.isdir(added.path + subfolder) else added


def list_branches(environ: Mapping[str, str], typed_folder: str) -> BranchSuggestions:
    """Return the base branches to offer for a new worktree of the project in a folder."""
    folder = expand_home(typed_folder.strip(), environ)
    refused = start_checks.check_folder_path_valid(folder)
    if refused:
        return BranchSuggestions(error=refused.message)
    try:
        return BranchSuggestions(*start_point.list_base_choices(folder))
    except SotError as error:
        return BranchSuggestions(error=error.message)


def build_terminal_spec(planned: spawning.SpawnPlan, request: CreateRow) -> NewTerminalSpec:
    return NewTerminalSpec(
        label=planned.label,
        root=planned.project.root,
        agent=request.agent,
        agent_name=planned.handle,
        task=request.task.strip().split("\n", 1)[0][:TASK_CHARS],
        title=request.title[:TASK_CHARS],
        account=request.account,
        command=request.command,
        folder=planned.folder,
        caller_pid=request.caller_pid,
        size=request.size,
        past=request.past,
        arguments=permission_modes.apply_start_mode(
            catalog.get_agent_definition(request.agent), request.arguments, request.mode
        ),
        replaces_ended=True,
        shares_folder=planned.shares_folder,
    )


def list_folder_completions(environ: Mapping[str, str], fleet: Fleet, prefix: str) -> FolderSuggestions:
    """Return the choices for the form that starts an agent: completions of a typed path, accounts and agents.

    Recent projects that have no terminal are included too.
    """
    typed = expand_home(prefix.strip(), environ)
    result = FolderSuggestions(
        (),
        tuple(_list_recent_unoccupied_projects(fleet)),
        tuple(name for name, _ in agent_accounts.list_accounts(environ)),
    )
    result = result.replace(
        agents=launch.list_available_agents(custom_agents.load_agent_definitions(Disk(), environ), environ)
    )
    if not typed.startswith("/"):
        return result.replace(error="a folder is named by its whole path: it begins with / or ~" if typed else "")
    parent, _, name_prefix = typed.rpartition("/")
    try:
        matches = sorted(_list_subfolders_with_prefix(parent or "/", name_prefix), key=str.lower)
    except OSError as error:
        return result.replace(error=f"{parent or '/'}: {error.strerror}")
    return result.replace(names=tuple(f"{parent}/{name}" for name in matches[:FOLDERS_LIMIT]))


def suggest_project_and_unused_worktrees(
    home: CommHome, environ: Mapping[str, str], fleet: Fleet, result: FolderSuggestions, prefix: str
) -> FolderSuggestions:
    """Add the typed folder's project, and its worktrees that have no agent, to the folder completions.

    Runs on each key press, so it never calls git.
    """
    folder = expand_home(prefix.strip(), environ)
    if start_checks.check_folder_path_valid(folder):
        return result
    project = session_identity.find_project(home, {}, folder)
    result = result.replace(project=project.root, in_git=os.path.lexists(f"{project.folder}/.git"))
    result = result.replace(can_share=sharing.can_be_shared(project.folder))
    taken = _find_folders_with_running_agent(fleet)
    unused = [
        path
        for path in worktrees.list_created_worktrees(project.folder)
        if path.isprintable() and os.path.realpath(path) not in taken
    ]
    result = result.replace(recent=tuple(dict.fromkeys((*result.recent, *unused[:FOLDERS_LIMIT]))))
    try:
        defaults = start_defaults.read_start_defaults(home, environ, project.root)
    except SotError as error:
        return result.replace(error=error.message)
    result = result.replace(prefers_worktree=defaults.worktree and not split_worktree_path(project.root)[0])
    result = result.replace(prefers_sandbox=defaults.sandbox)
    return result.replace(last_agent=defaults.agent, arguments=tuple(defaults.arguments.items()))


def _list_subfolders_with_prefix(parent: str, prefix: str) -> Iterable[str]:
    """Yield the names of the subfolders of `parent` that start with `prefix`, ignoring case.

    Hidden folders are included only if `prefix` starts with a dot.
    """
    deadline = time.monotonic() + LIST_SECS
    with os.scandir(parent) as entries:
        for entry in entries:
            if time.monotonic() > deadline:
                raise TimeoutError(0, "too many files to list; type the whole name")
            name = entry.name
            matches = name.lower().startswith(prefix.lower()) and (prefix.startswith(".") or not name.startswith("."))
            if matches and name.isprintable() and entry.is_dir():
                yield name


def _find_folders_with_running_agent(fleet: Fleet) -> set[str]:
    return {
        os.path.realpath(row.root)
        for row in fleet.rows.values()
        if not row.beside and not describe_how_program_ended(row)
    }


def _list_recent_unoccupied_projects(fleet: Fleet) -> Iterable[str]:
    taken = _find_folders_with_running_agent(fleet)
    registered = (agent for agent in get_roster(fleet) if agent.is_registered and not agent.is_user)
    roots = dict.fromkeys(
        agent.root
        for agent in sorted(registered, key=lambda agent: agent.entry.last_seen, reverse=True)
        if agent.host.lower() == fleet.host.lower() and agent.root.startswith("/") and agent.root.isprintable()
    )
    existing = [
        root
        # Only the newest are checked on disk, with room for some that are gone or taken.
        for root in list(roots)[: MAX_RECENT_PROJECTS * 3]
        if os.path.realpath(root) not in taken and os.path.isdir(root)
    ]
    return existing[:MAX_RECENT_PROJECTS]
