"""The pull request dialogs on a scripted engine: they act once, after all was shown, and keep what was typed."""

import asyncio
from copy import replace
from unittest.mock import AsyncMock

import pytest
from textual.content import Content

from sot_tui.base.errors import SotError
from sot_tui.command_types.pulls import NO_GITHUB_REMOTE
from sot_tui.engine.client import (
    CancelPullRequestJob,
    CommandOutcome,
    MarkPullRequestFeedbackHandled,
    MarkTurnSeen,
    PlanNextPullRequestStep,
    PullRequestFeedbackPreview,
    PullRequestJobProgress,
    PullRequestPreview,
    ReadPullRequestFeedback,
    RunPlannedPullRequestStep,
    SendPrompt,
    SendPromptResult,
    WaitForPullRequestJob,
)
from sot_tui.screens.pulls import jobs
from sot_tui.screens.pulls.dialog import PullRequestDialog
from sot_tui.screens.pulls.feedback_dialog import PullRequestFeedbackDialog
from sot_tui.screens.pulls.paged_text import MustReadTextView
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import Scene, open_scene

__all__ = ["patient_pilot"]
pytestmark = pytest.mark.guard

LONG = tuple(("", f"Commit {number}") for number in range(14))
SIZE = (60, 20)


def planned(details=LONG[:1]):
    return PullRequestJobProgress(
        done=True, plan=PullRequestPreview("f", "Open", "Push", details, opens=True, title="A")
    )


def hold(scene, kind):
    """Make commands of this kind wait for a reply or an error from the returned queue."""
    replies = asyncio.Queue()

    async def answer(_):
        reply = await replies.get()
        if isinstance(reply, Exception):
            raise reply
        return reply

    scene.answers[kind] = answer
    return replies


async def show(opened, kind, *args, when="confirm"):
    """Open a dialog, and wait until its text is shown and the action `when` is available."""
    dialog = kind(opened.app.machine_state, "shop-box", *args)
    await opened.app.push_screen(dialog)
    await opened.until(lambda: not dialog.explain_why_action_unavailable(when))
    await opened.until(lambda: when == "reload" or dialog.query_one(MustReadTextView).children[0].size.height)
    await opened.pilot.pause()
    return dialog


async def assert_unread(opened, view):
    await opened.until(lambda: view.scroll_y == 0 < view.max_scroll_y)
    assert view.scroll_down_if_end_unseen()


async def test_step_runs_once_after_the_whole_plan_was_shown_and_a_failure_keeps_the_text():
    scene = Scene({"shop": "+ Done"})
    scene.answers[PlanNextPullRequestStep] = planned(LONG)
    scene.answers[RunPlannedPullRequestStep] = PullRequestJobProgress("job")
    replies = hold(scene, WaitForPullRequestJob)
    async with open_scene(scene, SIZE) as opened:
        dialog = await show(opened, PullRequestDialog, "", print)
        dialog.query_one("#pull-title").value = "Mine"
        dialog.set_focus(dialog.query_one("#pull-confirm"))
        await dialog.action_act("confirm")
        await opened.pilot.pause()
        assert not scene.commands_of_type(RunPlannedPullRequestStep)
        dialog.query_one(MustReadTextView).scroll_end(animate=False, immediate=True)
        for _ in range(2):
            await dialog.action_act("confirm")
        await opened.until(lambda: scene.commands_of_type(WaitForPullRequestJob))
        assert (len(scene.commands_of_type(RunPlannedPullRequestStep)), dialog.focused) == (1, None)
        assert dialog.explain_why_action_unavailable("merge")

        replies.put_nowait(PullRequestJobProgress(done=True, succeeded=False, output=("a\x1bb",), fix_prompt="Fix"))
        await opened.until(lambda: not dialog.explain_why_action_unavailable("reload"))
        assert dialog.is_open
        assert dialog.query_one(MustReadTextView).children[0].content.plain.isprintable()
        assert dialog.explain_why_action_unavailable("confirm")
        assert not scene.commands_of_type(MarkTurnSeen)
        sent = hold(scene, SendPrompt)
        await dialog.action_act("reply")
        assert dialog.explain_why_action_unavailable("reply")
        sent.put_nowait(SendPromptResult(succeeded=False, message="No"))
        await opened.until(lambda: not dialog.explain_why_action_unavailable("reload"))

        await dialog.action_act("reload")
        await opened.until(lambda: not dialog.explain_why_action_unavailable("confirm"))
        assert dialog.query_one("#pull-title").value == "Mine"
        await assert_unread(opened, dialog.query_one(MustReadTextView))
        scene.show(scene.fleet.replace(registry_entries={}, rows={}))
        await opened.until(lambda: opened.app.machine_state.find_agent_list_entry("shop-box") is None)
        dialog.action_confirm()
        await opened.until(lambda: jobs.AGENT_GONE in opened.screen_text())


async def test_closing_the_dialog_cancels_its_job_and_a_local_merge_is_never_a_surprise():
    scene = Scene({"shop": "o"})
    merges = []
    scene.answers[PlanNextPullRequestStep] = planned()
    started = hold(scene, RunPlannedPullRequestStep)
    replies = hold(scene, WaitForPullRequestJob)
    async with open_scene(scene, SIZE) as opened:
        for has_started in (True, False):
            scene.commands.clear()
            dialog = await show(opened, PullRequestDialog)
            await dialog.action_act("confirm")
            if has_started:
                started.put_nowait(PullRequestJobProgress("job"))
                await opened.until(lambda: scene.commands_of_type(WaitForPullRequestJob))
            await opened.app.pop_screen()
            if not has_started:
                started.put_nowait(PullRequestJobProgress("job"))
            await opened.pilot.pause()
            await opened.until(lambda: scene.commands_of_type(CancelPullRequestJob))
            replies.put_nowait(SotError(reason := f"Lost {has_started}"))
            await opened.until(lambda reason=reason: reason in str(opened.app.dashboard.last_outcome))
        scene.answers[PlanNextPullRequestStep] = PullRequestJobProgress(
            done=True, succeeded=False, cause=NO_GITHUB_REMOTE
        )
        await show(opened, PullRequestDialog, "", lambda: merges.append(1), when="reload")
        assert merges == []
        scene.answers[ReadPullRequestFeedback] = PullRequestJobProgress.failure("No")
        await opened.app.push_screen(dialog := PullRequestFeedbackDialog(opened.app.machine_state, "shop-box"))
        await opened.until(lambda: dialog.explain_why_action_unavailable("confirm") == "There is no feedback")


async def test_feedback_is_sent_once_after_it_was_shown_and_is_handled_only_if_that_worked():
    scene = Scene({"shop": "o"})
    feedback = PullRequestFeedbackPreview(7, "> line\n" * 30, ("comment:1",))
    scene.answers[ReadPullRequestFeedback] = PullRequestJobProgress(done=True, feedback=feedback)
    scene.answers[MarkPullRequestFeedbackHandled] = CommandOutcome.failure("Not marked")
    sent = hold(scene, SendPrompt)
    async with open_scene(scene, SIZE) as opened:
        dialog = await show(opened, PullRequestFeedbackDialog)
        await dialog.action_act("confirm")
        assert not dialog.explain_why_action_unavailable("confirm")
        await opened.pilot.pause()
        view = dialog.query_one(MustReadTextView)
        view.scroll_end(animate=False, immediate=True)
        await dialog.action_act("confirm")
        assert dialog.explain_why_action_unavailable("confirm") == "Still working"
        sent.put_nowait(SendPromptResult(succeeded=False, message="No"))
        await opened.until(lambda: not dialog.explain_why_action_unavailable("confirm"))
        assert not scene.commands_of_type(MarkPullRequestFeedbackHandled)
        await dialog.action_act("mark_seen")
        await opened.until(lambda: "Not marked" in opened.screen_text())
        assert (dialog.is_open, len(scene.commands_of_type(SendPrompt))) == (True, 1)
        view.set_content(Content("Another line\n" * 90))
        await assert_unread(opened, view)
        assert MustReadTextView(id="not-laid-out").scroll_down_if_end_unseen()


async def test_job_fails_if_the_connection_is_lost():
    state = AsyncMock(**{"client.run_command.side_effect": SotError("Lost")})
    assert await jobs.run_pull_request_job(state, PlanNextPullRequestStep("a")) == PullRequestJobProgress.failure(
        "Lost"
    )


@pytest.mark.parametrize("quoted_lines", [1, None])
async def test_all_that_is_quoted_from_the_conversation_is_shown_before_it_is_published(quoted_lines):
    title = " ".join(f"title{number}." for number in range(20))
    answer = " ".join(f"word{number}." for number in range(90))
    template = "\nTested?" * 12 + "\nSigned?"
    plan = replace(planned().plan, title=title, body=answer + template, quoted_lines=quoted_lines)
    scene = Scene({"shop": "+ Done"})
    scene.answers[PlanNextPullRequestStep] = PullRequestJobProgress(done=True, plan=plan)
    hold(scene, RunPlannedPullRequestStep)
    async with open_scene(scene, SIZE) as opened:
        dialog = await show(opened, PullRequestDialog)
        seen = ""
        while not scene.commands_of_type(RunPlannedPullRequestStep):
            seen += opened.screen_text()
            await dialog.action_act("confirm")
            await opened.pilot.pause()
    assert [word for word in f"{title} {answer}".split() if word not in seen] == []
    assert ("Signed?" in seen) == (quoted_lines is None)
