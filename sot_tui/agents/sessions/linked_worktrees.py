"""Tells which linked git worktree an agent has moved into, without running git, so that hooks stay fast."""

import os

from sot_tui.base.disk import Disk, read_first_bytes


def find_linked_worktree(folder: str, project: str = "") -> str:
    """Return the root folder of the linked worktree that contains `folder`, or "" if there is none.

    If a `project` folder is given, only worktrees of that project's repository count.
    """
    while os.path.isabs(folder) and folder != "/":
        if os.path.lexists(f"{folder}/.git"):
            repository = _read_shared_git_folder(folder)
            if not repository:
                return ""
            if project:
                # The project may itself be a linked worktree.
                expected = _read_shared_git_folder(project) or os.path.realpath(f"{project}/.git")
                if repository != expected:
                    return ""
            return os.path.realpath(folder)
        folder = os.path.dirname(folder)
    return ""


def find_repository(folder: str) -> str:
    """Return what identifies a folder's project: the git folder that its worktrees share, or else the folder itself."""
    top = folder = os.path.realpath(folder)
    while not os.path.lexists(f"{top}/.git"):
        if top == "/":
            return folder
        top = os.path.dirname(top)
    shared = _read_shared_git_folder(top)
    return shared if shared and _is_registered_worktree(top, shared) else os.path.realpath(f"{top}/.git")


def _is_registered_worktree(top: str, shared_git_folder: str) -> bool:
    """Return whether the repository names this worktree too. An agent could point its `.git` file at any project."""
    try:
        git_folder = os.path.realpath(_read_own_git_folder(top))
        named = os.path.join(git_folder, _read_single_line_file(f"{git_folder}/gitdir"))
    except OSError, ValueError:
        return False
    is_inside = os.path.dirname(git_folder) == f"{shared_git_folder}/worktrees"
    return is_inside and os.path.realpath(named) == f"{top}/.git"


def is_claude_worktree_of(checkout: str, project: str) -> bool:
    """Return whether `checkout` is under the project's `.claude/worktrees/`, where Claude Code creates worktrees."""
    return bool(project) and checkout.startswith(f"{project}/.claude/worktrees/")


def _read_shared_git_folder(top: str) -> str:
    """Return the main repository's git folder if `top` is the root of a linked worktree, otherwise "".

    A submodule also gives "", because it has no `commondir` file.
    """
    try:
        git_folder = _read_own_git_folder(top)
        return os.path.realpath(os.path.join(git_folder, _read_single_line_file(f"{git_folder}/commondir")))
    except OSError, ValueError:
        return ""


def _read_own_git_folder(top: str) -> str:
    return os.path.join(top, _read_single_line_file(f"{top}/.git").removeprefix("gitdir: "))


def _read_single_line_file(path: str) -> str:
    return os.fsdecode(read_first_bytes(Disk(), path, 8192)).removesuffix("\n")
