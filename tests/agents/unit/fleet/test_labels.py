"""Names, titles and places of lines, and the commands' way from a name back to its agent."""

import pytest

from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base.errors import RefusedError
from sot_tui.cli.shared import agent_lookup
from sot_tui.comm import names
from sot_tui.comm.home import CommHome
from sot_tui.fleet import as_json, labels, overview
from sot_tui.fleet.agent_keys import make_conversation_key
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.queries import agent_names, filters
from sot_tui.fleet.queries.agent_names import resolve_agent
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.agents.unit.fleet.sample_agents import session
from tests.support.screens.fleets import agents, entry, fleet
from tests.support.state_scene import make_entry, make_fleet, make_row

SHOP = Session("claude", "aaaa-1111", "/src/shop", "shop-83", pid=4101)
CODEX = Session("codex", "bbbb-2222", "/src/shop", pid=4102, title="Rate limiter", place="tmux 2:api")
ROW = RowSnapshot("ws-shop-9f31", "shop", "shop", "/src/shop", "claude", "ready", is_agent=True)
TASK = PlannedTask("task:1", "go", "/shop", "/shop", "/shop-wt-tax", "tax", "claude")
OUTSIDE = "session:claude:s"


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home))


def fleet_of(*parts, host="box", joined=None):
    """Return a fleet of entries, rows and sessions; `joined` gives sessions by their addresses."""
    sessions = {make_conversation_key(part): part for part in parts if isinstance(part, Session)}
    return Fleet(
        host=host,
        registry_entries={part.handle: part for part in parts if isinstance(part, RegistryEntry)},
        rows={part.id: part for part in parts if isinstance(part, RowSnapshot)},
        sessions=sessions | (joined or {}),
    )


def listed(*parts, **more):
    return list(labels.get_display_names_by_key(fleet_of(*parts, **more)).values())


@pytest.mark.parametrize("host", ["box", "Anns-MacBook-Pro", "build.example.org", "Büro PC", "a-b-c-d-e-f-g-h"])
@pytest.mark.parametrize("tier", names.TIERS)
@pytest.mark.parametrize("folder", ["shop", "a project with a rather long name"])
def test_agent_with_a_derived_address_is_named_after_its_folder(host, tier, folder):
    entry = RegistryEntry(names.derive_handle(f"/src/{folder}", host, tier), host.lower(), root=f"/src/{folder}")
    assert listed(entry, host=host.lower()) == [folder]
    assert listed(entry, host="another") == [folder]


@pytest.mark.parametrize(
    ("handle", "name"), [("reviewer", "reviewer"), ("shop-reviewer-box", "shop-reviewer"), ("box", "box")]
)
def test_chosen_address_is_kept_as_the_name(handle, name):
    assert listed(RegistryEntry(handle, "box", root="/src/shop")) == [name]


@pytest.mark.parametrize("folder", ["/src/shop", "/src/shop/web"])
def test_name_stays_when_a_session_is_titled_cleared_or_joins(folder):
    session = SHOP.replace(folder=folder)
    before = listed(session)
    assert before == [folder.rpartition("/")[2]]
    assert listed(session.replace(name="coupons", title="Coupons")) == before
    assert listed(session.replace(id="cccc-3333", name="shop-17")) == before
    for handle in ("shop-box", "shop-term2-box"):
        assert listed(RegistryEntry(handle, "box", root="/src/shop"), joined={handle: session}) == before


@pytest.mark.parametrize(("handle", "name"), [("shop-cx-box", "shop"), ("reviewer", "reviewer")])
def test_name_stays_when_a_terminal_joins(handle, name):
    row = ROW.replace(handle=handle)
    assert listed(row) == listed(row, RegistryEntry(handle, "box", row.id, root=row.root)) == [name]


@pytest.mark.guard
def test_name_that_could_mean_two_agents_or_an_unstarted_task_is_refused():
    rows = (make_row(name=name, label=f"{name}-wt-tax") for name in ("a", "b"))
    with pytest.raises(RefusedError, match="several agents are called tax"):
        agent_names.resolve_agent_or_task(make_fleet(*rows), UserMarks(), "tax")
    with pytest.raises(RefusedError, match="not started"):
        agent_names.resolve_agent(make_fleet(planned_tasks={TASK.id: TASK}), UserMarks(), "shop/tax")


@pytest.mark.guard
def test_name_that_is_an_address_means_that_agent():
    shown = fleet(registry_entries=agents({"api": entry(root="/a/api"), "api-box": entry(root="/b/api")}))
    assert labels.display_name(shown, resolve_agent(shown, UserMarks(), "api")) == "api"


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ((SHOP, CODEX), ["shop~claude", "shop~codex"]),
        ((ROW, SHOP), ["shop", "shop~claude"]),
        ((SHOP, SHOP.replace(id="other", pid=4207), CODEX), ["shop~4101", "shop~4207", "shop~codex"]),
        ((SHOP, SHOP.replace(id="other", pid=14101)), ["shop~4101", "shop~14101"]),
        ([CODEX.replace(id=name, channel=BY_SERVER) for name in ("t-0001", "t-0002")], ["shop~0001", "shop~0002"]),
        ((SHOP, SHOP.replace(id="other", folder="/old/shop")), ["src/shop", "old/shop"]),
        ((RegistryEntry("shop-atlas", "atlas", root="/srv/shop"), SHOP), ["shop@atlas", "shop"]),
        ((RegistryEntry("shop-box", "box", root="/src/shop"), SHOP), ["shop-box", "shop"]),
        ((RegistryEntry("shop", "box", root="/src/shop"), ROW), ["shop", "shop~9f31"]),
    ],
)
def test_clashing_names_are_made_unique_and_commands_find_them(parts, expected, home):
    fleet = fleet_of(*parts)
    assert [labels.display_name(fleet, agent) for agent in get_roster(fleet)] == expected
    assert tuple(agent_lookup.resolve_agent(home, fleet, f"@{name}") for name in expected) == tuple(get_roster(fleet))


@pytest.mark.parametrize("machine", ["vm", "Anns-MacBook-Pro"])
def test_names_show_no_host_if_the_declared_host_differs_from_the_one_in_addresses(machine):
    root = "/src/worktrees/shop-wt-coupons"
    row = ROW.replace(label="shop-wt-coupons", root=root, handle=names.derive_handle(root, machine, 1))
    outside = RegistryEntry(f"notes-term-{names.build_handle_host_suffix(machine)}", "box", root="/src/notes")
    elsewhere = RegistryEntry(f"api-{machine}", "atlas", root="/srv/api")
    fleet = fleet_of(row, outside, elsewhere).replace(address_host=machine)
    assert sorted(labels.get_display_names_by_key(fleet).values()) == [f"api-{machine}", "notes", "shop/coupons"]


@pytest.mark.parametrize("folder", ["/src/shop", "/src/shop/web"])
@pytest.mark.parametrize("other", [CODEX, SHOP.replace(id="bbbb", pid=4207, terminal="pts/4")])
def test_names_and_order_stay_when_one_of_two_agents_restarts_and_joins(folder, other):
    def shown(fleet):
        entries = overview.build_agent_list_snapshot(fleet, UserMarks(), 0).entries.values()
        return [(entry.name, entry.agent.session.id) for entry in entries]

    first = SHOP.replace(folder=folder, terminal="pts/3")
    other = other.replace(folder=folder)
    entry = RegistryEntry("shop-term-box", "box", root="/src/shop")
    restarted = fleet_of(entry, other, joined={entry.handle: first.replace(pid=5000)})
    assert shown(restarted) == shown(fleet_of(first, other))


@pytest.mark.guard
def test_names_stay_unique_if_a_qualified_name_equals_another_name():
    rows = [make_row(name=name, label="api", root=f"/{name}/api") for name in ("a", "b")]
    names = labels.get_display_names_by_key(make_fleet(*rows, make_row(name="c", label="a/api")))
    assert len(set(names.values())) == 3


def test_suffix_stays_when_a_session_is_cleared():
    other = SHOP.replace(id="other", pid=4207)
    assert listed(SHOP.replace(id="new"), other) == listed(SHOP, other)


def test_command_refuses_a_project_with_two_agents_and_names_both(home):
    with pytest.raises(RefusedError, match="shop~claude, shop~codex"):
        agent_lookup.resolve_agent(home, fleet_of(SHOP, CODEX), "@shop")


def test_title_set_by_the_user_wins_and_the_name_stays():
    fleet = fleet_of(CODEX)
    (agent,) = get_roster(fleet)
    assert labels.build_agent_label(fleet, agent).name_and_title == "shop · Rate limiter"
    assert (
        labels.build_agent_label(fleet, agent, UserMarks({agent.id: {"name": "urgent"}})).name_and_title
        == "shop · urgent"
    )


def test_json_and_the_filter_include_the_title_of_a_line():
    fleet = fleet_of(CODEX, SHOP.replace(folder="/src/docs"))
    described = next(line for line in as_json.serialize_fleet(fleet, 0)["sessions"] if line["agent"] == "codex")
    assert [described[key] for key in ("listed_as", "title", "place")] == ["shop", "Rate limiter", "tmux 2:api"]
    lines = overview.build_agent_list_snapshot(fleet, UserMarks(), 0).entries.values()
    for text in ("limiter", "codex", "tmux"):
        assert [line.label.kind_and_location for line in filters.filter_agent_list(fleet, lines, text, 0)] == [
            "Codex in tmux 2:api"
        ]


@pytest.mark.guard
def test_address_does_not_inherit_the_marks_of_another_open_conversation():
    fleet = make_fleet(make_entry(), sessions={"h": session(id="new"), OUTSIDE: session()})
    marks = UserMarks({"h": {"name": "Mine", "conversation": OUTSIDE}})
    assert [labels.get_user_marks(fleet, agent, marks).name for agent in get_roster(fleet)] == ["", "Mine"]
