"""Looks once a minute whether each combined pull request has landed, and at once when GitHub says that it has ended.

The merge worker fetches and cleans up (`git/pulls/combined/following.py`), so stopping the engine interrupts neither.
"""

from collections.abc import Callable

from sot_tui.base.errors import SotError
from sot_tui.engine.client import EventTopic
from sot_tui.engine.features import add_service
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.worker_jobs import FollowRequest
from sot_tui.engine.pulls.polling import CHECK_SECS, PullRequestPoller
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.git.pulls.tracking import POLL_INTERVAL_S
from sot_tui.git.pulls.values import OPEN, CombinedRequest, RequestEnd
lazy from sot_tui.engine.core import EngineCore


class CombinedRequestFollower:
    """Has the merge worker look at each open combined pull request (one that offers several tasks) in turn."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._poller = core.get(PullRequestPoller)
        self._queue = core.get(MergeQueue)
        self._last_looks: dict[str, tuple[float, str]] = {}
        """When each request's branch was last looked at, and what GitHub said about it then."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        while True:
            contents = self._poller.contents
            for common, request in contents.list_combined_requests():
                pull = contents.get_pull(common, request.number)
                if self._take_turn(request, pull.state if pull else OPEN):
                    await self._follow(common, request)
            mark_healthy()
            await wait_for_next_poll(CHECK_SECS)

    def _take_turn(self, request: CombinedRequest, state: str) -> bool:
        """Return whether a look at the request is due, and if so count it as taken."""
        now = self._core.home.clock.now()
        looked_at, earlier_state = self._last_looks.get(request.branch, (0.0, state))
        is_due = state != earlier_state or abs(now - looked_at) >= POLL_INTERVAL_S
        if not is_due or self._queue.has_pending_merge(request.repository):
            return False
        self._last_looks[request.branch] = (now, state)
        return True

    async def _follow(self, common: str, request: CombinedRequest) -> None:
        core = self._core
        workers = self._queue.workers
        # No agent may be ended before it is known which ones are working.
        await core.get(create_session_watcher).rescan_and_wait()
        job = FollowRequest(common, request)
        try:
            ends = await workers.run(tuple[RequestEnd, ...], await workers.read_environment(0), job)
        except SotError as error:
            text = f"in {request.repository}: the pull request from {request.branch} was not looked at: {error.message}"
            core.log_event(EventTopic.MERGE, text, succeeded=False)
            return
        for end in ends:
            core.log_event(EventTopic.MERGE, f"in {request.repository}: {end.summary}", end.has_landed)
            await publish_request_end(core, end)


async def publish_request_end(core: EngineCore, end: RequestEnd) -> None:
    for folder in end.messages:
        core.get(GitStatusService).request_refresh(folder)
    await core.get(MergeQueue).record_request_end(end)
    await core.get(PullRequestPoller).publish_cached_statuses()


async def _follow_combined_requests(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    await core.get(TerminalServices).checked.wait()
    await CombinedRequestFollower(core).run(mark_healthy)


add_service("combined pull requests", _follow_combined_requests, only_if=lambda core: core.options.reads_git)
