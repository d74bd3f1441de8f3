"""Before a list is planned here, asks the servers that hold its project's lines, so that a lost copy holds none."""

import asyncio
from contextlib import suppress

from sot_tui.agents.definition import expand_home
from sot_tui.base.errors import SotError
from sot_tui.engine.jobs.worker_process import WorkerLauncher
from sot_tui.engine.servers.worker_jobs import SurveyCopies
lazy from sot_tui.engine.client import PlanTasks
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.git import repos
lazy from sot_tui.servers import outcomes

_WAIT_SECS = 5.0
"""How long a plan waits. The worker goes on after that, and a later plan sees what it has learnt."""
_PAUSE_SECS = 10.0
"""A dialog plans again after each choice."""
_PAUSE_AFTER_TIMEOUT_SECS = 120.0


class CopyCheck:
    """Remembers when each folder's servers may be asked again."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._due_at: dict[str, float] = {}

    async def refresh_server_tasks(self, request: PlanTasks) -> None:
        """Raises no error: without an answer, the records stand."""
        core = self._core
        clock = core.home.clock
        folder = expand_home(request.root.strip(), core.environ)
        if clock.monotonic() < self._due_at.get(folder, float("-inf")):
            return
        machines = await core.pool.run(_list_servers, folder)
        if not machines:
            return
        pause = _PAUSE_SECS
        workers = WorkerLauncher(core, "sot_tui.engine.servers.copy_check_worker")
        try:
            with suppress(SotError):
                environ = await workers.read_environment(request.caller_pid)
                await asyncio.wait_for(workers.run(bool, environ, SurveyCopies(folder, tuple(machines))), _WAIT_SECS)
        except TimeoutError:
            pause = _PAUSE_AFTER_TIMEOUT_SECS
        self._due_at[folder] = clock.monotonic() + pause


def _list_servers(folder: str) -> list[str]:
    with suppress(SotError, OSError, ValueError):  # the plan says what is wrong with its folder
        return outcomes.list_servers_with_open_tasks(repos.find_common_git_folder(folder))
    return []
