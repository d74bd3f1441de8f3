"""Reading the agents' logs in pages: recorded ones, and damaged ones."""

import json
import os
import sqlite3
from contextlib import closing

import pytest
from hypothesis import given, strategies as st

from bench.shared.transcripts import RECORDINGS_FOLDER, write_transcript
from sot_tui.agents.transcripts.reading import logs, records
from sot_tui.agents.transcripts.reading.entries import LogReplacedError
from sot_tui.screens.conversation.window import LoadedConversationRange
from tests.history.screens.conversation.logs import answer, append, prompt, turns

PROMPT = "free: echo one two ;; say: All **done** here."


def story(log):
    window = LoadedConversationRange(log)
    window.set_all_tool_calls_unfolded(unfolded=True)
    while window.has_earlier:
        window.load_earlier_page()
    return [(block.entry.verb or block.entry.kind, block.entry.text) for block in window.blocks], window


def both_ways(log):
    page = log.read_page_before(None)
    backward = page.entries
    while page.has_more:
        page = log.read_page_before(page.start)
        backward = page.entries + backward
    page = log.read_page_after(0)
    forward = page.entries
    while page.has_more:
        page = log.read_page_after(page.end)
        forward += page.entries
    assert forward == backward
    return [entry.text for entry in forward]


@pytest.mark.parametrize(("agent", "command"), [("claude", "echo '"), ("codex", "sot-tu")])
@pytest.mark.guard
def test_recorded_log_yields_prompts_calls_mail_and_answers(tmp_path, agent, command):
    path = write_transcript(tmp_path, agent, "/p", "first", second="second", answered="done", mailed="hello")
    said, _ = story(logs.open_transcript(agent, str(path), ""))
    said = [(kind, os.path.basename(text)[:6]) for kind, text in said]
    assert [entry for entry in said if entry[0] != "answer"] == [
        ("prompt", "first"),
        ("Edited", "notes."),
        ("prompt", "second"),
        ("Ran", command),
        ("mail", "hello"),
    ]
    assert said[-1] == ("answer", "done")


@pytest.mark.parametrize("agent", ["copilot", "gemini", "pi"])
def test_each_message_in_the_log_of_another_agent_appears_once(agent):
    said, window = story(logs.open_transcript(agent, str(next(RECORDINGS_FOLDER.glob(f"others/{agent}-*"))), ""))
    assert said == [
        ("prompt", PROMPT),
        ("answer", "I will do that."),
        ("Ran", "echo one two"),
        ("answer", "All **done** here."),
    ]
    assert window.blocks[2].result.text.startswith("one two")


def test_last_opencode_row_is_read_again_when_it_changes(tmp_path):
    rows = json.loads(next(RECORDINGS_FOLDER.glob("others/opencode-*")).read_text())
    with closing(sqlite3.connect(tmp_path / "a?b.db", isolation_level=None)) as database:

        def put(number, kind, data, session="ours"):
            database.execute("REPLACE INTO session_message VALUES (?, ?, ?, ?)", (session, kind, number, data))

        database.execute("CREATE TABLE session_message (session_id, type, seq, data, UNIQUE (session_id, seq))")
        for kind, number, data in rows:
            put(number, kind, json.dumps(data))
        put(90, "user", '{"text": "of another conversation"}', "theirs")
        put(91, "user", "{broken")
        for number in range(100, 150):
            put(number, "user", '{"text": "more"}')
        put(150, "assistant", '{"content": [{"type": "text", "text": "Half"}]}')
        said, window = story(logs.open_transcript("opencode", str(tmp_path / "a?b.db"), "ours"))
        assert said[2:] == [
            ("Ran", "echo one two"),
            ("answer", "All **done** here."),
            *[("prompt", "more")] * 50,
            ("answer", "Half"),
        ]
        assert window.blocks[2].result.text.startswith("one two")
        put(150, "assistant", '{"content": [{"type": "text", "text": "Whole"}], "time": {"completed": 1}}')
        window.load_later_page()
        assert [block.entry.text for block in window.blocks[-2:]] == ["more", "Whole"]


def test_damaged_or_huge_records_do_not_stop_the_others_from_being_read(tmp_path):
    path = tmp_path / "log"
    damage = b'{"type": "user", "mess\n\x00\xff\n[1]\n{"type": "novel"}\n' + b'{"a":' * 5000 + b"\n"
    huge = answer("x" * (logs.RECORD_BYTES + 1))
    long = prompt("y" * 100_000) * 3
    path.write_bytes(turns(3, 200_000) + damage + huge + long + prompt("caf?").replace(b"?", b"\xe9") + b'{"type"')
    texts = both_ways(logs.open_transcript("claude", str(path), ""))
    assert [text[:8] for text in texts[4:]] == ["question", "reply 2.", *["y" * 8] * 3, "caf\ufffd"]


def test_half_written_line_is_read_once_it_is_complete(tmp_path):
    path = tmp_path / "log"
    last = answer("late")
    path.write_bytes(prompt("early") + last[:30])
    log = logs.open_transcript("claude", str(path), "")
    end = log.read_page_before(None).end
    append(path, last[30:])
    assert [entry.text for entry in log.read_page_after(end).entries] == ["late"]
    path.write_bytes(b"")
    with pytest.raises(LogReplacedError):
        log.read_page_after(end)


@pytest.mark.parametrize("agent", ["claude", "opencode"])
def test_log_that_is_a_fifo_is_refused_without_blocking(tmp_path, agent):
    os.mkfifo(tmp_path / "log")
    with pytest.raises(OSError, match="not a regular file"):
        logs.open_transcript(agent, str(tmp_path / "log"), "").read_page_before(None)


def _mutated(draw, value):
    if draw(st.integers(0, 9)) == 0:
        return draw(st.sampled_from([None, 7, "\ud800", [], [None], {}, [{}], [[]], True]))
    if isinstance(value, dict):
        return {key: _mutated(draw, inner) for key, inner in list(value.items())[:12]}
    return [_mutated(draw, inner) for inner in value] if isinstance(value, list) else value


RECORDS = [
    (path.name.partition("-")[0], record)
    for path in sorted(RECORDINGS_FOLDER.rglob("*.jsonl"))
    for record in map(json.loads, path.read_text().splitlines())
    if any(getattr(records, f"parse_{path.name.partition('-')[0]}_record")(record))
]


@given(st.sampled_from(RECORDS), st.data())
def test_entries_are_still_text_if_record_fields_have_other_types(sample, data):
    agent, record = sample
    for entry in getattr(records, f"parse_{agent}_record")(
        {key: _mutated(data.draw, value) for key, value in record.items()}
    ):
        assert {type(entry.text), type(entry.id)} == {str}
