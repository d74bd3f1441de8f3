"""Looks up a branch by name: its commit, its copies on remotes, and what its reflog says about its origin."""

from __future__ import annotations

import re

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.timed_process import GitReader

HEADS, REMOTES = "refs/heads/", "refs/remotes/"
_SHARED_REMOTES = ("origin", "upstream")
"""The remotes whose branch of the same name counts as a copy. Others may be forks or deployments."""
_COMMIT_ACTIONS = ("commit:", "commit (amend)", "commit (cherry-pick)", "cherry-pick", "revert", "am:")
_RENAME = re.compile(r"Branch: renamed refs/heads/(\S+) to refs/heads/(\S+)")


class BranchRefs(NamedTuple):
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
        if self.commit == self.name:
            return self.commit
        return HEADS + self.name if self.commit else next(iter(self.remotes), "")


class ReflogEntry(NamedTuple):
    """One entry of a git reflog."""

    commit: str
    at: int
    identity: str
    """The commit's author time and subject, which survive a rebase."""
    action: str


def read_branch_refs(reader: GitReader, name: str) -> BranchRefs:
    """Look up a branch and its remote-tracking branches. A commit id is accepted in place of a branch name."""
    if re.fullmatch(r"[0-9a-f]{40}|[0-9a-f]{64}", name):
        return BranchRefs(name, name, {})
    copies = [f"{REMOTES}{remote}/{name}" for remote in _SHARED_REMOTES]
    listed = _list_refs(reader, HEADS + name, *copies)
    commit, upstream, folder = listed.get(HEADS + name, ("", "", ""))
    # A topic branch that was started from origin/main tracks it, but is no copy of it.
    if not (upstream.startswith(REMOTES) and (upstream.endswith(f"/{name}") or name in {"main", "master"})):
        upstream = ""
    if upstream and upstream not in copies:
        listed |= _list_refs(reader, upstream)
    return BranchRefs(
        name, commit, {ref: listed[ref][0] for ref in (upstream, *copies) if ref in listed}, upstream, folder
    )


def _list_refs(reader: GitReader, *refs: str) -> dict[str, tuple[str, str, str]]:
    output = reader.read_output_text(
        "for-each-ref", "--format=%(refname)%00%(objectname)%00%(upstream)%00%(worktreepath)%00", *refs
    )
    records = (record.removesuffix("\0").split("\0") for record in re.findall(r"refs/(?:[^\0]*\0){4}", output))
    return {ref: (commit, upstream, folder) for ref, commit, upstream, folder in records if ref in refs}


def find_default_branch(reader: GitReader) -> str:
    """Return the name of origin's default branch.

    If that is unknown, fall back to the local `main` or `master`, provided that only one of the two exists.
    """
    origin = f"{REMOTES}origin/"
    named = reader.read_output_text("symbolic-ref", "-q", f"{origin}HEAD").removeprefix(origin)
    existing = list(_list_refs(reader, *(HEADS + name for name in ((named,) if named else ("main", "master")))))
    return existing[0].removeprefix(HEADS) if len(existing) == 1 else ""


def read_checked_out_branch(reader: GitReader, git_folder: str) -> str:
    """Return the branch of the worktree with this git folder, or "" for a detached head."""
    return reader.read_output_text(f"--git-dir={git_folder}", "symbolic-ref", "-q", "HEAD").removeprefix(HEADS)


def read_reflog(reader: GitReader, ref: str, git_folder: str = "") -> list[ReflogEntry]:
    """Return the reflog of an existing ref, newest first."""
    output = reader.read_output_text(
        *[f"--git-dir={git_folder}"] * bool(git_folder),
        *("log", "-g", "--no-show-signature", "--date=unix", "--format=%H %gd %at%f %gs", ref, "--"),
    )
    entries = re.findall(r"(?m)^(\w+) \S+@\{(\d+)\} (\S+) (.*)$", output)
    return [ReflogEntry(commit, int(at), identity, action) for commit, at, identity, action in entries]


def list_identities_of_commits_made(reflog: Sequence[ReflogEntry]) -> set[str]:
    return {entry.identity for entry in reflog if entry.action.startswith(_COMMIT_ACTIONS)}


def read_identities(reader: GitReader, *revisions: str) -> dict[str, str]:
    """Return the identity, as in `ReflogEntry`, of each commit that `git rev-list` selects."""
    log = reader.read_output_text("rev-list", "--format=>%H %at%f", *revisions, "--")
    return dict(re.findall(r"(?m)^>(\w+) (.*)$", log))


def select_commits_made_on_branch(reader: GitReader, branch: str, commits: Sequence[str]) -> list[str] | None:
    """Return those of `commits` that were made on `branch`, even if rebased since. None if it has no reflog."""
    if not commits:
        return []
    if not (reflog := read_reflog(reader, HEADS + branch) if branch else []):
        return None
    made = list_identities_of_commits_made(reflog)
    return [commit for commit, identity in read_identities(reader, "--no-walk", *commits).items() if identity in made]


def find_name_after_branch_rename(reader: GitReader, old_name: str) -> str:
    """Return the name that `git branch -m` has given to a branch, or "" if it was not renamed."""
    if not reader.read_output_text("for-each-ref", "--count=1", HEADS):
        return ""
    output = reader.read_output_text(
        "log", "-g", "--no-show-signature", "--grep-reflog=^Branch: renamed", "--format=%gD %gs", "--branches", "--"
    )
    renames: dict[str, list[tuple[str, str]]] = {}
    for line in output.splitlines():
        if match := _RENAME.search(line):
            renames.setdefault(line.partition("@{")[0].removeprefix(HEADS), []).append((match[1], match[2]))
    # A copy (`git branch -c`) inherits the reflog, but its latest rename is not to its own name.
    return next((name for name, steps in renames.items() if steps[0][1] == name and old_name in dict(steps)), "")


def is_ancestor(reader: GitReader, commit: str, descendant: str) -> bool:
    return commit == descendant or not reader.read_output_text("rev-list", "-n1", commit, "--not", descendant, "--")
