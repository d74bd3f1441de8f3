"""Each request is one need, on the line of the terminal that asks."""

import json

import pytest

from sot_tui.agents.report import BLOCKED, StatusReport
from sot_tui.agents.sessions import claude_files
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import CachedFileReader, Session, parse_timestamp
from sot_tui.agents.transcripts import claude_records
from sot_tui.base.disk import Disk
from sot_tui.fleet import needs, session_matching
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.fleet.values.terminals import RowSnapshot


def session(pid, since):
    return Session("claude", "same", "/shop", report=StatusReport(BLOCKED, since=since), pid=pid)


@pytest.mark.parametrize("times", [(1.0, 2.0), (2.0, 1.0)])
def test_handle_stays_with_its_process_when_its_conversation_is_open_twice(times):
    fleet = Fleet(host="box", registry_entries={"shop": RegistryEntry("shop", host="box")})
    sessions = [session(10, times[0]), session(20, times[1])]
    lines = session_matching.match_sessions_to_agents(fleet, sessions, {"shop": HandleSessionLink("same", pid=10)}, 3.0)
    assert {key: one.pid for key, one in lines.items()} == {"shop": 10, "session:claude:same": 20}


def test_dialog_on_a_rows_screen_stands_in_for_its_own_request_only():
    row = RowSnapshot("ws-1", "shop", "shop", "/shop", "claude", "ready", report=StatusReport(BLOCKED, since=1.0))
    key = make_terminal_agent_id(row.id)
    requests = {
        name: PendingAgentRequest(
            name, "same", needs.TERMINAL, 1.0, "permission", name, (name,), (), asker=name, command=command
        )
        for name, command in (("ann", "make"), ("bob", "make lint"))
    }
    fleet = Fleet(host="box", rows={row.id: row}, sessions={key: session(10, 1.0)}, requests=requests)
    dialog = PendingAgentRequest("keys", row.id, KEYS, 1.0, "permission", "", ("│ make", "│ lint"), ("Yes", "No"))
    listed = needs.list_items_needing_user(fleet, {key: dialog}, 2.0)
    assert [(need["id"], need["subagent"]) for need in listed] == [("keys", "bob"), ("ann", "ann")]
    assert get_roster(fleet).find(key).answerable_requests(2.0) == []  # so the screen is read


def test_subagents_request_is_settled_only_by_the_result_of_its_own_call(tmp_path):
    log = tmp_path / "main/subagents/agent-a1.jsonl"
    log.parent.mkdir(parents=True)
    event = {"transcript_path": f"{tmp_path}/main.jsonl", "agent_id": "a1", "tool_name": "Bash", "tool_input": {"n": 1}}

    def is_settled_after(second, **part):
        with log.open("a") as file:
            print(json.dumps({"timestamp": f"2026-01-01T00:00:{second}Z", "message": {"content": [part]}}), file=file)
        return claude_records.has_requested_tool_call_finished(
            CachedFileReader(Disk()), event, parse_timestamp("2026-01-01T00:00:20Z")
        )

    assert not is_settled_after(10, type="tool_use", id="earlier", name="Bash", input={"n": 1})
    assert not is_settled_after(11, type="tool_result", tool_use_id="earlier")
    assert not is_settled_after(20, type="tool_use", id="own", name="Bash", input={"n": 1})
    assert not is_settled_after(20, type="tool_use", id="other", name="Bash", input={"n": 2})
    assert not is_settled_after(21, type="tool_result", tool_use_id="other")
    assert is_settled_after(22, type="tool_result", tool_use_id="own")


def test_request_that_no_hook_has_sent_takes_its_command_from_the_screen():
    report = StatusReport(BLOCKED, "permission prompt")
    dialog = " Bash command · from the bob agent\n Run it\n╌╌╌\n │ make\n │ lint\n╌╌╌\n ❯ 1. Yes\n   2. No"
    assert claude_files.add_command_awaiting_approval(report, dialog).summary == "approve from the bob agent: make lint"
    assert claude_files.add_command_awaiting_approval(report, f"{dialog}\n Edit file\n╌╌╌\n+a\n╌╌╌\n") == report
