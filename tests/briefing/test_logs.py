"""Titles and conversations show people's and models' words, and none of the markup around them."""

from functools import reduce

import pytest

from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.transcripts.reading.records import parse_claude_record, parse_codex_record
from sot_tui.agents.transcripts.summaries import codex_log
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base.task_text import BRIEFING_START

ANSWER = {"type": "assistant", "message": {"content": "Shall I go on?", "stop_reason": "end_turn"}}
REVIEW = (
    "<command-message>review</command-message>\n<command-name>/review</command-name>\n<command-args>12</command-args>"
)
SHELL = "<bash-input>git status</bash-input>"
INSTRUCTED = "<system_instruction>\nYou are in a workspace.\n</system_instruction>\n\nRound tax"


def prompt(text):
    return {"type": "user", "message": {"content": text}}


def codex_message(role, text):
    return {"type": "response_item", "payload": {"type": "message", "role": role, "content": [{"text": text}]}}


@pytest.mark.parametrize(
    ("records", "title"),
    [
        ([prompt(REVIEW), ANSWER], "/review 12"),
        ([prompt(REVIEW), ANSWER, prompt("yes")], "/review 12"),
        ([prompt(SHELL), prompt("<bash-stdout>clean</bash-stdout>"), ANSWER, prompt("yes")], "!git status"),
        ([prompt("<command-name>/model</command-name>"), prompt("Round tax"), ANSWER], "Round tax"),
        ([prompt(INSTRUCTED), ANSWER, prompt("yes")], "Round tax"),
        ([prompt(f"Round tax{BRIEFING_START}Your user is away."), ANSWER], "Round tax"),
    ],
)
def test_title_is_what_the_model_first_replied_to(records, title):
    assert reduce(claude_transcripts.FORMAT.step, records, EMPTY).name_or_first_prompt == title


@pytest.mark.parametrize(
    ("logged", "shown"),
    [
        (SHELL, ["!git status"]),
        (INSTRUCTED, ["Round tax"]),
        ('<teammate-message teammate_id="lead">\nGo on\n</teammate-message>', []),
        ("Strip `<system_instruction>` from logs", ["Strip `<system_instruction>` from logs"]),
    ],
)
def test_claude_prompt_is_shown_without_tags(logged, shown):
    assert [entry.text for entry in parse_claude_record(prompt(logged))] == shown


def test_refusal_through_our_hook_is_shown_as_one():
    result = {"type": "tool_result", "content": "PermissionRequest hook: The user refused this.", "is_error": True}
    assert [entry.verb for entry in parse_claude_record(prompt([result]))] == ["Refused:"]


def test_codex_conversation_is_shown_without_tags():
    answer = "<proposed_plan>\nRound it.\n</proposed_plan>\n\n<oai-mem-citation>\nMEMORY.md:1\n</oai-mem-citation>"
    records = [
        codex_message("user", "<recommended_plugins>\n- Mail\n</recommended_plugins>"),
        codex_message("user", "Round tax"),
        codex_message("assistant", answer),
    ]
    assert [entry.text for record in records for entry in parse_codex_record(record)] == ["", "Round tax", "Round it."]
    summary = reduce(codex_log.FORMAT.step, records, EMPTY)
    assert (summary.first_prompt, summary.answer) == ("Round tax", "Round it.")
