"""The merge queue: lands the merges that were confirmed together in one step, and publishes their progress.

A repository has one landing at a time. A merge is stored before the command that queues it returns. After a restart
every unfinished merge runs again, and looks up its id in the repository's list of merges to see whether it was already
made. This module prompts no agent.

A *job* is one branch's merge, and a *batch* is the jobs that were confirmed together. A job *stays* if it is left out
of its batch's landing, for example because it conflicts.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

from sot_tui.agents.channels.commit_note import send_commit_notes
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.json_values import decode_value
from sot_tui.engine.client import ConfirmedMergeRequest, EventTopic, MarkTurnSeen
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.features import add_service
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerDiedError, WorkerLauncher
from sot_tui.engine.lifecycle.versions import VersionTracker
from sot_tui.engine.merges.store import MergeJob, MergeJobFile
from sot_tui.engine.merges.worker_jobs import LandMerges
from sot_tui.engine.pulls.polling import PullRequestPoller
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.merges import UNDOING, MergeQueueEntry, MergeState, count_pending_merges
from sot_tui.fleet.queries import branch_titles
from sot_tui.fleet.queries.checkout_agents import list_authors
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import mark_present
from sot_tui.git.merges.context import MergeResult, MergeStage
from sot_tui.git.merges.pending.offers import read_offers
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.git.pulls.values import RequestEnd

MAX_FINISHED_MERGES = 50
"""How many finished merges stay listed. Failures that the user has not dealt with are kept in addition."""
CANCELLED = "Cancelled. Nothing was merged"
_COMMIT_STEPS = {
    MergeStage.WAITING.value: "Waiting for other work in this project",
    MergeStage.BUILDING.value: "Preparing the commit",
    MergeStage.LANDING.value: "Committing",
}


def _describe_step(merge: MergeQueueEntry, step: str) -> str:
    return _COMMIT_STEPS.get(step.lower(), step) if merge.is_commit else step


def _describe_cancellation(merge: MergeQueueEntry) -> str:
    return "Cancelled. Nothing was committed" if merge.is_commit else CANCELLED


class MergeQueue:
    """The queue of branch merges that the user has confirmed. `run` carries them out in the background.

    It keeps the pending and the recently finished jobs by id, oldest first. They are saved to `tui/merges.json` and
    published as `Fleet.merges`.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._run_command = CommandContext(core).run_command
        self._in_thread = core.pool.run
        self.workers = WorkerLauncher(core, "sot_tui.engine.merges.worker")
        self._file = MergeJobFile(core.home.disk, core.environ)
        self._jobs: dict[str, MergeJob] = {}
        self._environments: dict[str, Mapping[str, str]] = {}
        """By batch, the environment of the dashboard that queued it. It holds secrets, so it is never stored."""
        self._undo_steps: dict[str, str] = {}
        """What is being done to undo a landing, by its commit."""
        self._is_loaded = False
        self._has_work = asyncio.Event()
        self._saving = asyncio.Lock()

    # -- commands ------------------------------------------------------------------------------------------------------

    async def enqueue_merges(
        self, batch: str, requests: Sequence[ConfirmedMergeRequest], asked_by: str, caller_pid: int
    ) -> None:
        """Store merges at the end of the queue, all or none. Raises SotError.

        The change is made on a copy of the queue, which takes its place only once it is on disk. Repeating a `batch`
        does nothing. The merges run in the environment of the process `caller_pid`.
        """
        await self._load_jobs_once()
        environ = await self.workers.read_environment(caller_pid)
        now = self._core.home.clock.now()
        async with self._saving:
            if any(job.progress.batch == batch for job in self._jobs.values()):
                return  # the same command was sent again
            jobs = dict(self._jobs)
            for number, request in enumerate(requests, 1):
                shown = request.shown
                if {shown.folder, shown.agent_folder} & set(self._core.fleet.shell_landings):
                    raise RefusedError(f"{shown.name} is being merged from the command line")
                for job in [job for job in jobs.values() if job.request.shown.folder == shown.folder]:
                    if job.progress.is_pending and job.progress.is_commit:
                        raise RefusedError(f"Another commit to {shown.branch} is under way")
                    if job.progress.is_pending:
                        text = f"{shown.branch} is already in the merge queue"
                        raise RefusedError(self.name_tasks_in(text, shown.repository))
                    is_on_its_way = job.progress.request_branch or job.progress.is_offered
                    if is_on_its_way or job.progress.state not in {MergeState.MERGED, MergeState.UNDONE}:
                        del jobs[job.id]  # the new attempt replaces one that has not landed
                progress = MergeQueueEntry(
                    f"{batch}-{number}",
                    shown.agent,
                    shown.name,
                    shown.branch,
                    shown.target,
                    shown.repository,
                    batch,
                    since=now,
                    title=self._find_title(shown.agent),
                    is_for_request=bool(shown.request),
                )
                jobs[progress.id] = MergeJob(progress, request, asked_by, now)
            settled = [key for key, job in jobs.items() if not job.progress.is_unresolved]
            for key in settled[:-MAX_FINISHED_MERGES]:
                del jobs[key]
            await self._write_jobs_file(jobs.values())
            # Running merges have made progress during the write, so their entries are taken afresh.
            self._jobs = {key: self._jobs.get(key, job) for key, job in jobs.items()}
        self._environments[batch] = environ
        self._publish_progress()
        self._has_work.set()

    def _find_title(self, agent_id: str) -> str:
        agent = get_roster(self._core.fleet).find(agent_id)
        return branch_titles.get_title(agent) if agent else ""

    async def cancel_merges(self, ids: Iterable[str]) -> list[MergeQueueEntry]:
        """Cancel these merges, skipping finished ones, and return those cancelled.

        A running merge stops within moments.
        """
        await self._load_jobs_once()
        jobs = [self._jobs[key] for key in ids if key in self._jobs and self._jobs[key].progress.is_pending]
        for job in jobs:
            self._update_job(job.id, cancel_requested=True)
            # A merge that was started before a restart may have landed, which only a worker can tell.
            if job.progress.state is MergeState.WAITING and not job.has_started:
                self._set_job_state(job.id, MergeState.CANCELLED, _describe_cancellation(job.progress))
        await self._save_jobs()
        return [job.progress for job in jobs]

    async def dismiss_finished_merge(self, job_id: str, *, handed_back: bool) -> None:
        """Remove a finished merge from the merge list, unless `handed_back` is set.

        `handed_back` means that the user asked the agent to fix a failed merge. The merge then stays listed, in the
        state `HANDED_BACK`.
        """
        progress = self.get_job(job_id).progress
        if progress.is_pending:
            raise RefusedError(
                self.name_tasks_in(f"{progress.branch} is still in the merge queue", progress.repository)
            )
        if not handed_back:
            del self._jobs[job_id]
            self._publish_progress()
        elif progress.state is MergeState.FAILED:
            self._set_job_state(job_id, MergeState.HANDED_BACK, progress.text)
        await self._save_jobs()

    @contextmanager
    def showing_undo(self, commit: str) -> Iterator[Callable[[str], None]]:
        """Show the merges that landed as `commit` as being undone. Yields a function that names the current step."""

        def show_step(step: str) -> None:
            self._undo_steps[commit] = f"{UNDOING}: {step}"
            self._publish_progress()

        if commit in self._undo_steps:
            raise RefusedError("That merge is being undone already")
        show_step("restoring the branches")
        try:
            yield show_step
        finally:
            del self._undo_steps[commit]
            self._publish_progress()

    def name_tasks_in(self, text: str, repository: str) -> str:
        """Return a text with the titles of the queue's tasks in place of their branches."""
        merges = (job.progress for job in self._jobs.values())
        return branch_titles.replace_branches(text, branch_titles.collect_titles(merges, repository))

    async def mark_merge_undone(self, commit: str, message: str) -> None:
        """Mark the merges that landed as `commit` as undone.

        Later merges into the same branch that failed are labelled "Try again", since the undone merge may have been the
        cause.
        """
        for job in list(self._jobs.values()):
            if job.progress.commit == commit and job.progress.state is MergeState.MERGED:
                self._set_job_state(job.id, MergeState.UNDONE, message)
                self._mark_later_failures_retryable(job.progress)
                await self._save_jobs()

    async def record_request_end(self, end: RequestEnd) -> None:
        """Record what became of the tasks of a combined pull request. A job without a message is removed."""
        await self._load_jobs_once()
        now = self._core.home.clock.now()
        for job in [job for job in self._jobs.values() if job.progress.request_branch == end.branch]:
            folder = job.request.shown.folder
            state = MergeState.MERGED if end.has_landed and folder not in end.returned else MergeState.CANCELLED
            text = end.messages.get(folder)
            if text:
                text = self.name_tasks_in(text, job.progress.repository)
                self._update_job(
                    job.id, progress=job.progress.replace(state=state, text=text, since=now, request_branch="")
                )
            else:  # an update took it out
                del self._jobs[job.id]
        self._publish_progress()
        await self._save_jobs()

    async def follow_offers(self, landed: Mapping[str, str]) -> None:
        """Publish the present offers, and end the jobs of any other. `landed` has a message for each landed folder."""
        await self._load_jobs_once()
        offers = await self._core.run_in_thread("look", read_offers, self._core.environ)
        self._core.update_fleet(offers=offers)
        offered = {offer.new for offer in offers.values()}
        ended = [job for job in self._jobs.values() if job.progress.is_offered and job.progress.commit not in offered]
        for job in ended:
            self._update_job(job.id, progress=job.progress.replace(is_offered=False))
            if text := landed.get(job.request.shown.folder):
                self._set_job_state(job.id, MergeState.MERGED, self.name_tasks_in(text, job.progress.repository))
            else:
                self._set_job_state(job.id, MergeState.CANCELLED, "Withdrawn before it was fetched")
        if ended:
            await self._save_jobs()

    def _mark_later_failures_retryable(self, undone: MergeQueueEntry) -> None:
        """After a merge is undone, label the later failed merges into the same target branch "Try again".

        The undone merge may have caused those failures, so the prompts that would ask their agents for a fix are
        dropped.
        """
        text = "Try again: a merge was undone since it failed"
        for job in list(self._jobs.values()):
            merge = job.progress
            has_same_target = (merge.repository, merge.target) == (undone.repository, undone.target)
            # A task that stays is recorded before the rest of its own landing.
            is_affected = merge.since >= undone.since or merge.batch == undone.batch
            if merge.state is MergeState.FAILED and has_same_target and is_affected:
                self._update_job(
                    job.id,
                    progress=merge.replace(has_fix_prompt=False),
                    fix_prompt="",
                    failure=None,
                    ran_without_files=False,
                )
                self._set_job_state(job.id, MergeState.FAILED, text)

    def get_job(self, job_id: str) -> MergeJob:
        """Return the queued, running or finished merge with this id. Raises RefusedError if there is none."""
        if job_id not in self._jobs:
            raise RefusedError("That merge is no longer listed")
        return self._jobs[job_id]

    def find_last_job_in_folder(self, folder: str) -> MergeJob | None:
        """Return the most recently queued merge of the worktree at `folder`, if one is still listed."""
        return next((job for job in reversed(self._jobs.values()) if job.request.shown.folder == folder), None)

    def has_pending_merge(self, repository: str) -> bool:
        return any(job.progress.is_pending and job.progress.repository == repository for job in self._jobs.values())

    # -- the service ---------------------------------------------------------------------------------------------------

    async def load_and_requeue_interrupted(self) -> None:
        """Load and publish the stored queue, resetting running merges to waiting. Raises RefusedError."""
        await self._load_jobs_once()
        for job in list(self._jobs.values()):
            if job.progress.state is MergeState.RUNNING:
                self._set_job_state(job.id, MergeState.WAITING, "")
        self._publish_progress()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Submit the queued merges until cancelled, with a lane for each repository."""
        runner = JobRunner()
        submitted: dict[str, asyncio.Task[None]] = {}
        try:
            while True:
                self._has_work.clear()
                for key in [key for key in submitted if key not in runner]:
                    submitted.pop(key).result()  # a queue that cannot be saved fails the service
                for merge in (job.progress for job in self._jobs.values()):
                    key = f"{merge.batch} {merge.repository}"
                    if merge.is_pending and key not in runner:
                        submitted[key] = runner.submit(key, partial(self._land, merge), merge.repository)
                        submitted[key].add_done_callback(lambda _: self._has_work.set())
                mark_healthy()
                await self._has_work.wait()
        finally:
            await cancel_and_wait(*submitted.values())

    async def _land(self, first: MergeQueueEntry) -> None:
        """Land the pending jobs that share a batch and a repository with `first`, and record their results."""

        def list_pending() -> list[str]:
            merges = (job.progress for job in self._jobs.values() if job.progress.is_pending)
            return [merge.id for merge in merges if (merge.batch, merge.repository) == (first.batch, first.repository)]

        while ids := list_pending():  # if one is cancelled, the others start again without it
            self._set_state_of_jobs(ids, MergeState.RUNNING, "Starting")
            is_alone = len(ids) == 1
            try:
                try:
                    results = await self._run_jobs_in_worker(ids)
                except WorkerDiedError:  # a second worker finds out whether the first one landed the merges
                    results = await self._run_jobs_in_worker(ids)
            except SotError as error:
                results = dict.fromkeys(ids, MergeResult(ok=False, message=error.message))
            if any(result.request_branch for result in results.values()):
                # Its tasks pass from this queue to their pull request, and are landing throughout.
                await self._core.get(PullRequestPoller).publish_cached_statuses()
            if any(result.is_offered for result in results.values()):
                await self.follow_offers({})  # likewise
            await self._send_commit_notes(self._jobs[key] for key in self._select_pending(ids) if results[key].commit)
            jobs = [self._jobs[key] for key in self._select_pending(ids)]
            is_cancelled = any(job.cancel_requested for job in jobs)
            for job in jobs:
                # A job that failed while another was cancelled stays pending, and runs again in the next pass.
                if results[job.id].ok or job.cancel_requested or not is_cancelled:
                    self._record_merge_result(job, results[job.id], is_alone=is_alone)
            self._publish_progress()
            await self._save_jobs()
            for job in jobs:
                if results[job.id].ok:
                    await self._mark_turn_seen(job)
                else:  # it may have changed since it was accepted
                    self._core.get(VersionTracker).note_possible_edits(job.progress.agent_id)
        pending = {job.progress.batch for job in self._jobs.values() if job.progress.is_pending}
        self._environments = {batch: environ for batch, environ in self._environments.items() if batch in pending}

    def _select_pending(self, ids: Sequence[str]) -> list[str]:
        """Return the ids of the jobs that are still pending. The others have a result, and may have been dismissed."""
        return [key for key in ids if key in self._jobs and self._jobs[key].progress.is_pending]

    async def _run_jobs_in_worker(self, ids: Sequence[str]) -> dict[str, MergeResult]:
        """Land these jobs in a worker process, and return their results by id. Raises SotError.

        The worker calls the three functions below while it runs. It is cancelled by refusing its next progress report.
        """

        async def show_progress(report: Mapping[str, Any]) -> None:
            running = self._select_pending(ids)
            if report["output"] is not None:
                for key in running:
                    self._update_job(key, output=tuple(report["output"]))
            merges = (self._jobs[key].progress for key in running)
            if any(merge.text != _describe_step(merge, report["step"]) for merge in merges):
                self._set_state_of_jobs(running, MergeState.RUNNING, report["step"])
            if any(self._jobs[key].cancel_requested for key in running):
                raise RefusedError(CANCELLED)

        async def record_staying(failures: Mapping[str, object]) -> None:
            for job in [self._jobs[key] for key in self._select_pending(ids)]:
                failure = failures.get(job.request.shown.folder)
                if failure and not job.cancel_requested:
                    self._record_merge_result(job, decode_value(MergeResult, failure, lenient=True), is_alone=False)
            self._publish_progress()

        async def save_leftovers(trees: Mapping[str, str]) -> None:
            for key, tree in trees.items():
                self._update_job(key, leftovers_tree=tree)
            await self._save_jobs()

        ids = self._select_pending(ids)
        jobs = [self._jobs[key] for key in ids]
        for key in ids:
            self._update_job(key, has_started=True)
        await self._save_jobs()
        # The dashboard's environment is not stored, so it is missing after a restart.
        environ = self._environments.get(jobs[0].progress.batch) or await self.workers.read_environment(0)
        landing = LandMerges(tuple(job.replace(output=()) for job in jobs))
        results = await self.workers.run(
            tuple[MergeResult, ...],
            environ,
            landing,
            progress=show_progress,
            leftovers=save_leftovers,
            staying=record_staying,
        )
        return dict(zip(ids, results, strict=True))

    def _record_merge_result(self, job: MergeJob, result: MergeResult, *, is_alone: bool) -> None:
        """Log a job's result and apply it in memory. The caller publishes and saves the queue."""
        ok = result.ok
        message = result.message
        commit = result.commit
        if ok:
            state = MergeState.MERGED
        elif job.cancel_requested:
            state = MergeState.CANCELLED
        else:
            state = MergeState.FAILED
        fix_prompt = result.fix_prompt if state is MergeState.FAILED else ""
        if state is MergeState.CANCELLED:
            text = _describe_cancellation(job.progress)
        else:
            text = self.name_tasks_in(message, job.progress.repository)
        now = self._core.home.clock.now()
        agent = get_roster(self._core.fleet).find(job.progress.agent_id)
        progress = job.progress.replace(
            state=state,
            turn=mark_present(self._core.fleet, agent, now) if agent else None,
            text=text,
            since=now,
            has_fix_prompt=bool(fix_prompt),
            commit=commit,
            is_held=bool(result.follows),
            request_branch=result.request_branch,
            is_offered=result.is_offered,
        )
        failure = "Nothing was committed to" if progress.is_commit else f"{progress.branch} was not merged into"
        summary = message if ok else f"{failure} {progress.target}: {message}"
        moved = f" ({progress.target} is at {commit[:12]})" if commit and not result.is_offered else ""
        line = f"asked by {job.asked_by}, in {progress.repository}: {summary}{moved}"
        self._core.log_event(EventTopic.MERGE, line, ok)
        self._update_job(
            job.id,
            progress=progress,
            fix_prompt=fix_prompt,
            failure=result.failure,
            ran_without_files=result.ran_without_files,
            output=job.output if is_alone else result.output,  # a landing's output is about many tasks
        )

    async def _mark_turn_seen(self, job: MergeJob) -> None:
        """After a merge, mark the agent's last turn as seen by the user, unless it ended after the merge was queued."""
        now = self._core.home.clock.now()
        for agent in self._list_authors(job):
            if agent.has_unseen_result(now) and (agent.status(now).since or 0.0) <= job.queued_at:
                await self._run_command(MarkTurnSeen(agent.id))

    async def _send_commit_notes(self, jobs: Iterable[MergeJob]) -> None:
        sessions = [agent.session for job in jobs for agent in self._list_authors(job) if agent.session]
        if sessions:
            await self._in_thread(send_commit_notes, self._core.home, self._core.environ, sessions)

    def _list_authors(self, job: MergeJob) -> list[AgentView]:
        fleet = self._core.fleet
        agent = get_roster(fleet).find(job.progress.agent_id)
        return list_authors(fleet, agent, job.request.shown.folder, is_commit=job.progress.is_commit)

    # -- state ---------------------------------------------------------------------------------------------------------

    async def _load_jobs_once(self) -> None:
        async with self._saving:
            if not self._is_loaded:
                self._jobs = {job.id: job for job in await self._in_thread(self._file.load)}
                self._is_loaded = True

    def _update_job(self, job_id: str, **fields: Any) -> None:
        self._jobs[job_id] = self._jobs[job_id].replace(**fields)

    def _set_job_state(self, job_id: str, state: MergeState, text: str) -> None:
        self._set_state_of_jobs([job_id], state, text)

    def _set_state_of_jobs(self, ids: Iterable[str], state: MergeState, text: str) -> None:
        for key in ids:
            merge = self._jobs[key].progress
            progress = merge.replace(state=state, text=_describe_step(merge, text), since=self._core.home.clock.now())
            self._update_job(key, progress=progress)
        self._publish_progress()

    def _publish_progress(self) -> None:
        merges = {key: job.progress for key, job in self._jobs.items()}
        for key, merge in merges.items():
            if merge.state is MergeState.MERGED and merge.commit in self._undo_steps:
                merges[key] = merge.replace(text=self._undo_steps[merge.commit])
        self._core.update_fleet(merges=merges)

    async def _save_jobs(self) -> None:
        async with self._saving:
            await self._write_jobs_file(self._jobs.values())

    async def _write_jobs_file(self, jobs: Iterable[MergeJob]) -> None:
        # One thread, which a stopping engine waits for: a late write must not overwrite the next engine's.
        await self._core.run_in_thread("storage", self._file.save, tuple(jobs))


async def _run_merge_queue(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Run the queue once it is known which agents are working, so that no merge disturbs them."""
    queue = core.get(MergeQueue)
    await queue.load_and_requeue_interrupted()
    await core.get(TerminalServices).checked.wait()
    if count_pending_merges(core.fleet.merges):
        await core.get(create_session_watcher).rescan_and_wait()
    await queue.run(mark_healthy)


add_service("merges", _run_merge_queue)
