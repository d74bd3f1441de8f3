"""Lists and commits the files that an agent left uncommitted."""

import os
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
lazy import hashlib
lazy import shutil
lazy from tempfile import TemporaryDirectory

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import remove_worktree, runner
from sot_tui.git.changes import MAX_FILE_BYTES, MAX_FILES
from sot_tui.git.working_copy import disposable
lazy from sot_tui.git.worktrees import Worktree

_VERB_BY_STATUS = dict.fromkeys(("??", "A ", "AM", " A"), "Add") | dict.fromkeys(("D ", " D", "MD"), "Remove")


class UncommittedFiles(Record):
    """A worktree's changed and untracked files."""

    names: tuple[str, ...] = ()
    fingerprint: str = ""
    """A hash that changes once any of the files has been edited."""
    partly_staged: bool = False
    """Whether the index holds a version of some file that is neither in the last commit nor on disk."""
    verb: str = "Update"
    """How a commit message starts: "Add" if all the files are new, "Remove" if all are deleted."""


def read_uncommitted_files(top: str) -> UncommittedFiles:
    """List a checkout's uncommitted work. Untracked caches and what the set-up wrote are not work."""
    options = ("--porcelain=v1", "-z", "--no-renames", "--untracked-files=all", "--ignore-submodules=dirty")
    entries = runner.read_git_entries(top, "status", *options)
    if any(entry.startswith("??") for entry in entries):
        rules = disposable.DisposableFiles(top)
        entries = [entry for entry in entries if not (entry.startswith("??") and rules.covers_untracked(entry[3:]))]
    partly_staged = any(entry[0] not in " ?" and entry[1] != " " for entry in entries)
    names = tuple(dict.fromkeys(entry[3:] for entry in entries))
    verbs = {_VERB_BY_STATUS.get(entry[:2], "Update") for entry in entries}
    return UncommittedFiles(
        names, fingerprint_files(top, names), partly_staged, verbs.pop() if len(verbs) == 1 else "Update"
    )


def fingerprint_files(top: str, names: Sequence[str]) -> str:
    digest = hashlib.sha256()
    for name in names:
        digest.update(os.fsencode(f"{name}\0"))
        with suppress(OSError):
            status = os.lstat(f"{top}/{name}")
            digest.update(f"{status.st_size} {status.st_mtime_ns} {status.st_mode}\0".encode())
    return digest.hexdigest()


def refuse_if_too_large_to_try(top: str, names: Sequence[str]) -> None:
    """Raise RefusedError if copying these files into git's objects, only to make a plan, would cost too much."""
    if len(names) > MAX_FILES:
        raise RefusedError(f"{len(names):,} files are too many")
    for name in names:
        path = f"{top}/{name}"
        if os.path.lexists(path) and os.lstat(path).st_size > MAX_FILE_BYTES:
            raise RefusedError(f"{name} is too large")


def save_partly_staged_files(tree: Worktree) -> None:
    """Save the index under a ref if it holds a version of a file that committing all files would replace."""
    if read_uncommitted_files(tree.path).partly_staged:
        staged = runner.read_git(tree.path, "write-tree")
        saved = runner.read_git(tree.path, "commit-tree", "-p", tree.head, "-m", "Staged changes", staged)
        remove_worktree.save_commit_as_backup_ref(tree.path, remove_worktree.REFLOG_REFS, tree.branch, saved)


def move_branch_to_commit(tree: Worktree, commit: str, names: Collection[str], git_options: Sequence[str] = ()) -> None:
    """Move a checkout's branch to a new commit of its files `names`. An interruption leaves them staged."""
    save_partly_staged_files(tree)
    reset_index(tree.path, commit, names, git_options=git_options)
    subject = runner.read_git(tree.path, "log", "-1", "--no-show-signature", "--format=%s", commit)
    update = ("update-ref", "-m", f"commit: {subject}", f"refs/heads/{tree.branch}", commit, tree.head)
    runner.read_git(tree.path, *git_options, *update)


def take_commit_back(tree: Worktree, staged: str, names: Collection[str], git_options: Sequence[str]) -> None:
    """Undo `move_branch_to_commit`. `tree.head` is that commit, and `staged` is the tree that the index had before."""
    update = ("update-ref", "-m", "reset: a hook refused it", f"refs/heads/{tree.branch}", f"{tree.head}^", tree.head)
    runner.read_git(tree.path, *git_options, *update)
    reset_index(tree.path, staged, names, git_options=git_options)


def create_preview_commit(tree: Worktree, names: Sequence[str], message: str, *, may_sign: bool = True) -> str:
    """Create a commit of the files `names` and return its id. The branch does not move, and no hook runs."""
    files = write_tree(tree.path, names)
    sign = list_signing_options(tree.path) if may_sign else []
    return runner.read_git(
        tree.path, "commit-tree", *sign, "-p", tree.head, files, stdin_data=os.fsencode(f"{message}\n")
    )


def list_signing_options(folder: str) -> list[str]:
    """Return what makes `git commit-tree` sign as `git commit` would."""
    return ["-S"] if runner.read_git_or_empty(folder, "config", "--bool", "commit.gpgSign") == "true" else []


def replace_files(top: str, names: Sequence[str], old: str, new: str) -> None:
    """Change a checkout's files from the tree `old`, which has its uncommitted files `names`, to the tree `new`.

    Raises RefusedError, with no file changed, if that would overwrite anything that `old` does not hold.
    """
    # Git refuses for edited and untracked files, but would overwrite an ignored one.
    for name in runner.read_git_entries(top, "diff-tree", "-r", "-z", "--name-only", "--diff-filter=A", old, new):
        if os.path.isfile(f"{top}/{name}"):
            raise RefusedError(f"{top}/{name} would be overwritten. Move it away first")
    with _stage_in_temporary_index(top, names) as index:
        env = {"GIT_INDEX_FILE": index}
        runner.run_git(top, "update-index", "-q", "--refresh", extra_env=env)
        runner.read_git(top, "read-tree", "-m", "-u", "--no-recurse-submodules", old, new, extra_env=env)


def write_tree(top: str, names: Sequence[str]) -> str:
    """Return the git tree of a checkout's last commit with the files `names` as they are on disk."""
    with _stage_in_temporary_index(top, names) as index:
        return runner.read_git(top, "write-tree", extra_env={"GIT_INDEX_FILE": index})


def reset_index(
    top: str, commit: str, names: Collection[str], index: str = "", git_options: Sequence[str] = ()
) -> None:
    """Make the index agree with `commit` about the files `names`, and leave its other entries alone."""
    if names:
        args = ("--literal-pathspecs", "reset", "--quiet", "--pathspec-from-file=-", "--pathspec-file-nul", commit)
        variables = {"GIT_INDEX_FILE": index} if index else None
        runner.read_git(top, *git_options, *args, stdin_data=runner.join_with_nul(names), extra_env=variables)


@contextmanager
def _stage_in_temporary_index(top: str, names: Sequence[str]) -> Iterator[str]:
    """Yield the path of a copy of the index in which exactly the files `names` are staged, as they are on disk.

    It stays out of git's folder: `git worktree remove` fails if we write to the folder that it is deleting.
    """
    git_folder = runner.read_git(top, "rev-parse", "--absolute-git-dir")
    with TemporaryDirectory(prefix="sot-tui-commit-") as folder:
        index = f"{folder}/index"
        shutil.copy2(f"{git_folder}/index", index)
        env = {"GIT_INDEX_FILE": index}
        chosen = {name.rstrip("/") for name in names}
        staged = runner.read_git_entries(top, "diff-index", "--cached", "--name-only", "-z", "HEAD", "--")
        reset_index(top, "HEAD", set(staged) - chosen, index)
        # Not every chosen file: one that was removed with `git rm --cached` and is now ignored must stay out.
        listing = ("ls-files", "-z", "--cached", "--others", "--exclude-standard")
        known = {name.rstrip("/") for name in runner.read_git_entries(top, *listing)}
        update = ("update-index", "--add", "--remove", "--replace", "-z", "--stdin")
        deleted = set(runner.read_git_entries(top, "diff-files", "--name-only", "--diff-filter=D", "-z")) & chosen
        runner.read_git(
            top,
            "update-index",
            "--force-remove",
            "-z",
            "--stdin",
            stdin_data=runner.join_with_nul(deleted),
            extra_env=env,
        )
        runner.read_git(top, *update, stdin_data=runner.join_with_nul(sorted(chosen & known - deleted)), extra_env=env)
        yield index
