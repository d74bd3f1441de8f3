"""The grid's tiles show whole terminals, stay where they are, and take answers."""

import pytest

from sot_tui.engine.client import AnswerDialog
from sot_tui.screens.terminals import question
from sot_tui.screens.terminals.grid_layout import GridArea
from tests.support.screens.scenes import click_words, open_scene, press
from tests.terminals.screens.test_key_order import typed
from tests.terminals.screens.test_sizes import settle, short_waits
from tests.terminals.screens.test_switching import size_of

__all__ = ["short_waits"]

BUSY = dict.fromkeys(("api", "cli", "web", "zoo"), "* Busy")


@pytest.fixture(autouse=True)
def no_reading_time(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0)


def answers(one):
    return [(command.row, command.key) for command in one.engine.commands_of_type(AnswerDialog)]


@pytest.mark.parametrize(
    ("window", "marked", "tiles", "columns"),
    [
        ((80, 24), 0, 2, 1),
        ((80, 24), 5, 2, 1),
        ((120, 40), 0, 2, 2),
        ((120, 40), 4, 4, 2),
        ((120, 47), 0, 4, 2),
        ((200, 40), 0, 3, 3),
        ((200, 60), 0, 6, 3),
        ((200, 70), 0, 9, 3),
    ],
    ids=str,
)
def test_grid_has_as_many_tiles_as_show_a_whole_terminal(window, marked, tiles, columns):
    area = GridArea(window[0], window[1] - 3)
    assert (area.count_tiles(marked), area.count_columns(tiles)) == (tiles, columns)


async def test_terminals_take_their_tiles_sizes_and_neither_typing_nor_a_new_need_changes_that():
    async with open_scene({"api": "* Busy", "web": "* Busy", "zoo": "o"}, (200, 60)) as one:
        await press(one, "w")
        await one.until(lambda: size_of(one, "api") == size_of(one, "web") == (98, 55))
        await settle(one, "enter")
        await settle(one, "f12")
        one.engine.put("zoo", "? make")
        await settle(one)
        assert one.app.screen.shown == ["row:api", "row:web"]
        assert one.engine.viewers["web"].resizes == [(98, 55)]


async def test_low_tile_crops_its_terminal_also_while_the_user_types_there():
    async with open_scene(BUSY, (80, 24)) as one:
        await press(one, "w")
        await one.until(lambda: size_of(one, "cli") == (78, 20))
        one.engine.viewers["api"].terminal.feed(b"\r\nmore" * 30, 0)
        one.engine.viewers["api"].change()
        await settle(one, "enter")
        assert "typing · cropped" in one.screen_text()
        assert size_of(one, "api") == (78, 20)


async def test_grid_says_that_idle_agents_have_no_tile():
    async with open_scene({"api": "o", "cli": "o", "web": "o"}) as one:
        await press(one, "w")
        await one.until(lambda: "2 of 3 agents are shown. To choose the tiles" in one.screen_text())


async def test_grid_keeps_its_tiles_between_visits_and_names_who_has_none():
    async with open_scene(BUSY) as one:
        await press(one, "G", "w")
        before = one.app.screen.shown
        assert before == ["row:api", "row:zoo"]
        assert "No room for Claude Code in cli, Claude Code in web" in one.screen_text()
        await press(one, "escape")
        one.engine.put("api", "o")
        one.engine.put("web", "? make")
        await press(one, "g", "w")
        assert one.app.screen.shown == before


async def test_digit_answers_only_the_selected_tile_and_space_goes_there():
    async with open_scene({"api": "* Busy", "web": "* Busy"}) as one:
        await press(one, "w")
        grid = one.app.screen
        one.engine.put("web", "? make")
        await press(one, "1")
        assert "is not asking anything" in one.screen_text()
        await press(one, "space")
        await one.until(lambda: "1 2 3 answer" in one.screen_text())
        await press(one, "1")
        await one.until(lambda: answers(one) == [("web", "1")])
        assert one.app.screen is grid


async def test_digit_shows_a_request_that_its_tile_cuts_off_and_approves_nothing():
    command = "\n   ".join(f"make step{number}" for number in range(8))
    async with open_scene({"api": f"? {command}", "web": "* Busy"}, (80, 24)) as one:
        await press(one, "w")
        grid = one.app.screen
        await one.until(lambda: "show question" in one.screen_text())
        await press(one, "1")
        await one.until(lambda: one.app.screen is not grid)
        assert not answers(one)


async def test_click_on_an_answer_in_another_tile_answers_nothing():
    async with open_scene({"api": "? make", "web": f"? make {'x' * 60}"}) as one:
        await press(one, "w")
        await one.until(lambda: "1 2 3 answer" in one.screen_text() and " 1  Yes" in one.screen_text())
        await click_words(one, "1  Yes")
        await settle(one)
        assert (answers(one), one.app.screen.selected) == ([], "row:web")


async def test_jump_from_a_tile_selects_the_asking_one_and_one_key_returns():
    async with open_scene({"api": "* Busy", "web": "* Busy"}) as one:
        await press(one, "w", "enter", "a")
        grid = one.app.screen
        one.engine.put("web", "? make")
        await press(one, "f9")
        await one.until(lambda: "1 2 3 answer" in one.screen_text())
        await press(one, "1")
        await one.until(lambda: answers(one))
        await press(one, "minus", "b")
        assert (one.app.screen, typed(one, "api")) == (grid, "ab")


@pytest.mark.stress
async def test_one_key_returns_to_the_tile_after_a_jump_to_the_list():
    async with open_scene(BUSY) as one:
        await press(one, "w", "enter", "a")
        one.engine.put("zoo", "? make")
        await press(one, "f9")
        assert one.app.screen is one.nav
        await press(one, "minus", "b")
        await one.until(lambda: typed(one, "api") == "ab")
        assert one.app.screen.shown == ["row:api", "row:cli"]
