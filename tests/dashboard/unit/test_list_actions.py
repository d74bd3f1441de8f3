"""The list restarts, moves, marks and accepts only as the user asked, and says when that failed."""

import pytest

from sot_tui.agents.occupant import name_working_agent
from sot_tui.agents.report import IDLE, REPORT, SETTING_UP, StatusReport
from sot_tui.engine import client as commands
from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.occupants import list_agent_folders_and_activity
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.screens.dialogs.hand_over import Target
from sot_tui.screens.list import accepted, lifecycle, limits
from sot_tui.screens.list.agent_actions import AgentActions
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock, make_read_only, sent, tasks
from tests.support.screens.fleets import NOW
from tests.support.screens.night import find_folder
from tests.support.screens.scenes import Scene

__all__ = ["clock"]

pytestmark = pytest.mark.guard


FAILED = CommandOutcome.failure("it did not work")
TAX = "shop-wt-tax"
CART = "shop-wt-cart"
LIMIT = StatusReport("error", "You've hit your 5-hour limit · resets 11pm (UTC)", REPORT, NOW)


def make_actions(window):
    return AgentActions(window.screen, window.selection, window.focus, window.availability, tuple, None)


async def test_command_is_run_again_only_after_a_confirmation():
    window = Window({"api": "-"})
    window.scene.make_peers("api")
    for choice in (0, 1):
        window.screen.choices = [choice]
        await lifecycle.restart_ended_agent(window.screen, window.entry("api"), tuple)
        assert len(sent(window, commands.ResumeRow)) == choice


async def test_agent_that_would_lack_a_variable_is_run_again_only_after_a_confirmation():
    window = Window({"api": "-"})
    window.scene.answers[commands.GetResumeCommand] = commands.ResumeCommandLine("claude", obstacle="it had KEY")
    for choice in (0, 1):
        window.screen.choices = [choice]
        await lifecycle.restart_ended_agent(window.screen, window.entry("api"), tuple)
        assert [command.accepted for command in sent(window, commands.ResumeRow)] == ["it had KEY"] * choice


@pytest.mark.parametrize(("action", "advice"), [("reply", "Press a to run it again"), ("switch_view", "Press h")])
async def test_key_that_a_held_agent_refuses_names_one_that_works(action, advice):
    window = Window({"api": "-"}, "api")
    change_row(window.scene, "api", phase="terminal", is_agent=True, is_held=True, start_error="held: it had KEY")
    window.refresh()
    assert advice in window.availability.explain_why_action_unavailable(action)


async def test_run_again_starts_nothing_if_the_command_is_unknown():
    window = Window({"api": "-"})
    window.scene.answers[commands.GetResumeCommand] = commands.ResumeCommandLine("", error="its folder is gone")
    await lifecycle.restart_ended_agent(window.screen, window.entry("api"), tuple)
    assert not sent(window, commands.ResumeRow)
    assert "its folder is gone" in window.message


async def test_keys_typed_for_a_shell_that_fails_to_open_do_not_act_on_the_list(clock):
    window = Window({"api": "o"}, "api")
    window.scene.answers[commands.OpenShell] = commands.StartRowResult(succeeded=False, message="no shell")
    await lifecycle.open_shell(window.state.dashboard, window.entry("api"), window.focus, (80, 24))
    window.state.dashboard.typed_at = clock.now
    assert window.router.route_key(commands.KeyPress("x"))


def stop_at_limit(*names):
    window = Window(dict.fromkeys(names, "o"))
    for name in names:
        change_row(window.scene, name, report=LIMIT)
    return window


async def test_cancelled_continue_prompts_no_agent():
    interrupted = Window({"api": "-"})
    limited = stop_at_limit("api")
    interrupted.scene.interrupt("api")
    for window in (interrupted, limited):
        await limits.continue_stopped_agents(window.screen, None, "")
        assert window.screen.dialogs
        assert not window.scene.commands
    limited.screen.choices = [1, 0]
    limited.scene.answers[commands.ContinueStoppedAgents] = FAILED
    await limits.continue_stopped_agents(limited.screen, None, "")
    assert limited.scene.commands == [commands.ContinueStoppedAgents(at_reset=True)]


@pytest.mark.parametrize(
    ("moves_all", "good", "moved"), [(True, True, ["a", "c"]), (False, True, ["a"]), (True, False, ["a"])]
)
async def test_account_change_moves_only_the_agents_that_are_still_stopped_at_the_limit(moves_all, good, moved):
    window = stop_at_limit("a", "b", "c")

    async def change_account(_command):
        window.scene.put("b", "* Going on")
        return CommandOutcome(good)

    window.scene.answers[commands.ChangeAccount] = change_account
    window.screen.choices = [Target("work", "", "work", moves_all)]
    await limits.change_agent_account(window.screen, window.entry("a"), window.entry("a").identity)
    await window.screen.finish()
    assert [command.row for command in sent(window, commands.ChangeAccount)] == moved


async def test_cancelled_allow_all_allows_nothing():
    scene = tasks("tax", "cart")
    request = PendingAgentRequest("", "", "hook", NOW, "permission", "Run", (), ("Yes", "No"), command="make")
    change(scene, requests={name: request.replace(id=name, session=name) for name in ("tax", "cart")})
    window = Window(scene, TAX)
    for choice in (0, 1):
        window.screen.choices = [choice]
        make_actions(window).action_allow_all()
        await window.screen.finish()
        assert len(sent(window, commands.AllowRequests)) == choice


async def test_machine_that_does_not_accept_away_mode_is_named():
    atlas = Scene({})
    atlas.answers[commands.SetAwayMode] = FAILED
    window = Window({}, atlas=atlas)
    make_actions(window).action_away()
    await window.screen.finish()
    assert "unchanged on atlas" in window.message


@pytest.mark.parametrize(
    ("prepare", "marks"),
    [
        (lambda _: None, 1),
        (lambda w: change(w.scene, checks={"row:api": WorkCheck(CheckState.CHECKING)}), 0),
        (lambda w: setattr(w.state, "outage", OUTAGE), 0),
        (lambda w: make_read_only(w.scene), 0),
    ],
)
async def test_viewing_leaves_a_result_unseen_if_it_is_not_final_or_not_ours_to_clear(prepare, marks):
    window = Window({"api": "+ Done"})
    prepare(window)
    window.seen.mark_seen(window.entry("api"), explicit=False)
    await window.screen.finish()
    assert len(sent(window, commands.MarkTurnSeen)) == marks


async def test_failure_to_mark_as_seen_is_shown():
    window = Window({"api": "+ Done"})
    window.scene.answers[commands.MarkTurnSeen] = FAILED
    window.seen.mark_seen(window.entry("api"))
    await window.screen.finish()
    assert window.message == FAILED.message


def edit_work(window, version):
    folder = find_folder("tax")
    change(window.scene, git={folder: window.scene.fleet.git[folder].replace(contents=version)})


def accept_tax(window):
    accepted.accept(window.state, window.entry(TAX), window.scene.fleet.git[find_folder("tax")])


async def test_accepted_work_is_not_merged_after_it_changes():
    window = Window(tasks("tax"), TAX)
    accept_tax(window)
    window.refresh()
    assert window.selection.entries_to_merge
    edit_work(window, "unseen")
    assert not accepted.list_accepted(window.state.dashboard)
    window.refresh()
    assert not window.selection.entries_to_merge


async def test_accepting_keeps_the_accepted_work_of_a_machine_that_is_not_listed():
    window = Window(tasks("tax"), TAX, atlas=tasks("cart"))
    remote = window.entry(CART).identity
    window.state.update_agent_marks(remote, accepted="cart")
    window.state.dashboard.remove_machine("atlas")
    accept_tax(window)
    window.state.dashboard.add_machine("atlas", tasks("cart"))
    assert len(accepted.list_accepted(window.state.dashboard)) == 2


async def test_files_of_a_running_set_up_are_not_offered_for_a_merge():
    window = Window({"api": "o"})
    change_row(window.scene, "api", report=StatusReport(IDLE, kind=SETTING_UP))
    assert "still being set up" in window.availability._why_agent_action_unavailable("merge", window.entry("api"))
    assert name_working_agent(list_agent_folders_and_activity(window.scene.fleet, NOW, {})) == "@api-box"
