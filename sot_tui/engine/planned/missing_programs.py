"""Holds an agent's tasks while its program is missing, as for a moment during an upgrade, and notices its return."""

from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.installed import find_installed_program
from sot_tui.base.records import Record
from sot_tui.fleet.planned.conditions import ConditionVerdict
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.planned.values import PlannedTask

RETRY_SECS = 5.0
"""The least time between two starts, in case the program is found here but not by the task's shell."""
PATIENCE_SECS = 600.0
"""A program that is missing for this long is not being upgraded, so the first task that it holds needs the user."""


class MissingProgram(Record):
    agent: str
    program: str
    environ: Mapping[str, str]
    """The environment in which the program was looked for."""
    since: float
    """A monotonic time."""


class MissingPrograms:
    """The agents whose program was not found at a start, and whose tasks wait until it is back.

    Nothing is stored: the next engine simply tries a start.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._by_agent: dict[str, MissingProgram] = {}
        self._reporters: dict[str, str] = {}
        """The task that stands for all that wait for an agent's program, in this round."""

    def add(self, missing: MissingProgram) -> None:
        self._by_agent.setdefault(missing.agent, missing)

    async def begin_round(self) -> None:
        """Forget the programs that are back."""
        self._reporters.clear()
        for missing in list(self._by_agent.values()):
            if self._clock.monotonic() < missing.since + RETRY_SECS:
                continue
            definition = catalog.get_agent_definition(missing.agent).replace(program=missing.program)
            if await self._core.pool.run(find_installed_program, definition, missing.environ):
                del self._by_agent[missing.agent]

    def is_missing(self, agent: str) -> bool:
        return agent in self._by_agent

    def judge(self, task: PlannedTask) -> ConditionVerdict | None:
        """Return what keeps a task that is due from starting, if anything. Call it in the order of the list."""
        missing = self._by_agent.get(task.agent)
        if missing is None:
            return None
        is_first = self._reporters.setdefault(task.agent, task.id) == task.id
        is_overdue = self._clock.monotonic() >= missing.since + PATIENCE_SECS
        obstacle = f"{missing.program} is not installed; it starts once that is back"
        return ConditionVerdict(obstacle=obstacle, needs_user=is_first and is_overdue)
