"""The merge dialog's model requests only what it shows, and the list tells the truth about the queue. No screen."""

from dataclasses import replace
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
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values import State
from sot_tui.screens.merging import follow_up, opening, progress_text
from sot_tui.screens.merging.proposal import MergeProposal
from sot_tui.screens.window_state import WindowState
from tests.support.screens.fleets import NOW
from tests.support.screens.merge_scene import preview
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard

LOOSE, PLAIN, CONFLICTING = map(preview, ("coupons", "ledger", "tax"))


def propose(*previews, **choices):
    proposal = MergeProposal()
    proposal.set_merge_previews(previews)
    return replace(proposal, **choices)


def with_variants(item, **facts):
    return replace(item, descriptions=tuple(replace(variant, **facts) for variant in item.descriptions))


def list_choices(proposal):
    return [request.choices for request in proposal.build_merge_requests()]


def test_uncommitted_files_when_the_user_has_not_chosen_then_they_are_included_only_for_a_reason():
    proposal = propose(LOOSE)
    proposal.set_merge_previews((LOOSE,))
    assert [choice.commit_message for choice in list_choices(proposal)] == [""]
    for reason in ("has_edits_since_failed_check", "passed_with_uncommitted_files"):
        (choice,) = list_choices(propose(replace(LOOSE, **{reason: True})))
        assert choice.commit_message == "Update notes.md"


def test_requests_when_built_then_they_have_only_what_the_dialog_shows():
    (choice,) = list_choices(propose(replace(PLAIN, default_method="octopus"), message="Hidden", clean=False))
    assert (choice.method, choice.message, choice.removal_shown) == ("merge", "", False)
    assert list_choices(propose(with_variants(PLAIN, has_commits=False, removes_worktree=False))) == []


def test_merge_when_it_cannot_start_then_the_reason_is_given_and_no_outcome_is_promised():
    assert propose(replace(PLAIN, shown=None, error="No base")).reason_no_merge_can_start == "No base"
    blocked = propose(CONFLICTING)
    assert (blocked.reason_no_merge_can_start, str(blocked.render_outcome(80))) == ("wt/tax conflicts with main", "")
    unnamed = propose(LOOSE, commits_leftovers=True, commit_messages={"coupons": " "})
    assert "Write a commit message" in unnamed.reason_no_merge_can_start
    assert propose(LOOSE, with_variants(PLAIN, blocker="Pull first")).forecasts["ledger"].problem == "Pull first"


def test_plan_when_rendered_then_commands_doubts_removals_and_left_out_files_are_visible():
    doubtful = replace(PLAIN, doubts="Its last check failed", name="x\x1b[2J")
    single = propose(replace(doubtful, are_commands_approved=True))
    assert "Removes the branch" in str(single.render_outcome(200))
    assert all(words in str(single.render_plan(200)) for words in ("make test", "Its last check failed"))
    assert not single.do_check_commands_fit_on_screen(200, 0)
    summary = str(propose(LOOSE, doubtful).render_plan(200))
    assert all(words in summary for words in ("make test", "Its last check failed", "left out", "removes 1 worktree"))
    assert "\x1b" not in str(propose(LOOSE, doubtful, shows_details=True).render_plan(200))
    long_check = with_variants(PLAIN, facts=(("Check", "make " * 200),))
    assert not propose(long_check).do_check_commands_fit_on_screen(40, 100)


def test_new_plans_when_a_commit_was_not_asked_for_then_they_count_as_changed():
    committed = replace(LOOSE, shown=replace(LOOSE.shown, head="new", commit_count=1, uncommitted=""))
    assert propose(LOOSE).differs_apart_from_own_commit((committed,))
    assert not propose(LOOSE, commits_leftovers=True).differs_apart_from_own_commit((committed,))


def queued(name, state=MergeState.FAILED, **facts):
    merge = MergeQueueEntry(name, f"row:{name}", name, f"wt/{name}", "main", "/src/shop", "batch", state, "Failed")
    return merge._replace(**{"has_fix_prompt": True, **facts})


def open_window(*merges, peers=()):
    scene = Scene(dict.fromkeys("abcde", "+ Done"))
    scene.make_peers(*peers)
    scene.show(scene.fleet._replace(merges={merge.id: merge for merge in merges}))
    return scene, WindowState(scene)


def test_list_when_a_merge_failed_then_it_shows_that_until_the_agent_has_more_to_say():
    scene, window = open_window(queued("a", since=NOW), queued("b"))
    line, moved_on = map(window.find_agent_list_entry, ("row:a", "row:b"))
    problem = next(reason for reason in AttentionReason if reason is not AttentionReason.DONE)
    cases = ((None, State.IDLE), (problem, State.IDLE), (None, State.WORKING))
    lines = [SimpleNamespace(agent=line.agent, why=why, state=state) for why, state in cases]
    summaries = [
        progress_text.format_merge_summary_for_agent_list(scene.fleet, item, NOW) for item in (*lines, moved_on)
    ]
    assert summaries == ["Failed", "", "", ""]
    status = progress_text.format_merge_queue_status(scene.fleet, NOW + 3600)
    assert (status.good, "2 not merged" in status.sentence) == (False, True)
    cancelled = scene.fleet._replace(merges={"a": queued("a", MergeState.CANCELLED, since=NOW)})
    assert progress_text.format_merge_queue_status(cancelled, NOW) is None


def answering(answer):
    async def push_screen_and_await_result(_):
        return answer

    return SimpleNamespace(push_screen_and_await_result=push_screen_and_await_result)


def list_acts(scene):
    acts = (MarkTurnSeen, SendPrompt, DismissFinishedMerge, SendBackTasks, UndoMerge)
    return [type(command) for command in scene.commands if isinstance(command, acts)]


async def test_fix_prompt_when_it_is_not_delivered_then_the_failure_stays_listed():
    scene, window = open_window(queued("a"))
    for agent, has_prompt in (("row:a", False), ("row:gone", True)):
        assert follow_up.explain_why_fix_cannot_be_requested(window, agent, has_prompt=has_prompt)
    assert not (await follow_up.send_fix_prompt(window, "row:gone", "Fix it", "source")).good
    for is_sent in (False, True):
        scene.answers[SendPrompt] = SendPromptResult(good=is_sent)
        assert (await follow_up.send_fix_prompt(window, "row:a", "Fix it", "source")).good == is_sent
    assert list_acts(scene) == [MarkTurnSeen, SendPrompt, SendPrompt, DismissFinishedMerge]


async def test_send_back_when_several_stayed_then_only_those_of_the_batch_go_and_only_if_confirmed():
    others = (queued("c", batch="other"), queued("d", MergeState.HANDED_BACK), queued("e"))
    scene, window = open_window(failed := queued("a"), queued("b"), *others, peers="e")
    scene.answers[ReadMergeOutput] = MergeOutputTail(fault="No longer listed")
    assert await follow_up.send_back(answering(1), window, failed) == CommandOutcome.failure("No longer listed")
    scene.answers[ReadMergeOutput] = MergeOutputTail(fix_prompt="Fix it", is_conflict=False)
    assert (await follow_up.send_back(answering(0), window, failed), list_acts(scene)) == (None, [])
    await follow_up.send_back(answering(1), window, failed)
    assert [task.agent for task in scene.commands[-1].tasks] == ["row:a", "row:b"]


@pytest.mark.parametrize(
    ("fault", "commit", "answer"), [("It was pushed", "last", 1), ("", "earlier", 1), ("", "last", 0), ("", "last", 1)]
)
async def test_undo_when_asked_for_then_only_the_last_merge_is_undone_after_confirmation(fault, commit, answer):
    scene, window = open_window()
    scene.answers[PlanMergeUndo] = MergeUndoPreview(commit="last", fault=fault)
    await follow_up.confirm_and_undo_last_merge(answering(answer), window, "/src/a", commit)
    assert list_acts(scene) == [UndoMerge] * ((fault, commit, answer) == ("", "last", 1))


def test_merge_key_when_work_is_queued_or_has_a_pull_request_then_no_new_plan_opens(monkeypatch):
    def open_for(line):
        opening.open_merge_dialog(SimpleNamespace(push_screen=lambda *args: opened.append(args)), window, [line])
        return opened[-1][0]

    for name in ("MergeDialog", "MergeQueueDialog", "PullRequestDialog"):
        monkeypatch.setattr(opening, name, lambda *_, name=name, **__: name)
    window, opened = open_window(queued("a", MergeState.WAITING))[1], []
    assert open_for(window.find_agent_list_entry("row:a")) == "MergeQueueDialog"
    agent = SimpleNamespace(id="row:b", pull_request=SimpleNamespace(pull=SimpleNamespace(state="open")))
    assert open_for(SimpleNamespace(agent=agent, machine="", identity="row:b")) == "PullRequestDialog"
    window.marked.add("row:b")
    assert open_for(window.find_agent_list_entry("row:b")) == "MergeDialog"
    opened[-1][1](None)
    assert window.marked == {"row:b"}
