"""Finds out whether the work that a task waits for is merged, also after its worktree and branch are gone.

`tui/awaited.json` keeps the last commit that was seen in each such worktree. `branches/landed.py` then decides.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import SotError, UnreadableError
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import changes, git
from sot_tui.work.branches import landed, refs, start_point
from sot_tui.work.merges import records
from sot_tui.work.pulls import matching, tracking
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome

FETCH_SECS = 120.0
GONE_SECS = 20.0
"""How often the base of a pushed branch is fetched, and how often a removed worktree's work is looked for."""
_KEPT_FOLDERS = 1000


class AwaitedWork(NamedTuple):
    """What was last seen of the work in one worktree, which is enough to look for it once the worktree is gone."""

    repository: str = ""
    """The git folder that the project's worktrees share."""
    branch: str = ""
    base: str = ""
    commit: str = ""
    """Empty unless one commit is known to hold all of the work."""
    tree: str = ""
    is_pushed: bool = False
    is_merged: bool = False
    is_gone: bool = False
    seen_at: float = 0.0


class AwaitedWorkReader:
    """Follows the work in one worktree. Its calls block, and raise SotError or OSError.

    It keeps the last snapshot, and the times of the next fetch and search, so it runs no git while nothing changes.
    """

    def __init__(self, home: CommHome, environ: Mapping[str, str], folder: str, since: float) -> None:
        """`since` is when the wait began. What was seen earlier may be about another worktree of the same name."""
        self._home = home
        self._folder = folder
        self._since = since
        self._file = JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/awaited.json")
        self._snapshot: changes.GitSnapshot | None = None
        self._work = AwaitedWork()
        self._stamp = object()
        self._fetch_due = 0.0
        self._search_due = 0.0

    def read(self, stamp: object, checked_commit: str) -> AwaitedWork:
        """Return the work's state. `stamp` changes when its files may have; `checked_commit` holds them, if known."""
        now = self._home.clock.monotonic()
        if self._work.is_pushed and not self._work.is_merged and now >= self._fetch_due:
            self._fetch_due = now + FETCH_SECS
            with suppress(SotError):
                tracking.record_merged_pull_requests(self._home, [self._folder])
                start_point.choose_start_point(self._work.repository, self._work.base)  # fetches it
            self._snapshot = None
        if not os.path.lexists(f"{self._folder}/.git"):
            if now >= self._search_due:
                self._work = self._find_removed_work()
                self._snapshot = None
                self._search_due = now + GONE_SECS
        elif not self._snapshot or self._snapshot.is_outdated() or (stamp, checked_commit) != self._stamp:
            self._work = self._read_worktree(checked_commit)
            self._stamp = (stamp, checked_commit)
            self._search_due = 0.0
        return self._work

    def _read_worktree(self, checked_commit: str) -> AwaitedWork:
        """Read the worktree, and store the commit that holds all of its work, if there is one."""
        snapshot = changes.read_git_snapshot(self._folder)
        tree = snapshot.work_tree
        if snapshot.files is None:
            raise UnreadableError(", ".join(snapshot.notes))
        earlier = self._load().get(self._folder, AwaitedWork())
        if not snapshot.files and not snapshot.has_landed:
            commit = ""  # no work yet, which must not count as merged
        elif snapshot.clean:
            commit = tree.head
        elif checked_commit:
            commit = checked_commit
        else:
            commit = earlier.commit if earlier.tree == snapshot.tree else ""
        work = AwaitedWork(
            repository=tree.common,
            branch=tree.branch,
            base=tree.base,
            commit=commit,
            tree=snapshot.tree,
            is_pushed=bool(matching.fingerprint_pushed_state_of_branch(tree)),
            is_merged=snapshot.to_git_status_summary().is_merged,
            seen_at=max(self._since, self._home.clock.now()),
        )
        with self._file.hold_lock():
            others = [pair for pair in self._load().items() if pair[0] != self._folder][-_KEPT_FOLDERS:]
            self._file.write({"folders": encode_value(dict([*others, (self._folder, work)]))})
        self._snapshot = snapshot
        return work

    def _find_removed_work(self) -> AwaitedWork:
        """Look for a removed worktree's work in its base: by our merge records, then by its branch or last commit."""
        work = self._load().get(self._folder, AwaitedWork())._replace(is_gone=True, is_merged=False)
        if work.seen_at < self._since or not work.base:
            return AwaitedWork(is_gone=True)
        reader = GitReader(work.repository)
        candidates = [
            (record.target, record.tip)
            for record in reversed(records.read_merge_records(self._home, work.repository))
            if record.branch == work.branch and (parse_timestamp(record.at) or 0) >= int(self._since)
        ]
        tip = git.read_output_or_empty(work.repository, "rev-parse", "-q", "--verify", refs.HEADS + work.branch)
        candidates.append(
            (work.base, tip if tip and landed.has_commit_made_on_branch(reader, work.branch) else work.commit)
        )
        for base, commit in candidates:
            with suppress(UnreadableError):  # that base is gone too
                if commit and landed.compare_commit_with_target_branch(reader, base, commit).is_merged:
                    return work._replace(base=base, is_merged=True)
        return work

    def _load(self) -> dict[str, AwaitedWork]:
        return self._file.read_or_default(
            lambda fields: {key: decode_stored(AwaitedWork, data) for key, data in fields["folders"].items()}, {}
        )
