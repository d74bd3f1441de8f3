"""What the dashboard shows and offers for a queued or failed merge. No screen is opened."""

from types import SimpleNamespace

import pytest

from sot_tui.engine.client import (
    CommandOutcome,
    DismissFinishedMerge,
    MarkTurnSeen,
    MergeOutputTail,
    MergeUndoPreview,
    PlanMergeUndo,
    ReadMergeOutput,
    SendBackTasks,
    SendPrompt,
    SendPromptResult,
    UndoMerge,
)
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.states import State
from sot_tui.screens.merges import follow_up, opening, progress_text
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard


def queued(name, state=MergeState.FAILED, **facts):
    merge = MergeQueueEntry(name, f"row:{name}", name, f"wt/{name}", "main", "/src/shop", "batch", state, "Failed")
    return merge.replace(**{"has_fix_prompt": True, **facts})


def open_window(*merges, peers=()):
    scene = Scene(dict.fromkeys("abcde", "+ Done"))
    scene.make_peers(*peers)
    scene.show(scene.fleet.replace(merges={merge.id: merge for merge in merges}))
    return scene, DashboardState(scene).local


def test_list_shows_a_failed_merge_until_the_agent_has_more_to_say():
    scene, window = open_window(queued("a", since=NOW), queued("b"))
    line, moved_on = map(window.find_agent_list_entry, ("row:a", "row:b"))
    problem = next(reason for reason in AttentionReason if reason is not AttentionReason.DONE)
    cases = ((None, State.IDLE), (problem, State.IDLE), (None, State.WORKING))
    lines = [
        SimpleNamespace(agent=line.agent, task_status=line.task_status, is_offered=False, why=why, state=state)
        for why, state in cases
    ]
    summaries = [
        progress_text.format_merge_summary_for_agent_list(scene.fleet, item, NOW) for item in (*lines, moved_on)
    ]
    assert summaries == ["Failed", "", "", ""]
    status = progress_text.format_merge_queue_status(scene.fleet, NOW + 3600, window.find_agent_list_entry)
    assert (status.succeeded, "2 not merged" in status.message) == (False, True)
    cancelled = scene.fleet.replace(merges={"a": queued("a", MergeState.CANCELLED, since=NOW)})
    assert progress_text.format_merge_queue_status(cancelled, NOW, window.find_agent_list_entry) is None


@pytest.mark.parametrize(
    ("phase", "is_tasks_fault", "is_shown"),
    [
        (Phase.NEEDS_YOU, True, True),
        (Phase.WORKING, True, False),
        (Phase.ACCEPTED, False, True),
        (Phase.REJECTED, False, False),
        (None, True, False),
    ],
)
def test_failure_leaves_the_status_line_once_it_is_dealt_with(phase, is_tasks_fault, is_shown):
    scene, window = open_window(queued("a", since=NOW, has_fix_prompt=is_tasks_fault))
    line = phase and window.find_agent_list_entry("row:a").replace(task_status=SimpleNamespace(phase=phase))
    assert (progress_text.format_merge_queue_status(scene.fleet, NOW, lambda _: line) is not None) == is_shown


def answering(answer):
    async def push_screen_and_await_result(_):
        return answer

    return SimpleNamespace(push_screen_and_await_result=push_screen_and_await_result)


def list_acts(scene):
    acts = (MarkTurnSeen, SendPrompt, DismissFinishedMerge, SendBackTasks, UndoMerge)
    return [type(command) for command in scene.commands if isinstance(command, acts)]


async def test_failure_stays_listed_if_the_fix_prompt_is_not_delivered():
    scene, window = open_window(queued("a"))
    for agent, has_prompt in (("row:a", False), ("row:gone", True)):
        assert follow_up.explain_why_fix_cannot_be_requested(window, agent, has_prompt=has_prompt)
    assert not (await follow_up.send_fix_prompt(window, "row:gone", "Fix it", "source")).succeeded
    for is_sent in (False, True):
        scene.answers[SendPrompt] = SendPromptResult(succeeded=is_sent)
        assert (await follow_up.send_fix_prompt(window, "row:a", "Fix it", "source")).succeeded == is_sent
    assert list_acts(scene) == [MarkTurnSeen, SendPrompt, SendPrompt, DismissFinishedMerge]


async def test_send_back_takes_only_the_tasks_of_the_batch_and_only_if_confirmed():
    others = (queued("c", batch="other"), queued("d", MergeState.HANDED_BACK), queued("e"))
    failed = queued("a")
    scene, window = open_window(failed, queued("b"), *others, peers="e")
    scene.answers[ReadMergeOutput] = MergeOutputTail(error="No longer listed")
    assert await follow_up.send_back(answering(1), window, failed) == CommandOutcome.failure("No longer listed")
    scene.answers[ReadMergeOutput] = MergeOutputTail(fix_prompt="Fix it", is_conflict=False)
    assert (await follow_up.send_back(answering(0), window, failed), list_acts(scene)) == (None, [])
    await follow_up.send_back(answering(1), window, failed)
    assert [task.agent for task in scene.commands[-1].tasks] == ["row:a", "row:b"]


@pytest.mark.parametrize(
    ("fault", "commit", "answer"), [("It was pushed", "last", 1), ("", "earlier", 1), ("", "last", 0), ("", "last", 1)]
)
async def test_undo_takes_back_only_the_last_merge_after_a_confirmation(fault, commit, answer):
    scene, window = open_window()
    scene.answers[PlanMergeUndo] = MergeUndoPreview(commit="last", error=fault)
    await follow_up.confirm_and_undo_last_merge(answering(answer), window, "/src/a", commit)
    assert list_acts(scene) == [UndoMerge] * ((fault, commit, answer) == ("", "last", 1))


def test_merge_key_opens_no_new_plan_for_work_that_is_queued_or_has_a_pull_request(monkeypatch):
    def open_for(line):
        opening.open_merge_dialog(SimpleNamespace(push_screen=lambda *args: opened.append(args)), window, [line])
        return opened[-1][0]

    for name in ("MergeDialog", "MergeQueueDialog", "PullRequestDialog"):
        monkeypatch.setattr(opening, name, lambda *_, name=name, **__: name)
    window = open_window(queued("a", MergeState.WAITING))[1]
    opened = []
    assert open_for(window.find_agent_list_entry("row:a")) == "MergeQueueDialog"
    request = SimpleNamespace(pull=SimpleNamespace(state="open"), part=None)
    agent = SimpleNamespace(id="row:b", pull_request=request, decision=None, task=None, work_folder="/b")
    monkeypatch.setattr(opening, "find_git_status", lambda *_: None)
    for is_blocked, dialog in ((False, "PullRequestDialog"), (True, "MergeDialog")):
        assert open_for(SimpleNamespace(agent=agent, machine="", identity="row:b", is_blocked=is_blocked)) == dialog
    assert open_for(window.find_agent_list_entry("row:b")) == "MergeDialog"
