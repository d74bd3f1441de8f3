"""`j`, `k` and the mouse in the lists and long texts of dialogs."""

from copy import replace

import pytest
from textual.containers import VerticalScroll

from sot_tui.engine.client import MergePreviews, PreviewMerges, UncommittedFile
from sot_tui.git.working_copy.values import OptionalStep, ProjectQuestion, ProjectRecipe
from sot_tui.screens.dialogs.project import ProjectDialog
from sot_tui.screens.merges.plan_dialog import MergeDialog
from sot_tui.screens.terminals import live
from sot_tui.screens.widgets.tick_list import TickList
from tests.support.screens.merge_scene import MergeScene, preview
from tests.support.screens.scenes import open_scene, press

AGENT = "row:shop-wt-coupons"
NAMES = ("one", "two", "three")


def make_merge_dialog(scene, state):
    files = tuple(UncommittedFile(name, is_chosen=False, is_earlier=False) for name in NAMES)
    scene.answers[PreviewMerges] = MergePreviews((replace(preview(AGENT), files=files),))
    return MergeDialog(state, AGENT)


def make_project_dialog(_, state):
    offers = tuple(OptionalStep(name, "check", "Makefile") for name in NAMES)
    return ProjectDialog(state, ProjectQuestion("/shop", ProjectRecipe(), ProjectRecipe(), offers=offers))


@pytest.mark.parametrize("make_dialog", [make_merge_dialog, make_project_dialog])
@pytest.mark.shorten(live, RETRY_SECS=0)
async def test_click_ticks_a_line_and_letters_move_without_leaving_the_list(make_dialog):
    scene = MergeScene()
    scene.viewers.clear()
    async with open_scene(scene) as opened:
        dialog = make_dialog(scene, opened.app.machine_state)
        await opened.app.push_screen(dialog)
        if isinstance(dialog, MergeDialog):
            await opened.until(lambda: "commit first" in opened.screen_text())
            await press(opened, "S")
        await opened.until(lambda: "[ ] three" in opened.screen_text())
        await opened.pilot.pause()
        ticks = dialog.query_one(TickList)
        await opened.pilot.click(ticks, offset=(5, 1))
        await opened.until(lambda: "[x] two" in opened.screen_text())
        for keys, line in (("jjj", 2), ("k", 1), ("kkk", 0), ("G", 2), ("g", 0)):
            await press(opened, *keys)
            assert (ticks.highlighted, dialog.focused) == (line, ticks)


async def test_letters_scroll_the_help():
    async with open_scene(size=(80, 24)) as opened:
        await press(opened, "question_mark", "tab")
        text = opened.app.screen.query_one("#help", VerticalScroll)
        await opened.until(lambda: text.max_scroll_y)
        await press(opened, "j", "j", "j", "k")
        await opened.until(lambda: text.scroll_y == 2)
