"""Names, titles and places of lines, and the commands' way from a name back to its agent."""

import pytest

from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base.errors import RefusedError
from sot_tui.comm import names
from sot_tui.comm.home import CommHome
from sot_tui.fleet import as_json, labels, overview
from sot_tui.fleet.agent_keys import make_conversation_key
from sot_tui.fleet.queries import filters
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values import Agent, Fleet, RowSnapshot
from sot_tui.verbs.shared import agent_lookup

SHOP = Session("claude", "aaaa-1111", "/src/shop", "shop-83", pid=4101)
CODEX = Session("codex", "bbbb-2222", "/src/shop", pid=4102, title="Rate limiter", place="tmux 2:api")
ROW = RowSnapshot("ws-shop-9f31", "shop", "shop", "/src/shop", "claude", "ready", is_agent=True)


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home))


def fleet_of(*parts, host="box", joined=None):
    """Return a fleet of entries, rows and sessions; `joined` gives sessions by their addresses."""
    sessions = {make_conversation_key(part): part for part in parts if isinstance(part, Session)}
    return Fleet(
        host=host,
        agents={part.handle: part for part in parts if isinstance(part, Agent)},
        rows={part.id: part for part in parts if isinstance(part, RowSnapshot)},
        sessions=sessions | (joined or {}),
    )


def listed(*parts, **more):
    return list(labels.get_display_names_by_key(fleet_of(*parts, **more)).values())


@pytest.mark.parametrize("host", ["box", "Anns-MacBook-Pro", "build.example.org", "Büro PC", "a-b-c-d-e-f-g-h"])
@pytest.mark.parametrize("tier", names.TIERS)
@pytest.mark.parametrize("folder", ["shop", "a project with a rather long name"])
def test_name_when_the_address_is_derived_then_it_is_the_folder(host, tier, folder):
    entry = Agent(names.derive_handle(f"/src/{folder}", host, tier), host.lower(), root=f"/src/{folder}")
    assert listed(entry, host=host.lower()) == [folder]
    assert listed(entry, host="another") == [folder]


@pytest.mark.parametrize(
    ("handle", "name"), [("reviewer", "reviewer"), ("shop-reviewer-box", "shop-reviewer"), ("box", "box")]
)
def test_name_when_somebody_chose_the_address_then_it_stays(handle, name):
    assert listed(Agent(handle, "box", root="/src/shop")) == [name]


@pytest.mark.parametrize("folder", ["/src/shop", "/src/shop/web"])
def test_name_when_a_session_is_titled_cleared_or_joins_then_it_stays(folder):
    session = SHOP._replace(folder=folder)
    before = listed(session)
    assert before == [folder.rpartition("/")[2]]
    assert listed(session._replace(name="coupons", title="Coupons")) == before
    assert listed(session._replace(id="cccc-3333", name="shop-17")) == before
    for handle in ("shop-box", "shop-term2-box"):
        assert listed(Agent(handle, "box", root="/src/shop"), joined={handle: session}) == before


@pytest.mark.parametrize(("handle", "name"), [("shop-cx-box", "shop"), ("reviewer", "reviewer")])
def test_name_when_a_row_joins_then_it_stays(handle, name):
    row = ROW._replace(handle=handle)
    assert listed(row) == listed(row, Agent(handle, "box", row.id, root=row.root)) == [name]


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ((SHOP, CODEX), ["shop~claude", "shop~codex"]),
        ((ROW, SHOP), ["shop", "shop~claude"]),
        ((SHOP, SHOP._replace(id="other", pid=4207), CODEX), ["shop~4101", "shop~4207", "shop~codex"]),
        ((SHOP, SHOP._replace(id="other", pid=14101)), ["shop~4101", "shop~14101"]),
        ([CODEX._replace(id=name, door=BY_SERVER) for name in ("t-0001", "t-0002")], ["shop~0001", "shop~0002"]),
        ((SHOP, SHOP._replace(id="other", folder="/old/shop")), ["src/shop", "old/shop"]),
        ((Agent("shop-atlas", "atlas", root="/srv/shop"), SHOP), ["shop@atlas", "shop"]),
        ((Agent("shop-box", "box", root="/src/shop"), SHOP), ["shop-box", "shop"]),
        ((Agent("shop", "box", root="/src/shop"), ROW), ["shop", "shop~9f31"]),
    ],
)
def test_names_when_they_would_clash_then_each_gets_its_own_and_commands_find_it(parts, expected, home):
    fleet = fleet_of(*parts)
    assert [labels.display_name(fleet, agent) for agent in get_roster(fleet)] == expected
    assert tuple(agent_lookup.resolve_agent(home, fleet, f"@{name}") for name in expected) == tuple(get_roster(fleet))


@pytest.mark.parametrize("machine", ["vm", "Anns-MacBook-Pro"])
def test_names_when_the_declared_host_is_not_the_one_in_addresses_then_neither_is_shown(machine):
    root = "/src/worktrees/shop-wt-coupons"
    row = ROW._replace(label="shop-wt-coupons", root=root, handle=names.derive_handle(root, machine, 1))
    outside = Agent(f"notes-term-{names.build_handle_host_suffix(machine)}", "box", root="/src/notes")
    elsewhere = Agent(f"api-{machine}", "atlas", root="/srv/api")
    fleet = fleet_of(row, outside, elsewhere)._replace(address_host=machine)
    assert sorted(labels.get_display_names_by_key(fleet).values()) == [f"api-{machine}", "notes", "shop/coupons"]


@pytest.mark.parametrize("folder", ["/src/shop", "/src/shop/web"])
@pytest.mark.parametrize("other", [CODEX, SHOP._replace(id="bbbb", pid=4207, terminal="pts/4")])
def test_names_and_order_when_one_of_two_is_restarted_and_joins_then_they_stay(folder, other):
    def shown(fleet):
        entries = overview.build_agent_list_snapshot(fleet, UserMarks(), 0).entries.values()
        return [(entry.name, entry.agent.session.id) for entry in entries]

    first, other = SHOP._replace(folder=folder, terminal="pts/3"), other._replace(folder=folder)
    entry = Agent("shop-term-box", "box", root="/src/shop")
    restarted = fleet_of(entry, other, joined={entry.handle: first._replace(pid=5000)})
    assert shown(restarted) == shown(fleet_of(first, other))


def test_suffix_when_a_session_is_cleared_then_it_stays():
    other = SHOP._replace(id="other", pid=4207)
    assert listed(SHOP._replace(id="new"), other) == listed(SHOP, other)


def test_command_when_a_project_has_two_agents_then_it_refuses_and_names_both(home):
    with pytest.raises(RefusedError, match="shop~claude, shop~codex"):
        agent_lookup.resolve_agent(home, fleet_of(SHOP, CODEX), "@shop")


def test_title_when_the_user_has_named_the_line_then_that_wins_and_the_name_stays():
    fleet = fleet_of(CODEX)
    (agent,) = get_roster(fleet)
    assert labels.build_agent_label(fleet, agent).name_and_title == "shop · Rate limiter"
    assert (
        labels.build_agent_label(fleet, agent, UserMarks({agent.id: {"name": "urgent"}})).name_and_title
        == "shop · urgent"
    )


def test_json_and_filter_when_a_line_has_a_title_then_they_have_it_too():
    fleet = fleet_of(CODEX, SHOP._replace(folder="/src/docs"))
    described = next(line for line in as_json.serialize_fleet(fleet, 0)["sessions"] if line["agent"] == "codex")
    assert [described[key] for key in ("listed_as", "title", "place")] == ["shop", "Rate limiter", "tmux 2:api"]
    lines = overview.build_agent_list_snapshot(fleet, UserMarks(), 0).entries.values()
    for text in ("limiter", "codex", "tmux"):
        assert [line.label.kind_and_location for line in filters.filter_agent_list(fleet, lines, text, 0)] == [
            "Codex in tmux 2:api"
        ]
