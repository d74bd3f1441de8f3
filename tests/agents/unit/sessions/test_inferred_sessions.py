"""Sessions of agents that report nothing, inferred from their processes and logs."""

import sqlite3
from contextlib import closing

import pytest

from sot_tui.agents import gemini, opencode, pi, unreported_conversations
from sot_tui.agents.sessions.inferred_sessions import (
    InteractiveAgentProcess,
    StoredConversation,
    match_conversations_to_processes,
)
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.agents.transcripts.summaries import pi_log
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from tests.support.state_scene import NOW, scene, stamp

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def write_pi_log(scene, name="c1", created=-500, asked=-100, **header):
    head = {"id": name, "timestamp": stamp(created), "cwd": "/p", **header}
    asking = {"timestamp": stamp(asked), "message": {"role": "user", "content": "go"}}
    scene.write(f".pi/agent/sessions/--p--/{created}.jsonl", head, asking, at=-10)


@pytest.mark.parametrize(
    ("argv", "process", "log", "states"),
    [
        ([], {}, {}, ["working"]),
        ([], {"HOME": "/other"}, {}, []),
        ([], {"terminal": ""}, {}, []),
        (["--print"], {}, {}, []),
        ([], {}, {"name": "--evil"}, []),
        ([], {}, {"cwd": "/other"}, []),
        ([], {}, {"kind": "subagent"}, []),
        ([], {}, {"asked": -2000}, ["idle"]),
    ],
)
def test_inferred_session_is_shown_only_if_it_belongs_to_this_interactive_run(scene, argv, process, log, states):
    folder = {"PI_CODING_AGENT_DIR": f"{scene.user_home}/.pi/agent"}
    scene.processes.add(500, "pi", *argv, **{"terminal": "pts/1", **folder, **process})
    write_pi_log(scene, **log)
    assert [session.report.state for session in scene.scan()] == states


def test_conversation_last_written_before_a_process_began_does_not_belong_to_it():
    old, young = (InteractiveAgentProcess(pid, "pi", "/p", "", at, ()) for pid, at in ((1, NOW - 900), (2, NOW)))
    conversation = StoredConversation("c1", NOW - 500, NOW - 100)
    assert match_conversations_to_processes([old, young], [conversation]) == {old: conversation}


def test_inferred_session_is_listed_once_after_a_relaunch_and_not_after_an_exit(scene):
    scene.processes.add(500, "pi", terminal="pts/1")
    scene.processes.add(501, "pi", terminal="pts/1", parent=500)
    write_pi_log(scene)
    with scene.open_scanner() as scanner:
        assert [session.pid for session in scanner.scan_sessions()] == [500]
        scene.processes.end(500)
        assert scanner.scan_sessions() == []


def write_gemini_log(scene, *records, **header):
    scene.write(".gemini/projects.json", {"projects": {"/p": "p"}})
    scene.write(".gemini/tmp/p/.project_root", "/p")
    head = {"sessionId": "c1", "startTime": stamp(-500), **header}
    asking = {"type": "user", "content": "go", "timestamp": stamp(-100)}
    scene.write(".gemini/tmp/p/chats/session-1.jsonl", head, asking, *records, at=-10)


@pytest.mark.parametrize(
    ("kind", "text", "at", "state"),
    [
        ("error", "boom", -50, "error"),
        ("info", "Request cancelled", -50, "idle"),
        ("gemini", "Let me look", 0, "working"),
    ],
)
def test_gemini_turn_is_not_finished_if_failed_cancelled_or_about_to_call_a_tool(scene, kind, text, at, state):
    scene.processes.add(500, "gemini", terminal="pts/1")
    write_gemini_log(scene, {"type": kind, "content": text, "timestamp": stamp(at)})
    assert [(session.report.state, session.finished) for session in scene.scan()] == [(state, 0)]


@pytest.mark.parametrize(("reason", "turn"), [("aborted", INTERRUPTED), ("error", "error"), ("stop", "done")])
def test_stop_reason_gives_the_outcome_of_a_pi_turn(reason, turn):
    assert pi_log.FORMAT.step(EMPTY, {"message": {"role": "assistant", "stopReason": reason}}).turn == turn


@pytest.mark.parametrize(("outcome", "states"), [("failed", ["error"]), ("interrupted", ["idle"]), (None, [])])
def test_scan_continues_past_an_oddly_named_or_outdated_opencode_database(scene, outcome, states):
    path = scene.write("odd#name.db")
    millis = int(NOW * 1000)
    with closing(sqlite3.connect(path)) as database:
        database.executescript(
            f"""CREATE TABLE session_v2 AS SELECT 'c1' id, {millis} time_created, {millis} time_updated, 0 time_busy,
                0 time_idle, '' title, '/p' directory, NULL parent_id;
            CREATE TABLE session_message AS SELECT 'c1' session_id, 1 seq, 'idle' type, {millis} time_created,
                '{{"outcome": "{outcome}"}}' data"""
            if outcome
            else "CREATE TABLE session (id)"
        )
    scene.processes.add(500, "opencode", terminal="pts/1", OPENCODE_DB=str(path))
    assert [session.report.state for session in scene.scan() if not session.finished] == states


@pytest.mark.parametrize(
    ("table", "log", "found"),
    [
        (pi.TABLE, {}, "c1"),
        (pi.TABLE, {"name": "--evil"}, None),
        (pi.TABLE, {"cwd": "/other"}, None),
        (gemini.TABLE, {}, "c1"),
        (gemini.TABLE, {"kind": "subagent"}, None),
    ],
)
def test_last_conversation_is_not_resumed_if_it_is_unsafe_or_belongs_to_another_agent(scene, table, log, found):
    (write_pi_log if table is pi.TABLE else write_gemini_log)(scene, **log)
    stored_id = log.get("name", "c1")
    assert unreported_conversations.find_last_conversation(table, scene.environ, "/p", stored_id, []) == found


def test_scan_does_not_create_a_missing_opencode_database(scene):
    path = scene.folder / "missing.db"
    environ = scene.environ | {"OPENCODE_DB": str(path)}
    assert unreported_conversations.find_last_conversation(opencode.TABLE, environ, "/p", "c1", []) is None
    assert not path.exists()


def test_agent_that_cannot_be_read_is_named_and_hides_no_other(scene, monkeypatch):
    scene.processes.add(400, "opencode", terminal="pts/2")
    scene.processes.add(500, "pi", terminal="pts/1")
    scene.write(".local/share/opencode/opencode.db", "")
    write_pi_log(scene)

    class MissingModule:
        def __getattr__(self, name):
            raise ModuleNotFoundError("sqlite3")

    monkeypatch.setattr("sot_tui.agents.sessions.inferred_sessions.sqlite3", MissingModule())
    with scene.open_scanner() as scanner:
        assert [session.agent for session in scanner.scan_sessions()] == ["pi"]
        assert "opencode.db could not be read" in scanner.error
