"""The installed Claude Code runs the notifier's hooks as an install puts them: one turn, one push: `make live`."""

import json
import os
import subprocess

import pytest

from tests.system.live.fake_api import REPLY

pytestmark = [pytest.mark.live, pytest.mark.timeout(180)]


def test_finished_claude_turn_gives_one_push_with_its_answer_and_its_own_label(machine, set_up, topic) -> None:
    """A finished turn of Claude Code is told from the next by what its transcript says."""
    set_up("claude", hooks=True)
    ran = subprocess.run(
        ["claude", "-p", "say hello"], cwd=machine.project, capture_output=True, text=True, input="", check=False
    )
    assert REPLY in ran.stdout, ran
    assert topic.bodies == [REPLY]
    assert topic.requests[0].headers["title"].startswith("Api · ")
    log = f"{os.environ['XDG_STATE_HOME']}/steward/notify/notify-decisions.jsonl"
    with open(log, encoding="utf-8") as file:
        entries = [json.loads(line) for line in file]
    assert [(entry["event"], entry["outcome"]) for entry in entries] == [("Stop", "send"), ("SessionEnd", "silent")]
    assert entries[0]["completion_id"]
