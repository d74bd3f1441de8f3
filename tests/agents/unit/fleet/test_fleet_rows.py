"""Rows in the fleet, as tables: which of them have a line of their own, what it says, what stays with a dead one."""

import json

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.engine.terminals.row import Row, generate_run_id
from sot_tui.fleet import as_json, overview
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.explanation import explain_agent_state
from sot_tui.fleet.from_registry import parse_agent
from sot_tui.fleet.queries.filters import filter_agent_list
from sot_tui.fleet.queries.turn_progress import check_whether_turn_has_ended
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import collect_attention_items, compute_dashboard_header_counts, sort_agents
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.terminals import describe_how_program_ended, get_terminal_program_name
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot

NOW = 1_780_000_000.0
API = RowSnapshot("ws-api-1", "api", "Api", "/src/api", "none", "ready")
OVER = RowSnapshot("ws-web-2", "web", "Web", "/src/web", "claude", "ended_no_respawn", "web-box", end_reason="exit 3")


def entry(seen: float = 8, host: str = "box", **said: object) -> dict[str, object]:
    return {"host": host, "last_seen": format_timestamp(NOW - seen), "status_at": format_timestamp(NOW - 8), **said}


def fleet_of(*rows: RowSnapshot, **entries: dict[str, object]) -> Fleet:
    agents = {handle.replace("_", "-"): parse_agent(handle.replace("_", "-"), said) for handle, said in entries.items()}
    seen = frozendict({row.id: row for row in rows})
    return Fleet(host="box", operator="me", registry_entries=frozendict(agents), rows=seen)


@pytest.mark.parametrize(
    ("row", "said", "alone"),
    [
        pytest.param(API, {}, True, id="no entry at all"),
        pytest.param(API, {"api": entry()}, True, id="an entry of its label's name"),
        pytest.param(API, {"api_box": entry(workspace_id="ws-api-1")}, False, id="an entry that names it"),
        pytest.param(API, {"api_box": entry(host="mac", workspace_id="ws-api-1")}, True, id="one of another box"),
        pytest.param(API.replace(handle="api-box"), {"api_box": entry()}, False, id="an unbound one with its handle"),
        pytest.param(
            API.replace(handle="api-box"), {"api_box": entry(workspace_id="ws-old-9")}, True, id="one of another row"
        ),
        pytest.param(API.replace(handle="api-box"), {"api_box": entry(host="mac")}, True, id="its handle elsewhere"),
    ],
)
def test_terminal_with_a_registry_entry_has_no_separate_line(
    row: RowSnapshot, said: dict[str, dict[str, object]], alone: bool
) -> None:
    fleet = fleet_of(row, **said)
    keys = [one.wire_key for one in get_roster(fleet)]
    assert (make_terminal_agent_id(row.id) in keys) is alone
    one = get_roster(fleet).find_in_terminal(row.id)
    assert one is not None
    assert (one.wire_key == make_terminal_agent_id(row.id), one.row) == (alone, row)
    assert sorted(agent.wire_key for agent in sort_agents(fleet, NOW)) == sorted(keys)
    assert sum(compute_dashboard_header_counts(fleet, NOW).by_state.values()) == len(keys)


@pytest.mark.parametrize(
    ("row", "state", "summary"),
    [
        (API, State.SILENT, "no status reported yet"),
        (API.replace(phase="starting"), State.SILENT, "no status reported yet"),
        (API.replace(phase="unreachable"), State.SILENT, "unreachable · no status reported yet"),
        (API.replace(phase="stopped"), State.ENDED, "it is not running"),
        (API.replace(phase="ended_no_respawn", end_reason="exit 3"), State.ENDED, "its run has ended: exit 3"),
        (API.replace(phase="terminal", start_error="crashed"), State.ENDED, "it was given up: crashed"),
    ],
    ids=lambda one: one.phase if isinstance(one, RowSnapshot) else "",
)
def test_line_is_never_idle_if_no_session_has_joined(row: RowSnapshot, state: State, summary: str) -> None:
    """Without evidence of a state, the nav says what is missing and never shows idle."""
    fleet = fleet_of(row)
    one = get_roster(fleet).find_in_terminal(row.id)
    assert one is not None
    shown = build_display_status(fleet, one, NOW)
    assert ((one.label or one.address), shown.state, shown.summary, shown.doubtful) == (
        "Api",
        state,
        summary,
        True,
    )
    assert collect_attention_items(fleet, NOW) == ()
    said = dict(explain_agent_state(fleet, one, NOW))
    assert said["why"].startswith("its process is gone" if state is State.ENDED else "no status has come")
    assert said["row"].startswith("ws-api-1 · 'Api' · shell")
    assert "live" not in said


def test_line_shows_ended_once_its_run_is_over_whatever_it_last_reported() -> None:
    fleet = fleet_of(OVER, web_box=entry(workspace_id=OVER.id, state="working", summary="at it", floor="user"))
    shown = build_display_status(fleet, get_roster(fleet).find("web-box"), NOW)
    assert (shown.state, shown.summary, shown.doubtful) == (State.ENDED, "its run has ended: exit 3", True)
    old = fleet_of(OVER, web_box=entry(7200, workspace_id=OVER.id, state="idle", summary=""))
    assert build_display_status(old, get_roster(old).find("web-box"), NOW).summary == "its run has ended: exit 3"
    assert [need.agent.address for need in collect_attention_items(old, NOW)] == []


def test_blocked_agent_no_longer_needs_the_user_once_its_run_is_over() -> None:
    blocked = entry(workspace_id=OVER.id, state="blocked", summary="which?", question="which?")
    assert collect_attention_items(fleet_of(OVER, web_box=blocked), NOW) == ()
    going = OVER.replace(phase="ready", end_reason="")
    assert [need.agent.address for need in collect_attention_items(fleet_of(going, web_box=blocked), NOW)] == [
        "web-box"
    ]


def test_terminals_without_an_entry_sort_among_the_others_by_state_and_name() -> None:
    silent = API
    ended = OVER.replace(handle="")
    fleet = fleet_of(silent, ended, zeta=entry(), anna=entry(state="idle"), gone=entry(7200))
    assert tuple(agent.wire_key for agent in sort_agents(fleet, NOW)) == (
        "anna",
        make_terminal_agent_id(silent.id),
        "zeta",
        make_terminal_agent_id(ended.id),
        "gone",
    )


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("api", [make_terminal_agent_id(API.id)]),
        ("state:ended", [make_terminal_agent_id(OVER.id)]),
        ("reported", [make_terminal_agent_id(API.id)]),
        ("host:box !state:ended", ["anna", make_terminal_agent_id(API.id)]),
        ("!api", ["anna", make_terminal_agent_id(OVER.id)]),
    ],
)
def test_filter_finds_terminals_without_an_entry_by_the_same_words(text: str, found: list[str]) -> None:
    fleet = fleet_of(API, OVER.replace(handle=""), anna=entry(state="idle"))
    every = overview.build_agent_list_snapshot(fleet, UserMarks(), NOW).entries.values()
    assert [line.agent.wire_key for line in filter_agent_list(fleet, every, text, NOW)] == found


@pytest.mark.parametrize(
    ("said", "handle"),
    [
        ({}, ""),
        ({"api_box": entry(workspace_id="ws-api-1", status="idle")}, "api-box"),
        ({"api_box": entry(workspace_id="ws-api-1", status="spawning")}, ""),
        ({"api_box": entry(7200, workspace_id="ws-api-1", status="idle")}, ""),
        ({"api_box": entry(host="mac", workspace_id="ws-api-1", status="idle")}, ""),
        ({"api_box": entry(workspace_id="ws-web-2", status="idle")}, ""),
    ],
    ids=["nobody", "joined", "announced", "stale", "another box", "another row"],
)
def test_terminal_has_the_address_of_the_live_session_that_joined_in_it(
    said: dict[str, dict[str, object]], handle: str
) -> None:
    assert get_roster(fleet_of(API, **said)).find_live_address_in_terminal(API.id, NOW) == handle


def test_entry_is_matched_only_to_a_terminal_on_this_machine() -> None:
    bound = entry(workspace_id="ws-api-1")
    fleet = fleet_of(API, OVER, a=bound, b=entry(host="mac", workspace_id="ws-api-1"), c=entry(), web_box=entry())
    assert [get_roster(fleet).find(handle).row for handle in ("a", "b", "c", "web-box")] == [
        API,
        None,
        None,
        OVER,
    ]
    assert [get_terminal_program_name(row) for row in (API, OVER, None)] == ["shell", "claude", ""]
    assert [describe_how_program_ended(row) for row in (API, None)] == ["", ""]


def test_json_lists_a_terminal_without_an_entry_as_a_line_without_a_handle() -> None:
    fleet = fleet_of(API, anna=entry(state="idle"))
    said = json.loads(json.dumps(as_json.serialize_fleet(fleet, NOW)))
    anna, row = said["agents"]
    assert (anna["handle"], anna["run"]) == ("anna", None)
    assert (row["handle"], row["row"], row["state"], row["needs_you"]) == (None, "ws-api-1", "no signal", None)
    assert row["run"] == {"label": "Api", "program": "shell", "phase": "ready", "ended": None, "error": None}
    assert (said["counts"]["no signal"], said["counts"]["ended"]) == (1, 0)


def test_key_that_names_no_terminal_finds_no_line() -> None:
    fleet = fleet_of(API)
    assert get_roster(fleet).find("row:ws-none-1") is None
    assert get_roster(fleet).find("ws-api-1") is None


@pytest.mark.parametrize(
    ("version", "told"),
    [
        (1, 1),
        ((1 << 53) - 1, (1 << 53) - 1),
        (1 << 53, None),
        (1 - (1 << 53), 1 - (1 << 53)),
        (-(1 << 53), None),
        (True, None),
        ("1", None),
        (None, None),
    ],
)
def test_json_gives_null_for_a_version_that_not_every_reader_can_hold_as_a_number(
    version: object, told: object
) -> None:
    fleet = fleet_of()
    fleet = fleet.replace(registry=fleet.registry.replace(version=version))
    assert as_json.serialize_fleet(fleet, NOW)["protocol_version"] == told


def test_json_gives_null_and_a_reason_instead_of_0_for_uncounted_mail() -> None:
    mail = {
        "me": InboxSummary(MailCountStatus.FAULT, error="no such disk"),
        "anna": InboxSummary(MailCountStatus.COUNTED, 3),
    }
    fleet = fleet_of(anna=entry(state="idle"), me=entry())
    told = as_json.serialize_fleet(fleet.replace(mail=frozendict(mail)), NOW)
    by_handle = {one["handle"]: one["mail"] for one in told["agents"]}
    assert told["counts"]["mail"] is None
    shown = {name: (one["counted"], one["unread"], one["words"]) for name, one in by_handle.items()}
    assert shown == {"me": (False, None, "no such disk"), "anna": (True, 3, None)}
    mail["me"] = InboxSummary(MailCountStatus.COUNTED, 2)
    assert as_json.serialize_fleet(fleet.replace(mail=frozendict(mail)), NOW)["counts"]["mail"] == 2


def test_json_gives_no_age_for_a_free_registry_lock() -> None:
    fleet = fleet_of()
    for phase, age in ((RegistryLockPhase.FREE, None), (RegistryLockPhase.HELD, 42)):
        lock = RegistryLockState(phase, age_s=30.0, inspected_at=NOW - 12)
        assert as_json.serialize_fleet(fleet.replace(lock=lock), NOW)["registry_lock"]["age_s"] == age


NEW = RowSnapshot("ws-web-2", "web", "Web", "/src/web", "claude", "ready", "web-box", is_agent=True, started_at=NOW - 1)
REGISTERED = {"host": "box", "workspace_id": NEW.id, "status": "spawning", "joined": format_timestamp(NOW - 1)}
UNREAD = frozendict({"web-box": InboxSummary(count_status=MailCountStatus.COUNTED, unread=1)})


@pytest.mark.parametrize(
    ("rows", "fields"),
    [
        pytest.param([NEW], REGISTERED, id="new"),
        pytest.param([NEW.replace(started_at=0.0)], REGISTERED, id="under an older daemon"),
        pytest.param([], REGISTERED | {"host": "far"}, id="on another machine"),
        pytest.param([NEW], entry(7200, workspace_id=NEW.id), id="run again"),
        pytest.param(
            [NEW.replace(phase="starting", started_at=0.0)], entry(7200, workspace_id=NEW.id), id="no run yet"
        ),
    ],
)
def test_newly_started_agent_is_starting_and_needs_nobody(rows, fields):
    fleet = fleet_of(*rows, web_box=fields).replace(mail=UNREAD)
    line = overview.build_agent_list_snapshot(fleet, UserMarks(), NOW).entries[get_roster(fleet).find("web-box").id]
    assert (line.state_label, line.why) == ("Starting", None)
    listed = as_json.serialize_agent(fleet, line.agent, NOW)
    assert (listed["state"], listed["summary"], listed["needs_you"]) == ("no signal", "starting", None)
    assert check_whether_turn_has_ended(fleet, line.agent, NOW, turn_is_due=False, awaits_reply=False).outcome is None


@pytest.mark.parametrize(
    ("row", "fields", "age", "label"),
    [
        (NEW, REGISTERED | {"last_seen": format_timestamp(NOW)}, 30, "No status"),
        (NEW, REGISTERED, 70, "Starting"),
        (NEW, REGISTERED, 90, "Offline"),
        (NEW.replace(phase="ended_no_respawn", end_reason="exit 3"), REGISTERED, 0, "Ended"),
    ],
)
def test_new_agent_is_no_longer_starting_if_it_stays_silent_or_ends(row, fields, age, label):
    listed = overview.build_agent_list_snapshot(fleet_of(row, web_box=fields), UserMarks(), NOW + age)
    assert listed.entries["row:ws-web-2"].state_label == label


def test_start_time_is_the_creation_time_of_the_run_id():
    times = [
        Row("i", "s", "l", "/r", 0, run=run).started_at for run in (generate_run_id(NOW + 0.5, bytes(10)), "", "run-1")
    ]
    assert times == [NOW + 0.5, 0.0, 0.0]


def test_id_stays_the_same_when_an_agent_joins_and_leaves_in_its_terminal() -> None:
    alone = get_roster(fleet_of(API))
    joined = get_roster(fleet_of(API, a=entry(workspace_id=API.id)))
    before = alone.find_in_terminal(API.id)
    after = joined.find("a")
    assert (before.id, before.address, after.id, after.address) == ("row:ws-api-1", "", "row:ws-api-1", "a")
    assert (joined.refresh(before), alone.refresh(after)) == (after, before)
    assert get_roster(fleet_of()).refresh(after).row is None


def test_state_of_an_agent_is_not_derived_again_when_only_another_agent_changes() -> None:
    first = get_roster(fleet_of(API, a=entry(state="idle"))).find_in_terminal(API.id)
    second = get_roster(fleet_of(API, a=entry(state="working"))).find_in_terminal(API.id)
    assert first.status(NOW) is second.status(NOW + 1)
