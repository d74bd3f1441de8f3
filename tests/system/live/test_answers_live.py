"""Real agents answered through their doors, in plain terminals and in rows."""

import json
import os
import re
import signal
import time
from contextlib import suppress
from itertools import pairwise

import pytest

from sot_tui.base import processes
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.support.programs import QUOTED_COMMAND
from tests.system.live.agent_setup import COLOURS, WAITING_QUESTION, add_file_in_codex
from tests.system.live.fake_api import ToolCall

pytestmark = pytest.mark.live
both = pytest.mark.parametrize("agent", ["claude", "codex"])
everywhere = pytest.mark.parametrize("place", ["terminal", "row"])
SIZE = {"question": "Which size?", "header": "Size", "options": [{"label": one, "description": one} for one in "SML"]}


def command(agent, line):
    """Return a call that needs a permission."""
    if agent == "claude":
        return ToolCall("Bash", {"command": line})
    return ToolCall(
        "exec_command", {"cmd": line, "sandbox_permissions": "require_escalated", "justification": "for a test"}
    )


def running(machine, words):
    return [pid for pid in machine.pids() if words in " ".join(processes.read_arguments_or_process_name(pid))]


def waiting_hooks(machine):
    """Return the permission hooks that run. An agent started here also has their command in its `--settings`."""
    return [pid for pid in machine.pids() if ("hook", "ask") in pairwise(processes.read_arguments_or_process_name(pid))]


def is_quiet(one):
    return not re.search(r"hook.{0,20}(failed|error|problem)", one.text(), re.IGNORECASE)


@both
@everywhere
def test_agent_follows_each_kind_of_answer_to_a_permission_request(machine, session, agent, place):
    one = session(agent, place)
    made = machine.project / "made"
    one.api.calls["do it"] = command(agent, "truncate -s +1 made")
    one.submit_prompt("do it, first")
    one.answer_request("truncate -s +1 made", "No")
    one.wait_for_state("idle")
    one.submit_prompt("do it, second")
    machine.run("answer", one.wait_for_request()["id"], "--text", "use make test")
    until(lambda: one.api.count_in_last_turn("use make test"), one.text)
    one.wait_for_state("done")
    one.submit_prompt("do it, third")
    one.answer_request("truncate", "No")
    one.wait_for_state("idle")
    assert not made.exists()
    one.submit_prompt("do it, fourth")
    one.answer_request("truncate", "Yes")
    one.wait_for_state("done")
    assert made.stat().st_size == 1
    one.submit_prompt("do it, fifth")
    assert re.search("don't ask again.* for .*truncate", one.answer_request("truncate", "don't ask again"))
    one.wait_for_state("done")
    one.submit_prompt("do it, sixth")
    until(lambda: made.stat().st_size == 3, one.text)
    assert is_quiet(one)


@both
@everywhere
@pytest.mark.waiting_questions
def test_agent_gets_each_answer_to_questions(machine, session, agent, place):
    one = session(agent, place)
    if agent == "claude":
        asked = ToolCall(
            "AskUserQuestion", {"questions": [{**COLOURS, "multiSelect": False}, {**SIZE, "multiSelect": True}]}
        )
    else:
        asked = ToolCall(WAITING_QUESTION, {"questions": [{**COLOURS, "id": "a"}, {**SIZE, "id": "b"}]})
    one.api.calls["two things"] = asked
    one.submit_prompt("two things")
    machine.run("answer", one.wait_for_request("(1 of 2)")["id"], "--text", "mauve")
    machine.run("answer", one.wait_for_request("Which size?")["id"], "1,3" if agent == "claude" else "3")
    until(
        lambda: (
            one.api.count_in_last_turn("mauve")
            and one.api.count_in_last_turn("S, L" if agent == "claude" else '[\\"L\\"]')
        ),
        one.text,
    )
    one.wait_for_state("done")


@both
@everywhere
def test_agent_gets_each_answer_to_an_edit(machine, session, agent, place):
    one = session(agent, place)
    outside = machine.project / ".git" / "note"
    if agent == "claude":
        one.api.calls["edit it"] = ToolCall("Write", {"file_path": str(outside), "content": "first\nlast words\n"})
    else:
        one.api.calls["edit it"] = add_file_in_codex(outside, "first", "last words")
    for label in ("No", "Yes"):
        one.submit_prompt(f"edit it, {label}")
        one.answer_request("last words", label)
        one.wait_for_state("done" if label == "Yes" else "idle")
        assert outside.exists() == (label == "Yes")


def test_answering_the_hidden_one_of_two_requests_closes_only_that_one(machine, session):
    one = session("claude")
    first, second = (machine.write(name, f"secret of {name}") for name in ("first", "second"))
    one.api.calls["read both"] = ToolCall(
        "Read", {"file_path": str(first)}, ToolCall("Read", {"file_path": str(second)})
    )
    one.submit_prompt("read both")
    one.wait_for_text("1 of 2")
    one.answer_request(str(second), "Yes")
    machine.run("answer", one.wait_for_request(str(first))["id"], "--text", "not that one")
    one.wait_for_state("done")
    assert (one.api.count_in_last_turn("secret of first"), one.api.count_in_last_turn("secret of second")) == (0, 1)
    one.submit_prompt("read both again")
    until(lambda: len(machine.answerable_requests()) == 2)
    time.sleep(0.6)
    one.type("1")
    until(lambda: len(machine.answerable_requests()) == 1, one.text)
    one.wait_for_text(machine.answerable_requests()[0]["text"].rpartition(" ")[2] + ")")


def test_requests_of_a_subagent_and_a_plan_are_named_and_answered(machine, session):
    one = session("claude")
    one.api.calls["delegate"] = ToolCall(
        "Agent", {"description": "Help", "prompt": "make one", "run_in_background": True}
    )
    machine.run("away")
    one.submit_prompt("delegate")
    assert one.wait_for_request("touch one")["subagent"] == "general-purpose"
    one.answer_request("touch one", "Yes")
    until((machine.project / "one").exists)
    one.wait_for_text("finished")
    one.submit_prompt("/plan")
    one.wait_for_text("plan mode on")
    one.submit_prompt("think")
    file = until(lambda: re.search(r"\.claude/plans/[\w-]+\.md", json.dumps(one.api.requests[-3:])))[0]
    machine.write(file, "Step one.\nStep two.")
    one.api.calls["show the plan"] = ToolCall("ExitPlanMode", {})
    one.wait_for_state("done")
    one.submit_prompt("show the plan")
    one.wait_for_request("Step two.")
    machine.write(file, "Step three.")
    until(lambda: not machine.answerable_requests())
    one.type("\x1b")
    one.wait_for_state("idle")
    one.submit_prompt("show the plan again")
    one.answer_request("Step three.", "Yes")
    until(lambda: one.api.count_in_last_turn("approved"), one.text)


@both
@everywhere
def test_no_hook_complains_or_lingers_if_the_engine_is_killed_or_absent(machine, session, agent, place):
    one = session(agent, place)
    one.submit_prompt("make one")
    before = one.wait_for_request()
    machine.daemon.kill()
    machine.stop()
    machine.start()
    assert one.wait_for_request()["id"] == before["id"]
    one.answer_request("touch one", "No")
    one.wait_for_state("idle")
    if place == "terminal":
        machine.stop()
        one.submit_prompt("make one, alone")
        one.wait_for_text("1. Yes")
        until(lambda: not waiting_hooks(machine))
        time.sleep(0.6)
        one.type("1")
        machine.start()
        one.wait_for_state("done")
    one.submit_prompt("make one, at last")
    one.wait_for_request()
    assert is_quiet(one), one.text()
    for pid in running(machine, "--remote" if (agent, place) == ("codex", "row") else agent):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    until(lambda: not (waiting_hooks(machine) or running(machine, "app-server") or machine.answerable_requests()))


def test_ending_a_codex_row_during_a_command_ends_its_server_and_its_work(machine, session):
    row = session("codex", "row")
    row.api.calls["go on"] = command("codex", "sot-tui context > who; sleep 987")
    row.submit_prompt("go on")
    row.answer_request("sleep", "Yes")
    until(lambda: running(machine, "sleep 987") and "Api-box" in "".join(map(read, machine.project.glob("who"))))
    machine.run_engine_command("end_row", row=row.id, remove=False)
    until(lambda: not running(machine, "sleep 987") and not running(machine, "app-server"))


def read(path):
    return path.read_text()


@pytest.mark.parametrize("words", [("codex", "terminal", "--no-daemon"), ("copilot",)], ids=["codex", "copilot"])
def test_hook_that_hides_the_dialog_waits_only_while_the_user_is_away(machine, session, words):
    one = session(*words)
    machine.run("away")
    one.submit_prompt("make one, first")
    one.wait_for_state("blocked", "touch one")
    machine.run("answer", one.wait_for_request()["id"], "--text", "use make test")
    until(lambda: one.api.count_in_last_turn("use make test"), one.text)
    until(lambda: one.line()["state"] in {"idle", "done"})
    one.submit_prompt("make one, second")
    one.answer_request("touch one", "Yes")
    until(lambda: (machine.project / "one").exists() and one.line()["state"] in {"idle", "done"})
    if words[0] == "copilot":
        one.submit_prompt("make one, and stop")
        one.wait_for_request()
        turns = len(one.api.requests)
        one.answer_request("touch one", "stop")
        one.wait_for_state("idle")
        assert len(one.api.requests) == turns
    one.submit_prompt("make one, third")
    one.wait_for_request()
    assert "1. Yes" not in one.text()
    machine.run("away", "off")
    one.wait_for_text("1. Yes")
    assert not machine.answerable_requests()
    assert "answer it where it runs" in machine.run("needs")


@pytest.mark.parametrize("agent", ["claude", "codex", "copilot"])
def test_answer_from_an_agents_command_is_refused(machine, session, agent):
    one = session(agent)
    machine.run("away")
    line = f"{QUOTED_COMMAND} answer x 1 2>a; setsid -f {QUOTED_COMMAND} answer x 1 2>b; sleep 2"
    one.api.calls["try it"] = (
        ToolCall("bash", {"command": line, "description": "x"}) if agent == "copilot" else command(agent, line)
    )
    one.submit_prompt("try it")
    one.answer_request("setsid", "Yes")
    until(
        lambda: ["only a person" in read(path) for path in machine.project.glob("[ab]")] == [True, True],
        lambda: [read(path) for path in machine.project.glob("[ab]")],
    )


@both
def test_agent_shows_nothing_if_the_hook_program_is_absent(machine, session, agent):
    link = machine.home / ".local/bin/sot-tui"
    link.parent.mkdir(parents=True)
    link.symlink_to(COMMAND)
    one = session(agent)
    link.unlink()
    last_hook = int(time.time())
    until(lambda: int(time.time()) > last_hook)  # a status has whole seconds, and must be older than the turn
    one.submit_prompt("make one")
    one.wait_for_text("1. Yes")
    time.sleep(0.6)
    one.type("1")
    until((machine.project / "one").exists)
    one.wait_for_state("done")
    assert is_quiet(one), one.text()


@both
def test_doctor_try_proves_answers_and_mail_and_removes_its_row(machine, set_up, agent):
    set_up(agent, hooks=agent == "claude")
    machine.start()
    found = {one["what"]: one["level"] for one in json.loads(machine.run("doctor", "--try", "--json"))["findings"]}
    assert (found[f"answers to {agent}"], found[f"mail to {agent}"]) == ("ok", "ok")
    assert not machine.ask("workspace.list")["workspaces"]
