"""The calls, the need and the field of an agent's file that d538620 added still work."""

import os

import pytest

from sot_tui.agents import custom_agents
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.mail import stalls, waking
from tests.compat.packed_home import wait_for_agent, wait_for_phases
from tests.compat.release import document, key_paths
from tests.compat.release_59f187a import FAKE_PROGRAM
from tests.compat.release_b0aee30 import git
from tests.compat.release_d538620 import PHASES
from tests.compat.surface import find_lost_facts_since, observe_call, observe_calls_in_order
from tests.support.polling import until

READING_CALLS = (
    "list --json",
    "needs --json",
    "finished --json",
    "worktree-status --json",
    "hooks status --json",
    "worktree-clean --caches --dry-run",
    "show shop/tax --json",
    "show @shop-2-fixbox --json",
    "show nobody",
    "show",
    "explain @shop-2-fixbox --json",
    "explain shop/ship@atlas --json",
)
DECIDING_CALLS = (
    "plan ~/spring.md --dry-run",
    "plan ~/spring.md --run backwards",
    "plan ~/missing.md",
    "plan ~/spring.md --when 'at 02:00' --tries 2 --time-limit 1h --yes",
    "plan @shop-fixbox --yes",
    "reject @shop-fixbox",
    "accept shop/footer",
    "accept shop/coupons",
    "reject shop/coupons --undo",
    "accept shop/coupons --undo",
    "accept nobody",
    "accept",
    "reject shop/footer",
    "merge shop/footer --yes",
    "reject shop/banner --undo",
    "reject",
)
SERVER_CALLS = (
    "--on atlas plan ~/night.md --dry-run",
    "--on atlas plan ~/spring.md --dry-run",
    "--on atlas merge --passed --dry-run",
    "--on atlas merge --passed --yes",
    "merge --undo --dry-run",
    "--on atlas plan ~/spring.md --when 'at 02:00' --yes",
    "--on nowhere plan ~/spring.md --yes",
    "away --local",
)


@pytest.fixture
def running(whole_day):
    whole_day.start()
    wait_for_phases(whole_day, **PHASES)
    return whole_day


def assert_reading_calls_lose_nothing(running):
    def lost():
        return find_lost_facts_since("d538620", "reading the day", {line: observe_call(line) for line in READING_CALLS})

    wait_for_agent(running, "shop-2-fixbox", lambda agent: agent["session"])
    until(lambda: not lost(), lost)  # some keys appear only once both daemons have read everything


def assert_deciding_calls_lose_nothing():
    assert find_lost_facts_since("d538620", "planning and deciding", observe_calls_in_order(DECIDING_CALLS)) == []


def test_commands_that_read_plan_and_decide_keep_their_exit_codes_and_json_keys(running):
    assert_reading_calls_lose_nothing(running)
    assert_deciding_calls_lose_nothing()


def test_commands_for_a_list_on_a_server_keep_their_exit_codes_and_land_the_stored_offer(running):
    assert find_lost_facts_since("d538620", "lists on a server", observe_calls_in_order(SERVER_CALLS)) == []
    assert "ship.txt" in git(running.project, "ls-files")
    until(lambda: not (running.home / "atlas/worktrees/shop-wt-ship").exists())


@pytest.mark.shorten(stalls, STALL_SECS=0.2, TICK_SECS=0.2)
@pytest.mark.shorten(waking, FIRST_CHECK_SECS=0.2, TICK_SECS=0.2)
def test_agent_that_cannot_be_told_of_a_message_has_the_need_untold(whole_day):
    def find_needs():
        return [need for need in document("needs", "shop")["needs"] if need["kind"] == "untold"]

    whole_day.write(".local/bin/claude", FAKE_PROGRAM)  # it draws no input box
    whole_day.start()
    wait_for_agent(whole_day, "shop-2-fixbox", lambda agent: agent["session"])
    message = {"from": "shop-fixbox", "to": "shop-2-fixbox", "text": "Which prices?"}
    until(lambda: whole_day.ask("comm.file", **message).get("ok"))
    (need,) = until(find_needs)
    assert find_lost_facts_since("d538620", "untold", {"need": key_paths(need)}) == []


def test_agent_file_keeps_the_margin_of_its_input_field(machine):
    machine.write("../config/sot/agents/robin.toml", "[input]\nmark = ' *>'\nmargin = ' *:::'\n")
    loaded = custom_agents.load_agent_definitions(get_current_comm_home().disk, os.environ)
    assert loaded.errors == {}
    assert dict(loaded.tables["robin"].input) == {"mark": " *>", "margin": " *:::"}
