"""A session in a container is listed on its row's line, and only if it is that row's."""

import os

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.report import BLOCKED, IDLE, StatusReport
from sot_tui.agents.sessions import handle_links
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import session_matching
from sot_tui.fleet.agent_keys import make_conversation_key, make_terminal_agent_id
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot

NOW = 1000.0
ROW = RowSnapshot("ws-1", "shop", "shop", "/src/shop", "claude", "ready", "shop-box", is_agent=True)
REPORTING = ROW.replace(report=StatusReport(IDLE, since=900.0))
ENDED = ROW.replace(phase="ended_no_respawn", since=950.0)
OWN = Session("claude", "started", "/workspace", report=StatusReport(IDLE, since=900.0), elsewhere=True)
CLEARED = OWN.replace(id="cleared", folder="/src/shop")


@pytest.mark.parametrize(
    ("row", "session", "where"),
    [
        pytest.param(ROW, OWN, "row", id="by-its-id"),
        pytest.param(REPORTING, CLEARED, "row", id="by-folder-and-time"),
        pytest.param(ROW, CLEARED, "own", id="the-rows-agent-has-not-started"),
        pytest.param(REPORTING, CLEARED.replace(folder="/src/blog"), "own", id="another-folder"),
        pytest.param(REPORTING, CLEARED.replace(report=StatusReport(IDLE, since=5.0)), "own", id="an-old-file"),
        pytest.param(REPORTING, CLEARED.replace(report=StatusReport(BLOCKED, since=950.0)), "own", id="only-it-asks"),
        pytest.param(ENDED, OWN, "nowhere", id="left-behind"),
        pytest.param(ENDED, OWN.replace(report=StatusReport(BLOCKED, since=990.0)), "own", id="resumed-elsewhere"),
    ],
)
def test_session_in_a_container_is_listed_on_one_line(comm_home, row, session, where):
    home = get_current_comm_home()
    environ = {"HOME": str(comm_home.parent)}
    conversations.store_conversation_id(home, paths.row_folder(environ, row.id), "claude", "started")
    agents = {"shop-box": RegistryEntry("shop-box", host="box", workspace_id=row.id)}
    fleet = Fleet(host="box", registry_entries=agents, rows={row.id: row})
    lines = session_matching.match_sessions_to_agents(
        fleet, [session], handle_links.read_address_to_session_links(home, environ, agents), NOW
    )
    assert (
        list(lines)
        == {
            "row": [make_terminal_agent_id(row.id)],
            "own": [make_conversation_key(session)],
            "nowhere": [],
        }[where]
    )


def test_folders_are_not_looked_up_for_the_many_agents_without_a_terminal_here(comm_home, monkeypatch):
    home = get_current_comm_home()
    environ = {"HOME": str(comm_home.parent)}
    conversations.store_conversation_id(home, paths.row_folder(environ, "ws-1"), "claude", "started")
    agents = {f"agent-{number}": RegistryEntry(f"agent-{number}", workspace_id=f"ws-{number}") for number in range(100)}
    listed = []
    listdir = os.listdir
    monkeypatch.setattr(os, "listdir", lambda path: listed.append(path) or listdir(path))
    links = handle_links.read_address_to_session_links(home, environ, agents)
    assert {handle: link.session for handle, link in links.items()} == {"agent-1": "started"}
    assert [os.path.basename(path) for path in listed if "/ws-" in path] == ["ws-1"]
