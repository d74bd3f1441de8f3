"""The cached agent list and its text equal those built anew, after any changes to agents, marks and the clock."""

from __future__ import annotations

import pytest
from hypothesis import strategies as st

from sot_tui.agents.report import BackgroundTask, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import format_timestamp
from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.base.git.status import ChangedFileAndLineCounts, GitStatus
from sot_tui.fleet import overview
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import Roster, get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze
from sot_tui.fleet.user_marks import CONVERSATION, UserMarks
from sot_tui.fleet.values import (
    MAIL,
    Agent,
    Fleet,
    InboxSummary,
    PendingAgentRequest,
    PromptQueue,
    QueuedPrompt,
    RowSnapshot,
    State,
)
from sot_tui.github.values import PullRequest, PullRequestStatus
from sot_tui.screens.list.entry_text import EntryTextCache, collect_entry_text
from sot_tui.screens.window_state import WindowState
from tests.support.examples import given_few_or_many
from tests.support.screens.fleets import FakeClient

pytestmark = pytest.mark.bytes

NOW = 1_780_000_000
HANDLES = ("shop-box", "shop-term-box", "api-box", "me-box")
TERMINALS = ("ws-1", "ws-2", "ws-3")
CONVERSATIONS = ("session:claude:a", "session:claude:b")
ROOTS = ("/src/shop", "/old/shop", "/src/api")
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

    if field == "agents":
        state = one_of(None, State.IDLE, State.WORKING, State.DONE, State.BLOCKED)
        agent = Agent(key, one_of("box", "box", "far"), one_of("", "", *TERMINALS), root=one_of(*ROOTS), state=state)
        return agent._replace(done=state is State.DONE, last_seen=format_timestamp(NOW - one_of(0, 560, 590, 9000)))
    if field == "rows":
        row = RowSnapshot(key, "shop", one_of("shop", "api"), one_of(*ROOTS), "claude", one_of("ready", "stopped"))
        row = row._replace(handle=one_of("", "", *HANDLES), beside=one_of("", "ws-1") if key != "ws-1" else "")
        return row._replace(report=one_of(*REPORTS), is_agent=True, started=NOW - one_of(0, 900))
    if field == "sessions":
        conversation = key[-1] if key in CONVERSATIONS else one_of("a", "b")
        return Session("claude", conversation, one_of(*ROOTS), report=one_of(*REPORTS), title=one_of("", "Title"))
    request = PendingAgentRequest("1", one_of("a", *HANDLES), MAIL, NOW, "question", "Which?", (), ())
    return {
        "mail": InboxSummary(unread=one_of(0, 1), questions=one_of((), (), (request,))),
        "git": GitStatus(NOW, key, totals=ChangedFileAndLineCounts(1, one_of(1, 2), 0)),
        "pull_requests": PullRequestStatus(PullRequest(1, feedback=one_of((), ("comment:1",)))),
        "checks": WorkCheck(one_of(CheckState.PASSED, CheckState.FAILED)),
        "planned": PlannedTask(key, "go", "/a", "/a", "/b", one_of("x", "y"), "claude", held_since=one_of(0, NOW)),
        "links": HandleSessionLink(gone=one_of(True, False)),
        "requests": request._replace(door="hook"),
        "queues": PromptQueue((QueuedPrompt("1", "go"),), stuck_line=one_of("", *LIST_KEYS)),
    }[field]


def change_one_value(random, fleet):
    field, keys = random.choice(
        [("agents", HANDLES), ("rows", TERMINALS), ("sessions", LIST_KEYS)] * 4
        + [("mail", HANDLES), ("links", HANDLES), ("mail", HANDLES), ("requests", "1"), ("queues", LIST_KEYS[4:6])]
        + [("git", ROOTS), ("pull_requests", ROOTS), ("checks", LIST_KEYS), ("planned", ("task:1", "task:2"))]
    )
    key, values = random.choice(keys), dict(getattr(fleet, field))
    values[key] = make_value(random, field, key)
    if random.random() < 0.25:
        del values[key]
    return fleet._replace(**{field: values})


@given_few_or_many(st.randoms(use_true_random=True), st.sampled_from(["", "atlas"]), few=20, many=1000)
def test_cached_list_when_anything_changes_then_it_equals_a_full_rebuild(random, machine):
    fleet, marks, now, texts = Fleet(host="box", operator="me-box"), UserMarks(), NOW, EntryTextCache()
    client = FakeClient(fleet)
    window = WindowState(client)
    state = window.add_machine(machine, client) if machine else window
    prefix = machine and f"@{machine}/"
    for _ in range(200):
        action = random.random()
        if action < 0.7:
            fleet = change_one_value(random, fleet)
        elif action < 0.76:
            mark = {"pinned": True, CONVERSATION: prefix + random.choice(CONVERSATIONS)}
            marks = marks.with_preferences(prefix + random.choice(LIST_KEYS), random.choice([mark, {"unseen": True}]))
        elif action < 0.78 and (agents := list(get_roster(fleet))):
            agent = random.choice(agents)
            fleet = fleet._replace(aside={agent.wire_key: capture_state_for_snooze(agent)})
        else:
            now = max(NOW, now + random.choice([1, 1, 1, 1, 2, 7, 25, -40]))
        client.fleet, client.moment, state.marks = fleet, now, marks
        cached, rebuilt = state.agents_on_this_machine, overview.build_agent_list_snapshot(fleet, marks, now, machine)
        assert (list(cached.entries.items()), cached.needs) == (list(rebuilt.entries.items()), rebuilt.needs)
        for entry in cached.entries.values():
            if random.random() < 0.02:
                state.record_user_answered_agent(entry.identity)
            assert texts.get(state, entry) == collect_entry_text(state, entry)


@given_few_or_many(st.randoms(use_true_random=True), few=20, many=1000)
def test_roster_when_it_reuses_views_and_states_then_they_equal_those_joined_anew(random):
    fleet = Fleet(host="box", operator="me-box")
    for _ in range(200):
        fleet, now = change_one_value(random, fleet), NOW + random.choice([-1, 0, 9.5, 10, 29.5, 30, 40, 900])
        reused, fresh = get_roster(fleet), Roster(fleet, {})
        assert [(agent, agent.status(now)) for agent in reused] == [(agent, agent.status(now)) for agent in fresh]
        assert all(reused.find(agent.id) is reused.find(agent.wire_key) is agent for agent in reused)


@pytest.mark.guard
def test_pin_when_the_conversation_that_had_it_closes_then_the_next_one_at_that_address_gets_it():
    earlier, later = (Session("claude", conversation, "/src/shop") for conversation in "ab")
    agents = {"web": Agent("web", "box")}
    client = FakeClient(Fleet(host="box", agents=agents, sessions={"web": later, CONVERSATIONS[0]: earlier}))
    window = WindowState(client, marks=UserMarks({"web": {"pinned": True, CONVERSATION: CONVERSATIONS[0]}}))
    assert not window.agents_on_this_machine.entries["web"].mark.pinned
    client.fleet = client.fleet._replace(sessions={"web": later})
    assert window.agents_on_this_machine.entries["web"].mark.pinned
