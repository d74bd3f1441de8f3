"""What the first release stored is all there, also after a move."""

import os
import subprocess
import tomllib

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import ListFolders, LoadDrafts, ReadInbox
from sot_tui.engine.service import Engine
from tests.compat.release import OLD_MACHINE, document, run, unpack
from tests.support.polling import eventually


def steps(*whats):
    found = document("doctor")["findings"]
    return [one["step"] for one in found if one["what"] in whats and one["step"]]


def test_commands_read_all_data_of_the_first_release(released):
    agents = {one["handle"].removesuffix("-fixbox"): one for one in document("list")["agents"]}
    assert len(agents) == 10
    for name, facts in {
        "Work": ["working", "rebuilding the index", None, False],
        "Ask": ["blocked", "which branch?", "blocked", False],
        "Wait": ["waiting", "for CI", None, False],
        "Done": ["done", "the tests are green", "done", False],
        "Aside": ["blocked", "set me aside", None, True],
    }.items():
        assert [agents[name][key] for key in ("state", "summary", "needs_you", "set_aside")] == facts
    assert agents["Docs"]["expertise"] == ["files", "api pages"]
    assert agents["Ask"]["mail"]["unread"] == agents["anna"]["mail"]["waiting"] == 1
    info = document("info")
    written = tomllib.loads((released.home / ".config/sot/tui.toml").read_text())
    assert {one["key"]: one["value"] for one in info["settings"] if one["source"] == "file"} == written
    assert (info["topology"]["hub"], info["notifier"]["held"], info["notifier"]["last"]["result"]) == (
        "fixbox",
        3,
        "held back",
    )
    assert document("screen ~/made.cast")["lines"][0] == "recorded"
    (tree,) = document("worktree-status", "Repo")["worktrees"]
    assert (tree["shortname"], tree["made_here"], tree["base"]) == ("rotation", True, "main")
    unread = [line.split("] ")[-1] for line in run("sot-tui poll")[1].splitlines()]
    assert unread == ["third, not read by Work", "the build is green"]


@pytest.mark.parametrize("move", ["none", "moved", "linked"])
async def test_engine_opens_all_data_of_the_first_release(released, move):
    if move != "none":
        old = released.folder / "old home"
        unpack(old)
        released.home.rename(released.folder / "unused")
        old.rename(released.home)
        if move == "linked":
            old.symlink_to(released.home)
        assert steps("left behind") == [f"sotd moved '{old}'"]
        assert run(f"sotd moved '{old}'")[0] == 0
    assert steps("left behind") == []
    assert document("context", "Plain")["name"] == "Plain-vm"
    async with Engine(get_current_comm_home(), os.environ) as engine:
        phases = ["ended_no_respawn", "ready", "ready"]
        await eventually(lambda: sorted(row.phase for row in engine.fleet.rows.values()) == phases, "the rows")
        await eventually(lambda: engine.fleet.operator == "anna-fixbox", "the join")
        assert list(engine.fleet.snoozes) == ["Aside-fixbox"]
        drafts = {one.text for one in (await engine.run_command(LoadDrafts())).drafts}
        assert drafts == {"this one was refused", "a draft that is kept"}
        assert [one.opened for one in (await engine.run_command(ReadInbox("anna-fixbox"))).messages] == [True, False]
        assert any(one.endswith("/src/Docs") for one in (await engine.run_command(ListFolders(""))).recent)
        screen = (await engine.open_viewer("ws-over-6b2dc551")).screen
        assert "second-run" in "".join(cell[0] for row in screen.rows for cell in row)
    state = released.home / ".local/state/sot"
    assert "Gone-fixbox" in (state / "tui/events.log").read_text()
    assert len(list(state.glob("workspaces/ws-over-*/voyages/*"))) == 2


@pytest.mark.parametrize(("words", "code"), [("", 2), ("~/src", 1), ("~/gone ~/nowhere", 1), ("~/sr", 0)])
def test_moved_command_changes_nothing_if_nothing_has_moved(released, words, code):
    registry = released.home / ".sot-comm/registry.json"
    before = registry.read_bytes()
    assert run(f"sotd moved {words}")[0] == code
    assert registry.read_bytes() == before


def test_doctor_says_how_to_bring_messages_back_on_a_new_machine(released):
    released.write(".sot-comm/inbox-lock-manager", f"local {OLD_MACHINE}\n{OLD_MACHINE}\n")
    (step,) = (one["step"] for one in document("doctor")["findings"] if OLD_MACHINE in str(one))
    assert step.startswith("rm "), step
    subprocess.run(["sh", "-c", step], check=True)
    released.start()
    assert run("sot-tui send @Docs-fixbox hi")[0] == 0
