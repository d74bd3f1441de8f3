"""The engine's decisions about tasks. Every change is saved to disk before it is shown."""

from collections.abc import Mapping

from sot_tui.engine.store import Store, refusing_file_errors
from sot_tui.fleet.roster import get_roster
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.decisions.values import Decision
lazy from sot_tui.engine.core import EngineCore

MAX_PAST_ACCEPTANCES = 1000
"""An acceptance outlasts its task, for an undo. The oldest are dropped. A rejection guards for good, and stays."""


class DecisionStore(Store[dict[str, Decision]]):
    """Loads and saves `Fleet.decisions`: which tasks the user has accepted or rejected.

    Use the store in `async with`, which loads it and keeps other writers out. Failures raise RefusedError.
    """

    def __init__(self, core: EngineCore) -> None:
        super().__init__(core, DECISION_FILE, "storage")

    async def load(self) -> dict[str, Decision]:
        with refusing_file_errors():
            return await super().load()

    async def save(self, changes: Mapping[str, Decision | None]) -> None:
        """Store decisions by task id. None deletes one."""
        core = self._core
        merged = {**core.fleet.decisions, **changes}
        kept = [(task_id, decision) for task_id, decision in merged.items() if decision is not None]
        decisions = dict(sorted(kept, key=lambda item: item[1].decided_at))
        if len(decisions) > MAX_PAST_ACCEPTANCES:
            listed = {agent.task_id for agent in get_roster(core.fleet)}
            past = [key for key, decision in decisions.items() if not (decision.rejected_version or key in listed)]
            for task_id in past[:-MAX_PAST_ACCEPTANCES]:
                del decisions[task_id]
        if decisions != core.fleet.decisions:
            with refusing_file_errors():
                await self._write(decisions)

    def _publish(self) -> None:
        self._core.update_fleet(decisions=self.contents)
