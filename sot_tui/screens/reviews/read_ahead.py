"""Reads a task's page, comments and first diff. The next task's are read ahead, so that it opens at once."""

import asyncio
from contextlib import suppress

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import LoadReview
from sot_tui.screens.results.page import TaskPage
from sot_tui.screens.reviews.failure import FailureOutput
from sot_tui.screens.reviews.loading import DiffLoader, LoadedDiff
from sot_tui.screens.reviews.status_text import find_git_status
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.git.reviews.values import DiffRange, ReviewedVersion
lazy from sot_tui.screens.window_state import MachineState


class TaskReading:
    """What has been read of one task. Reading marks nothing as seen."""

    def __init__(self, machine: MachineState, line: AgentListEntry, width: int) -> None:
        self.key = line.identity
        self.page = TaskPage()
        self.failure = FailureOutput()
        self._machine = machine
        self._line = line
        self._loader = DiffLoader(machine.client, line.agent.work_folder, line.agent.decision)
        self._diff: LoadedDiff | None = None
        self.page_read = asyncio.create_task(self._read_page(width))

    async def _read_page(self, width: int) -> None:
        if self._line.has_page and self.page.start_reading(self._machine, self._line):
            await self.page.read(self._machine, self._line, width)
        if self._line.has_page and self.failure.start_reading(self._line):
            await self.failure.read(self._machine, self._line)

    async def read_diff(self) -> None:
        if self._line.agent.planned_task:
            return
        review = await self._machine.client.run_command(LoadReview(self._line.agent.work_folder))
        self._loader.seen = review.seen
        with suppress(UnreadableError):  # the task's own screen tries again, and reports it
            self._diff = await self._loader.load_diff(quick=True)

    def find_diff(self, diff_range: DiffRange, baseline: ReviewedVersion) -> LoadedDiff | None:
        """Return the diff that was read ahead, if it is the one asked for and the work is not known to have changed."""
        loaded = self._diff
        git = find_git_status(self._machine.fleet, self._line)
        if loaded is None or git is None or not loaded.version.tree or git.version != loaded.status.version:
            return None
        return loaded if (diff_range, baseline) == (self._loader.range, self._loader.baseline) else None
