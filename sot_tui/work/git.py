"""Git, as the worktree verbs run it: a process with a bound, that asks nobody and heeds no hook's variables.

What it is asked about a worktree is read here, once; what follows from that is `work.worktrees`'. A git that fails, is
missing or gives no answer in time is a value with its own words, and nothing is concluded from it.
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
"""Seconds for a question; a status of a large tree on a slow mount takes many."""
WRITE_S = 900
"""Seconds for what writes files, as a large tree takes minutes; it only ends a hang."""
ENDING_S = 10
"""Seconds that git is given to take its locks away when its time is over."""

REPOSITORY_VARIABLES = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_PREFIX", "GIT_NAMESPACE")
"""Variables by which a hook of git would turn every question to its own repository."""


class Ran(NamedTuple):
    """How a git ended."""

    ok: bool
    out: bytes
    why: str
    """Its first word of complaint, in one line."""


class Repository(NamedTuple):
    """A repository with its worktrees."""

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
    *words: str,
    bound: float = READ_S,
    given: bytes | int = b"",
    more: Mapping[str, str] | None = None,
    apart: bool = False,
) -> Ran:
    """Run git in a folder, with bytes or a descriptor `given` as its input, and `more` variables.

    `apart` gives it a session of its own: it has no terminal, and finishes even if we are killed.
    """
    import subprocess  # noqa: PLC0415  (dear, and only these verbs start a process)

    environ = {name: value for name, value in os.environ.items() if name not in REPOSITORY_VARIABLES}
    environ |= {"LC_ALL": "C", "GIT_TERMINAL_PROMPT": "0", "GIT_EDITOR": "true", **(more or {})}
    if bound != WRITE_S:
        environ["GIT_OPTIONAL_LOCKS"] = "0"  # a look is in nobody's way
    command = ["git", "-C", folder, "-c", "core.fsmonitor=", *words]  # old git would run "false" as a program
    pipe = subprocess.PIPE
    stdin, data = (given, None) if isinstance(given, int) else (pipe, given) if given else (subprocess.DEVNULL, None)
    try:
        process = subprocess.Popen(command, env=environ, stdin=stdin, stdout=pipe, stderr=pipe, start_new_session=apart)
    except OSError as error:
        return Ran(ok=False, out=b"", why=f"git could not be run: {error.strerror}")
    try:
        out, err = process.communicate(data, timeout=bound)
    except subprocess.TimeoutExpired:
        process.terminate()  # git takes its locks away
        try:
            process.communicate(timeout=ENDING_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        return Ran(ok=False, out=b"", why=f"git {words[0]} gave no answer within {bound:g} s")
    lines = [line for line in err.decode("utf-8", "replace").splitlines() if line.strip()]
    fatal = [line for line in lines if line.startswith(("fatal:", "error:"))] or lines
    return Ran(process.returncode == 0, out, fatal[0] if fatal else f"git {words[0]} ended with {process.returncode}")


def text(folder: str, *words: str, given: bytes = b"", more: Mapping[str, str] | None = None) -> str:
    """Return what git prints, without the last line break; raises Refused if it fails."""
    ran = run(folder, *words, given=given, more=more, apart=True)
    if not ran.ok:
        raise Refused(ran.why)
    return os.fsdecode(ran.out.removesuffix(b"\n"))


def line(folder: str, *words: str) -> str:
    """Return the same, but nothing if git fails: for what may well not exist."""
    try:
        return text(folder, *words)
    except Refused:
        return ""


def names(folder: str, *words: str, more: Mapping[str, str] | None = None) -> list[str]:
    """Return the entries that git prints with `-z`; raises Refused if it fails."""
    return [entry for entry in text(folder, *words, more=more).split("\0") if entry]


def joined(entries: Iterable[str]) -> bytes:
    """Return entries as git reads them with `-z`."""
    return b"".join(os.fsencode(entry) + b"\0" for entry in entries)


def repository(cwd: str) -> Repository:
    """Return the repository that a folder lies in; raises Refused when there is none that has worktrees."""
    ran = run(cwd, "worktree", "list", "--porcelain", "-z")
    trees = worktrees.parsed(ran.out)
    if not ran.ok and "unknown switch" in ran.why:  # -z came with git 2.36
        ran = run(cwd, "worktree", "list", "--porcelain")
        trees = [_with_flags(tree) for tree in worktrees.parsed(worktrees.nul_separated(ran.out))]
    if not ran.ok or not trees:
        raise Refused(f"there is no repository to look at here: {ran.why}")
    main = trees[0]
    if main.bare:  # the list leaves out a bare repository's branch
        head = os.fsdecode(run(main.path, "symbolic-ref", "HEAD").out)
        main = main._replace(branch=head.strip().removeprefix("refs/heads/"))
    return Repository(main, tuple(trees[1:]))


def _with_flags(tree: Tree) -> Tree:
    """Add what git before 2.31 does not list: whether a worktree is locked or gone."""
    if not tree.bare and not os.path.lexists(f"{tree.path}/.git"):
        return tree._replace(missing=True)
    return tree._replace(locked=tree.locked or os.path.lexists(f"{git_folder(tree.path)}/locked"))


def git_folder(path: str) -> str:
    """Return a worktree's own git folder, empty when git does not say."""
    ran = run(path, "rev-parse", "--absolute-git-dir")
    return os.fsdecode(ran.out.removesuffix(b"\n")) if ran.ok else ""


def state_of(repo: Repository, tree: Tree, book: Registry | None, now: float, base: str = "") -> State:
    """Return what is known of a linked worktree; without a registry nobody is known to be there, which is a fault."""
    faults: list[str] = [] if book is not None else ["the registry could not be read"]
    folder = "" if tree.missing else git_folder(tree.path)
    names: list[str] = []
    mark = None
    try:
        names = os.listdir(folder) if folder else []
        mark = _mark(f"{folder}/{worktrees.MARK}") if worktrees.MARK in names else None
    except OSError as error:
        faults.append(f"{folder}: {error.strerror}")
    base = base or (mark.base if mark else "") or repo.main.branch or repo.main.head
    handles = () if book is None else worktrees.joined_from(book, tree.path)
    live = tuple(handle for handle in handles if book is not None and registry.is_live(book.entry(handle), now))
    state = State(
        tree, worktrees.shortname_of(repo.project, tree), mark, base, None, None, None,
        worktrees.busy_with(names), handles, live,
    )  # fmt: skip
    if tree.missing:
        return state._replace(fault="its folder is gone")
    looked = run(tree.path, "status", "--porcelain=v1", "-z", "--ignored", "--untracked-files=normal",
                 "--ignore-submodules=none")  # fmt: skip
    apart = run(tree.path, "rev-list", "--left-right", "--count", f"{as_ref(base)}...HEAD", "--")
    faults += [ran.why for ran in (looked, apart) if not ran.ok]
    if looked.ok:
        ignored = (os.fsdecode(entry[3:]) for entry in looked.out.split(b"\0") if entry.startswith(b"!! "))
        state = state._replace(changes=worktrees.counted(looked.out), holding=tuple(ignored))
    if apart.ok:
        behind, ahead = apart.out.split()
        state = state._replace(ahead=int(ahead), behind=int(behind))
    return state._replace(fault="; ".join(faults))


def hidden_changes(path: str) -> int | None:
    """Return how many files of a worktree git was told not to look at; None when git does not say."""
    ran = run(path, "ls-files", "-v", "-z")
    if not ran.ok:
        return None
    told = [line for line in ran.out.split(b"\0") if line[:1] == b"S" or line[:1].islower()]
    return sum(os.path.lexists(os.path.join(os.fsencode(path), line[2:])) for line in told)


def process_in(path: str, but_rows: Collection[str] = ()) -> str:
    """Return the id of a process that works in a folder; empty for none, and where the system does not tell."""
    folder = os.path.realpath(path)
    for pid in os.listdir("/proc") if os.path.isdir("/proc/self/cwd") else ():
        try:
            place = os.readlink(f"/proc/{pid}/cwd") if pid.isdigit() else ""
        except OSError:  # it has ended, or is another account's
            continue
        # Asked twice, because a process that is just starting its program shows a part of each.
        if f"{place}/".startswith(f"{folder}/") and _works(int(pid), but_rows) and _works(int(pid), but_rows):
            return pid
    return ""


def _works(pid: int, but_rows: Collection[str]) -> bool:
    """Tell whether a process counts. The git or gh of a dashboard that is only looking does not."""
    said = processes.variables_of(pid, (processes.ROW_VARIABLE, "GIT_OPTIONAL_LOCKS", "GH_PROMPT_DISABLED"))
    row, words = said.pop(processes.ROW_VARIABLE, None), processes.words_of(pid)
    if not words or row in but_rows or (said and os.path.basename(words[0]) in {"git", "gh"}):
        return False
    return words != processes.words_of(os.getpid()) or next(processes.above(pid), 0) != os.getpid()


def covered(path: str, base: str) -> str:
    """Return a path that a merge of the base would write over without a word, as git ignores it; empty for none."""
    brought = run(path, "diff", "--name-only", "-z", "--no-renames", "--diff-filter=A", f"HEAD...{as_ref(base)}", "--")
    loose = run(path, "ls-files", "--others", "-z") if brought.ok and brought.out else brought
    if not loose.ok:
        raise Unreadable(f"git did not say what {base} brings, and what lies here: {loose.why}")
    # What lies in a folder of the name that a new file takes goes with it, as does a file where a folder has to be.
    there = {above for name in loose.out.split(b"\0") for above in _with_folders(name)} if brought.out else set()
    files = set(loose.out.split(b"\0"))
    for name in filter(None, brought.out.split(b"\0")):
        found = name if name in there else next((above for above in _with_folders(name) if above in files), b"")
        if found:
            return os.fsdecode(found)
    return ""


def _with_folders(name: bytes) -> list[bytes]:
    """Return a path and each folder that it lies in."""
    parts = name.split(b"/") if name else []
    return [b"/".join(parts[:count]) for count in range(1, len(parts) + 1)]


def as_ref(base: str) -> str:
    """Return a base as git is to take it: a branch by its whole name, and a commit as it is."""
    return base if len(base) in {40, 64} and set(base) <= set("0123456789abcdef") else f"refs/heads/{base}"


def noted_base(path: str) -> str:
    """Return the base that `worktree-new` noted for a worktree, empty for none; raises OSError."""
    note = f"{git_folder(path)}/{worktrees.MARK}"
    mark = _mark(note) if os.path.lexists(note) else None
    return mark.base if mark else ""


def _mark(path: str) -> Mark | None:
    with open(path, encoding="utf-8", errors="replace") as file:
        return worktrees.mark_in(file.read())
