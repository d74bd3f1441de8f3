r"""Decides which of a branch's commits are currently merged into its target branch (docs/internals/merging.md).

Merging, clean-up, the history and pull requests all use `compare_commit_with_target_branch`. Our own merges are known
by their records, which count only while the target holds their results, so a reset or a revert is noticed. A squash or
rebase by another tool has no record, and is recognised by its changes. Work counts as not merged unless there is
evidence that it was. Nothing is written or fetched.

In this module, `tip` is the branch's last commit, and the `heads` are the commits of the target and of its remote
copies. The target "holds" a commit if it has that commit's work, in any form. A "copy" is a commit of the target that a
squash or a rebase made from the branch's work. A "landing" is one of our own merges, and its "result" is the commit
that it left on the target. A branch that was started on another branch's work is a "follower" of that "parent".

For example, another tool squashed B and C into S, and the branch then went on:

    A---S            main
     \
      B---C---D      wt/api

By ancestry, `main` lacks B, C and D. But S makes the same changes as B and C together, so `squashed` is C and
`unmerged` is only D. If S is reverted, all three are unmerged again.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.git.branches import patches, refs, stacked
from sot_tui.git.conflicts.changelog import is_changelog
lazy from sot_tui.git.runner import GitReader

SQUASH_TRAILER = "Squashed-from: "
"""The trailer of a squash commit that names the tip of the squashed branch."""
DISCARDED_REFS = "refs/sot-tui/discarded"
"""The ref prefix for the tips of branches that the user discarded."""
SQUASHED_REFS = "refs/sot-tui/merged"
"""The ref prefix under which the tips of squashed branches are saved."""
SERVER_MERGE_REFS = "refs/sot-tui/merged-as"
"""The prefix of the refs that are named after a pull request's merge commit and point at the tip that it merged."""
MAX_COMPARED_COMMITS = 200
"""How many commits of the branch, and of the target's commits to the same files, are compared by content."""
_MAX_RELATED_BRANCHES = 4
_PARENT = ""
"""As the start of a range for `patches`, this stands for the parent of the commit at its end."""
_SQUASH_TRAILER_PATTERN = rf"(?m)^{SQUASH_TRAILER}(\w+)$"
"""Matches the line `Squashed-from: 3f2a9c1…` in a commit message."""
_REVERT_PATTERN = r"This reverts commit ([0-9a-f]{7,})"
"""Matches the sentence that `git revert` puts in its commit message."""


class BranchComparison(Record):
    """The result of comparing a branch with the branch that it is to be merged into (its target)."""

    unmerged: tuple[str, ...]
    """The branch's own commits whose changes the target lacks, oldest first."""
    fork: str
    """The commit to diff against to see only that work. Empty if there is no common history."""
    behind: int
    """How many of the target's commits the branch lacks."""
    squashed: tuple[str, ...] = ()
    """Commits that arrived, with their ancestors, as a squash or as rebased copies which the target still holds."""
    from_remote: str = ""
    """The newest commit that the branch has from the target's remote copy, if the local target lacks it."""
    reverted: tuple[str, ...] = ()
    """Own commits that are in the target's history but were undone there. Merging again would not restore them."""
    stacked_on: str = ""
    """The snapshot of the target's uncommitted files that the branch started from, unless the target has them now."""
    has_borrowed: bool = False
    """The branch has another branch's snapshot, or its dropped or squashed commits, which must not land with it."""
    snapshots: tuple[tuple[str, str], ...] = ()
    """Other branches' snapshots among `unmerged`, each with its owner."""
    dropped: tuple[str, ...] = ()
    """The commits that are left out of `unmerged` because a branch below has dropped them, oldest first."""
    entangled: tuple[str, ...] = ()
    """The dropped commits that are still in `unmerged`, because they lie on top of the branch's own."""

    @property
    def is_merged(self) -> bool:
        """Whether the target contains all of the branch's work. Also true if the branch has no commits of its own."""
        return not self.unmerged and not self.reverted


class _SquashedOrRebasedTip(Record):
    """Evidence that a branch's commits up to `tip` were squashed or rebased onto its target branch."""

    tip: str
    copies: tuple[str, ...]
    """The target's commits that hold the work, with the one that completed it first."""


def compare_commit_with_target_branch(
    reader: GitReader,
    target: str,
    tip: str,
    branch: str = "",
    known_squashes: Mapping[str, str] | None = None,
    *,
    dropped: Collection[str] = (),
    replaced: Collection[str] = (),
) -> BranchComparison:
    """Compare the commit id `tip` with the branch `target` and its remote-tracking branches. Raises UnreadableError.

    The reflog of `branch` shows which merged commits were made on it, so that reverts of them are noticed.
    `known_squashes` maps a squash commit in the target to the branch tip that it squashed, as reported by a merged pull
    request. `dropped` are the commits that the branch has from its parent, and that the parent has since dropped,
    amended or rebased. `replaced` are commits that count as merged although no record says so yet.
    """
    target_refs = refs.read_branch_refs(reader, target)
    heads = list(dict.fromkeys(filter(None, (target_refs.commit, *target_refs.remotes.values()))))
    if not heads:
        raise UnreadableError(f"there is no branch {target}")
    if heads == [tip]:
        return BranchComparison(unmerged=(), fork=tip, behind=0)
    local = heads[0]
    if len(heads) > 1:
        # The target and its remote copies may have diverged. Work that is in any of them counts as merged.
        heads = _drop_ancestors(reader, heads)
    comparison = _compare_by_ancestry(reader, tip, local, heads)
    if dropped and (not comparison.fork or _has_dropped_commit(reader, comparison.from_remote, local, dropped)):
        # The user has amended the first commit, or one that is pushed. The remote copy would bring that one back.
        heads = [local]
        comparison = _compare_by_ancestry(reader, tip, local, heads)
    if not comparison.fork and not dropped:
        return comparison
    unmerged = comparison.unmerged

    # So far only ancestry has counted. Next come reverts, then our own records, then squashes by other tools.
    records = stacked.read_records(reader, unmerged[-MAX_COMPARED_COMMITS:]) if unmerged else None
    squashed = [commit for commit in unmerged if commit in replaced]
    reverted = _find_reverted_commits_of_branch(reader, branch, comparison.fork, heads)
    if records is None:
        return comparison.replace(reverted=reverted)
    recorded = _find_recorded_commits(reader, heads, comparison, records.landings, branch)
    squashed += recorded
    if tip not in squashed:
        with suppress(UnreadableError):  # without evidence of a squash, the work counts as not merged
            inferred = _find_commits_squashed_elsewhere(reader, heads, tip, unmerged, known_squashes or {})
            squashed += [commit for commit in inferred if _has_arrived_since_landings(reader, heads, commit, recorded)]
    if squashed:
        comparison = _leave_out_commits(reader, comparison, tip, heads, squashed)

    # The branch may have started from a snapshot of the target's own uncommitted files, which is not the branch's work.
    target_snapshots = [commit for commit in comparison.unmerged if records.owners.get(commit) == target]
    if branch != target and target_snapshots:
        newest_snapshot = target_snapshots[-1]
        comparison = _leave_out_commits(reader, comparison, tip, heads, [*squashed, newest_snapshot])
        comparison = comparison.replace(stacked_on=newest_snapshot)

    # Commits that the parent has dropped are not the branch's work either.
    inherited = [commit for commit in comparison.unmerged if commit in dropped]
    inherited = _select_commits_to_leave_out(reader, inherited, [*heads, *squashed])
    if inherited:
        squashed += _drop_ancestors(reader, inherited)
        held = [*squashed, comparison.stacked_on] if comparison.stacked_on else squashed
        comparison = _leave_out_commits(reader, comparison, tip, heads, held)

    # Last, find out whether the branch was built on another branch's work.
    foreign_snapshots = {
        commit: records.owners[commit] for commit in unmerged if records.owners.get(commit, branch) != branch
    }
    left_out = [commit for commit in unmerged if commit not in comparison.unmerged]
    began_on_landed_work = _began_on_landed_work(reader, branch, left_out, {*records.landings, *replaced})
    has_foreign_commit = any(commit in foreign_snapshots or commit in dropped for commit in left_out)
    return comparison.replace(
        squashed=tuple(dict.fromkeys(squashed)),
        reverted=reverted,
        has_borrowed=began_on_landed_work or has_foreign_commit,
        dropped=tuple(commit for commit in left_out if commit in dropped),
        entangled=tuple(commit for commit in comparison.unmerged if commit in dropped),
        snapshots=tuple(
            (commit, owner) for commit, owner in foreign_snapshots.items() if commit in comparison.unmerged
        ),
    )


def has_commit_made_on_branch(reader: GitReader, branch: str) -> bool | None:
    """Return whether any commit was made on `branch` itself, or None if its reflog is too short to tell.

    This tells a fully merged branch from a new one with no work yet. Neither has commits that its target branch lacks.
    """
    reflog = refs.read_reflog(reader, refs.HEADS + branch) if branch else []
    if not reflog:
        return None
    if _list_merged_commits_made_on_branch(reader, branch, reflog[0].commit):
        return True
    return None if refs.has_expired(reflog) else False


def _has_dropped_commit(reader: GitReader, from_remote: str, local: str, dropped: Collection[str]) -> bool:
    """Return whether the local target has dropped any of the commits that the branch has from its remote copy."""
    return bool(from_remote) and not set(dropped).isdisjoint(_list_commit_ids_in_range(reader, from_remote, [local]))


def _select_commits_to_leave_out(reader: GitReader, commits: list[str], held: list[str]) -> list[str]:
    """Return those of `commits` whose other ancestors are all in the history of the commits `held`, oldest first.

    Leaving a commit out of a comparison leaves out its ancestors too. An ancestor that the target lacks would then
    wrongly count as merged.
    """
    if not commits:
        return []
    listing = reader.read_output_text("rev-list", "--topo-order", "--reverse", "--parents", *commits, "--not", *held)
    needed = set[str]()
    for commit, *parents in map(str.split, listing.splitlines()):
        if commit not in commits or needed.intersection(parents):
            needed.add(commit)
    return [commit for commit in commits if commit not in needed]


def _began_on_landed_work(reader: GitReader, branch: str, left_out: list[str], landed: Collection[str]) -> bool:
    """Return whether the oldest of the commits `left_out` has landed, and was made on another branch."""
    if not left_out or left_out[0] not in landed:
        return False
    return _were_all_made_elsewhere(reader, branch, [left_out[0]])


def _were_all_made_elsewhere(reader: GitReader, branch: str, commits: Sequence[str]) -> bool:
    """Return whether the reflog of `branch` shows that none of `commits` was made on it. False if it has expired."""
    made_here = refs.select_commits_made_on_branch(reader, branch, commits)
    return made_here is not None and not made_here


def _compare_by_ancestry(reader: GitReader, tip: str, local: str, heads: list[str]) -> BranchComparison:
    """Compare `tip` with the target's `heads` by commit ids alone. `local` is the head of the local branch."""
    unmerged = _list_commit_ids_in_range(reader, tip, heads)
    fork = reader.read_output_text("merge-base", tip, *heads)
    behind = 0
    if fork != local:
        behind = int(reader.read_output_text("rev-list", "--count", local, "--not", tip, "--"))
    from_remote = ""
    remote_heads = [head for head in heads if head != local]
    if remote_heads:
        shared = reader.read_output_text("merge-base", tip, *remote_heads)
        if shared and not refs.is_ancestor(reader, shared, local):
            from_remote = shared
    return BranchComparison(unmerged, fork, behind, from_remote=from_remote)


def _leave_out_commits(
    reader: GitReader, comparison: BranchComparison, tip: str, heads: list[str], held: list[str]
) -> BranchComparison:
    """Return the comparison as if the target also had the commits `held`, and with them their ancestors."""
    # A branch that has merged its target has two bases, and the target's commit is the one that it has caught up with.
    bases = reader.read_output_text("merge-base", "--all", tip, *heads, *held).split()
    fork = bases[0]
    if len(bases) > 1:
        fork = next((base for base in bases if refs.is_ancestor(reader, base, heads[0])), fork)
    return comparison.replace(unmerged=_list_commit_ids_in_range(reader, tip, [*heads, *held]), fork=fork)


# -- reverts -----------------------------------------------------------------------------------------------------------


def _find_reverted_commits_of_branch(reader: GitReader, branch: str, fork: str, heads: list[str]) -> tuple[str, ...]:
    """Return the commits that were made on `branch` and merged, and that one of the target's `heads` has reverted."""
    has_target_moved_on = heads != [fork]
    if not (branch and fork and has_target_moved_on):
        return ()
    reverted = list[str]()
    with suppress(UnreadableError):  # a partial clone may lack the contents
        own_merged = _list_merged_commits_made_on_branch(reader, branch, fork)
        for head in heads:
            reverted += find_reverted_commits(reader, head, own_merged)
    return tuple(dict.fromkeys(reverted))


def _list_merged_commits_made_on_branch(reader: GitReader, branch: str, fork: str) -> list[str]:
    """Return the commits that were made on `branch` and are already merged, oldest first.

    `fork` is the newest commit that the branch shares with its target. The branch's reflog shows which commits were
    made on it.
    """
    reflog = refs.read_reflog(reader, refs.HEADS + branch)
    own_identities = refs.list_identities_of_commits_made(reflog)
    if not own_identities:
        return []
    oldest_entry = reflog[-1]
    if refs.list_identities_of_commits_made([oldest_entry]):  # the entries before this commit have expired
        before_start = f"{oldest_entry.commit}^@"
    elif oldest_entry.commit == fork:
        return []
    else:
        before_start = oldest_entry.commit
    merged = refs.read_identities(reader, "--no-merges", "--topo-order", "--reverse", fork, "--not", before_start)
    return [commit for commit, identity in merged.items() if identity in own_identities]


def find_reverted_commits(reader: GitReader, head: str, commits: Sequence[str]) -> list[str]:
    """Return the commits in `commits` that were merged but have since been undone in the history of `head`.

    `commits` must be oldest first.

    Work that is still all there is not reverted. Otherwise either every file's edits must have been undone, or a commit
    message must name what it reverts.
    """
    if not commits or commits[-1] == head:
        return []
    oldest = commits[0]
    newest = commits[-1]
    paths = _read_paths_changed_by(reader, commits)
    later_messages = _read_commit_messages(reader, newest, head, paths) if paths else {}
    if not later_messages:  # no later commit has touched the same files
        return []
    before = reader.read_output_text("rev-parse", "-q", "--verify", f"{oldest}^")
    if not before:  # a root commit has no parent
        return []
    work = patches.read_patch(reader, before, newest, paths)
    if patches.read_patch(reader, before, head, paths).includes_all_edits_of(work):
        return []
    if work.files and len(_find_reverted_files(reader, work, newest, head, paths)) == len(work.files):
        return list(commits)
    reverted_ids = _parse_reverted_commit_ids(later_messages)
    # A revert of a merge commit undoes all the commits that came in through that merge.
    if reverted_ids and not _read_merged_parents(reader, reverted_ids).isdisjoint(commits):
        return list(commits)
    return [commit for commit in commits if commit.startswith(reverted_ids)]


def _parse_reverted_commit_ids(messages: dict[str, str]) -> tuple[str, ...]:
    """Return the (possibly abbreviated) ids of the commits that these messages revert.

    A revert that was itself reverted does not count. Test a full id with `commit.startswith(result)`.
    """
    reverted: tuple[str, ...] = ()
    for commit, message in messages.items():
        # The messages are newest first, so a revert of this revert has been seen already.
        if not commit.startswith(reverted):
            reverted += tuple(re.findall(_REVERT_PATTERN, message))
    return reverted


def _find_reverted_files(
    reader: GitReader, work: patches.Patch, arrived: str, head: str, paths: Collection[str]
) -> list[frozenset[bytes]]:
    """Return the files in which every edit of the patch `work` was later reverted on the target branch.

    `arrived` is the commit that brought the patch into that branch, and `head` is the branch's tip. A file that was
    merely renamed does not count as reverted.
    """
    undone = work.list_files_reverted_by(patches.read_patch(reader, arrived, head, paths))
    if not undone:
        return []
    renames = [names for names in patches.read_renamed_files(reader, arrived, head) if names not in work.files]
    return [names for names in undone if not any(names & renamed for renamed in renames)]


# -- our own landings --------------------------------------------------------------------------------------------------


def _find_recorded_commits(
    reader: GitReader, heads: Sequence[str], comparison: BranchComparison, landings: Mapping[str, str], branch: str
) -> dict[str, str]:
    """Return the newest unmerged commits for which the target holds the result of a merge, with those results.

    The commits are tried newest first. One that counts covers its ancestors, so those are not tried.
    """
    newest_unmerged = comparison.unmerged[-1]
    recorded: dict[str, str] = {}
    reverted_results = set[str]()
    remaining = [commit for commit in comparison.unmerged if commit in landings]
    while remaining:
        commit = remaining.pop()
        result = landings[commit]
        holders = [head for head in heads if refs.is_ancestor(reader, result, head)]
        if not holders:
            # The target does not have this landing, for example after a reset, so none of its records count.
            remaining = [other for other in remaining if landings[other] != result]
            continue
        # A revert matters only for the branch's own commits. If they are its parent's, they stay merged, as they
        # would after a true merge: landing a follower must not bring back the parent's reverted work.
        landed_together = [other for other in (commit, *remaining) if landings[other] == result]
        if not _were_all_made_elsewhere(reader, branch, landed_together):
            # A revert mirrors the edits of a whole landing, which may not match those of its earlier commits.
            if result in reverted_results:
                continue
            earlier_results = [landings[other] for other in remaining]
            if any(_is_landing_reverted(reader, head, commit, result, earlier_results) for head in holders):
                reverted_results.add(result)
                continue
        recorded[commit] = result
        if remaining:
            uncovered = set(_list_commit_ids_in_range(reader, newest_unmerged, [*heads, *recorded]))
            remaining = [other for other in remaining if other in uncovered]
    return recorded


def _is_landing_reverted(
    reader: GitReader, head: str, commit: str, result: str, earlier_results: Sequence[str]
) -> bool:
    """Return whether the target has undone a branch's work up to `commit`.

    `result` is the result of the landing of `commit`, and `earlier_results` are those of the branch's earlier commits.
    """
    results = {result, *earlier_results}
    if results == {head}:  # the target has gained no commit since the only landing
        return False
    fork = reader.read_output_text("merge-base", commit, head)
    paths = _read_paths_changed_between(reader, fork, commit)
    if not paths:
        return False
    reverted_ids = _parse_reverted_commit_ids(_read_commit_messages(reader, fork, head, paths))
    if any(landed.startswith(reverted_ids) for landed in results):
        return True
    work = patches.read_patch(reader, fork, commit)
    return bool(_find_reverted_files(reader, work, result, head, paths))


def _has_arrived_since_landings(
    reader: GitReader, heads: Sequence[str], commit: str, recorded: Mapping[str, str]
) -> bool:
    """Return whether the work up to `commit` reached the target after each of the branch's `recorded` landings.

    Suppose that a branch has landed twice, and then reverts the work of its second landing. Its content now matches
    the first landing, so a comparison of content would take the revert for merged. Therefore the target must have
    gained, since each landing, the edits that the branch has made since.
    """
    for landed_commit, result in recorded.items():
        if not refs.is_ancestor(reader, landed_commit, commit) or refs.is_ancestor(reader, result, commit):
            continue
        later_work = patches.read_patch(reader, landed_commit, commit)
        if not any(patches.read_patch(reader, result, head).includes_all_edits_of(later_work) for head in heads):
            return False
    return True


# -- squashes and rebases by other tools -------------------------------------------------------------------------------


def _find_commits_squashed_elsewhere(
    reader: GitReader, heads: Sequence[str], tip: str, unmerged: Sequence[str], known_squashes: Mapping[str, str]
) -> list[str]:
    """Return the commits that another tool has squashed or rebased into the target or one of its remote copies."""
    held_by_head = [_find_squashed_commits(reader, head, tip, unmerged, known_squashes) for head in heads]
    held = [commit for commits in held_by_head for commit in commits]
    if len(heads) == 1 or not held:
        return held
    # The target and its remote copy have diverged. A squash from before that may have been reverted in one of them,
    # so it counts only if every head still holds some of the branch's work.
    common_ancestor = reader.read_output_text("merge-base", "--octopus", *heads)
    if not common_ancestor:
        return held
    held_before_diverging = _find_squashed_commits(reader, common_ancestor, tip, unmerged, known_squashes)
    if all(held_by_head):
        return held
    return [commit for commit in held if commit not in held_before_diverging]


def _find_squashed_commits(
    reader: GitReader, head: str, tip: str, unmerged: Sequence[str], known_squashes: Mapping[str, str]
) -> list[str]:
    """Return the `unmerged` commits that the target `head` already contains in squashed or rebased form.

    A commit counts only if the work of all commits before it is there too.
    """
    if not unmerged:
        return []
    squashed = _find_squashed_ancestors(reader, head, tip, unmerged, known_squashes)
    if squashed or len(unmerged) == 1:
        return squashed
    # If the branch has merged the target since it was squashed, the squash lies before the point where the two now
    # fork, and the search above cannot see it. So search again from just before the branch's latest merge commit.
    merge_and_parents = reader.read_output_text(
        "rev-list", "--merges", "--first-parent", "--parents", "-n1", tip, "--not", head, "--"
    )
    if not merge_and_parents:
        return []
    merge, branch_parent, target_parent = merge_and_parents.split()[:3]
    is_merge_of_target = merge in unmerged and branch_parent in unmerged and target_parent not in unmerged
    if not is_merge_of_target:
        return []
    commits_before_merge = _list_commit_ids_in_range(reader, branch_parent, [head])
    squashed = _find_squashed_ancestors(reader, head, branch_parent, commits_before_merge, known_squashes)
    # A merge commit can contain work of its own, so it counts only if it changes nothing in the target.
    if branch_parent in squashed and not _read_paths_changed_between(reader, target_parent, merge):
        return [merge]
    return [commit for commit in squashed if commit in unmerged]


def _find_squashed_ancestors(
    reader: GitReader, head: str, tip: str, unmerged: Sequence[str], known_squashes: Mapping[str, str]
) -> list[str]:
    """Return the newest `unmerged` commits up to which `head` holds the work, alone or as part of another branch."""
    if refs.is_ancestor(reader, head, tip):
        return []
    paths = _read_paths_changed_by(reader, unmerged[-MAX_COMPARED_COMMITS:])
    # A squash or rebase would have left a commit on the target that touches the same files. Nearly every task touches
    # the changelog, so that alone is no reason for the slow search.
    telling = {path for path in paths if not is_changelog(path)} or paths
    if not paths or not _read_commit_messages(reader, tip, head, telling):
        return []
    newest_copied = _find_newest_commit_copied_to_target(reader, head, tip, known_squashes)
    candidates = [newest_copied]
    if newest_copied != tip:
        # A follower may have only the first commits of its parent, while the squash matches only the parent's whole
        # work. So test the parent, and count the commits that the two branches share.
        for related_tip in _list_tips_of_related_branches(reader, unmerged):
            copied = _find_newest_commit_copied_to_target(reader, head, related_tip, known_squashes)
            if copied:
                candidates.append(reader.read_output_text("merge-base", copied, tip))
    return [commit for commit in candidates if commit in unmerged]


def _list_tips_of_related_branches(reader: GitReader, unmerged: Sequence[str]) -> list[str]:
    """Return the newest tips of other branches, existing or squashed, that contain the oldest `unmerged` commit."""
    options = ("--sort=-committerdate", "--format=%(objectname)", f"--contains={unmerged[0]}")
    tips = reader.read_output_text("for-each-ref", *options, refs.HEADS, SQUASHED_REFS).split()
    other_tips = [tip for tip in dict.fromkeys(tips) if tip not in unmerged]
    return other_tips[:_MAX_RELATED_BRANCHES]


def _find_newest_commit_copied_to_target(
    reader: GitReader, head: str, tip: str, known_squashes: Mapping[str, str]
) -> str:
    """Return the newest commit up to which a branch has been squashed or rebased onto its target, or "".

    `tip` is the branch's last commit and `head` the target's. Work that the target has reverted does not count.
    """
    fork = reader.read_output_text("merge-base", tip, head)
    commits = _list_commit_ids_in_range(reader, tip, [head])
    if not fork or not commits:
        return ""
    recent = commits[-MAX_COMPARED_COMMITS:]
    path_sets = patches.read_changed_paths(reader, [(fork, commit) for commit in recent])
    paths_since_fork = dict(zip(recent, path_sets, strict=True))
    paths = set().union(*path_sets)
    messages = _read_commit_messages(reader, fork, head, paths) if paths else {}
    if not messages:
        return ""
    # Comparing the paths first is cheap, because it needs no file contents.
    tip_paths = paths_since_fork[tip]
    may_hold_all = bool(tip_paths) and tip_paths <= _read_paths_changed_between(reader, fork, head, paths)
    target_patch = patches.read_patch(reader, fork, head, paths)

    def takes_back_held_work(commit: str) -> bool:
        """Return whether the target has an edit that the branch made, and had undone again by `commit`."""
        up_to_commit = recent[: recent.index(commit) + 1]
        *earlier_patches, work = patches.read_patches(reader, [(fork, step) for step in up_to_commit])
        return any(target_patch.shares_edit_with(patch, unless_in=work) for patch in earlier_patches)

    holds_all = may_hold_all and target_patch.includes_all_edits_of(patches.read_patch(reader, fork, tip))
    if holds_all and not takes_back_held_work(tip):
        return tip

    # The target lacks some edits, or has changed the same lines since. Look for the commits that brought the work in.
    squashes = _read_claimed_squashes(reader, messages, known_squashes)
    arrivals = _find_squashed_or_rebased_tips(
        reader, fork, paths_since_fork, squashes, is_whole_branch=recent == commits
    )
    for arrival in arrivals:
        if not _is_arrival_reverted(reader, arrival, fork, head, paths) and not takes_back_held_work(arrival.tip):
            return arrival.tip
    return ""


def _read_claimed_squashes(
    reader: GitReader, messages: Mapping[str, str], known_squashes: Mapping[str, str]
) -> dict[str, str]:
    """Map each of the target's commits in `messages` to the branch tip that it is said to squash, or to "".

    A pull request's report is preferred to a saved ref, and both to a trailer in the commit message.
    """
    # Each line is `MERGE_COMMIT TIP`: `lstrip=3` removes the three components of the prefix from the ref's name.
    listing = reader.read_output_text("for-each-ref", "--format=%(refname:lstrip=3) %(objectname)", SERVER_MERGE_REFS)
    saved_squashes = dict(re.findall(r"(\w+) (\w+)", listing))
    reported = {**saved_squashes, **known_squashes}
    return {commit: reported.get(commit) or _parse_squash_trailer(message) for commit, message in messages.items()}


def _parse_squash_trailer(message: str) -> str:
    """Return the commit that a message's only `Squashed-from` trailer names, or "".

    A forge's squash joins the messages of all commits, also of those that a later one has taken out.
    """
    tips: list[str] = re.findall(_SQUASH_TRAILER_PATTERN, message)
    return tips[0] if len(tips) == 1 else ""


def _is_arrival_reverted(
    reader: GitReader, arrival: _SquashedOrRebasedTip, fork: str, head: str, paths: Collection[str]
) -> bool:
    """Return whether the target has reverted one of the copies by name, or has undone all their edits to a file."""
    work = patches.read_patch(reader, fork, arrival.tip)
    last_copy = arrival.copies[0]
    reverted_ids = _parse_reverted_commit_ids(_read_commit_messages(reader, last_copy, head, paths))
    if any(copy.startswith(reverted_ids) for copy in arrival.copies):
        return True
    return bool(_find_reverted_files(reader, work, last_copy, head, paths))


def _find_squashed_or_rebased_tips(
    reader: GitReader,
    fork: str,
    paths_since_fork: dict[str, set[str]],
    squashes: dict[str, str],
    *,
    is_whole_branch: bool,
) -> Iterator[_SquashedOrRebasedTip]:
    """Yield the commits of a branch whose work reached the target branch by squash or rebase, newest first.

    A commit counts only if the work of all earlier commits reached the target too. `paths_since_fork` maps each branch
    commit, oldest first, to the paths changed since `fork`. The keys of `squashes` are the target's commits that touch
    those paths, newest first. Each value is the branch commit that the key is recorded as squashing, or "".
    """
    commits = list(paths_since_fork)
    paths = set().union(*paths_since_fork.values())
    copies = list(squashes)[-MAX_COMPARED_COMMITS:]
    path_sets = patches.read_changed_paths(reader, [(_PARENT, copy) for copy in copies], paths)
    copy_paths = dict(zip(copies, path_sets, strict=True))
    copy_patches: dict[str, patches.Patch] = {}

    def find_equivalent_commit(old: str, new: str, work_paths: set[str]) -> str:
        """Return the newest target branch commit that contains all the edits from `old` to `new`, or ""."""
        candidates = [copy for copy in copies if work_paths and work_paths <= copy_paths[copy]]
        if not candidates:
            return ""
        unread = [copy for copy in candidates if copy not in copy_patches]
        ranges = [(old, new), *((_PARENT, copy) for copy in unread)]
        work, *new_patches = patches.read_patches(reader, ranges, paths)
        copy_patches.update(zip(unread, new_patches, strict=True))
        return next((copy for copy in candidates if copy_patches[copy].includes_all_edits_of(work)), "")

    # A rebase leaves one copy of each commit. Match them from the oldest, up to the first commit that has no copy.
    rebased_copies: list[str] = []
    if is_whole_branch:
        for commit in commits:
            copy = find_equivalent_commit(_PARENT, commit, _read_paths_changed_by(reader, [commit]))
            if not copy:
                break
            rebased_copies.append(copy)

    # A squash leaves one commit with all the edits since the fork, or one that says which commit it squashes.
    for index, commit in reversed(list(enumerate(commits))):
        earlier_squashes = [copy for copy, squashed in squashes.items() if squashed in commits[:index]]
        claimed_squash = next((copy for copy, squashed in squashes.items() if squashed == commit), "")
        squash = find_equivalent_commit(fork, commit, paths_since_fork[commit]) or claimed_squash
        if squash:
            yield _SquashedOrRebasedTip(commit, (squash, *earlier_squashes))
        elif index < len(rebased_copies):
            newest_first = reversed(rebased_copies[: index + 1])
            yield _SquashedOrRebasedTip(commit, tuple(newest_first))


# -- reading from git --------------------------------------------------------------------------------------------------


def _list_commit_ids_in_range(reader: GitReader, tip: str, excluded: Sequence[str]) -> tuple[str, ...]:
    """Return the commits in the history of `tip` that are in the history of none of `excluded`, oldest first."""
    output = reader.read_output_text("rev-list", "--topo-order", "--reverse", tip, "--not", *excluded, "--")
    return tuple(output.split())


def _drop_ancestors(reader: GitReader, commits: Sequence[str]) -> list[str]:
    """Return `commits` without those that are an ancestor of another one."""
    return reader.read_output_text("merge-base", "--independent", *commits).split()


def _read_merged_parents(reader: GitReader, commits: Sequence[str]) -> set[str]:
    """Return the tips that the merge commits among `commits` brought in. Unknown commits are ignored."""
    output = reader.read_output_text("rev-list", "--no-walk", "--ignore-missing", "--parents", *commits, "--")
    # Each line is `COMMIT FIRST_PARENT OTHER_PARENT…`.
    return {parent for line in output.split("\n") for parent in line.split()[2:]}


def _read_paths_changed_between(reader: GitReader, old: str, new: str, paths: Collection[str] = ()) -> set[str]:
    """Return the paths that differ between two commits. If `paths` is given, only those are compared."""
    return patches.read_changed_paths(reader, [(old, new)], paths)[0]


def _read_paths_changed_by(reader: GitReader, commits: Sequence[str]) -> set[str]:
    """Return every path that any of `commits` changes."""
    path_sets = patches.read_changed_paths(reader, [(_PARENT, commit) for commit in commits])
    return set().union(*path_sets)


def _read_commit_messages(reader: GitReader, old: str, new: str, paths: Collection[str]) -> dict[str, str]:
    """Return the messages of the commits after `old` that change one of `paths`, by commit id, newest first."""
    # Without `--full-history`, git skips a merged side branch whose changes to `paths` cancel out.
    options = ("--no-merges", "--full-history", "--topo-order", "--format=%x00%H%n%B%x00")
    output = reader.read_output_text("rev-list", *options, f"{old}..{new}", "--", *patches.build_pathspec_args(paths))
    # The format puts each id and its message between two NULs. The text outside them is git's own `commit ID` line.
    records = (record.partition("\n") for record in output.split("\0")[1::2])
    return {commit: message for commit, _, message in records}
