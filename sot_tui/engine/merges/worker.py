"""The merge worker: a process that runs one plan, landing, undo or discard for the engine, and exits.

Its standard input is a socket to the engine (`engine/jobs/`). If the engine goes away, a merge that is already
updating its target branch is completed. At any earlier stage the merge stops, and so does the project's check command.
Either way, the next engine runs the merge again.
"""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from sot_tui.base.errors import RefusedError
from sot_tui.base.json_values import decode_stored, decode_value
from sot_tui.comm.home import CommHome
from sot_tui.engine.command_types.merges import PreviewMerges, UndoMerge
from sot_tui.engine.jobs.worker_main import ProgressReporter, WorkerConnection, receive_and_run_one_task
from sot_tui.engine.merges import execution, previews
from sot_tui.engine.merges.store import MergeJob
from sot_tui.git import removal
from sot_tui.git.decisions import chaining, obstacles
from sot_tui.git.merges.context import MergeContext, MergeResult
from sot_tui.git.merges.pending import offering
from sot_tui.git.merges.pending.offers import Offer
from sot_tui.git.outcomes import lost_folders
from sot_tui.git.pulls.combined import following
from sot_tui.git.pulls.values import CombinedRequest
from sot_tui.git.remove_worktree import RemovalConsent


def _run_merge_task(engine: WorkerConnection, task: dict[str, Any]) -> object:
    home = CommHome(task["home"])
    # The engine logs the result, with who asked for it.
    context = MergeContext(
        home,
        engine.list_agents_with_folders,
        partial(engine.call_engine_function, "end"),
        lambda _: None,
        log=lambda *_: None,
    )
    match task["task"]:
        case "plan":
            return _plan_merges(engine, home, task)
        case "plan undo":
            return previews.preview_undo(home, task["folder"], engine.list_agents_with_folders())
        case "discard":
            return removal.discard_worktree_of_removed_agent(
                home, task["folder"], RemovalConsent(tuple(task["ignored"]))
            )
        case "unblock" | "go on" | "restore":
            return _lead_on(context, task)
        case "follow":
            end = following.follow_request(context, task["common"], decode_stored(CombinedRequest, task["request"]))
            return [end] if end else []
        case "withdraw":
            return following.withdraw_request(context, decode_stored(CombinedRequest, task["request"]))
        case "withdraw offer":
            return offering.withdraw_offer(context, decode_stored(Offer, task["offer"]))
        case "undo":
            return execution.undo_confirmed_merge(context, decode_value(UndoMerge, task["command"], lenient=True))
        case "land":
            return _land_jobs(engine, context, task)
    raise RefusedError(f"{task['task']} is no task for the merge worker")


def _plan_merges(engine: WorkerConnection, home: CommHome, task: dict[str, Any]) -> object:
    subjects = task["subjects"]
    reports = task["reports"]
    agents = [
        previews.AgentToMerge(key, name, folder, tuple(topics), subjects.get(key, ""), reports.get(key, ""))
        for key, name, folder, *topics in task["agents"]
    ]
    request = PreviewMerges((), task["into"], task["delete_ignored"], task["files"], task["for_request"])
    return previews.preview_merges(home, agents, engine.list_agents_with_folders(), request, task["task_titles"])


def _lead_on(context: MergeContext, task: dict[str, Any]) -> object:
    folder = task["folder"]
    if task["task"] == "restore":
        return lost_folders.restore_folder_of_agent(folder)
    if task["task"] == "go on":
        return chaining.go_on_from(context, folder, task["others"], task["unwanted"])
    return obstacles.remove_obstacle(context, folder)


def _land_jobs(engine: WorkerConnection, context: MergeContext, task: dict[str, Any]) -> object:
    reporter = ProgressReporter(engine)
    jobs = decode_value(tuple[MergeJob, ...], task["jobs"], lenient=True)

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
    receive_and_run_one_task(_run_merge_task, is_resumed=lambda task: task["task"] == "land")
