"""Finds unsaved work in the repositories that lie inside a folder which is about to be deleted.

The whole folder is searched, whatever git ignores, for clones, worktrees and bare repositories. Work is a file that is
not committed, a stash, or a commit that is not known to exist outside the folder. What cannot be read counts as work.

Anybody may have written these repositories, so no program that their settings name is run, and no network is used.

    node_modules/left-pad    a clone, at origin/main                    nothing
    .cargo/git/checkouts/x   a clone of .cargo/git/db/x, which fetched  nothing
    .claude/worktrees/tax    a worktree with a new file                 "… with uncommitted files"
    tmp/notes.git            bare, with a commit that was pushed to it  "… with commits that may exist nowhere else"
"""

import os
import re
from collections.abc import Callable, Iterator

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.git import runner, worktrees
from sot_tui.git.working_copy import disposable

_NO_NETWORK = {"GIT_NO_LAZY_FETCH": "1", "GIT_ALLOW_PROTOCOL": "none"}
"""A partial clone would fetch what it lacks, through a program of its choice."""
_INSTALLER_FILES = re.compile(r"\.(?:cargo-)?ok$|build/(?:lib|bdist|temp|scripts)[^/]*/")
"""What Cargo, uv and setuptools leave in the checkout of a dependency."""
_MOVES_WITHOUT_COMMIT = ("clone: ", "checkout: ", "reset: ")
"""Entries of a reflog that make no commit."""


def describe_unsaved_work(folder: str, project: str, commit: str) -> str:
    """Name a repository inside the worktree `folder` that has unsaved work, or return "".

    `commit` is the worktree's own commit in `project`. A bare repository that is part of it is only test data.
    """
    top = os.path.realpath(folder)

    def is_committed(path: str) -> bool:
        return runner.run_git(project, "cat-file", "-e", f"{commit}:{os.path.relpath(path, top)}").ok

    pending: list[tuple[str, Callable[[str], bool]]] = [(top, is_committed)]
    while pending:
        path, is_tracked = pending.pop()
        try:
            with os.scandir(path) as listing:
                entries = {entry.name: entry.is_dir(follow_symlinks=False) for entry in listing}
            work = ""
            if path != top and ".git" in entries and (checkout := _open_checkout(path)):
                work = checkout.describe_work_in_checkout(top)
                is_tracked = checkout.is_tracked
            if "HEAD" in entries and "objects" in entries and "refs" in entries and not is_tracked(f"{path}/HEAD"):
                work = work or _Repository(path, path).describe_work_in_history(top)
                del entries["objects"]
        except FileNotFoundError:
            continue
        except (SotError, OSError) as error:
            return f"{_get_name(path, top)} in it may hold unsaved work, and could not be read: {describe_error(error)}"
        if work:
            return f"{_get_name(path, top)} in it is another repository, with {work}"
        pending += [(f"{path}/{name}", is_tracked) for name, is_folder in entries.items() if is_folder]
    return ""


def _get_name(path: str, top: str) -> str:
    return os.path.relpath(path, top).removesuffix("/.git") + "/"


def _open_checkout(folder: str) -> _Repository | None:
    """Return None if the folder's `.git` is empty. uv writes such a file to stop git's search for a repository."""
    dot_git = f"{folder}/.git"
    is_empty = not os.listdir(dot_git) if os.path.isdir(dot_git) else os.lstat(dot_git).st_size == 0
    return None if is_empty else _Repository(worktrees.read_gitdir_from_dot_git_file(folder) or dot_git, folder)


class _Repository:
    """A repository whose settings are not trusted. Methods raise RefusedError or OSError.

    For a bare one, `folder` is its git folder. `doomed` is always the folder that is about to be deleted.
    """

    def __init__(self, git_folder: str, folder: str) -> None:
        self._git_folder = os.path.realpath(git_folder)
        self._folder = folder
        shared = os.fsdecode(Disk().read_if_exists(f"{self._git_folder}/commondir") or b"").rstrip("\n")
        self.common = os.path.realpath(os.path.join(self._git_folder, shared))

    def _run(self, *args: str, stdin: str = "", extra_env: dict[str, str] | None = None) -> str:
        location = (f"--git-dir={self._git_folder}", f"--work-tree={self._folder}")
        environ = _NO_NETWORK | (extra_env or {})
        return runner.read_git("/", *location, *args, stdin_data=stdin.encode(), extra_env=environ)

    def _read_own_settings(self) -> list[tuple[str, str]]:
        """Return the keys and values that come from the repository, and not from the user's or the system's files."""
        fields = self._run("config", "--list", "--show-scope", "-z").split("\0")
        scoped = zip(fields[::2], fields[1::2], strict=False)
        settings = (setting.partition("\n") for scope, setting in scoped if scope in {"local", "worktree"})
        return [(key, value) for key, _, value in settings]

    def is_tracked(self, path: str) -> bool:
        if path.startswith(f"{self._git_folder}/"):
            return False
        return bool(self._run("--literal-pathspecs", "ls-files", "--", path))

    # -- files ---------------------------------------------------------------------------------------------------------

    def describe_work_in_checkout(self, doomed: str) -> str:
        if self._has_uncommitted_files():
            return "uncommitted files"
        # A git folder that is deleted too is judged as a whole, when the search reaches it.
        if paths.is_inside(self.common, doomed):
            return ""
        stray = self._run(
            "rev-list", "-n1", "--ignore-missing", "HEAD", "--not", "--branches", "--remotes", "--tags", "--"
        )
        return "commits that are on no branch" if stray else ""

    def _has_uncommitted_files(self) -> bool:
        filters = [key for key, _ in self._read_own_settings() if key.startswith("filter.")]
        if any("=" in key for key in filters):
            raise RefusedError("it has a filter that cannot be turned off")
        options = [word for key in filters for word in ("-c", f"{key}=")]
        # The search reaches a submodule by itself. Git would run its filters.
        status = ("status", "--porcelain=v1", "-z", "--no-renames", "--untracked-files=all", "--ignore-submodules=all")
        if any(map(self._is_work, filter(None, self._run(*options, *status).split("\0")))):
            return True
        # Git's status does not look at a file that is marked skip-worktree (`S`) or assume-unchanged (lower case).
        tagged = self._run("ls-files", "-v", "-z").split("\0")
        hidden = (line[2:] for line in tagged if line[:1] == "S" or line[:1].islower())
        return any(os.path.lexists(f"{self._folder}/{name}") for name in hidden)

    def _is_work(self, status_entry: str) -> bool:
        code = status_entry[:2]
        name = status_entry[3:]
        if code != "??":
            return code.strip() != "D"  # a deleted file has nothing to lose
        is_repository = name.endswith("/")
        return not (is_repository or _INSTALLER_FILES.match(name) or disposable.is_cache(self._folder, name))

    # -- commits -------------------------------------------------------------------------------------------------------

    def describe_work_in_history(self, doomed: str) -> str:
        for checkout in worktrees.read_worktree_links(self.common).values():
            if os.path.lexists(checkout) and not paths.is_inside(os.path.realpath(checkout), doomed):
                return f"a worktree at {checkout}"
        if self._run("for-each-ref", "refs/stash"):
            return "a stash"
        sources: set[str] = set()
        saved = "".join(f"^{commit}\n" for commit in self.iter_saved_tips(doomed, sources))
        # A source may have moved on, to commits that only it has.
        objects = {"GIT_ALTERNATE_OBJECT_DIRECTORIES": ":".join(f"{source}/objects" for source in sources)}
        listing = ("rev-list", "--ignore-missing", "--all", "--stdin")
        unsaved = set(self._run(*listing, stdin=saved, extra_env=objects).split())
        if unsaved and self._are_all_from_clone(unsaved):
            # A clone also brings the tags of commits that are on no branch, and does not record whose they are.
            unsaved = set(self._run(*listing, "--not", "--tags", stdin=saved, extra_env=objects).split())
        return "commits that may exist nowhere else" if unsaved else ""

    def _are_all_from_clone(self, commits: set[str]) -> bool:
        """Return whether the reflog goes back to the clone, and shows that none of the commits was made here."""
        has_other_reflogs = os.path.isdir(f"{self.common}/worktrees")
        if has_other_reflogs or not self._run("rev-list", "-n1", "--ignore-missing", "HEAD", "--"):
            return False
        reflog = self._run("log", "--walk-reflogs", "--no-show-signature", "--format=%H %gs", "HEAD", "--")
        moves = [line.partition(" ")[::2] for line in reflog.splitlines()]
        made_here = {commit for commit, action in moves if not action.startswith(_MOVES_WITHOUT_COMMIT)}
        return bool(moves) and moves[-1][1].startswith("clone: ") and commits.isdisjoint(made_here)

    def iter_saved_tips(self, doomed: str, visited: set[str]) -> Iterator[str]:
        """Yield commits that exist outside `doomed`. Add the git folders that were asked to `visited`."""
        if self.common in visited:
            return
        visited.add(self.common)
        listing = self._run("for-each-ref", "--format=%(refname) %(objectname)")
        refs = dict(line.split(" ") for line in listing.splitlines())
        if not paths.is_inside(self.common, doomed):
            yield from refs.values()
            return
        doubtful: list[str] = []
        for key, url in self._read_own_settings():
            if remote := re.fullmatch(r"remote\.(.+)\.url", key):
                if not self._outlasts(url, doomed):
                    doubtful.append(f"refs/remotes/{remote[1]}/")
                if source := self._open_source(url):
                    yield from source.iter_saved_tips(doomed, visited)
        for name, commit in refs.items():
            # Cargo and uv fetch a single commit into refs/commit/.
            if name.startswith(("refs/remotes/", "refs/commit/")) and not name.startswith(tuple(doubtful)):
                yield commit
        for line in self._read_lines("FETCH_HEAD"):  # COMMIT, a flag and "branch 'main' of URL", between tabs
            if self._outlasts(line.rpartition("\t")[2].rpartition("' of ")[2], doomed):
                yield line.partition("\t")[0]
        yield from self._read_lines("shallow")  # only a fetch cuts history short

    def _read_lines(self, name: str) -> list[str]:
        return os.fsdecode(Disk().read_if_exists(f"{self.common}/{name}") or b"").splitlines()

    def _outlasts(self, url: str, doomed: str) -> bool:
        """Return whether the repository at `url` is on another machine, or in a folder that stays."""
        if re.match(r"[^/]+:", url) and not url.startswith("file://"):
            return True
        source = self._open_source(url)
        return source is not None and not paths.is_inside(source.common, doomed)

    def _open_source(self, url: str) -> _Repository | None:
        """Return the repository at `url`, if that is a folder on this machine."""
        path = os.path.join(self._folder.removesuffix("/.git"), os.path.expanduser(url.removeprefix("file://")))
        linked = worktrees.read_gitdir_from_dot_git_file(path)
        for git_folder in filter(None, (linked, f"{path}/.git", path, f"{path}.git")):
            if os.path.isfile(f"{git_folder}/HEAD"):
                return _Repository(git_folder, git_folder)
        return None
