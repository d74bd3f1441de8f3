"""The cache file of fetched pull requests, shared by all processes. It also stores when each repository was queried.

Earlier versions used `pulls.json`. That file is read until the new one has been written, and is never changed.
"""

from __future__ import annotations

import os
from contextlib import contextmanager

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.github.values import GitHubRepository, PullRequest, PullRequestStatus

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from typing import Any

    from sot_tui.comm.home import CommHome

EXPIRY_S = 30 * 86400
"""A repository is forgotten when nothing has been asked about it for this long."""


class CachedRepositoryPullRequests(NamedTuple):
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


class FolderPullRequestLink(NamedTuple):
    """Records which pull request belongs to an agent's folder, so that readers need not run git."""

    git_dir: str = ""
    """The git folder that the clone's worktrees share."""
    number: int = 0
    """0 if the branch has been pushed but no pull request is known."""
    head: str = ""


class PullRequestCacheContents(NamedTuple):
    """The contents of the pull request cache.

    `repositories` is keyed by git folder. `links` maps each agent's folder to its pull request.
    """

    repositories: dict[str, CachedRepositoryPullRequests]
    links: dict[str, FolderPullRequestLink]

    def get_pull_request_status_by_folder(self) -> dict[str, PullRequestStatus]:
        """Return the status of each agent folder that has a pull request or a fetch error.

        The pull requests' commit lists are left out, because they are long.
        """
        statuses = {}
        for folder, link in self.links.items():
            cached = self.repositories.get(link.git_dir, CachedRepositoryPullRequests())
            pull = next((pull._replace(commits=()) for pull in cached.pulls if pull.number == link.number), None)
            if pull or cached.error:
                statuses[folder] = PullRequestStatus(pull, link.head, cached.fetched_at, cached.error)
        return statuses


class PullRequestCache:
    """Reads and edits `tui/pull-requests.json`."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        folder = paths.tui_state_folder(environ)
        self._clock = home.clock
        self._file = JsonFile(home.disk, f"{folder}/pull-requests.json")
        self._legacy_file = JsonFile(home.disk, f"{folder}/pulls.json")

    def read(self) -> PullRequestCacheContents:
        """Return everything that is cached. A damaged file counts as empty."""
        contents = self._file.read_or_default(_parse_pull_request_cache, None)
        if contents is None:
            return self._legacy_file.read_or_default(_parse_legacy_pull_request_cache, PullRequestCacheContents({}, {}))
        return contents

    def fingerprint(self) -> tuple[int, ...] | None:
        return self._file.disk.fingerprint(self._file.path)

    @contextmanager
    def edit_under_lock(self) -> Iterator[PullRequestCacheContents]:
        """Lock the file and yield its contents, then write them back if they were changed. Raises OSError."""
        with self._file.hold_lock():
            before = self.read()
            contents = PullRequestCacheContents(dict(before.repositories), dict(before.links))
            yield contents
            if contents != before:
                self._write_without_expired(contents)

    def mark_feedback_handled(self, folder: str, feedback_ids: tuple[str, ...]) -> None:
        """Record that the user has dismissed this pull request feedback, or sent it to the agent. Raises OSError."""
        with self.edit_under_lock() as contents:
            if (link := contents.links.get(folder)) and (cached := contents.repositories.get(link.git_dir)):
                pulls = (
                    pull._replace(handled=tuple(item for item in pull.feedback if item in feedback_ids + pull.handled))
                    if pull.number == link.number
                    else pull
                    for pull in cached.pulls
                )
                contents.repositories[link.git_dir] = cached._replace(pulls=tuple(pulls))

    def _write_without_expired(self, contents: PullRequestCacheContents) -> None:
        now = self._clock.now()
        repositories = {
            git_dir: encode_value(cached) | {"address": [*cached.address]}
            for git_dir, cached in contents.repositories.items()
            if now - (max(cached.polled_at, cached.fetched_at) or now) < EXPIRY_S
        }
        links = {folder: encode_value(link) for folder, link in contents.links.items() if os.path.isdir(folder)}
        self._file.write({"repositories": repositories, "links": links})


def _parse_pull_request_cache(fields: dict[str, Any]) -> PullRequestCacheContents | None:
    for cached in fields["repositories"].values():
        cached["address"] = GitHubRepository(*cached["address"])._asdict()
    return decode_stored(PullRequestCacheContents, fields)


def _parse_legacy_pull_request_cache(fields: dict[str, Any]) -> PullRequestCacheContents:
    repositories = {}
    for git_dir, (polled_at, fetched_at, error, rows, *_) in fields.items():
        pulls = [dict(zip(PullRequest._fields, row, strict=False)) for row in rows]
        repositories[git_dir] = {"polled_at": polled_at, "fetched_at": fetched_at, "error": error, "pulls": pulls}
    return decode_stored(PullRequestCacheContents, {"repositories": repositories, "links": {}})
