"""Follows the pull requests of this machine's agents, and publishes them as `Fleet.pull_requests`.

GitHub is queried once a minute for each repository in which an agent has an open pull request. Other
repositories are queried only when a branch has a newly pushed commit, or an agent's answer mentions a pull request.
Polling runs no git commands. Results are cached in a file. Other processes write that file too, so it is reread when it
changes.
"""

import asyncio
import re
from collections.abc import Callable
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.features import add_service
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.events import Turn
from sot_tui.git import gh
from sot_tui.git.pulls import matching, tracking
from sot_tui.git.pulls.cache import CachedRepositoryPullRequests, PullRequestCacheContents
from sot_tui.git.pulls.values import CLOSED
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.git.changes import GitSnapshot
lazy from sot_tui.git.checkout import Checkout

CHECK_SECS = 2.0
"""How often to check whether the cache has changed or a request is due."""
_THREADS = 4
_MENTIONS_PULL_REQUEST = re.compile(r"(?i:pull request)|/pull/\d|\bPR\b")
"""A mention of a pull request, such as `Opened PR 12` or `/pull/12`."""


class PullRequestPoller:
    """Polls GitHub for the state of the agents' pull requests. In a read-only engine it only reads the cache."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._git_status = core.get(GitStatusService)
        self._tracker = tracking.PullRequestTracker(core.home, core.environ)
        self._pool = GrowingThreadPool("pulls", _THREADS)
        self._wake = asyncio.Event()
        self._publishing = asyncio.Lock()
        self._contents = PullRequestCacheContents({}, {})
        self._file_version: object = None
        self._has_gh = False
        self._to_examine: dict[str, Checkout] = {}
        """The folders whose git status has just been read."""
        self._to_look_up: dict[str, Checkout] = {}
        """The folders whose branch is on a remote, but has no known pull request."""
        self._looked_up: dict[str, object] = {}
        """For each folder, what caused its last lookup, so that the same cause is not followed twice."""
        self._mentioned_at: dict[str, float] = {}
        """By folder, when an agent's answer last mentioned a pull request."""

    @property
    def contents(self) -> PullRequestCacheContents:
        """The cache as it was last published."""
        return self._contents

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Follow pull requests until cancelled."""
        stop_listening = self._git_status.subscribe_to_snapshots(self._queue_pull_request_lookup)
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._look_up_mentioned_pull_requests())
                request: asyncio.Task[None] | None = None
                while True:
                    self._wake.clear()
                    if not self._has_gh and (self._to_examine or self._core.fleet.pull_requests):
                        self._has_gh = await self._pool.run(gh.is_gh_installed)
                    await self._match_folders_to_pull_requests()
                    await self.publish_cached_statuses()
                    if request is None or request.done():
                        git_dir = self._find_clone_due_for_poll()
                        if git_dir:
                            request = group.create_task(self._poll_pull_requests_of_clone(git_dir))
                    mark_healthy()
                    await wait_for_next_poll(CHECK_SECS, self._wake)
        finally:
            stop_listening()
            self._pool.close()

    async def publish_cached_statuses(self) -> None:
        """Read the pull request cache if its file has changed, and publish its contents to the dashboards."""
        cache = self._tracker.cache
        async with self._publishing:
            version = await self._pool.run(cache.fingerprint)
            if version != self._file_version:
                self._contents = await self._pool.run(cache.read)
                self._file_version = version
                self._core.update_fleet(pull_requests=self._contents.get_pull_request_status_by_folder())

    def _queue_pull_request_lookup(self, folder: str, snapshot: GitSnapshot) -> None:
        if self._core.fleet.is_host and snapshot.work_tree.top:
            self._to_examine[folder] = snapshot.work_tree
            self._wake.set()

    async def _match_folders_to_pull_requests(self) -> None:
        """Match each folder whose git status was just read to a cached pull request.

        If its branch was pushed but has no known pull request, queue a lookup on GitHub.
        """
        if not self._has_gh:
            self._to_examine.clear()
        while self._to_examine:
            folder, checkout = self._to_examine.popitem()
            pushes = await self._pool.run(self._get_branch_fingerprint_for_pr_lookup, folder, checkout)
            cause = (checkout.branch, pushes, self._mentioned_at.get(folder))
            if not pushes:
                self._to_look_up.pop(folder, None)
            elif self._looked_up.get(folder) != cause:
                self._to_look_up[folder] = checkout
                self._looked_up[folder] = cause

    def _get_branch_fingerprint_for_pr_lookup(self, folder: str, checkout: Checkout) -> str:
        """Return a fingerprint of a branch's pushed state if its pull request must be looked up on GitHub, else "".

        No lookup is needed if the branch was never pushed, or its pull request is known and not closed. As a side
        effect, the folder is linked to its cached pull request.
        """
        pull = self._tracker.link_folder_to_pull_request(folder, checkout).pull
        if pull and pull.state != CLOSED:
            return ""
        return matching.fingerprint_pushed_state_of_branch(checkout)

    async def _look_up_mentioned_pull_requests(self) -> None:
        """Ask again after an answer that mentions a pull request, because the agent may have just opened one."""
        with self._core.turns.listen(Turn.STIRRED) as events:  # an answer can be logged after its turn's end
            while True:
                event = await events.get()
                session = event.agent.session
                folder = event.agent.work_folder
                if session and _MENTIONS_PULL_REQUEST.search(session.answer):
                    self._mentioned_at[folder] = max(session.finished, self._mentioned_at.get(folder, 0.0))

    def _find_clone_due_for_poll(self) -> str:
        """Return the git folder of the clone whose GitHub poll is most overdue, or "" if none is due."""
        fleet = self._core.fleet
        contents = self._contents
        now = self._core.home.clock.now()
        followed = {folder for folder, status in fleet.pull_requests.items() if status.pull and status.pull.is_open}
        if not fleet.is_host or not (followed or self._to_look_up) or not self._has_gh:
            return ""
        folders = {agent.work_folder for agent in get_roster(fleet) if agent.is_local}
        self._to_look_up = {folder: checkout for folder, checkout in self._to_look_up.items() if folder in folders}
        # A clone is polled for an open pull request of a listed agent, for an open combined request, and for a pushed
        # branch whose pull request is not known yet.
        wanted = {contents.links[folder].git_dir for folder in followed & folders & contents.links.keys()}
        wanted |= {
            git_dir
            for git_dir, request in contents.list_combined_requests()
            if any(task.agent_folder in followed for task in request.tasks)
        }
        wanted = {key for key in wanted if key in contents.repositories and contents.repositories[key].address.host}
        wanted |= {checkout.common for checkout in self._to_look_up.values()}
        cached = {git_dir: contents.repositories.get(git_dir, CachedRepositoryPullRequests()) for git_dir in wanted}
        due = (key for key in wanted if not tracking.seconds_until_next_poll(contents, cached[key].address, now))
        return min(due, key=lambda git_dir: cached[git_dir].polled_at, default="")

    async def _poll_pull_requests_of_clone(self, git_dir: str) -> None:
        unlinked = {folder: checkout for folder, checkout in self._to_look_up.items() if checkout.common == git_dir}
        was_asked = True
        with suppress(SotError, OSError):  # the clone is not on GitHub, or the cache cannot be written
            was_asked = await self._pool.run(self._poll_and_match_pull_requests, git_dir, unlinked)
        await self.publish_cached_statuses()
        cached = self._contents.repositories.get(git_dir)
        if not was_asked:
            return
        for folder in unlinked:
            self._to_look_up.pop(folder, None)
            if cached and cached.error and cached.fetched_at < cached.polled_at:
                self._looked_up.pop(folder, None)  # try again after the agent's next turn

    def _poll_and_match_pull_requests(self, git_dir: str, unlinked: dict[str, Checkout]) -> bool:
        """Poll a repository and link the `unlinked` folders to its pull requests. Return whether GitHub was asked."""
        was_asked = self._tracker.poll_repository(git_dir, unlinked.values())
        if was_asked:
            for folder, checkout in unlinked.items():
                self._tracker.link_folder_to_pull_request(folder, checkout)
        return was_asked


async def _track_pull_requests(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    await core.get(MessageFolderScanner).first_scan_done.wait()
    await core.get(PullRequestPoller).run(mark_healthy)


add_service("pull requests", _track_pull_requests, writes=False, only_if=lambda core: core.options.reads_git)
