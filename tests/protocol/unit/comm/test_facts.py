"""Work state (WRK-04) and the effect of each verb, in cases the golden table does not cover."""

import itertools
from typing import Any

import pytest

from sot_tui.base.clock import Timestamp
from sot_tui.comm import facts
from sot_tui.comm.facts import AgentWorkState, StatusSubcommand

NOW = Timestamp("2026-01-02T03:04:05Z")
ALL = {"floor": "user", "dialog": "D", "question": "Q", "waiting": "W", "done": True, "note": "N"}
COMBINATIONS = [
    {name: ALL[name] for name in chosen} for size in range(7) for chosen in itertools.combinations(ALL, size)
]


def told(entry: dict[str, Any], verb: StatusSubcommand, text: str | None = None, origin: str = "") -> dict[str, Any]:
    return facts.apply_status_to_registry_entry(entry, verb, text, origin, NOW)


@pytest.mark.parametrize(
    ("entry", "state"),
    [
        ({"dialog": "D", "floor": "user", "question": "Q", "note": "N"}, AgentWorkState("blocked", "D")),
        ({"question": "Q", "waiting": "W", "done": True, "note": "N"}, AgentWorkState("blocked", "Q")),
        ({"question": "Q", "floor": "machine", "note": "N"}, AgentWorkState("working", "N")),
        ({"floor": "user", "waiting": "W", "done": True}, AgentWorkState("working", "")),
        ({"waiting": "W", "done": True, "note": "N"}, AgentWorkState("waiting", "W")),
        ({"done": True, "note": "N"}, AgentWorkState("done", "N")),
        ({"note": "N"}, AgentWorkState("idle", "N")),
        ({}, AgentWorkState("idle", "")),
    ],
)
def test_state_is_the_first_matching_row_of_the_contracts_table(entry: dict[str, Any], state: AgentWorkState) -> None:
    assert facts.derive_work_state(entry) == state


@pytest.mark.parametrize(
    ("entry", "state"),
    [
        ({"question": ""}, AgentWorkState("blocked", "")),
        (
            {"dialog": None, "question": None, "floor": None, "waiting": False, "done": False},
            AgentWorkState("idle", ""),
        ),
        ({"note": 7}, AgentWorkState("idle", "")),
        ({"waiting": ["a"], "note": "N"}, AgentWorkState("waiting", "")),
        ({"done": "yes"}, AgentWorkState("done", "")),
    ],
)
def test_fact_of_the_wrong_type_is_read_without_an_error(entry: dict[str, Any], state: AgentWorkState) -> None:
    assert facts.derive_work_state(entry) == state


@pytest.mark.parametrize("entry", COMBINATIONS, ids=lambda entry: "+".join(entry) or "none")
def test_dialog_makes_the_state_blocked_over_anything_and_keeps_the_other_facts(entry: dict[str, Any]) -> None:
    after = told(entry, StatusSubcommand.DIALOG, "Allow Bash?")
    assert facts.derive_work_state(after) == AgentWorkState("blocked", "Allow Bash?")
    assert {name: after[name] for name in entry if name != "dialog"} == {
        name: entry[name] for name in entry if name != "dialog"
    }


@pytest.mark.parametrize("entry", COMBINATIONS, ids=lambda entry: "+".join(entry) or "none")
def test_state_follows_the_other_facts_once_a_dialog_is_resumed(entry: dict[str, Any]) -> None:
    """WRK-08: each of `resumed`, `prompt` and `stop` removes the `dialog` fact."""
    rest = {name: value for name, value in entry.items() if name != "dialog"}
    after = told(entry, StatusSubcommand.RESUMED)
    assert {name: after[name] for name in facts.FACTS if name in after} == rest
    assert (after["state"], after["summary"]) == facts.derive_work_state(rest)
    assert "dialog" not in told(entry, StatusSubcommand.PROMPT)
    assert "dialog" not in told(entry, StatusSubcommand.STOP)


def test_stop_deletes_the_hooks_mark() -> None:
    assert "stop_at" not in told({"stop_at": NOW, "floor": "user"}, StatusSubcommand.STOP)
    assert "stop_at" in told({"stop_at": NOW, "floor": "user"}, StatusSubcommand.WORKING)


def test_join_clears_only_what_a_dead_process_showed() -> None:
    entry = {**ALL, "stop_at": NOW}
    after = told(entry, StatusSubcommand.JOIN)
    assert [name for name in entry if name not in after] == ["dialog", "stop_at"]


@pytest.mark.parametrize("verb", StatusSubcommand)
def test_verb_does_not_mutate_the_entry_and_keeps_unknown_keys(verb: StatusSubcommand) -> None:
    entry = {**ALL, "extra": {"k": [1]}, "host": "box"}
    before = dict(entry)
    after = told(entry, verb, "T")
    assert entry == before
    assert (after["extra"], after["host"]) == ({"k": [1]}, "box")
    assert after["status_at"] == after["last_seen"] == NOW


@pytest.mark.parametrize(
    ("verb", "fact"), [(StatusSubcommand.BLOCKED, "question"), (StatusSubcommand.WAITING, "waiting")]
)
def test_question_without_a_text_uses_the_previous_text_or_the_note(verb: StatusSubcommand, fact: str) -> None:
    assert told({fact: "old", "note": "N"}, verb)[fact] == "old"
    assert told({"note": "N"}, verb)[fact] == "N"
    assert told({}, verb)[fact] == ""


@pytest.mark.parametrize(("origin", "floor"), [("user", facts.USER), ("wake", facts.MACHINE), ("", facts.MACHINE)])
def test_only_a_turn_started_by_the_user_answers_the_question(origin: str, floor: str) -> None:
    after = told({**ALL, "floor": "x"}, StatusSubcommand.PROMPT, origin=origin)
    assert after["floor"] == floor
    kept = [fact for fact in ("question", "done") if fact in after]
    assert kept == ([] if origin == "user" else ["question", "done"])


@pytest.mark.parametrize(
    ("entry", "done"),
    [
        ({"floor": "user"}, True),
        ({"floor": "user", "question": "Q"}, False),
        ({"floor": "user", "waiting": "W"}, False),
        ({"floor": "machine"}, False),
        ({}, False),
    ],
)
def test_users_turn_that_ends_with_nothing_pending_is_done(entry: dict[str, Any], *, done: bool) -> None:
    assert ("done" in told(entry, StatusSubcommand.STOP)) is done


@pytest.mark.parametrize(
    ("verb", "fact"), [(StatusSubcommand.BLOCKED, "question"), (StatusSubcommand.WAITING, "waiting")]
)
def test_question_with_a_text_replaces_the_note(verb: StatusSubcommand, fact: str) -> None:
    after = told({"note": "N", fact: "old"}, verb, "new")
    assert (after[fact], "note" in after) == ("new", False)
