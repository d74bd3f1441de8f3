"""A search in the pane covers the terminal and the conversation, and says what it has not covered."""

import asyncio

import pytest

from sot_tui.base.errors import SotError
from sot_tui.screens.conversation.values import NOT_FOUND, NOT_SEARCHED
from sot_tui.screens.terminals.search_matches import SearchedRow, SearchResults, find_matches
from tests.history.screens.conversation.logs import answer, turns
from tests.history.screens.conversation.test_view import ROW, dashboard, ours
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.scenes import press
from tests.terminals.screens.test_row import draw, entered

ALTERNATE = b"\x1b[?1049h"
SCREEN = ALTERNATE + b"a heron on the screen\r\nstatus: okapi"


@pytest.fixture
def log(tmp_path):
    path = tmp_path / "log"
    path.write_bytes(answer("Use the pelican flag") + answer("An earlier heron") + turns(40))
    return path


async def expect_state(opened, state):
    await opened.until(lambda: opened.widget_text("#row-found").strip() == state, state)


async def test_earlier_words_are_found_in_the_conversation_and_stay_in_view(log):
    async with dashboard(ours(log), "v", terminal=SCREEN) as screen:
        await screen.sees("okapi")
        await screen.pilot.press("slash", *"pelican")
        await screen.sees("Use the pelican flag")
        await expect_state(screen, "In the conversation")
        await screen.pilot.press("escape")
        assert screen.app.focused is screen.nav.pane.conversation
        await screen.pilot.press("escape")
        await screen.sees("okapi")


async def test_search_moves_between_the_screen_and_the_conversation(log):
    async with dashboard(ours(log), "v", terminal=SCREEN) as screen:
        await screen.sees("okapi")
        await screen.pilot.press("slash", *"heron")
        await expect_state(screen, "1 of 1 on this screen")
        await screen.pilot.press("up")
        await screen.sees("An earlier heron")
        await screen.pilot.press("down")
        await screen.sees("a heron on the screen")


@pytest.mark.stress
async def test_text_that_is_only_on_the_screen_is_found(log):
    async with dashboard(ours(log), "v", terminal=SCREEN) as screen:
        await screen.sees("okapi")
        await screen.pilot.press("slash", *"okapix")
        await expect_state(screen, NOT_FOUND)
        await screen.pilot.press("backspace")
        await expect_state(screen, "1 of 1 on this screen")
        await screen.pilot.press("up")
        await screen.pilot.pause()
        await expect_state(screen, "1 of 1 on this screen")
        await screen.pilot.press("x")
        await expect_state(screen, NOT_FOUND)
        await screen.pilot.press("escape")
        await screen.sees("status: okapi")
        assert screen.app.focused is screen.nav.pane.view
        assert not screen.engine.viewers[ROW.id].typed


async def test_missing_log_is_not_said_to_lack_the_word(log):
    log.unlink()
    async with dashboard(ours(log), "v", terminal=SCREEN) as screen:
        await screen.sees("okapi")
        await screen.pilot.press("slash", *"pelican")
        await expect_state(screen, NOT_SEARCHED)


@pytest.mark.parametrize(
    ("output", "state"),
    [
        (b"a heron", "No matches"),
        (ALTERNATE + b"a heron", "None on this screen"),
        (b"pelican flag" + b"\r\nline" * 2100, "None in the lines that are kept"),
        pytest.param(b"x" * 77 + b"pelican flag", "1 of 1", marks=pytest.mark.stress),
        (b"x" * 77 + b"pelican flag" + b"\r\nline" * 50, "1 of 1"),
    ],
    ids=["whole", "alternate", "dropped", "wrapped", "wrapped in the scrollback"],
)
async def test_terminal_without_a_conversation_says_what_was_searched(output, state):
    async with entered(FakeViewer(output), "v") as (opened, _):
        await press(opened, "slash", *"pelican", "space", *"flag")
        await expect_state(opened, state)


@pytest.mark.guard
def test_words_that_the_program_has_wrapped_count_as_one_match():
    screen = FakeViewer(b"the Pelican\r\n  flag").terminal.snapshot(0.0)
    rows = [SearchedRow(index, cells, wrapped=0) for index, cells in enumerate(screen.rows)]
    results = SearchResults(find_matches(rows, "pelican flag"))
    assert [match.row_index for match in results.matches] == [0, 1]
    assert results.starts == [0]


async def test_last_screen_of_an_ended_terminal_is_all_that_is_searched():
    viewer = FakeViewer(b"a heron")
    async with entered(viewer, "v") as (opened, view):
        view.show_static_screen(viewer.terminal.snapshot(0.0))
        await press(opened, "slash", "z")
        await expect_state(opened, "None on this screen")


async def test_slow_search_says_so_and_a_failed_one_covers_the_screen():
    viewer = FakeViewer(b"a heron")
    fails = asyncio.Event()

    async def read_scrollback(*_):
        await fails.wait()
        raise SotError("the terminal does not answer")

    async with entered(viewer, "v") as (opened, _):
        viewer.read_scrollback = read_scrollback
        await opened.pilot.press("slash", "z")
        await expect_state(opened, "Searching …")
        fails.set()
        await expect_state(opened, "None on this screen")


async def test_word_that_appears_after_the_search_is_found():
    viewer = FakeViewer(b"a heron")
    async with entered(viewer, "v") as (opened, _):
        await press(opened, "slash", "z")
        await expect_state(opened, "No matches")
        draw(viewer, b" and a zebra")
        await expect_state(opened, "1 of 1")
