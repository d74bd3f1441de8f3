"""Which tasks wait behind a permission, and which requests count as identical."""

import pytest

from sot_tui.base.git.check import CheckState
from sot_tui.fleet.planned.permissions import explain_permission_hold, list_identical_requests
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import collect_attention_items
from sot_tui.fleet.values import PendingAgentRequest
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
    requests[-1] = requests[-1]._replace(**last)
    over = fleet.checks["row:shop-wt-over"]._replace(finished_at=finished)
    checks = dict.fromkeys(fleet.checks, over._replace(state=CheckState.AFTER_TURN, finished_at=0.0))
    rows = {key: row._replace(report=row.report._replace(state="")) for key, row in fleet.rows.items()}
    return fleet._replace(
        requests={one.id: one for one in requests}, checks=checks | {"row:shop-wt-over": over}, rows=rows
    )


@pytest.mark.parametrize(
    ("commands", "finished", "text", "is_held"),
    [
        (["make db"], 0, "Run make db", False),
        (["make db"] * 2, NOW, "Run make db", True),
        (["make db"] * 3, 0, "Fix the tax", False),
        (["a", "b", "c", "d"], 0, "Fix it", True),
        (["make db"] * 4, NOW, "Fix the tax", False),
    ],
)
def test_task_is_held_only_if_it_would_stop_the_same_way(commands, finished, text, is_held):
    fleet, task = make_fleet(*commands, finished=finished), PlannedTask("task:a", text, "", "", "", "a", "claude")
    assert bool(explain_permission_hold(fleet, task, get_roster(fleet), NOW)) is is_held


@pytest.mark.parametrize("other", [{"command": "make db; rm x"}, {"escalates": True}, {"folder": "/etc"}])
def test_request_with_another_command_right_or_folder_is_not_identical(other):
    fleet = make_fleet(*["make db"] * 3, **other)
    asked = list_identical_requests(fleet, get_roster(fleet).find_in_terminal("shop-wt-t0"))
    assert [request.id for _, request in asked] == ["t0", "t1"]


@pytest.mark.parametrize("command", ["echo " + "x" * 200, "ls\nrm -r x", "ls \u200b"])
def test_command_that_the_confirmation_cannot_show_whole_is_answered_alone(command):
    fleet = make_fleet(command, command)
    assert list_identical_requests(fleet, get_roster(fleet).find_in_terminal("shop-wt-t0")) == []


def test_allowed_request_no_longer_needs_the_user():
    fleet = make_fleet("make db", "make db")._replace(allowed=("t0",))
    assert {need.agent.row.id for need in collect_attention_items(fleet, NOW)} == {"shop-wt-t1", "shop-wt-over"}
