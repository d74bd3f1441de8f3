"""The merge queue stores each step before acting on it, and its commands act only on the merge that they name."""

import asyncio
import os
from dataclasses import replace
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState, TurnEnd, WorkCheck
from sot_tui.base.git.landing import RESUME_HINT
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import (
    CancelMerges,
    CommandOutcome,
    ConfirmedMergeRequest,
    DiscardWorktree,
    DismissFinishedMerge,
    MarkTurnSeen,
    MergePreview,
    MergeUndoPreview,
    PlanDiscard,
    PlanMergeUndo,
    PreviewMerges,
    QueueMerges,
    ReadMergeOutput,
    SendBackTasks,
    SendPrompt,
    SendPromptResult,
    TaskToSendBack,
    UndoMerge,
    UserConfirmedMergePlan,
    UserMergeOptions,
)
from sot_tui.engine.commands import HANDLERS, CommandContext, CommandHandler
from sot_tui.engine.core import EngineCore
from sot_tui.engine.jobs.worker_process import WorkerDiedError
from sot_tui.engine.merges import commands, queue as queues, send_back
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.store import MergeJob, MergeJobFile
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.work.merge.context import MergeFailureReason, MergeResult
from tests.merging.guards.prepared import raising
from tests.support.fake_system import JumpingClock
from tests.support.screens.fleets import NOW, agents, entry
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard

WAITING, RUNNING, MERGED, FAILED, HANDED_BACK, CANCELLED, UNDONE = MergeState
LANDED = MergeResult(ok=True, message="Merged", commit="new")
REFUSED = MergeResult(ok=False, message="The check failed", fix_prompt="Fix it", output=("own",))


def build_request(name, **facts):
    shown = UserConfirmedMergePlan(f"row:{name}", name, f"/src/{name}", "/src/shop", f"wt/{name}", "head", "main")
    return ConfirmedMergeRequest(replace(shown, **facts), UserMergeOptions("merge"))


def build_job(name, state=WAITING, job=None, **facts):
    progress = MergeQueueEntry(name, f"row:{name}", name, f"wt/{name}", "main", "/src/shop", "batch", state)
    return MergeJob(progress._replace(**facts), build_request(name), "you", NOW)._replace(**job or {})


class QueueWithoutWorker:
    """An engine's merge queue. `work` stands in for the worker process, and `sent` has the commands for agents."""

    def __init__(self, monkeypatch):
        self.scene = Scene({"a": "+ Done", "b": "+ Done", "c": "o"})
        self.core = EngineCore(get_current_comm_home()._replace(clock=JumpingClock(NOW)), os.environ, self.scene.fleet)
        self.queue, self.file = self.core.get(MergeQueue), MergeJobFile(self.core.home.disk, os.environ)
        self.queue.workers, self.run_command = self, CommandContext(self.core).run_command
        self.tasks, self.sent, self.work, self.delivers = [], [], None, True
        for command in (MarkTurnSeen, SendPrompt):
            monkeypatch.setitem(HANDLERS, command, CommandHandler(self._send, None, rescan=False))

    async def _send(self, _, command):
        self.sent.append(command)
        return SendPromptResult(good=self.delivers)

    async def read_environment(self, pid):
        return {"CALLER": str(pid)}

    async def run(self, _, environ, task, **handlers):
        self.tasks.append(task | environ)
        assert len(self.tasks) < 9, "it runs again and again"
        return await self.work(task, **handlers)

    def answer(self, *results):
        """Have the worker return these results in turn, or raise them, and then repeat the last."""
        left = list(results)

        async def work(*_, **__):
            result = left.pop(0) if left[1:] else left[0]
            return raising(result)() if isinstance(result, Exception) else result

        self.work = work

    async def load(self, *jobs):
        self.file.save(jobs)
        await self.queue.load_and_requeue_interrupted()

    def read_states(self):
        """Return the stored states, which must be those that are shown."""
        stored = {job.id: job.progress.state for job in self.file.load()}
        assert stored == {key: merge.state for key, merge in self.core.fleet.merges.items()}
        return stored

    async def serve(self, then=None):
        """Run the service until nothing is pending or running."""
        idle, rounds, others = asyncio.Event(), [], asyncio.all_tasks()

        def note_round():
            rounds.append(None)
            assert len(rounds) < 30, "it never rests"
            idle.set()

        service = asyncio.create_task(self.queue.run(note_round))
        service.add_done_callback(lambda _: idle.set())
        try:
            await idle.wait()
            if then:
                await then()
            while not service.done() and (self._is_pending() or asyncio.all_tasks() - {service, *others}):
                idle.clear()
                await idle.wait()
            if service.done():
                service.result()
        finally:
            service.cancel()
            await asyncio.gather(service, return_exceptions=True)

    def _is_pending(self):
        return any(merge.is_pending for merge in self.core.fleet.merges.values())


@pytest.fixture
async def engine(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    engine = QueueWithoutWorker(monkeypatch)
    yield engine
    await engine.core.close()


async def test_enqueue_when_repeated_then_the_batch_is_stored_once_beside_earlier_merges(engine):
    engine.file.save([build_job("a", MERGED), build_job("b", FAILED)])
    for _ in range(2):
        assert (await engine.run_command(QueueMerges("new", (build_request("a"), build_request("b"))))).good
    for empty in (QueueMerges("", (build_request("c"),)), QueueMerges("other", ())):
        assert not (await engine.run_command(empty)).good
    assert engine.read_states() == {"a": MERGED, "new-1": WAITING, "new-2": WAITING}


async def test_enqueue_when_the_list_is_full_then_only_settled_merges_are_dropped(engine, monkeypatch):
    monkeypatch.setattr(queues, "MAX_FINISHED_MERGES", 1)
    await engine.load(build_job("a", FAILED), build_job("b", MERGED), build_job("c", MERGED), build_job("e", RUNNING))
    await engine.queue.enqueue_merges("new", [build_request("d")], "you", 0)
    assert engine.read_states() == {"a": FAILED, "c": MERGED, "e": WAITING, "new-1": WAITING}


async def test_enqueue_when_the_stored_queue_is_damaged_then_it_is_refused_and_not_overwritten(engine):
    engine.file.save([])
    with open(path := f"{paths.tui_state_folder(os.environ)}/merges.json", "w", encoding="ascii") as file:  # noqa: ASYNC230
        file.write("{")
    assert not (await engine.run_command(QueueMerges("new", (build_request("a"),)))).good
    assert os.path.getsize(path) == 1


async def test_cancel_when_a_merge_may_have_landed_then_only_its_worker_decides(engine):
    started = {"has_started": True}
    engine.file.save([build_job("a"), build_job("b", job=started), build_job("c", MERGED), build_job("d", RUNNING)])
    assert (await engine.run_command(CancelMerges(("a", "b")))).good
    assert "Too late" in (await engine.run_command(CancelMerges(("c",)))).sentence
    assert "Stopping" in (await engine.run_command(CancelMerges(("d",)))).sentence
    assert engine.read_states() == {"a": CANCELLED, "b": WAITING, "c": MERGED, "d": RUNNING}
    assert [job.cancel_requested for job in engine.file.load()] == [True, True, False, True]


async def test_dismiss_when_asked_then_only_a_finished_merge_goes_and_only_a_failure_is_handed_back(engine):
    await engine.load(build_job("a", RUNNING), build_job("b", FAILED), build_job("c", MERGED), build_job("d", FAILED))
    dismissals = [DismissFinishedMerge(name, handed_back=name in "bc") for name in "abcdd"]
    assert [(await engine.run_command(command)).good for command in dismissals] == [False, True, True, True, False]
    assert engine.read_states() == {"a": WAITING, "b": HANDED_BACK, "c": MERGED}


async def test_undo_when_done_then_only_that_landing_and_later_failures_on_its_target_change(engine, monkeypatch):
    async def resume(*_):
        resumed.append(None)
        return 1

    resumed, failed = [], {"state": FAILED, "job": {"fix_prompt": "Fix it"}}
    monkeypatch.setattr(commands.merged_tasks, "resume_undone_tasks", resume)
    await engine.load(
        build_job("a", MERGED, commit="new", since=5),
        build_job("landed", MERGED, commit="other", since=6),
        build_job("cancelled", CANCELLED, commit="new"),
        build_job("elsewhere", repository="/src/api"),
        build_job("later", since=6, **failed),
        build_job("earlier", since=4, **failed),
        build_job("next", since=6, target="next", **failed),
    )
    engine.answer("Undid it")
    assert (await engine.run_command(UndoMerge("/src/shop", "new"))).good
    assert (list(engine.read_states().values()), resumed) == ([UNDONE, MERGED, CANCELLED, WAITING, *[FAILED] * 3], [])
    assert [job.id for job in engine.file.load() if job.fix_prompt] == ["earlier", "next"]


@pytest.mark.parametrize("resumed", [1, 2])
async def test_undo_when_an_agent_cannot_be_resumed_then_it_says_where_that_one_is(engine, monkeypatch, resumed):
    monkeypatch.setattr(commands.merged_tasks, "resume_undone_tasks", lambda *_: asyncio.sleep(0, resumed))
    await engine.load(build_job("a", MERGED, commit="new"), build_job("b", MERGED, commit="new"))
    engine.answer(RESUME_HINT)
    assert ("history" in (await engine.run_command(UndoMerge("/src/shop", "new"))).sentence) == (resumed == 1)


async def test_undo_plan_when_agents_would_be_resumed_then_it_says_so(engine, monkeypatch):
    monkeypatch.setattr(commands.merged_tasks, "list_resumable_tasks", lambda *_: ["a"])
    engine.answer(MergeUndoPreview(facts=(("", RESUME_HINT),)))
    assert (await engine.run_command(PlanMergeUndo("/src/a"))).facts == (("Resumes", "1 agent, with no prompt"),)


async def test_discard_when_its_merge_is_pending_then_it_is_refused_and_otherwise_clears_only_a_failure(engine):
    await engine.load(build_job("a"), build_job("b", FAILED), build_job("c", MERGED))
    engine.answer("Discarded")
    assert "cancel that first" in (await engine.run_command(PlanDiscard("/src/a"))).blocker
    assert [(await engine.run_command(DiscardWorktree(f"/src/{name}"))).good for name in "abc"] == [False, True, True]
    assert engine.read_states() == {"a": WAITING, "c": MERGED}


async def test_service_when_a_batch_is_queued_then_each_step_is_stored_before_the_worker_goes_on(engine):
    async def work(task, progress, leftovers):
        stored.append([job.has_started for job in engine.file.load()])
        await leftovers({task["jobs"][0].id: "tree"})
        stored.append([job.leftovers_tree for job in engine.file.load()])
        await progress({"step": "Checking", "output": ["about both"]})
        return LANDED, REFUSED

    stored, engine.work = [], work
    await engine.serve(lambda: engine.queue.enqueue_merges("new", [build_request("a"), build_request("b")], "you", 7))
    assert (stored, engine.read_states()) == ([[True, True], ["tree", ""]], {"new-1": MERGED, "new-2": FAILED})
    assert ([task["CALLER"] for task in engine.tasks], engine.queue._environments) == (["7"], {})
    assert (engine.sent, engine.core.fleet.events) == ([MarkTurnSeen("row:a")], 2)
    assert (await engine.run_command(ReadMergeOutput("new-2"))).lines == ("own",)


async def test_service_when_there_are_several_batches_then_each_lands_by_itself_and_once(engine):
    earlier = {"queued_at": NOW - 9000}
    await engine.load(build_job("a", job=earlier), build_job("done", MERGED), build_job("c", batch="other"))
    engine.answer((LANDED,))
    await engine.serve()
    assert [[job.id for job in task["jobs"]] for task in engine.tasks] == [["a"], ["c"]]
    assert engine.sent == []  # one has finished again since it was queued, and the other has no result


@pytest.mark.parametrize(
    ("error", "state"), [(WorkerDiedError("It was killed"), MERGED), (RefusedError("It cannot start"), FAILED)]
)
async def test_service_when_the_worker_dies_then_a_second_one_finds_out_what_happened(engine, error, state):
    await engine.load(build_job("a"))
    engine.answer(error, (LANDED,))
    await engine.serve()
    assert engine.read_states() == {"a": state}
    assert [task["jobs"][0].has_started for task in engine.tasks] == [False, True][: len(engine.tasks)]


async def test_service_when_one_of_a_batch_is_cancelled_then_the_rest_starts_again_without_it(engine):
    async def work(task, progress, **_):
        if len(task["jobs"]) == 1:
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


async def test_service_when_the_queue_cannot_be_saved_then_it_fails_and_starts_no_merge(engine, monkeypatch):
    await engine.load(build_job("a"))
    monkeypatch.setattr(MergeJobFile, "save", raising(RefusedError("The disk is full")))
    with pytest.raises(RefusedError, match="disk is full"):
        await engine.serve()
    assert engine.tasks == []


async def test_service_when_the_engine_starts_then_it_first_learns_who_is_working(engine, monkeypatch):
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


async def preview(engine, **facts):
    engine.answer((MergePreview("row:a", "a", shown=build_request("a", **facts).shown),))
    engine.tasks.clear()
    return (await engine.run_command(PreviewMerges(("row:a",)))).previews[0]


async def test_preview_when_an_agent_is_unknown_or_on_another_machine_then_no_local_folder_is_planned(engine):
    engine.core.update_fleet(agents={**engine.core.fleet.agents, **agents({"far": entry("atlas", root="/src/a")})})
    engine.answer(())
    await engine.run_command(PreviewMerges(("row:a", "far", "nobody")))
    assert [agent[2] for agent in engine.tasks[0]["agents"]] == ["/src/a", "", ""]


async def test_preview_when_its_check_or_review_left_doubts_then_they_are_named(engine, monkeypatch):
    passed = WorkCheck(CheckState.PASSED)
    engine.core.fleet = engine.core.fleet._replace(reviews={"/src/a": SimpleNamespace(open_findings=2)})
    for check, words in (
        (WorkCheck(CheckState.FAILED), "Its last check failed. "),
        (passed._replace(turn_end=TurnEnd(asks=True)), "It asks a question. "),
        (passed._replace(changed_tests=("test_a",)), "It passed with changed tests. "),
        (passed, ""),
    ):
        monkeypatch.setattr(commands, "get_current_check", lambda *_, check=check: check)
        assert (await preview(engine)).doubts == f"{words}Its review has 2 open findings"


async def test_preview_when_files_are_uncommitted_then_only_a_pass_with_them_includes_them(engine):
    for has_passed, files in ((True, "shown"), (False, "shown"), (True, "earlier")):
        details = SimpleNamespace(has_passed=has_passed, inputs=SimpleNamespace(files=files))
        engine.core.get(CheckStore).records["row:a"] = SimpleNamespace(details=details)
        found = await preview(engine, uncommitted="shown")
        assert found.passed_with_uncommitted_files == (has_passed and files == "shown")


@pytest.mark.parametrize(
    ("failure", "message", "now", "is_fix"),
    [
        (MergeFailureReason.CHECK, "", {"uncommitted": "new"}, True),
        (MergeFailureReason.CHECK, "", {"uncommitted": ""}, False),
        (MergeFailureReason.CHECK, "", {"uncommitted": "old"}, False),
        (MergeFailureReason.CHECK, "", {"uncommitted": "new", "head": "other"}, False),
        (MergeFailureReason.CHECK, "Rest", {"uncommitted": "new"}, False),
        (MergeFailureReason.CONFLICT, "", {"uncommitted": "new"}, False),
    ],
)
async def test_preview_when_a_merge_failed_then_only_edits_since_its_check_count_as_the_fix(
    engine, failure, message, now, is_fix
):
    request = replace(build_request("a", uncommitted="old"), choices=UserMergeOptions("merge", commit_message=message))
    await engine.load(build_job("a", FAILED, job={"failure": failure, "request": request}))
    assert (await preview(engine, **now)).has_edits_since_failed_check == is_fix


async def send(engine, *names):
    return await engine.run_command(SendBackTasks("round", tuple(TaskToSendBack(f"row:{name}") for name in names)))


async def test_send_back_when_an_agent_or_its_work_is_out_of_reach_then_nobody_is_prompted(engine, monkeypatch):
    monkeypatch.setattr(send_back, "prepare_round", lambda *_: {0: ("Fix it", None)})
    engine.scene.make_peers("c")
    engine.core.fleet = engine.scene.fleet
    for names in ((), ("a", "gone"), ("a", "c")):
        assert "can no longer be prompted" in (await send(engine, *names)).sentence
    monkeypatch.setattr(send_back, "prepare_round", raising(OSError(5, "Input/output error")))
    assert ("Input/output error" in (await send(engine, "a")).sentence, engine.sent) == (True, [])


async def test_send_back_when_the_first_of_a_chain_is_not_prompted_then_nobody_waits_for_it(engine, monkeypatch):
    monkeypatch.setattr(CheckStore, "request_checks", lambda *_: asyncio.sleep(0))
    monkeypatch.setattr(send_back, "prepare_round", lambda *_: {1: ("Fix it", None), 0: ("Follow", 1)})
    engine.delivers = False
    assert not (await send(engine, *"ab")).good
    assert [command.text for command in engine.sent if isinstance(command, SendPrompt)] == ["Fix it"]


async def test_send_back_when_tasks_share_files_then_each_waits_for_the_one_before(engine, monkeypatch):
    async def request_checks(_, folder):
        checked.append(folder)

    checked = []
    monkeypatch.setattr(CheckStore, "request_checks", request_checks)
    monkeypatch.setattr(send_back, "prepare_round", lambda *_: {0: ("Fix it", None), 1: ("Follow", 0)})
    await engine.load(build_job("a", FAILED), build_job("b"), build_job("c", FAILED))
    engine.delivers = False
    assert not (await send(engine, *"abc")).good
    assert engine.read_states() == {"a": FAILED, "b": WAITING, "c": FAILED}
    engine.delivers, engine.sent[:], checked[:] = True, [], []
    assert await send(engine, *"abc") == CommandOutcome(good=True, sentence="Sent 2 back; 1 waits for the one before")
    assert [type(command) for command in engine.sent] == [MarkTurnSeen, SendPrompt] * 2
    assert (bool(engine.sent[1].when.kind), "row:a" in engine.sent[3].when) == (False, True)
    assert (checked, engine.read_states()) == (["/src/a", "/src/b"], {"a": HANDED_BACK, "b": WAITING})
