"""A command reads terminals, sessions and task files one after the other, while the engine goes on working."""

import os

import pytest

from sot_tui.base import config
from sot_tui.comm import registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.planned import resting, scheduler
from sot_tui.fleet import scan
from sot_tui.fleet.lifecycle.status import list_passed_tasks
from sot_tui.fleet.roster import get_roster
from tests.support.polling import until
from tests.unattended.night import GATE, Night

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.slow,
    pytest.mark.shorten(scheduler, WARM_UP_SECS=1),
    pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1),
]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    machine.start()
    return made


def fetch_terminals():
    return scan.fetch_terminals_from_daemon(get_current_comm_home(), os.environ, "box")


def read_fleet_with_first_answer(terminals, monkeypatch):
    """Read the fleet like a command that got this list of terminals from the daemon, and was then held up until now."""
    fetch = scan.fetch_terminals_from_daemon
    earlier_answers = [terminals]
    monkeypatch.setattr(
        scan, "fetch_terminals_from_daemon", lambda *args: earlier_answers.pop() if earlier_answers else fetch(*args)
    )
    home = get_current_comm_home()
    return scan.read_agent_states(home, os.environ, config.load_config(os.environ), registry.read_registry(home))


def test_task_still_has_passed_if_its_agent_is_stopped_during_the_read(night, monkeypatch):
    night.plan("tax", "touch tax; git add tax; git commit -m Tax")
    while_running = []

    def has_been_stopped():
        terminals = fetch_terminals()
        if not terminals:
            return False
        if terminals[0].last_session is None:
            while_running.append(terminals)
        return terminals[0].last_session and terminals[0].phase == "ended_no_respawn"

    until(has_been_stopped, night.describe)

    fleet = read_fleet_with_first_answer(while_running[-1], monkeypatch)

    passed = list_passed_tasks(fleet, str(night.project / ".git"), get_current_comm_home().clock.now())
    assert [agent.work_folder for agent in passed] == [str(night.tree("tax"))]


def test_task_is_listed_with_its_terminal_if_it_starts_during_the_read(night, monkeypatch):
    before_start = fetch_terminals()
    night.plan("tax", GATE)
    night.wait_for(tax="working")

    fleet = read_fleet_with_first_answer(before_start, monkeypatch)

    assert [agent.work_folder for agent in get_roster(fleet) if agent.row] == [str(night.tree("tax"))]
