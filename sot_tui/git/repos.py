"""Basic questions about a repository: where its worktrees and git folders are, and how its commits relate."""

import os

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.git import runner, worktrees
from sot_tui.git.worktrees import Repository, Worktree


def find_repository(cwd: str) -> Repository:
    """Return the repository that contains `cwd`, with its worktrees. Raises RefusedError if there is none."""
    result = runner.run_git(cwd, "worktree", "list", "--porcelain", "-z")
    trees = worktrees.parse_worktree_list(result.out)
    if not result.ok and "unknown switch" in result.error:  # -z came with git 2.36
        result = runner.run_git(cwd, "worktree", "list", "--porcelain")
        trees = [
            _flag_worktree_if_locked_or_missing(tree)
            for tree in worktrees.parse_worktree_list(worktrees.convert_worktree_list_to_nul_format(result.out))
        ]
    if not result.ok or not trees:
        raise RefusedError(f"there is no repository to look at here: {result.error}")
    main = trees[0]
    runner.remember_checkout(main.path, cwd)
    if main.bare:  # the list leaves out a bare repository's branch
        head = os.fsdecode(runner.run_git(main.path, "symbolic-ref", "HEAD").out)
        main = main.replace(branch=head.strip().removeprefix("refs/heads/"))
    return Repository(main, tuple(trees[1:]))


def _flag_worktree_if_locked_or_missing(tree: Worktree) -> Worktree:
    """Add the flags that git before 2.31 does not list: whether a worktree is locked or missing."""
    if not tree.bare and not os.path.lexists(f"{tree.path}/.git"):
        return tree.replace(missing=True)
    return tree.replace(locked=tree.locked or os.path.lexists(f"{find_git_folder(tree.path)}/locked"))


def find_main_checkout(listed_path: str) -> str:
    """Return the checkout of a main worktree. For a submodule, `git worktree list` gives the git folder instead."""
    top = runner.read_git_or_empty(listed_path, "config", "core.worktree")  # relative to the git folder
    return os.path.normpath(os.path.join(listed_path, top))


def find_checkout_root(folder: str) -> str:
    """Return the nearest folder at or above `folder` that has a `.git`, or "/". Git is not run."""
    folder = os.path.realpath(folder) if os.path.isabs(folder) and os.path.isdir(folder) else "/"
    while folder != "/" and not os.path.lexists(f"{folder}/.git"):
        folder = os.path.dirname(folder)
    return folder


def find_git_folder(path: str) -> str:
    """Return a worktree's own git folder, or "" if git fails."""
    own = _find_usual_git_folder(path)
    if own:
        return own
    result = runner.run_git(path, "rev-parse", "--absolute-git-dir")
    return os.fsdecode(result.out.removesuffix(b"\n")) if result.ok else ""


def find_common_git_folder(path: str) -> str:
    """Return the git folder that all worktrees of a repository share. Raises RefusedError if git fails."""
    own = _find_usual_git_folder(path)
    if own and not os.path.exists(f"{own}/commondir"):
        return own
    if runner.is_git_folder(path):
        return os.path.realpath(path)
    return os.path.realpath(os.path.join(path, runner.read_git(path, "rev-parse", "--git-common-dir")))


def _find_usual_git_folder(top: str) -> str:
    """Return the git folder that `top/.git` is or names, or "". This saves a process."""
    own = worktrees.read_gitdir_from_dot_git_file(top) or f"{top}/.git"
    return os.path.realpath(own) if os.path.isfile(f"{own}/HEAD") else ""


def count_files_hidden_from_status(path: str) -> int | None:
    """Count a worktree's files that are marked skip-worktree or assume-unchanged. Return None if git fails."""
    result = runner.run_git(path, "ls-files", "-v", "-z")
    if not result.ok:
        return None
    # Git tags skip-worktree with `S`, and assume-unchanged with a lower-case letter.
    flagged = [line for line in result.out.split(b"\0") if line[:1] == b"S" or line[:1].islower()]
    return sum(os.path.lexists(os.path.join(os.fsencode(path), line[2:])) for line in flagged)


def is_known_ancestor(folder: str, commit: str, descendant: str) -> bool:
    """Return whether `descendant` is `commit` or builds on it. False if git cannot tell, as for a missing commit."""
    return runner.run_git(folder, "merge-base", "--is-ancestor", commit, descendant).ok


def list_changed_files(folder: str, old: str, new: str) -> list[str]:
    """Return the paths that differ between two commits or trees. Raises RefusedError if git fails."""
    return runner.read_git_entries(folder, "diff-tree", "-r", "-z", "--name-only", old, new, "--")


def find_path_merge_would_overwrite(path: str, base: str) -> str:
    """Return an untracked or ignored path that merging `base` would silently overwrite, or "" if there is none."""
    added = runner.run_git(
        path, "diff", "--name-only", "-z", "--no-renames", "--diff-filter=A", f"HEAD...{to_full_ref_name(base)}", "--"
    )
    untracked = runner.run_git(path, "ls-files", "--others", "-z") if added.ok and added.out else added
    if not untracked.ok:
        raise UnreadableError(f"git did not say what {base} brings, and what lies here: {untracked.error}")
    # A new file also destroys a folder of the same name, and a new folder destroys a file of the same name.
    occupied = (
        {prefix for name in untracked.out.split(b"\0") for prefix in _path_and_parents(name)} if added.out else set()
    )
    files = set(untracked.out.split(b"\0"))
    for name in filter(None, added.out.split(b"\0")):
        collision = (
            name if name in occupied else next((prefix for prefix in _path_and_parents(name) if prefix in files), b"")
        )
        if collision:
            return os.fsdecode(collision)
    return ""


def _path_and_parents(name: bytes) -> list[bytes]:
    """Return a path and each of its parent folders."""
    parts = name.split(b"/") if name else []
    return [b"/".join(parts[:count]) for count in range(1, len(parts) + 1)]


def to_full_ref_name(base: str) -> str:
    """Return the full ref name of a branch. A commit id or a remote-tracking ref is returned unchanged."""
    is_commit = len(base) in {40, 64} and set(base) <= set("0123456789abcdef")
    return base if is_commit or base.startswith("refs/remotes/") else f"refs/heads/{base}"
