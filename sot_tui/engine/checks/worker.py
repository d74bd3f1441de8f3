"""The check worker: a process that checks or searches one agent's work at low priority, until the engine leaves."""

import os
from contextlib import suppress
from typing import Any

from sot_tui.base.json_values import decode_value
from sot_tui.comm.home import CommHome
from sot_tui.engine.jobs.worker_main import ProgressReporter, WorkerConnection, receive_and_run_one_task
from sot_tui.git.checks.base import try_base
from sot_tui.git.checks.run import TurnCheck
from sot_tui.git.checks.untested import advance_search
from sot_tui.git.checks.values import CheckDetails
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.priority import NICENESS

SEARCH_NICENESS = 19


def _run_check(engine: WorkerConnection, task: dict[str, Any]) -> object:
    with suppress(OSError):
        os.nice(SEARCH_NICENESS if task.get("search") else NICENESS)
    reporter = ProgressReporter(engine)
    context = MergeContext(
        CommHome(task["home"]),
        engine.list_agents_with_folders,
        lambda _: None,
        reporter.add_output,
        on_stage=reporter.set_stage,
        is_cancelled=reporter.is_cancelled,
    )
    if "project" in task:
        return try_base(context, task["project"], task["branch"], is_confined=task["is_confined"])
    earlier = decode_value(CheckDetails, task["earlier"], lenient=True)
    if task.get("search"):
        return advance_search(context.replace(time_limit=task["time_limit"]), earlier)
    check = TurnCheck(context, task["folder"], earlier, task["time_limit"])
    return check.run(
        reuse_pass=task["reuse_pass"],
        keep_result=task["keep_result"],
        task_period=task["task_period"],
        find_untested=task["find_untested"],
    )


if __name__ == "__main__":
    receive_and_run_one_task(_run_check, is_resumed=lambda task: "project" not in task)
