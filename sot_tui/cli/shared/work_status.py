"""Adds git's facts to a command's fleet. The engine reads them only while a dashboard is open."""

import os
import time
from collections.abc import Iterable
lazy import threading

from sot_tui.base.errors import RefusedError
from sot_tui.cli.shared import agent_lookup, fleet_snapshot
from sot_tui.client.local_engine import NO_ENGINE, LocalEngineClient
from sot_tui.comm import registry
from sot_tui.fleet import labels, overview
from sot_tui.fleet.queries import agent_names
from sot_tui.fleet.reading.current import read_fleet, update_engine
from sot_tui.fleet.roster import get_roster
from sot_tui.git import changes
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet

_TIMEOUT_S = 10
_THREADS = 4


def read_git_snapshots(folders: Iterable[str]) -> dict[str, changes.GitSnapshot]:
    """Read several folders at once, within one overall timeout. One that takes longer may be missing."""
    # The threads share one iterator, so each folder is read once.
    remaining = iter(set(folders))
    deadline = time.monotonic() + _TIMEOUT_S
    snapshots = {}

    def read_folders() -> None:
        for folder in remaining:
            snapshots[folder] = changes.read_git_snapshot(folder, deadline - time.monotonic())

    threads = [threading.Thread(target=read_folders, daemon=True) for _ in range(_THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(deadline + 1 - time.monotonic())  # a dead mount would block forever
    return dict(snapshots)


def with_git_statuses(fleet: Fleet) -> Fleet:
    """Return the fleet with the status of each local agent's folder that the engine has not read."""
    folders = {agent.work_folder for agent in get_roster(fleet) if agent.is_local and not agent.is_user}
    return _with_snapshots(fleet, read_git_snapshots(folders - {""} - fleet.git.keys()))


def find_list_entry(home: CommHome, name: str) -> tuple[Fleet, overview.AgentListEntry]:
    """Return the named agent's or task's line of the dashboard, with the fleet that it is from. Raises SotError."""
    if not os.path.lexists(home.path):
        agent_lookup.refuse_name_of_lost_worktree(name)
    fleet = _read_fleet(home)
    fleet_snapshot.print_faults(fleet)
    if fleet.are_terminals_unknown:
        raise RefusedError("the background service cannot be reached; if this runs in a sandbox, ask to run it outside")
    marks = fleet_snapshot.read_user_given_agent_names(home)
    try:
        agent = agent_names.resolve_agent_or_task(fleet, marks, name)
    except agent_names.UnknownAgentError as error:
        agent_lookup.refuse_name_of_lost_worktree(name)
        if fleet.started_tasks and not LocalEngineClient(home, os.environ).endpoint:
            raise RefusedError(f"the tasks cannot be listed, as {NO_ENGINE}") from error
        raise
    folder = agent.work_folder
    if agent.check:
        # The files may have been edited since the check, which the engine would notice only within a minute.
        update_engine(home, os.environ, [folder])
        fleet = _read_fleet(home)
        agent = get_roster(fleet).refresh(agent)
    if folder and agent.is_local and not agent.is_user and folder not in fleet.git:
        fleet = _with_snapshots(fleet, {folder: changes.read_git_snapshot(folder)})
    listed_as = labels.display_name(fleet, agent)
    return fleet, overview.build_agent_list_entry(fleet, agent, listed_as, marks, home.clock.now(), "")


def _read_fleet(home: CommHome) -> Fleet:
    if not os.path.lexists(home.path):
        raise RefusedError("no agent has been started yet")
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError("the address book cannot be read; `sot-tui doctor` says why")
    return read_fleet(home, os.environ, snapshot)


def _with_snapshots(fleet: Fleet, snapshots: dict[str, changes.GitSnapshot]) -> Fleet:
    read = {folder: snapshot.to_git_status_summary() for folder, snapshot in snapshots.items() if snapshot.tree}
    return fleet.replace(git={**fleet.git, **read})
