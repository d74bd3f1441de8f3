"""The merge queue stores each step before acting on it, and its commands act only on the merge that they name."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.json_values import encode_value
from sot_tui.engine.client import (
    CancelMerges,
    ConfirmedMergeRequest,
    DiscardWorktree,
    DismissFinishedMerge,
    MarkTurnSeen,
    MergeUndoPreview,
    PlanDiscard,
    PlanMergeUndo,
    QueueMerges,
    ReadMergeOutput,
    UndoMerge,
    UserConfirmedMergePlan,
    UserMergeOptions,
)
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.jobs.worker_process import WorkerDiedError
from sot_tui.engine.merges import commands, queue as queues
from sot_tui.engine.merges.commands import _undo_merge
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.store import MergeJobFile
from sot_tui.fleet.merges import MergeState
from sot_tui.git.merges.context import MergeResult
from sot_tui.git.merges.pending.expectation import RESUME_HINT
from tests.merges.prepared import raising
from tests.merges.queue.without_worker import (
    CANCELLED,
    FAILED,
    HANDED_BACK,
    MERGED,
    RUNNING,
    UNDONE,
    WAITING,
    build_job,
    build_request,
    engine,
)
from tests.support.screens.fleets import NOW

__all__ = ["engine"]
pytestmark = pytest.mark.guard

LANDED = MergeResult(ok=True, message="Merged", commit="new")
REFUSED = MergeResult(ok=False, message="The check failed", fix_prompt="Fix it", output=("own",))


async def test_batch_enqueued_twice_is_stored_once_beside_earlier_merges(engine):
    engine.file.save([build_job("a", MERGED), build_job("b", FAILED)])
    for _ in range(2):
        assert (await engine.run_command(QueueMerges("new", (build_request("a"), build_request("b"))))).succeeded
    for empty in (QueueMerges("", (build_request("c"),)), QueueMerges("other", ())):
        assert not (await engine.run_command(empty)).succeeded
    assert engine.read_states() == {"a": MERGED, "new-1": WAITING, "new-2": WAITING}


async def test_enqueue_on_a_full_list_drops_only_settled_merges(engine, monkeypatch):
    monkeypatch.setattr(queues, "MAX_FINISHED_MERGES", 1)
    await engine.load(build_job("a", FAILED), build_job("b", MERGED), build_job("c", MERGED), build_job("e", RUNNING))
    await engine.queue.enqueue_merges("new", [build_request("d")], "you", 0)
    assert engine.read_states() == {"a": FAILED, "c": MERGED, "e": WAITING, "new-1": WAITING}


async def test_enqueue_is_refused_and_does_not_overwrite_a_damaged_queue(engine):
    engine.file.save([])
    with open(path := f"{paths.tui_state_folder(os.environ)}/merges.json", "w", encoding="ascii") as file:  # noqa: ASYNC230
        file.write("{")
    assert not (await engine.run_command(QueueMerges("new", (build_request("a"),)))).succeeded
    assert os.path.getsize(path) == 1


async def test_waiting_merge_blocks_the_same_branch_and_an_undo(engine, tmp_path):
    shown = UserConfirmedMergePlan("row:a", "a", f"{tmp_path}/a", str(tmp_path), "wt/a", "1" * 40, "main")
    requests = [ConfirmedMergeRequest(shown, UserMergeOptions("merge"))]
    core = engine.core
    await core.get(MergeQueue).enqueue_merges("first", requests, "you", 0)
    with pytest.raises(RefusedError, match="already in the merge queue"):
        await core.get(MergeQueue).enqueue_merges("second", requests, "you", 0)
    with pytest.raises(RefusedError, match="Other merges are queued"):
        await _undo_merge(CommandContext(core), UndoMerge(str(tmp_path), "2" * 40))


async def test_only_the_worker_decides_on_cancelling_a_merge_that_may_have_landed(engine):
    started = {"has_started": True}
    engine.file.save([build_job("a"), build_job("b", job=started), build_job("c", MERGED), build_job("d", RUNNING)])
    assert (await engine.run_command(CancelMerges(("a", "b")))).succeeded
    assert "Too late" in (await engine.run_command(CancelMerges(("c",)))).message
    assert "Stopping" in (await engine.run_command(CancelMerges(("d",)))).message
    assert engine.read_states() == {"a": CANCELLED, "b": WAITING, "c": MERGED, "d": RUNNING}
    assert [job.cancel_requested for job in engine.file.load()] == [True, True, False, True]


async def test_only_a_finished_merge_is_dismissed_and_only_a_failure_is_handed_back(engine):
    await engine.load(build_job("a", RUNNING), build_job("b", FAILED), build_job("c", MERGED), build_job("d", FAILED))
    dismissals = [DismissFinishedMerge(name, handed_back=name in "bc") for name in "abcdd"]
    assert [(await engine.run_command(command)).succeeded for command in dismissals] == [False, True, True, True, False]
    assert engine.read_states() == {"a": WAITING, "b": HANDED_BACK, "c": MERGED}


async def test_undo_changes_only_that_landing_and_later_failures_on_its_target(engine, monkeypatch):
    async def resume(*_):
        resumed.append(None)
        return 1

    resumed = []
    failed = {"state": FAILED, "job": {"fix_prompt": "Fix it"}}
    monkeypatch.setattr(commands.undone_tasks, "resume_undone_tasks", resume)
    await engine.load(
        build_job("a", MERGED, commit="new", since=5),
        build_job("landed", MERGED, commit="other", since=6),
        build_job("cancelled", CANCELLED, commit="new"),
        build_job("elsewhere", repository="/src/api"),
        build_job("later", since=6, **failed),
        build_job("earlier", since=4, batch="before", **failed),
        build_job("next", since=6, target="next", **failed),
    )
    engine.answer("Undid it")
    assert (await engine.run_command(UndoMerge("/src/shop", "new"))).succeeded
    assert (list(engine.read_states().values()), resumed) == ([UNDONE, MERGED, CANCELLED, WAITING, *[FAILED] * 3], [])
    assert [job.id for job in engine.file.load() if job.fix_prompt] == ["earlier", "next"]


@pytest.mark.parametrize("resumed", [1, 2])
async def test_undo_says_where_to_find_an_agent_that_cannot_be_resumed(engine, monkeypatch, resumed):
    monkeypatch.setattr(commands.undone_tasks, "resume_undone_tasks", lambda *_: asyncio.sleep(0, resumed))
    await engine.load(build_job("a", MERGED, commit="new"), build_job("b", MERGED, commit="new"))
    engine.answer(RESUME_HINT)
    assert ("history" in (await engine.run_command(UndoMerge("/src/shop", "new"))).message) == (resumed == 1)


async def test_undo_plan_says_that_agents_would_be_resumed(engine, monkeypatch):
    monkeypatch.setattr(commands.undone_tasks, "list_resumable_tasks", lambda *_: ["a"])
    engine.answer(MergeUndoPreview(facts=(("", RESUME_HINT),)))
    assert (await engine.run_command(PlanMergeUndo("/src/a"))).facts == (("Resumes", "1 agent, with no prompt"),)


async def test_undo_right_after_a_landing_finds_the_tasks_that_have_only_just_gone(engine, monkeypatch):
    gone = []

    async def update(_tracker):
        gone.append("a")

    monkeypatch.setattr(commands.MergedTaskTracker, "update", update)
    monkeypatch.setattr(commands.undone_tasks, "list_resumable_tasks", lambda *_: gone)
    engine.answer(MergeUndoPreview(facts=(("", RESUME_HINT),)))
    assert (await engine.run_command(PlanMergeUndo("/src/a"))).facts == (("Resumes", "1 agent, with no prompt"),)


async def test_discard_is_refused_while_its_merge_is_pending_and_otherwise_clears_only_failures(engine):
    await engine.load(build_job("a"), build_job("b", FAILED), build_job("c", MERGED))
    engine.answer("Discarded")
    assert "cancel that first" in (await engine.run_command(PlanDiscard("/src/a"))).blocker
    assert [(await engine.run_command(DiscardWorktree(f"/src/{name}"))).succeeded for name in "abc"] == [
        False,
        True,
        True,
    ]
    assert engine.read_states() == {"a": WAITING, "c": MERGED}


async def test_service_stores_each_step_of_a_batch_before_the_worker_continues(engine):
    async def work(task, progress, leftovers, **_):
        stored.append([job.has_started for job in engine.file.load()])
        await leftovers({task.jobs[0].id: "tree"})
        stored.append([job.leftovers_tree for job in engine.file.load()])
        await progress({"step": "Checking", "output": ["about both"]})
        return LANDED, REFUSED

    stored = []
    engine.work = work
    await engine.serve(lambda: engine.queue.enqueue_merges("new", [build_request("a"), build_request("b")], "you", 7))
    assert (stored, engine.read_states()) == ([[True, True], ["tree", ""]], {"new-1": MERGED, "new-2": FAILED})
    assert (engine.callers, engine.queue._environments) == (["7"], {})
    assert (engine.sent, engine.core.fleet.event_count) == ([MarkTurnSeen("row:a")], 2)
    assert (await engine.run_command(ReadMergeOutput("new-2"))).lines == ("own",)


async def test_task_that_stays_is_not_shown_as_landing_with_the_others(engine):
    async def work(_task, progress, staying, **_):
        await staying({"/src/b": encode_value(REFUSED)})
        await progress({"step": "Landing", "output": None})
        shown.extend((merge.state, merge.text) for merge in engine.core.fleet.merges.values())
        await engine.queue.dismiss_finished_merge("new-2", handed_back=False)
        return LANDED, REFUSED

    shown = []
    engine.work = work
    await engine.serve(lambda: engine.queue.enqueue_merges("new", [build_request("a"), build_request("b")], "you", 7))
    assert shown == [(MergeState.RUNNING, "Landing"), (FAILED, REFUSED.message)]
    assert engine.read_states() == {"new-1": MERGED}


async def test_service_lands_each_of_several_batches_separately_and_once(engine):
    earlier = {"queued_at": NOW - 9000}
    await engine.load(build_job("a", job=earlier), build_job("done", MERGED), build_job("c", batch="other"))
    engine.answer((LANDED,))
    await engine.serve()
    assert [[job.id for job in task.jobs] for task in engine.tasks] == [["a"], ["c"]]
    assert engine.sent == []  # one has finished again since it was queued, and the other has no result


@pytest.mark.parametrize(
    ("error", "state"), [(WorkerDiedError("It was killed"), MERGED), (RefusedError("It cannot start"), FAILED)]
)
async def test_second_worker_finds_out_what_happened_after_the_first_dies(engine, error, state):
    await engine.load(build_job("a"))
    engine.answer(error, (LANDED,))
    await engine.serve()
    assert engine.read_states() == {"a": state}
    assert [task.jobs[0].has_started for task in engine.tasks] == [False, True][: len(engine.tasks)]


async def test_rest_of_a_batch_restarts_without_a_cancelled_merge(engine):
    async def work(task, progress, **_):
        if len(task.jobs) == 1:
            return (LANDED,)
        await engine.queue.cancel_merges(["b"])
        with pytest.raises(RefusedError, match="Cancelled"):
            await progress({"step": "Checking", "output": None})
        return LANDED, REFUSED, REFUSED

    await engine.load(*map(build_job, "abc"))
    engine.work = work
    await engine.serve()
    assert engine.read_states() == {"a": MERGED, "b": CANCELLED, "c": MERGED}
    assert engine.queue.get_job("b").fix_prompt == ""


async def test_service_fails_and_starts_no_merge_if_the_queue_cannot_be_saved(engine, monkeypatch):
    await engine.load(build_job("a"))
    monkeypatch.setattr(MergeJobFile, "save", raising(RefusedError("The disk is full")))
    with pytest.raises(RefusedError, match="disk is full"):
        await engine.serve()
    assert engine.tasks == []


async def test_service_first_learns_who_is_working_when_the_engine_starts(engine, monkeypatch):
    def step(name):
        async def run(*_):
            steps.append(name)

        return run

    steps = []
    engine.file.save([build_job("a", RUNNING)])
    terminals = SimpleNamespace(checked=SimpleNamespace(wait=step("terminals")))
    monkeypatch.setattr(queues, "TerminalServices", lambda _: terminals)
    monkeypatch.setattr(queues, "create_session_watcher", lambda _: SimpleNamespace(rescan_and_wait=step("sessions")))
    monkeypatch.setattr(engine.queue, "run", step("merges"))
    await queues._run_merge_queue(engine.core, print)
    assert (steps, engine.core.fleet.merges["a"].state) == (["terminals", "sessions", "merges"], WAITING)
