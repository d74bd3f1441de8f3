"""At home: which project has a copy in which folder of which machine, in `tui/servers.json`.

Only this file says where a server's work may land. Nothing that a server sends can name a project here.
A link outlasts `machine remove`, so that its work can be fetched if the machine is added again, under any name.
"""

import os
from collections.abc import Callable, Mapping

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.client.machines import stored
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm.home import get_current_comm_home
from sot_tui.command_types.copy_values import Secrets


class Link(Record):
    """One project's copy on one machine."""

    project: str
    machine: str
    copy: str
    """The copy's real path there."""
    branches: tuple[str, ...] = ()
    """Those that the user has sent. A server that names any other must neither get it nor land on it."""
    declined_secrets: Secrets | None = None
    """Those that the user chose not to send. They are not offered again unasked. None before the first offer."""
    commits: Mapping[str, str] = frozendict()
    """Where each branch was when it was last sent. Git forgets that once the branch is deleted."""
    ssh_target: str = ""
    """The machine's ssh destination, by which it is recognised under another name."""
    owner: str = ""
    """A digest of whose copy it first said it was. That stays the same if the project or this machine is renamed."""


_FILE = StateFile("servers.json", tuple[Link, ...], "links", advice="delete it, and choose the machine in a plan again")


def _list_machines(environ: Mapping[str, str]) -> tuple[RemoteMachine, ...]:
    return stored.list_machines(get_current_comm_home(), environ)


def _follow_rename(environ: Mapping[str, str], link: Link) -> Link:
    names = [machine.name for machine in _list_machines(environ) if machine.target == link.ssh_target]
    return link.replace(machine=names[0]) if names else link


def read_links(environ: Mapping[str, str]) -> tuple[Link, ...]:
    """Return the links, oldest first, with the names that their machines have now. Raises UnreadableError."""
    return tuple(_follow_rename(environ, link) for link in _FILE.load(Disk(), environ))


def find_present_machine(environ: Mapping[str, str], name: str) -> RemoteMachine | None:
    """Return the machine that a record calls `name`, or None if the user has removed it. Raises UnreadableError."""
    link = next((link for link in _FILE.load(Disk(), environ) if link.machine == name), None)
    present_name = _follow_rename(environ, link).machine if link else name
    return next((machine for machine in _list_machines(environ) if machine.name == present_name), None)


def find_link_of_project(environ: Mapping[str, str], project: str, machine: str) -> Link | None:
    return next((link for link in read_links(environ) if (link.project, link.machine) == (project, machine)), None)


def find_link_of_copy(environ: Mapping[str, str], machine: str, folder: str) -> Link | None:
    """Return the link of the copy that a server's folder belongs to. That may be one of its worktrees."""
    _, main_folder = paths.split_worktree_path(folder)
    inside = f"{main_folder or folder}/"
    on_machine = (link for link in reversed(read_links(environ)) if link.machine == machine)
    return next((link for link in on_machine if inside.startswith(f"{link.copy}/")), None)


def save_link(environ: Mapping[str, str], new: Link) -> None:
    """Raises UnreadableError or OSError."""
    _change_links(environ, lambda links: [*(old for old in links if not _is_replaced(environ, old, new)), new])


def _is_replaced(environ: Mapping[str, str], old: Link, new: Link) -> bool:
    if _follow_rename(environ, old).machine != new.machine:
        return False
    # Another project's link to that folder stays if it has an owner, from which it learns that its copy is lost.
    return old.project == new.project or (old.copy == new.copy and not old.owner)


def update_link(environ: Mapping[str, str], link: Link, change: Callable[[Link], Link | None]) -> None:
    """Change a link as it is stored now, or delete it if `change` returns None. Raises UnreadableError or OSError."""

    def apply(old: Link) -> Link | None:
        present = _follow_rename(environ, old)
        is_same = (present.project, present.machine, present.copy) == (link.project, link.machine, link.copy)
        return change(present) if is_same else old

    _change_links(environ, lambda links: list(filter(None, map(apply, links))))


def _change_links(environ: Mapping[str, str], change: Callable[[list[Link]], list[Link]]) -> None:
    with _FILE.open(Disk(), environ).hold_lock():
        before = list(_FILE.load(Disk(), environ))
        after = change(before)
        if after != before:
            _FILE.save(Disk(), environ, tuple(after))


def find_own_folder(environ: Mapping[str, str], machine: str, folder: str) -> str | None:
    """Return the project here, or its package, that a server's folder stands for. None if it is in no copy of ours."""
    link = find_link_of_copy(environ, machine, folder)
    if link is None:
        return None
    package = os.path.normpath(link.project + folder.removeprefix(link.copy))
    return package if package.startswith(f"{link.project}/") and os.path.isdir(package) else link.project
