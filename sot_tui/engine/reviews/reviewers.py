"""Runs the reviews that the user requests from an agent, and saves their findings as draft comments.

Requests are stored by work folder. So one can be made before its agent exists, and a restart begins it again.
"""

import asyncio
import os
import shutil
from collections.abc import Callable, Mapping
from functools import partial

from sot_tui.agents.reviewers import REVIEWERS, choose_reviewer
from sot_tui.agents.sessions.session import REVIEW_COPIES
from sot_tui.agents.transcripts.reading.entries import PROMPT
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import EventTopic
from sot_tui.engine.features import add_service
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerLauncher
from sot_tui.engine.reviews import reviewer_start
from sot_tui.engine.reviews.service import ReviewService
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.engine.terminals.conversation_excerpts import read_agent_conversation
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status import reviews
from sot_tui.fleet.status.reviews import AFTER_CHECK, DONE, FAILED, NO_REVIEW, RUNNING, AgentReview
from sot_tui.git.checks.results import CheckState
from sot_tui.git.reviews.comments import format_findings
from sot_tui.git.reviews.reviewer_run import ReviewResult, ReviewTask
from sot_tui.git.reviews.store import ReviewStore
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.proposals import Proposal

MAX_RUNNING = 3
MAX_TASK_CHARS = 40_000
SCAN_SECS = 1.0
_LOAD_SECS = 10.0


class ReviewerService:
    """Keeps one review for each work folder, runs those that are due, and publishes them as `Fleet.reviews`.

    The *author* is the agent whose work is reviewed. The public methods raise RefusedError.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._comments = core.get(ReviewService)
        self._in_thread = core.pool.run
        self._workers = WorkerLauncher(core, "sot_tui.engine.git.reviewer_worker")
        self._jobs = JobRunner(MAX_RUNNING)
        self._scratch = f"{paths.tui_state_folder(core.environ)}/{REVIEW_COPIES}"
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._environments: dict[str, Mapping[str, str]] = {}
        """The environment of each request's sender, by folder. It is never stored, since it may hold secrets."""
        self._loaded = asyncio.Event()
        self._changed = asyncio.Event()
        self._lock = asyncio.Lock()

    async def request(
        self,
        folder: str,
        reviewer: str = "",
        *,
        after_check: bool = False,
        caller_pid: int = 0,
        proposal: Proposal | None = None,
    ) -> AgentReview:
        """Review a folder's work now, or once its check has passed. The default reviewer is not the work's author."""
        folder = await self._resolve_folder(folder)
        if reviewer and reviewer not in REVIEWERS:
            raise RefusedError(f"the reviewer must be {' or '.join(REVIEWERS)}")
        await self._wait_until_loaded()
        environ = await self._workers.read_environment(caller_pid)
        chosen = await self._choose_reviewer(folder, reviewer, environ)
        await self._comments.load_review(folder)  # ends the review of an earlier worktree at this path
        if after_check:
            await self._core.get(CheckStore).request_checks(folder)
        async with self._lock:
            earlier = self._get(folder)
            if earlier.state == RUNNING:
                raise RefusedError(f"{earlier.reviewer_name} is already reviewing this work")
            store = ReviewStore(self._core.environ, folder)
            review = AgentReview(
                id=os.urandom(8).hex(),
                state=AFTER_CHECK if after_check else RUNNING,
                reviewer=reviewer if after_check else chosen,
                open_findings=await self._in_thread(store.count_open_findings),
                worktree=await self._in_thread(lambda: store.read_worktree_id() or ""),
            )
            if proposal:
                review = review.replace(id=proposal.id, asker=proposal.address, focus=proposal.text)
            await self._save(folder, review)
            self._environments[folder] = environ if caller_pid or not after_check else {}  # else the author's is used
        return review

    async def cancel(self, folder: str) -> bool:
        """Stop or withdraw a folder's review, and return whether there was one. Earlier findings stay."""
        folder = await self._resolve_folder(folder)
        await self._wait_until_loaded()
        async with self._lock:
            review = self._get(folder)
            if review.is_pending:
                await self._withdraw(folder, review.replace(state="") if review.open_findings else None)
            return review.is_pending

    async def describe_outcome(self, proposal: Proposal) -> str | None:
        """Return the message for an agent that has proposed a review, or None if it is not due."""
        if proposal.is_open:
            return None
        if proposal.is_declined:
            return "Your user has declined the review. Do not ask for it again."
        await self._wait_until_loaded()
        folder, review = self._find_proposed_review(proposal)
        if review.is_pending:
            return None
        if review.state == FAILED:  # the error may be the reviewer's own text
            return f"The review failed, so your changes were not reviewed. Tell your user:\n{_quote(review.error)}"
        if review.state != DONE:
            return "The review was stopped, so your changes were not reviewed."
        stored = await self._comments.load_review(folder)
        findings = format_findings([comment for comment in stored.comments if comment.is_undecided])
        if not findings:
            return f"{review.describe()}."
        return f"{review.describe()}.\n{_quote(findings)}"

    async def drop_delivered_findings(self, proposal: Proposal) -> None:
        """Forget a review whose findings the agent has got as a message, so that they do not also wait for the user."""
        folder, review = self._find_proposed_review(proposal)
        if review.state == DONE:
            await self._comments.update_review(folder, lambda store: store.replace_findings(()))
            async with self._lock:
                if self._get(folder).id == review.id:  # its line would otherwise read "no findings"
                    await self._save(folder, None)

    def _find_proposed_review(self, proposal: Proposal) -> tuple[str, AgentReview]:
        by_folder = self._core.fleet.reviews.items()
        return next(((folder, review) for folder, review in by_folder if review.id == proposal.id), ("", NO_REVIEW))

    async def recount_findings(self, folder: str) -> None:
        async with self._lock:
            review = self._core.fleet.reviews.get(folder)
            if review:
                count = await self._in_thread(ReviewStore(self._core.environ, folder).count_open_findings)
                await self._save(folder, review.replace(open_findings=count))

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Start the reviews that are due, until cancelled."""
        core = self._core
        core.update_fleet(reviews=await self._in_thread(reviews.REVIEW_FILE.load, core.home.disk, core.environ))
        if core.fleet.reviews:  # a power failure leaves copies behind
            await self._in_thread(shutil.rmtree, self._scratch, ignore_errors=True)
        stop_listening = core.subscribe_to_changes(lambda: self._changed.set() if core.fleet.reviews else None)
        try:
            self._loaded.set()
            while True:
                self._changed.clear()
                if core.fleet.reviews:
                    await self._start_due_reviews()
                    await asyncio.sleep(SCAN_SECS)
                mark_healthy()
                await self._changed.wait()
        finally:
            self._loaded.clear()
            stop_listening()
            self._tasks.clear()
            self._jobs.cancel_all()
            await self._jobs.wait_for_all()

    async def _start_due_reviews(self) -> None:
        await self._core.get(TerminalServices).wait_for_rows()
        async with self._lock:
            await self._forget_removed_worktrees()
            for folder, review in self._core.fleet.reviews.items():
                if review.state == AFTER_CHECK and self._has_check_passed(folder):
                    await self._save(folder, review.replace(state=RUNNING))
                if self._get(folder).state == RUNNING and review.id not in self._jobs:
                    self._tasks[folder] = self._jobs.submit(review.id, partial(self._review, folder))

    def _has_check_passed(self, folder: str) -> bool:
        agent = self._find_author(folder)
        check = get_current_check(agent, self._core.home.clock.now()) if agent else None
        return check is not None and check.state is CheckState.PASSED

    async def _forget_removed_worktrees(self) -> None:
        known = self._core.fleet.reviews
        environ = self._core.environ
        ids = await self._in_thread(lambda: [ReviewStore(environ, folder).read_worktree_id() for folder in known])
        for (folder, review), current in zip(known.items(), ids, strict=True):
            if current is None or current == review.worktree:
                continue
            # The worktree is gone, or another has taken its path. A review that knows none yet adopts the new one.
            if review.worktree:
                await self._withdraw(folder, None)
            else:
                await self._save(folder, review.replace(worktree=current))

    # -- one review ----------------------------------------------------------------------------------------------------

    async def _review(self, folder: str) -> None:
        """Run a folder's review, store its findings as draft comments, and tell the user how it ended."""
        try:
            result = await self._run_worker(folder)
        except (SotError, OSError) as error:
            result = ReviewResult(error=describe_error(error))
        async with self._lock:
            self._tasks.pop(folder, None)
            review = self._get(folder).replace(state=FAILED, error=result.error, version=result.version)
            review = review.replace(failed_at=self._core.home.clock.now())
            try:
                if not result.error:
                    await self._comments.update_review(folder, lambda store: store.replace_findings(result.comments))
                    count = await self._in_thread(ReviewStore(self._core.environ, folder).count_open_findings)
                    findings = sum(bool(comment.severity) for comment in result.comments)
                    review = review.replace(state=DONE, failed_at=0.0, findings=findings, open_findings=count)
                await self._save(folder, review)
            except RefusedError as refused:  # it must stop counting as running, or it would be paid for again
                review = review.replace(state=FAILED, error=refused.message)
                self._core.update_fleet(reviews={**self._core.fleet.reviews, folder: review})
        agent = self._find_author(folder)
        name = labels.display_name(self._core.fleet, agent) if agent else os.path.basename(folder)
        self._core.log_event(EventTopic.NOTICE, f"{name}: {review.describe()}", succeeded=not review.error)

    async def _run_worker(self, folder: str) -> ReviewResult:
        """Choose the reviewer and its environment, and run it in a worker process with the author's prompts."""
        rows = await self._core.get(TerminalServices).wait_for_rows()
        agent = self._find_author(folder)
        row = rows.find_terminal(agent.row.id) if agent and agent.row else None
        author_env = await rows.require_environment(row.id) if row and agent and row.agent == agent.kind else {}
        if not author_env and agent and agent.session and agent.session.pid:
            author_env = await self._workers.read_environment(agent.session.pid)
        sender_env = self._environments.pop(folder, None) or author_env or await self._workers.read_environment(0)
        reviewer = await self._choose_reviewer(folder, self._get(folder).reviewer, sender_env)
        async with self._lock:
            await self._save(folder, self._get(folder).replace(reviewer=reviewer))
        first_task = row.task if row else ""
        prompts = await self._in_thread(self._read_prompts, agent, first_task) if agent else ""
        task = ReviewTask(folder, reviewer, "", prompts, f"{self._scratch}/{os.urandom(8).hex()}")
        task = task.replace(focus=self._get(folder).focus)
        plan = partial(reviewer_start.plan_start, self._core.home, task, agent, row, author_env, sender_env)
        task, environ = await self._in_thread(plan)
        return await self._workers.run(ReviewResult, environ, task, ping=lambda _: asyncio.sleep(0))

    def _read_prompts(self, agent: AgentView, task: str) -> str:
        """Return what the user has asked the agent to do. Its answers are left out, so that they sway no reviewer."""
        excerpt = read_agent_conversation(self._core, agent, {PROMPT}, MAX_TASK_CHARS)
        original = "" if task in excerpt.first_prompt else task[:MAX_TASK_CHARS]
        prompts = (original, excerpt.first_prompt, *(entry.text for entry in excerpt.newest))
        return "\n\nThen the user wrote:\n\n".join(filter(None, prompts))

    async def _choose_reviewer(self, folder: str, wanted: str, environ: Mapping[str, str]) -> str:
        agent = self._find_author(folder)
        author = agent.kind if agent else ""
        return await self._in_thread(choose_reviewer, self._core.home.disk, environ, wanted, author=author)

    async def _resolve_folder(self, folder: str) -> str:
        """Return a folder as its agent names it, or as a future agent will."""
        if not os.path.isabs(folder) or "\0" in folder:
            raise RefusedError("a review's folder must be an absolute path")
        return folder if self._find_author(folder) else await self._in_thread(os.path.realpath, folder)

    def _find_author(self, folder: str) -> AgentView | None:
        """Return the agent that works in a folder. Of several, its review's asker wins, then one with a session."""
        asker = self._get(folder).asker

        def rank(agent: AgentView) -> tuple[bool, ...]:
            return agent.is_registered and agent.address == asker, bool(agent.session), bool(agent.kind)

        agents = (agent for agent in get_roster(self._core.fleet) if agent.is_local and agent.work_folder == folder)
        return max(agents, key=rank, default=None)

    # -- storage. Changes are made under the lock ----------------------------------------------------------------------

    async def _wait_until_loaded(self) -> None:
        if not await wait_for_event(self._loaded, _LOAD_SECS):
            raise RefusedError("reviews are not available; sot-tui doctor says why")

    def _get(self, folder: str) -> AgentReview:
        return self._core.fleet.reviews.get(folder, NO_REVIEW)

    async def _withdraw(self, folder: str, remainder: AgentReview | None) -> None:
        await self._save(folder, remainder)
        self._environments.pop(folder, None)
        task = self._tasks.pop(folder, None)
        if task:
            task.cancel()

    async def _save(self, folder: str, review: AgentReview | None) -> None:
        core = self._core
        if core.fleet.reviews.get(folder) == review:
            return
        updated = {key: value for key, value in {**core.fleet.reviews, folder: review}.items() if value}
        try:
            await self._in_thread(reviews.REVIEW_FILE.write, core.home.disk, core.environ, updated)
        except OSError as error:
            raise RefusedError(f"the review could not be saved: {error.strerror}") from error
        core.update_fleet(reviews=updated)


def _quote(text: str) -> str:
    return "\n".join(f"> {line}".rstrip() for line in text.splitlines())


add_service("reviewers", lambda core, healthy: core.get(ReviewerService).run(healthy))
