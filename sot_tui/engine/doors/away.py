"""Away mode. Stored as the marker file `tui/away`, so it survives a restart."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.engine.client import Outcome

if TYPE_CHECKING:
    from sot_tui.engine.core import Core

AWAY = "you are away: agents that can ask in only one place now ask in the list, not in their terminals"
BACK = "you are back: every agent shows its dialogs in its terminal"


async def load(core: Core) -> None:
    """Load the stored away mode into the fleet."""
    core.update(away=await core.run("desk", lambda: os.path.exists(paths.away_file(core.environ))))


async def say(core: Core, *, away: bool) -> Outcome:
    """Turn away mode on or off, on disk and in the fleet."""

    def write() -> None:
        paths.make_own_state(core.home.disk, core.environ)
        with suppress(FileNotFoundError):
            core.home.disk.unlink(paths.away_file(core.environ))
        if away:
            core.home.disk.put(paths.away_file(core.environ), b"")

    try:
        await core.run("desk", write)
    except OSError as error:
        return Outcome(good=False, sentence=f"{paths.away_file(core.environ)} could not be written: {error.strerror}")
    core.update(away=away)
    return Outcome(good=True, sentence=AWAY if away else BACK)
