"""The check worker: a process that checks or searches one agent's work at low priority, until the engine leaves."""

import os
from contextlib import suppress
from typing import Any

from sot_tui.engine.checks.worker_jobs import CheckWork, CheckWorkerJob, SearchUntested, TryBase
from sot_tui.engine.jobs.worker_main import ProgressReporter, WorkerConnection, receive_and_run_one_job
from sot_tui.git.checks.base import try_base
from sot_tui.git.checks.run import TurnCheck
from sot_tui.git.checks.untested import advance_search
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.priority import NICENESS

SEARCH_NICENESS = 19


def _run_job(engine: WorkerConnection, job: CheckWorkerJob) -> object:
    with suppress(OSError):
        os.nice(SEARCH_NICENESS if isinstance(job, SearchUntested) else NICENESS)
    reporter = ProgressReporter(engine)
    context = MergeContext(
        engine.home,
        engine.list_agents_with_folders,
        lambda _: None,
        reporter.add_output,
        on_stage=reporter.set_stage,
        is_cancelled=reporter.is_cancelled,
    )
    match job:
        case TryBase(project, branch, is_confined):
            return try_base(context, project, branch, is_confined=is_confined)
        case SearchUntested(earlier, time_limit):
            return advance_search(context.replace(time_limit=time_limit), earlier)
        case CheckWork():
            return TurnCheck(context, job.folder, job.earlier, job.time_limit).run(
                reuse_pass=job.reuse_pass,
                keep_result=job.keep_result,
                task_period=job.task_period,
                find_untested=job.find_untested,
            )


def _is_resumed(request: dict[str, Any]) -> bool:
    is_trial = request.get("task") == "TryBase" or "project" in request  # the latter from an engine of release 0.8
    return not is_trial


if __name__ == "__main__":
    receive_and_run_one_job(CheckWorkerJob, _run_job, is_resumed=_is_resumed)
