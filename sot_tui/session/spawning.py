"""Spawning and despawning: a row for a project, named after it, and its whole end.

A row is named after its repository, not its task (NAM-01). A root gets one workspace at most (NAM-15), and a handle
still in the registry is not given out again (NAM-17). A process whose identity was refused cannot start or end rows
(SUB-12). An unreadable registry stops either before the daemon is asked for anything that changes something.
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
"""The variable that bounds the wait for a row to become ready."""
START_SECS = 90.0
"""Seconds of that wait by default."""
PROMISED = "is the handle of another row"
"""How the daemon's refusal of a derived handle ends; the next one is tried then."""


class Wish(NamedTuple):
    """What a spawn asks for."""

    folder: str
    """Where the agent is to work; empty for the root of the current project."""
    label: str = ""
    name: str = ""
    """A handle to give it; empty: the derived one."""
    agent: str = catalog.DEFAULT.key
    task: str = ""
    account: str = ""
    endpoint: str = ""
    arguments: tuple[str, ...] | None = None
    """Extra arguments for the agent. None: for the user, those that are remembered for the project."""


class Done(NamedTuple):
    """It is done."""

    sentence: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class Failed(NamedTuple):
    """It is not done, or not wholly; the sentence says what stands."""

    sentence: str
    notes: tuple[str, ...] = ()
    started: str = ""
    """If only the task failed: the sentence that says which agent was started."""
    lost_task: str = ""
    """The task that nobody got, to be printed."""


def spawn(home: Home, environ: Mapping[str, str], here: Context, wish: Wish) -> Done | Failed:
    """Make a row for the project in a folder, and wait until it is ready.

    Raises Misuse when a variable that bounds a wait makes no sense.
    """
    seconds = seconds_said(environ, START_WAIT, START_SECS)
    project = _project(home, here, wish)
    if isinstance(project, Failed):
        return project
    book = registry.read(home)
    if isinstance(book, registry.Unread):
        return Failed("FAILED: the registry could not be read; nothing was spawned")
    daemon = rows.daemon_of(home, environ, here, wish.endpoint)
    if isinstance(daemon, NotDone):
        return _not_spawned(daemon)
    not_user = person.why_not(home, environ, home.procs.pid())
    with_arguments = _with_arguments(daemon, environ, project, wish, from_user=not not_user)
    if isinstance(with_arguments, Failed):
        return with_arguments
    wish, daemon = with_arguments
    over = ended_handles(home, environ, book, project)
    tries = len(names.TIERS)  # a spawn at the same moment may be first to a handle
    while True:
        tries -= 1
        planned = _planned(daemon, here, book, Holders(home, environ, project), wish, over)
        if not isinstance(planned, Plan):
            return planned._replace(notes=daemon.notes)
        made = rows.create(daemon, _request(planned, wish))
        if not tries or not isinstance(made, NotDone) or not made.why.endswith(PROMISED):
            break
    if isinstance(made, NotDone):
        return _not_spawned(made, daemon.notes)
    notes = (*daemon.notes, *announce(home, planned, made, wish.agent))
    if here.name:
        registry.touch(home, here.name)
    return _start_with_task(daemon._replace(notes=notes), here, planned, made, wish, not_user=not_user, seconds=seconds)


def _start_with_task(
    daemon: Daemon, here: Context, planned: Plan, made: str, wish: Wish, *, not_user: str, seconds: float
) -> Done | Failed:
    """Wait for a new row and hand over its task. `not_user` says why this process cannot prompt, if it cannot."""
    notes = daemon.notes
    has_task = bool(wish.task.strip()) and wish.agent != catalog.SHELL.key
    if has_task and not not_user:
        with suppress(SotError):  # at once, so that Ctrl+C during the wait loses nothing; it is repeated below
            first_task.queue_prompt(daemon, made, wish.task)
    late = rows.until_ready(daemon, made, seconds)
    spawned = f"Spawned @{planned.handle} (row {made}, '{planned.label}') at {planned.folder or planned.project.root}."
    if late:
        stays = f"it is not removed: comm-despawn.sh @{planned.handle} does that"
        spawned = f"FAILED: row {made} of @{planned.handle} was made, but {late.why}; {stays}"
    try:
        if has_task and not_user:
            first_task.send_mail(daemon, here, planned.handle, wish.task, not_user, 0 if late else seconds)
            notes += (f"note: the task was sent as mail from @{here.name}; only the user can give a prompt",)
        elif has_task:
            first_task.queue_prompt(daemon, made, wish.task)
        elif wish.task.strip():
            notes += ("note: a shell takes no prompt, so the task only describes it",)
    except SotError as error:
        undelivered = f"FAILED: its task was not delivered: {error.sentence}"
        return Failed(undelivered, (*notes, spawned) if late else notes, "" if late else spawned, wish.task)
    return (Failed if late else Done)(spawned, notes)


def _with_arguments(
    daemon: Daemon, environ: Mapping[str, str], project: Project, wish: Wish, *, from_user: bool
) -> tuple[Wish, Daemon] | Failed:
    """Check the extra arguments. Where the user gave none, add the remembered ones and a note that says so."""
    if wish.arguments is None and from_user and not wish.endpoint and wish.agent != catalog.SHELL.key:
        try:
            remembered = start_defaults.read(daemon.home, environ, project.root).arguments.get(wish.agent)
        except SotError as error:
            return _not_spawned(NotDone(f"{error.sentence} (or end the command with -- for no arguments)"))
        if remembered:
            note = f"note: using the remembered arguments {visible(' '.join(remembered))} (a bare -- clears them)"
            wish, daemon = wish._replace(arguments=remembered), daemon._replace(notes=(*daemon.notes, note))
    if why := arguments.problem(catalog.table_of(wish.agent), wish.arguments or (), from_user=from_user):
        return _not_spawned(NotDone(why))
    if wish.arguments and not rows.takes_arguments(daemon):
        return _not_spawned(NotDone("the running daemon is too old to pass arguments to an agent; restart it"))
    return wish, daemon


def ended_handles(home: Home, environ: Mapping[str, str], book: Registry, project: Project) -> set[str]:
    """Return a project's handles whose agent ran in another terminal and has ended. A new agent gets another one."""
    links = handle_links.read(home, environ, book.agents)
    return {name for name, link in links.items() if link.gone and (book.entry(name) or {}).get("root") == project.root}


def despawn(
    home: Home,
    environ: Mapping[str, str],
    here: Context,
    target: str,
    endpoint: str = "",
    *,
    listed_row: Callable[[], str] = str,
) -> Done | Failed:
    """End the row that a handle, or a row's id, slug or label names, and remove what the registry says of it.

    If the target is none of those, `listed_row` gives the id of the row that the dashboard lists under that name.
    """
    refused = _may_not("comm-despawn.sh", here)
    if refused:
        return Failed(refused)
    if isinstance(registry.read(home), registry.Unread):
        return Failed("FAILED: the registry could not be read; nothing was despawned")
    daemon = rows.daemon_of(home, environ, here, endpoint)
    if isinstance(daemon, NotDone):
        return _not_despawned(daemon)
    present = rows.listed(daemon)
    row = _named(present, target) if isinstance(present, list) else present
    if isinstance(row, NotDone) and isinstance(present, list) and (row_id := listed_row()):
        row = _named(present, row_id)
    ended = row if isinstance(row, NotDone) else rows.destroy(daemon, row.id)
    if isinstance(row, NotDone) or isinstance(ended, NotDone):
        assert isinstance(ended, NotDone)  # noqa: S101  (for the type checker)
        return _not_despawned(ended, daemon.notes)
    whose = f"@{row.handle} (row {row.id})" if row.handle else f"row {row.id}"
    # What the daemon's own pruning may have left.
    written = registry.replace(home, lambda book: registry.forget_row(book, row.id, row.handle, None), Wait.RULED)
    if isinstance(written, registry.NotWritten):
        return Failed(f"{whose} has ended, but its entry stays. {written.sentence}", daemon.notes)
    return Done(f"Despawned {whose}.", daemon.notes)


def no_identity(script: str, here: Context) -> str:
    """Return why a process without an identity may not act on rows, "" when it has one."""
    if here.refusal:
        return f"{script}: {here.refusal}"
    if here.name:
        return ""
    return f"{script}: your sot-comm identity did not resolve, so no row is touched. Join first: sot-tui join"


def _may_not(script: str, here: Context) -> str:
    """Return why a process may not start or end rows; a plain shell needs no handle for that."""
    needs_handle = here.row and not here.row.endswith(rows.SIDE_SHELL)
    return no_identity(script, here) if here.refusal or needs_handle else ""


def label_fault(label: str, repo: str) -> str:
    """Return why a row of a repository may not bear a label, "" when it may; an empty one stands for the repository's.

    A label named after a task would not sort with the repository's other rows, so it is refused (NAM-02).
    """
    if not label or names.slug(label) == names.slug(repo):
        return ""
    return f"REFUSING the label '{label}': a row is named after its repository ('{repo}'), never after its task"


def handle_fault(book: Registry, handle: str) -> str:
    """Return why a new row may not be given a handle, "" when it may: one with a registry row is never reused."""
    if not handle:
        return "REFUSING: every derived handle is held by another project; nothing was spawned"
    if book.entry(handle) is None:
        return ""
    return f"REFUSING: @{handle} has a registry row, and its owner may be alive; nothing was spawned"


# -- spawning -----------------------------------------------------------------------------------------------------


class Plan(NamedTuple):
    """A row that may be made."""

    project: Project
    host: str
    """The declared host of the daemon's box."""
    label: str
    handle: str
    folder: str = ""
    """Where the agent works, if that is not the project's root."""
    replaces_ended: bool = False


def subfolder(project: Project, named: str) -> str:
    """Return the folder that was named, unless it is the project's root."""
    real = os.path.realpath(named) if named else ""
    return "" if real == project.folder else real


def _project(home: Home, here: Context, wish: Wish) -> Project | Failed:
    """Return the project to make a row for, or what speaks against it before anybody is asked."""
    refused = _may_not("comm-spawn.sh", here)
    if refused:
        return Failed(refused)
    folder = os.path.realpath(wish.folder)
    if not os.path.isdir(folder):
        return Failed(f"comm-spawn.sh: {wish.folder} is not a folder; nothing was spawned")
    project = identity.project_of(home, {}, folder)
    task_named = label_fault(wish.label, project.repo)
    return Failed(f"comm-spawn.sh: {task_named}; say the task with --task") if task_named else project


def _planned(
    daemon: Daemon, here: Context, book: Registry, holders: Holders, wish: Wish, over: set[str]
) -> Plan | Failed:
    """Return the row to make, or what the daemon's rows or the registry have against it."""
    project = holders.project
    host = rows.host_of(daemon)
    if isinstance(host, NotDone):
        return _not_spawned(host._replace(unknown=False))
    present = rows.listed(daemon)
    if isinstance(present, NotDone):
        return _not_spawned(present._replace(unknown=False))
    taken = next((row for row in present if os.path.realpath(row.root) == project.folder), None)
    if taken and taken.phase not in rows.ENDED:
        return Failed(_second_row(project, taken))
    if taken:
        present.remove(taken)
        registry.forget_row(book, taken.id, taken.handle, host)  # in this copy: the daemon is about to remove the row
    raw = here.handle_host if host.lower() == here.host.lower() else host
    handle = wish.name or holders.free(book, raw, but={here.name, *over, *(row.handle for row in present)})
    if reused := handle_fault(book, handle):
        way = f"If it is an orphan: comm-leave.sh --name {handle}" if handle else "Give one with --name"
        return Failed(f"comm-spawn.sh: {reused}. {way}")
    if any(row.handle == handle for row in present):
        return Failed(f"comm-spawn.sh: REFUSING: @{handle} {PROMISED}; nothing was spawned")
    return Plan(project, host, wish.label or project.repo, handle, subfolder(project, wish.folder), bool(taken))


def _request(plan: Plan, wish: Wish) -> dict[str, Any]:
    """Return what the daemon is asked to make, its fields in the wire's order."""
    return {
        "label": plan.label,
        "project_root": plan.project.root,
        "autostart_claude": wish.agent == catalog.DEFAULT.key,
        "agent": wish.agent,
        "agent_name": plan.handle,
        "task": wish.task,
        **({"account": wish.account} if wish.account else {}),
        **({"folder": plan.folder} if plan.folder else {}),
        **({"arguments": list(wish.arguments)} if wish.arguments is not None else {}),
        **({"replace_ended": True} if plan.replaces_ended else {}),
        "boot": True,
    }


def _second_row(project: Project, row: Row) -> str:
    whose = f", @{row.handle}" if row.handle else ""
    return (
        f"comm-spawn.sh: REFUSING: {project.root} already has the workspace '{row.label}' (row {row.id}{whose}); a "
        "second session on one repository works in a worktree: comm-worktree-new.sh"
    )


def announce(home: Home, plan: Plan, row: str, agent: str) -> tuple[str, ...]:
    """Write the entry of a row whose agent will join; one that joined already, or came meanwhile, stays.

    No stamp makes it live: it is no live session before it says so itself, or its daemon does.
    """
    if agent == "none":
        return ()
    before = registry.read(home)
    last = "" if isinstance(before, registry.Unread) else identity_slots.owner_of(home, os.environ, before, plan.handle)
    inherits = last not in {"", plan.project.root} and has_mail(home, plan.handle)
    taken = (f"WARNING — @{plan.handle} was held by {last}; this row gets the mail that was left",) if inherits else ()
    identity_slots.note_owner(home, os.environ, plan.handle, plan.project.root)

    def add(book: Registry) -> bool:
        if book.entry(plan.handle) is not None:
            return False
        book.agents[plan.handle] = {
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
    return (*taken, written.sentence) if isinstance(written, registry.NotWritten) else taken


def _not_spawned(why: NotDone, notes: tuple[str, ...] = ()) -> Failed:
    known = "whether a row was spawned is not known" if why.unknown else "nothing was spawned"
    return Failed(f"FAILED: {why.why}; {known}", notes)


# -- despawning ---------------------------------------------------------------------------------------------------


def _named(present: list[Row], target: str) -> Row | NotDone:
    """Return the one row that a word names: a handle, else an id, else a slug or label."""
    handle = typed_values.handle(target)
    found = [row for row in present if row.handle == handle]
    if not target.startswith("@") and not found:
        found = [row for row in present if row.id == target] or [
            row for row in present if target in {row.slug, row.label}
        ]
    found = found or [row for row in present if row.handle and row.handle.lower() == handle.lower()]
    if len(found) == 1:
        return found[0]
    if found:
        both = ", ".join(f"{row.id} ({row.root})" for row in found)
        return NotDone(f"more than one row is meant by '{target}': {both}")
    orphan = f" (comm-leave.sh --name {handle} removes an orphan's entry)" if target.startswith("@") else ""
    return NotDone(f"no row of this daemon is {target}{orphan}")


def _not_despawned(why: NotDone, notes: tuple[str, ...] = ()) -> Failed:
    known = "whether the row has ended is not known" if why.unknown else "nothing was despawned"
    return Failed(f"FAILED: {why.why}; {known}", notes)
