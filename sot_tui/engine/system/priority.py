"""Keeps planned tasks and checks at a low priority, so that the dashboard stays quick while they build."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base import paths, processes
from sot_tui.base.errors import SotError
from sot_tui.base.git.check import CheckState
from sot_tui.engine.features import add_service
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import State
from sot_tui.work import priority

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore

INTERVAL_SECS = 2.0


async def keep_tasks_at_low_priority(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    changed = asyncio.Event()
    busy_sessions: set[int] = set()
    with core.listening(changed.set):
        while True:
            await asyncio.sleep(INTERVAL_SECS)
            changed.clear()
            rows = _list_terminals_of_working_tasks(core)
            is_checking = any(check.state is CheckState.CHECKING for check in core.fleet.checks.values())
            if rows or is_checking:
                busy_sessions = await core.pool.run(_lower_priorities, core, rows, busy_sessions)
                mark_healthy()
            else:
                await changed.wait()


def _list_terminals_of_working_tasks(core: EngineCore) -> list[str]:
    now = core.home.clock.now()
    agents = filter(None, map(get_roster(core.fleet).find, core.fleet.started_tasks))
    return [
        agent.workspace_id
        for agent in agents
        if agent.is_setting_up or agent.status(now).state in {State.WORKING, State.WAITING}
    ]


def _lower_priorities(core: EngineCore, rows: list[str], busy_sessions: set[int]) -> set[int]:
    disk = core.home.disk
    pids = priority.list_lowered_children()
    for row in rows:
        folder = paths.row_folder(core.environ, row)
        with suppress(OSError, SotError):
            run = run_folder.read_run_record(disk, folder, run_folder.read_current_run_id(disk, folder))
            # After a kill, the recorded pid may be another process's.
            if run and run.agent and processes.find_row_id_of_process(run.agent) == row:
                pids.append(run.agent)
    return priority.lower_families(pids, busy_sessions)


add_service("priority", keep_tasks_at_low_priority)
