"""Which sessions are listed from agents' files, and which state each is given."""

import sqlite3
from contextlib import closing

import pytest

from sot_tui.agents import gemini, opencode, pi, unreported_conversations
from sot_tui.agents.sessions import seen_turns, tmux_panes
from sot_tui.agents.sessions.inferred_sessions import (
    InteractiveAgentProcess,
    StoredConversation,
    match_conversations_to_processes,
)
from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.agents.sessions.session import (
    INTERRUPTED,
    MENU,
    REVIEW_COPIES,
    parse_json_object,
    parse_pid,
    parse_timestamp,
)
from sot_tui.agents.transcripts.summaries import follower, pi_log
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base import paths
from tests.support.state_scene import LIMIT, NOW, StateScene, stamp

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


# -- Claude Code ------------------------------------------------------------------------------------------------------


def start_claude(scene, *records, pid=500, session="s1", status="idle", process=None, **fields):
    scene.processes.add(pid, "claude", **(process or {}))
    stored = {"sessionId": session, "cwd": "/p", "status": status, "procStart": "7", "startedAt": (NOW - 1000) * 1000}
    scene.write(f".claude/sessions/{pid}.json", stored | {"statusUpdatedAt": NOW * 1000} | fields)
    if records:
        scene.write(f".claude/projects/-p/{session}.jsonl", *records)


def prompt(at=-100, text="go"):
    return {"type": "user", "timestamp": stamp(at), "message": {"content": text}}


def answer(at=-50, content="Done", stop_reason="end_turn", **fields):
    message = {"content": content, "stop_reason": stop_reason}
    return {"type": "assistant", "timestamp": stamp(at), "message": message, **fields}


def calls(*commands):
    blocks = [{"type": "tool_use", "id": text, "name": "Bash", "input": {"command": text}} for text in commands]
    return answer(content=blocks, stop_reason="tool_use")


@pytest.mark.parametrize(
    ("fields", "listed"),
    [
        ({"pidDomain": "linux:m1:pid:[4026531836]"}, [(500, False)]),
        ({"pidDomain": "linux:m2:pid:[4026531836]"}, [(0, True)]),
        ({"pidDomain": "linux:m1:pid:[99]"}, [(0, True)]),
        ({"pidDomain": "win32:m1"}, [(0, True)]),
        ({"procStart": "6"}, []),
    ],
)
def test_claude_pid_when_it_is_reused_or_from_elsewhere_then_it_is_not_used(scene, fields, listed):
    start_claude(scene, **fields)
    assert [(session.pid, session.elsewhere) for session in scene.scan()] == listed


def test_claude_session_when_its_process_was_killed_then_it_is_not_listed(scene):
    start_claude(scene)
    scene.processes.end(500)
    assert scene.scan() == []


def test_claude_session_when_its_file_is_half_written_then_it_stays_listed(scene):
    start_claude(scene)
    with scene.open_scanner() as scanner:
        before = scanner.scan_sessions()
        scene.write(".claude/sessions/500.json", '{"sessionId": "s')
        assert scanner.scan_sessions() == before != []


def test_claude_ids_when_unsafe_then_they_reach_no_path_or_command(scene):
    start_claude(scene, session="../secret", kind="bg", jobId="1; reboot")
    scene.write(".claude/projects/-p/other.jsonl", prompt())
    scene.write(".claude/projects/secret.jsonl", prompt(text="secret"))
    (session,) = scene.scan()
    assert (session.transcript, session.attach) == ("", "claude agents")


@pytest.mark.parametrize(("owner", "at", "model"), [("s1", -5, "opus"), ("s2", -5, ""), ("s1", -2000, "")])
def test_claude_usage_when_of_another_session_or_run_then_it_is_unknown(scene, owner, at, model):
    start_claude(scene)
    scene.write(f"{paths.usage_data_folder(scene.environ)}/s1", {"session_id": owner, "model": {"id": "opus"}}, at=at)
    assert scene.scan()[0].usage.model == model


@pytest.mark.parametrize(
    ("records", "state", "is_unseen"),
    [
        ([prompt(), answer()], "idle", True),
        ([prompt(-3000), answer(-2000)], "idle", False),
        ([prompt(), answer(isApiErrorMessage=True)], "error", False),
        ([prompt(-3000), answer(-2000, isApiErrorMessage=True)], "idle", False),
        ([prompt(), answer(stop_reason="tool_use")], "idle", False),
        (
            [prompt(), answer() | {"message": {"model": "<synthetic>", "content": "x", "stop_reason": "end_turn"}}],
            "idle",
            False,
        ),
        ([prompt(), answer(), prompt(-9) | {"isMeta": True}, prompt(-8, "/model")], "idle", True),
        ([prompt(), answer(isSidechain=True)], "idle", False),
        (
            [
                prompt(),
                prompt(-50, "[Request interrupted]"),
                {"type": "system", "subtype": "turn_duration", "timestamp": stamp()},
            ],
            "idle",
            False,
        ),
    ],
)
def test_claude_turn_when_over_then_only_this_run_and_its_real_outcome_count(scene, records, state, is_unseen):
    start_claude(scene, *records)
    (session,) = scene.scan()
    assert (session.report.state, session.unseen, bool(session.finished)) == (state, is_unseen, is_unseen)


@pytest.mark.parametrize(("status", "state"), [("busy", "working"), ("waiting", "blocked")])
def test_claude_error_when_the_agent_has_gone_on_then_it_hides_nothing(scene, status, state):
    start_claude(scene, prompt(), answer(isApiErrorMessage=True), status=status, waitingFor="permission prompt")
    scene.write(f"{paths.usage_data_folder(scene.environ)}/s1", "{")
    assert scene.scan()[0].report.state == state


def test_claude_text_when_its_turn_goes_on_then_it_is_no_answer(scene):
    start_claude(scene, prompt(), answer(stop_reason="tool_use"), status="busy")
    assert scene.scan()[0].answer == ""


def test_claude_transcript_when_replaced_by_one_that_ends_alike_then_it_is_read_anew(scene):
    with scene.open_scanner() as scanner:
        for text in ("one", "two"):
            start_claude(scene, prompt(text=text), answer(content="x" * 300))
            assert scanner.scan_sessions()[0].title == text


def test_claude_transcript_when_it_outgrows_one_read_then_the_old_result_is_dropped(scene, monkeypatch):
    monkeypatch.setattr(follower, "READ_BYTES", 500)
    start_claude(scene, prompt(), answer())
    with scene.open_scanner() as scanner:
        assert scanner.scan_sessions()[0].finished
        start_claude(scene, prompt(), answer(), prompt(-9), {"type": "progress", "text": "x" * 1000})
        assert not scanner.scan_sessions()[0].finished


def test_finished_turn_when_marked_as_seen_then_only_the_next_one_is_unseen(scene):
    start_claude(scene, prompt(), answer())
    seen_turns.mark_last_turns_seen(scene.home, scene.environ, scene.scan())
    assert not scene.scan()[0].unseen
    start_claude(scene, prompt(-20), answer(-10))
    assert scene.scan()[0].unseen


@pytest.mark.parametrize(
    ("waiting_for", "commands", "pids", "says"),
    [
        ("permission prompt", ["ls"], [500], "approve: ls"),
        ("permission prompt", ["ls", "rm x"], [500], "permission prompt"),
        ("permission prompt", ["ls"], [500, 501], "permission prompt"),
        ("input needed", ["ls"], [500], "input needed"),
    ],
)
def test_claude_dialog_when_the_call_is_uncertain_then_none_is_named(scene, waiting_for, commands, pids, says):
    for pid in pids:
        start_claude(scene, prompt(), calls(*commands), pid=pid, status="waiting", waitingFor=waiting_for)
    assert {session.report.says for session in scene.scan()} == {says}


@pytest.mark.parametrize(
    ("waiting_for", "typed", "records", "is_menu"),
    [
        ("dialog open", -2, [prompt()], True),
        ("dialog open", -500, [prompt(), answer()], True),
        ("dialog open", -60, [prompt()], False),
        ("dialog open", -2, [prompt(-1)], False),
        ("dialog open", -500, [prompt(), answer(-1)], False),
        ("permission prompt", -2, [prompt()], False),
    ],
)
def test_claude_dialog_when_the_user_did_not_open_it_then_it_blocks(scene, waiting_for, typed, records, is_menu):
    start_claude(scene, *records, status="waiting", waitingFor=waiting_for)
    scene.write(".claude/history.jsonl", {"sessionId": "s1", "timestamp": (NOW + typed) * 1000, "display": "/model"})
    report = scene.scan()[0].report
    assert (report.kind == MENU, report.is_blocked) == (is_menu, not is_menu)
    assert (report.state == "working") == (is_menu and len(records) == 1)


def test_claude_limit_when_it_has_set_its_own_timer_then_that_is_known(scene):
    timer = {"type": "system", "content": "Usage limit reached; set to continue automatically"}
    start_claude(scene, prompt(), answer(content=LIMIT, isApiErrorMessage=True), timer)
    assert scene.scan()[0].usage.continues_at_reset


def test_session_when_in_the_background_or_another_account_then_it_has_no_terminal_and_its_own_plan(scene):
    start_claude(scene, kind="bg", process={"terminal": "pts/3", "CLAUDE_CONFIG_DIR": f"{scene.user_home}/work"})
    (scene.user_home / ".claude").rename(scene.user_home / "work")
    assert [(session.terminal, session.account) for session in scene.scan()] == [("", f"{scene.user_home}/work")]


# -- the scan ---------------------------------------------------------------------------------------------------------


def test_scan_when_a_folder_is_unreadable_then_it_says_so_and_lists_the_rest(scene):
    start_claude(scene)
    (scene.user_home / ".copilot").mkdir()
    (scene.user_home / ".copilot/session-state").symlink_to("session-state")
    with scene.open_scanner() as scanner:
        assert len(scanner.scan_sessions()) == 1
        assert "could not be read" in scanner.error


def test_scan_when_a_session_is_a_helper_or_a_reviewer_then_it_is_not_listed(scene):
    start_claude(scene)
    start_claude(scene, pid=501, session="helper", process={"parent": 500})
    start_claude(scene, pid=502, session="reviewer", cwd=f"/state/{REVIEW_COPIES}/1")
    scene.processes.add(510, "tmux", parent=500, terminal="pts/1")
    start_claude(scene, pid=511, session="own-terminal", process={"parent": 510, "terminal": "pts/2", "hidden": True})
    assert [session.id for session in scene.scan()] == ["s1", "own-terminal"]


def test_config_folders_when_relative_or_of_another_home_then_they_are_not_read(scene):
    scene.processes.add(500, "claude", HOME="/other")
    with scene.open_scanner() as scanner:
        assert {folder.rpartition("/")[0] for _, folder in scanner.find_config_folders()} == {str(scene.user_home)}


@pytest.mark.parametrize(("terminal", "pane"), [("pts/3", "%1"), ("pts/9", "")])
def test_tmux_pane_when_only_inherited_then_it_is_not_the_sessions(scene, terminal, pane):
    scene.write_program("tmux", "echo '%1 /dev/pts/3 2:api'")
    start_claude(scene, process={"terminal": terminal, "TMUX": f"{scene.folder}/tmux,1,0", "TMUX_PANE": "%1"})
    assert scene.scan()[0].pane == pane


def test_tmux_focus_when_a_client_is_unfocused_or_a_program_then_its_pane_is_not_seen(scene):
    scene.write_program("tmux", "echo '%1 attached,focused'; echo '%2 attached'; echo '%3 focused,control-mode'")
    assert tmux_panes.focused_pane_ids(f"{scene.folder}/tmux", scene.environ) == {"%1"}
    assert tmux_panes.parse_tmux_socket("relative,1,0") == ""


def test_values_from_agents_files_when_absurd_then_they_count_as_missing():
    assert (parse_json_object(b"[1]"), parse_timestamp(1e300), parse_pid("9" * 30)) == ({}, 0, 0)


def test_worktree_when_of_another_repository_then_it_does_not_count(scene):
    scene.write("shop/.git/worktrees/w/commondir", "../..")
    worktree = scene.write("w/.git", f"gitdir: {scene.user_home}/shop/.git/worktrees/w").parent
    assert find_linked_worktree(str(worktree), f"{scene.user_home}/shop") == str(worktree)
    assert find_linked_worktree(str(worktree), f"{scene.user_home}/other") == ""


# -- Copilot CLI ------------------------------------------------------------------------------------------------------


def start_copilot(scene, *events, name="s1", pid=500):
    scene.write(f".copilot/session-state/{name}/inuse.{pid}.lock")
    records = ({"type": kind, "data": data, "timestamp": stamp()} for kind, data in (("user.message", {}), *events))
    scene.write(f".copilot/session-state/{name}/events.jsonl", *records)


def test_copilot_lock_when_left_over_or_oddly_named_then_it_is_no_session(scene):
    scene.processes.add(500, "copilot")
    scene.processes.add(501, "vim")
    for name, pid in (("live", 500), ("reused", 501), ("dead", 502), ("a\x1b[2J", 500)):
        start_copilot(scene, name=name, pid=pid)
    assert [session.id for session in scene.scan()] == ["live"]


@pytest.mark.parametrize(
    ("event", "state"),
    [
        (("session.resume", {}), "idle"),
        (("permission.completed", {"result": {"interrupt": True}}), "idle"),
        (("abort", {}), "idle"),
        (("assistant.message", {"toolRequests": [{}]}), "working"),
        (("session.error", {"message": "boom"}), "error"),
        (("permission.requested", {"requestId": "1", "parentToolCallId": "p"}), "blocked"),
        (("tool.execution_start", {"toolName": "ask_user"}), "blocked"),
        (("assistant.message", {"content": "Done", "parentToolCallId": "p"}), "working"),
    ],
)
def test_copilot_event_when_logged_then_it_gives_the_state(scene, event, state):
    scene.processes.add(500, "copilot")
    start_copilot(scene, event)
    assert scene.scan()[0].report.state == state


def test_copilot_request_when_answered_then_it_no_longer_blocks(scene):
    scene.processes.add(500, "copilot")
    start_copilot(scene, *((f"permission.{step}", {"requestId": "1"}) for step in ("requested", "completed")))
    assert scene.scan()[0].report.state == "working"


# -- Gemini CLI, pi and opencode --------------------------------------------------------------------------------------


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
def test_inferred_session_when_not_this_interactive_runs_then_it_is_not_shown(scene, argv, process, log, states):
    folder = {"PI_CODING_AGENT_DIR": f"{scene.user_home}/.pi/agent"}
    scene.processes.add(500, "pi", *argv, **{"terminal": "pts/1", **folder, **process})
    write_pi_log(scene, **log)
    assert [session.report.state for session in scene.scan()] == states


def test_conversation_when_last_written_before_a_process_began_then_it_is_not_that_ones():
    old, young = (InteractiveAgentProcess(pid, "pi", "/p", "", at, ()) for pid, at in ((1, NOW - 900), (2, NOW)))
    conversation = StoredConversation("c1", NOW - 500, NOW - 100)
    assert match_conversations_to_processes([old, young], [conversation]) == {old: conversation}


def test_inferred_session_when_its_agent_relaunches_or_exits_then_it_is_listed_once_and_then_not(scene):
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
def test_gemini_turn_when_failed_cancelled_or_about_to_call_a_tool_then_it_is_not_finished(
    scene, kind, text, at, state
):
    scene.processes.add(500, "gemini", terminal="pts/1")
    write_gemini_log(scene, {"type": kind, "content": text, "timestamp": stamp(at)})
    assert [(session.report.state, session.finished) for session in scene.scan()] == [(state, 0)]


@pytest.mark.parametrize(("reason", "turn"), [("aborted", INTERRUPTED), ("error", "error"), ("stop", "done")])
def test_pi_turn_when_stopped_then_the_reason_gives_its_outcome(reason, turn):
    assert pi_log.FORMAT.step(EMPTY, {"message": {"role": "assistant", "stopReason": reason}}).turn == turn


@pytest.mark.parametrize(("outcome", "states"), [("failed", ["error"]), ("interrupted", ["idle"]), (None, [])])
def test_opencode_database_when_oddly_named_or_too_old_then_the_scan_goes_on(scene, outcome, states):
    path, millis = scene.write("odd#name.db"), int(NOW * 1000)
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
def test_last_conversation_when_unsafe_or_not_the_agents_then_it_is_not_resumed(scene, table, log, found):
    (write_pi_log if table is pi.TABLE else write_gemini_log)(scene, **log)
    assert unreported_conversations.find_last_conversation(table, scene.environ, "/p", (NOW - 900, NOW), []) == found


def test_opencode_database_when_missing_then_looking_does_not_create_it(scene):
    path = scene.folder / "missing.db"
    environ = scene.environ | {"OPENCODE_DB": str(path)}
    assert unreported_conversations.find_last_conversation(opencode.TABLE, environ, "/p", (0, NOW), []) is None
    assert not path.exists()
