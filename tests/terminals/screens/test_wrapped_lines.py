"""A word, an address or a line that the terminal wrapped is selected, copied and linked whole."""

from contextlib import asynccontextmanager

import pytest

from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.scenes import Scene, open_scene, press

PADDING = "x " * 35
"""Leaves ten columns in a row of 80."""
ADDRESS = "https://example.org/a_(b)?" + "q" * 100


@asynccontextmanager
async def typing_in(viewer):
    """Yield the dashboard and its view, which has room for the terminal's 80 columns and 24 rows, and little more."""
    scene = Scene({"api": "o"})
    scene.viewers["api"] = viewer
    async with open_scene(scene, (80, 28)) as one:
        await press(one, "enter")
        view = one.nav.pane.view
        await one.until(lambda: view.is_typing and view.visible_text and view.size.height >= 24)
        yield one, view


async def click(one, view, offset, times):
    one.app.CLICK_CHAIN_TIME_THRESHOLD = 600  # a busy machine takes longer between two clicks
    await one.pilot.click(view, offset=offset, times=times)


def list_links(one):
    """Return the text that is drawn for each link's address."""
    texts = {}
    for strip in render_screen_lines(one.app):
        for segment in strip:
            if segment.style and segment.style.link:
                texts[segment.style.link] = texts.get(segment.style.link, "") + segment.text
    return texts


@pytest.mark.parametrize(
    "word", [ADDRESS, "a漢字漢字漢字漢字", "किताबोंकीदुकानेंहिन्दीमें" * 2], ids=["address", "wide", "hindi"]
)
@pytest.mark.parametrize("offset", [(72, 0), (1, 1)])
async def test_double_click_on_any_part_of_a_word_copies_all_of_it(word, offset):
    async with typing_in(FakeViewer(f"{PADDING}{word} next".encode(), steady=True)) as (one, view):
        await click(one, view, offset, 2)
        await one.until(lambda: one.app.clipboard)
        assert one.app.clipboard == word


@pytest.mark.parametrize(
    ("link", "copied"),
    [("https://example.org/a/b", "https://example.org/a/b"), ("https://example.org/a/b/hidden", "a/b")],
)
async def test_double_click_joins_an_address_that_its_program_broke_only_if_it_spells_its_link(link, copied):
    start = f"\x1b]8;;{link}\x1b\\"
    end = "\x1b]8;;\x1b\\"
    output = f"See {start}https://example.org/{end}\r\n  {start}a/b{end} now"
    async with typing_in(FakeViewer(output.encode(), steady=True)) as (one, view):
        await click(one, view, (3, 1), 2)
        await one.until(lambda: one.app.clipboard)
        assert one.app.clipboard == copied


async def test_triple_click_copies_the_line_as_it_was_written():
    line = f"  {PADDING}{ADDRESS} next"
    async with typing_in(FakeViewer(f"first\r\n{line}\r\nlast".encode(), steady=True)) as (one, view):
        await click(one, view, (5, 2), 3)
        await one.until(lambda: one.app.clipboard == line)


async def test_word_that_begins_above_the_screen_is_copied_whole():
    viewer = FakeViewer(f"{PADDING}{ADDRESS}".encode() + b"\r\nmore" * 22, steady=True)
    async with typing_in(viewer) as (one, view):
        assert "https" not in view.visible_text
        await click(one, view, (3, 0), 2)
        await one.until(lambda: one.app.clipboard)
        assert one.app.clipboard == ADDRESS
        assert view.selected_text == ADDRESS


async def test_word_that_ends_below_the_view_is_copied_whole_and_its_start_is_no_link():
    word = "https://example.org/" + "q" * 2050
    async with typing_in(FakeViewer(word.encode() + b"\r\nmore" * 40, steady=True)) as (one, view):
        view.action_first()
        await one.until(lambda: view.visible_text.startswith("https"))
        assert list_links(one) == {}
        await click(one, view, (3, 0), 2)
        await one.until(lambda: one.app.clipboard)
        assert one.app.clipboard == word


@pytest.mark.parametrize(
    ("output", "links"),
    [
        (f"{PADDING}({ADDRESS}). next", {ADDRESS: ADDRESS}),
        (f"漢{PADDING}https://example.org/a_(b), next", {"https://example.org/a_(b)": "https://example.org/a_(b)"}),
        (f"https://example.org/short {PADDING}", {}),
        (f"{PADDING}https://github.com@example.org/", {}),
        (f"{PADDING}\x1b]8;;https://example.org/own\x07{ADDRESS}\x1b]8;;\x07", {"https://example.org/own": ADDRESS}),
    ],
    ids=["in-brackets", "own-brackets", "not-wrapped", "misleading", "own-link"],
)
async def test_each_row_of_a_wrapped_address_links_to_all_of_it(output, links):
    async with typing_in(FakeViewer(output.encode(), steady=True)) as (one, view):
        await one.until(lambda: "https" in view.visible_text)
        await press(one)
        assert list_links(one) == links


async def test_link_follows_a_change_in_another_row():
    viewer = FakeViewer(f"{PADDING}{ADDRESS}".encode(), steady=True)
    async with typing_in(viewer) as (one, _):
        await one.until(lambda: list_links(one) == {ADDRESS: ADDRESS})
        viewer.terminal.feed(b"more", 0.0)
        viewer.change()
        await one.until(lambda: list_links(one) == {f"{ADDRESS}more": f"{ADDRESS}more"})
