"""When a result stops counting, and when a failure goes back to its agent."""

import asyncio

import pytest
from msgspec.structs import astuple

from sot_tui.agents.report import IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.checks import commands, jobs, lapses, tries
from sot_tui.engine.checks.lapses import LapseDetector
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.checks.tries import decide_next_try
from sot_tui.engine.client import ReadCheckOutput, RemovePrompt, RunCheck, StopTries
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.checks.run import TurnCheck
from sot_tui.git.checks.values import CheckDetails
from sot_tui.git.merges.context import MergeContext
from tests.checks.without_workers import AFTER_TURN, CHECKING, FAILED, INPUTS, NEXT_TURN, NOT_RUN, PASSED, checks
from tests.planned.stand_ins import AGENT, EXITED, FINISHED, FOLDER, engine, make_agent, make_queue

__all__ = ["checks", "commands", "engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(jobs, _MERGE_POLL_SECS=0)]


def test_pass_lapses_with_its_files_or_commits_but_not_with_its_base(project, shop):
    def examine():
        return LapseDetector().examine([record], (), 0.0)[0].check.state

    tree = shop.add("a", {"x": "x\n"})
    record = CheckRecord("a", str(tree), *astuple(shop.check("a")))
    assert examine() is CheckState.PASSED
    project.write(tree, {"y": "y\n"})
    assert examine() is CheckState.CHECKING
    (tree / "y").unlink()
    project.commit("newer")
    assert examine() is CheckState.PASSED
    project.commit("own", tree)
    assert examine() is CheckState.CHECKING


def test_task_that_changed_nothing_keeps_its_result_when_its_base_moves(project, shop):
    def check(earlier, **options):
        context = MergeContext(get_current_comm_home(), list, print, lambda _: None)
        return TurnCheck(context, folder, earlier, 600).run(reuse_pass=True, task_period=(0.0, 0.0), **options)

    folder = str(shop.add("a", {}))
    record = CheckRecord("a", folder, *astuple(check(CheckDetails())))
    for name in ("newer", "newest"):
        project.commit(name)
        (record,) = LapseDetector().examine([record], (), 0.0)
        assert (record.check.state, record.is_base_unread) == (CheckState.NO_CHANGES, True)
        record = record.with_result(check(record.details, keep_result=True))
        assert record.check.state is CheckState.NO_CHANGES
        assert record.check.doubts.is_untouched


@pytest.mark.parametrize(
    ("inputs", "state"),
    [
        (INPUTS, PASSED),
        (INPUTS.replace(files="b"), CHECKING),
        (INPUTS.replace(commits_and_commands="b", own_commit_and_commands="b"), CHECKING),
        (OSError(5, "Input/output error"), NOT_RUN),
    ],
)
async def test_pass_survives_reported_edits_only_if_nothing_has_changed(checks, inputs, state):
    await checks.show()
    await checks.finish(PASSED, inputs=INPUTS)
    checks.inputs = inputs
    checks.engine.core.get(CheckService).note_possible_edits(FOLDER)
    assert await checks.tick() is state


@pytest.mark.parametrize("sign", ["watched file", "a minute"])
async def test_unreported_file_changes_after_a_pass_are_noticed(checks, tmp_path, sign):
    await checks.show()
    await checks.finish(PASSED, inputs=INPUTS.replace(watched=(f"{tmp_path}/HEAD",)))
    checks.inputs = INPUTS.replace(files="b")
    if sign == "watched file":
        (tmp_path / "HEAD").touch()
    assert await checks.tick(lapses.FILES_SECS * (sign == "a minute")) is CHECKING


@pytest.mark.parametrize(
    ("state", "is_main", "reruns", "after"),
    [
        (PASSED, False, lapses.MAX_RERUNS, NOT_RUN),
        (PASSED, True, 0, NOT_RUN),
        (CheckState.NO_CHANGES, True, 0, CheckState.NO_CHANGES),
        (CheckState.NO_CHANGES, False, 0, CHECKING),
    ],
)
async def test_edits_are_checked_unless_they_are_the_users_or_never_end(checks, state, is_main, reruns, after):
    details = CheckDetails(INPUTS.replace(files="b", is_main_checkout=is_main))
    record = CheckRecord(AGENT, FOLDER, WorkCheck(state), details, reruns=reruns)
    assert (LapseDetector().examine([record], (), 0)[0].check.state, checks.runs) == (after, [])


async def test_checks_end_and_no_old_failure_is_offered_if_the_files_keep_changing(engine, checks):
    checks.inputs = INPUTS.replace(files="b")
    await checks.show()
    states = []
    for _ in range(lapses.MAX_RERUNS + 1):
        engine.core.get(CheckService).note_possible_edits(FOLDER)
        states.append(await checks.finish(FAILED, inputs=INPUTS))
    assert (states[-1], (await engine.core.handle(ReadCheckOutput(AGENT))).fix_prompt) == (NOT_RUN, "")


@pytest.mark.parametrize(
    ("state", "attempt", "tried", "will_retry"),
    [
        (CheckState.FAILED, 2, ("earlier",), True),
        (CheckState.FAILED, 3, (), False),
        (CheckState.FAILED, 2, ("tree",), False),
        (CheckState.BASE_FAILS, 1, (), False),
        (CheckState.PASSED, 1, (), False),
    ],
)
def test_work_goes_back_only_for_a_new_failure_of_its_own_with_tries_left(state, attempt, tried, will_retry):
    check = WorkCheck(state, max_tries=3, attempt=attempt, has_tries_left=True)
    record = CheckRecord("a", "/a", check, CheckDetails(work_tree="tree"), tried=tried)
    assert decide_next_try(record).check.will_retry is will_retry


@pytest.mark.parametrize(("trees", "sent"), [("abc", 2), ("aab", 1)])
async def test_tries_end_with_the_last_or_when_the_same_files_fail_again(engine, checks, trees, sent):
    await checks.store.request_checks(FOLDER, 3)
    for turn, tree in enumerate(trees):
        await checks.show(session={"finished": FINISHED + turn})
        await checks.finish(FAILED, work_tree=tree)
        assert await checks.tick(tries.PATIENCE_SECS - 1) is FAILED
    assert (len(engine.prompts.sent), checks.saved.is_final) == (sent, True)


async def test_tries_end_early_at_files_that_failed_in_any_earlier_try(engine, checks):
    await checks.store.request_checks(FOLDER, 5)
    for turn, tree in enumerate("aba"):
        await checks.show(session={"finished": FINISHED + turn})
        await checks.finish(FAILED, work_tree=tree)
        assert await checks.tick(tries.PATIENCE_SECS - 1) is FAILED
    assert engine.prompts.sent == ["Fix it"] * 2
    assert (checks.saved.attempt, checks.saved.will_retry, checks.saved.has_tries_left) == (3, False, False)


async def test_failure_is_saved_before_it_is_sent_to_its_agent_once(engine, checks):
    saved = []
    engine.prompts.on_send = lambda: saved.append(checks.saved.will_retry)
    await checks.fail_with_tries()
    await checks.tick(tries.PATIENCE_SECS)
    assert (engine.prompts.sent, saved, checks.saved.will_retry) == (["Fix it"], [True], True)
    assert (await checks.tick(1), checks.saved.attempt) == (CHECKING, 2)


async def test_queued_retry_is_not_used_up_by_time_or_by_another_turn(checks):
    await checks.fail_with_tries()
    queue = PromptQueue((QueuedPrompt(checks.store.records[AGENT].prompt_id, "Fix it"),))
    await checks.show(state=WORKING, queue=queue)
    assert (await checks.tick(2 * tries.PATIENCE_SECS), checks.saved.attempt) == (FAILED, 1)


@pytest.mark.parametrize("cause", ["paused", "refused"])
async def test_retries_end_if_one_cannot_be_sent_for_a_minute(engine, checks, cause):
    engine.prompts.refusal = "it has ended" * (cause == "refused")
    queue = make_queue(pause_reason="by you") if cause == "paused" else None
    await checks.fail_with_tries(queue=queue)
    await checks.show(state=WORKING, queue=queue)
    assert checks.saved.will_retry
    await checks.tick(tries.PATIENCE_SECS + 1)
    assert (engine.prompts.sent, checks.saved.is_final, checks.saved.has_tries_left) == ([], True, False)


@pytest.mark.parametrize(("moment", "sent"), [("save", []), ("send", ["Fix it"])])
async def test_retries_stay_ended_if_they_end_while_one_is_being_sent(engine, checks, moment, sent):
    def end_tries():
        checks.store.records[AGENT] = tries.end_tries(checks.store.records[AGENT])

    record = CheckRecord(AGENT, FOLDER, WorkCheck(FAILED, will_retry=True), CheckDetails(fix_prompt="Fix it"))
    checks.store.records[AGENT] = record
    if moment == "save":
        checks.store.save = lambda: asyncio.sleep(0, end_tries())
    else:
        engine.prompts.on_send = end_tries
    await tries.TrySender(engine.core).advance(make_agent())
    assert (engine.prompts.sent, checks.store.records[AGENT].check.will_retry) == (sent, False)


async def test_interrupting_a_turn_ends_the_retries_and_half_done_work_is_not_checked(checks):
    await checks.store.request_checks(FOLDER, 3)
    state = await checks.show(state=IDLE, session={"report": StatusReport(IDLE, kind=INTERRUPTED)})
    assert (state, checks.saved.has_tries_left) == (AFTER_TURN, False)


async def test_stopping_the_retries_withdraws_the_queued_one(engine, checks):
    await checks.fail_with_tries()
    prompt_id = checks.store.records[AGENT].prompt_id
    await checks.show(queue=PromptQueue((QueuedPrompt(prompt_id, "Fix it"),)))
    with pytest.raises(RefusedError, match="on its way"):
        await engine.core.handle(RunCheck(AGENT))
    await engine.core.handle(StopTries(AGENT))
    assert (checks.saved.is_final, engine.commands) == (True, [RemovePrompt(prompt_id)])
    with pytest.raises(RefusedError, match="no tries left"):
        await engine.core.handle(StopTries(AGENT))
    await checks.show(**NEXT_TURN)
    await checks.finish(FAILED, work_tree="other")
    assert engine.prompts.sent == ["Fix it"]


@pytest.mark.parametrize(
    "changes",
    [{"row": {"is_agent": False}}, {"row": EXITED}, {"state": "", "session": None, "row": {"foreground_program": ""}}],
)
async def test_tries_are_not_given_to_a_shell_or_another_agent_in_the_folder(checks, changes):
    await checks.store.request_checks(FOLDER, 3)
    await checks.show(**changes)
    assert not (checks.saved and checks.saved.max_tries)


async def test_request_is_saved_with_a_bounded_number_of_tries_that_a_later_one_keeps(engine, checks):
    with pytest.raises(RefusedError, match="up to 10"):
        await checks.store.request_checks(FOLDER, 11)
    await checks.store.request_checks(FOLDER, 3)
    await checks.store.request_checks(FOLDER)
    await (restarted := CheckStore(engine.core)).load()
    assert restarted.requests[FOLDER].tries == 3
