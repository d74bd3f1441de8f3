"""Keeps the git status and the predicted conflicts of the agents' folders up to date (docs/internals/merging.md).

Git runs for a folder when it first appears, when an agent in it ends a turn, when its `.git` changes and when the user
selects it. The selected folder never waits for the others. While no dashboard is open, git does not run at all.
"""

import asyncio
import math
from collections.abc import Callable, Iterable
from functools import cache
from time import monotonic

from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.features import add_service
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.events import Turn
from sot_tui.fleet.values.states import State
from sot_tui.git import changes
from sot_tui.git.conflict_forecast import ConflictForecast, ConflictForecaster
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

STAT_SECS = 2.0
"""How often to check the modification times of a few files in each `.git`."""
SETTLE_SECS = 0.1
"""The pause before the agents' folders are compared, so that a change is painted first and a burst is handled once."""
_SELECT_DELAY_SECS = 0.02
"""A short delay so that a cursor move is painted before git starts."""
_MANY_FOLDERS = 100
"""Beyond this many, work is batched: each pass over the agents, and each repaint of their list, takes too long."""
_MAX_KEY_WAIT_SECS = 10.0
"""The longest that one piece of background work waits for the cursor to rest."""
_THREADS = 8
_MID_TURN = (State.WORKING, State.BLOCKED)


class GitStatusService:
    """Runs git for the folders of this machine's agents, and publishes the results as `Fleet.git`.

    While a dashboard is open, `run` keeps several loops going. Some notice which folders are out of date, two read
    them, and one predicts the conflicts in each repository that has changed.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self.watched = asyncio.Event()
        """Set while a dashboard is open."""
        self.snapshots: dict[str, changes.GitSnapshot] = {}
        self.selected = ""
        """The folder that a dashboard has selected most recently."""
        self.pool = GrowingThreadPool("git", _THREADS)
        self._listeners: list[Callable[[str, changes.GitSnapshot], None]] = []
        self._folders: set[str] = set()
        self._pending_folders: dict[str, None] = {}
        """The folders that wait to be read, as an ordered set."""
        self._unpublished: set[str] = set()
        """The folders whose new snapshot is not in `Fleet.git` yet."""
        self._pending_repositories: set[str] = set()
        self._rejected_folders: set[str] = set()
        """Their work will not be merged, so it conflicts with nothing."""
        self._forecasters: dict[str, ConflictForecaster] = {}
        self._forecasts: dict[str, dict[str, ConflictForecast]] = {}
        """By the repository's git folder, and then by the checkout's top folder."""
        self._selected_at = -math.inf
        self._read_secs = 0.0
        """How long the last status took to read. On an overloaded machine, a key takes about as long."""
        self._selection_changed = asyncio.Event()
        self._refresh_needed = asyncio.Event()
        self._forecast_needed = asyncio.Event()
        self._agents_changed = asyncio.Event()

    def close(self) -> None:
        self.pool.close()

    def subscribe_to_snapshots(self, callback: Callable[[str, changes.GitSnapshot], None]) -> Callable[[], None]:
        """Call `callback(folder, snapshot)` whenever a folder's git status is read.

        Return a function that unsubscribes.
        """
        self._listeners.append(callback)
        return lambda: self._listeners.remove(callback)

    def set_dashboard_open(self, *, watched: bool) -> None:
        """Start or stop running git, depending on whether a dashboard is open."""
        if watched:
            self.watched.set()
        else:
            self.watched.clear()
        self._agents_changed.set()

    def prioritize_selected_folder(self, folder: str) -> None:
        """Refresh the git status of the folder that the user has just selected, ahead of all other folders."""
        self.selected = folder
        self._selected_at = monotonic()
        self._selection_changed.set()

    def request_refresh(self, folder: str) -> None:
        """Schedule a refresh of a folder's git status. Ignored if no agent works in the folder."""
        if folder in self._folders:
            self._pending_folders[folder] = None
            self._refresh_needed.set()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Keep the git status of agents' folders up to date while a dashboard is open. Runs until cancelled."""
        loops = (
            self._refresh_selected_folder,
            self._refresh_after_turns,
            self._refresh_queued_folders,
            self._poll_git_folders,
            self._predict_conflicts,
        )
        while await self.watched.wait():
            try:
                async with asyncio.TaskGroup() as group:
                    tasks = [group.create_task(loop()) for loop in loops]
                    await self._follow_agent_folders(mark_healthy)
                    for task in tasks:
                        task.cancel()
            finally:  # the next dashboard must not see an old status
                self._folders = set()
                self._pending_folders = {}
                self.snapshots = {}
                self._forecasts = {}
                self._forecasters = {}
                self._core.update_fleet(git={})

    # -- deciding what to read -----------------------------------------------------------------------------------------

    async def _follow_agent_folders(self, mark_healthy: Callable[[], None]) -> None:
        """Read each new folder of an agent and forget those that are left, until the last dashboard closes."""
        changed = self._agents_changed
        changed.set()
        with self._core.listening(changed.set):
            while await changed.wait():
                await asyncio.sleep(
                    min(STAT_SECS, SETTLE_SECS * max(1, len(self._core.fleet.registry_entries) / _MANY_FOLDERS))
                )
                changed.clear()
                if not self.watched.is_set():
                    return
                self._update_folders()
                self._update_rejected_folders()
                mark_healthy()

    async def _refresh_after_turns(self) -> None:
        with self._core.turns.listen(Turn.STIRRED) as events:
            while True:
                burst = [await events.get()]
                known = self._folders  # a new folder is read anyway
                await asyncio.sleep(SETTLE_SECS)
                burst += [events.get_nowait() for _ in range(events.qsize())]
                now = self._core.home.clock.now()
                for event in burst:
                    folder = event.agent.work_folder
                    is_new = event.previous is None
                    if event.agent.status(now).state is not State.WORKING and (folder in known or not is_new):
                        self.request_refresh(folder)

    def _list_agents(self) -> list[AgentView]:
        return [agent for agent in get_roster(self._core.fleet) if agent.root and agent.is_local and not agent.is_user]

    def _update_folders(self) -> None:
        folders = [agent.work_folder for agent in self._list_agents()]
        known = self._folders
        self._folders = set(folders)
        for folder in folders:
            if folder not in known:
                self.request_refresh(folder)
        gone = self.snapshots.keys() - self._folders
        if gone:
            for folder in gone:
                self._request_conflict_forecast(self.snapshots.pop(folder))
            self._publish_statuses(gone)

    def _update_rejected_folders(self) -> None:
        fleet = self._core.fleet
        now = self._core.home.clock.now()
        rejected = set()
        for agent in self._list_agents() if fleet.decisions else ():
            was_rejected = agent.decision is not None and bool(agent.decision.rejected_version)
            if was_rejected and decide_agent_phase(fleet, agent, now).phase is Phase.REJECTED:
                rejected.add(agent.work_folder)
        for folder in (rejected ^ self._rejected_folders) & self.snapshots.keys():
            self._request_conflict_forecast(self.snapshots[folder])
        self._rejected_folders = rejected

    async def _poll_git_folders(self) -> None:
        while True:
            await wait_for_next_poll(STAT_SECS)
            if self._unpublished:
                self._publish_statuses()
            snapshots = {folder: snapshot for folder, snapshot in self.snapshots.items() if snapshot.fingerprints}
            if snapshots:
                for folder in await self.pool.run(_list_folders_with_outdated_status, snapshots):
                    # A snapshot that was replaced meanwhile needs no refresh.
                    if self.snapshots.get(folder) is snapshots[folder]:
                        self.request_refresh(folder)

    # -- reading -------------------------------------------------------------------------------------------------------

    async def _refresh_selected_folder(self) -> None:
        while await self._selection_changed.wait():
            self._selection_changed.clear()
            await asyncio.sleep(_SELECT_DELAY_SECS)
            if self._has_many_folders:
                await self._give_way_to_keys()
            # Otherwise the cursor has moved on, and the next round reads the new folder.
            if not self._selection_changed.is_set():
                await self._read_folder_status(self.selected)

    async def _refresh_queued_folders(self) -> None:
        while await self._refresh_needed.wait():
            self._refresh_needed.clear()
            while pending := self._pending_folders:
                began = monotonic()
                folder = self.selected if self.selected in pending else next(iter(pending))
                # Until its first status, a line of the list lacks its counts, so the user is waiting for it.
                is_awaited = folder not in self.snapshots and not self._has_many_folders
                await self._read_folder_status(folder)
                if not is_awaited:
                    await self._pause_after_work(monotonic() - began)

    @property
    def _has_many_folders(self) -> bool:
        return len(self._folders) >= _MANY_FOLDERS

    async def _pause_after_work(self, secs: float) -> None:
        """Leave as much processor time for the agents as some work has taken, and let the user's keys go first."""
        await asyncio.sleep(min(STAT_SECS, secs))
        await self._give_way_to_keys()

    async def _give_way_to_keys(self) -> None:
        """Wait until the cursor rests. An embedded engine shares one interpreter lock with the screen."""
        deadline = monotonic() + _MAX_KEY_WAIT_SECS
        while (secs := min(self._selected_at + 2 * self._read_secs, deadline) - monotonic()) > 0:  # noqa: ASYNC110
            await asyncio.sleep(secs)

    async def _read_folder_status(self, folder: str) -> None:
        self._pending_folders.pop(folder, None)
        if folder in self._folders and self.watched.is_set():
            began = monotonic()
            snapshot = await self.pool.run(changes.read_git_snapshot, folder)
            self._read_secs = min(STAT_SECS, monotonic() - began)
            self.store_and_publish_git_status(folder, snapshot)

    def store_and_publish_git_status(self, folder: str, snapshot: changes.GitSnapshot) -> None:
        """Publish a folder's git state, unless a newer state is already known or no agent works in the folder."""
        previous = self.snapshots.get(folder)
        # A stored time in the future means that the clock was set back, and must not block all later snapshots.
        if folder not in self._folders or (previous and snapshot.at < previous.at <= self._core.home.clock.now()):
            return
        self.snapshots[folder] = snapshot
        self._core.get(CheckService).note_possible_edits(folder)
        # A folder that is no longer a repository still changes the forecast of the one that it was in.
        is_gone = not snapshot.work_tree.common
        self._request_conflict_forecast(previous if is_gone and previous else snapshot)
        self._unpublished.add(folder)
        if folder == self.selected or not (self._has_many_folders and self._pending_folders):
            self._publish_statuses()
        for callback in tuple(self._listeners):
            callback(folder, snapshot)

    def _publish_statuses(self, folders: Iterable[str] = ()) -> None:
        """Publish the stored git status of these folders to dashboards (`Fleet.git`).

        Other folders whose stored status is still unpublished are included. A folder without a stored status is removed
        from `Fleet.git`.
        """
        statuses = dict(self._core.fleet.git)
        held_back = self._unpublished
        self._unpublished = set()
        for folder in held_back.union(folders):
            snapshot = self.snapshots.get(folder)
            if snapshot is None:
                statuses.pop(folder, None)
                continue
            checkout = snapshot.work_tree
            forecast = self._forecasts.get(checkout.common, {}).get(checkout.top, ConflictForecast())
            summary = snapshot.to_git_status_summary()
            if snapshot.is_unreadable and folder in statuses:  # its note says that the counts may be old
                summary = summary.replace(totals=statuses[folder].totals)
            statuses[folder] = summary.replace(conflicts=forecast.conflicts, conflicts_error=forecast.error)
        self._core.update_fleet(git=statuses)

    # -- predicting conflicts ------------------------------------------------------------------------------------------

    def _request_conflict_forecast(self, snapshot: changes.GitSnapshot) -> None:
        if snapshot.work_tree.common:
            self._pending_repositories.add(snapshot.work_tree.common)
            self._forecast_needed.set()

    async def _predict_conflicts(self) -> None:
        while await self._forecast_needed.wait():
            self._forecast_needed.clear()
            while self._pending_repositories:
                began = monotonic()
                await self._predict_repository_conflicts(self._pending_repositories.pop())
                # Each status that is read asks for another forecast of them all.
                await self._pause_after_work(STAT_SECS if self._has_many_folders else monotonic() - began)

    async def _predict_repository_conflicts(self, common: str) -> None:
        snapshots = {
            folder: snapshot for folder, snapshot in self.snapshots.items() if snapshot.work_tree.common == common
        }
        if not snapshots:
            self._forecasters.pop(common, None)
            self._forecasts.pop(common, None)
            return
        now = self._core.home.clock.now()
        mid_turn = {agent.work_folder for agent in self._list_agents() if agent.status(now).state in _MID_TURN}
        busy = {snapshots[folder].work_tree.top for folder in mid_turn & snapshots.keys()}
        wanted = [snapshot for folder, snapshot in snapshots.items() if folder not in self._rejected_folders]
        newest_last = sorted(wanted, key=lambda snapshot: snapshot.at)
        forecaster = self._forecasters.setdefault(common, ConflictForecaster())
        forecasts = await self.pool.run(forecaster.predict_conflicts, newest_last, busy)
        previous = self._forecasts.get(common, {})
        self._forecasts[common] = forecasts
        changed = {
            top for top, forecast in forecasts.items() ^ previous.items() if forecast.conflicts or forecast.error
        }
        if changed:
            self._publish_statuses(folder for folder in snapshots if snapshots[folder].work_tree.top in changed)


def _list_folders_with_outdated_status(snapshots: dict[str, changes.GitSnapshot]) -> list[str]:
    fingerprint = cache(changes.fingerprint_file)  # the worktrees of a project share most of their watched files
    return [folder for folder, snapshot in snapshots.items() if snapshot.is_outdated(fingerprint)]


async def _track_git_status(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    await core.get(MessageFolderScanner).first_scan_done.wait()
    await core.get(GitStatusService).run(mark_healthy)


add_service("git", _track_git_status, writes=False, only_if=lambda core: core.options.reads_git)
