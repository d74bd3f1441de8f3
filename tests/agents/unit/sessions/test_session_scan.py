"""Which sessions are listed from the files of Claude Code, Copilot and other agents, and in which state."""

import pytest

from sot_tui.agents.sessions import seen_turns, tmux_panes
from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.agents.sessions.session import MENU, REVIEW_COPIES, parse_json_object, parse_pid, parse_timestamp
from sot_tui.agents.transcripts.summaries import follower
from sot_tui.base import paths
from tests.support.state_scene import LIMIT, NOW, scene, stamp

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def test_agent_whose_environment_cannot_be_read_does_not_count_as_ours(scene):
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        scene.processes.add(500, "codex", hidden=True)
        assert not scanner.may_have_new_sessions()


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
def test_reused_or_foreign_claude_pid_is_not_used(scene, fields, listed):
    start_claude(scene, **fields)
    assert [(session.pid, session.elsewhere) for session in scene.scan()] == listed


def test_killed_claude_is_not_listed_while_it_waits_to_be_reaped(scene):
    start_claude(scene)
    scene.processes.end(500)
    scene.processes.machine.running[500] = "7"  # a zombie keeps its start time
    assert scene.scan() == []


def test_claude_session_whose_process_was_killed_is_not_listed(scene):
    start_claude(scene)
    scene.processes.end(500)
    assert scene.scan() == []


def test_claude_session_stays_listed_while_its_file_is_half_written(scene):
    start_claude(scene)
    with scene.open_scanner() as scanner:
        before = scanner.scan_sessions()
        scene.write(".claude/sessions/500.json", '{"sessionId": "s')
        assert scanner.scan_sessions() == before != []


def test_unsafe_claude_ids_reach_no_path_or_command(scene):
    start_claude(scene, session="../secret", kind="bg", jobId="1; reboot")
    scene.write(".claude/projects/-p/other.jsonl", prompt())
    scene.write(".claude/projects/secret.jsonl", prompt(text="secret"))
    (session,) = scene.scan()
    assert (session.transcript, session.attach) == ("", "claude agents")


@pytest.mark.parametrize(("owner", "at", "model"), [("s1", -5, "opus"), ("s2", -5, ""), ("s1", -2000, "")])
def test_claude_usage_from_another_session_or_run_counts_as_unknown(scene, owner, at, model):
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
def test_finished_claude_turn_counts_only_for_this_run_and_with_its_real_outcome(scene, records, state, is_unseen):
    start_claude(scene, *records)
    (session,) = scene.scan()
    assert (session.report.state, session.unseen, bool(session.finished)) == (state, is_unseen, is_unseen)


@pytest.mark.parametrize(("status", "state"), [("busy", "working"), ("waiting", "blocked")])
def test_claude_error_hides_nothing_once_the_agent_has_gone_on(scene, status, state):
    start_claude(scene, prompt(), answer(isApiErrorMessage=True), status=status, waitingFor="permission prompt")
    scene.write(f"{paths.usage_data_folder(scene.environ)}/s1", "{")
    assert scene.scan()[0].report.state == state


def test_claude_text_is_not_an_answer_while_the_turn_goes_on(scene):
    start_claude(scene, prompt(), answer(stop_reason="tool_use"), status="busy")
    assert scene.scan()[0].answer == ""


def test_claude_transcript_replaced_by_one_with_the_same_ending_is_read_again(scene):
    with scene.open_scanner() as scanner:
        for text in ("one", "two"):
            start_claude(scene, prompt(text=text), answer(content="x" * 300))
            assert scanner.scan_sessions()[0].title == text


def test_old_result_is_dropped_when_a_claude_transcript_outgrows_one_read(scene, monkeypatch):
    monkeypatch.setattr(follower, "READ_BYTES", 500)
    start_claude(scene, prompt(), answer())
    with scene.open_scanner() as scanner:
        assert scanner.scan_sessions()[0].finished
        start_claude(scene, prompt(), answer(), prompt(-9), {"type": "progress", "text": "x" * 1000})
        assert not scanner.scan_sessions()[0].finished


def test_marking_a_turn_as_seen_leaves_only_the_next_one_unseen(scene):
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
def test_claude_dialog_names_no_call_if_the_call_is_uncertain(scene, waiting_for, commands, pids, says):
    for pid in pids:
        start_claude(scene, prompt(), calls(*commands), pid=pid, status="waiting", waitingFor=waiting_for)
    assert {session.report.summary for session in scene.scan()} == {says}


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
def test_claude_dialog_blocks_if_the_user_did_not_open_it(scene, waiting_for, typed, records, is_menu):
    start_claude(scene, *records, status="waiting", waitingFor=waiting_for)
    scene.write(".claude/history.jsonl", {"sessionId": "s1", "timestamp": (NOW + typed) * 1000, "display": "/model"})
    report = scene.scan()[0].report
    assert (report.kind == MENU, report.is_blocked) == (is_menu, not is_menu)
    assert (report.state == "working") == (is_menu and len(records) == 1)


def test_timer_that_claude_sets_at_a_limit_is_detected(scene):
    timer = {"type": "system", "content": "Usage limit reached; set to continue automatically"}
    start_claude(scene, prompt(), answer(content=LIMIT, isApiErrorMessage=True), timer)
    assert scene.scan()[0].usage.continues_at_reset


def test_background_session_has_no_terminal_and_another_account_has_its_own_plan(scene):
    start_claude(scene, kind="bg", process={"terminal": "pts/3", "CLAUDE_CONFIG_DIR": f"{scene.user_home}/work"})
    (scene.user_home / ".claude").rename(scene.user_home / "work")
    assert [(session.terminal, session.account) for session in scene.scan()] == [("", f"{scene.user_home}/work")]


def test_scan_reports_an_unreadable_folder_and_lists_the_rest(scene):
    start_claude(scene)
    (scene.user_home / ".copilot").mkdir()
    (scene.user_home / ".copilot/session-state").symlink_to("session-state")
    with scene.open_scanner() as scanner:
        assert len(scanner.scan_sessions()) == 1
        assert "could not be read" in scanner.error


def test_scan_does_not_list_helper_or_reviewer_sessions(scene):
    start_claude(scene)
    start_claude(scene, pid=501, session="helper", process={"parent": 500})
    start_claude(scene, pid=502, session="reviewer", cwd=f"/state/{REVIEW_COPIES}/1")
    scene.processes.add(510, "tmux", parent=500, terminal="pts/1")
    start_claude(scene, pid=511, session="own-terminal", process={"parent": 510, "terminal": "pts/2", "hidden": True})
    assert [session.id for session in scene.scan()] == ["s1", "own-terminal"]


def test_config_folders_that_are_relative_or_in_another_home_are_not_read(scene):
    scene.processes.add(500, "claude", HOME="/other")
    with scene.open_scanner() as scanner:
        assert {folder.rpartition("/")[0] for _, folder in scanner.find_config_folders()} == {str(scene.user_home)}


@pytest.mark.parametrize(("terminal", "pane"), [("pts/3", "%1"), ("pts/9", "")])
def test_inherited_tmux_pane_does_not_belong_to_the_session(scene, terminal, pane):
    scene.write_program("tmux", "echo '%1 /dev/pts/3 2:api'")
    start_claude(scene, process={"terminal": terminal, "TMUX": f"{scene.folder}/tmux,1,0", "TMUX_PANE": "%1"})
    assert scene.scan()[0].pane == pane


def test_tmux_pane_is_not_seen_through_an_unfocused_client_or_a_program(scene):
    scene.write_program("tmux", "echo '%1 attached,focused'; echo '%2 attached'; echo '%3 focused,control-mode'")
    assert tmux_panes.focused_pane_ids(f"{scene.folder}/tmux", scene.environ) == {"%1"}
    assert tmux_panes.parse_tmux_socket("relative,1,0") == ""


def test_absurd_values_in_agent_files_count_as_missing():
    assert (parse_json_object(b"[1]"), parse_timestamp(1e300), parse_pid("9" * 30)) == ({}, 0, 0)


def test_worktree_of_another_repository_does_not_count(scene):
    scene.write("shop/.git/worktrees/w/commondir", "../..")
    worktree = scene.write("w/.git", f"gitdir: {scene.user_home}/shop/.git/worktrees/w").parent
    assert find_linked_worktree(str(worktree), f"{scene.user_home}/shop") == str(worktree)
    assert find_linked_worktree(str(worktree), f"{scene.user_home}/other") == ""


def start_copilot(scene, *events, name="s1", pid=500):
    scene.write(f".copilot/session-state/{name}/inuse.{pid}.lock")
    records = ({"type": kind, "data": data, "timestamp": stamp()} for kind, data in (("user.message", {}), *events))
    scene.write(f".copilot/session-state/{name}/events.jsonl", *records)


def test_leftover_or_oddly_named_copilot_lock_is_not_a_session(scene):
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
def test_logged_copilot_event_gives_the_state(scene, event, state):
    scene.processes.add(500, "copilot")
    start_copilot(scene, event)
    assert scene.scan()[0].report.state == state


def test_answered_copilot_request_no_longer_blocks(scene):
    scene.processes.add(500, "copilot")
    start_copilot(scene, *((f"permission.{step}", {"requestId": "1"}) for step in ("requested", "completed")))
    assert scene.scan()[0].report.state == "working"


def test_turn_counts_although_the_clock_was_set_back_to_before_the_agents_start(scene):
    start_claude(scene, prompt(), answer(), startedAt=(NOW + 500) * 1000)
    assert [session.finished for session in scene.scan()] == [NOW - 50]


def test_engine_finds_the_start_of_a_quick_turn_behind_a_long_record(scene):
    start_claude(
        scene, prompt(), {"type": "api-request", "body": "x" * 100_000}, answer(), {"type": "ai-title", "aiTitle": "Go"}
    )
    with scene.open_scanner() as scanner:
        scanner.track_requests = True
        assert [session.turn_started for session in scanner.scan_sessions()] == [NOW - 100]
