"""What state, does it need me, and why: the one answer, as tables."""

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.fleet import overview
from sot_tui.fleet.explanation import explain_agent_state
from sot_tui.fleet.from_registry import parse_agent
from sot_tui.fleet.queries.filters import describe_unknown_filter_field, filter_agent_list
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import (
    AttentionItem,
    AttentionReason,
    DashboardHeaderCounts,
    capture_state_for_snooze,
    collect_attention_items,
    compute_dashboard_header_counts,
    get_reason_agent_needs_user,
    is_snoozed,
    sort_agents,
)
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.terminals import classify_terminal_program
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus, MailNoticeFailure
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot

NOW = 1_780_000_000.0


def entry(seen: float = 8, at: float | None = 8, host: str = "box", **said: object) -> dict[str, object]:
    told: dict[str, object] = {
        "host": host,
        "last_seen": format_timestamp(NOW - seen),
        "joined": format_timestamp(NOW - 9000),
    }
    if at is not None:
        told["status_at"] = format_timestamp(NOW - at)
    return told | said


def fleet_of(entries: dict[str, object], mail: dict[str, int] | None = None, **changes: object) -> Fleet:
    agents = {handle: parse_agent(handle, said) for handle, said in entries.items()}
    counted = {
        handle: InboxSummary(MailCountStatus.COUNTED, number, format_timestamp(NOW - 60) if number else "")
        for handle, number in (mail or {}).items()
    }
    plain = Fleet(host="box", operator="me", registry_entries=frozendict(agents), mail=frozendict(counted))
    return plain.replace(**changes)  # type: ignore[arg-type]  # a test names fields


BLOCKED = entry(state="blocked", summary="Allow Bash?", dialog="Allow Bash?")
DONE = entry(state="done", summary="built", done=True)
WORKING = entry(state="working", summary="n", floor="user")
WAITING = entry(state="waiting", summary="for CI", waiting="for CI")
IDLE = entry(state="idle", summary="")


@pytest.mark.parametrize(
    ("said", "state", "word", "summary", "doubtful"),
    [
        pytest.param(BLOCKED, State.BLOCKED, "blocked", "Allow Bash?", False, id="blocked"),
        pytest.param(DONE, State.DONE, "done", "built", False, id="done"),
        pytest.param(WORKING, State.WORKING, "working", "n", False, id="working"),
        pytest.param(WAITING, State.WAITING, "waiting", "for CI", False, id="waiting"),
        pytest.param(IDLE, State.IDLE, "idle", "", False, id="idle"),
        pytest.param(WORKING | {"status_at": format_timestamp(NOW - 300)}, State.WORKING, "working?", "n", True,
            id="old-working"),
        pytest.param(WORKING | {"status_at": format_timestamp(NOW - 299)}, State.WORKING, "working", "n", False,
            id="almost-old"),
        pytest.param(WORKING | {"status_at": "x"}, State.WORKING, "working?", "n", True, id="working-without-a-stamp"),
        pytest.param(
            DONE | {"host": "far"}, State.DONE, "done", "done, its machine clears it · built", True, id="done-elsewhere"
        ),
        pytest.param(
            entry(at=None), State.SILENT, "no signal", "no status reported yet", True, id="no-evidence"
        ),
        pytest.param(
            entry(at=None, status="spawning"), State.SILENT, "no signal", "no status reported yet", True, id="spawning"
        ),
        pytest.param(
            entry(state="x"), State.SILENT, "no signal", "no status reported yet", True, id="unknown-word"
        ),
        pytest.param(entry(state=7, floor=[]), State.WORKING, "working", "", False, id="facts-alone-still-tell"),
        pytest.param([1], State.SILENT, "no signal", ("its registry entry is not a JSON object"), True, id="no-object"),
        pytest.param(
            WORKING | {"last_seen": format_timestamp(NOW - 600)}, State.STALE, "stale",
            "last seen 10m ago · was working: n", True,
            id="stale-at-the-edge",
        ),
        pytest.param(WORKING | {"last_seen": format_timestamp(NOW - 599)}, State.WORKING, "working", "n", False,
            id="live-edge"),
        pytest.param(IDLE | {"last_seen": 5}, State.STALE, "stale", "never seen", True, id="no-stamp"),
        pytest.param(IDLE | {"last_seen": "now"}, State.STALE, "stale", "never seen", True, id="stamp-of-no-shape"),
    ],
)  # fmt: skip
def test_line_shows_the_state_and_summary_of_its_entry(
    said: object, state: State, word: str, summary: str, doubtful: bool
) -> None:
    fleet = fleet_of({"a": said})
    shown = build_display_status(fleet, get_roster(fleet).find("a"), NOW)
    assert (shown.state, shown.word, shown.summary, shown.doubtful) == (state, word, summary, doubtful)


def test_line_of_the_operator_shows_you_and_the_mail() -> None:
    fleet = fleet_of({"me": entry(at=None)}, {"me": 2})
    shown = build_display_status(fleet, get_roster(fleet).find("me"), NOW)
    assert (shown.state, shown.summary, shown.since) == (State.YOU, "2 messages for you", NOW - 60)
    for mail, summary in (({}, "no new messages"), ({"me": 1}, "1 message for you")):
        fleet = fleet_of({"me": entry()}, mail)
        assert build_display_status(fleet, get_roster(fleet).find("me"), NOW).summary == summary


@pytest.mark.parametrize(
    ("said", "unread", "why"),
    [
        pytest.param(BLOCKED, 0, AttentionReason.BLOCKED, id="blocked"),
        pytest.param(
            BLOCKED | {"last_seen": format_timestamp(NOW - 9999)},
            0,
            AttentionReason.BLOCKED,
            id="blocked-and-stale-still-waits",
        ),
        pytest.param(DONE, 0, AttentionReason.DONE, id="done-not-viewed"),
        pytest.param(DONE | {"host": "far"}, 0, None, id="done-of-another-box"),
        pytest.param(entry(state="done", summary=""), 0, None, id="done-already-cleared-of-its-fact"),
        pytest.param(WORKING | {"done": True}, 0, None, id="works-again"),
        pytest.param(WORKING, 5, None, id="live-with-mail"),
        pytest.param(IDLE | {"last_seen": format_timestamp(NOW - 601)}, 1, AttentionReason.DEAF, id="stale-with-mail"),
        pytest.param(IDLE | {"last_seen": format_timestamp(NOW - 601)}, 0, None, id="stale-without-mail"),
        pytest.param(WAITING, 0, None, id="waiting"),
        pytest.param([], 0, None, id="no-object-and-no-mail"),
    ],
)
def test_one_predicate_decides_why_an_agent_needs_the_user(
    said: object, unread: int, why: AttentionReason | None
) -> None:
    fleet = fleet_of({"a": said}, {"a": unread})
    found = get_reason_agent_needs_user(fleet, get_roster(fleet).find("a"), NOW)
    assert (found.why if found else None) is why


def test_operator_with_mail_has_mail_as_the_reason_for_attention() -> None:
    fleet = fleet_of({"me": entry(at=None)}, {"me": 1})
    assert get_reason_agent_needs_user(fleet, get_roster(fleet).find("me"), NOW) == AttentionItem(
        get_roster(fleet).find("me"), AttentionReason.MAIL, NOW - 60
    )


def test_needs_are_listed_with_the_lock_first_and_then_the_oldest() -> None:
    lock = RegistryLockState(RegistryLockPhase.HELD, age_s=4, inspection_count=2, inspected_at=NOW)
    entries: dict[str, object] = {
        "new": BLOCKED | {"status_at": format_timestamp(NOW - 5)},
        "old": DONE | {"status_at": format_timestamp(NOW - 500)},
        "ageless": BLOCKED | {"status_at": None},
        "fine": WORKING,
    }
    fleet = fleet_of(entries, lock=lock)
    assert [
        (wanted.agent.address if wanted.agent else "", wanted.why) for wanted in collect_attention_items(fleet, NOW)
    ] == [
        ("", AttentionReason.WEDGED),
        ("ageless", AttentionReason.BLOCKED),
        ("old", AttentionReason.DONE),
        ("new", AttentionReason.BLOCKED),
    ]


def test_agents_that_need_nothing_are_ordered_by_state_and_name() -> None:
    entries: dict[str, object] = {
        "z-idle": IDLE, "me": entry(at=None), "stale": IDLE | {"last_seen": ""}, "b-works": WORKING, "A-works": WORKING,
        "waits": WAITING, "silent": entry(at=None), "blocked": BLOCKED, "far": DONE | {"host": "far"},
    }  # fmt: skip
    fleet = fleet_of(entries)
    assert tuple(agent.wire_key for agent in sort_agents(fleet, NOW)) == (
        "blocked", "A-works", "b-works", "waits", "far", "z-idle", "silent", "me", "stale",
    )  # fmt: skip


def test_counts_cover_every_state_and_the_mail_of_the_operator() -> None:
    fleet = fleet_of({"a": BLOCKED, "b": WORKING, "c": WORKING, "me": entry()}, {"me": 3})
    found = compute_dashboard_header_counts(fleet, NOW)
    assert isinstance(found, DashboardHeaderCounts)
    assert (found.needs, found.mail, found.by_state[State.WORKING], found.by_state[State.IDLE]) == (2, 3, 2, 0)
    assert set(found.by_state) == set(State)


@pytest.mark.parametrize(
    ("lock", "wedged"),
    [
        pytest.param(
            RegistryLockState(RegistryLockPhase.HELD, age_s=2.0, inspection_count=2), True, id="two-seconds-seen-twice"
        ),
        pytest.param(RegistryLockState(RegistryLockPhase.HELD, age_s=1.9, inspection_count=9), False, id="not-yet"),
        pytest.param(
            RegistryLockState(RegistryLockPhase.HELD, age_s=3600, inspection_count=1),
            False,
            id="old-by-its-file-but-seen-once",
        ),
        pytest.param(RegistryLockState(RegistryLockPhase.FREE, age_s=9, inspection_count=9), False, id="free"),
        pytest.param(
            RegistryLockState(RegistryLockPhase.OLDER_VERSION, age_s=9, inspection_count=2), True, id="older-version"
        ),
        pytest.param(
            RegistryLockState(RegistryLockPhase.UNPARSABLE, age_s=9, inspection_count=2), True, id="unparsable"
        ),
        pytest.param(
            RegistryLockState(RegistryLockPhase.UNREADABLE, age_s=9, inspection_count=2), True, id="unreadable"
        ),
        pytest.param(RegistryLockState(), False, id="not-looked-at"),
    ],
)
def test_lock_held_for_over_two_seconds_counts_as_stuck(lock: RegistryLockState, wedged: bool) -> None:
    assert lock.is_stuck is wedged


@pytest.mark.parametrize(
    ("ahead", "told"),
    [
        (5, "yes, seen 0s ago"),
        (6, "probably: it was last seen 6s in the future, so its clock or this machine's is wrong"),
        (180, "probably: it was last seen 3m in the future, so its clock or this machine's is wrong"),
    ],
)
def test_explanation_says_that_the_clock_of_another_machine_is_ahead(ahead: int, told: str) -> None:
    fleet = fleet_of({"far": DONE | {"host": "far", "last_seen": format_timestamp(NOW + ahead)}})
    assert dict(explain_agent_state(fleet, get_roster(fleet).find("far"), NOW))["live"] == told


def test_explanation_names_the_deciding_fact_and_its_start_time() -> None:
    fleet = fleet_of({"a": BLOCKED, "far": DONE | {"host": "far"}}, {"a": 2})
    told = dict(explain_agent_state(fleet, get_roster(fleet).find("a"), NOW))
    assert told["why"].startswith("its agent shows a dialog, 8s ago (at ")
    assert told["needs you"] == "it is waiting for your answer"
    assert told["live"] == "yes, seen 8s ago"
    assert told["mail"] == "2 unread"
    assert dict(explain_agent_state(fleet, get_roster(fleet).find("far"), NOW))["why"].endswith(
        "; done, its machine clears it"
    )
    assert "needs you" not in dict(explain_agent_state(fleet, get_roster(fleet).find("far"), NOW))


@pytest.mark.parametrize(
    ("said", "words"),
    [
        (WORKING | {"floor": "machine"}, "a program started this turn, 8s ago"),
        (WORKING | {"status_at": format_timestamp(NOW - 840)}, "no heartbeat since, so it may have stopped"),
        (entry(at=None), "no status has come"),
        (IDLE, "it reported the status idle, 8s ago"),
        (IDLE | {"status_at": 3}, "it reported the status idle, at an unknown time"),
        (
            WORKING | {"last_seen": ""},
            "it was not seen for ten minutes or more; before that: a user started this turn",
        ),
        (["x"], "its entry in the address book is not a JSON object"),
    ],
)
def test_reason_names_its_evidence(said: object, words: str) -> None:
    fleet = fleet_of({"a": said})
    assert words in dict(explain_agent_state(fleet, get_roster(fleet).find("a"), NOW))["why"]


def test_entry_fields_of_the_wrong_type_count_as_missing() -> None:
    odd: dict[str, object] = {
        "host": 1,
        "repo": None,
        "root": [],
        "state": {},
        "summary": 2.5,
        "joined": True,
        "last_seen": {},
        "note": 3,
    }
    assert parse_agent("a", odd) == RegistryEntry("a")


def test_liveness_follows_the_configured_time_limit() -> None:
    fleet = fleet_of({"a": IDLE | {"last_seen": format_timestamp(NOW - 60)}}, live_secs=30)
    assert not get_roster(fleet).find("a").is_live(NOW)
    assert get_roster(fleet.replace(live_secs=61)).find("a").is_live(NOW)


def test_mail_that_could_not_be_counted_is_not_explained_as_zero() -> None:
    fleet = fleet_of({"a": IDLE}).replace(
        mail=frozendict({"a": InboxSummary(MailCountStatus.FAULT, error="Permission denied")})
    )
    assert (
        dict(explain_agent_state(fleet, get_roster(fleet).find("a"), NOW))["mail"]
        == "could not be counted: Permission denied"
    )


def aside(fleet: Fleet, *handles: str) -> Fleet:
    return fleet.replace(
        snoozes=frozendict({name: capture_state_for_snooze(get_roster(fleet).find(name)) for name in handles})
    )


def test_snoozed_need_counts_nowhere_and_the_detail_says_so() -> None:
    fleet = aside(fleet_of({"a": BLOCKED, "b": WORKING, "z": DONE}, {"me": 0}), "a")
    assert [wanted.agent.address for wanted in collect_attention_items(fleet, NOW)] == ["z"]
    assert compute_dashboard_header_counts(fleet, NOW).needs == 1
    assert tuple(agent.wire_key for agent in sort_agents(fleet, NOW)) == ("z", "a", "b")
    told = dict(explain_agent_state(fleet, get_roster(fleet).find("a"), NOW))
    assert told["set aside"] == "by you, until something changes: it is waiting for your answer"
    assert "needs you" not in told
    assert is_snoozed(get_roster(fleet).find("a"))


@pytest.mark.parametrize(
    ("said", "unread", "again"),
    [
        pytest.param(BLOCKED, 1, False, id="unchanged"),
        pytest.param(BLOCKED | {"last_seen": format_timestamp(NOW)}, 1, False, id="a-heartbeat-is-no-change"),
        pytest.param(BLOCKED | {"status_at": format_timestamp(NOW)}, 1, True, id="another-dialog"),
        pytest.param(DONE, 1, True, id="another-state"),
        pytest.param(BLOCKED, 2, True, id="more-mail"),
        pytest.param(BLOCKED, 0, True, id="its-mail-was-read"),
    ],
)
def test_snoozed_agent_needs_the_user_again_when_something_changes(
    said: dict[str, object], unread: int, again: bool
) -> None:
    before = aside(fleet_of({"a": BLOCKED}, {"a": 1}), "a")
    after = fleet_of({"a": said}, {"a": unread}).replace(snoozes=before.snoozes)
    assert (get_reason_agent_needs_user(after, get_roster(after).find("a"), NOW) is not None) is again


def test_snoozed_mail_needs_the_user_again_if_it_is_newer_even_at_the_same_count() -> None:
    before = aside(fleet_of({"me": entry(at=None)}, {"me": 2}), "me")
    assert collect_attention_items(before, NOW) == ()
    newer = frozendict({"me": InboxSummary(MailCountStatus.COUNTED, 2, format_timestamp(NOW - 1))})
    assert len(collect_attention_items(before.replace(mail=newer), NOW)) == 1


ALL: dict[str, object] = {
    "MyRepo-box": BLOCKED | {"repo": "MyRepo"},
    "Docs-box": DONE,
    "Work-box": WORKING | {"status_at": format_timestamp(NOW - 900)},
    "Far-laptop": IDLE | {"host": "laptop"},
    "Mute-box": entry(at=None, host="boxer"),
    "me": entry(at=None),
}


@pytest.mark.parametrize(
    ("text", "names"),
    [
        pytest.param("", ["MyRepo-box", "Docs-box", "Work-box", "Far-laptop", "Mute-box", "me"], id="empty"),
        pytest.param("  ", ["MyRepo-box", "Docs-box", "Work-box", "Far-laptop", "Mute-box", "me"], id="blank"),
        pytest.param("state:blocked", ["MyRepo-box"], id="state"),
        pytest.param("state:BLO", ["MyRepo-box"], id="state-begun-in-any-case"),
        pytest.param("state:working", ["Work-box"], id="a-doubted-state-too"),
        pytest.param("state:working?", ["Work-box"], id="the-word-as-shown"),
        pytest.param("state:no", ["Mute-box"], id="no-signal"),
        pytest.param("state:you", ["me"], id="the-person"),
        pytest.param("state:asking", ["MyRepo-box"], id="the-screens-word"),
        pytest.param("is:needs", ["MyRepo-box", "Docs-box"], id="section"),
        pytest.param("host:lap", ["Far-laptop"], id="host"),
        pytest.param("!host:box", ["Far-laptop"], id="not-host"),
        pytest.param("docs", ["Docs-box"], id="text-in-the-handle"),
        pytest.param("bash?", ["MyRepo-box"], id="text-in-the-summary"),
        pytest.param("BUILT", ["Docs-box"], id="text-in-any-case"),
        pytest.param("-box !state:done !state:no", ["MyRepo-box", "Work-box"], id="several-words"),
        pytest.param("!-box", ["Far-laptop", "me"], id="not-text"),
        pytest.param("!", ["MyRepo-box", "Docs-box", "Work-box", "Far-laptop", "Mute-box", "me"], id="a-word-begun"),
        pytest.param("state:", ["MyRepo-box", "Docs-box", "Work-box", "Far-laptop", "Mute-box", "me"], id="begun"),
        pytest.param("!state:", ["MyRepo-box", "Docs-box", "Work-box", "Far-laptop", "Mute-box", "me"], id="both"),
        pytest.param("repo:x", [], id="an-unknown-field-is-text"),
        pytest.param("state:nothing", [], id="nobody"),
    ],
)  # fmt: skip
def test_every_word_of_a_filter_must_match(text: str, names: list[str]) -> None:
    fleet = fleet_of(ALL)
    lines = overview.build_agent_list_snapshot(fleet, UserMarks(), NOW).entries
    assert [line.agent.wire_key for line in filter_agent_list(fleet, map(lines.get, ALL), text, NOW)] == names


@pytest.mark.parametrize(
    ("fleet", "words"),
    [
        pytest.param(fleet_of(ALL), "sot box: 2 need you, 1 working", id="counts"),
        pytest.param(fleet_of({"a": BLOCKED}), "sot box: 1 needs you", id="one"),
        pytest.param(fleet_of({"a": IDLE}), "sot box: nobody needs you", id="nobody"),
        pytest.param(fleet_of({}, host=""), "sot: nobody needs you", id="no-host"),
    ],
)
def test_title_contains_the_counts_of_the_header(fleet: Fleet, words: str) -> None:
    read = fleet.replace(registry=RegistryReadResult(RegistryReadStatus.PRESENT, NOW))
    seen = overview.build_agent_list_snapshot(read, UserMarks(), NOW)
    assert overview.format_window_title(read, seen) == words
    unreadable = read.replace(registry=RegistryReadResult(RegistryReadStatus.UNREADABLE))
    nobody = overview.AgentListSnapshot({}, 0)
    assert overview.format_window_title(unreadable, nobody).endswith(": the address book cannot be read")
    assert overview.format_window_title(unreadable, overview.AgentListSnapshot({}, 1)).endswith(
        ": 1 needs you, the address book cannot be read"
    ), "a need on another machine is still known"
    assert overview.format_window_title(read.replace(registry=RegistryReadResult()), nobody) in {"sot box", "sot"}


def test_explanation_gives_the_run_state_of_a_terminal_on_this_machine() -> None:
    row = RowSnapshot("ws-a-1", "a", "a", "/a", "none", "ended_no_respawn", "a", end_reason="exit 3")
    fleet = fleet_of({"a": entry(workspace_id="ws-a-1")}, rows=frozendict({row.id: row}))
    said = dict(explain_agent_state(fleet, get_roster(fleet).find("a"), NOW))
    assert said["row"] == "ws-a-1 · 'a' · shell"
    elsewhere = fleet_of({"a": entry(workspace_id="ws-a-1", host="mac")}, rows=frozendict({row.id: row}))
    assert dict(explain_agent_state(elsewhere, get_roster(elsewhere).find("a"), NOW))["row"] == "ws-a-1"


@pytest.mark.parametrize(
    ("agent", "kind"),
    [("claude", "agent"), ("codex", "agent"), ("", "agent"), ("none", "shell"), ("shell", "shell"), ("vim", "command")],
)
def test_terminal_is_classed_as_an_agent_a_shell_or_a_command(agent: str, kind: str) -> None:
    assert classify_terminal_program(RowSnapshot("ws-a-1", "a", "a", "/a", agent, "ready", "a")) == kind


def test_explanation_says_why_and_since_when_an_agent_was_not_woken_and_gives_its_root() -> None:
    fleet = fleet_of({"a": IDLE | {"root": "/src/a"}, "b": IDLE})
    fleet = fleet.replace(mail_notice_failures=frozendict({"a": MailNoticeFailure("it types", NOW - 120)}))
    told = {reason.label: reason.text for reason in explain_agent_state(fleet, get_roster(fleet).find("a"), NOW)}
    assert (told["wake"], told["root"]) == ("not notified of its messages: it types, for 2m", "/src/a")
    told = {reason.label: reason.text for reason in explain_agent_state(fleet, get_roster(fleet).find("b"), NOW)}
    assert ("wake" in told, told["root"]) == (False, "unknown")


def test_line_of_a_stale_agent_starts_with_its_unread_count() -> None:
    fleet = fleet_of({"a": IDLE | {"last_seen": format_timestamp(NOW - 600)}}, {"a": 2})
    assert build_display_status(fleet, get_roster(fleet).find("a"), NOW).summary.startswith(
        "2 unread · last seen 10m ago"
    )


def test_expertise_values_that_are_not_strings_are_left_out() -> None:
    assert parse_agent("a", entry(expertise=["x", 7, None, ["y"], "z"])).expertise == ("x", "z")
    assert parse_agent("a", entry(expertise="x")).expertise == ()


@pytest.mark.parametrize(
    ("text", "wrong"),
    [
        ("", ""),
        ("plain state:blocked !host:box", ""),
        ("12:30 : :x /a:b", ""),
        ("x stat:blocked hots:y", "stat:"),
        ("!hots:y", "hots:"),
    ],
)
def test_filter_reports_the_first_word_that_names_an_unknown_field(text: str, wrong: str) -> None:
    assert describe_unknown_filter_field(text) == (f"Unknown filter {wrong}; try state:, is:, host:" if wrong else "")
