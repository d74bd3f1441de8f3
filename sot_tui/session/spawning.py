"""Starts (spawns) agent terminals, which the protocol calls rows or workspaces.

A terminal is named after its repository, not its task (NAM-01). A project root has at most one terminal (NAM-15). An
address that is still in the registry is not reused (NAM-17). A process that may not act as a session cannot start
terminals (SUB-12). If the registry is unreadable, the command fails before the daemon is asked to change anything.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import arguments, catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.base import real_paths
from sot_tui.base.clock import format_timestamp, read_env_seconds
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line
from sot_tui.comm import names, registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.session import first_task, handle_spelling, identity, rows, self_files, start_defaults, user_check
from sot_tui.session.handle_owners import AddressOwnerLookup, is_inbox_non_empty
from sot_tui.session.rows import DaemonRequestSettings, TerminalRequestFailure
from sot_tui.wire import links, topology

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

    from sot_tui.comm.home import CommHome
    from sot_tui.comm.registry import Registry
    from sot_tui.session.identity import Project, SessionIdentity

START_TIMEOUT_VARIABLE = "SOT_COMM_SPAWN_CAPSULE_WAIT"
"""The environment variable that sets how long to wait for a new row to become ready."""
DEFAULT_START_SECS = 90.0
HANDLE_TAKEN_SUFFIX = "is the handle of another row"
"""The end of the daemon's error when a handle is taken. Released clients test it, so it must not change."""


class SpawnRequest(NamedTuple):
    folder: str
    """The agent's working folder; empty for the root of the current project."""
    label: str = ""
    name: str = ""
    """The handle for the new agent; empty to derive one."""
    agent: str = catalog.DEFAULT.key
    task: str = ""
    account: str = ""
    endpoint: str = ""
    arguments: tuple[str, ...] | None = None
    """Extra arguments for the agent. If None and the user is spawning, the project's remembered arguments are used."""


class TerminalCommandSuccess(NamedTuple):
    """The result of a `spawn`, `despawn` or `probe` command that succeeded."""

    message: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class TerminalCommandFailure(NamedTuple):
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
    """Create an agent terminal (row) for the project in a folder, and wait until it is ready.

    Raises UsageError if a timeout environment variable is invalid.
    """
    timeout = read_env_seconds(environ, START_TIMEOUT_VARIABLE, DEFAULT_START_SECS)
    notes: tuple[str, ...] = ()
    try:
        located = _locate_project(home, environ, context, request)
        project, request = located.project, request._replace(folder=located.subfolder)
        snapshot = registry.read_registry(home)
        if isinstance(snapshot, registry.RegistryReadFailed):
            return TerminalCommandFailure("FAILED: the registry could not be read; nothing was spawned")
        daemon = rows.find_daemon(home, environ, context, request.endpoint)
        non_user_reason = user_check.explain_why_caller_is_not_user(home, environ, home.procs.pid())
        request, daemon = _resolve_agent_arguments(daemon, environ, project, request, from_user=not non_user_reason)
        notes, ended = daemon.notes, addresses_of_ended_agents(home, environ, snapshot, project)
        plan, row_id, warnings = _create_terminal(
            daemon,
            request,
            lambda: _choose_address_and_label(
                daemon, context, snapshot, AddressOwnerLookup(home, environ, project), request, ended
            ),
        )
    except TerminalRequestFailure as failure:
        result = "whether a terminal was spawned is not known" if failure.outcome_unknown else "nothing was spawned"
        return TerminalCommandFailure(f"FAILED: {failure.message}; {result}", notes)
    except _SpawnRefused as refusal:
        return TerminalCommandFailure(refusal.message, notes)
    notes = (
        *daemon.notes,
        *(f"warning: {warning}" for warning in warnings),
        *(preregister_agent_address(home, plan, row_id, request.agent) if located.shares_registry else ()),
    )
    if context.name:
        registry.update_last_seen(home, context.name)
    return _deliver_task_when_agent_is_ready(
        daemon._replace(notes=notes), context, plan, row_id, request, non_user_reason=non_user_reason, timeout=timeout
    )


def _create_terminal(
    daemon: DaemonRequestSettings, request: SpawnRequest, make_plan: Callable[[], SpawnPlan]
) -> tuple[SpawnPlan, str, list[str]]:
    """Return the plan, the new terminal's id and any warnings. Plans again if a concurrent spawn takes the handle."""
    attempts_left = len(names.TIERS)
    while True:
        plan, attempts_left = make_plan(), attempts_left - 1
        try:
            return plan, *rows.create_terminal(daemon, _build_create_terminal_request(plan, request))
        except TerminalRequestFailure as failure:
            if not (attempts_left and failure.is_handle_taken):
                raise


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
        with suppress(SotError):  # queued early, so that Ctrl+C during the wait loses nothing; repeated below
            first_task.queue_task_as_prompt(daemon, row_id, request.task)
    message = f"Spawned @{plan.handle} (terminal {row_id}, '{plan.label}') at {plan.folder or plan.project.root}."
    not_ready = False
    try:
        rows.wait_until_terminal_ready(daemon, row_id, timeout)
    except TerminalRequestFailure as failure:
        not_ready = True
        cleanup_hint = f"it is not removed: comm-despawn.sh @{plan.handle} does that"
        message = f"FAILED: terminal {row_id} of @{plan.handle} was made, but {failure.message}; {cleanup_hint}"
    try:
        if has_task and non_user_reason:
            first_task.send_task_as_mail(
                daemon, context, plan.handle, request.task, non_user_reason, 0 if not_ready else timeout
            )
            notes += (f"note: the task was sent as a message from @{context.name}; only the user can give a prompt",)
        elif has_task:
            first_task.queue_task_as_prompt(daemon, row_id, request.task)
        elif request.task.strip():
            notes += ("note: a shell takes no prompt, so the task only describes it",)
    except SotError as error:
        undelivered = f"FAILED: its task was not delivered: {error.message}"
        return TerminalCommandFailure(
            undelivered, (*notes, message) if not_ready else notes, "" if not_ready else message, request.task
        )
    return (TerminalCommandFailure if not_ready else TerminalCommandSuccess)(message, notes)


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
    if request.arguments is None and from_user and not request.endpoint and request.agent != catalog.SHELL.key:
        try:
            remembered = start_defaults.read_start_defaults(daemon.home, environ, project.root).arguments.get(
                request.agent
            )
        except SotError as error:
            raise TerminalRequestFailure(f"{error.message} (or end the command with -- for no arguments)") from error
        if remembered:
            note = f"note: using the remembered arguments {sanitize_line(' '.join(remembered))} (a bare -- clears them)"
            request, daemon = request._replace(arguments=remembered), daemon._replace(notes=(*daemon.notes, note))
    if reason := arguments.find_agent_start_argument_error(
        catalog.get_agent_definition(request.agent), request.arguments or (), from_user=from_user
    ):
        raise TerminalRequestFailure(reason)
    if request.arguments and not rows.supports_agent_arguments(daemon):
        raise TerminalRequestFailure("the running daemon is too old to pass arguments to an agent; restart it")
    return request, daemon


def addresses_of_ended_agents(
    home: CommHome, environ: Mapping[str, str], snapshot: Registry, project: Project
) -> set[str]:
    """Return a project's addresses whose agent ran outside the dashboard and has exited.

    New agents do not reuse these addresses.
    """
    links = handle_links.read_address_to_session_links(home, environ, snapshot.entries_by_handle)
    return {
        name for name, link in links.items() if link.gone and (snapshot.entry(name) or {}).get("root") == project.root
    }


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
    needs_handle = context.row and not context.row.endswith(rows.SIDE_SHELL_SUFFIX)
    return explain_missing_identity(script, context) if context.refusal or needs_handle else ""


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


class SpawnPlan(NamedTuple):
    """The validated project, address and label of an agent terminal (row) that is about to be created."""

    project: Project
    host: str
    """The host name that the daemon declares."""
    label: str
    handle: str
    folder: str = ""
    """The agent's working folder, if that is not the project's root."""
    replaces_ended: bool = False


def resolve_folder_unless_project_root(project: Project, folder: str) -> str:
    """Return `folder` with its symlinks resolved, or "" if it is the project's root folder."""
    real = real_paths.realpath_with_on_disk_case(folder) if folder else ""
    return "" if real == project.folder else real


class _NewAgentProjectLocation(NamedTuple):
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
    with suppress(TerminalRequestFailure):  # reported after the request's own mistakes
        daemon = rows.find_daemon(home, environ, context, request.endpoint)
    if daemon and daemon.endpoint.startswith("ssh:"):
        located = _locate_remote_project(daemon, environ, context, request.folder)
    elif os.path.isdir(folder := os.path.realpath(request.folder)):
        project = identity.find_project(home, {}, folder)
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
    folder = typed if typed.startswith("~") else os.path.abspath(typed)
    described = rows.query_project_for_folder(daemon, folder)
    if described is None:  # a daemon that cannot be asked still judges the folder when it creates the row
        described = rows.RemoteProject(folder, os.path.basename(folder), "", daemon.home.path)
    is_linked = (
        links.find_hub_link_endpoint(topology.read_topology(environ, daemon.home.disk), context.host.lower())
        is not None
    )
    shares_registry = not is_linked and described.comm_home == daemon.home.path and os.path.isdir(described.root)
    project = identity.Project(described.root, described.root, described.repo)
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
    host = rows.query_daemon_host_name(daemon)
    existing_rows = rows.list_terminals(daemon)
    existing = next((row for row in existing_rows if project.folder in {row.root, os.path.realpath(row.root)}), None)
    if existing and existing.phase not in rows.ENDED_PHASES:
        occupied = explain_occupied_folder(project.root, existing.label, existing.id, existing.handle)
        raise _SpawnRefused(f"sot-tui spawn: {occupied}")
    if existing:
        existing_rows.remove(existing)
        # Only in our copy: the daemon is about to remove the row.
        registry.remove_row_entries(snapshot, existing.id, existing.handle, host)
    raw_host = context.handle_host if host.lower() == context.host.lower() else host
    handle = request.name or owners.first_free_handle(
        snapshot, raw_host, exclude={context.name, *ended, *(row.handle for row in existing_rows)}
    )
    if error := explain_unavailable_handle(snapshot, owners, handle):
        hint = f"If it is an orphan: comm-leave.sh --name {handle}" if handle else "Give one with --name"
        raise _SpawnRefused(f"comm-spawn.sh: {error}. {hint}")
    if any(row.handle == handle for row in existing_rows):
        raise _SpawnRefused(f"comm-spawn.sh: REFUSING: @{handle} {HANDLE_TAKEN_SUFFIX}; nothing was spawned")
    return SpawnPlan(project, host, request.label or project.repo, handle, request.folder, bool(existing))


def _build_create_terminal_request(plan: SpawnPlan, request: SpawnRequest) -> dict[str, Any]:
    """Build the `workspace.create` request, with its fields in protocol order."""
    return {
        "label": plan.label,
        "project_root": plan.project.root,
        "autostart_claude": request.agent == catalog.DEFAULT.key,
        "agent": request.agent,
        "agent_name": plan.handle,
        "task": request.task,
        **({"account": request.account} if request.account else {}),
        **({"folder": plan.folder} if plan.folder else {}),
        **({"arguments": list(request.arguments)} if request.arguments is not None else {}),
        **({"replace_ended": True} if plan.replaces_ended else {}),
        "boot": True,
    }


def explain_occupied_folder(root: str, label: str, row: str, handle: str) -> str:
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
    """
    if agent == "none":
        return ()
    before = registry.read_registry(home)
    last_owner = (
        ""
        if isinstance(before, registry.RegistryReadFailed)
        else self_files.find_last_owning_project(home, os.environ, before, plan.handle)
    )
    inherits = last_owner not in {"", plan.project.root} and is_inbox_non_empty(home, plan.handle)
    warnings = (
        (f"WARNING — @{plan.handle} was held by {last_owner}; this terminal gets the mail that was left",)
        if inherits
        else ()
    )
    self_files.record_owning_project(home, os.environ, plan.handle, plan.project.root)

    def add_entry_if_address_is_free(snapshot: Registry) -> bool:
        if snapshot.entry(plan.handle) is not None or handle_spelling.find_handles_sharing_inbox(
            home, plan.handle, snapshot.entries_by_handle
        ):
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
    return (*warnings, written.message) if isinstance(written, registry.RegistryWriteFailed) else warnings
