"""Runs git with a timeout, without prompts, and without the variables that a git hook inherits.

If git fails, is missing or times out, the result carries the error message. Callers must then treat whatever they asked
git as unknown.
"""

import os
import time
from collections.abc import Collection, Iterable, Mapping
lazy import signal
lazy import subprocess

from sot_tui.base import processes, runner
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.records import Record
from sot_tui.git import worktrees
from sot_tui.git.confinement import marks
from sot_tui.git.git_commands import building, failures
from sot_tui.git.worktrees import Worktree

UNKNOWN_PROCESS = "unknown"
"""Stands for a pid when the system does not tell which processes work in a folder."""
SETUP_VARIABLE = "SOT_SETUP"
"""Marks the processes that a worktree's set-up started, which its teardown is expected to stop."""
READ_TIMEOUT_S = 60
"""The timeout for read-only commands. `git status` is slow for a large tree on a slow mount."""
WRITE_TIMEOUT_S = 900
"""The timeout for commands that write files. A large tree takes minutes, so this only stops a hang."""
TERMINATE_GRACE_S = 10
"""Seconds that git gets to remove its lock files after SIGTERM."""
_RACE_ERRORS = (
    "fatal: failed to read ",
    "fatal: Invalid path ",
    "fatal: bad object ",
    "fatal: could not create directory ",
)
"""How git gives up on the files of a worktree that another git is creating or removing."""
_RACE_PAUSES_S = (0.02, 0.1, 0.4, 1.5)

PLACEHOLDER_IDENTITY = {
    f"GIT_{role}_{field}": value
    for role in ("AUTHOR", "COMMITTER")
    for field, value in (("NAME", "sot-tui"), ("EMAIL", "sot-tui@localhost"))
}
"""The author of commits that are never part of a branch."""


class GitResult(Record):
    """The result of running git or gh."""

    ok: bool
    out: bytes
    error: str
    """A one-line error message."""


class Repository(Record):
    """A git repository with its main and linked worktrees."""

    main: Worktree
    linked: tuple[Worktree, ...]

    @property
    def project_path(self) -> str:
        """Return the path that worktrees are named after.

        That is the main worktree's path, or `api` for the bare clones `api/.bare` and `api.git`.
        """
        if not self.main.bare:
            return self.main.path
        parent, name = os.path.split(self.main.path)
        return parent if name in {".bare", ".git"} else self.main.path.removesuffix(".git")


def run(
    folder: str,
    *args: str,
    timeout: float = READ_TIMEOUT_S,
    stdin_data: bytes | int = b"",
    extra_env: Mapping[str, str] | None = None,
    detached: bool = False,
) -> GitResult:
    """Run git in `folder`, with bytes or a file descriptor as its input.

    `detached` starts it in a new session, so it has no terminal and finishes even if this process is killed.
    """
    for pause in _RACE_PAUSES_S:
        result = _run_once(folder, args, timeout, stdin_data, extra_env, detached=detached)
        # Many commands read the files of every worktree without a lock. They do so before they change a ref or a file.
        has_lost_race = not result.ok and result.error.startswith(_RACE_ERRORS) and "worktrees/" in result.error
        if not has_lost_race:
            return result
        time.sleep(pause)
    return _run_once(folder, args, timeout, stdin_data, extra_env, detached=detached)


def _run_once(
    folder: str,
    args: tuple[str, ...],
    timeout: float,
    stdin_data: bytes | int,
    extra_env: Mapping[str, str] | None,
    *,
    detached: bool,
) -> GitResult:
    command, environ = building.build_git_command(folder, (*marks.list_git_options(folder), *args), extra_env=extra_env)
    if timeout != WRITE_TIMEOUT_S:
        environ["GIT_OPTIONAL_LOCKS"] = "0"  # a read must not block other git commands
    pipe = subprocess.PIPE
    if isinstance(stdin_data, int):
        stdin = stdin_data
        data = None
    else:
        stdin = pipe if stdin_data else subprocess.DEVNULL
        data = stdin_data or None
    try:
        process = subprocess.Popen(
            command, env=environ, stdin=stdin, stdout=pipe, stderr=pipe, start_new_session=detached
        )
    except OSError as error:
        return GitResult(ok=False, out=b"", error=f"git could not be run: {error.strerror}")
    try:
        out, err = process.communicate(data, timeout=timeout)
    except subprocess.TimeoutExpired:
        process.terminate()  # lets git remove its lock files
        if detached:  # ssh or a hook would keep the pipes open
            runner.signal_process_group(process.pid, signal.SIGTERM)
        try:
            process.communicate(timeout=TERMINATE_GRACE_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        return GitResult(ok=False, out=b"", error=f"git {args[0]} gave no answer within {timeout:g} s")
    cause = failures.find_cause(err.decode("utf-8", "replace").splitlines())
    return GitResult(process.returncode == 0, out, cause or f"git {args[0]} ended with {process.returncode}")


def read_output(folder: str, *args: str, stdin_data: bytes = b"", extra_env: Mapping[str, str] | None = None) -> str:
    """Run git and return its output without the final newline. Raises RefusedError if it fails."""
    result = run(folder, *args, stdin_data=stdin_data, extra_env=extra_env, detached=True)
    if not result.ok:
        raise RefusedError(result.error)
    return os.fsdecode(result.out.removesuffix(b"\n"))


def read_output_or_empty(folder: str, *args: str) -> str:
    """Run git and return its output, or "" if it fails. For querying things that may not exist."""
    try:
        return read_output(folder, *args)
    except RefusedError:
        return ""


def is_known_ancestor(folder: str, commit: str, descendant: str) -> bool:
    """Return whether `descendant` is `commit` or builds on it. False if git cannot tell, as for a missing commit."""
    return run(folder, "merge-base", "--is-ancestor", commit, descendant).ok


def read_nul_separated_output(folder: str, *args: str, extra_env: Mapping[str, str] | None = None) -> list[str]:
    """Run git and return its NUL-separated (`-z`) output as a list. Raises RefusedError if it fails."""
    return [entry for entry in read_output(folder, *args, extra_env=extra_env).split("\0") if entry]


def list_changed_files(folder: str, old: str, new: str) -> list[str]:
    """Return the paths that differ between two commits or trees. Raises RefusedError if git fails."""
    return read_nul_separated_output(folder, "diff-tree", "-r", "-z", "--name-only", old, new, "--")


def join_with_nul(entries: Iterable[str]) -> bytes:
    """Encode entries as NUL-terminated input for git's `-z` option."""
    return b"".join(os.fsencode(entry) + b"\0" for entry in entries)


def find_repository(cwd: str) -> Repository:
    """Return the repository that contains `cwd`, with its worktrees. Raises RefusedError if there is none."""
    result = run(cwd, "worktree", "list", "--porcelain", "-z")
    trees = worktrees.parse_worktree_list(result.out)
    if not result.ok and "unknown switch" in result.error:  # -z came with git 2.36
        result = run(cwd, "worktree", "list", "--porcelain")
        trees = [
            _flag_worktree_if_locked_or_missing(tree)
            for tree in worktrees.parse_worktree_list(worktrees.convert_worktree_list_to_nul_format(result.out))
        ]
    if not result.ok or not trees:
        raise RefusedError(f"there is no repository to look at here: {result.error}")
    main = trees[0]
    building.remember_checkout(main.path, cwd)
    if main.bare:  # the list leaves out a bare repository's branch
        head = os.fsdecode(run(main.path, "symbolic-ref", "HEAD").out)
        main = main.replace(branch=head.strip().removeprefix("refs/heads/"))
    return Repository(main, tuple(trees[1:]))


def _flag_worktree_if_locked_or_missing(tree: Worktree) -> Worktree:
    """Add the flags that git before 2.31 does not list: whether a worktree is locked or missing."""
    if not tree.bare and not os.path.lexists(f"{tree.path}/.git"):
        return tree.replace(missing=True)
    return tree.replace(locked=tree.locked or os.path.lexists(f"{find_git_folder(tree.path)}/locked"))


def find_main_checkout(listed_path: str) -> str:
    """Return the checkout of a main worktree. For a submodule, `git worktree list` gives the git folder instead."""
    top = read_output_or_empty(listed_path, "config", "core.worktree")  # relative to the git folder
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
    result = run(path, "rev-parse", "--absolute-git-dir")
    return os.fsdecode(result.out.removesuffix(b"\n")) if result.ok else ""


def find_common_git_folder(path: str) -> str:
    """Return the git folder that all worktrees of a repository share. Raises RefusedError if git fails."""
    own = _find_usual_git_folder(path)
    if own and not os.path.exists(f"{own}/commondir"):
        return own
    if building.is_git_folder(path):
        return os.path.realpath(path)
    return os.path.realpath(os.path.join(path, read_output(path, "rev-parse", "--git-common-dir")))


def _find_usual_git_folder(top: str) -> str:
    """Return the git folder that `top/.git` is or names, or "". This saves a process."""
    own = worktrees.read_gitdir_from_dot_git_file(top) or f"{top}/.git"
    return os.path.realpath(own) if os.path.isfile(f"{own}/HEAD") else ""


def count_files_hidden_from_status(path: str) -> int | None:
    """Count a worktree's files that are marked skip-worktree or assume-unchanged. Return None if git fails."""
    result = run(path, "ls-files", "-v", "-z")
    if not result.ok:
        return None
    # Git tags skip-worktree with `S`, and assume-unchanged with a lower-case letter.
    flagged = [line for line in result.out.split(b"\0") if line[:1] == b"S" or line[:1].islower()]
    return sum(os.path.lexists(os.path.join(os.fsencode(path), line[2:])) for line in flagged)


def find_process_in_folder(path: str, ignored_rows: Collection[str] = (), *, ignore_setup: bool = False) -> str:
    """Return the pid of a process whose working directory is inside `path`, or "" if there is none.

    Returns `UNKNOWN_PROCESS` if the system cannot tell. `ignored_rows` holds the ids of agent terminals whose processes
    do not count. With `ignore_setup`, nor do those that the set-up started.
    """
    pids = processes.find_processes_in_folder(path)
    if pids is processes.UNKNOWN:
        return UNKNOWN_PROCESS
    for pid in pids:
        if ignore_setup and processes.read_selected_env_vars(pid, (SETUP_VARIABLE,)) == {SETUP_VARIABLE: "1"}:
            continue
        # Check twice, because a process in the middle of an exec shows a mix of its old and new details.
        if _counts_as_process_using_worktree(pid, ignored_rows) and _counts_as_process_using_worktree(
            pid, ignored_rows
        ):
            return str(pid)
    return ""


def _counts_as_process_using_worktree(pid: int, ignored_rows: Collection[str]) -> bool:
    """Return whether a process found in a worktree should block the worktree's removal.

    The dashboard's own read-only git and gh commands do not, nor do processes in the terminals `ignored_rows`.
    """
    variables = processes.read_selected_env_vars(
        pid, (processes.ROW_VARIABLE, "GIT_OPTIONAL_LOCKS", "GH_PROMPT_DISABLED")
    )
    if variables is processes.UNKNOWN:
        return processes.find_row_id_of_process(pid) not in ignored_rows
    row = variables.pop(processes.ROW_VARIABLE, None)
    argv = processes.read_arguments_or_process_name(pid)
    if not argv or row in ignored_rows or (variables and os.path.basename(argv[0]) in {"git", "gh"}):
        return False
    # Between its fork and its exec, a child of this process still has this process's arguments.
    has_our_arguments = argv == processes.read_arguments_or_process_name(os.getpid())
    return not (has_our_arguments and next(processes.iter_ancestors(pid), 0) == os.getpid())


def find_path_merge_would_overwrite(path: str, base: str) -> str:
    """Return an untracked or ignored path that merging `base` would silently overwrite, or "" if there is none."""
    added = run(
        path, "diff", "--name-only", "-z", "--no-renames", "--diff-filter=A", f"HEAD...{to_full_ref_name(base)}", "--"
    )
    untracked = run(path, "ls-files", "--others", "-z") if added.ok and added.out else added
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
