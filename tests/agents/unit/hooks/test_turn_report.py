"""The report marker: how it looks in a message, and how the last one of a turn is found."""

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.text import MAX_LINE_CHARS
from sot_tui.comm.facts import StatusSubcommand
from sot_tui.comm.home import CommHome
from sot_tui.comm.report_line import TurnReport, find_report
from sot_tui.hooks import stop_feedback, turn_report
from tests.support.state_scene import scene

__all__ = ["scene"]

HELD = "New sot-comm mail for @h — run comm-poll.sh now, act on it, then end the turn."


@pytest.mark.parametrize(
    ("text", "marker"),
    [
        ("SITREP: all done", TurnReport(StatusSubcommand.DONE, "all done")),
        ("SITREP-QUESTION: which?", TurnReport(StatusSubcommand.BLOCKED, "which?")),
        ("SITREP-WAITING: for CI", TurnReport(StatusSubcommand.WAITING, "for CI")),
        ("prose\n\nSITREP: headline\n\nmore prose", TurnReport(StatusSubcommand.DONE, "headline")),
        (
            "## **SITREP-QUESTION:** Which branch?  \nbecause",
            TurnReport(StatusSubcommand.BLOCKED, "** Which branch?"),
        ),
        ("**SITREP-QUESTION: which box?**\n", TurnReport(StatusSubcommand.BLOCKED, "which box?")),
        ("SITREP-WAITING:\n\nfor the nightly run", TurnReport(StatusSubcommand.WAITING, "for the nightly run")),
        ("**SITREP:**\n\n  the docs\nmore", TurnReport(StatusSubcommand.DONE, "the docs")),
        ("SITREP: first\nSITREP-WAITING: last", TurnReport(StatusSubcommand.WAITING, "last")),
        ("SITREP: a\r\nb", TurnReport(StatusSubcommand.DONE, "a")),
        ("SITREP:", TurnReport(StatusSubcommand.DONE, None)),
        ("SITREP-QUESTION:  \n \n", TurnReport(StatusSubcommand.BLOCKED, None)),
        ("SITREP: 项目 — done", TurnReport(StatusSubcommand.DONE, "项目 — done")),
        ("SITREP: half \ud83d", TurnReport(StatusSubcommand.DONE, "half \ufffd")),
        ("SITREP: " + "x" * 3000, TurnReport(StatusSubcommand.DONE, "x" * 1999 + "…")),
    ],
)
def test_last_marker_in_a_message_is_found_with_its_text(text: str, marker: TurnReport) -> None:
    assert find_report(text) == marker


@pytest.mark.parametrize(
    "text",
    ["", "no marker", "a SITREP: in the line", "> SITREP: quoted", "`SITREP: x`\nBye", "SITREP", "SITREP-DONE: x",
     "sitrep: x", "MYSITREP: x"],
)  # fmt: skip
def test_message_without_a_marker_gives_none(text: str) -> None:
    assert find_report(text) is None


# -- the turn ---------------------------------------------------------------------------------------------------------


def user(text: object = "go", **more: object) -> dict[str, Any]:
    return {"type": "user", "message": {"role": "user", "content": text}, **more}


def says(text: str, **more: object) -> dict[str, Any]:
    content = [{"type": "thinking", "thinking": "hm"}, {"type": "text", "text": text}]
    return {"type": "assistant", "message": {"role": "assistant", "content": content}, **more}


RESULT = user([{"type": "tool_result", "tool_use_id": "t", "content": "SITREP: of a tool"}])
CODEX = "response_item"


def codex(role: str, text: str, **more: object) -> dict[str, Any]:
    kind = "output_text" if role == "assistant" else "input_text"
    message = {"type": "message", "role": role, "content": [{"type": kind, "text": text}]}
    return {"type": CODEX, "payload": message, **more}


def marker(folder: Path, lines: Iterable[dict[str, Any] | str], last: str = "", **more: Any) -> TurnReport | None:
    path = folder / "transcript.jsonl"
    path.write_text("".join((line if isinstance(line, str) else json.dumps(line)) + "\n" for line in lines))
    home = CommHome(str(folder / "comm"))
    since = more.get("since", "")
    told = more.get("told", ())
    return turn_report.find_turn_report_marker(home, str(path), last, since, told)


def test_last_marker_anywhere_in_the_turn_is_used(tmp_path: Path) -> None:
    """WAK-15: the turn's latest marker sets the state, once the turn is allowed to end."""
    lines = [user(), says("SITREP: early"), RESULT, says("SITREP-QUESTION: late"), RESULT, says("anything else?")]
    assert marker(tmp_path, lines) == TurnReport(StatusSubcommand.BLOCKED, "late")


def test_marker_from_before_the_turn_is_ignored(tmp_path: Path) -> None:
    assert marker(tmp_path, [user("a"), says("SITREP: old"), user("b"), says("nothing")]) is None


def test_marker_in_the_last_message_of_the_agent_wins_over_the_transcript(tmp_path: Path) -> None:
    assert marker(tmp_path, [user(), says("SITREP: early")], "SITREP-WAITING: late") == TurnReport(
        StatusSubcommand.WAITING, "late"
    )
    assert marker(tmp_path, [user(), says("SITREP: early")], "no marker") == TurnReport(StatusSubcommand.DONE, "early")


@pytest.mark.parametrize(
    "aside",
    [
        user(f"Stop hook feedback:\n- {HELD}"),
        user("put in by the agent", isMeta=True),
        user(HELD),
        user([{"type": "text", "text": f"[hook] {HELD}"}]),
        user("summary of all before", isCompactSummary=True),
        user("of a subagent", isSidechain=True),
        says("SITREP-WAITING: of a subagent", isSidechain=True),
        codex("user", f"<hook_prompt hook_run_id='x'>{HELD}</hook_prompt>"),
        {"type": "attachment", "role": "user"},
        {"type": "event_msg", "payload": {"type": "user_message", "message": "SITREP-WAITING: x"}},
        "not json SITREP-WAITING: x",
        '["user","SITREP-WAITING: x"]',
    ],
)
def test_record_that_is_not_a_prompt_does_not_start_a_new_turn(tmp_path: Path, aside: dict[str, Any] | str) -> None:
    """WAK-15: the turn continues across the notice that holds it."""
    assert marker(tmp_path, [user(), says("SITREP: kept"), aside], told=[HELD]) == TurnReport(
        StatusSubcommand.DONE, "kept"
    )


@pytest.mark.parametrize("prompt", [user("[sot-comm] you have mail: run comm-poll.sh"), user([{"type": "image"}])])
def test_prompt_of_any_kind_starts_a_turn_and_earlier_markers_are_ignored(
    tmp_path: Path, prompt: dict[str, Any]
) -> None:
    assert marker(tmp_path, [user(), says("SITREP: old"), prompt, says("x")], told=[HELD]) is None


def test_nothing_older_than_the_known_start_of_the_turn_counts(tmp_path: Path) -> None:
    """So a prompt of a form that no reader knows cannot bring an old marker back."""
    lines = [
        user(timestamp="2026-01-02T03:04:05.000Z"),
        says("SITREP: old", timestamp="2026-01-02T03:04:09.999Z"),
        {"type": "unknown-prompt", "timestamp": "2026-01-02T03:05:00.000Z"},
        says("nothing", timestamp="2026-01-02T03:05:01.000Z"),
    ]
    assert marker(tmp_path, lines, since="2026-01-02T03:05:00Z") is None
    assert marker(tmp_path, lines) == TurnReport(StatusSubcommand.DONE, "old")
    assert marker(tmp_path, lines, since="2026-01-02T03:04:09Z") == TurnReport(StatusSubcommand.DONE, "old")


def test_messages_of_a_codex_turn_are_read_too(tmp_path: Path) -> None:
    lines = [
        codex("user", "a"),
        codex("assistant", "SITREP: old"),
        codex("user", "b"),
        codex("assistant", "SITREP: new"),
    ]
    assert marker(tmp_path, lines) == TurnReport(StatusSubcommand.DONE, "new")
    assert marker(tmp_path, lines[:3]) is None


@pytest.mark.parametrize(
    "at",
    [1, 100, turn_report._FIRST_BLOCK_BYTES - 60, turn_report._FIRST_BLOCK_BYTES, turn_report._FIRST_BLOCK_BYTES * 3],
)
@pytest.mark.slow
def test_no_line_is_lost_in_a_transcript_longer_than_one_read(tmp_path: Path, at: int) -> None:
    filler = {"type": "assistant", "message": {"role": "assistant", "content": "x" * at}}
    lines = [user(), says("SITREP: far"), *[filler] * 5]
    assert marker(tmp_path, lines) == TurnReport(StatusSubcommand.DONE, "far")
    assert marker(tmp_path, [says("SITREP: first"), *[filler] * 5]) == TurnReport(StatusSubcommand.DONE, "first")


def test_only_the_end_of_a_transcript_over_the_size_limit_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(turn_report, "MAX_TRANSCRIPT_BYTES", 3000)
    filler = says("x" * 1000)
    assert marker(tmp_path, [user(), says("SITREP: far"), *[filler] * 9]) is None
    assert marker(tmp_path, [user(), *[filler] * 9, says("SITREP: near")]) == TurnReport(StatusSubcommand.DONE, "near")


def test_unreadable_transcript_gives_no_marker(tmp_path: Path) -> None:
    import os

    home = CommHome(str(tmp_path))
    os.mkfifo(tmp_path / "pipe")
    for path in ("/nonexistent/x", str(tmp_path), str(tmp_path / "pipe"), "a\0b", "relative"):
        assert turn_report.find_turn_report_marker(home, path, "", "", ()) is None


def test_prompt_that_only_resembles_a_hold_notice_is_a_prompt() -> None:
    assert not stop_feedback.is_stop_hook_feedback("please read the Stop hook feedback: it says")
    assert not stop_feedback.is_stop_hook_feedback("New sot-comm mail", [HELD])
    assert stop_feedback.is_stop_hook_feedback(f"x {HELD} y", [HELD])


def test_marker_text_is_kept_whole_up_to_the_line_length_and_cut_beyond_it() -> None:
    for length, said in (
        (MAX_LINE_CHARS, "x" * MAX_LINE_CHARS),
        (MAX_LINE_CHARS + 1, "x" * (MAX_LINE_CHARS - 1) + "…"),
    ):
        found = find_report("SITREP: " + "x" * length)
        assert found is not None
        assert found.text == said


@pytest.mark.guard
def test_report_marker_counts_only_if_the_agent_wrote_it(scene):
    record = {"type": "user", "isMeta": True, "message": {"role": "user", "content": "SITREP: done"}}
    assert turn_report.find_turn_report_marker(scene.home, str(scene.write("log", record)), "", "", ()) is None
