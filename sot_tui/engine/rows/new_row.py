"""A row that a person asks for: named after its project, given a handle that nobody has, and announced.

The rules are those of `session.spawning`, as for a session's spawn (NAM-02, NAM-17): a task-like label is refused, and
so is a handle with a registry row. A shell, or a command of the person's, is no session before something in it joins,
so it is given no handle and announced to nobody. It reads the disk and the registry, so it runs in a thread.
"""

from __future__ import annotations

import os
import time
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.agents import arguments, catalog, custom_agents
from sot_tui.agents.table import expanded
from sot_tui.base.disk import Disk
from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.engine.client import FOLDERS_LIMIT, CreateRow, Folders
from sot_tui.engine.rows import launch, start_checks
from sot_tui.engine.rows.row import Refused, Row, Wanted
from sot_tui.fleet import state as rules
from sot_tui.session import identity, spawning, start_defaults
from sot_tui.session.handle_owners import Holders
from sot_tui.work import new_worktree

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Fleet

RECENT = 12
"""Recent projects that are brought."""
LIST_SECS = 2.0
"""Seconds that a folder has to be listed in; a file server that hangs must not keep a person from typing on."""
TASK_CHARS = 200
"""Characters of a first task that become the row's own word for it; the whole text is a prompt."""


def as_agent(home: Home, environ: Mapping[str, str], asked: CreateRow) -> tuple[CreateRow, str]:
    """Turn a command that starts an agent, such as `claude --model opus`, into that agent. Also return its program."""
    is_command = asked.agent == catalog.SHELL.key and asked.command
    table = is_command and arguments.agent_of_command(asked.command, custom_agents.read(home.disk, environ).tables)
    if not table:
        return asked, ""
    return replace(asked, agent=table.key, command=(), arguments=asked.command[1:]), asked.command[0]


def plan(
    home: Home, environ: Mapping[str, str], asked: CreateRow, present: Iterable[Row] = ()
) -> spawning.Plan | Refused:
    """Return the row to make for what a person asks for, or the first thing against it."""
    folder = expanded(asked.root.strip(), environ)
    if refused := start_checks.no_folder(folder):
        return refused
    project = identity.project_of(home, {}, folder)
    if fault := spawning.label_fault(asked.label, project.repo):
        return Refused("task_named_label", f"{fault}; say the task as the first task")
    label = asked.label or project.repo
    host = names.declared_host(environ, home.procs)
    if asked.agent == "none" and not asked.agent_name:
        return spawning.Plan(project, host, label, "", spawning.subfolder(project, folder))
    book = registry.read(home)
    if isinstance(book, registry.Unread):
        return Refused("registry_unread", "FAILED: the registry could not be read; nothing was spawned")
    if ended := start_checks.ended_row(present, project.root):
        registry.forget_row(book, ended.id, ended.agent_name, host)  # in this copy: the row is about to be removed
    over = spawning.ended_handles(home, environ, book, project)
    handle = asked.agent_name or Holders(home, environ, project).free(book, names.raw_host(environ, home.procs), over)
    if fault := spawning.handle_fault(book, handle):
        return Refused("handle_in_use", f"{fault}. If it is an orphan: select it and press x")
    return spawning.Plan(project, host, label, handle, spawning.subfolder(project, folder))


def worktree(home: Home, environ: Mapping[str, str], asked: CreateRow) -> new_worktree.Added | Refused:
    """Make the worktree that is asked for; its path leads to the same subfolder, if it has that."""
    folder = expanded(asked.root.strip(), environ)
    if refused := start_checks.no_folder(folder):
        return refused
    below = os.path.realpath(folder).removeprefix(identity.project_of(home, {}, folder).folder)
    try:
        added = new_worktree.add(folder, asked.worktree)
    except SotError as error:
        return Refused("no_worktree", error.sentence)
    return added._replace(path=added.path + below) if os.path.isdir(added.path + below) else added


def wanted(planned: spawning.Plan, asked: CreateRow) -> Wanted:
    """Return what the rows are asked to make."""
    return Wanted(
        label=planned.label,
        root=planned.project.root,
        agent=asked.agent,
        agent_name=planned.handle,
        task=asked.task.strip().split("\n", 1)[0][:TASK_CHARS],
        account="" if asked.account == launch.DEFAULT_ACCOUNT else asked.account,
        command=asked.command,
        folder=planned.folder,
        asker=asked.asker,
        size=asked.size,
        past=asked.past,
        arguments=asked.arguments,
        replaces_ended=True,
    )


def folders(environ: Mapping[str, str], fleet: Fleet, prefix: str) -> Folders:
    """Return the folders whose path begins with what was typed, recent projects without a row, and the accounts."""
    typed = expanded(prefix.strip(), environ)
    known = Folders((), tuple(_recent(fleet)), tuple(name for name, _ in launch.accounts(environ)))
    known = replace(known, agents=launch.offered(custom_agents.read(Disk(), environ), environ))
    if not typed.startswith("/"):
        return replace(known, fault="a folder is named by its whole path: it begins with / or ~" if typed else "")
    parent, _, begun = typed.rpartition("/")
    try:
        found = sorted(_below(parent or "/", begun), key=str.lower)
    except OSError as error:
        return replace(known, fault=f"{parent or '/'}: {error.strerror}")
    return replace(known, names=tuple(f"{parent}/{name}" for name in found[:FOLDERS_LIMIT]))


def with_project(home: Home, environ: Mapping[str, str], found: Folders, prefix: str) -> Folders:
    """Add the project that a typed folder belongs to. This runs at each key, so it starts no git."""
    folder = expanded(prefix.strip(), environ)
    if start_checks.no_folder(folder):
        return found
    project = identity.project_of(home, {}, folder)
    found = replace(found, project=project.root, in_git=os.path.lexists(f"{project.folder}/.git"))
    try:
        defaults = start_defaults.read(home, environ, project.root)
    except SotError as error:
        return replace(found, fault=error.sentence)
    return replace(found, last_agent=defaults.agent, arguments=tuple(defaults.arguments.items()))


def _below(parent: str, begun: str) -> Iterable[str]:
    """Yield the folders of a folder that begin with a word; hidden ones only when the word says so."""
    deadline = time.monotonic() + LIST_SECS
    with os.scandir(parent) as entries:
        for entry in entries:
            if time.monotonic() > deadline:
                raise TimeoutError(0, "too many files to list; type the whole name")
            name = entry.name
            fits = name.lower().startswith(begun.lower()) and (begun.startswith(".") or not name.startswith("."))
            if fits and name.isprintable() and entry.is_dir():
                yield name


def _recent(fleet: Fleet) -> Iterable[str]:
    taken = {os.path.realpath(row.root) for row in fleet.rows.values() if not row.beside and not rules.end_of(row)}
    here = (one for one in fleet.agents.values() if one.host.lower() == fleet.host.lower() and one.root.startswith("/"))
    roots = dict.fromkeys(
        one.root
        for one in sorted(here, key=lambda one: one.last_seen, reverse=True)
        if one.handle != fleet.operator and one.root.isprintable()
    )
    there = [root for root in list(roots)[: RECENT * 3] if os.path.realpath(root) not in taken and os.path.isdir(root)]
    return there[:RECENT]
