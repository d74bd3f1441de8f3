"""The folder that changes and merges use when Codex's conversation is not where its terminal was started."""

import pytest

from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot

ROW = RowSnapshot("ws-1", "shop", "shop", "/link/shop", "codex", "ready", "shop-box", is_agent=True)
AGENT = RegistryEntry("shop-box", "box", ROW.id, root="/src/shop")


@pytest.mark.parametrize(
    ("conversation_folder", "work_folder"),
    [
        ("/src/shop", "/src/shop"),
        ("/src/shop/web", "/src/shop"),
        ("/link/shop", "/src/shop"),
        ("/src/Shop", "/src/shop"),
        ("", "/src/shop"),
        ("/src/notes", "/src/notes"),
        ("/src/shop-2", "/src/shop-2"),
    ],
)
def test_work_folder_follows_a_conversation_in_another_project(conversation_folder, work_folder):
    session = Session("codex", "thread", conversation_folder, channel=BY_SERVER)
    fleet = Fleet(
        host="box",
        registry_entries={AGENT.handle: AGENT},
        rows={ROW.id: ROW},
        sessions={make_terminal_agent_id(ROW.id): session},
    )
    assert get_roster(fleet).find(AGENT.handle).work_folder == work_folder
