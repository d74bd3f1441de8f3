"""A call of one of our tools is shown, searched and summarised like the command of the same name."""

import json
import re
from functools import reduce

import pytest

from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.transcripts import claude_records, codex_records, events
from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import CALL, MAIL, RESULT, build_tool_call_entry, read_excerpt
from sot_tui.agents.transcripts.summaries import codex_log
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from tests.team.recorded_calls import write_logs

FORMATS = {
    "claude": (claude_records.FORMAT, claude_transcripts.FORMAT),
    "codex": (codex_records.FORMAT, codex_log.FORMAT),
}
each_agent = pytest.mark.parametrize("agent", FORMATS)


@each_agent
@pytest.mark.parametrize(
    ("case", "shown", "output"),
    [
        ("poll", ["Ran sot-tui poll", " which field is new?"], "which field is new?"),
        ("send", ["Ran sot-tui send @api 'The total.'"], "filed -> @api"),
        ("failed ask", ["Tried sot-tui ask @api Why?"], "Nothing was done."),
    ],
)
def test_conversation_shows_the_command(tmp_path, agent, case, shown, output):
    log = logs.open_transcript(agent, str(write_logs(f"{agent}: {case}", tmp_path, tmp_path)), "")
    assert [f"{entry.verb} {entry.text}" for entry in read_excerpt(log, {CALL, MAIL}, 9999).newest] == shown
    [result] = (entry for entry in log.read_page_before(None).entries if entry.kind == RESULT)
    assert result.text.endswith(output)


@each_agent
def test_polled_mail_can_be_searched(tmp_path, agent):
    transcript, _ = FORMATS[agent]
    lines = write_logs(f"{agent}: poll", tmp_path, tmp_path).read_bytes().splitlines()
    records = (json.loads(line) for line in lines if not re.match(transcript.noise, line))
    mail = [text for record in records for kind, text in transcript.events(record) if kind == events.MAIL]
    assert mail == ["which field is new?"]


@each_agent
def test_activity_names_the_command(tmp_path, agent):
    _, rules = FORMATS[agent]
    *before_result, _ = write_logs(f"{agent}: send", tmp_path, tmp_path).read_text().splitlines()
    summary = reduce(rules.step, map(json.loads, before_result), EMPTY)
    assert summary.current_activity_text == "Running sot-tui send @api 'The total.'"
    assert summary.calls[-1].subject == "sot-tui send @api 'The total.'"


@pytest.mark.parametrize(
    ("tool", "arguments", "shown"),
    [
        ("mcp__sot__ask", {"choices": ["a", "b c"], "to": "@api"}, "Ran sot-tui ask @api --choice a --choice 'b c'"),
        ("mcp__sot__send", {"to": 5, "text": [None]}, "Ran sot-tui send"),
        ("mcp__shop__send", {}, "Used mcp__shop__send"),
        ("send", {}, "Used send"),
    ],
)
def test_only_our_tools_and_their_texts_are_spelled(tool, arguments, shown):
    entry = build_tool_call_entry("id", tool, arguments)
    assert f"{entry.verb} {entry.text}" == shown
