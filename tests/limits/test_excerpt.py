"""The part of a conversation that a successor gets."""

import json

from msgspec.structs import astuple

from sot_tui.agents.transcripts.reading.entries import ANSWER, PROMPT, read_excerpt
from sot_tui.agents.transcripts.reading.logs import open_transcript


def excerpt_of(tmp_path, prompts):
    records = ({"type": "user", "message": {"role": "user", "content": text}} for text in prompts)
    path = tmp_path / "log.jsonl"
    path.write_text("".join(f"{json.dumps(record)}\n" for record in records))
    return read_excerpt(open_transcript("claude", str(path), ""), {PROMPT, ANSWER}, 1000)


def test_short_conversation_is_passed_on_whole(tmp_path):
    first, newest, has_gap = astuple(excerpt_of(tmp_path, ["/clear", "the task", "one", "two"]))
    assert (first, [entry.text for entry in newest], has_gap) == ("the task", ["one", "two"], False)


def test_long_conversation_keeps_its_first_prompt_and_newest_turns(tmp_path):
    first, newest, has_gap = astuple(
        excerpt_of(tmp_path, ["the task", *map(str, range(10_000)), "x" * 50_000 + " the end"])
    )
    assert (first, newest[-2].text, newest[-1].text[-7:], has_gap) == ("the task", "9999", "the end", True)
    assert sum(len(entry.text) for entry in newest) < 1000
