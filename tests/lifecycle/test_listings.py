"""The commands that print text say the same of a task as its phase and as each other."""

import json

import pytest

from sot_tui.agents.report import DONE
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values.states import State
from sot_tui.git import gh
from tests.lifecycle.test_waits import ENTRY, make_night
from tests.planned.stand_ins import AGENT, FAILS, ROW
from tests.support.in_process_commands import run
from tests.worktrees.conftest import shop
from tests.worktrees.linked import tree

__all__ = ["run", "shop", "tree"]


def show(run, monkeypatch, fleet, **entry):
    run.book({"tax": run.entry(**entry)})
    monkeypatch.setattr(scan, "scan_fleet", lambda *_, **__: fleet)


def test_list_gives_a_tasks_phase_on_a_line_of_its_own_and_keeps_the_protocols_state(run, monkeypatch):
    show(
        run,
        monkeypatch,
        make_night(state=DONE, check=FAILS, registry_entries={"tax": ENTRY.replace(state=State.DONE, is_done=True)}),
    )
    lines = run("list")[1].splitlines()
    assert lines[2].startswith("    [done]")
    assert lines[4] == "    task: needs you, because it failed its check"


@pytest.mark.parametrize(("age", "liveness", "note"), [(0, "live", "finished"), (3600, "stale", "offline")])
def test_finished_task_is_live_in_both_listings_or_in_neither(run, tree, monkeypatch, age, liveness, note):
    fleet = make_night()
    resting = fleet.rows[ROW].replace(phase="stopped", last_session=fleet.sessions[AGENT])
    show(run, monkeypatch, fleet.replace(rows={ROW: resting}), age=age, root=tree.path)
    monkeypatch.setattr(gh, "is_gh_installed", lambda: False)
    monkeypatch.chdir(tree.main)
    assert liveness in run("list")[1].splitlines()[1].split()
    assert f"agent @tax ({note})" in run("worktree-status")[1]
    (listed,) = json.loads(run("worktree-status", "--json")[1])["worktrees"]
    assert listed["live"] == (["tax"] if liveness == "live" else [])
    assert "is running there" not in (listed["stays"] or "")
