r"""Finds the commits that a branch has from its parent, and that the parent has since amended, rebased or reset away.

The parent is the branch's target, or the task that it follows. Such commits are not the branch's work, so they are in
no diff of it and never land with it. For example, `wt/tax` began at K, which the user then amended:

    A---K'           main
     \
      K---T          wt/tax

By ancestry, `main` lacks K and T. But K is dropped, so T is all that `wt/tax` has to merge.

A parent also loses the branch's own commits, when a landing is undone. So a commit is dropped only if there is evidence
that it came from the parent. In doubt it is the branch's work, and shows in its diff.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise

from sot_tui.base.records import Record
from sot_tui.git.branches import landed, refs, stacked
lazy from sot_tui.git.branches.kept_reflog import TakenCommit
lazy from sot_tui.git.runner import GitReader

_COMMIT_FORMAT = f"%m%H %P|%at%f|%(trailers:key={landed.SQUASH_TRAILER.removesuffix(': ')},valueonly,separator=%x20)"
_COMMIT_LINE = re.compile(r"(?m)^([<>])(\w+) ([\w ]*)\|(.*?)\|(.*)$")
"""A line in that format: the commit's side, id, parents and identity, and the tip that it squashes."""
_MERGES = re.compile(r"commit \(merge\)|.*: Merge made by")
"""The reflog actions that make a merge commit."""
_REBASE_TARGET = re.compile(r"\(finish\): \S+ onto (\w+)$")
"""Finds the commit in the reflog action `rebase (finish): refs/heads/wt/tax onto COMMIT`."""
_REWRITES = re.compile(r"commit \(amend\)|(?:rebase|pull)[^:]* \(finish\)")
"""The reflog actions that replace commits with new forms of them."""


class _Commit(Record):
    parents: tuple[str, ...]
    identity: str
    """As in `ReflogEntry`."""
    squashed_from: str
    is_on_left: bool
    """In a range `LEFT...RIGHT`, only LEFT has it."""


class _Past(Record):
    """What a parent has had."""

    tips: set[str]
    lost: dict[str, _Commit]
    """The commits of those tips that it no longer has."""
    rewritten: set[str]
    """Those of `lost` that were amended or rebased, and not reset away."""
    made_there: set[str]
    """The identities of the commits that were made on it."""


class DroppedCommitFinder:
    """Finds the dropped commits of one branch, which is at the commit `head`. Its methods raise UnreadableError.

    `start` is the commit at which the branch began, or "" if that is unknown. `taken` outlasts git's reflogs.
    """

    def __init__(
        self, reader: GitReader, branch: str, head: str, start: str, taken: Sequence[TakenCommit] = ()
    ) -> None:
        self._reader = reader
        self._branch = branch
        self._head = head
        self._start = start
        self._taken = taken
        self._reflog: list[refs.ReflogEntry] | None = None

    def find(self, parent: refs.BranchRefs, nearer: Sequence[str], *, began_on_it: bool) -> list[str]:
        """List the commits that `parent` has dropped, newest first.

        `nearer` are the tips of the tasks between the two branches, which answer for the commits that they have.
        """
        both = _read_commits(self._reader, f"{self._head}...{parent.commit}", *(f"^{tip}" for tip in nearer))
        unmerged = {commit: facts for commit, facts in both.items() if facts.is_on_left}
        if not unmerged:
            return []
        own = self._select_own_commits(unmerged)
        parents_commits = both.keys() - unmerged.keys()
        on_parent = {both[commit].identity for commit in parents_commits}
        is_copied = any(facts.identity in on_parent for facts in unmerged.values())
        if len(own) == len(unmerged) and not is_copied:  # the usual case, which needs no more of git
            return []

        records = stacked.read_records(self._reader, list(unmerged)[: landed.MAX_COMPARED_COMMITS])
        borrowed = self._list_tips_of_landed_tasks(unmerged, own)
        # A snapshot of the parent's files was never on that branch.
        if began_on_it and self._start in unmerged and records.owners.get(self._start) != parent.name:
            borrowed.add(self._start)
        # A purge leaves no reflog of the parent. Then a commit is also told by its amended form, which the parent has.
        taken_tips = {item.commit for item in self._taken if item.is_from(parent.name)}
        if self._branch and refs.has_expired(self._read_reflog()):
            copied = {commit for commit, facts in unmerged.items() if facts.identity in on_parent}
            # A landing also makes copies. While the parent has its result, nothing has been amended.
            taken_tips |= {commit for commit in copied if records.landings.get(commit) not in parents_commits}
        taken_tips &= unmerged.keys() - own
        # No reflog lists these if it has expired, or if they reached the parent only as a squash that is gone again.
        known_tips = _list_merged_tips(parent.name, unmerged) | {
            tip
            for tip in borrowed
            if not landed.compare_commit_with_target_branch(self._reader, parent.name, tip).is_merged
        }
        past = _read_past(self._reader, parent, known_tips | taken_tips)

        taken = self._select_commits_taken_from(parent.name, unmerged) | taken_tips
        inherited = taken & _list_meeting_points(unmerged, past)
        inherited |= self._match_parents_commits(unmerged, past) - own
        dropped = _walk(unmerged, inherited) - own
        # Even the branch's own commit is done with if it has landed, and the user has amended or rebased it there.
        landed_as = {commit: records.landings.get(commit, commit) for commit in unmerged}
        dropped |= {
            commit
            for commit, result in landed_as.items()
            if result in past.rewritten and past.lost[result].identity in on_parent
        }
        return [commit for commit in unmerged if commit in dropped]

    def select_borrowed(self, commits: Sequence[str]) -> list[str]:
        """Return those of `commits`, which were found dropped elsewhere, that this branch has and did not make."""
        shared = refs.select_ancestors(self._reader, commits, self._head)
        if not shared:
            return []
        own = self._select_own_commits(_read_commits(self._reader, *shared, walks=False))
        return [commit for commit in shared if commit not in own]

    def _select_own_commits(self, commits: Mapping[str, _Commit]) -> set[str]:
        """Return the commits that were made on the branch, with their rebased copies and their squashes.

        The branch has such a copy if it has merged its target after a landing, and must be able to land that again.
        """
        reflog = self._read_reflog()
        made_here = refs.list_identities_of_commits_made(reflog)
        own_tips = {entry.commit for entry in reflog if entry.identity in made_here or _MERGES.match(entry.action)}
        return {
            commit
            for commit, facts in commits.items()
            if facts.identity in made_here or facts.squashed_from in own_tips
        }

    def _list_tips_of_landed_tasks(self, unmerged: Mapping[str, _Commit], own: set[str]) -> set[str]:
        """Return the commits that the branch has merged or was rebased onto, if another task has landed with them."""
        merged_in = {parent for facts in unmerged.values() for parent in facts.parents[1:]}
        tips = set[str]()
        for tip in (merged_in | self._list_rebase_targets()) & (unmerged.keys() - own):
            options = ("--format=%(refname:lstrip=3)", f"--contains={tip}")
            saved = self._reader.read_output_text("for-each-ref", *options, landed.SQUASHED_REFS).split()
            if any(name.rpartition("/")[0] != self._branch for name in saved):  # a name is `BRANCH/COMMIT`
                tips.add(tip)
        return tips

    def _list_rebase_targets(self) -> set[str]:
        return {commit for entry in self._read_reflog() for commit in _REBASE_TARGET.findall(entry.action)}

    def _read_reflog(self) -> list[refs.ReflogEntry]:
        if self._reflog is None:
            self._reflog = refs.read_reflog(self._reader, refs.HEADS + self._branch) if self._branch else []
        return self._reflog

    def _match_parents_commits(self, unmerged: Mapping[str, _Commit], past: _Past) -> set[str]:
        """Return the lost commits that were made on the parent or before the branch began, and the copies of those.

        A plain `git rebase main` on the branch makes such copies along with those of its own commits.
        """
        before_start = _walk(past.lost, [self._start])
        identities = {
            facts.identity
            for commit, facts in past.lost.items()
            if commit in before_start or facts.identity in past.made_there
        }
        return {commit for commit, facts in unmerged.items() if facts.identity in identities}

    def _select_commits_taken_from(self, parent: str, unmerged: Mapping[str, _Commit]) -> set[str]:
        """Return the commits that the branch began at, has merged in, or was rebased or fast-forwarded onto."""
        first_parents = {commit: facts.replace(parents=facts.parents[:1]) for commit, facts in unmerged.items()}
        taken = unmerged.keys() - _walk(first_parents, [self._head])
        taken |= _walk(unmerged, [self._start])
        names_parent = re.compile(rf"(?:merge|reset|pull|branch)\b.*[ /]{re.escape(parent)}(?:: Fast-forward|$)")
        for entry in self._read_reflog():
            if names_parent.match(entry.action) or entry.action == "branch: Created from HEAD":
                taken.add(entry.commit)
        return taken | self._list_rebase_targets()


def _read_past(reader: GitReader, parent: refs.BranchRefs, known_tips: set[str]) -> _Past:
    """Read what a branch and its remote copies have had. `known_tips` are former tips that no reflog may list."""
    reflog = refs.read_reflog(reader, refs.HEADS + parent.name)
    local_tips = {entry.commit for entry in reflog}
    remote_tips = {entry.commit for ref in parent.remotes for entry in refs.read_reflog(reader, ref)}
    tips = local_tips | remote_tips | known_tips
    remotes = set(parent.remotes.values()) - {parent.commit}
    lost = _read_commits(reader, *tips, *(f"^{tip}" for tip in (parent.commit, *remotes)))
    # A pushed commit that the user has amended is lost, although the remote copy has it until the next push.
    # A branch that is only behind its copy has lost nothing, since a landing starts from that copy.
    ahead = {tip for tip in remotes if refs.is_ancestor(reader, parent.commit, tip)}
    if ahead != remotes:
        lost |= _read_commits(reader, *local_tips, *(f"^{tip}" for tip in (parent.commit, *ahead)))
    before_rewrites = (older.commit for entry, older in pairwise(reflog) if _REWRITES.match(entry.action))
    return _Past(tips, lost, _walk(lost, before_rewrites), refs.list_identities_of_commits_made(reflog))


def _list_merged_tips(parent: str, unmerged: Mapping[str, _Commit]) -> set[str]:
    """Return the commits that the branch has merged with git's own message for `parent`: `Merge branch 'main'`."""
    name = re.escape(re.sub(r"[^\w.]+", "-", parent, flags=re.ASCII))  # as it appears in an identity
    message = re.compile(rf"\d+Merge-(?:branch-(?:refs-heads-)?|remote-tracking-branch-\w+-){name}(?:-of-|-into-|$)")
    return {
        facts.parents[-1] for facts in unmerged.values() if len(facts.parents) > 1 and message.match(facts.identity)
    }


def _list_meeting_points(unmerged: Mapping[str, _Commit], past: _Past) -> set[str]:
    """Return, for each former tip of the parent, the newest lost commits that it shares with the branch."""
    left_behind = (facts for commit, facts in past.lost.items() if commit not in unmerged)
    candidates = {*past.tips, *(parent for facts in left_behind for parent in facts.parents)}
    return {commit for commit in candidates if commit in unmerged and commit in past.lost}


def _walk(commits: Mapping[str, _Commit], tips: Iterable[str]) -> set[str]:
    """Return those of `commits` that are `tips` or their ancestors."""
    reached = set[str]()
    waiting = list(tips)
    while waiting:
        commit = waiting.pop()
        if commit in commits and commit not in reached:
            reached.add(commit)
            waiting += commits[commit].parents
    return reached


def _read_commits(reader: GitReader, *revisions: str, walks: bool = True) -> dict[str, _Commit]:
    """Read the commits that `git rev-list` selects, newest first. Revisions that git has pruned are ignored."""
    order = "--topo-order" if walks else "--no-walk"
    options = ("--ignore-missing", order, "--left-right", f"--format={_COMMIT_FORMAT}", "--stdin")
    log = reader.read_output_bytes("rev-list", *options, stdin="\n".join(revisions).encode()).decode(errors="replace")
    return {
        commit: _Commit(tuple(parents.split()), identity, squashed_from, is_on_left=side == "<")
        for side, commit, parents, identity, squashed_from in _COMMIT_LINE.findall(log)
    }
