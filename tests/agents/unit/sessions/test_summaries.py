"""What a line says of a conversation, read from recorded logs and from records as the agents write them."""

import json
import os
import time
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.agents.sessions import claude_transcripts, copilot_files
from sot_tui.agents.sessions.inferred_sessions import (
    InferredSessionReader,
    InteractiveAgentProcess,
    StoredConversation,
    match_conversations_to_processes,
)
from sot_tui.agents.sessions.session import READ_BYTES, CachedFileReader
from sot_tui.agents.transcripts.reading.entries import build_tool_call_entry
from sot_tui.agents.transcripts.summaries import codex_log, gemini_log, pi_log, wording
from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower, summarise_records
from sot_tui.base.disk import Disk
from sot_tui.comm.home import get_current_comm_home

RECORDED = Path(__file__).parents[3] / "data" / "conversations"
LOGS = [claude_transcripts, codex_log, copilot_files, gemini_log, pi_log]


class CountingDisk(Disk):
    count = 0

    def read_at(self, *arguments):
        data = super().read_at(*arguments)
        self.count += len(data)
        return data


def lines(*records):
    return "".join(
        json.dumps({"timestamp": "2026-12-25T10:21:26.341Z", **record}) + "\n" for record in records
    ).encode()


def prompt(words):
    return {"type": "user", "message": {"content": words}}


def answer(words):
    return {"type": "assistant", "message": {"content": [{"type": "text", "text": words}], "stop_reason": "end_turn"}}


def call(command):
    block = {"type": "tool_use", "id": "t", "name": "Bash", "input": {"command": command}}
    return {"type": "assistant", "message": {"content": [block]}}


@pytest.mark.parametrize(
    ("name", "log", "steps"),
    [
        ("claude-2.1.358", claude_transcripts, ["Writing notes.md", "Running echo"]),
        ("codex-0.183.0", codex_log, ["Running a script"]),
    ],
)
def test_each_step_of_a_recorded_log_is_reported_however_the_log_grows(tmp_path, name, log, steps):
    data = (RECORDED / f"{name}.jsonl").read_bytes()
    path = tmp_path / "log"
    follower = TranscriptFollower(Disk())
    activities = set()
    for start in range(0, len(data), 211):
        with path.open("ab") as file:
            file.write(data[start : start + 211])
        summary = follower.read_summary(str(path), log.FORMAT)
        activities.add(summary.current_activity_text)
    assert summary == summarise_records(data, log.FORMAT)
    assert (summary.first_prompt, summary.turn, summary.answer, summary.current_activity_text) == (
        "ASKED",
        "done",
        "ANSWERED",
        "",
    )
    for step in steps:
        assert any(activity.startswith(step) for activity in activities)


def test_huge_log_is_read_at_its_ends_and_then_only_where_it_grows(tmp_path):
    path = tmp_path / "log"
    disk = CountingDisk()
    follower = TranscriptFollower(disk)
    with path.open("wb") as file:
        file.write(lines(prompt("Limit by key")))
        file.seek(100 << 20)
        file.write(b"\n" + lines(prompt("And anonymous calls?"), answer("They share a bucket.")))
    summary = follower.read_summary(str(path), claude_transcripts.FORMAT)
    assert (summary.name_or_first_prompt, summary.answer) == ("Limit by key", "They share a bucket.")
    assert disk.count < READ_BYTES
    disk.count = 0
    assert (follower.read_summary(str(path), claude_transcripts.FORMAT), disk.count) == (summary, 0)
    with path.open("ab") as file:
        file.write(lines(prompt("Test it"), call("pytest -q")))
    summary = follower.read_summary(str(path), claude_transcripts.FORMAT)
    assert (summary.name_or_first_prompt, summary.current_activity_text, summary.answer) == (
        "Limit by key",
        "Running pytest -q",
        "",
    )
    assert disk.count < 2000


def test_prompt_and_answer_are_found_among_long_records(tmp_path):
    path = tmp_path / "log"
    filler = {"type": "attachment", "content": "x" * 400_000}
    path.write_bytes(lines(filler, prompt("Limit by key"), *[filler] * 5, answer("Done."), filler))
    summary = TranscriptFollower(Disk()).read_summary(str(path), claude_transcripts.FORMAT)
    assert (summary.name_or_first_prompt, summary.turn, summary.answer) == ("Limit by key", "done", "Done.")


def test_nothing_of_the_old_log_remains_after_it_is_rewritten_longer(tmp_path):
    path = tmp_path / "log"
    follower = TranscriptFollower(Disk())
    path.write_bytes(lines(prompt("old"), answer("Old.")))
    follower.read_summary(str(path), claude_transcripts.FORMAT)
    path.write_bytes(lines(prompt("a newer conversation"), call("ls")))
    assert follower.read_summary(str(path), claude_transcripts.FORMAT).name_or_first_prompt == "a newer conversation"


@pytest.mark.parametrize(
    "record",
    [
        prompt("<command-name>/model</command-name>"),
        prompt("<local-command-stdout>Set</local-command-stdout>"),
        {**prompt("a summary"), "isCompactSummary": True},
        {**answer("a sub-agent's"), "isSidechain": True},
        {"type": "system", "subtype": "turn_duration", "timestamp": "2026-12-25T10:21:27.000Z"},
    ],
)
def test_claude_record_that_is_not_a_turn_leaves_the_last_answer_in_place(record):
    before = summarise_records(lines(prompt("go"), answer("Done.")), claude_transcripts.FORMAT)
    assert summarise_records(lines(record), claude_transcripts.FORMAT, before) == before


def gemini(status):
    calls = [{"id": "t", "name": "run_shell_command", "args": {"command": "ls"}, "status": status}]
    return {"type": "gemini", "content": "I will.", "toolCalls": calls}


def pi(stop, *content, **more):
    return {"message": {"role": "assistant", "content": content, "stopReason": stop, **more}}


def copilot(kind, **data):
    return {"type": kind, "data": data}


@pytest.mark.parametrize(
    ("log", "records", "turn", "words"),
    [
        (gemini_log, [{"type": "gemini", "content": "I will."}, gemini("scheduled")], "working", "Running ls"),
        (gemini_log, [gemini("success"), {"type": "gemini", "content": "Done."}], "done", "Done."),
        (gemini_log, [gemini("scheduled"), gemini("cancelled")], "interrupted", ""),
        (
            pi_log,
            [pi("toolUse", {"type": "toolCall", "name": "read", "arguments": {"path": "a/b"}})],
            "working",
            "Reading b",
        ),
        (pi_log, [pi("error", errorMessage='400 {"error":{"message":"No."}}')], "error", "No."),
        (pi_log, [pi("stop", {"type": "text", "text": "Done."})], "done", "Done."),
        (
            copilot_files,
            [copilot("assistant.message", content="I will.", toolRequests=[{}]), copilot("assistant.turn_end")],
            "working",
            "I will.",
        ),
        (copilot_files, [copilot("assistant.message", content="Done.", toolRequests=[])], "done", "Done."),
    ],
)
def test_turn_is_read_from_the_logs_of_other_agents(log, records, turn, words):
    summary = summarise_records(lines(*records), log.FORMAT)
    assert (summary.turn, summary.current_activity_text or summary.error or summary.answer) == (turn, words)


PATCH = "*** Begin Patch\n*** Add File: src/a.py\n+pass\n*** Delete File: b.py\n*** End Patch"


@pytest.mark.parametrize(
    ("tool", "arguments", "activity", "entry"),
    [
        ("patch", {"patchText": PATCH}, "Editing a.py", "Edited src/a.py\nb.py"),
        ("apply_patch", PATCH, "Editing a.py", "Edited src/a.py\nb.py"),
        ("subagent", {"agent": "general", "description": "Read on"}, "Delegating: Read on", "Used subagent Read on"),
        ("invoke_agent", {"agent_name": "scout", "prompt": "Go"}, "Delegating: scout", "Used invoke_agent scout"),
    ],
)
def test_patch_or_delegation_of_other_agents_names_its_subject(tool, arguments, activity, entry):
    call = build_tool_call_entry("t", tool, arguments)
    assert wording.describe_tool_call(tool, arguments) == activity
    assert f"{call.verb} {call.text}" == entry


KEYS = st.sampled_from(
    [
        "type",
        "message",
        "content",
        "payload",
        "data",
        "role",
        "text",
        "name",
        "input",
        "arguments",
        "toolCalls",
        "command",
    ]
)
VALUES = st.sampled_from(["user", "assistant", "gemini", "tool_use", "toolCall", "function_call", "Bash", "\ud800"])
ANY_JSON = st.recursive(
    st.none() | st.floats() | VALUES, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner)
)


@given(st.sampled_from(LOGS), st.lists(st.dictionaries(KEYS, ANY_JSON), max_size=5), st.binary())
@pytest.mark.slow
def test_records_of_any_shape_give_valid_text(log, records, damage):
    summary = summarise_records(damage + b"\n" + lines(*records), log.FORMAT)
    assert len(f"{summary.name_or_first_prompt}{summary.current_activity_text}{summary.answer}".encode()) < 2000


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("/bin/bash -lc 'touch feed.xml'", "touch feed.xml"),
        ("/usr/bin/zsh -c ls", "ls"),
        ("/tmp/x/bash -lc ls", None),
        ("bash -lc 'ls' ; rm x", None),
        ("bash -lc 'ls", None),
    ],
)
def test_plain_shell_wrapper_is_stripped_from_a_command(command, shown):
    assert wording.strip_shell_wrapper(command) == (shown or command)


def test_start_of_a_markdown_answer_is_shown_as_plain_text():
    markdown = "## Done\n\n- **Limits** apply, see [docs](http://x) and `**/*.ts`\n```py\n__init__.py\n```"
    assert wording.markdown_to_one_line(markdown) == "Done Limits apply, see docs and **/*.ts __init__.py"


FIRST, SECOND = (
    InteractiveAgentProcess(pid, "pi", "/p", "", began, ("pi",)) for pid, began in ((1, 100.0), (2, 500.0))
)


@pytest.mark.parametrize(
    ("running", "stored", "owned"),
    [
        ([FIRST], [("old", 1, 50), ("a", 101, 200), ("b", 300, 310)], {1: "b"}),
        ([FIRST, SECOND], [("a", 101, 900), ("b", 502, 600)], {1: "a", 2: "b"}),
        ([FIRST, SECOND], [("a", 101, 200), ("b", 502, 600), ("whose", 700, 710)], {}),
        ([FIRST, SECOND.replace(argv=("pi", "--session", "old"))], [("old", 1, 600)], {2: "old"}),
    ],
)
def test_conversation_is_matched_only_to_a_certain_owner_if_processes_share_a_folder(running, stored, owned):
    found = match_conversations_to_processes(running, [StoredConversation(*fields) for fields in stored])
    assert {process.pid: conversation.id for process, conversation in found.items()} == owned


@pytest.mark.parametrize(("words", "listed"), [((), []), (("--resume", "latest"), ["old"])])
def test_old_log_that_a_new_gemini_only_adds_notes_to_is_not_its_conversation(comm_home, words, listed):
    store = comm_home.parent / "gemini"
    logs = store / "tmp/p/chats"
    logs.mkdir(parents=True)
    (store / "projects.json").write_text(json.dumps({"projects": {"/p": "p"}}))
    said = (
        {"type": "user", "content": "go"},
        {"type": "gemini", "content": "Done."},
        {"$set": {"memoryScratchpad": {}}},
    )
    (logs / "old.jsonl").write_bytes(lines({"sessionId": "old"}, *said).replace(b"2026-", b"2020-"))
    process = InteractiveAgentProcess(os.getpid(), "gemini", "/p", str(store), time.time() - 60, ("gemini", *words))
    assert [
        one.id
        for one in InferredSessionReader(
            get_current_comm_home(), CachedFileReader(Disk()), TranscriptFollower(Disk())
        ).read_sessions([process])
    ] == listed
