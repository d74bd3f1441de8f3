"""Scrolling, following, folding and searching, without a screen."""

import json
from itertools import count
from types import SimpleNamespace

import pytest
from hypothesis import given, strategies as st
from rich.style import Style

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import ANSWER, CALL, NOTE, RAN, TranscriptEntry
from sot_tui.base.text import sanitize_line
from sot_tui.screens.conversation import rendering, values, view
from sot_tui.screens.conversation.document import ConversationDocument
from sot_tui.screens.conversation.rendering import EntryRenderer
from sot_tui.screens.conversation.values import RenderOptions, Transcript
from tests.history.screens.conversation.logs import answer, append, call, prompt, turns
from tests.support.process_resources import measure_memory_held_by

STYLES = dict.fromkeys(("you", "agent", "tool", "note", "failed", "added", "literal", "keyword"), Style())
HOSTILE = "a\x1b[2Jb"
OPTIONS = RenderOptions(60, 10, dict.fromkeys(view._ROLES, Style()))


@pytest.fixture
def path(tmp_path):
    return tmp_path / "log"


def opened(path, data, width=60, height=12, **where):
    path.write_bytes(data)
    return ConversationDocument(Transcript("claude", str(path), **where), RenderOptions(width, height, STYLES))


def settled(document):
    while (frame := document.render_frame()).is_partial:
        pass
    return frame


def shown(document):
    return [line.text.strip() for line in settled(document).lines]


def match(document):
    frame = settled(document)
    return frame.search_state or frame.lines[frame.match_line].text.strip()


def test_paging_through_a_long_log_passes_every_line_once_in_each_direction(path, monkeypatch):
    monkeypatch.setattr(logs, "PAGE_BYTES", 2000)
    document = opened(path, turns(80))
    expected = [f"{word} {number}." for number in range(80) for word in ("question", "reply")]
    seen = []
    for _ in range(40):
        seen = shown(document) + seen
        document.scroll(-12)
    assert [line for line in seen if line.endswith(".")][-160:] == expected
    assert shown(document)[1] == "question 0."
    seen = []
    while not settled(document).at_end:
        seen += shown(document)
        document.scroll(12)
    assert list(dict.fromkeys(line for line in seen + shown(document) if line.endswith("."))) == expected


def test_new_message_scrolls_the_view_only_if_it_is_at_the_end(path):
    document = opened(path, turns(20))
    assert shown(document)[-1] == "reply 19."
    append(path, answer("news"))
    assert shown(document)[-1] == "news"
    document.scroll(-2)
    before = shown(document)
    append(path, answer("more news"))
    assert shown(document) == before
    document.go_to_end()
    assert shown(document)[-1] == "more news"


def test_log_in_an_unknown_format_is_not_called_empty(path):
    document = opened(path, b'{"kind": "assistant", "words": "hello"}\n')
    assert "its log has an unknown format" in " ".join(shown(document))


def test_view_restarts_when_the_log_is_replaced_or_removed(path):
    document = opened(path, turns(20))
    shown(document)
    path.write_bytes(prompt("anew"))
    assert shown(document)[1:] == ["anew"]
    path.unlink()
    assert shown(document) == ["Its log is missing."]
    path.write_bytes(b"")
    assert shown(document) == ["Nothing has been said yet."]
    append(path, prompt("at last"))
    assert shown(document)[1:] == ["at last"]


def test_folded_calls_are_summed_up_in_one_line_and_a_click_unfolds_them(path):
    reads = b"".join(call("Read", file_path=f"/p/{number}.py") for number in range(4))
    data = reads + call("Edit", file_path="/p/rank.py") + call("Bash", "1 failed", failed=True, command="pytest -q")
    document = opened(path, data, width=80)
    assert shown(document) == ["▸ Read 4 files · Edited rank.py · Tried pytest -q · 1 failed"]
    document.toggle_tool_calls_at_line(0)
    assert shown(document)[-3:] == ["Edited /p/rank.py", "Tried pytest -q", "1 failed"]
    document.toggle_tool_calls_at_line(0)
    assert len(shown(document)) == 1


def test_call_without_a_result_is_not_said_to_have_run(path):
    asked, result = call("Bash", command="touch z").splitlines(keepends=True)
    document = opened(path, asked)
    assert shown(document) == ["▸ Pending: touch z"]
    append(path, result)
    assert shown(document) == ["▸ Ran touch z"]


def test_search_finds_matches_that_are_pages_apart_in_both_directions(path):
    filler = turns(200, 3000)
    first = answer("a **Big** zebra\n\nand a big zebra foal")
    last = call("Bash", command="feed big zebra")
    document = opened(path, first + filler + last + filler)
    document.search("big zebra")
    found = [match(document)]
    for direction in (-1, -1, -1, 1, 1, 1):
        document.go_to_next_match(direction)
        found.append(match(document))
    foal = "and a big zebra foal"
    fed = "Ran feed big zebra"
    no_more = "No more matches"
    assert found == [fed, foal, "a Big zebra", no_more, foal, fed, no_more]
    document.search("okapi")
    assert match(document) == values.NOT_FOUND
    append(path, answer("an okapi"))
    document.go_to_next_match(1)
    assert match(document) == "an okapi"


def test_search_that_a_jump_has_cancelled_is_not_said_to_go_on(path):
    document = opened(path, turns(20))
    document.search("okapi")
    document.go_to_start()
    assert not settled(document).search_state


@pytest.mark.parametrize("tick", [0.0, 0.03])
def test_transcript_opened_at_a_line_has_the_matched_word_in_view(path, monkeypatch, tick):
    """With the larger tick, each frame has time for one step only."""
    monkeypatch.setattr("sot_tui.screens.conversation.document.monotonic", count(0.0, tick).__next__)
    long = answer("line\n\n" * 50 + "the idea" + "\n\nline" * 50)
    assert "the idea" in shown(
        opened(path, turns(200, 3000) + long + turns(200, 3000), line=601, search_terms=("idea",))
    )


@pytest.mark.guard
def test_hostile_text_is_shown_and_has_no_effect(path):
    text = (
        "\x1b]52;c;eA==\a \x9b2J [b]bold[/b] &#x202e; &#27; Vec<T> [here](https://a.example/\x1b) "
        "![pic](https://x) <https://b.example>\n\n<script>x</script>\n\n```\x1b\n\x1b[2J\n```\n\n"
        + "> " * 50
        + "\ud800"
    )
    document = opened(path, prompt(text) + call("\x1b", text, command=text) + answer(text), width=200, height=80)
    document.set_all_tool_calls_unfolded(unfolded=True)
    lines = settled(document).lines
    assert all(line.text == sanitize_line(line.text) for line in lines)
    assert not any(part.control or (part.style and part.style.link) for line in lines for part in line)
    for words in ("[b]bold[/b]", "Vec<T>", "pic (https://x)", "<script>x</script>"):
        assert any(words in line.text for line in lines[:6])


PIECES = [
    *"[]()!<>*_`#|-~&\\:; \n\t界x",
    "\n\n",
    "> ",
    "- ",
    "1. ",
    "```",
    "|-|-|\n",
    "[a](b)",
    "![a](b)",
    "<b>",
    "&#27;",
]


@given(st.lists(st.sampled_from(PIECES), max_size=40).map("".join), st.integers(6, 40))
def test_arbitrary_markdown_is_rendered_within_the_width(text, width):
    lines = EntryRenderer(RenderOptions(width, 10, STYLES), "AI").render_message(TranscriptEntry(ANSWER, text))
    assert all(line.cell_length <= width and line.text == sanitize_line(line.text) for line in lines)


@pytest.mark.guard
def test_no_escape_or_link_in_a_conversation_reaches_the_terminal():
    renderer = EntryRenderer(OPTIONS, "Claude")
    text = f"{HOSTILE} &#x202e; [a](b)\n\n```\n{HOSTILE}\n```"
    lines = [line for kind in (ANSWER, NOTE) for line in renderer.render_message(TranscriptEntry(kind, text))]
    lines.append(renderer.render_call_summary([TranscriptEntry(CALL, HOSTILE, verb=RAN)], 0, is_open=False))
    assert not {"\x1b", "\u202e"} & set("".join(line.text for line in lines))
    assert not any(segment.style and segment.style.link for line in lines for segment in line)
    frame = values.VisibleConversationLines(answer=HOSTILE)
    assert "\x1b" not in view.ConversationView.text_to_copy.fget(SimpleNamespace(text_selection=None, frame=frame))


@pytest.mark.shorten(rendering, MARKDOWN_CHARS=20, MARKDOWN_TOKENS=5)
@pytest.mark.parametrize(("text", "is_rendered"), [("a", True), ("a" * 21, False), ("a\n\nb", False)])
@pytest.mark.guard
def test_huge_markdown_is_not_rendered(text, is_rendered):
    assert bool(EntryRenderer(OPTIONS, "").render_markdown(text)) is is_rendered


def test_narrow_table_loses_no_text(path):
    document = opened(path, answer("| a | b |\n|-|-|\n| " + "x" * 50 + " | y |"), width=30)
    assert "".join(shown(document)).count("x") == 50


def test_memory_stays_small_while_a_long_log_is_scrolled_and_searched(path):
    log = b"".join(call("Bash", "o" * 2000, command=f"c{n}") + prompt("go") for n in range(1000))

    def read():
        document = opened(path, log)
        shown(document)
        document.search("absent")
        for _ in range(20):
            document.scroll(-50)
            settled(document)
        return document

    assert 10_000 < measure_memory_held_by(read) < 500_000


CLAUDE_NO = "The user doesn't want to proceed with this tool use. The tool use was rejected."


@pytest.mark.parametrize(
    ("output", "summary"),
    [
        (CLAUDE_NO, "▸ Refused: make"),
        ("The user refused this. They say: use ninja", "▸ Refused: make"),
        (f"{CLAUDE_NO} Correction to the text above: this call was stopped while running", "▸ Stopped: make"),
        (f"Exit code 1\n{CLAUDE_NO}", "▸ Tried make · 1 failed"),
    ],
)
def test_claude_call_that_the_user_refused_or_stopped_has_not_failed(path, output, summary):
    assert shown(opened(path, call("Bash", output, failed=True, command="make"))) == [summary]


@pytest.mark.parametrize(
    ("status", "output", "summary"),
    [
        ("", 'exec_command failed: CreateProcess { message: "Rejected(\\"rejected by user\\")" }', "▸ Refused: make"),
        ("", 'exec_command failed: CreateProcess { message: "Rejected(\\"The user refused this.', "▸ Refused: make"),
        ("declined", "Wall time: 5.9 seconds\naborted by user", "▸ Refused: make"),
        ("", "Wall time: 5.0 seconds\naborted by user", "▸ Stopped: make"),
        ("failed", "Process exited with code 2\nOutput:\nrejected by user", "▸ Tried make · 1 failed"),
    ],
)
def test_codex_call_that_the_user_refused_or_stopped_has_not_failed(path, status, output, summary):
    payloads = (
        {"type": "function_call", "call_id": "c", "name": "exec_command", "arguments": '{"cmd": "make"}'},
        {"type": "item_completed", "item": {"type": "CommandExecution", "id": "c", "status": status}},
        {"type": "function_call_output", "call_id": "c", "output": output},
    )
    path.write_text("".join(json.dumps({"payload": payload}) + "\n" for payload in payloads))
    assert shown(ConversationDocument(Transcript("codex", str(path)), RenderOptions(60, 12, STYLES))) == [summary]
