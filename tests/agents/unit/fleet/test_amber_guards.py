"""What makes a line amber, what may hide it, and what is said where the state is unknown."""

import pytest

from sot_tui.agents.report import FILE, SCREEN, TITLE, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import BY_SERVER, INTERRUPTED, Session
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.base.git.status import GitStatus
from sot_tui.fleet import labels, needs, notice_policy, overview, queue_file, usage
from sot_tui.fleet.occupants import list_agent_folders_and_activity
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.queries import agent_names, turn_progress
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.session_matching import match_sessions_to_agents
from sot_tui.fleet.status import reviews, stopped_agents
from sot_tui.fleet.status.attention import capture_state_for_snooze, get_reason_agent_needs_user
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.limit_notices import find_unreported_usage_limits
from sot_tui.fleet.turns import SESSION_FILES_SERVICE, Turn, TurnTracker
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values import (
    KEYS,
    MAIL,
    Continuation,
    InboxSummary,
    PendingAgentRequest,
    PromptQueue,
    QueuedPrompt,
    ServiceFailure,
    State,
)
from sot_tui.github.values import PullRequest, PullRequestStatus
from tests.support.state_scene import LIMIT, NOW, make_entry, make_fleet, make_row, stamp

pytestmark = pytest.mark.guard

PROMPTS = (QueuedPrompt("p", "go"),)
CONTINUING = {"row:r": PromptQueue(PROMPTS, continuation=Continuation(NOW + 60))}
TASK = PlannedTask("task:1", "go", "/shop", "/shop", "/shop-wt-tax", "tax", "claude")
OUTSIDE = "session:claude:s"


def session(state="idle", says="", since=-100, **fields):
    return Session("claude", "s", "/p", report=StatusReport(state, says, FILE, NOW + since), pid=5)._replace(**fields)


def request(name="q", **fields):
    return PendingAgentRequest(name, "s", "hook", NOW, "permission", "Run it?", (), ("Yes",))._replace(**fields)


def mailed(*names):
    questions = tuple(request(name, session="h", door=MAIL, title="Which one?") for name in names)
    return {"operator": "me", "mail": {"me": InboxSummary(questions=questions)}}


def feedback(at):
    return {"/work/r": PullRequestStatus(PullRequest(1, feedback=("comment:1",), feedback_at=at))}


def first(fleet):
    return get_roster(fleet).listed[0]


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
            make_entry(question="And now?"), sessions={"h": session()}, links={"h": HandleSessionLink(asked="Which?")}
        ),
        "BLOCKED",
    ),
    "an unseen turn that the terminal cannot report": (unseen_in(make_row(""), agent="gemini"), "DONE"),
    "an unseen turn that the terminal has seen": (unseen_in(make_row()), None),
    "a kill in a turn": (make_fleet(make_row(phase="stopped", interrupted=NOW)), "INTERRUPTED"),
    "a crash": (make_fleet(make_row(phase="stopped", crashed=True)), "CRASHED"),
    "a passing error with a retry": (make_fleet(make_row("error", says="overloaded"), queues=CONTINUING), None),
    "a dialog with a retry": (make_fleet(make_row("blocked"), queues=CONTINUING), "BLOCKED"),
    "a failed check with a retry": (make_fleet(make_row("done"), checks={"row:r": WorkCheck(will_retry=True)}), None),
    "a lasting error with a retry": (make_fleet(make_row("error", says="401"), queues=CONTINUING), "ERROR"),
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
            make_row(report=StatusReport("blocked", kind="permission"), screen=StatusReport("blocked", kind="limit"))
        ),
        "BLOCKED",
    ),
    "a dialog while another is allowed": (make_fleet(make_row("blocked"), allowed=("other",)), "BLOCKED"),
    "a held task": (make_fleet(planned={TASK.id: TASK._replace(held_since=NOW)}), "HELD"),
}


@pytest.mark.parametrize(("fleet", "reason"), NEEDS.values(), ids=NEEDS)
def test_line_when_only_the_user_can_help_then_it_is_amber(fleet, reason):
    assert why(fleet) == reason


def test_state_when_unproved_or_hidden_behind_another_then_the_true_one_is_shown():
    assert first(in_container("working", -100)).status(NOW).state is State.ELSEWHERE
    assert not first(in_container("idle", -100)).accepts_prompts
    assert first(NEEDS["a held task"][0]).status(NOW).state is State.ERROR
    both = make_fleet(make_entry(), sessions={"h": session("blocked", "Run it?")}, **mailed("q"))
    assert first(both).status(NOW).summary == "Run it?"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (make_fleet(make_row(), pull_requests=feedback(1)), make_fleet(make_row(), pull_requests=feedback(2))),
        (make_fleet(make_entry(), **mailed("a")), make_fleet(make_entry(), **mailed("a", "b"))),
        (make_fleet(make_row("blocked")), make_fleet(make_row("blocked", since=-10.0))),
    ],
)
def test_snooze_when_more_feedback_or_another_question_comes_then_it_ends(before, after):
    aside = {first(before).wire_key: capture_state_for_snooze(first(before))}
    assert why(before._replace(aside=aside)) is None
    assert why(after._replace(aside=aside))


@pytest.mark.parametrize(
    "stored",
    [
        queue_file.StoredPromptQueue(hold=queue_file.UNDELIVERED, paused="the cause"),
        queue_file.StoredPromptQueue(stuck="the cause"),
        queue_file.StoredPromptQueue((queue_file.StoredPrompt("p", "go", obstacle="the cause", needs_user=True),)),
    ],
)
def test_prompt_when_it_cannot_be_delivered_then_the_line_is_amber_and_says_why(stored):
    stored = stored._replace(prompts=stored.prompts or (queue_file.StoredPrompt("p", "go"),))
    fleet = make_fleet(make_row(), queues={"row:r": stored.to_prompt_queue(line="row:r")})
    assert why(fleet) == "UNDELIVERED"
    assert "the cause" in build_display_status(fleet, first(fleet), NOW).summary


@pytest.mark.parametrize(("asked", "is_open"), [(request(), True), (request(door=KEYS, options=()), False)])
def test_request_when_it_can_be_answered_then_it_counts_as_an_open_dialog(asked, is_open):
    assert first(make_fleet(sessions={OUTSIDE: session()}, requests={"q": asked})).has_open_dialog(NOW) == is_open


def test_question_when_asked_in_text_or_by_mail_then_it_is_no_dialog():
    in_text = make_fleet(make_entry(question="Which?"), sessions={"h": session()})
    for fleet in (in_text, make_fleet(make_entry(), **mailed("q"))):
        assert (why(fleet), first(fleet).has_open_dialog(NOW)) == ("BLOCKED", False)


def test_pause_when_only_the_user_can_end_it_then_a_queued_continue_does_not_hide_it():
    prompt = queue_file.StoredPrompt("p", "go", skips_pause=True, continuation=Continuation())
    assert queue_file.StoredPromptQueue((prompt,), hold=queue_file.BY_USER, paused="by you").to_prompt_queue().paused


@pytest.mark.parametrize(("reset", "continues"), [(-10, True), (-1000, False)])
def test_own_timer_when_long_overdue_then_it_is_not_relied_on(reset, continues):
    figures = SessionUsage(refused_until=NOW + reset, continues_at_reset=True)
    assert first(make_fleet(sessions={OUTSIDE: session(usage=figures)})).will_continue(NOW) == continues


def test_needs_when_a_dialog_shows_one_of_two_requests_then_it_replaces_that_one():
    requests = {name: request(name, command=name) for name in ("ls -l /tmp", "make")}
    fleet = make_fleet(make_row("blocked"), sessions={"row:r": session()}, requests=requests)
    shown = {"row:r": request("dialog", door=KEYS, lines=("make",))}
    assert [item["id"] for item in needs.list_items_needing_user(fleet, shown, NOW)] == ["dialog", "ls -l /tmp"]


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
def test_mail_notice_when_the_session_is_not_plainly_idle_then_it_starts_no_turn(target, in_turn, may_notify):
    assert notice_policy.can_notification_start_turn(target, in_turn=in_turn) == may_notify


def test_occupant_when_not_known_to_be_idle_then_it_is_not_at_rest():
    agents = [make_row(state, state) for state in ("idle", "working", "blocked")]
    others = [make_row("", "prompt", running=""), make_row("", "make", running="make"), make_row("", "silent")]
    stopped = [make_row("error", "limited", LIMIT), make_row(name="cut", interrupted=NOW)]
    occupants = list_agent_folders_and_activity(make_fleet(*agents, *others, *stopped), NOW, {})
    assert [occupant.row for occupant in occupants if occupant.at_rest] == ["idle", "prompt"]


def test_figures_when_out_of_date_then_they_are_not_shown_as_current():
    assert "not known" in usage.format_rate_limit_usage(RateLimitWindow(300, 90, NOW - 1, NOW - 9), NOW)
    review = reviews.AgentReview(state=reviews.DONE, version="1")
    assert [review.format_badge(GitStatus(version=version), None) for version in "12"] == ["no findings", ""]
    for head, is_ready in (("a", True), ("b", False)):
        pull = PullRequestStatus(PullRequest(1, review="approved", head="a"), head)
        fleet = make_fleet(make_row(), pull_requests={"/work/r": pull})
        assert bool(build_display_status(fleet, first(fleet), NOW).summary) == is_ready


def test_stopped_agents_when_remote_or_working_again_then_they_are_not_continued_or_announced():
    remote = make_entry(host="atlas", state=State.BLOCKED, fact="question", summary=LIMIT)
    fleet = make_fleet(remote, make_row("working", interrupted=NOW), make_row("idle", "cut", interrupted=NOW))
    assert first(fleet).status(NOW).state is State.LIMITED
    assert stopped_agents.list_local_usage_limited_agents(fleet, NOW) == []
    assert list(find_unreported_usage_limits(fleet, NOW, ())) == []
    assert [agent.id for agent in stopped_agents.list_local_interrupted_agents(fleet, NOW)] == ["row:cut"]


def test_limit_notice_when_its_text_has_escapes_then_they_are_removed():
    limited = session("error", f"{LIMIT}\x1b[2J", account="/a\x1b[2J")
    (notice,) = find_unreported_usage_limits(make_fleet(sessions={OUTSIDE: limited}), NOW, ())
    assert "\x1b" not in notice.title + notice.message


# -- the list ---------------------------------------------------------------------------------------------------------


def list_agents(fleet, marks=None, machine=""):
    return overview.build_agent_list_snapshot(fleet, UserMarks(marks or {}), NOW, machine)


def test_list_when_work_is_marked_unseen_or_has_crashed_then_it_says_so():
    assert list_agents(make_fleet(make_row()), {"row:r": {"unseen": True}}).needs == 1
    crashed = make_fleet(make_row(phase="stopped", crashed=True), checks={"row:r": WorkCheck(CheckState.PASSED)})
    assert not list_agents(crashed).entries["row:r"].has_result


def test_lists_when_combined_then_each_agent_is_listed_once_and_none_is_lost():
    local = make_fleet(make_entry("shared", host="atlas"), make_entry("namesake", host="zeus"), make_entry("here"))
    remote = make_fleet(
        *(make_entry(name, host="atlas") for name in ("shared", "namesake")), make_entry("here"), host="atlas"
    )
    combined = overview.combine_agent_lists(list_agents(local), [(remote, list_agents(remote, machine="atlas"), 0)])
    assert set(combined.entries) == {"here", "namesake", "@atlas/shared", "@atlas/namesake"}


def test_entry_when_remote_or_second_in_a_terminal_then_it_gets_nothing_of_another_agent():
    remote = make_entry("far", host="atlas", root="/work/r", workspace_id="r")
    twins = (make_entry(name, workspace_id="r") for name in ("a", "b"))
    parts = {"sessions": {"row:r": session()}, "links": {"far": HandleSessionLink(gone=True)}}
    roster = get_roster(make_fleet(remote, *twins, make_row(), pull_requests=feedback(1), **parts))
    far = roster.find("far")
    assert (far.row, far.session, far.link.gone, far.pull_request.pull) == (None, None, False, None)
    assert [agent.id for agent in roster] == ["far", "row:r", "b"]


def test_marks_when_set_for_another_open_conversation_then_the_address_does_not_inherit_them():
    fleet = make_fleet(make_entry(), sessions={"h": session(id="new"), OUTSIDE: session()})
    marks = UserMarks({"h": {"name": "Mine", "conversation": OUTSIDE}})
    assert [labels.get_user_marks(fleet, agent, marks).name for agent in get_roster(fleet)] == ["", "Mine"]


def test_name_when_it_could_mean_two_agents_or_an_unstarted_task_then_it_is_refused():
    rows = (make_row(name=name, label=f"{name}-wt-tax") for name in ("a", "b"))
    with pytest.raises(RefusedError, match="could be any"):
        agent_names.resolve_agent_or_task(make_fleet(*rows), UserMarks(), "tax")
    with pytest.raises(RefusedError, match="not started"):
        agent_names.resolve_agent(make_fleet(planned={TASK.id: TASK}), UserMarks(), "shop/tax")


def test_names_when_a_qualified_one_equals_another_then_they_stay_unique():
    rows = [make_row(name=name, label="api", root=f"/{name}/api") for name in ("a", "b")]
    names = labels.get_display_names_by_key(make_fleet(*rows, make_row(name="c", label="a/api")))
    assert len(set(names.values())) == 3


# -- matching sessions ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("entry", "link", "door", "key"),
    [
        (make_entry(), None, "", "h"),
        (make_entry(host="atlas"), None, "", OUTSIDE),
        (make_entry("me"), None, "", OUTSIDE),
        (make_entry(last_seen=stamp(-9000)), None, "", OUTSIDE),
        (make_entry(), HandleSessionLink(gone=True), "", OUTSIDE),
        (make_entry(), HandleSessionLink("other"), BY_SERVER, OUTSIDE),
    ],
)
def test_session_when_the_address_in_its_folder_cannot_be_its_own_then_it_gets_its_own_line(entry, link, door, key):
    links = {"h": link} if link else {}
    assert list(match_sessions_to_agents(make_fleet(entry, operator="me"), [session(door=door)], links, NOW)) == [key]


@pytest.mark.parametrize("fields", [{"row": "r"}, {}, {"elsewhere": True, "folder": "/work/r"}])
def test_sessions_when_two_claim_one_line_then_neither_is_hidden(fields):
    sessions = [session(pid=pid, **fields) for pid in (5, 6)]
    assert len(match_sessions_to_agents(make_fleet(make_row()), sessions, {}, NOW)) == 2


@pytest.mark.parametrize(
    ("agent", "earlier", "is_matched"),
    [("claude", {}, True), ("codex", {}, False), ("claude", {"row:r": session()}, False)],
)
def test_container_session_when_the_terminal_runs_another_agent_then_it_is_not_matched(agent, earlier, is_matched):
    inside = session(agent=agent, elsewhere=True, folder="/work/r")
    assert (
        "row:r" in match_sessions_to_agents(make_fleet(make_row(), sessions=earlier), [inside], {}, NOW)
    ) == is_matched


# -- events and waiting -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("after", "has_ended"),
    [
        (make_fleet(), True),
        (make_fleet(faults=(ServiceFailure(SESSION_FILES_SERVICE, "unreadable", NOW),)), False),
        (make_fleet(sessions={"session:claude:new": session(id="new")}), False),
    ],
)
def test_session_when_unreadable_or_only_cleared_then_it_has_not_ended(after, has_ended):
    tracker = TurnTracker(make_fleet(sessions={OUTSIDE: session()}), NOW, ())
    assert any(event.state is State.ENDED for event in tracker.update(after, NOW + 1)) == has_ended


def test_end_when_the_registry_learns_of_it_later_then_it_is_reported_once():
    entry, gone = make_entry(last_seen=stamp(1)), {"h": HandleSessionLink(gone=True)}
    tracker = TurnTracker(make_fleet(entry, sessions={"h": session()}), NOW, ())
    events = tracker.update(make_fleet(entry, links=gone), NOW + 2)
    assert [event.state for event in events if event.kind is Turn.CHANGED] == [State.ENDED]


def test_dialog_when_it_was_on_the_screen_before_tracking_began_then_it_is_no_news():
    tracker = TurnTracker(make_fleet(make_row("")), NOW, {"r"})
    asking = make_fleet(make_row("", screen=StatusReport("blocked", "Run it?", SCREEN, NOW + 1)))
    assert {event.kind for event in tracker.update(asking, NOW + 1)} <= {Turn.STIRRED, Turn.NEEDS}


WAITS = {
    "done": (make_fleet(make_row("done")), False, "done"),
    "done, with mail to read": (make_fleet(make_row("done")), True, None),
    "done, with prompts queued": (make_fleet(make_row("done"), queues={"row:r": PromptQueue(PROMPTS)}), False, None),
    "ended": (make_fleet(make_row(phase="stopped")), False, "ended"),
    "exited": (make_fleet(make_entry(waiting="CI"), links={"h": HandleSessionLink(gone=True)}), False, "ended"),
    "failed": (make_fleet(make_row("error")), False, "failed"),
    "failed, with a retry": (make_fleet(make_row("error"), queues=CONTINUING), False, None),
}


@pytest.mark.parametrize(("fleet", "is_due", "outcome"), WAITS.values(), ids=WAITS)
def test_wait_when_no_more_work_is_coming_then_it_ends(fleet, is_due, outcome):
    turn = turn_progress.check_whether_turn_has_ended(fleet, first(fleet), NOW, turn_is_due=is_due, awaits_reply=False)
    assert turn.outcome == outcome


@pytest.mark.parametrize(
    ("state", "outcome"),
    [(None, "failed"), (CheckState.CHECKING, None), (CheckState.FAILED, "failed"), (CheckState.PASSED, "done")],
)
def test_wait_for_a_check_when_it_has_not_passed_then_it_is_not_done(state, outcome):
    fleet = make_fleet(make_row("done"), checks={"row:r": WorkCheck(state, turn=NOW - 100)} if state else {})
    assert turn_progress.include_check(turn_progress.TurnWaitStatus("", "done"), first(fleet), NOW).outcome == outcome
