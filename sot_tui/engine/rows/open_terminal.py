"""Opens a row's terminal for viewing: live through its capsule, or as the saved screen of its last run.

Both engine clients use this directly. They run as the same user on the same machine as the capsule, so screens never
pass through the engine. A failed connection is never taken to mean that the run has ended; only the row's folder
decides that.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.comm import names
from sot_tui.engine.client import NotLive
from sot_tui.engine.rows import capsule_start, last_screen, run_folder
from sot_tui.engine.rows.lane_client import Lane, LaneForeign, LaneGone

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.disk import Disk
    from sot_tui.engine.executors import InThread


async def viewer_of(disk: Disk, environ: Mapping[str, str], row_id: str, blocking: InThread) -> Lane | NotLive:
    """Connect to a row's capsule. If none responds, return the status and saved screen of the row's last run."""
    if not names.is_file_safe(row_id):
        return NotLive(f"unknown workspace: {row_id}")
    folder = paths.row_folder(environ, row_id)
    try:
        return await Lane.open(paths.lane_socket(folder))
    except LaneForeign as error:
        return NotLive(f"{error.sentence}; this dashboard speaks another one")
    except LaneGone as unreachable:
        reason = unreachable.sentence
    return await blocking(lambda: _left_behind(disk, folder, reason))


def _left_behind(disk: Disk, folder: str, reason: str) -> NotLive:
    try:
        if capsule_start.is_held(disk, folder):
            return NotLive(reason)
        run = run_folder.pointer(disk, folder)
        if not run:
            return NotLive("it has never run")
        record = run_folder.record(disk, folder, run)
        if record is None or record.ended is None:
            return NotLive("its terminal process is gone and left no exit status or last screen")
        screen = last_screen.read(disk, run_folder.folder(folder, run))
    except SotError as unreadable:
        return NotLive(unreadable.sentence)
    except OSError as error:  # the row's lock could not be checked
        return NotLive(f"{folder} could not be looked at: {error.strerror}")
    return NotLive(record.words + ("" if screen else "; no screen was kept"), screen, record.ended)
