"""Folders outside a project that serve one repository or worktree, and are deleted once that is gone.

They hold nobody's work. They do not lie in `.git`, where Claude Code's sandbox takes a new link for an attack.
"""

import os
from contextlib import suppress
lazy import hashlib
lazy import shutil

from sot_tui.base import paths
from sot_tui.base.disk import Disk

SCRATCH = "scratch"
"""The kind of side folder that holds a repository's scratch worktree."""
CACHES = "caches"
"""The kind that holds what one worktree's tools have stored."""
REVIEWED = "reviewed"
"""The kind that holds the versions of a worktree's uncommitted files that the user has seen, as git objects."""
SHARED_GIT = "shared-git"
"""The kind that holds what set-ups have done to a repository's git hooks and settings."""
_OWNER_LINK = "repository"


def get_path(kind: str, owner: str) -> str:
    digest = hashlib.sha256(os.fsencode(owner)).hexdigest()[:16]
    return os.path.realpath(f"{paths.tui_state_folder(os.environ)}/{kind}/{digest}")


def create(kind: str, owner: str) -> str:
    """Return the side folder of the folder `owner`, which is created unless it exists. Raises OSError."""
    path = get_path(kind, owner)
    paths.make_folder(Disk(), path)
    with suppress(FileExistsError):
        os.symlink(owner, f"{path}/{_OWNER_LINK}")
    return path


def change_owner(kind: str, old: str, new: str) -> None:
    """Let a side folder follow its owner, which has moved. Raises OSError."""
    source = get_path(kind, old)
    target = get_path(kind, new)
    if os.path.isdir(source) and not os.path.lexists(target):
        os.rename(source, target)
        delete_path(f"{target}/{_OWNER_LINK}")
        create(kind, new)


def read_owners(kind: str) -> dict[str, str]:
    """Return the owner of each side folder, by that folder's path."""
    root = f"{paths.tui_state_folder(os.environ)}/{kind}"
    owners = {}
    with suppress(OSError):
        for name in os.listdir(root):
            with suppress(OSError):
                owners[f"{root}/{name}"] = os.readlink(f"{root}/{name}/{_OWNER_LINK}")
    return owners


def delete_orphans(kind: str) -> None:
    """Delete the side folders whose owners have been deleted or moved. What cannot go now is tried next time."""
    for path, owner in read_owners(kind).items():
        if not os.path.exists(owner):
            with suppress(OSError):
                delete_path(path)


def delete_path(path: str) -> None:
    """Delete a file or a folder, even a read-only one. Links are never followed."""
    if os.path.isdir(path) and not os.path.islink(path):
        _unlock_folder(path)
        for parent, subfolders, _ in os.walk(path):
            for name in subfolders:
                _unlock_folder(f"{parent}/{name}")
        shutil.rmtree(path)
    elif os.path.lexists(path):
        os.unlink(path)


def _unlock_folder(path: str) -> None:
    """Some tools make their caches read-only."""
    if not os.path.islink(path) and not os.access(path, os.R_OK | os.W_OK | os.X_OK):
        os.chmod(path, 0o700)
