"""Runs git with a timeout, without prompts, and without the variables that a git hook inherits.

This module reads a worktree's state, and `work.worktrees` decides what follows from it. If git fails, is missing or
times out, the result carries the error message and no conclusion is drawn from it.
"""

from __future__ import annotations

import os

from sot_tui.base import processes
from sot_tui.base.errors import Refused, Unreadable
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import registry
from sot_tui.work import worktrees
from sot_tui.work.worktrees import Mark, State, Tree

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from sot_tui.comm.registry import Registry

READ_S = 60
"""The timeout for read-only commands. `git status` is slow for a large tree on a slow mount."""
WRITE_S = 900
"""The timeout for commands that write files. A large tree takes minutes, so this only stops a hang."""
ENDING_S = 10
"""Seconds that git gets to remove its lock files after SIGTERM."""

REPOSITORY_VARIABLES = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_PREFIX", "GIT_NAMESPACE")
"""Variables that a git hook inherits, which would redirect every command to the hook's repository."""


class Ran(NamedTuple):
    """The result of running git or gh."""

    ok: bool
    out: bytes
    why: str
    """A one-line error message."""


class Repository(NamedTuple):
    """A git repository with its main and linked worktrees."""

    main: Tree
    linked: tuple[Tree, ...]

    @property
    def project(self) -> str:
        """Return the path that worktrees are named after: `api` for the bare clones `api/.bare` and `api.git`."""
        if not self.main.bare:
            return self.main.path
        parent, name = os.path.split(self.main.path)
        return parent if name in {".bare", ".git"} else self.main.path.removesuffix(".git")


def run(
    folder: str,
    *args: str,
    bound: float = READ_S,
    given: bytes | int = b"",
    more: Mapping[str, str] | None = None,
    apart: bool = False,
) -> Ran:
    """Run git in `folder`, with bytes or a file descriptor as its input.

    `detached` starts it in a new session, so it has no terminal and finishes even if this process is killed.
    """
    import subprocess  # noqa: PLC0415  (slow to import, and few verbs start a process)

    environ = {name: value for name, value in os.environ.items() if name not in REPOSITORY_VARIABLES}
    environ |= {"LC_ALL": "C", "GIT_TERMINAL_PROMPT": "0", "GIT_EDITOR": "true", **(more or {})}
    if bound != WRITE_S:
        environ["GIT_OPTIONAL_LOCKS"] = "0"  # a read must not block other git commands
    command = ["git", "-C", folder, "-c", "core.fsmonitor=", *args]  # old git would run "false" as a program
    pipe = subprocess.PIPE
    stdin, data = (given, None) if isinstance(given, int) else (pipe, given) if given else (subprocess.DEVNULL, None)
    try:
        process = subprocess.Popen(command, env=environ, stdin=stdin, stdout=pipe, stderr=pipe, start_new_session=apart)
    except OSError as error:
        return Ran(ok=False, out=b"", why=f"git could not be run: {error.strerror}")
    try:
        out, err = process.communicate(data, timeout=bound)
    except subprocess.TimeoutExpired:
        process.terminate()  # lets git remove its lock files
        try:
            process.communicate(timeout=ENDING_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        return Ran(ok=False, out=b"", why=f"git {args[0]} gave no answer within {bound:g} s")
    lines = [line for line in err.decode("utf-8", "replace").splitlines() if line.strip()]
    fatal = [line for line in lines if line.startswith(("fatal:", "error:"))] or lines
    return Ran(process.returncode == 0, out, fatal[0] if fatal else f"git {args[0]} ended with {process.returncode}")


def text(folder: str, *words: str, given: bytes = b"", more: Mapping[str, str] | None = None) -> str:
    """Run git and return its output without the final newline. Raises Refused if it fails."""
    result = run(folder, *words, given=given, more=more, apart=True)
    if not result.ok:
        raise Refused(result.why)
    return os.fsdecode(result.out.removesuffix(b"\n"))


def line(folder: str, *args: str) -> str:
    """Run git and return its output, or "" if it fails. For querying things that may not exist."""
    try:
        return text(folder, *args)
    except Refused:
        return ""


def names(folder: str, *args: str, more: Mapping[str, str] | None = None) -> list[str]:
    """Run git and return its NUL-separated (`-z`) output as a list. Raises Refused if it fails."""
    return [entry for entry in text(folder, *args, more=more).split("\0") if entry]


def joined(entries: Iterable[str]) -> bytes:
    """Encode entries as NUL-terminated input for git's `-z` option."""
    return b"".join(os.fsencode(entry) + b"\0" for entry in entries)


def repository(cwd: str) -> Repository:
    """Return the repository that contains `cwd`, with its worktrees. Raises Refused if there is none."""
    result = run(cwd, "worktree", "list", "--porcelain", "-z")
    trees = worktrees.parsed(result.out)
    if not result.ok and "unknown switch" in result.why:  # -z came with git 2.36
        result = run(cwd, "worktree", "list", "--porcelain")
        trees = [_with_flags(tree) for tree in worktrees.parsed(worktrees.nul_separated(result.out))]
    if not result.ok or not trees:
        raise Refused(f"there is no repository to look at here: {result.why}")
    main = trees[0]
    if main.bare:  # the list leaves out a bare repository's branch
        head = os.fsdecode(run(main.path, "symbolic-ref", "HEAD").out)
        main = main._replace(branch=head.strip().removeprefix("refs/heads/"))
    return Repository(main, tuple(trees[1:]))


def _with_flags(tree: Tree) -> Tree:
    """Add the flags that git before 2.31 does not list: whether a worktree is locked or missing."""
    if not tree.bare and not os.path.lexists(f"{tree.path}/.git"):
        return tree._replace(missing=True)
    return tree._replace(locked=tree.locked or os.path.lexists(f"{git_folder(tree.path)}/locked"))


def git_folder(path: str) -> str:
    """Return a worktree's own git folder, or "" if git fails."""
    result = run(path, "rev-parse", "--absolute-git-dir")
    return os.fsdecode(result.out.removesuffix(b"\n")) if result.ok else ""


def state_of(repo: Repository, tree: Tree, sessions: Registry | None, now: float, base: str = "") -> State:
    """Read the state of a linked worktree.

    `sessions` is None if the registry is unreadable, which is reported as an error.
    """
    errors: list[str] = [] if sessions is not None else ["the registry could not be read"]
    folder = "" if tree.missing else git_folder(tree.path)
    git_files: list[str] = []
    origin = None
    try:
        git_files = os.listdir(folder) if folder else []
        origin = _mark(f"{folder}/{worktrees.MARK}") if worktrees.MARK in git_files else None
    except OSError as error:
        errors.append(f"{folder}: {error.strerror}")
    base = base or (origin.base if origin else "") or repo.main.branch or repo.main.head
    handles = () if sessions is None else worktrees.joined_from(sessions, tree.path)
    live = tuple(handle for handle in handles if sessions is not None and registry.is_live(sessions.entry(handle), now))
    state = State(
        tree, worktrees.shortname_of(repo.project, tree), origin, base, None, None, None,
        worktrees.busy_with(git_files), handles, live,
    )  # fmt: skip
    if tree.missing:
        return state._replace(fault="its folder is gone")
    status = run(tree.path, "status", "--porcelain=v1", "-z", "--ignored", "--untracked-files=normal",
                 "--ignore-submodules=none")  # fmt: skip
    counts = run(tree.path, "rev-list", "--left-right", "--count", f"{as_ref(base)}...HEAD", "--")
    errors += [result.why for result in (status, counts) if not result.ok]
    if status.ok:
        ignored = (os.fsdecode(entry[3:]) for entry in status.out.split(b"\0") if entry.startswith(b"!! "))
        state = state._replace(changes=worktrees.counted(status.out), holding=tuple(ignored))
    if counts.ok:
        behind, ahead = counts.out.split()
        state = state._replace(ahead=int(ahead), behind=int(behind))
    return state._replace(fault="; ".join(errors))


def hidden_changes(path: str) -> int | None:
    """Count a worktree's files that are marked skip-worktree or assume-unchanged. Return None if git fails."""
    result = run(path, "ls-files", "-v", "-z")
    if not result.ok:
        return None
    flagged = [line for line in result.out.split(b"\0") if line[:1] == b"S" or line[:1].islower()]
    return sum(os.path.lexists(os.path.join(os.fsencode(path), line[2:])) for line in flagged)


def process_in(path: str, ignored_rows: Collection[str] = ()) -> str:
    """Return the pid of a process whose working directory is inside `path`, or "" if there is none or no /proc."""
    folder = os.path.realpath(path)
    for pid in os.listdir("/proc") if os.path.isdir("/proc/self/cwd") else ():
        try:
            cwd = os.readlink(f"/proc/{pid}/cwd") if pid.isdigit() else ""
        except OSError:  # it has exited, or belongs to another user
            continue
        # Check twice, because a process in the middle of an exec shows a mix of its old and new details.
        if f"{cwd}/".startswith(f"{folder}/") and _works(int(pid), ignored_rows) and _works(int(pid), ignored_rows):
            return pid
    return ""


def _works(pid: int, ignored_rows: Collection[str]) -> bool:
    """Return whether a process counts as using a worktree. A dashboard's read-only git and gh commands do not."""
    variables = processes.variables_of(pid, (processes.ROW_VARIABLE, "GIT_OPTIONAL_LOCKS", "GH_PROMPT_DISABLED"))
    row, argv = variables.pop(processes.ROW_VARIABLE, None), processes.words_of(pid)
    if not argv or row in ignored_rows or (variables and os.path.basename(argv[0]) in {"git", "gh"}):
        return False
    return argv != processes.words_of(os.getpid()) or next(processes.above(pid), 0) != os.getpid()


def covered(path: str, base: str) -> str:
    """Return an untracked or ignored path that merging `base` would silently overwrite, or "" if there is none."""
    added = run(path, "diff", "--name-only", "-z", "--no-renames", "--diff-filter=A", f"HEAD...{as_ref(base)}", "--")
    untracked = run(path, "ls-files", "--others", "-z") if added.ok and added.out else added
    if not untracked.ok:
        raise Unreadable(f"git did not say what {base} brings, and what lies here: {untracked.why}")
    # A new file also destroys a folder of the same name, and a new folder destroys a file of the same name.
    occupied = {prefix for name in untracked.out.split(b"\0") for prefix in _with_folders(name)} if added.out else set()
    files = set(untracked.out.split(b"\0"))
    for name in filter(None, added.out.split(b"\0")):
        collision = (
            name if name in occupied else next((prefix for prefix in _with_folders(name) if prefix in files), b"")
        )
        if collision:
            return os.fsdecode(collision)
    return ""


def _with_folders(name: bytes) -> list[bytes]:
    """Return a path and each of its parent folders."""
    parts = name.split(b"/") if name else []
    return [b"/".join(parts[:count]) for count in range(1, len(parts) + 1)]


def as_ref(base: str) -> str:
    """Return the full ref name of a branch, or a commit id unchanged."""
    return base if len(base) in {40, 64} and set(base) <= set("0123456789abcdef") else f"refs/heads/{base}"


def noted_base(path: str) -> str:
    """Return the base branch that `worktree-new` recorded for a worktree, or "". May raise OSError."""
    origin_path = f"{git_folder(path)}/{worktrees.MARK}"
    origin = _mark(origin_path) if os.path.lexists(origin_path) else None
    return origin.base if origin else ""


def _mark(path: str) -> Mark | None:
    with open(path, encoding="utf-8", errors="replace") as file:
        return worktrees.mark_in(file.read())
