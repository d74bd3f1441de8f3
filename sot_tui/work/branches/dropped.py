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

from __future__ import annotations

import re

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work.branches import refs, stacked
from sot_tui.work.branches.landed import MAX_COMPARED_COMMITS

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from sot_tui.work.timed_process import GitReader

_COMMIT_LINE = re.compile(r"(?m)^([<>])(\w+) ([\w ]*)\|(.*)$")
"""A line that `_read_commits` asks for: its side, its id, its parents and its identity."""


class _Commit(NamedTuple):
    parents: tuple[str, ...]
    identity: str
    """As in `ReflogEntry`."""
    is_on_left: bool
    """In a range `LEFT...RIGHT`, only LEFT has it."""


class DroppedCommitFinder:
    """Finds the dropped commits of one branch, which is at the commit `head`. Its methods raise UnreadableError.

    `start` is the commit at which the branch began, or "" if that is unknown.
    """

    def __init__(self, reader: GitReader, branch: str, head: str, start: str) -> None:
        self._reader = reader
        self._branch = branch
        self._head = head
        self._start = start
        self._reflog: list[refs.ReflogEntry] | None = None

    def find(self, parent: refs.BranchRefs, nearer: Sequence[str], *, began_on_it: bool) -> list[str]:
        """List the commits that `parent` has dropped, newest first.

        `nearer` are the tips of the tasks between the two branches, which answer for the commits that they have.
        """
        both = _read_commits(self._reader, f"{self._head}...{parent.commit}", *(f"^{tip}" for tip in nearer))
        unmerged = {commit: facts for commit, facts in both.items() if facts.is_on_left}
        if not unmerged:
            return []
        made_here = refs.list_identities_of_commits_made(self._read_reflog())
        own = {commit for commit, facts in unmerged.items() if facts.identity in made_here}
        on_parent = {facts.identity for facts in both.values() if not facts.is_on_left}
        copied = {commit for commit, facts in unmerged.items() if facts.identity in on_parent}
        if len(own) == len(unmerged) and not copied:  # the usual case, which needs no more of git
            return []

        records = stacked.read_records(self._reader, list(own | copied)[:MAX_COMPARED_COMMITS])
        parents_reflog = refs.read_reflog(self._reader, refs.HEADS + parent.name)
        # The start stands in for a reflog that has expired. A snapshot of the parent's files was never on that branch.
        is_former_tip = began_on_it and records.owners.get(self._start) != parent.name
        lost, former_tips = self._read_lost_commits(parent, parents_reflog, self._start if is_former_tip else "")

        # A lost squash of the branch's own commits is its work too, and must be able to land again.
        squashes = {lost[result].identity for result in map(records.landings.get, own) if result in lost}
        own |= {commit for commit, facts in unmerged.items() if facts.identity in squashes}

        made_on_parent = refs.list_identities_of_commits_made(parents_reflog)
        known_as_parents = made_on_parent | {lost[commit].identity for commit in _walk(lost, [self._start])}
        taken = self._select_commits_taken_from(parent.name, unmerged)
        inherited = [
            commit
            for commit in _list_meeting_points(unmerged, lost, former_tips)
            if commit not in own and (commit in taken or unmerged[commit].identity in known_as_parents)
        ]
        # A plain `git rebase main` on the branch copies a lost commit along with the branch's own.
        lost_identities = known_as_parents.intersection(facts.identity for facts in lost.values())
        inherited += [commit for commit, facts in unmerged.items() if facts.identity in lost_identities]
        dropped = _walk(unmerged, set(inherited) - own) - own
        # Even the branch's own commit is done with if it has landed, and the parent now has a rewritten form of it.
        dropped |= {commit for commit in copied if commit in lost or records.landings.get(commit) in lost}
        return [commit for commit in unmerged if commit in dropped]

    def _read_reflog(self) -> list[refs.ReflogEntry]:
        if self._reflog is None:
            self._reflog = refs.read_reflog(self._reader, refs.HEADS + self._branch) if self._branch else []
        return self._reflog

    def _read_lost_commits(
        self, parent: refs.BranchRefs, reflog: Sequence[refs.ReflogEntry], start: str
    ) -> tuple[dict[str, _Commit], set[str]]:
        """Return the commits that the parent or a remote copy has lost, and the tips that those branches have had."""
        reader = self._reader
        local_tips = {entry.commit for entry in reflog}
        other_tips = {entry.commit for ref in parent.remotes for entry in refs.read_reflog(reader, ref)}
        if start:
            other_tips.add(start)
        tips = local_tips | other_tips
        remotes = set(parent.remotes.values()) - {parent.commit}
        lost = _read_commits(reader, *tips, *(f"^{tip}" for tip in (parent.commit, *remotes)))
        # A pushed commit that the user has amended is lost, although the remote copy has it until the next push.
        # A branch that is only behind its copy has lost nothing, since a landing starts from that copy.
        ahead = {tip for tip in remotes if refs.is_ancestor(reader, parent.commit, tip)}
        if ahead != remotes:
            lost |= _read_commits(reader, *local_tips, *(f"^{tip}" for tip in (parent.commit, *ahead)))
        return lost, tips

    def _select_commits_taken_from(self, parent: str, unmerged: Mapping[str, _Commit]) -> set[str]:
        """Return the commits that the branch began at, has merged in, or was rebased or fast-forwarded onto."""
        first_parents = {commit: facts._replace(parents=facts.parents[:1]) for commit, facts in unmerged.items()}
        taken = unmerged.keys() - _walk(first_parents, [self._head])
        taken |= _walk(unmerged, [self._start])
        names_parent = re.compile(rf"(?:merge|reset|pull|branch)\b.*[ /]{re.escape(parent)}(?:: Fast-forward|$)")
        for entry in self._read_reflog():
            if names_parent.match(entry.action) or entry.action == "branch: Created from HEAD":
                taken.add(entry.commit)
            taken.update(re.findall(r"\(finish\): \S+ onto (\w+)$", entry.action))
        return taken


def _list_meeting_points(
    unmerged: Mapping[str, _Commit], lost: Mapping[str, _Commit], former_tips: Iterable[str]
) -> set[str]:
    """Return, for each former tip of the parent, the newest lost commits that it shares with the branch."""
    left_behind = (facts for commit, facts in lost.items() if commit not in unmerged)
    candidates = {*former_tips, *(parent for facts in left_behind for parent in facts.parents)}
    return {commit for commit in candidates if commit in unmerged and commit in lost}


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


def _read_commits(reader: GitReader, *revisions: str) -> dict[str, _Commit]:
    """Read the commits that `git rev-list` selects, newest first. Revisions that git has pruned are ignored."""
    options = ("--ignore-missing", "--topo-order", "--left-right", "--format=%m%H %P|%at%f", "--stdin")
    log = reader.read_output_bytes("rev-list", *options, stdin="\n".join(revisions).encode()).decode(errors="replace")
    return {
        commit: _Commit(tuple(parents.split()), identity, is_on_left=side == "<")
        for side, commit, parents, identity in _COMMIT_LINE.findall(log)
    }
