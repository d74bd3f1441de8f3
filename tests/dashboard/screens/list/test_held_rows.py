"""While the mouse pointer is over the list, every row keeps its entry."""

import pytest
from textual.events import AppBlur

from sot_tui.screens.list import agent_list
from tests.dashboard.screens.list.test_morning import headings_of, rows_of
from tests.support.screens.scenes import MANY_AGENTS, open_scene, press

AGENTS = {"api": "? make", "docs": "* Writing", "shop": "* Editing", "web": "o"}
SIZES = pytest.mark.parametrize("size", [(120, 40), (200, 60)], ids=["narrow", "table"])


async def point(opened):
    """Put the pointer over the list, and return the key of each row."""
    opened.nav.selection.stop_auto_selecting_top_entry()
    await opened.pilot.hover("#fleet", offset=(5, 2))
    return list(opened.lines._row_keys)


async def put(opened, name, activity):
    opened.engine.put(name, activity)
    await press(opened)
    opened.nav.refresh_on_clock_tick()


async def remove(opened, name):
    fleet = opened.engine.fleet
    rows = {key: row for key, row in fleet.rows.items() if key != name}
    entries = {key: entry for key, entry in fleet.registry_entries.items() if key != f"{name}-box"}
    opened.engine.show(fleet.replace(rows=rows, registry_entries=entries))
    await opened.until(lambda: f"row:{name}" not in opened.lines.line_keys)


@SIZES
async def test_new_need_stays_in_place_a_gone_entry_leaves_a_gap_and_a_new_one_goes_last(size, monkeypatch):
    monkeypatch.setattr(agent_list, "HOLD_SECS", 0.0)
    async with open_scene(AGENTS, size) as opened:
        before = await point(opened)
        await put(opened, "shop", "? rm -r " + "build " * 20)
        assert opened.lines._row_keys == before
        assert "◆" in opened.line_of("row:shop")
        await remove(opened, "docs")
        await put(opened, "new", "? make new")
        keys = opened.lines._row_keys
        assert keys[: len(before)] == [None if key == "row:docs" else key for key in before]
        assert keys[-1] == opened.lines.line_keys[-1] == "row:new"
        assert headings_of(rows_of(opened)) == ["Needs you", "Working", "Inactive", "Needs you"]
        await put(opened, "newer", "* Starting")
        assert opened.lines._row_keys[: len(keys)] == keys


async def test_fold_says_that_a_hidden_entry_now_needs_the_user():
    async with open_scene(MANY_AGENTS) as opened:
        before = await point(opened)
        await put(opened, "idle10", "? make")
        await put(opened, "new", "? make")
        assert opened.lines._row_keys == before
        assert rows_of(opened)[-1].strip().startswith("2 need you")
        assert rows_of(opened)[-1].strip().endswith("↓")
        await opened.pilot.click("#fleet", offset=(5, len(before) - 1))
        assert opened.lines.selected_key in opened.lines._row_keys


async def test_heading_counts_a_new_need_if_no_row_is_free():
    async with open_scene({f"busy{number:02}": "* Writing" for number in range(20)}) as opened:
        before = await point(opened)
        await put(opened, "new", "? make")
        assert opened.lines._row_keys == before
        assert headings_of(rows_of(opened)) == ["Working · 1 needs you ↓"]


@pytest.mark.parametrize(
    "how",
    [
        "leaving",
        "a key",
        pytest.param("the window's focus", marks=pytest.mark.stress),
        "time",
        pytest.param("the screen", marks=pytest.mark.stress),
    ],
)
async def test_lines_move_again_after(how, monkeypatch):
    async with open_scene(AGENTS) as opened:
        before = await point(opened)
        await put(opened, "web", "? make web")
        assert opened.lines._row_keys == before
        if how == "leaving":
            await opened.pilot.hover("#top")
        elif how == "a key":
            await press(opened, "f5")
        elif how == "the window's focus":
            opened.app.post_message(AppBlur())
        elif how == "time":
            monkeypatch.setattr(agent_list, "POINTER_HOLD_SECS", 0.0)
        else:
            opened.lines.allow_immediate_reordering()
        await opened.until(lambda: headings_of(rows_of(opened)) == ["Needs you", "Working"])


async def test_click_moves_nothing():
    async with open_scene({**AGENTS, "done": "+ Finished"}) as opened:
        before = await point(opened)
        await opened.click_line("row:done")
        await opened.until(lambda: not opened.nav.selected_entry.why)
        await opened.click_line("row:web")
        opened.nav.refresh_on_clock_tick()
        assert opened.lines._row_keys == before
