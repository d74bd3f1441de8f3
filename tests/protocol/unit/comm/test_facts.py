"""Work state (WRK-04) and the effect of each verb, in cases the golden table does not cover."""

from __future__ import annotations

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
def test_state_when_derived_then_the_first_row_of_the_contracts_table_that_fits(
    entry: dict[str, Any], state: AgentWorkState
) -> None:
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
def test_state_when_a_fact_is_of_another_kind_then_it_is_read_without_a_fault(
    entry: dict[str, Any], state: AgentWorkState
) -> None:
    assert facts.derive_work_state(entry) == state


@pytest.mark.parametrize("entry", COMBINATIONS, ids=lambda entry: "+".join(entry) or "none")
def test_dialog_when_set_then_it_reads_blocked_over_anything_and_keeps_the_rest(entry: dict[str, Any]) -> None:
    after = told(entry, StatusSubcommand.DIALOG, "Allow Bash?")
    assert facts.derive_work_state(after) == AgentWorkState("blocked", "Allow Bash?")
    assert {name: after[name] for name in entry if name != "dialog"} == {
        name: entry[name] for name in entry if name != "dialog"
    }


@pytest.mark.parametrize("entry", COMBINATIONS, ids=lambda entry: "+".join(entry) or "none")
def test_dialog_when_resumed_then_the_state_is_that_of_the_other_facts(entry: dict[str, Any]) -> None:
    """WRK-08: each of `resumed`, `prompt` and `stop` removes the `dialog` fact."""
    rest = {name: value for name, value in entry.items() if name != "dialog"}
    after = told(entry, StatusSubcommand.RESUMED)
    assert {name: after[name] for name in facts.FACTS if name in after} == rest
    assert (after["state"], after["summary"]) == facts.derive_work_state(rest)
    assert "dialog" not in told(entry, StatusSubcommand.PROMPT)
    assert "dialog" not in told(entry, StatusSubcommand.STOP)


def test_stop_when_said_then_it_deletes_the_hooks_mark() -> None:
    assert "stop_at" not in told({"stop_at": NOW, "floor": "user"}, StatusSubcommand.STOP)
    assert "stop_at" in told({"stop_at": NOW, "floor": "user"}, StatusSubcommand.WORKING)


def test_join_when_said_then_only_what_a_gone_process_showed_is_cleared() -> None:
    entry = {**ALL, "stop_at": NOW}
    after = told(entry, StatusSubcommand.JOIN)
    assert [name for name in entry if name not in after] == ["dialog", "stop_at"]


@pytest.mark.parametrize("verb", StatusSubcommand)
def test_entry_when_a_verb_is_said_then_it_is_not_changed_itself_and_foreign_keys_stay(verb: StatusSubcommand) -> None:
    entry = {**ALL, "extra": {"k": [1]}, "host": "box"}
    before = dict(entry)
    after = told(entry, verb, "T")
    assert entry == before
    assert (after["extra"], after["host"]) == ({"k": [1]}, "box")
    assert after["status_at"] == after["last_seen"] == NOW


@pytest.mark.parametrize(
    ("verb", "fact"), [(StatusSubcommand.BLOCKED, "question"), (StatusSubcommand.WAITING, "waiting")]
)
def test_question_when_said_without_a_text_then_the_last_word_stands_for_it(verb: StatusSubcommand, fact: str) -> None:
    assert told({fact: "old", "note": "N"}, verb)[fact] == "old"
    assert told({"note": "N"}, verb)[fact] == "N"
    assert told({}, verb)[fact] == ""


@pytest.mark.parametrize(("origin", "floor"), [("user", facts.USER), ("wake", facts.MACHINE), ("", facts.MACHINE)])
def test_prompt_when_somebody_starts_a_turn_then_only_a_person_answers_what_was_asked(origin: str, floor: str) -> None:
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
def test_stop_when_a_persons_turn_ends_with_nothing_pending_then_it_is_done(
    entry: dict[str, Any], *, done: bool
) -> None:
    assert ("done" in told(entry, StatusSubcommand.STOP)) is done


@pytest.mark.parametrize(
    ("verb", "fact"), [(StatusSubcommand.BLOCKED, "question"), (StatusSubcommand.WAITING, "waiting")]
)
def test_question_when_said_with_a_text_then_that_stands_for_the_note(verb: StatusSubcommand, fact: str) -> None:
    after = told({"note": "N", fact: "old"}, verb, "new")
    assert (after[fact], "note" in after) == ("new", False)
