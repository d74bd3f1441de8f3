"""Which requests count as identical."""

import pytest

from sot_tui.fleet.planned import permissions
from sot_tui.fleet.planned.permissions import list_identical_requests
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import collect_attention_items
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.git.checks.results import CheckState
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night


def make_fleet(*commands, finished=0.0, **last):
    """One task for each command that asks for it, and one that has finished. `last` changes the last request."""
    names = [f"t{number}" for number in range(len(commands))]
    fleet = Night([*((name, name, "* Working", "") for name in names), ("over", "over", "+ Done", "")]).fleet
    requests = [
        PendingAgentRequest(name, name, "hook", NOW - 60, "permission", command, (command,), (), command=command)
        for name, command in zip(names, commands, strict=True)
    ]
    requests[-1] = requests[-1].replace(**last)
    over = fleet.checks["row:shop-wt-over"].replace(turn_ended_at=finished)
    checks = dict.fromkeys(fleet.checks, over.replace(state=CheckState.AFTER_TURN, turn_ended_at=0.0))
    rows = {key: row.replace(report=row.report.replace(state="")) for key, row in fleet.rows.items()}
    return fleet.replace(
        requests={one.id: one for one in requests}, checks=checks | {"row:shop-wt-over": over}, rows=rows
    )


@pytest.mark.parametrize("other", [{"command": "make db; rm x"}, {"escalates": True}, {"folder": "/etc"}])
def test_request_with_another_command_right_or_folder_is_not_identical(other):
    fleet = make_fleet(*["make db"] * 3, **other)
    asked = list_identical_requests(fleet, get_roster(fleet).find_in_terminal("shop-wt-t0"))
    assert [request.id for _, request in asked] == ["t0", "t1"]


@pytest.mark.parametrize("case", ["two requests", "question", "no command", "allowed", "no project"])
@pytest.mark.guard
def test_request_is_allowed_with_others_only_for_the_same_command_and_project(case):
    fleet = make_fleet(*["make db" * (case != "no command")] * 2)
    first, second = fleet.requests.values()
    changes = {
        "two requests": {"requests": {**fleet.requests, "t2": second.replace(id="t2", command="rm -r db")}},
        "question": {"requests": {"t0": first, "t1": second.replace(kind="question")}},
        "allowed": {"allowed_request_ids": ("t1",)},
        "no project": {"checks": {key: check.replace(repository="") for key, check in fleet.checks.items()}},
    }
    fleet = fleet.replace(**changes.get(case, {}))
    asked = permissions.list_identical_requests(fleet, get_roster(fleet).find_in_terminal("shop-wt-t0"))
    assert second.id not in [request.id for _, request in asked]


@pytest.mark.parametrize("command", ["echo " + "x" * 200, "ls\nrm -r x", "ls \u200b"])
def test_command_that_the_confirmation_cannot_show_whole_is_answered_alone(command):
    fleet = make_fleet(command, command)
    assert list_identical_requests(fleet, get_roster(fleet).find_in_terminal("shop-wt-t0")) == []


def test_allowed_request_no_longer_needs_the_user():
    fleet = make_fleet("make db", "make db").replace(allowed_request_ids=("t0",))
    assert {need.agent.row.id for need in collect_attention_items(fleet, NOW)} == {"shop-wt-t1", "shop-wt-over"}
