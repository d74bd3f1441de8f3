"""A task's page opens with its answer in sight, and names a failure above it."""

import pytest

from sot_tui.engine.client import CheckOutput, ReadCheckOutput
from sot_tui.git.checks.results import CheckState
from sot_tui.screens.results.page import PagePart, PartRole, lay_out_page_for_screen
from tests.reviews.repos import wait_for_texts
from tests.reviews.test_round import Morning, open_round
from tests.support.screens.scenes import open_scene, press

TRACEBACK = tuple(f'  File "cart.py", line {number}, in total' for number in range(60))


def make_failed_task(prompt):
    scene = Morning(tax="! Done")
    scene.conversations["tax"] = [prompt, "The zebra rounds down." + "\n\nMore." * 40]
    scene.answers[ReadCheckOutput] = CheckOutput("pytest", "", TRACEBACK, "Please fix it")
    scene.change_check("tax", summary="test_half_a_cent")
    return scene


@pytest.mark.parametrize("size", [(80, 24), (120, 40)])
async def test_answer_and_failure_are_in_sight_after_a_long_prompt(size):
    async with open_scene(make_failed_task("\n".join(("Fix this:", *TRACEBACK))), size) as opened:
        await wait_for_texts(opened, "The zebra rounds down")
        assert "test_half_a_cent" in opened.widget_text("#result")
        await press(opened, "f")
        await wait_for_texts(opened, "esc back", "The zebra rounds down", "test_half_a_cent")
        page = ["".join(span.text for span in row) for row in opened.app.screen.diff.page]
        assert sum("line 59" in row for row in page) == 2  # in the check's output and in the whole prompt


async def test_page_stays_at_its_top_when_the_file_under_the_cursor_leaves_the_diff():
    scene = Morning(tax="+ Done")
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "You asked", "vat = 20")
        screen = opened.app.screen
        await opened.until(lambda: screen.diff.screen_row_at_cursor)
        screen.diff.files = tuple(file.replace(path="gone.py") for file in screen.diff.files)
        screen.diff.rows = {"gone.py": next(iter(screen.diff.rows.values()))}
        screen.open_task.folding.show_diff(screen.open_task.diffs.shown)
        scene.answers[ReadCheckOutput] = CheckOutput("pytest", "", TRACEBACK, "Please fix it")
        scene.change_check("tax", state=CheckState.FAILED, summary="test_half_a_cent\n" * 20)
        await opened.until(lambda: "line 59" in str(screen.diff.page))
        await opened.pilot.pause()
        assert "You asked" in opened.screen_text()


def test_long_failure_is_cut_above_the_answer_and_follows_in_full():
    parts = [
        PagePart("You asked", "Fix it", role=PartRole.PROMPT),
        PagePart("Codex", "Done", role=PartRole.ANSWER),
        PagePart("Check", "failed:\none\ntwo", role=PartRole.FAILURE),
    ]
    rows = [" ".join("".join(span.text for span in row).split()) for row in lay_out_page_for_screen(parts, 80, 8)]
    assert list(filter(None, rows)) == [
        "Check failed: …",
        "You asked Fix it",
        "Codex Done",
        "Check failed:",
        "one",
        "two",
    ]


def test_prompt_of_a_task_without_an_answer_is_not_cut():
    parts = [PagePart("You asked", "a\n" * 30, role=PartRole.PROMPT), PagePart("Codex", "", role=PartRole.ANSWER)]
    assert len(lay_out_page_for_screen(parts, 80, 8)) == 31
