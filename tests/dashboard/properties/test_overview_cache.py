"""The cached agent list and its text equal those built anew, after any changes to agents, marks and the clock."""

import pytest
from hypothesis import strategies as st

from sot_tui.agents.report import BackgroundTask, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import format_timestamp
from sot_tui.fleet import overview
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import Roster, get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze
from sot_tui.fleet.user_marks import CONVERSATION, UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.requests import MAIL, PendingAgentRequest
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.decisions.values import Decision
from sot_tui.git.pulls.values import PullRequest, PullRequestStatus
from sot_tui.git.status import ChangedFileAndLineCounts, GitStatus
from sot_tui.screens.list.entry_text import EntryTextCache, collect_entry_text
from sot_tui.screens.window_state import DashboardState
from tests.support.examples import given_few_or_many
from tests.support.screens.fleets import FakeClient
from tests.support.screens.night import Night, find_folder

pytestmark = pytest.mark.bytes

NOW = 1_780_000_000
HANDLES = ("shop-box", "shop-term-box", "api-box", "me-box")
TERMINALS = ("ws-1", "ws-2", "ws-3")
CONVERSATIONS = ("session:claude:a", "session:claude:b")
ROOTS = ("/src/shop", "/old/shop", "/src/api")
TASK_IDS = ("task:3", "task:4")
LIST_KEYS = (*HANDLES, *map(make_terminal_agent_id, TERMINALS), *CONVERSATIONS)
REPORTS = (
    StatusReport(),
    *(StatusReport(state, "text", "report", NOW - 5) for state in ("working", "idle", "done", "blocked")),
    *(StatusReport("error", "You've hit your limit", "report", NOW - age) for age in (1, 2, 3)),
    StatusReport("idle", "", "report", NOW, parts=(BackgroundTask("1", "working", "make", NOW - 570, command=True),)),
)


def make_value(random, field, key):
    """Return a random value for `key` in one of the snapshot's mappings. The pools are small, so that agents clash."""

    def one_of(*values):
        return random.choice(values)

    if field == "registry_entries":
        state = one_of(None, State.IDLE, State.WORKING, State.DONE, State.BLOCKED)
        agent = RegistryEntry(
            key, one_of("box", "box", "far"), one_of("", "", *TERMINALS), root=one_of(*ROOTS), state=state
        )
        return agent.replace(is_done=state is State.DONE, last_seen=format_timestamp(NOW - one_of(0, 560, 590, 9000)))
    if field == "rows":
        row = RowSnapshot(key, "shop", one_of("shop", "api"), one_of(*ROOTS), "claude", one_of("ready", "stopped"))
        row = row.replace(handle=one_of("", "", *HANDLES), beside=one_of("", "ws-1") if key != "ws-1" else "")
        return row.replace(report=one_of(*REPORTS), is_agent=True, started_at=NOW - one_of(0, 900))
    if field == "sessions":
        conversation = key[-1] if key in CONVERSATIONS else one_of("a", "b")
        return Session("claude", conversation, one_of(*ROOTS), report=one_of(*REPORTS), title=one_of("", "Title"))
    if field == "git":
        git = GitStatus(NOW, key, "/src/.git", key, base=one_of(*ROOTS), contents=one_of("v1", "v2"))
        totals = ChangedFileAndLineCounts(1, one_of(1, 2), 0)
        return git.replace(totals=totals, can_merge=one_of(True, False), is_merged=one_of(True, False, False))
    request = PendingAgentRequest("1", one_of("a", *HANDLES), MAIL, NOW, "question", "Which?", (), ())
    return {
        "mail": InboxSummary(unread=one_of(0, 1), questions=one_of((), (), (request,))),
        "pull_requests": PullRequestStatus(PullRequest(1, feedback=one_of((), ("comment:1",)))),
        "checks": WorkCheck(one_of(CheckState.PASSED, CheckState.FAILED)),
        "planned_tasks": PlannedTask(
            key, "go", "/a", "/a", "/b", one_of("x", "y"), "claude", held_since=one_of(None, NOW)
        ),
        "decisions": Decision(one_of("", "v1"), one_of("", "v1"), NOW + 9000, one_of("v1", "v1", "v2"), NOW + 9000),
        "started_tasks": StartedTask(one_of(*TASK_IDS)),
        "session_links": HandleSessionLink(gone=one_of(True, False)),
        "requests": request.replace(channel="hook"),
        "queues": PromptQueue((QueuedPrompt("1", "go"),), stuck_agent_key=one_of("", *LIST_KEYS)),
    }[field]


def change_one_value(random, fleet):
    field, keys = random.choice(
        [("registry_entries", HANDLES), ("rows", TERMINALS), ("sessions", LIST_KEYS)] * 4
        + [
            ("mail", HANDLES),
            ("session_links", HANDLES),
            ("mail", HANDLES),
            ("requests", "1"),
            ("queues", LIST_KEYS[4:6]),
        ]
        + [("git", ROOTS), ("pull_requests", ROOTS), ("checks", LIST_KEYS), ("planned_tasks", ("task:1", "task:2"))]
        + [("started_tasks", LIST_KEYS[4:7]), ("decisions", TASK_IDS), ("decisions", LIST_KEYS)]
    )
    key = random.choice(keys)
    values = dict(getattr(fleet, field))
    values[key] = make_value(random, field, key)
    if random.random() < 0.25:
        del values[key]
    return fleet.replace(**{field: values})


@given_few_or_many(st.randoms(use_true_random=True), st.sampled_from(["", "atlas"]), few=20, many=1000)
def test_cached_list_equals_a_full_rebuild_after_any_change(random, machine):
    fleet = Fleet(host="box", operator="me-box")
    marks = UserMarks()
    now = NOW
    texts = EntryTextCache()
    client = FakeClient(fleet)
    window = DashboardState(client).local
    state = window.dashboard.add_machine(machine, client) if machine else window
    prefix = machine and f"@{machine}/"
    for _ in range(200):
        action = random.random()
        if action < 0.7:
            fleet = change_one_value(random, fleet)
        elif action < 0.76:
            mark = {"pinned": True, CONVERSATION: prefix + random.choice(CONVERSATIONS)}
            mark = random.choice([mark, {"unseen": True}, {"accepted": "v1"}])
            marks = marks.with_preferences(prefix + random.choice(LIST_KEYS), mark)
        elif action < 0.78 and (agents := list(get_roster(fleet))):
            agent = random.choice(agents)
            fleet = fleet.replace(snoozes={agent.wire_key: capture_state_for_snooze(agent)})
        else:
            now = max(NOW, now + random.choice([1, 1, 1, 1, 2, 7, 25, -40]))
        client.fleet = fleet
        client.moment = now
        state.dashboard.marks = marks
        cached = state.agents_on_this_machine
        rebuilt = overview.build_agent_list_snapshot(fleet, marks, now, machine)
        assert (list(cached.entries.items()), cached.needs) == (list(rebuilt.entries.items()), rebuilt.needs)
        texts.advance_to(now)
        for entry in cached.entries.values():
            if random.random() < 0.02:
                state.record_user_answered_agent(entry.identity)
            assert texts.get(state, entry) == collect_entry_text(state, entry)


@given_few_or_many(st.randoms(use_true_random=True), few=20, many=1000)
def test_views_and_states_that_the_roster_reuses_equal_newly_built_ones(random):
    fleet = Fleet(host="box", operator="me-box")
    for _ in range(200):
        fleet = change_one_value(random, fleet)
        now = NOW + random.choice([-1, 0, 9.5, 10, 29.5, 30, 40, 900])
        reused = get_roster(fleet)
        fresh = Roster(fleet, {})
        assert [(agent, agent.status(now)) for agent in reused] == [(agent, agent.status(now)) for agent in fresh]
        assert all(reused.find(agent.id) is reused.find(agent.wire_key) is agent for agent in reused)


@pytest.mark.guard
def test_pin_passes_to_the_next_conversation_at_the_address_when_its_own_closes():
    earlier, later = (Session("claude", conversation, "/src/shop") for conversation in "ab")
    agents = {"web": RegistryEntry("web", "box")}
    client = FakeClient(Fleet(host="box", registry_entries=agents, sessions={"web": later, CONVERSATIONS[0]: earlier}))
    window = DashboardState(client, marks=UserMarks({"web": {"pinned": True, CONVERSATION: CONVERSATIONS[0]}})).local
    assert not window.agents_on_this_machine.entries["web"].mark.pinned
    client.fleet = client.fleet.replace(sessions={"web": later})
    assert window.agents_on_this_machine.entries["web"].mark.pinned


def test_cached_entry_follows_each_decision_and_the_others_are_kept():
    scene = Night([(name, name, "+ Done", "") for name in ("tax", "cart")])
    window = DashboardState(scene).local
    other = window.find_agent_list_entry("row:shop-wt-cart")
    task_id = window.find_agent_list_entry("row:shop-wt-tax").agent.task_id
    read = Decision(decided_at=scene.now(), version="v1", read_at=scene.now())
    for decision, phase in (
        (read.replace(accepted_version="v1"), Phase.ACCEPTED),
        (read.replace(rejected_version="v1"), Phase.REJECTED),
        (read.replace(accepted_version="v0"), Phase.TO_REVIEW),
    ):
        scene.show(scene.fleet.replace(decisions={task_id: decision}))
        assert window.find_agent_list_entry("row:shop-wt-tax").task_status.phase is phase
        assert window.find_agent_list_entry("row:shop-wt-cart") is other


def test_marks_and_git_status_rebuild_only_the_entry_that_they_are_about():
    scene = Night([(name, name, "+ Done", "") for name in ("tax", "cart")])
    window = DashboardState(scene).local
    folder = find_folder("tax")
    other = window.find_agent_list_entry("row:shop-wt-cart")
    window.dashboard.marks = window.dashboard.marks.with_preferences("row:shop-wt-tax", {"accepted": "tax"})
    assert window.find_agent_list_entry("row:shop-wt-tax").task_status.phase is Phase.ACCEPTED
    merged = scene.fleet.git[folder].replace(can_merge=False, is_merged=True)
    scene.show(scene.fleet.replace(git={**scene.fleet.git, folder: merged}))
    assert window.find_agent_list_entry("row:shop-wt-tax").task_status.phase is Phase.LANDED
    assert window.find_agent_list_entry("row:shop-wt-cart") is other


def test_follower_stands_alone_once_the_task_below_it_is_merged():
    scene = Night([(name, name, "+ Done", "") for name in ("tax", "cart")])
    window = DashboardState(scene).local
    below, above = find_folder("tax"), find_folder("cart")
    git = dict(scene.fleet.git)
    git[above] = git[above].replace(base=git[below].branch)
    scene.show(scene.fleet.replace(git=git))
    assert window.find_agent_list_entry("row:shop-wt-cart").follows == below
    scene.show(scene.fleet.replace(git={**git, below: git[below].replace(can_merge=False, is_merged=True)}))
    assert window.find_agent_list_entry("row:shop-wt-cart").follows == ""


def test_entry_loses_its_phase_when_its_unseen_terminal_turns_out_to_have_a_task():
    git = GitStatus(NOW, "/src/api", "/src/.git", "api", base="/src/shop", contents="v1")
    git = git.replace(totals=ChangedFileAndLineCounts(1, 1, 0), can_merge=True)
    agent = RegistryEntry("api-box", "box", "ws-1", root="/src/api", state=State.DONE, last_seen=format_timestamp(NOW))
    client = FakeClient(Fleet(host="box", registry_entries={"api-box": agent}, git={"/src/api": git}))
    client.moment = NOW
    window = DashboardState(client).local
    (entry,) = window.agents_on_this_machine.entries.values()
    assert entry.task_status
    client.fleet = client.fleet.replace(started_tasks={make_terminal_agent_id("ws-1"): StartedTask("task:3")})
    (entry,) = window.agents_on_this_machine.entries.values()
    assert entry.task_status is None
