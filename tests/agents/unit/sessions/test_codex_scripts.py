"""What Codex's log tells of its listed models: the steps of a script, questions that do not wait, and sub-agents."""

import json
import re

import pytest

from sot_tui.agents.sessions import codex_questions
from sot_tui.agents.transcripts import codex_records, events
from sot_tui.agents.transcripts.reading.records import parse_codex_record
from sot_tui.fleet import async_questions
from tests.agents.unit.sessions.test_codex_threads import event, open_thread
from tests.support.state_scene import scene, stamp

__all__ = ["scene"]


def item(kind, **fields):
    return event("item_completed", item={"type": kind, "id": "exec-1", **fields})


def command(line, status="completed", output=""):
    return item("CommandExecution", command=["/bin/bash", "-lc", line], status=status, aggregated_output=output)


def response(kind, **fields):
    return {"type": "response_item", "timestamp": stamp(-50), "payload": {"type": kind, "call_id": "c", **fields}}


def ask(*titles, call="q"):
    questions = [{"title": title, "options": ["Red", "Blue"]} for title in titles]
    return item("AgentMessage", id=call, content=[{"text": "?"}], delivery="async", questions=questions)


def typed(text):
    return item("UserMessage", id="u", content=[{"type": "text", "text": text}])


def to_line(record):
    """Encode a record with its keys in Codex's order, on which the patterns for noise rely."""
    return json.dumps({"timestamp": record["timestamp"], **record}, separators=(",", ":")).encode()


SCRIPT = response("custom_tool_call", name="exec", input="await tools.exec_command({cmd: 'ls'})")
FAILED_SCRIPT = [{"text": "Script failed\nWall time 0.1 seconds\nOutput:\n"}, {"text": "Script error:\nforbidden"}]
REFUSAL = 'Script error:\nexec_command failed: CreateProcess { message: "Rejected(\\"rejected by user\\")" }'
MOVED = {"/p/a.py": {"type": "update", "move_path": "/p/b.py"}}


@pytest.mark.parametrize(
    ("record", "shown"),
    [
        (SCRIPT, []),
        (response("function_call", name="wait", arguments='{"cell_id": "1"}'), []),
        (response("custom_tool_call_output", output='Script completed\nOutput:\n{"chunk_id": "7"}'), []),
        (response("custom_tool_call_output", output=FAILED_SCRIPT), [("note", "", "forbidden", True)]),
        (response("custom_tool_call_output", output=[FAILED_SCRIPT[0], {"text": REFUSAL}]), []),
        (command("ls", output="a\n"), [("call", "Ran", "ls", False), ("result", "", "a", False)]),
        (command("ls", "failed", "no"), [("call", "Ran", "ls", False), ("result", "", "no", True)]),
        (command("rm a", "declined"), [("call", "Ran", "rm a", False), ("result", "Refused:", "", True)]),
        (item("CommandExecution", id="call_1", command=["ls"], status="completed"), []),
        (
            item("FileChange", changes=MOVED, status="completed"),
            [("call", "Edited", "/p/a.py\n/p/b.py", False), ("result", "", "", False)],
        ),
        (
            item("McpToolCall", server="shop", tool="find", arguments={"query": "hat"}, result={"content": "one"}),
            [("call", "Used", "mcp__shop__find hat", False), ("result", "", "one", False)],
        ),
        (ask("Which?"), [("answer", "", "?", False)]),
    ],
)
def test_conversation_shows_the_steps_and_not_the_script(record, shown):
    assert [(entry.kind, entry.verb, entry.text, entry.failed) for entry in parse_codex_record(record)] == shown


def test_mail_that_a_script_has_polled_is_found():
    record = command("sot-tui poll", output="[2027-01-31T09:30:00Z] [api] hello\n")
    assert not re.match(codex_records.FORMAT.noise, to_line(record))
    assert list(codex_records.FORMAT.events(record)) == [(events.MAIL, "hello")]
    assert re.match(codex_records.FORMAT.noise, to_line(command("ls", output="a")))


@pytest.mark.parametrize(
    ("call", "activity", "is_unsure"),
    [
        (SCRIPT, "Running a script", True),
        (
            response("function_call", namespace="clock", name="sleep", arguments='{"duration_ms": 600000}'),
            "Sleeping for 10 min",
            False,
        ),
        (response("function_call", name="wait_agent", arguments="{}"), "Waiting for its sub-agents", False),
    ],
)
def test_only_a_script_may_be_waiting_for_a_permission(scene, call, activity, is_unsure):
    open_thread(scene, event("task_started"), call)
    (session,) = scene.scan()
    assert session.activity == activity
    assert session.report.unsure == is_unsure


@pytest.mark.parametrize(("last", "parts"), [("task_started", ["sub-agent scout"]), ("task_complete", [])])
def test_sub_agent_is_a_background_task_while_it_works(scene, last, parts):
    open_thread(scene, event("task_started"), event("task_complete"))
    open_thread(scene, event(last), thread="t2", source={"subagent": {}}, session_id="t1", agent_path="/root/scout")
    (session,) = scene.scan()
    assert [part.summary for part in session.report.parts] == parts


@pytest.mark.parametrize(
    ("later", "still_open"),
    [
        ([event("task_complete")], ["Colour?", "Size?"]),
        ([command("ls", output="x" * 2_000_000)], ["Colour?", "Size?"]),
        ([typed("[sot-comm] New mail")], ["Colour?", "Size?"]),
        ([typed("Take red")], []),
        ([typed("Take red"), ask("Shape?", call="r")], ["Shape?"]),
    ],
)
def test_questions_stay_open_until_the_user_writes(scene, later, still_open):
    open_thread(scene, typed("Work"), ask("Colour?", "Size?"), *later)
    assert [question.text for question in scene.scan()[0].questions] == still_open


def test_answer_closes_only_its_own_question_and_reads_as_the_users_words(scene):
    records = [typed("Work"), ask("Colour?", "Size?")]
    open_thread(scene, *records)
    answer = codex_questions.format_answer(scene.scan()[0].questions[0], 'Red "</x>"')
    open_thread(scene, *records, typed(answer))
    assert [question.text for question in scene.scan()[0].questions] == ["Size?"]
    assert events.event_from_prompt([answer]) == (events.USER, 'Red "</x>"')


def test_urgent_message_is_a_request_with_one_answer(scene):
    open_thread(scene, item("AgentMessage", id="m", content=[{"text": "**Prod** is down.\nLook."}], delivery="async"))
    (session,) = scene.scan()
    request = async_questions.convert_to_request(session, session.questions[0])
    assert request.title == "Prod is down. Look."
    assert request.options == ("Noted",)
