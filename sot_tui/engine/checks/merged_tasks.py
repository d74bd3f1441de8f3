"""Remembers the checked agents that were merged and then removed, for the summary of an absence and for an undo."""

import asyncio
import os
from collections.abc import Collection, Mapping
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.fleet import labels
from sot_tui.fleet.merges import MergedTask
from sot_tui.fleet.roster import Roster, get_roster
from sot_tui.git.outcomes.task_records import read_task_records
lazy from sot_tui.engine.core import EngineCore

MAX_TASKS = 100


class MergedTaskTracker:
    """Notices when a checked agent leaves the list, and keeps a summary of it if its work was merged."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._listed: dict[str, MergedTask] = {}
        """What to keep of each checked agent, should it turn out to be merged when it goes."""
        self._roster: Roster | None = None
        """The roster from which `_listed` was made."""
        self._updating = asyncio.Lock()

    async def update(self) -> None:
        """Publish the agents that have gone since the last call and were merged, as `Fleet.merged_tasks`.

        The check service calls this in each round. An undo calls it too, since it may come before the next round.
        """
        async with self._updating:
            roster = get_roster(self._core.fleet)
            if roster is not self._roster:
                await self._publish_merged_tasks()
                self._roster = roster

    async def forget_undone(self, folders: Collection[str] | None = None) -> None:
        """Forget the tasks whose landing a command has undone without this engine. `folders` limits the search."""
        core = self._core
        async with self._updating:
            tasks = core.fleet.merged_tasks
            suspects = {key: task for key, task in tasks.items() if folders is None or task.folder in folders}
            if suspects and (undone := await core.pool.run(_list_undone, suspects)):
                kept = {key: task for key, task in core.fleet.merged_tasks.items() if key not in undone}
                core.update_fleet(merged_tasks=kept)

    async def _publish_merged_tasks(self) -> None:
        core = self._core
        fleet = self._core.fleet
        earlier = self._listed
        self._listed = {
            agent.id: MergedTask(
                labels.display_name(fleet, agent),
                agent.kind,
                agent.work_folder,
                agent.check,
                agent.row.started_at if agent.row else None,
                title=agent.row.title if agent.row else "",
                conversation=agent.session.id if agent.session and agent.row else "",
                account=agent.session.account if agent.session else "",
                task_id=agent.task_id,
            )
            for agent in map(get_roster(fleet).find, fleet.checks)
            if agent and agent.check and agent.check.turn_ended_at
        }
        for agent_id, task in earlier.items():
            listed = self._listed.get(agent_id)
            if listed and not listed.conversation and listed.kind == task.kind:  # an agent ends before it is removed
                self._listed[agent_id] = listed.replace(conversation=task.conversation, account=task.account)
            if get_roster(fleet).find(agent_id):
                continue
            if commit := await core.pool.run(_find_landing, task):
                tasks = {**core.fleet.merged_tasks, agent_id: task.replace(commit=commit)}
                core.update_fleet(merged_tasks=dict(list(tasks.items())[-MAX_TASKS:]))


def _list_undone(tasks: Mapping[str, MergedTask]) -> list[str]:
    """Return the keys of the tasks whose worktree is back, and whose record no longer names their landing."""
    undone = []
    for key, task in tasks.items():
        if os.path.isdir(task.folder):
            with suppress(SotError):
                records = read_task_records(task.check.repository).list_in_folder(task.folder)
                # A later task may have taken the folder, so the newest record alone does not tell.
                if records and all(record.result != task.commit for record in records):
                    undone.append(key)
    return undone


def _find_landing(task: MergedTask) -> str | None:
    """Return the commit to which we have moved the target with a task's latest work, if we have."""
    with suppress(SotError):
        record = read_task_records(task.check.repository).find_in_folder(task.folder)
        if record and record.is_own_landing:
            return record.result
    return None
