"""The texts by which we tell another agent's message from the user's prompt, as the real agents send them."""

import json
from functools import reduce

import pytest

from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.transcripts import claude_records, codex_records, events
from sot_tui.agents.transcripts.summaries import codex_log
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from tests.support.polling import read_json_lines, until
from tests.system.live.fake_api import REPLY, ToolCall
from tests.system.live.prompted_agent import PromptedAgent

pytestmark = pytest.mark.live

QUESTION = "drop the old column?"
ASKING = f"SITREP-QUESTION: {QUESTION}"
MESSAGE = "The page has moved."
NOTED = "Noted."
LOGS = {
    "claude": (".claude/projects/*/{}.jsonl", claude_records.FORMAT, claude_transcripts.FORMAT),
    "codex": (".codex/sessions/*/*/*/*{}.jsonl", codex_records.FORMAT, codex_log.FORMAT),
}


def read_log(row, agent="claude"):
    """Return the user's prompts in an agent's log, and the log's summary."""
    pattern, transcript, summary = LOGS[agent]
    [path] = row.machine.home.glob(pattern.format(row.line()["session"]["session_id"]))
    records = read_json_lines(path)
    prompts = [text for record in records for kind, text in transcript.events(record) if kind == events.USER]
    return prompts, reduce(summary.step, records, EMPTY)


def wait_for_answer(row, answer):
    until(lambda: row.line()["session"]["answer"] == answer and not row.machine.entry().get("floor"), row.text)


def ask_user(row, awaited):
    """End a turn with a question. The model replies `NOTED` once it has been sent the text `awaited`."""
    row.api.replies = {awaited: NOTED, "tidy the schema": ASKING}
    row.submit_prompt("tidy the schema")
    until(lambda: row.machine.entry().get("question") == QUESTION, row.text)


def assert_question_stays(row, agent="claude"):
    wait_for_answer(row, NOTED)
    assert row.machine.entry().get("question") == QUESTION
    prompts, summary = read_log(row, agent)
    assert (prompts, summary.ending) == (["tidy the schema"], ASKING)


def send_from_another_claude(row):
    [path] = row.machine.home.glob(".claude/sessions/*.json")
    name = json.loads(path.read_text())["name"]
    row.api.calls["tell them"] = ToolCall("SendMessage", {"to": name, "message": MESSAGE})
    row.machine.start_in_tmux("claude --permission-mode default 'tell them'").wait_for_text(name)


@pytest.mark.quick
def test_message_to_an_idle_claude_keeps_its_question(session):
    row = session("claude", "row")
    ask_user(row, MESSAGE)
    send_from_another_claude(row)
    assert_question_stays(row)


def test_message_to_a_busy_claude_leaves_the_turn_to_the_user(machine, session):
    row = session("claude", "row")
    row.api.replies = {MESSAGE: NOTED}
    row.submit_prompt("wait for go")
    row.wait_for_state("working")
    send_from_another_claude(row)
    row.wait_for_text(MESSAGE)
    (machine.project / "go").touch()
    wait_for_answer(row, NOTED)
    assert machine.entry()["state"] == "done"
    assert read_log(row)[0] == ["wait for go"]


def test_notice_that_another_claude_is_idle_keeps_the_question(machine, session):
    row = session("claude", "row")
    machine.start_in_tmux("claude --permission-mode default --name docs 'wait for go'").wait_for_text(REPLY)
    row.api.calls["tidy the schema"] = ToolCall("SendMessage", {"to": "docs", "message": "", "notify_when_idle": True})
    ask_user(row, "is idle now")
    (machine.project / "go").touch()
    assert_question_stays(row)


@pytest.mark.parametrize(
    ("helper", "lead", "last_notice"),
    [({"run_in_background": True}, "main", "<task-id>"), ({"name": "mate"}, "team-lead", "idle_notification")],
    ids=["sub-agent", "teammate"],
)
def test_message_and_end_of_claudes_helper_keep_the_question(session, monkeypatch, helper, lead, last_notice):
    monkeypatch.setenv("CLAUDE_CODE_EXPERIMENTAL_AGENT_TEAMS", "1")
    row = session("claude", "row")
    send = ToolCall("SendMessage", {"to": lead, "message": MESSAGE, "summary": "moved"})
    row.api.calls["report later"] = row.api.calls["wait for go"]._replace(parallel_call=send)
    row.api.calls["tidy the schema"] = ToolCall("Agent", {"description": "Read", "prompt": "report later", **helper})
    ask_user(row, last_notice)
    row.api.replies = {last_notice: NOTED}
    (row.machine.project / "go").touch()
    assert_question_stays(row)


def test_prompt_to_codexs_sub_agent_keeps_the_question(machine, session):
    row = session("codex", "row")
    ask_user(row, "read the docs")
    row.api.script.append(ToolCall("collaboration/spawn_agent", {"task_name": "docs", "message": "read the docs"}))
    machine.send_mail()
    until(lambda: ("read the docs", "ok") in row.api.outcomes, row.text)
    assert_question_stays(row, "codex")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_mail_keeps_the_question(machine, session, agent):
    row = session(agent, "row")
    row.api.calls.clear()
    ask_user(row, MESSAGE)
    row.api.replies = {"tidy the schema": NOTED}
    machine.send_mail()
    assert_question_stays(row, agent)


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_turn_for_mail_is_no_result_even_without_setup(machine, set_up, agent):
    running = PromptedAgent(machine, set_up, agent, "row")
    running.api.calls.clear()
    machine.send_mail()
    line = running.terminal.wait_for_state("idle", REPLY)
    assert not line["title"]
    running.prompt("hello")
    running.terminal.wait_for_state("done")
    running.api.replies = {"hello": NOTED}
    machine.send_mail()
    running.terminal.wait_for_state("done", NOTED)  # the user has not seen the earlier result
    machine.run_engine_command("clear_done", handle="Api-box")
    running.api.replies = {"hello": "Noted again."}
    machine.send_mail()
    running.terminal.wait_for_state("idle", "Noted again.")
