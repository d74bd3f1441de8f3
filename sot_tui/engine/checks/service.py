"""Decides whose work is due for a check, and publishes the results as `Fleet.checks`.

Each round compares the stored records with the agents as they are now. Turn events only wake it, so a turn that ended
while no engine ran is checked too, and a check that was cut off runs again.
"""

from __future__ import annotations

import asyncio
import os
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.engine.checks import tries
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.checks.jobs import CheckJobs
from sot_tui.engine.checks.lapses import LapseDetector
from sot_tui.engine.checks.merged_tasks import MergedTaskTracker
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.features import add_service
from sot_tui.engine.home.home_scan import MessageFolderScanner
from sot_tui.engine.service_supervisor import SHARED_TICK_SECS, wait_for_next_poll
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.agent_keys import parse_terminal_id
from sot_tui.fleet.checks.current import UNFINISHED, has_finished_turn, has_local_work, identify_last_turn
from sot_tui.fleet.checks.morning import add_merge_order, read_cost
from sot_tui.fleet.checks.turn_end import read_turn_end
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns import Turn
from sot_tui.fleet.values import State
from sot_tui.work.checks.inputs import find_repository_without_git
from sot_tui.work.working_copy import approval

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView

GONE_SECS = 60.0
"""How long an agent outside our terminals may be missing from the list before its result is forgotten."""
REQUEST_SECS = 86400.0
"""How long a request waits for an agent in its folder."""
_START_SECS = 600.0
"""For this long, a request that another agent in the folder has taken over also waits for a new one."""


class _Place(NamedTuple):
    real_path: str
    repository: str
    checks_turns: bool


def _read_places(folders: Iterable[str]) -> dict[str, _Place]:
    places = {}
    for folder in folders:
        common = find_repository_without_git(folder)
        places[folder] = _Place(os.path.realpath(folder), common, bool(common) and approval.checks_turns(common))
    return places


class CheckService:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._clock, self._store = core, core.home.clock, core.get(CheckStore)
        self._jobs, self._tries, self._lapses = core.get(CheckJobs), tries.TrySender(core), LapseDetector()
        self._merged = MergedTaskTracker(core)
        self._places: dict[str, _Place] = {}
        self._missing_since: dict[str, float] = {}
        self._taken: set[str] = set()
        """The folders whose requests were taken over in this round."""
        self._stirred_folders: set[str] = set()
        self._went_idle: set[str] = set()
        """Agents without a transcript whose turn has just ended. Their state may not show that they had one."""
        self._round = asyncio.Lock()

    def note_possible_edits(self, folder: str) -> None:
        if self._store.records:
            self._stirred_folders.add(folder)

    def note_project_change(self) -> None:
        self._places = {}
        self._store.changed.set()

    async def check_now(self, agent: AgentView, *, find_untested: bool = False) -> None:
        """Check an agent's work now, even if the same files have passed, and after its later turns."""
        await self._store.load()
        place = (await self._core.pool.run(partial(_read_places, [agent.work_folder])))[agent.work_folder]
        if not place.repository:
            raise RefusedError("Its folder is not in a git repository")
        async with self._round:
            agent, now = get_roster(self._core.fleet).refresh(agent), self._clock.now()
            record = self._get_record(agent, place)._replace(is_requested=True, reruns=0)
            record = record._replace(finds_untested=record.finds_untested or find_untested)
            if record.check.will_retry:
                raise RefusedError("Another try is on its way to the agent")
            self._store.records[agent.id] = record
            if agent.status(now).reported not in UNFINISHED:
                self._restart(agent, CheckState.CHECKING)
                self._jobs.start(agent, reuse_pass=False)
            await self._save_and_publish()
        self._store.changed.set()

    async def stop_tries(self, agent: AgentView) -> str:
        """Allow an agent no more tries. Return the id of the last try's prompt, which may still be queued."""
        async with self._round:
            record = self._store.records.get(agent.id)
            if record is None or not record.check.has_tries_left:
                raise RefusedError("It has no tries left")
            self._store.records[agent.id] = tries.end_tries(record)
            await self._save_and_publish()
        return record.prompt_id

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core, store = self._core, self._store
        await store.load()
        await core.get(MessageFolderScanner).first_scan_done.wait()
        await core.get(TerminalServices).checked.wait()
        if store.records or store.requests:
            await core.get(create_session_watcher).rescan_and_wait()
        listener = asyncio.create_task(self._listen_to_turns())
        try:
            while True:
                store.changed.clear()
                async with self._round:
                    await self._run_round()
                mark_healthy()
                if store.records or store.requests:
                    await wait_for_next_poll(SHARED_TICK_SECS, store.changed)
                else:
                    await store.changed.wait()
        finally:
            listener.cancel()
            await core.get(BaseTrials).close()
            await self._jobs.close()

    async def _listen_to_turns(self) -> None:
        with self._core.turns.listen(Turn.STIRRED, Turn.ENDED) as events:
            while event := await events.get():
                agent = event.agent
                if event.kind is Turn.ENDED:
                    self._places.pop(agent.work_folder, None)
                    if event.state is State.IDLE and not (agent.session and agent.session.transcript):
                        self._went_idle.add(agent.id)
                place = self._places.get(agent.work_folder)
                if place is None or place.checks_turns or agent.id in self._store.records or self._store.requests:
                    self._store.changed.set()

    def _list_agents(self) -> list[AgentView]:
        return list(filter(has_local_work, get_roster(self._core.fleet)))

    async def _run_round(self) -> None:
        records = self._store.records
        if unknown := {agent.work_folder for agent in self._list_agents()} - self._places.keys():
            places = self._places  # it is replaced if a project changes meanwhile
            places.update(await self._core.pool.run(partial(_read_places, unknown)))
        await self._replace_lapsed_results()
        agents = self._list_agents()
        self._forget_what_is_gone(agents)
        for agent in agents:
            if (place := self._places.get(agent.work_folder)) and self._update_record(agent, place):
                self._follow_turn(agent)
        self._jobs.advance_search(agents)
        while self._taken:
            del self._store.requests[self._taken.pop()]
        self._went_idle &= {agent.id for agent in agents if agent.work_folder not in self._places}
        await self._save_and_publish()
        for agent in agents:
            if agent.id in records and records[agent.id].check.will_retry:
                await self._tries.advance(agent)
        await self._save_and_publish()

    async def _save_and_publish(self) -> None:
        checks = add_merge_order({key: record.check for key, record in self._store.records.items()})
        await self._store.save()
        if checks != self._core.fleet.checks:
            self._core.update_fleet(checks=checks)
        await self._merged.update()
        await self._store.save()

    def _forget_what_is_gone(self, agents: list[AgentView]) -> None:
        store, now = self._store, self._clock.monotonic()
        missing = store.records.keys() - {agent.id for agent in agents}
        self._missing_since = {key: self._missing_since.get(key, now) for key in missing}
        for key, since in self._missing_since.items():
            self._jobs.cancel(key)
            if parse_terminal_id(key) or now - since > GONE_SECS:
                del store.records[key]
        for request in list(store.requests.values()):
            if self._clock.now() - request.at > REQUEST_SECS:
                del store.requests[request.folder]
        for folder in self._places.keys() - {agent.work_folder for agent in agents}:
            del self._places[folder]

    def _get_record(self, agent: AgentView, place: _Place) -> CheckRecord:
        new = CheckRecord(agent.id, agent.work_folder, WorkCheck(repository=place.repository))
        record = self._store.records.get(agent.id, new)
        if record.folder == new.folder:
            return record
        self._jobs.cancel(agent.id)
        check = record.restart(CheckState.AFTER_TURN).check._replace(repository=place.repository)
        return record._replace(folder=new.folder, check=check, details=new.details)

    def _update_record(self, agent: AgentView, place: _Place) -> bool:
        """Create or delete an agent's record, and let it take over a request. Return whether it has a record."""
        store = self._store
        request = store.requests.get(place.real_path)
        if not (request or place.checks_turns or agent.id in store.records):
            return False
        record, state = self._get_record(agent, place), agent.status(self._clock.now()).state
        if request and state is not State.SHELL and request.is_for(agent):
            if (agent.row and not agent.ended) or self._clock.now() - request.at > _START_SECS:
                self._taken.add(request.folder)
            record = record._replace(is_requested=True)
            if request.tries:
                check = record.check._replace(tries=request.tries, attempt=1, has_tries_left=request.tries > 1)
                record = record._replace(check=check, tried=())
        is_active = agent.id in store.records or state not in {State.SHELL, State.STALE, State.ENDED}
        if record.is_requested or (place.checks_turns and is_active):
            store.records[agent.id] = record
            return True
        self._jobs.cancel(agent.id)
        store.records.pop(agent.id, None)
        return False

    def _follow_turn(self, agent: AgentView) -> None:
        records, now = self._store.records, self._clock.now()
        check, state = records[agent.id].check, agent.status(now).reported
        is_other_turn = identify_last_turn(agent, now) not in {0.0, check.turn}
        if check.state is not CheckState.AFTER_TURN and (state is State.WORKING or is_other_turn):
            if tries.is_try_undelivered(records[agent.id], agent):
                return
            self._restart(agent, CheckState.AFTER_TURN)
        if records[agent.id].check.state is CheckState.AFTER_TURN and state not in UNFINISHED:
            if agent.session and agent.session.report.kind == INTERRUPTED:
                records[agent.id] = tries.end_tries(records[agent.id])  # the user has taken over
            elif agent.queue.due_prompts and not agent.queue.paused:
                return  # the work goes on
            elif agent.id in self._went_idle or has_finished_turn(agent, now):
                self._restart(agent, CheckState.CHECKING)
        if (record := records[agent.id]).check.state is CheckState.CHECKING:
            end = read_turn_end(agent, record.check.turn_end)
            if end.asks or end.hanging_command:  # its session can be a moment behind its hooks
                records[agent.id] = record._replace(check=record.check._replace(turn_end=end))
            self._jobs.start(agent)
        if (record := records[agent.id]).check.is_final and (cost := read_cost(agent)):  # it outlasts the session
            records[agent.id] = record._replace(check=record.check._replace(cost=cost))

    def _restart(self, agent: AgentView, state: CheckState) -> None:
        self._jobs.cancel(agent.id)
        record, now = self._store.records[agent.id].restart(state), self._clock.now()
        turn = identify_last_turn(agent, now)
        check = record.check._replace(at=now, turn=turn, finished_at=turn or now)
        check = check._replace(turn_end=read_turn_end(agent, check.turn_end))
        self._store.records[agent.id] = record._replace(check=check, reruns=0)

    async def _replace_lapsed_results(self) -> None:
        records, stirred, self._stirred_folders = self._store.records, self._stirred_folders, set()
        if settled := [record for record in records.values() if record.check.is_final and record.details.inputs.top]:
            current = await self._core.pool.run(
                partial(self._lapses.examine, settled, stirred, self._clock.monotonic())
            )
            records.update((record.agent, record) for record in current)


add_service("checks", lambda core, healthy: core.get(CheckService).run(healthy))
