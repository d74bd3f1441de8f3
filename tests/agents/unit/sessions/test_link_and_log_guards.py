"""Who owns an address, what a transcript is taken to say, and what agents are said to ask."""

import errno
import json
import os
import sqlite3
from contextlib import closing

import pytest

from sot_tui.agents import claude, conversations, limit_messages, opencode, report, terminal_status
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions import handle_links
from sot_tui.agents.sessions.session import CachedFileReader
from sot_tui.agents.transcripts import claude_records, codex_records, events
from sot_tui.agents.transcripts.reading import entries, logs, records
from sot_tui.base import paths
from sot_tui.base.process_proof import UNREADABLE_FIELD
from tests.support.state_scene import NOW, StateScene, make_entry, stamp

SHARED_SERVER = ("codex", "app-server", "--managed-daemon")

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


# -- addresses --------------------------------------------------------------------------------------------------------


def link_to(scene, pid, /, *argv, session="s1", hidden=False, **changes):
    """Let an agent join as @h, and then edit the stored link."""
    scene.processes.add(pid, *argv or ["claude"], hidden=hidden)
    scene.processes.run_below(pid)
    handle_links.link_handle_to_session(scene.home, scene.environ, "h", session, joins=True)
    path = scene.user_home / handle_links.handle_session_links_folder(scene.environ) / "h.json"
    scene.write(path, json.loads(path.read_text()) | changes)


def read_link(scene):
    return handle_links.read_address_to_session_links(scene.home, scene.environ, {"h": None}).get("h")


@pytest.mark.parametrize(
    ("changes", "owner"),
    [
        ({}, 500),
        ({"start": UNREADABLE_FIELD}, 500),
        ({"start": "6"}, 501),
        ({"home": "/another"}, 501),
        ({"domain": "m2 1"}, 501),
    ],
)
def test_address_when_another_agent_here_still_runs_then_a_hook_does_not_take_it(scene, changes, owner):
    link_to(scene, 500, **changes)
    scene.processes.add(501, "claude")
    scene.processes.run_below(501)
    assert not handle_links.is_handle_used_by_this_session(scene.home, scene.environ, "h")
    handle_links.link_handle_to_session(scene.home, scene.environ, "h")
    link = read_link(scene)
    assert (link.pid, link.session) == (owner, "s1" if owner == 500 else "")


@pytest.mark.parametrize(
    ("changes", "found"),
    [
        ({}, (500, False)),
        ({"start": "6"}, (500, True)),
        ({"home": "/another"}, None),
        ({"domain": "m2 1", "start": "6"}, (0, False)),
        ({"pid": -1}, (0, False)),
    ],
)
def test_link_when_read_then_only_a_process_here_can_be_proved_gone(scene, changes, found):
    link_to(scene, 500, **changes)
    link = read_link(scene)
    assert (link and (link.pid, link.gone)) == found


@pytest.mark.parametrize(
    ("is_open", "hidden", "is_kept"), [(True, False, True), (False, True, True), (False, False, False)]
)
def test_codex_thread_when_not_known_to_be_closed_then_it_keeps_its_address(scene, is_open, hidden, is_kept):
    link_to(scene, 500, *SHARED_SERVER, hidden=hidden)
    if is_open:
        scene.write(".codex/thread-writer-locks/s1.lock")
    second_thread = scene.environ | {"CODEX_THREAD_ID": "s2"}
    assert handle_links.is_handle_used_by_this_session(scene.home, second_thread, "h") != is_kept
    scene.processes.run_below(0)
    assert handle_links.is_handle_used_by_other_agent(scene.home, scene.environ, "h") == is_kept
    assert read_link(scene).gone != is_kept


@pytest.mark.parametrize(("row", "linked"), [("r", ["h"]), ("r\x1b", [])])
def test_terminal_id_when_it_is_unsafe_then_its_conversation_is_not_linked(scene, row, linked):
    scene.write(f"{paths.row_folder(scene.environ, row)}/conversation.claude", "c1")
    agents = {"h": make_entry(workspace_id=row)}
    assert list(handle_links.read_address_to_session_links(scene.home, scene.environ, agents)) == linked


def test_link_when_its_worktree_was_removed_then_it_names_none(scene):
    link_to(scene, 500, worktree=f"{scene.folder}/gone")
    assert read_link(scene).worktree == ""


def test_agent_when_it_is_outside_our_terminal_then_it_is_not_the_hooks(scene):
    scene.processes.add(500, "claude")
    scene.processes.add(501, "sot-capsule", parent=500)
    scene.processes.run_below(501)
    assert handle_links.find_ancestor_agent(scene.home.procs.pid())[0] == 0


# -- transcripts ------------------------------------------------------------------------------------------------------


def said(text, kind="user", **fields):
    return {"type": kind, "timestamp": stamp(), "message": {"content": text}, **fields}


def test_records_when_a_subagents_or_a_failure_then_they_are_no_prompt_or_result(scene):
    assert list(claude_records.FORMAT.events(said("hi", isSidechain=True))) == []
    failed = {"payload": {"type": "task_complete", "error": {"message": "boom"}}}
    assert (events.ENDED, "") not in codex_records.FORMAT.events(failed)
    call = said([{"type": "tool_use", "id": "1", "name": "Bash"}], "assistant", isSidechain=True)
    assert logs.open_transcript("claude", str(scene.write("log", call)), "").read_page_after(0).entries == []


@pytest.mark.parametrize(("agent", "is_finished"), [("a", True), ("a/../agent-a", False)])
def test_subagent_id_when_it_is_a_path_then_no_log_is_read(scene, agent, is_finished):
    call = said([{"type": "tool_use", "id": "1", "name": "Bash"}], "assistant")
    scene.write("s/subagents/agent-a.jsonl", call, said([{"type": "tool_result", "tool_use_id": "1"}]))
    scene.write("s/subagents/agent-a/unused")
    event = {"transcript_path": f"{scene.user_home}/s.jsonl", "agent_id": agent, "tool_name": "Bash"}
    assert claude_records.has_requested_tool_call_finished(CachedFileReader(scene.home.disk), event, NOW) == is_finished


def test_subagents_call_when_an_equal_one_is_still_open_then_it_has_not_finished(scene):
    calls = said([{"type": "tool_use", "id": name, "name": "Bash"} for name in "12"], "assistant")
    scene.write("s/subagents/agent-a.jsonl", calls, said([{"type": "tool_result", "tool_use_id": "1"}]))
    event = {"transcript_path": f"{scene.user_home}/s.jsonl", "agent_id": "a", "tool_name": "Bash"}
    assert not claude_records.has_requested_tool_call_finished(CachedFileReader(scene.home.disk), event, NOW)


def test_output_when_it_only_quotes_a_refusal_then_it_is_none():
    blocks = [
        {"type": "tool_result", "content": "The user refused this", "is_error": failed} for failed in (False, True)
    ]
    assert [entry.verb for entry in records.parse_claude_record(said(blocks))] == ["", entries.REFUSED]


def test_tool_call_when_pending_failed_or_refused_then_it_does_not_read_as_run():
    call, result = entries.build_tool_call_entry("1", "Bash", {"command": "ls"}), entries.TranscriptEntry("result", "")
    refused = entries.merge_entry_versions(result._replace(verb=entries.REFUSED), result)
    outcomes = (result, None, result._replace(failed=True), refused)
    verbs = [entries.label_tool_call_with_outcome(call, outcome).verb for outcome in outcomes]
    assert verbs == [entries.RAN, entries.PENDING, entries.TRIED, entries.REFUSED]


@pytest.mark.parametrize("method", ["read_page_before", "read_page_after"])
@pytest.mark.parametrize("is_replaced", [True, False])
def test_log_when_replaced_or_truncated_then_old_positions_are_refused(scene, method, is_replaced):
    path = scene.write("log", said("one"))
    log = logs.open_transcript("claude", str(path), "")
    end = log.read_page_after(0).end
    if is_replaced:
        scene.write("new", said("two"), said("three")).replace(path)
    else:
        scene.write("log")
    with pytest.raises(entries.LogReplacedError):
        getattr(log, method)(end)


@pytest.mark.shorten(logs, PAGE_BYTES=64, RECORD_BYTES=256)
def test_record_when_too_long_then_it_is_not_parsed(scene):
    log = logs.open_transcript("claude", str(scene.write("log", said("x" * 2000))), "")
    assert log.read_page_before(None).entries == log.read_page_after(0).entries == []


@pytest.mark.parametrize(
    ("agent", "path", "message"),
    [
        ("claude", os.devnull, "not a regular file"),
        ("opencode", os.devnull, "not a regular file"),
        ("claude", "a\0b", "not valid"),
        ("opencode", "damaged", "not a database"),
    ],
)
def test_log_when_it_is_no_readable_file_then_reading_fails_with_the_cause(scene, agent, path, message):
    scene.write("damaged", "text" * 100)
    with pytest.raises(OSError, match=message):
        logs.open_transcript(agent, str(scene.user_home / path), "c1").read_page_before(None)


def test_log_when_it_is_a_pipe_then_reading_neither_blocks_nor_leaks(scene):
    os.mkfifo(path := scene.folder / "pipe")
    with pytest.raises(OSError, match="not a regular file"):
        logs.open_transcript("claude", str(path), "").read_page_after(0)
    with pytest.raises(OSError, match=os.strerror(errno.ENXIO)):  # no reader is left
        os.open(path, os.O_WRONLY | os.O_NONBLOCK)


def test_database_when_its_name_has_uri_signs_then_that_very_file_is_read(scene):
    path = scene.write("odd#name.db")
    with closing(sqlite3.connect(path)) as database:
        database.executescript(
            """CREATE TABLE session_message AS SELECT 'c1' session_id, 1 seq, 'user' type, '{"text": "go"}' data"""
        )
    assert [entry.text for entry in logs.open_transcript("opencode", str(path), "c1").read_page_after(0).entries] == [
        "go"
    ]


# -- reports and conversations ----------------------------------------------------------------------------------------


def test_report_when_from_a_dashboard_then_it_is_ignored():
    assert report.apply_osc_status_report(report.NO_REPORT, "state=blocked:app=sot-tui", NOW) == report.NO_REPORT


def test_result_when_it_comes_after_the_user_looked_then_it_is_not_viewed():
    viewed = terminal_status.terminal_status_from_screen("state=working")
    signs = terminal_status.update_terminal_status(viewed, report.REPORT, "state=done", NOW)
    assert terminal_status.terminal_status_to_status_report(signs).state == "done"


def test_error_when_it_will_not_pass_then_it_is_not_retried():
    assert limit_messages.is_passing_error_message("API Error: 529")
    assert not limit_messages.is_passing_error_message("API Error: 401")


def test_config_folder_when_recorded_but_unsafe_then_it_is_not_used(scene):
    for row, folder in (("a", "/accounts/a"), ("b", "relative"), ("c", "/a\x1b")):
        scene.write(f"{paths.row_folder(scene.environ, row)}/conversation-folder.claude").write_text(folder)
    assert conversations.list_used_config_folders(scene.home, scene.environ) == {("claude", "/accounts/a")}


def test_conversation_when_it_has_no_id_then_it_cannot_be_resumed(scene):
    assert not conversations.can_resume_conversation(opencode.TABLE, str(scene.folder), "")


def test_conversation_when_its_id_is_unsafe_or_its_terminal_removed_then_it_is_not_used(scene):
    folder = scene.write("row/conversation.claude", "--dangerously-skip-permissions").parent
    assert conversations.read_conversation_id(scene.home, str(folder), "claude") == ""
    conversations.store_reported_conversation_id(scene.home, f"{folder}/removed", "claude", "c1")
    assert not (folder / "removed").exists()


def test_conversation_when_its_folder_has_glob_signs_then_its_files_are_found(scene):
    log, folder = scene.write("[a]/projects/p/c1.jsonl"), f"{scene.user_home}/[a]"
    conversations.store_extra_arguments(scene.home, f"{folder}/r", "claude", "c1", ["--model=opus"])
    assert conversations.find_transcript_files(claude.TABLE, folder, "c1") == [str(log)]
    assert conversations.read_last_used_extra_arguments(scene.home, folder, "claude", "c1") == ("--model=opus",)


def test_default_account_when_selected_then_the_folder_variable_is_removed(scene):
    environ = scene.environ | {"CLAUDE_CONFIG_DIR": "/accounts/work"}
    conversations.set_config_folder_variable(claude.TABLE, environ, f"{scene.user_home}/.claude")
    assert environ == scene.environ
    conversations.set_config_folder_variable(claude.TABLE, environ, "/accounts/work")
    assert environ["CLAUDE_CONFIG_DIR"] == "/accounts/work"


def test_folder_option_when_the_user_gave_one_then_it_is_noticed():
    assert [get_adapter("codex").has_folder_option([option]) for option in ("--cd=/p", "--search")] == [True, False]


def test_agent_when_another_os_user_runs_it_then_it_is_not_this_users(scene, monkeypatch):
    monkeypatch.setattr(scene.processes, "read_owner_uid", lambda _: os.geteuid() + 1)
    with scene.open_scanner() as scanner:
        scanner.scan_sessions()
        scene.processes.add(500, "codex", hidden=True)
        assert not scanner.may_have_new_sessions()


# -- trust and permissions --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("agent", "file"), [("claude", ".claude.json"), ("codex", ".codex/config.toml")])
def test_trust_when_the_settings_are_damaged_then_it_is_unknown(scene, agent, file):
    assert get_adapter(agent).trusts_folder(scene.environ, "/p") is False
    scene.write(file, "{")
    assert get_adapter(agent).trusts_folder(scene.environ, "/p") is None


@pytest.mark.parametrize(
    ("settings", "mode", "warning"),
    [({}, "bypassPermissions", "asks you once"), ({"permissions": {"disableAutoMode": "disable"}}, "auto", "disabled")],
)
def test_unattended_mode_when_it_would_still_ask_then_that_is_said(scene, monkeypatch, settings, mode, warning):
    monkeypatch.setattr(claude, "TABLE", claude.TABLE._replace(managed_settings=()))
    scene.write(".claude/settings.json", settings)
    assert warning in get_adapter("claude").describe_stops(scene.environ, "/p", ["--permission-mode", mode])


def test_trust_when_given_to_a_parent_folder_then_it_does_not_pass_into_a_repository(scene):
    scene.write(".claude.json", {"projects": {str(scene.user_home): {"hasTrustDialogAccepted": True}}})
    scene.write("cloned/.git/HEAD")
    trusted = [
        get_adapter("claude").trusts_folder(scene.environ, f"{scene.user_home}/{name}") for name in ("notes", "cloned")
    ]
    assert trusted == [True, False]


@pytest.mark.parametrize("auto_mode", ["", "disable"])
def test_offer_of_auto_mode_when_that_is_disabled_then_it_is_not_announced(scene, monkeypatch, auto_mode):
    monkeypatch.setattr(claude, "TABLE", claude.TABLE._replace(managed_settings=()))
    scene.write(".claude/settings.json", {"permissions": {"defaultMode": "plan", "disableAutoMode": auto_mode}})
    assert bool(get_adapter("claude").find_first_question(scene.environ, "/p")) == (not auto_mode)
