"""The queue of prompts, through the control socket, the command and the plugin's channel."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from sot_tui.engine.client import PROMPT_CHARS
from sot_tui.engine.prompts import cut_off, dispatcher, prompt_intake, routes
from tests.prompts.conftest import read_stored_prompts
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.polling import until

pytestmark = pytest.mark.e2e


def restart(machine):
    machine.daemon.kill()
    machine.daemon.wait()
    machine.daemon = None
    machine.start()


def command(*words, given=b""):
    done = preloaded.run([COMMAND, "prompt", *words], input=given, capture_output=True, check=False)
    return done.returncode, (done.stdout + done.stderr).decode()


def test_queue_is_edited_reordered_and_handed_over_one_per_turn_also_after_a_kill(machine, busy):
    first, second, third = (busy.prompt(text)["id"] for text in ("one", "two", "three"))
    assert machine.run_engine_command("edit_prompt", id=first, text="uno")["good"]
    assert machine.run_engine_command("move_prompt", id=third, position=0)["good"]
    assert machine.run_engine_command("remove_prompt", id=second)["good"]
    restart(machine)
    until(lambda: busy.queue()["count"] == 2)
    assert busy.has_received_nothing()
    busy.finish_turn()
    assert busy.accept_prompt() == "three"
    until(lambda: busy.queue()["count"] == 1)
    assert busy.has_received_nothing()
    assert "already been sent" in machine.run_engine_command("edit_prompt", id=third, text="late")["sentence"]
    busy.finish_turn()
    assert busy.accept_prompt() == "uno"


@pytest.mark.parametrize(
    ("reason", "ending", "words"),
    [("aborted", "", "you stopped"), ("error", "", "failed"), ("answer", "Shall I **refuse them?**", "question")],
)
def test_stopped_turn_pauses_the_queue_until_it_is_resumed(busy, reason, ending, words):
    busy.prompt("later")
    busy.finish_turn(reason, ending)
    assert words in busy.wait_until_paused()
    assert busy.has_received_nothing()
    assert command(busy.id, "--resume")[0] == 0
    assert busy.accept_prompt() == "later"


def test_turn_that_mail_began_does_not_end_a_pause(busy):
    busy.prompt("later")
    busy.finish_turn("error")
    busy.wait_until_paused()
    busy.user_turn = {"number": busy.turns, "reason": "error", "ending": ""}
    busy.set_status("busy")
    until(lambda: not busy.queue()["paused"])
    busy.finish_turn()
    assert "failed" in busy.wait_until_paused()
    assert busy.has_received_nothing()


@pytest.mark.parametrize("reason", ["error", "aborted"])
def test_new_prompt_for_an_idle_agent_goes_ahead_of_a_paused_queue(busy, reason):
    busy.prompt("later")
    busy.finish_turn(reason)
    busy.wait_until_paused()
    with ThreadPoolExecutor() as pool:
        pool.submit(busy.prompt, "no, do this")
        assert busy.accept_prompt() == "no, do this"
    if reason == "aborted":
        assert "you stopped" in busy.queue()["paused"]
        assert command(busy.id, "--resume")[0] == 0
    busy.finish_turn()
    assert busy.accept_prompt() == "later"


def test_queue_that_the_user_paused_stays_paused_after_a_finished_turn(machine, busy):
    busy.prompt("later")
    assert machine.run_engine_command("pause_queue", to=busy.line)["good"]
    busy.finish_turn()
    until(lambda: machine.ask("tui.fleet")["sessions"][0]["state"] == "idle")
    assert (busy.wait_until_paused(), busy.has_received_nothing()) == ("you paused it", True)


@pytest.mark.parametrize("arrived", [True, False])
def test_engine_killed_during_a_delivery_asks_the_plugin_before_it_sends_again(machine, busy, arrived):
    prompt = busy.prompt("once")["id"]
    busy.finish_turn()
    assert busy.receive()["type"] == "prompt"
    restart(machine)
    assert busy.receive() == {"type": "result", "id": prompt}
    busy.send(type="result", id=prompt, result="delivered" if arrived else "not_now")
    if not arrived:
        assert busy.accept_prompt() == "once"
    until(lambda: busy.queue()["count"] == 0)
    assert busy.prompt("once", id=prompt)["delivered"]
    assert (busy.queue()["count"], busy.has_received_nothing()) == (0, True)


@pytest.mark.shorten(cut_off, RECOVER_SECS=1.0)
def test_delivery_that_nobody_can_vouch_for_is_left_to_the_user(machine, busy):
    busy.prompt("once")
    busy.finish_turn()
    busy.receive()
    busy.instance = "reloaded"
    busy.set_status("idle")
    restart(machine)
    assert "may or may not have arrived" in busy.wait_until_paused()
    assert [need["needs_you"] for need in machine.list_json()["sessions"]] == ["undelivered"]
    assert (busy.queue()["count"], busy.has_received_nothing()) == (1, True)


def test_prompt_that_the_agent_refuses_stays_queued_with_the_reason(busy):
    busy.prompt("/nosuch")
    busy.finish_turn()
    busy.send(type="result", id=busy.receive()["id"], result="failed", reason="no such command")
    assert busy.wait_until_paused() == "a prompt was not delivered: no such command"


@pytest.mark.shorten(routes, CONNECT_SECS=0.2)
def test_session_without_the_plugin_keeps_the_text_and_names_the_step(start_session):
    session = start_session(plugin=False)
    outcome = session.prompt("hello")
    assert "sot-tui setup" in (session.wait_until_paused() if outcome["good"] else outcome["sentence"])


@pytest.mark.shorten(routes, CONNECT_SECS=0.2)
def test_session_without_the_plugin_only_asks_for_a_restart_once_setup_has_run(machine, start_session):
    session = start_session(plugin=False)
    machine.run("setup", "--yes")
    outcome = session.prompt("hello")
    reason = session.wait_until_paused() if outcome["good"] else outcome["sentence"]
    assert (reason.endswith("restart it"), "sot-tui setup" in reason) == (True, False)


@pytest.mark.shorten(dispatcher, GONE_SECS=1.0)
def test_queue_of_a_session_that_has_exited_becomes_drafts_for_its_conversation(machine, busy):
    assert busy.prompt("later")["good"]
    busy.close()
    (draft,) = until(lambda: machine.run_engine_command("load_drafts")["drafts"])
    assert (draft["text"], draft["left"]) == ("later", [busy.line])


def test_queue_of_an_agent_that_is_removed_becomes_drafts_and_the_next_inherits_nothing(machine):
    machine.write(".local/bin/pi", "#!/bin/sh\nexec cat").chmod(0o755)
    row = machine.start_row("pi")
    for text in ("one", "two"):
        assert machine.run_engine_command("send_prompt", to=f"row:{row.id}", text=text)["good"]
    assert machine.run_engine_command("end_row", row=row.id, remove=True)["good"]
    after = machine.start_row("pi")
    until(lambda: not read_stored_prompts(machine)["queues"])
    assert sorted(draft["text"] for draft in machine.run_engine_command("load_drafts")["drafts"]) == ["one", "two"]
    assert after.line()["queue"]["count"] == 0


@pytest.mark.shorten(prompt_intake, SESSION_SECS=2.0)
def test_first_task_for_an_agent_with_only_an_inbox_goes_as_mail_and_is_a_draft_until_then(machine, open_dashboard):
    machine.write("../config/sot/agents/robin.toml", 'program = "cat"')
    machine.start()
    open_dashboard(120, 40).wait_for_text("needs you")
    row = machine.start_row("robin")  # as `spawn --task` does, which refuses no agent
    assert machine.run_engine_command("send_prompt", to=f"row:{row.id}", text="build a nest", first_task=True)["good"]
    assert [draft["text"] for draft in machine.run_engine_command("load_drafts")["drafts"]] == ["build a nest"]
    until(lambda: not machine.run_engine_command("load_drafts")["drafts"])
    assert sum(inbox.read_text().count("build a nest") for inbox in machine.folder.glob("comm/inbox/*.jsonl")) == 1


def test_shell_takes_no_prompts(machine):
    row = machine.start_row("none")
    row.wait_for_state("shell")
    assert (
        "cannot be prompted"
        in machine.run_engine_command("send_prompt", to=f"row:{row.id}", text="rm -r .")["sentence"]
    )
    assert "rm -r" not in row.text()


def test_damaged_file_is_set_aside_and_prompts_work_again(machine, busy):
    busy.prompt("precious")
    machine.stop()
    file = machine.folder / "state/sot/tui/prompts.json"
    file.write_text(file.read_text()[:-20])
    machine.start()
    assert busy.prompt("next")["good"]
    (aside,) = file.parent.glob("prompts.json.damaged-*")
    assert "precious" in aside.read_text()


def test_command_reads_a_file_as_windows_saves_it_and_refuses_bad_input(machine, busy):
    assert command(busy.id, "--file", "-", given="\ufeffone\r\ntwo\r\n".encode("utf-16-le"))[0] == 0
    (queue,) = read_stored_prompts(machine)["queues"].values()
    assert [prompt["text"] for prompt in queue["prompts"]] == ["one\ntwo"]
    assert command(busy.id)[0] == 2
    for words, given, why in (
        (("@nobody", "hello"), b"", "no agent is called @nobody"),
        ((busy.id, "--file", "missing"), b"", "could not be read"),
        ((busy.id, "--file", "-"), b" \n", "empty"),
        ((busy.id, "--file", "-"), b"x" * (PROMPT_CHARS + 1), "up to 100,000"),
    ):
        code, output = command(*words, given=given)
        assert (code, why in output, output.count("\n")) == (1, True, 1), output
    assert busy.queue()["count"] == 1
