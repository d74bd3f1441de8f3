"""Stopping a turn, and what is reported when a prompt or the plugin cannot get through."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from sot_tui.engine.prompts import worker
from tests.prompts.conftest import read_stored_prompts
from tests.prompts.test_queue import command
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.polling import until

pytestmark = pytest.mark.e2e

STOPS_AT_ESC = r"""#!/bin/bash
stty -icanon; printf '\e]7501;state=working\a'
while read -rsn1 key; do [ "$key" = $'\e' ] && printf 'Esc\e]7501;state=idle\a'; done
"""


def test_interrupt_sends_the_correction_and_holds_the_older_prompt(busy):
    busy.finish_turn()
    with ThreadPoolExecutor() as pool:
        pool.submit(busy.prompt, "the task")
        busy.accept_prompt()
        busy.prompt("older")
        done = pool.submit(command, busy.id, "--interrupt", "the correction")
        request = busy.receive()
        assert request["type"] == "interrupt"
        busy.send(type="result", id=request["id"], result="delivered")
        busy.finish_turn("aborted")
        assert busy.accept_prompt() == "the correction"
    assert done.result()[1].startswith("Stopped")
    assert busy.queue()["paused"] == "you stopped its turn"


def test_interrupt_without_a_way_says_why_and_sends_no_correction(start_session):
    session = start_session(plugin=False)
    session.set_status("busy")
    until(lambda: session.queue()["count"] == 0)
    code, output = command(session.id, "--interrupt", "the correction")
    assert (code, "press Esc in its terminal" in output, session.queue()["count"]) == (1, True, 0)


def test_interrupt_presses_esc_only_while_the_agent_works(machine):
    machine.write(".local/bin/pi", STOPS_AT_ESC).chmod(0o755)
    row = machine.start_row("pi")
    row.wait_for_state("working")
    for words in ("Stopped", "no turn to stop"):
        assert words in machine.run_engine_command("interrupt_turn", to=f"row:{row.id}")["sentence"]
    assert row.text().count("Esc") == 1


def test_prompt_that_waited_for_typing_is_not_sent_behind_the_typed_one(machine, busy):
    busy.extra = {"refusing": True}
    busy.finish_turn("aborted")
    busy.prompt("the correction")
    until(lambda: all(queue["awaits_typing"] for queue in read_stored_prompts(machine)["queues"].values()))
    busy.extra = {}
    busy.finish_turn()
    assert "you typed in its terminal" in busy.wait_until_paused()
    assert busy.has_received_nothing()


@pytest.mark.shorten(worker, STUCK_SECS=0.1)
def test_list_and_needs_agree_about_a_stuck_prompt(machine, busy):
    busy.extra = {"refusing": True}
    busy.finish_turn()
    busy.prompt("hello")
    until(lambda: "only in its own terminal" in json.dumps(machine.ask("tui.needs")))
    (need,) = machine.ask("tui.needs")["needs"]
    (line,) = machine.list_json()["sessions"]
    assert (need["kind"], need["title"]) == (line["needs_you"], line["summary"])
    assert need["kind"] == "undelivered"


def test_doctor_shows_the_error_that_the_plugin_got(machine, busy):
    busy.send(type="error", reason="no_such_function")
    until((machine.folder / "state/sot/tui/plugin-errors.json").exists)
    assert b"no_such_function" in preloaded.run([COMMAND, "doctor"], capture_output=True, check=False).stdout
