"""Ending, removing and discarding agents from the list."""

import pytest

from sot_tui.engine import client as commands
from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.git.status import GitStatus
from sot_tui.screens.dialogs.confirm import DISCARD
from sot_tui.screens.list import ending
from tests.dashboard.unit.list_window import OUTAGE, Window, change, clock, make_read_only, sent, tasks
from tests.support.screens.fleets import NOW, agents, entry, unread_summary
from tests.support.screens.night import find_folder
from tests.support.screens.scenes import Scene

__all__ = ["clock"]

pytestmark = pytest.mark.guard


FAILED = CommandOutcome.failure("it did not work")
TAX = "shop-wt-tax"
CART = "shop-wt-cart"
SHELL = RowSnapshot("side", "side", "side", "/src/api", "none", "ready", beside="api")


async def end(window, *names, choice=0):
    window.screen.choices = [choice]
    entries = [window.entry(name) for name in names]
    await ending.end_agents(window.screen, entries, window.availability.explain_why_agent_cannot_be_ended)
    return [command.row for command in sent(window, commands.StopAgentTerminal)]


def put_in_worktree(scene, folder="/src/worktrees/shop-wt-tax"):
    change(scene, git={**scene.fleet.git, "/src/api": GitStatus(NOW, folder, "/src/shop/.git")})


@pytest.mark.parametrize(
    "prepare",
    [
        pytest.param(lambda scene: scene.put("api", "o"), id="running"),
        pytest.param(lambda scene: scene.put("api", "x"), id="crashed"),
        pytest.param(lambda scene: scene.queue("api", "next prompt", pause_reason="by you"), id="queue"),
        pytest.param(lambda scene: change(scene, mail={"api-box": unread_summary(1)}), id="mail"),
        pytest.param(lambda scene: change(scene, rows={**scene.fleet.rows, "side": SHELL}), id="shell"),
        pytest.param(put_in_worktree, id="worktree"),
    ],
)
async def test_removal_needs_a_confirmation_if_something_could_be_lost(prepare):
    window = Window({"api": "-", "web": "-"})
    window.scene.viewers.clear()
    prepare(window.scene)
    assert not await end(window, "api")
    assert await end(window, "web") == ["web"]


async def test_removal_spares_an_agent_that_has_started_again_meanwhile():
    window = Window({"api": "x"})
    window.scene.viewers.clear()
    window.screen.while_open = lambda: window.scene.put("api", "* Working")
    assert not await end(window, "api", choice=1)
    assert "running again" in window.message


async def test_ending_skips_a_marked_agent_that_is_unreachable_or_alive_elsewhere():
    atlas = Scene({"far": "o"})
    nas = Scene({"locked": "o"})
    window = Window({"api": "o"}, atlas=atlas, nas=nas)
    window.state.dashboard.machines["atlas"].outage = OUTAGE
    make_read_only(nas)
    change(window.scene, registry_entries={**window.scene.fleet.registry_entries, **agents({"outside": entry()})})
    assert await end(window, "api", "far", "locked", "outside", choice=2) == ["api"]
    assert not atlas.commands + nas.commands + sent(window, commands.RemoveStaleAddress)


async def test_discard_keeps_the_worktree_if_the_agent_cannot_be_stopped():
    window = Window(tasks("tax"))
    window.scene.answers[commands.StopAgentTerminal] = FAILED
    await end(window, TAX, choice=DISCARD)
    assert not sent(window, commands.DiscardWorktree)
    del window.scene.answers[commands.StopAgentTerminal]
    await end(window, TAX, choice=DISCARD)
    assert sent(window, commands.DiscardWorktree)


async def test_discard_is_not_offered_for_a_shared_or_blocked_worktree():
    scene = tasks("tax", "cart")
    scene.put("api", "o")
    put_in_worktree(scene, "/src/shop/.claude/worktrees/own")
    change(scene, rows={**scene.fleet.rows, "side": SHELL.replace(root=find_folder("tax"), beside=TAX)})
    window = Window(scene)
    for names in ([TAX], ["side"], ["api"], [TAX, CART]):
        await end(window, *names)
    scene.answers[commands.PlanDiscard] = commands.DiscardPreview(blocker="another agent works there")
    await end(window, TAX)
    assert [dialog._offers_discard for dialog in window.screen.dialogs] == [True, False, False, False, False]


@pytest.mark.parametrize(
    ("choice", "command_by_then", "ended"),
    [
        (1, "npm run dev", [TAX]),
        (2, "npm run dev", [TAX]),
        (DISCARD, "npm run dev", [TAX, "side"]),
        (DISCARD, "vi", [TAX]),
    ],
)
async def test_only_discarding_ends_a_busy_shell_and_only_the_command_that_was_named(choice, command_by_then, ended):
    def run_in_shell(command):
        shell = SHELL.replace(root=find_folder("tax"), beside=TAX, foreground_program="x", shell_command=command)
        change(window.scene, rows={**window.scene.fleet.rows, "side": shell})

    window = Window(tasks("tax"))
    run_in_shell("npm run dev")
    assert window.entry("side").title == "npm run dev"
    window.screen.while_open = lambda: run_in_shell(command_by_then)
    assert await end(window, TAX, choice=choice) == ended
    assert ("Shell", "“npm run dev” keeps running, but Discard ends it.") in window.screen.dialogs[0]._lines
