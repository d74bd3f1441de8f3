"""Keys reach the agent that the user chose, and nothing moves under the cursor or the pointer."""

from types import SimpleNamespace

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import KeyPress, MarkTurnSeen
from sot_tui.fleet.values.states import State
from sot_tui.screens.base_screen import OPENING
from sot_tui.screens.list import pane_actions, replying
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock, ignore, make_read_only
from tests.support.screens.night import Night

__all__ = ["clock"]

pytestmark = pytest.mark.guard


KEY = KeyPress("x")
LEAVE = KeyPress("f12")
IN_TMUX = Session("claude", "s", pane="%1", tmux_socket="/nonexistent/tmux")


@pytest.fixture
def window():
    return Window({"api": "* Working", "web": "* Working", "zoo": "o"}, "api")


def press(window, key, at):
    """Return whether the key was kept from the list."""
    window.state.dashboard.typed_at = at
    return window.router.route_key(key)


def remove(window, name):
    fleet = window.scene.fleet
    rows = {key: row for key, row in fleet.rows.items() if key != name}
    change(
        window.scene,
        rows=rows,
        registry_entries={key: one for key, one in fleet.registry_entries.items() if key != f"{name}-box"},
    )
    window.refresh()


@pytest.mark.parametrize(
    "prepare",
    [
        lambda w: make_read_only(w.scene),
        lambda w: w.scene.put("api", "-"),
        lambda w: setattr(w.state, "outage", OUTAGE),
    ],
)
async def test_terminal_that_takes_no_input_is_only_read(window, prepare):
    prepare(window)
    window.focus.enter_terminal()
    press(window, KEY, 1000)
    window.focus.sync_focus_with_terminal_pane()
    assert not window.typed


async def test_typing_for_a_vanished_agent_reaches_neither_its_neighbour_nor_the_list(window):
    window.focus.enter_terminal()
    press(window, KEY, 999)
    remove(window, "api")
    window.focus.sync_focus_with_terminal_pane()
    assert [press(window, KEY, at) for at in (1000.5, 1001, 1003)] == [True, True, False]
    assert window.typed == [KEY]


@pytest.mark.parametrize(("pause", "is_gone", "typed"), [(0.1, False, [LEAVE]), (9, False, []), (0.1, True, [])])
async def test_second_leave_key_is_not_typed_if_it_comes_late_or_the_agent_is_gone(window, pause, is_gone, typed):
    window.focus.enter_terminal()
    press(window, LEAVE, 1000)
    if is_gone:
        remove(window, "api")
    press(window, LEAVE, 1000 + pause)
    assert window.typed == typed


async def test_keys_wait_or_are_dropped_until_their_terminal_or_screen_is_open(window):
    window.focus.enter_terminal()
    window.view.is_opening = True
    assert window.router.get_tasks_blocking_next_key()
    window.focus.focus_list()
    assert not press(window, KEY, 1000)
    window.screen.app.workers.append(type("Worker", (), {"group": OPENING, "is_finished": False})())
    assert press(window, KEY, 1000)
    assert "ignored" in window.message


@pytest.mark.parametrize(("is_active", "has_focus"), [(True, True), (False, True), (True, False)])
async def test_turn_that_ends_in_an_unwatched_terminal_stays_unseen(window, is_active, has_focus):
    window.focus.enter_terminal()
    window.focus.sync_focus_with_terminal_pane()
    window.screen.is_active = is_active
    window.screen.app.app_focus = has_focus
    window.scene.put("api", "+ Done")
    window.focus.sync_focus_with_terminal_pane()
    await window.screen.finish()
    assert bool(window.scene.commands_of_type(MarkTurnSeen)) == (is_active and has_focus)


async def test_grid_enters_no_other_terminal_if_the_picked_agent_is_gone(window):
    picked = window.entry("web").identity
    remove(window, "web")
    window.focus.enter_from_grid(picked, full_screen=False)
    assert not window.focus.is_typing_into_agent


async def test_no_other_terminal_is_entered_if_the_user_moves_on_while_a_resting_task_resumes():
    scene = Night([("tax", "Fix the tax", "+ Done.", "")])
    scene.put("web", "o")
    last = scene.fleet.sessions["row:shop-wt-tax"]
    change_row(scene, "shop-wt-tax", phase="ended_no_respawn", end_reason="it exited with 0", last_session=last)
    window = Window(scene, "shop-wt-tax")
    assert window.selection.selected_entry.agent.is_resting
    pane_actions.PaneActions(window.screen, window.selection, window.focus, window.pane, window.seen).action_open()
    window.focus.focus_list()
    window.select("web")
    await window.screen.finish()
    assert not window.focus.is_typing_into_agent


async def test_jump_is_not_tried_to_a_pane_that_this_terminal_cannot_reach(monkeypatch):
    terminal = SimpleNamespace(is_web=False)
    browser = SimpleNamespace(is_web=True)
    assert pane_actions.can_jump_to_tmux_pane(terminal, IN_TMUX)
    assert not pane_actions.can_jump_to_tmux_pane(browser, IN_TMUX)
    assert not pane_actions.can_jump_to_tmux_pane(terminal, IN_TMUX.replace(elsewhere=True))
    monkeypatch.setenv("TMUX", "/nonexistent/other,1,0")
    outcome = await pane_actions.jump_to_tmux_pane(terminal, "api", IN_TMUX, show_way_back=False)
    assert "To attach: tmux" in outcome.message


async def open_prompt_box(window):
    async def open_box(_draft):
        pass

    box = SimpleNamespace(forward_action_to_prompt_box=ignore, open=open_box)
    await replying.ReplyActions(window.screen, window.selection, window.focus, window.answerer, box).action_reply()


def step_down(window):
    window.selection.lines.move_by_lines(1)
    window.selection.handle_list_cursor_move()


@pytest.mark.parametrize("act", [open_prompt_box, step_down, lambda window: window.focus.enter_terminal()])
async def test_new_top_entry_does_not_take_the_cursor_once_the_user_has_acted_after_the_start(act):
    window = Window({"api": "* Working", "web": "* Working"})
    if pending := act(window):
        await pending
    chosen = window.selected
    window.scene.put("new", "? make")
    window.refresh()
    assert window.selected == chosen


async def test_cursor_stays_when_the_filter_stops_matching_the_agent_in_use(window):
    window.in_use = window.entry("api")
    window.selection.filter.text = "is:working"
    window.scene.put("api", "o")
    window.refresh()
    assert window.selected == "api"


async def test_next_agent_does_not_count_as_chosen_when_the_selected_one_disappears(window):
    window.select("web")
    assert window.selection.by_user
    remove(window, "web")
    assert not window.selection.by_user


async def test_cursor_follows_an_agent_that_gets_a_new_id(window):
    rows = {**window.scene.fleet.rows}
    rows["api2"] = rows.pop("api").replace(id="api2")
    listed = window.scene.fleet.registry_entries
    change(
        window.scene, rows=rows, registry_entries={**listed, "api-box": listed["api-box"].replace(workspace_id="api2")}
    )
    window.scene.put("new", "? make")
    window.selection.lines.set_entries(window.state.dashboard.all_agents.entries)
    assert window.selection.selected_entry_key == window.entry("api2").identity


@pytest.mark.parametrize(
    ("before", "act", "changed"),
    [
        pytest.param("* Working", lambda w: w.selection.lines._hold_rows_under_pointer(), "web", id="pointing"),
        pytest.param("* Working", lambda w: w.selection.toggle_mark(), "web", id="marking"),
        pytest.param("* Working", lambda w: w.selection.lines.move_by_lines(0), "api", id="stepping"),
        pytest.param("? make", ignore, "api", id="reading a need"),
    ],
)
async def test_entry_keeps_its_place_when_the_user_is_about_to_act(before, act, changed):
    window = Window({"api": before, "web": "* Working", "zoo": "* Working"}, "api")
    order = window.selection.lines.line_keys
    act(window)
    window.scene.put(changed, "o")
    window.refresh()
    assert window.selection.lines.line_keys == order


async def test_click_on_a_line_that_has_just_changed_does_nothing(clock, monkeypatch):
    monkeypatch.setattr(LineList, "region", SimpleNamespace(y=0, height=5))
    monkeypatch.setattr(LineList, "size", type("Size", (tuple,), {"width": 20, "height": 0})((20, 0)))
    lines = LineList(lambda *_: ())
    posted = []
    lines.set_line_keys(["a", "b"])

    def click(chain=1, button=1):
        posted.clear()
        lines.on_click(SimpleNamespace(button=button, chain=chain, y=0))
        return [(type(message), getattr(message, "key", None)) for message in posted]

    assert lines.selected_key == "a"
    lines.post_message = posted.append
    assert not click(button=3)
    assert click() == [(LineList.Clicked, "a")]
    lines.set_line_keys(["b", "a"])
    assert click() == [(LineList.Missed, None)]
    assert not click(chain=2)
    clock.now += 1
    assert click()[-1] == (LineList.Clicked, "b")


async def test_jump_does_not_enter_the_old_pane_of_an_ended_session(window):
    actions = pane_actions.PaneActions(window.screen, window.selection, window.focus, window.pane, window.seen)
    actions._jump_to_tmux_pane(window.entry("api").replace(state=State.ENDED), IN_TMUX)
    await window.screen.finish()
    assert "has ended" in window.message


async def test_entry_stays_with_its_own_address_when_another_takes_over_its_terminal(window):
    shown = window.entry("api")
    listed = window.scene.fleet.registry_entries
    joined = listed["api-box"].replace(handle="second")
    change(
        window.scene,
        registry_entries={**listed, "second": joined, "api-box": listed["api-box"].replace(workspace_id="")},
    )
    change_row(window.scene, "api", handle="second")
    assert window.state.refresh_entry(shown).agent.address == "api-box"
