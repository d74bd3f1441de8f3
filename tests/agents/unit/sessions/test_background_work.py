"""What Copilot CLI's log and opencode's database say of work that outlasts a turn."""

import json
import sqlite3
from contextlib import closing

import pytest

from sot_tui.agents.sessions import copilot_background, copilot_files
from sot_tui.agents.transcripts.summaries import opencode_log
from sot_tui.agents.transcripts.summaries.follower import summarise_records


def event(kind, by=None, **data):
    return {"type": kind, "agentId": by, "data": data}


def shell_result(content):
    return event("tool.execution_complete", toolCallId="t", result={"content": content})


PROMPT = event("user.message", content="Go")
ANSWER = event("assistant.message", content="Under way.", toolRequests=[])
DELEGATED = event("subagent.started", "a", agentDescription="Read on")
ASKED = event("permission.requested", "a", requestId="r", permissionRequest={"fullCommandText": "make"})
RETURNED = event("subagent.completed", "a")
NOTIFIED = {"type": "system.notification", "data": {"kind": {"type": "agent_idle", "agentId": "a"}}}
RUN = event("tool.execution_start", toolCallId="t", toolName="bash", arguments={"command": "make"})
STARTED = shell_result("<command started in background with shellId: 0>")
STOPPED = event("tool.execution_start", toolCallId="s", toolName="stop_bash", arguments={"shellId": "0"})


@pytest.mark.parametrize(
    ("events", "state", "tasks"),
    [
        ([DELEGATED, ANSWER], "idle", ["Read on"]),
        ([DELEGATED, ANSWER, event("user.message", "a", content="Its task")], "idle", ["Read on"]),
        ([DELEGATED, ANSWER, PROMPT, ANSWER], "idle", ["Read on"]),
        ([DELEGATED, ASKED, ANSWER], "blocked", ["Read on"]),
        ([DELEGATED, ANSWER, ASKED, event("permission.completed", "a", requestId="r")], "idle", ["Read on"]),
        ([DELEGATED, RETURNED, ANSWER], "idle", []),
        ([DELEGATED, ANSWER, RETURNED], "idle", ["Read on"]),
        ([DELEGATED, ANSWER, RETURNED, NOTIFIED], "working", []),
        ([DELEGATED, ANSWER, event("subagent.completed", "a", cancelled=True)], "idle", []),
        ([DELEGATED, ASKED, event("abort")], "idle", []),
        ([DELEGATED, ANSWER, event("session.resume")], "idle", []),
        ([RUN, STARTED, ANSWER], "idle", ["make"]),
        ([RUN, STARTED, STOPPED, ANSWER], "idle", []),
        ([RUN, STARTED, shell_result("ok\n<shellId: 0 completed with exit code 0>"), ANSWER], "idle", []),
        ([RUN, shell_result("<command started in detached background with shellId: 0>"), ANSWER], "idle", []),
        ([event("tool.execution_start", toolCallId="p", toolName="exit_plan_mode")], "blocked", []),
    ],
)
def test_copilots_background_work_and_its_requests_outlast_the_turn(events, state, tasks):
    log = "\n".join(map(json.dumps, [PROMPT, *events])).encode()
    summary = summarise_records(log, copilot_files.FORMAT)
    assert summary.to_status_report(hides_approvals=False).state == state
    assert [task.summary for task in copilot_background.list_background_tasks(summary)] == tasks


@pytest.mark.parametrize(
    ("busy", "idle", "activity"),
    [(2000, None, "Delegating: Read on"), (2000, 4000, ""), (500, None, "")],
    ids=["running", "ended", "left-by-an-earlier-prompt"],
)
def test_opencode_works_while_a_subagent_of_its_last_prompt_does(busy, idle, activity):
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript(
            """CREATE TABLE session_v2 (id, parent_id, title, time_busy, time_idle);
            CREATE TABLE session_message (session_id, seq, type, time_created, data);
            INSERT INTO session_message VALUES
                ('main', 1, 'user', 1000, '{"text": "Go"}'), ('main', 2, 'idle', 3000, '{"outcome": "succeeded"}')"""
        )
        database.execute("INSERT INTO session_v2 VALUES ('child', 'main', 'Read on', ?, ?)", (busy, idle))
        summary = opencode_log.summarise_session(database, "main", "")
    assert summary.current_activity_text == activity
