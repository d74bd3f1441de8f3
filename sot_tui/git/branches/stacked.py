r"""Records what has landed, and tells a stacked branch's own commits from those that it only started from.

A branch can start from a *snapshot*: a commit of another worktree's uncommitted files that is on no branch of their
owner. The owner commits them later, perhaps edited, so git cannot tell that the two commits are the same work. Nor can
it after a squash or a rebase. These refs say so.

For example, `wt/ui` started from S, a snapshot of the files that `wt/api` later committed as C:

    A---B---C        wt/api
         \
          S---D      wt/ui

`refs/sot-tui/stacked/wt/api/S` says whose work S is. When `wt/api` lands as the commit M, `refs/sot-tui/landed/S`
points at M. From then on, D is all that `wt/ui` has left to merge.
"""

import os
from collections.abc import Collection, Mapping, Sequence

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git import repos, runner, worktrees
from sot_tui.git.branches import refs
from sot_tui.git.runner import GitReader

SNAPSHOT_REFS = "refs/sot-tui/stacked"
"""`BRANCH/COMMIT` below it is a snapshot of the files in that branch's worktree."""
LANDED_REFS = "refs/sot-tui/landed"
"""`COMMIT` below it points at the result of the merge that stands in for that commit."""


class StackRecords(Record):
    """The refs above, as read. `landings` maps a commit to the merge result that stands in for it."""

    owners: dict[str, str]
    """The branch that each snapshot was taken from, by the snapshot's commit."""
    landings: dict[str, str]


def create_snapshot(folder: str, head: str, tree: str) -> str:
    """Return a commit of `tree` on `head`, the same one each time. No ref moves and no hook runs."""
    # A fixed author and date make the commit's id depend only on `head` and `tree`.
    date = runner.read_git(folder, "log", "-1", "--no-show-signature", "--format=@%ct +0000", head, "--")
    environ = {**runner.PLACEHOLDER_IDENTITY, "GIT_AUTHOR_DATE": date, "GIT_COMMITTER_DATE": date}
    names = [sanitize_line(os.path.basename(name)) for name in repos.list_changed_files(folder, head, tree)]
    subject = f"Update {worktrees.join_names_with_limit(names, 3)}"  # a follower's pull request shows it
    return runner.read_git(folder, "commit-tree", "--no-gpg-sign", "-m", subject, "-p", head, tree, extra_env=environ)


def prepare_stacking(folder: str, branch: str, commit: str) -> None:
    """Record that a worktree starts from `commit`, the checked work of `branch`. Raises RefusedError."""
    is_id = commit.isalnum() and repos.to_full_ref_name(commit) == commit
    if not is_id or not runner.run_git(folder, "cat-file", "-e", f"{commit}^{{commit}}").ok:
        raise RefusedError(f"the checked work of {branch} is not in this repository; nothing was made")
    if not runner.run_git(folder, "show-ref", "--verify", refs.HEADS + branch).ok:
        raise RefusedError(f"there is no branch {branch} to start from; nothing was made")
    committer = runner.read_git(folder, "log", "-1", "--no-show-signature", "--format=%ce", commit, "--")
    is_on_branch = refs.is_ancestor(GitReader(folder), commit, refs.HEADS + branch)
    if committer == runner.PLACEHOLDER_IDENTITY["GIT_COMMITTER_EMAIL"] and not is_on_branch:
        runner.read_git(folder, "update-ref", f"{SNAPSHOT_REFS}/{branch}/{commit}", commit)


def read_records(reader: GitReader, commits: Sequence[str] = ()) -> StackRecords:
    """Read all snapshots, and the landings of `commits`."""
    records = StackRecords({}, {})
    patterns = (f"{LANDED_REFS}/{commit}" for commit in commits)
    listing = reader.read_output_text("for-each-ref", "--format=%(objectname) %(refname)", SNAPSHOT_REFS, *patterns)
    for line in filter(None, listing.split("\n")):
        commit, _, ref = line.partition(" ")
        prefix, _, name = ref.rpartition("/")
        if prefix == LANDED_REFS:
            records.landings[name] = commit
        else:
            records.owners[commit] = prefix.removeprefix(f"{SNAPSHOT_REFS}/")
    return records


def list_snapshots_in_history(reader: GitReader, branch: str, head: str) -> list[str]:
    """List the snapshots of a branch's files that the commit `head` builds on."""
    options = ("--format=%(objectname)", f"--merged={head}")
    return reader.read_output_text("for-each-ref", *options, f"{SNAPSHOT_REFS}/{branch}").split()


def holds_any_file(folder: str, snapshot: str, names: Collection[str]) -> bool:
    """Return whether a snapshot changes any of the files `names`."""
    return bool(names) and not set(repos.list_changed_files(folder, f"{snapshot}^", snapshot)).isdisjoint(names)


def list_superseded_snapshots(folder: str, branch: str, left_out: Collection[str]) -> list[str]:
    """List the snapshots of a branch that its merge replaces, given the uncommitted files that the merge leaves out."""
    reader = GitReader(folder)
    snapshots = [commit for commit, owner in read_records(reader).owners.items() if owner == branch]
    if not snapshots:
        return []
    reflog = refs.read_reflog(reader, refs.HEADS + branch)
    if not refs.has_expired(reflog):  # an earlier branch may have had the same name
        tips = {entry.commit for entry in reflog}
        snapshots = [commit for commit in snapshots if runner.read_git(folder, "rev-parse", f"{commit}^") in tips]
    return [commit for commit in snapshots if not holds_any_file(folder, commit, left_out)]


def record_landings(folder: str, results: Mapping[str, str]) -> None:
    """Record the commit that stands in for each key. A record has no effect on a branch that lacks that commit."""
    if results:
        updates = "".join(f"update {LANDED_REFS}/{commit} {result}\n" for commit, result in results.items())
        runner.read_git(folder, "update-ref", "--stdin", stdin_data=updates.encode())
