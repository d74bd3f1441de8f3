"""Pictures of the prompt box, the queue and prompt drafts."""

import pytest

from sot_tui.engine.client import UNSENT_PROMPT, SavedDraft, SendPrompt, SendPromptResult
from tests.support.screens.pictures import assert_snapshot
from tests.support.screens.scenes import TYPICAL_AGENTS, Scene, open_scene, press

SIZES = {"S": (50, 20), "M": (80, 24), "L": (120, 40), "XL": (200, 60)}
PICTURES = {
    "box": ("S M L XL", "docs", ["r", *"Yes, refuse them", "ctrl+j", *"with 401"]),
    "paused": ("S M L", "billing", []),
    "refused": ("S M", "shop", ["r", *"Use cents", "enter"]),
    "several": ("M", "billing", ["plus", "j", "plus", "r", *"Rebase"]),
    "queue": ("S M L", "billing", ["Q", "j"]),
    "queue-edit": ("S M", "billing", ["Q", "enter"]),
    "interrupted": ("M L", "website", []),
    "drafts": ("M", "billing", ["u"]),
    "pick-agent": ("S", "billing", ["u", "r"]),
}


@pytest.mark.parametrize(
    ("name", "size"), [(name, size) for name, (sizes, _, _) in PICTURES.items() for size in sizes.split()]
)
async def test_picture(name, size, svg, txt):
    _, agent, keys = PICTURES[name]
    scene = Scene(TYPICAL_AGENTS)
    scene.queue(
        "billing", "Add a test for the 7% rate", "Then:\n- update the docs\n- commit", pause_reason="you pressed Esc"
    )
    scene.queue("shop", "Run the linter")
    scene.answers[SendPrompt] = SendPromptResult(
        succeeded=False, message="its queue could not be saved: the disk is full"
    )
    if name == "interrupted":
        scene.interrupt("website", "parser-wt-fuzz")
    if keys[:1] == ["u"]:
        slot = f"{UNSENT_PROMPT}1"
        scene.drafts[slot] = SavedDraft(slot, "", "Update the changelog", "Prompt for api", "Not sent: api is gone")
    async with open_scene(scene, SIZES[size], "sot-mono" if size == "S" else "sot-dark") as one:
        one.nav.select(f"{agent}-box")
        await press(one, *keys)
        one.app._refresh_screens()
        await one.pilot.pause(0.3)
        assert_snapshot(one.pilot, svg, txt)
