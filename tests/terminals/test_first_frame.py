"""A shell can be asked for before the engine has loaded its terminals."""

import asyncio
from types import SimpleNamespace

from sot_tui.engine.terminals.services import TerminalServices


async def test_command_waits_for_the_terminals_to_load():
    services = TerminalServices.__new__(TerminalServices)
    services._core = SimpleNamespace(fleet=SimpleNamespace(is_host=True, read_only_reason=""))
    services.loaded = asyncio.Event()
    services.rows = None
    waiting = asyncio.create_task(services.require_rows_once_loaded())
    await asyncio.sleep(0)
    services.rows = rows = object()
    services.loaded.set()
    assert await waiting is rows
