"""Away mode. Stored as the marker file `tui/away`, so it survives a restart."""

import os
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.engine.client import CommandOutcome
lazy from sot_tui.engine.core import EngineCore

AWAY_MESSAGE = "you are away: agents that can ask in only one place now ask in the list, not in their terminals"
BACK_MESSAGE = "you are back: every agent shows its dialogs in its terminal"


async def load_away_mode(core: EngineCore) -> None:
    """Read from disk whether the user has turned on away mode, and update the engine's state to match."""
    core.update_fleet(
        is_away=await core.run_in_thread("storage", lambda: os.path.exists(paths.away_marker_path(core.environ)))
    )


async def set_away_mode(core: EngineCore, *, away: bool) -> CommandOutcome:
    """Turn away mode on or off: create or remove its marker file, then update the engine's in-memory state."""

    def write_or_remove_away_marker() -> None:
        paths.make_tui_state_folder(core.home.disk, core.environ)
        with suppress(FileNotFoundError):
            core.home.disk.unlink(paths.away_marker_path(core.environ))
        if away:
            core.home.disk.write_new_file(paths.away_marker_path(core.environ), b"")

    try:
        await core.run_in_thread("storage", write_or_remove_away_marker)
    except OSError as error:
        return CommandOutcome(
            succeeded=False, message=f"{paths.away_marker_path(core.environ)} could not be written: {error.strerror}"
        )
    core.update_fleet(is_away=away)
    return CommandOutcome(succeeded=True, message=AWAY_MESSAGE if away else BACK_MESSAGE)
