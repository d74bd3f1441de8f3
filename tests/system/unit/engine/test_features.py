"""Features register their services, and share components through the core."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine import features
from sot_tui.engine.core import EngineCore
from sot_tui.engine.service import Engine
from sot_tui.fleet.values.fleet import Fleet

READING = {"look", "mail", "watch", "sessions", "turns", "decisions", "memory"}
WRITING = {
    "home",
    "log",
    "rows",
    "wake",
    "dialogs",
    "containers",
    "doors",
    "prompts",
    "merges",
    "notices",
    "socket",
} | {"questions"}
WRITING |= {"link", "notify", "push", "answers", "operator"}
WRITING |= {"reviewers", "hand-overs", "absence", "attachments", "checks", "continuing", "planned tasks"}
WRITING |= {"search index"}
WRITING |= {"stay awake", "waiting prompts", "time limits", "finished tasks", "allowed requests", "acceptances"}
WRITING |= {"stalled mail"}
WRITING |= {"agent formats"}
WRITING |= {"turn numbers", "task records", "tasks' mail", "priority", "proposals"}


def test_engine_imports_every_module_that_registers_something():
    listing = "import sys, sot_tui.engine.service; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", listing], capture_output=True, text=True, check=True).stdout.split()
    folder = Path(features.__file__).parent
    for path in folder.rglob("*.py"):
        if "\nadd_service(" in path.read_text():
            assert ".".join(path.relative_to(folder.parents[1]).with_suffix("").parts) in loaded


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, READING | WRITING),
        ({"reads_git": True}, READING | WRITING | {"git", "pull requests", "combined pull requests", "reviews"}),
        ({"reads_git": True, "read_only_reason": "asked"}, READING | {"git", "pull requests", "rows elsewhere"}),
    ],
)
async def test_starting_engine_runs_the_services_of_its_role_once(comm_home, options, expected):
    before = asyncio.all_tasks()
    async with Engine(CommHome(str(comm_home)), os.environ, **options) as engine:
        engine._apply_changed_settings()
        names = [task.get_name().removeprefix("sot-") for task in asyncio.all_tasks() - before]
    assert sorted(names) == sorted(expected)


async def test_dependencies_are_still_closed_after_a_component_fails_to_close(comm_home):
    closed = []

    class Store:
        def __init__(self, core):
            self.core = core

        async def close(self):
            closed.append(await self.core.run_in_thread("storage", lambda: self))

    class Feature:
        def __init__(self, core):
            self.store = core.get(Store)

        def close(self):
            closed.append(self)
            raise OSError("disk full")

    core = EngineCore(CommHome(str(comm_home)), {}, Fleet())
    feature = core.get(Feature)
    assert feature.store is core.get(Store)
    with pytest.raises(OSError, match="disk full"):
        await core.close()
    assert closed == [feature, feature.store]
