"""Looks up a branch by name: its commit, its copies on remotes, and what its reflog says about its origin."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from sot_tui.base.records import Record
lazy from sot_tui.git.runner import GitReader

HEADS = "refs/heads/"
REMOTES = "refs/remotes/"
_SHARED_REMOTES = ("origin", "upstream")
"""The remotes whose branch of the same name counts as a copy. Others may be forks or deployments."""
_COMMIT_ACTIONS = ("commit:", "commit (amend)", "commit (cherry-pick)", "cherry-pick", "revert", "am:")
"""The reflog actions that make a new commit on the branch."""
_FULL_COMMIT_ID = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
"""A SHA-1 or SHA-256 id."""
_REFLOG_LINE = re.compile(r"(?m)^(\w+) \S+@\{(\d+)\} (\S+) (.*)$")
"""A line that `read_reflog` asks for: `ID main@{1700000000} 1699990000Fix-typo commit: Fix typo`."""
_RENAME = re.compile(r"Branch: renamed refs/heads/(\S+) to refs/heads/(\S+)")
"""The reflog entry of a rename: `Branch: renamed refs/heads/old to refs/heads/new`."""


class BranchRefs(Record):
    """A local branch and its remote-tracking branches, as last fetched."""

    name: str
    commit: str
    """Empty if there is no local branch."""
    remotes: dict[str, str]
    """The commit of each remote-tracking ref, with the configured upstream first."""
    upstream: str = ""
    """The configured upstream's ref, which may no longer exist."""
    folder: str = ""
    """The worktree that has the branch checked out."""

    @property
    def local_or_remote_ref(self) -> str:
        """The local ref, or a remote one if only that exists. Empty if there is neither."""
        if self.commit == self.name:  # a commit id was given in place of a name
            return self.commit
        if self.commit:
            return HEADS + self.name
        return next(iter(self.remotes), "")


class _ListedRef(NamedTuple):
    commit: str = ""
    upstream: str = ""
    folder: str = ""


class ReflogEntry(Record):
    """One entry of a git reflog."""

    commit: str
    at: int
    """When the entry was written, in seconds since the epoch."""
    identity: str
    """The commit's author time and subject, which survive a rebase."""
    action: str


def is_commit_id(text: str) -> bool:
    return _FULL_COMMIT_ID.fullmatch(text) is not None


def read_branch_refs(reader: GitReader, name: str) -> BranchRefs:
    """Look up a branch and its remote-tracking branches. A commit id is accepted in place of a branch name."""
    if is_commit_id(name):
        return BranchRefs(name, name, {})
    copies = [f"{REMOTES}{remote}/{name}" for remote in _SHARED_REMOTES]
    listed = _list_refs(reader, HEADS + name, *copies)
    commit, upstream, folder = listed.get(HEADS + name, _ListedRef())
    # A topic branch that was started from origin/main tracks it, but is no copy of it.
    is_same_branch = upstream.endswith(f"/{name}") or name in {"main", "master"}
    if not upstream.startswith(REMOTES) or not is_same_branch:
        upstream = ""
    if upstream and upstream not in copies:
        listed |= _list_refs(reader, upstream)
    copy_commits = {ref: listed[ref].commit for ref in (upstream, *copies) if ref in listed}
    return BranchRefs(name, commit, copy_commits, upstream, folder)


def _list_refs(reader: GitReader, *refs: str) -> dict[str, _ListedRef]:
    output = reader.read_output_text(
        "for-each-ref", "--format=%(refname)%00%(objectname)%00%(upstream)%00%(worktreepath)%00", *refs
    )
    # A record is four fields that end with NUL. A worktree's path may contain a newline, so lines mean nothing.
    records = (record.removesuffix("\0").split("\0") for record in re.findall(r"refs/(?:[^\0]*\0){4}", output))
    # Git also lists the refs below a name, such as `main/old` for `main`.
    return {ref: _ListedRef(commit, upstream, folder) for ref, commit, upstream, folder in records if ref in refs}


def find_default_branch(reader: GitReader) -> str:
    """Return the name of origin's default branch, or "" if there is no local branch of that name.

    If origin's default is unknown, fall back to the local `main` or `master`, provided that only one of the two exists.
    """
    origin = f"{REMOTES}origin/"
    origin_default = reader.read_output_text("symbolic-ref", "-q", f"{origin}HEAD").removeprefix(origin)
    names = (origin_default,) if origin_default else ("main", "master")
    existing = list(_list_refs(reader, *(HEADS + name for name in names)))
    return existing[0].removeprefix(HEADS) if len(existing) == 1 else ""


def read_checked_out_branch(reader: GitReader, git_folder: str) -> str:
    """Return the branch of the worktree with this git folder, or "" for a detached head."""
    return reader.read_output_text(f"--git-dir={git_folder}", "symbolic-ref", "-q", "HEAD").removeprefix(HEADS)


def read_reflog(reader: GitReader, ref: str, git_folder: str = "") -> list[ReflogEntry]:
    """Return the reflog of an existing ref, newest first."""
    location = [f"--git-dir={git_folder}"] if git_folder else []
    options = ("--no-show-signature", "--date=unix", "--format=%H %gd %at%f %gs")
    output = reader.read_output_text(*location, "log", "-g", *options, ref, "--")
    entries = _REFLOG_LINE.findall(output)
    return [ReflogEntry(commit, int(at), identity, action) for commit, at, identity, action in entries]


def has_expired(reflog: Sequence[ReflogEntry]) -> bool:
    """Return whether a branch's reflog no longer goes back to the branch's creation."""
    return not (reflog and reflog[-1].action.startswith("branch: Created"))


def list_identities_of_commits_made(reflog: Sequence[ReflogEntry]) -> set[str]:
    return {entry.identity for entry in reflog if entry.action.startswith(_COMMIT_ACTIONS)}


def read_branches_by_commit(reader: GitReader) -> dict[str, str]:
    """Return the local branch on which each commit was made, as far as the reflogs tell."""
    log = reader.read_output_text("log", "-g", "--no-show-signature", "--format=%H %gD %gs", "--branches", "--")
    entries = re.findall(r"(?m)^(\w+) (\S+)@\{.*?\} (.*)$", log)
    return {commit: ref.removeprefix(HEADS) for commit, ref, action in entries if action.startswith(_COMMIT_ACTIONS)}


def read_identities(reader: GitReader, *revisions: str) -> dict[str, str]:
    """Return the identity, as in `ReflogEntry`, of each commit that `git rev-list` selects."""
    log = reader.read_output_text("rev-list", "--format=>%H %at%f", *revisions, "--")
    # The `>` sets these lines apart from the line `commit ID` that git prints before each.
    return dict(re.findall(r"(?m)^>(\w+) (.*)$", log))


def select_commits_made_on_branch(reader: GitReader, branch: str, commits: Sequence[str]) -> list[str] | None:
    """Return those of `commits` that were made on `branch`, even if rebased since. None if its reflog has expired."""
    if not commits:
        return []
    reflog = read_reflog(reader, HEADS + branch) if branch else []
    if has_expired(reflog):
        return None
    made = list_identities_of_commits_made(reflog)
    identities = read_identities(reader, "--no-walk", *commits)
    return [commit for commit, identity in identities.items() if identity in made]


def find_name_after_branch_rename(reader: GitReader, old_name: str) -> str:
    """Return the name that `git branch -m` has given to a branch, or "" if it was not renamed."""
    if not reader.read_output_text("for-each-ref", "--count=1", HEADS):
        return ""
    output = reader.read_output_text(
        "log", "-g", "--no-show-signature", "--grep-reflog=^Branch: renamed", "--format=%gD %gs", "--branches", "--"
    )
    renames: dict[str, list[tuple[str, str]]] = {}
    for line in output.splitlines():
        match = _RENAME.search(line)
        if match:
            branch = line.partition("@{")[0].removeprefix(HEADS)
            renamed_from, renamed_to = match.groups()
            renames.setdefault(branch, []).append((renamed_from, renamed_to))
    # A copy (`git branch -c`) inherits the reflog, but its latest rename is not to its own name.
    for name, steps in renames.items():
        _, latest_name = steps[0]
        former_names = {renamed_from for renamed_from, _ in steps}
        if latest_name == name and old_name in former_names:
            return name
    return ""


def find_present_name(reader: GitReader, name: str) -> str:
    """Return the name that a branch has now: the same, unless it was renamed and no other has taken its name."""
    if read_branch_refs(reader, name).commit:
        return name
    return find_name_after_branch_rename(reader, name) or name


def is_ancestor(reader: GitReader, commit: str, descendant: str) -> bool:
    # `rev-list` prints nothing if `descendant` already contains `commit`.
    return commit == descendant or not reader.read_output_text("rev-list", "-n1", commit, "--not", descendant, "--")


def select_ancestors(reader: GitReader, commits: Sequence[str], descendant: str) -> list[str]:
    """Return those of `commits` that are in the history of `descendant`."""
    if not commits:
        return []
    revisions = "\n".join((*commits, f"^{descendant}")).encode()
    others = set(reader.read_output_bytes("rev-list", "--ignore-missing", "--stdin", stdin=revisions).decode().split())
    return [commit for commit in commits if commit not in others]
