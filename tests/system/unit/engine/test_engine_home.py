"""The engine and the folder under it."""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.service import Engine
from tests.support.polling import eventually

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.local_disk
async def test_recreated_home_gets_the_record_again(comm_home: Path) -> None:
    """Without the record nobody could send until the dashboard was opened again."""
    record = comm_home / "inbox-lock-manager"
    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": "box"}, tick_s=0.05) as engine:
        await eventually(record.exists, "the record at the start")
        await eventually(lambda: engine.fleet.operator in engine.fleet.agents, "the operator's join")
        shutil.rmtree(comm_home)
        await eventually(lambda: engine.fleet.registry.missing, "a look at the missing home")
        assert not comm_home.exists(), "a home that a person removed is not put back"
        ensure_comm_home(CommHome(str(comm_home)))
        await eventually(record.exists, "the record in the new home")
