"""Real agents in rows, against a stand-in for their API; in each situation the list is asked."""

import json
import os
import shutil
import signal
import subprocess
import time

import pytest

from sot_tui.comm.notice_claims import NOTICE
from sot_tui.wake.prompt import WAKE_LINE
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.system.live.fake_api import FAILING_PROMPT, REFUSAL, REPLY, SLOW_PROMPT
from tests.system.live.received_prompts import prompts_received

pytestmark = [pytest.mark.live, pytest.mark.timeout(240)]
ESC = "\x1b"


both = pytest.mark.parametrize("agent", ["claude", "codex"])


@pytest.fixture
def ready(machine, set_up):
    """Return what starts an agent with our hooks, up to its free prompt; the stand-in is the row's `api`."""

    def start(agent, *, auto=False):
        api = set_up(agent, hooks=True)
        if not auto:
            machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
        row = machine.start_row(agent)
        row.api = api
        if agent == "codex":
            row.wait_for_state("blocked", "Hooks need review", needs_you="blocked")
            row.answer("2")
        row.wait_for_state("idle", evidence="report")
        return row

    return start


@pytest.mark.parametrize(
    ("agent", "words", "key"), [("claude", "trust this folder", "2"), ("codex", "Folder access", "1")]
)
def test_trust_question_at_the_start_needs_the_user_gets_no_wake_and_is_answered(machine, set_up, agent, words, key):
    api = set_up(agent, trusted=False)
    row = machine.start_row(agent)
    row.wait_for_state("blocked", words, needs_you="blocked")
    assert f"[blocked] {words}" in machine.run("list")
    machine.send_mail()
    why = "dialog open" if agent == "claude" else "codex: never typed into"
    until(lambda: f"not notified of its messages: {why}" in machine.run("explain", "@Api-box"))
    assert not api.requests
    row.answer(key)
    until(lambda: row.line()["state"] in {"idle", "done", "working"}, row.text)


def test_claude_starts_afresh_if_it_ended_at_the_trust_question(machine, set_up):
    set_up("claude", trusted=False)
    row = machine.start_row("claude")
    row.answer("1")
    row.wait_for_state("ended", "the folder was not trusted", needs_you=None)
    assert "--resume" not in row.restart()
    row.wait_for_state("blocked", "trust this folder")


def test_first_task_waits_when_codex_opens_a_conversation_in_another_project(machine, set_up, open_dashboard):
    api = set_up("codex")
    earlier = machine.start_row("codex")
    earlier.wait_for_state("idle")
    earlier.submit_prompt("an earlier task")
    earlier.wait_for_state("done")
    shop = machine.folder / "shop"
    subprocess.run(["git", "init", "-q", shop], check=True)
    created = machine.run_engine_command("create_row", label="", root=str(shop), agent="codex", task="the new task")
    row = AgentInRow(machine, created["row"])
    row.answer("0")  # Codex goes to its list of conversations, where `n` starts one in the listed project
    row.wait_for_text("Command Center  by Project")
    screen = open_dashboard(200, 40)
    screen.wait_for_text("shop")
    screen.click_line("shop", "Waiting: Codex shows its list of tasks")
    screen.wait_for_text("1 failed, 1 finished")  # and the earlier agent has finished
    row.type("n")
    row.wait_for_text("Trust this folder?")
    row.answer("1")
    screen.wait_for_text("Waiting: its conversation is in another folder")
    screen.wait_for_text(f"works in {machine.project}, not in its own folder")
    assert prompts_received(api) == ["an earlier task"]

    row.restart()
    until(lambda: prompts_received(api) == ["an earlier task", "the new task"], row.text)
    until(lambda: row.line()["session"]["cwd"] == str(shop), row.line)


def test_first_task_and_changes_follow_codex_when_its_arguments_name_another_folder(machine, set_up):
    api = set_up("codex")
    shop = machine.folder / "shop"
    subprocess.run(["git", "init", "-q", shop], check=True)
    machine.start()
    created = machine.run_engine_command(
        "create_row", label="", root=str(shop), agent="codex", task="the task", arguments=["--cd", str(machine.project)]
    )
    row = AgentInRow(machine, created["row"])
    until(lambda: prompts_received(api) == ["the task"], row.text)
    assert row.line()["work_folder"] == str(machine.project)


def test_first_task_reaches_codex_in_a_folder_that_is_named_through_a_link(machine, set_up):
    api = set_up("codex")
    link = machine.folder / "link"
    link.symlink_to(machine.project)
    machine.start()
    assert machine.run_engine_command("create_row", label="", root=str(link), agent="codex", task="the task")["good"]
    until(lambda: prompts_received(api) == ["the task"])


def test_permission_request_of_a_named_session_is_blocked_and_answered(machine, ready):
    row = ready("claude")
    row.submit_prompt("/rename parser work")
    row.wait_for_text("parser work ─")
    row.submit_prompt("please make one")
    row.wait_for_state("blocked", "approve Bash: touch one", needs_you="blocked")
    row.answer("1")
    row.wait_for_state("done")
    assert (machine.project / "one").exists()
    machine.run_engine_command("clear_done", handle="Api-box")
    machine.stop()
    machine.start()
    row.wait_for_state("idle", evidence="report")


def test_failed_auto_mode_check_and_the_unnumbered_permission_are_answered(machine, ready):
    row = ready("claude", auto=True)
    row.submit_prompt("please run the tests")
    row.wait_for_state("blocked", "Auto mode can't check actions", needs_you="blocked")
    row.answer("1")
    row.wait_for_state("blocked", "approve Bash: python3")
    assert row.wait_for_dialog()["labels"] == ["No", "Yes"]
    row.answer("2")
    row.wait_for_state("done")
    assert (machine.project / "tested").exists()


@both
def test_interrupted_refused_or_declined_turn_is_idle(machine, ready, agent):
    row = ready(agent)
    row.submit_prompt("please make one")
    row.wait_for_state("blocked", "touch one")
    row.answer(row.wait_for_dialog()["keys"][-1])
    row.wait_for_state("idle", needs_you=None)
    until(lambda: "dialog" not in machine.entry())
    row.submit_prompt(SLOW_PROMPT)
    until(row.api.streaming.is_set)
    row.wait_for_state("working")
    row.type(ESC)
    row.wait_for_state("idle", needs_you=None)
    assert not (machine.project / "one").exists()


@both
@pytest.mark.waiting_questions
def test_question_can_be_dismissed_or_answered_from_the_list(ready, agent):
    row = ready(agent)
    row.submit_prompt("please ask me")
    row.wait_for_state("blocked", "Which colour shall it be?")
    row.wait_for_dialog()
    row.type(ESC)
    row.wait_for_state("idle", needs_you=None)
    row.submit_prompt("please ask me")
    row.wait_for_state("blocked", "Which colour shall it be?")
    row.answer("2")
    row.wait_for_state("done")
    row.wait_for_text("→ Blue" if agent == "claude" else "answer: Blue")


@both
def test_turn_refused_by_the_api_is_an_error_with_its_message_and_one_push(topic, ready, agent):
    row = ready(agent)
    row.submit_prompt(FAILING_PROMPT)
    row.wait_for_state("error", REFUSAL, needs_you="error")
    until(lambda: sum(REFUSAL in body for body in topic.bodies) == 1, lambda: topic.bodies)


@pytest.mark.parametrize(("prompt", "words"), [("build it", "Build the site"), ("get a helper", "")])
def test_turn_with_background_work_shows_working_is_woken_and_pushes_once_at_the_end(
    machine, topic, ready, prompt, words
):
    row = ready("claude")
    row.submit_prompt(f"please {prompt}")
    row.wait_for_state("working", words)
    row.wait_for_text("still running" if words else "Waiting for 1 background agent")
    row.wait_for_state("working", words, done=True, turn_by=None)
    machine.send_mail()
    until(
        lambda: "numbers please" in json.dumps(row.api.requests),
        lambda: machine.run("explain", "@Api-box") + row.text(),
    )
    row.wait_for_state("working", turn_by=None)
    assert not topic.bodies
    (machine.project / "go").touch()
    row.wait_for_state("done")
    until(lambda: len(topic.bodies) == 1, lambda: topic.bodies)


def test_mail_during_a_turn_is_announced_in_a_tool_result_without_typing_or_an_error(machine, ready):
    row = ready("claude")
    row.submit_prompt("please wait for go")
    row.wait_for_state("working", "Running the test suite")
    machine.send_mail()
    until(lambda: "not notified of its messages" in machine.run("explain", "@Api-box"))
    assert WAKE_LINE not in row.text()
    (machine.project / "go").touch()
    until(lambda: row.api.count_in_last_turn(NOTICE), row.text)
    row.wait_for_state("done")
    assert "reported a problem" not in row.text()


def test_mail_types_nothing_into_a_turn_with_a_slow_answer(machine, ready):
    row = ready("claude")
    row.submit_prompt(SLOW_PROMPT)
    until(row.api.streaming.is_set)
    machine.send_mail()
    while row.api.streaming.is_set():
        assert WAKE_LINE not in row.text()
        time.sleep(0.1)


def test_codex_finds_the_script_by_its_name(machine, ready):
    row = ready("codex")
    machine.send_mail()
    row.submit_prompt("please run comm-poll.sh")
    row.answer("1")
    until(lambda: "numbers please" in json.dumps(row.api.requests), row.text)


@both
def test_agent_killed_in_its_turn_shows_as_crashed_and_resumes_its_last_conversation(machine, topic, ready, agent):
    row = ready(agent)
    row.submit_prompt("before the clear")
    until(lambda: "before the clear" in json.dumps(row.api.requests))
    first = row.wait_for_state("done")["session"]["session_id"]
    row.submit_prompt("/clear")
    until(lambda: (row.line()["session"] or {}).get("session_id") not in {first, None}, row.text)
    row.submit_prompt(f"remember this and {SLOW_PROMPT}")
    until(row.api.streaming.is_set)
    session = row.wait_for_state("working")["session"]
    until(
        lambda: any(
            "remember this" in path.read_text() for path in machine.home.rglob(f"*{session['session_id']}.jsonl")
        )
    )
    os.kill(session["pid"], signal.SIGKILL)
    row.wait_for_state("ended", "crashed", needs_you="crashed")
    until(lambda: any("crashed" in body for body in topic.bodies))
    machine.send_mail()
    assert "1 unread, and the agent has ended" in machine.run("explain", "@Api-box")
    assert f"resume {session['session_id']}" in row.restart()
    row.wait_for_text("remember this")


@both
def test_dialog_taller_than_its_terminal_is_answered_only_when_seen_whole(machine, ready, agent):
    row = ready(agent)
    row.submit_prompt("please long one")
    part = row.wait_for_dialog()
    assert part["cut"]
    assert not machine.run_engine_command("answer_dialog", row=row.id, key="1", seen=part["lines"])["good"]
    whole = "\n".join(row.wait_for_dialog("read_whole_dialog")["lines"])
    assert all(f"echo line{number}\n" in whole for number in range(60))
    row.answer("1")
    until((machine.project / "big").exists, row.text)
    assert row.text().count("\n") == 39


def test_row_is_a_shell_again_after_an_agent_started_in_it_is_killed(machine, set_up):
    set_up("claude", hooks=True)
    row = machine.start_row("none")
    row.wait_for_state("shell", "at its prompt")
    row.submit_prompt(f"{shutil.which('claude')} --permission-mode default 'please make one'")
    os.kill(row.wait_for_state("blocked", "approve Bash: touch one")["session"]["pid"], signal.SIGKILL)
    row.wait_for_state("shell", "at its prompt", needs_you=None)


def test_codex_row_starts_after_a_plain_codex_has_started_the_shared_server(machine, set_up):
    set_up("codex")
    machine.start_in_tmux("codex").wait_for_state("idle", evidence="server")
    row = machine.start_row("codex")
    row.wait_for_state("idle", evidence="report")
    row.submit_prompt("hello there")
    row.wait_for_state("done")


@pytest.mark.parametrize("agent", ["gemini", "copilot", "opencode", "pi"])
def test_other_agents_in_a_row_show_their_true_state_and_their_dialogs_are_answered(machine, set_up, agent):
    set_up(agent)
    row = machine.start_row(agent)
    if agent in {"gemini", "copilot"}:
        row.wait_for_state("blocked", "trust")
        row.answer("1" if agent == "gemini" else "2")
        row.wait_for_text("Type your message" if agent == "gemini" else "/ commands")
    row.wait_for_state("idle")
    row.wait_for_text("Anthropic" if agent == "opencode" else "")  # until it has a model it ignores Enter
    row.submit_prompt(SLOW_PROMPT)
    row.wait_for_state("working")
    assert row.wait_for_state("done", REPLY)["title"]
    until(lambda: machine.ask("tui.fleet")["counts"]["done"])
    machine.run_engine_command("clear_done", handle=row.line()["handle"])
    row.wait_for_state("idle", REPLY)
    if agent != "pi":
        row.submit_prompt("please make one")
        row.wait_for_state("blocked", needs_you="blocked")
        row.answer("1")
        until((machine.project / "one").exists, row.text)
        row.wait_for_state("done")
    if agent in {"gemini", "opencode"}:
        row.submit_prompt("please ask me")
        row.wait_for_state("blocked", "Which colour")
        row.answer("2")
        row.wait_for_state("done")
    assert ("--resume" if agent in {"gemini", "copilot"} else "--session") in row.restart()
    row.wait_for_text(SLOW_PROMPT if agent == "pi" else "touch one")
