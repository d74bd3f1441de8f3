"""Decides which of a branch's commits are currently merged into its target branch (docs/internals/merging.md).

Merging, clean-up, the history and pull requests all use `compare_commit_with_target_branch`. Our own merges are known
by their records, which count only while the target holds their results, so a reset or a revert is noticed. A squash or
rebase by another tool has no record, and is recognised by its changes. Work counts as not merged unless there is
evidence that it was. Nothing is written or fetched.
"""

from __future__ import annotations

import re
from contextlib import suppress

from sot_tui.base.errors import UnreadableError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work.branches import patches, refs, stacked

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from sot_tui.work.timed_process import GitReader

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


class BranchComparison(NamedTuple):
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
    """It has another branch's snapshot, or its dropped or squashed commits, which must not land with it."""
    snapshots: tuple[tuple[str, str], ...] = ()
    """Other branches' snapshots among `unmerged`, each with its owner."""

    @property
    def is_merged(self) -> bool:
        """Whether the target contains all of the branch's work. Also true if the branch has no commits of its own."""
        return not self.unmerged and not self.reverted


class _SquashedOrRebasedTip(NamedTuple):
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
    request. `dropped` is `Checkout.dropped`. The target stands in for the commits `replaced`, with no record yet.
    """
    target_refs = refs.read_branch_refs(reader, target)
    heads = list(dict.fromkeys(filter(None, (target_refs.commit, *target_refs.remotes.values()))))
    if not heads:
        raise UnreadableError(f"there is no branch {target}")
    if heads == [tip]:
        return BranchComparison((), tip, 0)
    local = heads[0]
    if len(heads) > 1:
        heads = reader.read_output_text("merge-base", "--independent", *heads).split()
    unmerged = _list_commit_ids_in_range(reader, tip, heads)
    fork = reader.read_output_text("merge-base", tip, *heads)
    behind = 0 if fork == local else int(reader.read_output_text("rev-list", "--count", local, "--not", tip, "--"))
    from_remote = ""
    if remote_heads := [head for head in heads if head != local]:
        shared = reader.read_output_text("merge-base", tip, *remote_heads)
        from_remote = shared if shared and not refs.is_ancestor(reader, shared, local) else ""
    comparison = BranchComparison(unmerged, fork, behind, from_remote=from_remote)
    if not fork:
        return comparison
    records = stacked.read_records(reader, unmerged[-MAX_COMPARED_COMMITS:]) if unmerged else None
    squashed, reverted = [commit for commit in unmerged if commit in replaced], list[str]()
    with suppress(UnreadableError):  # a partial clone may lack the contents
        own_merged = _list_merged_commits_made_on_branch(reader, branch, fork) if branch and heads != [fork] else []
        for head in heads:
            reverted += find_reverted_commits(reader, head, own_merged)
    if records is None:
        return comparison._replace(reverted=tuple(dict.fromkeys(reverted)))
    recorded = _find_recorded_commits(reader, heads, comparison, records.landings, branch)
    squashed += recorded
    if tip not in squashed:
        with suppress(UnreadableError):
            inferred = _find_commits_squashed_elsewhere(reader, heads, tip, unmerged, known_squashes or {})
            squashed += [
                commit
                for commit in inferred
                if all(_has_arrived_since(reader, heads, commit, *landing) for landing in recorded.items())
            ]
    if squashed:
        comparison = _leave_out_commits(reader, comparison, tip, heads, squashed)
    if branch != target and (borrowed := [item for item in comparison.unmerged if records.owners.get(item) == target]):
        comparison = _leave_out_commits(reader, comparison, tip, heads, [*squashed, borrowed[-1]])
        comparison = comparison._replace(stacked_on=borrowed[-1])
    # Leaving a commit out leaves out its ancestors, so the target must have the work that the parent kept.
    gone = [commit for commit in comparison.unmerged if commit in dropped]
    if gone and set(reader.read_output_text("rev-list", *gone, "--not", *heads, *squashed, "--").split()) <= {*gone}:
        squashed += reader.read_output_text("merge-base", "--independent", *gone).split()
        comparison = _leave_out_commits(
            reader, comparison, tip, heads, [*squashed, *filter(None, [comparison.stacked_on])]
        )
    foreign = {commit: records.owners[commit] for commit in unmerged if records.owners.get(commit, branch) != branch}
    left_out = [commit for commit in unmerged if commit not in comparison.unmerged]
    copied = [commit for commit in left_out[:1] if commit in records.landings or commit in replaced]
    began_on_copy = bool(copied) and refs.select_commits_made_on_branch(reader, branch, copied) == []
    return comparison._replace(
        squashed=tuple(dict.fromkeys(squashed)),
        reverted=tuple(dict.fromkeys(reverted)),
        has_borrowed=began_on_copy or any(commit in foreign or commit in dropped for commit in left_out),
        snapshots=tuple(item for item in foreign.items() if item[0] in comparison.unmerged),
    )


def _leave_out_commits(
    reader: GitReader, comparison: BranchComparison, tip: str, heads: list[str], held: list[str]
) -> BranchComparison:
    # A branch that has merged its target has two bases, and the target's commit is the one that it has caught up with.
    bases = reader.read_output_text("merge-base", "--all", tip, *heads, *held).split()
    fork = next((base for base in bases if refs.is_ancestor(reader, base, heads[0])), "") if bases[1:] else ""
    return comparison._replace(unmerged=_list_commit_ids_in_range(reader, tip, [*heads, *held]), fork=fork or bases[0])


def _find_recorded_commits(
    reader: GitReader, heads: Sequence[str], comparison: BranchComparison, landings: Mapping[str, str], branch: str
) -> dict[str, str]:
    """Return the newest unmerged commits for which the target holds the result of a merge, with those results."""
    found: dict[str, str] = {}
    remaining = [commit for commit in comparison.unmerged if commit in landings]
    while remaining:
        commit = remaining.pop()
        result = landings[commit]
        holders = [head for head in heads if refs.is_ancestor(reader, result, head)]
        if not holders:
            remaining = [item for item in remaining if landings[item] != result]
            continue
        # As after a true merge, a follower does not bring back its predecessor's work, whatever became of that.
        together = [item for item in (commit, *remaining) if landings[item] == result]
        is_own = refs.select_commits_made_on_branch(reader, branch, together) != []
        results = [result, *(landings[item] for item in remaining)]
        if not (is_own and any(_is_landing_reverted(reader, head, commit, results) for head in holders)):
            found[commit] = result
            above = set(
                _list_commit_ids_in_range(reader, comparison.unmerged[-1], [*heads, *found]) if remaining else ()
            )
            remaining = [item for item in remaining if item in above]
    return found


def _is_landing_reverted(reader: GitReader, head: str, commit: str, results: Sequence[str]) -> bool:
    """Return whether the target has undone a branch's work up to `commit`. The first result is the one that has it."""
    if results[0] == head and len(set(results)) == 1:
        return False
    fork = reader.read_output_text("merge-base", commit, head)
    paths = patches.read_changed_paths(reader, [(fork, commit)])[0]
    named = _parse_reverted_commit_ids(_read_commit_messages(reader, fork, head, paths)) if paths else ()
    return any(result.startswith(named) for result in results) or bool(
        paths and _find_reverted_files(reader, patches.read_patch(reader, fork, commit), results[0], head, paths)
    )


def _has_arrived_since(reader: GitReader, heads: Sequence[str], commit: str, recorded: str, result: str) -> bool:
    """Return whether the target got the work between a recorded commit and `commit` after that landing.

    Without this, a branch that reverts its last landing would look like the landing before.
    """
    if not refs.is_ancestor(reader, recorded, commit) or refs.is_ancestor(reader, result, commit):
        return True
    work = patches.read_patch(reader, recorded, commit)
    return any(patches.read_patch(reader, result, head).includes_all_edits_of(work) for head in heads)


def _find_commits_squashed_elsewhere(
    reader: GitReader, heads: Sequence[str], tip: str, unmerged: Sequence[str], known_squashes: Mapping[str, str]
) -> list[str]:
    held = [_find_squashed_commits(reader, head, tip, unmerged, known_squashes) for head in heads]
    if len(heads) > 1 and any(held) and (common := reader.read_output_text("merge-base", "--octopus", *heads)):
        # What arrived before the target and its remote copy diverged may have been undone in either.
        older = _find_squashed_commits(reader, common, tip, unmerged, known_squashes)
        held = [[item for item in found if item not in older or all(held)] for found in held]
    return [commit for found in held for commit in found]


def has_commit_made_on_branch(reader: GitReader, branch: str) -> bool | None:
    """Return whether any commit was made on `branch` itself, or None if its reflog is too short to tell.

    This tells a fully merged branch from a new one with no work yet. Neither has commits that its target branch lacks.
    """
    reflog = refs.read_reflog(reader, refs.HEADS + branch) if branch else []
    if reflog and _list_merged_commits_made_on_branch(reader, branch, reflog[0].commit):
        return True
    return False if reflog and reflog[-1].action.startswith("branch: Created") else None


def _list_commit_ids_in_range(reader: GitReader, tip: str, excluded: Sequence[str]) -> tuple[str, ...]:
    return tuple(
        reader.read_output_text("rev-list", "--topo-order", "--reverse", tip, "--not", *excluded, "--").split()
    )


def _list_merged_commits_made_on_branch(reader: GitReader, branch: str, fork: str) -> list[str]:
    """Return the commits that were made on `branch` and are already merged, oldest first.

    `fork` is the newest commit that the branch shares with its target. The branch's reflog shows which commits were
    made on it.
    """
    reflog = refs.read_reflog(reader, refs.HEADS + branch)
    own = refs.list_identities_of_commits_made(reflog)
    if not own or reflog[-1].commit == fork:
        return []
    merged = refs.read_identities(reader, "--no-merges", "--topo-order", "--reverse", f"{reflog[-1].commit}..{fork}")
    return [commit for commit, identity in merged.items() if identity in own]


def find_reverted_commits(reader: GitReader, head: str, commits: Sequence[str]) -> list[str]:
    """Return the commits in `commits` that were merged but have since been undone in the history of `head`.

    `commits` must be oldest first.
    """
    if not commits or commits[-1] == head:
        return []
    paths = set().union(*patches.read_changed_paths(reader, [("", commit) for commit in commits]))
    messages = _read_commit_messages(reader, commits[-1], head, paths) if paths else {}
    before = messages and reader.read_output_text("rev-parse", "-q", "--verify", f"{commits[0]}^")
    if not before:
        return []
    work = patches.read_patch(reader, before, commits[-1], paths)
    if patches.read_patch(reader, before, head, paths).includes_all_edits_of(work):
        return []
    if work.files and len(_find_reverted_files(reader, work, commits[-1], head, paths)) == len(work.files):
        return list(commits)
    named = _parse_reverted_commit_ids(messages)
    merges = named and reader.read_output_text("rev-list", "--no-walk", "--ignore-missing", "--parents", *named, "--")
    if any(not set(line.split()[2:]).isdisjoint(commits) for line in (merges or "").split("\n")):
        return list(commits)
    return [commit for commit in commits if commit.startswith(named)]


def _find_squashed_commits(
    reader: GitReader, head: str, tip: str, unmerged: Sequence[str], known_squashes: Mapping[str, str]
) -> list[str]:
    """Return the `unmerged` commits that the target `head` already contains in squashed or rebased form.

    A commit counts only if the work of all commits before it is there too.
    """
    if not unmerged:
        return []
    if found := _find_squashed_ancestors(reader, head, tip, unmerged, known_squashes):
        return found
    # Once a branch has merged the target, a squash of its earlier commits lies before the point where they fork.
    merge = reader.read_output_text(
        "rev-list", "--merges", "--first-parent", "--parents", "-n1", tip, "--not", head, "--"
    )
    commit, ours, theirs = merge.split()[:3] or ("", "", "")
    if commit not in unmerged or ours not in unmerged or theirs in unmerged:
        return []
    found = _find_squashed_ancestors(
        reader, head, ours, _list_commit_ids_in_range(reader, ours, [head]), known_squashes
    )
    adds_nothing = ours in found and not patches.read_changed_paths(reader, [(theirs, commit)])[0]
    return [commit] if adds_nothing else [item for item in found if item in unmerged]


def _find_squashed_ancestors(
    reader: GitReader, head: str, tip: str, unmerged: Sequence[str], known_squashes: Mapping[str, str]
) -> list[str]:
    if refs.is_ancestor(reader, head, tip):
        return []
    paths = set().union(*patches.read_changed_paths(reader, [("", item) for item in unmerged[-MAX_COMPARED_COMMITS:]]))
    if not paths or not _read_commit_messages(reader, tip, head, paths):
        return []
    found = [_find_newest_commit_copied_to_target(reader, head, tip, known_squashes)]
    if found != [tip]:
        # A stacked branch has its parent's first commits, but only the parent's whole work matches the squash.
        related = reader.read_output_text(
            "for-each-ref", "--sort=-committerdate", "--format=%(objectname)", f"--contains={unmerged[0]}",
            refs.HEADS, SQUASHED_REFS,
        ).split()  # fmt: skip
        for other in [commit for commit in dict.fromkeys(related) if commit not in unmerged][:_MAX_RELATED_BRANCHES]:
            held = _find_newest_commit_copied_to_target(reader, head, other, known_squashes)
            found.append(held and reader.read_output_text("merge-base", held, tip))
    return [commit for commit in found if commit in unmerged]


def _find_newest_commit_copied_to_target(
    reader: GitReader, head: str, tip: str, known_squashes: Mapping[str, str]
) -> str:
    """Return the newest commit up to which a branch has been squashed or rebased onto its target, or "".

    `tip` is the branch's last commit and `head` the target's. Work that the target has reverted does not count.
    """
    fork, commits = reader.read_output_text("merge-base", tip, head), _list_commit_ids_in_range(reader, tip, [head])
    if not fork or not commits:
        return ""
    recent = commits[-MAX_COMPARED_COMMITS:]
    changed = dict(zip(recent, patches.read_changed_paths(reader, [(fork, item) for item in recent]), strict=True))
    paths = set().union(*changed.values())
    messages = _read_commit_messages(reader, fork, head, paths) if paths else {}
    if not messages:
        return ""
    may_hold_all = changed[tip] and changed[tip] <= patches.read_changed_paths(reader, [(fork, head)], paths)[0]
    held = patches.read_patch(reader, fork, head, paths)

    def takes_back_held_work(commit: str) -> bool:
        """Return whether the target has an edit that the branch made, and had undone again by `commit`."""
        *earlier, work = patches.read_patches(reader, [(fork, item) for item in recent[: recent.index(commit) + 1]])
        return any(held.shares_edit_with(patch, unless_in=work) for patch in earlier)

    holds_all = may_hold_all and held.includes_all_edits_of(patches.read_patch(reader, fork, tip))
    if holds_all and not takes_back_held_work(tip):
        return tip
    recorded = reader.read_output_text("for-each-ref", "--format=%(refname:lstrip=3) %(objectname)", SERVER_MERGE_REFS)
    known_squashes = {**dict(re.findall(r"(\w+) (\w+)", recorded)), **known_squashes}
    squashes = {
        copy: known_squashes.get(copy) or "".join(re.findall(rf"(?m)^{SQUASH_TRAILER}(\w+)$", message)[-1:])
        for copy, message in messages.items()
    }
    for arrival in _find_squashed_or_rebased_tips(reader, fork, changed, squashes, is_whole_branch=recent == commits):
        work, last_copy = patches.read_patch(reader, fork, arrival.tip), arrival.copies[0]
        named = _parse_reverted_commit_ids(_read_commit_messages(reader, last_copy, head, paths))
        if not (
            any(copy.startswith(named) for copy in arrival.copies)
            or _find_reverted_files(reader, work, last_copy, head, paths)
            or takes_back_held_work(arrival.tip)
        ):
            return arrival.tip
    return ""


def _find_squashed_or_rebased_tips(
    reader: GitReader, fork: str, changed: dict[str, set[str]], squashes: dict[str, str], *, is_whole_branch: bool
) -> Iterator[_SquashedOrRebasedTip]:
    """Yield the commits of a branch whose work reached the target branch by squash or rebase, newest first.

    A commit counts only if the work of all earlier commits reached the target too. `changed` maps each branch commit,
    oldest first, to the paths changed since `fork`. The keys of `squashes` are the target's commits that touch those
    paths, newest first. Each value is the branch commit that the key is recorded as squashing, or "".
    """
    commits, paths = list(changed), set().union(*changed.values())
    copies = list(squashes)[-MAX_COMPARED_COMMITS:]
    copy_paths = dict(
        zip(copies, patches.read_changed_paths(reader, [("", copy) for copy in copies], paths), strict=True)
    )
    copy_patches: dict[str, patches.Patch] = {}

    def find_equivalent_commit(old: str, new: str, work_paths: set[str]) -> str:
        """Return the newest target branch commit that contains all the edits from `old` to `new`, or ""."""
        candidates = [copy for copy in copies if work_paths and work_paths <= copy_paths[copy]]
        if not candidates:
            return ""
        unread = [copy for copy in candidates if copy not in copy_patches]
        work, *read = patches.read_patches(reader, [(old, new), *(("", copy) for copy in unread)], paths)
        copy_patches.update(zip(unread, read, strict=True))
        return next((copy for copy in candidates if copy_patches[copy].includes_all_edits_of(work)), "")

    rebased: list[str] = []
    for commit in commits if is_whole_branch else ():
        if not (copy := find_equivalent_commit("", commit, patches.read_changed_paths(reader, [("", commit)])[0])):
            break
        rebased.append(copy)
    for index, commit in reversed(list(enumerate(commits))):
        earlier = [copy for copy, squashed in squashes.items() if squashed in commits[:index]]
        claimed = next((copy for copy, squashed in squashes.items() if squashed == commit), "")
        if copy := find_equivalent_commit(fork, commit, changed[commit]) or claimed:
            yield _SquashedOrRebasedTip(commit, (copy, *earlier))
        elif index < len(rebased):
            yield _SquashedOrRebasedTip(commit, tuple(rebased[index::-1]))


def _read_commit_messages(reader: GitReader, old: str, new: str, paths: Collection[str]) -> dict[str, str]:
    """Return the messages of the commits after `old` that change one of `paths`, by commit id, newest first."""
    output = reader.read_output_text(
        *("rev-list", "--no-merges", "--full-history", "--topo-order", "--format=%x00%H%n%B%x00", f"{old}..{new}"),
        *("--", *patches.build_pathspec_args(paths)),
    )
    return dict(record.partition("\n")[::2] for record in output.split("\0")[1::2])


def _parse_reverted_commit_ids(messages: dict[str, str]) -> tuple[str, ...]:
    """Return the (possibly abbreviated) ids of the commits that these messages revert.

    A revert that was itself reverted does not count.
    """
    reverted: tuple[str, ...] = ()
    for commit, message in messages.items():
        if not commit.startswith(reverted):
            reverted += tuple(re.findall(r"This reverts commit ([0-9a-f]{7,})", message))
    return reverted


def _find_reverted_files(
    reader: GitReader, work: patches.Patch, arrived: str, head: str, paths: Collection[str]
) -> list[frozenset[bytes]]:
    """Return the files in which every edit of the patch `work` was later reverted on the target branch.

    `arrived` is the commit that brought the patch into that branch, and `head` is the branch's tip. A file that was
    merely renamed does not count as reverted.
    """
    undone = work.list_files_reverted_by(patches.read_patch(reader, arrived, head, paths))
    renames = (
        [names for names in patches.read_renamed_files(reader, arrived, head) if names not in work.files]
        if undone
        else []
    )
    return [names for names in undone if not any(names & renamed for renamed in renames)]
