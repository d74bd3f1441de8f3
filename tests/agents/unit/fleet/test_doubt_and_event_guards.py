"""A doubtful state is shown as doubtful, a pause holds, and only real news becomes an event."""

import pytest

from sot_tui.agents import limit_messages, report, terminal_status
from sot_tui.agents.report import FILE, REPORT, SCREEN, TITLE, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.base.git.status import GitStatus
from sot_tui.fleet import merges, needs, overview, proc_locks
from sot_tui.fleet.queries import turn_progress
from sot_tui.fleet.queue_file import BY_USER, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.session_matching import match_sessions_to_agents
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.limit_notices import find_unreported_usage_limits
from sot_tui.fleet.status.reviews import AgentReview
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.turns import Turn, TurnTracker
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values import Continuation, InboxSummary, PendingAgentRequest, PromptQueue, QueuedPrompt, State
from tests.support.state_scene import LIMIT, NOW, make_entry, make_fleet, make_row, stamp

pytestmark = pytest.mark.guard

SESSION = Session("codex", "s", "/p", pid=5)
REQUEST = PendingAgentRequest("q", "s", "hook", NOW, "permission", "Run it?", (), ("Yes",))


def first(fleet):
    return get_roster(fleet).listed[0]


@pytest.mark.parametrize(
    ("fleet", "word"),
    [
        (make_fleet(make_entry(state=State.WORKING)), "working"),
        (make_fleet(make_entry(state=State.WORKING, status_at=stamp(-1000))), "working?"),
        (make_fleet(make_row(report=StatusReport("working", "ls", FILE, NOW, unsure=True))), "working?"),
    ],
)
def test_work_when_old_or_only_guessed_then_it_is_shown_in_doubt(fleet, word):
    assert build_display_status(fleet, first(fleet), NOW).word == word


@pytest.mark.parametrize(
    ("part", "state"),
    [
        (make_entry(malformed=True, last_seen=""), State.SILENT),
        (make_entry(status="spawning", joined=stamp(-1000), last_seen=""), State.STALE),
        (make_row("", phase="unreachable"), State.SILENT),
    ],
)
def test_agent_when_damaged_overdue_or_unreachable_then_it_is_not_starting(part, state):
    status = first(make_fleet(part)).status(NOW)
    assert (status.state, status.is_starting) == (state, False)


@pytest.mark.parametrize(("pid", "state"), [(5, State.BLOCKED), (6, State.WORKING)])
def test_request_when_its_hook_hides_the_dialog_then_only_its_own_process_is_blocked(pid, state):
    fleet = make_fleet(make_row("working"), sessions={"row:r": SESSION}, requests={"q": REQUEST._replace(pid=pid)})
    assert first(fleet).status(NOW).state is state


def test_request_when_it_has_no_answers_then_no_way_to_answer_is_listed():
    fleet = make_fleet(make_row("blocked"), sessions={"row:r": SESSION}, requests={"q": REQUEST._replace(options=())})
    assert [item["door"] for item in needs.list_items_needing_user(fleet, {}, NOW)] == [None]


@pytest.mark.parametrize(("at_prompt", "accepts"), [(False, True), (True, False)])
def test_shell_when_its_agent_has_exited_then_it_takes_no_prompts(at_prompt, accepts):
    left_over = StatusReport("idle", source=REPORT, app="claude-code")
    row = make_row(agent="none", is_agent=False, report=left_over, running="" if at_prompt else None)
    assert first(make_fleet(row)).accepts_prompts == accepts


def test_list_when_a_check_has_failed_then_that_result_comes_first():
    checks = {"row:b": WorkCheck(CheckState.FAILED, turn=NOW - 100, merge_order=NOW)}
    fleet = make_fleet(make_row("done", "a"), make_row("done", "b"), checks=checks)
    assert list(overview.build_agent_list_snapshot(fleet, UserMarks(), NOW).entries) == ["row:b", "row:a"]


def test_merge_when_it_has_failed_then_it_stays_open_for_its_own_agent():
    failed = merges.MergeQueueEntry("m", "a", "a", "tax", "main", state=merges.MergeState.FAILED)
    assert [merges.find_unresolved_merge({"m": failed}, agent) for agent in "ab"] == [failed, None]


def test_changes_when_in_the_main_checkout_then_they_are_no_unmerged_task():
    git = {top: GitStatus(top=top, common="/shop/.git", can_merge=True) for top in ("/shop", "/shop-wt-tax")}
    assert list(find_unmerged_work(make_fleet(git=git))) == ["/shop-wt-tax"]


def test_advice_when_a_locks_holder_has_ended_then_its_pid_is_not_named_to_kill():
    holder = proc_locks.ProcessUsingInboxLock(812, writes=True, gone=True)
    assert "812" not in proc_locks.suggest_fix_for_stuck_lock(proc_locks.InboxLockHolders("h", (holder,)))


def test_queue_when_the_user_pauses_it_then_no_continue_goes_ahead():
    queue = StoredPromptQueue((StoredPrompt("p", "continue", skips_pause=True, continuation=Continuation()),))
    assert queue.continuation
    assert queue.with_hold(BY_USER, "by you").continuation is None


@pytest.mark.parametrize(
    ("sessions", "links"),
    [
        ([SESSION, SESSION._replace(id="t", pid=6)], {}),
        ([SESSION._replace(elsewhere=True)], {}),
        ([SESSION._replace(elsewhere=True)], {"h": HandleSessionLink("s")}),
    ],
)
def test_address_when_two_sessions_or_a_containers_could_have_it_then_none_gets_it(sessions, links):
    assert "h" not in match_sessions_to_agents(make_fleet(make_entry()), sessions, links, NOW)


def test_session_when_in_another_folder_or_without_a_route_then_it_gets_no_address_or_prompts():
    matched = match_sessions_to_agents(make_fleet(make_entry()), [Session("gemini", "s", "/other")], {}, NOW)
    assert "h" not in matched
    assert not first(make_fleet(sessions=matched)).accepts_prompts


def test_note_when_there_is_a_transcript_then_an_old_one_is_not_shown():
    session = SESSION._replace(report=StatusReport("working"), transcript="/log")
    assert first(make_fleet(make_entry(note="from last week"), sessions={"h": session})).status(NOW).summary == ""


def test_limit_when_no_window_is_used_up_now_then_its_reset_is_unknown():
    windows = (RateLimitWindow(300, 100, NOW - 9000, NOW), RateLimitWindow(10080, 40, NOW + 9000, NOW))
    fleet = make_fleet(
        make_row("error", says=LIMIT), sessions={"row:r": SESSION._replace(usage=SessionUsage(windows=windows))}
    )
    assert first(fleet).status(NOW).until == 0


def test_line_when_a_check_a_review_or_a_hold_needs_a_look_then_it_says_so():
    failed = make_fleet(make_row("done"), checks={"row:r": WorkCheck(CheckState.FAILED, "test_tax", turn=NOW - 100)})
    assert "test_tax" in needs.list_items_needing_user(failed, {}, NOW)[0]["text"]
    assert AgentReview(findings=2, open_findings=2).format_badge(None, None) == "2 findings"
    queue = PromptQueue((QueuedPrompt("p", "go"),), "held: no account", stuck_line="row:r")
    held = make_fleet(make_row(interrupted=NOW), queues={"row:r": queue})
    assert build_display_status(held, first(held), NOW).summary == queue.paused


def test_wait_when_a_dialog_is_open_then_neither_mail_nor_a_check_prolongs_it():
    fleet = make_fleet(make_row("blocked"), checks={"row:r": WorkCheck()})
    turn = turn_progress.check_whether_turn_has_ended(fleet, first(fleet), NOW, turn_is_due=True, awaits_reply=False)
    assert turn_progress.include_check(turn, first(fleet), NOW).outcome == "blocked"


# -- what agents report -----------------------------------------------------------------------------------------------


def test_limit_when_its_message_asks_something_then_it_is_not_one_to_continue_from():
    assert limit_messages.is_usage_limit_message(LIMIT)
    assert not limit_messages.is_usage_limit_message(f"{LIMIT}. Shall I buy more?")


def test_dialog_when_many_tasks_follow_it_or_its_text_is_damaged_then_it_still_blocks():
    status = report.apply_osc_status_report(report.NO_REPORT, "state=blocked:id=asks:msg=A", NOW)
    for number in range(report.PARTS_LIMIT):
        status = report.apply_osc_status_report(status, f"state=working:id={number}", NOW)
    assert status.is_blocked


def test_title_when_it_changes_then_it_is_unviewed_unless_a_report_overrules_it():
    titled, reported = (
        terminal_status.TerminalStatus(viewed=True),
        terminal_status.terminal_status_from_screen("state=done"),
    )
    assert not terminal_status.update_terminal_status(titled, TITLE, "done", NOW).viewed
    assert terminal_status.update_terminal_status(reported, TITLE, "spinner", NOW) == reported


# -- events -----------------------------------------------------------------------------------------------------------


def list_news(before, after, kinds=(Turn.CHANGED, Turn.ENDED, Turn.ASKS, Turn.LIMITED)):
    return [event.kind for event in TurnTracker(before, NOW, ()).update(after, NOW + 20) if event.kind in kinds]


def on_screen(says, since):
    return make_fleet(make_row("", screen=StatusReport("blocked", says, SCREEN, NOW + since)))


NO_NEWS = {
    "another machine's result": (
        make_fleet(),
        make_fleet(make_entry(host="atlas", state=State.DONE, status_at=stamp(5))),
    ),
    "a limit from before": (make_fleet(), make_fleet(make_row("error", says=LIMIT))),
    "the same result again": (make_fleet(make_row("done")), make_fleet(make_row("done", since=5))),
    "a redrawn dialog": (on_screen("Run", -5), on_screen("Run it?", 5)),
}


@pytest.mark.parametrize(("before", "after"), NO_NEWS.values(), ids=NO_NEWS)
def test_change_when_foreign_old_or_a_repeat_then_it_is_no_event(before, after):
    assert list_news(before, after) == []


def test_old_mail_when_it_is_first_counted_then_it_is_no_new_need():
    uncounted = make_fleet(make_entry("me"), operator="me")
    assert list_news(uncounted, uncounted._replace(mail={"me": InboxSummary(unread=1)}), [Turn.NEEDS]) == []


@pytest.mark.parametrize(("since", "notices"), [(-1, 0), (-100, 1), (-9000, 0)])
def test_limit_when_unsettled_or_long_past_then_it_is_not_announced(since, notices):
    fleet = make_fleet(make_row("error", says=LIMIT, since=since))
    assert len(list(find_unreported_usage_limits(fleet, NOW, ()))) == notices


@pytest.mark.parametrize(("state", "says"), [("done", "Done"), ("blocked", "permission prompt")])
def test_change_when_the_transcript_lacks_its_text_then_it_waits_a_moment(state, says):
    fleet = make_fleet(
        make_row(state, says=says, since=19), sessions={"row:r": Session("claude", "s", transcript="/log")}
    )
    assert list_news(make_fleet(), fleet) == []
