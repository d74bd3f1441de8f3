"""The real Codex with its default model, which runs its tools from scripts and asks without waiting."""

import json
from pathlib import Path

import pytest

from sot_tui.agents.transcripts.reading import entries, logs
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall, codex_script

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]
everywhere = pytest.mark.parametrize("place", ["terminal", "row"])
QUESTION = ToolCall("request_user_input_async", {"questions": [{"title": "Which colour?", "options": ["Red", "Blue"]}]})
SLEEP = ToolCall("clock/sleep", {"duration_ms": 600_000})


def run(command):
    return ToolCall("exec_command", {"cmd": command})


def wait_for_question(machine, text):
    def find():
        return [need for need in machine.ask("tui.needs")["needs"] if need["door"] == "prompt" and text in need["text"]]

    return until(find, lambda: machine.ask("tui.needs"))[0]


def list_user_messages(api):
    turn = [request for request in api.requests if request.get("tools")][-1]
    return [json.dumps(item["content"]) for item in turn["input"] if item.get("role") == "user"]


@everywhere
def test_line_and_conversation_tell_of_the_steps_of_a_script(machine, session, place):
    codex = session("codex", place)
    patch = ToolCall("apply_patch", {"patch": "*** Begin Patch\n*** Add File: notes.md\n+hi\n*** End Patch"})
    wait = "until [ -e go ]; do sleep 0.2; done"
    codex.api.script.append(codex_script(run("expr 6 \\* 7"), run("ls nothing"), patch, run(wait)))
    codex.submit_prompt("work")
    folder = Path(codex.wait_for_state("working", f"Running {wait}")["root"])
    (folder / "go").touch()
    codex.wait_for_state("done")

    (log,) = (machine.home / ".codex/sessions").rglob("*.jsonl")
    found = logs.open_transcript("codex", str(log), "").read_page_before(None).entries
    results = {entry.id: entry for entry in found if entry.kind == entries.RESULT}
    calls = [entries.label_tool_call_with_outcome(e, results.get(e.id)) for e in found if e.kind == entries.CALL]
    notes = str(folder / "notes.md")
    expected = [("Ran", "expr 6 \\* 7"), ("Tried", "ls nothing"), ("Edited", notes), ("Ran", wait)]
    assert [(call.verb, call.text) for call in calls] == expected
    assert results[calls[0].id].text == "42"


def test_list_in_a_shell_names_the_command_that_a_script_asks_to_run(machine, session):
    codex = session("codex")
    rights = {"sandbox_permissions": "require_escalated", "justification": "for a test"}
    codex.api.script.append(ToolCall("exec_command", {"cmd": "touch feed.xml", **rights}))
    codex.submit_prompt("work")
    codex.wait_for_request("touch feed.xml")
    machine.stop()
    assert "touch feed.xml" in machine.run("list")


@pytest.mark.quick
@everywhere
def test_question_is_a_need_while_it_works_on_and_is_answered_as_in_its_terminal(machine, session, place):
    codex = session("codex", place)
    codex.api.script += [QUESTION, SLEEP]
    codex.submit_prompt("work")
    need = wait_for_question(machine, "Which colour?")
    assert [answer["label"] for answer in need["answers"]] == ["Red", "Blue"]
    codex.wait_for_state("blocked", "Which colour?")
    codex.wait_for_text("to answer")

    machine.run("answer", need["id"], "2")
    codex.wait_for_state("done")
    codex.wait_for_text("Re: Which colour?")
    assert '\\"answer\\":\\"Blue\\"' in list_user_messages(codex.api)[-1]


@pytest.mark.parametrize("arguments", [(), ("--no-daemon",)])
def test_urgent_message_outlasts_the_turn(machine, session, arguments):
    codex = session("codex", "terminal", *arguments)
    codex.api.script.append(ToolCall("send_message_to_user_async", {"message": "**The database** is gone."}))
    codex.submit_prompt("work")
    codex.wait_for_text("Worked for")
    need = wait_for_question(machine, "is gone")
    codex.wait_for_state("blocked", "The database is gone.")

    machine.run("answer", need["id"], "Restore it")
    until(lambda: "Restore it" in list_user_messages(codex.api)[-1], codex.text)
    codex.wait_for_state("done")


def test_question_is_pushed_while_it_works_on(topic, session):
    codex = session("codex")
    codex.api.script += [QUESTION, SLEEP]
    codex.submit_prompt("work")
    until(lambda: topic.bodies == ["Which colour?"], lambda: topic.bodies)


@everywhere
def test_sleep_and_sub_agents_are_work(machine, session, place):
    codex = session("codex", place)
    spawn = ToolCall("collaboration/spawn_agent", {"task_name": "scout", "message": "Look", "fork_turns": "none"})

    def play(turns):
        is_subagent = any(turn.get("recipient") == "/root/scout" for turn in turns)
        if "output" in turns[-1]:
            return None
        if is_subagent:
            return run(f"until [ -e {machine.home}/go ]; do sleep 0.2; done")
        return SLEEP if "nap" in json.dumps([turn for turn in turns if turn.get("role") == "user"][-1]) else spawn

    codex.api.choose_call = play
    codex.submit_prompt("delegate")
    codex.wait_for_text("Worked for")
    codex.wait_for_state("working", "sub-agent scout")
    machine.write("go", "")
    codex.wait_for_state("done")
    codex.submit_prompt("nap")
    codex.wait_for_state("working", "Sleeping for 10 min")
