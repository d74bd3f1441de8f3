"""The list while the user marks agents."""

import pytest

from sot_tui.screens.list import agent_list
from tests.support.screens.scenes import open_scene, press

AGENTS = {"api": "* Working", "blog": "* Working", "docs": "o", "shop": "o"}


def order(opened):
    return " ".join(key.removeprefix("row:") for key in opened.nav.selection.lines.line_keys[:4])


async def mark_one_while_others_change(opened):
    await press(opened, "j", "plus", "j")
    opened.engine.put("api", "o")
    opened.engine.put("shop", "+ Done")
    await press(opened)


@pytest.mark.parametrize("key", ["escape", "space", "r"])
async def test_order_holds_during_marking_until_the_user_moves_on(key):
    async with open_scene(AGENTS) as opened:
        await mark_one_while_others_change(opened)
        assert order(opened) == "api blog docs shop"
        assert "1 finished" in opened.screen_text()
        await press(opened, key)
        await opened.until(lambda: order(opened).startswith("shop blog"))


async def test_order_is_updated_once_the_user_has_left_the_marks_alone(monkeypatch):
    async with open_scene(AGENTS) as opened:
        await mark_one_while_others_change(opened)
        monkeypatch.setattr(agent_list, "MARKING_HOLD_SECS", 0.0)
        await opened.until(lambda: order(opened).startswith("shop blog"))


async def test_headings_count_held_entries_that_changed_separately():
    async with open_scene(AGENTS) as opened:
        await mark_one_while_others_change(opened)
        await opened.until(lambda: "Working · 1 held while you mark" in opened.screen_text())
        opened.engine.put("blog", "+ Done")
        await opened.until(lambda: "2 held while you mark" in opened.screen_text())
        assert "1 working" not in opened.screen_text()
        await press(opened, "escape")
        await opened.until(lambda: "held while" not in opened.screen_text())
