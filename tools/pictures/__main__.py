"""`make pictures`: generate the recording and the screenshots that the README and the guide show.

python -m tools.pictures                write every picture into docs/pictures/
python -m tools.pictures tour mail      write only these
python -m tools.pictures --into DIR     write them into another folder
python -m tools.pictures --text         print them as text, and write nothing
"""

from __future__ import annotations

import argparse
import asyncio
import sys
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from tools.pictures import day_scenes, night_scenes
from tools.pictures.driver import SIZE, DashboardDriver, open_dashboard
from tools.pictures.evening_data import prepare_evening
from tools.pictures.svg import Frame, draw_svg

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from tools.pictures.day_data import SampleData

PICTURES_FOLDER = Path(__file__).parents[2] / "docs" / "pictures"
RECORDING = "tour"


class Still(NamedTuple):
    """How to take one screenshot."""

    navigate: Callable[[DashboardDriver], Awaitable[None]]
    prepare: Callable[[SampleData], None] | None = None
    size: tuple[int, int] = SIZE


STILLS = {
    "typing": Still(day_scenes.show_typing),
    "side-by-side": Still(day_scenes.show_side_by_side),
    "mail": Still(day_scenes.show_exchange),
    "recover": Still(day_scenes.show_lock_recovery),
    "plan": Still(night_scenes.show_plan, prepare_evening),
    "morning": Still(night_scenes.show_morning, night_scenes.prepare_morning, (130, 28)),
    "round": Still(night_scenes.show_round, night_scenes.prepare_demo_morning, (120, 41)),
    "merge-queue": Still(night_scenes.show_merge_queue, night_scenes.store_merges),
}


async def take_frames(name: str) -> list[Frame]:
    if name == RECORDING:
        return [*await day_scenes.record_day(), *await night_scenes.record_night()]
    still = STILLS[name]
    async with open_dashboard(still.prepare, still.size) as driver:
        await still.navigate(driver)
        return [driver.capture()]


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
        frames = asyncio.run(take_frames(name))
        if options.text:
            for frame in frames:
                print(*(line.text.rstrip() for line in frame.lines), frame.caption, sep="\n")
            continue
        options.into.mkdir(parents=True, exist_ok=True)
        (options.into / f"{name}.svg").write_text(draw_svg(frames), encoding="utf-8", newline="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
