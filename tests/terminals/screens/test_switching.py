"""Typing beside the list and in the grid: keys reach the terminal that the user chose, or nothing at all."""

import asyncio

import pytest

from sot_tui.engine.client import AnswerDialog, MarkTurnSeen
from sot_tui.screens.answers import guards
from sot_tui.screens.list.focus.terminal_focus import TerminalLeaveDestination
from sot_tui.screens.widgets import lines
from tests.support.screens.scenes import Scene, click_words, open_scene, permission_dialog, press, terminal
from tests.support.sweeps import sweep
from tests.terminals.screens.test_key_order import BRACKET, F12, Slow, burst, typed

THREE = {"api": "o", "web": "o", "zoo": "o"}


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    """No guard here may rely on the user's being quick."""
    monkeypatch.setattr(guards, "PAUSE_SECS", 0)
    monkeypatch.setattr(lines, "CLICK_GRACE_SECS", 0)


def size_of(one, name):
    screen = one.engine.viewers[name].terminal.snapshot(0.0)
    return screen.columns, screen.lines


def read_list(one):
    return [line.partition("│")[0].strip() for line in one.screen_text().split("\n")[1:-2]]


async def type_to(one, name):
    one.nav.go_to(f"row:{name}")
    await press(one, "enter")


@sweep(size=[(80, 24), (120, 40)], in_gate=[((80, 24),)])
async def test_two_keys_flip_between_the_last_two_terminals(size):
    async with open_scene(Slow(THREE), size) as one:
        await burst(one, f"\ra{F12}jj\rb{F12}-c{BRACKET}-d{F12}-e")
        assert [typed(one, name) for name in THREE] == ["ace", "", "bd"]
        assert "^] - previous" in one.screen_text()


async def test_key_returns_to_the_last_terminal_after_a_question_elsewhere():
    async with open_scene(THREE) as one:
        await burst(one, f"\r{F12}j\ra")
        one.engine.put("zoo", "? make")
        await press(one, "f9", "minus", "b")
        assert [typed(one, name) for name in THREE] == ["", "ab", ""]


async def test_click_in_the_list_clears_finished_and_the_keys_right_behind_it_go_there():
    async with open_scene(Slow({"api": "+ Done", "web": "o"})) as one:
        await type_to(one, "web")
        await burst(one, "a\x1b[<0;5;3M\x1b[<0;5;3mquit")
        await one.until(lambda: typed(one, "api") == "quit")
        assert typed(one, "web") == "a"
        assert len(one.engine.commands_of_type(MarkTurnSeen)) == 1


async def test_list_shows_a_new_need_while_the_user_types_and_a_click_goes_there():
    async with open_scene({f"a{number:02}": "o" for number in range(60)}) as one:
        await press(one, "enter")
        one.engine.put("a59", "+ Done")
        await one.until(lambda: "a59" in read_list(one)[1])
        await click_words(one, "a59")
        await press(one, "x")
        assert typed(one, "a59") == "x"


async def test_wheel_over_the_list_does_not_take_the_keys_from_the_terminal():
    async with open_scene(THREE) as one:
        await burst(one, "\ra\x1b[<65;5;3Mb")
        assert typed(one, "api") == "ab"


@sweep(
    way=["list", "previous", "grid"],
    is_reported=[True, False],
    in_gate=[("list", True), ("previous", False), ("grid", False)],
)
async def test_sentences_do_not_answer_a_dialog_that_the_user_has_switched_to(way, is_reported):
    async with open_scene(THREE) as one:
        await burst(one, f"\r{F12}j" + ("w\r" if way == "grid" else "\r"))
        if is_reported:
            one.engine.put("api", "? make")
        else:
            dialog = permission_dialog("make", size_of(one, "api")[0])
            one.engine.viewers["api"].terminal.feed(f"\n{dialog}".replace("\n", "\r\n").encode(), 0)
            one.engine.viewers["api"].change()
        await press(one)
        if way == "previous":
            await press(one, "f12", "minus")
        elif way == "grid":
            await one.pilot.click(offset=(5, 1))
        else:
            await click_words(one, " api ")
        await burst(one, "1 quick fix\r2 more")
        assert "Enter twice unlocks" in one.widget_text("#keys")
        await press(one, "enter")
        assert (typed(one, "api"), typed(one, "web"), one.engine.commands_of_type(AnswerDialog)) == ("", "", [])
        assert "keys are ignored" in one.screen_text()
        await press(one, "enter", "3")
        assert typed(one, "api") == "3"
        assert "keys are ignored" not in one.screen_text()


@pytest.mark.parametrize("is_removed", [False, True])
async def test_keys_for_an_ended_agent_are_no_commands_until_the_user_leaves(is_removed):
    async with open_scene({"api": "o", "web": "o"}) as one:
        await burst(one, f"\r{F12}j\r")
        if is_removed:
            one.engine.show(Scene({"web": "o"}).fleet)
        else:
            one.engine.put("api", "x")
        await press(one, "f12", "minus")
        await burst(one, "\r\raxynq\r")
        assert (one.app.screen, typed(one, "web")) == (one.nav, "")
        assert "keys are ignored" in one.screen_text()
        await press(one, "f12", "minus", "z")
        assert typed(one, "web") == "z"
        assert "Nothing was typed" not in one.screen_text()


async def test_grid_types_in_place():
    async with open_scene(THREE) as one:
        await burst(one, "w\rq")
        grid = one.app.screen
        await click_words(one, "web says")
        await burst(one, f"w{F12}-x{BRACKET}{BRACKET}")
        assert [typed(one, name) for name in THREE] == ["qx^]", "w", ""]
        assert one.app.screen is grid


async def test_grid_has_the_selected_agent_and_marked_ones_get_the_same_tiles_each_time():
    async with open_scene({"api": "* Busy", "web": "* Busy", "zoo": "o"}) as one:
        await press(one, "G", "w")
        assert one.app.screen.selected == "row:zoo"
        await press(one, "escape", "plus", "g", "plus", "w")
        before = one.app.screen.shown
        await press(one, "escape")
        one.engine.put("zoo", "? make")
        await press(one, "w")
        assert one.app.screen.shown == before == ["row:api", "row:zoo"]


async def test_grid_does_not_explain_the_keys_for_marked_agents():
    async with open_scene(THREE) as one:
        await press(one, "plus", "down", "plus")
        assert "2 marked: r writes to them" in one.screen_text()
        await press(one, "w", "enter")
        assert "writes to them" not in one.screen_text()


async def test_grid_of_marked_agents_keeps_an_error_on_the_status_line():
    async with open_scene(THREE) as one:
        await press(one, "plus")
        one.app.machine_state.show_error("The prompt was not sent")
        await press(one, "w")
        assert "The prompt was not sent" in one.screen_text()


async def test_zoom_from_the_grid_keeps_the_full_size_and_returns():
    async with open_scene(THREE) as one:
        await burst(one, f"w\ra{F12}Z")
        await one.app.workers.wait_for_complete()
        assert (typed(one, "api"), size_of(one, "api")) == ("a", (120, 36))
        await press(one, "f12")
        assert one.app.screen.shown == ["row:api", "row:web"]


async def test_shell_opens_beside_its_agent_and_two_keys_change_sides():
    async with open_scene(Slow(THREE)) as one:
        one.nav.terminal.enter_shell("row:zoo", TerminalLeaveDestination("row:api"))
        await burst(one, f"a{F12}-b{F12}-c{BRACKET}{BRACKET}")
        await one.until(lambda: [typed(one, name) for name in THREE] == ["b", "", "ac^]"])
        assert one.app.screen.shown == ["row:api", "row:zoo"]
        one.engine.put("zoo", "-")
        await one.until(lambda: one.app.screen is one.nav)
        assert one.lines.selected_key == "row:api"


async def test_slow_terminal_gets_its_keys_after_its_tile_has_closed():
    async with open_scene(THREE) as one:
        viewer = one.engine.viewers["api"]
        takes_keys = asyncio.Event()

        async def send_keys(pressed):
            await takes_keys.wait()
            viewer.typed += pressed

        viewer.send_keys = send_keys
        await press(one, "w", "enter", "g", "o", "f12", "escape")
        takes_keys.set()
        await one.until(lambda: typed(one, "api") == "go")


@pytest.mark.parametrize(
    ("keys", "modes"),
    [(["enter"], ""), ([], "\x1b[?1000h")],
    ids=["typing", "from the list, though it wants the mouse"],
)
async def test_double_click_copies_a_word(keys, modes):
    scene = Scene({"api": "o"})
    scene.viewers["api"] = terminal(f"{modes}see src/shop.py:12 now")
    async with open_scene(scene) as one:
        one.app.CLICK_CHAIN_TIME_THRESHOLD = 600
        await press(one, *keys)
        await one.until(lambda: "shop.py" in one.nav.pane.view.visible_text)
        await one.pilot.click(one.nav.pane.view, offset=(8, 0), times=2)
        await one.until(lambda: one.app.clipboard == "src/shop.py:12")
