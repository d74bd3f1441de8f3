"""A worktree and two agents on the simulated engine, for tests of the services that read git."""

import os
from unittest.mock import Mock

import pytest

from sot_tui.engine.checks.service import CheckService
from sot_tui.fleet.values.engine import EngineRole
from tests.support.screens.fleets import NOW, agents, entry, fleet
from tests.support.simulated_engine import simulate


def raise_disk_error(*_, **__):
    raise OSError(5, "disk error")


@pytest.fixture
def folder(tmp_path):
    (tmp_path / ".git").mkdir()
    for name in ("HEAD", "description"):
        (tmp_path / ".git" / name).touch()
    return str(tmp_path)


@pytest.fixture
async def core(tmp_path):
    """List the agent `here` in `tmp_path`, and `away` on another machine. The check service only records its calls."""
    listed = agents({"here": entry(root=str(tmp_path)), "away": entry("atlas", root="/away")})
    async with simulate(NOW) as simulation:
        core = simulation.make_core(fleet(registry_entries=listed, role=EngineRole.HOST))
        core.provide(CheckService, Mock())
        yield core


def replace_worktree(folder):
    os.utime(f"{folder}/.git/description", (1, 1))
