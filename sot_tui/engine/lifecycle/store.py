"""The engine's decisions about tasks. Every change is saved to disk before it is shown."""

import asyncio
from collections.abc import Mapping
from functools import partial

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.fleet.roster import get_roster
from sot_tui.git.decisions import decision_file
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.git.decisions.values import Decision

MAX_PAST_ACCEPTANCES = 1000
"""An acceptance outlasts its task, for an undo. The oldest are dropped. A rejection guards for good, and stays."""


class DecisionStore:
    """Loads and saves `Fleet.decisions`: which tasks the user has accepted or rejected.

    Use the store in `async with`, which loads it and keeps other writers out. Failures raise RefusedError.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._lock = asyncio.Lock()
        self._is_loaded = False

    async def __aenter__(self) -> None:
        await self._lock.acquire()
        try:
            if not self._is_loaded:
                await self._load()
        except BaseException:
            self._lock.release()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._lock.release()

    async def _load(self) -> None:
        core = self._core
        try:
            decisions = await core.run_in_thread("storage", decision_file.read_decisions, core.home.disk, core.environ)
        except UnreadableError as error:
            raise RefusedError(error.message) from error
        self._is_loaded = True
        core.update_fleet(decisions=decisions)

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
        if decisions == core.fleet.decisions:
            return
        self._is_loaded = False  # after a failure or a cancellation, only the file knows
        write = partial(decision_file.write_decisions, core.home.disk, core.environ, decisions)
        try:
            await core.run_in_thread("storage", write)
        except UnreadableError as error:
            raise RefusedError(error.message) from error
        self._is_loaded = True
        core.update_fleet(decisions=decisions)
