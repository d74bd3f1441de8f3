"""Reading a transcript: which records count, and logs that are replaced, huge or unreadable."""

import errno
import os
import sqlite3
from contextlib import closing

import pytest

from sot_tui.agents.sessions.session import CachedFileReader
from sot_tui.agents.transcripts import claude_records, codex_records, events
from sot_tui.agents.transcripts.reading import entries, logs, records
from tests.support.state_scene import NOW, scene, stamp

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def said(text, kind="user", **fields):
    return {"type": kind, "timestamp": stamp(), "message": {"content": text}, **fields}


def test_subagent_and_failure_records_are_not_prompts_or_results(scene):
    assert list(claude_records.FORMAT.events(said("hi", isSidechain=True))) == []
    failed = {"payload": {"type": "task_complete", "error": {"message": "boom"}}}
    assert (events.ENDED, "") not in codex_records.FORMAT.events(failed)
    call = said([{"type": "tool_use", "id": "1", "name": "Bash"}], "assistant", isSidechain=True)
    assert logs.open_transcript("claude", str(scene.write("log", call)), "").read_page_after(0).entries == []


@pytest.mark.parametrize(("agent", "is_finished"), [("a", True), ("a/../agent-a", False)])
def test_no_log_is_read_for_a_subagent_id_that_is_a_path(scene, agent, is_finished):
    call = said([{"type": "tool_use", "id": "1", "name": "Bash"}], "assistant")
    scene.write("s/subagents/agent-a.jsonl", call, said([{"type": "tool_result", "tool_use_id": "1"}]))
    scene.write("s/subagents/agent-a/unused")
    event = {"transcript_path": f"{scene.user_home}/s.jsonl", "agent_id": agent, "tool_name": "Bash"}
    assert claude_records.has_requested_tool_call_finished(CachedFileReader(scene.home.disk), event, NOW) == is_finished


def test_subagent_call_is_not_finished_while_an_identical_one_is_open(scene):
    calls = said([{"type": "tool_use", "id": name, "name": "Bash"} for name in "12"], "assistant")
    scene.write("s/subagents/agent-a.jsonl", calls, said([{"type": "tool_result", "tool_use_id": "1"}]))
    event = {"transcript_path": f"{scene.user_home}/s.jsonl", "agent_id": "a", "tool_name": "Bash"}
    assert not claude_records.has_requested_tool_call_finished(CachedFileReader(scene.home.disk), event, NOW)


def test_output_that_only_quotes_a_refusal_is_not_a_refusal():
    blocks = [
        {"type": "tool_result", "content": "The user refused this", "is_error": failed} for failed in (False, True)
    ]
    assert [entry.verb for entry in records.parse_claude_record(said(blocks))] == ["", entries.REFUSED]


def test_pending_failed_or_refused_tool_call_is_not_labelled_as_run():
    call = entries.build_tool_call_entry("1", "Bash", {"command": "ls"})
    result = entries.TranscriptEntry("result", "")
    refused = entries.merge_entry_versions(result.replace(verb=entries.REFUSED), result)
    outcomes = (result, None, result.replace(failed=True), refused)
    verbs = [entries.label_tool_call_with_outcome(call, outcome).verb for outcome in outcomes]
    assert verbs == [entries.RAN, entries.PENDING, entries.TRIED, entries.REFUSED]


@pytest.mark.parametrize("method", ["read_page_before", "read_page_after"])
@pytest.mark.parametrize("is_replaced", [True, False])
def test_old_positions_are_refused_after_a_log_is_replaced_or_truncated(scene, method, is_replaced):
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
def test_oversized_record_is_not_parsed(scene):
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
def test_reading_a_log_that_is_not_a_readable_file_fails_with_the_cause(scene, agent, path, message):
    scene.write("damaged", "text" * 100)
    with pytest.raises(OSError, match=message):
        logs.open_transcript(agent, str(scene.user_home / path), "c1").read_page_before(None)


def test_reading_a_log_that_is_a_pipe_neither_blocks_nor_leaks(scene):
    os.mkfifo(path := scene.folder / "pipe")
    with pytest.raises(OSError, match="not a regular file"):
        logs.open_transcript("claude", str(path), "").read_page_after(0)
    with pytest.raises(OSError, match=os.strerror(errno.ENXIO)):  # no reader is left
        os.open(path, os.O_WRONLY | os.O_NONBLOCK)


def test_database_with_uri_characters_in_its_name_is_read_from_the_right_file(scene):
    path = scene.write("odd#name.db")
    with closing(sqlite3.connect(path)) as database:
        database.executescript(
            """CREATE TABLE session_message AS SELECT 'c1' session_id, 1 seq, 'user' type, '{"text": "go"}' data"""
        )
    assert [entry.text for entry in logs.open_transcript("opencode", str(path), "c1").read_page_after(0).entries] == [
        "go"
    ]
