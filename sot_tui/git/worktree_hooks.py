"""Makes a repository's git hooks work in a new worktree.

Hooks in `.git/hooks` or under an absolute `core.hooksPath` are shared. A relative path, as husky sets it, is looked up
in each worktree, and git silently runs no hook if the folder is ignored and therefore missing there.
"""

import os

from sot_tui.base.errors import SotError, describe_error
from sot_tui.git import ignored_files, runner, worktrees


def copy_ignored_git_hooks_to_worktree(source: str, top: str) -> tuple[str, ...]:
    """Copy a repository's git-ignored hook files from the checkout `source` into the new worktree `top`.

    Returns warnings about hooks that will not run in the new worktree.
    """
    folder = runner.read_git_or_empty(top, "config", "--path", "core.hooksPath")
    if not folder or os.path.isabs(folder):
        return ()
    folder = os.path.normpath(folder)
    errors: tuple[str, ...] = ()
    if folder.split("/")[0] not in {".", "..", ".git"}:
        try:
            names = runner.read_git_entries(
                source, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--", f":(literal){folder}"
            )
            errors = ignored_files.copy_ignored_files(source, top, names)
        except (OSError, SotError) as error:
            errors = (f"the hooks in {folder} were not copied: {describe_error(error)}",)
    missing = _find_missing_hooks(source, top, folder)
    if missing:
        names_text = worktrees.join_names_with_limit(missing, 4)
        return (*errors, f"these git hooks will not run there, because its {folder} lacks them: {names_text}")
    return errors


def is_worktree_missing_hooks(source: str, top: str) -> bool:
    """Return whether the worktree `top` lacks a git hook that the checkout `source` has."""
    folder = runner.read_git_or_empty(top, "config", "--path", "core.hooksPath")
    return bool(folder and not os.path.isabs(folder) and _find_missing_hooks(source, top, folder))


def _find_missing_hooks(source: str, top: str, folder: str) -> list[str]:
    return sorted(_list_hooks(f"{source}/{folder}") - _list_hooks(f"{top}/{folder}"))


def _list_hooks(folder: str) -> set[str]:
    try:
        names = os.listdir(folder)
    except OSError:
        return set()
    return {
        name
        for name in names
        if "." not in name and os.path.isfile(f"{folder}/{name}") and os.access(f"{folder}/{name}", os.X_OK)
    }
