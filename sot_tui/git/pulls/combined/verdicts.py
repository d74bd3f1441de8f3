"""Decides for each task of a combined pull request whether the upstream has its work."""

from sot_tui.base.records import Record
from sot_tui.git import runner
from sot_tui.git.branches import landed
from sot_tui.git.pulls.arrival import SentChange
lazy from sot_tui.git.pulls.values import CombinedRequest, CombinedTask

_MAX_EARLIER_COMMITS = 30
"""How many of the upstream's commits to a task's files are searched for the one that brought its work."""


class TaskVerdict(Record):
    """The upstream's commit that has a task's work, or else the files in which the upstream lacks it."""

    commit: str | None
    lacking: tuple[str, ...] = ()


class UpstreamSearch:
    """Searches an upstream, whose last commit is `head`, for the tasks of a request. Its methods raise SotError."""

    def __init__(self, request: CombinedRequest, head: str) -> None:
        self._request = request
        self._folder = request.repository
        self._head = head

    def has_every_task(self) -> bool:
        changes = filter(None, map(self._find_change, self._request.tasks))
        return not any(change.list_lacking_files(self._head) for change in changes)

    def judge(self, task: CombinedTask, merge_commit: str | None, last_tip: str | None) -> TaskVerdict:
        """Judge a task of a request that is over.

        `merge_commit` is GitHub's, if that has merged our last commit. `last_tip` was last seen on its branch.
        """
        change = self._find_change(task)
        lacking = change.list_lacking_files(self._head) if change else []
        if change is None or not lacking:
            return TaskVerdict(merge_commit or self._head)
        # Its lines may have been edited since they arrived.
        if merge_commit:
            has_arrived = not change.list_lacking_files(merge_commit, is_its_merge=True)
            return TaskVerdict(merge_commit if has_arrived else None, tuple(lacking))
        if last_tip and change.list_lacking_files(last_tip):
            return TaskVerdict(None, tuple(lacking))  # a rebase brings both its commit and the one that takes it out
        earlier = self._list_commits_to_files(change, lacking)
        arrival = next((commit for commit in earlier if not change.list_lacking_files(commit)), None)
        return TaskVerdict(arrival, tuple(lacking))

    def _find_change(self, task: CombinedTask) -> SentChange | None:
        """Return what a task has put into the request, or None if it had no work."""
        request = self._request
        trailer = f"--grep=^{landed.SQUASH_TRAILER}{task.head}$"
        own = runner.read_git(self._folder, "rev-list", "-n1", "--first-parent", trailer, request.commit, "--")
        if own:
            return SentChange(self._folder, f"{own}^", own, request.commit)
        if not task.commits:
            return None
        # It has no commit there if an earlier task has made the same change.
        fork = runner.read_git(self._folder, "merge-base", task.head, request.commit)
        return SentChange(self._folder, fork, task.head, request.commit)

    def _list_commits_to_files(self, change: SentChange, paths: list[str]) -> list[str]:
        since = f"{change.before}..{self._head}"
        args = ("--literal-pathspecs", "rev-list", "--first-parent", "--reverse", since, "--", *paths)
        return runner.read_git(self._folder, *args).split()[:_MAX_EARLIER_COMMITS]
