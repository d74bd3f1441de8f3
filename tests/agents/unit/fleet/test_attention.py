"""Work that has stopped without a question needs the user too."""

import pytest

from sot_tui.agents.report import TITLE, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import SessionUsage
from sot_tui.fleet import needs, overview, queue_file
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.queue_file import BY_USER, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.status.attention import (
    AttentionReason,
    capture_state_for_snooze,
    collect_attention_items,
    get_reason_agent_needs_user,
)
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.reviews import AgentReview
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.prompts import Continuation, PromptQueue, QueuedPrompt
from sot_tui.fleet.values.requests import KEYS, MAIL, PendingAgentRequest
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.pulls.values import PullRequest, PullRequestStatus
from tests.agents.unit.fleet.sample_agents import feedback, first, list_agents, session
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene
from tests.support.state_scene import LIMIT, make_entry, make_fleet, make_row

PROMPTS = (QueuedPrompt("p", "go"),)
CONTINUING = {"row:r": PromptQueue(PROMPTS, continuation=Continuation(NOW + 60))}
TASK = PlannedTask("task:1", "go", "/shop", "/shop", "/shop-wt-tax", "tax", "claude")
OUTSIDE = "session:claude:s"
SESSION = Session("codex", "s", "/p", pid=5)
REQUEST = PendingAgentRequest("q", "s", "hook", NOW, "permission", "Run it?", (), ("Yes",))


def list_reasons(fleet):
    return [item.why for item in collect_attention_items(fleet, NOW)]


@pytest.mark.parametrize(("activity", "reasons"), [("x", [AttentionReason.CRASHED]), ("-", [])])
def test_ended_agent_needs_the_user_only_if_it_crashed(activity, reasons):
    assert list_reasons(Scene({"api": activity}).fleet) == reasons


@pytest.mark.parametrize(("stuck_line", "reasons"), [("api-box", [AttentionReason.UNDELIVERED]), ("", [])])
def test_paused_queue_needs_the_user_only_after_a_failed_delivery(stuck_line, reasons):
    scene = Scene({"api": "o"})
    scene.queue("api", "Go on", pause_reason="it was paused", stuck_agent_key=stuck_line)
    assert list_reasons(scene.fleet) == reasons


@pytest.mark.guard
def test_no_continue_is_sent_while_the_user_has_paused_the_queue():
    queue = StoredPromptQueue((StoredPrompt("p", "continue", skips_pause=True, continuation=Continuation()),))
    assert queue.continuation
    assert queue.with_hold(BY_USER, "by you").continuation is None


@pytest.mark.parametrize(("held_since", "reasons"), [(NOW - 60, [AttentionReason.HELD]), (0.0, [])])
def test_waiting_task_needs_the_user_only_if_it_cannot_start(held_since, reasons):
    task = PlannedTask("task:a", "Fix it", "/shop", "/shop", "/wt", "a", "claude", held_since=held_since)
    assert list_reasons(Fleet(planned_tasks={task.id: task})) == reasons


@pytest.mark.parametrize(("handled", "reasons"), [((), [AttentionReason.FEEDBACK]), (("ci",), [])])
def test_failed_pull_request_check_needs_the_user_until_it_is_handled(handled, reasons):
    fleet = Scene({"api": "o"}).fleet
    status = PullRequestStatus(PullRequest(7, failed=("test",), feedback=("ci",), handled=handled))
    assert list_reasons(fleet.replace(pull_requests={fleet.rows["api"].root: status})) == reasons


def request(name="q", **fields):
    return PendingAgentRequest(name, "s", "hook", NOW, "permission", "Run it?", (), ("Yes",)).replace(**fields)


def mailed(*names):
    questions = tuple(request(name, session="h", channel=MAIL, title="Which one?") for name in names)
    return {"operator": "me", "mail": {"me": InboxSummary(questions=questions)}}


def why(fleet):
    need = get_reason_agent_needs_user(fleet, first(fleet), NOW)
    return need and need.why.name


def in_container(state, since):
    return make_fleet(sessions={OUTSIDE: session(state, since=since, elsewhere=True)})


def unseen_in(row, **fields):
    return make_fleet(row, sessions={"row:r": session(unseen=True, finished=NOW, **fields)})


NEEDS = {
    "a container's dialog": (in_container("blocked", -100), "BLOCKED"),
    "a container's left-over dialog": (in_container("blocked", -90_000), None),
    "a turn that we stopped": (make_fleet(make_row(stop_reason="out of time")), "INTERRUPTED"),
    "a dialog after our stop": (make_fleet(make_row("blocked", stop_reason="out of time")), "BLOCKED"),
    "a question by mail": (make_fleet(make_entry(), **mailed("q")), "BLOCKED"),
    "an error behind an idle title": (
        make_fleet(make_row(report=StatusReport("idle", source=TITLE)), sessions={"row:r": session("error")}),
        "ERROR",
    ),
    "a question after a closed one": (
        make_fleet(
            make_entry(question="And now?"),
            sessions={"h": session()},
            session_links={"h": HandleSessionLink(asked="Which?")},
        ),
        "BLOCKED",
    ),
    "an unseen turn that the terminal cannot report": (unseen_in(make_row(""), agent="gemini"), "DONE"),
    "an unseen turn that the terminal has seen": (unseen_in(make_row()), None),
    "a kill in a turn": (make_fleet(make_row(phase="stopped", interrupted_at=NOW)), "INTERRUPTED"),
    "a crash": (make_fleet(make_row(phase="stopped", has_crashed=True)), "CRASHED"),
    "a passing error with a retry": (make_fleet(make_row("error", summary="overloaded"), queues=CONTINUING), None),
    "a dialog with a retry": (make_fleet(make_row("blocked"), queues=CONTINUING), "BLOCKED"),
    "a failed check with a retry": (make_fleet(make_row("done"), checks={"row:r": WorkCheck(will_retry=True)}), None),
    "a lasting error with a retry": (make_fleet(make_row("error", summary="401"), queues=CONTINUING), "ERROR"),
    "feedback": (make_fleet(make_row(), pull_requests=feedback(1)), "FEEDBACK"),
    "feedback while it works": (make_fleet(make_row("working"), pull_requests=feedback(1)), None),
    "a result of a resting agent": (make_fleet(make_row("done", phase="stopped", last_session=session())), "DONE"),
    "a dialog that a limit opened": (
        make_fleet(
            make_row(report=StatusReport("blocked", vague=True)),
            sessions={"row:r": session("error", LIMIT, usage=SessionUsage(refused_until=NOW + 60))},
        ),
        "LIMITED",
    ),
    "a permission that mentions a limit": (
        make_fleet(
            make_row(
                report=StatusReport("blocked", kind="permission"), screen_report=StatusReport("blocked", kind="limit")
            )
        ),
        "BLOCKED",
    ),
    "a dialog while another is allowed": (make_fleet(make_row("blocked"), allowed_request_ids=("other",)), "BLOCKED"),
    "a held task": (make_fleet(planned_tasks={TASK.id: TASK.replace(held_since=NOW)}), "HELD"),
}


@pytest.mark.guard
@pytest.mark.parametrize(("fleet", "reason"), NEEDS.values(), ids=NEEDS)
def test_line_is_amber_when_only_the_user_can_help(fleet, reason):
    assert why(fleet) == reason


@pytest.mark.guard
def test_line_shows_a_check_or_review_that_needs_attention():
    failed = make_fleet(
        make_row("done"), checks={"row:r": WorkCheck(CheckState.FAILED, "test_tax", turn_stamp=NOW - 100)}
    )
    assert "test_tax" in needs.list_items_needing_user(failed, {}, NOW)[0]["text"]
    assert AgentReview(findings=2, open_findings=2).format_badge(None, None) == "2 findings"


@pytest.mark.guard
def test_true_state_is_shown_in_place_of_an_unproved_or_masking_one():
    assert first(in_container("working", -100)).status(NOW).state is State.ELSEWHERE
    assert not first(in_container("idle", -100)).accepts_prompts
    assert first(NEEDS["a held task"][0]).status(NOW).state is State.ERROR
    both = make_fleet(make_entry(), sessions={"h": session("blocked", "Run it?")}, **mailed("q"))
    assert first(both).status(NOW).summary == "Run it?"


@pytest.mark.guard
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (make_fleet(make_row(), pull_requests=feedback(1)), make_fleet(make_row(), pull_requests=feedback(2))),
        (make_fleet(make_entry(), **mailed("a")), make_fleet(make_entry(), **mailed("a", "b"))),
        (make_fleet(make_row("blocked")), make_fleet(make_row("blocked", since=-10.0))),
    ],
)
def test_snooze_ends_on_more_feedback_or_another_question(before, after):
    aside = {first(before).wire_key: capture_state_for_snooze(first(before))}
    assert why(before.replace(snoozes=aside)) is None
    assert why(after.replace(snoozes=aside))


@pytest.mark.guard
@pytest.mark.parametrize(
    "stored",
    [
        queue_file.StoredPromptQueue(hold=queue_file.UNDELIVERED, pause_reason="the cause"),
        queue_file.StoredPromptQueue(stuck_reason="the cause"),
        queue_file.StoredPromptQueue((queue_file.StoredPrompt("p", "go", obstacle="the cause", needs_user=True),)),
    ],
)
def test_undeliverable_prompt_turns_the_line_amber_and_gives_the_reason(stored):
    stored = stored.replace(prompts=stored.prompts or (queue_file.StoredPrompt("p", "go"),))
    fleet = make_fleet(make_row(), queues={"row:r": stored.to_prompt_queue(line="row:r")})
    assert why(fleet) == "UNDELIVERED"
    assert "the cause" in build_display_status(fleet, first(fleet), NOW).summary


@pytest.mark.guard
@pytest.mark.parametrize(("asked", "is_open"), [(request(), True), (request(channel=KEYS, options=()), False)])
def test_answerable_request_counts_as_an_open_dialog(asked, is_open):
    assert first(make_fleet(sessions={OUTSIDE: session()}, requests={"q": asked})).has_open_dialog(NOW) == is_open


@pytest.mark.guard
def test_request_without_answers_lists_no_way_to_answer():
    fleet = make_fleet(make_row("blocked"), sessions={"row:r": SESSION}, requests={"q": REQUEST.replace(options=())})
    assert [item["door"] for item in needs.list_items_needing_user(fleet, {}, NOW)] == [None]


@pytest.mark.guard
def test_question_in_text_or_by_mail_is_not_a_dialog():
    in_text = make_fleet(make_entry(question="Which?"), sessions={"h": session()})
    for fleet in (in_text, make_fleet(make_entry(), **mailed("q"))):
        assert (why(fleet), first(fleet).has_open_dialog(NOW)) == ("BLOCKED", False)


@pytest.mark.guard
def test_queued_continue_does_not_hide_a_pause_that_only_the_user_can_end():
    prompt = queue_file.StoredPrompt("p", "go", skips_pause=True, continuation=Continuation())
    assert (
        queue_file.StoredPromptQueue((prompt,), hold=queue_file.BY_USER, pause_reason="by you")
        .to_prompt_queue()
        .pause_reason
    )


@pytest.mark.guard
def test_dialog_that_shows_one_of_two_requests_replaces_only_that_one():
    requests = {name: request(name, command=name) for name in ("ls -l /tmp", "make")}
    fleet = make_fleet(make_row("blocked"), sessions={"row:r": session()}, requests=requests)
    shown = {"row:r": request("dialog", channel=KEYS, lines=("make",))}
    assert [item["id"] for item in needs.list_items_needing_user(fleet, shown, NOW)] == ["dialog", "ls -l /tmp"]


@pytest.mark.guard
def test_list_shows_work_that_is_marked_unseen_or_has_crashed():
    assert list_agents(make_fleet(make_row()), {"row:r": {"unseen": True}}).needs == 1
    crashed = make_fleet(make_row(phase="stopped", has_crashed=True), checks={"row:r": WorkCheck(CheckState.PASSED)})
    assert not list_agents(crashed).entries["row:r"].has_result


@pytest.mark.guard
def test_list_shows_a_failed_check_result_first():
    checks = {"row:b": WorkCheck(CheckState.FAILED, turn_stamp=NOW - 100, merge_order=NOW)}
    fleet = make_fleet(make_row("done", "a"), make_row("done", "b"), checks=checks)
    assert list(overview.build_agent_list_snapshot(fleet, UserMarks(), NOW).entries) == ["row:b", "row:a"]
