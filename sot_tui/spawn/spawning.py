"""Starts (spawns) agent terminals, which the protocol calls rows or workspaces.

A terminal is named after its repository, not its task (NAM-01). A project root in use gets no other one (NAM-15). An
address that is still in the registry is not reused (NAM-17). A process that may not act as a session cannot start
terminals (SUB-12). If the registry is unreadable, the command fails before the daemon is asked to change anything.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.agents import arguments, catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.base import real_paths
from sot_tui.base.clock import format_timestamp, read_env_seconds
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import links, terminal_requests, topology
from sot_tui.client.terminal_requests import DaemonRequestSettings, TerminalRequestFailure
from sot_tui.comm import names, registry
from sot_tui.comm.registry import Registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.identity import handle_spelling, self_files, session_identity, user_check
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.identity.session_identity import Project, SessionIdentity
from sot_tui.spawn import first_task, start_defaults
lazy from sot_tui.comm.home import CommHome

START_TIMEOUT_VARIABLE = "SOT_COMM_SPAWN_CAPSULE_WAIT"
"""The environment variable that sets how long to wait for a new row to become ready."""
DEFAULT_START_SECS = 90.0
HANDLE_TAKEN_SUFFIX = "is the handle of another row"
"""The end of the error when a handle is taken, from the daemon and from `spawn` alike."""


class SpawnRequest(Record):
    """What the caller of `spawn` asks for. It has not been validated yet."""

    folder: str
    """The agent's working folder; empty for the root of the current project."""
    label: str = ""
    name: str = ""
    """The handle for the new agent; empty to derive one."""
    agent: str = catalog.DEFAULT.key
    task: str = ""
    account: str = ""
    endpoint: str = ""
    """The daemon that should run the agent; empty for the usual one."""
    arguments: tuple[str, ...] | None = None
    """Extra arguments for the agent. If None and the user is spawning, the project's remembered arguments are used."""


class TerminalCommandSuccess(Record):
    """The result of a `spawn`, `despawn` or `probe` command that succeeded."""

    message: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class TerminalCommandFailure(Record):
    """A spawn, despawn or probe that failed completely or in part. The message describes the resulting state."""

    message: str
    notes: tuple[str, ...] = ()
    started_message: str = ""
    """The message about the started agent, if only the delivery of its task failed."""
    undelivered_task: str = ""
    """The undelivered task, so that it can be printed."""


class _SpawnRefused(SotError):
    """The request is refused before anything is changed. The message is shown as it is."""


def spawn_agent(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, request: SpawnRequest
) -> TerminalCommandSuccess | TerminalCommandFailure:
    """Create a terminal for the project in a folder, and wait until it is ready.

    Raises UsageError if a timeout environment variable is invalid.

    The request is validated first. Then the daemon creates the terminal, the address is reserved in the registry, and
    the task is delivered. A failure's message says how far this got.
    """
    timeout = read_env_seconds(environ, START_TIMEOUT_VARIABLE, DEFAULT_START_SECS)
    notes: tuple[str, ...] = ()
    try:
        located = _locate_project(home, environ, context, request)
        project = located.project
        request = request.replace(folder=located.subfolder)
        snapshot = registry.read_registry(home)
        if isinstance(snapshot, registry.RegistryReadFailed):
            return TerminalCommandFailure("FAILED: the registry could not be read; nothing was spawned")
        daemon = terminal_requests.find_daemon(home, environ, context.host, context.name, request.endpoint)
        non_user_reason = user_check.explain_why_caller_is_not_user(home, environ, home.procs.pid())
        request, daemon = _resolve_agent_arguments(daemon, environ, project, request, from_user=not non_user_reason)
        ended = addresses_of_ended_agents(home, environ, snapshot, project)
        notes = daemon.notes

        def make_plan() -> SpawnPlan:
            owners = AddressOwnerLookup(home, environ, project)
            return _choose_address_and_label(daemon, context, snapshot, owners, request, ended)

        plan, row_id, warnings = _create_terminal(daemon, request, make_plan)
    except TerminalRequestFailure as failure:
        result = "whether a terminal was spawned is not known" if failure.outcome_unknown else "nothing was spawned"
        return TerminalCommandFailure(f"FAILED: {failure.message}; {result}", notes)
    except _SpawnRefused as refusal:
        return TerminalCommandFailure(refusal.message, notes)
    notes = (*daemon.notes, *(f"warning: {warning}" for warning in warnings))
    if request.task.strip() and not request.endpoint:
        notes += first_task.warn_of_unread_task(home, environ, request.agent, is_mail=bool(non_user_reason))
    if located.shares_registry:
        notes += preregister_agent_address(home, plan, row_id, request.agent)
    if context.name:
        registry.update_last_seen(home, context.name)
    return _deliver_task_when_agent_is_ready(
        daemon.replace(notes=notes), context, plan, row_id, request, non_user_reason=non_user_reason, timeout=timeout
    )


def _create_terminal(
    daemon: DaemonRequestSettings, request: SpawnRequest, make_plan: Callable[[], SpawnPlan]
) -> tuple[SpawnPlan, str, list[str]]:
    """Return the plan, the new terminal's id and any warnings. Plans again if a concurrent spawn takes the handle."""
    attempts_left = len(names.TIERS)  # one for each handle that can be derived for a project
    while True:
        plan = make_plan()
        attempts_left -= 1
        try:
            row_id, warnings = terminal_requests.create_terminal(daemon, _build_create_terminal_request(plan, request))
        except TerminalRequestFailure as failure:
            can_try_another_handle = failure.is_handle_taken and attempts_left > 0
            if not can_try_another_handle:
                raise
        else:
            return plan, row_id, warnings


def _deliver_task_when_agent_is_ready(
    daemon: DaemonRequestSettings,
    context: SessionIdentity,
    plan: SpawnPlan,
    row_id: str,
    request: SpawnRequest,
    *,
    non_user_reason: str,
    timeout: float,
) -> TerminalCommandSuccess | TerminalCommandFailure:
    """Wait until a new agent's terminal is ready, then give the agent its first task.

    The task is sent as a prompt, or as mail if `non_user_reason` says why this process does not count as the user.
    """
    notes = daemon.notes
    has_task = bool(request.task.strip()) and request.agent != catalog.SHELL.key
    if has_task and not non_user_reason:
        # The task is queued before the wait, so that Ctrl+C during the wait does not lose it. An error is ignored here,
        # because the same request is made again after the wait.
        with suppress(SotError):
            first_task.queue_task_as_prompt(daemon, row_id, request.task)
    message = f"Spawned @{plan.handle} (terminal {row_id}, '{plan.label}') at {plan.folder or plan.project.root}."
    is_ready = True
    try:
        terminal_requests.wait_until_terminal_ready(daemon, row_id, timeout)
    except TerminalRequestFailure as failure:
        is_ready = False
        cleanup_hint = f"it is not removed: comm-despawn.sh @{plan.handle} does that"
        message = f"FAILED: terminal {row_id} of @{plan.handle} was made, but {failure.message}; {cleanup_hint}"
    try:
        if has_task and non_user_reason:
            mail_timeout = timeout if is_ready else 0
            first_task.send_task_as_mail(daemon, context, plan.handle, request.task, non_user_reason, mail_timeout)
            notes += (f"note: the task was sent as a message from @{context.name}; only the user can give a prompt",)
        elif has_task:
            first_task.queue_task_as_prompt(daemon, row_id, request.task)
        elif request.task.strip():
            notes += ("note: a shell takes no prompt, so the task only describes it",)
    except SotError as error:
        undelivered = f"FAILED: its task was not delivered: {error.message}"
        if not is_ready:
            return TerminalCommandFailure(undelivered, (*notes, message), undelivered_task=request.task)
        return TerminalCommandFailure(undelivered, notes, started_message=message, undelivered_task=request.task)
    if not is_ready:
        return TerminalCommandFailure(message, notes)
    return TerminalCommandSuccess(message, notes)


def _resolve_agent_arguments(
    daemon: DaemonRequestSettings,
    environ: Mapping[str, str],
    project: Project,
    request: SpawnRequest,
    *,
    from_user: bool,
) -> tuple[SpawnRequest, DaemonRequestSettings]:
    """Validate the extra arguments for a new agent. Return the updated request and daemon target.

    If the user gave no arguments, those last used in this project are filled in, with a note for stderr.
    """
    is_local_agent = not request.endpoint and request.agent != catalog.SHELL.key
    may_use_remembered = from_user and is_local_agent
    if request.arguments is None and may_use_remembered:
        try:
            defaults = start_defaults.read_start_defaults(daemon.home, environ, project.root)
        except SotError as error:
            raise TerminalRequestFailure(f"{error.message} (or end the command with -- for no arguments)") from error
        remembered = defaults.arguments.get(request.agent)
        if remembered:
            note = f"note: using the remembered arguments {sanitize_line(' '.join(remembered))} (a bare -- clears them)"
            request = request.replace(arguments=remembered)
            daemon = daemon.replace(notes=(*daemon.notes, note))
    agent = catalog.get_agent_definition(request.agent)
    reason = arguments.find_agent_start_argument_error(agent, request.arguments or (), from_user=from_user)
    if reason:
        raise TerminalRequestFailure(reason)
    if request.arguments and not terminal_requests.supports_agent_arguments(daemon):
        raise TerminalRequestFailure("the running daemon is too old to pass arguments to an agent; restart it")
    return request, daemon


def addresses_of_ended_agents(
    home: CommHome, environ: Mapping[str, str], snapshot: Registry, project: Project
) -> set[str]:
    """Return a project's addresses whose agent ran outside the dashboard and has exited.

    New agents do not reuse these addresses.
    """
    session_links = handle_links.read_address_to_session_links(home, environ, snapshot.entries_by_handle)
    ended = [handle for handle, link in session_links.items() if link.gone]
    return {handle for handle in ended if (snapshot.entry(handle) or {}).get("root") == project.root}


def explain_missing_identity(script: str, context: SessionIdentity) -> str:
    """Return an error message if this process has no identity, and so may not control agent terminals; else ""."""
    if context.refusal:
        return f"{script}: {context.refusal}"
    if context.name:
        return ""
    return f"{script}: your sot-comm identity did not resolve, so no terminal is touched. Join first: sot-tui join"


def explain_why_cannot_start_or_stop(script: str, context: SessionIdentity) -> str:
    """Return why this process may not start or stop agent terminals; empty if it may.

    A process in an agent's terminal needs a messaging address to do so. One in a plain shell does not.
    """
    is_in_agent_terminal = bool(context.row) and not context.row.endswith(terminal_requests.SIDE_SHELL_SUFFIX)
    if context.refusal or is_in_agent_terminal:
        return explain_missing_identity(script, context)
    return ""


def explain_invalid_terminal_label(label: str, repo: str) -> str:
    """Return why a new agent terminal for the repository `repo` may not be named `label`; empty if it may.

    An empty label stands for the repository's name. A label that names a task is refused, because the terminal would
    not sort with the repository's other terminals (NAM-02).
    """
    if not label or names.slugify(label) == names.slugify(repo):
        return ""
    return f"REFUSING the label '{label}': a terminal is named after its repository ('{repo}'), never after its task"


def explain_unavailable_handle(snapshot: Registry, owners: AddressOwnerLookup, handle: str) -> str:
    """Return why a new agent may not use the address `handle`; empty if it may. A registered one is never reused."""
    if not handle:
        return "REFUSING: every possible address is held by another project; nothing was spawned"
    if other := owners.find_handle_sharing_inbox(snapshot, handle):
        return f"REFUSING: {handle_spelling.format_shared_inbox_error(handle, other)}; nothing was spawned"
    if snapshot.entry(handle) is None:
        return ""
    return f"REFUSING: @{handle} has a registry entry, and its owner may be alive; nothing was spawned"


class SpawnPlan(Record):
    """The validated project, address and label of a terminal that is about to be created."""

    project: Project
    host: str
    """The host name that the daemon declares."""
    label: str
    handle: str
    folder: str = ""
    """The agent's working folder, if that is not the project's root."""
    replaces_ended: bool = False
    """Whether the project has a terminal whose agent has ended, which the daemon removes first."""
    shares_folder: bool = False
    """Whether it starts beside the folder's other agents, which only the dashboard asks for."""


def resolve_folder_unless_project_root(project: Project, folder: str) -> str:
    """Return `folder` with its symlinks resolved, or "" if it is the project's root folder."""
    real = real_paths.realpath_with_on_disk_case(folder) if folder else ""
    return "" if real == project.folder else real


class _NewAgentProjectLocation(Record):
    """The project that a new agent will work in, as the machine that runs the agent sees it."""

    project: Project
    subfolder: str
    """The real path of the agent's working folder; empty if it is the project's root."""
    shares_registry: bool = True
    """Whether the agent will join this machine's registry."""


def _locate_project(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, request: SpawnRequest
) -> _NewAgentProjectLocation:
    """Validate a spawn request and find its project, before anything is changed."""
    if refused := explain_why_cannot_start_or_stop("comm-spawn.sh", context):
        raise _SpawnRefused(refused)
    daemon = None
    # A mistake in the request is reported before a missing daemon. `spawn_agent` looks for the daemon again later.
    with suppress(TerminalRequestFailure):
        daemon = terminal_requests.find_daemon(home, environ, context.host, context.name, request.endpoint)
    if daemon and daemon.endpoint.startswith("ssh:"):
        located = _locate_remote_project(daemon, environ, context, request.folder)
    elif os.path.isdir(os.path.realpath(request.folder)):
        project = session_identity.find_project(home, environ={}, cwd=os.path.realpath(request.folder))
        located = _NewAgentProjectLocation(project, resolve_folder_unless_project_root(project, request.folder))
    else:
        raise _SpawnRefused(f"comm-spawn.sh: {request.folder} is not a folder; nothing was spawned")
    if error := explain_invalid_terminal_label(request.label, located.project.repo):
        raise _SpawnRefused(f"comm-spawn.sh: {error}; say the task with --task")
    return located


def _locate_remote_project(
    daemon: DaemonRequestSettings, environ: Mapping[str, str], context: SessionIdentity, typed: str
) -> _NewAgentProjectLocation:
    """Ask the daemon on another machine to validate a folder and find its project. The local disk is not consulted."""
    # Only the other machine knows its own home folder.
    folder = typed if typed.startswith("~") else os.path.abspath(typed)
    described = terminal_requests.query_project_for_folder(daemon, folder)
    if described is None:
        # The daemon cannot be asked, so take the folder for a project's root. It is validated when the row is created.
        described = terminal_requests.RemoteProject(folder, os.path.basename(folder), "", daemon.home.path)
    machines = topology.read_topology(environ, daemon.home.disk)
    is_linked = links.find_hub_link_endpoint(machines, context.host.lower()) is not None
    # Two machines can use the same path for different folders. So the registry counts as shared only if this machine
    # needs no link for its mail, and can see the project's folder too.
    may_share_home = not is_linked and described.comm_home == daemon.home.path
    shares_registry = may_share_home and os.path.isdir(described.root)
    project = session_identity.Project(described.root, described.root, described.repo)
    return _NewAgentProjectLocation(project, described.subfolder, shares_registry)


def _choose_address_and_label(
    daemon: DaemonRequestSettings,
    context: SessionIdentity,
    snapshot: Registry,
    owners: AddressOwnerLookup,
    request: SpawnRequest,
    ended: set[str],
) -> SpawnPlan:
    """Choose a new agent terminal's address and label, or fail if they clash with other terminals or the registry."""
    project = owners.project
    host = terminal_requests.query_daemon_host_name(daemon)
    existing_rows = terminal_requests.list_terminals(daemon)
    # Any running terminal of the project refuses the spawn. If all have ended, the daemon replaces the first.
    in_folder = (row for row in existing_rows if project.folder in {row.root, os.path.realpath(row.root)})
    existing = min(in_folder, key=lambda row: (row.phase in terminal_requests.ENDED_PHASES, row.label), default=None)
    if existing and existing.phase not in terminal_requests.ENDED_PHASES:
        occupied = explain_occupied_folder(project.root, existing.label, existing.id, existing.handle)
        raise _SpawnRefused(f"sot-tui spawn: {occupied}")
    if existing:
        existing_rows.remove(existing)
        # The daemon is about to remove the ended terminal, which frees its address. Drop its entries from our copy of
        # the registry, so that the new agent can have that address. The file is not changed.
        registry.remove_row_entries(snapshot, existing.id, existing.handle, host)
    # An agent on this machine gets the address that it would derive itself, from the raw host name.
    raw_host = context.handle_host if host.lower() == context.host.lower() else host
    handles_of_rows = {row.handle for row in existing_rows}
    unavailable = {context.name, *ended, *handles_of_rows}
    handle = request.name or owners.first_free_handle(snapshot, raw_host, exclude=unavailable)
    if error := explain_unavailable_handle(snapshot, owners, handle):
        hint = f"If it is an orphan: comm-leave.sh --name {handle}" if handle else "Give one with --name"
        raise _SpawnRefused(f"comm-spawn.sh: {error}. {hint}")
    if handle in handles_of_rows:
        raise _SpawnRefused(f"comm-spawn.sh: REFUSING: @{handle} {HANDLE_TAKEN_SUFFIX}; nothing was spawned")
    return SpawnPlan(
        project, host, request.label or project.repo, handle, request.folder, replaces_ended=bool(existing)
    )


def _build_create_terminal_request(plan: SpawnPlan, request: SpawnRequest) -> dict[str, Any]:
    """Build the `workspace.create` request, with its fields in protocol order."""
    fields: dict[str, Any] = {
        "label": plan.label,
        "project_root": plan.project.root,
        "autostart_claude": request.agent == catalog.DEFAULT.key,
        "agent": request.agent,
        "agent_name": plan.handle,
        "task": request.task,
    }
    if request.account:
        fields["account"] = request.account
    if plan.folder:
        fields["folder"] = plan.folder
    if request.arguments is not None:  # an empty list clears the remembered arguments
        fields["arguments"] = list(request.arguments)
    if plan.replaces_ended:
        fields["replace_ended"] = True
    fields["boot"] = True
    return fields


def explain_occupied_folder(root: str, label: str, row: str, handle: str) -> str:
    """Return the error for a project that already has an agent, with the other ways to get a second one."""
    handle_suffix = f", @{handle}" if handle else ""
    return (
        f"{root} already has the agent '{label}' (terminal {row}{handle_suffix}). "
        "For a second agent: sot-tui worktree-new NAME. "
        f"For a second opinion: sot-tui review @{handle or row}. "
        "To hand the work over: U in the dashboard"
    )


def preregister_agent_address(home: CommHome, plan: SpawnPlan, row: str, agent: str) -> tuple[str, ...]:
    """Reserve a new agent's address by adding its registry entry in advance. An existing entry is left alone.

    `last_seen` stays empty, so the agent does not count as running until it or its daemon updates the entry.

    Returns warnings for stderr.
    """
    if agent == catalog.SHELL.key:
        return ()
    self_files.record_owning_project(home, os.environ, plan.handle, plan.project.root)

    def add_entry_if_address_is_free(snapshot: Registry) -> bool:
        # The agent is already running, and may have joined first.
        if snapshot.entry(plan.handle) is not None:
            return False
        if handle_spelling.find_handles_sharing_inbox(home, plan.handle, snapshot.entries_by_handle):
            return False
        snapshot.entries_by_handle[plan.handle] = {
            "host": plan.host,
            "workspace_id": row,
            "repo": plan.project.repo,
            "root": plan.project.root,
            "expertise": [],
            "status": "spawning",
            "joined": format_timestamp(home.clock.now()),
            "last_seen": "",
        }
        return True

    written = registry.update_registry(home, add_entry_if_address_is_free, RegistryLockTimeout.RULED)
    if isinstance(written, registry.RegistryWriteFailed):
        return (written.message,)
    return ()
