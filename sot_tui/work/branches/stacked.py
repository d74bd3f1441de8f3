"""The refs that let a branch be stacked on another worktree's uncommitted files.

Such a branch starts from a *snapshot*: a commit of those files that is on no branch of their owner. The owner commits
them later, perhaps edited, so git cannot tell that the two commits are the same work. These refs say so.
"""

from __future__ import annotations

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git
from sot_tui.work.branches import refs
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Collection

SNAPSHOT_REFS = "refs/sot-tui/stacked"
"""`BRANCH/COMMIT` below it is a snapshot of the files in that branch's worktree."""
LANDED_REFS = "refs/sot-tui/landed"
"""`COMMIT` below it points at the result of the merge that stands in for that commit."""
_SUBJECT = "Uncommitted work of "


class StackRecords(NamedTuple):
    owners: dict[str, str]
    """The branch of each snapshot."""
    landings: dict[str, str]


def create_snapshot(folder: str, branch: str, head: str, tree: str) -> str:
    """Return a commit of `tree` on `head`, the same one each time. No ref moves and no hook runs."""
    date = git.read_output(folder, "log", "-1", "--no-show-signature", "--format=@%ct +0000", head, "--")
    environ = {**git.PLACEHOLDER_IDENTITY, "GIT_AUTHOR_DATE": date, "GIT_COMMITTER_DATE": date}
    return git.read_output(
        folder, "commit-tree", "--no-gpg-sign", "-m", _SUBJECT + branch, "-p", head, tree, extra_env=environ
    )


def prepare_stacking(folder: str, branch: str, commit: str) -> None:
    """Record that a worktree starts from `commit`, the checked work of `branch`. Raises RefusedError."""
    is_id = commit.isalnum() and git.to_full_ref_name(commit) == commit
    if not is_id or not git.run(folder, "cat-file", "-e", f"{commit}^{{commit}}").ok:
        raise RefusedError(f"the checked work of {branch} is not in this repository; nothing was made")
    if not git.run(folder, "show-ref", "--verify", refs.HEADS + branch).ok:
        raise RefusedError(f"there is no branch {branch} to start from; nothing was made")
    if git.read_output(folder, "log", "-1", "--no-show-signature", "--format=%s", commit, "--") == _SUBJECT + branch:
        git.read_output(folder, "update-ref", f"{SNAPSHOT_REFS}/{branch}/{commit}", commit)


def read_records(reader: GitReader) -> StackRecords:
    records = StackRecords({}, {})
    listing = reader.read_output_text("for-each-ref", "--format=%(objectname) %(refname)", SNAPSHOT_REFS, LANDED_REFS)
    for line in filter(None, listing.split("\n")):
        commit, _, ref = line.partition(" ")
        prefix, _, name = ref.rpartition("/")
        if prefix == LANDED_REFS:
            records.landings[name] = commit
        else:
            records.owners[commit] = prefix.removeprefix(f"{SNAPSHOT_REFS}/")
    return records


def holds_any_file(folder: str, snapshot: str, names: Collection[str]) -> bool:
    changed = git.read_nul_separated_output(folder, "diff-tree", "-r", "-z", "--name-only", f"{snapshot}^", snapshot)
    return not set(changed).isdisjoint(names)


def list_superseded_snapshots(folder: str, branch: str, left_out: Collection[str]) -> list[str]:
    """List the snapshots of a branch that its merge replaces, given the uncommitted files that the merge leaves out."""
    reader = GitReader(folder)
    records = read_records(reader)
    snapshots = [commit for commit, owner in records.owners.items() if owner == branch]
    if not snapshots:
        return []
    # An earlier branch may have had the same name.
    tips = {entry.commit for entry in refs.read_reflog(reader, refs.HEADS + branch)}
    return [
        commit
        for commit in snapshots
        if git.read_output(folder, "rev-parse", f"{commit}^") in tips and not holds_any_file(folder, commit, left_out)
    ]


def record_landing(folder: str, commits: Collection[str], result: str) -> None:
    """Record that `result` stands in for `commits`. It has no effect on a branch that does not contain `result`."""
    if commits:
        reader = GitReader(folder)
        earlier = read_records(reader).landings
        new = [item for item in commits if item not in earlier or not refs.is_ancestor(reader, earlier[item], result)]
        updates = "".join(f"update {LANDED_REFS}/{commit} {result}\n" for commit in new)
        git.read_output(folder, "update-ref", "--stdin", stdin_data=updates.encode())
