"""Prompts with a start condition."""

import time

import pytest

from tests.prompts.conftest import read_stored_prompts
from tests.prompts.test_queue import command, restart
from tests.support.polling import until

pytestmark = pytest.mark.e2e


def at(seconds):
    return {"kind": "at", "at": time.time() + seconds}


def test_waiting_prompt_lets_others_pass_and_is_sent_once_also_after_a_kill(machine, busy):
    later = busy.prompt("later", when=at(7200))["id"]
    soon = busy.prompt("soon", when=at(3600))["id"]
    busy.prompt("plain")
    assert not machine.run_engine_command("move_prompt", id=later, position=0)["good"]
    assert machine.run_engine_command("edit_prompt", id=later, text="edited")["good"]
    assert machine.run_engine_command("reschedule_prompt", id=soon, when=at(1))["good"]
    restart(machine)
    for text in ("plain", "soon"):
        busy.finish_turn()
        assert busy.accept_prompt() == text
    busy.finish_turn()
    (line,) = machine.list_json()["sessions"]
    assert ([prompt["id"] for prompt in line["waiting_prompts"]], line["queue"]["paused"]) == ([later], None)
    assert machine.run_engine_command("reschedule_prompt", id=later)["good"]
    assert busy.accept_prompt() == "edited"
    assert not read_stored_prompts(machine)["queues"]


def test_prompts_in_turn_share_the_places(machine, request):
    machine.write("../config/sot/tui.toml", "max_working = 1")
    start_session = request.getfixturevalue("start_session")
    first = start_session()
    second = start_session()
    clock = start_session()
    for session in (first, second):
        assert session.prompt("work", when={"kind": "turn"})["good"]
    assert first.accept_prompt() == "work"
    clock.prompt("tick", when=at(0))
    clock.accept_prompt()  # so the conditions have been judged again
    assert second.has_received_nothing()
    clock.finish_turn()
    first.finish_turn()
    assert second.accept_prompt() == "work"


def test_command_says_when_and_refuses_what_cannot_be_waited_for(busy):
    for when, code, words in (
        ("soonish", 2, "does not say when"),
        ("", 2, "--when"),
        ("after @nobody", 1, "nobody"),
        ("when the limit resets", 1, "give a time"),
        ("in turn", 0, "to be sent in turn"),
    ):
        actual, output = command(busy.id, "--when", when, "hello")
        assert (actual, words in output) == (code, True), output
    assert command(busy.id, "--when", "in turn", "--resume")[0] == 2
    assert busy.queue()["count"] == 1


def test_box_takes_a_condition_and_the_queue_shows_and_releases_it(start_session, open_dashboard):
    session = start_session()
    when = time.strftime("at %H:%M", time.localtime(time.time() + 7200))
    terminal = open_dashboard(80, 24)
    for words, keys in (
        ("r prompt", ["r"]),
        ("Prompt for", [*"tidy", "C-t"]),
        ("When shall", [*when[3:], "Enter"]),
        (f"will be sent {when}", ["Enter"]),
        (f"Waiting: {when}", ["Q"]),
        ("Queue of", ["C-t"]),
        ("When shall", [*"now"]),
    ):
        terminal.wait_for_text(words)
        terminal.press(*keys)
    assert session.has_received_nothing()
    terminal.press("Enter")
    assert session.accept_prompt() == "tidy"
    terminal.wait_for_text("Nothing is queued")
    terminal.press("q")
    until(lambda: "Queue of" not in terminal.text())
    terminal.press("C-x")
    session.send(type="result", id=session.receive()["id"], result="failed")
    terminal.wait_for_text("was not stopped: Claude Code refused")
