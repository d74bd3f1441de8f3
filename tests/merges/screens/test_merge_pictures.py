"""Pictures of the merge dialog, the merge queue, and merges in the agent list."""

import pytest

from tests.support.screens.fleets import NOW
from tests.support.screens.merge_scene import NAMES, MergeScene
from tests.support.screens.merging import plan_together
from tests.support.screens.pictures import assert_snapshot_when
from tests.support.screens.scenes import open_scene, press

SIZES = {"S": (50, 20), "M": (80, 24), "L": (120, 40), "XL": (200, 60)}
PICTURES = {
    "plan": ("S M L", "M", "Left out"),
    "plan-details": ("M", "M|I", "Conflicts"),
    "plan-commit": ("M", "M|S M", "Commit as"),
    "target": ("S", "M|B", "which branch"),
    "several": ("S M XL", "", "4 tasks"),
    "queue": ("S M L", "L", "test_totals.py"),
    "queue-failure": ("M", "L|k", "sends this prompt"),
    "list": ("M L", "", "L shows the queue"),
}


@pytest.mark.parametrize(
    ("name", "size"), [(name, size) for name, (sizes, _, _) in PICTURES.items() for size in sizes.split()]
)
async def test_merge_picture(name, size, svg, txt):
    _, keys, words = PICTURES[name]
    scene = MergeScene()
    if name.startswith(("queue", "list")):
        scene.show_running_queue(NOW)
    async with open_scene(scene, SIZES[size], "sot-mono" if size == "S" else "sot-dark") as one:
        one.nav.select("shop-wt-coupons-box")
        if name == "several":
            await plan_together(one, [f"row:shop-wt-{agent}" for agent in NAMES])
        first, _, then = keys.partition("|")
        await press(one, *first.split())
        if then:
            await one.until(lambda: "Adds" in one.screen_text() or "test_totals.py" in one.screen_text())
            await press(one, *then.split())
        await assert_snapshot_when(lambda text: words in text, one.pilot, svg, txt)
