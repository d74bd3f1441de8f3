"""The state that an agent is shown in, above all where the evidence is old, missing or contradictory."""

import pytest

from sot_tui.agents import limit_messages
from sot_tui.agents.report import FILE, REPORT, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED, Session
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.fleet import as_json, merges, notice_policy, proc_locks, usage
from sot_tui.fleet.occupants import list_agent_folders_and_activity
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status import reviews, stopped_agents
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.limit_notices import find_unreported_usage_limits
from sot_tui.fleet.status.reviews import AgentReview
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.fleet.values.states import State
from sot_tui.git.pulls.values import PullRequest, PullRequestStatus
from sot_tui.git.status import GitStatus
from tests.agents.unit.fleet.sample_agents import first, session
from tests.support.screens.fleets import agents, entry, fleet
from tests.support.screens.scenes import Scene
from tests.support.state_scene import LIMIT, NOW, make_entry, make_fleet, make_row, stamp

pytestmark = pytest.mark.guard


OUTSIDE = "session:claude:s"
SESSION = Session("codex", "s", "/p", pid=5)
REQUEST = PendingAgentRequest("q", "s", "hook", NOW, "permission", "Run it?", (), ("Yes",))


@pytest.mark.parametrize(("reset", "continues"), [(-10, True), (-1000, False)])
def test_long_overdue_timer_of_the_agent_is_not_relied_on(reset, continues):
    figures = SessionUsage(refused_until=NOW + reset, continues_at_reset=True)
    assert first(make_fleet(sessions={OUTSIDE: session(usage=figures)})).will_continue(NOW) == continues


@pytest.mark.parametrize(
    ("target", "in_turn", "may_notify"),
    [
        (session(), False, True),
        (session(), True, False),
        (session("blocked"), False, False),
        (session("working", agent="codex"), False, False),
        (session(maybe_left=True), False, False),
        (session(report=StatusReport("idle", kind=INTERRUPTED)), False, False),
    ],
)
def test_mail_notice_starts_no_turn_unless_the_session_is_clearly_idle(target, in_turn, may_notify):
    assert notice_policy.can_notice_start_turn(target, in_turn=in_turn) == may_notify


def test_occupant_is_not_at_rest_unless_it_is_known_to_be_idle():
    agents = [make_row(state, state) for state in ("idle", "working", "blocked")]
    others = [
        make_row("", "prompt", foreground_program=""),
        make_row("", "make", foreground_program="make"),
        make_row("", "silent"),
    ]
    stopped = [make_row("error", "limited", LIMIT), make_row(name="cut", interrupted_at=NOW)]
    occupants = list_agent_folders_and_activity(make_fleet(*agents, *others, *stopped), NOW, {})
    assert [occupant.row for occupant in occupants if occupant.at_rest] == ["idle", "prompt"]


def test_outdated_figures_are_not_shown_as_current():
    assert "not known" in usage.format_rate_limit_usage(RateLimitWindow(300, 90, NOW - 1, NOW - 9), NOW)
    review = reviews.AgentReview(state=reviews.DONE, version="1")
    assert [review.format_badge(GitStatus(version=version), None) for version in "12"] == ["no findings", ""]
    for head, is_ready in (("a", True), ("b", False)):
        pull = PullRequestStatus(PullRequest(1, review="approved", head="a"), head)
        fleet = make_fleet(make_row(), pull_requests={"/work/r": pull})
        assert bool(build_display_status(fleet, first(fleet), NOW).summary) == is_ready


def test_stopped_agents_that_are_remote_or_working_again_are_not_continued_or_announced():
    remote = make_entry(host="atlas", state=State.BLOCKED, fact="question", summary=LIMIT)
    fleet = make_fleet(remote, make_row("working", interrupted_at=NOW), make_row("idle", "cut", interrupted_at=NOW))
    assert first(fleet).status(NOW).state is State.LIMITED
    assert stopped_agents.list_local_usage_limited_agents(fleet, NOW) == []
    assert list(find_unreported_usage_limits(fleet, NOW, ())) == []
    assert [agent.id for agent in stopped_agents.list_local_interrupted_agents(fleet, NOW)] == ["row:cut"]


def test_escapes_are_removed_from_a_limit_notice():
    limited = session("error", f"{LIMIT}\x1b[2J", account="/a\x1b[2J")
    (notice,) = find_unreported_usage_limits(make_fleet(sessions={OUTSIDE: limited}), NOW, ())
    assert "\x1b" not in notice.title + notice.message


@pytest.mark.parametrize(
    ("fleet", "word"),
    [
        (make_fleet(make_entry(state=State.WORKING)), "working"),
        (make_fleet(make_entry(state=State.WORKING, status_at=stamp(-1000))), "working?"),
        (make_fleet(make_row(report=StatusReport("working", "ls", FILE, NOW, unsure=True))), "working?"),
    ],
)
def test_old_or_guessed_working_state_is_shown_as_doubtful(fleet, word):
    assert build_display_status(fleet, first(fleet), NOW).word == word


@pytest.mark.parametrize(
    ("part", "state"),
    [
        (make_entry(is_malformed=True, last_seen=""), State.SILENT),
        (make_entry(status="spawning", joined=stamp(-1000), last_seen=""), State.STALE),
        (make_row("", phase="unreachable"), State.SILENT),
    ],
)
def test_damaged_overdue_or_unreachable_agent_is_not_shown_as_starting(part, state):
    status = first(make_fleet(part)).status(NOW)
    assert (status.state, status.is_starting) == (state, False)


@pytest.mark.parametrize(("pid", "state"), [(5, State.BLOCKED), (6, State.WORKING)])
def test_request_whose_hook_hides_the_dialog_blocks_only_its_own_process(pid, state):
    fleet = make_fleet(make_row("working"), sessions={"row:r": SESSION}, requests={"q": REQUEST.replace(pid=pid)})
    assert first(fleet).status(NOW).state is state


@pytest.mark.parametrize(("at_prompt", "accepts"), [(False, True), (True, False)])
def test_shell_takes_no_prompts_after_its_agent_has_exited(at_prompt, accepts):
    left_over = StatusReport("idle", source=REPORT, app="claude-code")
    row = make_row(agent="none", is_agent=False, report=left_over, foreground_program="" if at_prompt else None)
    assert first(make_fleet(row)).accepts_prompts == accepts


def test_failed_merge_stays_unresolved_only_for_its_own_agent():
    failed = merges.MergeQueueEntry("m", "a", "a", "tax", "main", state=merges.MergeState.FAILED)
    assert [merges.find_unresolved_merge({"m": failed}, agent) for agent in "ab"] == [failed, None]


def test_changes_in_the_main_checkout_are_not_an_unmerged_task():
    git = {top: GitStatus(top=top, common="/shop/.git", can_merge=True) for top in ("/shop", "/shop-wt-tax")}
    assert list(find_unmerged_work(make_fleet(git=git))) == ["/shop-wt-tax"]


def test_advice_does_not_suggest_killing_a_lock_holder_that_has_ended():
    holder = proc_locks.ProcessUsingInboxLock(812, writes=True, gone=True)
    assert "812" not in proc_locks.suggest_fix_for_stuck_lock(proc_locks.InboxLockHolders("h", (holder,)))


def test_old_note_is_not_shown_if_there_is_a_transcript():
    session = SESSION.replace(report=StatusReport("working"), transcript="/log")
    assert first(make_fleet(make_entry(note="from last week"), sessions={"h": session})).status(NOW).summary == ""


def test_reset_time_of_a_limit_is_unknown_if_no_window_is_used_up_now():
    windows = (RateLimitWindow(300, 100, NOW - 9000, NOW), RateLimitWindow(10080, 40, NOW + 9000, NOW))
    fleet = make_fleet(
        make_row("error", summary=LIMIT), sessions={"row:r": SESSION.replace(usage=SessionUsage(windows=windows))}
    )
    assert first(fleet).status(NOW).until == 0


def test_limit_whose_message_asks_a_question_cannot_be_continued_from():
    assert limit_messages.is_usage_limit_message(LIMIT)
    assert not limit_messages.is_usage_limit_message(f"{LIMIT}. Shall I buy more?")


@pytest.mark.parametrize(("since", "notices"), [(-1, 0), (-100, 1), (-9000, 0)])
def test_unsettled_or_long_past_limit_is_not_announced(since, notices):
    fleet = make_fleet(make_row("error", summary=LIMIT, since=since))
    assert len(list(find_unreported_usage_limits(fleet, NOW, ()))) == notices


def test_permanent_error_is_not_retried():
    assert limit_messages.is_passing_error_message("API Error: 529")
    assert not limit_messages.is_passing_error_message("API Error: 401")


def test_high_usage_is_highlighted():
    session = Session("claude", "a", usage=SessionUsage(windows=(RateLimitWindow(300, 90, NOW + 60, NOW),)))
    assert usage.format_top_bar_usage(fleet(sessions={"a": session}), NOW)[1]


def test_json_gives_no_address_or_review_to_an_agent_that_has_none():
    listed = agents({"far": entry(host="laptop", root="/src/api")})
    shown = Scene({"api": "? make"}).fleet.replace(registry_entries=listed)
    far = get_roster(shown).find("far")
    shown = shown.replace(reviews={far.work_folder: AgentReview("1", "done")})
    assert as_json.serialize_agent(shown, far, NOW)["review"] is None
    assert [need["handle"] for need in as_json.serialize_fleet(shown, NOW)["needs_you"]] == [None]


def test_limit_that_an_agent_reports_again_after_its_reset_is_not_announced_twice():
    def list_notices(since, reported):
        limited = session("error", LIMIT, usage=SessionUsage(refused_until=NOW - 100))
        limited = limited.replace(report=limited.report.replace(since=since))
        return list(find_unreported_usage_limits(make_fleet(sessions={OUTSIDE: limited}), NOW, reported))

    (notice,) = list_notices(NOW - 1000, ())
    assert list_notices(NOW - 50, [notice.key]) == []
