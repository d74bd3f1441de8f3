"""Looks at the processes of the agent in one of our terminals."""

from contextlib import suppress

from sot_tui.base import paths, processes
from sot_tui.base.clock import is_within
from sot_tui.base.errors import SotError
from sot_tui.engine.terminals.capsule import run_folder
lazy from sot_tui.engine.core import EngineCore

LONGEST_START_SECS = 1800.0
"""After this long, an agent's silence is no longer excused. One of its programs may simply never rest."""


def find_agent_pid(core: EngineCore, row_id: str) -> int | None:
    """Return the first process of a terminal's agent, or None if it has none or that is not known. It reads files."""
    disk = core.home.disk
    folder = paths.row_folder(core.environ, row_id)
    with suppress(OSError, SotError):
        run = run_folder.read_run_record(disk, folder, run_folder.read_current_run_id(disk, folder))
        # After a kill, the recorded pid may be another process's.
        if run and run.agent and processes.find_row_id_of_process(run.agent) == row_id:
            return run.agent
    return None


async def is_start_held_up(core: EngineCore, row_id: str) -> bool:
    """Return whether an agent that has started lately is suspended, or still needs the processor or the disk.

    Such time must not count towards a deadline for taking its task. An agent that waits for input mostly sleeps.
    """
    row = core.fleet.rows.get(row_id)
    if row is None or not is_within(core.home.clock.now(), row.started_at, LONGEST_START_SECS):
        return False
    return await core.pool.run(_is_any_process_held_up, core, row_id)


def _is_any_process_held_up(core: EngineCore, row_id: str) -> bool:
    pid = find_agent_pid(core, row_id)
    return pid is not None and processes.is_family_held_up(pid)
