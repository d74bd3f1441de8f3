"""What the engine does about an agent's deleted worktree: it gives that a record, and tells commands the way back."""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.git.outcomes import lost_folders, unrecorded, way_back
lazy from sot_tui.git.outcomes.arrival import WorkArrival


def explain_missing_folder(folder: str) -> str | None:
    """Return a sentence that says how to get a deleted worktree back, if that is possible. It may run git."""
    if os.path.isdir(folder):
        return None
    way = way_back.find_way_back(folder)
    if way is None:
        return None
    sentence = way.describe(is_for_shell=False)
    return sentence[0].upper() + sentence[1:]


async def refuse_if_folder_is_lost(core: EngineCore, folder: str) -> None:
    advice = await core.pool.run(explain_missing_folder, folder)
    if advice:
        raise RefusedError(advice)


class UnrecordedLosses:
    """Gives a record to each listed worktree that was deleted without one, so that it is shown like any other."""

    def __init__(self) -> None:
        self._examined: set[str] = set()

    def adopt(self, agents: Sequence[AgentView]) -> None:
        """Examine each folder once after it has gone. It may run git."""
        missing = {agent.work_folder for agent in agents if not os.path.isdir(agent.work_folder)}
        with_terminal = {agent.work_folder for agent in agents if agent.row}
        for folder in missing - self._examined:
            with suppress(SotError, OSError):  # the commands still tell the way back
                _adopt(folder, has_terminal=folder in with_terminal)
        self._examined = missing


def _adopt(folder: str, *, has_terminal: bool) -> None:
    way = None if lost_folders.find_lost_task_in(folder) else way_back.find_way_back(folder)
    if way is None or not way.record.origin:
        return
    # An old address whose branch has no work of its own must not become a task that needs the user.
    arrival = WorkArrival(way.records.common, way.record)
    if has_terminal or not arrival.holds(arrival.tip):
        unrecorded.adopt_record(way.records.common, way.record)
