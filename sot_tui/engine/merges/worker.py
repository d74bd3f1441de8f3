"""The merge worker: a process that runs one plan, landing, undo or discard for the engine, and exits.

Its standard input is a socket to the engine (`engine/jobs/`). If the engine goes away, a merge that is already
updating its target branch is completed. At any earlier stage the merge stops, and so does the project's check command.
Either way, the next engine runs the merge again.
"""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from sot_tui.base.errors import RefusedError
from sot_tui.command_types.merges import DiscardWorktree, PlanMergeUndo, UndoMerge
from sot_tui.engine.jobs.worker_main import ProgressReporter, WorkerConnection, receive_and_run_one_job
from sot_tui.engine.merges import execution, previews
from sot_tui.engine.merges.store import MergeJob
from sot_tui.engine.merges.worker_jobs import (
    FollowRequest,
    GoOnFrom,
    LandMerges,
    MergeWorkerJob,
    PlanMerges,
    RemoveObstacle,
    RestoreFolder,
    WithdrawOffer,
    WithdrawRequest,
)
from sot_tui.git import removal
from sot_tui.git.decisions import chaining, obstacles
from sot_tui.git.merges.context import MergeContext, MergeResult
from sot_tui.git.merges.pending import offering
from sot_tui.git.outcomes import lost_folders
from sot_tui.git.pulls.combined import following
from sot_tui.git.remove_worktree import RemovalConsent


def _run_job(engine: WorkerConnection, job: MergeWorkerJob) -> object:
    home = engine.home
    # The engine logs the result, with who asked for it.
    context = MergeContext(
        home,
        engine.list_agents_with_folders,
        partial(engine.call_engine_function, "end"),
        lambda _: None,
        log=lambda *_: None,
    )
    match job:
        case PlanMerges(command, agents, task_titles):
            return previews.preview_merges(home, agents, engine.list_agents_with_folders(), command, task_titles)
        case LandMerges(jobs):
            return _land_jobs(engine, context, jobs)
        case PlanMergeUndo():
            return previews.preview_undo(home, job.folder, engine.list_agents_with_folders())
        case UndoMerge():
            return execution.undo_confirmed_merge(context, job)
        case DiscardWorktree():
            return removal.discard_worktree_of_removed_agent(home, job.folder, RemovalConsent(job.ignored))
        case RestoreFolder() | RemoveObstacle() | GoOnFrom():
            return _lead_on(context, job)
        case FollowRequest(common, request):
            end = following.follow_request(context, common, request)
            return [end] if end else []
        case WithdrawRequest(request):
            return following.withdraw_request(context, request)
        case WithdrawOffer(offer):
            return offering.withdraw_offer(context, offer)


def _lead_on(context: MergeContext, job: RestoreFolder | RemoveObstacle | GoOnFrom) -> object:
    match job:
        case RestoreFolder(folder):
            return lost_folders.restore_folder_of_agent(folder)
        case RemoveObstacle(folder):
            return obstacles.remove_obstacle(context, folder)
        case GoOnFrom(folder, other_folders, unwanted_folders):
            return chaining.go_on_from(context, folder, other_folders, unwanted_folders)


def _land_jobs(engine: WorkerConnection, context: MergeContext, jobs: tuple[MergeJob, ...]) -> object:
    reporter = ProgressReporter(engine)

    def report_staying(failures: Mapping[str, MergeResult]) -> None:
        if failures:
            with suppress(RefusedError):  # the next progress report finds that the engine has gone
                engine.call_engine_function("staying", failures)

    context = context.replace(
        on_staying=report_staying,
        on_output=reporter.add_output,
        on_stage=reporter.set_stage,
        is_cancelled=reporter.is_cancelled,
        requester=jobs[0].asked_by,
    )
    results = execution.land_jobs(context, jobs, partial(engine.call_engine_function, "leftovers"))
    reporter.send_progress_to_engine()
    return results


if __name__ == "__main__":
    # An engine of release 0.8 calls a landing "land".
    receive_and_run_one_job(
        MergeWorkerJob, _run_job, is_resumed=lambda request: request["task"] in {"LandMerges", "land"}
    )
