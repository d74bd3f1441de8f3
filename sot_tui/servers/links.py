"""At home: which project has a copy in which folder of which machine, in `tui/servers.json`.

Only this file says where a server's work may land. Nothing that a server sends can name a project here.
"""

from __future__ import annotations

import os

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping


class Link(NamedTuple):
    """One project's copy on one machine."""

    project: str
    machine: str
    copy: str
    """The copy's real path there."""
    branches: tuple[str, ...] = ()
    """Those that the user has sent. A server that names any other must neither get it nor land on it."""
    has_offered_secrets: bool = False


def _open_file(environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(Disk(), f"{paths.tui_state_folder(environ)}/servers.json")


def read_links(environ: Mapping[str, str]) -> tuple[Link, ...]:
    """Raises UnreadableError."""
    advice = "delete it, and choose the machine in a plan again"
    return _open_file(environ).read_or_default_only_if_missing(stored_as(tuple[Link, ...], "links"), (), advice)


def find_link_of_project(environ: Mapping[str, str], project: str, machine: str) -> Link | None:
    return next((link for link in read_links(environ) if (link.project, link.machine) == (project, machine)), None)


def find_link_of_copy(environ: Mapping[str, str], machine: str, folder: str) -> Link | None:
    """Return the link of the copy that a server's folder belongs to. That may be one of its worktrees."""
    _, main_folder = paths.split_worktree_path(folder)
    inside = f"{main_folder or folder}/"
    on_machine = (link for link in read_links(environ) if link.machine == machine)
    return next((link for link in on_machine if inside.startswith(f"{link.copy}/")), None)


def save_link(environ: Mapping[str, str], new: Link) -> None:
    """Raises UnreadableError or OSError."""
    file = _open_file(environ)
    with file.hold_lock():
        kept = [
            link
            for link in read_links(environ)
            if link.machine != new.machine or (link.project != new.project and link.copy != new.copy)
        ]
        file.write_or_raise_user_error({"links": encode_value([*kept, new])})


def find_own_folder(environ: Mapping[str, str], machine: str, folder: str) -> str | None:
    """Return the project here, or its package, that a server's folder stands for. None if it is in no copy of ours."""
    link = find_link_of_copy(environ, machine, folder)
    if link is None:
        return None
    package = os.path.normpath(link.project + folder.removeprefix(link.copy))
    return package if package.startswith(f"{link.project}/") and os.path.isdir(package) else link.project
