"""The list ends, removes, restarts, moves and marks agents only as the user asked, and says when that failed."""

import pytest

from sot_tui.agents.report import REPORT, StatusReport
from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.base.git.status import GitStatus
from sot_tui.engine import client as commands
from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.values import PendingAgentRequest, RowSnapshot
from sot_tui.screens.dialogs.confirm import DISCARD
from sot_tui.screens.dialogs.hand_over import Target
from sot_tui.screens.list import accepted, ending, lifecycle, limits
from sot_tui.screens.list.agent_actions import AgentActions
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock, make_read_only
from tests.support.screens.fleets import NOW, agents, entry, unread_summary
from tests.support.screens.night import Night, find_folder
from tests.support.screens.scenes import Scene

__all__ = ["clock"]
pytestmark = pytest.mark.guard

FAILED = CommandOutcome.failure("it did not work")
TAX, CART = "shop-wt-tax", "shop-wt-cart"
SHELL = RowSnapshot("side", "side", "side", "/src/api", "none", "ready", beside="api")
LIMIT = StatusReport("error", "You've hit your 5-hour limit · resets 11pm (UTC)", REPORT, NOW)


def tasks(*names):
    return Night([(name, f"Fix the {name}", "+ Done.", "") for name in names])


def sent(window, kind):
    return window.scene.commands_of_type(kind)


def make_actions(window):
    return AgentActions(window.screen, window.selection, window.focus, window.availability, tuple, None)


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
        pytest.param(lambda scene: scene.queue("api", "next prompt", paused="by you"), id="queue"),
        pytest.param(lambda scene: change(scene, mail={"api-box": unread_summary(1)}), id="mail"),
        pytest.param(lambda scene: change(scene, rows={**scene.fleet.rows, "side": SHELL}), id="shell"),
        pytest.param(put_in_worktree, id="worktree"),
    ],
)
async def test_removal_when_something_could_be_lost_then_it_needs_a_confirmation(prepare):
    window = Window({"api": "-", "web": "-"})
    window.scene.viewers.clear()
    prepare(window.scene)
    assert not await end(window, "api")
    assert await end(window, "web") == ["web"]


async def test_removal_when_the_agent_runs_again_meanwhile_then_it_is_left_running():
    window = Window({"api": "x"})
    window.scene.viewers.clear()
    window.screen.while_open = lambda: window.scene.put("api", "* Working")
    assert not await end(window, "api", choice=1)
    assert "running again" in window.message


async def test_ending_when_a_marked_agent_is_out_of_reach_or_alive_elsewhere_then_it_is_skipped():
    atlas, nas = Scene({"far": "o"}), Scene({"locked": "o"})
    window = Window({"api": "o"}, atlas=atlas, nas=nas)
    window.state.machines["atlas"].outage = OUTAGE
    make_read_only(nas)
    change(window.scene, agents={**window.scene.fleet.agents, **agents({"outside": entry()})})
    assert await end(window, "api", "far", "locked", "outside", choice=2) == ["api"]
    assert not atlas.commands + nas.commands + sent(window, commands.RemoveStaleAddress)


async def test_discard_when_the_agent_cannot_be_stopped_then_its_worktree_stays():
    window = Window(tasks("tax"))
    window.scene.answers[commands.StopAgentTerminal] = FAILED
    await end(window, TAX, choice=DISCARD)
    assert not sent(window, commands.DiscardWorktree)
    del window.scene.answers[commands.StopAgentTerminal]
    await end(window, TAX, choice=DISCARD)
    assert sent(window, commands.DiscardWorktree)


async def test_discard_when_the_worktree_is_not_this_agents_alone_or_is_blocked_then_it_is_not_offered():
    scene = tasks("tax", "cart")
    scene.put("api", "o")
    put_in_worktree(scene, "/src/shop/.claude/worktrees/own")
    change(scene, rows={**scene.fleet.rows, "side": SHELL._replace(root=find_folder("tax"), beside=TAX)})
    window = Window(scene)
    for names in ([TAX], ["side"], ["api"], [TAX, CART]):
        await end(window, *names)
    scene.answers[commands.PlanDiscard] = commands.DiscardPreview(blocker="another agent works there")
    await end(window, TAX)
    assert [dialog._offers_discard for dialog in window.screen.dialogs] == [True, False, False, False, False]


async def test_run_again_when_it_is_a_command_then_only_after_a_confirmation():
    window = Window({"api": "-"})
    window.scene.make_peers("api")
    for choice in (0, 1):
        window.screen.choices = [choice]
        await lifecycle.restart_ended_agent(window.screen, window.entry("api"), tuple)
        assert len(sent(window, commands.ResumeRow)) == choice


async def test_run_again_when_its_command_is_unknown_then_nothing_starts():
    window = Window({"api": "-"})
    window.scene.answers[commands.GetResumeCommand] = commands.ResumeCommandLine("", fault="its folder is gone")
    await lifecycle.restart_ended_agent(window.screen, window.entry("api"), tuple)
    assert not sent(window, commands.ResumeRow)
    assert "its folder is gone" in window.message


async def test_shell_when_it_does_not_open_then_keys_typed_for_it_do_not_act_on_the_list(clock):
    window = Window({"api": "o"}, "api")
    window.scene.answers[commands.OpenShell] = commands.StartRowResult(good=False, sentence="no shell")
    await lifecycle.open_shell(window.state, window.selection, window.focus, (80, 24))
    window.state.typed_at = clock.now
    assert window.router.route_key(commands.KeyPress("x"))


def stop_at_limit(*names):
    window = Window(dict.fromkeys(names, "o"))
    for name in names:
        change_row(window.scene, name, report=LIMIT)
    return window


async def test_continue_when_its_question_is_cancelled_then_no_agent_is_prompted():
    interrupted, limited = Window({"api": "-"}), stop_at_limit("api")
    interrupted.scene.interrupt("api")
    for window in (interrupted, limited):
        await limits.continue_stopped_agents(window.screen, None, "")
        assert window.screen.dialogs
        assert not window.scene.commands
    limited.screen.choices, limited.scene.answers[commands.ContinueStoppedAgents] = [1, 0], FAILED
    await limits.continue_stopped_agents(limited.screen, None, "")
    assert limited.scene.commands == [commands.ContinueStoppedAgents(at_reset=True)]


@pytest.mark.parametrize(
    ("moves_all", "good", "moved"), [(True, True, ["a", "c"]), (False, True, ["a"]), (True, False, ["a"])]
)
async def test_account_change_when_others_share_the_limit_then_only_those_still_stopped_move(moves_all, good, moved):
    window = stop_at_limit("a", "b", "c")

    async def change_account(_command):
        window.scene.put("b", "* Going on")
        return CommandOutcome(good)

    window.scene.answers[commands.ChangeAccount] = change_account
    window.screen.choices = [Target("work", "", "work", moves_all)]
    await limits.change_agent_account(window.screen, window.entry("a"), window.entry("a").identity)
    await window.screen.finish()
    assert [command.row for command in sent(window, commands.ChangeAccount)] == moved


async def test_allow_all_when_cancelled_then_nothing_is_allowed():
    scene = tasks("tax", "cart")
    request = PendingAgentRequest("", "", "hook", NOW, "permission", "Run", (), ("Yes", "No"), command="make")
    change(scene, requests={name: request._replace(id=name, session=name) for name in ("tax", "cart")})
    window = Window(scene, TAX)
    for choice in (0, 1):
        window.screen.choices = [choice]
        make_actions(window).action_allow_all()
        await window.screen.finish()
        assert len(sent(window, commands.AllowRequests)) == choice


async def test_away_when_a_machine_does_not_take_it_then_that_machine_is_named():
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
async def test_looking_when_the_result_is_not_final_or_not_ours_to_clear_then_it_stays_unseen(prepare, marks):
    window = Window({"api": "+ Done"})
    prepare(window)
    window.seen.mark_seen(window.entry("api"), explicit=False)
    await window.screen.finish()
    assert len(sent(window, commands.MarkTurnSeen)) == marks


async def test_mark_seen_when_it_fails_then_the_failure_is_shown():
    window = Window({"api": "+ Done"})
    window.scene.answers[commands.MarkTurnSeen] = FAILED
    window.seen.mark_seen(window.entry("api"))
    await window.screen.finish()
    assert window.message == FAILED.sentence


def edit_work(window, version):
    folder = find_folder("tax")
    change(window.scene, git={folder: window.scene.fleet.git[folder]._replace(version=version)})


async def test_accepted_work_when_it_changes_then_it_is_not_merged_unless_that_was_a_resolution():
    window = Window(tasks("tax"), TAX)
    window.selection.toggle_mark()
    accepted.keep_through_resolution(window.state, window.entry(TAX))
    edit_work(window, "resolved")
    window.refresh()
    assert window.selection.entries_to_merge
    edit_work(window, "unseen")
    assert not accepted.list_accepted(window.state)
    window.refresh()
    accepted.keep_through_resolution(window.state, window.entry(TAX))
    assert not window.selection.entries_to_merge


async def test_accepting_when_another_machine_is_not_listed_then_its_accepted_work_stays_accepted():
    window = Window(tasks("tax"), TAX, atlas=tasks("cart"))
    remote = window.entry(CART).identity
    window.state.update_agent_marks(remote, accepted="cart")
    window.state.remove_machine("atlas")
    window.selection.toggle_mark()
    window.state.add_machine("atlas", tasks("cart"))
    assert len(accepted.list_accepted(window.state)) == 2


@pytest.mark.parametrize(
    ("selected", "action", "reason"),
    [
        ("far", "reply", "Nothing was sent"),
        ("api", "run_again", "is still running"),
        ("other", "shell", "no folder on this machine"),
        ("a; reboot", "copy", "not a valid address"),
        ("api", "shell", ""),
    ],
)
async def test_action_when_it_does_not_fit_the_selected_agent_then_it_says_why(selected, action, reason):
    scene = Scene({"api": "o"})
    change(scene, agents={**scene.fleet.agents, **agents({"other": entry("nas", root="/src"), "a; reboot": entry()})})
    window = Window(scene, selected, atlas=Scene({"far": "o"}))
    window.state.machines["atlas"].outage = OUTAGE
    explanation = window.availability.explain_why_action_unavailable(action)
    assert reason in explanation if reason else not explanation


async def test_reply_when_a_marked_terminal_cannot_be_written_to_then_nobody_is_left_out_silently():
    window = Window({"api": "o"}, "api")
    change(window.scene, rows={**window.scene.fleet.rows, "side": SHELL})
    window.state.marked |= {window.entry("api").identity, window.entry("side").identity}
    assert "cannot get messages" in window.availability.explain_why_action_unavailable("reply")


async def test_actions_when_the_machine_is_offline_then_each_that_would_reach_it_is_refused():
    window = Window({}, "far", atlas=Scene({"far": "? make"}))
    window.state.machines["atlas"].outage = OUTAGE
    for action in ("answer", "allow_all", "end", "merge", "interrupt", "type", "new_agent", "account", "broadcast"):
        assert "Nothing was sent" in window.availability.explain_why_action_unavailable(action), action
