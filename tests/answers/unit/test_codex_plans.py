"""Which of Codex's turns end with a plan."""

import json

import pytest

from sot_tui.agents.sessions.codex_files import parse_last_plan

START = {"type": "task_started"}
END = {"type": "task_complete"}
PLAN = {"type": "item_completed", "item": {"type": "Plan", "text": "# Plan"}}
QUOTE = {"type": "item_completed", "item": {"type": "UserMessage", "text": "<proposed_plan>x</proposed_plan>"}}


@pytest.mark.parametrize(
    ("events", "plan"),
    [([START, PLAN, END], "# Plan"), ([START, PLAN, END, START, END], ""), ([START, QUOTE, END], "")],
)
def test_only_the_last_turns_own_plan_counts(events, plan):
    log = "\n".join(json.dumps({"type": "event_msg", "payload": event}) for event in events)
    assert parse_last_plan(log.encode()) == (plan,)
