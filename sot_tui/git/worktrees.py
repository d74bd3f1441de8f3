"""The rules for a repository's worktrees: their paths, their names, and when one may be removed.

Worktrees live in `<repo-parent>/worktrees/<repo>-wt-<shortname>`, each with a branch `wt/<shortname>` (NAM-08).
Decisions use only what was read from git and the registry, and anything unknown blocks removal. A worktree that sot-tui
did not create, or that contains work missing from its base, is never removed.
"""

import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from sot_tui.base import paths
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
lazy from sot_tui.comm.registry import Registry

BRANCH_PREFIX = paths.WORKTREE_BRANCH_PREFIX
"""The prefix of a worktree's branch name (NAM-08)."""
ORIGIN_FILE = "sot-tui-worktree"
"""The file in a worktree's git folder that records that `worktree-new` created it, and from which base and commit."""

_SHORTNAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,39}")
"""A worktree's name of at most 40 characters, such as `fix-login`."""
_NAME_INFIX = "-wt-"
_OPERATIONS = {
    "MERGE_HEAD": "a merge",
    "rebase-merge": "a rebase",
    "rebase-apply": "a rebase",
    "CHERRY_PICK_HEAD": "a cherry-pick",
    "REVERT_HEAD": "a revert",
    "BISECT_LOG": "a bisection",
}
"""Files in a worktree's git folder that indicate an operation in progress (gitrepository-layout(5))."""


class Worktree(Record):
    """One entry of `git worktree list`."""

    path: str
    branch: str = ""
    """Without `refs/heads/`. Empty for a detached head."""
    head: str = ""
    bare: bool = False
    locked: bool = False
    missing: bool = False
    """Whether git reports that its folder is gone."""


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


class WorktreeOrigin(Record):
    """The branch and commit from which `worktree-new` created a worktree."""

    base: str
    """The branch that the worktree was created from; empty if it was not created from a branch."""
    start: str
    """The starting commit."""
    fallbacks: tuple[str, ...] = ()
    """The base's own base, then that branch's base and so on, for when the base has been deleted."""
    builds_on: str = ""
    """A branch that its agent was asked to merge. It is the base for as long as the worktree has its unmerged work."""
    dropped: tuple[str, ...] = ()
    """The commits that the worktree has from a base which dropped them and was then removed."""


class UncommittedFileCounts(NamedTuple):
    """The numbers of changed, untracked and ignored paths in a worktree."""

    changed: int = 0
    untracked: int = 0
    ignored: int = 0


class WorktreeState(Record):
    """The state of one worktree, as needed to decide whether it may be removed. None means unknown."""

    tree: Worktree
    shortname: str
    """Empty if its path, or the first name of its branch, does not follow NAM-08."""
    origin: WorktreeOrigin | None
    """None if sot-tui did not create the worktree."""
    base: str
    """The branch or commit that it is compared with."""
    changes: UncommittedFileCounts | None
    ahead: int | None
    """Number of its own commits that are not in the base's history."""
    behind: int | None
    """Number of the base's commits that it lacks."""
    operation: str
    """The git operation in progress, such as "a merge" or "a rebase", or ""."""
    handles: tuple[str, ...]
    """The sessions that joined from this worktree, according to the registry."""
    live: tuple[str, ...]
    """The subset of `handles` that is live."""
    error: str = ""
    """Why part of the state could not be read."""
    unsaved: int | None = None
    """How many of its commits the base does not hold, even as a squash. None means all of those ahead."""
    blocking_ignored: tuple[str, ...] | None = None
    """The ignored paths that block removal. None means all of them."""
    reverted: int = 0
    """How many of its commits were merged and then reverted."""
    base_ref: str = ""
    """The base's full ref, or its commit id."""
    interrupted: str = ""
    """`creation` or `removal` if one was interrupted, and the folder contains nothing that git lacks."""
    has_commits: bool | None = None
    """Whether it has commits of its own, merged or not."""

    @property
    def is_merged(self) -> bool | None:
        """Whether the base now holds all of the worktree's committed work."""
        if self.ahead is None:
            return None
        return not (self.ahead if self.unsaved is None else self.unsaved) and not self.reverted


def is_valid_worktree_name(text: str) -> bool:
    """Return whether `text` is valid as a worktree name, a branch name and part of an agent's address."""
    return bool(_SHORTNAME.fullmatch(text)) and ".." not in text and not text.endswith((".", ".lock"))


def worktree_path(main: str, shortname: str) -> str:
    """Return the path of the worktree `shortname`, given the path of the repository's main worktree."""
    parent, repo = os.path.split(main)
    return os.path.join(parent, "worktrees", f"{repo}{_NAME_INFIX}{shortname}")


def branch_name_for_worktree(shortname: str) -> str:
    return f"{BRANCH_PREFIX}{shortname}"


def get_standard_worktree_name(main: str, tree: Worktree) -> str:
    """Return `<name>` for a worktree at `<repo>-wt-<name>` on the branch `wt/<name>` (NAM-08), otherwise ""."""
    name = tree.branch.removeprefix(BRANCH_PREFIX) if tree.branch.startswith(BRANCH_PREFIX) else ""
    if not is_valid_worktree_name(name):
        return ""
    is_usual = os.path.realpath(worktree_path(main, name)) == os.path.realpath(tree.path)
    return name if is_usual or is_from_former_location(main, tree.path, name) else ""


def is_from_former_location(main: str, path: str, name: str) -> bool:
    """Return whether we made the worktree `name` at `path` before its project was renamed or moved."""
    if not path.endswith(f"{_NAME_INFIX}{name}") or os.path.basename(os.path.dirname(path)) != "worktrees":
        return False
    git_folder = os.path.realpath(read_gitdir_from_dot_git_file(path) or "/")
    # A copy of a repository lists the original's worktrees too, but those do not lead back to it.
    project = os.path.realpath(main)
    return git_folder.startswith((f"{project}/", f"{project}.git/")) and os.path.isfile(f"{git_folder}/{ORIGIN_FILE}")


def worktree_name_from_path(path: str, main: str) -> str:
    """Return `<name>` for a folder called `<repo>-wt-<name>`, given the path of the main worktree."""
    folder_name = os.path.basename(path)
    prefix = os.path.basename(main) + _NAME_INFIX
    if folder_name.startswith(prefix) or not paths.split_worktree_path(path)[0]:
        return folder_name.removeprefix(prefix)
    return folder_name.partition(_NAME_INFIX)[2] or folder_name  # the project had another name then


def parse_worktree_list(listing: bytes) -> list[Worktree]:
    """Parse the output of `git worktree list --porcelain -z`. The main worktree comes first."""
    trees = []
    for record in listing.split(b"\0\0"):
        fields: dict[str, str] = {}
        for line in record.split(b"\0"):
            key, _, value = os.fsdecode(line).partition(" ")
            fields[key] = value
        if fields.get("worktree"):
            trees.append(
                Worktree(
                    fields["worktree"],
                    fields.get("branch", "").removeprefix("refs/heads/"),
                    fields.get("HEAD", ""),
                    bare="bare" in fields,
                    locked="locked" in fields,
                    missing="prunable" in fields,
                )
            )
    return trees


def convert_worktree_list_to_nul_format(listing: bytes) -> bytes:
    """Convert the output of `git worktree list --porcelain` to the `-z` format, allowing for newlines in paths."""
    records = re.findall(rb"(?ms)^(worktree .*?)\n((?:HEAD [0-9a-f]{40,}|bare)$.*?)\n\n", listing)
    return b"".join(path + b"\0" + fields.replace(b"\n", b"\0") + b"\0\0" for path, fields in records)


def count_uncommitted_files(status: bytes) -> UncommittedFileCounts:
    """Count the changed, untracked and ignored paths in `git status --porcelain=v1 -z --ignored` output."""
    changed = 0
    untracked = 0
    ignored = 0
    entries = filter(None, status.split(b"\0"))
    for entry in entries:
        code = entry[:2]
        if code == b"??":
            untracked += 1
        elif code == b"!!":
            ignored += 1
        else:
            changed += 1
        if b"R" in code or b"C" in code:
            next(entries, b"")  # skip the old name
    return UncommittedFileCounts(changed, untracked, ignored)


def detect_git_operation_in_progress(names: list[str]) -> str:
    """Return the git operation in progress, such as "a rebase", given the file names in a worktree's git folder."""
    return next((operation for name, operation in _OPERATIONS.items() if name in names), "")


def format_worktree_origin(origin: WorktreeOrigin) -> str:
    extra = {
        "fallbacks": " ".join(origin.fallbacks),
        "builds_on": origin.builds_on,
        "dropped": " ".join(origin.dropped),
    }
    lines = (f"{name}={value}\n" for name, value in extra.items() if value)
    return f"base={origin.base}\nstart={origin.start}\n{''.join(lines)}"


def parse_worktree_origin(text: str) -> WorktreeOrigin | None:
    """Parse the file that records the branch and commit that a worktree was created from. None if it is incomplete."""
    fields = dict(line.partition("=")[::2] for line in text.splitlines())
    if "base" not in fields or not fields.get("start") or not text.endswith("\n"):
        return None
    fallbacks, dropped = (tuple(fields.get(name, "").split()) for name in ("fallbacks", "dropped"))
    return WorktreeOrigin(fields["base"], fields["start"], fallbacks, fields.get("builds_on", ""), dropped)


def read_gitdir_from_dot_git_file(top: str) -> str:
    """Return the git folder that a linked worktree's `.git` file names, or "" if there is no such file."""
    try:
        with open(f"{top}/.git", "rb") as file:
            link = os.fsdecode(file.read(8192)).removesuffix("\n")
    except OSError:
        return ""
    return os.path.normpath(os.path.join(top, link.removeprefix("gitdir: "))) if link.startswith("gitdir: ") else ""


def read_worktree_links(common: str) -> dict[str, str]:
    """Return the folder that git lists for each linked worktree, by its git folder, without running git."""
    links = {}
    with suppress(OSError):
        for name in os.listdir(f"{common}/worktrees"):
            git_folder = f"{common}/worktrees/{name}"
            if os.path.isfile(f"{git_folder}/gitdir"):
                with suppress(OSError), open(f"{git_folder}/gitdir", "rb") as file:
                    git_file = os.fsdecode(file.read(8192)).removesuffix("\n")
                    links[git_folder] = os.path.dirname(os.path.normpath(os.path.join(git_folder, git_file)))
    return links


def list_created_worktrees(top: str) -> list[str]:
    """Return the folders of the worktrees that sot-tui created in a checkout's repository, without running git."""
    link = read_gitdir_from_dot_git_file(top)
    links = read_worktree_links(os.path.dirname(os.path.dirname(link)) if link else f"{top}/.git")
    folders = (folder for git_folder, folder in links.items() if os.path.isfile(f"{git_folder}/{ORIGIN_FILE}"))
    return sorted(filter(os.path.isdir, folders))


def list_handles_registered_in_folder(sessions: Registry, path: str) -> tuple[str, ...]:
    """Return the addresses of the agent sessions that registered from the folder `path`."""
    root = os.fsencode(os.path.realpath(path)).decode("utf-8", "replace")
    return tuple(handle for handle in sessions.entries_by_handle if (sessions.entry(handle) or {}).get("root") == root)


def find_removal_blocker(state: WorktreeState, cwd: str, *, named: bool, ignored: bool) -> str:
    """Return why a worktree must not be removed, or "" if removing it would lose nothing.

    `named` means that the user asked for this worktree by name. `ignored` allows git-ignored files to be deleted too.
    """
    tree = state.tree
    if tree.missing and not tree.locked:
        return "its folder is gone; `git worktree prune` tidies that up"
    if state.origin is None:
        return state.error or "it was not made by worktree-new"
    if not state.shortname:
        return f"it is not on the branch it was made with ({tree.branch or 'no branch'})"
    if tree.locked:
        return "git has it locked"
    if state.error or state.changes is None or state.ahead is None:
        return f"its status could not be read: {state.error or 'git did not say'}"
    if state.live:
        return f"@{state.live[0]} is running there"
    if paths.is_inside(os.path.realpath(cwd), os.path.realpath(tree.path)):
        return "this command is running in it"
    if state.operation:
        return f"{state.operation} is in progress there"
    reason = _describe_unsaved_work(state, state.changes, named=named, ignored=ignored)
    if not reason and not named and tree.head == state.origin.start:
        reason = "it has no work yet; name it to remove it"
    return reason


def sort_for_removal(states: Iterable[WorktreeState]) -> list[WorktreeState]:
    """Sort worktrees for removal, so that each one comes before the worktree that it is based on."""
    by_branch = {state.tree.branch: state for state in states}

    def count_base_worktrees(state: WorktreeState) -> int:
        seen: list[str] = []
        while state.base in by_branch and state.base not in seen:
            seen.append(state.base)
            state = by_branch[state.base]
        return len(seen)

    return sorted(states, key=count_base_worktrees, reverse=True)


def find_reason_to_keep_base_worktree(state: WorktreeState, others: Iterable[WorktreeState]) -> str:
    """Return a reason to keep this worktree if one of `others` is based on its branch, or "".

    This protects two worktrees that were merged into each other: both look merged, but removing both would lose their
    commits.
    """
    branch = state.tree.branch
    dependent = next((other for other in others if other.base == branch and other.tree.path != state.tree.path), None)
    return "" if dependent is None else f"{dependent.tree.path} is based on it"


def join_names_with_limit(names: Sequence[str], limit: int = 8, separator: str = ", ") -> str:
    """Join the first `limit` names, followed by "and N more" if there are others."""
    parts = list(names[:limit])
    if len(names) > limit:
        parts.append(f"and {len(names) - limit:,} more")
    return separator.join(parts)


def describe_uncommitted_or_unmerged_work(state: WorktreeState) -> str:
    """Return a sentence such as "2 files are not committed", or "" if no such work is known."""
    count = state.changes.changed + state.changes.untracked if state.changes else 0
    if count:
        return f"{pluralize(count, 'file is', 'files are')} not committed"
    ahead = state.ahead if state.unsaved is None else state.unsaved
    if ahead:
        return f"{pluralize(ahead, 'commit is', 'commits are')} not in {state.base}"
    return ""


def _describe_unsaved_work(state: WorktreeState, changes: UncommittedFileCounts, *, named: bool, ignored: bool) -> str:
    """Return what a removal would lose, or "". `named` and `ignored` are as in `find_removal_blocker`."""
    blocking = changes.ignored if state.blocking_ignored is None else len(state.blocking_ignored)
    work = describe_uncommitted_or_unmerged_work(state)
    if work:
        return work
    if state.reverted and not named:
        return f"its work was reverted in {state.base}; name it to remove it"
    if blocking and not ignored:
        names = f": {join_names_with_limit(state.blocking_ignored, 3)}" if state.blocking_ignored else ""
        return f"{pluralize(blocking, 'ignored path')} would be deleted; --ignored allows that{names}"
    return ""
