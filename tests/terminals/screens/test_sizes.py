"""A terminal has the size of its place, or is cropped. The divider moves only when the user moves it."""

import asyncio

import pytest

from sot_tui.fleet.user_marks import SCREEN
from sot_tui.screens.terminals import sizing
from tests.dashboard.unit.list_window import make_read_only
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.scenes import Scene, open_scene, press, terminal
from tests.terminals.screens.test_key_order import burst, typed
from tests.terminals.screens.test_switching import THREE, size_of

LONG_LINE = f"{'word ' * 20}port 18771"


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    monkeypatch.setattr(sizing, "SETTLE_SECS", 0.05)
    monkeypatch.setattr(sizing, "PASSING_SECS", 0)
    monkeypatch.setattr(FakeViewer, "is_used_elsewhere", False)


async def settle(one, *keys):
    """Press keys, and leave time for a resize that they may cause."""
    await press(one, *keys)
    await asyncio.sleep(0.2)
    await press(one)


def wide_scene(text):
    scene = Scene({"api": "o", "web": "o"})
    scene.viewers["api"] = terminal(text, (120, 36))
    return scene


@pytest.mark.parametrize(
    ("window", "size"),
    [
        ((80, 24), (80, 20)),
        pytest.param((120, 24), (80, 20), marks=pytest.mark.stress),
        pytest.param((120, 40), (80, 36), marks=pytest.mark.stress),
        pytest.param((160, 45), (100, 41), marks=pytest.mark.stress),
        ((200, 60), (120, 50)),
    ],
    ids=str,
)
async def test_watched_terminal_takes_its_size_once_and_nothing_else_resizes_it(window, size):
    async with open_scene(THREE, window) as one:
        await one.until(lambda: size_of(one, "api") == size)
        await settle(one, "enter")
        assert one.nav.pane.view.size == size
        await settle(one, "f12")
        assert one.nav.pane.view.size.width == size[0]
        await settle(one, "r")
        await settle(one, "escape", "slash")
        await settle(one, "escape")
        one.engine.put("zoo", "? make")
        one.engine.put("api", "? make")
        await settle(one)
        assert one.engine.viewers["api"].resizes == [size]


async def test_tall_narrow_window_changes_only_the_height_for_typing():
    async with open_scene(THREE, (100, 50)) as one:
        await one.until(lambda: size_of(one, "api") == one.nav.pane.view.size == (100, 26))
        await press(one, "enter")
        await one.until(lambda: size_of(one, "api") == (100, 46))


async def test_passing_by_in_the_list_resizes_nothing(monkeypatch):
    monkeypatch.setattr(sizing, "PASSING_SECS", 60)
    async with open_scene(THREE) as one:
        await settle(one, "j")
        await settle(one, "j")
        assert [viewer.resizes for viewer in map(one.engine.viewers.get, THREE)] == [[], [], []]


async def test_watching_keeps_the_least_size_and_typing_takes_the_real_one():
    async with open_scene(THREE, (70, 16)) as one:
        await one.until(lambda: size_of(one, "api") == (70, 20))
        await settle(one, "enter")
        await settle(one, "f12")
        assert one.engine.viewers["api"].resizes == [(70, 20), (70, 12)]


async def test_terminal_with_an_open_dialog_keeps_its_size_until_that_is_answered():
    async with open_scene({"api": "? make"}) as one:
        await settle(one)
        assert size_of(one, "api") == (80, 24)
        one.engine.put("api", "* Going on")
        await one.until(lambda: size_of(one, "api") == (80, 36))


async def test_window_asks_again_after_a_key_and_tells_how_old_that_is():
    scene = Scene(THREE)
    viewer = scene.viewers["api"]
    viewer.is_used_elsewhere = True
    async with open_scene(scene) as one:
        await settle(one)
        assert viewer.asked_by_watcher == [(80, 36, None)]
        viewer.is_used_elsewhere = False
        await press(one, "escape")
        await one.until(lambda: size_of(one, "api") == (80, 36))
        assert viewer.asked_by_watcher[-1][2] > 0


@pytest.mark.parametrize("keys", ["", "v", "w"])
async def test_read_only_window_crops_a_wide_terminal_and_says_so(keys):
    scene = wide_scene(f"{LONG_LINE}\n  second line")
    make_read_only(scene)
    async with open_scene(scene) as one:
        await settle(one, *keys)
        await one.until(lambda: "cropped" in one.screen_text())
        rows = one.screen_text().split("\n")
        assert "second line" in rows[next(at for at, row in enumerate(rows) if "word word" in row) + 1]
        assert "18771" not in one.screen_text()
        assert not scene.viewers["api"].asked_by_watcher


async def test_arrows_pan_a_cropped_terminal_and_then_go_back_to_the_list():
    scene = wide_scene(LONG_LINE)
    make_read_only(scene)
    async with open_scene(scene) as one:
        await press(one, "right", "right", "right")
        assert "port 18771" in one.screen_text()
        await press(one, "left")
        assert "18771" not in one.screen_text()
        assert not one.nav.list_has_focus()
        await press(one, "left")
        assert one.nav.list_has_focus()


async def test_search_and_copy_reach_what_is_cropped():
    scene = wide_scene(LONG_LINE)
    make_read_only(scene)
    async with open_scene(scene) as one:
        view = one.nav.pane.view
        await press(one, "v")
        await view.search("18771")
        assert view.visible_text.endswith("port 18771")
        assert view.unwrapped_text == LONG_LINE


@pytest.mark.parametrize(("gap", "blank_rows"), [(2, 2), (25, 3)])
async def test_low_pane_shortens_a_wide_gap_and_leaves_other_blank_lines(gap, blank_rows):
    scene = Scene({"api": "o"})
    scene.viewers["api"] = terminal("older\n" * (25 - gap) + "top\n" + "\n" * gap + "box\n" * 14 + "end", (80, 41))
    make_read_only(scene)
    async with open_scene(scene, (120, 24)) as one:
        await one.until(lambda: "top\n" + "\n" * blank_rows + "box" in one.nav.pane.view.visible_text)


async def test_keys_move_the_divider_within_limits_and_it_is_remembered():
    async with open_scene(THREE) as one:
        await press(one, "greater_than_sign")
        await one.until(lambda: size_of(one, "api") == (76, 36))
        assert one.app.dashboard.marks.get_saved_preference("list_width") == "42"
        await press(one, *["greater_than_sign"] * 6)
        await one.until(lambda: size_of(one, "api") == (58, 36))
        assert "goes no further" in one.screen_text()
        await press(one, *["less_than_sign"] * 10)
        await one.until(lambda: one.lines.size.width == 26)


@pytest.mark.parametrize(("saved", "width"), [("50", 50), ("150", 60), ("wide", 38), ("9" * 5000, 38)], ids=range(4))
async def test_saved_divider_is_used_as_far_as_the_window_allows(saved, width):
    async with open_scene(THREE) as one:
        one.app.dashboard.store_marks(SCREEN, {"list_width": saved})
        await settle(one)
        assert one.lines.size.width == width


async def test_divider_is_dragged_while_the_user_goes_on_typing():
    async with open_scene(THREE) as one:
        await press(one, "enter")
        for report in ("0;39;9M", "32;45;9M", "32;49;9M", "0;49;9m"):
            await burst(one, f"\x1b[<{report}")
        await press(one, "a")
        await one.until(lambda: size_of(one, "api") == (70, 36))
        assert (one.lines.size.width, typed(one, "api")) == (48, "a")
