"""Which line of the list a session or an address belongs to."""

import pytest

from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.fleet import overview
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.session_matching import match_sessions_to_agents
from tests.agents.unit.fleet.sample_agents import feedback, first, list_agents, session
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row, stamp

pytestmark = pytest.mark.guard


OUTSIDE = "session:claude:s"
SESSION = Session("codex", "s", "/p", pid=5)


def test_combined_lists_have_every_agent_exactly_once():
    local = make_fleet(make_entry("shared", host="atlas"), make_entry("namesake", host="zeus"), make_entry("here"))
    remote = make_fleet(
        *(make_entry(name, host="atlas") for name in ("shared", "namesake")), make_entry("here"), host="atlas"
    )
    combined = overview.combine_agent_lists(list_agents(local), [(remote, list_agents(remote, machine="atlas"), 0)])
    assert set(combined.entries) == {"here", "namesake", "@atlas/shared", "@atlas/namesake"}


def test_remote_or_second_entry_of_a_terminal_gets_no_data_of_another_agent():
    remote = make_entry("far", host="atlas", root="/work/r", workspace_id="r")
    twins = (make_entry(name, workspace_id="r") for name in ("a", "b"))
    parts = {"sessions": {"row:r": session()}, "session_links": {"far": HandleSessionLink(gone=True)}}
    roster = get_roster(make_fleet(remote, *twins, make_row(), pull_requests=feedback(1), **parts))
    far = roster.find("far")
    assert (far.row, far.session, far.link.gone, far.pull_request.pull) == (None, None, False, None)
    assert [agent.id for agent in roster] == ["far", "row:r", "b"]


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
def test_session_gets_its_own_line_if_the_address_in_its_folder_cannot_belong_to_it(entry, link, door, key):
    links = {"h": link} if link else {}
    assert list(match_sessions_to_agents(make_fleet(entry, operator="me"), [session(channel=door)], links, NOW)) == [
        key
    ]


def test_session_in_another_folder_or_without_a_route_gets_no_address_or_prompts():
    matched = match_sessions_to_agents(make_fleet(make_entry()), [Session("gemini", "s", "/other")], {}, NOW)
    assert "h" not in matched
    assert not first(make_fleet(sessions=matched)).accepts_prompts


@pytest.mark.parametrize("fields", [{"row": "r"}, {}, {"elsewhere": True, "folder": "/work/r"}])
def test_neither_of_two_sessions_that_claim_one_line_is_hidden(fields):
    sessions = [session(pid=pid, **fields) for pid in (5, 6)]
    assert len(match_sessions_to_agents(make_fleet(make_row()), sessions, {}, NOW)) == 2


@pytest.mark.parametrize(
    ("agent", "earlier", "is_matched"),
    [("claude", {}, True), ("codex", {}, False), ("claude", {"row:r": session()}, False)],
)
def test_container_session_is_not_matched_to_a_terminal_that_runs_another_agent(agent, earlier, is_matched):
    inside = session(agent=agent, elsewhere=True, folder="/work/r")
    assert (
        "row:r" in match_sessions_to_agents(make_fleet(make_row(), sessions=earlier), [inside], {}, NOW)
    ) == is_matched


@pytest.mark.parametrize(
    ("sessions", "links"),
    [
        ([SESSION, SESSION.replace(id="t", pid=6)], {}),
        ([SESSION.replace(elsewhere=True)], {}),
        ([SESSION.replace(elsewhere=True)], {"h": HandleSessionLink("s")}),
    ],
)
def test_address_that_two_sessions_or_a_container_session_could_own_goes_to_none(sessions, links):
    assert "h" not in match_sessions_to_agents(make_fleet(make_entry()), sessions, links, NOW)
