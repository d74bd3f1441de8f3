"""Prompts that wait for a limit, and retries after passing errors, with a real daemon and a scripted Claude Code."""

import time

import pytest

from sot_tui.agents.limit_messages import is_passing_error_message
from sot_tui.engine.limits import auto_continue
from sot_tui.engine.prompts import routes, worker
from tests.limits.test_limited_rows import logged, start
from tests.prompts.conftest import read_stored_prompts
from tests.prompts.test_queue import restart
from tests.support.e2e.fixtures import open_dashboard
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["machine", "open_dashboard"]
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.shorten(routes, CONNECT_SECS=0.2),
    pytest.mark.shorten(worker, TICK_SECS=0.5),
]
OVERLOAD = "error API Error: 529 Overloaded\r"


def meet_limit(one):
    one.type(time.strftime("error You've hit your limit, resets %H:%M\r", time.localtime(time.time() + 7200)))
    one.wait_for_state("limited", "limited until")


def test_prompt_for_a_limited_agent_waits_and_says_until_when(machine):
    (one,) = start(machine, 1)
    meet_limit(one)
    assert not machine.run_engine_command("send_prompt", to=f"row:{one.id}", text="working")["delivered"]
    until(lambda: "limited until" in machine.ask("tui.state")["json"])
    one.type("done\r")
    one.wait_for_state("working")


def test_key_before_the_reset_queues_a_continue_that_lapses_if_the_agent_goes_on(machine, open_dashboard):
    first, second = start(machine, 2)
    meet_limit(first)
    meet_limit(second)
    terminal = open_dashboard(120, 40)
    until(lambda: terminal.text().count("Limited until") >= 3, terminal.text)
    terminal.press("C")
    terminal.wait_for_text("Only this")
    terminal.click("Only this")
    first.wait_for_state("limited", "then continues", needs_you=None)
    second.wait_for_state("limited", needs_you="limited")
    first.type("done\r")
    until(lambda: not first.line()["queue"]["count"])
    assert first.line()["state"] != "working"


@pytest.mark.shorten(auto_continue, FIRST_RETRY_SECS=0.1, MAX_RETRIES=1)
def test_retries_are_bounded_also_over_a_kill(machine):
    machine.write("../config/sot/tui.toml", "auto_continue = true")
    (one,) = start(machine, 1)
    one.type(OVERLOAD)
    one.wait_for_state("working")
    until(lambda: not one.line()["queue"]["count"])
    restart(machine)
    one.wait_for_state("working")
    one.type(OVERLOAD)
    until(lambda: logged(machine, "still fails"))
    assert one.wait_for_state("error", needs_you="error")["queue"]["count"] == 0


@pytest.mark.shorten(auto_continue, FIRST_RETRY_SECS=3600)
def test_retry_is_shown_and_once_removed_the_failure_needs_the_user(machine):
    machine.write("../config/sot/tui.toml", "auto_continue = true")
    one, other = start(machine, 2)
    one.type(OVERLOAD)
    one.wait_for_state("error", "retry 1 of 8 at", needs_you=None)
    (queue,) = read_stored_prompts(machine)["queues"].values()
    assert machine.run_engine_command("remove_prompt", id=queue["prompts"][0]["id"])["good"]
    other.type(OVERLOAD)
    other.wait_for_state("error", "retry 1")
    assert one.line()["needs_you"] == "error"


def test_only_overloads_and_lost_connections_are_passing_errors():
    passing = ["API Error: 529 Overloaded", "API Error: Connection error.", "stream disconnected before completion: x"]
    lasting = ["API Error: 400 the operator is overloaded", "unexpected status 401", "Prompt is too long", ""]
    assert list(filter(is_passing_error_message, passing + lasting)) == passing
