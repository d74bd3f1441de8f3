"""When the engine reads a folder's git status, and what it publishes."""

import asyncio
import os
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.git import status
from sot_tui.fleet.values.states import State
from sot_tui.git import changes
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.status import ChangedFile, ChangedFileAndLineCounts
from tests.reviews.service_scene import core, folder
from tests.support.simulated_engine import settle

__all__ = ["core", "folder"]
pytestmark = pytest.mark.guard


def test_status_is_published_only_if_it_is_the_newest_of_a_local_agent(core, folder):
    service = status.GitStatusService(core)
    service._update_folders()
    for place, at in ((folder, 2), (folder, 1), ("/away", 1)):
        service.store_and_publish_git_status(place, GitSnapshot(at))
    assert {place: shown.at for place, shown in core.fleet.git.items()} == {folder: 2}
    core.get(CheckService).note_possible_edits.assert_called_once_with(folder)
    core.update_fleet(registry_entries={})
    service._update_folders()
    assert core.fleet.git == {}


def test_line_counts_outlast_a_failed_read_but_not_the_repository(core, folder):
    service = status.GitStatusService(core)
    service._update_folders()
    totals = []
    for snapshot in (
        GitSnapshot(1, files=(ChangedFile("a", "added", added=8),)),
        GitSnapshot(2, ("changes not known: git took too long",)),
        GitSnapshot(3, ("not a git repository",)),
    ):
        service.store_and_publish_git_status(folder, snapshot)
        totals.append(core.fleet.git[folder].totals)
    assert totals == [ChangedFileAndLineCounts(1, 8, 0), ChangedFileAndLineCounts(1, 8, 0), None]


@pytest.mark.shorten(status, SETTLE_SECS=0, STAT_SECS=0)
async def test_status_is_read_after_a_turn_or_a_commit_but_not_without_a_dashboard(core, folder, monkeypatch):
    marker = f"{folder}/.git/HEAD"
    turns = asyncio.Queue()
    polls = asyncio.Queue()
    reads = []

    def read_snapshot(_):
        reads.append(GitSnapshot(len(reads), fingerprints=((marker, changes.fingerprint_file(marker)),)))
        return reads[-1]

    monkeypatch.setattr(changes, "read_git_snapshot", read_snapshot)
    monkeypatch.setattr(status, "wait_for_next_poll", lambda _: polls.get())
    core.turns = SimpleNamespace(listen=lambda _: nullcontext(turns))
    core.listening = nullcontext
    service = status.GitStatusService(core)
    agent = Mock(work_folder=folder)
    agent.status.return_value.state = State.IDLE
    running = asyncio.create_task(service.run(Mock()))
    service.set_dashboard_open(watched=True)
    await settle()
    turns.put_nowait(SimpleNamespace(agent=agent, previous=agent))
    await settle()
    os.utime(marker, (1, 1))
    polls.put_nowait(None)
    await settle()
    assert core.fleet.git[folder].at == 2
    service.request_refresh(folder)
    service.set_dashboard_open(watched=False)
    await settle()
    running.cancel()
    await asyncio.wait([running])
    assert (len(reads), core.fleet.git) == (3, {})


async def test_predicted_conflicts_are_published(core, folder, monkeypatch):
    forecast = status.ConflictForecast(error="not known")
    monkeypatch.setattr(status.ConflictForecaster, "predict_conflicts", lambda *_: {folder: forecast})
    service = status.GitStatusService(core)
    service.snapshots[folder] = GitSnapshot(1, work_tree=changes.NO_CHECKOUT.replace(top=folder, common="/git"))
    await service._predict_repository_conflicts("/git")
    assert core.fleet.git[folder].conflicts_error == "not known"
