"""Spawns a row for a project, and despawns one.

A row is named after its repository, not its task (NAM-01). A root has at most one workspace (NAM-15), and a handle that
is still in the registry is not reused (NAM-17). A process whose identity was refused cannot start or stop rows
(SUB-12). If the registry is unreadable, both operations fail before the daemon is asked to change anything.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import arguments, catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.base import typed_values
from sot_tui.base.clock import seconds_said, stamp
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible
from sot_tui.comm import names, registry
from sot_tui.comm.registry_lock import Wait
from sot_tui.session import first_task, identity, identity_slots, person, rows, start_defaults
from sot_tui.session.handle_owners import Holders, has_mail
from sot_tui.session.rows import Daemon, NotDone, Row

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.comm.registry import Registry
    from sot_tui.session.identity import Context, Project

START_WAIT = "SOT_COMM_SPAWN_CAPSULE_WAIT"
"""The environment variable that sets how long to wait for a new row to become ready."""
START_SECS = 90.0
PROMISED = "is the handle of another row"
"""The end of the daemon's error when a derived handle is taken. The next handle is then tried."""


class Wish(NamedTuple):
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


class Done(NamedTuple):
    """A successful spawn, despawn or probe."""

    sentence: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class Failed(NamedTuple):
    """A spawn, despawn or probe that failed completely or in part. The message describes the resulting state."""

    sentence: str
    notes: tuple[str, ...] = ()
    started: str = ""
    """The message about the started agent, if only the delivery of its task failed."""
    lost_task: str = ""
    """The undelivered task, so that it can be printed."""


def spawn(home: Home, environ: Mapping[str, str], context: Context, request: Wish) -> Done | Failed:
    """Create a row for the project in a folder, and wait until it is ready.

    Raises UsageError if a timeout environment variable is invalid.
    """
    timeout = seconds_said(environ, START_WAIT, START_SECS)
    project = _project(home, context, request)
    if isinstance(project, Failed):
        return project
    snapshot = registry.read(home)
    if isinstance(snapshot, registry.Unread):
        return Failed("FAILED: the registry could not be read; nothing was spawned")
    daemon = rows.daemon_of(home, environ, context, request.endpoint)
    if isinstance(daemon, NotDone):
        return _not_spawned(daemon)
    non_user_reason = person.why_not(home, environ, home.procs.pid())
    with_arguments = _with_arguments(daemon, environ, project, request, from_user=not non_user_reason)
    if isinstance(with_arguments, Failed):
        return with_arguments
    request, daemon = with_arguments
    ended = ended_handles(home, environ, snapshot, project)
    attempts_left = len(names.TIERS)  # a concurrent spawn may take a handle first
    while True:
        attempts_left -= 1
        plan = _planned(daemon, context, snapshot, Holders(home, environ, project), request, ended)
        if not isinstance(plan, Plan):
            return plan._replace(notes=daemon.notes)
        row_id = rows.create(daemon, _request(plan, request))
        if not attempts_left or not isinstance(row_id, NotDone) or not row_id.why.endswith(PROMISED):
            break
    if isinstance(row_id, NotDone):
        return _not_spawned(row_id, daemon.notes)
    notes = (*daemon.notes, *announce(home, plan, row_id, request.agent))
    if context.name:
        registry.touch(home, context.name)
    return _start_with_task(
        daemon._replace(notes=notes), context, plan, row_id, request, not_user=non_user_reason, seconds=timeout
    )


def _start_with_task(
    daemon: Daemon, context: Context, plan: Plan, row_id: str, request: Wish, *, not_user: str, seconds: float
) -> Done | Failed:
    """Wait for a new row and deliver its task. `non_user_reason` is set if this process may not send prompts."""
    notes = daemon.notes
    has_task = bool(request.task.strip()) and request.agent != catalog.SHELL.key
    if has_task and not not_user:
        with suppress(SotError):  # queued early, so that Ctrl+C during the wait loses nothing; repeated below
            first_task.queue_prompt(daemon, row_id, request.task)
    not_ready = rows.until_ready(daemon, row_id, seconds)
    message = f"Spawned @{plan.handle} (row {row_id}, '{plan.label}') at {plan.folder or plan.project.root}."
    if not_ready:
        cleanup_hint = f"it is not removed: comm-despawn.sh @{plan.handle} does that"
        message = f"FAILED: row {row_id} of @{plan.handle} was made, but {not_ready.why}; {cleanup_hint}"
    try:
        if has_task and not_user:
            first_task.send_mail(daemon, context, plan.handle, request.task, not_user, 0 if not_ready else seconds)
            notes += (f"note: the task was sent as mail from @{context.name}; only the user can give a prompt",)
        elif has_task:
            first_task.queue_prompt(daemon, row_id, request.task)
        elif request.task.strip():
            notes += ("note: a shell takes no prompt, so the task only describes it",)
    except SotError as error:
        undelivered = f"FAILED: its task was not delivered: {error.sentence}"
        return Failed(
            undelivered, (*notes, message) if not_ready else notes, "" if not_ready else message, request.task
        )
    return (Failed if not_ready else Done)(message, notes)


def _with_arguments(
    daemon: Daemon, environ: Mapping[str, str], project: Project, request: Wish, *, from_user: bool
) -> tuple[Wish, Daemon] | Failed:
    """Validate the agent's extra arguments. If the user gave none, use the remembered ones and add a note."""
    if request.arguments is None and from_user and not request.endpoint and request.agent != catalog.SHELL.key:
        try:
            remembered = start_defaults.read(daemon.home, environ, project.root).arguments.get(request.agent)
        except SotError as error:
            return _not_spawned(NotDone(f"{error.sentence} (or end the command with -- for no arguments)"))
        if remembered:
            note = f"note: using the remembered arguments {visible(' '.join(remembered))} (a bare -- clears them)"
            request, daemon = request._replace(arguments=remembered), daemon._replace(notes=(*daemon.notes, note))
    if reason := arguments.problem(catalog.table_of(request.agent), request.arguments or (), from_user=from_user):
        return _not_spawned(NotDone(reason))
    if request.arguments and not rows.takes_arguments(daemon):
        return _not_spawned(NotDone("the running daemon is too old to pass arguments to an agent; restart it"))
    return request, daemon


def ended_handles(home: Home, environ: Mapping[str, str], snapshot: Registry, project: Project) -> set[str]:
    """Return a project's handles whose agent ran in another terminal and has exited. New agents do not reuse them."""
    links = handle_links.read(home, environ, snapshot.agents)
    return {
        name for name, link in links.items() if link.gone and (snapshot.entry(name) or {}).get("root") == project.root
    }


def despawn(
    home: Home,
    environ: Mapping[str, str],
    context: Context,
    target: str,
    endpoint: str = "",
    *,
    listed_row: Callable[[], str] = str,
) -> Done | Failed:
    """Stop the row with the given handle, id, slug or label, and remove its registry entry.

    If `target` matches none of those, `listed_row` supplies the id of the row that the dashboard lists by that name.
    """
    refused = _may_not("comm-despawn.sh", context)
    if refused:
        return Failed(refused)
    if isinstance(registry.read(home), registry.Unread):
        return Failed("FAILED: the registry could not be read; nothing was despawned")
    daemon = rows.daemon_of(home, environ, context, endpoint)
    if isinstance(daemon, NotDone):
        return _not_despawned(daemon)
    existing_rows = rows.listed(daemon)
    row = _named(existing_rows, target) if isinstance(existing_rows, list) else existing_rows
    if isinstance(row, NotDone) and isinstance(existing_rows, list) and (row_id := listed_row()):
        row = _named(existing_rows, row_id)
    ended = row if isinstance(row, NotDone) else rows.destroy(daemon, row.id)
    if isinstance(row, NotDone) or isinstance(ended, NotDone):
        assert isinstance(ended, NotDone)  # noqa: S101  (for the type checker)
        return _not_despawned(ended, daemon.notes)
    description = f"@{row.handle} (row {row.id})" if row.handle else f"row {row.id}"
    # Remove anything that the daemon's own pruning left behind.
    written = registry.replace(
        home, lambda snapshot: registry.forget_row(snapshot, row.id, row.handle, None), Wait.RULED
    )
    if isinstance(written, registry.NotWritten):
        return Failed(f"{description} has ended, but its entry stays. {written.sentence}", daemon.notes)
    return Done(f"Despawned {description}.", daemon.notes)


def no_identity(script: str, context: Context) -> str:
    """Return an error message if this process has no identity and so may not act on rows; otherwise empty."""
    if context.refusal:
        return f"{script}: {context.refusal}"
    if context.name:
        return ""
    return f"{script}: your sot-comm identity did not resolve, so no row is touched. Join first: sot-tui join"


def _may_not(script: str, context: Context) -> str:
    """Return why this process may not start or stop rows; empty if it may. A plain shell needs no handle for this."""
    needs_handle = context.row and not context.row.endswith(rows.SIDE_SHELL)
    return no_identity(script, context) if context.refusal or needs_handle else ""


def label_fault(label: str, repo: str) -> str:
    """Return why `label` is invalid for a row of `repo`; empty if valid. An empty label means the repository's name.

    A label named after a task would not sort with the repository's other rows, so it is refused (NAM-02).
    """
    if not label or names.slug(label) == names.slug(repo):
        return ""
    return f"REFUSING the label '{label}': a row is named after its repository ('{repo}'), never after its task"


def handle_fault(snapshot: Registry, handle: str) -> str:
    """Return why a new row may not use `handle`; empty if it may. A handle with a registry entry is never reused."""
    if not handle:
        return "REFUSING: every derived handle is held by another project; nothing was spawned"
    if snapshot.entry(handle) is None:
        return ""
    return f"REFUSING: @{handle} has a registry row, and its owner may be alive; nothing was spawned"


# -- Spawning ----------------------------------------------------------------------------------------------------------


class Plan(NamedTuple):
    """The validated project, handle and label of a row that is about to be created."""

    project: Project
    host: str
    """The host name that the daemon declares."""
    label: str
    handle: str
    folder: str = ""
    """The agent's working folder, if that is not the project's root."""
    replaces_ended: bool = False


def subfolder(project: Project, folder: str) -> str:
    """Return the real path of `folder`; empty if it is the project's root."""
    real = os.path.realpath(folder) if folder else ""
    return "" if real == project.folder else real


def _project(home: Home, context: Context, request: Wish) -> Project | Failed:
    """Validate a spawn request locally, before contacting the daemon, and return its project."""
    refused = _may_not("comm-spawn.sh", context)
    if refused:
        return Failed(refused)
    folder = os.path.realpath(request.folder)
    if not os.path.isdir(folder):
        return Failed(f"comm-spawn.sh: {request.folder} is not a folder; nothing was spawned")
    project = identity.project_of(home, {}, folder)
    error = label_fault(request.label, project.repo)
    return Failed(f"comm-spawn.sh: {error}; say the task with --task") if error else project


def _planned(
    daemon: Daemon, context: Context, snapshot: Registry, owners: Holders, request: Wish, ended: set[str]
) -> Plan | Failed:
    """Choose the new row's handle and label, or fail if they conflict with existing rows or the registry."""
    project = owners.project
    host = rows.host_of(daemon)
    if isinstance(host, NotDone):
        return _not_spawned(host._replace(unknown=False))
    existing_rows = rows.listed(daemon)
    if isinstance(existing_rows, NotDone):
        return _not_spawned(existing_rows._replace(unknown=False))
    existing = next((row for row in existing_rows if os.path.realpath(row.root) == project.folder), None)
    if existing and existing.phase not in rows.ENDED:
        return Failed(_second_row(project, existing))
    if existing:
        existing_rows.remove(existing)
        registry.forget_row(
            snapshot, existing.id, existing.handle, host
        )  # only in our copy: the daemon is about to remove the row
    raw_host = context.handle_host if host.lower() == context.host.lower() else host
    handle = request.name or owners.free(
        snapshot, raw_host, but={context.name, *ended, *(row.handle for row in existing_rows)}
    )
    if error := handle_fault(snapshot, handle):
        hint = f"If it is an orphan: comm-leave.sh --name {handle}" if handle else "Give one with --name"
        return Failed(f"comm-spawn.sh: {error}. {hint}")
    if any(row.handle == handle for row in existing_rows):
        return Failed(f"comm-spawn.sh: REFUSING: @{handle} {PROMISED}; nothing was spawned")
    return Plan(
        project, host, request.label or project.repo, handle, subfolder(project, request.folder), bool(existing)
    )


def _request(plan: Plan, request: Wish) -> dict[str, Any]:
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


def _second_row(project: Project, row: Row) -> str:
    handle_suffix = f", @{row.handle}" if row.handle else ""
    return (
        f"comm-spawn.sh: REFUSING: {project.root} already has the workspace '{row.label}' "
        f"(row {row.id}{handle_suffix}); a second session on one repository works in a worktree: comm-worktree-new.sh"
    )


def announce(home: Home, plan: Plan, row: str, agent: str) -> tuple[str, ...]:
    """Add a registry entry for a new row before its agent joins. An existing entry is left alone.

    `last_seen` stays empty: the session is not live until it or its daemon says so.
    """
    if agent == "none":
        return ()
    before = registry.read(home)
    last_owner = (
        "" if isinstance(before, registry.Unread) else identity_slots.owner_of(home, os.environ, before, plan.handle)
    )
    inherits = last_owner not in {"", plan.project.root} and has_mail(home, plan.handle)
    warnings = (
        (f"WARNING — @{plan.handle} was held by {last_owner}; this row gets the mail that was left",)
        if inherits
        else ()
    )
    identity_slots.note_owner(home, os.environ, plan.handle, plan.project.root)

    def add(snapshot: Registry) -> bool:
        if snapshot.entry(plan.handle) is not None:
            return False
        snapshot.agents[plan.handle] = {
            "host": plan.host,
            "workspace_id": row,
            "repo": plan.project.repo,
            "root": plan.project.root,
            "expertise": [],
            "status": "spawning",
            "joined": stamp(home.clock.now()),
            "last_seen": "",
        }
        return True

    written = registry.replace(home, add, Wait.RULED)
    return (*warnings, written.sentence) if isinstance(written, registry.NotWritten) else warnings


def _not_spawned(failure: NotDone, notes: tuple[str, ...] = ()) -> Failed:
    consequence = "whether a row was spawned is not known" if failure.unknown else "nothing was spawned"
    return Failed(f"FAILED: {failure.why}; {consequence}", notes)


# -- Despawning --------------------------------------------------------------------------------------------------------


def _named(existing_rows: list[Row], target: str) -> Row | NotDone:
    """Find the single row that `target` names, trying it as a handle, then as an id, then as a slug or label."""
    handle = typed_values.handle(target)
    matches = [row for row in existing_rows if row.handle == handle]
    if not target.startswith("@") and not matches:
        matches = [row for row in existing_rows if row.id == target] or [
            row for row in existing_rows if target in {row.slug, row.label}
        ]
    matches = matches or [row for row in existing_rows if row.handle and row.handle.lower() == handle.lower()]
    if len(matches) == 1:
        return matches[0]
    if matches:
        listing = ", ".join(f"{row.id} ({row.root})" for row in matches)
        return NotDone(f"more than one row is meant by '{target}': {listing}")
    hint = f" (comm-leave.sh --name {handle} removes an orphan's entry)" if target.startswith("@") else ""
    return NotDone(f"no row of this daemon is {target}{hint}")


def _not_despawned(failure: NotDone, notes: tuple[str, ...] = ()) -> Failed:
    consequence = "whether the row has ended is not known" if failure.unknown else "nothing was despawned"
    return Failed(f"FAILED: {failure.why}; {consequence}", notes)
