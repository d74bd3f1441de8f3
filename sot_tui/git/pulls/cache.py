"""The cache file of fetched pull requests, shared by all processes. It also stores when each repository was queried.

The combined pull requests that are under way are here too, on whatever forge.
"""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from msgspec.structs import asdict, astuple

from sot_tui.base import paths
from sot_tui.base.json_file import DamagedFileError, JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.records import Record
from sot_tui.git.pulls.values import (
    CLOSED,
    CombinedRequest,
    CombinedRequestPart,
    GitHubRepository,
    PullRequest,
    PullRequestStatus,
    ReturnedTask,
)
lazy from sot_tui.comm.home import CommHome

EXPIRY_S = 30 * 86400
"""A repository is forgotten when nothing has been asked about it for this long."""


class CachedRepositoryPullRequests(Record):
    """The known pull requests of one local clone, newest first."""

    address: GitHubRepository = GitHubRepository()
    polled_at: float = 0.0
    """When the last automatic request was sent. Requests for a user's action do not count."""
    fetched_at: float = 0.0
    error: str = ""
    """Why the last request failed or was incomplete."""
    pulls: tuple[PullRequest, ...] = ()
    allowance_left: float = 1.0
    """The share of the user's hourly points that was left at the last answer."""
    combined: tuple[CombinedRequest, ...] = ()
    returned: tuple[ReturnedTask, ...] = ()


class FolderPullRequestLink(Record):
    """Records which pull request belongs to an agent's folder, so that readers need not run git."""

    git_dir: str = ""
    """The git folder that the clone's worktrees share."""
    number: int = 0
    """0 if the branch has been pushed but no pull request is known."""
    head: str = ""


class PullRequestCacheContents(Record):
    """The contents of the pull request cache.

    `repositories` is keyed by git folder. `links` maps each agent's folder to its pull request.
    """

    repositories: dict[str, CachedRepositoryPullRequests]
    links: dict[str, FolderPullRequestLink]

    def get_pull_request_status_by_folder(self) -> dict[str, PullRequestStatus]:
        """Return the status of each agent folder that has a pull request or a fetch error.

        The pull requests' commit lists are left out, because they are long.
        """
        statuses = {
            task.agent_folder: PullRequestStatus(returned=task)
            for cached in self.repositories.values()
            for task in cached.returned
        }
        for folder, link in self.links.items():
            cached = self.repositories.get(link.git_dir, CachedRepositoryPullRequests())
            pull = next((pull.replace(commits=()) for pull in cached.pulls if pull.number == link.number), None)
            if pull or cached.error:
                statuses[folder] = PullRequestStatus(pull, link.head, cached.fetched_at, cached.error)
        for git_dir, request in self.list_combined_requests():
            statuses |= self._get_statuses_of_parts(git_dir, request)
        return statuses

    def _get_statuses_of_parts(self, git_dir: str, request: CombinedRequest) -> dict[str, PullRequestStatus]:
        """Return a status for each task of a combined request, by its agent's folder. A closed request gives none."""
        cached = self.repositories[git_dir]
        pull = self.get_pull(git_dir, request.number)
        if pull and pull.state == CLOSED:
            return {}
        error = cached.error if pull else ""
        if request.error:
            error = f"{request.upstream_name} could not be fetched: {request.error}"
        statuses = {}
        for position, task in enumerate(request.tasks):
            # One failed check is one need, so only the first task carries the feedback.
            shown = None
            if pull:
                shown = pull.replace(commits=(), feedback=() if position else pull.feedback)
            part = CombinedRequestPart(request.branch, request.url, task.head, request.sent_at, position, task.turn)
            statuses[task.agent_folder] = PullRequestStatus(shown, request.commit, cached.fetched_at, error, part)
        return statuses

    def get_pull(self, git_dir: str, number: int) -> PullRequest | None:
        cached = self.repositories.get(git_dir, CachedRepositoryPullRequests())
        return next((pull for pull in cached.pulls if pull.number == number), None)

    def list_combined_requests(self) -> list[tuple[str, CombinedRequest]]:
        """Return each combined request that is under way, as (the git folder of its clone, the request)."""
        return [(git_dir, request) for git_dir, cached in self.repositories.items() for request in cached.combined]

    def find_combined_request(self, folder: str) -> CombinedRequest | None:
        """Return the combined request that holds the work of a worktree, or of the agent in `folder`."""
        for _, request in self.list_combined_requests():
            if any(folder in {task.folder, task.agent_folder} for task in request.tasks):
                return request
        return None

    def list_followed_numbers(self, git_dir: str) -> set[int]:
        """Return the numbers of a clone's pull requests that hold the work of an agent."""
        combined = self.repositories.get(git_dir, CachedRepositoryPullRequests()).combined
        linked = {link.number for link in self.links.values() if link.git_dir == git_dir}
        return linked | {request.number for request in combined}


class PullRequestCache:
    """Reads and edits `tui/pull-requests.json`."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self._clock = home.clock
        self._file = JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/pull-requests.json")

    def read(self) -> PullRequestCacheContents:
        """Return everything that is cached. A file that is damaged or cannot be read counts as empty."""
        try:
            return self._read_unless_unreadable()
        except OSError:
            return PullRequestCacheContents({}, {})

    def _read_unless_unreadable(self) -> PullRequestCacheContents:
        """Like `read`, but raises OSError if the file may be intact. Its combined requests cannot be fetched again."""
        try:
            return self._file.read(_parse_pull_request_cache)
        except FileNotFoundError, DamagedFileError:
            return PullRequestCacheContents({}, {})

    def fingerprint(self) -> tuple[int, ...] | None:
        return self._file.disk.fingerprint(self._file.path)

    @contextmanager
    def edit_under_lock(self) -> Iterator[PullRequestCacheContents]:
        """Lock the file and yield its contents, then write them back if they were changed. Raises OSError."""
        with self._file.hold_lock():
            before = self._read_unless_unreadable()
            contents = PullRequestCacheContents(dict(before.repositories), dict(before.links))
            yield contents
            if contents != before:
                self._write_without_expired(contents)

    def mark_feedback_handled(self, folder: str, feedback_ids: tuple[str, ...]) -> None:
        """Record that the user has dismissed this pull request feedback, or sent it to the agent. Raises OSError."""
        with self.edit_under_lock() as contents:
            link = contents.links.get(folder)
            for git_dir, request in contents.list_combined_requests():
                if any(task.agent_folder == folder for task in request.tasks):
                    link = FolderPullRequestLink(git_dir, request.number)
            cached = contents.repositories.get(link.git_dir) if link else None
            if link is None or cached is None:
                return
            pulls = (_mark_handled(pull, feedback_ids) if pull.number == link.number else pull for pull in cached.pulls)
            contents.repositories[link.git_dir] = cached.replace(pulls=tuple(pulls))

    def store_combined_request(
        self, git_dir: str, request: CombinedRequest, project: GitHubRepository | None, new: PullRequest | None = None
    ) -> None:
        """Add or replace a request that was just pushed. `new` is what gh has opened for it. Raises OSError."""
        with self.edit_under_lock() as contents:
            cached = contents.repositories.get(git_dir, CachedRepositoryPullRequests())
            others = (other for other in cached.combined if other.branch != request.branch)
            cached = cached.replace(combined=(*others, request), address=project or cached.address)
            if new:
                pulls = (pull for pull in cached.pulls if pull.number != new.number)
                cached = cached.replace(pulls=(new, *pulls), fetched_at=self._clock.now())
            contents.repositories[git_dir] = cached

    def record_fetch_error(self, git_dir: str, branch: str, error: str) -> None:
        """Store why a combined request's upstream could not be fetched, or "". Raises OSError."""
        with self.edit_under_lock() as contents:
            cached = contents.repositories.get(git_dir)
            if cached:
                combined = (item.replace(error=error) if item.branch == branch else item for item in cached.combined)
                contents.repositories[git_dir] = cached.replace(combined=tuple(combined))

    def forget_combined_request(self, git_dir: str, branch: str, returned: Sequence[ReturnedTask] = ()) -> None:
        """Stop following a combined request, and record which of its tasks return to the user. Raises OSError."""
        with self.edit_under_lock() as contents:
            cached = contents.repositories.get(git_dir)
            if cached:
                combined = (request for request in cached.combined if request.branch != branch)
                earlier = (task for task in cached.returned if os.path.isdir(task.folder))
                cached = cached.replace(combined=tuple(combined), returned=(*earlier, *returned))
                contents.repositories[git_dir] = cached

    def forget_returned_tasks(self, git_dir: str, folders: Collection[str]) -> None:
        """Record that these tasks have been landed or sent again. Raises OSError."""
        if not self.read().repositories.get(git_dir, CachedRepositoryPullRequests()).returned:
            return
        with self.edit_under_lock() as contents:
            cached = contents.repositories.get(git_dir, CachedRepositoryPullRequests())
            others = tuple(task for task in cached.returned if task.folder not in folders)
            contents.repositories[git_dir] = cached.replace(returned=others)

    def _write_without_expired(self, contents: PullRequestCacheContents) -> None:
        now = self._clock.now()
        repositories = {
            git_dir: encode_value(cached) | {"address": astuple(cached.address)}
            for git_dir, cached in contents.repositories.items()
            # A repository that was never queried has no time yet, and is kept.
            if cached.combined or cached.returned or now - (max(cached.polled_at, cached.fetched_at) or now) < EXPIRY_S
        }
        links = {folder: encode_value(link) for folder, link in contents.links.items() if os.path.isdir(folder)}
        self._file.write({"repositories": repositories, "links": links}, _parse_pull_request_cache)


def _mark_handled(pull: PullRequest, feedback_ids: tuple[str, ...]) -> PullRequest:
    """Add to a pull request's handled feedback, and forget the ids that are no longer among its feedback."""
    handled = feedback_ids + pull.handled
    return pull.replace(handled=tuple(item for item in pull.feedback if item in handled))


def _parse_pull_request_cache(fields: dict[str, Any]) -> PullRequestCacheContents:
    # The file stores an address as a list, but the decoder expects an object.
    for cached in fields["repositories"].values():
        cached["address"] = asdict(GitHubRepository(*cached["address"]))
    return decode_stored(PullRequestCacheContents, fields)
