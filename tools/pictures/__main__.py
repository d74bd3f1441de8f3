"""`make pictures`: generate the recording and the screenshots that the README and the guide show.

python -m tools.pictures                write every picture into docs/pictures/
python -m tools.pictures tour mail      write only these
python -m tools.pictures --into DIR     write them into another folder
python -m tools.pictures --text         print them as text, and write nothing
"""

import argparse
import asyncio
import sys
from collections.abc import Awaitable, Callable
from functools import cache
from pathlib import Path
from typing import NamedTuple

from tools.pictures import day_scenes, night_scenes, review_scenes
from tools.pictures.day_data import SampleData
from tools.pictures.driver import SIZE, DashboardDriver, open_dashboard
from tools.pictures.evening_data import prepare_evening
from tools.pictures.svg import Frame, draw_svg

PICTURES_FOLDER = Path(__file__).parents[2] / "docs" / "pictures"
RECORDING = "tour"
FRAME_SECS = 4.5


class Scene(NamedTuple):
    """What is done in one open dashboard."""

    play: Callable[[DashboardDriver], Awaitable[list[Frame] | None]]
    """Returns the scene's frames, or None if its only frame is the screen that it leaves."""
    prepare: Callable[[SampleData], None] | None = None
    size: tuple[int, int] = SIZE
    caption: str = ""
    """That of the only frame, if it is in the recording."""


REQUEST = Scene(
    review_scenes.show_request,
    review_scenes.prepare_request,
    caption="Tell Claude Code to have Codex review its work. It asks Codex by itself.",
)
FINDING = Scene(
    review_scenes.show_finding,
    review_scenes.prepare_finding,
    caption="Codex is woken and finds a fault. Its answer wakes Claude Code.",
)
RESULT = Scene(review_scenes.record_result, review_scenes.prepare_result)
TYPING = Scene(day_scenes.show_typing, caption="Press Enter to type to an agent. You still see who needs you.")
LOCK = Scene(
    day_scenes.show_lock_recovery, caption="If a process dies holding the registry lock, Ctrl+R offers to clear it."
)
PLAN = Scene(
    night_scenes.show_plan,
    prepare_evening,
    caption="In the evening, leave a list. The plan warns of what would stop it.",
)
RECORDED_SCENES = (
    REQUEST,
    FINDING,
    RESULT,
    Scene(day_scenes.record_list),
    TYPING,
    LOCK,
    PLAN,
    Scene(night_scenes.record_morning, night_scenes.prepare_demo_morning),
)
STILLS = {
    "mail": RESULT,
    "typing": TYPING,
    "side-by-side": Scene(day_scenes.show_side_by_side),
    "recover": LOCK,
    "plan": PLAN,
    "morning": Scene(night_scenes.show_morning, night_scenes.prepare_morning, (130, 28)),
    "round": Scene(night_scenes.show_round, night_scenes.prepare_demo_morning, (120, 41)),
    "merge-queue": Scene(night_scenes.show_merge_queue, night_scenes.store_merges),
}
"""Each screenshot is the last frame of a scene."""


@cache
def play_scene(scene: Scene) -> list[Frame]:
    async def play() -> list[Frame]:
        async with open_dashboard(scene.prepare, scene.size) as driver:
            return await scene.play(driver) or [driver.capture(scene.caption, FRAME_SECS)]

    return asyncio.run(play())


def take_frames(name: str) -> list[Frame]:
    if name == RECORDING:
        return [frame for scene in RECORDED_SCENES for frame in play_scene(scene)]
    return [Frame(play_scene(STILLS[name])[-1].lines)]


def main() -> int:
    names = (RECORDING, *STILLS)
    parser = argparse.ArgumentParser(prog="python -m tools.pictures", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"pictures to take (default: all): {' '.join(names)}")
    parser.add_argument(
        "--into", type=Path, default=PICTURES_FOLDER, metavar="DIR", help="output folder (docs/pictures)"
    )
    parser.add_argument("--text", action="store_true", help="print them as text, and write nothing")
    options = parser.parse_args()
    unknown = set(options.names) - set(names)
    if unknown:
        parser.error(f"there is no picture {' '.join(sorted(unknown))}")
    for name in options.names or names:
        frames = take_frames(name)
        if options.text:
            for frame in frames:
                print(*(line.text.rstrip() for line in frame.lines), frame.caption, sep="\n")
            continue
        options.into.mkdir(parents=True, exist_ok=True)
        (options.into / f"{name}.svg").write_text(draw_svg(frames), encoding="utf-8", newline="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
