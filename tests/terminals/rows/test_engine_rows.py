"""The engine that hosts runs the rows: the fleet shows them, their handles stay live, and they outlive it."""

import asyncio
import json
import os
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine.client import PauseRegistryWrites
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import NewTerminalSpec, Row
from tests.support.polling import eventually
from tests.terminals.rows.real_rows import RowManagerFactory, find_capsules_under

pytestmark = pytest.mark.e2e
SHELL = ("/bin/sh", "-c", "echo up; read x")


def last_seen(home: Path, handle: str) -> str:
    seen = json.loads((home / "registry.json").read_text())["agents"][handle]["last_seen"]
    assert isinstance(seen, str)
    return seen


async def test_rows_of_a_hosting_engine_are_live_in_the_fleet_and_outlive_it(
    start_row_manager: RowManagerFactory, comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """LIV-04, DEL-04: while a row is starting or ready, its daemon refreshes `last_seen` once a minute."""
    del start_row_manager  # it ends what this test starts
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    project = comm_home.parent / "api"
    project.mkdir()
    home = CommHome(str(comm_home))
    async with Engine(home, os.environ) as engine:
        await eventually(lambda: engine.rows is not None)
        assert engine.rows is not None
        row = await engine.rows.create_terminal(
            NewTerminalSpec("api", str(project), agent_name="api-box", command=SHELL)
        )
        assert isinstance(row, Row)
        await eventually(lambda: engine.fleet.rows[row.id].phase == "ready")
        seen = engine.fleet.rows[row.id]
        assert (seen.handle, seen.agent, seen.label) == ("api-box", "sh", "api")
        await eventually(lambda: "operator-box" in json.loads((comm_home / "registry.json").read_text())["agents"])
        agents = {"api-box": {"host": "box", "workspace_id": row.id, "last_seen": "2020-01-01T00:00:00Z"}}
        (comm_home / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": agents}))
        assert engine.fleet.rows[row.id].start_error == ""
    (capsule,) = find_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/")
    async with Engine(home, os.environ) as engine:
        await eventually(lambda: engine.fleet.rows and engine.fleet.rows[row.id].phase == "ready")
        await eventually(lambda: last_seen(comm_home, "api-box") > "2026")
    assert find_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/") == [capsule]


async def test_no_row_is_stamped_while_a_recover_dialog_is_open(
    start_row_manager: RowManagerFactory, comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Duties that write the registry rest while a recover dialog is open: every writer reclaims a dead lock."""
    del start_row_manager
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    monkeypatch.setattr("sot_tui.engine.comm.heartbeats.TICK_SECS", 0.05)
    project = comm_home.parent / "api"
    project.mkdir()
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        await eventually(lambda: engine.rows is not None and engine.fleet.operator in engine.fleet.registry_entries)
        assert engine.rows is not None
        await engine.run_command(PauseRegistryWrites(paused=True))
        agents = {"api-box": {"host": "box", "last_seen": "2020-01-01T00:00:00Z"}}
        (comm_home / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": agents}))
        row = await engine.rows.create_terminal(
            NewTerminalSpec("api", str(project), agent_name="api-box", command=SHELL)
        )
        assert isinstance(row, Row)
        await eventually(lambda: engine.fleet.rows[row.id].phase == "ready")
        await asyncio.sleep(0.5)
        assert last_seen(comm_home, "api-box") == "2020-01-01T00:00:00Z"
        await engine.run_command(PauseRegistryWrites(paused=False))
        await eventually(lambda: last_seen(comm_home, "api-box") > "2026")


async def test_failed_stamp_is_logged_with_the_handles(
    start_row_manager: RowManagerFactory, comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """LIV-06: the warning is repeated every minute that stamping fails."""
    del start_row_manager
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    project = comm_home.parent / "api"
    project.mkdir()
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "1")
    (comm_home / ".registry.lock").write_text("nobody's record")
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        await eventually(lambda: engine.rows is not None)
        assert engine.rows is not None
        row = await engine.rows.create_terminal(
            NewTerminalSpec("api", str(project), agent_name="api-box", command=SHELL)
        )
        assert isinstance(row, Row)
        log = Path(os.environ["XDG_STATE_HOME"]) / "sot/tui/events.log"
        await eventually(lambda: log.exists() and "row liveness stamp failed" in log.read_text())
        assert "(handles: api-box)" in log.read_text()
