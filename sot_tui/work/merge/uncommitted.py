"""Lists and commits the files that an agent left uncommitted. A commit that fails leaves its index as it was."""

from __future__ import annotations

import os
from contextlib import contextmanager, suppress

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git, project, remove_worktree
from sot_tui.work.merge import hooks
from sot_tui.work.merge.context import run_cancellable_command

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from sot_tui.work.merge.context import CommandExitAndOutput, MergeContext
    from sot_tui.work.worktrees import Worktree

_VERB_BY_STATUS = dict.fromkeys(("??", "A ", "AM", " A"), "Add") | dict.fromkeys(("D ", " D", "MD"), "Remove")


class UncommittedFiles(NamedTuple):
    """A worktree's changed and untracked files."""

    names: tuple[str, ...] = ()
    fingerprint: str = ""
    """Differs once any of them has been edited."""
    partly_staged: bool = False
    """Whether the index holds a version of some file that is neither in the last commit nor on disk."""
    verb: str = "Update"
    """How a commit message starts: "Add" if all the files are new, "Remove" if all are deleted."""


class FailedCommit(NamedTuple):
    """A failed `git commit`: its exit code and output, and the hook that refused the commit, if any."""

    outcome: CommandExitAndOutput
    hook: str | None


def read_uncommitted_files(top: str) -> UncommittedFiles:
    import hashlib  # noqa: PLC0415  (slow to import)

    options = ("--porcelain=v1", "-z", "--no-renames", "--untracked-files=all", "--ignore-submodules=dirty")
    entries, digest = git.read_nul_separated_output(top, "status", *options), hashlib.sha256()
    for entry in entries:
        digest.update(os.fsencode(f"{entry[3:]}\0"))
        with suppress(OSError):
            status = os.lstat(f"{top}/{entry[3:]}")
            digest.update(f"{status.st_size} {status.st_mtime_ns} {status.st_mode}\0".encode())
    partly_staged = any(entry[0] not in " ?" and entry[1] != " " for entry in entries)
    names = tuple(dict.fromkeys(entry[3:] for entry in entries))
    verbs = {_VERB_BY_STATUS.get(entry[:2], "Update") for entry in entries}
    return UncommittedFiles(names, digest.hexdigest(), partly_staged, verbs.pop() if len(verbs) == 1 else "Update")


def save_partly_staged_files(tree: Worktree) -> None:
    """Save the index under a ref if it holds a version of a file that committing all files would replace."""
    if read_uncommitted_files(tree.path).partly_staged:
        staged = git.read_output(tree.path, "write-tree")
        saved = git.read_output(tree.path, "commit-tree", "-p", tree.head, "-m", "Staged changes", staged)
        remove_worktree.save_commit_as_backup_ref(tree.path, remove_worktree.REFLOG_REFS, tree.branch, saved)


def commit_all_files(
    context: MergeContext, tree: Worktree, message: str, installed_hooks: Sequence[hooks.GitHook], *, verify: bool
) -> FailedCommit | None:
    """Run `git add --all` and `git commit` in a worktree. Return None on success, or the failure.

    The git hooks in `installed_hooks` run even if the worktree itself does not have them.
    """
    save_partly_staged_files(tree)
    with _stage_all_in_temporary_index(tree.path) as index:
        wrappers = f"{os.path.dirname(index)}/hooks"
        hooks.write_hook_wrappers(wrappers, installed_hooks, announce=True)
        argv = ["git", "-c", f"core.hooksPath={wrappers}", "commit", "--quiet", f"--message={message}"]
        environ = project.environ_without_git_repo_variables() | {"GIT_INDEX_FILE": index}
        try:
            outcome = run_cancellable_command(context, [*argv, *["--no-verify"] * (not verify)], tree.path, environ)
        finally:
            if git.read_output(tree.path, "rev-parse", "HEAD") != tree.head:
                git.read_output(tree.path, "reset", "--quiet")  # the real index follows the new commit
        return FailedCommit(outcome, hooks.read_failed_hook_name(wrappers)) if outcome.code else None


def create_preview_commit(tree: Worktree, message: str, *, may_sign: bool = True) -> str:
    """Create a commit of all of a worktree's files and return its id. The branch does not move, and no hook runs."""
    with _stage_all_in_temporary_index(tree.path) as index:
        files = git.read_output(tree.path, "write-tree", extra_env={"GIT_INDEX_FILE": index})
    sign = ["-S"] * (may_sign and git.read_output_or_empty(tree.path, "config", "--bool", "commit.gpgSign") == "true")
    return git.read_output(
        tree.path, "commit-tree", *sign, "-p", tree.head, files, stdin_data=os.fsencode(f"{message}\n")
    )


@contextmanager
def _stage_all_in_temporary_index(top: str) -> Iterator[str]:
    import shutil  # noqa: PLC0415  (slow to import)
    from tempfile import TemporaryDirectory  # noqa: PLC0415  (slow to import)

    git_folder = git.read_output(top, "rev-parse", "--absolute-git-dir")
    with TemporaryDirectory(prefix="sot-tui-commit-", dir=git_folder) as folder:
        shutil.copy2(f"{git_folder}/index", index := f"{folder}/index")
        git.read_output(top, "add", "--all", extra_env={"GIT_INDEX_FILE": index})
        yield index
